//! Listeners watch a run for reports. They know none of the system's types, so they are compiled
//! once for all systems.
//!
//! The caller hands a `Listener` to a run, and gets it back afterwards. Meanwhile it receives a
//! `Notice` for everything that happens. Messages, events and nodes come as *views*, which build
//! their text only if the listener asks for it.

use std::any::Any;

use super::{ClientEvent, Relevance, RunningProgram};
use crate::engine::disk::{DiskIncident, Resolution, Write};
use crate::engine::{Dropped, Incarnation, NodeIndex, NodeSet, PacketName, Time, Token, Trace};
use crate::faults::Fault;
use crate::fields::Fields;

/// A message, as its system describes it.
pub trait MessageView {
    /// A short text.
    fn text(&self) -> String;

    /// The text in the explanation of a failure, in a cluster with this many servers.
    fn evidence(&self, servers: u8) -> String;

    /// The query, command or reply in it, if it is the packet of a program.
    fn statement(&self) -> Option<String>;

    /// The message's role in the explanation of a failure.
    fn relevance(&self) -> Relevance;
}

/// A packet and its message.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "the message has texts of its own")]
pub struct PacketView<'a> {
    /// Identifies the packet.
    pub name: PacketName,
    /// The number of the copy. The original has 0.
    pub copy: u8,
    /// The payload, which can describe itself.
    pub message: &'a dyn MessageView,
}

/// An event of a node, as its system describes it.
pub trait EventView {
    /// The event's index among the system's kinds of events.
    fn kind(&self) -> u8;

    /// The text, which follows the name of the node.
    fn text(&self) -> String;

    /// The line, if the event is a line in the log of a service.
    fn log_line(&self) -> Option<&str>;

    /// See [`Describe::crash_point`](crate::sut::Describe::crash_point).
    fn crash_point(&self) -> Option<&str>;

    /// Whether a trace leaves the event out unless it shows everything.
    fn is_minor(&self) -> bool;

    /// See [`Describe::repeat_key`](crate::sut::Describe::repeat_key).
    fn repeat_key(&self) -> Option<u64>;

    /// Whether a trace joins consecutive events of this kind into one line.
    fn is_series(&self) -> bool;

    /// The event's role in the explanation of a failure.
    fn relevance(&self) -> Relevance;

    /// The effect on a client's request.
    fn client_event(&self) -> Option<ClientEvent<(), ()>>;

    /// The requested operation as a scenario can request it, if there is such a text.
    fn operation_source(&self) -> Option<String>;

    /// The event itself, for a listener that knows the system.
    fn event(&self) -> &dyn Any;
}

/// The process of a node, as its system describes it.
pub trait NodeView {
    /// The state of a server in a few letters.
    fn state_text(&self) -> Option<String>;

    /// Adds the interesting parts of a server's state, the most important ones first.
    fn inspect(&self, _fields: &mut Fields) {}

    /// Adds the fields by which a guided search tells the states of a server apart: see
    /// [`AbstractStates`](super::AbstractStates). This is called after each step, so it must be fast.
    fn abstract_state(&self, fields: &mut Fields) {
        self.inspect(fields);
    }

    /// The fields that [`Self::inspect`] adds.
    fn fields(&self) -> Fields {
        let mut fields = Fields::default();
        self.inspect(&mut fields);
        fields
    }

    /// The inspected fields, or else the short text as the only one.
    fn fields_or_text(&self) -> Fields {
        let mut fields = self.fields();
        if fields == Fields::default()
            && let Some(state) = self.state_text().filter(|state| !state.is_empty())
        {
            fields.add("state", state);
        }
        fields
    }

    /// The number of outcomes of a power loss right now that an exploration tries. Zero unless
    /// the last step has reached a crash point, or has replied to a client.
    fn crash_states(&self) -> usize {
        0
    }

    /// The programs that run on a machine.
    fn programs(&self) -> Vec<RunningProgram<'_>> {
        Vec::new()
    }

    /// Whether the node is a server that leads.
    fn is_leader(&self) -> bool {
        false
    }

    /// The role of a server when it crashed, such as ` (primary of v3)`.
    fn role_text(&self) -> String;
}

