//! Replicas and a client with queues in memory. Their disks can be removed and corrupted.
//!
//! The fuzz target `log_recovery` includes this file too.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use vsr_core::client::{Client, ClientEffect, ClientEffects, ClientInput};
use vsr_core::configuration::Configuration;
use vsr_core::io::{DiskError, Effect, Effects, Input, ReadError, Token, Zone};
use vsr_core::message::{ClientMessage, Message, Request};
use vsr_core::number::{ClientId, ClusterId, DiskId, ReplicaIndex};
use vsr_core::state_machine::StateMachine;
use vsr_core::time::Instant;
use vsr_core::{Replica, format, format_together};

/// The size of a sector in bytes.
pub(crate) const SECTOR: usize = 4096;

/// Stores every operation in order. The reply is the number of bytes in all operations.
#[derive(Debug, Default)]
pub(crate) struct Diary(pub(crate) Vec<u8>);

impl StateMachine for Diary {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.0.extend_from_slice(operation);
        reply.extend_from_slice(&(self.0.len() as u64).to_le_bytes());
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend_from_slice(&self.0);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0 = snapshot.to_vec();
    }
}

/// A disk with bytes and unreadable sectors.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    pub(crate) zones: BTreeMap<Zone, Vec<u8>>,
    pub(crate) unreadable: Vec<(Zone, usize)>,
    /// The numbers of the next reads that fail, although the bytes are intact.
    pub(crate) failing: Range<u32>,
    reads: u32,
}

impl Disk {
    /// Writes bytes, which makes their sectors readable again. To write a part of a sector the disk
    /// must read it first.
    fn write(&mut self, zone: Zone, start: usize, bytes: &[u8]) -> Result<(), DiskError> {
        let end = start + bytes.len();
        let is_met = |sector: usize| sector * SECTOR < end && (sector + 1) * SECTOR > start;
        let is_covered = |sector: usize| sector * SECTOR >= start && (sector + 1) * SECTOR <= end;
        let mut unreadable = self.unreadable.iter().filter(|(of, _)| *of == zone);
        if unreadable.any(|(_, sector)| is_met(*sector) && !is_covered(*sector)) {
            return Err(DiskError);
        }
        self.unreadable.retain(|(of, sector)| *of != zone || !is_met(*sector));
        let zone = self.zones.entry(zone).or_default();
        zone.resize(zone.len().max(end), 0);
        zone[start..end].copy_from_slice(bytes);
        Ok(())
    }

    fn read(&mut self, zone: Zone, start: usize, size: usize) -> Result<Vec<u8>, ReadError> {
        self.reads += 1;
        if self.failing.contains(&self.reads) {
            return Err(ReadError::Failed);
        }
        let mut sectors = start / SECTOR..=(start + size).saturating_sub(1) / SECTOR;
        if sectors.any(|sector| self.unreadable.contains(&(zone, sector))) {
            return Err(ReadError::Unreadable);
        }
        let bytes = self.zones.get(&zone).map_or(&[][..], Vec::as_slice);
        Ok((start..start + size).map(|at| bytes.get(at).copied().unwrap_or_default()).collect())
    }
}

#[derive(Debug)]
enum Parcel {
    Replica(ReplicaIndex, Message),
    Request(ReplicaIndex, Arc<Request>),
    Client(ClientMessage),
    Written(ReplicaIndex, Token, Result<(), DiskError>),
    Read(ReplicaIndex, Token, Result<Vec<u8>, ReadError>),
}

pub(crate) struct Group {
    pub(crate) configuration: Configuration,
    pub(crate) replicas: Vec<Option<Replica<Diary>>>,
    pub(crate) disks: Vec<Disk>,
    pub(crate) answers: Vec<u64>,
    /// How often each replica has started.
    starts: Vec<u64>,
    client: Client,
    parcels: VecDeque<Parcel>,
    now: Instant,
}

impl Group {
    /// Stopped replicas whose disks were formatted together.
    pub(crate) fn new(configuration: Configuration) -> Self {
        let disks = [1, 2, 3, 4, 5, 6, 7].map(DiskId::new);
        Self::formatted(configuration, |replica, effects| {
            format_together(&configuration, replica, &disks, &[], &[], effects).expect("blank");
        })
    }

    /// Stopped replicas whose disks were formatted one by one. They must found their cluster.
    pub(crate) fn founding(configuration: Configuration) -> Self {
        Self::formatted(configuration, |replica, effects| {
            let disk = DiskId::new(u64::from(replica.get()) + 1);
            format(&configuration, replica, disk, &[], &[], effects).expect("blank");
        })
    }

    fn formatted(
        configuration: Configuration,
        format: impl Fn(ReplicaIndex, &mut Effects),
    ) -> Self {
        let disks = vec![Disk::default(); usize::from(configuration.replica_count)];
        let mut group = Self::over(configuration, disks);
        for replica in configuration.replicas() {
            let mut effects = Effects::new();
            format(replica, &mut effects);
            group.carry_out(replica, &mut effects);
        }
        group.parcels.clear();
        group
    }

