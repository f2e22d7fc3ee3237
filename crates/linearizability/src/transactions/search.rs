//! Searches an order of the writes that reads leave open.
//!
//! The constraints are those of a polygraph (Papadimitriou, 1979), as in Cobra and `PolySI`, and
//! with a choice of writers for repeated values, as in `VeriStrong`. They are never listed. The
//! search begins with a guess of the whole order, replays it, and repairs only what is wrong. A
//! real history is close to its guess, so nearly all constraints are never looked at.

use super::dependencies::{Dependencies, of_reads, of_sessions};
use super::facts::{Facts, NONE, Read, SEVERAL, Sources};
use super::graph::{Graph, Moments};
use super::history::History;
use super::order::Order;
use super::solver::{Literal, Solver, Stop};
use super::work::Work;
use crate::hash::Map;
use std::collections::VecDeque;

/// A constraint that an order may violate. Reads are indices, and writers are transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Rule {
    /// If the read has this writer, the other one wrote before it, or after the read.
    Between { read: u32, writer: u32, other: u32 },
    /// Under snapshot isolation, two writers of a key don't overlap.
    Overlap { key: u32, writers: [u32; 2] },
    /// The read has one of the writers of its value.
    Source { read: u32 },
}

/// For each transaction, a guess of the time of its start and of its commit.
pub(super) fn guess(history: &History, facts: &Facts) -> Vec<[i64; 2]> {
    if history.has_times() {
        let times = |it: usize| match history.times(it) {
            (call, Some(returned)) if call > i64::MIN + 1 => [call, returned],
            (call, returned) => [returned.unwrap_or(call); 2],
        };
        return (0..history.len()).map(times).collect();
    }
    // A transaction is as far from the beginning and from the end as its longest paths to them.
    let mut known = Dependencies::new(history);
    of_sessions(history, facts, &mut known);
    let sessions = known.clone();
    of_reads(facts, &Sources::default(), &mut known);
    let sorted = |known: Dependencies| {
        let graph = known.graph(Moments::One);
        graph.sorted().map(|sorted| (graph, sorted))
    };
    let (graph, sorted) = sorted(known).or_else(|| sorted(sessions)).expect("sessions are chains");
    let mut paths = vec![[0_i64; 2]; history.len()];
    for edge in sorted.iter().flat_map(|&node| graph.edges(node)) {
        let [from, to] = [edge.from, edge.to].map(|it| it as usize);
        paths[to][0] = paths[to][0].max(paths[from][0] + 1);
    }
    for edge in sorted.iter().rev().flat_map(|&node| graph.edges(node)) {
        let [from, to] = [edge.from, edge.to].map(|it| it as usize);
        paths[from][1] = paths[from][1].max(paths[to][1] + 1);
    }
    paths.into_iter().map(|[before, after]| [before - after; 2]).collect()
}

#[derive(Debug)]
pub(super) struct Search<'a> {
    history: &'a History,
    facts: &'a Facts,
    graph: &'a Graph,
    pub(super) solver: Solver<'a, Rule>,
    /// The open writers of each key, in the order of their commits at its last replay.
    writers: Vec<Vec<u32>>,
    /// The keys whose replay may have changed.
    stale: Vec<u32>,
    is_stale: Vec<bool>,
    /// Violated rules that were not looked at yet, and those that need a decision.
    fresh: VecDeque<Rule>,
    undecided: VecDeque<Rule>,
    clauses: Map<Rule, u32>,
    /// For reads with several writers, each one with the literal that it was the one.
    selectors: Map<u32, Vec<(u32, Literal)>>,
    /// Rules that are no longer enforced. That of the source stands for all rules of a read.
    waived: Map<Rule, ()>,
}

impl<'a> Search<'a> {
    /// Whether the order of any writes is open and matters.
    pub(super) fn is_needed(history: &History, facts: &Facts, moments: Moments) -> bool {
        let has_open = || facts.versions.iter().any(|versions| versions.open.len() > 1);
        facts.has_register_reads(history) || moments == Moments::Two && has_open()
    }

