//! A small simulation with time: replicas with different configurations, many clients, and links
//! and disks with latency.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use vsr_core::client::{Client, ClientEffect, ClientEffects, ClientInput};
use vsr_core::configuration::Configuration;
use vsr_core::io::{Effect, Effects, Event, Halt, Input, Token, Zone};
use vsr_core::message::{ClientMessage, Message, Request};
use vsr_core::number::{ClientId, ClusterId, DiskId, ReplicaIndex};
use vsr_core::state_machine::StateMachine;
use vsr_core::time::{Duration, Instant};
use vsr_core::{FormatError, Replica};

/// The connection from one node to another.
const LINK: Duration = Duration::from_us(500);
/// A read or a write.
const DISK: Duration = Duration::from_us(100);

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

pub(crate) enum Parcel {
    Message(usize, Message),
    Request(usize, Arc<Request>),
    Client(ClientId, ClientMessage),
    Written(usize, u64, Token),
    Read(usize, u64, Token, Vec<u8>),
}

/// A client that sends its next request after each reply. If it loses its session, it continues as
/// a new client.
pub(crate) struct Caller {
    client: Client,
    /// The unique prefix of its operations.
    pub(crate) name: u8,
    /// The number of requested operations.
    asked: u32,
    /// The size of each operation in bytes.
    pub(crate) size: usize,
    /// How long it waits after an answer.
    pub(crate) pause: Duration,
    next_at: Option<Instant>,
    /// The operations with a reply.
    pub(crate) answered: Vec<Vec<u8>>,
    /// How many requests were under way when their session was evicted.
    pub(crate) cut_off: u32,
}

pub(crate) struct World {
    pub(crate) configurations: Vec<Configuration>,
    pub(crate) replicas: Vec<Option<Replica<Notebook>>>,
    pub(crate) disks: Vec<BTreeMap<Zone, Vec<u8>>>,
    /// See [`Notebook::is_faulty`].
    pub(crate) faulty: Vec<Rc<Cell<bool>>>,
    pub(crate) callers: Vec<Caller>,
    /// Every event except `Ignored`, with its replica.
    pub(crate) events: Vec<(usize, Event)>,
    /// Whether clients send further requests.
    pub(crate) is_load_on: bool,
    pub(crate) now: Instant,
    pub(crate) parcels: BTreeMap<(Instant, u64), Parcel>,
    parcel_count: u64,
    starts: Vec<u64>,
    client_count: u32,
}

impl World {
    /// A new cluster in which each replica has its own configuration.
    pub(crate) fn new(configurations: Vec<Configuration>) -> Self {
        let count = configurations.len();
        let mut world = Self {
            configurations,
            replicas: (0..count).map(|_| None).collect(),
            disks: vec![BTreeMap::new(); count],
            faulty: (0..count).map(|_| Rc::default()).collect(),
            callers: Vec::new(),
            events: Vec::new(),
            is_load_on: true,
            now: Instant::ZERO,
            parcels: BTreeMap::new(),
            parcel_count: 0,
            starts: vec![0; count],
            client_count: 0,
        };
        for replica in 0..count {
            let mut effects = Effects::new();
            world.format(replica, &mut effects).expect("a new disk is blank");
            world.carry_out(replica, &mut effects);
        }
        world.parcels.clear();
        (0..count).for_each(|replica| world.start(replica));
        world
    }

    /// Formats the disk of `replica`, unless it is in use.
    pub(crate) fn format(&self, replica: usize, effects: &mut Effects) -> Result<(), FormatError> {
        let of = |zone| self.disks[replica].get(&zone).map_or(&[][..], Vec::as_slice);
        let (superblock, headers) = (of(Zone::Superblock), of(Zone::Headers));
        let configuration = &self.configurations[replica];
        let disk = DiskId::new(self.starts[replica] * 100 + replica as u64 + 1);
        vsr_core::format(configuration, index(replica), disk, superblock, headers, effects)
    }

    /// A new cluster with one configuration.
    pub(crate) fn of(configuration: Configuration) -> Self {
        Self::new(vec![configuration; usize::from(configuration.replica_count)])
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
        Client::new(self.configurations[0], ClusterId::NONE, id, self.client_count.into())
    }

    pub(crate) fn start(&mut self, replica: usize) {
        self.starts[replica] += 1;
        let seed = self.starts[replica] * 1_000 + replica as u64;
        let configuration = self.configurations[replica];
        let is_faulty = Rc::clone(&self.faulty[replica]);
        let service = Notebook { text: Vec::new(), time: 0, is_faulty };
        let new = Replica::new(configuration, index(replica), seed, service);
        self.replicas[replica] = Some(new);
        self.step(replica, Input::Start);
    }

