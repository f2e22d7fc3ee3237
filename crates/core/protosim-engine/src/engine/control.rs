//! The methods that inspect or change a world between two events: crashes, restarts, pauses, clocks
//! and commands. The fault injector and the driver of a run call them.
//!
//! None of them runs a process. They only change state and schedule events.

use super::breakpoint::{Observation, WorldEvent};
use super::disk::{DiskFault, Disks as _};
use super::network::{Dropped, Network, NetworkFaultId};
use super::node::{Incarnation, NodeIndex, NodeSet};
use super::nodes::Nodes;
use super::observer::Observer;
use super::process::{Effects, Intervention, Process};
use super::random::Seed;
use super::time::{LocalTime, Span, Time, WallTime};
use super::trace::{node_words, tag};
use super::world::{Counters, NodeState, Scheduled, Setup, World};

impl<P: Process, O: Observer<P>> World<P, O> {
    /// Crashes the process of a node. Its remaining effects are dropped, and each write under way
    /// is kept, lost or torn.
    ///
    /// Returns false, without an effect, if the node isn't up.
    pub fn crash(&mut self, index: NodeIndex) -> bool {
        let node = &mut self.nodes[index.index()];
        if node.state != NodeState::Up {
            return false;
        }
        node.state = NodeState::Down;
        node.wake = None;
        node.deadline = None;
        node.busy_until = Time::ZERO;
        let backlog = std::mem::take(&mut node.backlog);
        let process = node.process.as_ref().expect("a node that is up has a process");
        self.counters.crashes += 1;
        self.trace.add(node_words(tag::CRASHED, index, 0, [self.now.as_ns(), 0]));
        self.observer.node_crashed(self.now, index, process);

        // The crash has struck at a breakpoint between two effects of a step.
        if self.acting == Some(index) {
            self.acting = None;
            self.effects = Effects::default();
        }

        let (disks, mut host) = self.disks_and_host();
        disks.node_crashed(&mut host, index);
        for scheduled in backlog {
            self.discard_input(scheduled);
        }
        self.breakpoints.observe(self.now, Observation::at_node(WorldEvent::Crashed, 0, index));
        true
    }

    /// Drops an input that waited for a crashed process.
    fn discard_input(&mut self, scheduled: Scheduled) {
        match scheduled {
            Scheduled::Arrive { packet } | Scheduled::Deliver { packet } => {
                self.drop_packet(packet, Dropped::NodeDown);
            }
            Scheduled::Disk(event) => self.disk.discard(event),
            Scheduled::Command { command, .. } => {
                self.commands.remove(command);
                self.counters.commands_dropped += 1;
            }
            Scheduled::Drain { .. }
            | Scheduled::Wake { .. }
            | Scheduled::Boot { .. }
            | Scheduled::TakeWaiting { .. } => {}
        }
    }

    /// Schedules the boot of a node that is down for this moment. Returns false if it isn't down.
    pub fn restart(&mut self, index: NodeIndex) -> bool {
        self.restart_after(index, Span::ZERO)
    }

    /// As [`World::restart`], but the boot takes some time.
    pub fn restart_after(&mut self, index: NodeIndex, span: Span) -> bool {
        let node = &mut self.nodes[index.index()];
        if node.state != NodeState::Down {
            return false;
        }
        node.state = NodeState::Booting;
        self.queue.push(self.now.plus(span), Scheduled::Boot { node: index });
        true
    }

    /// Ends the slow boot of a node.
    pub fn hurry_boot(&mut self, index: NodeIndex) {
        if self.state(index) == NodeState::Booting {
            // The later event finds a node that is up, and does nothing.
            self.queue.push(self.now, Scheduled::Boot { node: index });
        }
    }

    /// Pauses a node: its inputs wait. Pauses are counted.
    pub fn pause(&mut self, index: NodeIndex) {
        self.nodes[index.index()].pauses += 1;
    }

    /// Takes back one pause. After the last one the node takes the inputs that waited, in order.
    ///
    /// Returns false if the node wasn't paused.
    pub fn resume(&mut self, index: NodeIndex) -> bool {
        let node = &mut self.nodes[index.index()];
        if node.pauses == 0 {
            return false;
        }
        node.pauses -= 1;
        if node.pauses == 0 {
            self.queue.push(self.now, Scheduled::TakeWaiting { node: index });
        }
        true
    }

