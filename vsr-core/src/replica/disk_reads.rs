//! The reads of a start, and their repetition.
//!
//! A failed read does not show whether the bytes on the disk are intact. If the replica took them
//! for corrupt, it would promise a log without them, and a majority of such replicas would lose the
//! log. So the replica repeats the read, and takes part in nothing until all reads have ended.
//!
//! A read may also succeed with the bytes of another sector, which looks like corruption. So while
//! no peer supplies a corrupt entry or page, the replica asks its own disk again too.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Replica;
use super::corruption::REQUESTED_MAX;
use super::log_recovery::decode_entry;
use crate::configuration::SECTOR_SIZE;
use crate::header::HEADER_SIZE;
use crate::io::{Effect, Effects, Event, Halt, Zone};
use crate::journal::HEADERS_PER_SECTOR;
use crate::state_machine::StateMachine;
use crate::superblock::Superblock;
use crate::timeout::Timeout;
use crate::token::Subject;

/// How often one start repeats its failed reads. This takes 13 s with the default timeouts. Then
/// the replica halts, because some failures last until the files are opened again.
const REPETITIONS_MAX: u32 = 1_000;

/// The reads that have failed and will be repeated.
#[derive(Debug, Default)]
pub(super) struct FailedReads {
    subjects: Vec<Subject>,
    /// How often failed reads were repeated since the start.
    repetitions: u32,
}

impl<S: StateMachine> Replica<S> {
    /// Reads the bytes of `subject`. Their place depends on the progress of the recovery.
    pub(super) fn read(&mut self, subject: Subject, effects: &mut Effects) {
        let header_size = u32::try_from(HEADER_SIZE).expect("small");
        let slots = self.configuration.slots;
        let (zone, offset, size) = match subject {
            Subject::SuperblockCopy(copy) => {
                let size = Superblock::copy_size(&self.configuration);
                let offset = u64::from(copy) * size;
                (Zone::Superblock, offset, u32::try_from(size).expect("a few sectors"))
            }
            Subject::HeaderRing => (Zone::Headers, 0, slots * header_size),
            Subject::HeaderSector(sector) => {
                let count = HEADERS_PER_SECTOR.min(slots - sector * HEADERS_PER_SECTOR);
                (Zone::Headers, u64::from(sector) * SECTOR_SIZE, count * header_size)
            }
            Subject::Prepare(slot) => {
                let offset = u64::from(slot) * self.configuration.prepare_slot_size();
                (Zone::Prepares, offset, self.size_to_read(slot))
            }
            Subject::CheckpointIndex => {
                let (offset, size) = self.place_of_index();
                (Zone::Snapshots, offset, size)
            }
            Subject::CheckpointPage(page) => {
                let (offset, size) = self.place_of_page(page);
                (Zone::Snapshots, offset, size)
            }
        };
        effects.push(Effect::Read { token: self.tokens.next(subject), zone, offset, size });
    }

    /// Handles a failed read. The replica repeats it after a pause.
    #[cold]
    pub(super) fn on_read_failed(&mut self, subject: Subject, effects: &mut Effects) {
        match &mut self.recovery {
            Some(recovery) if !self.standing.is_halted() => {
                recovery.failed_reads.subjects.push(subject);
                self.timers.ensure(Timeout::Repair, self.now);
            }
            // The bytes count as corrupt already, so they will be read again.
            Some(_) | None => self.on_read(subject, None, effects),
        }
    }

    /// Reads corrupt entries and the corrupt parts of the checkpoint again, unless the disk is
    /// busy.
    pub(super) fn reread_corrupt(&mut self, effects: &mut Effects) {
        if self.recovery.is_some() || !self.tokens.is_idle() {
            return;
        }
        let wanted = self.journal.wanted().take(REQUESTED_MAX);
        for slot in wanted.map(|(op, _)| self.slot_of(op)).collect::<Vec<_>>() {
            self.read(Subject::Prepare(u32::try_from(slot).expect("a slot")), effects);
        }
        let named = self.superblock_newest().checkpoint;
        if let Some(record) = named.filter(|_| self.checkpoints.is_corrupt()) {
            self.read_checkpoint(record, effects);
        }
    }

    /// Takes an entry that has turned out to be intact.
    pub(super) fn on_entry_reread(
        &mut self,
        slot: u32,
        bytes: Option<&[u8]>,
        effects: &mut Effects,
    ) {
        let entry = bytes.and_then(decode_entry).filter(|entry| self.journal.wants(entry));
        if let Some(entry) = entry.filter(|it| self.slot_of(it.header().op) == slot as usize) {
            effects.event(Event::CorruptionRepaired { op: entry.header().op });
            self.note_install_progress();
            self.journal.repair_in_place(Arc::new(entry), &mut self.tokens, effects);
        }
    }

    /// Repeats all failed reads.
    pub(super) fn repeat_failed_reads(&mut self, effects: &mut Effects) {
        let failed = &mut self.recovery.as_mut().expect("recovery is in progress").failed_reads;
        failed.repetitions += 1;
        if failed.repetitions > REPETITIONS_MAX {
            self.halt(Halt::DiskFailed, effects);
            return;
        }
        for subject in core::mem::take(&mut failed.subjects) {
            self.read(subject, effects);
        }
    }
}
