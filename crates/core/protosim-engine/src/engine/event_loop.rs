//! The event loop: what each scheduled event does to the world.
//!
//! Most events give one input to a process. That call is a *step*, and the effects that it requests
//! are carried out right afterwards. While a node is paused or busy, its inputs wait in its
//! *backlog*. Packets and commands are stored in slabs, and events refer to them by *slot*.
//! Everything that happens is added to the trace hash, so the order of statements matters here.

use super::breakpoint::{Observation, WorldEvent};
use super::disk::{Completion, DiskEvent, DiskRequest, Disks as _, Read, Write};
use super::network::{Dropped, Packet, Route};
use super::node::{Incarnation, NodeIndex};
use super::nodes::Nodes;
use super::observer::Observer;
use super::process::{Boot, Context, Effect, Event as _, Input, Process};
use super::pulse::MessageOrigin;
use super::time::{Span, Time};
use super::trace::{node_word, node_words, tag};
use super::world::{NodeState, Scheduled, World};

impl<P: Process, O: Observer<P>> World<P, O> {
    pub(super) fn dispatch(&mut self, scheduled: Scheduled) {
        match scheduled {
            Scheduled::Arrive { packet } => self.arrive(packet),
            Scheduled::Deliver { packet } => self.deliver(packet),
            Scheduled::Disk(event) => self.disk_event(event),
            Scheduled::Wake { node } => self.wake(node),
            Scheduled::Command { node, command } => self.command_arrives(node, command),
            Scheduled::Drain { node } => self.drain_arrives(node),
            Scheduled::Boot { node } => self.boot(node),
            Scheduled::TakeWaiting { node } => self.take_waiting(node),
        }
    }

    /// Queues an input if the node is paused or busy, or if older inputs wait for it. Returns
    /// whether the input was queued.
    fn defer_if_busy(&mut self, node: NodeIndex, input: Scheduled) -> bool {
        let node = &mut self.nodes[node.index()];
        if node.is_free(self.now) && node.backlog.is_empty() {
            return false;
        }
        if node.pauses == 0 {
            self.counters.inputs_queued += 1;
        }
        node.backlog.push_back(input);
        true
    }

    /// Gives a node the oldest input that waits for it. The next one follows in an event of its
    /// own, because this one may make the node busy again. An overdue deadline comes between the
    /// two.
    #[cold]
    fn take_waiting(&mut self, index: NodeIndex) {
        let now = self.now;
        let node = &mut self.nodes[index.index()];
        if !node.is_free(now) {
            return;
        }

        // The input finds an empty queue, so that it doesn't wait again.
        let mut backlog = std::mem::take(&mut node.backlog);
        if node.state == NodeState::Up {
            self.schedule_wake(index);
        }
        if let Some(input) = backlog.pop_front() {
            self.dispatch(input);
        }
        let node = &mut self.nodes[index.index()];
        node.backlog = backlog;
        if node.is_free(now) && !node.backlog.is_empty() {
            self.queue.push(now, Scheduled::TakeWaiting { node: index });
        }
    }

    /// Checks the link again, because a fault may have begun while the packet was in flight.
    fn arrive(&mut self, slot: usize) {
        let name = self.network.packets[slot].name;
        if self.network.is_delayed(&name) {
            self.network.hold(slot);
        } else if name.from != name.to && self.network.is_cut(name.from, name.to) {
            self.drop_packet(slot, Dropped::Cut);
        } else {
            self.deliver(slot);
        }
    }

    pub(super) fn drop_packet(&mut self, slot: usize, reason: Dropped) {
        let packet = self.network.packets.remove(slot);
        self.record_drop(&packet, reason);
    }

    #[inline(never)]
    fn record_drop(&mut self, packet: &Packet<P::Message>, reason: Dropped) {
        self.counters.dropped[reason.index()] += 1;
        self.trace_packet(tag::DROPPED, packet, reason.index() as u64);
        self.observer.packet_dropped(self.now, packet, reason);
    }

