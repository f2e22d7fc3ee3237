//! Draws runs that begin with disks that were formatted one by one. Faults strike while the
//! replicas found their cluster, so that several of them may propose a root.
//!
//! Other runs begin with a single member, which was restored from a backup.

use protosim_engine::engine::{Span, Stream, Time};
use protosim_engine::faults::{Fault, Selector, Step, StepDuration, Trigger, WorldEventName};

use super::draw_small::Share;
use super::{Action, Scenario};
use crate::cluster::budget::Budget;

/// The share of bootstrap runs among those with faults.
const BOOTSTRAP: Share = Share { usual_ppm: 200_000, small_ppm: 330_000 };

/// The share of restored clusters among the other runs whose disks lose nothing.
const RESTORED: Share = Share { usual_ppm: 50_000, small_ppm: 330_000 };

/// The moments of a bootstrap.
const MOMENTS: [(WorldEventName, &str); 5] = [
    (WorldEventName::Sent, "DoViewChange"),
    (WorldEventName::Event, "LogChosen"),
    (WorldEventName::WriteStarted, "Superblock"),
    (WorldEventName::Sent, "StartView"),
    (WorldEventName::Delivered, "StartView"),
];

/// Changes a drawn run, if the seed has such a run.
pub(super) fn apply(mut scenario: Scenario) -> Scenario {
    let stream = &mut scenario.seed.stream("founding");
    if scenario.steps.is_empty() {
        return scenario;
    }
    if !stream.chance_ppm(BOOTSTRAP.ppm(scenario.seed)) {
        // The only member has the only copy of its entries.
        let keeps_data = matches!(scenario.budget, Budget::ByHand | Budget::Nothing);
        let may_be_restored = keeps_data && scenario.cluster.is_plain();
        if may_be_restored && stream.chance_ppm(RESTORED.ppm(scenario.seed)) {
            scenario.cluster.restored = Some(0);
        }
        return scenario;
    }
    scenario.cluster.bootstrap = true;
    let timeout = scenario.cluster.timeouts.abandon_view_change;
    for _ in 0..stream.within(1, 4) {
        scenario.steps.push(draw_step(stream, timeout).map(Action::Fault));
    }
    scenario
}

fn draw_step(stream: &mut Stream, timeout: Span) -> Step {
    let is_late = stream.chance_ppm(250_000);
    let node = if is_late { Selector::new("replica") } else { Selector::subject() };
    let fault = match stream.below(3) {
        0 => Fault::Crash { node },
        1 => Fault::Isolate { node },
        // It still hears clients and peers, so it has reasons to prepare an operation.
        _ => Fault::Cut { from: node, to: Selector::new("replicas") },
    };
    let mut step = if is_late {
        Step::at(Time::ZERO, fault)
    } else {
        let (moment, kind) = *stream.pick(&MOMENTS);
        let nth = *stream.pick(&[1, 1, 2, 3, 5]);
        Step::on(Trigger { nth, ..Trigger::first(moment, kind) }, fault)
    };
    step.lasts = StepDuration::For(timeout.percent(stream.magnitude(10, 600)));
    "a replica misses a part of the bootstrap".clone_into(&mut step.why);
    step
}
