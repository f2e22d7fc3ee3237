//! The logs that replicas promised to new views, and those that views started with.

use vsr_core::checksum::Checksum;
use vsr_core::number::{OpNumber, ReplicaIndex, ViewNumber};

use super::GroundTruth;

/// A log that a replica promised to a new view in a `DoViewChange`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct PromisedLog {
    pub(in super::super) from: ReplicaIndex,
    pub(in super::super) view: ViewNumber,
    pub(in super::super) log_view: ViewNumber,
    pub(in super::super) op: OpNumber,
    /// The checksum of the entry at `op`; zero for an empty log.
    pub(in super::super) head: Checksum,
    /// The last operation that the replica may have acknowledged. Greater than `op` if its disk
    /// lost the end of the log.
    pub(in super::super) op_maybe_acked: OpNumber,
}

/// The log that a view started with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct StartedView {
    pub(in super::super) view: ViewNumber,
    pub(in super::super) op: OpNumber,
    /// The checksum of the entry at `op`; zero for an empty log.
    pub(in super::super) head: Checksum,
}

/// An entry that a replica has acknowledged, and with it all entries before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in super::super) struct Acknowledged {
    pub(in super::super) view: ViewNumber,
    pub(in super::super) op: OpNumber,
    pub(in super::super) checksum: Checksum,
}

/// All promised logs that still matter, and all started views.
#[derive(Debug, Default)]
pub(in super::super) struct ViewChanges {
    promised: Vec<PromisedLog>,
    started: Vec<StartedView>,
}

impl ViewChanges {
    /// The logs that were promised to `view`.
    pub(in super::super) fn promised_to(
        &self,
        view: ViewNumber,
    ) -> impl Iterator<Item = &PromisedLog> {
        self.promised.iter().filter(move |promised| promised.view == view)
    }

    /// Whether an entry that `replica` has acknowledged was overruled by a view after that of the
    /// acknowledgement and up to `view`.
    ///
    /// There are three cases. Such a view started with a log that lacks the entry. Or another
    /// replica has promised the log of such a view, and that log lacks the entry; no other message
    /// may show that the view started. Or `replica` was the primary of such a view, and enough
    /// nacks allowed it to truncate its log before the entry.
    pub(super) fn is_overruled(
        &self,
        facts: &GroundTruth,
        replica: ReplicaIndex,
        acknowledged: &Acknowledged,
        view: ViewNumber,
    ) -> bool {
        let Acknowledged { op, checksum, .. } = *acknowledged;
        let is_later = |of: ViewNumber| of > acknowledged.view && of <= view;
        let lacks = |end: OpNumber, head: Checksum| {
            end < op || facts.log.ancestor(end, head, op) != Some(checksum)
        };
        let mut started = self.started.iter().filter(|started| is_later(started.view));
        let mut held = self.promised.iter().filter(|promised| {
            promised.from != replica
                && is_later(promised.log_view)
                && promised.op_maybe_acked <= promised.op
        });
        let mut led = self.promised.iter().filter(|promised| {
            promised.from == replica
                && is_later(promised.view)
                && facts.configuration.primary(promised.view) == replica
        });
        started.any(|started| lacks(started.op, started.head))
            || held.any(|promised| lacks(promised.op, promised.head))
            || led.any(|own| !lacks(own.op, own.head) && self.may_truncate(facts, own, op))
    }

    /// Whether nacks allow the primary that promised `own` to truncate its log before the entry at
    /// `op`, or earlier within the pipeline.
    fn may_truncate(&self, facts: &GroundTruth, own: &PromisedLog, op: OpNumber) -> bool {
        let first = own.op.minus(u64::from(facts.configuration.pipeline_max)).next();
        (first.get()..=op.get()).any(|op| self.is_nacked(facts, own, OpNumber::new(op)))
    }

    /// Whether a nack quorum proves, in promises to the view of `chosen`, that the entry at `op` of
    /// that log was never committed.
    ///
    /// A promise is a nack if its sender was never normal in the view that prepared the entry. It
    /// also is one if its log is of that view or a later one and lacks the entry, unless the sender
    /// cannot know where its log ended.
    pub(in super::super) fn is_nacked(
        &self,
        facts: &GroundTruth,
        chosen: &PromisedLog,
        op: OpNumber,
    ) -> bool {
        let Some(checksum) = facts.log.ancestor(chosen.op, chosen.head, op) else { return false };
        let header = facts.log.get(op).and_then(|known| known.header(checksum));
        let Some(header) = header else { return false };
        let nacks = |other: &&PromisedLog| {
            other.from != chosen.from
                && (other.log_view < header.view
                    || if other.op < op {
                        other.op_maybe_acked < op
                    } else {
                        let own = facts.log.ancestor(other.op, other.head, op);
                        own.is_some_and(|own| own != checksum)
                    })
        };
        let have_nacked = facts.those(|replica| {
            self.promised_to(chosen.view).filter(nacks).any(|other| other.from == replica)
        });
        facts.configuration.quorums_at(header).is_nack_quorum(have_nacked)
    }
}

impl GroundTruth {
    /// Records a log that a replica promised to a view.
    pub(in super::super) fn record_promised_log(&mut self, promised: PromisedLog) {
        let is_needed = self.needs_promises(self.log.newest().0, promised.view);
        if is_needed && !self.view_changes.promised.contains(&promised) {
            self.view_changes.promised.push(promised);
        }
    }

    /// Records that a view starts, and discards the promises that are no longer needed.
    pub(in super::super) fn record_started_view(&mut self, started: StartedView) {
        let mut promised = std::mem::take(&mut self.view_changes.promised);
        promised.retain(|promised| self.needs_promises(started.view, promised.view));
        self.view_changes.promised = promised;
        self.view_changes.started.push(started);
    }

    /// Whether the promises to `view` still matter after `newest` has started. The primary of
    /// `view` may have truncated its log because of them while its disk still names an older log
    /// view.
    fn needs_promises(&self, newest: ViewNumber, view: ViewNumber) -> bool {
        let primary = self.replica(self.configuration.primary(view)).disk.established();
        view > newest || (primary.sequence > 0 && primary.log_view < view)
    }
}
