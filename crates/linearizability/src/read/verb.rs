//! The functions of all models.

/// What an operation does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verb {
    Read,
    Write,
    Cas,
    Append,
    Delete,
    Increase,
    Decrease,
    Enqueue,
    Dequeue,
    Drain,
    Push,
    Pop,
    Send,
    Poll,
    /// A consumer of a log begins at another place.
    Assign,
    Watch,
    Broadcast,
    Generate,
    Acquire,
    Release,
    Add,
    Remove,
    Contains,
    Transfer,
    Transaction,
}
