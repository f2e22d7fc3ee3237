//! Draws runs in which new clients take the sessions of old ones, while the faults last.
//!
//! A session may be evicted only after many retry timeouts of a client. So these runs have a short
//! one, and slow clients.

use protosim_engine::engine::{Span, Stream};
use protosim_engine::faults::{Fault, Selector, Step, StepDuration, Trigger, WorldEventName};

use super::{Action, Cluster};
use crate::cluster::workload::Workload;

/// The share of runs with newcomers among those with a small table of sessions, in parts per
/// million.
const NEWCOMERS_PPM: u32 = 500_000;

/// Changes a drawn run, if the seed has such a run. Returns its additional steps.
pub(super) fn apply(
    stream: &mut Stream,
    cluster: &mut Cluster,
    workload: &mut Workload,
) -> Vec<Step<Action>> {
    let room = cluster.sessions.checked_sub(cluster.clients.into()).filter(|room| *room <= 3);
    let Some(room) = room.filter(|_| stream.chance_ppm(NEWCOMERS_PPM)) else { return Vec::new() };
    let timeouts = &mut cluster.timeouts;
    timeouts.retry_request = timeouts.retry_request.percent(stream.within(10, 30));
    workload.think_max = workload.think_max.max(timeouts.retry_request.times(stream.within(2, 30)));
    let node = Selector::new("client");
    let newcomer = |_| {
        // A new primary does not know yet which sessions are in use.
        let (kind, times) = if stream.chance_ppm(300_000) {
            ("LogChosen", 3)
        } else {
            ("Prepared", workload.requests)
        };
        let nth = u32::try_from(stream.within(1, times.into())).expect("at most `times`");
        let on = Trigger { nth, ..Trigger::first(WorldEventName::Event, kind) };
        let mut step = Step::on(on, Fault::Crash { node: node.clone() });
        step.lasts = StepDuration::For(Span::from_us(1));
        "a client returns with a new session".clone_into(&mut step.why);
        step.map(Action::Fault)
    };
    (0..room + 6).map(newcomer).collect()
}
