//! One wrong clock does not move the time of the log.
//!
//! The rule: **a new timestamp is a median of the clocks that its primary has heard last**,
//! including its own. At least half of those have shown that time or an earlier one. More than half
//! have shown that time or a later one, unless an earlier entry was as far ahead.
//!
//! The checker cannot know which reading the primary has used. So it counts each clock of the
//! cluster that has ever been that far ahead or behind, and allows for the drift of the monotonic
//! clocks and for the delay of messages.
//!
//! A read without the log gets a time too, by which a service decides whether a lease or a key has
//! expired. That time has the same lower bound, and is not before the last executed operation. A
//! later one does no harm: the service then sends the read through the log.

use std::cmp::Reverse;

use vsr_core::header::Header;
use vsr_core::message::{Command, Message};
use vsr_core::number::ClusterId;
use vsr_core::quorum::ReplicaSet;

use super::checker::{Checker, Delivered, Judgement, StepEnded};
use super::ground_truth::GroundTruth;
use super::property::Property;
use crate::cluster::recorded::ReadTime;
use protosim_engine::engine::time::Time;

const CLUSTER_TIME: Property =
    Property::safety("cluster-time", "One wrong clock moved the time of the log.");

const READ_TIME: Property =
    Property::safety("read-time", "A read got a time from the past, and may return expired data.");

/// The latest time that a primary takes from clocks: the year 2262.
const LATEST: i128 = 1 << 63;

/// A primary must use each clock that it has heard at most this long before its last message.
const RECENT_NS: u64 = 1_000_000_000;

/// Each entry is a nanosecond later than its parent, whatever the clocks show.
const SLACK_NS: i128 = 1_000_000;

/// The clocks of a machine. An offset is a time minus the simulated time, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
struct Machine {
    /// The least and the greatest offset of the machine's wall clock.
    wall: Option<(i128, i128)>,
    /// The offset of the machine's monotonic clock, and the sum of all its changes.
    monotonic: i128,
    drift: i128,
    booted_at: Time,
    /// When this process last heard each replica, and the longest delay of a message to it.
    heard: [Option<Time>; 7],
    delay_ns: u64,
    /// When any message last reached the machine, even one that it may have ignored.
    last_message: Time,
}

#[derive(Debug, Default)]
pub(super) struct ClusterTime {
    machines: [Machine; 7],
    /// The greatest offset that an entry has had, without the allowance for drift. The time of the
    /// log never goes back, so later entries may have it too.
    offset_max: Option<i128>,
    /// The replicas that any log has removed. A primary may ignore their clocks.
    removed: ReplicaSet,
    /// The cluster whose clocks were heard. A bootstrap may replace it before the first entry.
    cluster: ClusterId,
}

impl ClusterTime {
    /// How much the monotonic clocks may have moved a reading.
    fn drift(&self) -> i128 {
        2 * self.machines.iter().fold(0, |most, it| it.drift.max(most)) + SLACK_NS
    }

    /// The least and the greatest median that a replica may compute from the clocks of `members`.
    fn medians(&self, step: &StepEnded<'_>, members: ReplicaSet) -> (i128, i128) {
        let own = &self.machines[step.replica.index()];
        let heard = members.iter().filter_map(|it| own.heard[it.index()]);
        let clocks =
            1 + heard.filter(|at| own.last_message.since(*at).as_ns() <= RECENT_NS).count();
        let (mut lows, mut highs): (Vec<_>, Vec<_>) =
            self.machines.iter().filter_map(|it| it.wall).unzip();
        lows.sort_unstable();
        highs.sort_unstable_by_key(|high| Reverse(*high));
        let least = lows[(clocks - 1) / 2].min(LATEST - i128::from(step.now.as_ns()));
        (least - i128::from(own.delay_ns), highs[clocks / 2])
    }

