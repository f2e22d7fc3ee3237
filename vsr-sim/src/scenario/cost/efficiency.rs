//! Checks the cost of a healthy cluster: it keeps its view, and sends few messages while it is
//! idle.

use crate::checkers::CoverageMark;
use crate::cluster::monitor::Departure;
use crate::scenario::phases::Run;
use crate::scenario::{Action, Scenario};
use protosim_engine::engine::{NodeSet, Span, Time};
use protosim_engine::faults::{Fault, Gate, Selector, Step, StepDuration};
use protosim_engine::names::NodeNames;
use protosim_engine::run::{Ended, FindingKind};

/// The maximum number of packets that each replica of an idle core sends to each other replica
/// between two heartbeats. Most send one. Some answer replicas that are cut off in one direction.
const IDLE_PACKETS_MAX: u64 = 6;

/// A replica that leaves for at most half of this time is back and has caught up at its end. In
/// suspicion timeouts.
pub(in crate::scenario) const RETURN_TIMEOUTS: u64 = 16;

impl Run<'_> {
    /// A cluster without faults has no reason to leave its first view, and no client has to wait
    /// for a timeout. This holds too if the primary restarts after a long notice, and if one backup
    /// does not take part. After a crash of the primary, another replica leads soon.
    pub(in crate::scenario) fn refuse_needless_view_changes(&mut self) -> Result<(), Ended> {
        let Some(crashes) = crashes_if_healthy(self.driver.scenario) else { return Ok(()) };
        let coverage = self.monitor().checkers().coverage();
        let handovers = coverage.of(CoverageMark::ViewHandedOver);
        let retries = coverage.of(CoverageMark::RequestRetried);
        // A request is forwarded only once, so it is lost if the successor hands over at once too.
        let retry = self.driver.scenario.cluster.timeouts.retry_request;
        let is_smooth = is_handover_fast(self.driver.scenario)
            && !self.monitor().has_handovers_within(retry.percent(45));
        if retries > 0 && crashes == 0 && is_smooth {
            let message = format!(
                "Clients had to wait for timeouts without a reason.\n\n{retries} requests were sent \
                 again after a timeout\n{}",
                self.harmless_faults()
            );
            return self.broken(FindingKind::Cost, "timely-replies", message);
        }
        for departure in [Departure::Handover, Departure::Crash] {
            let most = leaderless_max(self.driver.scenario, departure);
            let took = self.monitor().leaderless(departure);
            if took > most {
                let message = format!(
                    "After a primary had left, no replica led for too long.\n\n\
                     {departure:?}: it took {took}, at most {most} are needed"
                );
                return self.broken(FindingKind::Cost, "fast-failover", message);
            }
        }
        // If the next primary has a slow disk, its view may begin just as the others give it up.
        let attempts = 1 + slow_disks(self.driver.scenario);
        let changes = self.monitor().view_changes().saturating_sub(handovers + crashes * attempts);
        if changes == 0 {
            return Ok(());
        }
        let message = format!(
            "The cluster left its view without a reason.\n\nneedless view changes: {changes}\n{}",
            self.harmless_faults()
        );
        self.broken(FindingKind::Cost, "stable-view", message)
    }

    /// Names the faults of a healthy cluster, and says why they are no excuse.
    fn harmless_faults(&self) -> String {
        let faults = self.driver.scenario.steps.iter().filter_map(|step| step.action.fault());
        let names: Vec<&str> = faults.map(Fault::name).collect();
        if names.is_empty() {
            return "no fault was injected, and all packets and writes arrived in time".to_owned();
        }
        format!(
            "faults: {}\nnone of them kept a primary that stayed from reaching a quorum in time",
            names.join(", ")
        )
    }

    /// How many packets have arrived from replicas that are not healed. One that hears no reply
    /// keeps asking at the pace of its timeouts, and each request may get one reply.
    pub(in crate::scenario) fn retries_of_unhealed(&self) -> u64 {
        let unhealed = NodeSet::first(self.driver.scenario.cluster.replicas).difference(self.core);
        self.monitor().delivered_from(unhealed)
    }

    /// An idle core sends heartbeats and little else. Since `since`, it has sent `sent` packets, and
    /// replicas that are not healed have sent `retries`.
    pub(in crate::scenario) fn refuse_idle_chatter(
        &mut self,
        since: Time,
        sent: u64,
        retries: u64,
    ) -> Result<(), Ended> {
        let cluster = &self.driver.scenario.cluster;
        let elapsed = self.driver.world.now().since(since).as_ns();
        let heartbeats = elapsed / cluster.timeouts.send_commit.as_ns() + 2;
        let pairs = u64::from(self.core.count()) * u64::from(cluster.replicas - 1).max(1);
        let most = heartbeats * pairs * IDLE_PACKETS_MAX + retries;
        if sent <= most {
            return Ok(());
        }
        let message = format!(
            "An idle cluster sends too many messages.\n\n{sent} packets since {since}, for \
             {heartbeats} heartbeats; at most {most} are needed"
        );
        self.broken(FindingKind::Cost, "idle-traffic", message)
    }
}

