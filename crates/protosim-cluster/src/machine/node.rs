//! A machine as a node of the engine: its clocks, its packets and its power.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::sync::Arc;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::process::{Context, Input, MessageInfo, Process};
use protosim_engine::engine::random::Keyed;
use protosim_engine::engine::{
    Boot, Intervention, LocalTime, Mutation, NodeIndex, NodeSet, Seed, Span,
};
use protosim_engine::run::NOT_SIMULATED;
use protosim_kernel::{self as kernel, Clocks, Core, Exit, Packet, SharedChange, Storage, Stream};
use protosim_linux::Host;

use super::agent::{Agent, Counters, Machine, Work};
use super::event::{self, Event};
use super::outage::Outages;
use super::supervisor::{Goal, Purpose, Supervisor};
use super::{assertions, provision};
use crate::config::{Config, MachineConfig, Program, address};
use crate::dns::{NAME_SERVER, Queries, Zone};

/// The monotonic clock of a machine when its first program starts. Zero often means "never".
const UPTIME: Span = Span::from_secs(1);

/// The latest wall clock, in the year 2116. Linux accepts no time that is near an overflow either.
const WALL_MAX: u64 = 1 << 62;

/// The headers of IPv4 and TCP, in bytes.
const HEADERS: usize = 40;

/// What all nodes of one world share.
#[derive(Clone, Debug)]
pub(crate) struct RunContext {
    pub(crate) host: Rc<Host>,
    pub(crate) config: Arc<Config>,
    /// The number of machines that take part.
    pub(crate) nodes: u8,
    /// How long the machines have run before this world.
    pub(crate) age: Span,
    /// Whether each segment with data travels in two parts.
    pub(crate) splits: bool,
    /// Which of the draws decides about power losses.
    pub(crate) draw: u32,
    pub(crate) mutation: Option<Mutation>,
    /// The places in the code for which the triggers of the scenario wait.
    pub(crate) failpoints: Vec<&'static str>,
    /// The machines without power. The monitor keeps it up to date.
    pub(crate) off: Cell<NodeSet>,
    /// The number of spin loops that were known at the start.
    pub(crate) spin_loops: usize,
    /// The process whose crash is a violation, until the monitor takes it.
    pub(crate) core: RefCell<Option<Core>>,
    pub(crate) zone: RefCell<Zone>,
    /// For each machine with a shared volume, the changes of the others that it has not seen yet.
    pub(crate) unseen: RefCell<BTreeMap<NodeIndex, Vec<SharedChange>>>,
}

/// The nodes that have not booted yet. Each is taken out when the engine boots it.
#[derive(Debug)]
pub struct Blueprint(pub(crate) RefCell<Vec<Option<Node>>>);

/// A packet, named after the input that caused it. So it keeps its name, and with that its delay
/// or loss, when the shrinker removes unrelated requests.
#[derive(Clone, Debug)]
pub struct Message {
    pub(crate) packet: Packet,
    identity: u64,
}

/// A command of the simulation to a machine.
#[derive(Clone, Debug)]
pub enum NodeCommand {
    /// Get this far.
    Reach(Goal),
    /// Begin or end a fault.
    Intervene(Intervention),
    /// The faults stop, so no further thread is held.
    EndHolds,
    /// See [`Agent::assign`].
    Work(Work),
    /// See [`Agent::on_message`].
    Message(Arc<dyn Any + Send + Sync>),
    /// The run ends: report unfinished lines, and panics that have begun.
    FlushOutput,
    /// Create the file at this path, with this text.
    Install(&'static str, String),
    /// Run a program, and keep its output.
    Exec(Arc<Program>),
    /// Press keys of the user's terminal.
    Type(Vec<u8>),
}

/// What a command has printed on a machine, and how it has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Execution {
    /// The lines of its standard output.
    pub stdout: Vec<String>,
    /// The lines of its standard error.
    pub stderr: Vec<String>,
    /// `None` while it runs.
    pub exit: Option<Exit>,
}

