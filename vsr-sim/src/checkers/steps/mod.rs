//! Rules for single steps of a replica: what it must do about an input, and what it may do only for
//! a reason.
//!
//! The protocol repeats almost everything, so a replica that drops a valid message or forgets a
//! timeout usually recovers in another way, a little later. Limits for whole runs notice that only
//! if the other ways fail too. These rules notice the first such step, under any faults, because
//! they depend only on the inputs and effects of one process.
//!
//! Unlike the other checkers, they also read the state and the events that the replica reports. So
//! they add to the checks by ground truth, and replace none.

mod answers;
mod dispute;
mod events;
mod reads;
mod refusals;
mod repair;
mod selection;
#[cfg(test)]
mod tests;
mod timeouts;
mod votes;

use protosim_engine::engine::Time;
use vsr_core::Replica;
use vsr_core::configuration::Configuration;
use vsr_core::header::Operation;
use vsr_core::io::{Effect, Event, Ignored, Input, Status};
use vsr_core::message::{ClientMessage, Command, Message, Request};
use vsr_core::number::{ClusterId, OpNumber, ReplicaIndex, ViewNumber};
use vsr_core::quorum::ReplicaSet;
use vsr_core::state_machine::StateMachine;
use vsr_core::time::Instant;

use super::Finding;
use super::property::Property;
use crate::cluster::packet;

/// A violated property, and what the replica has done or omitted.
type Broken = Option<(&'static Property, &'static str)>;

/// The rules for one process of a replica.
#[derive(Debug)]
pub struct StepRules {
    process: Process,
    state: State,
    refusals: refusals::Refusals,
    answers: answers::Answers,
    reads: reads::Reads,
    votes: votes::Votes,
    timeouts: timeouts::Timeouts,
    selection: selection::Selection,
    repair: repair::Repair,
    dispute: dispute::Dispute,
    events: events::Events,
    /// The first violation. Its time is not set.
    finding: Option<Box<Finding>>,
}

/// What a replica reports about itself between two steps.
#[derive(Clone, Copy, Debug)]
struct State {
    status: Status,
    view: ViewNumber,
    cluster: ClusterId,
    op: OpNumber,
    durable: OpNumber,
    commit: OpNumber,
    checkpoint: OpNumber,
    is_primary: bool,
    votes: bool,
    deadline: Option<Instant>,
}

/// What several rules need to know about a process, including its current step.
#[derive(Debug)]
struct Process {
    configuration: Configuration,
    me: ReplicaIndex,
    members: ReplicaSet,
    /// The number of active reads and writes.
    disk_requests: u32,
    /// When the disk last finished something, or had nothing to do.
    disk_answered: Instant,
    /// Whether the start of the process has found corrupt entries or a corrupt checkpoint.
    is_damaged: bool,
    view: InView,
}

/// What has happened since the last change of the view or the status.
#[derive(Debug, Default)]
struct InView {
    has_stepped_down: bool,
    /// Whether the replica knows the log that the view starts with.
    knows_log: bool,
    has_changed_members: bool,
}

/// One input of a replica, and its effects.
struct Step<'a> {
    process: &'a Process,
    now: Instant,
    input: &'a Input<'a>,
    effects: &'a [Effect],
    before: &'a State,
    after: &'a State,
    /// The reason that the replica gives for ignoring the input.
    ignored: Option<Ignored>,
}

impl StepRules {
    /// The rules for a replica that has not started.
    #[must_use]
    pub fn new<S: StateMachine>(configuration: Configuration, replica: &Replica<S>) -> Self {
        let process = Process {
            configuration,
            me: replica.me(),
            members: ReplicaSet::EMPTY,
            disk_requests: 0,
            disk_answered: Instant::ZERO,
            is_damaged: false,
            view: InView::default(),
        };
        Self {
            process,
            state: State::of(replica),
            refusals: refusals::Refusals::default(),
            answers: answers::Answers::default(),
            reads: reads::Reads::default(),
            votes: votes::Votes::default(),
            timeouts: timeouts::Timeouts::default(),
            selection: selection::Selection::default(),
            repair: repair::Repair::default(),
            dispute: dispute::Dispute::default(),
            events: events::Events::default(),
            finding: None,
        }
    }

