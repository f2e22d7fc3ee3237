//! The engine's view of a machine: how it boots, takes one input, and asks to be woken up.
//!
//! A step sets the kernel's clocks, delivers the input, and runs the programs until none can go on.
//!
//! Between runs of the kernel, the supervisor (init system) and the agents (workload code) may give
//! the programs more to do. The step ends early where a fault may want to strike: at a crash point,
//! or at a failpoint.

use protosim_engine::engine::process::{Context, Input, MessageInfo, Process};
use protosim_engine::engine::{
    Boot, Incarnation, Intervention, LocalTime, Mutation, NodeIndex, NodeSet, Span,
};
use protosim_kernel::{self as kernel, Clocks, Packet, Stream};

use super::{Blueprint, Message, Node, NodeCommand};
use crate::dns::Queries;
use crate::experiment::Proxy;
use crate::machine::agent::Machine;
use crate::machine::event::{self, Event};
use crate::machine::outage::Outages;

/// The monotonic clock of a machine when its first program starts. Zero often means "never".
const UPTIME: Span = Span::from_secs(1);

/// The latest wall clock, in the year 2116. Linux accepts no time that is near an overflow either.
const WALL_MAX: u64 = 1 << 62;

/// The headers of IPv4 and TCP, in bytes.
const HEADER_BYTES: usize = 40;

impl Process for Node {
    type Message = Message;
    type Event = Event;
    type Command = NodeCommand;
    type Blueprint = Blueprint;
    type Disks = protosim_engine::engine::disk::NoDisks;