/// A machine in the world of the engine.
#[derive(Debug)]
pub struct Node {
    pub(crate) machine: Machine,
    /// At most one for each workload.
    pub(crate) agents: Vec<Box<dyn Agent>>,
    pub(crate) run_context: Rc<RunContext>,
    /// Its packets that were under way at the end of the boot. The run sends them again.
    pub(crate) in_flight: Vec<(NodeIndex, Message)>,
    /// The system calls that no observer has taken yet.
    pub(crate) syscalls: RefCell<Vec<kernel::TracedCall>>,
    /// The words of the crash point or the failpoint at which the last step has ended.
    pub(crate) crash_point: Option<String>,
    /// How often it has got [`NodeCommand::Exec`].
    pub executions: u32,
    /// The result of the last one.
    pub execution: Execution,
    /// What the user's terminal has shown, until it is taken.
    pub(crate) screen: RefCell<Vec<u8>>,
    /// The number of the latest change of a file that [`Event::Unsynced`] has reported.
    unsynced: u64,
    outages: Outages,
    queries: Queries,
    /// The answers to packets that reach no running machine, and when they are due.
    errors: VecDeque<(u64, Packet)>,
    /// The node's clock at the start of the run.
    began: LocalTime,
    /// The node's clock at the last boot, and the machine's monotonic clock at that moment.
    booted: (LocalTime, u64),
    names: Keyed,
}

impl RunContext {
    /// Those of a boot: all machines take part, and nothing goes wrong.
    pub(crate) fn new(host: &Rc<Host>, config: &Arc<Config>) -> Self {
        let sharing = (0..).map(NodeIndex::new).zip(&config.machines).filter(|(_, machine)| {
            machine.mounts.iter().any(|mount| matches!(mount.storage, Storage::Shared(_)))
        });
        Self {
            host: Rc::clone(host),
            config: Arc::clone(config),
            nodes: config.names.servers + config.names.clients,
            age: Span::ZERO,
            splits: false,
            draw: 0,
            mutation: None,
            failpoints: Vec::new(),
            off: Cell::default(),
            core: RefCell::default(),
            spin_loops: host.spin_loops().len(),
            zone: RefCell::new(Zone::new(config)),
            unseen: RefCell::new(sharing.map(|(node, _)| (node, Vec::new())).collect()),
        }
    }

    /// Whether this world would repeat. It would not after a new spin loop, which a timer finds,
    /// or after a boot from a stale cache.
    pub(crate) fn is_reproducible(&self) -> bool {
        self.host.spin_loops().len() == self.spin_loops && !self.host.is_stale()
    }

    /// A kernel with the first files of the machine at `node`.
    fn kernel(
        &self,
        node: NodeIndex,
        own: &MachineConfig,
        seed: Seed,
    ) -> Result<kernel::Machine, Diagnostic> {
        let config = provision::config(&self.config, node, own);
        let mut kernel = self.host.machine(config, seed.number()).map_err(|it| it.to_string())?;
        provision::add_files(&mut kernel, own).map_err(|it| it.to_string())?;
        Ok(kernel)
    }
}

impl Node {
    pub(crate) fn new(
        run_context: &Rc<RunContext>,
        node: NodeIndex,
        config: &Arc<MachineConfig>,
        seed: Seed,
    ) -> Result<Self, Diagnostic> {
        let machine = Machine {
            kernel: run_context.kernel(node, config, seed)?,
            supervisor: Supervisor::new(Arc::clone(config), &run_context.config),
            now: 0,
            uptime: 0,
            cause: 0,
            outbox: Vec::new(),
            counters: Counters::new(),
        };
        Ok(Self {
            machine,
            agents: Vec::new(),
            run_context: Rc::clone(run_context),
            in_flight: Vec::new(),
            syscalls: RefCell::default(),
            crash_point: None,
            executions: 0,
            execution: Execution::default(),
            screen: RefCell::default(),
            unsynced: 0,
            outages: Outages::default(),
            queries: Queries::default(),
            errors: VecDeque::new(),
            began: LocalTime::ZERO,
            booted: (LocalTime::ZERO, 0),
            names: Keyed::new(Seed::new(0), "packet"),
        })
    }