    /// Adds a packet to the trace. The identity of the message is part of its digest.
    fn trace_packet(&mut self, tag: u8, packet: &Packet<P::Message>, detail: u64) {
        let name = &packet.name;
        let ends =
            u64::from_le_bytes([tag, name.from.number(), name.to.number(), name.kind, 0, 0, 0, 0]);
        let copied = u64::from(packet.copy) << 63;
        self.trace.add([ends | u64::from(name.nth) << 32, packet.digest, detail ^ copied]);
    }

    fn deliver(&mut self, slot: usize) {
        let to = self.network.packets[slot].name.to;
        if self.nodes[to.index()].state != NodeState::Up {
            return self.drop_packet(slot, Dropped::NodeDown);
        }
        if self.defer_if_busy(to, Scheduled::Deliver { packet: slot }) {
            return;
        }
        let packet = self.network.packets.remove(slot);

        self.counters.delivered += 1;
        self.trace_packet(tag::DELIVERED, &packet, self.now.as_ns());
        self.observer.packet_delivered(self.now, &packet);
        let name = packet.name;
        self.breakpoints.observe(self.now, Observation::delivered(name));
        let input = Input::Message { from: name.from, message: packet.message };
        self.step_with(name.to, input, Some(MessageOrigin { from: name.from, kind: name.kind }));
    }

    /// Advances a disk request, and gives its result to the process if it is ready.
    fn disk_event(&mut self, event: DiskEvent) {
        let (disks, mut host) = self.disks_and_host();
        let Some(node) = disks.poll(&mut host, event) else { return };
        if self.defer_if_busy(node, Scheduled::Disk(event)) {
            return;
        }

        // The input borrows the buffer, while the step needs the whole world.
        let mut buffer = std::mem::take(&mut self.read_buffer);
        let (disks, mut host) = self.disks_and_host();
        match disks.complete(&mut host, event, &mut buffer) {
            Some(Completion::Written(token, result)) => {
                self.step(node, Input::Written { token, result });
            }
            Some(Completion::Read(token, result)) => self.step(node, Input::Read { token, result }),
            None => {}
        }
        self.read_buffer = buffer;
    }

    fn submit(&mut self, request: DiskRequest) {
        let (disks, mut host) = self.disks_and_host();
        disks.submit(&mut host, request);
    }

    fn wake(&mut self, index: NodeIndex) {
        let node = &mut self.nodes[index.index()];
        // Entries are never removed from the queue. This one is stale if a crash or an earlier
        // deadline has replaced it.
        if node.wake != Some(self.now) {
            return;
        }
        node.wake = None;
        node.deadline = None;

        // A node that becomes free again schedules a new wake in `take_waiting`.
        if node.state != NodeState::Up || !node.is_free(self.now) {
            return;
        }
        let process = node.process.as_ref().expect("a node that is up has a process");
        // The process may have postponed its deadline since this wake was scheduled.
        if process.deadline().is_some_and(|deadline| deadline <= node.clock.local(self.now)) {
            self.trace.add(node_words(tag::DEADLINE, index, 0, [self.now.as_ns(), 0]));
            self.step(index, Input::Deadline);
        } else {
            self.schedule_wake(index);
        }
    }

    #[inline(never)]
    fn command_arrives(&mut self, node: NodeIndex, slot: usize) {
        if self.defer_if_busy(node, Scheduled::Command { node, command: slot }) {
            return;
        }
        let command = self.commands.remove(slot);
        if self.nodes[node.index()].state == NodeState::Up {
            self.trace.add(node_words(tag::COMMAND, node, 0, [self.now.as_ns(), 0]));
            self.step(node, Input::Command(command));
        } else {
            self.counters.commands_dropped += 1;
        }
    }

    #[cold]
    fn drain_arrives(&mut self, node: NodeIndex) {
        if self.defer_if_busy(node, Scheduled::Drain { node }) {
            return;
        }
        if self.nodes[node.index()].state == NodeState::Up {
            self.trace.add(node_words(tag::DRAINED, node, 0, [self.now.as_ns(), 0]));
            self.step(node, Input::Drain);
        }
    }