    const MESSAGE_KINDS: &'static [&'static str] = Packet::KINDS;
    const EVENT_KINDS: &'static [&'static str] = event::KINDS;
    const ZONES: &'static [&'static str] = &[];

    fn describe(Message { packet, identity, .. }: &Message) -> MessageInfo {
        MessageInfo {
            kind: packet.kind(),
            identity: *identity,
            digest: packet.digest(),
            size: u32::try_from(packet.data().len() + HEADER_BYTES).unwrap_or(u32::MAX),
            resent_after: Span::ZERO,
        }
    }

    fn intervention(what: Intervention) -> Option<NodeCommand> {
        Some(NodeCommand::Intervene(what))
    }

    fn can_freeze(&self) -> bool {
        self.supervisor().lifecycle.is_some()
    }

    fn boot(Blueprint { nodes }: &Blueprint, boot: &Boot) -> Self {
        let mut node = nodes.borrow_mut()[boot.node.index()].take().expect("a node boots once");
        node.machine.kernel.reseed(boot.seed.number());
        node.machine.counters.clear();
        for agent in &mut node.agents {
            agent.reseed(boot.seed);
        }
        // The machine's clock continues from the end of the cluster's boot.
        let uptime_at_boot =
            UPTIME.plus(node.run_context.age).plus(node.run_context.uptime_offset).as_ns();
        Self { began: boot.now, booted_at: boot.now, uptime_at_boot, ..node }
    }

    /// The engine calls this after a crash, which is a power loss of the machine.
    fn reboot(&mut self, _: &Blueprint, boot: &Boot) {
        let Machine { kernel, supervisor, .. } = &mut self.machine;
        let keeps = &self.run_context.keeps;
        let seed = boot.seed.derive("power loss", keeps.draw().into());
        let earlier_losses = boot.incarnation.number() - Incarnation::FIRST.next().number();
        kernel.set_persistence(keeps.persistence(kernel, earlier_losses as usize));
        supervisor.lose_power(kernel, seed.number());
        if self.run_context.mutation == Some(Mutation::DiskLost) {
            match self.run_context.kernel(boot.node, &supervisor.config, boot.seed) {
                Ok(new) => *kernel = new,
                Err(error) => supervisor.events.push(Event::Aborted(error.to_string())),
            }
            supervisor.lose_disk();
        }
        if let Some((percent, failure)) = boot.disk {
            supervisor.intervene(kernel, UPTIME.as_ns(), Intervention::Disk { percent, failure });
        }
        kernel.reseed(boot.seed.number());
        self.expire_sanitizer_reports(u64::MAX);
        self.local_replies.clear();
        self.exec_job = None;
        self.pending_request = None;
        self.skipped = self.run_context.skipped.get();
        self.outages = Outages::default();
        self.queries = Queries::default();
        for agent in &mut self.agents {
            agent.lose_power();
        }
        self.booted_at = boot.now;
        self.uptime_at_boot = UPTIME.as_ns();
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, context: &mut Context<'_, Self>) {
        // The boot had a network of its own, so its undelivered packets are sent again.
        for (node, message) in std::mem::take(&mut self.in_flight) {
            if node.number() < self.run_context.nodes {
                context.send(node, message);
            }
        }
        self.set_clocks(now, context);
        self.crash_point = None;
        self.has_replied = false;
        self.machine.supervisor.encountered.clear();
        self.sync_volumes(context);

        self.update_attachment(context.node());
        self.deliver_local_replies();
        self.answer_mock(context.node());
        if let Some(mut proxy) = self.run_context.proxy.take() {
            self.take_through(&mut *proxy, context.node(), input);
            self.run_context.proxy.replace(Some(proxy));
        } else if let Input::Message { message, .. } = input {
            self.receive(context.node(), message);
        } else if let Input::Command(command) = input {
            self.on_command(command);
        }

        self.share_outages(context.node());

        // A thread stops at a failpoint only while a trigger waits for it.
        let failpoints = self.run_context.failpoints.iter().copied();
        let awaited = failpoints.filter(|location| context.is_awaited(&Event::Reached(location)));
        self.machine.kernel.set_failpoints(awaited);
        self.expire_sanitizer_reports(self.machine.uptime);
        self.run_programs(context);
        if let Some(proxy) = &mut *self.run_context.proxy.borrow_mut() {
            proxy.after_step(context.node(), &mut self.machine);
        }

        self.sync_volumes(context);
        self.screen.get_mut().extend(self.machine.kernel.take_screen());
        context.digest(self.machine.kernel.hash());
    }

    fn deadline(&self) -> Option<LocalTime> {
        let Machine { kernel, supervisor, .. } = &self.machine;
        let next_reply = self.local_replies.front().map(|(due, _)| *due);
        let uptimes = [
            kernel.deadline(),
            supervisor.deadline(),
            next_reply,
            self.pending_request.map(|request| request.due),
            self.queries.deadline(),
            self.sanitizer_reports.deadline(),
        ];
        let own = uptimes.into_iter().flatten().min().map(|uptime| {
            self.booted_at.plus(Span::from_ns(uptime.saturating_sub(self.uptime_at_boot)))
        });
        // Agents wait for the programs of their machine.
        if !supervisor.is_ready() {
            return own;
        }

        let agents = self.agents.iter().filter_map(|agent| agent.deadline());
        agents.map(|elapsed| self.began.plus(Span::from_ns(elapsed))).chain(own).min()
    }
}

impl Node {
    fn set_clocks(&mut self, now: LocalTime, context: &Context<'_, Self>) {
        let monotonic = self.uptime_at_boot + now.since(self.booted_at).as_ns();
        let monotonic = self.follow_time_skips(monotonic);
        let realtime = self.run_context.wall_clock(context.wall()).as_ns().min(WALL_MAX);
        self.machine.kernel.set_clocks(Clocks { monotonic, realtime });
        self.machine.now = now.since(self.began).as_ns();
        self.machine.uptime = monotonic;
        // The time identifies a step, unless a packet or a request causes it.
        self.machine.cause = monotonic;
    }

    /// Lets the supervisors of all machines know whether this one has an outage.
    fn share_outages(&mut self, own: NodeIndex) {
        let mut outages = self.run_context.outages.get().difference(NodeSet::only(own));
        if self.has_outage() {
            outages.insert(own);
        }
        self.run_context.outages.set(outages);
        self.machine.supervisor.set_outage(!outages.is_empty());
    }