/// Whether a view change takes much less than the timeout of a request, and the queue has room for
/// one request of each client.
fn is_handover_fast(scenario: &Scenario) -> bool {
    let Scenario { network, disk, cluster, .. } = scenario;
    let packet = network.latency.plus(network.jitter);
    let write = disk.write_latency.plus(disk.jitter);
    // If the pipeline has no room for all clients, some wait for the commits of others.
    let waits = u64::from(u32::from(cluster.clients).div_ceil(cluster.pipeline)) - 1;
    // An operation that is due for a checkpoint waits until the last one is written.
    let checkpoints = u32::from(cluster.clients) / cluster.configuration().checkpoint_interval;
    // Two commits of three writes, and three versions of a superblock. A version takes two writes,
    // and may wait for one that names a checkpoint.
    let rounds = 2 * 3 + 3 * 4 + 4 * waits + 4 * u64::from(checkpoints);
    packet.plus(write).times(rounds) < cluster.timeouts.retry_request.percent(45)
        && cluster.never_refuses()
}

/// Whether no replica has a reason to fetch anything twice: nothing fails, and replies arrive
/// before a request is repeated.
pub(in crate::scenario) fn is_undisturbed(scenario: &Scenario) -> bool {
    let Scenario { network, disk, cluster, .. } = scenario;
    let round_trip = network.latency.plus(network.jitter).times(2);
    let reply = round_trip.plus(disk.read_latency).plus(disk.jitter);
    reply < cluster.timeouts.repair.percent(45) && crashes_if_healthy(scenario) == Some(0)
}

/// The longest time until another replica leads.
///
/// A handover takes a few round trips from the notice on, under any load. After a crash, the others
/// first have to suspect the primary, and try again if the next one does not take part.
fn leaderless_max(scenario: &Scenario, departure: Departure) -> Span {
    let Scenario { network, disk, cluster, .. } = scenario;
    let timeouts = &cluster.timeouts;
    let round = network.latency.plus(network.jitter).plus(disk.write_latency).plus(disk.jitter);
    let is_whole = cluster.removal.is_none() && !scenario.steps.iter().any(is_harmless);
    let attempts = if is_whole { Span::ZERO } else { timeouts.abandon_view_change };
    let timeout = match departure {
        // The pipeline is committed, and a heartbeat finds a backup with all of it.
        Departure::Handover => round.times(6).plus(timeouts.send_commit.percent(150)),
        Departure::Crash => timeouts.suspect_primary.plus(attempts).percent(150),
    };
    timeout.plus(round.times(12))
}