/// An input of a process other than a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stimulus {
    /// The process was booted.
    Start,
    /// A client gets work.
    Command,
    /// The process will stop soon.
    Drain,
    /// A write has ended.
    Written {
        /// The token of the write.
        token: Token,
        /// Whether the disk reported success.
        is_durable: bool,
    },
    /// A read has ended.
    Read,
    /// The deadline of the process is due.
    Deadline,
}

/// Something that happens in a run. A text beside a write or an incident is the name of its zone.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "the views have texts of their own")]
pub enum Notice<'a> {
    /// An event of the event loop is about to run. Its number counts from one, and the trace covers
    /// everything before it.
    EventBegins(u64, &'a Trace),
    /// A process sent a packet. A notice of its outcome follows.
    PacketSent(PacketView<'a>),
    /// The network dropped a packet, at the time of sending or arrival.
    PacketDropped(PacketView<'a>, Dropped),
    /// The network delays a packet by more than the jitter of its link, until this time.
    PacketLate(PacketView<'a>, Time),
    /// The network duplicated a packet. The duplicate arrives at this time.
    PacketDuplicated(PacketView<'a>, Time),
    /// A packet arrived, and the process is about to take it.
    PacketDelivered(PacketView<'a>),
    /// A process is about to take an input other than a packet.
    Stimulus(NodeIndex, Stimulus),
    /// A write started.
    WriteStarted(&'a Write, &'static str),
    /// A write was reported durable.
    WriteCompleted(&'a Write, &'static str),
    /// A crash or a failure ended a write.
    WriteResolved(&'a Write, &'static str, Resolution),
    /// A disk fault took effect.
    DiskIncident(&'a DiskIncident, &'static str),
    /// A process crashed. Its writes under way are resolved next.
    NodeCrashed(NodeIndex, &'a dyn NodeView),
    /// A process was booted and is about to take its first input.
    NodeBooted(NodeIndex, Incarnation),
    /// A process reported an event.
    Event(NodeIndex, &'a dyn EventView),
    /// The [marks](super::Monitor::marks) that hold after the step which is about to end, if any do.
    Marks(u64),
    /// All effects of a step were carried out. A step that a crash interrupts has no such notice.
    AfterStep(NodeIndex, &'a dyn NodeView),
    /// A process panicked with this message. The world has stopped for good.
    Panicked(NodeIndex, &'a str),
    /// The scenario's step with this index begins, and affects these nodes.
    StepBegins(usize, NodeSet),
    /// The scenario's step with this index ends.
    StepEnds(usize),
    /// A fault begins, and affects these nodes.
    FaultBegins(&'a Fault, NodeSet),
    /// A fault that lasts is lifted.
    FaultEnds(&'a Fault),
    /// All faults of the network and of these nodes end, without [`Self::FaultEnds`].
    FaultsStop(NodeSet),
    /// A step other than a fault is done: a request is sent, or an expectation is met.
    StepDone(&'a str),
    /// The run enters its next phase.
    PhaseBegins(&'a str),
}

/// Watches a run, which may happen on another thread.
pub trait Listener: Any + Send {
    /// Whether the listener can watch the same scenario again, from [`Self::run_begins`] on.
    ///
    /// Long runs prune their history. If that history turns out to be needed, the run is repeated
    /// without pruning. A run is never pruned if its listener is not repeatable.
    fn is_repeatable(&self) -> bool {
        false
    }

    /// A run is about to begin.
    fn run_begins(&mut self) {}

    /// Something happens at the time `now`.
    fn notify(&mut self, now: Time, notice: Notice<'_>);
}

/// No listener.
impl Listener for () {
    fn is_repeatable(&self) -> bool {
        true
    }

    fn notify(&mut self, _: Time, _: Notice<'_>) {}
}

/// Both listeners, the first one first.
impl<A: Listener, B: Listener> Listener for (A, B) {
    fn is_repeatable(&self) -> bool {
        self.0.is_repeatable() && self.1.is_repeatable()
    }

    fn run_begins(&mut self) {
        self.0.run_begins();
        self.1.run_begins();
    }

    fn notify(&mut self, now: Time, notice: Notice<'_>) {
        self.0.notify(now, notice);
        self.1.notify(now, notice);
    }
}

/// The listener that a run returns, with its type.
pub(crate) fn downcast<L: Listener>(listener: Box<dyn Listener>) -> L {
    let listener: Box<dyn Any> = listener;
    *listener.downcast().expect("a run returns its own listener")
}
