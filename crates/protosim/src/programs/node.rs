//! A machine as a node of the engine: its clocks, its packets and its power.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use protosim_engine::engine::process::{Context, Input, MessageInfo, Process, identity_of_text};
use protosim_engine::engine::random::Keyed;
use protosim_engine::engine::{
    Boot, Intervention, LocalTime, Mutation, NodeIndex, NodeSet, Seed, Span,
};
use protosim_engine::format;
use protosim_engine::run::NOT_SIMULATED;
use protosim_kernel::{self as kernel, Clocks, Config, Exit, Machine, Packet, Stream};
use protosim_linux::Host;

use super::assertions;
use super::client::{self, Client, Work};
use super::event::{self, Event};
use super::maelstrom::{self, Finals, Peer};
use super::operation::{Answer, Operation, Reply};
use super::project::{Load, Plan, Program, Project};
use super::supervisor::{Goal, Purpose, Supervisor};

/// The monotonic clock of a machine when its first program starts. Zero often means "never".
const UPTIME: Span = Span::from_secs(1);

/// The latest wall clock, in the year 2116. Linux accepts no time that is near an overflow either.
const WALL_MAX: u64 = 1 << 62;

/// The headers of IPv4 and TCP, in bytes.
const HEADERS: usize = 40;

/// A machine and the state of its programs.
#[derive(Debug)]
pub(super) struct Computer<M = Machine> {
    pub(super) machine: M,
    pub(super) supervisor: Supervisor,
    pub(super) peer: Option<Peer>,
    /// Its packets that were under way at the end of the boot. The run sends them again.
    pub(super) in_flight: Vec<(NodeIndex, Message)>,
    /// The errors for packets to addresses without a running machine, and when they are due.
    pub(super) errors: VecDeque<(u64, Packet)>,
}

impl Computer {
    pub(super) fn new(host: &Host, plan: &'static Plan, seed: Seed) -> Result<Self, String> {
        let project = Project::get();
        let hosts = project.machines.iter().map(|it| (it.name.clone(), it.address)).collect();
        let visible = project.host.shared.clone();
        let config = Config { hosts, visible, ..Config::new(&plan.name, plan.address) };
        let mut machine = host.machine(config, seed.number())?;
        for (path, text) in &plan.files {
            let mode = if text.starts_with("#!") { 0o755 } else { 0o644 };
            machine.install(path, Some(text.as_bytes()), mode)?;
        }
        Ok(Self {
            machine,
            supervisor: Supervisor::new(plan),
            peer: Peer::new(plan),
            in_flight: Vec::new(),
            errors: VecDeque::new(),
        })
    }
}

/// The parameters of all nodes.
#[derive(Debug)]
pub(crate) struct Blueprint {
    pub(super) host: Rc<Host>,
    /// Each node takes its own when it boots.
    pub(super) computers: RefCell<Vec<Option<Computer>>>,
    /// How long the computers have run before this world.
    pub(super) age: Span,
    pub(super) clients: client::Settings,
    pub(super) is_traced: bool,
    /// Which of the draws decides about power losses.
    pub(super) draw: u32,
    /// Whether each segment with data travels in two parts.
    pub(super) splits: bool,
    /// The machines without power. The monitor keeps it up to date.
    pub(super) off: Rc<Cell<NodeSet>>,
}

/// A packet, named after the input that caused it. So it keeps its name, and with that its delay
/// or loss, when the shrinker removes unrelated requests.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(super) packet: Packet,
    identity: u64,
}

/// An order of the driver.
#[derive(Debug)]
pub(crate) enum Order {
    Reach(Goal),
    Intervene(Intervention),
    /// The faults stop, so no further thread is held.
    EndHolds,
    Work(Work),
    /// Request each of these until it is `ok`.
    Finish(Vec<Operation>),
    /// The same for a client of Maelstrom.
    Conclude(Finals),
    /// The run ends: report unfinished lines, and start the command in the key `check`.
    Check,
}

#[derive(Debug)]
pub(crate) struct Node {
    pub(super) computer: Computer,
    pub(super) client: Option<Client>,
    /// The command of the workload, until it starts.
    command: Option<&'static Program>,
    /// The calls that no observer has taken yet.
    pub(super) calls: RefCell<Vec<String>>,
    /// The words of the crash point at which the last step has ended.
    pub(super) crash_point: Option<String>,
    nodes: u8,
    splits: bool,
    off: Rc<Cell<NodeSet>>,
    age: Span,
    /// The node's clock at the start of the run.
    began: LocalTime,
    /// The node's clock at the last boot, and the machine's monotonic clock at that moment.
    booted: (LocalTime, u64),
    names: Keyed,
}

