//! A cluster in virtual time: replicas with their own configurations, many clients, and links and
//! disks with latency. Steps take no time.
//!
//! The fuzz target `log_recovery` includes this file too.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use vsr_core::client::{Client, ClientEffect, ClientEffects, ClientInput};
use vsr_core::configuration::Configuration;
use vsr_core::header::Header;
use vsr_core::io::{DiskError, Effect, Effects, Event, Halt, Input, ReadError, Token, Zone};
use vsr_core::message::{ClientMessage, Message, Request};
use vsr_core::number::{ClientId, ClusterId, DiskId, ReplicaIndex, ViewNumber};
use vsr_core::state_machine::StateMachine;
use vsr_core::time::{Duration, Instant};
use vsr_core::wire::{self, Frame};
use vsr_core::{FormatError, Replica};

/// The connection from one node to another.
const LINK: Line = Line::new(Duration::from_us(500), u64::MAX);
/// A read or a write.
const DISK: Line = Line::new(Duration::from_us(100), u64::MAX);

pub(crate) const SECOND: Duration = Duration::from_ms(1_000);

/// Enough time for any number of view changes.
pub(crate) const LONG: Duration = SECOND.times(300);

/// The size of a sector in bytes.
pub(crate) const SECTOR: usize = 4096;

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
        let mut read = bytes[start.min(bytes.len())..(start + size).min(bytes.len())].to_vec();
        read.resize(size, 0);
        Ok(read)
    }
}

/// A link or a disk. Bytes queue for its bandwidth, and each transfer also takes its latency.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Line {
    latency: Duration,
    bytes_per_us: u64,
    free_at: Instant,
}

impl Line {
    pub(crate) const fn new(latency: Duration, bytes_per_us: u64) -> Self {
        Self { latency, bytes_per_us, free_at: Instant::ZERO }
    }

    /// The arrival time of `size` bytes that are sent at `now`.
    fn arrival(&mut self, now: Instant, size: usize) -> Instant {
        let span = Duration::from_ns(size as u64 * 1_000 / self.bytes_per_us);
        self.free_at = self.free_at.max(now).plus(span);
        self.free_at.plus(self.latency)
    }
}

/// Stores every operation in order. The reply is the total number of bytes.
#[derive(Debug, Default)]
pub(crate) struct Notebook {
    pub(crate) text: Vec<u8>,
    /// The time of the last operation since the start.
    pub(crate) time: u64,
    /// Whether the memory of this replica is about to fail: the next operation changes one bit of
    /// an earlier one.
    is_faulty: Rc<Cell<bool>>,
}

impl StateMachine for Notebook {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        if self.is_faulty.take() {
            self.text[0] ^= 1;
        }
        self.text.extend_from_slice(operation);
        reply.extend_from_slice(&(self.text.len() as u64).to_le_bytes());
    }

    fn apply_at(&mut self, time: u64, operation: &[u8], reply: &mut Vec<u8>) {
        self.time = time;
        self.apply(operation, reply);
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend_from_slice(&self.text);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.text = snapshot.to_vec();
    }
}

type Filter = Box<dyn Fn(&Parcel) -> bool>;

/// An input in transit to a replica or a client.
pub(crate) enum Parcel {
    Message(usize, Message),
    Request(usize, Arc<Request>),
    Client(ClientId, ClientMessage),
    /// The second field is the number of the start that requested the write.
    Written(usize, u64, Token, Result<(), DiskError>),
    Read(usize, u64, Token, Result<Vec<u8>, ReadError>),
}

/// A client that sends its next request after each reply. If it loses its session, it continues as
/// a new client.
pub(crate) struct Caller {
    client: Client,
    /// The unique prefix of the client's operations.
    pub(crate) name: u8,
    /// The number of requested operations.
    asked: u32,
    /// The size of each operation in bytes.
    pub(crate) size: usize,
    /// How long the client waits after an answer.
    pub(crate) pause: Duration,
    next_at: Option<Instant>,
    /// The operations with a reply.
    pub(crate) answered: Vec<Vec<u8>>,
    /// How many requests were under way when their session was evicted.
    pub(crate) cut_off: u32,
}

