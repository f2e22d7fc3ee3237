//! The dependencies that hold in every order of the writes.

use super::facts::{Facts, NONE, Read, SEVERAL, Sources};
use super::graph::{Edge, Graph, Ground, Kind, Moments};
use super::history::{History, Status, number};

/// Edges between transactions and sets.
#[derive(Debug, Clone)]
pub(super) struct Dependencies {
    pub(super) edges: Vec<Edge>,
    transactions: u32,
    sets: u32,
}

impl Dependencies {
    pub(super) fn new(history: &History) -> Self {
        Self { edges: Vec::new(), transactions: number(history.len()), sets: 0 }
    }

    pub(super) fn add(&mut self, from: u32, to: u32, kind: Kind, about: u32) {
        if from != to {
            self.edges.push(Edge::new(from, to, kind, about));
        }
    }

    /// Returns an unused number for a set.
    pub(super) const fn set(&mut self) -> u32 {
        self.sets += 1;
        self.transactions + self.sets - 1
    }

    pub(super) fn graph(&self, moments: Moments) -> Graph {
        Graph::new(moments, self.transactions, self.sets, self.edges.iter().copied())
    }

    /// Lets all of `earlier` come before all of `later`. Each edge is about what `earlier` says.
    fn add_all(&mut self, earlier: &[(u32, u32)], later: &[u32], kind: Kind) {
        if earlier.len() > 1 && later.len() > 1 {
            let set = self.set();
            earlier.iter().for_each(|&(from, about)| self.add(from, set, kind, about));
            later.iter().for_each(|&to| self.add(set, to, kind, NONE));
            return;
        }
        for &(from, about) in earlier {
            later.iter().for_each(|&to| self.add(from, to, kind, about));
        }
    }
}

/// The writers of a key for which the store reported a version, sorted by it.
fn reported(history: &History, facts: &Facts, key: u32) -> Vec<(i64, u32)> {
    let versions = &facts.versions[key as usize];
    let ordered = versions.ordered.iter().map(|&step| history.step(step).transaction);
    let writers = ordered.chain(versions.open.iter().copied());
    let mut found: Vec<(i64, u32)> =
        writers.filter_map(|it| Some((history.recorded(it).version?, it))).collect();
    found.sort_unstable();
    found.dedup();
    found
}

/// The order of writes that lists show, or that the store reported.
pub(super) fn of_writes(history: &History, facts: &Facts, found: &mut Dependencies) {
    for (key, versions) in (0_u32..).zip(&facts.versions) {
        let writer = |step: u32| history.step(step).transaction;
        let kind = Kind::WriteWrite(Ground::Shown);
        for pair in versions.ordered.windows(2) {
            found.add(writer(pair[0]), writer(pair[1]), kind, key);
        }
        if let Some(&last) = versions.ordered.last() {
            found.add_all(&[(writer(last), key)], &versions.open, kind);
        }
        let mut earlier = Vec::new();
        for equal in reported(history, facts, key).chunk_by(|a, b| a.0 == b.0) {
            let later: Vec<u32> = equal.iter().map(|it| it.1).collect();
            found.add_all(&earlier, &later, Kind::WriteWrite(Ground::Versions));
            earlier = later.into_iter().map(|it| (it, key)).collect();
        }
    }
}

/// The reads that have one writer, each with its index.
pub(super) fn attributed(facts: &Facts, sources: &Sources) -> impl Iterator<Item = (u32, Read)> {
    let reads = (0..number(facts.reads.len())).map(|index| (index, facts.read(index, sources)));
    reads.filter(|(_, read)| read.writer != SEVERAL)
}

/// A reader comes after the writer of what it read.
pub(super) fn of_reads(facts: &Facts, sources: &Sources, found: &mut Dependencies) {
    for (index, read) in attributed(facts, sources).filter(|it| it.1.writer != NONE) {
        found.add(read.writer, read.reader, Kind::WriteRead, index);
    }
}

/// A transaction that reads a version of a key and writes the key makes a later version.
pub(super) fn of_updates(
    history: &History,
    facts: &Facts,
    sources: &Sources,
    found: &mut Dependencies,
) {
    for (index, read) in attributed(facts, sources).filter(|it| it.1.writer != NONE) {
        if history.writes(read.reader, read.key).next().is_some() {
            found.add(read.writer, read.reader, Kind::WriteWrite(Ground::Update), index);
        }
    }
}

