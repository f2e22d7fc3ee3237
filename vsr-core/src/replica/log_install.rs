//! Installs the log of a new view, at its primary and at its backups (VR Revisited 4.2).
//!
//! Fetching a log or a checkpoint may take longer than a view change may last without progress. So
//! a replica keeps the fetched entries when the view ends early, because the next log usually
//! contains them too. It also does not vote to leave a view while it receives data for that view:
//! see `on_abandon_view_change_timeout`.
//!
//! Deviation: the paper sends whole logs. Here a message contains only the last headers, and the
//! replica fetches everything else by checksum. It enters the view when the whole log is durable.
//! If a later view starts before that, its promise covers the old log. So the replica truncates
//! only entries that contradict the new log. The truncation is durable before other entries
//! overwrite them, so the disk never contains a mix of two logs.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use super::{Replica, ignore};
use crate::checksum::Checksum;
use crate::header::{Entry, HEADER_SIZE, Header};
use crate::io::{Effects, Event, Halt, Ignored, Status};
use crate::message::{Command, GetHeaders, GetPrepare, Prepare};
use crate::number::{OpNumber, ReplicaIndex, ViewNumber};
use crate::state_machine::StateMachine;
use crate::superblock::is_chain;
use crate::timeout::Timeout;

/// The number of entries in the first requests to another replica, which may be down or lack them.
const PROBE_SIZE: u64 = 16;

/// The maximum number of headers in a request: 64 KiB.
pub(super) const HEADERS_MAX: u64 = 256;

/// The log of a view that is being installed.
#[derive(Debug)]
pub(super) struct Install {
    /// The replica that supplied the log, or the last one that replied.
    supplier: ReplicaIndex,
    /// The head of the log.
    op: OpNumber,
    /// The known commit number.
    commit: OpNumber,
    /// The last known headers of the log, consecutive up to `op`. A truncated one may follow: see
    /// [`SelectedLog::headers`](super::log_selection::SelectedLog::headers).
    headers: VecDeque<Header>,
    stage: Stage,
    /// Received entries, starting after the head of the journal.
    entries: VecDeque<Option<Arc<Entry>>>,
    /// The last requested operation.
    requested: OpNumber,
    /// The size in bytes of the requested entries that have not arrived.
    awaited: usize,
    /// The last operation that both logs have in common, once it is known.
    base: Option<OpNumber>,
    /// Whether data has arrived or become durable since the last check.
    has_progressed: bool,
}

/// The current phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Searches for the last common entry.
    FindBase,
    /// Waits until the truncation is durable.
    Truncate,
    /// Fetches and writes the following entries.
    Fetch,
    /// Waits until the new log view is durable.
    Persist,
}

impl Install {
    pub(super) const fn op(&self) -> OpNumber {
        self.op
    }

    pub(super) const fn commit(&self) -> OpNumber {
        self.commit
    }

    /// The last entry of the old log, while entries of the new log may follow it in the journal.
    /// `None` if there are none, or if the new log is durable and has replaced the old one.
    pub(super) fn base_of_own_log(&self) -> Option<OpNumber> {
        match self.stage {
            Stage::FindBase | Stage::Persist => None,
            Stage::Truncate | Stage::Fetch => self.base,
        }
    }

    /// Whether the installation has progressed since the last call.
    pub(super) const fn take_progress(&mut self) -> bool {
        core::mem::replace(&mut self.has_progressed, false)
    }

    /// Whether the log may still lack entries.
    pub(super) const fn is_fetching(&self) -> bool {
        match self.stage {
            Stage::FindBase | Stage::Fetch => true,
            Stage::Truncate | Stage::Persist => false,
        }
    }

    /// Whether the installation waits only for the disk, and for no other replica.
    pub(super) fn awaits_disk(&self) -> bool {
        !self.is_fetching() || self.stage == Stage::Fetch && self.entries.is_empty()
    }

    /// The first operation with a known header, or the one after the head.
    fn lowest(&self) -> OpNumber {
        self.headers.front().map_or_else(|| self.op.next(), |header| header.op)
    }

    fn header(&self, op: OpNumber) -> Option<&Header> {
        let place = op.get().checked_sub(self.lowest().get())?;
        self.headers.get(usize::try_from(place).ok()?)
    }

    /// The checksum of the entry before the first known header.
    fn parent_of_lowest(&self) -> Option<Checksum> {
        self.headers.front().map(|header| header.parent)
    }
}

