//! Metrics and log events of a replica.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use vsr_core::io::{Event, Status};
use vsr_core::message::Command;
use vsr_core::number::{OpNumber, ReplicaIndex, ViewNumber};
use vsr_core::time;

use crate::state::State;

/// The metrics of one replica. Each has the label `replica`.
#[derive(Debug)]
pub(crate) struct Telemetry {
    me: String,
    flushes: FlushMeter,
    view: Gauge,
    is_primary: Gauge,
    op: Gauge,
    commit: Gauge,
    checkpoint: Gauge,
    sessions: Gauge,
    votes: Gauge,
    foreign: Gauge,
    commits: Counter,
    rounds: Histogram,
    inputs: Histogram,
    messages: [Counter; KINDS.len()],
    commit_times: Histogram,
    /// The operations that this primary has prepared and not committed, with their times.
    prepared: VecDeque<(OpNumber, time::Instant)>,
    normal_view: ViewNumber,
    /// The time when the replica last voted, or started.
    voted_at: time::Instant,
    has_warned: bool,
}

/// The time without a vote after which the log has a warning. Shorter times belong to every start.
const WARNING_AFTER: time::Duration = time::Duration::from_ms(5_000);

/// Measures the flushes of a disk.
#[derive(Clone, Debug)]
pub(crate) struct FlushMeter {
    times: Histogram,
    writes: Histogram,
}

impl FlushMeter {
    /// Measures a flush of this number of writes.
    pub(crate) fn measure<T>(&self, writes: u32, flush: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let result = flush();
        self.times.record(began.elapsed());
        self.writes.record(writes);
        result
    }
}

impl Telemetry {
    pub(crate) fn new(me: ReplicaIndex) -> Self {
        let me = me.get().to_string();
        let gauge = |name: &'static str| gauge!(name, "replica" => me.clone());
        let histogram = |name: &'static str| histogram!(name, "replica" => me.clone());
        Self {
            flushes: FlushMeter {
                times: histogram("vsr_flush_seconds"),
                writes: histogram("vsr_flush_writes"),
            },
            view: gauge("vsr_view"),
            is_primary: gauge("vsr_primary"),
            op: gauge("vsr_op"),
            commit: gauge("vsr_commit"),
            checkpoint: gauge("vsr_checkpoint"),
            sessions: gauge("vsr_sessions"),
            votes: gauge("vsr_votes"),
            foreign: gauge("vsr_foreign_addresses"),
            commits: counter!("vsr_commits_total", "replica" => me.clone()),
            rounds: histogram("vsr_round_seconds"),
            inputs: histogram("vsr_round_inputs"),
            messages: KINDS.map(
                |kind| counter!("vsr_messages_total", "replica" => me.clone(), "kind" => kind),
            ),
            commit_times: histogram("vsr_commit_seconds"),
            prepared: VecDeque::new(),
            normal_view: ViewNumber::ZERO,
            voted_at: time::Instant::ZERO,
            has_warned: false,
            me,
        }
    }

    pub(crate) fn flushes(&self) -> FlushMeter {
        self.flushes.clone()
    }

    /// Records the time that the replica needed for one round of inputs.
    pub(crate) fn round(&self, inputs: u32, took: time::Duration) {
        self.inputs.record(inputs);
        self.rounds.record(Duration::from_nanos(took.as_ns()));
    }

    /// Counts a message to another replica.
    pub(crate) fn sent(&self, command: &Command) {
        self.messages[kind(command)].increment(1);
    }

    pub(crate) fn state(&mut self, now: time::Instant, state: &State) {
        self.view.set(float(state.view.get()));
        self.is_primary.set(float(state.is_primary.into()));
        self.op.set(float(state.op.get()));
        self.commit.set(float(state.commit.get()));
        self.checkpoint.set(float(state.checkpoint.get()));
        self.sessions.set(float(state.sessions.into()));
        self.votes.set(float(state.votes.into()));
        self.foreign.set(state.foreign.map_or(0, |it| it.count()));
        self.report_votes(now, state);
    }

    /// Warns once if the replica does not vote for a while, and reports when it does again.
    fn report_votes(&mut self, now: time::Instant, state: &State) {
        let replica = self.me.as_str();
        if state.votes {
            self.voted_at = now;
            if std::mem::take(&mut self.has_warned) {
                tracing::info!(replica, "votes now");
            }
        } else if !self.has_warned && now.since(self.voted_at) > WARNING_AFTER {
            self.has_warned = true;
            let refused_by: Vec<_> = state.refused_by.iter().map(|it| it.to_string()).collect();
            let reason = if !refused_by.is_empty() {
                format!("refused by {}", refused_by.join(" and "))
            } else if state.status == Status::Recovering {
                "it still reads its disk".to_owned()
            } else {
                "the cluster has not accepted its new disk. The other nodes must run".to_owned()
            };
            tracing::warn!(replica, "does not vote, so fewer nodes may fail: {reason}");
        }
    }

