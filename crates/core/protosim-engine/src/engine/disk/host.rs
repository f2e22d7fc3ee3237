//! The part of a world that a disk model may use while the event loop calls it.
//!
//! The world owns the model, so it cannot lend itself to it. `disks_and_host` splits the borrow
//! instead. Through the host, the model schedules its completions and reports what has happened. An
//! *incarnation* numbers the boots of a node, which tells the requests of a crashed process apart.

use super::{DiskContent, DiskEvent, DiskIncident, Read, Resolution, Write};
use crate::engine::breakpoint::Breakpoints;
use crate::engine::queue::Queue;
use crate::engine::trace::{digest, node_words, tag};
use crate::engine::world::{Node, Scheduled};
use crate::engine::{
    Counters, Incarnation, Mutation, NodeIndex, NodeState, Observation, Observer, Process, Setup,
    Time, Trace, World, WorldEvent,
};

/// The world around the disk model `D`. It is a trait object, so that a model is compiled once, and
/// not again for each protocol.
pub trait DiskHost<D> {
    /// The current time.
    fn now(&self) -> Time;

    /// The state of a node's process.
    fn state(&self, node: NodeIndex) -> NodeState;

    /// Whether this incarnation of a node still runs.
    fn is_live(&self, node: NodeIndex, incarnation: Incarnation) -> bool;

    /// The deliberate bug of a node, if it has one.
    fn mutation_of(&self, node: NodeIndex) -> Option<Mutation>;

    /// The content of a disk that replaces the lost one of `node`.
    fn format_disk(&self, node: NodeIndex) -> DiskContent;

    /// Puts an event into the queue.
    fn schedule(&mut self, time: Time, event: DiskEvent);

    /// The event counts of the run.
    fn counters(&mut self) -> &mut Counters;

    /// Passes something on to the trace hash, the observer and the breakpoints. `disks` must show
    /// the result already.
    fn report(&mut self, disks: &D, report: DiskReport<'_>);
}

/// Something that has happened on a disk.
#[derive(Clone, Copy, Debug)]
pub enum DiskReport<'a> {
    /// A write has started.
    WriteStarted(&'a Write),
    /// A write is reported durable.
    WriteCompleted(&'a Write),
    /// A write has ended with an error.
    WriteFailed(&'a Write, Resolution),
    /// A crash has ended a write.
    WriteInterrupted(&'a Write, Resolution),
    /// A read has started.
    ReadStarted(&'a Read),
    /// A read has ended with these bytes in its buffer.
    ReadEnded(&'a Read, &'a [u8]),
    /// A fault has taken effect.
    Incident(&'a DiskIncident),
    /// A disk was replaced by one with this content.
    Replaced(NodeIndex, &'a DiskContent),
}

/// Borrows the fields of a world other than its disks.
pub(crate) struct Host<'a, P: Process, O> {
    now: Time,
    setup: &'a Setup,
    blueprint: &'a P::Blueprint,
    nodes: &'a [Node<P>],
    queue: &'a mut Queue<Scheduled>,
    counters: &'a mut Counters,
    trace: &'a mut Trace,
    breakpoints: &'a mut Breakpoints,
    observer: &'a mut O,
}

impl<P: Process, O: Observer<P>> World<P, O> {
    /// Splits the world into its disks and their host.
    pub(crate) fn disks_and_host(&mut self) -> (&mut P::Disks, Host<'_, P, O>) {
        let host = Host {
            now: self.now,
            setup: &self.setup,
            blueprint: &self.blueprint,
            nodes: &self.nodes,
            queue: &mut self.queue,
            counters: &mut self.counters,
            trace: &mut self.trace,
            breakpoints: &mut self.breakpoints,
            observer: &mut self.observer,
        };
        (&mut self.disk, host)
    }
}

impl<P: Process, O> Host<'_, P, O> {
    fn trace_write(&mut self, tag: u8, write: &Write, words: [u64; 2]) {
        self.trace.add(node_words(tag, write.node, write.zone.0, words));
    }

    fn check_breakpoints(&mut self, moment: WorldEvent, write: &Write) {
        self.breakpoints.observe(self.now, Observation::at_node(moment, write.zone.0, write.node));
    }
}

impl<P: Process, O: Observer<P>> DiskHost<P::Disks> for Host<'_, P, O> {
    fn now(&self) -> Time {
        self.now
    }

    fn state(&self, node: NodeIndex) -> NodeState {
        self.nodes[node.index()].state
    }

    fn is_live(&self, node: NodeIndex, incarnation: Incarnation) -> bool {
        let node = &self.nodes[node.index()];
        node.state == NodeState::Up && node.incarnation == incarnation
    }

    fn mutation_of(&self, node: NodeIndex) -> Option<Mutation> {
        self.setup.mutation_of(node)
    }

    fn format_disk(&self, node: NodeIndex) -> DiskContent {
        P::format_disk(self.blueprint, node, self.nodes[node.index()].incarnation.next())
    }

    fn schedule(&mut self, time: Time, event: DiskEvent) {
        self.queue.push(time, Scheduled::Disk(event));
    }

    fn counters(&mut self) -> &mut Counters {
        self.counters
    }

    fn report(&mut self, disks: &P::Disks, report: DiskReport<'_>) {
        let now = self.now;
        match report {
            DiskReport::WriteStarted(write) => {
                self.trace_write(tag::WRITE_STARTED, write, [write.offset, digest(&write.bytes)]);
                self.observer.write_started(now, write, disks);
                self.check_breakpoints(WorldEvent::WriteStarted, write);
            }
            DiskReport::WriteCompleted(write) => {
                self.trace_write(tag::WRITE_ENDED, write, [now.as_ns(), write.offset]);
                self.observer.write_completed(now, write, disks);
                self.check_breakpoints(WorldEvent::WriteEnded, write);
            }
            DiskReport::WriteFailed(write, resolution) => {
                self.trace_write(tag::WRITE_FAILED, write, [now.as_ns(), write.offset]);
                self.observer.write_resolved(now, write, resolution, disks);
            }
            DiskReport::WriteInterrupted(write, resolution) => {
                let (new, old) = match resolution {
                    Resolution::Kept => (1, 0),
                    Resolution::Lost | Resolution::Late => (0, 1),
                    Resolution::Torn { new, old } => (new, old),
                };
                let sectors = u64::from(new) << 32 | u64::from(old);
                self.trace_write(tag::RESOLVED, write, [write.offset, sectors]);
                self.observer.write_resolved(now, write, resolution, disks);
            }
            DiskReport::ReadStarted(read) => {
                let words = [read.offset, read.size.into()];
                self.trace.add(node_words(tag::READ_STARTED, read.node, read.zone.0, words));
            }
            DiskReport::ReadEnded(read, bytes) => {
                let words = [now.as_ns(), digest(bytes)];
                self.trace.add(node_words(tag::READ_ENDED, read.node, read.zone.0, words));
            }
            DiskReport::Incident(incident) => {
                let words = [incident.offset, incident.size << 8 | u64::from(incident.kind as u8)];
                self.trace.add(node_words(tag::INCIDENT, incident.node, incident.zone.0, words));
                self.observer.disk_incident(now, incident, disks);
            }
            DiskReport::Replaced(node, content) => {
                self.observer.disk_replaced(now, node, content, disks);
            }
        }
    }
}