impl Node {
    /// Whether the client has work left.
    pub(super) fn is_busy(&self) -> bool {
        self.client.as_ref().is_some_and(Client::is_busy)
            || self.computer.peer.as_ref().is_some_and(Peer::is_busy)
            || self.command.is_some()
            || self.computer.supervisor.job(Purpose::Workload).is_some()
    }

    /// Returns a name for the input.
    fn take(&mut self, input: Input<'_, Self>, (uptime, elapsed): (u64, u64)) -> u64 {
        let Computer { machine, supervisor, peer, errors, .. } = &mut self.computer;
        while let Some((_, error)) = errors.pop_front_if(|(due, _)| *due <= uptime) {
            machine.receive(error);
        }
        match (input, &mut self.client) {
            (Input::Message { message, .. }, client) => {
                if let Some(client) = client {
                    client.on_packet(elapsed, &message.packet);
                }
                match peer.as_mut().filter(|_| maelstrom::is_message(&message.packet)) {
                    Some(peer) => supervisor.events.extend(peer.receive(elapsed, &message.packet)),
                    None => machine.receive(message.packet),
                }
                return message.identity;
            }
            (Input::Command(Order::Reach(goal)), _) => supervisor.goal = supervisor.goal.max(goal),
            (Input::Command(Order::Intervene(what)), _) => {
                supervisor.intervene(machine, uptime, what);
            }
            (Input::Command(Order::EndHolds), _) => machine.end_holds(),
            (Input::Command(Order::Work(work)), Some(client)) => client.assign(elapsed, work),
            (Input::Command(Order::Finish(reads)), Some(client)) => client.finish(elapsed, &reads),
            (Input::Command(Order::Check), _) => {
                machine.end_lines();
                supervisor.report_panics();
                if let Some(check) =
                    supervisor.plan.check.as_ref().filter(|_| !supervisor.has_decayed)
                {
                    supervisor.start(machine, Purpose::Check, check);
                }
            }
            (Input::Command(order), _) => {
                if let Some(peer) = peer {
                    peer.obey(elapsed, order);
                }
            }
            _ => {}
        }
        uptime
    }

    /// Gives the programs what is due. Returns whether they have new work.
    fn feed(&mut self, (uptime, elapsed): (u64, u64), cause: &mut u64) -> bool {
        let Computer { machine, supervisor, peer, .. } = &mut self.computer;
        let mut has_work = supervisor.advance(machine, uptime);
        has_work |= peer.as_mut().is_some_and(|it| it.poll(elapsed, cause, machine, supervisor));
        if !supervisor.is_ready() {
            return has_work;
        }
        if let Some(command) = self.command.take() {
            has_work |= supervisor.start(machine, Purpose::Workload, command);
        }
        let Some(client) = &mut self.client else { return has_work };
        let event = client.poll(elapsed);
        if let Some(Event::GaveUp(_)) = event {
            supervisor.kill_services(machine, uptime);
            has_work = true;
        }
        if let Some(Event::Invoked(_, request)) = &event {
            *cause = identity_of_text(&request.operation.to_string());
        }
        let script = match client.pending() {
            Some(Operation::Script(name)) if event.is_some() => supervisor.plan.scripts.get(name),
            _ => None,
        };
        supervisor.events.extend(event);
        has_work |= script.is_some_and(|it| supervisor.start(machine, Purpose::Script, it));
        if let (Some(line), Some(job)) = (client.input.take(), supervisor.job(Purpose::Service(0)))
        {
            machine.write_input(job, line.as_bytes());
            has_work = true;
        }
        has_work
    }

