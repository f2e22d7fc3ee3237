//! Observes a boot or a run: the engine reports every event, packet and fault here.
//!
//! The monitor builds the history, collects findings and coverage marks, and checks invariants on
//! the facts that servers publish. It passes what it sees on to the run's observers as
//! [`RunEvent`]s, and stops the world at the first violation that the run cannot go on after.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use protosim_engine::engine::{
    self, Dropped, Incarnation, Input, Intervention, NodeIndex, NodeSet, Nodes, Packet, Seed, Time,
};
use protosim_engine::faults::{Fault, FaultId};
use protosim_engine::format;
use protosim_engine::model::process_of;
use protosim_engine::run::{
    self, Coverage, Finding, LostWrite, MachineFile, NOT_SIMULATED, Totals, intern,
};
use protosim_engine::sut::Seen;
use protosim_kernel::Core;

use super::meter::Meter;
use super::observer_set::ObserverSet;
use super::profile::Profile;
use super::transcript::{LineKind, Transcript};
use crate::cluster::Cluster;
use crate::config::FaultKind;
use crate::history::{Answer, History, Operation, Outages};
use crate::machine::{Event, Message, Node, NodeCommand, RunContext, is_assertion_mark};
use crate::observer::{Alert, PacketStage, RunEvent, Transit};
use crate::oracle::{Facts, Memory, Servers};
use crate::scenario::Programs;
use crate::suspicion::WarningSign;

/// The machines and the network of a run, with a [`Monitor`] as their observer.
pub type World = run::Watched<Programs>;

/// A [`World`] together with its scenario, and the progress of that.
pub type Run<'a> = run::Driver<'a, Programs>;

const LEADER_CHANGE: &str = "leader-change";

/// What the boot of a cluster passes on to each run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notes {
    /// The server that has last logged that it leads, or else has last answered a request.
    pub(crate) leader: Option<NodeIndex>,
    /// Whether any server has logged that it leads.
    is_elected: bool,
    /// How often each coverage mark, a named situation, was reached. Zero if it is only declared.
    marks: BTreeMap<&'static str, u64>,
    /// What the servers have shown, and since when. The last entry is what they show now.
    facts: Vec<(Time, Vec<Facts>)>,
    pub(super) transcript: Transcript,
    /// The process whose crash has ended the run.
    pub(super) core: Option<Core>,
    /// The host's files that a failed boot has missed. Such a boot leaves no machines to ask.
    pub(super) hidden_files: Vec<String>,
}

impl Notes {
    /// What a failed boot leaves: its core, and the marks that say what was not simulated.
    pub(super) fn of_failed_boot(self, hidden_files: Vec<String>) -> Self {
        Self { marks: self.marks, core: self.core, hidden_files, ..Self::default() }
    }

    /// Keeps what a final check has added in its fork: the SDK assertions that it has declared or
    /// reached, and the core dump of a crash that it has caused.
    pub(super) fn adopt_from_check(&mut self, fork: &Self) {
        self.marks.extend(fork.marks.iter().filter(|(name, _)| is_assertion_mark(name)));
        self.core.clone_from(&fork.core);
    }

