//! A cluster in virtual time. Links and disks have latency and bandwidth. Steps take no time.
//!
//! The simulator injects faults and checks invariants. These tests measure progress instead: they
//! run large states under full load for minutes of virtual time, which would take the simulator's
//! checkers too long.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use vsr_core::client::{Client, ClientEffect, ClientEffects, ClientInput};
use vsr_core::configuration::Configuration;
use vsr_core::header::Header;
use vsr_core::io::{Effect, Effects, Event, Input, Status, Token, Zone};
use vsr_core::message::{ClientMessage, Command, Message, Request};
use vsr_core::number::{ClientId, DiskId, OpNumber, ReplicaIndex, ViewNumber};
use vsr_core::state_machine::StateMachine;
use vsr_core::time::{Duration, Instant};
use vsr_core::{Replica, format_together};

/// Counts operations. Its snapshot has `ballast` further constant bytes.
#[derive(Debug)]
pub(crate) struct Counter {
    pub(crate) count: u64,
    ballast: usize,
}

impl StateMachine for Counter {
    fn apply(&mut self, _: &[u8], reply: &mut Vec<u8>) {
        self.count += 1;
        reply.extend_from_slice(&self.count.to_le_bytes());
    }

    fn read(&self, _: &[u8], reply: &mut Vec<u8>) -> bool {
        reply.extend_from_slice(&self.count.to_le_bytes());
        true
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend_from_slice(&self.count.to_le_bytes());
        snapshot.resize(snapshot.len() + self.ballast, 7);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let (count, ballast) = snapshot.split_at(8);
        self.count = u64::from_le_bytes(count.try_into().expect("eight bytes"));
        self.ballast = ballast.len();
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

/// An input in transit to a replica or a client.
#[derive(Debug)]
pub(crate) enum Parcel {
    Message(ReplicaIndex, Message),
    Request(ReplicaIndex, Arc<Request>),
    Reply(usize, ClientMessage),
    /// The second field is the incarnation that started the operation.
    Written(ReplicaIndex, u64, Token),
    Read(ReplicaIndex, u64, Token, Vec<u8>),
    /// The client's pause is over.
    Submit(usize),
}

/// A replica, its disk, and its events.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) replica: Option<Replica<Counter>>,
    pub(crate) disk: Line,
    /// The written bytes by offset. Reads and writes start at the same offsets.
    bytes: BTreeMap<(Zone, u64), Vec<u8>>,
    incarnation: u64,
    /// The number of checkpoints that it started to fetch.
    pub(crate) transfers: u64,
    /// The number of its view changes.
    pub(crate) view_changes: u64,
}

impl Node {
    fn read(&self, zone: Zone, offset: u64, size: u32) -> Vec<u8> {
        let mut bytes = vec![0; size as usize];
        for ((_, start), written) in
            self.bytes.range((zone, offset)..(zone, offset + u64::from(size)))
        {
            let place = &mut bytes[usize::try_from(start - offset).expect("within the read")..];
            let count = place.len().min(written.len());
            place[..count].copy_from_slice(&written[..count]);
        }
        bytes
    }
}

impl fmt::Display for Node {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(replica) = &self.replica else { return write!(formatter, "down") };
        let (me, status, view) = (replica.me(), replica.status(), replica.view());
        write!(
            formatter,
            "{me} {status:?} {view} op {} commit {}",
            replica.op(),
            replica.commit()
        )?;
        write!(formatter, ", {} transfers, {} view changes", self.transfers, self.view_changes)
    }
}

type Filter = Box<dyn Fn(&Parcel) -> bool>;

pub(crate) struct World {
    pub(crate) configuration: Configuration,
    pub(crate) root: Header,
    ballast: usize,
    pub(crate) now: Instant,
    pub(crate) nodes: Vec<Node>,
    /// The links between all pairs of replicas.
    links: Vec<Vec<Line>>,
    client_latency: Duration,
    clients: Vec<Client>,
    /// The pause of clients between requests. `None` if they act on demand.
    pub(crate) think: Option<Duration>,
    pub(crate) answers: u64,
    queue: BTreeMap<(Instant, u64), Parcel>,
    count: u64,
    filter: Option<Filter>,
    held: Vec<Parcel>,
}

