//! Runs one cluster for a long time and prints the memory after each tenth of the requests.
//! Meanwhile, replicas miss many checkpoints.
//!
//! `cargo run --release --bin sim-long-run -- [REQUESTS]`

use std::fs;

use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration};
use protosim_engine::run::{Listener, Notice};
use protosim_engine::sut::{ClientEvent, Runner as _};
use vsr_sim::checkers::CoverageMark;
use vsr_sim::cluster::workload::Workload;
use vsr_sim::scenario::Action;
use vsr_sim::scenario::run::Runner;
use vsr_sim::scenario::{Cluster, Scenario};
use vsr_sim::scenario::{Overrides, Profile, draw};

/// The length of the log, and the interval of checkpoints.
const SLOTS: u32 = 512;
const CHECKPOINT_INTERVAL: u32 = 128;

/// Prints a line for each tenth.
#[derive(Debug)]
struct Tenths {
    requests: u64,
    answered: u64,
}

impl Listener for Tenths {
    fn is_repeatable(&self) -> bool {
        true
    }

    fn run_begins(&mut self) {
        self.answered = 0;
    }

    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        let Notice::Event(_, event) = notice else { return };
        if !matches!(event.client_event(), Some(ClientEvent::Returned(()))) {
            return;
        }
        self.answered += 1;
        if self.answered.is_multiple_of((self.requests / 10).max(1)) {
            println!("{:>9} answered at {now}: {} resident", self.answered, resident());
        }
    }
}

/// The memory of the process, if the system reports it.
fn resident() -> String {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.map_or_else(|| "unknown".to_owned(), |text| text.trim().to_owned())
}

fn main() {
    let requests =
        std::env::args().nth(1).map_or(200_000, |text| text.parse().expect("a number of requests"));
    let overrides = Overrides { profile: Profile::Calm, ..Overrides::default() };
    let scenario = Scenario {
        cluster: Cluster {
            replicas: 5,
            clients: 10,
            slots: SLOTS,
            checkpoint_interval: Some(CHECKPOINT_INTERVAL),
            ..Cluster::default()
        },
        workload: Some(Workload {
            requests,
            large_ppm: 0,
            think_max: Span::ZERO,
            ..Workload::default()
        }),
        duration: Span::from_secs(1_000_000),
        steps: sleepers(),
        ..draw::scenario(protosim_engine::engine::Seed::new(1), &overrides)
    };
    let tenths = Tenths { requests: requests.into(), answered: 0 };
    let (outcome, _) = Runner::default().run_watched(&scenario, tenths);
    let met = |moment| outcome.coverage.of(moment);
    println!(
        "{:?}: {} requests, {} messages, {} events in {} of virtual time",
        outcome.verdict,
        outcome.requests,
        outcome.counters.sent,
        outcome.counters.events,
        outcome.virtual_time,
    );
    println!(
        "the log of {SLOTS} slots was begun anew {} times; {} checkpoints were durable; in {SLEEPS} sleeps replicas restored \
         their state {} times, and took over the checkpoint of another {} times",
        outcome.requests / u64::from(SLOTS),
        met(CoverageMark::CheckpointDurable.name()),
        met(CoverageMark::StateRestored.name()),
        met(CoverageMark::StateTransferred.name()),
    );
}

/// The number of pauses, their length, and the time between them.
const SLEEPS: u64 = 40;
const SLEEP: Span = Span::from_ms(250);
const BETWEEN: Span = Span::from_ms(300);

/// Each replica in turn is paused for longer than the log reaches back. The first pause is the
/// longest, so that memory reaches its maximum early.
fn sleepers() -> Vec<Step<Action>> {
    let sleeper = |number: u64| {
        let node = Selector::new(format!("r{}", (number + 1) % 5));
        let long = if number == 0 { SLEEP.times(2) } else { SLEEP };
        Step {
            gate: Gate::At(Time::ZERO.plus(Span::from_ms(50)).plus(BETWEEN.times(number))),
            on: None,
            action: Action::Fault(Fault::Crash { node }),
            lasts: StepDuration::For(long),
            why: "it sleeps through many checkpoints".to_owned(),
        }
    };
    (0..SLEEPS).map(sleeper).collect()
}
