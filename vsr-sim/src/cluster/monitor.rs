//! The observer of every run: feeds the checkers, records what clients see, and samples the wire
//! encoding.

use vsr_core::configuration::Configuration;
use vsr_core::io::{Event as ReplicaEvent, Halt, Status, Token, Zone};
use vsr_core::message::ClientMessage;
use vsr_core::number::{ClientId, OpNumber, REPLICA_COUNT_MAX, ReplicaIndex, ViewNumber};
use vsr_core::superblock::Superblock;
use vsr_core::token::Subject;
use vsr_core::wire::Frame;

use super::client::ClientNode;
use super::client_log::ClientLog;
use super::diagnosis::Diagnosis;
use super::disk_health::DiskHealth;
use super::disk_use::DiskUse;
use super::event::Event;
use super::node::{Node, node_of, replica_at};
use super::recorded::Call;
use super::replica::{ReplicaNode, zone_at, zone_of};
use super::service::{AnyService, HistoryRecorder, Machine};
use super::wire;
use crate::Vsr;
use crate::checkers::{
    Checkers, CoverageMark, Delivery, DiskBytes, Finding, FindingKind, TraceValidator,
};
use protosim_disk::{Disk, SECTOR_SIZE};
use protosim_engine::engine::Nodes;
use protosim_engine::engine::disk::{
    DiskContent, DiskIncident, DiskIncidentKind, Resolution, Write,
};
use protosim_engine::engine::network::Packet;
use protosim_engine::engine::node::{Incarnation, NodeIndex, NodeSet};
use protosim_engine::engine::observer::Observer;
use protosim_engine::engine::process::{DiskError, Input};
use protosim_engine::engine::time::{Span, Time};
use protosim_engine::faults::{Fault, FaultId};
use protosim_engine::names::NodeNames;
use protosim_engine::run::Monitor as _;
use protosim_engine::run::{Part, Totals};

/// Besides the first packet of each kind, one in this many is encoded and decoded.
const WIRE_SAMPLE: u64 = 64;

/// Why a primary leads no longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departure {
    /// The primary was told that it will stop, and hands over its view.
    Handover,
    /// The primary has crashed.
    Crash,
}

/// The observer of every run.
#[derive(Debug)]
pub struct Monitor {
    configuration: Configuration,
    checkers: Checkers<Machine>,
    /// `None` in a long run, because the specification keeps the whole log.
    validator: Option<Box<TraceValidator>>,
    client_log: ClientLog,
    diagnosis: Diagnosis,
    /// A violation that no checker reports.
    finding: Option<Box<Finding>>,
    /// Replicas that have halted and were not handled yet.
    halted: Vec<(NodeIndex, Halt)>,
    disk_health: DiskHealth,
    disk_use: [DiskUse; REPLICA_COUNT_MAX as usize],
    /// The node of another cluster. Only what it makes the others do is checked.
    foreign: Option<NodeIndex>,
    /// The node whose step is under way.
    stepping: Option<NodeIndex>,
    /// The first operation that the `stepping` node has prepared in its current step.
    prepared: Option<OpNumber>,
    /// A read that has just failed or returned bytes from another offset. The process receives it
    /// next.
    misread: Option<DiskIncident>,
    view_max: ViewNumber,
    view_changes: u64,
    /// When the primary left, and why, until another replica leads.
    departed: Option<(Time, Departure)>,
    /// The longest time without a primary, for each [`Departure`].
    leaderless: [Span; 2],
    /// The times of all handovers.
    handovers: Vec<Time>,
    /// The greatest operation that any replica has committed, and when.
    committed: (OpNumber, Time),
    changed: Time,
    sent: u64,
    /// One bit for each kind of packet that was sent.
    kinds_sent: u64,
    /// Whether a client could not find the cluster without its name.
    was_unconfirmed: bool,
    /// Whether the run has left the assumptions of the checkers: see [`Self::retire`].
    is_retired: bool,
    /// The number of packets that each replica has sent.
    sent_by: [u64; REPLICA_COUNT_MAX as usize],
    /// The number of each replica's packets that have reached another replica.
    delivered_from: [u64; REPLICA_COUNT_MAX as usize],
    /// Reused memory for encoded packets and disk records.
    bytes: Vec<u8>,
}