    /// Makes each step of a node's processes take `cost` of virtual time, from the next step on.
    pub fn set_step_cost(&mut self, node: NodeIndex, cost: Span) {
        self.nodes[node.index()].step_cost = cost;
    }

    /// Makes a node's clock run too fast by `skew_ppm`, or too slow if it is negative.
    ///
    /// The limit is [`SKEW_PPM_MAX`](super::clock::SKEW_PPM_MAX).
    pub fn set_skew(&mut self, index: NodeIndex, skew_ppm: i32) {
        let node = &mut self.nodes[index.index()];
        node.clock.set_skew(self.now, skew_ppm);
        node.deadline = None;
        if node.state == NodeState::Up {
            self.schedule_wake(index);
        }
    }

    /// How much too fast a node's clock runs, in parts per million.
    #[must_use]
    pub fn skew_ppm(&self, node: NodeIndex) -> i32 {
        self.nodes[node.index()].clock.skew_ppm()
    }

    /// Moves a node's wall clock by `by_ns`. It stops at either end of its range.
    pub fn jump_wall_clock(&mut self, node: NodeIndex, by_ns: i64) {
        self.set_wall_clock(node, self.wall_time(node).shifted(by_ns));
    }

    /// Sets a node's wall clock to any value.
    pub fn set_wall_clock(&mut self, node: NodeIndex, wall: WallTime) {
        self.nodes[node.index()].clock.set_wall(self.now, wall);
    }

    /// Schedules a command for a node at this moment. It is dropped if the node is down by then.
    pub fn command(&mut self, node: NodeIndex, command: P::Command) {
        let command = self.commands.insert(command);
        self.queue.push(self.now, Scheduled::Command { node, command });
    }

    /// Schedules an intervention for this moment. Returns false if the node isn't up, or if its
    /// process does not support interventions.
    pub fn intervene(&mut self, node: NodeIndex, intervention: Intervention) -> bool {
        // A disk outlives the processes, so the next boot must find it in this condition.
        if let Intervention::Disk { percent, failure } = intervention {
            self.nodes[node.index()].disk = Some((percent, failure));
        }
        if self.state(node) != NodeState::Up {
            return false;
        }
        let Some(command) = P::intervention(intervention) else { return false };
        self.command(node, command);
        true
    }

    /// Tells the process of a node that it will stop soon. Returns false if the node isn't up.
    pub fn drain(&mut self, node: NodeIndex) -> bool {
        let is_up = self.state(node) == NodeState::Up;
        if is_up {
            self.queue.push(self.now, Scheduled::Drain { node });
        }
        is_up
    }

    /// Injects an instant fault into a disk. Returns false, without an effect, if the fault is not
    /// permitted or has nothing to act on.
    pub fn inject_disk_fault(&mut self, node: NodeIndex, fault: DiskFault) -> bool {
        let (disks, mut host) = self.disks_and_host();
        disks.inject(&mut host, node, fault)
    }

    /// Ends a network fault. Packets that no other fault holds back continue. Returns false if the
    /// fault had ended before.
    pub fn lift(&mut self, fault: NetworkFaultId) -> bool {
        let queue = &mut self.queue;
        let trace = &mut self.trace;
        let now = self.now;
        // One nanosecond apart, so that they arrive in the order in which they were sent.
        let mut spacing_ns = 0;
        self.network.lift(fault, |packet, latency| {
            let time = now.plus(latency).plus(Span::from_ns(spacing_ns));
            spacing_ns += 1;
            trace.add([tag::RELEASED.into(), packet as u64, time.as_ns()]);
            queue.push(time, Scheduled::Arrive { packet });
        })
    }

    /// Ends all network faults.
    pub fn heal_network(&mut self) {
        for fault in self.network.active_faults() {
            self.lift(fault);
        }
    }

    /// The current time.
    #[must_use]
    pub const fn now(&self) -> Time {
        self.now
    }

    /// The node that has begun each packet, read and write under way, and a name for it.
    pub(crate) fn under_way(&self) -> impl Iterator<Item = (NodeIndex, &'static str)> {
        let packets = self.network.packets.iter().map(|(_, packet)| packet.name);
        let packets = packets.map(|name| (name.from, P::MESSAGE_KINDS[usize::from(name.kind)]));
        packets.chain(self.disk.pending())
    }

    /// The seed of the run.
    #[must_use]
    pub const fn seed(&self) -> Seed {
        self.seed
    }

