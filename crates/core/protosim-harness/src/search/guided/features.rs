//! Finds seeds with rare features, without running them.
//!
//! A *feature* is something that a drawn scenario has or lacks: an optional setting, the order of
//! magnitude of a size, or a kind of step. Many bugs need two features that each have a chance of a
//! few percent. Drawing a scenario is much cheaper than running it, so the search draws several, and
//! runs the one whose features have had the least simulation so far.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use protosim_engine::scenario::{Scenario, UntypedStep};
use serde_json::Value;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Features are hashed to numbers below this one.
const FEATURE_IDS: usize = 1 << 13;

/// Numbers from this power of two on are all one feature. Rates and sizes vary too much to count.
const NUMBER_BITS_MAX: u32 = 4;

/// The share of all events that the runs with a feature have had, as one in a power of two. Up to the
/// first power a feature is common, and after the last one it gets no rarer.
const RARITY_BITS: RangeInclusive<u32> = 2..=8;

/// The features of one scenario.
#[derive(Debug, Default)]
pub(super) struct Features(BTreeSet<usize>);

impl Features {
    pub(super) fn of(scenario: &Scenario) -> Self {
        let mut features = Self::default();
        let sections = (&scenario.cluster, &scenario.workload, &scenario.budget);
        let sections = serde_json::to_value(sections).expect("a scenario can be written");
        features.add_values(0, &sections);
        for step in &scenario.steps {
            features.add(kind_of(step));
        }
        features
    }

    fn add(&mut self, hash: u64) {
        self.0.insert(usize::try_from(hash % FEATURE_IDS as u64).expect("a small number"));
    }

    /// Adds each setting in `value`, whose path has the hash `path`.
    fn add_values(&mut self, path: u64, value: &Value) {
        let below = |name: &str| xxh3_64_with_seed(name.as_bytes(), path);
        match value {
            Value::Object(fields) => {
                self.add(path);
                for (name, value) in fields {
                    self.add_values(below(name), value);
                }
            }
            Value::Array(items) => items.iter().for_each(|item| self.add_values(path, item)),
            // A time such as `40ms` varies in every scenario.
            Value::String(text) if text.starts_with(|first: char| first.is_ascii_digit()) => {}
            Value::String(text) => self.add(below(text)),
            Value::Bool(_) | Value::Null => self.add(below(&value.to_string())),
            Value::Number(number) => {
                let log = number.as_u64().and_then(u64::checked_ilog2);
                let bits = log.map_or(0, |log| log.min(NUMBER_BITS_MAX) + 1);
                self.add(xxh3_64_with_seed(&bits.to_le_bytes(), path));
            }
        }
    }
}

/// A hash that steps with the same purpose have in common.
pub(super) fn kind_of(step: &UntypedStep) -> u64 {
    let name = xxh3_64_with_seed(step.action.name().as_bytes(), 0);
    xxh3_64_with_seed(step.why.as_bytes(), name)
}

/// How many events the runs with each feature have had. Counting events rather than runs keeps a
/// costly feature from taking all the time.
#[derive(Clone, Debug)]
pub(super) struct Effort {
    by_feature: Vec<u64>,
    total: u64,
}

impl Default for Effort {
    fn default() -> Self {
        Self { by_feature: vec![0; FEATURE_IDS], total: 0 }
    }
}

impl Effort {
    pub(super) fn add(&mut self, features: &Features, events: u64) {
        self.total += events;
        for feature in &features.0 {
            self.by_feature[*feature] += events;
        }
    }

    /// Grows with the number of rare features, and with their rarity.
    pub(super) fn rarity(&self, features: &Features) -> u32 {
        let rarity = |feature: &usize| {
            let one_in = (self.total + 1) / (self.by_feature[*feature] + 1);
            let (least, most) = RARITY_BITS.into_inner();
            let bits = one_in.max(1).ilog2().clamp(least, most) - least;
            bits * bits
        };
        features.0.iter().map(rarity).sum()
    }
}