impl Monitor {
    /// The monitor of a run that has not started. If the cluster `bootstraps`, its disks have no
    /// root yet.
    #[must_use]
    pub fn new(
        configuration: &Configuration,
        service: &AnyService,
        client_count: u8,
        bootstraps: bool,
    ) -> Self {
        Self {
            configuration: *configuration,
            checkers: Checkers::new(configuration, service.machine()),
            validator: Some(Box::new(TraceValidator::new(configuration, bootstraps))),
            client_log: ClientLog::new(service, configuration.replica_count, client_count),
            diagnosis: Diagnosis::default(),
            finding: None,
            halted: Vec::new(),
            disk_health: DiskHealth::default(),
            disk_use: Default::default(),
            foreign: None,
            stepping: None,
            prepared: None,
            misread: None,
            view_max: ViewNumber::ZERO,
            view_changes: 0,
            departed: None,
            leaderless: [Span::ZERO; 2],
            handovers: Vec::new(),
            committed: (OpNumber::ZERO, Time::ZERO),
            changed: Time::ZERO,
            sent: 0,
            kinds_sent: 0,
            was_unconfirmed: false,
            is_retired: false,
            sent_by: [0; REPLICA_COUNT_MAX as usize],
            delivered_from: [0; REPLICA_COUNT_MAX as usize],
            bytes: Vec::new(),
        }
    }

    /// Bounds the memory of a long run: see [`Checkers::prune`]. Does nothing if the service has no
    /// streaming checker.
    pub fn prune(&mut self, kept_ops: u64) {
        if self.client_log.check_while_running() {
            self.checkers.prune(kept_ops);
            self.validator = None;
        }
    }

    /// Whether the run is compared with the specification. A pruned run is not.
    #[must_use]
    pub const fn validates_trace(&self) -> bool {
        self.validator.is_some()
    }

    /// Records that the cluster begins with a backup, whose only member has this superblock.
    pub fn begin_restored(&mut self, first: &Superblock) {
        self.checkers.begin_restored(first);
        if let Some(validator) = &mut self.validator {
            **validator = TraceValidator::restored(first);
        }
    }

    /// Whether the run needs pruned history for its verdict. Then it must be repeated without
    /// pruning.
    #[must_use]
    pub const fn misses_pruned(&self) -> bool {
        self.client_log.misses_pruned() || self.checkers.misses_pruned()
    }

    /// In a run with pruning, checks the rest of the history. Returns whether all of it is
    /// linearizable; `false` is no verdict.
    pub fn finish_streaming_check(&mut self) -> Option<bool> {
        self.client_log.finish_streaming(&self.checkers)
    }

    /// Records that `node` belongs to another cluster.
    pub const fn ignore(&mut self, node: NodeIndex) {
        self.foreign = Some(node);
    }

    /// Stops all checkers, after their verdict. They assume that there is only one log.
    pub const fn retire(&mut self) {
        self.is_retired = true;
    }

    /// Whether a client could not find the cluster without its name.
    #[must_use]
    pub const fn was_unconfirmed(&self) -> bool {
        self.was_unconfirmed
    }

    /// Records bytes that were on a disk before the run began.
    pub fn formatted(&mut self, replica: ReplicaIndex, zone: Zone, offset: u64, bytes: &[u8]) {
        let written = DiskBytes { replica, zone, offset, bytes };
        self.checkers.write_completed(Time::ZERO, &written);
    }

    /// The first violation. A lack of progress is explained by the state of the replicas.
    #[must_use]
    pub fn finding(&self) -> Option<Finding> {
        let mut finding = self.checkers.finding().or(self.finding.as_deref())?.clone();
        if finding.kind.is_slowness() {
            let core = self.checkers.core();
            finding
                .message
                .push(Part::preformatted(self.diagnosis.text(&self.configuration, core)));
        }
        Some(finding)
    }

    /// All checkers, with what they have seen so far.
    #[must_use]
    pub const fn checkers(&self) -> &Checkers<Machine> {
        &self.checkers
    }

    /// The checkers, for observations that only the driver of the run can make.
    pub const fn checkers_mut(&mut self) -> &mut Checkers<Machine> {
        &mut self.checkers
    }

    /// Takes a replica that has halted, and the reason.
    pub fn take_halted(&mut self) -> Option<(NodeIndex, Halt)> {
        self.halted.pop()
    }

    /// The disk failures that justify a halt.
    #[must_use]
    pub const fn disk_health(&self) -> &DiskHealth {
        &self.disk_health
    }

    /// How many requests were answered.
    #[must_use]
    pub const fn requests(&self) -> u64 {
        self.client_log.results()
    }

