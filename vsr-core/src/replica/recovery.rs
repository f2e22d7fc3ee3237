//! The start of a replica: it reads its disk and decides how to continue.
//!
//! Deviation: in the paper, a replica loses its state in a crash and recovers it from others (VR
//! Revisited 4.3). Here the state is durable, so all replicas may restart at once. A start that
//! does not trust its disk continues in [`distrust`](super::distrust).

use alloc::vec::Vec;

use super::Replica;
use super::disk_reads::FailedReads;
use super::log_recovery::LogRecovery;
use super::log_selection::committed_by_change;
use crate::io::{Effects, Event, Halt, Status};
use crate::number::{Incarnation, OpNumber};
use crate::standing::Change;
use crate::state_machine::StateMachine;
use crate::superblock::{COPIES, SUPERBLOCK_FORMAT, Superblock, SuperblockWriter};
use crate::timeout::Timeout;
use crate::token::Subject;

/// The progress of a start.
#[derive(Debug, Default)]
pub(super) struct Recovery {
    /// The intact copies of the superblock.
    copies: Vec<Superblock>,
    copies_left: u32,
    /// The latest format among the copies that this code does not know.
    foreign_format: Option<u16>,
    /// The superblock that was found. The log must match it.
    pub(super) found: Option<Superblock>,
    pub(super) log: LogRecovery,
    pub(super) failed_reads: FailedReads,
    /// Whether the replica only starts for [`salvage`](super::salvage::salvage), which takes the
    /// intact part of a log that no peer could repair.
    pub(super) is_for_salvage: bool,
}

impl<S: StateMachine> Replica<S> {
    /// Handles the first input: reads all copies of the superblock.
    #[cold]
    pub(super) fn on_start(&mut self, effects: &mut Effects) {
        assert_eq!(self.status(), Status::Recovering);
        assert!(self.recovery.is_none());
        self.view_change_began = self.now;
        self.recovery = Some(Recovery { copies_left: COPIES, ..Recovery::default() });
        for copy in 0..COPIES {
            self.read(Subject::SuperblockCopy(copy), effects);
        }
    }

    /// Handles a copy of the superblock. After the last one, the replica selects a version.
    pub(super) fn on_superblock_read(
        &mut self,
        copy: u32,
        bytes: Option<&[u8]>,
        effects: &mut Effects,
    ) {
        let recovery = self.recovery.as_mut().expect("recovery is in progress");
        recovery.copies.extend(bytes.and_then(|bytes| Superblock::decode(copy, bytes)));
        let foreign_format = bytes.and_then(Superblock::foreign_format);
        recovery.foreign_format = recovery.foreign_format.max(foreign_format);
        recovery.copies_left -= 1;
        if recovery.copies_left > 0 {
            return;
        }
        if recovery.foreign_format > Some(SUPERBLOCK_FORMAT) {
            // Copies in the known format are older, and may lack newer promises.
            self.halt(Halt::OtherFormat, effects);
            return;
        }
        let Some(found) = Superblock::choose(&recovery.copies).cloned() else {
            // The replica does not know its promises and acknowledgements, so it must not vote.
            let halt = match recovery.foreign_format {
                Some(_) => Halt::OtherFormat,
                None => Halt::DiskLost,
            };
            self.halt(halt, effects);
            return;
        };
        recovery.copies.clear();
        let checkpoint = found.checkpoint;
        let size_max = self.configuration.snapshot_size_max;
        let is_too_large = checkpoint.is_some_and(|it| it.size > size_max);
        let too_large = is_too_large.then_some(Halt::OutOfSpace);
        if let Some(halt) = found.refuses(&self.configuration, self.me).or(too_large) {
            self.halt(halt, effects);
            return;
        }
        self.journal.set_root(&found.root);
        // The new incarnation must be durable before the replica participates. This write also
        // spreads the selected version to all four copies.
        let next = Superblock { incarnation: found.incarnation.plus(1), ..found.clone() };
        recovery.found = Some(found.clone());
        self.change_standing(if self.configuration.distrusts_disk {
            Change::ReadWithDistrust
        } else if found.is_joining {
            Change::ReadNewcomer
        } else {
            Change::ReadMember
        });
        let mut writer = SuperblockWriter::new(&self.configuration, found);
        writer.write(next, &mut self.tokens, effects);
        self.superblock = Some(writer);
        match checkpoint {
            Some(record) => self.read_checkpoint(record, effects),
            None => self.read(Subject::HeaderRing, effects),
        }
    }