impl<S: StateMachine> Replica<S> {
    /// Starts the installation of a log with this head, commit number, last headers and root.
    pub(super) fn begin_install(
        &mut self,
        supplier: ReplicaIndex,
        (op, commit): (OpNumber, OpNumber),
        headers: &[Header],
        root: &Header,
        effects: &mut Effects,
    ) {
        assert_eq!(self.status(), Status::ViewChange);
        assert!(self.install.is_none());
        self.begin_with(root);
        self.install = Some(Install {
            supplier,
            op,
            commit,
            headers: headers.iter().copied().collect(),
            stage: Stage::FindBase,
            entries: VecDeque::new(),
            requested: OpNumber::ZERO,
            awaited: 0,
            base: None,
            has_progressed: true,
        });
        let checkpoint = *self.journal.base_header();
        if op < checkpoint.op {
            // The new log ends before our checkpoint, which contains only committed operations.
            self.restart_install(&checkpoint);
        }
        self.timers.stop(Timeout::GetView);
        self.timers.stop(Timeout::ResendDoViewChange);
        self.timers.start(Timeout::Repair, self.now);
        if self.is_incomplete()
            && let Some(peer) = self.install_peer().or_else(|| self.begin_attempt())
        {
            self.request_corrupt(peer, effects);
        }
        self.use_fetched(effects);
        self.progress_install(effects);
    }

    /// Continues the installation as far as possible, after anything arrived or became durable.
    #[cold]
    pub(super) fn progress_install(&mut self, effects: &mut Effects) {
        while let Some(install) = &self.install {
            let before = install.stage;
            match before {
                Stage::FindBase => self.find_base(effects),
                Stage::Truncate => self.await_truncation(),
                Stage::Fetch => self.fetch(effects),
                Stage::Persist => return,
            }
            let after = self.install.as_ref().map(|install| install.stage);
            if after == Some(before) {
                return;
            }
        }
    }

    /// Finds the last common entry. Because of the chain, everything up to it is equal.
    fn find_base(&mut self, effects: &mut Effects) {
        if self.checkpoints.fetched_and_named().is_some() {
            // The superblock will name this checkpoint, so the log must contain its operation. When
            // the superblock is durable, the log restarts after the checkpoint.
            return;
        }
        if self.lacks_room_to_install() {
            // A quorum must have a later checkpoint. Otherwise the log could not be this long.
            if !self.checkpoints.is_writing() {
                self.request_newer_checkpoint(effects);
            }
            return;
        }
        self.find_headers();
        let base = self.common_base();
        let unknown = self.install.as_ref().map_or(OpNumber::ZERO, Install::lowest).minus(1);
        let is_forked = match base {
            Some(base) => self.lacks_committed(base),
            None => unknown <= self.commit_min,
        };
        if is_forked {
            self.halt(Halt::Forked, effects);
            return;
        }
        if let Some(header) = base.and_then(|base| self.install.as_ref()?.header(base)) {
            self.journal.learn_header(header);
        }
        // The next entry, a promise and the superblock need the header of the head. So the log must
        // not end at an entry whose header is unknown.
        let Some(base) = base.filter(|base| self.journal.header(*base).is_some()) else {
            if let Some(peer) = self.install_peer() {
                self.request_headers(peer, effects);
            }
            return;
        };
        let must_cut = base < self.journal.op();
        if must_cut {
            self.journal.truncate(base);
            effects.event(Event::Truncated { op: base });
            self.write_superblock(effects);
        }
        let install = self.install.as_mut().expect("an installation is active");
        install.stage = Stage::Truncate;
        install.requested = base;
        install.base = Some(base);
        install.awaited = 0;
        for op in (base.next().get()..=install.op.get()).map(OpNumber::new) {
            let header = install.header(op);
            install.entries.push_back(header.and_then(|header| self.fetched.take_entry(header)));
        }
    }

    /// Whether the new log lacks a committed operation of the own log, because it continues in
    /// another way after `base`.
    fn lacks_committed(&self, base: OpNumber) -> bool {
        let next = base.next();
        let is_committed = next <= self.committed_before.max(self.commit_min);
        is_committed && self.journal.checksum(next).is_some()
    }

    /// Adds the headers that an earlier view change has fetched.
    fn find_headers(&mut self) {
        let install = self.install.as_mut().expect("an installation is active");
        while let Some(parent) = install.parent_of_lowest()
            && let Some(header) = self.fetched.header(install.lowest().minus(1), parent)
        {
            install.headers.push_front(*header);
        }
    }

    /// Keeps what was fetched for a view that ends. The old log of this replica ends at `own`.
    pub(super) fn keep_fetched(&mut self, own: OpNumber) {
        let Some(install) = &mut self.install else { return };
        for header in &install.headers {
            self.fetched.keep_header(header);
        }
        let appended = (own.next().get()..=self.journal.op().get())
            .filter_map(|op| self.journal.entry(OpNumber::new(op)).cloned());
        for entry in appended.chain(install.entries.drain(..).flatten()) {
            self.fetched.keep_entry(entry);
        }
    }