    /// How many results client number `client` has received, and the last of them.
    #[must_use]
    pub fn answers(&self, client: u8) -> (u64, Option<&[u8]>) {
        self.client_log.results_of(client)
    }

    /// How many packets these replicas have sent.
    #[must_use]
    pub fn sent_by(&self, replicas: NodeSet) -> u64 {
        replicas.iter().map(|node| self.sent_by[node.index()]).sum()
    }

    /// How many packets of these replicas have reached another replica.
    #[must_use]
    pub fn delivered_from(&self, replicas: NodeSet) -> u64 {
        replicas.iter().map(|node| self.delivered_from[node.index()]).sum()
    }

    /// The greatest operation that any replica has committed, and when.
    #[must_use]
    pub const fn committed(&self) -> (OpNumber, Time) {
        self.committed
    }

    /// The number of views after the first one in which a replica became normal.
    #[must_use]
    pub const fn view_changes(&self) -> u64 {
        self.view_changes
    }

    /// The longest time until another replica led after such a departure of a primary.
    #[must_use]
    pub const fn leaderless(&self, departure: Departure) -> Span {
        self.leaderless[departure as usize]
    }

    /// Whether a handover has followed another one within `span`.
    #[must_use]
    pub fn has_handovers_within(&self, span: Span) -> bool {
        self.handovers.windows(2).any(|pair| pair[1].since(pair[0]) < span)
    }

    /// The recorded history, and its operations in the order of the committed log.
    pub fn take_history(&mut self) -> (Box<dyn HistoryRecorder>, Vec<usize>) {
        let order = self.client_log.commit_order(&self.checkers);
        (self.client_log.take_recorder(), order)
    }

    fn replica(&self, node: NodeIndex) -> Option<ReplicaIndex> {
        replica_at(&self.configuration, node).filter(|_| !self.ignores(node))
    }

    fn ignores(&self, node: NodeIndex) -> bool {
        self.is_retired || self.foreign == Some(node)
    }

    fn client_gone(&mut self, now: Time, client: Option<ClientId>) {
        if let Some(client) = client {
            self.checkers.client_gone(now, client);
        }
    }

    fn replica_event(&mut self, now: Time, replica: ReplicaIndex, event: &ReplicaEvent) {
        if is_change(event) {
            self.changed = now;
        }
        self.diagnosis.replica_event(now, replica, event);
        if let ReplicaEvent::StatusChanged { status: Status::Normal, view, .. } = event
            && *view > self.view_max
        {
            self.view_max = *view;
            self.view_changes += 1;
            if let Some((left, departure)) = self.departed.take() {
                let longest = &mut self.leaderless[departure as usize];
                *longest = now.since(left).max(*longest);
            }
        }
        if let ReplicaEvent::Prepared { op } = event {
            self.prepared.get_or_insert(*op);
        }
        if matches!(event, ReplicaEvent::HandedOver { .. }) {
            self.checkers.coverage_mut().count(CoverageMark::ViewHandedOver);
            self.handovers.push(now);
        }
        if matches!(event, ReplicaEvent::Rejoining) {
            self.checkers.coverage_mut().count(CoverageMark::DiskRenewed);
        }
        if let ReplicaEvent::Committed { op } = event
            && *op > self.committed.0
        {
            self.committed = (*op, now);
        }
        if let ReplicaEvent::Halted(halt) = event {
            self.halted.push((node_of(replica), *halt));
        }
    }

    /// Checks the times that a replica has used in its last step.
    fn check_clocks(&mut self, now: Time, running: &ReplicaNode) {
        let replica = running.replica();
        let read = replica.state_machine().take_read();
        let since = |first| replica.journal().headers_between(first, replica.op());
        let prepared = self.prepared.take().map(since).unwrap_or_default();
        self.checkers.step_ended(now, replica.me(), running.clocks(), read, &prepared);
    }

    /// Compares the last step of a replica with the specification.
    fn validate_step(&mut self, now: Time, running: &ReplicaNode) {
        let Some(validator) = &mut self.validator else { return };
        if let Some(finding) = validator.step_ended(now, running.replica(), &self.checkers) {
            self.report(finding);
        }
    }

    /// Checks the encoding of a packet.
    #[inline(never)]
    fn sample_wire(&mut self, now: Time, packet: &Packet<Frame>) {
        let Err(wrong) = wire::check(&packet.message, &mut self.bytes) else { return };
        self.report(Finding {
            kind: FindingKind::Safety,
            property: "wire",
            test: None,
            place: super::packet::PACKET_KINDS[usize::from(packet.name.kind)].to_owned(),
            message: format!(
                "A message changes on the wire.\n\nsent: {:?}\n{wrong}",
                packet.message
            )
            .into(),
            at: now,
        });
    }

