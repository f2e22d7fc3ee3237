//! Checks the history of a long run while it grows, by the order in which the committed log
//! executes its operations.

use std::collections::BTreeMap;

use vsr_core::number::{ClientId, RequestNumber};

use super::service::{Machine, StreamingChecker};
use crate::checkers::Checkers;

/// An operation that a request carries.
#[derive(Clone, Copy, Debug)]
struct Sent {
    invocation: usize,
    is_read: bool,
}

/// A streaming checker, and the operations that are not executed yet.
#[derive(Debug)]
pub(super) struct StreamingCheck {
    pub(super) checker: Box<dyn StreamingChecker>,
    /// The operations in the history by the requests that carry them: writes until they are
    /// executed, and reads until the next request of the client.
    invocations: BTreeMap<(ClientId, RequestNumber), Sent>,
    /// The reads that the last step has answered without the log.
    reads: Vec<(ClientId, RequestNumber)>,
    /// How many executed operations the checker knows.
    executed: usize,
    is_inconclusive: bool,
}

impl StreamingCheck {
    pub(super) const fn new(checker: Box<dyn StreamingChecker>) -> Self {
        Self {
            checker,
            invocations: BTreeMap::new(),
            reads: Vec::new(),
            executed: 0,
            is_inconclusive: false,
        }
    }

    /// A request carries this operation.
    pub(super) fn operation_sent(
        &mut self,
        request: (ClientId, RequestNumber),
        invocation: usize,
        is_read: bool,
    ) {
        let earlier = self.invocations.range((request.0, RequestNumber::ZERO)..request).next_back();
        if let Some((&earlier, Sent { is_read: true, .. })) = earlier {
            self.invocations.remove(&earlier);
        }
        self.invocations.insert(request, Sent { invocation, is_read });
    }

    /// A process has ended. `unsent` is its last operation if no request carried it.
    pub(super) fn abandon(&mut self, process: u64, unsent: Option<usize>) {
        self.checker.abandon(process);
        if let Some(invocation) = unsent {
            self.checker.exclude(invocation);
        }
    }

    /// A replica answers a read from the state at the end of its step.
    pub(super) fn read_answered(&mut self, request: (ClientId, RequestNumber)) {
        self.reads.push(request);
    }

    /// Reports all operations that were executed since the last call.
    pub(super) fn follow(&mut self, checkers: &Checkers<Machine>) {
        while (self.executed as u64) < checkers.executed() {
            let request = checkers.executed_after(self.executed);
            self.executed += 1;
            match request.and_then(|request| self.invocations.remove(&request)) {
                Some(Sent { invocation, is_read: true }) => self.checker.observe(invocation),
                Some(Sent { invocation, is_read: false }) => self.checker.take_effect(invocation),
                None => {}
            }
            self.is_inconclusive = self.checker.is_uncertain();
        }
        for read in self.reads.drain(..) {
            if let Some(sent) = self.invocations.get(&read) {
                self.checker.observe(sent.invocation);
                self.is_inconclusive = self.checker.is_uncertain();
            }
        }
    }

    /// Whether the history has no verdict without a full record.
    pub(super) const fn is_inconclusive(&self) -> bool {
        self.is_inconclusive
    }

    /// Ends the history. Returns whether all of it is linearizable; `false` is no verdict.
    pub(super) fn finish(mut self, checkers: &Checkers<Machine>) -> bool {
        self.follow(checkers);
        self.checker.finish()
    }
}
