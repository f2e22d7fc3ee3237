//! A simulated world: nodes with clocks and disks, the network between them, and the queue of
//! events.
//!
//! Events run one at a time, in exact order. Between events the driver may change the world: see
//! [`super::control`].
//!
//! A *step* gives one input to the process of a node, which answers with *effects* such as packets.
//! The *blueprint* is the data from which processes are booted.

use std::any::Any;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use slab::Slab;

use super::breakpoint::{BreakpointHit, BreakpointId, Breakpoints, Pattern};
use super::clock::{Clock, ORIGIN, SKEW_PPM_MAX};
use super::disk::{DiskEvent, DiskFailureMode, DiskRates, Disks};
use super::mutation::Mutation;
use super::network::{Dropped, LinkRates, Network};
use super::node::{Incarnation, NodeIndex, NodeSet};
use super::observer::Observer;
use super::process::{Effects, Process};
use super::pulse::Pulse;
use super::queue::Queue;
use super::random::{Keyed, MILLION, Seed};
use super::time::{LocalTime, Span, Time};
use super::trace::Trace;

/// The parameters of a world, apart from its seed.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// The number of nodes.
    pub nodes: u8,
    /// The behaviour of links without faults.
    pub links: LinkRates,
    /// The behaviour of disks.
    pub disks: DiskRates,
    /// The monotonic clocks at the start of the run: see [`Self::clock`].
    pub uptime: Span,
    /// The number of events after which a run stops with [`Stop::Budget`].
    pub events_max: u64,
    /// A deliberate bug, and the nodes that have it.
    pub mutation: Option<(Mutation, NodeSet)>,
}

impl Setup {
    /// `nodes` nodes with healthy links and disks, and no event limit.
    #[must_use]
    pub fn of(nodes: u8) -> Self {
        Self {
            nodes,
            links: LinkRates::default(),
            disks: DiskRates::default(),
            uptime: UPTIME,
            events_max: u64::MAX,
            mutation: None,
        }
    }

    /// The deliberate bug of `node`.
    #[inline]
    pub(super) fn mutation_of(&self, node: NodeIndex) -> Option<Mutation> {
        let (mutation, nodes) = self.mutation?;
        nodes.contains(node).then_some(mutation)
    }

    /// The clock of `node` at the start of the run.
    ///
    /// If the uptime isn't the usual one, the clocks are unrelated, as on real machines. Half of
    /// them show up to a second less, so that they wrap during the run, but not together.
    pub(super) fn clock(&self, seed: Seed, node: NodeIndex) -> Clock {
        if self.uptime == UPTIME {
            return Clock::default();
        }
        let dice = Keyed::new(seed, "uptime").dice(node.number().into(), 0);
        let lag_max = if dice.chance_ppm(1, MILLION / 2) { UPTIME } else { self.uptime };
        let lag = dice.up_to(0, lag_max.as_ns());
        let local = LocalTime::from_ns(self.uptime.as_ns().saturating_sub(lag));
        Clock::starting_at(local.max(ORIGIN))
    }
}

/// The usual uptime at the start of a run.
pub const UPTIME: Span = ORIGIN.since(LocalTime::ZERO);

/// The most packets, disk requests and timers that may be under way. Work that multiplies would
/// use up the real memory before any other limit is reached.
pub const PENDING_MAX: usize = 250_000;

/// The reason why a run stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stop {
    /// All events up to the limit have run.
    Reached,
    /// The event queue is empty.
    Idle,
    /// A breakpoint was hit: see [`World::take_hit`].
    BreakpointHit,
    /// An observer ended the run.
    Observer,
    /// The run has used up [`Setup::events_max`].
    Budget,
    /// More than [`PENDING_MAX`] events are scheduled.
    Flood,
    /// A process panicked. The world doesn't run on.
    Panicked(Panicked),
}

/// A panic of a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Panicked {
    /// The node of the process.
    pub node: NodeIndex,
    /// The panic message.
    pub message: String,
}

/// The message of a panic with this payload.
pub(crate) fn message_of(payload: &(dyn Any + Send)) -> String {
    if let Some(text) = payload.downcast_ref::<&str>() {
        return (*text).to_owned();
    }
    if let Some(text) = payload.downcast_ref::<String>() {
        return text.clone();
    }
    "a panic without a message".to_owned()
}

