//! Writes checkpoints, and frees the log slots that they cover.
//!
//! The replica takes a checkpoint after each operation that is a multiple of the checkpoint
//! interval. It writes the changed pages and the index to free sectors, and then names the
//! checkpoint in the superblock. It writes one checkpoint at a time: if the next one is due
//! earlier, execution waits.
//!
//! A replica overwrites a log entry only when a later checkpoint is durable on its own disk and on
//! a replication quorum. The primary ensures the second condition. So a replica that lags behind
//! finds the missing operations in a log or in a checkpoint, even if one disk is lost.

use super::Replica;
use super::checkpoint_writer::CheckpointWriter;
use crate::checkpoint::places::Places;
use crate::checkpoint::{Checkpoint, Incomplete};
use crate::header::Header;
use crate::io::{Effects, Event, Halt, Status};
use crate::message::CheckpointId;
use crate::number::{OpNumber, REPLICA_COUNT_MAX, ReplicaIndex};
use crate::paged_map::Page;
use crate::state_machine::StateMachine;
use crate::superblock::{CheckpointRecord, Superblock};
use crate::time::{Duration, Instant};

/// The checkpoints of one replica.
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    /// The newest durable checkpoint, and where it is. Peers can fetch it.
    durable: Option<(Checkpoint, Places)>,
    /// Whether the checkpoint on disk was corrupt at the start. Execution waits for another one.
    is_corrupt: bool,
    /// The intact parts of the corrupt checkpoint, if its index is one of them.
    pub(super) remains: Option<Incomplete>,
    writing: Option<Writing>,
    /// The checkpoint that another replica is fetching.
    pinned: Option<PinnedCheckpoint>,
}

/// A checkpoint that another replica is fetching. It is kept, with the log after it, until that
/// replica has caught up.
#[derive(Debug)]
struct PinnedCheckpoint {
    checkpoint: Checkpoint,
    /// The time of the last request for data that is kept only for that replica.
    requested_at: Instant,
}

/// The replica that fetches a checkpoint may send no request for this long. It needs the time to
/// write the checkpoint to its disk.
const PIN_TIMEOUT: Duration = Duration::from_ms(30_000);

/// A checkpoint that is being written.
#[derive(Debug)]
struct Writing {
    writer: CheckpointWriter,
    record: CheckpointRecord,
    origin: Origin,
    /// Whether the superblock that names it is being written.
    is_named: bool,
}

/// The origin of a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// The replica took the checkpoint. Its state is the same or newer.
    Taken,
    /// A peer supplied the checkpoint. The state of the replica is older.
    Fetched,
}

impl Checkpoints {
    /// The operation of the newest durable checkpoint, or 0.
    pub(super) fn durable_op(&self) -> OpNumber {
        self.durable.as_ref().map_or(OpNumber::ZERO, |(durable, _)| durable.op())
    }

    /// Identifies the newest durable checkpoint.
    pub(super) fn durable_id(&self) -> CheckpointId {
        self.durable.as_ref().map_or_else(CheckpointId::default, |(durable, _)| durable.id())
    }

    pub(super) const fn is_corrupt(&self) -> bool {
        self.is_corrupt
    }

    /// The pages that are on disk.
    pub(super) fn pages(&self) -> impl Iterator<Item = &Page> {
        let durable = self.durable.iter().flat_map(|(durable, _)| durable.pages());
        durable.chain(self.remains.iter().flat_map(Incomplete::pages))
    }

    /// The intact parts of a corrupt checkpoint of `least` or later. Two replicas with different
    /// corrupt pages can repair each other.
    pub(super) fn remains(&self, least: OpNumber) -> Option<&Incomplete> {
        self.remains.as_ref().filter(|remains| remains.header().op >= least)
    }

    pub(super) const fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    /// The last header of a fetched checkpoint, while the superblock that names it is being
    /// written. The checkpoint will replace the state.
    pub(super) fn fetched_and_named(&self) -> Option<&Header> {
        let is_it = |writing: &&Writing| writing.origin == Origin::Fetched && writing.is_named;
        self.writing.as_ref().filter(is_it).map(|writing| &writing.record.header)
    }

    pub(super) fn is_writing_fetched(&self) -> bool {
        self.writing.as_ref().is_some_and(|writing| writing.origin == Origin::Fetched)
    }
}

impl<S: StateMachine> Replica<S> {
    /// Whether the next operation must wait, because it needs a checkpoint while another one is
    /// being written.
    pub(super) fn must_await_checkpoint(&self, next: OpNumber) -> bool {
        self.configuration.is_checkpoint(next) && self.checkpoints.is_writing()
    }

