//! Draws the runs of [small seeds](Seed::SMALL).
//!
//! Most rare bugs of the replica have needed two or three unusual settings at once, and a fault at
//! a rare message. Hardly any has needed many clients or a long log. So a small run has little
//! load and often several such settings, and its faults wait for messages and events of any kind.

use protosim_engine::engine::{Seed, Span, Stream};
use protosim_engine::faults::{TriggerTemplate, WorldEventName};
use protosim_engine::names::Party;

use super::draw::cue;
use super::{Cluster, Scenario};
use crate::cluster::budget::Budget;
use crate::cluster::distrust::Distrust;
use crate::cluster::event::{EMITTERS, EVENT_KINDS};
use crate::cluster::packet::{PACKET_KINDS, ends_of};
use crate::cluster::workload::Workload;

/// The smallest and the largest number of fault patterns.
pub(super) const PATTERNS: (u64, u64) = (4, 40);

/// The share of small runs in which replicas distrust their disks although no disk is an old copy,
/// in parts per million.
const DISTRUST_PPM: u32 = 300_000;

/// The share of the runs with such distrust in which all replicas have it, in parts per million.
const ALL_DISTRUST_PPM: u32 = 300_000;

/// The kinds of messages and events that occur for about every request.
const FREQUENT_KINDS: [&str; 7] =
    ["Prepare", "PrepareOk", "Commit", "CommitOk", "Prepared", "Durable", "Committed"];

/// Roughly how often any other kind occurs in a small run, if it occurs at all.
const RARE_OCCURRENCES: u32 = 3;

/// The share of runs with some rare setting, which is larger among small runs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Share {
    /// The share of the runs of other seeds, in parts per million.
    pub(super) usual_ppm: u32,
    /// The share of small runs, in parts per million.
    pub(super) small_ppm: u32,
}

impl Share {
    /// The chance that the run of `seed` has the setting, in parts per million.
    pub(super) const fn ppm(self, seed: Seed) -> u32 {
        if seed.is_small() { self.small_ppm } else { self.usual_ppm }
    }
}

/// Makes a drawn cluster and its workload small. Returns the longest time before the faults stop.
pub(super) fn shrink(stream: &mut Stream, cluster: &mut Cluster, workload: &mut Workload) -> Span {
    let clients = u8::try_from(stream.magnitude(1, 4)).expect("a few");
    // Keeps the room for further sessions.
    cluster.sessions = cluster.sessions + u32::from(clients) - u32::from(cluster.clients);
    cluster.clients = clients;
    cluster.replicas = *stream.pick_weighted(&[(70, 3), (8, 4), (22, 5)]);
    cluster.pipeline = *stream.pick(&[1, 2, 2, 4]);

    // A step may wait for up to six timeouts after another one, and must fit into the run.
    let duration = cluster.timeouts.suspect_primary.times(stream.within(6, 16));
    let requests = stream.magnitude(4, 48);
    // With the longest pauses, the requests last for the whole run.
    let even_pause = Span::from_ns(duration.as_ns() * u64::from(clients) / requests);
    workload.requests = u32::try_from(requests).expect("a few dozen");
    workload.think_max = even_pause.percent(stream.magnitude(10, 200));
    workload.load = None;
    duration
}

/// Makes the log so short that a few requests reuse it.
pub(super) fn draw_log(stream: &mut Stream, cluster: &mut Cluster) {
    cluster.fit_log(*stream.pick(&[1, 2, 2, 4, 8]));
}

/// The kinds of messages that replicas send to each other.
fn replica_messages() -> impl Iterator<Item = &'static str> {
    let kinds = (0..).zip(PACKET_KINDS);
    kinds.filter(|(kind, _)| ends_of(*kind) == (true, true)).map(|(_, name)| *name)
}

/// The triggers of faults: each message between replicas, and each event of a replica.
pub(super) fn cues(requests: u32) -> Vec<TriggerTemplate<'static>> {
    let cue_of = |moment, kind| {
        let times = if FREQUENT_KINDS.contains(&kind) { requests } else { RARE_OCCURRENCES };
        cue(1, moment, kind, times)
    };
    let mut cues = Vec::new();
    for kind in replica_messages() {
        cues.push(cue_of(WorldEventName::Sent, kind));
        cues.push(cue_of(WorldEventName::Delivered, kind));
    }
    for (kind, emitter) in EVENT_KINDS.iter().zip(EMITTERS) {
        if *emitter == Party::Server {
            cues.push(cue_of(WorldEventName::Event, kind));
        }
    }
    cues
}

/// The messages that faults hold back, with their weights.
pub(super) fn holds() -> Vec<(u32, &'static str)> {
    replica_messages().map(|kind| (1, kind)).collect()
}

/// Lets replicas distrust their disks in some small runs. Other runs have distrust only together
/// with an old copy of a disk or with a removal, but an operator may use it at any restart.
pub(super) fn add_distrust(mut scenario: Scenario) -> Scenario {
    let stream = &mut scenario.seed.stream("distrust");
    let cluster = &mut scenario.cluster;
    let has_other_mistake = cluster.restored.is_some()
        || cluster.foreign.is_some()
        || cluster.fork.is_some()
        || cluster.wrong_disk.is_some();
    let is_possible = scenario.seed.is_small()
        && !scenario.steps.is_empty()
        && cluster.replicas >= 3
        && cluster.distrust.is_none()
        && !has_other_mistake;
    if !is_possible || !stream.chance_ppm(DISTRUST_PPM) {
        return scenario;
    }

    let replica = u8::try_from(stream.below(cluster.replicas.into())).expect("a replica");
    let is_all = stream.chance_ppm(ALL_DISTRUST_PPM);
    cluster.distrust = Some(if is_all { Distrust::All } else { Distrust::Replica(replica) });
    // Only this budget tells the judge of progress that no disk loses data.
    if scenario.budget.is_by_hand() {
        scenario.budget = Budget::Nothing;
    }
    scenario
}