/// Event counts since the start of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Events of the event loop.
    pub events: u64,
    /// Inputs that processes took.
    pub steps: u64,
    /// Packets sent.
    pub sent: u64,
    /// The wire size of the packets sent, in bytes.
    pub sent_bytes: u64,
    /// Packets delivered, copies included.
    pub delivered: u64,
    /// Packets that the network duplicated.
    pub duplicated: u64,
    /// Packets dropped, copies included, by [`Dropped::index`].
    pub dropped: [u64; Dropped::COUNT],
    /// Writes started.
    pub writes: u64,
    /// Crashed processes.
    pub crashes: u64,
    /// Crashes during a write.
    pub crashes_while_writing: u64,
    /// Writes under way at a crash.
    pub writes_resolved: u64,
    /// Writes that a crash tore.
    pub writes_torn: u64,
    /// Commands dropped because their node was down.
    pub commands_dropped: u64,
    /// Inputs that waited for a busy process.
    pub inputs_queued: u64,
    /// Reads and writes that met a hung disk.
    pub requests_hung: u64,
}

/// A scheduled event. It holds only numbers, so that the queue stays small.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scheduled {
    /// A packet reaches its node.
    Arrive { packet: usize },
    /// A process takes a packet that has reached its node.
    Deliver { packet: usize },
    /// A disk request may be complete.
    Disk(DiskEvent),
    /// A deadline may be due.
    Wake { node: NodeIndex },
    /// A command reaches its node.
    Command { node: NodeIndex, command: usize },
    /// A process learns that it will stop soon.
    Drain { node: NodeIndex },
    /// A process boots.
    Boot { node: NodeIndex },
    /// A node that was paused or busy takes the next input that waits for it.
    TakeWaiting { node: NodeIndex },
}

/// The state of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// The process runs.
    Up,
    /// The process is about to boot.
    Booting,
    /// The node has no process.
    Down,
}

/// The engine's record of one node. It outlives the node's processes.
#[derive(Debug)]
pub(super) struct Node<P> {
    pub(super) state: NodeState,
    /// The process. After a crash it stays here, so that the next one can reuse its memory.
    pub(super) process: Option<P>,

    pub(super) incarnation: Incarnation,
    pub(super) boots: u32,
    pub(super) clock: Clock,
    /// The earliest [`Scheduled::Wake`] in the queue that is still valid.
    pub(super) wake: Option<Time>,
    /// The deadline that `wake` covers.
    pub(super) deadline: Option<LocalTime>,
    /// The number of faults that pause the node.
    pub(super) pauses: u32,
    /// The end of the last step that took virtual time.
    pub(super) busy_until: Time,
    /// The virtual time that a fault adds to each step.
    pub(super) step_cost: Span,
    /// The latency in percent and the failures of its disk, once a fault has set them.
    pub(super) disk: Option<(u64, DiskFailureMode)>,
    /// The inputs that wait while the node is paused or busy, oldest first.
    pub(super) backlog: VecDeque<Scheduled>,
}

/// A simulated world.
///
/// The same blueprint, setup, seed and calls always give the same run and the same
/// [`World::trace_hash`].
#[derive(Debug)]
pub struct World<P: Process, O: Observer<P> = ()> {
    pub(super) blueprint: P::Blueprint,
    pub(super) seed: Seed,
    pub(super) setup: Setup,
    pub(super) now: Time,
    pub(super) queue: Queue<Scheduled>,
    pub(super) nodes: Vec<Node<P>>,
    pub(super) network: Network<P::Message>,
    pub(super) disk: P::Disks,
    pub(super) commands: Slab<P::Command>,
    pub(super) effects: Effects<P>,
    /// The node whose effects are being carried out. It stays set while the driver handles a
    /// breakpoint.
    pub(super) acting: Option<NodeIndex>,
    /// The node whose process is running. It distinguishes a panic of the process from one of the
    /// engine.
    pub(super) stepping: Option<NodeIndex>,
    /// Shows the current step to the watchdog's thread, which reports endless loops.
    pub(super) pulse: Arc<Pulse>,
    pub(super) breakpoints: Breakpoints,
    pub(super) trace: Trace,
    pub(super) counters: Counters,
    pub(super) observer: O,
    panicked: Option<Panicked>,
    pub(super) read_buffer: <P::Disks as Disks>::ReadBuffer,
}

