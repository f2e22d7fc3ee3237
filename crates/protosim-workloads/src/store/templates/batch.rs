//! The commands of a scenario.

use std::collections::BTreeSet;
use std::fmt;

use protosim_engine::engine::Time;
use serde::{Deserialize, Serialize};

/// An ID is this, and three digits. It is a valid name in most languages.
const PREFIX: &str = "seq";

/// The name of a sequence. It is a part of the names of all its objects.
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
    /// A word such as `seq007` names the sequence of a command.
    pub(crate) commands: Vec<String>,
}

impl SequenceId {
    pub(crate) const COUNT_MAX: u16 = 1_000;

    /// The first ID in a text.
    pub(crate) fn of(text: &str) -> Owner {
        text.as_bytes().windows(PREFIX.len() + 3).find_map(|window| {
            let digits = window.strip_prefix(PREFIX.as_bytes())?;
            let add = |number: u16, digit: &u8| {
                digit.is_ascii_digit().then(|| 10 * number + u16::from(digit - b'0'))
            };
            digits.iter().try_fold(0, add).map(Self)
        })
    }
}

impl fmt::Display for SequenceId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{PREFIX}{:03}", self.0)
    }
}

impl Batch {
    pub(crate) fn owners(&self) -> impl Iterator<Item = Owner> {
        self.commands.iter().map(|command| SequenceId::of(command))
    }

    /// The rule that it breaks, if any.
    pub(crate) fn mistake(&self) -> Option<&'static str> {
        let owners: BTreeSet<_> = self.owners().collect();
        if owners.is_empty() || self.commands.iter().any(|it| it.is_empty() || it.contains('\n')) {
            Some("expected commands of one line each")
        } else if owners.contains(&None) && self.commands.len() > 1 {
            Some("a command without an ID such as `seq000` needs a batch of its own")
        } else {
            (owners.len() < self.commands.len()).then_some("a batch has one command of a sequence")
        }
    }
}

/// The IDs of all sequences.
pub(crate) fn sequences(batches: &[Batch]) -> Vec<SequenceId> {
    let all: BTreeSet<_> = batches.iter().flat_map(Batch::owners).flatten().collect();
    all.into_iter().collect()
}
