//! The replica: its state, and the dispatch of its inputs. Each file in `replica/` has one part of
//! the protocol.

mod checkpoint;
mod checkpoint_recovery;
pub(crate) mod checkpoint_writer;
mod clocks;
mod comparison;
mod corruption;
mod disk_reads;
mod distrust;
mod execution;
mod fetch;
mod fetched;
mod fork;
mod handover;
mod identity;
mod log_install;
mod log_recovery;
mod log_selection;
mod membership;
mod normal;
mod read;
mod recovery;
mod repair;
mod request;
mod salvage;
mod sessions;
mod stall;
mod state_transfer;
mod timers;
mod view_change;

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::checksum::Checksum;
use crate::client_table::ClientTable;
use crate::configuration::Configuration;
use crate::header::Entry;
use crate::io::{Effect, Effects, Event, Halt, Ignored, Input, ReadError, Status};
use crate::jitter::Jitter;
use crate::journal::Journal;
use crate::message::{Command, Message, Prepare};
use crate::number::{DiskId, OpNumber, REPLICA_COUNT_MAX, ReplicaIndex, ViewNumber};
use crate::quorum::ReplicaSet;
use crate::standing::{Change, Standing};
use crate::state_machine::StateMachine;
use crate::superblock::{Superblock, SuperblockWriter};
use crate::time::Instant;
use crate::timeline::Timelines;
use crate::timeout::{Timeout, Timers};
use crate::token::{Subject, Tokens};
use crate::view_state::ViewState;

use checkpoint::Checkpoints;
use checkpoint_recovery::CheckpointRecovery;
use clocks::Clocks;
use comparison::Comparison;
use corruption::UncertainHead;
use fetch::LogSource;
use fetched::Fetched;
use log_install::Install;
use membership::RemovalRequest;
use read::PendingRead;
use recovery::Recovery;
use request::QueuedRequest;
pub use salvage::{Salvaged, salvage};
use sessions::Activity;
use stall::Timed;
use state_transfer::Transfer;
use view_change::{Promises, Votes};

/// One replica of a cluster: a function from inputs to effects (VR Revisited 4).
///
/// The first input is [`Input::Start`]. The caller performs the effects in order, and calls again
/// with [`Input::Deadline`] at the time of [`Replica::deadline`]. After a crash, a new replica
/// starts on the same disk.
#[derive(Debug)]
pub struct Replica<S> {
    configuration: Configuration,
    /// See [`Configuration::agreement`].
    agreement: u32,
    /// The position of this replica (i).
    me: ReplicaIndex,
    /// A random number that identifies this start.
    drawn: u64,
    /// Whether this replica may vote, or has halted.
    standing: Standing,
    /// The time of the last step. It never decreases.
    now: Instant,
    /// The status, the view (v) and the log view (v').
    views: ViewState,
    /// The progress of reading the disk after a start. `None` once the replica participates.
    recovery: Option<Recovery>,
    /// The durable promise. `None` until it has been read.
    superblock: Option<SuperblockWriter>,
    /// The log.
    journal: Journal,
    /// Set while the end of the log is unknown, because the disk has lost entries that may have
    /// been acknowledged. Usually `None`.
    uncertain_head: Option<UncertainHead>,
    /// The last operation that was executed here. At most `commit_max`, and durable in the journal.
    /// So the executed state is never ahead of the disk, and no view change reverts it.
    commit_min: OpNumber,
    /// The last operation that is known to be committed in the log of `log_view` (k). It may exceed
    /// the head.
    commit_max: OpNumber,
    /// The timelines of the log, as far as it is known to be committed.
    timelines: Timelines,
    client_table: ClientTable,
    state_machine: S,
    /// The newest checkpoint, and the one that is being written.
    checkpoints: Checkpoints,
    /// The progress of reading the checkpoint on disk.
    checkpoint_recovery: Option<CheckpointRecovery>,
    /// Compares the checkpoints of this replica with those of others.
    comparison: Comparison,
    /// The checkpoint that is being fetched from a peer.
    transfer: Option<Transfer>,
    /// Set while the log after a fetched checkpoint is incomplete.
    log_source: Option<LogSource>,
    /// Requests that wait for the pipeline or for the end of a view change, at most one per client.
    queue: VecDeque<QueuedRequest>,
    /// The state of a primary. Empty otherwise.
    primary: Primary,
    /// The state of a backup. Empty otherwise.
    backup: Backup,
    /// Whether this replica will stop soon, so that it should not lead.
    will_stop: bool,
    /// Whether this replica has won a view although it will stop soon, and begun to hand that over.
    has_passed_on_won_view: bool,
    /// The view that this replica has handed over to another one.
    handed_over: Option<ViewNumber>,
    /// The time when the last view change began, or the time of the start.
    view_change_began: Instant,
    /// The last operation in the log that was known to be committed then. Every later log has it.
    committed_before: OpNumber,
    /// The promises for the next view, at its primary. Empty in normal operation.
    promises: Promises,
    /// The log of the new view while it is being installed.
    install: Option<Install>,
    /// Operations that the primary has prepared in the new view, until then.
    early: BTreeMap<OpNumber, Prepare>,
    /// Entries and headers that unfinished view changes have fetched.
    fetched: Fetched,
    /// The votes to leave the view.
    votes: Votes,
    /// A later view that other replicas have entered.
    newer_view: Option<ViewNumber>,
    timers: Timers,
    tokens: Tokens,
    /// The last time when the disk finished something, or had nothing to do.
    disk_answered: Instant,
    /// The number of requests to peers: see [`Replica::next_nonce`].
    nonce_count: u32,
    clocks: Clocks,
    /// The last known wall clock, and the time when it was read.
    wall_clock: (u64, Instant),
    /// A buffer for replies of the state machine.
    reply_buffer: Vec<u8>,
}