    fn judge_disk_use(&mut self, now: Time, replica: ReplicaIndex, used: Result<(), String>) {
        let Err(wrong) = used else { return };
        self.report(Finding {
            kind: FindingKind::Safety,
            property: "disk-use",
            test: None,
            place: String::new(),
            message: format!("A replica misuses its disk.\n\n{replica}: {wrong}").into(),
            at: now,
        });
    }

    /// Reads the records with these bytes into the reused memory, and returns where they begin.
    fn read_records(
        &mut self,
        disk: &Disk,
        node: NodeIndex,
        zone: Zone,
        bytes: std::ops::Range<u64>,
    ) -> u64 {
        let start = self.checkers.record_at(zone, bytes.start).start;
        let end = self.checkers.record_at(zone, bytes.end - 1).end;
        let size = usize::try_from(end - start).expect("a few records fit in memory");
        self.bytes.clear();
        self.bytes.resize(size, 0);
        disk.read(node, zone_of(zone), start, &mut self.bytes);
        start
    }
}

/// Whether the event changes the status, view, log or state of a replica.
const fn is_change(event: &ReplicaEvent) -> bool {
    !matches!(
        event,
        ReplicaEvent::GapFound { .. }
            | ReplicaEvent::Voted { .. }
            | ReplicaEvent::SteppedDown { .. }
            | ReplicaEvent::HandedOver { .. }
            | ReplicaEvent::SessionEvicted { .. }
            | ReplicaEvent::Ignored { .. }
    )
}

impl protosim_engine::run::Monitor<Vsr> for Monitor {
    fn report(&mut self, finding: Finding) {
        self.finding.get_or_insert_with(|| Box::new(finding));
    }

    fn next_operation(&self, client: u8) -> u32 {
        self.client_log.next_operation(client)
    }

    /// When a replica last started, crashed, or changed its status, view, log or state.
    fn changed(&self) -> Time {
        self.changed
    }

    fn totals(&self) -> Totals {
        let coverage = self.checkers.coverage().report();
        Totals { requests: self.requests(), view_changes: self.view_changes, coverage }
    }

    fn fault_begins(&mut self, now: Time, fault: &Fault, _: NodeSet, _: Option<FaultId>) {
        if matches!(fault, Fault::Partition { .. } | Fault::Cut { .. } | Fault::Isolate { .. }) {
            self.checkers.network_fault(now);
        }
    }
}

impl Observer<Node> for Monitor {
    fn packet_sent(&mut self, now: Time, packet: &Packet<Frame>) {
        if self.ignores(packet.name.from) {
            return;
        }
        if let Frame::Request(request) = &packet.message
            && self.replica(packet.name.from).is_none()
        {
            let gone = self.client_log.request_sent(packet.name.from, request);
            self.client_gone(now, gone);
        }
        if let Frame::ClientMessage(ClientMessage::ReadReply(reply)) = &packet.message {
            self.client_log.read_answered(reply);
        }
        self.checkers.frame_sent(now, &packet.message);
        if let (Frame::Message(message), Some(to)) = (&packet.message, self.replica(packet.name.to))
        {
            self.checkers.message_addressed(now, message, to);
        }
        if let Some(validator) = &mut self.validator {
            validator.frame_sent(&packet.message);
        }
        self.sent += 1;
        if let Some(count) = self.sent_by.get_mut(packet.name.from.index()) {
            *count += 1;
        }
        let kind = 1 << packet.name.kind;
        if self.kinds_sent & kind == 0 || self.sent.is_multiple_of(WIRE_SAMPLE) {
            self.kinds_sent |= kind;
            self.sample_wire(now, packet);
        }
    }

    fn packet_delivered(&mut self, now: Time, packet: &Packet<Frame>) {
        if self.is_retired {
            return;
        }
        if self.foreign == Some(packet.name.from) {
            return self.checkers.coverage_mut().count(CoverageMark::ForeignDelivered);
        }
        let to = self.replica(packet.name.to);
        if to.is_some()
            && let Some(count) = self.delivered_from.get_mut(packet.name.from.index())
        {
            *count += 1;
        }
        if let (Frame::Message(message), Some(to), Some(validator)) =
            (&packet.message, to, &mut self.validator)
        {
            validator.message_delivered(message, to);
        }
        self.diagnosis.packet_delivered(packet.name.kind);
        let delivery = Delivery { to, sent: packet.sent, is_copy: packet.copy > 0 };
        self.checkers.frame_delivered(now, &packet.message, &delivery);
    }

