//! Measures what checkpoints of a large state cost: the bytes that are written for each operation,
//! and the longest step.
//!
//! ```text
//! cargo run --release --manifest-path bench/rust/Cargo.toml --bin large-state
//! ```
//!
//! One replica executes random updates of values with 100 bytes. The disk is memory that keeps only
//! what the replica reads at its start, so the time of a step has no waiting in it.

#![expect(clippy::print_stdout, reason = "an example that tells figures")]
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it measures real time")]

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant as Clock};

use vsr_core::client::{Client, ClientEffect, ClientEffects, ClientInput};
use vsr_core::configuration::{Configuration, SNAPSHOT_SIZE_LIMIT};
use vsr_core::io::{Effect, Effects, Input, Zone};
use vsr_core::message::ClientMessage;
use vsr_core::number::{ClientId, ClusterId, DiskId, ReplicaIndex};
use vsr_core::paged_map::PagedMap;
use vsr_core::state_machine::StateMachine;
use vsr_core::time::Instant;
use vsr_core::{Replica, format};

const VALUE_SIZE: usize = 100;

/// The operations that are measured: several checkpoint intervals.
const OPERATIONS: u64 = 4_096;

/// A map from numbers to values, either in pages or in the snapshot.
struct Store {
    values: BTreeMap<Vec<u8>, Vec<u8>>,
    pages: PagedMap,
    is_paged: bool,
}

impl Store {
    fn of(size: u64, is_paged: bool) -> Self {
        let mut store = Self { values: BTreeMap::new(), pages: PagedMap::new(), is_paged };
        for number in 0..entries(size) {
            store.set(&number.to_be_bytes(), &[1; VALUE_SIZE]);
        }
        store
    }

    fn set(&mut self, key: &[u8], value: &[u8]) {
        if self.is_paged {
            self.pages.insert(key, value);
        } else {
            self.values.insert(key.to_vec(), value.to_vec());
        }
    }
}

/// The number of entries in a state of `size` bytes.
const fn entries(size: u64) -> u64 {
    size / (VALUE_SIZE as u64 + 16)
}

impl StateMachine for Store {
    fn apply(&mut self, operation: &[u8], _: &mut Vec<u8>) {
        let (key, value) = operation.split_at(8);
        self.set(key, value);
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        for (key, value) in &self.values {
            snapshot.extend_from_slice(key);
            snapshot.extend_from_slice(value);
        }
    }

    fn restore(&mut self, _: &[u8]) {
        unreachable!("the replica never restarts");
    }

    fn paged(&self) -> Option<&PagedMap> {
        self.is_paged.then_some(&self.pages)
    }

    fn paged_mut(&mut self) -> Option<&mut PagedMap> {
        self.is_paged.then_some(&mut self.pages)
    }
}

/// A replica, its client, and its disk.
struct Cluster {
    replica: Replica<Store>,
    client: Client,
    disk: BTreeMap<Zone, Vec<u8>>,
    inputs: VecDeque<Event>,
    /// The bytes that were written to the log, and to checkpoints.
    written: (u64, u64),
    longest_step: Duration,
    answers: u64,
}

enum Event {
    Replica(Input<'static>),
    Read(vsr_core::io::Token, Vec<u8>),
    Client(ClientMessage),
}

impl Cluster {
    fn start(service: Store) -> Self {
        let (mut configuration, me) = (Configuration::of(1), ReplicaIndex::new(0));
        configuration.snapshot_size_max = SNAPSHOT_SIZE_LIMIT;
        let mut effects = Effects::new();
        format(&configuration, me, DiskId::new(5), &[], &[], &mut effects)
            .expect("a new disk is blank");
        let mut cluster = Self {
            replica: Replica::new(configuration, me, 7, service),
            client: Client::new(configuration, ClusterId::NONE, ClientId::new(7), 3),
            disk: BTreeMap::new(),
            inputs: VecDeque::new(),
            written: (0, 0),
            longest_step: Duration::ZERO,
            answers: 0,
        };
        cluster.perform(&mut effects);
        cluster.inputs.clear();
        cluster.inputs.push_back(Event::Replica(Input::Start));
        cluster.run();
        cluster
    }