    /// Takes a checkpoint after `op` if one is due.
    pub(super) fn checkpoint_if_due(&mut self, op: OpNumber, effects: &mut Effects) {
        if !self.configuration.is_checkpoint(op) {
            return;
        }
        let header = self.journal.header(op).expect("the operation was just executed");
        let timelines = self.timelines.up_to(op);
        let checkpoint =
            Checkpoint::take(header, timelines, &self.client_table, &mut self.state_machine);
        self.write_checkpoint(checkpoint, Origin::Taken, effects);
    }

    /// Starts to write a checkpoint.
    #[cold]
    pub(super) fn write_checkpoint(
        &mut self,
        checkpoint: Checkpoint,
        origin: Origin,
        effects: &mut Effects,
    ) {
        assert!(!self.checkpoints.is_writing());
        if checkpoint.size() > self.configuration.snapshot_size_max {
            // The disk stays unchanged, so the replica can continue after a start with a larger
            // limit.
            self.halt(Halt::OutOfSpace, effects);
            return;
        }
        let before = self.checkpoints.durable.as_ref();
        let end = self.superblock_newest().checkpoint.map_or(0, |before| before.end);
        let first = if before.is_some() { 0 } else { end };
        let mut writer = CheckpointWriter::new(checkpoint, before, first);
        writer.write(&mut self.tokens, effects);
        let record = writer.record();
        self.checkpoints.writing = Some(Writing { writer, record, origin, is_named: false });
    }

    /// Handles a durable part. After the last one, the superblock names the checkpoint.
    #[cold]
    pub(super) fn on_checkpoint_written(&mut self, effects: &mut Effects) {
        self.time_checkpoint_progress();
        self.note_install_progress();
        let writing = self.checkpoints.writing.as_mut().expect("a checkpoint is being written");
        if !writing.writer.on_written(&mut self.tokens, effects) {
            return;
        }
        if self.standing.is_halted() {
            return;
        }
        let (record, origin) = (writing.record, writing.origin);
        if origin == Origin::Fetched && !self.adopt_log_of(&record, effects) {
            if let Some(writing) = self.checkpoints.writing.take() {
                self.keep_written(&writing.writer.finish().0);
            }
            self.resume_after_checkpoint(effects);
            return;
        }
        self.checkpoints.writing.as_mut().expect("checked above").is_named = true;
        let version = match origin {
            Origin::Fetched if self.journal.op() == record.header.op => Superblock {
                op: record.header.op,
                headers: alloc::vec![record.header],
                ..self.superblock_newest().clone()
            },
            Origin::Fetched | Origin::Taken => self.superblock_newest().clone(),
        };
        // A new replica may not have stored the root of its cluster yet.
        let root = *self.journal.root();
        let version = Superblock { checkpoint: Some(record), root, ..version };
        self.write_version(|newest| *newest = version, effects);
    }

    /// Handles a durable superblock, which may name the new checkpoint.
    pub(super) fn on_checkpoint_named(&mut self, effects: &mut Effects) {
        let durable = self.superblock.as_ref().expect("just written").durable();
        let (named, op) = (durable.checkpoint, durable.checkpoint_op());
        // A checkpoint that replaces a corrupt one may have the same operation.
        let is_named = |writing: &mut Writing| {
            let record = writing.record;
            writing.is_named && (record.header.op < op || named == Some(record))
        };
        let Some(writing) = self.checkpoints.writing.take_if(is_named) else { return };
        let op = writing.record.header.op;
        let (checkpoint, places) = writing.writer.finish();
        // Missing entries may have arrived and been executed since.
        let is_ahead = writing.origin == Origin::Fetched && op > self.commit_min;
        if is_ahead {
            self.restore_state(&checkpoint, effects);
        }
        self.comparison.remember(checkpoint.id());
        self.checkpoints.durable = Some((checkpoint, places));
        self.checkpoints.is_corrupt = false;
        self.checkpoints.remains = None;
        effects.event(Event::Checkpointed { op });
        self.release_idle_pin();
        let before = self.journal.durable();
        self.journal.release(op);
        if is_ahead {
            // Entries up to `op` may still be in flight, or belong to the log of an unfinished view
            // change.
            self.journal.drop_covered(&writing.record.header);
        }
        self.on_durable(before, effects);
        self.resume_after_checkpoint(effects);
    }

    /// Replaces the whole state by that of the checkpoint.
    pub(super) fn restore_state(&mut self, checkpoint: &Checkpoint, effects: &mut Effects) {
        let op = checkpoint.op();
        assert!(op > self.commit_min);
        checkpoint.restore(&mut self.client_table, &mut self.state_machine);
        self.commit_min = op;
        self.commit_max = self.commit_max.max(op);
        self.timelines = checkpoint.timelines();
        self.follow_timelines();
        effects.event(Event::StateRestored { op });
        self.learn_membership(checkpoint.header(), effects);
    }