pub(crate) struct World<S = Notebook> {
    pub(crate) configurations: Vec<Configuration>,
    pub(crate) replicas: Vec<Option<Replica<S>>>,
    pub(crate) disks: Vec<Disk>,
    /// See [`Notebook::is_faulty`].
    pub(crate) faulty: Vec<Rc<Cell<bool>>>,
    pub(crate) callers: Vec<Caller>,
    /// The results of all clients.
    pub(crate) answers: Vec<u64>,
    /// The cluster that new clients know.
    pub(crate) cluster: ClusterId,
    /// Whether replicas may halt, and clients lose their sessions.
    pub(crate) may_fail: bool,
    /// Every event except the frequent ones, with its replica.
    pub(crate) events: Vec<(usize, Event)>,
    /// Whether clients send further requests.
    pub(crate) is_load_on: bool,
    pub(crate) now: Instant,
    pub(crate) parcels: BTreeMap<(Instant, u64), Parcel>,
    parcel_count: u64,
    filter: Option<Filter>,
    held: Vec<Parcel>,
    service: Box<dyn Fn(usize) -> S>,
    /// The links between all pairs of replicas. Those of clients have the same latency.
    links: Vec<Vec<Line>>,
    disk_lines: Vec<Line>,
    starts: Vec<u64>,
    client_count: u32,
}

impl World {
    /// A new cluster in which each replica has its own configuration. The replicas must found it.
    pub(crate) fn new(configurations: Vec<Configuration>) -> Self {
        let mut world = Self::with_notebooks(configurations);
        for replica in 0..world.replicas.len() {
            let mut effects = Effects::new();
            world.format(replica, &mut effects).expect("a new disk is blank");
            world.carry_out(replica, &mut effects);
        }
        world.restart_all();
        world
    }

    /// A new cluster with one configuration.
    pub(crate) fn of(configuration: Configuration) -> Self {
        Self::new(vec![configuration; usize::from(configuration.replica_count)])
    }

    /// Stopped replicas with blank disks.
    pub(crate) fn stopped(configuration: Configuration) -> Self {
        Self::with_notebooks(vec![configuration; configuration.replica_count.into()])
    }

    fn with_notebooks(configurations: Vec<Configuration>) -> Self {
        let faulty: Vec<Rc<Cell<bool>>> = configurations.iter().map(|_| Rc::default()).collect();
        let flags = faulty.clone();
        let service = move |replica| Notebook {
            is_faulty: Rc::clone(&flags[replica]),
            ..Notebook::default()
        };
        Self { faulty, ..Self::blank(configurations, service) }
    }

    /// The number of operations with a reply that `replica` lacks.
    pub(crate) fn lost_at(&self, replica: usize) -> usize {
        let state = &self.replica(replica).state_machine().text;
        let mut known = std::collections::BTreeSet::new();
        let mut rest = state.as_slice();
        while let Some((head, _)) = rest.split_at_checked(8) {
            known.insert(head);
            let size = usize::from(u16::from_le_bytes([head[6], head[7]]));
            rest = &rest[size..];
        }
        let answered = self.callers.iter().flat_map(|caller| &caller.answered);
        answered.filter(|operation| !known.contains(&operation[..8])).count()
    }
}

impl<S: StateMachine> World<S> {
    /// Stopped replicas with blank disks. `service` makes the service of a replica for each start.
    pub(crate) fn blank(
        configurations: Vec<Configuration>,
        service: impl Fn(usize) -> S + 'static,
    ) -> Self {
        let count = configurations.len();
        Self {
            configurations,
            replicas: (0..count).map(|_| None).collect(),
            disks: vec![Disk::default(); count],
            faulty: Vec::new(),
            callers: Vec::new(),
            answers: Vec::new(),
            cluster: ClusterId::NONE,
            may_fail: true,
            events: Vec::new(),
            is_load_on: true,
            now: Instant::ZERO,
            parcels: BTreeMap::new(),
            parcel_count: 0,
            filter: None,
            held: Vec::new(),
            service: Box::new(service),
            links: vec![vec![LINK; count]; count],
            disk_lines: vec![DISK; count],
            starts: vec![0; count],
            client_count: 0,
        }
    }

    pub(crate) fn set_lines(&mut self, link: Line, disk: Line) {
        self.links.iter_mut().for_each(|links| links.fill(link));
        self.disk_lines.fill(disk);
    }

