//! Finds a server that polls or spins instead of blocking.
//!
//! Computing takes no simulated time, so real work keeps a machine busy only for moments. A machine
//! that stays busy for seconds is waiting for something, and would use a whole core meanwhile.

use std::collections::BTreeSet;

use protosim_cluster::Simulation;
use protosim_cluster::auditor::{Alert, Auditor};
use protosim_cluster::config::{Config, HealthProperty};
use protosim_cluster::machine::Node;
use protosim_engine::engine::{NodeIndex, NodeSet, Span, Time};
use protosim_engine::format;
use protosim_engine::run::{Finding, FindingKind};

use crate::call_sites::{self, CallSite};
use crate::servers;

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

impl Auditor for BusyLoops {
    fn properties(&self) -> &[HealthProperty] {
        if self.judged.is_empty() { &[] } else { &[PROPERTY] }
    }

    fn after_step(&mut self, now: Time, index: NodeIndex, node: &Node) -> Option<Alert> {
        let kernel = node.kernel();
        let sample = Sample { at: now, busy_time: kernel.busy_time(), syscalls: kernel.turns() };
        let empty = Stretch { first: sample, last: sample };
        let stretch = self.stretches[index.index()].get_or_insert(empty);
        let interval = now.since(stretch.last.at);
        if interval < SAMPLE_INTERVAL {
            return None;
        }
        let busy = Span::from_ns(sample.busy_time.saturating_sub(stretch.last.busy_time));
        if busy < interval.percent(BUSY_PERCENT) || node.supervisor().is_catching_up() {
            *stretch = empty;
            return None;
        }

        stretch.last = sample;
        let elapsed = now.since(stretch.first.at);
        let syscalls = sample.syscalls - stretch.first.syscalls;
        if elapsed < BUSY_MAX && syscalls < SYSCALLS_MAX {
            return None;
        }
        *stretch = empty;

        let machine = &node.supervisor().config;
        let is_throttled = syscalls < SYSCALLS_MAX;
        // A recovery may really need that many syscalls, and one that never ends is a hang.
        if !self.judged.contains(index) || !node.supervisor().is_ready() {
            let what = format!("the full rate of a busy loop on {}", machine.group);
            return is_throttled.then_some(Alert::Throttled(what));
        }
        self.culprit = Some(index);
        let rate = Span::from_secs(syscalls).as_ns() / elapsed.as_ns();
        let message = format!(
            "{} is in a busy loop: it has kept a core busy for {}.\n\n\
             It makes {} syscalls or spins per second{}.",
            machine.name,
            format::seconds(elapsed),
            format::count(rate),
            if is_throttled { ", even though the simulator slows it down" } else { "" },
        );
        Some(Alert::Violation(Box::new(Finding {
            kind: FindingKind::Cost,
            property: PROPERTY.name(),
            place: machine.group.clone(),
            message,
            at: now,
        })))
    }

    fn explain(&self, simulation: &mut Simulation, finding: &mut Finding) {
        let Some(node) = self.culprit else { return };
        let calls = call_sites::sample(simulation, node, None);
        let Some(site) = CallSite::most_frequent(&calls) else { return };
        let mut others: BTreeSet<_> = calls.iter().map(|call| call.name).collect();
        others.remove(site.syscall);
        finding.message += " It repeats ";
        if !others.is_empty() {
            finding.message += &format!("`{}` and ", Vec::from_iter(others).join("`, `"));
        }
        finding.message += &site.text();
    }
}