    /// An independent copy for another world.
    pub(crate) fn fork(&mut self, run_context: &Rc<RunContext>) -> Self {
        let machine = Machine {
            kernel: self.machine.kernel.fork(),
            supervisor: self.machine.supervisor.clone(),
            outbox: self.machine.outbox.clone(),
            counters: self.machine.counters.clone(),
            ..self.machine
        };
        Self {
            machine,
            agents: self.agents.clone(),
            run_context: Rc::clone(run_context),
            in_flight: self.in_flight.clone(),
            syscalls: RefCell::default(),
            crash_point: self.crash_point.clone(),
            execution: self.execution.clone(),
            screen: RefCell::default(),
            outages: self.outages.clone(),
            queries: self.queries.clone(),
            errors: self.errors.clone(),
            ..*self
        }
    }

    /// The agent of type `A`, if the machine has one.
    pub fn agent<A: Agent>(&self) -> Option<&A> {
        self.agents.iter().find_map(|agent| <dyn Any>::downcast_ref(&**agent))
    }

    /// The supervisor of its programs.
    pub const fn supervisor(&self) -> &Supervisor {
        &self.machine.supervisor
    }

    /// Whether the client has work left.
    pub fn is_busy(&self) -> bool {
        self.agents.iter().any(|agent| agent.is_busy())
            || self.supervisor().job(Purpose::Main).is_some()
    }

    fn receive(&mut self, Message { packet, identity }: Message) {
        self.machine.cause = identity;
        if self.outages.is_on() {
            self.machine.outbox.extend(self.outages.refuse(&packet, self.machine.uptime));
        } else if !self.agents.iter_mut().any(|agent| agent.on_packet(&mut self.machine, &packet)) {
            self.machine.kernel.receive(packet);
        }
    }

    fn obey(&mut self, order: NodeCommand) {
        let Machine { kernel, supervisor, now, uptime, .. } = &mut self.machine;
        if let NodeCommand::Intervene(Intervention::Outage { silent }) = order {
            self.outages.begin(silent);
        } else if let NodeCommand::Intervene(Intervention::EndOutage { silent }) = order {
            self.outages.end(silent);
        }
        match order {
            NodeCommand::Reach(goal) => supervisor.goal = supervisor.goal.max(goal),
            NodeCommand::Intervene(what) => supervisor.intervene(kernel, *uptime, what),
            NodeCommand::EndHolds => kernel.end_holds(),
            NodeCommand::Work(work) => {
                for agent in &mut self.agents {
                    agent.assign(*now, work.clone());
                }
            }
            NodeCommand::Message(message) => {
                for agent in &mut self.agents {
                    agent.on_message(&mut self.machine, &*message);
                }
            }
            NodeCommand::Type(keys) => kernel.type_keys(&keys),
            NodeCommand::FlushOutput => {
                kernel.end_lines();
                supervisor.report_panics();
            }
            NodeCommand::Install(path, text) => {
                let error = kernel.install(path, Some(text.as_bytes()), 0o644).err();
                supervisor.events.extend(error.map(|error| Event::Aborted(error.to_string())));
            }
            NodeCommand::Exec(program) => {
                self.executions += 1;
                self.execution = Execution::default();
                supervisor.start(kernel, Purpose::Exec, program);
            }
        }
    }

    /// Passes on its changes of shared volumes, and applies those of the other machines.
    pub(crate) fn share_volumes(&mut self, own: NodeIndex) {
        let kernel = &mut self.machine.kernel;
        let published = kernel.take_shared_changes();
        for (node, unseen) in &mut *self.run_context.unseen.borrow_mut() {
            if *node == own {
                unseen.drain(..).for_each(|change| kernel.apply_shared_change(&change));
            } else {
                unseen.extend_from_slice(&published);
            }
        }
    }

    /// Gives the programs what is due. Returns whether they have new work.
    fn feed(&mut self) -> bool {
        let Machine { kernel, supervisor, uptime, .. } = &mut self.machine;
        let mut has_work = supervisor.advance(kernel, *uptime);
        for agent in &mut self.agents {
            has_work |= agent.poll(&mut self.machine);
        }
        has_work
    }

