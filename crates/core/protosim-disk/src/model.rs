//! Connects the disk to the engine's event loop: schedules requests, reports what happens to them,
//! and applies the mutations that concern durability.
//!
//! A *slot* is the key of a pending read or write.
//!
//! The engine, here the *host*, calls `submit` for a new request, and `poll` when its event is due.
//! If that returns a node, the result is ready for its process, and `complete` hands it over. An
//! *incarnation* is one start of that process, so results for an earlier one are dropped. A
//! *mutation* is a deliberate mistake, such as confirming a write too early, which a good test must
//! detect.

use protosim_engine::engine::disk::{
    Completion, DiskContent, DiskEvent, DiskFailureMode, DiskFault, DiskHost, DiskRates,
    DiskReport, DiskRequest, Disks, HUNG, Read, Resolution, Write,
};
use protosim_engine::engine::random::Keyed;
use protosim_engine::engine::{Mutation, NodeIndex, NodeState, Seed, Time, Zone};

use super::{Disk, Finish, PendingRead, ReadBuffer, WriteState};

type Host<'a> = dyn DiskHost<Disk> + 'a;

/// The bytes that a durable write has replaced, for [`Mutation::LastWriteLost`].
#[derive(Clone, Debug)]
pub(crate) struct Undo {
    zone: Zone,
    offset: u64,
    bytes: Vec<u8>,
}

impl Disks for Disk {
    type ReadBuffer = ReadBuffer;

    fn create(seed: Seed, node_count: u8, zone_count: usize, rates: DiskRates) -> Self {
        Self::new(seed, node_count, zone_count, rates)
    }

    fn submit(&mut self, host: &mut Host<'_>, request: DiskRequest) {
        let now = host.now();
        match request {
            DiskRequest::Write(write) => {
                let mutation = host.mutation_of(write.node);
                let (slot, delay) = self.start_write(write);
                if mutation == Some(Mutation::DurableTooEarly) {
                    host.schedule(now, DiskEvent::WrittenEarly(slot));
                }
                host.schedule(now.plus(delay), DiskEvent::Written(slot));
                host.counters().writes += 1;
                host.report(self, DiskReport::WriteStarted(&self.writes[slot].request));
            }
            DiskRequest::Read(read) => {
                let (slot, delay) = self.start_read(now, read);
                host.schedule(now.plus(delay), DiskEvent::Read(slot));
                host.report(self, DiskReport::ReadStarted(&read));
            }
        }
    }

    fn poll(&mut self, host: &mut Host<'_>, event: DiskEvent) -> Option<NodeIndex> {
        match event {
            DiskEvent::Written(slot) => self.poll_write(host, slot),
            DiskEvent::WrittenEarly(slot) => {
                let Write { node, incarnation, .. } = self.writes[slot].request;
                host.is_live(node, incarnation).then_some(node)
            }
            DiskEvent::Read(slot) => self.poll_read(host, slot),
        }
    }

    fn complete<'a>(
        &mut self,
        host: &mut Host<'_>,
        event: DiskEvent,
        buffer: &'a mut ReadBuffer,
    ) -> Option<Completion<'a>> {
        match event {
            DiskEvent::Written(slot) => {
                let write = self.writes.remove(slot);
                let WriteState::Done(result) = write.state else { return None };
                if host.mutation_of(write.request.node) == Some(Mutation::DurableTooEarly) {
                    // The process got its result when the write started.
                    return None;
                }
                Some(Completion::Written(write.request.token, result))
            }
            // The real completion comes later, and frees the slot.
            DiskEvent::WrittenEarly(slot) => {
                Some(Completion::Written(self.writes[slot].request.token, Ok(())))
            }
            DiskEvent::Read(slot) => {
                let read = self.reads.remove(slot);
                let result = self.finish_read(&read, buffer);
                host.report(self, DiskReport::ReadEnded(&read.request, buffer.bytes()));
                self.report_incidents(host);
                Some(Completion::Read(read.request.token, result.map(|()| buffer.bytes())))
            }
        }
    }

    fn discard(&mut self, event: DiskEvent) {
        match event {
            DiskEvent::Written(slot) => drop(self.writes.remove(slot)),
            DiskEvent::Read(slot) => drop(self.reads.remove(slot)),
            DiskEvent::WrittenEarly(_) => {}
        }
    }

    fn node_crashed(&mut self, host: &mut Host<'_>, node: NodeIndex) {
        if self.writes_under_way(node).len() > 0 {
            host.counters().crashes_while_writing += 1;
        }
        while let Some((slot, resolution)) = self.resolve_next(host.now(), node) {
            host.counters().writes_resolved += 1;
            if matches!(resolution, Resolution::Torn { .. }) {
                host.counters().writes_torn += 1;
            }
            host.report(self, DiskReport::WriteInterrupted(&self.writes[slot].request, resolution));
        }
    }

    fn node_restarts(&mut self, host: &mut Host<'_>, node: NodeIndex) {
        if let Some(Undo { zone, offset, bytes }) = self.undo[node.index()].take() {
            self.overwrite(node, zone, offset, &bytes);
        }
        if host.mutation_of(node) == Some(Mutation::DiskLost) {
            self.erase(node);
        }
    }

    fn inject(&mut self, host: &mut Host<'_>, node: NodeIndex, fault: DiskFault) -> bool {
        match fault {
            DiskFault::Corrupt { zone, target, how, dice } => {
                let has_effect = self.corrupt(node, zone, target, how, dice);
                self.report_incidents(host);
                has_effect
            }
            DiskFault::NewestWrite(zone, fault) => self.set_newest_fault(node, zone, fault),
            DiskFault::FailFlush => self.fail_all_under_way(node),
            DiskFault::Wipe => self.wipe_if_down(host, node),
            DiskFault::Replace => {
                if !self.wipe_if_down(host, node) {
                    return false;
                }
                let content = host.format_disk(node);
                self.fill(host, node, &content);
                true
            }
            DiskFault::Copy => {
                self.copy(node);
                true
            }
            DiskFault::Restore => {
                let Some(copy) = self.last_copy(node).cloned() else { return false };
                if !self.wipe_if_down(host, node) {
                    return false;
                }
                self.fill(host, node, &copy);
                true
            }
        }
    }

    fn set_slowness(&mut self, node: NodeIndex, zone: Option<Zone>, percent: u64) {
        let first = node.index() * self.zone_count;
        let zone_ids = match zone {
            Some(zone) => self.zone_id(node, zone)..self.zone_id(node, zone) + 1,
            None => first..first + self.zone_count,
        };
        self.slowness[zone_ids].fill(percent);
    }

    fn set_failing(&mut self, node: NodeIndex, failing: DiskFailureMode) {
        self.failing[node.index()] = failing;
    }

    fn set_healthy(&mut self, node: NodeIndex) {
        self.healthy.insert(node);
    }

    fn reseed(&mut self, seed: Seed) {
        self.keyed = Keyed::new(seed, "disk");
    }

    fn pending(&self) -> Vec<(NodeIndex, &'static str)> {
        let reads = self.reads.iter().map(|(_, read)| (read.request.node, "read"));
        let writes = self.writes.iter().map(|(_, write)| (write.request.node, "write"));
        reads.chain(writes).collect()
    }
}

