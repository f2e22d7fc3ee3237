//! The engine's view of a machine: how it boots, takes one input, and asks to be woken up.
//!
//! A step sets the kernel's clocks, delivers the input, and runs the programs until none can go on.

use protosim_engine::engine::process::{Context, Input, MessageInfo, Process};
use protosim_engine::engine::{Boot, Intervention, LocalTime, Mutation, NodeIndex, Span};
use protosim_kernel::{Clocks, Packet};

use super::{Blueprint, Message, Node, NodeCommand};
use crate::machine::agent::Machine;
use crate::machine::event::{self, Event};

/// The monotonic clock of a machine when its first program starts. Zero often means "never".
const UPTIME: Span = Span::from_secs(1);

/// The latest wall clock, in the year 2116. Linux accepts no time that is near an overflow either.
const WALL_MAX: u64 = 1 << 62;

/// The headers of IPv4 and TCP, in bytes.
const HEADERS: usize = 40;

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
        self.exec_job = None;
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

impl Node {
    /// Gives the programs what is due. Returns whether they have new work.
    fn feed(&mut self) -> bool {
        let Machine { kernel, supervisor, uptime, .. } = &mut self.machine;
        let mut has_work = supervisor.advance(kernel, *uptime);
        for agent in &mut self.agents {
            has_work |= agent.poll(&mut self.machine);
        }
        has_work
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
}
