//! Draws runs around the scenarios of the repository: one or two of them, without their
//! expectations, under the load and a few faults of a drawn run.

use std::sync::OnceLock;

use protosim_engine::engine::{Seed, Span, Stream, Time};
use protosim_engine::faults::{Fault, Gate};
use protosim_engine::scenario::ExpectedVerdict;
use protosim_engine::scenario::around::{few, situation};

use super::{Cluster, Expect, Overrides, Profile, Scenario, draw, draw_disks};
use crate::cluster::budget::Budget;
use crate::cluster::distrust::Distrust;
use crate::cluster::workload::Workload;

/// The texts of all scenarios of the repository.
const TEXTS: &[&str] = &include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));

/// All scenarios that a correct cluster passes.
fn scenarios() -> &'static [Scenario] {
    // The initializer of a `LazyLock` would be compiled even where it is unused, and would pull the
    // whole simulator into the executable of the unit tests.
    static SCENARIOS: OnceLock<Vec<Scenario>> = OnceLock::new();
    SCENARIOS.get_or_init(|| {
        let parse = |text: &&str| super::parse(text).expect("the tests run every scenario");
        // With further faults, a wrong state may spread by state transfer.
        let passes = |scenario: &Scenario| {
            scenario.expect.verdict == ExpectedVerdict::Pass
                && scenario.cluster.wrong_state.is_none()
        };
        TEXTS.iter().map(parse).filter(passes).collect()
    })
}

/// The share of runs with the faults of a second scenario, in parts per million.
const SECOND_PPM: u32 = 400_000;

/// The share of runs with the links, disks and timeouts of the scenario, in parts per million.
const ENVIRONMENT_PPM: u32 = 500_000;

/// The share of runs with short logs, if the log of the scenario is long, in parts per million.
const SHORT_LOG_PPM: u32 = 500_000;

/// The share of runs with the requests of the scenario instead of drawn ones, in parts per million.
/// They are short, and find twice as many planted bugs per core-second as the others.
const REQUESTS_PPM: u32 = 800_000;

/// The largest number of requests that a workload of a scenario keeps.
const REQUESTS_MAX: u32 = 200;

/// How many times fewer requests a scenario has than a drawn run.
const SOONER: u32 = 10;

/// Draws a run around a scenario that has as many replicas as `overrides` demands, and no more
/// clients. If there is none, the run is an ordinary one.
pub(super) fn scenario(seed: Seed, overrides: &Overrides) -> Scenario {
    let stream = &mut seed.stream("around");
    let fits = |kept: &&Scenario| {
        overrides.replicas.is_none_or(|count| kept.cluster.replicas == count)
            && overrides.clients.is_none_or(|count| kept.cluster.clients <= count)
    };
    let all: Vec<&Scenario> = scenarios().iter().filter(fits).collect();
    let profile = *stream.pick(&[Profile::Swarm, Profile::Swarm, Profile::HarshDisk]);
    if all.is_empty() {
        return draw::ordinary(seed, &Overrides { profile, ..*overrides });
    }
    let kept = *stream.pick(&all);
    let is_equal = |other: &&Scenario| other.cluster.replicas == kept.cluster.replicas;
    let others: Vec<&Scenario> = all.into_iter().filter(is_equal).collect();
    let other = stream.chance_ppm(SECOND_PPM).then(|| *stream.pick(&others));
    let some = u8::try_from(stream.within(1, 8)).expect("a small number");
    let named = kept.cluster.clients.max(other.map_or(1, |other| other.cluster.clients));
    let clients = overrides.clients.or_else(|| Some(some.max(named)));
    let replicas = Some(kept.cluster.replicas);
    let drawn = draw::ordinary(seed, &Overrides { replicas, clients, profile, ..*overrides });
    join(stream, drawn, kept, other)
}

