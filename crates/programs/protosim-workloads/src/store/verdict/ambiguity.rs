//! Recognizes the correct states that no twin can show.
//!
//! A twin always finishes its batch. If several commands of that batch affect one sequence, a stop
//! may leave it in a state between them. These questions are only asked about a sequence that
//! matches no twin, so most runs never pay for the further twins.

use super::Judge;
use crate::store::cause::Cause;
use crate::store::coordinator::Continuation;
use crate::store::dump::{Dump, Reply};
use crate::store::floor::Floor;
use crate::store::journal;
use crate::store::templates::Owner;

pub(super) const CAVEAT: &str = "sequences that were interrupted between overlapping commands";

impl Judge<'_> {
    /// Whether the dump may show `owner` between two commands of one batch.
    pub(super) fn may_be_within_batch(
        &mut self,
        owner: Owner,
        floor: &Floor,
    ) -> Result<bool, String> {
        for point in floor.of(None)..self.report.comparison.last {
            let Some(index) = self.report.journal.points[point].batch else { continue };
            let batch = &self.report.script.batches[index];
            if point >= floor.of(owner) && batch.count(owner) > 1 {
                return Ok(true);
            }
            let is_ambiguous = match batch.count(None) {
                0 => false,
                1 => !batch.is_maintenance() && self.maintenance_changes(owner, point, index)?,
                _ => true,
            };
            if is_ambiguous {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the command without an ID in this batch affects `owner`, as `FLUSHALL` would. Most
    /// are like `CHECKPOINT`, and do not.
    fn maintenance_changes(
        &mut self,
        owner: Owner,
        point: usize,
        batch: usize,
    ) -> Result<bool, String> {
        let before = self.twin(point)?;
        let alone = self.continued_twin(point, Continuation::MaintenanceOf(batch))?;
        if !self.are_equal(owner, &before, &alone) {
            return Ok(true);
        }
        let after = self.twin(point + 1)?;
        let without = self.continued_twin(point, Continuation::SequencesOf(batch))?;
        Ok(!self.are_equal(owner, &after, &without))
    }

    /// Whether a power loss has only taken a command that an earlier stop had interrupted. That one
    /// may have lived on in the page cache, and so in all later twins, but was never acknowledged.
    pub(super) fn lacks_only_unacknowledged(&mut self, owner: Owner) -> Result<bool, String> {
        let comparison = self.report.comparison;
        if comparison.cause != Cause::PowerLoss {
            return Ok(false);
        }
        for earlier in &self.report.journal.comparisons {
            if earlier.cause > Cause::Kill || !(1..comparison.last).contains(&earlier.last) {
                continue;
            }
            let point = earlier.last - 1;
            let mut own = self.commands(point).filter(|(command, _)| {
                owner.is_none() || command.owner.is_none() || command.owner == owner
            });
            if own.all(|(_, response)| matches!(response.outcome, Reply::Ok(_))) {
                continue;
            }
            // The power loss may have interrupted another command, which has then synced nothing.
            let is_interrupted = self.commands(comparison.last - 1).all(|(command, response)| {
                let is_own = owner.is_none() || command.owner.is_none() || command.owner == owner;
                !is_own || matches!(response.outcome, Reply::Unknown(_))
            });
            let latest = self.twin(comparison.last - usize::from(is_interrupted))?;
            if !self.are_equal(owner, &earlier.dump, &latest) {
                // A later command has changed it, and must have synced the log.
                continue;
            }

            let before = self.twin(point)?;
            let count = self.commands(point).filter(|(command, _)| command.owner == owner).count();
            if self.agrees(owner, &before) {
                return Ok(true);
            }
            if count > 1 {
                self.caveats.insert(CAVEAT);
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn are_equal(&self, owner: Owner, one: &Dump, other: &Dump) -> bool {
        journal::agree(self.report.store, self.report.owned, owner, [&one[&owner], &other[&owner]])
    }
}