    /// `graph` has the known dependencies, and no cycle.
    pub(super) fn new(
        history: &'a History,
        facts: &'a Facts,
        graph: &'a Graph,
        guess: &[[i64; 2]],
    ) -> Self {
        let rank = |node: u32| {
            // Sets need no turn of their own.
            let Some(it) = graph.transaction(node) else { return i64::MIN };
            let [start, commit] = guess[it as usize];
            match graph.has_snapshots() {
                true if node == graph.start(it) => start,
                true => commit,
                false => start.midpoint(commit),
            }
        };
        let keys = history.keys.len();
        let (fresh, undecided, clauses, selectors, waived) = Default::default();
        Self {
            history,
            facts,
            graph,
            solver: Solver::new(Order::new(graph, rank)),
            writers: facts.versions.iter().map(|versions| versions.open.clone()).collect(),
            stale: (0..).take(keys).collect(),
            is_stale: vec![true; keys],
            fresh,
            undecided,
            clauses,
            selectors,
            waived,
        }
    }

    /// Ends when the order explains all reads.
    pub(super) fn run(&mut self, work: &mut Work<'_>) -> Result<(), Stop<Rule>> {
        loop {
            let mut was_forced = false;
            while let Some(rule) = self.fresh.pop_front() {
                match self.repair(rule, false, work)? {
                    true => was_forced = true,
                    false => self.undecided.push_back(rule),
                }
            }
            // What follows without a decision comes first.
            if was_forced && !self.solver.has_decided() {
                self.undecided.clear();
            }
            while let Some(rule) = self.undecided.pop_front() {
                self.repair(rule, true, work)?;
            }
            self.replay(work);
            if self.fresh.is_empty() {
                return Ok(());
            }
            work.check()?;
        }
    }

    /// Gives up rules that contradict each other, so that the search can find further anomalies.
    pub(super) fn waive(&mut self, rules: &[Rule]) {
        self.waived.extend(rules.iter().map(|rule| (Self::family(*rule), ())));
        self.solver.reset();
        (self.clauses, self.selectors) = Default::default();
    }

    const fn family(rule: Rule) -> Rule {
        match rule {
            Rule::Between { read, .. } => Rule::Source { read },
            Rule::Overlap { .. } | Rule::Source { .. } => rule,
        }
    }

    fn start(&self, transaction: u32) -> u32 {
        self.solver.order.position(self.graph.start(transaction))
    }

    fn commit(&self, transaction: u32) -> u32 {
        self.solver.order.position(self.graph.commit(transaction))
    }

    fn mark(&mut self, key: u32) {
        if !std::mem::replace(&mut self.is_stale[key as usize], true) {
            self.stale.push(key);
        }
    }

    /// Finds the rules that the order violates.
    fn replay(&mut self, work: &mut Work<'_>) {
        let mut moved = std::mem::take(&mut self.solver.order.moved);
        moved.sort_unstable();
        moved.dedup();
        for transaction in moved.into_iter().filter_map(|node| self.graph.transaction(node)) {
            let steps = self.history.steps_of(transaction);
            steps.for_each(|step| self.mark(self.history.step(step).key));
        }
        let mut found = Vec::new();
        for key in std::mem::take(&mut self.stale) {
            self.is_stale[key as usize] = false;
            let known = found.len();
            self.sort_writers(key, work);
            if self.graph.has_snapshots() {
                let pairs = self.writers[key as usize].windows(2);
                let pairs = pairs.filter(|pair| self.start(pair[1]) < self.commit(pair[0]));
                let writers = pairs.map(|pair| [pair[0].min(pair[1]), pair[0].max(pair[1])]);
                let rules = writers.map(|writers| Rule::Overlap { key, writers });
                found.extend(rules.filter(|rule| !self.waived.contains_key(rule)));
            }
            if !self.history.keys[key as usize].is_list {
                let reads = &self.facts.versions[key as usize].reads;
                work.add(8 * reads.len());
                reads.iter().for_each(|&read| self.replay_read(read, &mut found));
            }
            if found.len() > known {
                self.mark(key);
            }
        }
        found.sort_by_cached_key(|rule| match *rule {
            Rule::Between { other, .. } | Rule::Overlap { writers: [other, _], .. } => {
                self.commit(other)
            }
            Rule::Source { read } => self.start(self.facts.reads[read as usize].reader),
        });
        self.fresh = found.into();
    }