impl Disk {
    /// Unlike a read, a write advances even if its process has crashed: it may land late.
    fn poll_write(&mut self, host: &mut Host<'_>, slot: usize) -> Option<NodeIndex> {
        let Write { node, incarnation, zone, .. } = self.writes[slot].request;
        let may_be_undone = host.mutation_of(node) == Some(Mutation::LastWriteLost);
        let undo = may_be_undone.then(|| self.undo_of(slot));

        let finish = self.finish_write(host.now(), slot);
        let write = &self.writes[slot];
        match finish {
            Finish::NotYet(time) => {
                self.count_if_hung(host, node, zone, write.due);
                host.schedule(time, DiskEvent::Written(slot));
                return None;
            }
            Finish::Durable => {
                self.undo[node.index()] = undo;
                host.report(self, DiskReport::WriteCompleted(&write.request));
            }
            Finish::Failed(resolution) => {
                host.report(self, DiskReport::WriteFailed(&write.request, resolution));
            }
            Finish::Over | Finish::Landed => {}
        }
        self.report_incidents(host);

        if !host.is_live(node, incarnation) {
            self.writes.remove(slot);
            return None;
        }
        Some(node)
    }

    fn poll_read(&mut self, host: &mut Host<'_>, slot: usize) -> Option<NodeIndex> {
        let PendingRead { request, due, .. } = self.reads[slot];
        let Read { node, incarnation, zone, .. } = request;
        if !host.is_live(node, incarnation) {
            self.reads.remove(slot);
            return None;
        }
        if let Some(time) = self.next_poll_of_read(host.now(), slot) {
            self.count_if_hung(host, node, zone, due);
            host.schedule(time, DiskEvent::Read(slot));
            return None;
        }
        Some(node)
    }

    /// Saves the bytes that a write is about to replace.
    fn undo_of(&self, slot: usize) -> Undo {
        let write = &self.writes[slot].request;
        let mut bytes = vec![0; write.bytes.len()];
        self.read_pristine(write.node, write.zone, write.offset, &mut bytes);
        Undo { zone: write.zone, offset: write.offset, bytes }
    }

    /// A request to a hung disk is polled many times, but counts only once: when it is `due`.
    fn count_if_hung(&self, host: &mut Host<'_>, node: NodeIndex, zone: Zone, due: Time) {
        if due == host.now() && self.slowness(node, zone) == HUNG {
            host.counters().requests_hung += 1;
        }
    }

    fn report_incidents(&mut self, host: &mut Host<'_>) {
        while let Some(incident) = self.take_incident() {
            host.report(self, DiskReport::Incident(&incident));
        }
    }

    /// Returns false, without an effect, unless the node is down and may lose its disk.
    fn wipe_if_down(&mut self, host: &mut Host<'_>, node: NodeIndex) -> bool {
        let is_wiped = host.state(node) == NodeState::Down && self.wipe(node);
        self.report_incidents(host);
        is_wiped
    }

    /// Fills a disk that was just wiped.
    fn fill(&mut self, host: &mut Host<'_>, node: NodeIndex, content: &DiskContent) {
        for (zone, offset, bytes) in content {
            self.overwrite(node, *zone, *offset, bytes);
        }
        host.report(self, DiskReport::Replaced(node, content));
    }
}
