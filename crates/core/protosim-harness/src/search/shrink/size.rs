//! The size of a run: what happens in it, rather than what its scenario could do.
//!
//! Reports show the size before and after shrinking, and a test with several failures reports the
//! smallest one.

use std::fmt;

use protosim_engine::engine::{NodeSet, Time};
use protosim_engine::format::counted;
use protosim_engine::run::{ClientEvent, Listener, Notice, Outcome};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::recorded;

/// The size of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Faults that happened: steps, packets that were lost, duplicated or delayed, and one more if
    /// disks fail or lag by chance.
    pub faults: u64,
    /// Requests of clients.
    pub requests: u64,
    /// Events of the engine.
    pub events: u64,
}

#[derive(Debug, Default)]
struct Counter {
    faults: u64,
    requests: u64,
    has_healed: bool,
    /// The clients that gave up a request after the faults had stopped.
    refused: NodeSet,
    /// The number of requests that the clients in `refused` have made since they gave up.
    retries: u64,
}

impl Listener for Counter {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others add nothing to the size")]
    fn notify(&mut self, _: Time, notice: Notice<'_>) {
        match notice {
            Notice::Event(node, event) => match event.client_event() {
                Some(ClientEvent::Invoked(())) if self.refused.contains(node) => self.retries += 1,
                Some(ClientEvent::Invoked(())) => self.requests += 1,
                Some(ClientEvent::Restarted) if self.has_healed => self.refused.insert(node),
                Some(ClientEvent::Restarted | ClientEvent::Returned(_)) | None => {}
            },
            Notice::PhaseBegins(_) => self.has_healed = true,
            Notice::FaultBegins(..) => self.faults += 1,
            _ => {}
        }
    }
}

impl Size {
    /// Runs `scenario` and measures it.
    pub(super) fn measure(system: &System, scenario: &Scenario) -> (Outcome, Self) {
        let mut runner = system.runner();
        runner.controls().recorded = Some(Vec::new());
        let (outcome, counter) = runner.run_watched(scenario, Counter::default);
        let packet_faults = runner.controls().recorded.take().unwrap_or_default();
        let by_chance = recorded::fails_by_chance(&scenario.disk);

        // Clients ask a cluster that is stuck again and again. That is the failure, not its cause.
        let is_stuck = outcome.finding().is_some_and(|finding| finding.kind.is_slowness());
        let requests = counter.requests + if is_stuck { 0 } else { counter.retries };
        let size = Self {
            faults: counter.faults + packet_faults.len() as u64 + u64::from(by_chance),
            // One operation may be a batch of many commands.
            requests: if is_stuck { requests } else { requests.max(outcome.requests) },
            events: outcome.counters.events,
        };
        (outcome, size)
    }

    /// Whether this size is smaller than `other` in any respect.
    pub(crate) const fn is_smaller_than(&self, other: &Self) -> bool {
        self.faults < other.faults || self.requests < other.requests || self.events < other.events
    }

    /// Such as `2 faults and 1 request`.
    pub(crate) fn inputs(&self) -> String {
        let faults = counted(self.faults, "fault");
        // The requests of some workloads are not counted, so a zero would mislead.
        if self.requests == 0 {
            return faults;
        }
        format!("{faults} and {}", counted(self.requests, "request"))
    }
}

impl fmt::Display for Size {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}, {}", counted(self.events, "event"), self.inputs())
    }
}
