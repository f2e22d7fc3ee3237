//! Turns the edges of a graph into the links of a proof, by finding the steps that show them.

use super::facts::{Facts, NONE, Read, Sources};
use super::graph::{Edge, Ground, Kind};
use super::history::History;
use super::proof::{Basis, Case, Link, Proof, Reason};

/// The longest cycle in which all pairs of transactions are compared.
const SHORTCUTS_MAX: usize = 200;

#[derive(Debug, Clone, Copy)]
pub(super) struct Evidence<'a> {
    pub(super) history: &'a History,
    pub(super) facts: &'a Facts,
    pub(super) sources: &'a Sources,
}

impl Evidence<'_> {
    /// The proof that consists of a cycle. It leaves out the transactions that it does not need.
    pub(super) fn cycle(&self, mut edges: Vec<Edge>) -> Proof {
        let is_anti_dependency = |edge: &Edge| matches!(edge.kind, Kind::ReadWrite(_));
        let is_turn = |place: &usize| edges[*place].kind != edges[(place + 1) % edges.len()].kind;
        let turn = || (0..edges.len()).find(is_turn).map(|place| (place + 1) % edges.len());
        let first = edges.iter().position(is_anti_dependency).or_else(turn);
        edges.rotate_left(first.unwrap_or(0));
        // Anti-dependencies must not become neighbours, which snapshot isolation would allow.
        let is_single = edges.iter().filter(|edge| is_anti_dependency(edge)).count() == 1;
        edges.dedup_by(|next, edge| {
            let may_grow = is_single || !is_anti_dependency(edge);
            let joins = may_grow && edge.from != next.to && self.joins(edge, next);
            edge.to = if joins { next.to } else { edge.to };
            joins
        });
        self.shorten_sessions(&mut edges);
        Proof::Cycle(edges.iter().map(|edge| self.link(edge, &edges)).collect())
    }

    /// Whether the reason of an edge also holds for the end of the next one.
    fn joins(&self, edge: &Edge, next: &Edge) -> bool {
        // A transaction with several appends may be at two places of the list.
        let is_next = |key: u32| {
            (next.kind, next.about) == (Kind::WriteWrite(Ground::Shown), key)
                && self.history.writes(edge.to, key).count() == 1
        };
        match edge.kind {
            Kind::Session | Kind::RealTime => edge.kind == next.kind,
            Kind::WriteWrite(Ground::Versions) => {
                (edge.kind, edge.about) == (next.kind, next.about)
            }
            Kind::WriteWrite(Ground::Shown) => is_next(edge.about),
            Kind::ReadWrite(Ground::Shown) => is_next(self.read(edge.about).key),
            Kind::WriteWrite(_) | Kind::ReadWrite(_) | Kind::WriteRead => false,
        }
    }

    /// Replaces paths between two transactions of a process, if the cycle needs sessions anyway.
    fn shorten_sessions(&self, edges: &mut Vec<Edge>) {
        let needs_sessions = edges.iter().any(|edge| edge.kind == Kind::Session);
        if !needs_sessions || edges.len() > SHORTCUTS_MAX {
            return;
        }
        // The first edge stays, because it may be what the level is about.
        let mut place = 1;
        while let Some(&Edge { from, .. }) = edges.get(place) {
            let follows = |end: &usize| self.history.follows(from, edges[*end].to);
            if let Some(end) = (place + 1..edges.len()).rfind(follows) {
                edges[end] = Edge::new(from, edges[end].to, Kind::Session, NONE);
                edges.drain(place..end);
            }
            place += 1;
        }
    }

    fn read(&self, index: u32) -> Read {
        self.facts.read(index, self.sources)
    }

    fn is_list(&self, key: u32) -> bool {
        self.history.keys[key as usize].is_list
    }

    /// The write of a transaction that others see.
    fn last_write(&self, transaction: u32, key: u32) -> u32 {
        self.history.writes(transaction, key).next_back().expect("the transaction writes the key")
    }

    /// The case that the first transaction wrote a key before the second one.
    pub(super) fn order(&self, key: u32, first: u32, second: u32) -> Case {
        Case::Order { first: self.last_write(first, key), second: self.last_write(second, key) }
    }

    /// The case that a read has this writer.
    pub(super) fn source(&self, read: u32, writer: u32) -> Case {
        let read = self.read(read);
        let write = if writer == NONE { NONE } else { self.seen(writer, read) };
        Case::Source { read: read.step, write }
    }

    /// The last write of a transaction that a read has.
    fn seen(&self, writer: u32, read: Read) -> u32 {
        let result = self.history.result(read.step);
        let mut writes = self.history.writes(writer, read.key);
        writes.rfind(|&it| result.contains(&self.history.written(it))).expect("the read has one")
    }

    fn link(&self, edge: &Edge, cycle: &[Edge]) -> Link {
        let Edge { from, to, kind, about } = *edge;
        let reason = match kind {
            Kind::Session => Reason::Session,
            Kind::RealTime => Reason::RealTime,
            Kind::WriteRead => {
                let read = self.read(about);
                Reason::WriteRead { write: self.seen(from, read), read: read.step }
            }
            Kind::ReadWrite(ground) => self.overwrite(self.read(about), to, ground),
            Kind::WriteWrite(Ground::Shown) => self.appends(edge, cycle),
            Kind::WriteWrite(Ground::Update) => {
                let read = self.read(about);
                let (first, second) = (self.seen(from, read), self.last_write(to, read.key));
                Reason::WriteWrite { first, second, basis: Basis::Read(read.step) }
            }
            Kind::WriteWrite(ground) => {
                let basis = if ground == Ground::Versions { Basis::Versions } else { Basis::Case };
                let [first, second] = [from, to].map(|it| self.last_write(it, about));
                Reason::WriteWrite { first, second, basis }
            }
        };
        Link { from, to, reason }
    }

    /// Whether a read of a list has an append of another transaction.
    fn has(&self, read: Read, append: u32) -> bool {
        self.facts.versions[read.key as usize].ordered[..read.extent as usize].contains(&append)
    }

    fn overwrite(&self, read: Read, writer: u32, ground: Ground) -> Reason {
        if self.is_list(read.key) {
            let write = self.history.writes(writer, read.key).find(|&it| !self.has(read, it));
            let write = write.expect("the read lacks an append");
            return Reason::ReadWrite { read: read.step, source: NONE, write, basis: Basis::Case };
        }
        let basis = match ground {
            Ground::Update => {
                let reads = self.facts.readers(read.key, read.writer).iter();
                let own = reads.map(|&it| self.read(it)).find(|it| it.reader == writer);
                Basis::Read(own.expect("the writer read the same version").step)
            }
            Ground::Versions => Basis::Versions,
            Ground::Shown | Ground::Seen | Ground::Case => Basis::Case,
        };
        let source = if read.writer == NONE { NONE } else { self.seen(read.writer, read) };
        let write = self.last_write(writer, read.key);
        Reason::ReadWrite { read: read.step, source, write, basis }
    }

    /// The order of two appends, with a read that shows it. It prefers readers of the cycle.
    fn appends(&self, edge: &Edge, cycle: &[Edge]) -> Reason {
        let versions = &self.facts.versions[edge.about as usize];
        let is_of = |it: u32| move |step: &u32| self.history.step(*step).transaction == it;
        let place = versions.ordered.iter().position(is_of(edge.from)).expect("it was read");
        let (earlier, later) = versions.ordered.split_at(place + 1);
        let second = self.history.writes(edge.to, edge.about).find(|it| !earlier.contains(it));
        let second = second.expect("the second transaction appended later");
        let both =
            later.iter().position(|it| *it == second).map_or(usize::MAX, |it| place + 1 + it);
        let reads = versions.reads.iter().map(|&it| self.read(it));
        let read = reads.filter(|read| read.extent as usize > place).min_by_key(|read| {
            let is_outside =
                cycle.len() > SHORTCUTS_MAX || cycle.iter().all(|it| it.to != read.reader);
            (is_outside, read.extent as usize <= both, read.extent)
        });
        let basis = Basis::Read(read.expect("the longest read has it").step);
        Reason::WriteWrite { first: earlier[place], second, basis }
    }
}