    fn write_started(&mut self, now: Time, write: &Write, _: &Disk) {
        if let Some(replica) = self.replica(write.node) {
            let (disk, place) =
                (&mut self.disk_use[replica.index()], (zone_at(write.zone), write.offset));
            let used = disk.write(&self.configuration, place, &write.bytes);
            self.judge_disk_use(now, replica, used);
            self.checkers.write_started(now, replica, zone_at(write.zone), write.offset);
        }
    }

    fn write_completed(&mut self, now: Time, write: &Write, _: &Disk) {
        let Some(replica) = self.replica(write.node) else { return };
        let zone = zone_at(write.zone);
        let written = DiskBytes { replica, zone, offset: write.offset, bytes: &write.bytes };
        self.checkers.write_completed(now, &written);
    }

    fn write_resolved(&mut self, now: Time, write: &Write, resolution: Resolution, disk: &Disk) {
        let Some(replica) = self.replica(write.node) else { return };
        let zone = zone_at(write.zone);
        let bytes = write.offset..write.offset + write.bytes.len() as u64;
        let offset = self.read_records(disk, write.node, zone, bytes);
        let found = DiskBytes { replica, zone, offset, bytes: &self.bytes };
        self.checkers.write_resolved(now, &write.bytes, &found, resolution);
    }

    fn disk_incident(&mut self, now: Time, incident: &DiskIncident, disk: &Disk) {
        self.disk_health.record(incident, &self.configuration, disk);
        let Some(replica) = self.replica(incident.node) else { return };
        self.checkers.disk_fault(now, incident.kind);
        if matches!(incident.kind, DiskIncidentKind::ReadFailed | DiskIncidentKind::ReadMisdirected)
        {
            self.misread = Some(*incident);
            return;
        }
        let zone = zone_at(incident.zone);
        if incident.kind == DiskIncidentKind::WriteFailed || zone == Zone::Headers {
            return;
        }
        let (mut next, end) = (incident.offset, incident.offset + incident.size);
        while next < end {
            let offset = self.read_records(disk, incident.node, zone, next..next + 1);
            // A replica can read an entry before an unreadable sector.
            let is_unreadable =
                |size: usize| disk.is_unreadable(incident.node, incident.zone, offset, size);
            while !self.bytes.is_empty() && is_unreadable(self.bytes.len()) {
                let sectors = (self.bytes.len() - 1) / SECTOR_SIZE;
                self.bytes.truncate(if zone == Zone::Prepares { sectors * SECTOR_SIZE } else { 0 });
            }
            let found = DiskBytes { replica, zone, offset, bytes: &self.bytes };
            self.checkers.record_corrupted(now, &found, incident.kind);
            next = self.checkers.record_at(zone, next).end;
        }
    }

    fn disk_replaced(&mut self, now: Time, node: NodeIndex, content: &DiskContent, disk: &Disk) {
        let Some(replica) = self.replica(node) else { return };
        self.disk_health.replaced(node);
        self.checkers.disk_replaced(replica);
        // The superblock comes last, because it names a checkpoint.
        for (zone, offset, bytes) in content.iter().rev() {
            let (zone, end) = (zone_at(*zone), offset + bytes.len() as u64);
            let mut next = *offset;
            while next < end && zone != Zone::Headers {
                let offset = self.read_records(disk, node, zone, next..next + 1);
                let written = DiskBytes { replica, zone, offset, bytes: &self.bytes };
                self.checkers.write_completed(now, &written);
                next = self.checkers.record_at(zone, next).end;
            }
        }
        self.checkers.disk_filled(replica);
    }

    fn node_crashed(&mut self, now: Time, node: NodeIndex, process: &Node) {
        self.halted.retain(|(halted, _)| *halted != node);
        self.disk_health.process_ended(node);
        match self.replica(node) {
            Some(replica) => {
                self.changed = now;
                if process.replica().is_some_and(|it| it.replica().is_primary()) {
                    self.departed = Some((now, Departure::Crash));
                }
                self.diagnosis.crashed(now, replica);
                if self.stepping.take_if(|stepping| *stepping == node).is_some()
                    && let Some(running) = process.replica()
                {
                    // The crash has interrupted the effects of a step.
                    self.check_clocks(now, running);
                    self.validate_step(now, running);
                }
                self.checkers.crashed(now, replica);
                if let Some(validator) = &mut self.validator {
                    validator.crashed(replica);
                }
            }
            None if self.ignores(node) => {}
            None => {
                let gone = self.client_log.process_ended(node);
                self.client_gone(now, gone);
            }
        }
    }

