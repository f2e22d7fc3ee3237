//! Watches a simulated run, and notes its events and what Docker would have to do between them.
//!
//! The steps come from the run and not from its scenario, in which targets may be roles, and faults
//! may overlap or be skipped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use protosim_cluster::config::{FaultKind, MachineConfig};
use protosim_cluster::machine::Machine;
use protosim_cluster::observer::{PacketStage, RunEvent, Transit};
use protosim_cluster::tap::Tap;
use protosim_engine::engine::{Dropped, NodeIndex, NodeSet, Span, Time};
use protosim_engine::faults::{Fault, FaultId};
use protosim_kernel::Transport;
use protosim_workloads::suite::{RESUME_FILE, pytest};

use crate::action::{Action, NetworkFault, action_for};
use crate::event::{Conversations, Event, Flow, Link, Segment};

/// A failure ends a simulated run at once. Real programs get this much longer under its faults.
const OVERTIME: Duration = Duration::from_secs(3);

#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) at: Duration,
    /// The number of events that precede the step.
    pub(crate) position: usize,
    pub(crate) action: Action,
}

#[derive(Debug, Default)]
pub(crate) struct Recording {
    pub(crate) machines: Vec<Arc<MachineConfig>>,
    pub(crate) events: Vec<Event>,
    pub(crate) steps: Vec<Step>,
    /// Whether the suite has injected faults. Those are no steps, because it will ask again.
    pub(crate) has_fault_requests: bool,
    /// Descriptions of what Docker cannot do.
    pub(crate) omitted: BTreeSet<String>,
    /// Whether the run has begun before the services had started.
    pub(crate) includes_boot: bool,
    /// The servers in the order of their first starts.
    start_order: Vec<NodeIndex>,
    /// The faults that last, other than stops, by the indexes of their steps.
    active: BTreeMap<FaultId, Active>,
    /// The stopped containers, and those among them that a deploy will replace.
    stopped: NodeSet,
    outdated: NodeSet,
}

#[derive(Debug)]
struct Active {
    step: usize,
    nodes: NodeSet,
    is_one_way: bool,
}

impl Recording {
    /// Completes the steps of a run that has taken this long.
    pub(crate) fn close(&mut self, length: Duration) {
        let end = length + OVERTIME;
        self.end_faults(end, None);
        for node in self.stopped.iter() {
            self.restart(end, node);
        }
        // A cut that has met no packet has no links.
        self.steps.retain(|step| !step.action.targets().is_empty());
        if self
            .steps
            .iter()
            .any(|step| matches!(step.action, Action::Start(_) | Action::Recreate(_)))
        {
            self.keep_start_order();
        }
    }

    /// Compose starts independent services in any order. That decides their addresses, and so which
    /// of those a restart changes.
    fn keep_start_order(&mut self) {
        for (previous, node) in self.start_order.iter().zip(self.start_order.iter().skip(1)) {
            let machine = Arc::make_mut(&mut self.machines[node.index()]);
            if let Some(container) = &mut machine.container
                && !machine.after.contains(previous)
            {
                machine.after.push(*previous);
                Arc::make_mut(container).after_start.insert(*previous);
            }
        }
    }

    fn push(&mut self, at: Duration, action: Action) {
        self.steps.push(Step { at, position: self.events.len(), action });
    }

    fn restart(&mut self, at: Duration, node: NodeIndex) {
        let is_outdated = self.outdated.contains(node);
        self.push(at, if is_outdated { Action::Recreate(node) } else { Action::Start(node) });
        self.stopped.remove(node);
        self.outdated.remove(node);
    }

    fn end_faults(&mut self, at: Duration, only: Option<FaultId>) {
        let ended: Vec<_> =
            self.active.extract_if(.., |id, _| only.is_none_or(|only| only == *id)).collect();
        for (_, Active { step, nodes, .. }) in ended {
            if let Action::Disconnect(fault) = &self.steps[step].action {
                self.push(at, Action::Reconnect(fault.clone()));
            } else {
                self.push(at, Action::Unpause(nodes));
            }
        }
    }

