//! Matches the faults of a run against the work of its machines. It never changes the run.
//!
//! *Traffic* is a packet with data, or a request for a connection. A machine *works* when it sends
//! or is sent traffic. Merely running does not count, because most idle servers have timers. The
//! exception is a *standalone* machine, whose results the test sees without the network.

use std::collections::BTreeMap;

use protosim_engine::engine::{Dropped, NodeIndex, NodeSet, Span, Time};
use protosim_engine::faults::{Fault, FaultId};
use protosim_kernel::{ContextSwitches, Storage};
use protosim_traffic::is_traffic;

use crate::config::{Config, FaultKind, MachineConfig};
use crate::machine::{Event, Node};
use crate::observer::{Alert, Observer, PacketStage, RunEvent, Transit};
use crate::scenario::{Drawn, Scenario};

/// Work within this time of a fault counts as concurrent with it. A paused machine, for example,
/// shows its overdue work only after it has resumed.
const MARGIN: Span = Span::from_ms(10);

/// What a fault can hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    Machine(NodeIndex),
    /// Both directions between two machines. The lower index comes first.
    Connection(NodeIndex, NodeIndex),
}

impl Target {
    fn of(packet: &Transit<'_>) -> Self {
        Self::Connection(packet.from.min(packet.to), packet.from.max(packet.to))
    }
}

/// The activity that turns an injected fault into a hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    Work,
    Sync,
    SlowPacket,
}

#[derive(Clone, Debug)]
struct ActiveFault {
    /// `None` for a change that stays, such as a clock jump.
    id: Option<FaultId>,
    kind: FaultKind,
    nodes: NodeSet,
    awaited: Awaited,
    /// [`Time::MAX`] while the fault lasts.
    until: Time,
}

#[derive(Clone, Debug)]
struct Activity {
    is_standalone: bool,
    last_work: Option<Time>,
    /// The machines with which this one has exchanged traffic.
    peers: NodeSet,
    /// The kernel's counters after the last step.
    turns: u64,
    switches: ContextSwitches,
    switches_at_start: ContextSwitches,
}