impl World {
    /// A new cluster with such links and disks.
    pub(crate) fn new(
        configuration: Configuration,
        ballast: usize,
        link: Line,
        disk: Line,
    ) -> Self {
        let replica_count = usize::from(configuration.replica_count);
        let root = Header::found(ViewNumber::ZERO, [1, 2, 3, 4, 5, 6, 7].map(DiskId::new));
        let node = || Node {
            replica: None,
            disk,
            bytes: BTreeMap::new(),
            incarnation: 0,
            transfers: 0,
            view_changes: 0,
        };
        let mut world = Self {
            configuration,
            root,
            ballast,
            now: Instant::ZERO,
            nodes: (0..replica_count).map(|_| node()).collect(),
            links: vec![vec![link; replica_count]; replica_count],
            client_latency: link.latency,
            clients: Vec::new(),
            think: None,
            answers: 0,
            queue: BTreeMap::new(),
            count: 0,
            filter: None,
            held: Vec::new(),
        };
        for replica in configuration.replicas() {
            let mut effects = Effects::new();
            format_together(&configuration, replica, &root.disks, &[], &[], &mut effects)
                .expect("a new disk is blank");
            world.carry_out(replica, &mut effects);
        }
        world.queue.clear();
        for replica in configuration.replicas() {
            world.start(replica);
        }
        world
    }

    /// Adds clients that ask for one operation after the other, with a pause of `think` in between.
    pub(crate) fn load(&mut self, clients: usize, think: Duration) {
        self.think = Some(think);
        for _ in 0..clients {
            let client = self.add_client();
            self.send(self.now, Parcel::Submit(client));
        }
    }

    pub(crate) fn add_client(&mut self) -> usize {
        let number = self.clients.len();
        let id = ClientId::new(number as u128 + 1);
        self.clients.push(Client::new(self.configuration, self.root.cluster, id, number as u64));
        number
    }

    pub(crate) fn start(&mut self, of: ReplicaIndex) {
        let node = &mut self.nodes[of.index()];
        node.incarnation += 1;
        let seed = node.incarnation * 1_000 + u64::from(of.get());
        let service = Counter { count: 0, ballast: self.ballast };
        node.replica = Some(Replica::new(self.configuration, of, seed, service));
        self.step(of, Input::Start);
    }

    /// Stops a replica at once. Its disk keeps all writes.
    pub(crate) fn crash(&mut self, of: ReplicaIndex) {
        self.nodes[of.index()].replica = None;
    }

    pub(crate) fn replica(&self, of: ReplicaIndex) -> &Replica<Counter> {
        self.nodes[of.index()].replica.as_ref().expect("it runs")
    }

    pub(crate) fn primary(&self) -> Option<ReplicaIndex> {
        let running = self.nodes.iter().filter_map(|node| node.replica.as_ref());
        running.filter(|replica| replica.is_primary()).max_by_key(|one| one.view()).map(Replica::me)
    }

    /// The greatest operation that any running replica has executed.
    pub(crate) fn commit(&self) -> OpNumber {
        let running = self.nodes.iter().filter_map(|node| node.replica.as_ref());
        running.map(Replica::commit).max().unwrap_or_default()
    }

    /// Whether a replica keeps up: it is in normal operation, and lacks at most `behind`
    /// operations.
    pub(crate) fn has_caught_up(&self, of: ReplicaIndex, behind: u64) -> bool {
        let replica = self.replica(of);
        replica.status() == Status::Normal && replica.commit().plus(behind) >= self.commit()
    }

    /// The state of each replica, for assertion messages.
    pub(crate) fn describe(&self) -> String {
        self.nodes.iter().map(|node| format!("\n{node}")).collect()
    }

