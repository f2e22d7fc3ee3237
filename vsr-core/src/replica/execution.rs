//! Commit and execution: in log order, on every replica (VR Revisited 4.1, step 5).

use alloc::sync::Arc;

use super::Replica;
use crate::batch::LoggedRequest;
use crate::client_table::SessionRecord;
use crate::header::{Decoding, Entry, Header, Operation};
use crate::io::{Effect, Effects, Event, Halt, Status};
use crate::message::{ClientMessage, Reply};
use crate::number::{ClientId, OpNumber, Session};
use crate::state_machine::StateMachine;
use crate::timeout::Timeout;

impl<S: StateMachine> Replica<S> {
    /// Executes all operations that are committed and durable here.
    pub(super) fn execute_committed(&mut self, effects: &mut Effects) {
        self.follow_timelines();
        let before = self.commit_min;
        while self.commit_min < self.commit_max && self.commit_min < self.journal.durable() {
            let op = self.commit_min.next();
            if self.standing.is_halted()
                || self.must_await_checkpoint(op)
                || self.checkpoints.is_corrupt()
            {
                break;
            }
            let entry = Arc::clone(self.journal.entry(op).expect("a durable entry is in the log"));
            if let Err(halt) = self.execute_entry(&entry, effects) {
                self.halt(halt, effects);
                break;
            }
            self.commit_min = op;
            effects.event(Event::Committed { op });
            if entry.header().operation == Operation::Reconfigure {
                self.learn_membership(entry.header(), effects);
            }
            self.checkpoint_if_due(op, effects);
        }
        if self.commit_min > before {
            self.timers.forget_attempts(Timeout::AbandonViewChange);
            self.time_executed();
            self.find_successor(effects);
            self.answer_reads(effects);
        }
    }

    /// Executes all requests of an entry, or none if this service would have to skip one of them.
    pub(super) fn execute_entry(
        &mut self,
        entry: &Entry,
        effects: &mut Effects,
    ) -> Result<(), Halt> {
        if entry.header().decoding() == Decoding::Accepted
            && entry.requests().any(|it| self.state_machine.can_decode(it.body) == Some(false))
        {
            return Err(Halt::Undecodable);
        }
        for logged in entry.requests() {
            self.execute(entry.header(), &logged, effects);
        }
        Ok(())
    }

    /// Executes a request, unless it is a duplicate or its session does not exist. So each request
    /// is executed exactly once, even if the log contains it twice.
    pub(super) fn execute(
        &mut self,
        header: &Header,
        logged: &LoggedRequest<'_>,
        effects: &mut Effects,
    ) {
        let LoggedRequest { client, request, checksum: request_checksum, .. } = *logged;
        let record = self.client_table.get(client);
        let session = match logged.operation {
            Operation::Register if record.is_none() => Session::new(header.op.get()),
            Operation::Apply
                if record.is_some_and(|record| {
                    record.session == logged.session && request > record.request
                }) =>
            {
                logged.session
            }
            Operation::Register | Operation::Apply => return,
            Operation::Root | Operation::Read | Operation::Batch | Operation::Reconfigure => {
                unreachable!("no request in the log has this operation")
            }
        };
        self.reply_buffer.clear();
        if header.decoding() == Decoding::Rejected {
            self.state_machine.reject(&mut self.reply_buffer);
        } else if logged.operation == Operation::Apply {
            self.state_machine.apply_at(header.timestamp, logged.body, &mut self.reply_buffer);
        }
        let result = self.client_table.share(client, &self.reply_buffer);
        let reply_checksum = Reply::checksum_of(client, session, request, header.op, &result);
        let op = header.op;
        let record =
            SessionRecord { session, request, request_checksum, op, reply_checksum, result };
        if logged.operation == Operation::Register {
            while let Some(session) = self.client_table.make_room(header.clients_max) {
                effects.event(Event::SessionEvicted { session });
            }
        }
        self.client_table.record(client, record);
        if self.is_primary() || self.backup.take_forwarded(request_checksum) {
            self.send_reply(client, effects);
        }
    }

    /// Sends the last reply to `client`, which must have a session.
    pub(super) fn send_reply(&self, client: ClientId, effects: &mut Effects) {
        let record = self.client_table.get(client).expect("the client has a session");
        let reply = Reply {
            cluster: self.cluster(),
            from: self.me,
            view: self.view(),
            client,
            session: record.session,
            request: record.request,
            request_checksum: record.request_checksum,
            op: record.op,
            checksum: record.reply_checksum,
            result: Arc::clone(&record.result),
        };
        effects.push(Effect::Reply { to: client, message: ClientMessage::Reply(Arc::new(reply)) });
    }

    /// Appends `entry` to the log. It may be durable at once if the disk has it already.
    pub(super) fn append(&mut self, entry: Arc<Entry>, effects: &mut Effects) {
        let before = self.journal.durable();
        self.read_log_time(entry.header().timestamp);
        self.journal.append(entry, &mut self.tokens, effects);
        self.on_durable(before, effects);
    }

    /// Handles a change of the durable prefix, which ended at `before`. Acknowledges and executes
    /// the new entries.
    pub(super) fn on_durable(&mut self, before: OpNumber, effects: &mut Effects) {
        let durable = self.journal.durable();
        if self.uncertain_head.is_some() {
            self.check_uncertain_head(effects);
        }
        if durable == before || self.standing.is_halted() {
            return;
        }
        effects.event(Event::Durable { op: durable });
        self.note_install_progress();
        match self.status() {
            Status::Normal if self.is_primary() => {
                self.acknowledge_own(before, effects);
            }
            Status::Normal => {
                self.send_prepare_oks(before, effects);
                self.execute_committed(effects);
            }
            Status::ViewChange => self.progress_install(effects),
            Status::Recovering => {}
        }
    }
}