    /// Keeps an operation that the primary has prepared in the new view, until the log of the view
    /// is durable here. It may even arrive before that log. The primary would repeat it only after
    /// a timeout. Returns whether the replica keeps it.
    pub(super) fn keep_early(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        prepare: &Prepare,
    ) -> bool {
        let is_early = self.status() == Status::ViewChange
            && view == self.view()
            && from == self.configuration.primary(view);
        let has_room = self.early.len() < self.configuration.pipeline_max as usize;
        if is_early && has_room {
            self.early.insert(prepare.entry.header().op, prepare.clone());
        }
        is_early && has_room
    }

    /// Records that data for the new log has arrived or become durable.
    pub(super) const fn note_install_progress(&mut self) {
        if let Some(install) = &mut self.install {
            install.has_progressed = true;
        }
    }

    /// Whether the new log needs more slots than are free. A view change executes nothing, so only
    /// another checkpoint frees slots: one that is being written, or one from a peer.
    pub(super) fn lacks_room_to_install(&self) -> bool {
        self.install.as_ref().is_some_and(|install| install.op > self.journal.room())
    }

    fn request_newer_checkpoint(&mut self, effects: &mut Effects) {
        match self.install_peer() {
            Some(peer) => self.request_checkpoint(peer, effects),
            None => self.request_checkpoint_again(effects),
        }
    }

    /// The receiver of the next request. `None` if that would be this replica, which has selected
    /// its own log.
    fn install_peer(&self) -> Option<ReplicaIndex> {
        let supplier = self.install.as_ref().expect("an installation is active").supplier;
        Some(self.peer_after(supplier)).filter(|peer| *peer != self.me)
    }

    /// Starts the comparison of the logs again, because the log of this replica has restarted after
    /// a checkpoint.
    pub(super) fn restart_install(&mut self, checkpoint: &Header) {
        let Some(install) = &mut self.install else { return };
        if checkpoint.op >= install.op {
            // The log of the view has grown since, and a longer part of it is valid too.
            install.op = checkpoint.op;
            install.headers.clear();
            install.headers.push_back(*checkpoint);
        }
        install.commit = install.commit.max(checkpoint.op);
        install.stage = Stage::FindBase;
        install.entries.clear();
        install.requested = OpNumber::ZERO;
        install.awaited = 0;
        install.base = None;
    }

    /// The last operation at which both logs have the same entry. `None` while too few headers are
    /// known.
    fn common_base(&self) -> Option<OpNumber> {
        let install = self.install.as_ref().expect("an installation is active");
        let lowest = install.lowest();
        let mut op = self.journal.op().min(install.op);
        while op >= lowest {
            if self.journal.checksum(op) == install.header(op).map(|header| header.checksum) {
                return Some(op);
            }
            op = op.minus(1);
        }
        let below = lowest.minus(1);
        let Some(parent) = install.parent_of_lowest() else {
            return Some(OpNumber::ZERO);
        };
        if self.journal.checksum(below) == Some(parent) {
            return Some(below);
        }
        None
    }

    /// Requests earlier headers.
    fn request_headers(&self, to: ReplicaIndex, effects: &mut Effects) {
        let install = self.install.as_ref().expect("an installation is active");
        let op_max = install.lowest().minus(1);
        let checksum = install.parent_of_lowest().expect("a log without headers has a common base");
        let op_min = op_max.minus(HEADERS_MAX - 1).max(self.commit_min.next());
        self.send(to, Command::GetHeaders(GetHeaders { op_min, op_max, checksum }), effects);
    }

    /// Accepts a range of headers if it ends with the requested one.
    #[cold]
    pub(super) fn on_headers(
        &mut self,
        from: ReplicaIndex,
        headers: &[Header],
        effects: &mut Effects,
    ) {
        if let Some(reason) = self.ignores_headers(headers) {
            ignore(from, reason, effects);
            return;
        }
        let install = self.install.as_mut().expect("checked above");
        for header in headers.iter().rev() {
            install.headers.push_front(*header);
        }
        install.supplier = from;
        self.note_log_from(from);
        self.note_install_progress();
        self.timers.start(Timeout::Repair, self.now);
        self.progress_install(effects);
    }

    fn ignores_headers(&self, headers: &[Header]) -> Option<Ignored> {
        let Some(install) = &self.install else {
            return Some(Ignored::NotAskedFor);
        };
        if install.stage != Stage::FindBase {
            return Some(Ignored::NotAskedFor);
        }
        let last = headers.last().map(|header| header.checksum);
        if last.is_none() || last != install.parent_of_lowest() {
            return Some(Ignored::NotAskedFor);
        }
        if !is_chain(headers) || headers[0].op == OpNumber::ZERO {
            return Some(Ignored::BrokenChain);
        }
        None
    }

