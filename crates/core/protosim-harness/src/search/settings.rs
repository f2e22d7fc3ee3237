//! The settings of a sweep that override what its seeds would draw.
//!
//! A sweep has one profile, or is *mixed*: then the seed number picks the profile, so that any
//! range of seeds has about the same mix.

use protosim_engine::engine::Seed;
use protosim_engine::scenario::{Overrides, Profile};
use serde::{Deserialize, Serialize};

/// How many of 20 consecutive seeds of a mixed sweep have each profile.
///
/// With twenty planted bugs of VSR that need many seeds, a mix of the first four found 0.121
/// failures per core-second, and `Swarm` alone 0.049. `Around` finds other bugs, and its runs cost
/// half as much as those of `Swarm`. Only calm and degraded runs show needless waiting.
const SHARES: [(u64, Profile); 6] = [
    (7, Profile::Swarm),
    (1, Profile::Calm),
    (3, Profile::HarshDisk),
    (3, Profile::HarshDiskBeyond),
    (3, Profile::Around),
    (3, Profile::Degraded),
];

/// How many of 20 consecutive [small seeds](Seed::SMALL) have each profile.
///
/// `Swarm` has the most combinations of rare settings. The runs of `Around` and `Degraded` hardly
/// get smaller.
const SMALL_SHARES: [(u64, Profile); 5] = [
    (10, Profile::Swarm),
    (3, Profile::HarshDisk),
    (3, Profile::HarshDiskBeyond),
    (2, Profile::Around),
    (2, Profile::Degraded),
];

/// The choices that a sweep does not leave to its seeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Settings {
    /// The overrides that apply to all seeds.
    pub overrides: Overrides,
    /// Whether each seed has its own profile.
    pub is_mixed: bool,
}

impl Settings {
    /// The settings of one seed.
    #[must_use]
    pub fn of(&self, seed: Seed) -> Overrides {
        if !self.is_mixed {
            return self.overrides;
        }

        let shares: &[(u64, Profile)] = if seed.is_small() { &SMALL_SHARES } else { &SHARES };
        let mut offset = seed.number() % shares.iter().map(|(share, _)| share).sum::<u64>();
        for &(share, profile) in shares {
            if offset < share {
                return Overrides { profile, ..self.overrides };
            }
            offset -= share;
        }
        self.overrides
    }

    /// The settings of all seeds, some of them several times.
    pub fn all(self) -> impl Iterator<Item = Overrides> {
        let seeds = 0..SHARES.iter().map(|(share, _)| share).sum();
        seeds.map(move |seed| self.of(Seed::new(seed)))
    }

    /// The flags of the command line that differ from their defaults, each after a space.
    #[must_use]
    pub fn flags(&self) -> String {
        let mixed = if self.is_mixed { " --profile mixed" } else { "" };
        self.overrides.flags() + mixed
    }
}

impl From<Overrides> for Settings {
    fn from(overrides: Overrides) -> Self {
        Self { overrides, is_mixed: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mixed_sweep_has_each_profile_in_its_share() {
        let mixed = Settings { is_mixed: true, ..Settings::default() };
        for (first, shares) in [(100, &SHARES[..]), (Seed::SMALL.start, &SMALL_SHARES[..])] {
            for &(share, profile) in shares {
                let has_profile = |seed: &u64| mixed.of(Seed::new(*seed)).profile == profile;
                let count = (first..first + 20).filter(has_profile).count();
                assert_eq!(count as u64, share, "{profile:?} from seed {first}");
            }
        }
    }
}
