//! Trace validation: each step of a replica is a sequence of actions that the specification allows.
//!
//! The validator runs [`vsr_spec::Cluster`] beside the real cluster. After each step of a replica,
//! it maps the replica's state to that of the specification, infers the actions that lead there,
//! and performs them. The run fails if the specification refuses one, or if the replica has sent a
//! message that its new state does not allow. etcd checks its Raft library in the same way.
//!
//! The state is what the replica reports as durable, and its disk must really have that log. Of the
//! specification's messages, a replica may count only those that have reached it.

mod actions;
mod answers;
mod entries;
mod messages;
mod received;

use std::collections::BTreeMap;

use protosim_engine::engine::Time;
use vsr_core::Replica;
use vsr_core::configuration::Configuration;
use vsr_core::io::{Halt, Status};
use vsr_core::message::Message;
use vsr_core::number::{OpNumber, REPLICA_COUNT_MAX, ReplicaIndex};
use vsr_core::state_machine::StateMachine;
use vsr_core::superblock::Superblock;
use vsr_core::wire::Frame;
use vsr_spec::{Action, Cluster, Messages, Refusal, View, Voter};

use self::answers::Answer;
use self::entries::Entries;
use super::ground_truth::Disk;
use super::{Checkers, Finding, FindingKind};
use crate::cluster::bootstrap::FIRST_DISKS;

/// The specification's side of one run.
#[derive(Debug)]
pub struct TraceValidator {
    spec: Cluster,
    entries: Entries,
    processes: [Process; REPLICA_COUNT_MAX as usize],
}

/// What the validator has seen of a replica's process.
#[derive(Debug, Default)]
struct Process {
    output: Output,
    /// The messages that have reached the process, for its current view and later ones.
    received: BTreeMap<View, Messages>,
    /// The process's numbers after the last step. Most steps change none of them.
    numbers: Option<(u64, [OpNumber; 4])>,
    /// Whether the process has replaced an earlier process, and the specification does not know
    /// that yet.
    has_restarted: bool,
    /// Whether the process has halted in an earlier step.
    has_halted: bool,
}

/// What a replica has sent in its current step.
#[derive(Debug, Default)]
struct Output {
    messages: Vec<Message>,
    answers: Vec<Answer>,
}

impl Output {
    /// Checks the output of a replica that takes no part in the protocol.
    fn refuse(&self, check: fn(&Message) -> Validated) -> Validated {
        self.messages.iter().try_for_each(check)?;
        answers::refuse_all(&self.answers)
    }

    /// Keeps the memory for the next step.
    fn clear(&mut self) {
        self.messages.clear();
        self.answers.clear();
    }
}

/// A step that the specification does not allow.
#[derive(Debug)]
struct Mismatch {
    /// The action or the message, with its parameters.
    step: String,
    rule: Refusal,
}

type Validated<T = ()> = Result<T, Box<Mismatch>>;

fn mismatch<T>(step: String, rule: Refusal) -> Validated<T> {
    Err(Box::new(Mismatch { step, rule }))
}

impl TraceValidator {
    /// The validator of a cluster whose replicas are all members, with their first disks. If it
    /// `bootstraps`, it begins with a view change.
    #[must_use]
    pub fn new(configuration: &Configuration, bootstraps: bool) -> Self {
        let voter = |replica: ReplicaIndex| Voter {
            replica: replica.index(),
            disk: FIRST_DISKS[replica.index()].get(),
        };
        let members = configuration.replicas().map(voter).collect();
        let size = configuration.replica_count.into();
        let spec =
            if bootstraps { Cluster::new(size, members) } else { Cluster::founded(size, members) };
        Self::of(spec, OpNumber::ZERO)
    }

    /// The validator of a cluster that begins with a backup, whose only member has this superblock.
    /// To the specification, the backup is the first entry.
    #[must_use]
    pub fn restored(first: &Superblock) -> Self {
        let me = first.replica.index();
        let member = Voter { replica: me, disk: first.disk.get() };
        let spec = Cluster::new(first.replica_count.into(), [member].into());
        let mut validator = Self::of(spec, first.op.minus(1));
        validator.commit_backup(me, first).expect("a single member needs no other");
        validator
    }