/// How often the primary crashes, if the cluster has no other reason to leave a view.
///
/// Each heartbeat and each reply arrives long before a timeout, and a quorum of replicas reach each
/// other at any time. There are no faults except restarts and harmless conditions.
pub fn crashes_if_healthy(scenario: &Scenario) -> Option<u64> {
    let Scenario { network, disk, cluster, clock, .. } = scenario;
    let timeouts = &cluster.timeouts;
    let packet = network.latency.plus(network.jitter);
    let write = disk.write_latency.plus(disk.jitter);
    // Timeouts have jitter: they last from half to one and a half times their base.
    let heartbeat = timeouts.send_commit.percent(150);
    let is_below = |span: Span, timeout: Span| span < timeout.percent(45);
    let is_planned = |step: &&Step<Action>| {
        let is_long = matches!(step.lasts, StepDuration::For(notice)
            if notice >= timeouts.suspect_primary.times(4));
        is_long && matches!(step.action, Action::Fault(Fault::Drain { .. }))
    };
    let crashes = scenario.steps.iter().filter(|step| is_crash_of_primary(step)).count();
    let restarts = crashes + scenario.steps.iter().filter(is_planned).count();
    let harmless = scenario.steps.iter().filter(|step| is_harmless(step)).count();
    let removed = cluster.removal.map_or(0, |removal| removal.count.into());
    let tolerated = cluster.configuration().quorums().tolerated();
    let is_tolerated = if are_absences(scenario) {
        removed < tolerated.into()
    } else {
        let down_at_once = if are_apart(scenario) { restarts.min(1) } else { restarts };
        restarts + harmless == scenario.steps.len()
            && harmless + removed + down_at_once <= tolerated.into()
    };
    let is_healthy = is_tolerated
        && cluster.wrong_state.is_none()
        && cluster.distrust.is_none()
        && cluster.foreign.is_none()
        && cluster.restored.is_none()
        // A replica without room for a checkpoint halts, and then restarts with more.
        && cluster.upgrade.is_none_or(|upgrade| upgrade.snapshot_size.is_none())
        && scenario.packet_faults.is_empty()
        && network.loss_ppm == 0
        && network.tail_ppm == 0
        && disk.tail_ppm == 0
        && disk.error_ppm == 0
        && clock.skew_ppm <= 50_000
        && is_below(heartbeat.plus(packet), timeouts.suspect_primary)
        && is_below(heartbeat.plus(packet.times(2)), timeouts.check_quorum)
        && is_below(write.times(4), timeouts.suspect_primary);
    is_healthy.then_some(crashes as u64)
}

fn slow_disks(scenario: &Scenario) -> u64 {
    let faults = scenario.steps.iter().filter_map(|step| step.action.fault());
    faults.filter(|fault| matches!(fault, Fault::SlowDisk { .. })).count() as u64
}

fn is_crash_of_primary(step: &Step<Action>) -> bool {
    matches!(&step.action, Action::Fault(Fault::Crash { node }) if node.word() == "primary")
}

/// Whether the steps take one backup after the other away from the primary, with a long pause
/// before each other backup. It may return with a new disk.
fn are_absences(scenario: &Scenario) -> bool {
    let mut last = None;
    scenario.steps.iter().all(|step| {
        let Some(node) = step.action.fault().and_then(absent_backup) else { return false };
        last.replace(node).is_none_or(|other| other == node || are_apart(scenario))
    }) && last.is_some()
}

/// Whether the replica of each harmful step is back and has caught up before the next one.
fn are_apart(scenario: &Scenario) -> bool {
    let pause = scenario.cluster.timeouts.suspect_primary.times(RETURN_TIMEOUTS);
    let is_short = |step: &Step<Action>| matches!(step.lasts, StepDuration::For(lasts) if lasts.times(2) <= pause);
    let waits = |step: &Step<Action>| matches!(step.gate, Gate::After(gap) if gap >= pause);
    let steps = || scenario.steps.iter().filter(|step| !is_harmless(step));
    steps().all(is_short) && steps().skip(1).all(waits)
}

/// The backup of the first view that the fault takes away from its primary.
fn absent_backup(fault: &Fault) -> Option<&Selector> {
    if let Fault::Partition { sides } = fault
        && let [primary, backup] = &sides[..]
        && let ([primary], [backup]) = (&primary[..], &backup[..])
    {
        return (primary.word() == "r0" && is_first_backup(backup)).then_some(backup);
    }
    let (Fault::Crash { node } | Fault::Isolate { node } | Fault::ReplaceDisk { node }) = fault
    else {
        return None;
    };
    is_first_backup(node).then_some(node)
}

fn is_replica(node: &Selector) -> bool {
    NodeNames::is_numbered(node) && node.word().starts_with('r')
}

/// Whether this is a backup of the first view, which r0 leads.
fn is_first_backup(node: &Selector) -> bool {
    is_replica(node) && node.word() != "r0"
}

/// Whether the step only disturbs one backup, or one link between replicas, from the start of the
/// run on.
fn is_harmless(step: &Step<Action>) -> bool {
    let is_from_the_start = step.gate == Gate::At(Time::ZERO) && step.on.is_none();
    let Some(fault) = step.action.fault() else { return false };
    let is_one = if let Fault::Crash { node }
    | Fault::SlowDisk { node, .. }
    | Fault::HangDisk { node, .. } = fault
    {
        is_first_backup(node)
    } else if let Fault::Partition { sides } = fault {
        let is_single = |side: &Vec<Selector>| matches!(&side[..], [node] if is_replica(node));
        sides.len() == 2 && sides.iter().all(is_single)
    } else {
        false
    };
    is_one && is_from_the_start && step.lasts == StepDuration::Permanent
}
