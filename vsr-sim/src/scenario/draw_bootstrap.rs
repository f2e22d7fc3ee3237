//! Draws runs that begin with disks that were formatted one by one. Faults strike while the
//! replicas found their cluster, so that several of them may propose a root.

use protosim_engine::engine::{Span, Stream, Time};
use protosim_engine::faults::{Fault, Selector, Step, StepDuration, Trigger, WorldEventName};

use super::{Action, Scenario};

/// The share of these runs among those whose disks lose nothing, in parts per million.
const BOOTSTRAP_PPM: u32 = 200_000;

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
    if !scenario.budget.is_by_hand()
        || scenario.steps.is_empty()
        || !stream.chance_ppm(BOOTSTRAP_PPM)
    {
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
    let fault =
        if stream.chance_ppm(500_000) { Fault::Crash { node } } else { Fault::Isolate { node } };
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
