//! All randomness of a run, derived from one seed.
//!
//! A [`Stream`] is for values that are drawn once. They depend on the number of earlier draws. A
//! [`Dice`] is for one packet or disk request. Its values depend only on the identity of that
//! request, so removing another one doesn't change them.
//!
//! All sampling uses integer code in this file, so no library update can change a value.

use std::convert::Infallible;
use std::ops::Range;
use std::str::FromStr;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _, TryRng};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128_with_seed};

/// One million: the denominator of all probabilities.
pub const MILLION: u32 = 1_000_000;

/// The seed of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Seed(u64);

impl Seed {
    /// The numbers of the *small seeds*, which draw small runs of a state machine: few clients and
    /// requests, a short time full of faults, and rare settings in any combination.
    ///
    /// A guided search runs many of these seeds. The size depends on nothing but the number, so a
    /// seed alone repeats such a run. All of them are below 2^53, where many readers of JSON begin
    /// to round.
    pub const SMALL: Range<u64> = 5_000_000_000_000_000..9_000_000_000_000_000;

    /// The seed with this number. Neighbouring numbers give unrelated runs.
    #[must_use]
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// The value that reports print and `--seed` takes.
    #[must_use]
    pub const fn number(self) -> u64 {
        self.0
    }

    /// Whether this is one of the [small seeds](Self::SMALL).
    #[must_use]
    pub const fn is_small(self) -> bool {
        Self::SMALL.start <= self.0 && self.0 < Self::SMALL.end
    }

    /// The random stream called `name`. Streams with different names are unrelated.
    #[must_use]
    pub fn stream(self, name: &str) -> Stream {
        let mut key = [0; 32];
        key[..16].copy_from_slice(&xxh3_128_with_seed(name.as_bytes(), self.0).to_le_bytes());
        key[16..].copy_from_slice(&xxh3_128_with_seed(name.as_bytes(), !self.0).to_le_bytes());
        Stream { generator: ChaCha8Rng::from_seed(key) }
    }

    /// A seed for a part of the run. It is unrelated to this one and to those with other names or
    /// numbers.
    #[must_use]
    pub fn derive(self, name: &str, number: u64) -> Self {
        Self(Keyed::new(self, name).dice(number, 0).lane(0))
    }
}

/// Invalid text for a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a seed is a number such as 42 or 0x2a, below 2^64")]
pub struct NoSeed;

/// Reads a decimal number, or a hexadecimal one after `0x`.
impl FromStr for Seed {
    type Err = NoSeed;

    fn from_str(text: &str) -> Result<Self, NoSeed> {
        let parsed = match text.strip_prefix("0x") {
            Some(digits) => u64::from_str_radix(digits, 16),
            None => text.parse(),
        };
        parsed.map(Self).map_err(|_| NoSeed)
    }
}

/// A random generator. Its values depend on the seed, its name and the number of earlier draws.
#[derive(Clone, Debug)]
pub struct Stream {
    generator: ChaCha8Rng,
}

