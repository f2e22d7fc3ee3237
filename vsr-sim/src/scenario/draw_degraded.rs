//! Draws almost calm runs: one harmless condition lasts, or harmless faults follow each other.
//!
//! They are judged like calm ones: see `efficiency.rs`. In some, a replica has a wrong state
//! instead, and must halt.

use protosim_engine::engine::{Seed, Span, Stream, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration, Trigger, WorldEventName};

use super::cost::efficiency::RETURN_TIMEOUTS;
use super::{Action, Overrides, Profile, Scenario, draw};
use crate::cluster::removal::Removal;
use crate::cluster::wrong_state::WrongState;

/// The share of runs in which the condition is a replica with a wrong state, in parts per million.
const WRONG_STATE_PPM: u32 = 150_000;

/// The share of the other runs with one fault after the other, in parts per million.
const ROLLING_PPM: u32 = 300_000;

/// The share of the remaining runs in which a backup leaves and returns, in parts per million.
const ABSENCE_PPM: u32 = 400_000;

/// Draws a calm run of three to seven replicas, and adds a condition.
pub(super) fn scenario(seed: Seed, overrides: &Overrides) -> Scenario {
    let stream = &mut seed.stream("degraded");
    let replicas = overrides.replicas.unwrap_or_else(|| *stream.pick(&[3, 3, 4, 5, 5, 5, 7]));
    let overrides = Overrides { replicas: Some(replicas), profile: Profile::Calm, ..*overrides };
    let mut scenario = draw::ordinary(seed, &overrides);
    let quorums = scenario.cluster.configuration().quorums();
    if quorums.tolerated() == 0 {
        return scenario;
    }
    let requests = scenario.workload.map_or(1, |workload| u64::from(workload.requests));
    if stream.chance_ppm(WRONG_STATE_PPM) {
        // A replica that restarts may fetch the wrong checkpoint, so none does.
        let replica = u8::try_from(stream.below(replicas.into())).expect("a replica");
        let after = u32::try_from(stream.magnitude(1, requests)).expect("a request");
        scenario.cluster.wrong_state = Some(WrongState { replica, after });
        return scenario;
    }
    if stream.chance_ppm(ROLLING_PPM) {
        rolling(stream, &mut scenario, requests);
        return scenario;
    }
    if stream.chance_ppm(ABSENCE_PPM) {
        absences(stream, &mut scenario, requests);
        return scenario;
    }
    condition(stream, &mut scenario, requests);
    if quorums.tolerated() >= 2 && stream.chance_ppm(700_000) {
        let restart = restart(stream, scenario.cluster.timeouts.suspect_primary, requests);
        scenario.steps.push(restart.map(Action::Fault));
    }
    scenario
}

/// One backup is removed, down or slow, or it does not reach another replica.
fn condition(stream: &mut Stream, scenario: &mut Scenario, requests: u64) {
    let replicas = scenario.cluster.replicas;
    let mut backups: Vec<u8> = (1..replicas).collect();
    stream.shuffle(&mut backups);
    let [one, other] = [0, 1].map(|place| Selector::new(format!("r{}", backups[place])));
    let percent = u32::try_from(stream.magnitude(200, 100_000)).expect("a thousandfold");
    let (node, zone) = (one.clone(), None);
    let (fault, why) = match stream.below(6) {
        0 => {
            let after = stream.magnitude(1, requests);
            scenario.cluster.removal = Some(Removal {
                first: backups[0],
                count: 1,
                after,
                every: 0,
                asks_again_after: None,
            });
            return;
        }
        1 | 2 => (Fault::Crash { node }, "a backup is down"),
        3 => (Fault::SlowDisk { node, percent, zone }, "the disk of a backup is slow"),
        4 => (Fault::HangDisk { node, zone }, "the disk of a backup hangs"),
        _ => {
            let other = if stream.chance_ppm(500_000) { Selector::new("r0") } else { other };
            (Fault::Partition { sides: vec![vec![one], vec![other]] }, "a link is cut")
        }
    };
    let mut step = Step::at(Time::ZERO, fault);
    why.clone_into(&mut step.why);
    scenario.steps.push(step.map(Action::Fault));
}