    /// The time of a run starts at zero, and the first election belongs to the boot.
    pub(super) fn end_boot(&mut self) {
        self.transcript.end_boot();
        self.marks.entry(LEADER_CHANGE).and_modify(|count| *count = 0);
        for (since, _) in &mut self.facts {
            *since = Time::ZERO;
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ClientRecord {
    /// The client's process in the history. After an unknown outcome, a client is a new process.
    process: u64,
    /// The number of the client's next operation.
    pub(super) next: u32,
    /// The server that has last sent data to the client.
    last_sender: Option<NodeIndex>,
    /// The number of the client's operations that have succeeded.
    pub(crate) answered: u64,
    /// The result of the client's last successful operation.
    pub(crate) answer: Option<Answer>,
}

/// What has happened since the boot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Record {
    /// The requests and answers of all clients, in order.
    pub(super) seen: Vec<Seen<Operation, Answer>>,
    pub(crate) clients: Vec<ClientRecord>,
    /// The violations in order, one for each signature.
    pub(super) findings: Vec<Finding>,
    /// Why the simulation could not go on.
    pub(super) aborted: Option<String>,
    pub(super) outages: Outages,
    pub(super) lost_writes: Vec<LostWrite>,
    pub(super) observers: ObserverSet,
    /// The number of requests, if a workload counts them itself.
    counted_requests: Option<u64>,
    /// When the faults have stopped.
    healed_at: Option<Time>,
    /// The reasons for kills that are part of a test, and not faults.
    kill_reasons: BTreeMap<NodeIndex, &'static str>,
    /// The servers that have started, and are not ready yet.
    starting: NodeSet,
    /// The number of history processes that have been handed out.
    processes: u64,
    /// The time of the last event that shows activity. Steps can wait for the cluster to settle.
    changed: Time,
}

/// The time of each step of one machine, by the number of thread turns before that step.
#[derive(Debug)]
pub(super) struct TurnTimes {
    pub(super) node: NodeIndex,
    pub(super) times: BTreeMap<u64, Time>,
}

/// The observer of a cluster's world.
#[derive(Debug)]
pub struct Monitor {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) notes: Notes,
    pub(crate) record: Record,
    pub(super) run_context: Rc<RunContext>,
    /// Whether a command of the user runs. No violation stops the world meanwhile.
    pub(super) is_executing: bool,
    /// Whether the run starts again if it meets a new spin loop, so that it can end there.
    pub(super) is_retried: bool,
    /// The real time that `--run-limit` limits.
    pub(super) profile: Profile,
    pub(super) meter: Meter,
    /// Names the run if it is slow. A boot has none, and reports its progress itself.
    pub(super) seed: Option<Seed>,
    /// Set while a debugger records a machine.
    pub(super) turns: Option<TurnTimes>,
    /// One for each oracle.
    memories: Vec<Memory>,
}

impl Monitor {
    pub(super) fn new(
        cluster: &Arc<Cluster>,
        run_context: &Rc<RunContext>,
        notes: Notes,
        mut record: Record,
    ) -> Self {
        let names = cluster.config.names;
        record.clients.resize(names.clients.into(), ClientRecord::default());

        // The memory of an invariant cannot be cloned, so a fork rebuilds it from the earlier
        // facts.
        let mut memories: Vec<Memory> = cluster.oracles.iter().map(|_| None).collect();
        for (now, facts) in &notes.facts {
            for (oracle, memory) in cluster.oracles.iter().zip(&mut memories) {
                oracle.watch(memory, Servers { facts, now: *now });
            }
        }
        let mut monitor = Self {
            cluster: Arc::clone(cluster),
            notes,
            record,
            run_context: Rc::clone(run_context),
            turns: None,
            is_executing: false,
            is_retried: false,
            profile: Profile::start(),
            meter: Meter::new(&run_context.accounts),
            seed: None,
            memories,
        };
        if monitor.notes.facts.is_empty() {
            monitor.record_facts(Time::ZERO, vec![Facts::new(); names.servers.into()]);
        }
        monitor
    }

    pub(super) fn restart_run_limit(&mut self) {
        self.profile = Profile::start();
    }

    pub(super) fn servers(&self, now: Time) -> Servers<'_> {
        Servers { facts: self.notes.facts.last().map_or(&[], |(_, facts)| facts), now }
    }

    /// When the faults have stopped, if they have.
    pub const fn healed_at(&self) -> Option<Time> {
        self.record.healed_at
    }

    /// Counts requests, for a workload whose operations each contain several. The outcome then has
    /// this count instead of that of the operations.
    pub fn count_requests(&mut self, count: u64) {
        *self.record.counted_requests.get_or_insert(0) += count;
    }

    /// Tells reports that the next kill of `node` is no fault. `reason` follows the machine's name.
    pub fn explain_kill(&mut self, node: NodeIndex, reason: &'static str) {
        self.record.kill_reasons.insert(node, reason);
    }

    /// The operations of all clients so far.
    pub fn history(&self) -> History {
        let Record { seen, outages, .. } = &self.record;
        History::new(seen, Some(outages.clone()), self.cluster.config.names)
    }

    /// Ends the fault with this `id`, or else all.
    pub(super) fn faults_end(&mut self, now: Time, id: Option<FaultId>) {
        if id.is_none() {
            self.record.healed_at = Some(now);
        }
        self.notify(now, &RunEvent::FaultsEnd(id));
        self.run_context.faults_end(id);
    }

    /// Notes something that may turn out to be a failure, in case the run is cancelled.
    pub fn warn(&self, sign: WarningSign) {
        self.run_context.warn(sign);
    }

    /// Counts a coverage mark.
    pub fn mark(&mut self, name: &'static str) {
        *self.notes.marks.entry(name).or_default() += 1;
    }