    fn judge_read(&self, facts: &GroundTruth, step: &StepEnded<'_>) -> Judgement {
        let ReadTime { time, applied } = step.read?;
        let removed = self.removed.either(facts.root.0.removed);
        let (least, _) = self.medians(step, facts.those(|it| !removed.contains(it)));
        let bounds = [
            ("its last operation", i128::from(applied)),
            ("the clocks", least - self.drift() + i128::from(step.now.as_ns())),
        ];
        let (what, bound) = bounds.into_iter().find(|(_, bound)| i128::from(time) < *bound)?;
        let (by, behind) = (step.replica, (bound - i128::from(time)) / 1_000);
        let evidence =
            format!("{by} answers a read with a time at least {behind} µs behind {what}");
        Some(facts.finding(&READ_TIME, what, &evidence))
    }

    fn judge_stamp(
        &mut self,
        facts: &GroundTruth,
        step: &StepEnded<'_>,
        header: &Header,
    ) -> Judgement {
        let offset = i128::from(header.timestamp) - i128::from(step.now.as_ns());
        let (least, most) = self.medians(step, members_around(facts, header));
        let most = self.offset_max.map_or(most, |earlier| earlier.max(most));
        self.offset_max = self.offset_max.max(Some(offset.min(most)));
        let allowed = least - self.drift()..=most + self.drift();
        if allowed.contains(&offset) {
            return None;
        }
        let ms = |ns: i128| (ns + i128::from(step.now.as_ns()) - i128::from(step.wall)) / 1_000_000;
        let evidence = format!(
            "the clocks allow {} ms to {} ms, counted from the wall clock of {by}\n\
             {by} prepares {} with a timestamp at {} ms",
            ms(*allowed.start()),
            ms(*allowed.end()),
            header.op,
            ms(offset),
            by = step.replica,
        );
        let place = if offset > most { "ahead" } else { "behind" };
        Some(facts.finding(&CLUSTER_TIME, place, &evidence))
    }
}

/// The replicas that are members before and after the entry.
fn members_around(facts: &GroundTruth, header: &Header) -> ReplicaSet {
    facts.those(|it| !header.removed.either(header.removed_before).contains(it))
}

impl Checker for ClusterTime {
    fn message_delivered(&mut self, facts: &GroundTruth, delivered: &Delivered<'_>) -> Judgement {
        let Delivered { to, message, sent } = *delivered;
        if self.cluster != facts.root.0.cluster {
            self.cluster = facts.root.0.cluster;
            for machine in &mut self.machines {
                machine.heard.fill(None);
            }
        }
        let machine = &mut self.machines[to.index()];
        machine.last_message = facts.now;
        machine.delay_ns = machine.delay_ns.max(facts.now.since(sent).as_ns());
        // A replica that has sent nothing may still read its disk, and ignore the message. So does
        // an initial member that has another root.
        let has_root =
            facts.replica(to).disk.root().is_some_and(|it| it.cluster == message.cluster);
        if facts.replica(to).has_sent && has_root && message.cluster == facts.root.0.cluster {
            machine.heard[message.from.index()] = Some(facts.now);
        }
        None
    }

    fn message_sent(&mut self, _: &GroundTruth, message: &Message) -> Judgement {
        if let Command::StartView(start) = &message.command {
            self.removed =
                start.headers.iter().fold(self.removed, |all, it| all.either(it.removed));
        }
        if let Command::Prepare(prepare) = &message.command {
            self.removed = self.removed.either(prepare.entry.header().removed);
        }
        None
    }

    fn step_ended(&mut self, facts: &GroundTruth, step: &StepEnded<'_>) -> Judgement {
        let (now, booted_at) =
            (i128::from(step.now.as_ns()), facts.replica(step.replica).booted_at);
        let (wall, monotonic) = (i128::from(step.wall) - now, i128::from(step.monotonic) - now);
        let own = &mut self.machines[step.replica.index()];
        if own.wall.is_none() || own.booted_at != booted_at {
            *own = Machine {
                monotonic,
                booted_at,
                wall: own.wall,
                drift: own.drift,
                ..Machine::default()
            };
        }
        own.drift += (monotonic - std::mem::replace(&mut own.monotonic, monotonic)).abs();
        own.wall =
            Some(own.wall.map_or((wall, wall), |(low, high)| (low.min(wall), high.max(wall))));
        self.judge_read(facts, step)
            .or_else(|| step.prepared.iter().find_map(|it| self.judge_stamp(facts, step, it)))
    }
}
