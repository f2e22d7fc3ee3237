//! The requests of a system's clients: how they are written, and how their history is checked.
//!
//! Operations are text in scenario files, so the shrinker can turn drawn requests into steps and
//! remove them one by one. A *history* is the requests and answers of a run with their times.

use std::fmt::Debug;

use serde_json::{Map, Value};

use super::{ClientEvent, EventOf, SystemUnderTest};
use crate::engine::Time;
use crate::model::HistoryVerdict;

/// The operations that clients request, and their answers.
pub trait Operations: SystemUnderTest {
    /// A client's request.
    type Operation: Clone + Debug;

    /// The answer to a request.
    type Answer: Clone + Debug;

    /// Parses an operation that a scenario file requests.
    ///
    /// # Errors
    ///
    /// When the text is no operation, or one that no client can send in this cluster.
    fn parse_operation(
        service: &Self::Service,
        cluster: &Self::Cluster,
        text: &str,
    ) -> Result<Self::Operation, String>;

    /// The text of an operation, short enough for a trace.
    fn operation_text(service: &Self::Service, operation: &Self::Operation) -> String;

    /// The text of an operation that [`Self::parse_operation`] reads back, if there is one.
    fn operation_source(service: &Self::Service, operation: &Self::Operation) -> Option<String>;

    /// An answer as traces and histories show it.
    fn answer_text(service: &Self::Service, answer: &Self::Answer) -> String;

    /// The fields of an operation and its answer in a history file.
    fn history_fields(
        service: &Self::Service,
        operation: &Self::Operation,
        answer: Option<&Self::Answer>,
    ) -> Map<String, Value> {
        let mut fields = Map::new();
        fields.insert("operation".to_owned(), Self::operation_text(service, operation).into());
        if let Some(answer) = answer {
            fields.insert("answer".to_owned(), Self::answer_text(service, answer).into());
        }
        fields
    }

    /// The text of an operation that has the effect of this one without its condition. With that,
    /// the shrinker can remove the requests that only meet the condition.
    #[must_use]
    fn unconditional(_operation: &str) -> Option<String> {
        None
    }

    /// The effect of the event on a client's request.
    fn client_event(event: &EventOf<Self>) -> Option<ClientEvent<Self::Operation, Self::Answer>>;

    /// Judges what clients have seen, in order, with at most `steps` steps for each independent
    /// part. The verdict refers to operations by the order of their requests.
    fn judge(
        service: &Self::Service,
        history: &[Seen<Self::Operation, Self::Answer>],
        steps: u64,
    ) -> HistoryVerdict;
}

/// An event of a client process, for the checker of histories.
#[derive(Clone, Debug)]
pub struct Seen<O, A> {
    /// The process. A client that restarts is a new one.
    pub process: u64,
    /// The time.
    pub at: Time,
    /// What happened to the client's request.
    pub event: ClientEvent<O, A>,
}
