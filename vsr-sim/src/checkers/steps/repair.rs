//! A replica fetches only what it needs, and finishes the transfer of a checkpoint that it needs.

use std::collections::BTreeMap;

use vsr_core::checksum::Checksum;
use vsr_core::configuration::SECTOR_SIZE;
use vsr_core::io::{Event, Ignored, Input, ReadError, Status};
use vsr_core::message::{CheckpointPiece, Command};
use vsr_core::number::{OpNumber, ViewNumber};
use vsr_core::token::Subject;

use super::{Broken, Step};
use crate::checkers::property::Property;

const NEEDLESS_FETCH: Property =
    Property::cost("needless-fetch", "A replica fetches data that it has, or has had.");

const LATER_CHECKPOINT: Property = Property::safety(
    "later-checkpoint",
    "A replica accepts a checkpoint from a view that it has not joined.",
);

#[derive(Debug, Default)]
pub(super) struct Repair {
    /// The checkpoint of the newest transfer.
    transfer: Option<Checksum>,
    /// The longest log that the replica has had.
    had: OpNumber,
    /// The longest log that a view has started with.
    offered: OpNumber,
    /// The slots with an unreadable sector, and whether the start has read a part of each since.
    unreadable: BTreeMap<u32, bool>,
}

impl Repair {
    pub(super) fn judge(&mut self, step: &Step<'_>) -> Broken {
        if step.before.status == Status::Recovering {
            return self.judge_start(step);
        }
        self.had = self.had.max(step.before.op);
        if step.after.is_primary {
            self.transfer = None;
            return None;
        }
        for event in step.events() {
            if let Event::LogChosen { op, .. } = event {
                self.offered = self.offered.max(*op);
            }
        }
        let message = step.message()?;
        if let Command::StartView(start) = &message.command {
            self.offered = self.offered.max(start.op);
        }
        let Command::Checkpoint(piece) = &message.command else { return None };
        self.judge_piece(step, message.view, piece)
    }

    fn judge_piece(
        &mut self,
        step: &Step<'_>,
        view: ViewNumber,
        piece: &CheckpointPiece,
    ) -> Broken {
        let (configuration, op) = (&step.process.configuration, piece.header.op);
        // The log of a new view may be so far ahead that only a later checkpoint helps.
        let is_needed = self.transfer == Some(piece.checksum)
            && op > self.had
            && op.plus(configuration.slots.into()) >= self.offered;
        let is_first = step.events().any(|it| matches!(it, Event::StateTransferBegun { .. }));
        if is_needed && (is_first || step.ignored == Some(Ignored::NotAskedFor)) {
            return Some((
                &NEEDLESS_FETCH,
                "it has dropped the pieces of a checkpoint that it needs",
            ));
        }
        if is_first && view > step.before.view {
            return Some((&LATER_CHECKPOINT, "it begins to fetch that checkpoint"));
        }
        if is_first && op <= step.before.commit {
            return Some((&NEEDLESS_FETCH, "it has executed all operations of that checkpoint"));
        }
        if is_first {
            self.transfer = Some(piece.checksum);
        }
        // A checkpoint that exceeds the limit is dropped when its index has arrived.
        if step.ignored.is_none() && step.effects.len() <= usize::from(is_first) {
            self.transfer = None;
        }
        None
    }

    /// An entry may end before the unreadable sector of its slot.
    fn judge_start(&mut self, step: &Step<'_>) -> Broken {
        let configuration = &step.process.configuration;
        let Input::Read { token, result } = step.input else { return None };
        if let Some(Subject::Prepare(slot)) = Subject::of(*token) {
            let slot = self.unreadable.entry(slot).and_modify(|is_read| *is_read = true);
            if *result == Err(ReadError::Unreadable) {
                slot.or_insert_with(|| configuration.prepare_slot_size() == SECTOR_SIZE);
            }
        }
        let is_unread = |op: &OpNumber| {
            let slot = u32::try_from(op.get() % u64::from(configuration.slots)).expect("a slot");
            self.unreadable.get(&slot) == Some(&false)
        };
        (step.events().any(|it| matches!(it, Event::CorruptionFound { op } if is_unread(op))))
            .then_some((&NEEDLESS_FETCH, "it gives up an entry for a sector that may be unused"))
    }
}
