//! The interface between the simulator and a replicated service. Checkers and reports know a
//! service only through it.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::mpsc::Sender;

use linearizability::HistoryError;
use serde_json::{Map, Value};
use vsr_core::paged_map::PagedMap;
use vsr_core::state_machine::StateMachine;

use super::instrumented::Instrumented;
use super::workload::Workload;
use protosim_engine::engine::Mutation;
use protosim_engine::engine::random::Seed;
use protosim_engine::engine::time::Time;
use protosim_engine::model::HistoryVerdict;

/// A replicated service, with its clients and its correctness criterion.
pub trait Service: fmt::Debug + Send + Sync {
    /// A new instance in its initial state.
    fn machine(&self) -> Machine;

    /// The operations of one client.
    fn script(&self, assignment: &Assignment) -> Box<dyn Script>;

    /// Whether an operation changes nothing, so that clients may request it without the log.
    fn is_read(&self, operation: &[u8]) -> bool {
        let _ = operation;
        false
    }

    /// An operation that changes a value which no client reads, if there is one. It stands for
    /// faulty memory: see [`WrongState`](super::wrong_state::WrongState).
    fn corruption(&self, seed: Seed) -> Option<Vec<u8>> {
        let _ = seed;
        None
    }

    /// A recorder that keeps the whole history of a run.
    fn recorder(&self) -> Box<dyn HistoryRecorder>;

    /// A checker that discards completed requests. Without one, the memory of a long run grows with
    /// the number of its requests.
    fn streaming_checker(&self) -> Option<Box<dyn StreamingChecker>> {
        None
    }

    /// Parses an operation in the format of [`Self::format_operation`].
    ///
    /// # Errors
    ///
    /// Returns a message if `text` is not an operation.
    fn parse_operation(&self, text: &str) -> Result<Vec<u8>, String> {
        Err(format!("`{text}` is not an operation: this service does not parse operations"))
    }

    /// A short text for an operation.
    fn format_operation(&self, operation: &[u8]) -> String;

    /// As [`Self::format_operation`], but complete: [`Self::parse_operation`] returns the same
    /// bytes.
    fn format_operation_in_full(&self, operation: &[u8]) -> String {
        self.format_operation(operation)
    }

    /// A short text for a result.
    fn format_result(&self, answer: &[u8]) -> String;

    /// As [`Self::format_result`], but complete. Scenarios compare it with the expected answer.
    fn format_result_in_full(&self, answer: &[u8]) -> String {
        self.format_result(answer)
    }

    /// The fields of an operation and its result in an exported history.
    fn exported_fields(&self, operation: &[u8], answer: Option<&[u8]>) -> Map<String, Value> {
        let mut fields = Map::new();
        fields.insert("operation".to_owned(), self.format_operation(operation).into());
        if let Some(answer) = answer {
            fields.insert("answer".to_owned(), self.format_result(answer).into());
        }
        fields
    }
}

/// The replicated service of a run. The default is the key-value store.
#[derive(Clone, Debug)]
pub struct AnyService {
    service: Arc<dyn Service>,
    /// The mistake that `mutate` tries.
    pub(crate) mutation: Option<Mutation>,
    /// Receives the result of each operation in the log.
    pub(crate) results: Option<Sender<Vec<u8>>>,
}

impl AnyService {
    /// Wraps `service`.
    pub fn new(service: impl Service + 'static) -> Self {
        Self { service: Arc::new(service), mutation: None, results: None }
    }

    /// As [`Service::machine`], instrumented if `mutate` or a report needs that.
    #[must_use]
    pub fn machine(&self) -> Machine {
        let machine = self.service.machine();
        if self.mutation.is_none() && self.results.is_none() {
            return machine;
        }
        Box::new(Instrumented { machine, mutation: self.mutation, results: self.results.clone() })
    }
}

impl Deref for AnyService {
    type Target = dyn Service;

    fn deref(&self) -> &Self::Target {
        &*self.service
    }
}

/// An instance of a service, as a replica holds it.
pub trait Replicated: StateMachine + fmt::Debug {}

impl<S: StateMachine + fmt::Debug> Replicated for S {}

/// An instance of any service.
pub type Machine = Box<dyn Replicated>;