    fn update_facts(&mut self, now: Time, node: NodeIndex, facts: &Facts) {
        let shown = self.servers(now).facts;
        if shown.get(node.index()).is_some_and(|shown| shown != facts) {
            let mut all = shown.to_vec();
            all[node.index()].clone_from(facts);
            self.record_facts(now, all);
        }
    }

    /// Records the new facts of all servers, and checks the invariants and marks on them.
    fn record_facts(&mut self, now: Time, facts: Vec<Facts>) {
        let servers = Servers { facts: &facts, now };
        for (oracle, memory) in self.cluster.oracles.iter().zip(&mut self.memories) {
            if let Some(finding) = oracle.watch(memory, servers) {
                self.record.report(finding, &self.run_context);
            }
        }
        for (name, mark) in &self.cluster.marks {
            *self.notes.marks.entry(name).or_default() += u64::from(mark(servers));
        }
        self.notes.facts.push((now, facts));
    }

    fn is_server(&self, node: NodeIndex) -> bool {
        node.number() < self.cluster.config.names.servers
    }

    fn client(&mut self, node: NodeIndex) -> Option<&mut ClientRecord> {
        let index = node.number().checked_sub(self.cluster.config.names.servers)?;
        self.record.clients.get_mut(usize::from(index))
    }

    /// Gives a client a new process in the history, because its last operation may never end.
    fn next_process(&mut self, node: NodeIndex) {
        self.record.processes += 1;
        let index = node.number().wrapping_sub(self.cluster.config.names.servers);
        let process = process_of(index, self.record.processes);
        if let Some(client) = self.client(node) {
            client.process = process;
        }
    }

    fn on_client_event(&mut self, now: Time, node: NodeIndex, event: &Event) {
        let Some(seen) = event.of_client() else { return };
        let Some(client) = self.client(node) else { return };
        let process = client.process;
        let last_sender = client.last_sender;
        if let Event::Invoked { number: Some(number), .. } = event {
            client.next = number + 1;
        } else if let Event::Returned(answer @ Answer::Ok(_)) = event {
            client.answered += 1;
            client.answer = Some(answer.clone());
            if !self.notes.is_elected {
                self.notes.leader = last_sender;
            }
        }
        self.record.seen.push(Seen { process, at: now, event: seen });
    }

    fn record_loss(&mut self, at: Time, node: NodeIndex, paths: &[String], text: &str) {
        let name = self.cluster.config.name(node.number());
        for path in paths {
            let file = MachineFile { node, path: path.clone() };
            self.record.lost_writes.push(LostWrite { at, file, text: format!("{name} {text}") });
        }
    }

    fn on_line(&mut self, now: Time, node: NodeIndex, line: &str) {
        let is_starting = self.record.starting.contains(node);
        let kind = if is_starting { LineKind::Startup } else { LineKind::Log };
        self.notes.transcript.push(now, node, line, kind);
    }

    fn notify(&mut self, now: Time, event: &RunEvent<'_>) {
        for alert in self.record.observers.notify(now, event) {
            match alert {
                Alert::Violation(finding) => self.record.report(*finding, &self.run_context),
                Alert::Throttled(what) => self.mark(intern(&format!("{NOT_SIMULATED}{what}"))),
            }
        }
    }

    fn notify_of_packet(&mut self, now: Time, stage: PacketStage, packet: &Packet<Message>) {
        let transit = Transit {
            from: packet.name.from,
            to: packet.name.to,
            sent: packet.sent,
            packet: &packet.message.packet,
            annotation: &packet.message.annotation,
        };
        self.notify(now, &RunEvent::Packet(stage, transit));
    }

    fn notify_of_syscalls(&mut self, now: Time, node: &Node) {
        let calls = node.syscalls.take();
        if !calls.is_empty() {
            self.notify(now, &RunEvent::Syscalls(&node.machine, &calls));
        }
    }
}

impl Record {
    fn report(&mut self, finding: Finding, run_context: &RunContext) {
        // The search may end while forks of the run explain the finding.
        run_context.warn(WarningSign::of(&finding));
        if self.findings.iter().all(|earlier| earlier.signature() != finding.signature()) {
            self.findings.push(finding);
        }
    }
}

impl run::Monitor<Programs> for Monitor {
    fn report(&mut self, finding: Finding) {
        self.record.report(finding, &self.run_context);
    }

    fn next_operation(&self, client: u8) -> u32 {
        self.record.clients[usize::from(client)].next
    }

    fn changed(&self) -> Time {
        self.record.changed
    }

