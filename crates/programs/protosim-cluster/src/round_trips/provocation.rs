//! The faults after which an application sends requests that a calm run never shows.
//!
//! Reconnecting, restarting, shutting down and retrying a job are its least tested code. One short
//! run for each provocation lists their round trips, so that a second fault can aim at each.

use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::{
    Fault, Gate, JobFailure, Selector, Step, StepDuration, Trigger, WorldEventName,
};
use serde::{Deserialize, Serialize};

use crate::config::{Config, FaultKind};
use crate::machine::{JOB_STARTED, WORK_ARRIVED};

/// An outage of this length breaks connections, and is over before a new one can arrive.
const INSTANT: Span = Span::from_us(10);

/// This outlasts the time in which a job asks for its fault.
const BRIEFLY: Span = Span::from_ms(60);

/// A first fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Provocation {
    /// The servers that are no workers close their connections.
    Disconnection,
    /// A job raises an error.
    JobError,
    /// A worker is asked to stop just after it has got a job.
    Deploy,
    /// A worker is killed just after it has got a job.
    Kill,
}

impl Provocation {
    /// The cheapest first. A round trip belongs to the first one that shows it.
    pub const ALL: [Self; 4] = [Self::Disconnection, Self::JobError, Self::Deploy, Self::Kill];

    /// How long to watch for the round trips. Many queues take a job back after 30 s.
    pub(crate) const fn aftermath(self) -> Span {
        Span::from_secs(if matches!(self, Self::Kill) { 70 } else { 12 })
    }

    /// The steps that provoke once, no earlier than `at`. There are none if the test rules that out.
    #[must_use]
    pub fn steps(self, config: &Config, at: Time) -> Vec<Step> {
        let workers = config.load.workers();
        let step = |on: Option<Trigger>, fault, span| Step {
            gate: Gate::At(at),
            on,
            lasts: StepDuration::For(span),
            why: "a first fault".to_owned(),
            ..Step::at(at, fault)
        };
        let event = |kind, node| Trigger { node, ..Trigger::first(WorldEventName::Event, kind) };

        let mut steps = Vec::new();
        for server in NodeIndex::first(config.names.servers) {
            let node = config.names.name(server);
            let is_worker = workers.contains(server);
            let allows = |kind| config.allows_on(kind, server);
            let arrival = Some(event(WORK_ARRIVED, Some(node.clone())));
            steps.extend(match self {
                Self::Disconnection if !is_worker && allows(FaultKind::Outage) => {
                    Some(step(None, Fault::Outage { node, silent: false }, INSTANT))
                }
                Self::JobError if steps.is_empty() && allows(FaultKind::Job) => {
                    let node = Selector::new("subject");
                    let fault = Fault::FailJob { node, how: JobFailure::Error };
                    Some(step(Some(event(JOB_STARTED, None)), fault, BRIEFLY))
                }
                Self::Deploy if is_worker && allows(FaultKind::Terminate) => {
                    Some(step(arrival, Fault::terminate(node), BRIEFLY))
                }
                Self::Kill if is_worker && allows(FaultKind::Kill) => {
                    Some(step(arrival, Fault::Kill { node }, BRIEFLY))
                }
                Self::Disconnection | Self::JobError | Self::Deploy | Self::Kill => None,
            });
        }
        steps
    }
}