    /// Judges the step that `replica` has just made.
    pub fn judge<S: StateMachine>(
        &mut self,
        replica: &Replica<S>,
        (now, input): (Instant, &Input<'_>),
        effects: &[Effect],
    ) {
        if replica.halted().is_some() || self.finding.is_some() {
            return;
        }
        let after = State::of(replica);
        if (after.commit, after.status) != (self.state.commit, self.state.status) {
            self.process.members = replica.members();
        }
        self.judge_step(after, (now, input), effects);
    }

    /// The first violation, as a finding at this time.
    #[must_use]
    pub fn finding(&self, at: Time) -> Option<Finding> {
        self.finding.as_deref().map(|finding| Finding { at, ..finding.clone() })
    }

    fn judge_step(
        &mut self,
        after: State,
        (now, input): (Instant, &Input<'_>),
        effects: &[Effect],
    ) {
        let before = &std::mem::replace(&mut self.state, after);
        if (before.view, before.status) != (after.view, after.status) {
            self.process.view = InView::default();
        }
        let ignored = self.process.observe((now, input), effects, after.status);
        let (process, after) = (&self.process, &after);
        let step = &Step { process, now, input, effects, before, after, ignored };
        let broken = (self.refusals.judge(step))
            .or_else(|| self.answers.judge(step))
            .or_else(|| self.reads.judge(step))
            .or_else(|| self.votes.judge(step))
            .or_else(|| self.timeouts.judge(step, self.votes.has_voted()))
            .or_else(|| self.selection.judge(step))
            .or_else(|| self.repair.judge(step))
            .or_else(|| self.dispute.judge(step))
            .or_else(|| self.events.judge(step));
        if let Some((property, what)) = broken {
            self.finding = Some(step.finding(property, what));
        }
    }
}

impl State {
    fn of<S: StateMachine>(replica: &Replica<S>) -> Self {
        Self {
            status: replica.status(),
            view: replica.view(),
            cluster: replica.cluster(),
            op: replica.op(),
            durable: replica.durable(),
            commit: replica.commit(),
            checkpoint: replica.checkpoint(),
            is_primary: replica.is_primary(),
            votes: replica.votes(),
            deadline: replica.deadline(),
        }
    }

    fn is_backup(&self) -> bool {
        self.status == Status::Normal && !self.is_primary
    }
}

impl Process {
    /// Records a step. Returns the reason for which its input was ignored.
    fn observe(
        &mut self,
        (now, input): (Instant, &Input<'_>),
        effects: &[Effect],
        status: Status,
    ) -> Option<Ignored> {
        let is_of_disk = matches!(input, Input::Written { .. } | Input::Read { .. });
        if is_of_disk || self.is_disk_idle() {
            self.disk_answered = now;
        }
        self.disk_requests -= u32::from(is_of_disk);
        let message = if let Input::Message(message) = input { Some(message) } else { None };
        let is_request = matches!(
            input,
            Input::Request(_) | Input::Message(Message { command: Command::Forward(_), .. })
        );
        // Any message may make a replica drop a request that its sender has forwarded earlier.
        let concerns_input =
            |reason: &Ignored| is_request || message.is_some() && !is_about_request(*reason);
        let mut ignored = None;
        for effect in effects {
            match effect {
                Effect::Write { .. } | Effect::Read { .. } => self.disk_requests += 1,
                Effect::Event(Event::Ignored { from, reason })
                    if concerns_input(reason) && *from == message.map(|message| message.from) =>
                {
                    ignored.get_or_insert(*reason);
                }
                Effect::Event(Event::CorruptionFound { .. } | Event::CheckpointCorrupt { .. }) => {
                    self.is_damaged = true;
                }
                Effect::Event(Event::SteppedDown { .. }) => self.view.has_stepped_down = true,
                Effect::Event(Event::LogChosen { .. }) => self.view.knows_log = true,
                Effect::Send { message: Message { command: Command::Prepare(it), .. }, .. } => {
                    self.view.has_changed_members |=
                        it.entry.header().operation == Operation::Reconfigure;
                }
                Effect::Event(_) | Effect::Send { .. } | Effect::Reply { .. } => {}
            }
        }
        self.view.knows_log |= status == Status::ViewChange
            && ignored.is_none()
            && message.is_some_and(|message| matches!(message.command, Command::StartView(_)));
        ignored
    }

    const fn is_disk_idle(&self) -> bool {
        self.disk_requests == 0
    }

    /// Whether everything that the replica has accepted is on its disk, and intact.
    const fn has_whole_log(&self) -> bool {
        self.is_disk_idle() && !self.is_damaged
    }

    const fn has_peers(&self) -> bool {
        self.configuration.replica_count > 1
    }

    /// Whether `others` and this primary are a majority. `None` if the members are not all
    /// replicas, or may be changing.
    fn is_majority_with(&self, mut others: ReplicaSet) -> Option<bool> {
        let quorums = self.configuration.quorums();
        others.insert(self.me);
        (self.members == quorums.members() && !self.view.has_changed_members)
            .then(|| quorums.is_replication_quorum(others))
    }
}

const fn is_about_request(reason: Ignored) -> bool {
    matches!(reason, Ignored::Busy | Ignored::NotRead | Ignored::OldRequest | Ignored::InProgress)
}

impl Step<'_> {
    const fn message(&self) -> Option<&Message> {
        if let Input::Message(message) = self.input { Some(message) } else { None }
    }

    /// The input, if it is a message that the replica has not ignored.
    fn accepted(&self) -> Option<&Command> {
        self.message().filter(|_| self.ignored.is_none()).map(|message| &message.command)
    }

    /// The input, if it is a request from a client or from a backup.
    fn request(&self) -> Option<&Request> {
        if let Input::Request(request)
        | Input::Message(Message { command: Command::Forward(request), .. }) = self.input
        {
            return Some(request);
        }
        None
    }

    fn sent(&self) -> impl Iterator<Item = &Command> {
        self.effects.iter().filter_map(|effect| {
            if let Effect::Send { message, .. } = effect { Some(&message.command) } else { None }
        })
    }

    /// What it has sent in its current view. One step can send a message, and then leave the view.
    fn sent_in_view(&self) -> impl Iterator<Item = &Command> {
        self.effects.iter().filter_map(|effect| {
            let Effect::Send { message, .. } = effect else { return None };
            (message.view == self.after.view).then_some(&message.command)
        })
    }

    fn replies(&self) -> impl Iterator<Item = &ClientMessage> {
        self.effects.iter().filter_map(|effect| {
            if let Effect::Reply { message, .. } = effect { Some(message) } else { None }
        })
    }

    fn events(&self) -> impl Iterator<Item = &Event> {
        self.effects
            .iter()
            .filter_map(|it| if let Effect::Event(it) = it { Some(it) } else { None })
    }

    fn changes_view(&self) -> bool {
        (self.before.view, self.before.status) != (self.after.view, self.after.status)
    }

    /// Whether the replica is a primary that has not stepped down.
    const fn leads(&self) -> bool {
        self.after.is_primary && !self.process.view.has_stepped_down
    }

    #[cold]
    fn finding(&self, property: &Property, what: &str) -> Box<Finding> {
        let State { status, view, op, commit, .. } = self.before;
        let input = match self.input {
            Input::Message(Message { command, from, view, .. }) => {
                format!("a {} of {from} in {view}", packet::name(command))
            }
            Input::Request(_) => "a request".to_owned(),
            Input::Written { .. } | Input::Read { .. } => "a result of its disk".to_owned(),
            Input::Start | Input::ClockSample(_) | Input::Deadline => "a timeout".to_owned(),
            Input::Drain | Input::Remove(_) => "a command of its operator".to_owned(),
        };
        let ignored = self.ignored.map_or(String::new(), |it| format!(", and ignores it: {it:?}"));
        let (me, violation) = (self.process.me, property.violation);
        let message = format!(
            "{violation}\n\n{me} is {status:?} in {view}, has {op} and has executed {commit}\n\
             it gets {input}{ignored}\n{what}"
        );
        let (kind, property, place) = (property.kind, property.name, what.to_owned());
        Box::new(Finding {
            kind,
            property,
            test: None,
            place,
            message: message.into(),
            at: Time::ZERO,
        })
    }
}
