//! How traces and explanations show the messages and events of a system.
//!
//! These functions are called only while a listener watches a run, so passing seeds of a sweep
//! do not pay for them.

use super::{EventOf, MessageOf, Relevance, SystemUnderTest};

/// Turns messages and events into text, and rates their importance.
#[expect(unused_variables, reason = "the defaults ignore their arguments")]
pub trait Describe: SystemUnderTest {
    /// A message as traces show it, on one line.
    fn message_text(service: &Self::Service, message: &MessageOf<Self>) -> String;

    /// The text of a message in the explanation of a failure, where it may be longer.
    fn message_evidence(service: &Self::Service, message: &MessageOf<Self>, servers: u8) -> String {
        Self::message_text(service, message)
    }

    /// The query, command or reply that a program's packet carries, without its framing. A statement
    /// that arrives both before and after a fault is reported as a likely cause.
    fn message_statement(service: &Self::Service, message: &MessageOf<Self>) -> Option<String> {
        None
    }

    /// The role of the message in the explanation of a failure when it is sent.
    fn message_relevance(message: &MessageOf<Self>) -> Relevance {
        Relevance::Routine
    }

    /// The text of an event, which follows the name of its node.
    fn event_text(service: &Self::Service, event: &EventOf<Self>) -> String;

    /// The role of the event in the explanation of a failure.
    fn event_relevance(event: &EventOf<Self>) -> Relevance {
        Relevance::Routine
    }

    /// The line, if the event is a line in the log of a service.
    fn log_line(event: &EventOf<Self>) -> Option<&str> {
        None
    }

    /// The words of the event, if it is a [crash point](crate::faults::plan::CRASH_POINT).
    fn crash_point(event: &EventOf<Self>) -> Option<&str> {
        None
    }

    /// Whether a trace leaves the event out unless it shows everything.
    fn is_minor(event: &EventOf<Self>) -> bool {
        false
    }

    /// A key for a minor event that a scenario's trace still shows, once for each node and key.
    fn repeat_key(event: &EventOf<Self>) -> Option<u64> {
        None
    }

    /// Whether the trace of a scenario joins consecutive events of this kind into one line, such as
    /// `commits op3..7`.
    fn is_series(event: &EventOf<Self>) -> bool {
        false
    }
}