    /// Takes an event of the machine. Returns it if it is a packet.
    fn on_event(&mut self, event: kernel::Event, (uptime, elapsed): (u64, u64)) -> Option<Packet> {
        let Computer { machine, supervisor, peer, .. } = &mut self.computer;
        match event {
            kernel::Event::Packet(packet) => {
                if let Some(client) = &mut self.client {
                    client.on_packet(elapsed, &packet);
                }
                return Some(packet);
            }
            kernel::Event::Line { stream: Stream::Assertions, text, .. } => {
                supervisor.events.extend(assertions::read(&supervisor.plan.name, &text));
            }
            kernel::Event::Line { job, stream, text } => {
                if peer.as_mut().is_some_and(|it| it.on_line((job, stream), &text, supervisor)) {
                    return None;
                }
                let is_client = supervisor.job(Purpose::Service(0)) == Some(job);
                let client = self.client.as_mut().filter(|_| is_client && stream == Stream::Stdout);
                match client.and_then(|it| Some((it, serde_json::from_str::<Reply>(&text).ok()?))) {
                    Some((client, reply)) => {
                        let had_chore = client.has_chore();
                        let commands = Some(reply.commands()).filter(|it| !it.is_empty());
                        supervisor.events.extend(commands.map(Event::Sent));
                        supervisor
                            .events
                            .extend(ends(had_chore, client.on_reply(elapsed, &reply, &text)));
                    }
                    None => supervisor.on_line(job, text),
                }
            }
            kernel::Event::Exited { job, exit } => {
                let is_script = supervisor.job(Purpose::Script) == Some(job);
                supervisor.on_exit(machine, uptime, job, exit);
                let client = self.client.as_mut().filter(|_| is_script);
                let end = client.and_then(|it| it.on_script(elapsed, exit == Exit::Code(0)));
                supervisor.events.extend(ends(true, end));
            }
            kernel::Event::Crashed { job, program, signal, backtrace } => {
                supervisor.on_crash(job, &program, signal, &backtrace);
            }
            kernel::Event::Unsupported(what) => {
                let name = format!("{NOT_SIMULATED}{what}");
                supervisor.events.push(Event::Mark { name, is_reached: true });
            }
            kernel::Event::Syncing(path) => supervisor.events.push(Event::Syncing(path)),
            kernel::Event::CrashPoint(words) => {
                self.crash_point = Some(words.clone());
                let renamed = words.starts_with("after `rename").then_some(Event::Renamed);
                supervisor.events.push(Event::CrashPoint(words));
                supervisor.events.extend(renamed);
            }
            kernel::Event::Held { thread, call, span } => {
                let span = format::seconds(Span::from_ns(span));
                let text = format!("holds thread {thread} for {span} before `{call}`");
                supervisor.events.push(Event::Noted(text));
            }
            kernel::Event::Call(call) => self.calls.get_mut().push(call),
            kernel::Event::Failed(reason) => {
                supervisor
                    .events
                    .push(Event::Aborted(format!("{}: {reason}", supervisor.plan.name)));
            }
        }
        None
    }

    fn send(
        &mut self,
        packet: &Packet,
        (uptime, cause): (u64, u64),
        context: &mut Context<'_, Self>,
    ) {
        let me = context.node();
        let identity = self.names.name(me.number().into(), cause);
        let is_for_all = packet.to.is_multicast() || packet.to.octets()[3] == 255;
        let mut is_heard = is_for_all;
        for (node, plan) in NodeIndex::first(self.nodes).zip(&Project::get().machines) {
            if is_for_all && node != me || plan.address == packet.to {
                let parts = self.splits.then(|| packet.split(identity)).flatten();
                for packet in parts.map_or_else(|| vec![packet.clone()], Vec::from) {
                    context.send(node, Message { packet, identity });
                }
                is_heard |= !self.off.get().contains(node);
            }
        }
        let error = packet.unanswered().filter(|_| !is_heard);
        self.computer.errors.extend(error.map(|it| (uptime + Packet::UNANSWERED_AFTER, it)));
    }
}

/// The events with which a request ends.
fn ends(is_chore: bool, end: Option<Event>) -> impl Iterator<Item = Event> {
    let has_commanded = is_chore && matches!(end, Some(Event::Returned(Answer::Ok(_))));
    end.into_iter().chain(has_commanded.then_some(Event::Commanded))
}

impl Process for Node {
    type Message = Message;
    type Event = Event;
    type Command = Order;
    type Blueprint = Blueprint;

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

    fn intervention(what: Intervention) -> Option<Order> {
        Some(Order::Intervene(what))
    }

