//! The requests and results of each client, recorded as the history of the run.

use std::collections::BTreeMap;
use std::sync::Arc;

use vsr_core::checksum::Checksum;
use vsr_core::header::Operation;
use vsr_core::message::{Reply, Request};
use vsr_core::number::{ClientId, OpNumber, RequestNumber};

use super::event::ClientEvent;
use super::service::{AnyService, HistoryRecorder, Machine, RecordError};
use super::streaming_check::StreamingCheck;
use crate::checkers::{Checkers, Finding, FindingKind};
use protosim_engine::engine::node::NodeIndex;
use protosim_engine::engine::time::Time;
use protosim_engine::model::process_of;

/// The state of one client node.
#[derive(Clone, Debug, Default)]
struct ClientState {
    /// The number of the client's process in the history. It changes with each crash and each lost
    /// session.
    process: u64,
    /// The number of the client's next operation in the script.
    next_operation: u32,
    /// The last operation in the history.
    invocation: usize,
    /// Whether that operation was not sent yet.
    is_unsent: bool,
    /// The identity that sent the last request.
    identity: Option<ClientId>,
    /// The last request that carried an operation.
    request: Option<(ClientId, RequestNumber)>,
    /// Whether that request was a read without the log.
    is_direct: bool,
    /// How many results the client has received.
    results: u64,
    last_result: Option<Arc<[u8]>>,
}

/// An answer to a read without the log. Clients may receive none or one of several answers.
#[derive(Clone, Copy, Debug)]
struct ReadAnswer {
    request: (ClientId, RequestNumber),
    /// The last operation that the read saw.
    after: OpNumber,
    result: Checksum,
}

/// The requests and results of all clients.
#[derive(Debug)]
pub(super) struct ClientLog {
    service: AnyService,
    replica_count: u8,
    clients: Vec<ClientState>,
    process_count: u64,
    recorder: Box<dyn HistoryRecorder>,
    /// The operations in the history by the requests that carry them.
    invocations: Vec<((ClientId, RequestNumber), usize)>,
    /// The answers to reads without the log.
    reads: Vec<ReadAnswer>,
    /// The checksum of the result that each read without the log has returned.
    read_results: BTreeMap<(ClientId, RequestNumber), Checksum>,
    /// Checks the history of a long run while it grows. Then nothing is recorded.
    streaming: Option<StreamingCheck>,
    /// Whether the streaming check ended without a verdict.
    is_inconclusive: bool,
    results: u64,
}

impl ClientLog {
    pub(super) fn new(service: &AnyService, replica_count: u8, client_count: u8) -> Self {
        Self {
            service: service.clone(),
            replica_count,
            clients: vec![ClientState::default(); client_count.into()],
            process_count: 0,
            recorder: service.recorder(),
            invocations: Vec::new(),
            reads: Vec::new(),
            read_results: BTreeMap::new(),
            streaming: None,
            is_inconclusive: false,
            results: 0,
        }
    }

    /// Checks the history while it grows. Returns whether the service supports that.
    pub(super) fn check_while_running(&mut self) -> bool {
        self.streaming = self.service.streaming_checker().map(StreamingCheck::new);
        self.streaming.is_some()
    }

    /// Whether the history has no verdict without a full record.
    pub(super) const fn misses_pruned(&self) -> bool {
        match &self.streaming {
            Some(streaming) => streaming.is_inconclusive(),
            None => self.is_inconclusive,
        }
    }

    /// Checks the rest of a history that was checked while it grew. Returns whether all of it is
    /// linearizable; `false` is no verdict.
    pub(super) fn finish_streaming(&mut self, checkers: &Checkers<Machine>) -> Option<bool> {
        let is_linearizable = self.streaming.take()?.finish(checkers) && !checkers.misses_pruned();
        self.is_inconclusive = !is_linearizable;
        Some(is_linearizable)
    }

    /// Takes the recorded history.
    pub(super) fn take_recorder(&mut self) -> Box<dyn HistoryRecorder> {
        std::mem::replace(&mut self.recorder, self.service.recorder())
    }

    /// The operations of the history in the order of the committed log, with each read after the
    /// last operation that it saw.
    pub(super) fn commit_order(&mut self, checkers: &Checkers<Machine>) -> Vec<usize> {
        self.invocations.sort_unstable();
        let results = &self.read_results;
        self.reads.retain(|answer| results.get(&answer.request) == Some(&answer.result));
        self.reads.sort_by_key(|answer| answer.after);
        let mut reads = self.reads.iter().peekable();
        let mut order = Vec::new();
        for (op, request) in checkers.commit_order() {
            while let Some(answer) = reads.next_if(|answer| answer.after < op) {
                order.push(answer.request);
            }
            order.push(request);
        }
        order.extend(reads.map(|answer| answer.request));
        let mut is_known = vec![false; self.invocations.len()];
        let find = |request: &(ClientId, RequestNumber)| {
            let place = self.invocations.binary_search_by_key(request, |(request, _)| *request);
            // Several answers may have the same result.
            place.ok().filter(|place| !std::mem::replace(&mut is_known[*place], true))
        };
        order.iter().filter_map(find).map(|place| self.invocations[place].1).collect()
    }

    /// A replica answers a read without the log.
    pub(super) fn read_answered(&mut self, reply: &Reply) {
        let request = (reply.client, reply.request);
        match &mut self.streaming {
            Some(streaming) => streaming.read_answered(request),
            None => {
                let (after, result) = (reply.op, Checksum::of(&reply.result));
                self.reads.push(ReadAnswer { request, after, result });
            }
        }
    }