    /// Takes an input in the run of an experiment, whose proxy decides which packets arrive.
    fn take_through(&mut self, proxy: &mut dyn Proxy, node: NodeIndex, input: Input<'_, Self>) {
        let mut arrivals = Vec::new();
        if let Input::Message { message, .. } = input {
            arrivals = proxy.on_packet(node, &mut self.machine, message);
        } else if let Input::Command(command) = input {
            if let NodeCommand::Message(message) = &command {
                arrivals = proxy.on_message(node, &mut self.machine, &**message);
            }
            self.on_command(command);
        }
        for message in arrivals {
            self.receive(node, message);
        }
    }

    /// Passes a plugin's report on in the run of an experiment. Returns whether it has an answer.
    fn show_to_proxy(&mut self, node: NodeIndex, event: &kernel::Event) -> bool {
        let kernel::Event::Line { stream: Stream::Assertions, text, .. } = event else {
            return false;
        };
        let mut proxy = self.run_context.proxy.borrow_mut();
        proxy.as_mut().is_some_and(|proxy| proxy.on_assertion(node, &mut self.machine, text))
    }

    /// Delivers the packets that are due and bypass the network, including DNS answers.
    fn deliver_local_replies(&mut self) {
        let uptime = self.machine.uptime;
        while let Some((_, reply)) = self.local_replies.pop_front_if(|(due, _)| *due <= uptime) {
            self.machine.kernel.receive(reply);
        }
        for answer in self.queries.answers(&self.run_context.zone.borrow(), uptime) {
            self.machine.kernel.receive(answer);
        }
    }

    /// Runs one step of the kernel, within the memory that the other machines have left.
    fn run_kernel(&mut self, node: NodeIndex) -> Vec<kernel::Event> {
        let mut taken = self.run_context.host_memory.borrow_mut();
        if taken.len() <= node.index() {
            taken.resize(node.index() + 1, 0);
        }
        let kernel = &mut self.machine.kernel;
        kernel.set_host_memory_of_others(taken.iter().sum::<u64>() - taken[node.index()]);
        let events = kernel.run();
        taken[node.index()] = kernel.host_memory();
        events
    }

    /// Runs the kernel until neither the supervisor nor an agent has more work for it.
    fn run_programs(&mut self, context: &mut Context<'_, Self>) {
        self.feed(context.node());
        loop {
            let events = self.run_kernel(context.node());
            self.machine.supervisor.on_disk_errors(self.machine.kernel.disk_errors());
            let mut has_work = false;
            for event in events {
                has_work |= self.show_to_proxy(context.node(), &event);
                let packet = self.on_event(event).filter(|packet| !self.drops_outgoing(packet));
                let unsynced = packet.as_ref().and_then(|packet| self.unsynced(packet));
                self.flush(packet, context);
                // A fault at this event must not keep the reply from leaving.
                if let Some(event) = unsynced {
                    context.event(event);
                }
            }

            has_work |= self.feed(context.node());
            let packets = std::mem::take(&mut self.machine.outbox);
            self.flush(packets, context);
            // A fault that waits for a crash point must find the machine there.
            if !has_work || self.crash_point.is_some() {
                break;
            }
        }
    }

    /// Gives the programs what is due. Returns whether they have new work.
    fn feed(&mut self, own: NodeIndex) -> bool {
        let Machine { kernel, supervisor, uptime, .. } = &mut self.machine;
        let mut has_work = supervisor.advance(kernel, *uptime);
        self.update_attachment(own);
        for agent in &mut self.agents {
            has_work |= agent.poll(&mut self.machine);
            if self.run_context.config.load.lists_tests {
                agent.time_test(&self.run_context.accounts.timer());
            }
        }
        has_work
    }
}