/// The state of a primary.
#[derive(Debug, Default)]
struct Primary {
    /// For each operation after `commit_max`, oldest first: the replicas that have it durably.
    pipeline: VecDeque<ReplicaSet>,
    /// Reads that wait for a confirmation of the view, oldest first.
    reads: VecDeque<PendingRead>,
    /// The newest heartbeat.
    heartbeat: Instant,
    /// For each replica: the newest heartbeat that it replied to.
    acked_heartbeat: [Instant; REPLICA_COUNT_MAX as usize],
    /// For each replica: the end of its durable log, according to its last reply to a heartbeat.
    durable: [OpNumber; REPLICA_COUNT_MAX as usize],
    /// Until this time, the backups need not have replied to a heartbeat.
    replies_expected_at: Instant,
    /// The head of the log when the view began.
    first_op: OpNumber,
    /// When the view began, if its log was empty and may still get another root.
    founded_at: Option<Instant>,
    /// Since when the primary knows that it will stop. It then prepares nothing more, and hands its
    /// view over.
    draining_since: Option<Instant>,
    /// For each replica: its newest known durable checkpoint.
    checkpoints: [OpNumber; REPLICA_COUNT_MAX as usize],
    /// Shows which sessions have been idle for long.
    activity: Activity,
    /// The operation whose execution is being timed.
    timed: Option<Timed>,
    /// A replica whose new disk is not in the log yet, and the disk.
    joining: Option<(ReplicaIndex, DiskId)>,
    /// A replica that the log still names as a member, although it will be removed.
    removing: Option<ReplicaIndex>,
    /// An operator's request for a removal, which a quorum must confirm first.
    removal_asked: Option<RemovalRequest>,
    /// Whether the primary has stepped down. It then waits for a view change.
    has_stepped_down: bool,
}

/// The state of a backup.
#[derive(Debug, Default)]
struct Backup {
    /// Early prepares. The first place belongs to the operation after the head.
    ahead: VecDeque<Option<Arc<Entry>>>,
    /// The last requested operation.
    requested: OpNumber,
    /// The time of the newest heartbeat in this view, on the primary's clock.
    heartbeat: Option<Instant>,
    /// The commit number of the primary. Earlier operations need no acknowledgement.
    primary_commit: OpNumber,
    /// The checksums of client requests that this backup has forwarded and not seen executed,
    /// oldest first.
    forwarded: VecDeque<Checksum>,
}

