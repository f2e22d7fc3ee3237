//! A violation with its evidence, whichever checker reports it.
//!
//! It becomes the verdict of a run. Its *signature* leaves out the message and the time, so a sweep
//! can group the seeds that hit one bug, and the shrinker can tell whether a smaller run still
//! does.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::Description;
use super::name::{Name, name};
use crate::engine::Time;

/// The kind of a violation, most severe first. It decides the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FindingKind {
    /// The same seed gave two different runs.
    Nondeterminism,
    /// An invariant does not hold.
    Safety,
    /// No order of the clients' operations explains their results.
    NotLinearizable,
    /// The code under test panicked.
    Panic,
    /// The cluster made no progress after the faults had stopped.
    NoProgress,
    /// The cluster needed more time or traffic than a heuristic allows. The
    /// heuristic may be at fault.
    Cost,
}

impl FindingKind {
    /// The exit code of a command with such a finding.
    #[must_use]
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Safety => 10,
            Self::NotLinearizable => 11,
            Self::NoProgress => 12,
            Self::Panic => 13,
            Self::Nondeterminism => 14,
            Self::Cost => 16,
        }
    }

    /// Whether something took too long, so that no single step is the violation.
    #[must_use]
    pub const fn is_slowness(self) -> bool {
        matches!(self, Self::NoProgress | Self::Cost)
    }
}

/// A violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The kind of violation.
    pub kind: FindingKind,
    /// The name of the violated property, such as `agreement`.
    #[serde(deserialize_with = "name")]
    pub property: Name,
    /// The name of the test that has failed, if the programs under test report named tests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<String>,
    /// Where the property is violated, in words that do not vary with the seed. It is part of the
    /// signature.
    pub place: String,
    /// The headline and the evidence.
    pub message: Description,
    /// When the violation was found.
    pub at: Time,
}

/// The prefix of an invariant's [`Finding::place`]. The input of the violating step follows it.
pub const STEP: &str = "on ";

impl Finding {
    /// Groups failures: a hash of the property and its place, independent of the seed.
    #[must_use]
    pub fn signature(&self) -> u64 {
        xxh3_64(format!("{}\0{}", self.property, self.place).as_bytes())
    }

    /// Whether this may be the same failure as `other` in a simpler run. Another kind of step may
    /// violate the invariant there, because a simpler run has other steps.
    #[must_use]
    pub fn is_form_of(&self, other: &Self) -> bool {
        let are_steps = [self, other].iter().all(|finding| finding.place.starts_with(STEP));
        self.property == other.property && (self.place == other.place || are_steps)
    }
}
