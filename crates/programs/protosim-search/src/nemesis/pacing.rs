//! The rhythm of the requests in a run. Clients follow it, and faults are timed to meet it, so both
//! derive it from the seed with these functions.
//!
//! Clients send their requests in *bursts*, with idle time in between. The work of *operators* is
//! the workload's administrative commands, such as a compaction, which clients send among them.

use protosim_cluster::config::Config;
use protosim_engine::engine::{Seed, Span};

/// The numbers of requests that a client sends in a row.
const BURSTS: [u32; 5] = [1, 3, 3, 10, 30];

/// When operators work in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// In this many of a million requests.
    AmongRequests(u32),
    /// When a burst is over, so that no later request covers up what they have done.
    AfterBursts,
}

impl Duty {
    /// The schedule in the runs of `seed`.
    pub fn draw(seed: Seed) -> Self {
        let among = [(2, 0), (1, 30_000), (2, 100_000), (2, 250_000), (1, 500_000)];
        let mut duties = among.map(|(weight, ppm)| (weight, Self::AmongRequests(ppm))).to_vec();
        duties.push((3, Self::AfterBursts));
        *seed.stream("duty").pick_weighted(&duties)
    }

    /// Whether a fault that waits for a command is likely to see one.
    pub const fn is_frequent(self) -> bool {
        !matches!(self, Self::AmongRequests(..100_000))
    }
}

/// How many requests a client sends in a row in the runs of `seed`. The longest runs have at least
/// four bursts.
pub fn burst(seed: Seed, config: &Config) -> u32 {
    let most = config.load.requests / u32::from(config.load.requesting_clients.max(1)) / 4;
    most.clamp(1, *seed.stream("burst").pick(&BURSTS))
}

/// The time between two bursts of a client that spreads the requests over `duration`.
pub(crate) fn round(
    config: &Config,
    seed: Seed,
    clients: u8,
    requests: u32,
    duration: Span,
) -> Span {
    let burst = if config.load.background.is_some() { 1 } else { burst(seed, config) };
    let senders = clients.min(config.load.requesting_clients).max(1);
    // Clients need two rounds to be idle in between.
    let rounds = requests.div_ceil(u32::from(senders) * burst).max(2);
    Span::from_us(duration.as_ns() / u64::from(rounds) / 1_000)
}
