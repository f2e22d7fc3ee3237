//! One wrong clock does not move the time of the log.
//!
//! A timestamp is never ahead of all clocks but one. It is never behind all clocks, and not behind
//! all but one if its primary has just heard from two other members. The bounds are the extremes
//! that each wall clock has shown in the run. They allow for the real drift of the monotonic clocks
//! and the real delay of messages.
//!
//! A primary that has heard from no other member has only its own clock. That is so if it is alone,
//! if its cluster has just grown from one member, and at the first start of a cluster whose disks
//! were formatted with their root. Later entries may continue from such a timestamp.
//!
//! A read without the log gets a time too, by which a service decides whether a lease or a key has
//! expired. That time has the same lower bound, and is not before the last executed operation. A
//! later one does no harm: the service then sends the read through the log.

use vsr_core::header::Header;
use vsr_core::message::{Command, Message};
use vsr_core::number::ReplicaIndex;
use vsr_core::quorum::ReplicaSet;

use super::checker::{Checker, Delivered, EntryWrite, Judgement, StepEnded};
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

/// A message of the last second shows a clock that the primary must use.
const RECENT_NS: u64 = 1_000_000_000;

/// Each entry is a nanosecond later than its parent, whatever the clocks show.
const SLACK_NS: i128 = 1_000_000;

/// The clocks of a machine. An offset is a time minus the simulated time, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
struct Machine {
    /// The least and the greatest offset of its wall clock.
    wall: Option<(i128, i128)>,
    /// The offset of its monotonic clock, and the sum of all its changes.
    monotonic: i128,
    drift: i128,
    booted_at: Time,
    /// When this process last heard each replica, and the longest delay of a message to it.
    heard: [Option<Time>; 7],
    delay_ns: u64,
    /// The first new entry of the current step.
    stamped: Option<Header>,
}

#[derive(Debug, Default)]
pub(super) struct ClusterTime {
    machines: [Machine; 7],
    /// The greatest offset of a timestamp whose primary had only its own clock.
    unchecked: Option<i128>,
    /// The replicas that any log has removed. A primary may ignore their clocks.
    removed: ReplicaSet,
}

impl ClusterTime {
    /// How much the monotonic clocks may have moved a reading.
    fn drift(&self) -> i128 {
        2 * self.machines.iter().fold(0, |most, it| it.drift.max(most)) + SLACK_NS
    }

    fn walls(&self) -> impl Iterator<Item = (i128, i128)> {
        self.machines.iter().filter_map(|it| it.wall)
    }

    /// The least offset that the clocks of `members` allow in this step.
    fn least(&self, step: &StepEnded, members: ReplicaSet) -> i128 {
        let own = &self.machines[step.replica.index()];
        let heard = members.iter().filter_map(|it| own.heard[it.index()]);
        let recent = heard.filter(|at| step.now.since(*at).as_ns() <= RECENT_NS);
        let (lowest, second_lowest) = least_two(self.walls().map(|(low, _)| low));
        let least = if recent.count() >= 2 { second_lowest } else { lowest };
        least.min(LATEST - i128::from(step.now.as_ns())) - i128::from(own.delay_ns) - self.drift()
    }

    fn judge_read(&self, facts: &GroundTruth, step: &StepEnded) -> Judgement {
        let ReadTime { time, applied } = step.read?;
        let removed = self.removed.either(facts.root.0.removed);
        let least = self.least(step, facts.those(|it| !removed.contains(it)));
        let bounds = [
            ("its last operation", i128::from(applied)),
            ("the clocks", least + i128::from(step.now.as_ns())),
        ];
        let (what, bound) = bounds.into_iter().find(|(_, bound)| i128::from(time) < *bound)?;
        let (by, behind) = (step.replica, (bound - i128::from(time)) / 1_000);
        let evidence =
            format!("{by} answers a read with a time at least {behind} µs behind {what}");
        Some(facts.finding(&READ_TIME, what, &evidence))
    }