    #[inline(never)]
    fn boot(&mut self, index: NodeIndex) {
        // `hurry_boot` schedules a second event for the same boot.
        if self.nodes[index.index()].state != NodeState::Booting
            || self.defer_if_busy(index, Scheduled::Boot { node: index })
        {
            return;
        }
        if self.nodes[index.index()].boots > 0 {
            let (disks, mut host) = self.disks_and_host();
            disks.node_restarts(&mut host, index);
        }
        let node = &mut self.nodes[index.index()];
        node.incarnation = match node.boots {
            0 => Incarnation::FIRST,
            _ => node.incarnation.next(),
        };
        node.boots += 1;
        node.state = NodeState::Up;

        let number = u64::from(index.number()) << 32 | u64::from(node.incarnation.number());
        let seed = self.seed.derive("process", number);
        let boot = Boot {
            node: index,
            incarnation: node.incarnation,
            seed,
            now: node.clock.local(self.now),
            disk: node.disk,
        };

        self.stepping = Some(index);
        self.pulse.begin(self.now, index, None);
        match &mut node.process {
            Some(process) => process.reboot(&self.blueprint, &boot),
            none => *none = Some(P::boot(&self.blueprint, &boot)),
        }
        self.pulse.end();
        self.stepping = None;

        self.trace.add(node_words(tag::BOOTED, index, 0, [self.now.as_ns(), number]));
        self.observer.node_booted(self.now, index, boot.incarnation);
        self.breakpoints.observe(self.now, Observation::at_node(WorldEvent::Booted, 0, index));
        self.step(index, Input::Start);
    }

    /// Gives an input to a process and carries out its effects.
    fn step(&mut self, index: NodeIndex, input: Input<'_, P>) {
        self.step_with(index, input, None);
    }

    /// As [`Self::step`], with the sender and the kind of a message.
    fn step_with(&mut self, index: NodeIndex, input: Input<'_, P>, message: Option<MessageOrigin>) {
        let node = &mut self.nodes[index.index()];
        if let Some(mutation) = self.setup.mutation_of(index)
            && mutation.ignores(&input, index == NodeIndex::new(0), node.boots > 1)
        {
            return;
        }
        let process = node.process.as_mut().expect("a node that is up has a process");

        self.observer.before_step(self.now, index, process, &input);
        let wall = node.clock.wall(self.now);
        let mut context = Context {
            effects: &mut self.effects,
            node: index,
            wall,
            breakpoints: &self.breakpoints,
        };
        self.stepping = Some(index);
        self.pulse.begin(self.now, index, message);
        process.step(node.clock.local(self.now), input, &mut context);
        self.pulse.end();
        self.stepping = None;

        self.counters.steps += 1;
        if let Some(digest) = self.effects.digest.take() {
            self.trace.add([node_word(tag::DIGEST, index, 0), digest]);
        }

        while let Some((node, command, delay)) = self.effects.commands.pop() {
            let command = self.commands.insert(command);
            self.queue.push(self.now.plus(delay), Scheduled::Command { node, command });
        }

        // The effects leave now, but a step that takes time makes later inputs wait.
        let cost = std::mem::take(&mut self.effects.cost).plus(node.step_cost);
        if cost > Span::ZERO {
            node.busy_until = self.now.plus(cost);
            self.queue.push(node.busy_until, Scheduled::TakeWaiting { node: index });
        }
        self.acting = Some(index);
        self.apply_effects();
    }

