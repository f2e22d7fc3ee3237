//! Finds a server that polls or spins instead of blocking.
//!
//! Computing takes no simulated time, so real work keeps a machine busy only for moments. A machine
//! that stays busy for seconds is waiting for something, and would use a whole core meanwhile.

use std::collections::BTreeSet;

use protosim_cluster::Simulation;
use protosim_cluster::config::{Config, HealthProperty};
use protosim_cluster::observer::{Alert, Observer, RunEvent};
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::format;
use protosim_engine::run::{Description, Finding, FindingKind, Part};

use super::call_sites::{self, CallSite};
use super::servers;

const PROPERTY: HealthProperty = HealthProperty::NoBusyLoop;

const SAMPLE_INTERVAL: Span = Span::from_ms(100);
/// A machine is busy if its threads run for this share of an interval.
const BUSY_PERCENT: u64 = 70;

/// A machine may be busy for this long.
const BUSY_MAX: Span = Span::from_secs(5);
/// The kernel cannot slow down a loop that also does something, such as logging an error. Five
/// seconds of that would take a real minute, so this many syscalls suffice too.
const SYSCALLS_MAX: u64 = 2_000_000;

/// The counters of a machine at one moment.
#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Time,
    busy_time: u64,
    syscalls: u64,
}

/// The samples between which a machine has been busy throughout.
#[derive(Clone, Copy, Debug)]
struct Stretch {
    first: Sample,
    last: Sample,
}

impl Stretch {
    const fn new(sample: Sample) -> Self {
        Self { first: sample, last: sample }
    }

    /// Takes the next sample. If that completes a busy loop, returns its length and its syscalls.
    fn extend(&mut self, sample: Sample, is_excused: bool) -> Option<(Span, u64)> {
        let interval = sample.at.since(self.last.at);
        if interval < SAMPLE_INTERVAL {
            return None;
        }
        let busy = Span::from_ns(sample.busy_time.saturating_sub(self.last.busy_time));
        if busy < interval.percent(BUSY_PERCENT) || is_excused {
            *self = Self::new(sample);
            return None;
        }

        self.last = sample;
        let elapsed = sample.at.since(self.first.at);
        let syscalls = sample.syscalls - self.first.syscalls;
        if elapsed < BUSY_MAX && syscalls < SYSCALLS_MAX {
            return None;
        }
        *self = Self::new(sample);
        Some((elapsed, syscalls))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct BusyLoops {
    judged: NodeSet,
    /// One for each machine, from its first step on.
    stretches: Vec<Option<Stretch>>,
    culprit: Option<NodeIndex>,
}

impl BusyLoops {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            judged: servers::held_to(config, PROPERTY),
            stretches: vec![None; config.machines.len()],
            culprit: None,
        }
    }
}

impl Observer for BusyLoops {
    fn properties(&self) -> &[HealthProperty] {
        if self.judged.is_empty() { &[] } else { &[PROPERTY] }
    }

    fn observe(&mut self, now: Time, event: &RunEvent<'_>) -> Option<Alert> {
        let RunEvent::Step(index, node) = *event else { return None };
        let kernel = node.kernel();
        let sample = Sample { at: now, busy_time: kernel.busy_time(), syscalls: kernel.turns() };
        let stretch = self.stretches[index.index()].get_or_insert_with(|| Stretch::new(sample));
        let (elapsed, syscalls) = stretch.extend(sample, node.supervisor().is_catching_up())?;

        let machine = &node.supervisor().config;
        let is_throttled = syscalls < SYSCALLS_MAX;
        // A recovery may really need that many syscalls, and one that never ends is a hang.
        if !self.judged.contains(index) || !node.supervisor().is_ready() {
            let what = format!("the full rate of a busy loop on {}", machine.group);
            return is_throttled.then_some(Alert::Throttled(what));
        }
        self.culprit = Some(index);
        let rate = Span::from_secs(syscalls).as_ns() / elapsed.as_ns();
        let headline = format!(
            "{} is in a busy loop: it has kept a core busy for {}.",
            machine.name,
            format::seconds(elapsed)
        );
        let evidence = format!(
            "It makes {} syscalls or spins per second{}.",
            format::count(rate),
            if is_throttled { ", even though the simulator slows it down" } else { "" },
        );
        Some(Alert::Violation(Box::new(Finding {
            kind: FindingKind::Cost,
            property: PROPERTY.name(),
            test: None,
            place: machine.group.clone(),
            message: Description::new(headline).with(Part::prose(evidence)),
            at: now,
        })))
    }

    fn explain(&self, simulation: &mut Simulation, finding: &mut Finding) {
        let Some(node) = self.culprit else { return };
        let calls = call_sites::sample(simulation, node, None);
        let Some(site) = CallSite::most_frequent(&calls) else { return };
        let mut others: BTreeSet<_> = calls.iter().map(|call| call.name).collect();
        others.remove(site.syscall);
        let mut opening = "It repeats".to_owned();
        if !others.is_empty() {
            opening += &format!(" `{}` and", Vec::from_iter(others).join("`, `"));
        }
        finding.message.push(site.part(&opening));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a loop is reported, given the load of each second in percent.
    fn reports(loads: &[u64], syscalls_per_second: u64, is_excused: bool) -> Vec<u64> {
        let mut sample = Sample { at: Time::ZERO, busy_time: 0, syscalls: 0 };
        let mut stretch = Stretch::new(sample);
        let mut seconds = Vec::new();
        for (second, load) in (1..).zip(loads) {
            sample.at = sample.at.plus(Span::from_secs(1));
            sample.busy_time += Span::from_secs(1).percent(*load).as_ns();
            sample.syscalls += syscalls_per_second;
            if stretch.extend(sample, is_excused).is_some() {
                seconds.push(second);
            }
        }
        seconds
    }

    #[test]
    fn loop_is_reported_once_for_every_five_busy_seconds() {
        assert_eq!(reports(&[70; 11], 100, false), [5, 10]);
    }

    #[test]
    fn calmer_interval_restarts_the_count() {
        assert_eq!(reports(&[99, 99, 99, 99, 69, 99, 99, 99, 99, 99], 100, false), [10]);
    }

    #[test]
    fn flood_of_syscalls_is_reported_sooner() {
        assert_eq!(reports(&[99; 3], 1_000_000, false), [2]);
    }

    #[test]
    fn catching_up_with_skipped_time_is_no_loop() {
        assert!(reports(&[99; 11], 100, true).is_empty());
    }
}