impl<P: Process, O: Observer<P>> World<P, O> {
    /// A world at time zero, with all nodes about to boot.
    ///
    /// # Panics
    /// If `setup` has no nodes or too many, or if `P` has more than 64 kinds of messages, events or
    /// zones.
    #[must_use]
    pub fn new(blueprint: P::Blueprint, setup: Setup, seed: Seed, observer: O) -> Self {
        for names in [P::MESSAGE_KINDS, P::EVENT_KINDS, P::ZONES] {
            // Breakpoints and links keep sets of kinds in one word.
            assert!(names.len() <= u64::BITS as usize);
        }
        let mut world = Self {
            blueprint,
            seed,
            setup,
            now: Time::ZERO,
            queue: Queue::default(),
            nodes: Vec::new(),
            network: Network::new(seed, setup.nodes, P::MESSAGE_KINDS.len(), setup.links),
            disk: P::Disks::create(seed, setup.nodes, P::ZONES.len(), setup.disks),
            commands: Slab::new(),
            effects: Effects::default(),
            acting: None,
            stepping: None,
            pulse: Arc::default(),
            breakpoints: Breakpoints::default(),
            trace: Trace::default(),
            counters: Counters::default(),
            observer,
            panicked: None,
            read_buffer: Default::default(),
        };
        world.start();
        world
    }

    /// A copy of this world that runs independently, with the same trace hash so far. `fork`
    /// copies a process.
    #[must_use]
    pub fn fork(
        &mut self,
        blueprint: P::Blueprint,
        observer: O,
        mut fork: impl FnMut(&mut P) -> P,
    ) -> Self
    where
        P: Process<Command: Clone, Event: Clone>,
    {
        let fork_node = |node: &mut Node<P>| Node {
            process: node.process.as_mut().map(&mut fork),
            backlog: node.backlog.clone(),
            ..*node
        };
        Self {
            blueprint,
            observer,
            nodes: self.nodes.iter_mut().map(fork_node).collect(),
            queue: self.queue.clone(),
            network: self.network.clone(),
            disk: self.disk.clone(),
            commands: self.commands.clone(),
            effects: Effects {
                list: self.effects.list.clone(),
                commands: Vec::new(),
                ..self.effects
            },
            pulse: Arc::default(),
            breakpoints: self.breakpoints.clone(),
            trace: self.trace.clone(),
            panicked: self.panicked.clone(),
            read_buffer: Default::default(),
            ..*self
        }
    }

    /// Draws the outcomes of all later packets, disk requests and processes from another seed.
    pub fn reseed(&mut self, seed: Seed) {
        self.seed = seed;
        self.network.reseed(seed);
        self.disk.reseed(seed);
    }

    /// Starts a new run. Blueprint and observer stay the same, and processes reuse their memory.
    pub fn reset(&mut self, setup: Setup, seed: Seed) {
        self.seed = seed;
        self.setup = setup;
        self.now = Time::ZERO;
        self.queue = Queue::default();
        self.network = Network::new(seed, setup.nodes, P::MESSAGE_KINDS.len(), setup.links);
        self.disk = P::Disks::create(seed, setup.nodes, P::ZONES.len(), setup.disks);
        self.commands = Slab::new();
        self.effects = Effects::default();
        self.acting = None;
        self.stepping = None;
        self.breakpoints = Breakpoints::default();
        self.trace = Trace::default();
        self.counters = Counters::default();
        if self.panicked.take().is_some() {
            // A process that panicked may be in any state, so its memory isn't reused.
            self.nodes.clear();
        }
        self.start();
    }

    /// Lets all nodes boot at time zero.
    fn start(&mut self) {
        let Self { seed, setup, .. } = *self;
        assert!(setup.nodes > 0 && setup.nodes <= NodeIndex::COUNT_MAX);
        let mut processes = std::mem::take(&mut self.nodes).into_iter().map(|node| node.process);
        for index in NodeIndex::first(setup.nodes) {
            let mut node = Node::new(setup.clock(seed, index), processes.next().flatten());
            if index.number() == 0 && setup.mutation_of(index) == Some(Mutation::SlowClock) {
                node.clock.set_skew(Time::ZERO, -SKEW_PPM_MAX);
            }
            self.nodes.push(node);
            self.queue.push(Time::ZERO, Scheduled::Boot { node: index });
        }
        self.trace.add([seed.number(), setup.nodes.into()]);
    }