    /// The sides of a partition are known only by the packets that it has dropped.
    fn add_cut(&mut self, link: Link) {
        for Active { step, nodes, is_one_way } in self.active.values() {
            if let Action::Disconnect(NetworkFault::Cut(links)) = &mut self.steps[*step].action
                && link.touches(*nodes)
            {
                links.insert(link);
                if !is_one_way {
                    links.insert(link.reversed());
                }
            }
        }
    }
}

/// The tap that makes a [`Recording`].
#[derive(Debug)]
pub(crate) struct Recorder {
    recording: Recording,
    result: Sender<Recording>,
    servers: NodeSet,
    /// The faults of the scenario.
    planned: Vec<Fault>,
    conversations: Conversations,
    started: NodeSet,
}

impl Recorder {
    pub(crate) fn new(servers: NodeSet, planned: Vec<Fault>, result: Sender<Recording>) -> Self {
        Self {
            recording: Recording::default(),
            result,
            servers,
            planned,
            conversations: Conversations::default(),
            started: NodeSet::EMPTY,
        }
    }
}

/// A real suite finds the list of the tests to run from its start on.
fn real_config(mut machine: Machine) -> Arc<MachineConfig> {
    let mut config = Arc::clone(&machine.supervisor.config);
    if config.is_client() {
        let files = machine.kernel.files();
        let list = files.iter().find(|(path, _)| path == RESUME_FILE);
        let list =
            list.map(|(_, list)| Vec::from_iter(list.parts().map(|(_, part)| part)).concat());
        let text = String::from_utf8_lossy(list.as_deref().unwrap_or(b"[]")).into_owned();
        if pytest::files().iter().all(|file| config.files.contains(file)) {
            Arc::make_mut(&mut config).files.push((RESUME_FILE.to_owned(), text));
        }
    }
    config
}

const fn elapsed(time: Time) -> Duration {
    Duration::from_nanos(time.as_ns())
}

impl Tap for Recorder {
    fn records_boot(&self) -> bool {
        true
    }

    fn records_syscalls(&self) -> bool {
        false
    }

    fn restart(&mut self) {
        *self = Self::new(self.servers, self.planned.clone(), self.result.clone());
    }

    fn end_boot(&mut self, _: Span) {
        let includes_boot = !self.servers.difference(self.started).is_empty();
        let suites = self.started.difference(self.servers);
        let start_order = std::mem::take(&mut self.recording.start_order);
        self.restart();
        self.recording.start_order = start_order;
        // These have waited before their first test since the boot.
        for node in suites.iter() {
            self.recording.push(Duration::ZERO, Action::StartSuite(node));
        }
        self.recording.includes_boot = includes_boot;
    }

    fn observe(&mut self, now: Time, event: &RunEvent<'_>) {
        match *event {
            RunEvent::Machine { node, event, .. } => self.event(now, node, event),
            RunEvent::Packet(PacketStage::Delivered, packet) => {
                self.packet_ends(now, &packet, None);
            }
            RunEvent::Packet(PacketStage::Dropped(reason), packet) => {
                self.packet_ends(now, &packet, Some(reason));
            }
            RunEvent::FaultBegins { fault, nodes, id } => {
                self.fault_begins(now, fault, nodes, id);
            }
            RunEvent::FaultsEnd(id) => self.recording.end_faults(elapsed(now), id),
            RunEvent::Packet(..) | RunEvent::Syscalls(..) | RunEvent::Step(..) => {}
        }
    }

    fn finish(mut self: Box<Self>, machines: Vec<Machine>) {
        self.recording.machines = machines.into_iter().map(real_config).collect();
        self.result.send(self.recording).ok();
    }
}

