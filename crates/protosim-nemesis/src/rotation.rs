//! Decides which kind of run a seed is.
//!
//! Random faults find what no one has thought of, but a short sweep of them misses much that is
//! easy to list. So the kinds of runs take turns in a fixed rotation, and each systematic kind works
//! through its own list. Any range of seeds then has the same mix, and needs no shared state.

use protosim_cluster::config::{Config, FaultKind};
use protosim_engine::engine::Seed;
use protosim_engine::scenario::Profile;

use crate::named::featured_kind;

/// What the faults of a seed are meant to test. A kind that does not apply to a test leaves the
/// seed its random faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunKind {
    /// Random patterns from the test's fault mix.
    Random,
    /// Faults at particular requests and replies between the programs.
    RoundTrips,
    /// A second fault while a program recovers from the first.
    Recovery,
    /// One fault many times, which exposes leaks.
    Repetition,
    /// Hours or days pass between requests.
    TimePasses,
    /// An HTTP service returns errors or broken replies.
    HttpFaults,
}

const ROTATION: [RunKind; 20] = {
    use RunKind::{HttpFaults, Random, Recovery, Repetition, RoundTrips, TimePasses};
    [
        Random, RoundTrips, Random, RoundTrips, Recovery, HttpFaults, Random, RoundTrips, Random,
        Repetition, RoundTrips, Random, Recovery, RoundTrips, TimePasses, HttpFaults, Random,
        RoundTrips, Recovery, Random,
    ]
};

/// The position of a seed in the rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Turn {
    /// The kind of its run.
    pub kind: RunKind,
    /// How many lower seeds have the same kind. It selects an entry from the list of that kind.
    pub index: u64,
}

impl Turn {
    /// The turn of `seed`. There is no rotation if the user has narrowed the search.
    pub fn of(config: &Config, seed: Seed, profile: Profile) -> Self {
        let is_narrowed = profile != Profile::Swarm
            || !config.flags.faults.is_empty()
            || !config.faults.focus.is_empty();
        if is_narrowed {
            return Self::narrowed(config, seed, profile);
        }
        Self::in_rotation(seed)
    }

    /// Such seeds are random, unless `--only-faults` names a fault that has its own kind of run.
    fn narrowed(config: &Config, seed: Seed, profile: Profile) -> Self {
        let kind = match featured_kind(config, seed) {
            Some(FaultKind::Http) if profile != Profile::Calm => RunKind::HttpFaults,
            Some(FaultKind::Idle) if profile != Profile::Calm => RunKind::TimePasses,
            Some(_) | None => RunKind::Random,
        };
        Self { kind, index: seed.number() / config.flags.faults.len().max(1) as u64 }
    }

    fn in_rotation(seed: Seed) -> Self {
        let length = ROTATION.len() as u64;
        let slot = crate::small(seed.number() % length) as usize;
        let kind = ROTATION[slot];
        let count = |slots: &[RunKind]| slots.iter().filter(|other| **other == kind).count() as u64;
        Self { kind, index: seed.number() / length * count(&ROTATION) + count(&ROTATION[..slot]) }
    }
}
