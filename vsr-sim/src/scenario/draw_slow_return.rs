//! Draws runs in which a replica is down until the others have reused their logs, and then returns
//! behind a slow link.
//!
//! While it fetches a checkpoint, the others reuse their logs once more. So it depends on the log
//! that the source of the checkpoint has kept. Short logs and few operations keep these runs small.

use super::{Action, Cluster, Upgrade};
use crate::cluster::workload::{Mix, Workload};
use protosim_engine::engine::{LinkRates, RateChange, Span, Stream};
use protosim_engine::faults::{Fault, Selector, Step, StepDuration, Trigger, WorldEventName};

/// The share of runs with a slow return, in parts per million.
const SLOW_RETURN_PPM: u32 = 15_000;

/// Of the runs with a slow return, the share that keep the other faults of the seed, in parts per
/// million.
const FAULTY_PPM: u32 = 300_000;

/// Of the runs with a slow return, the share in which the source has little room for the log that
/// it keeps, in parts per million.
const TIGHT_PPM: u32 = 250_000;

/// The share of the others in which the state outgrows the limit for checkpoints, in parts per
/// million. The replica is cut off, so it misses the restart that raises the limit.
const OUTGROWN_PPM: u32 = 200_000;

/// Of the runs with a slow return, the share in which all replicas pause for so long that the
/// source gives up the log that it keeps, in parts per million.
const PAUSED_PPM: u32 = 150_000;
const PAUSE: Span = Span::from_ms(33_000);

/// Changes a drawn run of at least three replicas, if the seed has such a run. Returns the interval
/// of its checkpoints.
pub(super) fn apply(
    stream: &mut Stream,
    cluster: &mut Cluster,
    workload: &mut Workload,
    links: &LinkRates,
    (steps, duration): (&mut Vec<Step<Action>>, &mut Span),
) -> Option<u32> {
    if !stream.chance_ppm(SLOW_RETURN_PPM) {
        return None;
    }
    let word = |number| u32::try_from(number).expect("a number of four bytes");
    let interval = *stream.pick(&[2, 4, 8]);
    cluster.pipeline = *stream.pick(&[1, 2, 4]);
    cluster.fit_log(interval);
    cluster.removal = None;
    (cluster.upgrade, cluster.snapshot_size) = (None, Cluster::default().snapshot_size);
    workload.requests = word(stream.within(150, 300));
    workload.mix = Mix { get: 1, put: 4, append: 0, delete: 0, swap: 0 };
    (workload.keys, workload.hot_ppm, workload.large_ppm) = (4, 0, 800_000);
    workload.think_min = Span::ZERO;
    workload.think_max = Span::from_ns(stream.magnitude(100_000, 5_000_000));
    if !stream.chance_ppm(FAULTY_PPM) {
        steps.clear();
    }
    let node = Selector::new(format!("r{}", stream.below(3)));
    let prepared = |nth| {
        let on = Trigger::first(WorldEventName::Event, "Prepared");
        Trigger { nth: word(nth), ..on }
    };
    let mut away = Step::on(prepared(stream.within(1, 20)), Fault::Crash { node: node.clone() });
    let slots = u64::from(cluster.slots);
    away.lasts = StepDuration::Until(prepared(slots + stream.within(1, slots)));
    "a replica is down until the log was reused".clone_into(&mut away.why);
    // The transfer outlasts many operations, and the replica still hears its primary.
    let usual = links.latency.as_ns().max(1);
    let least = usual * 5;
    let most = cluster.timeouts.suspect_primary.as_ns().max(least);
    let latency_percent = Some(word(stream.magnitude(least, most) / usual * 100));
    let change = RateChange { latency_percent, ..RateChange::default() };
    let (from, to) = (Selector::new("replicas"), node.clone());
    let mut slow = Step::after(Span::ZERO, Fault::Rates { from, to, change });
    slow.on =
        Some(Trigger { node: Some(node.clone()), ..Trigger::first(WorldEventName::Booted, "") });
    "it returns behind a slow link".clone_into(&mut slow.why);
    if stream.chance_ppm(TIGHT_PPM) {
        cluster.snapshot_size = 1 << 18;
    } else if stream.chance_ppm(OUTGROWN_PPM) {
        let snapshot_size = Some(std::mem::replace(&mut cluster.snapshot_size, 1 << 14));
        cluster.upgrade = Some(Upgrade { snapshot_size, ..Upgrade::default() });
        away.action = Fault::Isolate { node };
    }
    steps.extend([away, slow].map(|step| step.map(Action::Fault)));
    if stream.chance_ppm(PAUSED_PPM) {
        let mut pause = Step::after(Span::ZERO, Fault::Pause { node: Selector::new("replicas") });
        pause.on = Some(prepared(stream.within(1, 4 * slots)));
        pause.lasts = StepDuration::For(PAUSE);
        "nothing happens for long".clone_into(&mut pause.why);
        steps.push(pause.map(Action::Fault));
        *duration = duration.plus(PAUSE);
    }
    Some(interval)
}
