//! Draws errors of disks that pass and damage no byte. They often have one cause on all servers, so
//! replication does not hide them.
//!
//! The steps come from a random stream of their own, so that all other steps stay the same.

use crate::engine::{Seed, Span, Stream};
use crate::faults::{Fault, Selector, Step, StepDuration, Trigger, WorldEventName};

/// The share of runs with each kind of error.
const READ_ERRORS_PPM: u32 = 400_000;
const FULL_DISKS_PPM: u32 = 300_000;

/// The disks that an error affects.
const DISKS: [(u32, &str); 2] = [(3, "replicas"), (1, "replica")];

/// The steps to add to a run with this many requests.
pub(super) fn draw(seed: Seed, requests: u32, timeout: Span) -> Vec<Step> {
    let stream = &mut seed.stream("disk errors");
    let answer = |stream: &mut Stream| {
        let nth = stream.within(1, u64::from(requests / 2).max(1));
        let nth = u32::try_from(nth).expect("at most the number of requests");
        Trigger { nth, ..Trigger::first(WorldEventName::Event, "Returned") }
    };
    let disks = |stream: &mut Stream| Selector::new(*stream.pick_weighted(&DISKS));
    let lasting = |step, span, why: &str| Step {
        lasts: StepDuration::For(span),
        why: why.to_owned(),
        ..step
    };
    let mut steps = Vec::new();
    if stream.chance_ppm(READ_ERRORS_PPM) {
        // Most servers read their disks only when they start.
        let (on, down) = (answer(stream), timeout.percent(stream.magnitude(2, 100)));
        let power_loss = Fault::PowerLoss { nodes: Selector::new("replicas") };
        steps.push(lasting(Step::on(on.clone(), power_loss), down, "power loss"));
        let errors = Step::on(on, Fault::ReadError { node: disks(stream) });
        let span = down.plus(timeout.percent(stream.within(1, 800)));
        steps.push(lasting(errors, span, "reads fail while the servers start"));
    }
    if stream.chance_ppm(FULL_DISKS_PPM) {
        let full = Step::on(answer(stream), Fault::FullDisk { node: disks(stream) });
        steps.push(lasting(full, timeout.percent(stream.within(10, 800)), "disks are full"));
    }
    steps
}
