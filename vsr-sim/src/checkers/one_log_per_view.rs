//! A view has one primary and one log.
//!
//! The log of a view is visible in the prepares of its primary, in logs that normal replicas send,
//! in acknowledgements, and in promises, which contain the log of their log view.

use vsr_core::message::{Command, Message};

use super::checker::{Checker, Judgement, LogEntry};
use super::ground_truth::GroundTruth;
use super::property::Property;
use crate::cluster::packet;

const ONE_LOG_PER_VIEW: Property =
    Property::safety("one-log-per-view", "One view has two primaries or two different logs.");

#[derive(Debug, Default)]
pub(super) struct OneLogPerView;

impl Checker for OneLogPerView {
    fn message_sent(&mut self, facts: &GroundTruth, message: &Message) -> Judgement {
        let Message { from, view, ref command, .. } = *message;
        let primary = facts.configuration.primary(view);
        if from == primary || !matches!(command, Command::Prepare(_) | Command::Commit(_)) {
            return None;
        }
        let kind = packet::name(command);
        let evidence =
            format!("{from} sends a {kind} in {view}\nthe primary of {view} is {primary}");
        Some(facts.finding(&ONE_LOG_PER_VIEW, &format!("{kind} of a backup"), &evidence))
    }

    fn log_seen(&mut self, facts: &GroundTruth, entry: &LogEntry) -> Judgement {
        let LogEntry { view, op, checksum, by, kind } = *entry;
        let known = facts.log.get(op)?;
        let committed = known.committed.filter(|committed| committed.claim.view == view);
        let other = known.in_view(view).or_else(|| Some(committed?.checksum))?;
        if other == checksum {
            return None;
        }
        let evidence = format!(
            "the log of {view} contained at {op}: {}\nby the {kind} of {by} it contains: {}",
            facts.entry_text(op, other),
            facts.entry_text(op, checksum),
        );
        Some(facts.finding(&ONE_LOG_PER_VIEW, kind, &evidence))
    }
}

#[cfg(test)]
mod tests {
    use crate::checkers::test_support::TestCluster;

    #[test]
    fn rejects_two_entries_at_one_operation_number() {
        let mut cluster = TestCluster::of(3);
        let (one, two) = (cluster.request(1, b"one"), cluster.request(2, b"two"));
        let parent = cluster.head();
        cluster.append(0, &one);
        let other = cluster.entry_after(0, 2, parent, &two);
        cluster.prepare(0, &other, 1);
        assert_eq!(cluster.found(), Some("one-log-per-view"));
    }

    #[test]
    fn rejects_promise_with_another_log_of_its_log_view() {
        let mut cluster = TestCluster::of(3);
        let (one, two) = (cluster.request(1, b"one"), cluster.request(2, b"two"));
        let (first, parent) = (std::sync::Arc::clone(&cluster.log[0]), cluster.head());
        let entry = cluster.next(0, &one);
        cluster.prepare(0, &entry, 1);
        let other = cluster.entry_after(0, 2, parent, &two);
        cluster.store(2, &other);
        cluster.promise(2, 1, 0);
        cluster.do_view_change(2, 1, 0, &[&first, &other]);
        assert_eq!(cluster.found(), Some("one-log-per-view"));
    }

    #[test]
    fn rejects_commit_of_a_backup() {
        let mut cluster = TestCluster::of(3);
        let entry = cluster.complete(1, b"one");
        let commit = vsr_core::message::Commit {
            commit: entry.header().op,
            checksum: entry.header().checksum,
            sent_at: vsr_core::time::Instant::ZERO,
            checkpoint: vsr_core::message::CheckpointId::default(),
        };
        cluster.send(2, 0, vsr_core::message::Command::Commit(commit));
        assert_eq!(cluster.found(), Some("one-log-per-view"));
    }

    #[test]
    fn accepts_different_uncommitted_entries_in_different_views() {
        let mut cluster = TestCluster::of(3);
        let (one, two) = (cluster.request(1, b"one"), cluster.request(2, b"two"));
        let parent = cluster.head();
        cluster.append(0, &one);
        let other = cluster.entry_after(1, 2, parent, &two);
        cluster.join(1, &[]);
        cluster.prepare(1, &other, 1);
        assert_eq!(cluster.found(), None);
    }
}