impl<S: StateMachine> Replica<S> {
    /// A new replica. Its first input must be [`Input::Start`].
    ///
    /// `seed` is its only source of randomness. Callers must draw a new one for every start,
    /// because the nonces and a new identity of the disk come from it.
    ///
    /// # Panics
    ///
    /// When the configuration is invalid or has no replica `me`.
    #[must_use]
    pub fn new(
        configuration: Configuration,
        me: ReplicaIndex,
        seed: u64,
        state_machine: S,
    ) -> Self {
        assert_eq!(configuration.validate(), Ok(()));
        assert!(me.get() < configuration.replica_count);
        Self {
            agreement: configuration.agreement(),
            me,
            drawn: Jitter::new(!seed).next(),
            standing: Standing::Starting,
            now: Instant::ZERO,
            views: ViewState::unknown(),
            recovery: None,
            superblock: None,
            journal: Journal::new(&configuration),
            uncertain_head: None,
            commit_min: OpNumber::ZERO,
            commit_max: OpNumber::ZERO,
            timelines: Timelines::default(),
            client_table: ClientTable::default(),
            state_machine,
            checkpoints: Checkpoints::default(),
            checkpoint_recovery: None,
            comparison: Comparison::default(),
            transfer: None,
            log_source: None,
            queue: VecDeque::new(),
            primary: Primary::default(),
            backup: Backup::default(),
            will_stop: false,
            has_passed_on_won_view: false,
            handed_over: None,
            view_change_began: Instant::ZERO,
            committed_before: OpNumber::ZERO,
            promises: Promises::default(),
            install: None,
            early: BTreeMap::new(),
            fetched: Fetched::default(),
            votes: Votes::default(),
            newer_view: None,
            timers: Timers::new(configuration.timeouts, Jitter::new(seed)),
            tokens: Tokens::default(),
            disk_answered: Instant::ZERO,
            nonce_count: 0,
            clocks: Clocks::default(),
            wall_clock: (0, Instant::ZERO),
            reply_buffer: Vec::new(),
            configuration,
        }
    }

    /// Handles one input. `now` must not decrease. The effects are appended to `effects`.
    ///
    /// The [front page](crate) has a complete event loop.
    pub fn step(&mut self, now: Instant, input: Input<'_>, effects: &mut Effects) {
        assert!(now >= self.now);
        self.now = now;
        effects.begin();
        if matches!(input, Input::Written { .. } | Input::Read { .. }) {
            self.tokens.end();
            self.disk_answered = now;
        } else if self.tokens.is_idle() {
            self.disk_answered = now;
        }
        match input {
            Input::Start => self.on_start(effects),
            Input::Message(message) => self.on_message(message, effects),
            Input::Request(request) => self.on_request(request, None, effects),
            Input::Written { token, result } => match Subject::of(token) {
                Some(subject) if result.is_ok() => self.on_written(subject, token, effects),
                Some(_) | None => self.halt(Halt::DiskFailed, effects),
            },
            Input::Read { token, result } => {
                let subject = Subject::of(token).expect("a replica created the token");
                match result {
                    Ok(bytes) => self.on_read(subject, Some(bytes), effects),
                    Err(ReadError::Unreadable) => self.on_read(subject, None, effects),
                    Err(ReadError::Failed) => self.on_read_failed(subject, effects),
                }
            }
            Input::ClockSample(wall) => self.wall_clock = (wall, now),
            Input::Deadline => self.on_deadline(effects),
            Input::Drain => self.on_drain(effects),
            Input::Remove(replica) => self.on_remove(replica, effects),
        }
        if self.standing.is_halted() {
            // A handler that halts half-way through may still start a timer.
            self.timers.stop_all();
        }
        self.assert_invariants();
    }