impl Recorder {
    fn event(&mut self, now: Time, node: NodeIndex, event: &protosim_cluster::machine::Event) {
        use protosim_cluster::machine::Event::{Logged, Lost, Started};
        let recording = &mut self.recording;
        if let Logged(line) = event {
            recording.events.push(Event::log(elapsed(now), node, line));
        } else if let Lost(_) = event {
            recording.omitted.insert("the loss of unsynced writes in a power loss".to_owned());
        } else if let Started(_) = event {
            if recording.stopped.contains(node) {
                recording.restart(elapsed(now), node);
            } else if !self.servers.contains(node) && !self.started.contains(node) {
                recording.push(elapsed(now), Action::StartSuite(node));
            }
            if self.servers.contains(node) && !recording.start_order.contains(&node) {
                recording.start_order.push(node);
            }
            self.started.insert(node);
        }
    }

    fn packet_ends(&mut self, now: Time, packet: &Transit<'_>, dropped: Option<Dropped>) {
        let recording = &mut self.recording;
        let link = Link { from: packet.from, to: packet.to };
        match dropped {
            Some(Dropped::Cut) => recording.add_cut(link),
            Some(Dropped::Lost | Dropped::Listed) => {
                recording.omitted.insert("the loss of single packets".to_owned());
                return;
            }
            Some(Dropped::NodeDown) | None => {}
        }

        let contents = packet.packet;
        let (from_port, to_port) = contents.ports();
        let mut end = None;
        if let Transport::Tcp { sequence, .. } = contents.header().transport {
            let length = u32::try_from(contents.data().len()).expect("a segment is small");
            end = Some(sequence.wrapping_add(length));
        }
        let segment = Segment {
            flow: Flow { link, from_port, to_port },
            is_syn: end.is_some() && !contents.continues_connection(),
            end,
            data: contents.data(),
        };
        let Some(event) = self.conversations.observe(elapsed(now), segment) else { return };
        recording.events.push(event);

        // A message that was under way when its sender was struck must be sent before that.
        if let Some(step) = recording.steps.last_mut()
            && dropped.is_none()
            && step.action.begins_fault()
            && step.action.targets().contains(link.from)
            && elapsed(packet.sent) <= step.at
        {
            step.position = recording.events.len();
        }
    }

    fn fault_begins(&mut self, now: Time, fault: &Fault, nodes: NodeSet, id: Option<FaultId>) {
        let recording = &mut self.recording;
        if !self.planned.contains(fault) {
            recording.has_fault_requests = true;
            return;
        }
        if let Fault::Sleep { .. } = fault {
            recording.omitted.insert("the stopped clock of a sleeping machine".to_owned());
        }
        if let Fault::Heal {} = fault {
            let is_cut = |active: &Active| {
                matches!(
                    recording.steps[active.step].action,
                    Action::Disconnect(NetworkFault::Cut(_))
                )
            };
            let cuts: Vec<_> = recording
                .active
                .iter()
                .filter(|(_, active)| is_cut(active))
                .map(|(id, _)| *id)
                .collect();
            for id in cuts {
                recording.end_faults(elapsed(now), Some(id));
            }
            return;
        }
        let Some(action) = action_for(fault, nodes) else {
            if FaultKind::of(fault).is_some() {
                recording.omitted.insert(format!("the fault `{}`", fault.name()));
            }
            return;
        };

        if matches!(action, Action::Sleep(_) | Action::Pause(_) | Action::Disconnect(_)) {
            let is_one_way = matches!(fault, Fault::Cut { .. });
            let active = Active { step: recording.steps.len(), nodes, is_one_way };
            recording.active.extend(id.map(|id| (id, active)));
        } else {
            recording.stopped = recording.stopped.union(nodes);
        }
        if let Fault::Terminate { recreate: true, .. } = fault {
            recording.outdated = recording.outdated.union(nodes);
        }
        recording.push(elapsed(now), action);
    }
}