impl Stream {
    /// 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.generator.next_u64()
    }

    /// A uniform number less than `bound`.
    ///
    /// # Panics
    /// If `bound` is zero.
    // A fault plan draws in hundreds of places, and a copy in each is slow to compile.
    #[inline(never)]
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0);
        // Lemire's method: the high half of the product is the sample. The low half identifies the
        // few biased draws.
        loop {
            let (low, high) = self.bits().carrying_mul(bound, 0);
            if low >= bound || low >= bound.wrapping_neg() % bound {
                return high;
            }
        }
    }

    /// A uniform number from `low` to `high`, both included.
    ///
    /// # Panics
    /// If `low` exceeds `high`.
    pub fn within(&mut self, low: u64, high: u64) -> u64 {
        assert!(low <= high);
        if low == 0 && high == u64::MAX { self.bits() } else { low + self.below(high - low + 1) }
    }

    /// A number from `low` to `high` with a uniform order of magnitude: 1 to 10 is as likely as 100
    /// to 1000.
    ///
    /// # Panics
    /// If `low` is zero or exceeds `high`.
    #[inline(never)]
    pub fn magnitude(&mut self, low: u64, high: u64) -> u64 {
        assert!(low > 0);
        assert!(low <= high);
        // Draw a power of two first, and then a number between it and the next one.
        let bits = self.within(low.ilog2().into(), high.ilog2().into());
        let floor = low.max(1 << bits);
        let ceiling = high.min((1 << bits) + ((1 << bits) - 1));
        self.within(floor, ceiling)
    }

    /// Returns true with a probability in parts per million: `500_000` is one half, and from
    /// `1_000_000` on the result is always true.
    pub fn chance_ppm(&mut self, parts_per_million: u32) -> bool {
        self.below(MILLION.into()) < u64::from(parts_per_million)
    }

    /// A uniform index for a list of `length`.
    ///
    /// # Panics
    /// If `length` is zero.
    pub fn place(&mut self, length: usize) -> usize {
        let index = self.below(length as u64);
        usize::try_from(index).expect("it is less than a length")
    }

    /// A uniform choice.
    ///
    /// # Panics
    /// If `items` is empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.place(items.len())]
    }

    /// A weighted choice.
    ///
    /// # Panics
    /// If all weights are zero.
    #[inline(never)]
    pub fn pick_weighted<'a, T>(&mut self, items: &'a [(u32, T)]) -> &'a T {
        let sum = items.iter().map(|(weight, _)| u64::from(*weight)).sum();
        let mut rest = self.below(sum);
        for (weight, item) in items {
            match rest.checked_sub(u64::from(*weight)) {
                Some(less) => rest = less,
                None => return item,
            }
        }
        unreachable!("a draw below the sum of the weights falls on one of them")
    }

    /// Shuffles uniformly.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            let other = self.place(last + 1);
            items.swap(last, other);
        }
    }
}

/// For crates that want a generator. Their samples may change with their versions.
impl TryRng for Stream {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        self.generator.try_next_u32()
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        self.generator.try_next_u64()
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.generator.try_fill_bytes(bytes)
    }
}

/// A keyed hash that gives each packet or disk request its [`Dice`].
#[derive(Clone, Copy, Debug)]
pub struct Keyed {
    key: u64,
}

impl Keyed {
    /// The hash for one kind of dice, such as "packet" or "disk".
    #[must_use]
    pub fn new(seed: Seed, name: &str) -> Self {
        Self { key: xxh3_64_with_seed(name.as_bytes(), seed.0) }
    }

    /// Hashes the identity of a packet or request into one number.
    #[must_use]
    #[inline]
    pub fn name(self, what: u64, which: u64) -> u64 {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&what.to_le_bytes());
        bytes[8..].copy_from_slice(&which.to_le_bytes());
        xxh3_64_with_seed(&bytes, self.key)
    }

    /// The dice of (`what`, `which`).
    #[must_use]
    pub fn dice(self, what: u64, which: u64) -> Dice {
        Dice::of(self.name(what, which), 0)
    }
}

/// The random values of one packet or request.
///
/// A value is addressed by its lane, not by order, so an additional draw doesn't change the others.
#[derive(Clone, Copy, Debug)]
pub struct Dice {
    state: u64,
}

impl Dice {
    /// The dice for `name` (see [`Keyed::name`]), after `before` earlier ones with the same name.
    #[must_use]
    pub const fn of(name: u64, before: u32) -> Self {
        Self { state: mix(name ^ (before as u64).wrapping_mul(0xd1b5_4a32_d192_ed03)) }
    }

    /// 64 random bits.
    #[must_use]
    #[inline]
    pub const fn lane(self, lane: u64) -> u64 {
        mix(self.state.wrapping_add((lane + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15)))
    }

    /// True with a probability of `parts_per_million`.
    #[must_use]
    pub const fn chance_ppm(self, lane: u64, parts_per_million: u32) -> bool {
        ((self.lane(lane) >> 32) * MILLION as u64) >> 32 < parts_per_million as u64
    }

    /// A number from zero to `most`, included. It keeps the tiny bias of a single draw.
    #[must_use]
    #[inline]
    pub fn up_to(self, lane: u64, most: u64) -> u64 {
        // The high half of `bits * (most + 1)`.
        let bits = self.lane(lane);
        let (_, high) = bits.carrying_mul(most, bits);
        high
    }
}