    /// The latest time for the next [`Input::Deadline`].
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.timers.deadline()
    }

    /// The position of this replica.
    #[must_use]
    pub const fn me(&self) -> ReplicaIndex {
        self.me
    }

    /// Whether the replica is reading its disk, changing the view, or serving.
    #[must_use]
    pub const fn status(&self) -> Status {
        self.views.status()
    }

    /// The view (v) that the replica is in or changes to.
    #[must_use]
    pub const fn view(&self) -> ViewNumber {
        self.views.view()
    }

    /// The log view (v'): the view whose complete log is durable here.
    #[must_use]
    #[doc(hidden)]
    pub const fn log_view(&self) -> ViewNumber {
        self.views.log_view()
    }

    /// The head of the log (n).
    #[must_use]
    pub const fn op(&self) -> OpNumber {
        self.journal.op()
    }

    /// The last executed operation.
    #[must_use]
    pub const fn commit(&self) -> OpNumber {
        self.commit_min
    }

    /// The last operation up to which the whole log is durable here.
    #[must_use]
    #[doc(hidden)]
    pub fn durable(&self) -> OpNumber {
        self.journal.durable()
    }

    /// The last operation that is known to be committed. It may be after the head.
    #[must_use]
    #[doc(hidden)]
    pub const fn commit_max(&self) -> OpNumber {
        self.commit_max
    }

    /// The log.
    #[must_use]
    #[doc(hidden)]
    pub const fn journal(&self) -> &Journal {
        &self.journal
    }

    /// The durable version of the superblock. `None` until it has been read.
    #[must_use]
    #[doc(hidden)]
    pub fn superblock(&self) -> Option<&Superblock> {
        self.superblock.as_ref().map(SuperblockWriter::durable)
    }

    /// The operation of the last durable checkpoint.
    #[must_use]
    pub fn checkpoint(&self) -> OpNumber {
        self.checkpoints.durable_op()
    }

    /// The running timeouts.
    #[doc(hidden)]
    pub fn timers(&self) -> impl Iterator<Item = Timeout> + '_ {
        self.timers.running()
    }

    /// The unusual conditions of the replica, and whether each holds. Simulators use them to tell
    /// rare states from common ones.
    #[must_use]
    #[doc(hidden)]
    pub fn conditions(&self) -> [(&'static str, bool); 16] {
        let head = self.journal.head();
        [
            ("has no vote", !self.is_member()),
            ("distrusts its disk", matches!(self.standing, Standing::Distrusted(_))),
            ("installs a log", self.install.is_some()),
            ("fetches a checkpoint", self.transfer.is_some()),
            ("fetches the log after a checkpoint", self.log_source.is_some()),
            ("writes a fetched checkpoint", self.checkpoints.is_writing_fetched()),
            ("has a corrupt checkpoint", self.checkpoints.is_corrupt()),
            ("has an uncertain head", self.uncertain_head.is_some()),
            ("misses entries", self.journal.has_missing()),
            ("has an empty log", self.is_log_empty()),
            ("has a full log", self.journal.is_full()),
            ("knows a newer view", self.newer_view.is_some()),
            ("will stop", self.will_stop),
            ("changes the members", head.changes_members()),
            ("has removed members", head.removed != ReplicaSet::EMPTY),
            ("has halted", self.standing.is_halted()),
        ]
    }

    /// The reason why the replica has halted, if it has.
    #[must_use]
    pub const fn halted(&self) -> Option<Halt> {
        if let Standing::Halted(halt) = self.standing { Some(halt) } else { None }
    }

    /// Whether the replica may vote, and if not, why.
    #[must_use]
    pub const fn standing(&self) -> Standing {
        self.standing
    }

    /// The service.
    #[must_use]
    pub const fn state_machine(&self) -> &S {
        &self.state_machine
    }

    /// Whether the replica leads its view.
    #[must_use]
    pub fn is_primary(&self) -> bool {
        self.status() == Status::Normal && self.configuration.primary(self.view()) == self.me
    }

    /// Dispatches messages. Each handler starts with a gate that may ignore the message. Rare
    /// handlers are `#[cold]`, so that the frequent ones stay in the instruction cache.
    fn on_message(&mut self, message: Message, effects: &mut Effects) {
        let Message { cluster, from, disk, view, .. } = message;
        if let Some(reason) = self.ignores(&message) {
            ignore(from, reason, effects);
            if reason == Ignored::OtherCluster {
                self.notice_other_cluster(&message, effects);
            }
            return;
        }
        // A replica with an empty log also accepts some messages of other clusters.
        if cluster == self.cluster() {
            self.read_clock(from, message.clock);
        }
        if self.refuses_fork(&message, effects) {
            ignore(from, Ignored::Forked, effects);
            return;
        }
        self.notice_newer_view(&message, effects);
        match message.command {
            Command::Prepare(prepare) => self.on_prepare(from, view, prepare, effects),
            Command::PrepareOk(_) | Command::CommitOk(_) if !self.has_vote(from, disk) => {
                ignore(from, Ignored::OtherDisk, effects);
            }
            Command::PrepareOk(prepare_ok) => self.on_prepare_ok(from, view, prepare_ok, effects),
            Command::Commit(commit) => self.on_commit(from, view, commit, effects),
            Command::CommitOk(commit_ok) => {
                self.on_commit_ok(from, view, commit_ok, effects);
                self.name_initial_member(from, disk, effects);
            }
            Command::Join(join) => self.on_join((from, disk), (cluster, view), join, effects),
            Command::Joined(header) => self.on_joined(view, &header, effects),
            Command::Recovery(nonce) => self.on_recovery((from, disk), view, nonce, effects),
            Command::RecoveryResponse(reply) => self.on_recovery_response(from, reply, effects),
            Command::Remove(removal) => self.on_removal(from, view, removal, effects),
            Command::StartViewChange => {
                self.on_start_view_change(from, view, effects);
                self.follow_voter(view, effects);
            }
            Command::DoViewChange(promise) => self.on_do_view_change(from, view, promise, effects),
            Command::StartView(start) => self.on_start_view(from, view, &start, effects),
            Command::GetView(get_view) => self.on_get_view(from, get_view, effects),
            Command::GetState(get_state) => self.on_get_state(from, view, get_state, effects),
            Command::NewState(new_state) => self.on_new_state(from, view, &new_state, effects),
            Command::GetHeaders(get_headers) => self.on_get_headers(from, get_headers, effects),
            Command::Headers(headers) => self.on_headers(from, &headers, effects),
            Command::GetPrepare(get_prepare) => self.on_get_prepare(from, get_prepare, effects),
            Command::Repaired(entry) => self.on_repaired(from, entry, effects),
            Command::GetCheckpoint(get) => self.on_get_checkpoint(from, get, effects),
            Command::Checkpoint(piece) => self.on_checkpoint_piece(from, view, &piece, effects),
            Command::Forward(request) => self.on_request(request, Some(from), effects),
        }
    }

    /// Rejects messages that no handler accepts.
    fn ignores(&self, message: &Message) -> Option<Ignored> {
        if self.standing.is_halted() || self.status() == Status::Recovering {
            return Some(Ignored::Recovering);
        }
        if message.from == self.me || message.from.get() >= self.configuration.replica_count {
            return Some(Ignored::Misdirected);
        }
        if let Some(reason) = self.ignores_cluster(message) {
            return Some(reason);
        }
        (message.agreement != self.agreement).then_some(Ignored::OtherConfiguration)
    }

    /// Whether a message of `view` is useless, because this replica is not in normal operation in
    /// that view.
    fn ignores_unless_normal_in(&self, view: ViewNumber) -> Option<Ignored> {
        if view < self.view() {
            return Some(Ignored::OlderView);
        }
        if view > self.view() {
            return Some(Ignored::NewerView);
        }
        match self.status() {
            Status::Normal => None,
            Status::ViewChange => Some(Ignored::ViewChange),
            Status::Recovering => Some(Ignored::Recovering),
        }
    }

    fn on_written(&mut self, subject: Subject, token: crate::io::Token, effects: &mut Effects) {
        match subject {
            Subject::SuperblockCopy(copy) => {
                let writer = self.superblock.as_mut().expect("the superblock has a writer");
                if writer.on_written(copy, &mut self.tokens, effects) {
                    self.on_superblock_durable(effects);
                }
            }
            Subject::Prepare(slot) => {
                self.journal.on_prepare_written(slot, token, &mut self.tokens, effects);
            }
            Subject::HeaderSector(sector) => {
                let before = self.journal.durable();
                self.journal.on_headers_written(sector, token, &mut self.tokens, effects);
                self.on_durable(before, effects);
            }
            Subject::CheckpointIndex | Subject::CheckpointPage(_) => {
                self.on_checkpoint_written(effects);
            }
            Subject::HeaderRing => unreachable!("the replica never writes the whole ring"),
        }
    }

    /// Handles the bytes of a read. `None` means that the disk has lost some of them.
    #[cold]
    fn on_read(&mut self, subject: Subject, bytes: Option<&[u8]>, effects: &mut Effects) {
        if self.standing.is_halted() {
            return;
        }
        match subject {
            Subject::SuperblockCopy(copy) => self.on_superblock_read(copy, bytes, effects),
            Subject::HeaderRing => self.on_header_ring_read(bytes, effects),
            Subject::Prepare(slot) if self.recovery.is_none() => {
                self.on_entry_reread(slot, bytes, effects);
            }
            Subject::Prepare(slot) => self.on_prepare_read(slot, bytes, effects),
            Subject::CheckpointIndex => self.on_index_read(bytes, effects),
            Subject::CheckpointPage(page) => self.on_page_read(page, bytes, effects),
            Subject::HeaderSector(sector) => self.on_headers_read(sector, bytes, effects),
        }
    }

    fn change_standing(&mut self, change: Change) {
        self.standing = self.standing.after(change);
    }

    fn is_member(&self) -> bool {
        self.standing == Standing::Member
    }

    /// Halts. A replica that cannot keep its promises must stay silent.
    #[cold]
    fn halt(&mut self, halt: Halt, effects: &mut Effects) {
        if !self.standing.is_halted() {
            self.change_standing(Change::Halt(halt));
            self.timers.stop_all();
            effects.event(Event::Halted(halt));
        }
    }

    /// Sends to one other replica. The envelope has the durable disk and view, which no crash can
    /// revert.
    fn send(&self, to: ReplicaIndex, command: Command, effects: &mut Effects) {
        assert_ne!(to, self.me);
        let durable = self.superblock.as_ref().expect("the superblock was read").durable();
        let message = Message {
            clock: self.wall_time(),
            cluster: self.cluster_for(&command),
            from: self.me,
            disk: durable.disk,
            view: self.views.view_durable(),
            agreement: self.agreement,
            command,
        };
        effects.push(Effect::Send { to, message });
    }

    /// Sends to all other replicas.
    fn broadcast(&self, command: &Command, effects: &mut Effects) {
        for to in self.configuration.replicas() {
            if to != self.me {
                self.send(to, command.clone(), effects);
            }
        }
    }

    fn superblock_newest(&self) -> &Superblock {
        self.superblock.as_ref().expect("the superblock was read").newest()
    }

    /// Writes the current view, log view and log to the superblock: a promise, or the log of a new
    /// view.
    fn write_superblock(&mut self, effects: &mut Effects) {
        let op = self.journal.op();
        assert!(op == self.journal.durable_once() || op == self.journal.base());
        let version = Superblock {
            root: *self.journal.root(),
            is_new: self.views.is_new(),
            view: self.view(),
            log_view: self.log_view(),
            op,
            commit: self.commit_max,
            reach: self.reach(),
            headers: self.journal.headers_up_to(op, self.configuration.pipeline_max),
            ..self.superblock_newest().clone()
        };
        self.write_version(|newest| *newest = version, effects);
    }

    /// Writes the superblock with one change.
    fn write_version(&mut self, change: impl FnOnce(&mut Superblock), effects: &mut Effects) {
        let mut version = self.superblock_newest().clone();
        change(&mut version);
        let writer = self.superblock.as_mut().expect("the superblock was read");
        writer.write(version, &mut self.tokens, effects);
    }

    fn status_changed(&self, effects: &mut Effects) {
        effects.event(Event::StatusChanged {
            status: self.status(),
            view: self.view(),
            log_view: self.log_view(),
        });
    }

    fn assert_invariants(&self) {
        assert!(!self.standing.is_halted() || self.deadline().is_none());
        assert!(self.log_view() <= self.view());
        assert!(self.views.view_durable() <= self.view());
        assert!(self.commit_min <= self.commit_max);
        assert!(self.commit_min <= self.journal.durable());
        assert!(self.journal.durable() <= self.journal.op());
        if self.status() == Status::Normal {
            assert_eq!(self.log_view(), self.view());
            assert_eq!(self.views.view_durable(), self.view());
        }
        if self.is_primary() && !self.standing.is_halted() {
            let uncommitted = self.journal.op().get() - self.commit_max.get();
            assert_eq!(self.primary.pipeline.len() as u64, uncommitted);
            assert!(uncommitted <= u64::from(self.configuration.pipeline_max));
        } else {
            assert!(self.primary.pipeline.is_empty() || self.standing.is_halted());
        }
    }
}

/// Reports why a message of another replica was ignored.
fn ignore(from: ReplicaIndex, reason: Ignored, effects: &mut Effects) {
    effects.event(Event::Ignored { from: Some(from), reason });
}