    fn on_line(&mut self, job: kernel::Job, stream: Stream, text: String) {
        let Self { machine, agents, .. } = self;
        let config = &machine.supervisor.config;
        if config.is_client()
            && let Some(event) = assertions::verdict(&config.name, &text)
        {
            machine.emit(event);
        } else if !agents.iter_mut().any(|agent| agent.on_line(machine, job, stream, &text)) {
            machine.supervisor.on_line(machine.uptime, job, text);
        }
    }

    /// Takes an event of the kernel. Returns it if it is a packet.
    fn on_event(&mut self, event: kernel::Event) -> Option<Packet> {
        let Self { machine, agents, execution, .. } = self;
        let has = |job, purpose| machine.supervisor.job(purpose) == Some(job);
        match event {
            kernel::Event::Packet(packet) => {
                agents.iter_mut().for_each(|agent| agent.on_sent(machine.now, &packet));
                return Some(packet);
            }
            kernel::Event::Line { stream: Stream::Assertions, text, .. } => {
                for agent in agents {
                    agent.on_assertion(&text);
                }
                let supervisor = &mut machine.supervisor;
                supervisor.events.extend(assertions::read(&supervisor.config.name, &text));
            }
            kernel::Event::Line { job, stream, text } if has(job, Purpose::Exec) => {
                let Execution { stdout, stderr, .. } = execution;
                if stream == Stream::Stdout { stdout } else { stderr }.push(text);
            }
            kernel::Event::Line { job, stream, text } => {
                self.on_line(job, stream, text);
            }
            kernel::Event::Exited { job, exit } => {
                if has(job, Purpose::Exec) {
                    execution.exit = Some(exit);
                }
                let Machine { kernel, supervisor, uptime, .. } = machine;
                if let Some(exited) = supervisor.on_exit(kernel, *uptime, job, exit) {
                    for agent in agents {
                        agent.on_exit(machine, &exited);
                    }
                }
            }
            kernel::Event::Crashed { job, program, signal, has_parent, backtrace } => {
                let Machine { kernel, supervisor, uptime, .. } = machine;
                let core = kernel.take_core();
                if supervisor.on_crash(*uptime, job, (&program, has_parent), signal, &backtrace) {
                    self.run_context.core.replace(core);
                }
            }
            kernel::Event::Unsupported(what) => {
                let name = format!("{NOT_SIMULATED}{what}");
                machine.emit(Event::Mark { name, is_reached: true });
            }
            kernel::Event::Syncing(path) => machine.emit(Event::Syncing(path)),
            kernel::Event::CrashPoint(point) => {
                let words = point.to_string();
                self.crash_point = Some(words.clone());
                let renamed = point.is_rename().then_some(Event::Renamed);
                machine.emit(Event::CrashPoint(words));
                machine.supervisor.events.extend(renamed);
            }
            kernel::Event::Reached(place) => {
                self.crash_point = Some(format!("at `{place}`"));
                machine.emit(Event::Reached(place));
            }
            kernel::Event::Held { thread, at, span } => {
                machine.supervisor.on_hold(thread, at, span);
            }
            kernel::Event::Released { thread, overtaker } => {
                let note = format!("releases thread {thread}, overtaken by {overtaker}");
                machine.emit(Event::Noted(note));
            }
            kernel::Event::Call(call) => self.syscalls.get_mut().push(*call),
            kernel::Event::Failed(reason) => {
                let name = &machine.supervisor.config.name;
                machine.emit(Event::Aborted(format!("{name}: {reason}")));
            }
        }
        None
    }

    /// The event for a reply to a client that a power loss at this moment may take back.
    fn unsynced(&mut self, packet: &Packet) -> Option<Event> {
        let config = &self.run_context.config;
        let clients = address(config.names.servers)..address(self.run_context.nodes);
        let is_reply = !packet.data().is_empty() && clients.contains(&packet.to);
        if !config.load.reports_unsynced_replies || !is_reply {
            return None;
        }
        let path;
        (self.unsynced, path) = self.machine.kernel.unsynced_since(self.unsynced)?;
        Some(Event::Unsynced(path))
    }