    /// Waits until the promise and the truncation are durable. Only then may entries be
    /// overwritten.
    fn await_truncation(&mut self) {
        let writer = self.superblock.as_ref().expect("the superblock was read");
        if writer.is_idle() && self.promises.is_own_durable() {
            self.install.as_mut().expect("an installation is active").stage = Stage::Fetch;
        }
    }

    /// Appends received entries, requests missing ones, and finishes when all are durable.
    fn fetch(&mut self, effects: &mut Effects) {
        let install = self.install.as_mut().expect("an installation is active");
        while let Some(Some(_)) = install.entries.front() {
            let entry = install.entries.pop_front().flatten().expect("checked above");
            // `Replica::append` would also send acknowledgements. They must wait until the view
            // starts.
            self.journal.append(entry, &mut self.tokens, effects);
        }
        if self.journal.durable() == install.op && !self.checkpoints.is_corrupt() {
            assert_eq!(self.journal.op(), install.op);
            install.stage = Stage::Persist;
            self.timers.stop(Timeout::Repair);
            self.views.on_log_durable();
            self.mark_head_certain(effects);
            self.write_superblock(effects);
            return;
        }
        let last = install.op;
        if let Some(peer) = self.install_peer() {
            self.request_entries(peer, last, effects);
        }
    }

    /// Requests the entries up to `last` that were not requested yet, as many as the window allows.
    fn request_entries(&mut self, to: ReplicaIndex, last: OpNumber, effects: &mut Effects) {
        let Some(mut install) = self.install.take() else { return };
        let head = self.journal.op();
        install.requested = install.requested.max(head);
        let window = self.configuration.fetch_window.max(1) as usize;
        while install.awaited < window && install.requested < last {
            let place =
                usize::try_from(install.requested.get() - head.get()).expect("slots fit in memory");
            install.requested = install.requested.next();
            if install.entries[place].is_some() {
                continue;
            }
            let header =
                *install.header(install.requested).expect("all headers after the base are known");
            install.awaited += HEADER_SIZE + header.size as usize;
            let get_prepare = GetPrepare { op: header.op, checksum: header.checksum };
            self.send(to, Command::GetPrepare(get_prepare), effects);
        }
        self.install = Some(install);
    }

    /// Accepts an entry with the right checksum, whatever its sender and its view.
    #[cold]
    pub(super) fn on_repaired(
        &mut self,
        from: ReplicaIndex,
        entry: Arc<Entry>,
        effects: &mut Effects,
    ) {
        if self.journal.wants(&entry) {
            self.accept_repaired(from, entry, effects);
            return;
        }
        let Some(place) = self.place_of_repaired(&entry) else {
            if self.fetched.accept(&entry) {
                effects.event(Event::GapFilled { op: entry.header().op });
            } else {
                ignore(from, Ignored::NotAskedFor, effects);
            }
            return;
        };
        let (op, size) = (entry.header().op, HEADER_SIZE + entry.body().len());
        let install = self.install.as_mut().expect("checked above");
        if install.entries[place].replace(entry).is_some() {
            ignore(from, Ignored::AlreadyCounted, effects);
            return;
        }
        install.awaited = install.awaited.saturating_sub(size);
        install.supplier = from;
        self.note_log_from(from);
        effects.event(Event::GapFilled { op });
        self.note_install_progress();
        self.timers.start(Timeout::Repair, self.now);
        self.progress_install(effects);
    }

    fn place_of_repaired(&self, entry: &Entry) -> Option<usize> {
        let install = self.install.as_ref()?;
        // An earlier view may have requested entries that arrive during the truncation.
        if !matches!(install.stage, Stage::Truncate | Stage::Fetch) {
            return None;
        }
        let op = entry.header().op;
        if install.header(op)?.checksum != entry.header().checksum {
            return None;
        }
        let place = op.get().checked_sub(self.journal.op().next().get())?;
        usize::try_from(place).ok().filter(|place| *place < install.entries.len())
    }

    /// Repeats the requests after a timeout. The receiver may be down, so it gets only a few
    /// requests for entries, and its reply opens the window.
    pub(super) fn request_install_again(&mut self, to: ReplicaIndex, effects: &mut Effects) {
        let install = self.install.as_mut().expect("an installation is active");
        match install.stage {
            Stage::FindBase => self.request_headers(to, effects),
            Stage::Fetch => {
                let head = self.journal.op();
                install.requested = head;
                install.awaited = 0;
                let last = install.op.min(head.plus(PROBE_SIZE));
                self.request_entries(to, last, effects);
            }
            Stage::Truncate | Stage::Persist => {}
        }
    }
}
