//! Fault plans: lists of steps, each with an action, a start and a duration.
//!
//! This file defines steps and their JSON form, and checks the names in them against the [`Kinds`]
//! of a system: the names of its messages, events and disk zones. The scheduler executes plans.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::fault::{Fault, is_once, once};
use super::selector::Selector;
use crate::engine::{Kinds, Process, Span, Time, WorldEvent};

/// A list of steps. Their order matters only to steps that follow the previous one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(
    deny_unknown_fields,
    bound(serialize = "A: Clone + Serialize", deserialize = "A: Deserialize<'de>")
)]
pub struct Plan<A = Fault> {
    /// The steps in order. A step may be timed relative to the one before it.
    pub steps: Vec<Step<A>>,
}

impl<A> Default for Plan<A> {
    fn default() -> Self {
        Self { steps: Vec::new() }
    }
}

/// An action with a trigger and a duration.
///
/// A step is due once its gate is open and then, if it has `on`, that event occurs. In a file it is
/// an object. One of `at`, `after` and `settled` is the gate. `on` is the event, `do` the action,
/// `for` or `until` the duration, and `why` a comment. It needs a gate or `on`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(
    try_from = "WrittenStep<A>",
    into = "WrittenStep<A>",
    bound(serialize = "A: Clone + Serialize", deserialize = "A: Deserialize<'de>")
)]
pub struct Step<A = Fault> {
    /// When the step starts to wait for `on`.
    pub gate: Gate,
    /// The event to wait for.
    pub on: Option<Trigger>,
    /// What happens when the step is due.
    pub action: A,
    /// The duration of the action.
    pub lasts: StepDuration,
    /// The purpose of the step, for readers.
    pub why: String,
}

/// The earliest time of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gate {
    /// The start of the run.
    Start,
    /// This time.
    At(Time),
    /// This long after the previous step was due, or after the start of the run for the first step.
    After(Span),
    /// When the cluster has settled after the previous step was due, or after the start of the run
    /// for the first step.
    Settled(Settled),
}

impl Gate {
    /// Whether a step with this gate waits for the step before it.
    #[must_use]
    pub const fn is_relative(self) -> bool {
        matches!(self, Self::After(_) | Self::Settled(_))
    }
}

/// A state of rest that a step waits for. The driver checks it. An empty event queue counts as
/// rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Settled {
    /// All requests are answered or never will be, because the client crashed or lost its
    /// session. A request that a client will send after its restart is waited for.
    Answered,
    /// For three failure detection timeouts since the previous step was due, no server has started,
    /// crashed, or changed its status, view, log or executed state.
    Quiet,
}

/// How long the fault of a step stays in effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepDuration {
    /// Until the plan ends.
    Permanent,
    /// This long.
    For(Span),
    /// Until this event occurs.
    Until(Trigger),
    /// Until this event occurs, but at most this long. Other faults may prevent the event.
    UntilOrFor(Trigger, Span),
}

impl StepDuration {
    /// The event that ends the step, if there is one.
    #[must_use]
    pub const fn trigger(&self) -> Option<&Trigger> {
        match self {
            Self::Until(trigger) | Self::UntilOrFor(trigger, _) => Some(trigger),
            Self::Permanent | Self::For(_) => None,
        }
    }

    /// As [`Self::trigger`], to change it.
    pub const fn trigger_mut(&mut self) -> Option<&mut Trigger> {
        match self {
            Self::Until(trigger) | Self::UntilOrFor(trigger, _) => Some(trigger),
            Self::Permanent | Self::For(_) => None,
        }
    }

    /// The longest time that the step lasts, if there is one.
    #[must_use]
    pub const fn span(&self) -> Option<Span> {
        match self {
            Self::For(span) | Self::UntilOrFor(_, span) => Some(*span),
            Self::Permanent | Self::Until(_) => None,
        }
    }
}

/// The kind of an event whose text a protocol chooses.
pub const REPORTED: &str = "Reported";