    /// Passes the events so far to the engine, and then these packets.
    fn flush(
        &mut self,
        packets: impl IntoIterator<Item = Packet>,
        context: &mut Context<'_, Self>,
    ) {
        self.machine.supervisor.events.drain(..).for_each(|event| context.event(event));
        packets.into_iter().for_each(|packet| self.send(&packet, context));
    }

    fn ask_name_server(&mut self, packet: &Packet, context: &mut Context<'_, Self>) {
        let (zone, now) = (self.run_context.zone.borrow(), self.machine.uptime);
        if let Some(error) = packet.unanswered() {
            let name = format!("{NOT_SIMULATED}DNS over TCP");
            context.event(Event::Mark { name, is_reached: true });
            self.errors.push_back((now + Packet::UNANSWERED_AFTER, error));
        } else if let Some(text) = self.queries.ask(&zone, context.node(), packet, now) {
            context.event(Event::Noted(text));
        }
    }

    /// The main address of the machine that gets a packet.
    fn route(&self, packet: &Packet, context: &mut Context<'_, Self>) -> Ipv4Addr {
        let zone = self.run_context.zone.borrow();
        let Some(lease) = zone.lease(packet.to) else { return packet.to };
        if !zone.has_expired(lease) || packet.continues_connection() {
            return address(lease.machine.number());
        }
        context.event(Event::Noted(format!(
            "uses {}, an expired address of {}",
            packet.to, lease.name
        )));
        packet.to
    }

    fn send(&mut self, packet: &Packet, context: &mut Context<'_, Self>) {
        if packet.to == NAME_SERVER {
            return self.ask_name_server(packet, context);
        }
        if packet.to == provision::AGENT_ADDRESS && self.supervisor().config.agent_host.is_some() {
            if let Some(answer) = self.agents.iter_mut().find_map(|agent| agent.serve(packet)) {
                self.errors.push_front((self.machine.uptime + 1, answer));
            }
            return;
        }
        if self.outages.swallow(packet) {
            return;
        }
        let to = self.route(packet, context);
        let (me, RunContext { nodes, splits, off, .. }) = (context.node(), &*self.run_context);
        let identity = self.names.name(me.number().into(), self.machine.cause);
        let is_for_all = packet.to.is_multicast() || packet.to.octets()[3] == 255;
        let mut is_heard = is_for_all;
        for node in NodeIndex::first(*nodes) {
            if is_for_all && node != me || address(node.number()) == to {
                let parts = splits.then(|| packet.split(identity)).flatten();
                for packet in parts.map_or_else(|| vec![packet.clone()], Vec::from) {
                    context.send(node, Message { packet, identity });
                }
                is_heard |= !off.get().contains(node);
            }
        }
        if !is_heard && let Some(error) = packet.unanswered() {
            self.errors.push_back((self.machine.uptime + Packet::UNANSWERED_AFTER, error));
        }
    }
}

impl Process for Node {
    type Message = Message;
    type Event = Event;
    type Command = NodeCommand;
    type Blueprint = Blueprint;
    type Disks = protosim_engine::engine::disk::NoDisks;

