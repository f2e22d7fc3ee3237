//! Draws the few large runs: many clients, and a replica that is far behind when the faults stop.
//!
//! In a small run, each transfer ends after a few round trips, before any fault can disturb it. In
//! a large run, a transfer outlasts view changes and checkpoints. Large runs are slow to simulate,
//! so only a small share of seeds is large.

use super::{Action, Cluster};
use crate::cluster::load::Load;
use crate::cluster::workload::{KEY_COUNT_MAX, Mix, Workload};
use protosim_engine::engine::{LinkRates, Span, Stream};
use protosim_engine::faults::{Fault, Selector, Step, Trigger, WorldEventName};

/// The share of large runs, in parts per million.
const LARGE_PPM: u32 = 5_000;

/// The data that a replica lacks when it returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lag {
    /// Hundreds of entries, all of them in the logs of the others.
    Entries,
    /// A checkpoint of up to a mebibyte, which is replaced again and again.
    State,
}

/// The size of a large run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Large {
    lag: Lag,
    clients: u8,
    pipeline: u32,
    requests: u32,
    checkpoint_interval: u32,
    /// The shortest latency of a packet, in hundredths of the time until a backup suspects its
    /// primary.
    latency_percent: u64,
    /// The timeout of a view change, in hundredths of the same time.
    abandon_percent: u64,
    fetch_window: u32,
    /// The operation after which the replica crashes.
    leaves_at: u32,
    /// Whether clients continue while the replica catches up.
    has_load: bool,
}

impl Large {
    /// The number of fault patterns. With more faults, the cluster would make so little progress
    /// that its state stays small.
    pub(super) const PATTERNS: (u64, u64) = (1, 4);

    /// The size of a run, if it is large.
    pub(super) fn draw(stream: &mut Stream) -> Option<Self> {
        if !stream.chance_ppm(LARGE_PPM) {
            return None;
        }
        let mut number = |low, high| u32::try_from(stream.magnitude(low, high)).expect("thousands");
        let clients = u8::try_from(number(10, 100)).expect("100 at most");
        let leaves_at = number(1, 40);
        let (long, short) = (number(600, 1_200), number(250, 500));
        let interval = number(24, 128);
        // A small window makes the transfer of a small state long.
        let fetch_window = number(1 << 14, 1 << 17);
        let (latency_percent, abandon_percent) = (stream.within(12, 20), stream.within(60, 120));
        let pipeline = *stream.pick(&[8, 16, 32, 64]);
        let lag = *stream.pick(&[Lag::Entries, Lag::State, Lag::State]);
        let has_load = stream.chance_ppm(500_000);
        let (requests, checkpoint_interval) = match lag {
            Lag::Entries => (long, long),
            Lag::State => (short, interval),
        };
        Some(Self {
            lag,
            clients,
            pipeline,
            requests,
            checkpoint_interval,
            latency_percent,
            abandon_percent,
            fetch_window,
            leaves_at,
            has_load,
        })
    }

    /// Enlarges the cluster and the workload.
    pub(super) fn apply(&self, cluster: &mut Cluster, workload: &mut Workload) {
        (cluster.clients, cluster.pipeline) = (self.clients, self.pipeline);
        let abandon = cluster.timeouts.suspect_primary.percent(self.abandon_percent);
        cluster.timeouts.abandon_view_change = abandon;
        cluster.fetch_window = self.fetch_window;
        workload.requests = self.requests;
        workload.think_max = workload.think_max.min(Span::from_ms(2));
        workload.load = self.has_load.then_some(Load { requests: 1, failure: None });
        if self.lag == Lag::State {
            workload.mix = Mix { get: 2, put: 6, append: 0, delete: 0, swap: 0 };
            (workload.keys, workload.hot_ppm, workload.large_ppm) = (KEY_COUNT_MAX, 0, 900_000);
        }
    }

    /// Fits the log to the checkpoint interval.
    pub(super) fn apply_to_log(&self, cluster: &mut Cluster) {
        cluster.fit_log(self.checkpoint_interval);
    }

    /// Makes links slow but reliable, so that a transfer takes many times longer than a heartbeat.
    pub(super) fn apply_to_links(&self, cluster: &Cluster, links: &mut LinkRates) {
        links.latency = cluster.timeouts.suspect_primary.percent(self.latency_percent);
        links.jitter = links.jitter.min(links.latency.percent(50));
        links.loss_ppm = links.loss_ppm.min(1_000);
        links.tail_ppm = 0;
    }

    /// One replica is away until the faults stop.
    pub(super) fn absence(&self) -> Step<Action> {
        let mut on = Trigger::first(WorldEventName::Event, "Prepared");
        on.nth = self.leaves_at;
        let mut step = Step::on(on, Fault::Crash { node: Selector::new("replica") });
        "one replica is down for long".clone_into(&mut step.why);
        step.map(Action::Fault)
    }
}
