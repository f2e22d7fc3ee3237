//! The constraints that every order of the transactions must obey.

use super::graph::{Edge, Kind};
use super::history::{History, Status, number};
use super::versions::{Dependency, Facts, NONE, Next};

/// Constraints, and the number of sets that they use.
#[derive(Debug, Clone, Default)]
pub(super) struct Constraints {
    pub(super) edges: Vec<Edge>,
    pub(super) sets: u32,
}

impl Constraints {
    fn add(&mut self, from: u32, to: u32, kind: Kind, about: u32) {
        if from != to {
            self.edges.push(Edge::new(from, to, kind, about));
        }
    }

    /// A new set.
    fn set(&mut self, history: &History) -> u32 {
        self.sets += 1;
        number(history.len()) + self.sets - 1
    }
}

/// The constraints between transactions that access the same keys.
pub(super) fn of_data(history: &History, facts: &Facts) -> Constraints {
    let mut found = Constraints::default();
    for (key, versions) in (0_u32..).zip(&facts.versions) {
        for pair in versions.ordered.windows(2) {
            found.add(pair[0], pair[1], Kind::WriteWrite, key);
        }
        for &writer in &versions.unordered {
            if let Some(&last) = versions.ordered.last() {
                found.add(last, writer, Kind::WriteWrite, key);
            }
        }
    }
    let mut later: Vec<&Dependency> = Vec::new();
    for dependency in &facts.dependencies {
        let Dependency { reader, key, writer, next } = *dependency;
        if writer != NONE {
            found.add(writer, reader, Kind::WriteRead, key);
        }
        match next {
            Next::Is(next) => found.add(reader, next, Kind::ReadWrite, key),
            Next::Unordered | Next::Unknown => later.push(dependency),
        }
    }
    later.sort_unstable_by_key(|it| (it.key, it.next == Next::Unknown, it.writer, it.reader));
    later.dedup();
    for readers in later.chunk_by(|a, b| (a.key, a.next, a.writer) == (b.key, b.next, b.writer)) {
        if readers[0].next == Next::Unordered {
            precede_unordered(history, facts, readers, &mut found);
        } else {
            precede_updates(history, readers, &mut found);
        }
    }
    found
}

/// The readers of the last ordered version come before all unordered writers.
fn precede_unordered(
    history: &History,
    facts: &Facts,
    readers: &[&Dependency],
    found: &mut Constraints,
) {
    let key = readers[0].key;
    let writers = &facts.versions[key as usize].unordered;
    let is_writer = |it: &&&Dependency| writers.binary_search(&it.reader).is_ok();
    // Two readers that also write contradict each other already.
    for reader in readers.iter().filter(is_writer).take(2) {
        for &writer in writers {
            found.add(reader.reader, writer, Kind::ReadWrite, key);
            found.add(reader.reader, writer, Kind::Update, key);
        }
    }
    let mut others = readers.iter().filter(|it| !is_writer(it)).map(|it| it.reader);
    if let [writer] = writers[..] {
        others.for_each(|reader| found.add(reader, writer, Kind::ReadWrite, key));
    } else if let Some(first) = others.next()
        && !writers.is_empty()
    {
        let set = found.set(history);
        found.add(first, set, Kind::ReadWrite, key);
        others.for_each(|reader| found.add(reader, set, Kind::ReadWrite, key));
        writers.iter().for_each(|&writer| found.add(set, writer, Kind::ReadWrite, key));
    }
}

/// A transaction that read a version of a register and then wrote the next one comes after all
/// other readers of that version.
fn precede_updates(history: &History, readers: &[&Dependency], found: &mut Constraints) {
    let key = readers[0].key;
    let writes = |it: &&&Dependency| history.writes(it.reader).any(|written| written.0 == key);
    for update in readers.iter().filter(writes).take(2) {
        for reader in readers {
            found.add(reader.reader, update.reader, Kind::ReadWrite, key);
        }
    }
}

/// The order of the transactions of each process. One whose end is unknown may commit later than
/// its successors.
pub(super) fn of_sessions(history: &History, facts: &Facts, found: &mut Constraints) {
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
pub(super) fn of_time(history: &History, facts: &Facts, found: &mut Constraints) {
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
            let set = found.set(history);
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