/// The kind of an event at which a power loss can leave other states of a machine's files than
/// before. Its text names the call, such as ``after `rename` of /data/log``.
pub const CRASH_POINT: &str = "CrashPoint";

/// The kind of an event at which a thread is about to execute a code location. Its text names
/// that location, such as `WAL.Save`. It happens only while a trigger waits for it.
pub const REACHED: &str = "Reached";

/// The kind of an event at which a request is about to leave a machine. Its text names the round
/// trip, such as `web -> db: BEGIN`. It happens only while a trigger waits for it.
pub const REQUEST: &str = "Request";

/// As [`REQUEST`], for the reply that is about to leave the server.
pub const REPLY: &str = "Reply";

/// An event to wait for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Trigger {
    /// The kind of event.
    pub moment: WorldEventName,
    /// The kind of message, process event or zone. Boots and crashes have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The text of an event that a protocol reports, or of a crash point. Any, if it is
    /// missing. For `Reached`, a function or a line of a program. For `Request` and `Reply`, the
    /// name of a round trip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The node to which the event happens: the sender for `sent`, the receiver for `delivered`.
    /// Any node, if it is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Selector>,
    /// The node at the other end of the link. Any node, if it is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<Selector>,
    /// The number of the operation, view or session that the event concerns. Any, if it is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<u64>,
    /// Which occurrence to wait for, starting at 1.
    #[serde(default = "once", skip_serializing_if = "is_once")]
    pub nth: u32,
}

impl fmt::Display for Trigger {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind.as_deref().unwrap_or_default();
        let any = "a node".to_owned();
        let node = self.node.as_ref().map_or_else(|| any.clone(), ToString::to_string);
        let peer = self.peer.as_ref().map_or(any, ToString::to_string);
        match self.moment {
            WorldEventName::Sent => write!(formatter, "{node} sends {kind} to {peer}"),
            WorldEventName::Delivered => write!(formatter, "{node} receives {kind} from {peer}"),
            WorldEventName::WriteStarted => write!(formatter, "{node} starts a write to {kind}"),
            WorldEventName::WriteEnded => write!(formatter, "a write of {node} to {kind} ends"),
            WorldEventName::Event => write!(formatter, "{node} reports {kind}"),
            WorldEventName::Booted => write!(formatter, "{node} starts"),
            WorldEventName::Crashed => write!(formatter, "{node} crashes"),
        }?;
        if let Some(text) = &self.text {
            write!(formatter, " `{text}`")?;
        }
        if let Some(identity) = self.identity {
            write!(formatter, " for {identity}")?;
        }
        if self.nth > 1 { write!(formatter, ", {} times", self.nth) } else { Ok(()) }
    }
}

/// [`WorldEvent`] as it appears in scenario files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum WorldEventName {
    /// A node sends a packet.
    Sent,
    /// A packet reaches its receiver.
    Delivered,
    /// A node starts a disk write.
    WriteStarted,
    /// A disk write ends.
    WriteEnded,
    /// A node reports an event.
    Event,
    /// A node starts.
    Booted,
    /// A node goes down.
    Crashed,
}

impl WorldEventName {
    /// The world event, and the names of its kinds.
    #[must_use]
    pub const fn of(self, kinds: Kinds) -> (WorldEvent, &'static [&'static str]) {
        match self {
            Self::Sent => (WorldEvent::Sent, kinds.messages),
            Self::Delivered => (WorldEvent::Delivered, kinds.messages),
            Self::WriteStarted => (WorldEvent::WriteStarted, kinds.zones),
            Self::WriteEnded => (WorldEvent::WriteEnded, kinds.zones),
            Self::Event => (WorldEvent::Event, kinds.events),
            Self::Booted => (WorldEvent::Booted, &[]),
            Self::Crashed => (WorldEvent::Crashed, &[]),
        }
    }
}

impl Trigger {
    /// The first occurrence at any node. `kind` is empty for boots and crashes.
    #[must_use]
    pub fn first(moment: WorldEventName, kind: &str) -> Self {
        let kind = (!kind.is_empty()).then(|| kind.to_owned());
        Self { moment, kind, text: None, node: None, peer: None, identity: None, nth: 1 }
    }

