//! What a transaction has seen, and so must not miss in its other reads.
//!
//! Under read atomic, it has seen the writers of what it read. Under causal consistency, it has
//! also seen its predecessors in its process, and all that these had seen. Then each transaction
//! has a vector clock, so the check is linear in the number of transactions and processes.

use super::dependencies::{Dependencies, attributed};
use super::facts::{Facts, NONE, Read, Sources};
use super::graph::{Graph, Kind};
use super::history::{Action, History, Status};
use super::work::Work;
use crate::Resource;

/// A writer of a key that a transaction has seen, although its read of that key has another one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Missed {
    pub(super) read: u32,
    pub(super) writer: u32,
    /// The read that has a write of it, or [`NONE`] if it was seen in another way.
    pub(super) seen_by: u32,
}

/// The place of a transaction.
#[derive(Debug, Clone, Copy, Default)]
struct Place {
    process: u32,
    /// The transaction's number in its process, starting at 1. Zero if it has no place.
    number: u32,
}

/// A reader of a register has seen its writer. A reader of a list has seen the writers of all
/// elements, so there is a set for each prefix.
pub(super) fn of_sights(
    history: &History,
    facts: &Facts,
    sources: &Sources,
    known: &mut Dependencies,
) {
    let mut firsts = Vec::with_capacity(facts.versions.len());
    for versions in &facts.versions {
        let mut sets = (NONE, NONE);
        for &append in &versions.ordered {
            let set = known.set();
            known.add(history.step(append).transaction, set, Kind::WriteRead, NONE);
            if sets.1 != NONE {
                known.add(sets.1, set, Kind::WriteRead, NONE);
            }
            sets = (sets.0.min(set), set);
        }
        firsts.push(sets.0);
    }
    for (index, read) in attributed(facts, sources).filter(|it| it.1.writer != NONE) {
        let first = firsts[read.key as usize];
        let from = if first == NONE { read.writer } else { first + read.extent - 1 };
        known.add(from, read.reader, Kind::WriteRead, index);
    }
}

/// What transactions missed of the writers that they read from.
pub(super) fn direct(
    history: &History,
    facts: &Facts,
    sources: &Sources,
    work: &Work<'_>,
    mut report: impl FnMut(Missed),
) -> Result<(), Resource> {
    let reads: Vec<(u32, Read)> = attributed(facts, sources).collect();
    // The last reader of each transaction and of each key.
    let (mut of_writer, mut of_key) = (vec![NONE; history.len()], vec![NONE; history.keys.len()]);
    for (count, reads) in reads.chunk_by(|a, b| a.1.reader == b.1.reader).enumerate() {
        if count % 1024 == 0 {
            work.check_stop()?;
        }
        let reader = reads[0].1.reader;
        reads.iter().for_each(|it| of_key[it.1.key as usize] = reader);
        of_writer[reader as usize] = reader;
        for &(seen_by, read) in reads.iter().filter(|it| it.1.writer != NONE && reads.len() > 1) {
            let appends =
                facts.versions[read.key as usize].ordered.iter().take(read.extent as usize);
            for writer in appends.map(|&it| history.step(it).transaction).chain([read.writer]) {
                if std::mem::replace(&mut of_writer[writer as usize], reader) == reader {
                    continue;
                }
                for step in history.steps_of(writer).map(|it| history.step(it)) {
                    if matches!(step.action, Action::Write(_))
                        && of_key[step.key as usize] == reader
                    {
                        let others = reads.iter().filter(|it| it.1.key == step.key);
                        let others = others.filter(|it| it.1.writer != writer);
                        others.for_each(|it| report(Missed { read: it.0, writer, seen_by }));
                    }
                }
            }
        }
    }
    Ok(())
}

