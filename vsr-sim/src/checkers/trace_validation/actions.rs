//! Infers the actions of the specification from the new state of a replica.
//!
//! One step may need several actions. A superblock may skip versions, and a start may find writes
//! that the previous process never saw complete. Nothing here decides what is allowed: the
//! specification does, and in the end both states must be equal.

use vsr_core::Replica;
use vsr_core::header::Header;
use vsr_core::message::{Command, Message};
use vsr_core::state_machine::StateMachine;
use vsr_core::superblock::Superblock;
use vsr_spec::{Action, Log, Standing, View};

use super::{TraceValidator, Validated, mismatch};
use crate::checkers::ground_truth::Disk;

/// The durable state of a replica, in the terms of the specification.
struct Stored {
    view: View,
    log_view: Option<View>,
    /// The log when the superblock was written, and now.
    first_log: Log,
    log: Log,
    /// The length up to which corruption may hide further entries.
    reach: u64,
}

impl Stored {
    /// Whether this is `log`, or what corruption has left of it. The specification keeps the hidden
    /// entries, because the replica still answers for them.
    fn has(&self, log: &Log) -> bool {
        *log == self.log || log.length() <= self.reach && log.contains(&self.log)
    }
}

impl TraceValidator {
    /// Performs the actions that bring the specification to the state of `replica`.
    pub(super) fn follow<S: StateMachine>(
        &mut self,
        replica: &Replica<S>,
        superblock: &Superblock,
        disk: &Disk,
        sent: &[Message],
    ) -> Validated {
        let me = replica.me().index();
        if self.spec.replica(me).voter.disk != superblock.disk.get() {
            self.perform(me, &Action::ReplaceDisk(superblock.disk.get()))?;
        }
        let stored = self.stored(replica, superblock)?;
        self.check_disk(&stored.log, disk)?;
        self.follow_views(me, &stored)?;
        if std::mem::take(&mut self.processes[me].has_restarted) {
            self.perform(me, &Action::Restart)?;
            self.processes[me].received.clear();
        }
        if !superblock.is_joining && self.spec.replica(me).standing == Standing::Joining {
            self.perform(me, &Action::BecomeMember)?;
        }

        // A primary may commit and prepare in turns, and leave its view in the same step.
        let in_messages = sent.iter().filter_map(|message| {
            let Command::Prepare(prepare) = &message.command else { return None };
            Some(prepare.entry.header())
        });
        for header in in_messages {
            self.prepare(replica, superblock, header)?;
        }
        if replica.is_primary() {
            let own = self.spec.replica(me);
            let known = own.prepared.as_ref().unwrap_or(&own.log);
            let first = self.entries.op_of(known).next();
            let journal = replica.journal();
            for header in &journal.headers_between(first, journal.op()) {
                self.prepare(replica, superblock, header)?;
            }
        }
        self.commit(me, self.entries.length(replica.commit_max()))?;
        self.check_executed(replica)
    }

    /// Lets the only member of a restored cluster begin its view, and commit the backup.
    pub(super) fn commit_backup(&mut self, me: usize, first: &Superblock) -> Validated {
        self.enter_view(me, first.view.get())?;
        self.perform(me, &Action::InstallLog(self.spec.committed_log().clone()))?;
        let log = self.entries.add(&first.headers[0], first.replica_count)?;
        self.perform(me, &Action::Prepare(log.clone()))?;
        self.perform(me, &Action::Append(log.clone()))?;
        self.perform(me, &Action::Commit(log))
    }

    fn stored<S: StateMachine>(
        &self,
        replica: &Replica<S>,
        superblock: &Superblock,
    ) -> Validated<Stored> {
        let view = superblock.view.get();
        let log_view = (!superblock.is_new).then_some(superblock.log_view.get());
        let first_log = match superblock.checkpoint.filter(|it| it.header.op > superblock.op) {
            Some(checkpoint) => self.entries.log_ending_with(&[checkpoint.header])?,
            None => self.entries.log_ending_with(&superblock.headers)?,
        };
        let mut stored = Stored {
            view,
            log_view,
            log: first_log.clone(),
            first_log,
            reach: self.entries.length(superblock.reach),
        };
        if log_view != Some(view) {
            return Ok(stored);
        }

        // In normal operation, the log grows without the superblock. An entry counts only when the
        // replica could acknowledge it, because a crash may still lose it before that.
        let journal = replica.journal();
        let durable = replica.durable();
        let checksum = journal.checksum(durable);
        if let Some(checksum) = checksum.filter(|_| durable > self.entries.op_of(&stored.log)) {
            stored.log = self.entries.log(durable, checksum)?;
        }
        // The journal may already follow a view or a checkpoint that is not durable yet.
        let is_ahead = replica.view() > superblock.view || checksum.is_none();
        stored.reach = if is_ahead { u64::MAX } else { self.entries.length(replica.reach()) };
        Ok(stored)
    }

