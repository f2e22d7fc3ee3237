//! Reads without the log: the primary answers them from its state.
//!
//! Another replica may lead a later view already, and may have committed operations that this
//! primary does not know. So the primary first confirms its view: after the read has arrived, it
//! sends a heartbeat, and waits for the replies of a quorum. These replicas had not promised a
//! later view yet, so no later view had begun when the read arrived. Many reads share one
//! heartbeat. No clock is trusted: a heartbeat is named by a number that only increases.
//!
//! The state must contain all operations that any client knows. These are the operations that were
//! committed when the read arrived, and the log that the view began with: the primary may learn
//! only later that a part of it is committed.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::request::QueuedRequest;
use super::{Primary, Replica};
use crate::io::{Effect, Effects, Event, Ignored};
use crate::message::{ClientMessage, RefusalReason, Reply, Request};
use crate::number::OpNumber;
use crate::state_machine::StateMachine;
use crate::time::Instant;

/// A read that the primary has not answered yet.
#[derive(Debug)]
pub(super) struct PendingRead {
    queued: QueuedRequest,
    /// The state must contain this operation.
    after: OpNumber,
    /// The first heartbeat after the arrival. `None` until it is sent.
    heartbeat: Option<Instant>,
}

impl Primary {
    /// The reads that wait for `heartbeat` are all that arrived before it.
    pub(super) fn confirm_reads_by(&mut self, heartbeat: Instant) {
        for read in self.reads.iter_mut().rev() {
            if read.heartbeat.is_some() {
                break;
            }
            read.heartbeat = Some(heartbeat);
        }
    }

    /// Takes the unanswered reads of a view that ends.
    pub(super) fn take_reads(&mut self) -> impl Iterator<Item = QueuedRequest> + use<> {
        core::mem::take(&mut self.reads).into_iter().map(|read| read.queued)
    }
}

impl<S: StateMachine> Replica<S> {
    /// Handles a read at the primary.
    pub(super) fn on_read_request(&mut self, queued: QueuedRequest, effects: &mut Effects) {
        let client = queued.request.client;
        let number = |queued: &QueuedRequest| (queued.request.session, queued.request.request);
        // A client waits for one request at a time. An older one is a late copy.
        if let Some(read) = self.primary.reads.iter().find(|it| it.queued.request.client == client)
            && number(&read.queued) > number(&queued)
        {
            effects.event(Event::Ignored { from: queued.forwarder, reason: Ignored::OldRequest });
            return;
        }
        self.primary.reads.retain(|read| read.queued.request.client != client);
        if self.primary.reads.len() as u64 >= u64::from(self.configuration.clients_max) {
            self.refuse(&queued, RefusalReason::Busy, effects);
            return;
        }
        if self.could_lose_session(client) {
            self.refuse(&queued, RefusalReason::NotRead, effects);
            return;
        }
        let is_confirming = self.primary.reads.iter().any(|read| read.heartbeat.is_some());
        let after = self.commit_max.max(self.primary.first_op);
        self.primary.reads.push_back(PendingRead { queued, after, heartbeat: None });
        if !is_confirming {
            self.send_heartbeat(effects);
            self.answer_reads(effects);
        }
    }

    /// Answers all reads that are confirmed, and whose operations are executed.
    pub(super) fn answer_reads(&mut self, effects: &mut Effects) {
        if self.primary.reads.is_empty() || self.is_disputed() || self.standing.is_halted() {
            return;
        }
        let confirmed = self.confirmed_heartbeat();
        let is_ready = |read: &PendingRead| {
            read.heartbeat.is_some_and(|sent| sent <= confirmed) && read.after <= self.commit_min
        };
        let ready = self.primary.reads.iter().take_while(|read| is_ready(read)).count();
        let reads: VecDeque<PendingRead> = self.primary.reads.drain(..ready).collect();
        for read in &reads {
            self.answer_read(&read.queued, effects);
        }
        let is_confirming = self.primary.reads.front().is_some_and(|read| read.heartbeat.is_some());
        if ready > 0 && !self.primary.reads.is_empty() && !is_confirming {
            self.send_heartbeat(effects);
        }
    }

    /// The newest heartbeat that a replication quorum has replied to.
    pub(super) fn confirmed_heartbeat(&self) -> Instant {
        let mut of = self.primary.acked_heartbeat;
        of[self.me.index()] = self.primary.heartbeat;
        self.configuration.quorums_after(self.journal.head()).reached(of)
    }

    fn answer_read(&self, queued: &QueuedRequest, effects: &mut Effects) {
        let Request { client, session, request, checksum, ref body, .. } = *queued.request;
        let mut result = Vec::new();
        if !self.state_machine.read_at(self.next_timestamp(), body, &mut result) {
            self.refuse(queued, RefusalReason::NotRead, effects);
            return;
        }
        let op = self.commit_min;
        let reply = Reply {
            cluster: self.cluster(),
            from: self.me,
            view: self.view(),
            client,
            session,
            request,
            request_checksum: checksum,
            op,
            checksum: Reply::checksum_of(client, session, request, op, &result),
            result: result.into(),
        };
        let message = ClientMessage::ReadReply(Arc::new(reply));
        effects.push(Effect::Reply { to: client, message });
    }
}
