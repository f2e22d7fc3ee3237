//! A primary whose checkpoint differs from that of a backup serves no client until a majority has
//! agreed with it. Its state may be the wrong one.

use vsr_core::io::Event;
use vsr_core::message::{CheckpointId, ClientMessage, Command};
use vsr_core::number::{OpNumber, REPLICA_COUNT_MAX};
use vsr_core::quorum::ReplicaSet;

use super::{Broken, Step};
use crate::checkers::property::Property;

const DISPUTED_STATE: Property = Property::safety(
    "disputed-state",
    "A primary serves clients while it does not know whether its state is wrong.",
);

/// The checkpoints that the backups have reported in this view.
#[derive(Debug, Default)]
pub(super) struct Dispute {
    newest: [OpNumber; REPLICA_COUNT_MAX as usize],
    /// The last checkpoint of each backup, if it differs from that of the primary.
    differing: [Option<CheckpointId>; REPLICA_COUNT_MAX as usize],
    is_open: bool,
}

impl Dispute {
    pub(super) fn judge(&mut self, step: &Step<'_>) -> Broken {
        if step.changes_view() {
            *self = Self::default();
        }
        let was_open = self.is_open;
        if let (Some(Command::CommitOk(ok)), Some(message)) = (step.accepted(), step.message()) {
            let from = message.from.index();
            let differs = self.differing[from] == Some(ok.checkpoint)
                || step.events().any(|it| matches!(it, Event::CheckpointDiffers { .. }));
            self.differing[from] = differs.then_some(ok.checkpoint);
            self.newest[from] = self.newest[from].max(ok.checkpoint.op);
            self.is_open =
                self.differing.iter().flatten().map(|it| it.op).max().is_some_and(|op| {
                    let agrees = |it: usize| self.differing[it].is_none() && self.newest[it] >= op;
                    step.process.is_majority_with(ReplicaSet::of(|it| agrees(it.index())))
                        == Some(false)
                });
        }
        if !was_open || !self.is_open {
            return None;
        }
        let serves = step.events().any(|it| matches!(it, Event::Prepared { .. }))
            || step.replies().any(|it| matches!(it, ClientMessage::ReadReply(_)));
        serves.then_some((&DISPUTED_STATE, "it prepares an operation or answers a read"))
    }
}