    /// Delays the parcels that `filter` matches, and delivers delayed parcels that it does not
    /// match.
    pub(crate) fn hold(&mut self, filter: impl Fn(&Parcel) -> bool + 'static) {
        self.filter = Some(Box::new(filter));
        for parcel in std::mem::take(&mut self.held) {
            self.send(self.now, parcel);
        }
    }

    /// Takes the delayed parcels, so that they never arrive.
    pub(crate) fn take_held(&mut self) -> Vec<Parcel> {
        std::mem::take(&mut self.held)
    }

    pub(crate) fn holds(&self, wanted: impl Fn(&Parcel) -> bool) -> bool {
        self.held.iter().any(wanted)
    }

    pub(crate) fn run(&mut self, span: Duration) {
        let is_over = self.run_until(span, |_| false);
        assert!(!is_over);
    }

    /// Runs until `done`, at most for `span`. Returns whether it happened.
    pub(crate) fn run_until(&mut self, span: Duration, done: impl Fn(&Self) -> bool) -> bool {
        let end = self.now.plus(span);
        while !done(self) {
            let arrival = self.queue.first_key_value().map(|((at, _), _)| *at);
            let replicas = self.nodes.iter().filter_map(|node| node.replica.as_ref());
            let replica = replicas.filter_map(|one| Some((one.deadline()?, one.me()))).min();
            let clients = (0..).zip(&self.clients);
            let client = clients.filter_map(|(number, one)| Some((one.deadline()?, number))).min();
            let times = [arrival, replica.map(|(at, _)| at), client.map(|(at, _)| at)];
            let next = times.into_iter().flatten().min().filter(|next| *next <= end);
            let Some(next) = next else {
                self.now = end;
                return false;
            };
            self.now = self.now.max(next);
            if arrival == Some(next) {
                let (_, parcel) = self.queue.pop_first().expect("looked at above");
                self.deliver(parcel);
            } else if let Some((_, replica)) = replica.filter(|(at, _)| *at == next) {
                self.step(replica, Input::Deadline);
            } else if let Some((_, client)) = client {
                self.step_client(client, ClientInput::Deadline);
            }
        }
        true
    }

    fn send(&mut self, at: Instant, parcel: Parcel) {
        self.count += 1;
        self.queue.insert((at, self.count), parcel);
    }

    pub(crate) fn deliver(&mut self, parcel: Parcel) {
        if self.filter.as_ref().is_some_and(|filter| filter(&parcel)) {
            self.held.push(parcel);
            return;
        }
        let is_current = |world: &Self, of: ReplicaIndex, incarnation| {
            world.nodes[of.index()].incarnation == incarnation
        };
        match parcel {
            Parcel::Message(to, message) => self.step(to, Input::Message(message)),
            Parcel::Request(to, request) => self.step(to, Input::Request(request)),
            Parcel::Reply(client, message) => {
                self.step_client(client, ClientInput::Message(message));
            }
            Parcel::Written(of, incarnation, token) if is_current(self, of, incarnation) => {
                self.step(of, Input::Written { token, result: Ok(()) });
            }
            Parcel::Read(of, incarnation, token, bytes) if is_current(self, of, incarnation) => {
                self.step(of, Input::Read { token, result: Ok(&bytes) });
            }
            Parcel::Written(..) | Parcel::Read(..) => {}
            Parcel::Submit(client) => self.submit(client),
        }
    }

    pub(crate) fn submit(&mut self, client: usize) {
        self.step_client(client, ClientInput::Submit(Arc::from(&[0; 8][..])));
    }

    /// Asks for the count without the log.
    pub(crate) fn read(&mut self, client: usize) {
        self.step_client(client, ClientInput::Read(Arc::from([])));
    }

    fn step(&mut self, of: ReplicaIndex, input: Input<'_>) {
        let mut effects = Effects::new();
        if let Some(replica) = &mut self.nodes[of.index()].replica {
            replica.step(self.now, input, &mut effects);
        }
        self.carry_out(of, &mut effects);
    }

