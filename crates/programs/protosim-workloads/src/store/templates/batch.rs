//! The commands of a scenario, in batches.
//!
//! A scenario file has only the text of each command. An ID in that text, such as `seq007`, says to
//! which sequence the command belongs.
//!
//! Most batches have at most one command of each sequence. If the store stops within such a batch,
//! each sequence must be in its state from before or after it. Several commands of one sequence go
//! to different clients, and so race.

use std::collections::BTreeMap;
use std::fmt;

use protosim_engine::engine::Time;
use serde::{Deserialize, Serialize};

/// The name of a sequence, and a part of the names of all its objects. It is written as `seq` and
/// three digits, which is a valid identifier in most languages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SequenceId(pub(crate) u16);

/// The sequence to which a command or a part of a dump belongs. `None` if all share it.
pub(crate) type Owner = Option<SequenceId>;

/// Commands that are sent together. The next batch waits for all their outcomes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Batch {
    /// When the commands are sent, unless earlier ones are still open. A recovery delays all later
    /// batches.
    pub(crate) at: Time,
    pub(crate) commands: Vec<Command>,
    /// How many times the whole list is sent.
    #[serde(default = "once", skip_serializing_if = "is_once")]
    pub(crate) rounds: u32,
}

const fn once() -> u32 {
    1
}

const fn is_once(rounds: &u32) -> bool {
    *rounds == 1
}

/// A command with its owner, so that its text is searched only once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) struct Command {
    pub(crate) text: String,
    pub(crate) owner: Owner,
}

impl Command {
    /// The value of `{id}`, which is empty without a sequence.
    pub(crate) fn id(&self) -> String {
        self.owner.map(|id| id.to_string()).unwrap_or_default()
    }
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
        // Without optimization, an iterator costs a call for each byte, and a slice pattern none.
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
    pub(crate) const ROUNDS_MAX: u32 = 100_000;

    /// A batch that has no time yet.
    pub(crate) const fn of(commands: Vec<Command>) -> Self {
        Self { at: Time::ZERO, commands, rounds: 1 }
    }

    /// The commands of all rounds.
    pub(crate) fn sent(&self) -> impl Iterator<Item = &Command> {
        (0..self.rounds).flat_map(|_| &self.commands)
    }

    /// How many commands of `owner` it sends.
    pub(crate) fn count(&self, owner: Owner) -> usize {
        self.commands.iter().filter(|command| command.owner == owner).count() * self.rounds as usize
    }

    /// Whether none of its commands belongs to a sequence.
    pub(crate) fn is_maintenance(&self) -> bool {
        self.commands.iter().all(|command| command.owner.is_none())
    }

    /// Whether several of its commands may touch the same object.
    pub(crate) fn has_overlap(&self) -> bool {
        let length = self.commands.len();
        self.rounds > 1 || length > 1 && sequences(std::slice::from_ref(self)).len() < length
    }

    /// For each command, the index of the client that sends it.
    pub(crate) fn senders(&self, clients: usize) -> Vec<usize> {
        // Beside other commands, maintenance avoids the client of the first sequence.
        let maintainer = if self.is_maintenance() { 0 } else { clients - 1 };
        let mut turns = BTreeMap::new();
        let mut senders = Vec::new();
        for Command { owner, .. } in &self.commands {
            let first = owner.map_or(maintainer, |id| id.0.into());
            let turn = turns.entry(owner).or_insert(first);
            senders.push(*turn % clients);
            *turn += 1;
        }
        senders
    }

    /// The rule that it breaks, if any.
    pub(crate) fn mistake(&self) -> Option<&'static str> {
        let is_one_line = |Command { text, .. }: &Command| !text.is_empty() && !text.contains('\n');
        if self.commands.is_empty() || !self.commands.iter().all(is_one_line) {
            return Some("expected commands of one line each");
        }
        if !(1..=Self::ROUNDS_MAX).contains(&self.rounds) {
            return Some("expected 1 to 100,000 rounds");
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