    /// Carries out effects until none are left or a breakpoint is hit. The driver then handles the
    /// hit first.
    pub(super) fn apply_effects(&mut self) {
        let node = self.acting.expect("effects are those of a node");
        loop {
            if self.breakpoints.is_hit() {
                return;
            }
            match self.effects.list.pop_front() {
                Some(Effect::Send { to, message }) => self.send(node, to, message),
                Some(Effect::Write { token, zone, offset, bytes }) => {
                    let incarnation = self.incarnation(node);
                    let started = self.now;
                    let write =
                        Write { node, incarnation, token, zone, offset, bytes, started, nth: 0 };
                    self.submit(DiskRequest::Write(write));
                }
                Some(Effect::Read { token, zone, offset, size }) => {
                    let incarnation = self.incarnation(node);
                    let read = Read { node, incarnation, token, zone, offset, size };
                    self.submit(DiskRequest::Read(read));
                }
                Some(Effect::Event(event)) => self.emit_event(node, &event),
                Some(Effect::Stop { restart_after }) => {
                    self.crash(node);
                    self.restart_after(node, restart_after);
                    return;
                }
                None => break,
            }
        }

        self.acting = None;
        self.observer.after_step(self.now, node, Nodes::new(&self.nodes, &self.network));
        self.schedule_wake(node);
    }

    fn send(&mut self, from: NodeIndex, to: NodeIndex, message: P::Message) {
        assert!(to.number() < self.setup.nodes);
        let info = P::describe(&message);
        let (packet, dice) = self.network.pack(self.now, from, to, message, info);
        let name = packet.name;
        self.counters.sent += 1;
        self.counters.sent_bytes += u64::from(info.size);
        self.observer.packet_sent(self.now, &packet);
        self.breakpoints.observe(self.now, Observation::sent(name));

        match self.network.route(self.now, &name, dice, info.resent_after) {
            Route::Drop(reason) => self.record_drop(&packet, reason),
            Route::Hold => {
                self.trace_packet(tag::HELD, &packet, 0);
                let slot = self.network.packets.insert(packet);
                self.network.hold(slot);
            }
            Route::Carry { arrives, late, copy_arrives } => {
                self.trace_packet(tag::CARRIED, &packet, arrives.as_ns());
                if late > Span::ZERO {
                    self.observer.packet_late(self.now, &packet, arrives);
                }
                if let Some(arrives) = copy_arrives {
                    self.duplicate(&packet, arrives);
                }
                let packet = self.network.packets.insert(packet);
                self.queue.push(arrives, Scheduled::Arrive { packet });
            }
        }
    }

    #[cold]
    fn duplicate(&mut self, packet: &Packet<P::Message>, arrives: Time) {
        let copy = Packet { copy: 1, ..packet.clone() };
        self.counters.duplicated += 1;
        self.observer.packet_duplicated(self.now, &copy, arrives);
        let packet = self.network.packets.insert(copy);
        self.queue.push(arrives, Scheduled::Arrive { packet });
    }

    fn emit_event(&mut self, node: NodeIndex, event: &P::Event) {
        let (kind, digest) = event.describe();
        assert!(usize::from(kind) < P::EVENT_KINDS.len());
        // The record of the step has the time.
        self.trace.add([node_word(tag::EVENT, node, kind), digest]);
        self.observer.event(self.now, node, event);

        // The identity may be a hash of a text, so it is computed only on demand.
        if self.breakpoints.waits_for(WorldEvent::Event, kind) {
            let mut observation = Observation::at_node(WorldEvent::Event, kind, node);
            observation.identity = event.identity();
            observation.peer = event.peer();
            self.breakpoints.observe(self.now, observation);
        }
    }

    /// Schedules a wake for the process's deadline. A wake that is too early schedules the next
    /// one.
    pub(super) fn schedule_wake(&mut self, index: NodeIndex) {
        let node = &mut self.nodes[index.index()];
        let process = node.process.as_ref().expect("a node that is up has a process");
        let Some(deadline) = process.deadline() else { return };
        // Most steps postpone the deadline. Keeping the earlier wake saves an entry for each.
        if node.deadline.is_some_and(|served| served <= deadline) {
            return;
        }
        node.deadline = Some(deadline);
        let time = node.clock.world(deadline).max(self.now);
        if time != Time::MAX && node.wake.is_none_or(|wake| time < wake) {
            node.wake = Some(time);
            self.queue.push(time, Scheduled::Wake { node: index });
        }
    }
}