impl StateMachine for Machine {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        (**self).apply(operation, reply);
    }

    fn read(&self, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        (**self).read(operation, reply)
    }

    fn apply_at(&mut self, time: u64, operation: &[u8], reply: &mut Vec<u8>) {
        (**self).apply_at(time, operation, reply);
    }

    fn read_at(&self, time: u64, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        (**self).read_at(time, operation, reply)
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        (**self).snapshot(snapshot);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        (**self).restore(snapshot);
    }

    fn digest(&self) -> Option<u128> {
        (**self).digest()
    }

    fn paged(&self) -> Option<&PagedMap> {
        (**self).paged()
    }

    fn paged_mut(&mut self) -> Option<&mut PagedMap> {
        (**self).paged_mut()
    }
}

/// The client for which a script is made.
#[derive(Clone, Copy, Debug)]
pub struct Assignment {
    /// The behavior of the clients.
    pub workload: Workload,
    /// The seed of the run.
    pub seed: Seed,
    /// The number of the client.
    pub client: u8,
    /// The maximum size of an operation in bytes.
    pub body_size_max: usize,
}

/// The operations of one client.
pub trait Script: fmt::Debug {
    /// Appends operation `number` to `bytes`.
    ///
    /// The operation may depend on `number` and on earlier results, but not on the number of calls.
    /// A client that restarts asks for the same number again.
    fn operation(&mut self, number: u32, bytes: &mut Vec<u8>);

    /// Receives the result of an operation.
    fn completed(&mut self, operation: &[u8], answer: &[u8]) {
        let _ = (operation, answer);
    }
}

/// Records a history and checks it at the end.
pub trait HistoryRecorder: fmt::Debug {
    /// Records a request of `process`, and returns the number of the request.
    ///
    /// # Errors
    ///
    /// Returns an error for malformed bytes, or if a request is pending.
    fn invoke(&mut self, process: u64, now: Time, operation: &[u8]) -> Result<usize, RecordError>;

    /// Records the result of the pending request of `process`, and returns the number of the
    /// request.
    ///
    /// # Errors
    ///
    /// Returns an error for malformed bytes, or if no request is pending.
    fn complete(&mut self, process: u64, now: Time, answer: &[u8]) -> Result<usize, RecordError>;

    /// Checks the history. Requests without a result count as pending. The commit order is tried
    /// first. If it does not explain the history, a search of at most `steps` steps for each part
    /// follows.
    fn check(self: Box<Self>, commit_order: Vec<usize>, steps: u64) -> HistoryVerdict;
}

/// Checks a history while the run continues, in the order in which operations take effect.
///
/// It can only prove that a history is linearizable. If it is uncertain, the run is repeated with a
/// [`HistoryRecorder`].
pub trait StreamingChecker: fmt::Debug {
    /// As [`HistoryRecorder::invoke`].
    ///
    /// # Errors
    ///
    /// Returns an error for malformed bytes, or if a request is pending.
    fn invoke(&mut self, process: u64, now: Time, operation: &[u8]) -> Result<usize, RecordError>;

    /// As [`HistoryRecorder::complete`].
    ///
    /// # Errors
    ///
    /// Returns an error for malformed bytes, or if no request is pending.
    fn complete(&mut self, process: u64, now: Time, answer: &[u8]) -> Result<usize, RecordError>;

    /// `process` has ended. Its pending request never returns.
    fn abandon(&mut self, process: u64);

    /// `request` takes effect after all earlier ones.
    fn take_effect(&mut self, request: usize);

    /// `request` is a read, and may take effect after all earlier ones.
    fn observe(&mut self, request: usize);

    /// `request` can no longer take effect. Its process has ended.
    fn exclude(&mut self, request: usize);

    /// Whether the checker can no longer prove that the history is linearizable.
    fn is_uncertain(&self) -> bool;

    /// Ends the history and returns whether it is certainly linearizable. Requests without a result
    /// count as pending.
    fn finish(self: Box<Self>) -> bool;
}

/// Why a request or result cannot be recorded. The cause is a bug in a client, in the service or in
/// the simulator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordError {
    /// The bytes of the operation are malformed.
    Operation,
    /// The bytes of the result are malformed, or do not fit the operation.
    Result,
    /// The order of requests and results is impossible.
    Order(HistoryError),
}
