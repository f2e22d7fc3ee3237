//! One broadcast protocol, implemented on three simulators.
//!
//! Node 0 sends each value to four others and continues when three of them have acknowledged it.
//! Links take 1 to 10 ms and lose one packet in a hundred. A value without enough acknowledgements
//! is sent again after 100 ms. At most 16 values are in flight.

mod peers;
mod window;

pub use peers::{by_madsim, by_turmoil};
#[path = "../../../../crates/core/protosim-protocol/tests/world/broadcast.rs"]
mod broadcast;

use cpu_time::ThreadTime;
use protosim_engine::engine::{LinkRates, Seed, Setup, Span, Time, World};

use self::broadcast::{Broadcast, BroadcastNode};

/// The number of nodes, with the sender.
pub const NODES: u8 = 5;
/// The largest number of values in flight.
pub const WINDOW: u64 = 16;
/// The time in milliseconds before a value is sent again.
pub const RETRY_MS: u64 = 100;

/// The messages of one run, and its CPU time.
#[derive(Clone, Copy, Debug)]
pub struct Measured {
    /// Packets that nodes sent.
    pub messages: u64,
    /// CPU time in nanoseconds.
    pub cpu_ns: u128,
}

impl Measured {
    /// Sent packets per second of CPU time.
    #[must_use]
    pub fn per_second(self) -> u128 {
        u128::from(self.messages) * 1_000_000_000 / self.cpu_ns.max(1)
    }
}

/// Measures `run`, which returns the number of sent packets.
fn measured(run: impl FnOnce() -> u64) -> Measured {
    let start = ThreadTime::now();
    let messages = run();
    Measured { messages, cpu_ns: start.elapsed().as_nanos() }
}

/// The links of the broadcast.
fn links() -> LinkRates {
    LinkRates {
        loss_ppm: 10_000,
        latency: Span::from_ms(1),
        jitter: Span::from_ms(9),
        ..LinkRates::default()
    }
}

/// The broadcast on protosim, with its trace hash.
#[must_use]
pub fn by_us(values: u64) -> Measured {
    let broadcast = Broadcast {
        window: WINDOW,
        retry: Span::from_ms(RETRY_MS),
        durable: false,
        ..Broadcast::of(values)
    };
    let setup = Setup { links: links(), ..Setup::of(NODES) };
    measured(|| {
        let mut world: World<BroadcastNode> = World::new(broadcast, setup, Seed::new(1), ());
        world.run_until(Time::MAX);
        world.counters().sent
    })
}