    fn perform(&mut self, effects: &mut Effects) {
        let (list, bytes) = effects.drain();
        for effect in list {
            match effect {
                Effect::Write { token, zone, offset, bytes: range } => {
                    let size = range.len() as u64;
                    if zone == Zone::Snapshots {
                        self.written.1 += size;
                    } else {
                        self.written.0 += size;
                        let zone = self.disk.entry(zone).or_default();
                        let start = usize::try_from(offset).expect("fits in memory");
                        zone.resize(zone.len().max(start + range.len()), 0);
                        zone[start..start + range.len()].copy_from_slice(&bytes[range]);
                    }
                    self.inputs.push_back(Event::Replica(Input::Written { token, result: Ok(()) }));
                }
                Effect::Read { token, zone, offset, size } => {
                    let start = usize::try_from(offset).expect("fits in memory");
                    let known = self.disk.get(&zone).and_then(|zone| zone.get(start..));
                    let mut read = known.unwrap_or_default().to_vec();
                    read.resize(size as usize, 0);
                    self.inputs.push_back(Event::Read(token, read));
                }
                Effect::Reply { message, .. } => self.inputs.push_back(Event::Client(message)),
                Effect::Send { .. } | Effect::Event(_) => {}
            }
        }
    }

    /// Handles inputs until none is left.
    fn run(&mut self) {
        while let Some(event) = self.inputs.pop_front() {
            match event {
                Event::Replica(input) => self.step(input),
                Event::Read(token, bytes) => self.step(Input::Read { token, result: Ok(&bytes) }),
                Event::Client(message) => self.client_step(ClientInput::Message(message)),
            }
        }
    }

    fn step(&mut self, input: Input<'_>) {
        let mut effects = Effects::new();
        let start = Clock::now();
        self.replica.step(Instant::ZERO, input, &mut effects);
        self.longest_step = self.longest_step.max(start.elapsed());
        self.perform(&mut effects);
    }

    fn client_step(&mut self, input: ClientInput) {
        let mut effects = ClientEffects::new();
        self.client.step(Instant::ZERO, input, &mut effects);
        for effect in effects.drain() {
            match effect {
                ClientEffect::Send { request, .. } => {
                    self.inputs.push_back(Event::Replica(Input::Request(request)));
                }
                ClientEffect::Completed { .. } => self.answers += 1,
                ClientEffect::Registered { .. }
                | ClientEffect::Evicted { .. }
                | ClientEffect::Busy
                | ClientEffect::OtherCluster { .. }
                | ClientEffect::Unconfirmed { .. }
                | ClientEffect::Ignored(_) => {}
            }
        }
    }

    /// Updates random entries of a state with `size` bytes.
    fn update(&mut self, size: u64, count: u64) {
        let before = self.answers;
        for number in 0..count {
            let key = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % entries(size);
            let operation = [&key.to_be_bytes()[..], &[2; VALUE_SIZE]].concat();
            self.client_step(ClientInput::Submit(operation.into()));
            self.run();
        }
        assert_eq!(self.answers - before, count);
    }
}

fn main() {
    println!("state      service    log bytes/op   checkpoint bytes/op   longest step");
    for (name, size) in [("1 MiB", 1 << 20), ("64 MiB", 64 << 20), ("1 GiB", 1 << 30)] {
        for is_paged in [true, false] {
            let mut cluster = Cluster::start(Store::of(size, is_paged));
            // The first checkpoint has the whole state.
            cluster.update(size, 300);
            (cluster.written, cluster.longest_step) = ((0, 0), Duration::ZERO);
            // A whole snapshot of the largest state takes seconds.
            let count = if is_paged || size < 1 << 30 { OPERATIONS } else { 512 };
            cluster.update(size, count);
            let (log, checkpoint) = (cluster.written.0 / count, cluster.written.1 / count);
            let service = if is_paged { "PagedMap" } else { "snapshot" };
            let step = cluster.longest_step.as_micros();
            println!("{name:8}   {service:8}   {log:12}   {checkpoint:19}   {step:9} us");
        }
    }
}
