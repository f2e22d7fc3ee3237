//! The event loop: what each scheduled event does to the world.

use super::breakpoint::{Observation, WorldEvent};
use super::disk::{Finish, HUNG, Read, Write, WriteState};
use super::mutation::Mutation;
use super::network::{Dropped, Packet, Route};
use super::node::{Incarnation, NodeIndex};
use super::nodes::Nodes;
use super::observer::Observer;
use super::process::{Boot, Context, Effect, Event as _, Input, Process, Token, Zone};
use super::time::{Span, Time};
use super::trace::digest;
use super::world::{NodeState, Scheduled, Undo, World};

/// The tags of trace records.
mod tag {
    pub(super) const CARRIED: u8 = 1;
    pub(super) const HELD: u8 = 2;
    pub(super) const DROPPED: u8 = 3;
    pub(super) const DELIVERED: u8 = 5;
    pub(super) const WRITE_STARTED: u8 = 6;
    pub(super) const WRITE_ENDED: u8 = 7;
    pub(super) const READ_STARTED: u8 = 8;
    pub(super) const READ_ENDED: u8 = 9;
    pub(super) const EVENT: u8 = 10;
    pub(super) const BOOTED: u8 = 11;
    pub(super) const DEADLINE: u8 = 12;
    pub(super) const COMMAND: u8 = 13;
    pub(super) const WRITE_FAILED: u8 = 14;
    pub(super) const INCIDENT: u8 = 15;
    pub(super) const DRAINED: u8 = 16;
    pub(super) const DIGEST: u8 = 17;
}

impl<P: Process, O: Observer<P>> World<P, O> {
    pub(super) fn dispatch(&mut self, scheduled: Scheduled) {
        match scheduled {
            Scheduled::Arrive { packet } => self.arrive(packet),
            Scheduled::Deliver { packet } => self.deliver(packet),
            Scheduled::Written { write } => self.written(write),
            Scheduled::WrittenEarly { write } => self.written_early(write),
            Scheduled::Read { read } => self.read(read),
            Scheduled::Wake { node } => self.wake(node),
            Scheduled::Command { node, command } => self.command_arrives(node, command),
            Scheduled::Drain { node } => self.drain_arrives(node),
            Scheduled::Boot { node } => self.boot(node),
            Scheduled::TakeWaiting { node } => self.take_waiting(node),
        }
    }

    /// Queues an input if the node is paused or busy, or if older inputs wait for it.
    fn must_wait(&mut self, node: NodeIndex, input: Scheduled) -> bool {
        let node = &mut self.nodes[node.index()];
        if node.is_free(self.now) && node.backlog.is_empty() {
            return false;
        }
        self.counters.inputs_queued += u64::from(node.pauses == 0);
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
            self.set_wake(index);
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
        self.note_dropped(&packet, reason);
    }

    #[inline(never)]
    fn note_dropped(&mut self, packet: &Packet<P::Message>, reason: Dropped) {
        self.counters.dropped[reason.index()] += 1;
        self.trace_packet(tag::DROPPED, packet, reason.index() as u64);
        self.observer.packet_dropped(self.now, packet, reason);
    }

    /// Adds a packet to the trace. The identity of the message is part of its digest.
    fn trace_packet(&mut self, tag: u8, packet: &Packet<P::Message>, more: u64) {
        let name = &packet.name;
        let ends =
            u64::from_le_bytes([tag, name.from.number(), name.to.number(), name.kind, 0, 0, 0, 0]);
        let copied = u64::from(packet.copy) << 63;
        self.trace.add([ends | u64::from(name.nth) << 32, packet.digest, more ^ copied]);
    }

    fn deliver(&mut self, slot: usize) {
        let to = self.network.packets[slot].name.to;
        if self.nodes[to.index()].state != NodeState::Up {
            return self.drop_packet(slot, Dropped::NodeDown);
        }
        if self.must_wait(to, Scheduled::Deliver { packet: slot }) {
            return;
        }
        let packet = self.network.packets.remove(slot);
        self.counters.delivered += 1;
        self.trace_packet(tag::DELIVERED, &packet, self.now.as_ns());
        self.observer.packet_delivered(self.now, &packet);
        let name = packet.name;
        self.see(WorldEvent::Delivered, name.kind, (name.to, Some(name.from)), Some(&packet));
        let input = Input::Message { from: name.from, message: packet.message };
        self.step_with(name.to, input, Some((name.from, name.kind)));
    }