    /// Notes a new entry of `primary`. Returns whether that primary had more than its own clock.
    fn note_stamp(&mut self, facts: &GroundTruth, primary: ReplicaIndex, header: &Header) -> bool {
        let machine = &self.machines[primary.index()];
        let is_heard = |member: ReplicaIndex| {
            let heard = machine.heard[member.index()];
            // The machine is reset only at the end of the first step after a start.
            heard.is_some_and(|at| at >= facts.replica(primary).booted_at)
        };
        if members_around(facts, header).iter().any(is_heard) {
            return true;
        }
        let offset = i128::from(header.timestamp) - i128::from(facts.now.as_ns());
        self.unchecked = self.unchecked.max(Some(offset));
        false
    }
}

/// Whether no message and no disk has shown the entry. An entry that is sent again keeps its timestamp.
fn is_new(facts: &GroundTruth, header: &Header) -> bool {
    facts.log.get(header.op).is_none_or(|known| known.header(header.checksum).is_none())
}

/// The replicas that are members before and after the entry.
fn members_around(facts: &GroundTruth, header: &Header) -> ReplicaSet {
    facts.those(|it| !header.removed.either(header.removed_before).contains(it))
}

impl Checker for ClusterTime {
    fn message_delivered(&mut self, facts: &GroundTruth, delivered: &Delivered<'_>) -> Judgement {
        let Delivered { to, message, sent } = *delivered;
        let machine = &mut self.machines[to.index()];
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

    fn message_sent(&mut self, facts: &GroundTruth, message: &Message) -> Judgement {
        if let Command::StartView(start) = &message.command {
            self.removed =
                start.headers.iter().fold(self.removed, |all, it| all.either(it.removed));
        }
        let Command::Prepare(prepare) = &message.command else { return None };
        let header = prepare.entry.header();
        self.removed = self.removed.either(header.removed);
        if is_new(facts, header) && self.note_stamp(facts, message.from, header) {
            self.machines[message.from.index()].stamped.get_or_insert(*header);
        }
        None
    }

    /// A crash may keep a primary from sending an entry that it has begun to write. The time of the
    /// log still continues from that entry.
    fn entry_write_started(&mut self, facts: &GroundTruth, write: &EntryWrite<'_>) -> Judgement {
        let EntryWrite { replica, header } = *write;
        if facts.configuration.primary(header.view) == replica && is_new(facts, header) {
            self.note_stamp(facts, replica, header);
        }
        None
    }

    fn step_ended(&mut self, facts: &GroundTruth, step: &StepEnded) -> Judgement {
        let (now, booted_at) =
            (i128::from(step.now.as_ns()), facts.replica(step.replica).booted_at);
        let (wall, monotonic) = (i128::from(step.wall) - now, i128::from(step.monotonic) - now);
        let own = &mut self.machines[step.replica.index()];
        if own.wall.is_none() || own.booted_at != booted_at {
            // A crash can cut a step short.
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
        let stamped = own.stamped.take();
        if let Some(finding) = self.judge_read(facts, step) {
            return Some(finding);
        }
        let header = stamped?;
        let (op, offset) = (header.op, i128::from(header.timestamp) - now);
        let (least, drift) = (self.least(step, members_around(facts, &header)), self.drift());
        let second_highest = -least_two(self.walls().map(|(_, high)| -high)).1;
        let most = self.unchecked.unwrap_or(i128::MIN).max(second_highest) + drift;
        if (least..=most).contains(&offset) {
            return None;
        }
        let ms = |ns: i128| (ns - wall) / 1_000_000;
        let evidence = format!(
            "the clocks allow {} ms to {} ms, counted from the wall clock of {by}\n\
             {by} prepares {op} with a timestamp at {} ms",
            ms(least),
            ms(most),
            ms(offset),
            by = step.replica,
        );
        Some(facts.finding(
            &CLUSTER_TIME,
            if offset > most { "ahead" } else { "behind" },
            &evidence,
        ))
    }
}

/// The least value and the next one. They are equal if there is only one.
fn least_two(values: impl Iterator<Item = i128>) -> (i128, i128) {
    let (least, next) = values.fold((i128::MAX, i128::MAX), |(least, next), value| {
        (least.min(value), next.min(least.max(value)))
    });
    (least, if next == i128::MAX { least } else { next })
}