    pub(crate) fn crash(&mut self, replica: usize) {
        self.replicas[replica] = None;
    }

    /// Restarts a replica with another configuration.
    pub(crate) fn restart_with(&mut self, replica: usize, configuration: Configuration) {
        self.crash(replica);
        self.configurations[replica] = configuration;
        self.start(replica);
    }

    pub(crate) fn replica(&self, replica: usize) -> &Replica<Notebook> {
        self.replicas[replica].as_ref().expect("it is up")
    }

    pub(crate) fn primary(&self) -> Option<usize> {
        let leads = |replica: &Option<Replica<Notebook>>| {
            replica.as_ref().is_some_and(|replica| replica.is_primary())
        };
        self.replicas.iter().rposition(leads)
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

    pub(crate) fn step(&mut self, replica: usize, input: Input<'_>) {
        let Some(Some(running)) = self.replicas.get_mut(replica) else { return };
        let mut effects = Effects::new();
        running.step(self.now, input, &mut effects);
        self.carry_out(replica, &mut effects);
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

    fn deliver(&mut self, parcel: Parcel) {
        match parcel {
            Parcel::Message(to, message) => self.step(to, Input::Message(message)),
            Parcel::Request(to, request) => self.step(to, Input::Request(request)),
            Parcel::Client(to, message) => {
                if let Some(caller) = self.callers.iter().position(|it| it.client.id() == to) {
                    self.step_client(caller, ClientInput::Message(message));
                }
            }
            Parcel::Written(replica, start, token) if start == self.starts[replica] => {
                self.step(replica, Input::Written { token, result: Ok(()) });
            }
            Parcel::Read(replica, start, token, bytes) if start == self.starts[replica] => {
                self.step(replica, Input::Read { token, result: Ok(&bytes) });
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
                self.ask(caller);
            } else if self.callers[caller].client.deadline().is_some_and(|at| at <= now) {
                self.step_client(caller, ClientInput::Deadline);
            }
        }
    }

    fn ask(&mut self, caller: usize) {
        let caller_now = &mut self.callers[caller];
        if !self.is_load_on || !caller_now.client.is_ready() {
            return;
        }
        caller_now.asked += 1;
        let operation = caller_now.operation();
        self.step_client(caller, ClientInput::Submit(operation.into()));
    }

    fn step_client(&mut self, caller: usize, input: ClientInput) {
        let mut effects = ClientEffects::new();
        self.callers[caller].client.step(self.now, input, &mut effects);
        for effect in effects.drain() {
            match effect {
                ClientEffect::Send { to, request } => {
                    self.post(LINK, Parcel::Request(to.index(), request));
                }
                ClientEffect::Completed { .. } => {
                    let now = self.now;
                    let caller = &mut self.callers[caller];
                    let operation = caller.operation();
                    caller.answered.push(operation);
                    caller.next_at = Some(now.plus(caller.pause));
                }
                ClientEffect::Evicted { unanswered, .. } => {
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

    fn post(&mut self, after: Duration, parcel: Parcel) {
        self.parcel_count += 1;
        self.parcels.insert((self.now.plus(after), self.parcel_count), parcel);
    }

    pub(crate) fn carry_out(&mut self, replica: usize, effects: &mut Effects) {
        let start = self.starts[replica];
        let (list, arena) = effects.drain();
        for effect in list {
            match effect {
                Effect::Send { to, message } => {
                    self.post(LINK, Parcel::Message(to.index(), message));
                }
                Effect::Reply { to, message } => self.post(LINK, Parcel::Client(to, message)),
                Effect::Write { token, zone, offset, bytes } => {
                    let (bytes, from) = (&arena[bytes], usize::try_from(offset).expect("fits"));
                    let zone = self.disks[replica].entry(zone).or_default();
                    zone.resize(zone.len().max(from + bytes.len()), 0);
                    zone[from..from + bytes.len()].copy_from_slice(bytes);
                    self.post(DISK, Parcel::Written(replica, start, token));
                }
                Effect::Read { token, zone, offset, size } => {
                    let from = usize::try_from(offset).expect("fits");
                    let zone = self.disks[replica].entry(zone).or_default();
                    let mut bytes: Vec<u8> =
                        zone.iter().skip(from).take(size as usize).copied().collect();
                    bytes.resize(size as usize, 0);
                    self.post(DISK, Parcel::Read(replica, start, token, bytes));
                }
                Effect::Event(Event::Ignored { .. }) => {}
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

fn index(replica: usize) -> ReplicaIndex {
    ReplicaIndex::new(u8::try_from(replica).expect("a few replicas"))
}