    /// The parameters of the world.
    #[must_use]
    pub const fn setup(&self) -> &Setup {
        &self.setup
    }

    /// A digest of all events so far. Equal runs have equal hashes on every machine.
    #[must_use]
    pub fn trace_hash(&self) -> u128 {
        self.trace.hash()
    }

    /// The event counts.
    #[must_use]
    pub const fn counters(&self) -> &Counters {
        &self.counters
    }

    /// The blueprint of the processes.
    #[must_use]
    pub const fn blueprint(&self) -> &P::Blueprint {
        &self.blueprint
    }

    /// The blueprint of the processes. A change takes effect at the next boot.
    pub const fn blueprint_mut(&mut self) -> &mut P::Blueprint {
        &mut self.blueprint
    }

    /// The observer of this world.
    #[must_use]
    pub const fn observer(&self) -> &O {
        &self.observer
    }

    /// As [`Self::observer`], to change it between two events.
    pub const fn observer_mut(&mut self) -> &mut O {
        &mut self.observer
    }

    /// The links between nodes, with their faults and the packets in flight.
    #[must_use]
    pub const fn network(&self) -> &Network<P::Message> {
        &self.network
    }

    /// The network, to start faults.
    pub const fn network_mut(&mut self) -> &mut Network<P::Message> {
        &mut self.network
    }

    /// The disks of all nodes, with their contents and the requests in flight.
    #[must_use]
    pub const fn disk(&self) -> &P::Disks {
        &self.disk
    }

    /// The disks, to start faults.
    pub const fn disk_mut(&mut self) -> &mut P::Disks {
        &mut self.disk
    }

    /// The processes of all nodes, and who can reach whom.
    #[must_use]
    pub fn view(&self) -> Nodes<'_, P> {
        Nodes::new(&self.nodes, &self.network)
    }

    /// The indices of all nodes.
    pub fn nodes(
        &self,
    ) -> impl DoubleEndedIterator<Item = NodeIndex> + ExactSizeIterator + Clone + use<P, O> {
        NodeIndex::first(self.setup.nodes)
    }

    /// The process of a node, if it is up.
    #[must_use]
    pub fn process(&self, node: NodeIndex) -> Option<&P> {
        self.view().process(node)
    }

    /// For each node in order, its process if it is up. A change of one does not enter the trace.
    pub fn processes_mut(&mut self) -> impl Iterator<Item = Option<&mut P>> {
        self.nodes
            .iter_mut()
            .map(|node| if node.state == NodeState::Up { node.process.as_mut() } else { None })
    }

    /// The last process of each node that has booted.
    pub fn into_processes(self) -> impl Iterator<Item = P> {
        self.nodes.into_iter().filter_map(|node| node.process)
    }

    /// The state of a node's process.
    #[must_use]
    pub fn state(&self, node: NodeIndex) -> NodeState {
        self.nodes[node.index()].state
    }

    /// The nodes that are up or about to boot.
    #[must_use]
    pub fn alive(&self) -> NodeSet {
        self.nodes().filter(|node| self.state(*node) != NodeState::Down).collect()
    }

    /// Whether a node is paused.
    #[must_use]
    pub fn is_paused(&self, node: NodeIndex) -> bool {
        self.nodes[node.index()].pauses > 0
    }

    /// The incarnation of a node's current or last process.
    #[must_use]
    pub fn incarnation(&self, node: NodeIndex) -> Incarnation {
        self.nodes[node.index()].incarnation
    }

    /// The monotonic clock of a node.
    #[must_use]
    pub fn local_time(&self, node: NodeIndex) -> LocalTime {
        self.nodes[node.index()].clock.local(self.now)
    }

    /// The number of nodes whose monotonic clock has passed a multiple of 2^32 microseconds or
    /// milliseconds in this run.
    #[must_use]
    pub fn clocks_wrapped(&self) -> u64 {
        let laps = |local: LocalTime| [1_000, 1_000_000].map(|unit| (local.as_ns() / unit) >> 32);
        let has_wrapped = |node: &NodeIndex| {
            let start = self.setup.clock(self.seed, *node).local(Time::ZERO);
            laps(start) != laps(self.local_time(*node))
        };
        self.nodes().filter(has_wrapped).count() as u64
    }

    /// The wall clock of a node.
    #[must_use]
    pub fn wall_time(&self, node: NodeIndex) -> WallTime {
        self.nodes[node.index()].clock.wall(self.now)
    }
}