/// A reader comes before the writers that are known to have overwritten what it read.
pub(super) fn of_overwrites(history: &History, facts: &Facts, found: &mut Dependencies) {
    let read = |index: &u32| facts.reads[*index as usize];
    let mut readers: Vec<(u32, u32)> = Vec::new();
    for (key, versions) in (0_u32..).zip(&facts.versions) {
        let is_list = history.keys[key as usize].is_list;
        let reported = if is_list { Vec::new() } else { reported(history, facts, key) };
        let is_same = |a: &u32, b: &u32| {
            let (a, b) = (read(a), read(b));
            (a.writer, a.extent) == (b.writer, b.extent)
        };
        for reads in versions.reads.chunk_by(is_same) {
            let Read { writer, extent, .. } = read(&reads[0]);
            if writer == SEVERAL {
                continue;
            }
            readers.clear();
            readers.extend(reads.iter().map(|index| (read(index).reader, *index)));
            readers.dedup_by_key(|it| it.0);
            let shown = Kind::ReadWrite(Ground::Shown);
            if let Some(&next) = versions.ordered.get(extent as usize) {
                found.add_all(&readers, &[history.step(next).transaction], shown);
                continue;
            }
            // Two readers that also write contradict each other already.
            let writes = |it: &(u32, u32)| versions.open.binary_search(&it.0).is_ok();
            let updates: Vec<(u32, u32)> = readers.iter().copied().filter(writes).take(2).collect();
            if is_list || writer == NONE {
                updates.iter().for_each(|it| found.add_all(&[*it], &versions.open, shown));
                readers.retain(|it| !writes(it));
                found.add_all(&readers, &versions.open, shown);
                continue;
            }
            for (update, _) in updates {
                found.add_all(&readers, &[update], Kind::ReadWrite(Ground::Update));
            }
            if let Some(version) = history.recorded(writer).version
                && let Some(next) = reported.get(reported.partition_point(|it| it.0 <= version))
            {
                found.add_all(&readers, &[next.1], Kind::ReadWrite(Ground::Versions));
            }
        }
    }
}

/// The order of the transactions of each process. One whose end is unknown may commit later than
/// its successors.
pub(super) fn of_sessions(history: &History, facts: &Facts, found: &mut Dependencies) {
    let is_member = |it: &u32| facts.is_member[*it as usize];
    let mut order: Vec<u32> = history.indices().filter(is_member).collect();
    order.sort_by_key(|&it| history.transactions[it as usize].process);
    let mut last: Option<u32> = None;
    for it in order {
        let transaction = history.transactions[it as usize];
        if let Some(last) = last
            && history.transactions[last as usize].process == transaction.process
        {
            found.add(last, it, Kind::Session, NONE);
        } else {
            last = None;
        }
        if transaction.status == Status::Committed {
            last = Some(it);
        }
    }
}

/// The order of time: a set for all transactions that returned before some other one was called.
pub(super) fn of_time(history: &History, facts: &Facts, found: &mut Dependencies) {
    let is_member = |it: &u32| facts.is_member[*it as usize];
    let mut calls: Vec<(i64, u32)> = history
        .indices()
        .filter(is_member)
        .map(|it| (history.transactions[it as usize].call, it))
        .collect();
    calls.sort_unstable();
    let mut returns: Vec<(i64, u32)> = calls
        .iter()
        .map(|&(_, it)| (history.transactions[it as usize].returned, it))
        .filter(|&(returned, _)| returned < i64::MAX)
        .collect();
    returns.sort_unstable();
    let mut returns = returns.into_iter().peekable();
    let mut before = NONE;
    for (call, it) in calls {
        if returns.peek().is_some_and(|&(returned, _)| returned < call) {
            let set = found.set();
            if before != NONE {
                found.add(before, set, Kind::RealTime, NONE);
            }
            while let Some((_, earlier)) = returns.next_if(|&(returned, _)| returned < call) {
                found.add(earlier, set, Kind::RealTime, NONE);
            }
            before = set;
        }
        if before != NONE {
            found.add(before, it, Kind::RealTime, NONE);
        }
    }
}