    /// Formats all disks with the root of their log, so that the cluster needs no bootstrap.
    pub(crate) fn format_together(&mut self) {
        let disks = [1, 2, 3, 4, 5, 6, 7].map(DiskId::new);
        self.cluster = Header::found(ViewNumber::ZERO, disks).cluster;
        let configuration = self.configurations[0];
        for replica in configuration.replicas() {
            let mut effects = Effects::new();
            vsr_core::format_together(&configuration, replica, &disks, &[], &[], &mut effects)
                .expect("a new disk is blank");
            self.carry_out(replica.index(), &mut effects);
        }
    }

    /// Formats the disk of `replica`, unless it is in use.
    pub(crate) fn format(&self, replica: usize, effects: &mut Effects) -> Result<(), FormatError> {
        let of = |zone| self.disks[replica].zones.get(&zone).map_or(&[][..], Vec::as_slice);
        let (superblock, headers) = (of(Zone::Superblock), of(Zone::Headers));
        let configuration = &self.configurations[replica];
        let disk = DiskId::new(self.starts[replica] * 100 + replica as u64 + 1);
        vsr_core::format(configuration, index(replica), disk, superblock, headers, effects)
    }

    /// Adds a client that starts at once.
    pub(crate) fn call(&mut self) -> &mut Caller {
        let client = self.new_client();
        self.callers.push(Caller {
            client,
            name: u8::try_from(self.callers.len()).expect("a few callers"),
            asked: 0,
            size: 8,
            pause: Duration::ZERO,
            next_at: Some(self.now),
            answered: Vec::new(),
            cut_off: 0,
        });
        self.callers.last_mut().expect("added just now")
    }

    fn new_client(&mut self) -> Client {
        self.client_count += 1;
        let id = ClientId::new(self.client_count.into());
        Client::new(self.configurations[0], self.cluster, id, self.client_count.into())
    }

    pub(crate) fn start(&mut self, replica: usize) {
        self.starts[replica] += 1;
        let seed = self.starts[replica] * 1_000 + replica as u64;
        let configuration = self.configurations[replica];
        let new = Replica::new(configuration, index(replica), seed, (self.service)(replica));
        self.replicas[replica] = Some(new);
        self.step(replica, Input::Start);
    }

    pub(crate) fn crash(&mut self, replica: usize) {
        self.replicas[replica] = None;
    }

    /// Loses all messages, and starts or restarts all replicas.
    pub(crate) fn restart_all(&mut self) {
        self.parcels.clear();
        (0..self.replicas.len()).for_each(|replica| self.start(replica));
    }

    /// Restarts a replica with another configuration.
    pub(crate) fn restart_with(&mut self, replica: usize, configuration: Configuration) {
        self.crash(replica);
        self.configurations[replica] = configuration;
        self.start(replica);
    }

    pub(crate) fn replica(&self, replica: usize) -> &Replica<S> {
        self.replicas[replica].as_ref().expect("it is up")
    }

    /// The primary of the newest view.
    pub(crate) fn primary(&self) -> Option<usize> {
        let primaries = self.replicas.iter().flatten().filter(|replica| replica.is_primary());
        primaries.max_by_key(|replica| replica.view()).map(|replica| replica.me().index())
    }

    pub(crate) fn halts(&self) -> Vec<Option<Halt>> {
        self.replicas.iter().map(|replica| replica.as_ref()?.halted()).collect()
    }

    pub(crate) fn answer_count(&self) -> usize {
        self.callers.iter().map(|caller| caller.answered.len()).sum()
    }

    /// Whether all running replicas have executed the whole log.
    pub(crate) fn is_settled(&self) -> bool {
        let mut up = self.replicas.iter().flatten();
        let Some(first) = up.next() else { return true };
        first.op() == first.commit()
            && up.all(|replica| replica.op() == first.op() && replica.commit() == first.commit())
    }

    pub(crate) fn step(&mut self, replica: usize, input: Input<'_>) {
        let Some(Some(running)) = self.replicas.get_mut(replica) else { return };
        let mut effects = Effects::new();
        running.step(self.now, input, &mut effects);
        self.carry_out(replica, &mut effects);
    }