/// The finaliser of splitmix64: a bijection in which each input bit changes half of the output on
/// average.
pub(crate) const fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_values_are_stable_and_streams_unrelated() {
        let mut network = Seed::new(42).stream("network");
        let mut workload = Seed::new(42).stream("workload");
        let drawn = [network.bits(), workload.bits()];
        assert_ne!(drawn[0], drawn[1]);
        assert_eq!(
            drawn,
            [Seed::new(42).stream("network").bits(), Seed::new(42).stream("workload").bits()]
        );
        // All recorded seeds depend on these values.
        assert_eq!(drawn, [4_487_176_495_692_751_569, 4_995_088_749_657_236_516]);
        assert_eq!(Seed::new(42).derive("node", 3).number(), 10_800_949_400_548_149_386);
    }

    #[test]
    fn numbers_below_a_bound_are_uniform() {
        let mut stream = Seed::new(1).stream("spread");
        let mut seen = [0_u32; 7];
        for _ in 0..70_000 {
            seen[stream.place(7)] += 1;
        }
        assert!(seen.iter().all(|count| (9_500..10_500).contains(count)), "{seen:?}");
    }

    #[test]
    fn magnitudes_are_uniform() {
        let mut stream = Seed::new(2).stream("magnitude");
        let drawn: Vec<u64> = (0..10_000).map(|_| stream.magnitude(3, 1_000_000)).collect();
        assert!(drawn.iter().all(|value| (3..=1_000_000).contains(value)));
        let small = drawn.iter().filter(|value| **value < 1_700).count();
        assert!((4_000..6_500).contains(&small), "{small}");
        assert_eq!(stream.magnitude(u64::MAX, u64::MAX), u64::MAX);
    }

    #[test]
    fn weight_of_zero_is_never_picked() {
        let mut stream = Seed::new(3).stream("weights");
        let items = [(0, 'a'), (1, 'b'), (3, 'c'), (0, 'd')];
        let picked: Vec<char> = (0..4_000).map(|_| *stream.pick_weighted(&items)).collect();
        let common = picked.iter().filter(|item| **item == 'c').count();
        assert!(picked.iter().all(|item| matches!(item, 'b' | 'c')));
        assert!((2_800..3_200).contains(&common), "{common}");
    }

    #[test]
    fn shuffle_keeps_all_items() {
        let mut items: Vec<u32> = (0..100).collect();
        Seed::new(4).stream("shuffle").shuffle(&mut items);
        assert_ne!(items, (0..100).collect::<Vec<_>>());
        items.sort_unstable();
        assert_eq!(items, (0..100).collect::<Vec<_>>());
    }

    #[test]
    fn probabilities_are_exact() {
        let mut stream = Seed::new(5).stream("chance");
        let keyed = Keyed::new(Seed::new(5), "chance");
        let streamed = (0..100_000).filter(|_| stream.chance_ppm(100_000)).count();
        let hits =
            (0..100_000).filter(|which| keyed.dice(1, *which).chance_ppm(0, 100_000)).count();
        assert!((9_500..10_500).contains(&streamed), "{streamed}");
        assert!((9_500..10_500).contains(&hits), "{hits}");
        assert!((0..1_000).all(|which| keyed.dice(1, which).chance_ppm(0, MILLION)));
        assert!(!(0..1_000).any(|which| keyed.dice(1, which).chance_ppm(0, 0)));
    }

    #[test]
    fn outcome_depends_on_identity_alone() {
        let keyed = Keyed::new(Seed::new(6), "packet");
        let dice = keyed.dice(7, 8);
        let asked_late = dice.lane(3);
        assert_eq!(keyed.dice(7, 8).lane(3), asked_late);
        assert_ne!(keyed.dice(8, 7).lane(3), asked_late);
        assert_ne!(Dice::of(keyed.name(7, 8), 1).lane(3), asked_late);
        assert_ne!(Keyed::new(Seed::new(6), "write").dice(7, 8).lane(3), asked_late);
        assert!((0..64).all(|lane| dice.up_to(lane, 9) <= 9));
        assert_eq!(dice.up_to(0, u64::MAX), dice.lane(0));
    }
}