/// One backup is down or cut off a few times, and may return with a new disk. It must catch up
/// without disturbing the others.
fn absences(stream: &mut Stream, scenario: &mut Scenario, requests: u64) {
    let backup = stream.within(1, u64::from(scenario.cluster.replicas) - 1);
    let node = || Selector::new(format!("r{backup}"));
    let prepared = |stream: &mut Stream| {
        let nth = u32::try_from(stream.magnitude(1, (requests / 2).max(1))).unwrap_or(u32::MAX);
        Trigger { nth, ..Trigger::first(WorldEventName::Event, "Prepared") }
    };
    let timeout = scenario.cluster.timeouts.suspect_primary;
    let mut steps = Vec::new();
    for _ in 0..stream.within(1, 3) {
        let is_down = stream.chance_ppm(600_000);
        let fault =
            if is_down { Fault::Crash { node: node() } } else { Fault::Isolate { node: node() } };
        let mut away = Step::on(prepared(stream), fault);
        away.gate = Gate::After(Span::ZERO);
        away.lasts = if stream.chance_ppm(500_000) {
            StepDuration::Until(prepared(stream))
        } else {
            StepDuration::For(timeout.percent(stream.magnitude(1, 600)))
        };
        "a backup is away".clone_into(&mut away.why);
        steps.push(away);
        if is_down && stream.chance_ppm(300_000) {
            let mut new = Step::after(Span::from_us(1), Fault::ReplaceDisk { node: node() });
            "it gets a new disk".clone_into(&mut new.why);
            steps.push(new);
        }
    }
    scenario.steps.extend(steps.into_iter().map(|step| step.map(Action::Fault)));
}

/// One primary after the other restarts, or one backup after the other loses its link to the
/// primary. Each fault must be as harmless as the first one, whatever is left of those before.
fn rolling(stream: &mut Stream, scenario: &mut Scenario, requests: u64) {
    let timeout = scenario.cluster.timeouts.suspect_primary;
    let (count, gap) = (stream.within(2, 4), timeout.times(RETURN_TIMEOUTS));
    let cuts_links = stream.chance_ppm(300_000);
    for turn in 0..count {
        let mut step = restart(stream, timeout, requests / count);
        if cuts_links {
            let backup = stream.within(1, u64::from(scenario.cluster.replicas) - 1);
            let sides = [0, backup].map(|it| vec![Selector::new(format!("r{it}"))]).into();
            step.action = Fault::Partition { sides };
            step.lasts = StepDuration::For(timeout.percent(stream.within(50, 400)));
            "a link is cut".clone_into(&mut step.why);
        }
        if turn > 0 {
            step.gate = Gate::After(gap);
            step.on = Some(Trigger::first(WorldEventName::Event, "Prepared"));
        }
        scenario.steps.push(step.map(Action::Fault));
    }
    scenario.duration = scenario.duration.max(gap.times(2 * count));
    if let Some(workload) = &mut scenario.workload {
        let pauses = gap.times(2 * count * u64::from(scenario.cluster.clients));
        workload.think_max =
            workload.think_max.max(Span::from_ns(pauses.as_ns() / requests.max(1)));
    }
}

/// The primary restarts, with a long notice or without one.
fn restart(stream: &mut Stream, timeout: Span, requests: u64) -> Step {
    let mut on = Trigger::first(WorldEventName::Event, "Prepared");
    on.nth = u32::try_from(stream.within(1, requests.max(1))).unwrap_or(u32::MAX);
    let node = Selector::new("primary");
    let down = Span::from_ns(stream.magnitude(10_000, timeout.times(4).as_ns()));
    let is_planned = stream.chance_ppm(500_000);
    let (fault, lasts, why) = if is_planned {
        (Fault::Drain { node, down }, timeout.times(4), "the primary is restarted")
    } else {
        (Fault::Crash { node }, timeout.times(4).plus(down), "the primary crashes")
    };
    let mut step = Step::on(on, fault);
    step.lasts = StepDuration::For(lasts);
    why.clone_into(&mut step.why);
    step
}