/// Puts the steps of `kept` and `other` before some of `drawn`.
fn join(
    stream: &mut Stream,
    mut drawn: Scenario,
    kept: &Scenario,
    other: Option<&Scenario>,
) -> Scenario {
    let mut cluster = draw_cluster(stream, &mut drawn, kept);
    let (mut duration, timeout) = (kept.duration, cluster.timeouts.suspect_primary);
    let has_requests = stream.chance_ppm(REQUESTS_PPM);
    let mut steps = situation(stream, &kept.steps, has_requests, timeout);
    if let Some(other) = other {
        steps.extend(situation(stream, &other.steps, false, timeout));
        duration = duration.max(other.duration);
    }
    let usual = drawn.workload.unwrap_or_default();
    let workload = if has_requests {
        steps.extend(few(stream, drawn.steps, SOONER));
        // A run that waits for a step in vain should be short.
        let end = Time::ZERO.plus(duration);
        steps.retain(|step| !matches!(step.gate, Gate::At(time) if time > end));
        for step in &mut steps {
            if let Gate::After(gap) = &mut step.gate {
                *gap = duration.min(*gap);
            }
        }
        let kept = kept.workload.unwrap_or(Workload { requests: 0, load: None, ..usual });
        Workload { requests: kept.requests.min(REQUESTS_MAX), ..kept }
    } else {
        // Clients continue for about half a timeout for each step.
        let pauses = timeout.times(steps.len() as u64 * u64::from(cluster.clients)).as_ns();
        let pause = Span::from_ns(pauses / u64::from(usual.requests.max(1)));
        steps.extend(few(stream, drawn.steps, 1));
        duration = duration.max(drawn.duration);
        Workload { think_max: usual.think_max.max(pause), ..usual }
    };
    // A restored cluster begins with one member, whose disk has the only copy of everything.
    // Neither such a cluster nor one with a foreign replica may distrust its disks.
    let is_restored = cluster.restored.is_some();
    let is_rollback = |fault: Option<&Fault>| matches!(fault, Some(Fault::RestoreDisk { .. }));
    if is_restored || cluster.foreign.is_some() {
        steps.retain(|step| !is_rollback(step.action.fault()));
    } else if steps.iter().any(|step| is_rollback(step.action.fault())) {
        cluster.distrust = Some(Distrust::All);
    }
    // Without one of its members, a cluster may not survive corruption on another. And a new disk
    // cannot tell its own cluster from a foreign one.
    let must_keep_disks = is_restored || cluster.removal.is_some() || cluster.foreign.is_some();
    let budget = match (must_keep_disks, drawn.budget) {
        (true, _) => Budget::Nothing,
        (false, Budget::ByHand) => draw_disks::draw_budget(stream),
        (false, budget) => budget,
    };
    let (workload, packet_faults) = (Some(workload), kept.packet_faults.clone());
    let expect = Expect { may_skip_requests: true, ..Expect::default() };
    Scenario { cluster, workload, budget, duration, steps, packet_faults, expect, ..drawn }
}

/// The cluster of `kept` with the clients of `drawn`. Timeouts, links and disks fit together, so
/// either all of them are those of `kept`, or none.
fn draw_cluster(stream: &mut Stream, drawn: &mut Scenario, kept: &Scenario) -> Cluster {
    let mut cluster = Cluster {
        clients: drawn.cluster.clients,
        sessions: kept.cluster.sessions.max(u32::from(drawn.cluster.clients) + 1),
        // Further faults may leave a replica without a disk.
        fork: None,
        wrong_disk: None,
        ..kept.cluster
    };
    if stream.chance_ppm(ENVIRONMENT_PPM) {
        (drawn.network, drawn.disk, drawn.clock) = (kept.network, kept.disk, kept.clock);
    } else {
        cluster.timeouts = drawn.cluster.timeouts;
    }
    if cluster.slots == Cluster::default().slots && stream.chance_ppm(SHORT_LOG_PPM) {
        let Cluster { pipeline, slots, checkpoint_interval, .. } = drawn.cluster;
        cluster = Cluster { pipeline, slots, checkpoint_interval, ..cluster };
    }
    cluster
}

#[cfg(test)]
mod tests {
    #[test]
    fn program_contains_the_scenarios() {
        assert!(super::TEXTS.len() > 100);
    }
}