    /// Runs until `limit`, or until a breakpoint, the observer, the budget or a panic stops the
    /// run.
    ///
    /// Without an early stop the time is `limit` afterwards, unless that is [`Time::MAX`].
    pub fn run_until(&mut self, limit: Time) -> Stop {
        self.run_events(limit, u64::MAX)
    }

    /// As [`Self::run_until`], for at most `count` events. After those it stops with
    /// [`Stop::Budget`].
    pub fn run_events(&mut self, limit: Time, count: u64) -> Stop {
        if let Some(panicked) = &self.panicked {
            return Stop::Panicked(panicked.clone());
        }

        let events_max = self.setup.events_max.min(self.counters.events.saturating_add(count));
        match catch_unwind(AssertUnwindSafe(|| self.run(limit, events_max))) {
            Ok(stop) => stop,
            Err(payload) => self.on_panic(payload),
        }
    }

    /// Moves [`Setup::events_max`], so that `count` more events can happen.
    pub(crate) const fn allow_events(&mut self, count: u64) {
        self.setup.events_max = self.counters.events.saturating_add(count);
    }

    fn run(&mut self, limit: Time, events_max: u64) -> Stop {
        loop {
            // A breakpoint has interrupted the effects of the last step.
            if self.acting.is_some() {
                self.apply_effects();
            }
            if self.breakpoints.is_hit() {
                return Stop::BreakpointHit;
            }
            if self.observer.stops() {
                return Stop::Observer;
            }
            if self.counters.events >= events_max {
                return Stop::Budget;
            }
            if self.queue.len() > PENDING_MAX {
                return Stop::Flood;
            }

            let Some((time, scheduled)) = self.queue.pop_until(limit) else {
                if limit != Time::MAX {
                    self.now = limit.max(self.now);
                }
                return if self.queue.is_empty() { Stop::Idle } else { Stop::Reached };
            };
            self.now = time;
            self.counters.events += 1;
            self.observer.event_begins(time, self.counters.events, &self.trace);
            self.dispatch(scheduled);
        }
    }

    fn on_panic(&mut self, payload: Box<dyn Any + Send>) -> Stop {
        // A panic outside a step comes from the simulator or an observer, not from a process.
        let Some(node) = self.stepping else { resume_unwind(payload) };
        self.pulse.end();
        let message = message_of(&*payload);
        self.observer.panicked(self.now, node, &message);
        let panicked = Panicked { node, message };
        self.panicked = Some(panicked.clone());
        Stop::Panicked(panicked)
    }

    /// Shows the steps of this world to another thread.
    pub(crate) fn pulse(&self) -> Arc<Pulse> {
        Arc::clone(&self.pulse)
    }

    /// Sets a breakpoint on the `nth` observation of `pattern` from now on.
    ///
    /// The run stops there with [`Stop::BreakpointHit`], if necessary between two effects of a
    /// step. If the driver then crashes the node, the remaining effects are dropped.
    pub fn watch(&mut self, pattern: Pattern, nth: u32) -> BreakpointId {
        self.breakpoints.add(pattern, nth)
    }

    /// Stops watching for the pattern of a breakpoint.
    pub fn remove_breakpoint(&mut self, id: BreakpointId) {
        self.breakpoints.remove(id);
    }

    /// Takes the oldest hit. A world doesn't run while hits are left.
    pub fn take_hit(&mut self) -> Option<BreakpointHit> {
        self.breakpoints.take_hit()
    }
}

impl<P> Node<P> {
    /// A node that is about to boot, perhaps in the memory of a `process` of the last run.
    const fn new(clock: Clock, process: Option<P>) -> Self {
        Self {
            state: NodeState::Booting,
            process,
            incarnation: Incarnation::FIRST,
            boots: 0,
            clock,
            wake: None,
            deadline: None,
            pauses: 0,
            busy_until: Time::ZERO,
            step_cost: Span::ZERO,
            disk: None,
            backlog: VecDeque::new(),
        }
    }

    /// Whether the node can take an input at `now`.
    pub(super) fn is_free(&self, now: Time) -> bool {
        self.pauses == 0 && self.busy_until <= now
    }
}