    /// Delays the parcels that `filter` matches, and delivers delayed parcels that it does not
    /// match.
    pub(crate) fn hold(&mut self, filter: impl Fn(&Parcel) -> bool + 'static) {
        self.filter = Some(Box::new(filter));
        for parcel in std::mem::take(&mut self.held) {
            self.post(self.now, parcel);
        }
    }

    /// Takes the delayed parcels, so that they never arrive.
    pub(crate) fn take_held(&mut self) -> Vec<Parcel> {
        std::mem::take(&mut self.held)
    }

    pub(crate) fn holds(&self, wanted: impl Fn(&Parcel) -> bool) -> bool {
        self.held.iter().any(wanted)
    }

    /// Runs until clients have 20 more answers.
    pub(crate) fn grow(&mut self) {
        let enough = self.answer_count() + 20;
        assert!(self.run_until(SECOND, |world| world.answer_count() >= enough), "no answers");
    }

    /// Stops the load, and lets the first client complete one operation.
    pub(crate) fn execute(&mut self, operation: &[u8]) {
        self.is_load_on = false;
        if self.callers.is_empty() {
            self.call();
        }
        let before = self.answers.len();
        self.step_client(0, ClientInput::Submit(operation.into()));
        assert!(
            self.run_until(SECOND.times(10), |world| world.answers.len() > before),
            "no answer"
        );
    }

    /// Advances time by `span`.
    pub(crate) fn run(&mut self, span: Duration) {
        self.run_until(span, |_| false);
    }

    /// Advances time until `done`, at most by `span`. Returns whether it happened.
    pub(crate) fn run_until(&mut self, span: Duration, done: impl Fn(&Self) -> bool) -> bool {
        let end = self.now.plus(span);
        loop {
            if done(self) {
                return true;
            }
            let parcel = self.parcels.first_key_value().map(|((at, _), _)| *at);
            let replicas = self.replicas.iter().flatten().filter_map(Replica::deadline);
            let callers = self.callers.iter().filter_map(Caller::next_at);
            let next = parcel.into_iter().chain(replicas).chain(callers).min().unwrap_or(end);
            if next >= end {
                self.now = end;
                return false;
            }
            self.now = next.max(self.now);
            if parcel == Some(next) {
                let (_, parcel) = self.parcels.pop_first().expect("seen above");
                self.deliver(parcel);
            } else {
                self.fire();
            }
        }
    }

    pub(crate) fn deliver(&mut self, parcel: Parcel) {
        if self.filter.as_ref().is_some_and(|filter| filter(&parcel)) {
            return self.held.push(parcel);
        }
        match parcel {
            Parcel::Message(to, message) => self.step(to, Input::Message(message)),
            Parcel::Request(to, request) => self.step(to, Input::Request(request)),
            Parcel::Client(to, message) => {
                if let Some(caller) = self.callers.iter().position(|it| it.client.id() == to) {
                    self.step_client(caller, ClientInput::Message(message));
                }
            }
            Parcel::Written(replica, start, token, result) if start == self.starts[replica] => {
                self.step(replica, Input::Written { token, result });
            }
            Parcel::Read(replica, start, token, result) if start == self.starts[replica] => {
                let result = result.as_deref().map_err(|error| *error);
                self.step(replica, Input::Read { token, result });
            }
            Parcel::Written(..) | Parcel::Read(..) => {}
        }
    }

    /// Handles all deadlines at this time.
    fn fire(&mut self) {
        let now = self.now;
        for replica in 0..self.replicas.len() {
            let deadline = self.replicas[replica].as_ref().and_then(Replica::deadline);
            if deadline.is_some_and(|deadline| deadline <= now) {
                self.step(replica, Input::Deadline);
            }
        }
        for caller in 0..self.callers.len() {
            if self.callers[caller].next_at.take_if(|at| *at <= now).is_some() {
                if self.is_load_on && self.callers[caller].client.is_ready() {
                    self.submit(caller);
                }
            } else if self.callers[caller].client.deadline().is_some_and(|at| at <= now) {
                self.step_client(caller, ClientInput::Deadline);
            }
        }
    }