    fn fault_begins(&mut self, now: Time, fault: &Fault, nodes: NodeSet, id: Option<FaultId>) {
        use FaultKind::{
            BitRot, Clock, Disk, Dns, Http, Idle, Job, Kill, Outage, Packets, Partition, Pause,
            PowerLoss, Stall, Terminate, Upgrade,
        };
        self.notify(now, &RunEvent::FaultBegins { fault, nodes, id });
        self.run_context.fault_begins(now, fault, nodes, id);

        // Programs log the errors that such a fault causes, but cannot name the fault.
        if matches!(FaultKind::of(fault), Some(Outage | Partition))
            && let Some(node) = nodes.iter().next()
        {
            let text = format::fault(fault, nodes, self.cluster.config.names);
            self.notes.transcript.push(now, node, &format!("fault: {text}"), LineKind::Remark);
        }

        // Oracles use these times to tell a lost write from a stale read.
        let outages = &mut self.record.outages;
        match FaultKind::of(fault) {
            Some(Kill | Terminate | PowerLoss | Upgrade) => outages.stops.push(now),
            // A clock that is ahead from the start makes no timer late.
            Some(Clock) if now == Time::ZERO && matches!(fault, Fault::WallAhead { .. }) => {}
            Some(Pause | Stall | Clock | Disk | Idle) => {
                outages.delayed = outages.delayed.or(Some(now));
            }
            Some(Partition | Packets | BitRot | Outage | Dns | Http | Job | FaultKind::Delay)
            | None => {}
        }
    }

    fn fault_ends(&mut self, now: Time, id: FaultId) {
        self.faults_end(now, Some(id));
    }

    fn totals(&self) -> Totals {
        let answered = self.record.clients.iter().map(|client| client.answered).sum();
        Totals {
            requests: self.record.counted_requests.unwrap_or(answered),
            view_changes: self.notes.marks.get(LEADER_CHANGE).copied().unwrap_or(0),
            coverage: Coverage::new(self.notes.marks.clone()),
        }
    }
}

impl engine::Observer<Node> for Monitor {
    fn packet_sent(&mut self, now: Time, packet: &Packet<Message>) {
        self.notify_of_packet(now, PacketStage::Sent, packet);
    }

    fn packet_dropped(&mut self, now: Time, packet: &Packet<Message>, reason: Dropped) {
        self.notify_of_packet(now, PacketStage::Dropped(reason), packet);
    }

    fn packet_late(&mut self, now: Time, packet: &Packet<Message>, _: Time) {
        self.notify_of_packet(now, PacketStage::Disturbed, packet);
    }

    fn packet_duplicated(&mut self, now: Time, packet: &Packet<Message>, _: Time) {
        self.notify_of_packet(now, PacketStage::Disturbed, packet);
    }