    fn of(spec: Cluster, first_op: OpNumber) -> Self {
        let entries = Entries::new(spec.committed_log().clone(), first_op);
        Self { spec, entries, processes: Default::default() }
    }

    /// A node sends a frame in its current step.
    pub fn frame_sent(&mut self, frame: &Frame) {
        match frame {
            Frame::Message(message) => {
                self.processes[message.from.index()].output.messages.push(message.clone());
            }
            Frame::ClientMessage(message) => {
                if let Some(answer) = Answer::of(message) {
                    self.processes[answer.from.index()].output.answers.push(answer);
                }
            }
            Frame::Request(_) => {}
        }
    }

    /// The process of a replica has crashed.
    pub const fn crashed(&mut self, replica: ReplicaIndex) {
        let process = &mut self.processes[replica.index()];
        process.has_restarted |= process.numbers.take().is_some();
        process.has_halted = false;
    }

    /// Validates the step that `replica` has just made. The `checkers` know its disk.
    pub fn step_ended<S: StateMachine, R: StateMachine>(
        &mut self,
        now: Time,
        replica: &Replica<S>,
        checkers: &Checkers<R>,
    ) -> Option<Finding> {
        let me = replica.me();
        let mut output = std::mem::take(&mut self.processes[me.index()].output);
        let validated = if replica.superblock().is_some_and(|it| checkers.is_old_copy(me, it.disk))
        {
            self.validate_old_copy(&output)
        } else {
            self.validate(replica, checkers.disk(me), &output)
        };
        output.clear();
        self.processes[me.index()].output = output;
        Some(self.finding(now, me, &*validated.err()?))
    }

    /// An old copy has no counterpart in the specification until it takes a new identity. It may
    /// follow the log meanwhile, and reply as any backup does.
    fn validate_old_copy(&self, output: &Output) -> Validated {
        output.messages.iter().try_for_each(messages::refuse_on_old_copy)?;
        output.answers.iter().try_for_each(|answer| self.check_result(answer))
    }

    fn validate<S: StateMachine>(
        &mut self,
        replica: &Replica<S>,
        disk: &Disk,
        output: &Output,
    ) -> Validated {
        let me = replica.me().index();
        if std::mem::replace(&mut self.processes[me].has_halted, replica.halted().is_some()) {
            return output.refuse(messages::refuse_after_halt);
        }
        let stored = replica.superblock().filter(|_| replica.status() != Status::Recovering);
        let Some(stored) = stored else { return output.refuse(messages::refuse_vote) };

        let ops = [replica.op(), replica.durable(), replica.commit_max(), replica.commit()];
        let numbers = Some((stored.sequence, ops));
        let before = std::mem::replace(&mut self.processes[me].numbers, numbers);
        if self.spec.replica(me).is_stopped {
            self.perform(me, &Action::Restart)?;
        }
        if before != numbers || !output.messages.is_empty() {
            self.follow(replica, stored, disk, &output.messages)?;
        }
        output.answers.iter().try_for_each(|answer| self.check_answer(answer))?;
        output.messages.iter().try_for_each(|message| self.check_message(message))?;
        if matches!(replica.halted(), Some(Halt::Removed | Halt::Replaced)) {
            self.perform(me, &Action::Leave)?;
        }
        Ok(())
    }

    fn perform(&mut self, me: usize, action: &Action) -> Validated {
        self.step(me, action).or_else(|rule| mismatch(format!("{action:?}"), rule))
    }

    fn finding(&self, now: Time, replica: ReplicaIndex, mismatch: &Mismatch) -> Finding {
        let Mismatch { step, rule } = mismatch;
        let name = step.split(['(', ' ']).next().unwrap_or_default();
        let me = self.spec.replica(replica.index());
        let log_view = me.log_view.map_or_else(|| "none".to_owned(), |view| view.to_string());
        let message = format!(
            "A replica takes a step that the specification does not allow.\n\n\
             {replica}: {step}\n\
             rule: {rule}\n\
             before: {:?}, view {}, log view {log_view}, log {:?}\n\
             Entries are shown as op.view.",
            me.standing, me.view, me.log
        );
        Finding {
            kind: FindingKind::Safety,
            property: "specification",
            test: None,
            place: format!("{name}: {rule}"),
            message: message.into(),
            at: now,
        }
    }
}
