//! Operation numbers, pipelines and slots stay within the limits of the configuration.
//!
//! The ground truth itself relies on [`check_op`] and [`check_slot`].

use vsr_core::header::Header;
use vsr_core::message::{Command, Message};
use vsr_core::number::{OpNumber, ReplicaIndex};

use super::checker::{Checker, Judgement};
use super::ground_truth::GroundTruth;
use super::property::Property;

const BOUNDS: Property =
    Property::safety("bounds", "A replica exceeded a limit of its configuration.");

#[derive(Debug, Default)]
pub(super) struct Bounds;

impl Checker for Bounds {
    fn message_sent(&mut self, facts: &GroundTruth, message: &Message) -> Judgement {
        let from = message.from;
        if let Command::Prepare(prepare) = &message.command {
            let header = prepare.entry.header();
            // The quorums change with this entry, so all earlier ones must be committed.
            let is_alone = header.removed != header.removed_before && header.view == message.view;
            let depth = if is_alone { 1 } else { facts.configuration.pipeline_max };
            return check_pipeline(facts, from, header.op, prepare.commit, depth);
        }
        if let Command::PrepareOk(ack) = &message.command {
            return check_op(facts, from, ack.op, "PrepareOk");
        }
        if let Command::StartView(start) = &message.command {
            return check_headers(facts, from, start.op, &start.headers, "StartView");
        }
        let Command::DoViewChange(promise) = &message.command else { return None };
        check_headers(facts, from, promise.op, &promise.headers, "DoViewChange")
    }
}

/// Checks that a log has room for an operation that a replica mentions.
pub(super) fn check_op(
    facts: &GroundTruth,
    by: ReplicaIndex,
    op: OpNumber,
    kind: &str,
) -> Judgement {
    if facts.log.has_room(op) {
        return None;
    }
    let slots = facts.configuration.slots;
    let evidence = format!(
        "{by} mentions {op} in its {kind}\nthe log has {slots} slots after the newest checkpoint"
    );
    Some(facts.finding(&BOUNDS, kind, &evidence))
}

fn check_pipeline(
    facts: &GroundTruth,
    by: ReplicaIndex,
    op: OpNumber,
    commit: OpNumber,
    depth: u32,
) -> Judgement {
    if op <= commit.plus(u64::from(depth)) {
        return None;
    }
    let evidence = format!(
        "{by} prepares {op} while {commit} is the last committed operation\n\
         at most {depth} may be uncommitted"
    );
    Some(facts.finding(&BOUNDS, "pipeline", &evidence))
}

/// Checks the headers that describe a log ending at `op`: the last ones, and at most
/// `pipeline_max`.
fn check_headers(
    facts: &GroundTruth,
    by: ReplicaIndex,
    op: OpNumber,
    headers: &[Header],
    kind: &str,
) -> Judgement {
    let depth = u64::from(facts.configuration.pipeline_max);
    let last = headers.last().map_or(OpNumber::ZERO, |header| header.op);
    if headers.len() as u64 <= depth && last == op {
        return None;
    }
    let evidence = format!(
        "{by} sends a {kind} with {} headers up to {last}, for a log that ends at {op}\nit may contain only the last {depth} headers of the log",
        headers.len(),
    );
    Some(facts.finding(&BOUNDS, kind, &evidence))
}

/// Checks that a replica writes `op` to the slot that belongs to it.
pub(super) fn check_slot(
    facts: &GroundTruth,
    replica: ReplicaIndex,
    op: OpNumber,
    slot: u64,
) -> Judgement {
    let own = op.get() % u64::from(facts.configuration.slots);
    if own == slot && facts.log.has_room(op) {
        return None;
    }
    let evidence = format!("{replica} writes {op} to slot {slot}\nit belongs in slot {own}");
    Some(facts.finding(&BOUNDS, "slot", &evidence))
}

#[cfg(test)]
mod tests {
    use crate::checkers::test_support::TestCluster;

    #[test]
    fn rejects_pipeline_that_is_too_deep() {
        let mut cluster = TestCluster::of(3);
        let depth = u64::from(cluster.configuration.pipeline_max);
        for number in 1..=depth + 1 {
            let request = cluster.request(number, &number.to_le_bytes());
            let entry = cluster.next(0, &request);
            cluster.prepare(0, &entry, 1);
            let expected = if number > depth { Some("bounds") } else { None };
            assert_eq!(cluster.found(), expected, "{number} uncommitted");
        }
    }

    #[test]
    fn rejects_operation_beyond_the_log() {
        let mut cluster = TestCluster::of(3);
        let request = cluster.request(1, b"one");
        let slots = u64::from(cluster.configuration.slots);
        let last = cluster.entry_after(0, slots, cluster.head(), &request);
        cluster.send(0, 0, vsr_core::message::Command::Repaired(last));
        assert_eq!(cluster.found(), None);
        let beyond = cluster.entry_after(0, slots + 1, cluster.head(), &request);
        cluster.send(0, 0, vsr_core::message::Command::Repaired(beyond));
        assert_eq!(cluster.found(), Some("bounds"));
    }

    #[test]
    fn rejects_entry_in_the_wrong_slot() {
        let mut cluster = TestCluster::of(3);
        let bytes = cluster.log[0].header().encode();
        let offset = 5 * cluster.configuration.prepare_slot_size();
        cluster.write(1, vsr_core::io::Zone::Prepares, offset, &bytes);
        assert_eq!(cluster.found(), Some("bounds"));
    }

    #[test]
    fn rejects_more_headers_than_a_pipeline() {
        let mut cluster = TestCluster::of(3);
        for number in 1..=8 {
            cluster.complete(number, &number.to_le_bytes());
        }
        let log = cluster.log.clone();
        cluster.join(1, &log.iter().skip(1).collect::<Vec<_>>());
        cluster.start_view(1, 1, &log.iter().skip(1).collect::<Vec<_>>(), 9);
        assert_eq!(cluster.found(), None);
        cluster.start_view(1, 1, &log.iter().collect::<Vec<_>>(), 9);
        assert_eq!(cluster.found(), Some("bounds"));
    }

    /// A misdirected write left an entry in a wrong slot. A crash then tears the write that belongs
    /// there.
    #[test]
    fn accepts_misdirected_entry_that_a_torn_write_uncovers() {
        let mut cluster = TestCluster::of(3);
        let request = cluster.request(1, b"one");
        let entry = cluster.append(0, &request);
        let op = entry.header().op.get();
        cluster.tear(1, op + 1, &entry);
        assert_eq!(cluster.found(), None);
        let slot = (op + 1) % u64::from(cluster.configuration.slots);
        let offset = slot * cluster.configuration.prepare_slot_size();
        let mut bytes = entry.header().encode().to_vec();
        bytes.extend_from_slice(entry.body());
        cluster.write(1, vsr_core::io::Zone::Prepares, offset, &bytes);
        assert_eq!(cluster.found(), Some("bounds"));
    }
}
