//! The meaning of events and messages that all systems share.
//!
//! Each system classifies its own types in these terms. `ClientEvent`s form the history that is
//! checked for wrong answers. `Relevance` helps to pick the few steps that a report shows for a
//! finding.

/// The part of an event that all systems share: its effect on a client's request.
#[derive(Clone, Debug)]
pub enum ClientEvent<O, A> {
    /// The client requests an operation.
    Invoked(O),
    /// The client has an answer to its last request.
    Returned(A),
    /// The client gives up its request for good and continues as another process.
    Restarted,
}

/// How much a message or an event contributes to the explanation of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relevance {
    /// An operation in the finding is created: one side of the contradiction.
    Side {
        /// The number of the operation, such as its position in the log.
        operation: u64,
        /// Tells two operations with the same number apart.
        identity: u128,
    },
    /// Something happens to an operation in the finding.
    Step {
        /// The number of the operation, such as its position in the log.
        operation: u64,
    },
    /// The message or event changes the course of the run, such as the election of a leader.
    Turn,
    /// The message or event may explain something, such as a warning in a log.
    Hint,
    /// Ordinary traffic, which explains nothing by itself.
    Routine,
    /// The message or event only opens, confirms or closes a connection.
    Transport,
}