    /// Checks that `disk` has each entry of `log`, or had it until a fault destroyed it.
    fn check_disk(&self, log: &Log, disk: &Disk) -> Validated {
        for entry in log.prefixes().map_while(|prefix| self.entries.last_of(prefix)) {
            if entry.op <= disk.prefix() && disk.is_known(entry) {
                // The disk has a chain up to here.
                break;
            }
            if !disk.is_bound_to(entry) {
                let rule = "A replica keeps its log on its disk until it has stored another one.";
                return mismatch(format!("Entry {} of {log:?}", entry.op), rule);
            }
        }
        Ok(())
    }

    fn follow_views(&mut self, me: usize, stored: &Stored) -> Validated {
        if let Some(log_view) = stored.log_view
            && stored.log_view != self.spec.replica(me).log_view
        {
            self.enter_view(me, log_view)?;
            // In a later view change, the replica may have dropped a part of that log again.
            let logs = &self.spec.messages(log_view).logs;
            let has_changed = log_view < stored.view && !logs.contains(&stored.log);
            let installed = logs.first().filter(|_| has_changed).unwrap_or(&stored.first_log);
            self.perform(me, &Action::InstallLog(installed.clone()))?;
        }

        let own = self.spec.replica(me);
        let has_stayed = stored.view == own.view;
        if own.is_normal()
            && !stored.has(&own.log)
            && (has_stayed
                || stored.log.contains(&own.log)
                    && self.spec.messages(own.view).logs.contains(&stored.log))
        {
            self.perform(me, &Action::Append(stored.log.clone()))?;
        }

        // Any view since the last step may be the reason for another log.
        while !stored.has(&self.spec.replica(me).log) {
            let view = self.spec.replica(me).view;
            match self.change_log(me, &stored.log) {
                Err(_) if view < stored.view => self.enter_view(me, view + 1)?,
                changed => changed?,
            }
        }
        self.enter_view(me, stored.view)?;
        if stored.log_view != self.spec.replica(me).log_view {
            return mismatch("Restart".to_owned(), "A replica never forgets its log view.");
        }
        Ok(())
    }

    fn enter_view(&mut self, me: usize, view: View) -> Validated {
        if view == self.spec.replica(me).view {
            return Ok(());
        }
        self.perform(me, &Action::EnterView(view))
    }

    /// Explains why a replica in a view change has `log` now.
    fn change_log(&mut self, me: usize, log: &Log) -> Validated {
        let own = self.spec.replica(me);
        if !own.log.contains(log) {
            return self.perform(me, &Action::LoadCheckpoint(log.clone()));
        }
        let reason = self.reason_to_truncate(me, log).unwrap_or_else(|| log.clone());
        self.perform(me, &Action::Truncate(reason))
    }

    /// A log of its new view that allows a replica to keep only `log`.
    pub(super) fn reason_to_truncate(&self, me: usize, log: &Log) -> Option<Log> {
        let own = self.spec.replica(me);
        // A primary truncates its log before anybody knows what it has selected.
        let messages = self.spec.messages(own.view);
        let promised = messages.promises.iter().flat_map(|promise| {
            promise.log.prefixes().take_while(|prefix| prefix.length() > log.length())
        });
        let reasons = messages.logs.last().into_iter().chain(promised).chain([log]);
        reasons
            .filter(|reason| own.log.common_prefix(reason) == log)
            .find(|reason| self.allows(me, &Action::Truncate((*reason).clone())))
            .cloned()
    }

    fn prepare<S: StateMachine>(
        &mut self,
        replica: &Replica<S>,
        superblock: &Superblock,
        header: &Header,
    ) -> Validated {
        if self.entries.contains(header) {
            return Ok(());
        }
        let me = replica.me().index();
        let log = self.entries.add(header, superblock.replica_count)?;
        self.commit(me, self.entries.length(replica.commit_max()).min(log.length() - 1))?;
        self.perform(me, &Action::Prepare(log))
    }

    /// Commits the entries up to this `length`, which a replica takes for committed.
    fn commit(&mut self, me: usize, length: u64) -> Validated {
        let own = self.spec.replica(me);
        let believed =
            own.prepared.iter().flat_map(Log::prefixes).filter(|it| it.length() <= length);
        let open = believed.take_while(|log| !self.spec.is_committed_by(log, own.view));
        for log in Vec::from_iter(open.cloned()).into_iter().rev() {
            self.perform(me, &Action::Commit(log))?;
        }
        if length > self.spec.committed_log().length() {
            let rule = "A replica takes only committed entries for committed.";
            return mismatch(format!("Commit of {length} entries"), rule);
        }
        Ok(())
    }

    fn check_executed<S: StateMachine>(&self, replica: &Replica<S>) -> Validated {
        if replica.commit() < replica.journal().base() {
            // The journal has restarted at a fetched checkpoint, and no longer shows these entries.
            return Ok(());
        }
        let length = self.entries.length(replica.commit());
        if length > self.spec.replica(replica.me().index()).log.length() {
            let rule = "A replica executes only entries that it has stored.";
            return mismatch(format!("Execute of {length} entries"), rule);
        }
        let Some(checksum) = replica.journal().checksum(replica.commit()) else { return Ok(()) };
        let log = self.entries.log(replica.commit(), checksum)?;
        if self.spec.is_committed(&log) {
            return Ok(());
        }
        mismatch(format!("Execute({log:?})"), "A replica executes only committed entries.")
    }
}