/// What transactions missed of those from which `sights` has a path to them. It has no cycle.
pub(super) fn transitive(
    history: &History,
    facts: &Facts,
    sources: &Sources,
    sights: &Graph,
    work: &Work<'_>,
    mut report: impl FnMut(Missed),
) -> Result<(), Resource> {
    let (places, processes) = places(history, facts);
    if sights.nodes().saturating_mul(processes * size_of::<u32>()) > work.budget.bytes {
        return Err(Resource::Bytes);
    }
    let mut clocks = vec![0_u32; sights.nodes() * processes];
    let range = |node: u32| node as usize * processes..(node as usize + 1) * processes;
    let mut clock = vec![0_u32; processes];
    for (count, node) in sights.sorted().expect("it has no cycle").into_iter().enumerate() {
        if count % 1024 == 0 {
            work.check_stop()?;
        }
        clock.copy_from_slice(&clocks[range(node)]);
        // The successors of a transaction have seen the transaction itself, too.
        if let Some(place) = places.get(node as usize)
            && let Some(own) = clock.get_mut(place.process as usize)
        {
            *own = place.number.max(*own);
        }
        for edge in sights.edges(node) {
            let seen = &mut clocks[range(edge.to)];
            for (seen, &now) in seen.iter_mut().zip(&clock) {
                *seen = now.max(*seen);
            }
        }
    }
    let writes = Writes::new(history, facts, &places);
    for (index, read) in attributed(facts, sources) {
        if index % 1024 == 0 {
            work.check_stop()?;
        }
        for (place, writer) in writes.seen(read.key, &clocks[range(read.reader)]) {
            // What the writer of the read had seen comes before it anyway.
            let is_earlier = read.writer != NONE
                && clocks[range(read.writer)][place.process as usize] >= place.number;
            if writer != read.writer && !is_earlier {
                report(Missed { read: index, writer, seen_by: NONE });
            }
        }
    }
    Ok(())
}

/// The place of each transaction, and the number of processes.
fn places(history: &History, facts: &Facts) -> (Vec<Place>, usize) {
    let mut order: Vec<u32> =
        history.indices().filter(|&it| facts.is_member[it as usize]).collect();
    order.sort_by_key(|&it| history.transactions[it as usize].process);
    let mut places = vec![Place::default(); history.len()];
    let mut last: Option<(u64, Place)> = None;
    let mut processes = 0;
    for it in order {
        let transaction = history.transactions[it as usize];
        let mut fresh = || {
            processes += 1;
            Place { process: processes - 1, number: 0 }
        };
        // A transaction whose end is unknown may commit after its successors, so it is alone.
        let is_known = transaction.status == Status::Committed;
        let mut place = match last {
            Some((process, place)) if is_known && process == transaction.process => place,
            Some(_) | None => fresh(),
        };
        place.number += 1;
        places[it as usize] = place;
        if is_known {
            last = Some((transaction.process, place));
        }
    }
    (places, processes as usize)
}

/// The writers of each key, by process and by their order in it.
struct Writes {
    /// The first writer of each key. It has one more entry.
    starts: Vec<usize>,
    writers: Vec<(Place, u32)>,
}

impl Writes {
    fn new(history: &History, facts: &Facts, places: &[Place]) -> Self {
        let mut all: Vec<(u32, u32, u32, u32)> = Vec::new();
        for it in history.indices().filter(|&it| facts.is_member[it as usize]) {
            let place = places[it as usize];
            let steps = history.steps_of(it).map(|step| history.step(step));
            let writes = steps.filter(|step| matches!(step.action, Action::Write(_)));
            all.extend(writes.map(|step| (step.key, place.process, place.number, it)));
        }
        all.sort_unstable();
        all.dedup();
        let mut starts = vec![0; history.keys.len() + 1];
        for &(key, ..) in &all {
            starts[key as usize + 1] += 1;
        }
        for key in 1..starts.len() {
            starts[key] += starts[key - 1];
        }
        let writers =
            all.into_iter().map(|(_, process, number, it)| (Place { process, number }, it));
        Self { starts, writers: writers.collect() }
    }

    /// The last writer of `key` that `clock` has seen in each process.
    fn seen(&self, key: u32, clock: &[u32]) -> impl Iterator<Item = (Place, u32)> {
        let mut rest = &self.writers[self.starts[key as usize]..self.starts[key as usize + 1]];
        let processes = std::iter::from_fn(move || {
            let process = rest.first()?.0.process;
            let own;
            (own, rest) = rest.split_at(rest.partition_point(|it| it.0.process == process));
            Some(&own[..own.partition_point(|it| it.0.number <= clock[process as usize])])
        });
        processes.filter_map(|seen| seen.last().copied())
    }
}