    /// Reports an observation to the breakpoints, if one waits for its kind.
    #[inline]
    pub(super) fn see(
        &mut self,
        moment: WorldEvent,
        kind: u8,
        (node, peer): (NodeIndex, Option<NodeIndex>),
        packet: Option<&Packet<P::Message>>,
    ) {
        if self.breakpoints.waits_for(moment, kind) {
            let packet = packet.map(|packet| packet.name);
            let identity = packet.map(|packet| packet.identity);
            self.breakpoints
                .see(self.now, Observation { moment, kind, node, peer, packet, identity });
        }
    }

    fn written(&mut self, slot: usize) {
        let undo = self.undo_of(slot);
        let finish = self.disk.finish_write(self.now, slot);
        if let Finish::NotYet(time) = finish {
            let write = &self.disk.writes[slot];
            self.count_hung(write.node, write.zone, write.due);
            self.queue.push(time, Scheduled::Written { write: slot });
            return;
        }
        if let (Some(undo), Finish::Durable) = (undo, finish) {
            let node = self.disk.writes[slot].node;
            self.nodes[node.index()].undo = Some(undo);
        }
        self.write_finished(slot, finish);
        let write = &self.disk.writes[slot];
        let (node, incarnation) = (write.node, write.incarnation);
        let state = write.state;
        if self.is_live(node, incarnation)
            && self.must_wait(node, Scheduled::Written { write: slot })
        {
            return;
        }
        let write = self.disk.writes.remove(slot);
        if let WriteState::Done(result) = state
            && self.is_live(node, incarnation)
            && self.setup.mutation_of(node) != Some(Mutation::DurableTooEarly)
        {
            self.step(node, Input::Written { token: write.token, result });
        }
    }

    /// Reports a write that is still under way. Its completion comes later and frees the slot.
    #[cold]
    fn written_early(&mut self, slot: usize) {
        let Write { node, incarnation, token, .. } = self.disk.writes[slot];
        if self.is_live(node, incarnation)
            && !self.must_wait(node, Scheduled::WrittenEarly { write: slot })
        {
            self.step(node, Input::Written { token, result: Ok(()) });
        }
    }

    /// How to undo a write that is about to complete, if the server loses its last one on purpose.
    fn undo_of(&self, slot: usize) -> Option<Undo> {
        let write = &self.disk.writes[slot];
        if self.setup.mutation_of(write.node) != Some(Mutation::LastWriteLost) {
            return None;
        }
        let mut bytes = vec![0; write.bytes.len()];
        self.disk.read_pristine(write.node, write.zone, write.offset, &mut bytes);
        Some((write.zone, write.offset, bytes))
    }

    /// Changes the disk of a server that restarts, if it loses data on purpose.
    #[cold]
    fn lose_data(&mut self, node: NodeIndex) {
        if let Some((zone, offset, bytes)) = self.nodes[node.index()].undo.take() {
            self.disk.overwrite(node, zone, offset, &bytes);
        }
        if self.setup.mutation_of(node) == Some(Mutation::DiskLost) {
            self.disk.forget(node);
        }
    }

    /// Counts a request that is not complete when it is due, if that is because its disk hangs.
    fn count_hung(&mut self, node: NodeIndex, zone: Zone, due: Time) {
        let is_hung = due == self.now && self.disk.slowness(node, zone) == HUNG;
        self.counters.requests_hung += u64::from(is_hung);
    }

    /// Records the result of a write.
    fn write_finished(&mut self, slot: usize, finish: Finish) {
        let write = &self.disk.writes[slot];
        let (node, zone) = (write.node, write.zone);
        let words = [self.now.as_ns(), write.offset];
        match finish {
            Finish::Durable => {
                self.trace.add(node_words(tag::WRITE_ENDED, node, zone.0, words));
                self.observer.write_completed(self.now, write, &self.disk);
            }
            Finish::Failed(resolution) => {
                self.trace.add(node_words(tag::WRITE_FAILED, node, zone.0, words));
                self.observer.write_resolved(self.now, write, resolution, &self.disk);
            }
            Finish::Over | Finish::NotYet(_) | Finish::Landed => {}
        }
        self.report_incidents();
        if finish == Finish::Durable {
            self.see(WorldEvent::WriteEnded, zone.0, (node, None), None);
        }
    }

    /// Records the disk incidents since the last call.
    #[inline]
    pub(super) fn report_incidents(&mut self) {
        while let Some(incident) = self.disk.take_incident() {
            let words = [incident.offset, incident.size << 8 | u64::from(incident.kind as u8)];
            self.trace.add(node_words(tag::INCIDENT, incident.node, incident.zone.0, words));
            self.observer.disk_incident(self.now, &incident, &self.disk);
        }
    }