impl Activity {
    /// Whether anything could overtake one of its threads.
    fn is_concurrent(&self) -> bool {
        !self.peers.is_empty() || self.switches != self.switches_at_start
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Tracker {
    machines: Vec<Activity>,
    clients: NodeSet,
    has_checks: bool,
    drawn: Drawn,
    /// The longest time that a packet takes without a fault.
    usual_transit: Span,
    faults: Vec<ActiveFault>,
    /// When each kind has first hit each target.
    hits: BTreeMap<(Target, FaultKind), Time>,
    /// When a client and a server were last in contact.
    last_contact: Option<Time>,
}

impl Observer for Tracker {
    fn observe(&mut self, now: Time, event: &RunEvent<'_>) -> Option<Alert> {
        match *event {
            RunEvent::Packet(stage, packet) => match stage {
                PacketStage::Sent => self.packet_sent(now, &packet),
                PacketStage::Disturbed => self.packet_disturbed(now, &packet),
                PacketStage::Dropped(reason) => self.packet_dropped(now, &packet, reason),
                PacketStage::Delivered => self.packet_delivered(now, &packet),
            },
            RunEvent::Machine { node, event: Event::Syncing(_), .. } => {
                self.meet_faults(now, node, Awaited::Sync);
            }
            RunEvent::Step(index, node) => self.after_step(now, index, node),
            RunEvent::FaultBegins { fault, nodes, id } => {
                self.fault_begins(now, fault, nodes, id);
            }
            RunEvent::FaultsEnd(id) => self.faults_end(now, id),
            RunEvent::Machine { .. } | RunEvent::Syscalls(..) => {}
        }
        None
    }
}

impl Tracker {
    /// `nodes` are the machines of the run, at the end of their boot.
    pub(crate) fn new(config: &Config, scenario: &Scenario, nodes: &[Node]) -> Self {
        let names = scenario.names();
        let servers = NodeSet::first(names.servers);
        let clients = NodeSet::first(names.servers + names.clients).difference(servers);
        let activity = |node: &Node| {
            let own = &node.supervisor().config;
            let kernel = &node.machine.kernel;
            Activity {
                is_standalone: clients.is_empty() || !own.checks.is_empty() || shares_files(own),
                last_work: None,
                peers: NodeSet::EMPTY,
                turns: kernel.turns(),
                switches: kernel.context_switches(),
                switches_at_start: kernel.context_switches(),
            }
        };
        Self {
            machines: nodes.iter().map(activity).collect(),
            clients,
            has_checks: config.machines.iter().any(|machine| !machine.checks.is_empty()),
            drawn: scenario.cluster.fixed.drawn,
            usual_transit: scenario.network.latency.plus(scenario.network.jitter),
            faults: Vec::new(),
            hits: BTreeMap::new(),
            last_contact: None,
        }
    }

    fn fault_begins(&mut self, now: Time, fault: &Fault, nodes: NodeSet, id: Option<FaultId>) {
        let Some(kind) = FaultKind::of(fault) else { return };
        for node in nodes.iter() {
            if self.hits_at_once(now, kind, node) {
                self.hit(now, Target::Machine(node), kind);
            }
        }
        if let Some(awaited) = awaited(fault, kind) {
            self.faults.push(ActiveFault { id, kind, nodes, awaited, until: Time::MAX });
        }
    }

    /// Whether a fault hits the work that a machine has begun earlier.
    fn hits_at_once(&self, now: Time, kind: FaultKind, node: NodeIndex) -> bool {
        let Activity { last_work, peers, .. } = self.machines[node.index()];
        if FaultKind::STOPS.contains(&kind) || kind == FaultKind::Upgrade {
            // A stop destroys the state that any earlier work has left in memory. Without clients,
            // the restart itself is under test.
            return last_work.is_some() || self.clients.is_empty();
        }
        if kind == FaultKind::Outage {
            // It also resets idle connections, such as those in a pool.
            return !peers.is_empty();
        }
        kind == FaultKind::Pause && last_work.is_some_and(|at| now.since(at) <= MARGIN)
    }

    /// Ends the fault with this `id`, or else all that can end.
    fn faults_end(&mut self, now: Time, id: Option<FaultId>) {
        for fault in self.faults.iter_mut().filter(|fault| fault.id.is_some()) {
            if id.is_none() || id == fault.id {
                let margin = if fault.awaited == Awaited::Work { MARGIN } else { Span::ZERO };
                fault.until = fault.until.min(now.plus(margin));
            }
        }
    }

    fn packet_sent(&mut self, now: Time, packet: &Transit<'_>) {
        let from = packet.from;
        let to = packet.to;
        // Even a reset or a FIN counts here: it may be all that a client sees of a fault.
        if self.clients.contains(from) != self.clients.contains(to) {
            self.last_contact = Some(now);
        }
        if !is_traffic(packet.packet) {
            return;
        }
        for (node, peer) in [(from, to), (to, from)] {
            self.machines[node.index()].peers.insert(peer);
            self.works(now, node);
        }
        // Such a seed changes the latency of every packet.
        if self.drawn == Drawn::Delays {
            self.packet_disturbed(now, packet);
        }
    }

    fn packet_dropped(&mut self, now: Time, packet: &Transit<'_>, reason: Dropped) {
        match reason {
            Dropped::Lost | Dropped::Listed => self.packet_disturbed(now, packet),
            Dropped::Cut if is_traffic(packet.packet) => {
                self.hit(now, Target::of(packet), FaultKind::Partition);
            }
            Dropped::Cut | Dropped::NodeDown => {}
        }
    }

    /// A packet is lost, late or duplicated.
    fn packet_disturbed(&mut self, now: Time, packet: &Transit<'_>) {
        if is_traffic(packet.packet) {
            self.hit(now, Target::of(packet), FaultKind::Packets);
        }
    }

    /// The network does not report that it holds a packet back, so its transit time must tell.
    fn packet_delivered(&mut self, now: Time, packet: &Transit<'_>) {
        let is_on_its_link = |fault: &ActiveFault| {
            fault.awaited == Awaited::SlowPacket
                && packet.sent <= fault.until
                && fault.nodes.contains(packet.from)
                && fault.nodes.contains(packet.to)
        };
        if now.since(packet.sent) > self.usual_transit && self.faults.iter().any(is_on_its_link) {
            self.packet_disturbed(packet.sent, packet);
        }
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, process: &Node) {
        for kind in &process.supervisor().encountered {
            self.hit(now, Target::Machine(node), *kind);
        }

        let kernel = &process.machine.kernel;
        let activity = &mut self.machines[node.index()];
        let has_run = activity.turns != kernel.turns();
        activity.turns = kernel.turns();
        activity.switches = kernel.context_switches();
        if has_run && activity.is_standalone {
            self.works(now, node);
            if self.clients.contains(node) && shares_files(&process.supervisor().config) {
                self.last_contact = Some(now);
            }
        }
    }

    fn works(&mut self, now: Time, node: NodeIndex) {
        self.machines[node.index()].last_work = Some(now);
        self.meet_faults(now, node, Awaited::Work);
    }

    fn meet_faults(&mut self, now: Time, node: NodeIndex, activity: Awaited) {
        for fault in &mut self.faults {
            if fault.awaited == activity && fault.nodes.contains(node) && now <= fault.until {
                fault.nodes.remove(node);
                self.hits.entry((Target::Machine(node), fault.kind)).or_insert(now);
            }
        }
    }

    fn hit(&mut self, now: Time, target: Target, kind: FaultKind) {
        self.hits.entry((target, kind)).or_insert(now);
    }

    /// All machines, and the connections that have carried traffic.
    pub(super) fn targets(&self) -> Vec<Target> {
        let mut targets = Vec::new();
        for (node, activity) in (0..).map(NodeIndex::new).zip(&self.machines) {
            targets.push(Target::Machine(node));
            let later_peers = activity.peers.iter().filter(|peer| node < *peer);
            targets.extend(later_peers.map(|peer| Target::Connection(node, peer)));
        }
        targets
    }

    /// The first hit of each kind on each target.
    pub(super) fn hits(&self) -> Vec<(Target, FaultKind, Time)> {
        let mut hits = Vec::new();
        for (&(target, kind), &at) in &self.hits {
            if let (Target::Machine(node), FaultKind::Stall) = (target, kind)
                && !self.machines[node.index()].is_concurrent()
            {
                continue;
            }
            // The kind `delay` consists of stalls and late packets.
            let is_delay = self.drawn == Drawn::Delays
                && matches!(kind, FaultKind::Stall | FaultKind::Packets);
            hits.push((target, if is_delay { FaultKind::Delay } else { kind }, at));
        }
        hits
    }

    /// Whether the test still looked at the servers at this time, or later. Once the clients are
    /// done, a fault may hit background work, but only a check could notice the damage.
    pub(super) fn is_observed_after(&self, time: Time) -> bool {
        match self.last_contact {
            Some(contact) => time <= contact || self.has_checks,
            None => self.clients.is_empty(),
        }
    }

    /// Whether there are clients, but none has contacted a server.
    pub(super) const fn is_disconnected(&self) -> bool {
        !self.clients.is_empty() && self.last_contact.is_none()
    }

    pub(super) fn is_concurrent(&self) -> bool {
        self.machines.iter().any(Activity::is_concurrent)
    }

    /// Whether a thread has had to give way to another one, although it could have continued.
    pub(super) fn has_preempted(&self) -> bool {
        let mut machines = self.machines.iter();
        machines.any(|own| own.switches.involuntary > own.switches_at_start.involuntary)
    }
}

/// `None` if the network or the machine itself reports each hit of this fault.
fn awaited(fault: &Fault, kind: FaultKind) -> Option<Awaited> {
    match kind {
        FaultKind::Kill
        | FaultKind::Terminate
        | FaultKind::PowerLoss
        | FaultKind::Upgrade
        | FaultKind::Outage
        | FaultKind::Pause
        | FaultKind::Clock => Some(Awaited::Work),
        FaultKind::Packets => Some(Awaited::SlowPacket),
        FaultKind::Dns => matches!(fault, Fault::MoveName { .. }).then_some(Awaited::Work),
        FaultKind::Idle => matches!(fault, Fault::SkipTime { .. }).then_some(Awaited::Work),
        FaultKind::Disk => matches!(fault, Fault::SlowDisk { .. } | Fault::HangDisk { .. })
            .then_some(Awaited::Sync),
        FaultKind::Stall
        | FaultKind::BitRot
        | FaultKind::Partition
        | FaultKind::Delay
        | FaultKind::Http
        | FaultKind::Job => None,
    }
}

fn shares_files(machine: &MachineConfig) -> bool {
    machine.mounts.iter().any(|mount| matches!(mount.storage, Storage::Shared(_)))
}