    /// Handles a durable version of the superblock.
    #[cold]
    pub(super) fn on_superblock_durable(&mut self, effects: &mut Effects) {
        let was_member = self.is_member();
        let writer = self.superblock.as_ref().expect("just written");
        let durable = writer.durable();
        let newest = writer.newest();
        if (durable.disk, durable.is_joining) == (newest.disk, newest.is_joining) {
            self.change_standing(Change::Stored);
        }
        if self.recovery.is_some() {
            self.finish_recovery(effects);
            return;
        }
        if self.standing.is_halted() {
            return;
        }
        self.on_checkpoint_named(effects);
        let durable = self.superblock.as_ref().expect("just written").durable();
        let (view, log_view, is_new) = (durable.view, durable.log_view, durable.is_new);
        self.views.on_view_durable(view);
        if view < self.view() {
            return;
        }
        if self.is_member() && !was_member {
            self.on_became_member(effects);
        }
        if !self.promises.is_own_durable() && self.status() == Status::ViewChange {
            self.on_promise_durable(effects);
            self.use_fetched(effects);
        }
        if log_view == self.view() && !is_new && self.status() == Status::ViewChange {
            self.transition_to_normal(effects);
        } else {
            self.progress_install(effects);
        }
    }

    /// Ends the recovery when the log has been read and the new incarnation is durable. The replica
    /// continues in the view of the superblock.
    pub(super) fn finish_recovery(&mut self, effects: &mut Effects) {
        let is_read = self.recovery.as_ref().is_some_and(|recovery| recovery.log.is_done());
        let is_durable = self.superblock.as_ref().is_some_and(SuperblockWriter::is_idle);
        if !is_read || !is_durable || self.standing.is_halted() {
            return;
        }
        self.recovery = None;
        // Failed reads of unused slots need not be repeated.
        self.timers.stop(Timeout::Repair);
        let superblock = self.superblock.as_ref().expect("checked above").durable();
        let (view, log_view, incarnation) =
            (superblock.view, superblock.log_view, superblock.incarnation);
        let (op, reach, is_new) = (superblock.op, superblock.reach, superblock.is_new);
        let end = self.journal.op();
        let headers = self.journal.headers_up_to(end, self.configuration.pipeline_max);
        let known = self.known_committed(end).max(committed_by_change(&headers, end));
        let known = superblock.commit.max(known);
        if reach > op && view > log_view {
            self.mark_head_uncertain(reach, effects);
        }
        if self.uncertain_head.is_none() {
            self.clear_corrupt_headers(effects);
        }
        self.commit_max = known.max(self.journal.base());
        self.follow_timelines();
        self.views.transition_from_recovering(view, log_view, is_new);
        effects.event(Event::Started { incarnation, op: self.journal.op() });
        self.status_changed(effects);
        let may_have_run = incarnation > Incarnation::new(1) || self.configuration.distrusts_disk;
        match self.status() {
            Status::ViewChange => self.resume_view_change(effects),
            Status::Normal if self.is_primary() && may_have_run => {
                // It may have sent entries that its disk has lost, so it must not lead this view
                // again.
                self.transition_to_view_change(self.view_after(view), effects);
            }
            Status::Normal if self.is_primary() => {
                assert_eq!(self.journal.op(), OpNumber::ZERO);
                self.become_primary();
            }
            Status::Normal => {
                self.become_backup();
                self.request_head(effects);
                if self.is_incomplete() {
                    if let Some(peer) = self.begin_attempt() {
                        self.request_corrupt(peer, effects);
                    }
                    self.timers.start(Timeout::Repair, self.now);
                }
                self.execute_committed(effects);
            }
            Status::Recovering => unreachable!("the transition above has left this status"),
        }
    }
}
