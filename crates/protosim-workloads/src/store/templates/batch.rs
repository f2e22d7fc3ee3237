//! The commands of a scenario, in batches.
//!
//! A scenario file has only the text of each command. An ID in that text, such as `seq007`, says to
//! which sequence the command belongs.
//!
//! A *sequence* is a short test on objects of its own. A batch has at most one of its commands. So
//! if the store stops within a batch, each sequence must be in its state from before or after that
//! batch.

use std::fmt;

use protosim_engine::engine::Time;
use serde::{Deserialize, Serialize};

/// The name of a sequence, and a part of the names of all its objects. It is written as `seq` and
/// three digits, which is a valid identifier in most languages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SequenceId(pub(crate) u16);

/// The sequence to which a command or a part of a dump belongs. `None` if all share it.
pub(crate) type Owner = Option<SequenceId>;

/// Commands that are sent together: at most one of each sequence, or one without a sequence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Batch {
    /// When they are sent, unless earlier ones are still open. A recovery delays all later batches.
    pub(crate) at: Time,
    pub(crate) commands: Vec<Command>,
}

/// A command with its owner, so that its text is searched only once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) struct Command {
    pub(crate) text: String,
    pub(crate) owner: Owner,
}

impl From<String> for Command {
    fn from(text: String) -> Self {
        Self { owner: SequenceId::of(&text), text }
    }
}

impl From<Command> for String {
    fn from(command: Command) -> Self {
        command.text
    }
}

impl SequenceId {
    pub(crate) const COUNT_MAX: u16 = 1_000;

    /// The first ID in a text.
    pub(crate) fn of(text: &str) -> Owner {
        // This crate is not optimized. Unlike an iterator, a slice pattern costs no call per byte.
        let mut rest = text.as_bytes();
        loop {
            match rest {
                [b's', b'e', b'q', x @ b'0'..=b'9', y @ b'0'..=b'9', z @ b'0'..=b'9', ..] => {
                    let value = |digit: u8| u16::from(digit - b'0');
                    return Some(Self(100 * value(*x) + 10 * value(*y) + value(*z)));
                }
                [_, tail @ ..] => rest = tail,
                [] => return None,
            }
        }
    }
}

impl fmt::Display for SequenceId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "seq{:03}", self.0)
    }
}

impl Batch {
    /// The rule that it breaks, if any.
    pub(crate) fn mistake(&self) -> Option<&'static str> {
        let is_one_line = |Command { text, .. }: &Command| !text.is_empty() && !text.contains('\n');
        if self.commands.is_empty() || !self.commands.iter().all(is_one_line) {
            return Some("expected commands of one line each");
        }
        if self.commands.len() == 1 {
            return None;
        }
        if self.commands.iter().any(|command| command.owner.is_none()) {
            return Some("a command without an ID such as `seq000` needs a batch of its own");
        }
        if sequences(std::slice::from_ref(self)).len() < self.commands.len() {
            return Some("a batch has one command of a sequence");
        }
        None
    }
}

/// The IDs of all sequences, in ascending order.
pub(crate) fn sequences(batches: &[Batch]) -> Vec<SequenceId> {
    let mut is_used = [false; SequenceId::COUNT_MAX as usize];
    let mut end = 0;
    for batch in batches {
        for command in &batch.commands {
            if let Some(SequenceId(number)) = command.owner {
                is_used[usize::from(number)] = true;
                end = end.max(number + 1);
            }
        }
    }
    (0..end).filter(|number| is_used[usize::from(*number)]).map(SequenceId).collect()
}