    fn boot(blueprint: &Blueprint, boot: &Boot) -> Self {
        let mut computers = blueprint.computers.borrow_mut();
        let mut computer = computers[boot.node.index()].take().expect("a node boots once");
        computer.machine.reseed(boot.seed.number());
        computer.machine.trace(blueprint.is_traced);
        computer.peer.iter_mut().for_each(|peer| peer.begin(boot, blueprint.clients));
        let project = Project::get();
        let (mut client, mut command) = (None, None);
        match (boot.node.number().checked_sub(project.servers), &project.workload.load) {
            (Some(index), Load::Operations(mix)) => {
                client = Some(Client::new(index, mix, blueprint.clients));
            }
            // The boot of the cluster has no age, and no workload.
            (Some(_), Load::Commands) if blueprint.age > Span::ZERO => {
                command = computer.supervisor.plan.workload.as_ref();
            }
            _ => {}
        }
        Self {
            computer,
            client,
            command,
            calls: RefCell::default(),
            crash_point: None,
            nodes: u8::try_from(computers.len()).expect("a cluster has few machines"),
            splits: blueprint.splits,
            off: Rc::clone(&blueprint.off),
            age: blueprint.age,
            began: boot.now,
            booted: (boot.now, UPTIME.plus(blueprint.age).as_ns()),
            names: Keyed::new(Seed::new(0), "packet"),
        }
    }

    /// The engine calls this after a crash, which is a power loss of the machine.
    fn reboot(&mut self, blueprint: &Blueprint, boot: &Boot) {
        let Computer { machine, supervisor, .. } = &mut self.computer;
        supervisor
            .lose_power(machine, boot.seed.derive("power loss", blueprint.draw.into()).number());
        if blueprint.clients.mutation == Some(Mutation::DiskLost) {
            match Computer::new(&blueprint.host, supervisor.plan, boot.seed) {
                Ok(new) => *machine = new.machine,
                Err(error) => supervisor.events.push(Event::Aborted(error)),
            }
            supervisor.lose_disk();
        }
        machine.reseed(boot.seed.number());
        self.computer.errors.clear();
        self.client.iter_mut().for_each(Client::lose_power);
        self.booted = (boot.now, UPTIME.as_ns());
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, context: &mut Context<'_, Self>) {
        for (node, message) in std::mem::take(&mut self.computer.in_flight) {
            if node.number() < self.nodes {
                context.send(node, message);
            }
        }
        let monotonic = self.booted.1 + now.since(self.booted.0).as_ns();
        let realtime = context.wall().plus(self.age).as_ns().min(WALL_MAX);
        self.computer.machine.set_clocks(Clocks { monotonic, realtime });
        let times = (monotonic, now.since(self.began).as_ns());
        self.crash_point = None;
        let mut cause = self.take(input, times);
        self.feed(times, &mut cause);
        loop {
            let events = self.computer.machine.run();
            self.computer.supervisor.on_disk_errors(self.computer.machine.disk_errors());
            for event in events {
                let packet = self.on_event(event, times);
                self.computer.supervisor.events.drain(..).for_each(|event| context.event(event));
                packet.iter().for_each(|packet| self.send(packet, (monotonic, cause), context));
            }
            let has_work = self.feed(times, &mut cause);
            self.computer.supervisor.events.drain(..).for_each(|event| context.event(event));
            for packet in self.computer.peer.as_mut().map(Peer::sent).unwrap_or_default() {
                self.send(&packet, (monotonic, cause), context);
            }
            // A fault that waits for a crash point must find the machine there.
            if !has_work || self.crash_point.is_some() {
                break;
            }
        }
        context.digest(self.computer.machine.hash());
    }

    fn deadline(&self) -> Option<LocalTime> {
        let Computer { machine, supervisor, errors, .. } = &self.computer;
        let (booted, uptime) = self.booted;
        let own = machine.deadline().into_iter().chain(supervisor.deadline());
        let own = own.chain(errors.front().map(|(due, _)| *due));
        let own = own.map(|time| booted.plus(Span::from_ns(time.saturating_sub(uptime))));
        let client =
            self.client.as_ref().filter(|_| supervisor.is_ready()).and_then(Client::deadline);
        let peer = self.computer.peer.as_ref().filter(|_| supervisor.is_ready());
        let client = client.or_else(|| peer?.deadline());
        own.chain(client.map(|elapsed| self.began.plus(Span::from_ns(elapsed)))).min()
    }
}