    /// The world event and the index of its kind.
    pub(super) fn kind_of(&self, kinds: Kinds) -> Result<(WorldEvent, u8), PlanError> {
        let (moment, names) = self.moment.of(kinds);
        let Some(name) = &self.kind else {
            return if names.is_empty() {
                Ok((moment, 0))
            } else {
                Err(PlanError::NoKind(self.moment))
            };
        };
        let kind = number_of(names, name).ok_or_else(|| PlanError::UnknownKind(name.clone()))?;
        Ok((moment, kind))
    }

    /// Checks it for processes with these kinds, where `knows` accepts valid selectors.
    ///
    /// # Errors
    /// The first problem.
    pub fn check(&self, kinds: Kinds, knows: &impl Fn(&Selector) -> bool) -> Result<(), PlanError> {
        self.kind_of(kinds)?;
        if self.nth == 0 {
            return Err(PlanError::ZeroNth);
        }
        for selector in self.node.iter().chain(&self.peer) {
            check_selector(selector, knows)?;
        }
        Ok(())
    }
}

/// The index of the kind called `name`.
#[must_use]
pub fn number_of(names: &[&str], name: &str) -> Option<u8> {
    let index = names.iter().position(|other| *other == name)?;
    u8::try_from(index).ok()
}

fn check_selector(
    selector: &Selector,
    knows: &impl Fn(&Selector) -> bool,
) -> Result<(), PlanError> {
    if knows(selector) { Ok(()) } else { Err(PlanError::UnknownSelector(selector.clone())) }
}

impl<A> Step<A> {
    /// A permanent `action` at `time`.
    #[must_use]
    pub const fn at(time: Time, action: A) -> Self {
        Self {
            gate: Gate::At(time),
            on: None,
            action,
            lasts: StepDuration::Permanent,
            why: String::new(),
        }
    }

    /// A permanent `action` at the event `on`.
    #[must_use]
    pub const fn on(on: Trigger, action: A) -> Self {
        Self {
            gate: Gate::Start,
            on: Some(on),
            action,
            lasts: StepDuration::Permanent,
            why: String::new(),
        }
    }

    /// A permanent `action` at `span` after the previous step.
    #[must_use]
    pub const fn after(span: Span, action: A) -> Self {
        Self {
            gate: Gate::After(span),
            on: None,
            action,
            lasts: StepDuration::Permanent,
            why: String::new(),
        }
    }

    /// The step with a different action.
    #[must_use]
    pub fn map<B>(self, change: impl FnOnce(A) -> B) -> Step<B> {
        let Self { gate, on, action, lasts, why } = self;
        Step { gate, on, action: change(action), lasts, why }
    }

    /// Checks its triggers for processes with these kinds, where `knows` accepts valid selectors.
    ///
    /// # Errors
    /// The first problem.
    pub fn check_triggers(
        &self,
        kinds: Kinds,
        knows: &impl Fn(&Selector) -> bool,
    ) -> Result<(), PlanError> {
        self.on
            .iter()
            .chain(self.lasts.trigger())
            .try_for_each(|trigger| trigger.check(kinds, knows))
    }
}

impl Plan<Fault> {
    /// Checks the plan for processes `P`, where `knows` accepts valid selectors.
    ///
    /// # Errors
    /// The first problem with the index of its step, counted from zero.
    pub fn check<P: Process>(
        &self,
        knows: impl Fn(&Selector) -> bool,
    ) -> Result<(), (usize, PlanError)> {
        let kinds = Kinds::of::<P>();
        for (index, step) in self.steps.iter().enumerate() {
            step.check_triggers(kinds, &knows)
                .and_then(|()| step.action.check_trigger(step.on.as_ref()))
                .and_then(|()| step.action.check(kinds, &knows))
                .map_err(|error| (index, error))?;
        }
        Ok(())
    }
}

