//! The behavior of the clients: number, kind and rate of their requests.
//!
//! Each operation is a function of the run's seed, the client and the operation's number. It stays
//! the same if other clients, faults or packets are removed.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::load::{LastingFailure, Load, Role};
use protosim_engine::engine::random::{Keyed, Seed};
use protosim_engine::engine::time::Span;
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_engine::sut;

/// The maximum number of keys.
pub const KEY_COUNT_MAX: u8 = 100;

/// The most requests of a workload. The history of a run keeps each of them in memory.
const REQUESTS_MAX: u32 = 10_000_000;

/// The behavior of the clients. Each client waits for a result, pauses, and sends its next request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Workload {
    /// How many operations all clients together request before the faults stop.
    pub requests: u32,
    /// The number of keys, from 1 to [`KEY_COUNT_MAX`].
    pub keys: u8,
    /// The probability that an operation uses the first key instead of a random one, in parts per
    /// million.
    pub hot_ppm: u32,
    /// The share of each kind of operation.
    pub mix: Mix,
    /// The probability that a value is larger than a disk sector, in parts per million.
    pub large_ppm: u32,
    /// The probability that a client requests a read without the log, in parts per million.
    #[serde(skip_serializing_if = "is_zero")]
    pub direct_reads_ppm: u32,
    /// The probability that a put is a lease, whose value expires, in parts per million.
    #[serde(skip_serializing_if = "is_zero")]
    pub leases_ppm: u32,
    /// The probability that a new client process remembers another cluster, or none, in parts per
    /// million. The addresses of the replicas may have belonged to another cluster before.
    #[serde(skip_serializing_if = "is_zero")]
    pub strangers_ppm: u32,
    /// The shortest pause between a result and the next request.
    pub think_min: Span,
    /// The longest pause between a result and the next request.
    pub think_max: Span,
    /// The load after the faults have stopped. Without it, the liveness phase follows at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<Load>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// The relative frequency of each kind of operation. At least one is not zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Mix {
    /// Reads.
    pub get: u32,
    /// Unconditional writes.
    pub put: u32,
    /// Additions to the end of a value.
    pub append: u32,
    /// Removals.
    pub delete: u32,
    /// Compare-and-swap operations.
    pub swap: u32,
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            requests: 96,
            keys: 4,
            hot_ppm: 300_000,
            mix: Mix { get: 4, put: 3, append: 1, delete: 1, swap: 2 },
            large_ppm: 50_000,
            direct_reads_ppm: 0,
            leases_ppm: 0,
            strangers_ppm: 0,
            think_min: Span::ZERO,
            think_max: Span::from_ms(4),
            load: None,
        }
    }
}

impl sut::Workload for Workload {
    fn requests(&self) -> u32 {
        self.requests
    }

    fn with_requests(&self, count: u32) -> Self {
        Self { requests: count, ..*self }
    }

    fn validate(&self, validation: &mut Validation<'_>, path: &Path) {
        if !(1..=KEY_COUNT_MAX).contains(&self.keys) {
            let error = format!("{} keys: a workload has 1 to {KEY_COUNT_MAX}", self.keys);
            validation.refuse(&path.field("keys"), error);
        }
        if self.requests > REQUESTS_MAX {
            let error =
                format!("{} requests: a workload has at most {REQUESTS_MAX}", self.requests);
            validation.refuse(&path.field("requests"), error);
        }
        if self.mix.sum() == 0 {
            validation.refuse(&path.field("mix"), "all operations of the mix have weight 0");
        }
        if self.think_max < self.think_min {
            validation.refuse(&path.field("think_max"), "think_max is shorter than think_min");
        }
        validation.wait(&path.field("think_max"), self.think_max);
        if let Some(
            LastingFailure::SlowDisk { node: Role::Client, .. }
            | LastingFailure::HungDisk { node: Role::Client },
        ) = self.load.and_then(|load| load.failure)
        {
            validation.refuse(&path.field("load").field("failure"), "a client has no disk");
        }
    }

    /// Simpler workloads for the shrinker: less load after the faults, small values, one key, no
    /// pauses, only puts, only gets and puts.
    fn plainer(&self) -> Vec<Self> {
        let lighter = self.load.iter().flat_map(Load::lighter).map(|load| Self { load, ..*self });
        let mix = |get, put| Mix { get, put, append: 0, delete: 0, swap: 0 };
        let is_plain = self.mix == mix(0, 1);
        let plainer = [
            Self { direct_reads_ppm: 0, ..*self },
            Self { leases_ppm: 0, ..*self },
            Self { strangers_ppm: 0, ..*self },
            Self { large_ppm: 0, ..*self },
            Self { keys: 1, hot_ppm: 0, ..*self },
            Self { think_min: Span::ZERO, think_max: Span::ZERO, ..*self },
            Self { mix: mix(0, 1), ..*self },
            Self { mix: if is_plain { self.mix } else { mix(1, 1) }, ..*self },
        ];
        lighter.chain(plainer).collect()
    }
}

impl Mix {
    /// The sum of all weights.
    pub(super) const fn sum(&self) -> u64 {
        self.get as u64
            + self.put as u64
            + self.append as u64
            + self.delete as u64
            + self.swap as u64
    }
}

/// The draws for the pause before an operation, and for the way of a read. The script uses the
/// other draws.
const PAUSE: u64 = 5;
const DIRECT: u64 = 6;

/// The pauses between the requests of one client.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    workload: Workload,
    keyed: Keyed,
    client: u8,
}

impl Pace {
    /// The pace of `client` in the run with `seed`.
    #[must_use]
    pub fn new(workload: Workload, seed: Seed, client: u8) -> Self {
        Self { workload, keyed: Keyed::new(seed, "workload"), client }
    }

    /// Whether the client requests operation `number` without the log, if it is a read.
    #[must_use]
    pub fn skips_log(&self, number: u32) -> bool {
        let name = u64::from(self.client) << 32 | u64::from(number);
        self.keyed.dice(DIRECT, name).chance_ppm(0, self.workload.direct_reads_ppm)
    }

    /// The pause of the client before its operation `number`.
    #[must_use]
    pub fn pause(&self, number: u32) -> Span {
        let (least, most) = (self.workload.think_min.as_ns(), self.workload.think_max.as_ns());
        let dice = self.keyed.dice(u64::from(self.client), u64::from(number));
        Span::from_ns(least + dice.up_to(PAUSE, most - least))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protosim_engine::sut::Workload as _;

    #[test]
    fn shares_add_up() {
        let workload = Workload { requests: 97, ..Workload::default() };
        assert_eq!((0..8).map(|client| workload.share(client, 8)).sum::<u32>(), 97);
        assert_eq!(workload.share(0, 8), 13);
        assert_eq!(workload.share(7, 8), 12);
    }
}
