//! The words with which files say how an operation ended.

use super::record::Outcome;

/// What a word says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Word {
    /// The record is a call.
    Call,
    Is(Outcome),
    /// The operation ended, but this does not say how.
    Return,
    /// The operation went wrong, but this does not say whether it had an effect.
    Error,
    Other,
}

/// A name in small letters, without separators.
pub(crate) fn plain(name: &str) -> String {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

impl Word {
    pub(crate) fn of(text: &str) -> Self {
        match &*plain(text) {
            "invoke" | "invocation" | "call" | "start" | "begin" | "request" => Self::Call,
            "ok" | "success" | "succeeded" | "commit" | "committed" => Self::Is(Outcome::Ok),
            "complete" | "completed" | "return" | "response" | "end" | "done" => Self::Return,
            "fail" | "failed" | "failure" | "abort" | "aborted" | "rollback" | "rolledback" => {
                Self::Is(Outcome::Failed)
            }
            "info" | "unknown" | "timeout" | "timedout" | "indeterminate" | "pending" => {
                Self::Is(Outcome::Unknown)
            }
            "error" | "err" | "exception" | "crash" | "crashed" | "cancelled" | "canceled"
            | "rejected" | "conflict" | "retry" => Self::Error,
            _ => Self::Other,
        }
    }

    /// One of the four types that Jepsen defines, in any case.
    pub(crate) fn of_jepsen(text: &[u8]) -> Option<Self> {
        let known = JEPSEN_TYPES.iter().find(|it| text.eq_ignore_ascii_case(it.0.as_bytes()));
        known.map(|it| it.1)
    }

    /// The outcome that the word states.
    pub(crate) const fn outcome(self) -> Option<Outcome> {
        if let Self::Is(outcome) = self { Some(outcome) } else { None }
    }
}

const JEPSEN_TYPES: [(&str, Word); 4] = [
    ("invoke", Word::Call),
    ("ok", Word::Is(Outcome::Ok)),
    ("fail", Word::Is(Outcome::Failed)),
    ("info", Word::Is(Outcome::Unknown)),
];

/// Whether an error says that a key has no value.
pub(crate) fn is_not_found(error: &str) -> bool {
    // `NoNode` is the name of an error, but "no node answered" is about servers.
    let is_name = |word: &str| ["nokey", "nonode"].iter().any(|it| plain(word).contains(it));
    let whole = plain(error);
    matches!(&*whole, "nokey" | "nonode")
        || whole.starts_with("notfound")
        || ["keydoesnotexist", "keynotfound", "nosuchkey"].iter().any(|it| whole.contains(it))
        || error.split_whitespace().any(is_name)
}

/// Whether an error says that the client never learned the result.
pub(crate) fn is_timeout(error: &str) -> bool {
    let error = plain(error);
    let words = ["timeout", "timedout", "indeterminate", "unknown", "ambiguous", "connection"];
    words.iter().any(|it| error.contains(it))
}