    /// Whether this incarnation still runs.
    fn is_live(&self, node: NodeIndex, incarnation: Incarnation) -> bool {
        let node = &self.nodes[node.index()];
        node.state == NodeState::Up && node.incarnation == incarnation
    }

    #[inline(never)]
    fn read(&mut self, slot: usize) {
        let read = &self.disk.reads[slot];
        let node = read.node;
        if !self.is_live(node, read.incarnation) {
            self.disk.reads.remove(slot);
            return;
        }
        if let Some(time) = self.disk.next_look_at_read(self.now, slot) {
            self.count_hung(node, read.zone, read.due);
            self.queue.push(time, Scheduled::Read { read: slot });
            return;
        }
        if self.must_wait(node, Scheduled::Read { read: slot }) {
            return;
        }
        let read = self.disk.reads.remove(slot);
        let mut buffer = std::mem::take(&mut self.read_buffer);
        let result = self.disk.finish_read(&read, &mut buffer);
        let words = [self.now.as_ns(), digest(buffer.bytes())];
        self.trace.add(node_words(tag::READ_ENDED, node, read.zone.0, words));
        self.report_incidents();
        let result = result.map(|()| buffer.bytes());
        self.step(node, Input::Read { token: read.token, result });
        self.read_buffer = buffer;
    }

    fn wake(&mut self, index: NodeIndex) {
        let node = &mut self.nodes[index.index()];
        if node.wake != Some(self.now) {
            return;
        }
        node.wake = None;
        node.deadline = None;
        if node.state != NodeState::Up || !node.is_free(self.now) {
            return;
        }
        let process = node.process.as_ref().expect("a node that is up has a process");
        if process.deadline().is_some_and(|deadline| deadline <= node.clock.local(self.now)) {
            self.trace.add(node_words(tag::DEADLINE, index, 0, [self.now.as_ns(), 0]));
            self.step(index, Input::Deadline);
        } else {
            self.set_wake(index);
        }
    }

