//! Causal consistency: a transaction that has seen the effects of another one sees all of them.
//!
//! Each transaction has a vector clock: for each process, the number of its transactions that it
//! has seen. So the check is linear in the number of transactions and processes.

use super::constraints::Constraints;
use super::graph::{Edge, Graph, Kind, Moments};
use super::history::{History, Status, number};
use super::versions::{Dependency, Facts, NONE};
use crate::hash::Map;

/// The largest number of entries in all clocks together. An entry has four bytes.
const ENTRIES_MAX: usize = 1 << 28;

/// The place of a transaction.
#[derive(Debug, Clone, Copy, Default)]
struct Place {
    process: u32,
    /// Its number in its process, starting at 1. Zero if it has no place.
    number: u32,
}

/// Adds the constraints that follow from causality to those of processes, and of writes to lists.
/// `None` if there are too many processes for this.
///
/// If what the transactions saw has a cycle already, there are no further constraints.
pub(super) fn constraints(
    history: &History,
    facts: &Facts,
    mut known: Constraints,
) -> Option<Constraints> {
    add_reads(history, facts, &mut known);
    let graph = Graph::new(
        Moments::One,
        number(history.len()),
        known.sets,
        known.edges.iter().filter(|edge| edge.kind != Kind::WriteWrite).copied(),
    );
    let Some(order) = graph.sorted() else { return Some(known) };
    let (places, processes) = places(history, facts);
    if graph.nodes() * processes > ENTRIES_MAX {
        return None;
    }
    let mut clocks = vec![0_u32; graph.nodes() * processes];
    let range = |node: u32| node as usize * processes..(node as usize + 1) * processes;
    let mut clock = vec![0_u32; processes];
    for node in order {
        clock.copy_from_slice(&clocks[range(node)]);
        // The successors of a transaction have seen the transaction itself, too.
        if let Some(place) = places.get(node as usize)
            && let Some(own) = clock.get_mut(place.process as usize)
        {
            *own = place.number.max(*own);
        }
        for edge in graph.edges(node) {
            let seen = &mut clocks[range(edge.to)];
            for (seen, &now) in seen.iter_mut().zip(&clock) {
                *seen = now.max(*seen);
            }
        }
    }
    let writes = Writes::new(history, facts, &places);
    for dependency in &facts.dependencies {
        let seen = &clocks[range(dependency.reader)];
        let clock = match dependency.writer {
            NONE => &[][..],
            writer => &clocks[range(writer)],
        };
        writes.missed(*dependency, [seen, clock], &places, |edge| known.edges.push(edge));
    }
    Some(known)
}

/// A reader of a register has seen its writer. A reader of a list has seen the writers of all
/// elements, so there is a set for each prefix.
fn add_reads(history: &History, facts: &Facts, known: &mut Constraints) {
    let mut prefixes: Map<(u32, u32), u32> = Map::default();
    for (key, versions) in (0_u32..).zip(&facts.versions) {
        let mut before = NONE;
        for &writer in &versions.ordered {
            let set = number(history.len()) + known.sets;
            known.sets += 1;
            known.edges.push(Edge::new(writer, set, Kind::WriteRead, key));
            if before != NONE {
                known.edges.push(Edge::new(before, set, Kind::WriteRead, key));
            }
            prefixes.insert((key, writer), set);
            before = set;
        }
    }
    for &Dependency { reader, key, writer, .. } in &facts.dependencies {
        if writer != NONE {
            let from = prefixes.get(&(key, writer)).copied().unwrap_or(writer);
            known.edges.push(Edge::new(from, reader, Kind::WriteRead, key));
        }
    }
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
            let of_key = |(key, _)| (key, place.process, place.number, it);
            all.extend(history.writes(it).map(of_key));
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

    /// The writers of the key that the reader has seen, although it read another version. They come
    /// before the writer of that version. The clocks are
    /// those of the reader and of that writer.
    fn missed(
        &self,
        read: Dependency,
        [seen, known]: [&[u32]; 2],
        places: &[Place],
        mut add: impl FnMut(Edge),
    ) {
        let key = read.key as usize;
        let writers = &self.writers[self.starts[key]..self.starts[key + 1]];
        for writers in writers.chunk_by(|a, b| a.0.process == b.0.process) {
            let process = writers[0].0.process as usize;
            // The last one is enough, because those before it come first anyway.
            let count = writers.partition_point(|(place, _)| place.number <= seen[process]);
            let Some(&(place, writer)) = count.checked_sub(1).map(|last| &writers[last]) else {
                continue;
            };
            if writer == read.writer || writer == read.reader {
                continue;
            }
            if read.writer == NONE {
                // Nothing comes before the initial version.
                add(Edge::new(read.reader, writer, Kind::ReadWrite, read.key));
                continue;
            }
            let own = places[read.writer as usize];
            let is_earlier = own.process == place.process && place.number < own.number;
            if !is_earlier && known[process] < place.number {
                add(Edge::new(writer, read.writer, Kind::Seen, read.reader));
            }
        }
    }
}