    fn sort_writers(&mut self, key: u32, work: &mut Work<'_>) {
        let mut writers = std::mem::take(&mut self.writers[key as usize]);
        work.add(4 * writers.len() + 4);
        writers.sort_by_key(|&writer| self.commit(writer));
        self.writers[key as usize] = writers;
    }

    /// The writers of a key that commit before a position.
    fn writers_before(&self, key: u32, position: u32) -> &[u32] {
        let writers = &self.writers[key as usize];
        &writers[..writers.partition_point(|&writer| self.commit(writer) < position)]
    }

    /// How many writers of a key have committed with this one.
    fn rank(&self, key: u32, writer: u32) -> usize {
        if writer == NONE { 0 } else { self.writers_before(key, self.commit(writer) + 1).len() }
    }

    /// The writer that is assumed for a read with several, and its literal.
    fn chosen(&self, read: u32) -> Option<(u32, Literal)> {
        let mut selectors = self.selectors.get(&read)?.iter().copied();
        selectors.find(|it| self.solver.value(it.1) == Some(true))
    }

    fn replay_read(&self, read: u32, found: &mut Vec<Rule>) {
        let Read { reader, key, mut writer, .. } = self.facts.reads[read as usize];
        // The graph has all that follows from a read of the initial version.
        if writer == NONE {
            return;
        }
        let before = self.writers_before(key, self.start(reader));
        let last = before.last().copied().unwrap_or(NONE);
        if last == writer
            || writer == SEVERAL && self.facts.candidates(read).binary_search(&last).is_ok()
            || self.waived.contains_key(&Rule::Source { read })
        {
            return;
        }
        if writer == SEVERAL {
            let Some(chosen) = self.chosen(read) else { return found.push(Rule::Source { read }) };
            writer = chosen.0;
        }
        // The one in the middle halves a long distance.
        let between = &before[self.rank(key, writer)..];
        let mut places = vec![0, between.len() / 2, between.len() - 1];
        places.dedup();
        found.extend(places.into_iter().map(|it| Rule::Between {
            read,
            writer,
            other: between[it],
        }));
    }

