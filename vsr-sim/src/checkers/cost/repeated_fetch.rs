//! A replica makes progress with the data that it fetches.
//!
//! A replica that fetches the same data again and again, for example from the beginning after each
//! view change, wastes the network and may never catch up. So may one that starts to fetch one
//! checkpoint after another: see [`SecondTransfer`](super::second_transfer::SecondTransfer).

use std::collections::VecDeque;

use vsr_core::checksum::Checksum;
use vsr_core::message::{Command, Message};
use vsr_core::number::REPLICA_COUNT_MAX;

use crate::checkers::checker::{Checker, Delivered, Judgement};
use crate::checkers::ground_truth::GroundTruth;
use crate::checkers::property::Property;
use protosim_engine::engine::time::Time;

pub(super) const REPEATED_FETCH: Property = Property::cost(
    "repeated-fetch",
    "A replica fetches data again and again without making progress.",
);

/// How often one incarnation may fetch the same entry or page again. Late replies cause this: in
/// 5,000 drawn runs, one replica did so twice.
const REPETITIONS_MAX: u32 = 4;

/// How often one incarnation may fetch the same headers again. A replica does not keep headers when
/// a view ends.
const HEADERS_REPEATED_MAX: u32 = 8;

/// The number of requests that the checker keeps for each replica.
const REMEMBERED: usize = 128;

#[derive(Debug, Default)]
pub(in crate::checkers) struct RepeatedFetch {
    /// The data that each replica has requested, newest last.
    replicas: [VecDeque<Requested>; REPLICA_COUNT_MAX as usize],
}

/// Data that this incarnation of a replica has requested.
#[derive(Debug)]
struct Requested {
    data: Data,
    at: Time,
    /// When the data first arrived.
    received_at: Option<Time>,
    /// Whether the data was requested again since it first arrived, and has not arrived again.
    is_awaited: bool,
    /// How often the data was requested and received again.
    repetitions: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Data {
    Entry(Checksum),
    /// Headers up to this one.
    Headers(Checksum),
    /// A piece of a checkpoint: the part, and the offset in it.
    Checkpoint(Checksum, u32, u32),
}

impl Checker for RepeatedFetch {
    fn message_sent(&mut self, facts: &GroundTruth, message: &Message) -> Judgement {
        let data = requested(&message.command)?;
        let from = message.from;
        let requested = &mut self.replicas[from.index()];
        let booted_at = facts.replica(from).booted_at;
        let known = requested.iter_mut().rev().find(|known| known.data == data);
        if let Some(known) = known.filter(|known| known.at >= booted_at) {
            known.is_awaited = known.received_at.is_some();
            return None;
        }
        requested.retain(|known| known.data != data);
        if requested.len() == REMEMBERED {
            requested.pop_front();
        }
        let (received_at, is_awaited, repetitions) = (None, false, 0);
        requested.push_back(Requested {
            data,
            at: facts.now,
            received_at,
            is_awaited,
            repetitions,
        });
        None
    }

    fn message_delivered(&mut self, facts: &GroundTruth, delivered: &Delivered<'_>) -> Judgement {
        let Delivered { to, message, .. } = *delivered;
        let data = provided(&message.command)?;
        let requested = &mut self.replicas[to.index()];
        let booted_at = facts.replica(to).booted_at;
        let known = requested.iter_mut().rev().find(|known| known.data == data);
        let known = known.filter(|known| known.at >= booted_at)?;
        let received_at = *known.received_at.get_or_insert(facts.now);
        known.repetitions += u32::from(std::mem::take(&mut known.is_awaited));
        let most = if facts.is_undisturbed && facts.phase.is_none() {
            0
        } else if matches!(data, Data::Headers(_)) {
            HEADERS_REPEATED_MAX
        } else {
            REPETITIONS_MAX
        };
        if known.repetitions <= most || is_beyond_repair(facts, &message.command) {
            return None;
        }
        let kind = crate::cluster::packet::name(&message.command);
        let evidence = format!(
            "{to} has received a {kind} at {}: {data:?}\nit has requested and received it {} more times since then",
            received_at, known.repetitions,
        );
        Some(facts.finding(&REPEATED_FETCH, kind, &evidence))
    }
}

/// Whether faults have damaged every copy of the checkpoint that this piece belongs to. Replicas
/// then ask for the missing pieces until an operator replaces a disk.
fn is_beyond_repair(facts: &GroundTruth, command: &Command) -> bool {
    let Command::Checkpoint(piece) = command else { return false };
    facts.is_beyond_budget
        && facts.replicas.iter().all(|it| it.disk.intact_checkpoint_op() < piece.header.op)
}

fn requested(command: &Command) -> Option<Data> {
    if let Command::GetPrepare(get) = command {
        return Some(Data::Entry(get.checksum));
    }
    if let Command::GetHeaders(get) = command {
        return Some(Data::Headers(get.checksum));
    }
    let Command::GetCheckpoint(get) = command else { return None };
    Some(Data::Checkpoint(get.checksum, get.part, get.offset))
}

fn provided(command: &Command) -> Option<Data> {
    if let Command::Repaired(entry) = command {
        return Some(Data::Entry(entry.header().checksum));
    }
    if let Command::Headers(headers) = command {
        return Some(Data::Headers(headers.last()?.checksum));
    }
    let Command::Checkpoint(piece) = command else { return None };
    Some(Data::Checkpoint(piece.checksum, piece.part, piece.offset))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use vsr_core::message::{Command, GetPrepare};

    use super::REPETITIONS_MAX;
    use crate::checkers::test_support::TestCluster;

    #[test]
    fn rejects_endless_fetches_of_an_entry() {
        let mut cluster = TestCluster::of(3);
        let entry = Arc::clone(&cluster.log[0]);
        let get = GetPrepare { op: entry.header().op, checksum: entry.header().checksum };
        for _ in 0..3 * REPETITIONS_MAX {
            cluster.send(1, 0, Command::GetPrepare(get));
        }
        for count in 0..=REPETITIONS_MAX + 1 {
            assert_eq!(cluster.found(), None, "{count} repetitions");
            for _ in 0..2 {
                cluster.deliver(0, 1, 0, Command::Repaired(Arc::clone(&entry)), cluster.now);
            }
            cluster.send(1, 0, Command::GetPrepare(get));
        }
        assert_eq!(cluster.found(), Some("repeated-fetch"));
    }

    #[test]
    fn rejects_second_fetch_in_an_undisturbed_cluster() {
        let mut cluster = TestCluster::of(3);
        cluster.checkers.expect_no_repetition();
        let entry = Arc::clone(&cluster.log[0]);
        let get = GetPrepare { op: entry.header().op, checksum: entry.header().checksum };
        for expected in [None, Some("repeated-fetch")] {
            cluster.send(1, 0, Command::GetPrepare(get));
            cluster.deliver(0, 1, 0, Command::Repaired(Arc::clone(&entry)), cluster.now);
            assert_eq!(cluster.found(), expected);
        }
    }
}