    /// Lets a client request its next operation.
    pub(crate) fn submit(&mut self, caller: usize) {
        self.callers[caller].asked += 1;
        let operation = self.callers[caller].operation();
        self.step_client(caller, ClientInput::Submit(operation.into()));
    }

    pub(crate) fn step_client(&mut self, caller: usize, input: ClientInput) {
        let mut effects = ClientEffects::new();
        self.callers[caller].client.step(self.now, input, &mut effects);
        for effect in effects.drain() {
            match effect {
                ClientEffect::Send { to, request } => {
                    self.post(self.client_arrival(), Parcel::Request(to.index(), request));
                }
                ClientEffect::Completed { result, .. } => {
                    self.answers.push(u64::from_le_bytes(result[..].try_into().expect("a number")));
                    let now = self.now;
                    let caller = &mut self.callers[caller];
                    let operation = caller.operation();
                    caller.answered.push(operation);
                    caller.next_at = Some(now.plus(caller.pause));
                }
                ClientEffect::Evicted { unanswered, .. } => {
                    assert!(self.may_fail, "client {caller} has lost its session");
                    let client = self.new_client();
                    let caller = &mut self.callers[caller];
                    caller.cut_off += u32::from(unanswered.is_some());
                    caller.client = client;
                    caller.next_at = Some(self.now);
                }
                ClientEffect::Registered { .. }
                | ClientEffect::Busy
                | ClientEffect::OtherCluster { .. }
                | ClientEffect::Unconfirmed { .. }
                | ClientEffect::Ignored(_) => {}
            }
        }
    }

    fn client_arrival(&self) -> Instant {
        self.now.plus(self.links[0][0].latency)
    }

    fn post(&mut self, at: Instant, parcel: Parcel) {
        self.parcel_count += 1;
        self.parcels.insert((at, self.parcel_count), parcel);
    }

    pub(crate) fn carry_out(&mut self, replica: usize, effects: &mut Effects) {
        let start = self.starts[replica];
        let (list, arena) = effects.drain();
        for effect in list {
            match effect {
                Effect::Send { to, message } => {
                    // A replica with a wrong configuration has peers that do not exist.
                    let Some(link) = self.links[replica].get_mut(to.index()) else { continue };
                    let size = wire::size(&Frame::Message(message.clone()));
                    let at = link.arrival(self.now, size as usize);
                    self.post(at, Parcel::Message(to.index(), message));
                }
                Effect::Reply { to, message } => {
                    self.post(self.client_arrival(), Parcel::Client(to, message));
                }
                Effect::Write { token, zone, offset, bytes } => {
                    let at = self.disk_lines[replica].arrival(self.now, bytes.len());
                    let offset = usize::try_from(offset).expect("fits");
                    let result = self.disks[replica].write(zone, offset, &arena[bytes]);
                    self.post(at, Parcel::Written(replica, start, token, result));
                }
                Effect::Read { token, zone, offset, size } => {
                    let at = self.disk_lines[replica].arrival(self.now, size as usize);
                    let offset = usize::try_from(offset).expect("fits");
                    let result = self.disks[replica].read(zone, offset, size as usize);
                    self.post(at, Parcel::Read(replica, start, token, result));
                }
                Effect::Event(Event::Halted(halt)) if !self.may_fail => {
                    panic!("r{replica} halts: {halt:?}")
                }
                Effect::Event(
                    Event::Ignored { .. }
                    | Event::Prepared { .. }
                    | Event::Durable { .. }
                    | Event::Committed { .. },
                ) => {}
                Effect::Event(event) => self.events.push((replica, event)),
            }
        }
    }
}

impl Caller {
    /// The last requested operation: its prefix, its number, and padding.
    fn operation(&self) -> Vec<u8> {
        let mut operation = vec![self.name, 0];
        operation.extend_from_slice(&self.asked.to_le_bytes());
        operation.extend_from_slice(&u16::try_from(self.size).expect("small").to_le_bytes());
        operation.resize(self.size, 0);
        operation
    }

    fn next_at(&self) -> Option<Instant> {
        self.next_at.into_iter().chain(self.client.deadline()).min()
    }
}

pub(crate) fn index(replica: usize) -> ReplicaIndex {
    ReplicaIndex::new(u8::try_from(replica).expect("a few replicas"))
}