    /// Reports an event. Those of every operation are only counted.
    pub(crate) fn event(&mut self, now: time::Instant, event: Event) {
        let replica = self.me.as_str();
        match event {
            Event::Prepared { op } => self.prepared.push_back((op, now)),
            Event::Committed { op } => self.committed(now, op),
            Event::Durable { op } => tracing::trace!(replica, %op, "durable"),
            Event::Ignored { from, reason } => {
                tracing::trace!(replica, ?from, ?reason, "ignored a message");
                self.count("vsr_ignored_total", "reason", format!("{reason:?}"));
            }
            Event::StatusChanged { status, view, .. } => {
                tracing::info!(replica, ?status, %view, "status");
                self.prepared.clear();
                if status == Status::Normal && view > self.normal_view {
                    self.normal_view = view;
                    self.count("vsr_events_total", "event", "ViewChanged".to_owned());
                }
            }
            Event::Checkpointed { .. }
            | Event::GapFound { .. }
            | Event::GapFilled { .. }
            | Event::SessionEvicted { .. } => {
                tracing::debug!(replica, ?event);
                self.count("vsr_events_total", "event", name(&event));
            }
            Event::Started { .. }
            | Event::HandedOver { .. }
            | Event::Joined { .. }
            | Event::LogChosen { .. }
            | Event::StateTransferBegun { .. }
            | Event::StateRestored { .. }
            | Event::CorruptionRepaired { .. }
            | Event::Rejoining
            | Event::HeadCertain { .. }
            | Event::Truncated { .. } => {
                tracing::info!(replica, ?event);
                self.count("vsr_events_total", "event", name(&event));
            }
            Event::Voted { .. }
            | Event::SteppedDown { .. }
            | Event::CorruptionFound { .. }
            | Event::HeadUncertain { .. }
            | Event::CheckpointCorrupt { .. }
            | Event::CheckpointDiffers { .. } => {
                tracing::warn!(replica, ?event);
                self.count("vsr_events_total", "event", name(&event));
            }
            Event::Halted(_) => tracing::error!(replica, ?event),
            _ => tracing::debug!(replica, ?event),
        }
    }

    fn committed(&mut self, now: time::Instant, op: OpNumber) {
        self.commits.increment(1);
        while let Some((first, prepared)) = self.prepared.front() {
            if *first > op {
                return;
            }
            if *first == op {
                self.commit_times.record(Duration::from_nanos(now.since(*prepared).as_ns()));
            }
            self.prepared.pop_front();
        }
    }

    fn count(&self, metric: &'static str, label: &'static str, value: String) {
        counter!(metric, "replica" => self.me.clone(), label => value).increment(1);
    }
}

/// The kinds of messages between replicas.
const KINDS: [&str; 6] =
    ["prepare", "prepare_ok", "heartbeat", "view_change", "repair", "checkpoint"];

/// The place of a message in [`KINDS`].
const fn kind(command: &Command) -> usize {
    match command {
        Command::Prepare(_) | Command::Forward(_) => 0,
        Command::PrepareOk(_) => 1,
        Command::Commit(_)
        | Command::CommitOk(_)
        | Command::Join(_)
        | Command::Joined(_)
        | Command::Recovery(_)
        | Command::RecoveryResponse(_)
        | Command::Remove(_) => 2,
        Command::StartViewChange
        | Command::DoViewChange(_)
        | Command::StartView(_)
        | Command::GetView(_) => 3,
        Command::GetState(_)
        | Command::NewState(_)
        | Command::GetHeaders(_)
        | Command::Headers(_)
        | Command::GetPrepare(_)
        | Command::Repaired(_) => 4,
        Command::GetCheckpoint(_) | Command::Checkpoint(_) => 5,
    }
}

/// The name of an event without its fields.
fn name(event: &Event) -> String {
    let text = format!("{event:?}");
    text.split([' ', '(']).next().unwrap_or_default().to_owned()
}

#[expect(clippy::cast_precision_loss, reason = "gauges are exact up to 2^53")]
const fn float(number: u64) -> f64 {
    number as f64
}