    fn node_booted(&mut self, now: Time, node: NodeIndex, incarnation: Incarnation) {
        match self.replica(node) {
            Some(replica) => {
                self.changed = now;
                self.diagnosis.booted(now, replica);
                if incarnation != Incarnation::FIRST {
                    self.checkers.booted(now, replica);
                }
            }
            None if self.ignores(node) => {}
            None => self.client_log.process_started(node),
        }
    }

    fn event(&mut self, now: Time, node: NodeIndex, event: &Event) {
        match event {
            Event::Replica(event) => {
                if let Some(replica) = self.replica(node) {
                    self.replica_event(now, replica, event);
                }
            }
            Event::Client(_) if self.is_retired => {}
            Event::Client(event) => {
                let recorded = self.client_log.event(now, node, event, &mut self.checkers);
                if let Err(finding) = recorded {
                    self.report(*finding);
                }
            }
        }
    }

    fn before_step(&mut self, now: Time, node: NodeIndex, process: &Node, input: &Input<'_, Node>) {
        self.stepping = Some(node);
        if matches!(input, Input::Drain)
            && process.replica().is_some_and(|it| it.replica().is_primary())
        {
            self.departed = Some((now, Departure::Handover));
        }
        if let (Input::Start | Input::Deadline, Some(replica)) = (input, self.replica(node)) {
            self.disk_use[replica.index()].may_read_again();
        }
        let Input::Read { token, result } = input else { return };
        let misread = self.misread.take_if(|incident| incident.node == node);
        let Some(replica) = self.replica(node) else { return };
        let (disk, subject) = (&mut self.disk_use[replica.index()], Subject::of(Token(token.0)));
        let mut used = disk.read(&self.configuration);
        if let (Some(Subject::HeaderRing | Subject::HeaderSector(_)), Ok(bytes)) = (subject, result)
        {
            used = used.and_then(|()| disk.headers_read(bytes));
        }
        self.judge_disk_use(now, replica, used);
        if matches!(result, Err(DiskError::Failed | DiskError::Full)) {
            // The replica has learned nothing, and reads again.
            return;
        }
        let (zone, offset) = match (misread, subject) {
            (Some(incident), _) => (zone_at(incident.zone), incident.offset),
            (None, Some(Subject::SuperblockCopy(copy))) => {
                (Zone::Superblock, u64::from(copy) * Superblock::copy_size(&self.configuration))
            }
            // An earlier read of the slot may have failed, or the disk has changed since.
            (None, Some(Subject::Prepare(slot))) if result.is_ok() => {
                if self.checkers.knows_its_disk(replica) {
                    return;
                }
                (Zone::Prepares, u64::from(slot) * self.configuration.prepare_slot_size())
            }
            // All other reads return the bytes on the disk.
            (None, _) => return,
        };
        let bytes = result.unwrap_or_default();
        self.checkers.record_read(now, &DiskBytes { replica, zone, offset, bytes });
    }

    fn after_step(&mut self, now: Time, node: NodeIndex, nodes: Nodes<'_, Node>) {
        self.stepping = None;
        if let (Some(replica), Some(running)) = (self.replica(node), nodes.latest(node).replica()) {
            self.check_clocks(now, running);
            let checkers = &mut self.checkers;
            let service = running.replica().state_machine();
            service.collect(|call| match call {
                Call::Applied { operation, reply, digest } => {
                    checkers.applied(now, replica, operation, reply, digest);
                }
                Call::Restored { digest } => checkers.restored(now, replica, digest),
                Call::Corrupted => checkers.state_corrupted(replica),
            });
            if let Some(finding) = running.rules().finding(now) {
                self.report(finding);
            }
            self.validate_step(now, running);
        }
        if let Some(breach) = nodes.latest(node).breach() {
            let name = NodeNames::of(self.configuration.replica_count, 0).label(node);
            self.report(breach.finding(&name, now));
        }
        self.was_unconfirmed |=
            nodes.latest(node).client().is_some_and(ClientNode::was_unconfirmed);
        self.client_log.follow(&self.checkers);
    }

    fn stops(&self) -> bool {
        self.finding.is_some() || self.checkers.finding().is_some() || self.misses_pruned()
    }
}