    /// How many results all clients have received.
    pub(super) const fn results(&self) -> u64 {
        self.results
    }

    /// The number of the next operation in the script of client number `client`.
    pub(super) fn next_operation(&self, client: u8) -> u32 {
        self.clients[usize::from(client)].next_operation
    }

    /// How many results client number `client` has received, and the last of them.
    pub(super) fn results_of(&self, client: u8) -> (u64, Option<&[u8]>) {
        let client = &self.clients[usize::from(client)];
        (client.results, client.last_result.as_deref())
    }

    fn client(&mut self, node: NodeIndex) -> &mut ClientState {
        &mut self.clients[usize::from(node.number() - self.replica_count)]
    }

    /// A client sends a request. Returns its previous identity if it has a new one.
    pub(super) fn request_sent(&mut self, node: NodeIndex, request: &Request) -> Option<ClientId> {
        let name = (request.client, request.request);
        let client = self.client(node);
        let before = client.identity.replace(request.client).filter(|id| *id != request.client);
        if request.operation == Operation::Register || client.request == Some(name) {
            return before;
        }
        client.request = Some(name);
        client.is_direct = request.operation == Operation::Read;
        client.is_unsent = false;
        let invocation = client.invocation;
        match &mut self.streaming {
            Some(streaming) => {
                let is_read = self.service.is_read(&request.body);
                streaming.operation_sent(name, invocation, is_read);
            }
            None => self.invocations.push((name, invocation)),
        }
        before
    }

    /// A client process has ended. Returns its identity, if it has sent anything.
    pub(super) fn process_ended(&mut self, node: NodeIndex) -> Option<ClientId> {
        self.client(node).identity.take()
    }

    /// A client process starts, or continues without its session. The last operation of the process
    /// before stays open.
    pub(super) fn process_started(&mut self, node: NodeIndex) {
        self.process_count += 1;
        let process = process_of(node.number() - self.replica_count, self.process_count);
        let client = self.client(node);
        let before = std::mem::replace(&mut client.process, process);
        let unsent = std::mem::take(&mut client.is_unsent).then_some(client.invocation);
        if let Some(streaming) = &mut self.streaming {
            streaming.abandon(before, unsent);
        }
    }

    /// Records an event of a client.
    pub(super) fn event(
        &mut self,
        now: Time,
        node: NodeIndex,
        event: &ClientEvent,
        checkers: &mut Checkers<Machine>,
    ) -> Result<(), Box<Finding>> {
        let recorded = match event {
            ClientEvent::Invoked { number, operation } => {
                self.client(node).next_operation = number + 1;
                self.invoked(now, node, operation)
            }
            ClientEvent::Returned { result } => {
                self.returned(now, node, result, checkers);
                self.completed(now, node, result)
            }
            ClientEvent::Evicted => {
                self.process_started(node);
                Ok(())
            }
            ClientEvent::Registered { .. } | ClientEvent::Busy | ClientEvent::Ignored(_) => Ok(()),
        };
        recorded.map_err(|error| Box::new(self.finding(now, node, &error)))
    }

    fn invoked(&mut self, now: Time, node: NodeIndex, operation: &[u8]) -> Result<(), RecordError> {
        let process = self.client(node).process;
        let invocation = match &mut self.streaming {
            Some(streaming) => streaming.checker.invoke(process, now, operation),
            None => self.recorder.invoke(process, now, operation),
        }?;
        let client = self.client(node);
        client.invocation = invocation;
        client.is_unsent = true;
        Ok(())
    }

    fn returned(
        &mut self,
        now: Time,
        node: NodeIndex,
        result: &Arc<[u8]>,
        checkers: &mut Checkers<Machine>,
    ) {
        self.results += 1;
        let client = self.client(node);
        client.results += 1;
        client.last_result = Some(Arc::clone(result));
        let direct = client.request.filter(|_| client.is_direct);
        if let Some(request) = direct.filter(|_| self.streaming.is_none()) {
            self.read_results.insert(request, Checksum::of(result));
        }
        let client = self.client(node);
        if let Some((id, request)) = client.request {
            // An operation that was not sent yet will be carried by the next request.
            let request = if client.is_unsent { request.next() } else { request };
            checkers.result_returned(now, id, request, result);
        }
    }

    fn completed(&mut self, now: Time, node: NodeIndex, result: &[u8]) -> Result<(), RecordError> {
        let process = self.client(node).process;
        match &mut self.streaming {
            Some(streaming) => streaming.checker.complete(process, now, result),
            None => self.recorder.complete(process, now, result),
        }?;
        Ok(())
    }

    /// Reports the operations that were executed since the last call to the streaming check.
    pub(super) fn follow(&mut self, checkers: &Checkers<Machine>) {
        if let Some(streaming) = &mut self.streaming {
            streaming.follow(checkers);
        }
    }

    /// A violation of the client protocol, which the history cannot represent.
    fn finding(&self, now: Time, node: NodeIndex, error: &RecordError) -> Finding {
        let name = protosim_engine::format::node(node, self.replica_count);
        let (place, reason) = match error {
            RecordError::Operation => ("question", "its request is not an operation".to_owned()),
            RecordError::Result => {
                ("answer", "the result does not belong to its operation".to_owned())
            }
            RecordError::Order(error) => ("order", error.to_string()),
        };
        Finding {
            kind: FindingKind::Safety,
            property: "client-protocol",
            test: None,
            place: place.to_owned(),
            message: format!("A client violated the client protocol.\n\n{name}: {reason}").into(),
            at: now,
        }
    }
}