    /// After a start, restores the state from the checkpoint. The log starts after it.
    pub(super) fn start_from_checkpoint(
        &mut self,
        checkpoint: Checkpoint,
        places: Places,
        effects: &mut Effects,
    ) {
        let op = checkpoint.op();
        self.restore_state(&checkpoint, effects);
        self.comparison.remember(checkpoint.id());
        self.checkpoints.durable = Some((checkpoint, places));
        self.journal.release(op);
    }

    /// Continues a start with a corrupt checkpoint. The log starts after it nevertheless.
    pub(super) fn start_without_checkpoint(
        &mut self,
        record: &CheckpointRecord,
        remains: Option<Incomplete>,
        effects: &mut Effects,
    ) {
        let op = record.header.op;
        self.timelines.end = op;
        self.checkpoints.is_corrupt = true;
        self.checkpoints.remains = remains;
        self.journal.release(op);
        effects.event(Event::CheckpointCorrupt { op });
    }

    /// The checkpoint for a replica that needs one of `least` or later.
    ///
    /// This replica keeps the checkpoint, and the log after it, until the other one has caught up.
    /// Otherwise a newer checkpoint would replace a large one during its transfer, and the log
    /// would move on. It reuses the checkpoint that it already keeps while the log after it is
    /// available. This costs the memory of one more checkpoint, and up to `snapshot_size_max` bytes
    /// of entries.
    pub(super) fn pin_checkpoint(&mut self, least: OpNumber) -> Option<Checkpoint> {
        let floor = self.journal.floor();
        let pinned = self.checkpoints.pinned.as_ref().map(|pinned| &pinned.checkpoint);
        let pinned = pinned.filter(|pinned| pinned.op() >= least.max(floor));
        let durable = self.checkpoints.durable.as_ref().map(|(durable, _)| durable);
        let checkpoint = pinned.or(durable)?.clone();
        if checkpoint.op() < least {
            return None;
        }
        self.checkpoints.pinned =
            Some(PinnedCheckpoint { checkpoint: checkpoint.clone(), requested_at: self.now });
        self.journal.retain_entries(self.configuration.snapshot_size_max as usize);
        Some(checkpoint)
    }

    /// Whether this replica has all entries after `op`. Keeps them longer if they exist only for
    /// the replica that requests them.
    pub(super) fn has_log_after(&mut self, op: OpNumber) -> bool {
        if op < self.journal.base()
            && let Some(pinned) = &mut self.checkpoints.pinned
        {
            pinned.requested_at = self.now;
        }
        op >= self.journal.floor()
    }

    /// Drops the checkpoint and the entries that were kept for a replica that no longer requests
    /// them.
    fn release_idle_pin(&mut self) {
        let is_over =
            |pinned: &mut PinnedCheckpoint| self.now.since(pinned.requested_at) > PIN_TIMEOUT;
        if self.checkpoints.pinned.take_if(is_over).is_some() {
            self.journal.retain_entries(0);
        }
    }

    /// Continues everything that waited for a checkpoint.
    fn resume_after_checkpoint(&mut self, effects: &mut Effects) {
        self.use_fetched(effects);
        match self.status() {
            Status::Normal => {
                self.execute_committed(effects);
                if self.is_primary() {
                    self.prepare_queued(effects);
                } else {
                    self.request_missing(effects);
                }
            }
            Status::ViewChange => self.progress_install(effects),
            Status::Recovering => {}
        }
    }

    /// Whether a primary may prepare one more operation, according to its own log and the
    /// checkpoints of a quorum.
    pub(super) fn has_room_to_prepare(&self) -> bool {
        let slots = u64::from(self.configuration.slots);
        self.journal.op() < self.journal.room()
            && self.journal.op() < self.quorum_checkpoint().plus(slots)
            && !self.is_disputed()
    }

    /// The newest operation that is covered by durable checkpoints on a replication quorum.
    fn quorum_checkpoint(&self) -> OpNumber {
        let mut of = self.primary.checkpoints;
        of[self.me.index()] = self.checkpoints.durable_op();
        self.configuration.quorums_after(self.journal.head()).reached(of)
    }

    /// Handles a durable checkpoint of `op` at another replica, which may free log slots.
    pub(super) fn learn_checkpoint(
        &mut self,
        from: ReplicaIndex,
        op: OpNumber,
        effects: &mut Effects,
    ) {
        let known = &mut self.primary.checkpoints[from.index()];
        if op > *known {
            *known = op;
            self.prepare_queued(effects);
        }
    }
}

/// No known checkpoints.
pub(super) const NO_CHECKPOINTS: [OpNumber; REPLICA_COUNT_MAX as usize] =
    [OpNumber::ZERO; REPLICA_COUNT_MAX as usize];