    /// Stopped replicas with these disks.
    pub(crate) fn over(configuration: Configuration, disks: Vec<Disk>) -> Self {
        Self {
            configuration,
            replicas: disks.iter().map(|_| None).collect(),
            starts: vec![0; disks.len()],
            disks,
            client: Client::new(configuration, ClusterId::NONE, ClientId::new(7), 3),
            answers: Vec::new(),
            parcels: VecDeque::new(),
            now: Instant::ZERO,
        }
    }

    pub(crate) fn start(&mut self, replica: u8) {
        let replica = ReplicaIndex::new(replica);
        self.starts[replica.index()] += 1;
        let seed = self.starts[replica.index()] * 1_000 + u64::from(replica.get());
        self.replicas[replica.index()] =
            Some(Replica::new(self.configuration, replica, seed, Diary::default()));
        self.step(replica, Input::Start);
    }

    /// Stops a replica. Its messages still arrive.
    pub(crate) fn crash(&mut self, replica: u8) {
        self.replicas[usize::from(replica)] = None;
        self.parcels.retain(|parcel| {
            !matches!(parcel, Parcel::Written(of, ..) | Parcel::Read(of, ..) if of.get() == replica)
        });
    }

    /// Stops all replicas that run, loses all messages, and starts all replicas.
    pub(crate) fn restart_all(&mut self) {
        self.parcels.clear();
        (0..self.configuration.replica_count).for_each(|replica| self.start(replica));
    }

    /// Requests one operation, and runs until there is a reply. Returns whether there was one.
    pub(crate) fn submit(&mut self, operation: &[u8]) -> bool {
        let before = self.answers.len();
        self.step_client(ClientInput::Submit(Arc::from(operation)));
        self.run_until(20_000, |group| group.answers.len() > before)
    }

    /// Delivers messages, and advances time when there are none, until `done` or for this number of
    /// steps.
    pub(crate) fn run_until(&mut self, steps: u32, done: impl Fn(&Self) -> bool) -> bool {
        for _ in 0..steps {
            if done(self) {
                return true;
            }
            match self.parcels.pop_front() {
                Some(Parcel::Replica(to, message)) => self.step(to, Input::Message(message)),
                Some(Parcel::Request(to, request)) => self.step(to, Input::Request(request)),
                Some(Parcel::Client(message)) => self.step_client(ClientInput::Message(message)),
                Some(Parcel::Written(to, token, result)) => {
                    self.step(to, Input::Written { token, result });
                }
                Some(Parcel::Read(to, token, result)) => {
                    let result = result.as_deref().map_err(|error| *error);
                    self.step(to, Input::Read { token, result });
                }
                None => {
                    if !self.advance_time() {
                        return false;
                    }
                }
            }
        }
        false
    }

    fn step(&mut self, replica: ReplicaIndex, input: Input<'_>) {
        let mut effects = Effects::new();
        if let Some(running) = &mut self.replicas[replica.index()] {
            running.step(self.now, input, &mut effects);
        }
        self.carry_out(replica, &mut effects);
    }

    fn carry_out(&mut self, replica: ReplicaIndex, effects: &mut Effects) {
        let (list, arena) = effects.drain();
        let disk = &mut self.disks[replica.index()];
        for effect in list {
            match effect {
                Effect::Send { to, message } => {
                    self.parcels.push_back(Parcel::Replica(to, message));
                }
                Effect::Reply { message, .. } => self.parcels.push_back(Parcel::Client(message)),
                Effect::Write { token, zone, offset, bytes } => {
                    let start = usize::try_from(offset).expect("fits");
                    let result = disk.write(zone, start, &arena[bytes]);
                    self.parcels.push_back(Parcel::Written(replica, token, result));
                }
                Effect::Read { token, zone, offset, size } => {
                    let read =
                        disk.read(zone, usize::try_from(offset).expect("fits"), size as usize);
                    self.parcels.push_back(Parcel::Read(replica, token, read));
                }
                Effect::Event(_) => {}
            }
        }
    }

    fn step_client(&mut self, input: ClientInput) {
        let mut effects = ClientEffects::default();
        self.client.step(self.now, input, &mut effects);
        for effect in effects.drain() {
            match effect {
                ClientEffect::Send { to, request } => {
                    self.parcels.push_back(Parcel::Request(to, request));
                }
                ClientEffect::Completed { result, .. } => {
                    self.answers.push(u64::from_le_bytes(result[..].try_into().expect("a size")));
                }
                ClientEffect::Registered { .. }
                | ClientEffect::Evicted { .. }
                | ClientEffect::Busy
                | ClientEffect::OtherCluster { .. }
                | ClientEffect::Unconfirmed { .. }
                | ClientEffect::Ignored(_) => {}
            }
        }
    }

    /// Returns whether anything is waiting.
    fn advance_time(&mut self) -> bool {
        let replicas = self.replicas.iter().flatten().filter_map(Replica::deadline);
        let Some(next) = replicas.chain(self.client.deadline()).min() else { return false };
        self.now = next.max(self.now);
        for replica in self.configuration.replicas() {
            let deadline = self.replicas[replica.index()].as_ref().and_then(Replica::deadline);
            if deadline.is_some_and(|deadline| deadline <= self.now) {
                self.step(replica, Input::Deadline);
            }
        }
        if self.client.deadline().is_some_and(|deadline| deadline <= self.now) {
            self.step_client(ClientInput::Deadline);
        }
        true
    }
}