    /// Draws the conclusions from a rule. Returns whether that changed anything.
    fn repair(
        &mut self,
        rule: Rule,
        may_decide: bool,
        work: &mut Work<'_>,
    ) -> Result<bool, Stop<Rule>> {
        work.add(16);
        if self.waived.contains_key(&Self::family(rule)) {
            return Ok(false);
        }
        let graph = self.graph;
        let precedes = |first, second| (graph.commit(first), graph.start(second));
        let (edges, guard) = match rule {
            Rule::Source { read } => return self.choose(read, may_decide, work),
            Rule::Overlap { writers: [a, b], .. } => {
                ([Some(precedes(a, b)), Some(precedes(b, a))], None)
            }
            Rule::Between { read, writer, other } => {
                let Read { reader, writer: known, .. } = self.facts.reads[read as usize];
                let guard = self.chosen(read).filter(|chosen| chosen.0 == writer);
                if known == SEVERAL && guard.is_none() {
                    return Ok(false);
                }
                let earlier = (writer != NONE).then(|| precedes(other, writer));
                let later = (graph.start(reader), graph.commit(other));
                ([earlier, Some(later)], guard.map(|guard| !guard.1))
            }
        };
        let edges = edges.into_iter().flatten();
        if edges.clone().any(|edge| self.distance(edge) == 0) {
            return Ok(false);
        }
        let literals: Vec<Literal> = edges.map(|it| self.solver.before(it.0, it.1)).collect();
        let add = || self.solver.add(literals.iter().copied().chain(guard).collect(), rule);
        let clause = *self.clauses.entry(rule).or_insert_with(add);
        let conflicts = self.solver.conflicts;
        literals.iter().for_each(|&literal| self.solver.probe(literal, work));
        self.solver.enforce(clause, work)?;
        let is_open = |literal: &Literal| self.solver.value(*literal).is_none();
        if self.solver.conflicts > conflicts || !literals.iter().chain(&guard).take(2).all(is_open)
        {
            return Ok(true);
        }
        if may_decide {
            let distance = |it: &Literal| self.solver.edge(*it).map(|edge| self.distance(edge));
            let nearest = literals.into_iter().min_by_key(distance).expect("a rule has an edge");
            self.solver.decide(nearest, work)?;
        }
        Ok(may_decide)
    }

    /// How far the order is from having an edge.
    fn distance(&self, (from, to): (u32, u32)) -> u32 {
        self.solver.order.position(from).saturating_sub(self.solver.order.position(to))
    }

    /// Assumes the writer of a read that needs the smallest change of the order.
    fn choose(
        &mut self,
        read: u32,
        may_decide: bool,
        work: &mut Work<'_>,
    ) -> Result<bool, Stop<Rule>> {
        if !may_decide {
            return Ok(false);
        }
        let Read { reader, key, .. } = self.facts.reads[read as usize];
        loop {
            self.sort_writers(key, work);
            let mut found = Vec::new();
            self.replay_read(read, &mut found);
            if found.is_empty() {
                return Ok(true);
            }
            if found != [Rule::Source { read }] {
                found.into_iter().try_for_each(|rule| self.repair(rule, true, work).map(drop))?;
                continue;
            }
            let clause = self.source_clause(read);
            self.solver.enforce(clause, work)?;
            if self.chosen(read).is_some() {
                continue;
            }
            let (start, selectors) = (self.start(reader), &self.selectors[&read]);
            work.add(8 * selectors.len());
            let before = self.writers_before(key, start);
            let distance = |it: &&(u32, Literal)| match before.get(self.rank(key, it.0)..) {
                Some([first, ..]) if it.0 == NONE => start.abs_diff(self.commit(*first)),
                Some(between @ [first, ..]) => {
                    let passed =
                        self.commit(between[between.len() - 1]).abs_diff(self.commit(it.0));
                    passed.min(start.abs_diff(self.commit(*first)))
                }
                _ if it.0 == NONE => 0,
                _ => self.commit(it.0).abs_diff(start),
            };
            let open = selectors.iter().filter(|it| self.solver.value(it.1).is_none());
            if let Some(&(_, literal)) = open.min_by_key(distance) {
                self.solver.decide(literal, work)?;
            }
        }
    }

    fn source_clause(&mut self, read: u32) -> u32 {
        let rule = Rule::Source { read };
        if let Some(&clause) = self.clauses.get(&rule) {
            return clause;
        }
        let (reader, graph) = (self.facts.reads[read as usize].reader, self.graph);
        let writers = self.facts.candidates(read).iter().copied().filter(|it| *it != reader);
        let edge = |writer| (writer != NONE).then(|| (graph.commit(writer), graph.start(reader)));
        let selectors: Vec<_> = writers.map(|it| (it, self.solver.selector(edge(it)))).collect();
        let clause = self.solver.add(selectors.iter().map(|it| it.1).collect(), rule);
        self.selectors.insert(read, selectors);
        self.clauses.insert(rule, clause);
        clause
    }
}