    #[inline(never)]
    fn command_arrives(&mut self, node: NodeIndex, slot: usize) {
        if self.must_wait(node, Scheduled::Command { node, command: slot }) {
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
        if !self.must_wait(node, Scheduled::Drain { node })
            && self.nodes[node.index()].state == NodeState::Up
        {
            self.trace.add(node_words(tag::DRAINED, node, 0, [self.now.as_ns(), 0]));
            self.step(node, Input::Drain);
        }
    }

    #[inline(never)]
    fn boot(&mut self, index: NodeIndex) {
        if self.nodes[index.index()].state != NodeState::Booting
            || self.must_wait(index, Scheduled::Boot { node: index })
        {
            return;
        }
        if self.setup.mutation.is_some() && self.nodes[index.index()].boots > 0 {
            self.lose_data(index);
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
        self.see(WorldEvent::Booted, 0, (index, None), None);
        self.step(index, Input::Start);
    }

    /// Gives an input to a process and carries out its effects.
    fn step(&mut self, index: NodeIndex, input: Input<'_, P>) {
        self.step_with(index, input, None);
    }

    /// As [`Self::step`], with the sender and the kind of a message.
    fn step_with(
        &mut self,
        index: NodeIndex,
        input: Input<'_, P>,
        message: Option<(NodeIndex, u8)>,
    ) {
        let node = &mut self.nodes[index.index()];
        if let Some(mutation) = self.setup.mutation_of(index)
            && mutation.ignores(&input, index == NodeIndex::new(0), node.boots > 1)
        {
            return;
        }
        let process = node.process.as_mut().expect("a node that is up has a process");
        self.observer.before_step(self.now, index, process, &input);
        let wall = node.clock.wall(self.now);
        let (effects, breakpoints) = (&mut self.effects, &self.breakpoints);
        let mut context = Context { effects, node: index, wall, breakpoints };
        self.stepping = Some(index);
        self.pulse.begin(self.now, index, message);
        process.step(node.clock.local(self.now), input, &mut context);
        self.pulse.end();
        self.stepping = None;
        self.counters.steps += 1;
        if let Some(digest) = self.effects.digest.take() {
            self.trace.add([node_word(tag::DIGEST, index, 0), digest]);
        }
        let cost = std::mem::take(&mut self.effects.cost).plus(node.step_cost);
        if cost > Span::ZERO {
            node.busy_until = self.now.plus(cost);
            self.queue.push(node.busy_until, Scheduled::TakeWaiting { node: index });
        }
        self.acting = Some(index);
        self.act();
    }

    /// Carries out effects until none are left or a breakpoint is hit. The driver then handles the
    /// hit first.
    pub(super) fn act(&mut self) {
        let node = self.acting.expect("effects are those of a node");
        loop {
            if self.breakpoints.is_hit() {
                return;
            }
            match self.effects.list.pop_front() {
                Some(Effect::Send { to, message }) => self.send(node, to, message),
                Some(Effect::Write { token, zone, offset, bytes }) => {
                    self.start_write(node, token, (zone, offset), bytes);
                }
                Some(Effect::Read { token, zone, offset, size }) => {
                    self.start_read(node, token, (zone, offset), size);
                }
                Some(Effect::Event(event)) => self.tell(node, &event),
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
        self.set_wake(node);
    }

    fn send(&mut self, from: NodeIndex, to: NodeIndex, message: P::Message) {
        assert!(to.number() < self.setup.nodes);
        let info = P::describe(&message);
        let (packet, dice) = self.network.pack(self.now, (from, to), message, info);
        let name = packet.name;
        self.counters.sent += 1;
        self.counters.sent_bytes += u64::from(info.size);
        self.observer.packet_sent(self.now, &packet);
        self.see(WorldEvent::Sent, name.kind, (from, Some(to)), Some(&packet));
        match self.network.route(self.now, &name, dice, info.resent_after) {
            Route::Drop(reason) => self.note_dropped(&packet, reason),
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

    fn start_write(&mut self, node: NodeIndex, token: Token, place: (Zone, u64), bytes: Vec<u8>) {
        let incarnation = self.nodes[node.index()].incarnation;
        self.counters.writes += 1;
        let words = [place.1, digest(&bytes)];
        self.trace.add(node_words(tag::WRITE_STARTED, node, place.0.0, words));
        let write = Write::new((node, incarnation), self.now, token, place, bytes);
        let (slot, delay) = self.disk.start_write(write);
        if self.setup.mutation_of(node) == Some(Mutation::DurableTooEarly) {
            self.queue.push(self.now, Scheduled::WrittenEarly { write: slot });
        }
        self.queue.push(self.now.plus(delay), Scheduled::Written { write: slot });
        self.observer.write_started(self.now, &self.disk.writes[slot], &self.disk);
        self.see(WorldEvent::WriteStarted, place.0.0, (node, None), None);
    }

    #[inline(never)]
    fn start_read(
        &mut self,
        node: NodeIndex,
        token: Token,
        (zone, offset): (Zone, u64),
        size: u32,
    ) {
        let incarnation = self.nodes[node.index()].incarnation;
        self.trace.add(node_words(tag::READ_STARTED, node, zone.0, [offset, size.into()]));
        let read = Read::new((node, incarnation), token, (zone, offset, size));
        let (slot, delay) = self.disk.start_read(self.now, read);
        self.queue.push(self.now.plus(delay), Scheduled::Read { read: slot });
    }

    fn tell(&mut self, node: NodeIndex, event: &P::Event) {
        let (kind, digest) = event.describe();
        assert!(usize::from(kind) < P::EVENT_KINDS.len());
        // The record of the step has the time.
        self.trace.add([node_word(tag::EVENT, node, kind), digest]);
        self.observer.event(self.now, node, event);
        let moment = WorldEvent::Event;
        if self.breakpoints.waits_for(moment, kind) {
            let (peer, packet, identity) = (None, None, event.identity());
            self.breakpoints
                .see(self.now, Observation { moment, kind, node, peer, packet, identity });
        }
    }

    /// Schedules a wake for the process's deadline. A wake that is too early schedules the next
    /// one.
    pub(super) fn set_wake(&mut self, index: NodeIndex) {
        let node = &mut self.nodes[index.index()];
        let process = node.process.as_ref().expect("a node that is up has a process");
        let Some(deadline) = process.deadline() else { return };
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

/// The first word of a trace record about a node.
#[inline]
const fn node_word(tag: u8, node: NodeIndex, kind: u8) -> u64 {
    u64::from_le_bytes([tag, node.number(), kind, 0, 0, 0, 0, 0])
}

/// A trace record about a node.
#[inline]
pub(super) const fn node_words(tag: u8, node: NodeIndex, kind: u8, more: [u64; 2]) -> [u64; 3] {
    [node_word(tag, node, kind), more[0], more[1]]
}