    const MESSAGE_KINDS: &'static [&'static str] = Packet::KINDS;
    const EVENT_KINDS: &'static [&'static str] = event::KINDS;
    const ZONES: &'static [&'static str] = &[];

    fn describe(Message { packet, identity }: &Message) -> MessageInfo {
        MessageInfo {
            kind: packet.kind(),
            identity: *identity,
            digest: packet.digest(),
            size: u32::try_from(packet.data().len() + HEADERS).unwrap_or(u32::MAX),
            resent_after: Span::ZERO,
        }
    }

    fn intervention(what: Intervention) -> Option<NodeCommand> {
        Some(NodeCommand::Intervene(what))
    }

    fn boot(Blueprint(nodes): &Blueprint, boot: &Boot) -> Self {
        let mut node = nodes.borrow_mut()[boot.node.index()].take().expect("a node boots once");
        node.machine.kernel.reseed(boot.seed.number());
        node.machine.counters.clear();
        node.agents.iter_mut().for_each(|agent| agent.reseed(boot.seed));
        let booted = (boot.now, UPTIME.plus(node.run_context.age).as_ns());
        Self { began: boot.now, booted, ..node }
    }

    /// The engine calls this after a crash, which is a power loss of the machine.
    fn reboot(&mut self, _: &Blueprint, boot: &Boot) {
        let Machine { kernel, supervisor, .. } = &mut self.machine;
        let seed = boot.seed.derive("power loss", self.run_context.draw.into());
        supervisor.lose_power(kernel, seed.number());
        if self.run_context.mutation == Some(Mutation::DiskLost) {
            match self.run_context.kernel(boot.node, &supervisor.config, boot.seed) {
                Ok(new) => *kernel = new,
                Err(error) => supervisor.events.push(Event::Aborted(error.to_string())),
            }
            supervisor.lose_disk();
        }
        kernel.reseed(boot.seed.number());
        self.errors.clear();
        (self.outages, self.queries) = Default::default();
        self.agents.iter_mut().for_each(|agent| agent.lose_power());
        self.booted = (boot.now, UPTIME.as_ns());
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, context: &mut Context<'_, Self>) {
        for (node, message) in std::mem::take(&mut self.in_flight) {
            if node.number() < self.run_context.nodes {
                context.send(node, message);
            }
        }
        let monotonic = self.booted.1 + now.since(self.booted.0).as_ns();
        let realtime = context.wall().plus(self.run_context.age).as_ns().min(WALL_MAX);
        self.machine.kernel.set_clocks(Clocks { monotonic, realtime });
        self.machine.now = now.since(self.began).as_ns();
        self.machine.uptime = monotonic;
        self.machine.cause = monotonic;
        self.crash_point = None;
        self.share_volumes(context.node());
        while let Some((_, error)) = self.errors.pop_front_if(|(due, _)| *due <= monotonic) {
            self.machine.kernel.receive(error);
        }
        for answer in self.queries.answers(&self.run_context.zone.borrow(), monotonic) {
            self.machine.kernel.receive(answer);
        }
        if let Input::Message { message, .. } = input {
            self.receive(message);
        } else if let Input::Command(order) = input {
            self.obey(order);
        }
        let places = self.run_context.failpoints.iter().copied();
        self.machine
            .kernel
            .set_failpoints(places.filter(|it| context.is_awaited(&Event::Reached(it))));
        self.feed();
        loop {
            let events = self.machine.kernel.run();
            self.machine.supervisor.on_disk_errors(self.machine.kernel.disk_errors());
            for event in events {
                let packet = self.on_event(event);
                let unsynced = packet.as_ref().and_then(|packet| self.unsynced(packet));
                self.flush(packet, context);
                // A fault at this event must not keep the reply from leaving.
                unsynced.into_iter().for_each(|event| context.event(event));
            }
            let has_work = self.feed();
            let packets = std::mem::take(&mut self.machine.outbox);
            self.flush(packets, context);
            // A fault that waits for a crash point must find the machine there.
            if !has_work || self.crash_point.is_some() {
                break;
            }
        }
        self.share_volumes(context.node());
        self.screen.get_mut().extend(self.machine.kernel.take_screen());
        context.digest(self.machine.kernel.hash());
    }

    fn deadline(&self) -> Option<LocalTime> {
        let Machine { kernel, supervisor, .. } = &self.machine;
        let (booted, uptime) = self.booted;
        let own = kernel.deadline().into_iter().chain(supervisor.deadline());
        let own =
            own.chain(self.errors.front().map(|(due, _)| *due)).chain(self.queries.deadline());
        let own = own.map(|time| booted.plus(Span::from_ns(time.saturating_sub(uptime))));
        if !supervisor.is_ready() {
            return own.min();
        }
        let agent = self.agents.iter().filter_map(|agent| agent.deadline());
        own.chain(agent.map(|elapsed| self.began.plus(Span::from_ns(elapsed)))).min()
    }
}