    fn packet_delivered(&mut self, now: Time, packet: &Packet<Message>) {
        self.notify_of_packet(now, PacketStage::Delivered, packet);
        let from = packet.name.from;
        if self.is_server(from)
            && !packet.message.packet.data().is_empty()
            && let Some(client) = self.client(packet.name.to)
        {
            client.last_sender = Some(from);
        }
    }

    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &Node) {
        self.run_context.off.update(|off| off.union(NodeSet::only(node)));
        self.run_context.zone.borrow_mut().bridges.detach(node, now);
        if self.is_server(node) {
            self.record.outages.power_losses.push(now);
        }
        self.notify_of_syscalls(now, process);
        self.notes.transcript.push(now, node, "loses power", LineKind::Remark);
        self.update_facts(now, node, &Facts::new());
    }

    fn node_booted(&mut self, _: Time, node: NodeIndex, _: Incarnation) {
        self.run_context.off.update(|off| off.difference(NodeSet::only(node)));
        self.next_process(node);
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &Event) {
        // Observers must not take the user's own command for the restart of a service.
        if !(self.is_executing && matches!(event, Event::Started(_))) {
            let config = Arc::clone(&self.cluster.config);
            self.notify(now, &RunEvent::Machine { node, name: config.name(node.number()), event });
        }
        match event {
            Event::Logged(line) => return self.on_line(now, node, line),
            Event::Sent(commands) => {
                for (micros, text) in commands {
                    let at = now.as_ns().saturating_sub(u64::from(*micros) * 1_000);
                    self.notes.transcript.push(Time::from_ns(at), node, text, LineKind::Command);
                }
            }
            // These do not count as activity: an idle server may keep syncing forever.
            Event::Syncing(_)
            | Event::CrashPoint(_)
            | Event::Renamed
            | Event::Reached(_)
            | Event::Request { .. }
            | Event::Reply { .. }
            | Event::WorkArrived(_)
            | Event::JobStarted(_)
            | Event::HttpRequest(_)
            | Event::Unsynced(_) => return,
            Event::Invoked { .. } | Event::Returned(_) => self.on_client_event(now, node, event),
            Event::GaveUp(_) => {
                self.on_client_event(now, node, event);
                self.next_process(node);
            }
            Event::Leads => {
                self.notes.is_elected = true;
                let has_changed = self.notes.leader.replace(node) != Some(node);
                *self.notes.marks.entry(LEADER_CHANGE).or_default() += u64::from(has_changed);
            }
            Event::Mark { name, is_reached } => {
                *self.notes.marks.entry(intern(name)).or_default() += u64::from(*is_reached);
            }
            Event::Violated(violation) => {
                self.notes.core = self.notes.core.take().or_else(|| self.run_context.core.take());
                self.record.report(violation.clone().at(now), &self.run_context);
            }
            Event::Shown(_, facts) => self.update_facts(now, node, facts),
            Event::Aborted(reason) => {
                self.record.aborted.get_or_insert_with(|| reason.clone());
            }
            Event::Started(_) if self.is_server(node) && !self.is_executing => {
                self.record.outages.stops.push(now);
                self.record.starting.insert(node);
                self.notes.transcript.push(now, node, &event.text(), LineKind::Remark);
            }
            Event::Lost(loss) => self.record_loss(now, node, &loss.paths, &event.text()),
            Event::Damaged(text) => self.notes.transcript.push(now, node, text, LineKind::Damage),
            Event::Ready => self.record.starting.remove(node),
            Event::Started(_)
            | Event::Commanded
            | Event::Noted(_)
            | Event::JobFailed(..)
            | Event::Reported { .. } => {}
        }
        self.record.changed = now;
    }

    fn before_step(&mut self, now: Time, node: NodeIndex, process: &Node, input: &Input<'_, Node>) {
        if let Some(turns) = &mut self.turns
            && turns.node == node
        {
            turns.times.insert(process.machine.kernel.turns(), now);
        }
        self.run_context.zone.borrow_mut().now = now;
        let Input::Command(NodeCommand::Intervene(what)) = input else { return };
        if matches!(what, Intervention::Kill) {
            let reason = self.record.kill_reasons.remove(&node).unwrap_or("gets SIGKILL");
            self.notes.transcript.push(now, node, reason, LineKind::Remark);
        } else if matches!(
            what,
            Intervention::Terminate | Intervention::Upgrade | Intervention::Recreate
        ) {
            self.notes.transcript.push(now, node, "gets SIGTERM", LineKind::Remark);
        }
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, nodes: Nodes<'_, Node>) {
        self.notify_of_syscalls(now, nodes.latest(node));
        self.notify(now, &RunEvent::Step(node, nodes.latest(node)));
        self.meter.sample(nodes.latest(node));
        let limit = self.cluster.config.flags.run_limit;
        let elapsed = self.profile.sample(nodes.latest(node));
        if let Some(seed) = self.seed {
            self.profile.report_if_slow(&self.cluster, seed, now, elapsed);
        }
        if let Some(watchlist) = &*self.run_context.watchlist.borrow() {
            watchlist.advance(now);
        }
        let is_doomed = self.is_retried && self.run_context.has_new_spin_loop();
        if is_doomed || self.run_context.host.is_cancelled() {
            self.record.aborted.get_or_insert_with(|| "the run was cancelled".to_owned());
        }
        if self.profile.exceeds(limit, elapsed) {
            self.record.aborted.get_or_insert_with(|| {
                let busiest = self.profile.busiest().map(|thread| format!(", and {thread}"));
                let busiest = busiest.unwrap_or_default();
                format!("{limit} of real time have passed{busiest}: see --run-limit")
            });
        }
    }

    fn stops(&self) -> bool {
        // Whoever looks at an aborted world expects all machines, which join it one by one.
        let has_all_machines = self.record.processes >= self.run_context.nodes.into();
        let is_aborted = self.record.aborted.is_some() && has_all_machines;
        let is_final = |finding: &Finding| !self.run_context.goes_on_after(finding.property);
        self.record.findings.iter().any(is_final) && !self.is_executing || is_aborted
    }
}
