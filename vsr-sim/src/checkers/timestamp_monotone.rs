//! Timestamps increase along the log. Clocks differ and jump, but a service that uses the time must
//! never see it run backwards.

use vsr_core::message::{Command, Message};

use super::checker::{Checker, Judgement};
use super::ground_truth::{GroundTruth, describe};
use super::property::Property;

const TIMESTAMP_MONOTONE: Property =
    Property::safety("timestamp-monotone", "A primary assigned a timestamp from the past.");

#[derive(Debug, Default)]
pub(super) struct TimestampMonotone;

impl Checker for TimestampMonotone {
    fn message_sent(&mut self, facts: &GroundTruth, message: &Message) -> Judgement {
        let Command::Prepare(prepare) = &message.command else { return None };
        let (by, header) = (message.from, prepare.entry.header());
        let known = facts.log.get(header.op);
        if known.is_some_and(|known| known.header(header.checksum).is_some()) {
            // An entry that is sent again keeps its timestamp.
            return None;
        }
        let (op, timestamp) = (header.op, header.timestamp);
        let before = facts.log.get(op.previous()?)?.header(header.parent)?;
        if timestamp > before.timestamp {
            return None;
        }
        let evidence = format!(
            "{} has timestamp {}: {}\n{by} prepares {op} with timestamp {timestamp}: {}",
            before.op,
            before.timestamp,
            describe(before),
            describe(header),
        );
        Some(facts.finding(&TIMESTAMP_MONOTONE, "Prepare", &evidence))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use vsr_core::header::Entry;

    use crate::checkers::test_support::TestCluster;

    /// Appends an entry whose timestamp is its operation number. Returns the next entry, with the
    /// timestamp that `timestamp` computes from that number.
    fn stamped(cluster: &mut TestCluster, timestamp: impl FnOnce(u64) -> u64) -> Arc<Entry> {
        let (first, second) = (cluster.request(1, b"one"), cluster.request(2, b"two"));
        let before = cluster.append(0, &first).header().op.get();
        let entry = cluster.entry_after(0, before + 1, cluster.head(), &second);
        let mut header = *entry.header();
        header.timestamp = timestamp(before);
        header.seal();
        Arc::new(Entry::new(header, entry.body()).unwrap())
    }

    #[test]
    fn rejects_timestamp_that_does_not_increase() {
        for (later, is_rejected) in [(0, true), (1, false)] {
            let mut cluster = TestCluster::of(3);
            let entry = stamped(&mut cluster, |before| before + later);
            cluster.prepare(0, &entry, entry.header().op.get() - 1);
            let expected = if is_rejected { Some("timestamp-monotone") } else { None };
            assert_eq!(cluster.found(), expected);
        }
    }
}