    fn carry_out(&mut self, of: ReplicaIndex, effects: &mut Effects) {
        let (list, arena) = effects.drain();
        for effect in list {
            match effect {
                Effect::Send { to, message } => {
                    let link = &mut self.links[of.index()][to.index()];
                    let at = link.arrival(self.now, size_of(&message.command));
                    self.send(at, Parcel::Message(to, message));
                }
                Effect::Reply { to, message } => {
                    let client = usize::try_from(to.get() - 1).expect("numbered from 1");
                    self.send(self.now.plus(self.client_latency), Parcel::Reply(client, message));
                }
                Effect::Write { token, zone, offset, bytes } => {
                    let node = &mut self.nodes[of.index()];
                    let at = node.disk.arrival(self.now, bytes.len());
                    node.bytes.insert((zone, offset), arena[bytes].to_vec());
                    let parcel = Parcel::Written(of, node.incarnation, token);
                    self.send(at, parcel);
                }
                Effect::Read { token, zone, offset, size } => {
                    let node = &mut self.nodes[of.index()];
                    let at = node.disk.arrival(self.now, size as usize);
                    let parcel =
                        Parcel::Read(of, node.incarnation, token, node.read(zone, offset, size));
                    self.send(at, parcel);
                }
                Effect::Event(event) => self.count_event(of, &event),
            }
        }
    }

    fn count_event(&mut self, of: ReplicaIndex, event: &Event) {
        let node = &mut self.nodes[of.index()];
        if let Event::Halted(halt) = event {
            panic!("{of} halts: {halt:?}");
        }
        node.transfers += u64::from(matches!(event, Event::StateTransferBegun { .. }));
        let is_change = matches!(event, Event::StatusChanged { status: Status::ViewChange, .. });
        node.view_changes += u64::from(is_change);
    }

    fn step_client(&mut self, client: usize, input: ClientInput) {
        let mut effects = ClientEffects::new();
        self.clients[client].step(self.now, input, &mut effects);
        for effect in effects.drain() {
            match effect {
                ClientEffect::Send { to, request } => {
                    self.send(self.now.plus(self.client_latency), Parcel::Request(to, request));
                }
                ClientEffect::Completed { .. } => {
                    self.answers += 1;
                    if let Some(think) = self.think {
                        self.send(self.now.plus(think), Parcel::Submit(client));
                    }
                }
                ClientEffect::Evicted { .. } => panic!("client {client} has lost its session"),
                ClientEffect::Registered { .. }
                | ClientEffect::Busy
                | ClientEffect::OtherCluster { .. }
                | ClientEffect::Unconfirmed { .. }
                | ClientEffect::Ignored(_) => {}
            }
        }
    }
}

/// The approximate size of a message.
fn size_of(command: &Command) -> usize {
    const HEADER: usize = 256;
    let body = match command {
        Command::Prepare(prepare) => HEADER + prepare.entry.body().len(),
        Command::Repaired(entry) => HEADER + entry.body().len(),
        Command::NewState(state) => {
            state.entries.iter().map(|entry| HEADER + entry.body().len()).sum()
        }
        Command::Headers(headers) => HEADER * headers.len(),
        Command::DoViewChange(promise) => HEADER * promise.headers.len(),
        Command::StartView(start) => HEADER * start.headers.len(),
        Command::Checkpoint(part) => HEADER + part.bytes.len(),
        Command::Forward(request) => HEADER + request.body.len(),
        Command::PrepareOk(_)
        | Command::Commit(_)
        | Command::CommitOk(_)
        | Command::StartViewChange
        | Command::GetView(_)
        | Command::GetState(_)
        | Command::GetHeaders(_)
        | Command::GetPrepare(_)
        | Command::GetCheckpoint(_)
        | Command::Join(_)
        | Command::Joined(_)
        | Command::Recovery(_)
        | Command::RecoveryResponse(_)
        | Command::Remove(_) => 0,
    };
    64 + body
}