impl Fault {
    /// Checks the fault against the trigger of its step.
    ///
    /// # Errors
    /// [`PlanError::NoPacket`] if it delays a packet that the step doesn't wait for.
    pub fn check_trigger(&self, on: Option<&Trigger>) -> Result<(), PlanError> {
        let is_sent = on.is_some_and(|on| on.moment == WorldEventName::Sent);
        if matches!(self, Self::DelayPacket {}) && !is_sent {
            Err(PlanError::NoPacket)
        } else {
            Ok(())
        }
    }

    /// Checks the fault for processes with these kinds, where `knows` accepts valid selectors.
    ///
    /// # Errors
    /// The first problem.
    pub fn check(&self, kinds: Kinds, knows: &impl Fn(&Selector) -> bool) -> Result<(), PlanError> {
        for selector in self.selectors() {
            check_selector(selector, knows)?;
        }
        for name in self.message_kinds() {
            number_of(kinds.messages, name).ok_or_else(|| PlanError::UnknownKind(name.clone()))?;
        }
        match self.zone() {
            Some(name) if number_of(kinds.zones, name).is_none() => {
                Err(PlanError::UnknownKind(name.to_owned()))
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// A mistake in a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlanError {
    /// A step has several gates, or neither a gate nor `on`.
    InvalidGate,
    /// A trigger lacks the kind that its event needs.
    NoKind(WorldEventName),
    /// No kind has this name.
    UnknownKind(String),
    /// The selector is unknown.
    UnknownSelector(Selector),
    /// `nth` is zero.
    ZeroNth,
    /// A step delays a packet without waiting for one.
    NoPacket,
}

impl fmt::Display for PlanError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InvalidGate => {
                formatter.write_str("a step needs one of `at`, `after` and `settled`, or `on`")
            }
            Self::NoKind(moment) => write!(formatter, "`{moment:?}` needs a `kind`"),
            Self::UnknownKind(name) => write!(formatter, "unknown kind `{name}`"),
            Self::UnknownSelector(word) => write!(formatter, "`{word}` does not match any nodes"),
            Self::ZeroNth => formatter.write_str("`nth` starts at 1"),
            Self::NoPacket => {
                formatter.write_str("`delay-packet` needs `on` with a packet that is `sent`")
            }
        }
    }
}

impl std::error::Error for PlanError {}

/// A step as it appears in a file.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
struct WrittenStep<A> {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    at: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    after: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    settled: Option<Settled>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    on: Option<Trigger>,
    #[serde(rename = "do")]
    action: A,
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    lasts: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until: Option<Trigger>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    why: String,
}

impl<A> TryFrom<WrittenStep<A>> for Step<A> {
    type Error = PlanError;

    fn try_from(written: WrittenStep<A>) -> Result<Self, PlanError> {
        let WrittenStep { at, after, settled, on, action, lasts, until, why } = written;
        let gate = match (at, after, settled) {
            (Some(at), None, None) => Gate::At(at),
            (None, Some(after), None) => Gate::After(after),
            (None, None, Some(settled)) => Gate::Settled(settled),
            (None, None, None) if on.is_some() => Gate::Start,
            (_, _, _) => return Err(PlanError::InvalidGate),
        };
        let lasts = match (lasts, until) {
            (Some(span), None) => StepDuration::For(span),
            (None, Some(until)) => StepDuration::Until(until),
            (None, None) => StepDuration::Permanent,
            (Some(span), Some(until)) => StepDuration::UntilOrFor(until, span),
        };
        Ok(Self { gate, on, action, lasts, why })
    }
}

impl<A> From<Step<A>> for WrittenStep<A> {
    fn from(step: Step<A>) -> Self {
        let Step { gate, on, action, lasts, why } = step;
        let mut at = None;
        let mut after = None;
        let mut settled = None;
        match gate {
            Gate::Start => {}
            Gate::At(time) => at = Some(time),
            Gate::After(span) => after = Some(span),
            Gate::Settled(state) => settled = Some(state),
        }
        let until = lasts.trigger().cloned();
        Self { at, after, settled, on, action, lasts: lasts.span(), until, why }
    }
}
