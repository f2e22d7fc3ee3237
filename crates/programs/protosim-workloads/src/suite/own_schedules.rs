//! Gives each test of a batch the delays of the run afresh, with a seed of its own.
//!
//! The delays begin when a test is ready, and end with its result. A test that runs alone goes through
//! the same steps, so that it gets the same draws as in a batch.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use protosim_cluster::circumstance::{Circumstance, ExtremeDraw};
use protosim_cluster::machine::{Machine, coarse_time};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::suite::{TestEffort, TestProfile};
use protosim_engine::engine::process::identity_of_text;
use protosim_engine::engine::{Seed, Span};
use protosim_kernel::Delays;

/// The message that makes a suite with a plugin do this.
#[derive(Clone, Debug)]
pub(super) struct OwnSchedules {
    schedule: Seed,
    /// The tests of a batch that get the delays. `None` if the run has only one test.
    batch: Option<BTreeSet<String>>,
    extreme_draw: Option<ExtremeDraw>,
    staggers_timers: bool,
    /// What the faults of time zero have set up.
    delays: Delays,
    /// The real time at which the latest test has started.
    started_at: Option<Duration>,
    /// The pauses of the machine before that test, in nanoseconds.
    paused_before: u64,
    /// The test that has started, until its result.
    current: Option<String>,
    efforts: BTreeMap<String, TestEffort>,
}

impl OwnSchedules {
    /// `None` if the tests of the scenario share their delays.
    pub(super) fn of(scenario: &Scenario) -> Option<Self> {
        let section = &scenario.cluster;
        let is_single_test = section.test.is_some() && !section.boot;
        if !is_single_test && section.batch.is_none() {
            return None;
        }
        let extreme_draw = section.circumstances.iter().find_map(|circumstance| {
            let Circumstance::ExtremeDraw(draw) = circumstance else { return None };
            Some(*draw)
        });
        Some(Self {
            schedule: Seed::new(scenario.seed.number() % TestProfile::SEEDS),
            batch: section.batch.clone(),
            extreme_draw,
            staggers_timers: section.circumstances.contains(&Circumstance::StaggeredTimers),
            delays: Delays::default(),
            started_at: None,
            paused_before: 0,
            current: None,
            efforts: BTreeMap::new(),
        })
    }

    /// Sets the delays aside, once the faults of time zero have begun.
    pub(super) fn suspend_delays(&mut self, machine: &mut Machine) {
        self.delays = machine.kernel.take_delays();
    }

    pub(super) fn start(&mut self, machine: &Machine, test: &str) {
        self.paused_before = machine.kernel.time_paused();
        self.started_at = Some(coarse_time());
        self.current = Some(test.to_owned());
    }

    /// Begins the delays of a test that is ready. Returns the answer for its plugin.
    pub(super) fn begin(&self, machine: &mut Machine, test: &str) -> String {
        let is_delayed = self.batch.as_ref().is_none_or(|batch| batch.contains(test));
        let delays = if is_delayed { self.delays.clone() } else { Delays::default() };
        let seed = self.schedule.derive("test", identity_of_text(test)).number();
        machine.kernel.begin_test(delays, seed);
        machine.kernel.take_switch_sites();

        let mut answer = format!("run {}", seed >> 32);
        if let Some(ExtremeDraw { after, high }) = self.extreme_draw {
            answer += &format!(" {} {after}", if high { "high" } else { "low" });
        }
        if self.staggers_timers {
            answer += " staggered";
        }
        answer + "\n"
    }

    /// Takes the result of a test. A test that fails may have several.
    pub(super) fn end(&mut self, machine: &mut Machine, test: &str) {
        // A single test ends its run, whose report shows the holds as they are.
        if self.batch.is_some() {
            machine.kernel.take_delays();
        }
        let effort = TestEffort {
            wall: self.wall_time(),
            switch_sites: machine.kernel.take_switch_sites(),
            pause: Span::from_ns(machine.kernel.time_paused().saturating_sub(self.paused_before)),
            ..TestEffort::default()
        };
        self.efforts.entry(test.to_owned()).or_insert(effort);
        self.current = None;
    }

    /// The real time since which a batch has been busy with one test.
    pub(super) fn busy_since(&self) -> Option<Duration> {
        self.started_at
    }

    pub(super) const fn is_batch(&self) -> bool {
        self.batch.is_some()
    }

    /// The efforts so far, including that of a test without a result.
    pub(super) fn efforts(&self) -> BTreeMap<String, TestEffort> {
        let mut efforts = self.efforts.clone();
        if let Some(test) = &self.current {
            efforts.entry(test.clone()).or_default().wall = self.wall_time();
        }
        efforts
    }

    fn wall_time(&self) -> Span {
        let elapsed = self.started_at.map_or(Duration::ZERO, |start| coarse_time() - start);
        Span::from_ns(elapsed.as_nanos().try_into().unwrap_or(u64::MAX))
    }
}
