//! Tests of long runs: memory stays bounded, and a check that needs a pruned operation is detected.

use std::sync::Arc;

use vsr_core::checkpoint::Checkpoint;
use vsr_core::checksum::Checksum;
use vsr_core::client_table::{ClientTable, SessionRecord};
use vsr_core::configuration::Configuration;
use vsr_core::header::{Entry, Header, Operation};
use vsr_core::io::Zone;
use vsr_core::message::Request;
use vsr_core::number::{ClientId, OpNumber, Session};

use super::observer::{Checkers, DiskBytes};
use super::test_support::{CLIENT, Echo, TestCluster, r};
use protosim_engine::engine::disk::DiskIncidentKind;

/// A client with a single request, which is op 3.
const QUIET: ClientId = ClientId::new(0xc2);

/// A cluster of three with eight slots and a checkpoint after every third operation. The checkers
/// prune as much as they can.
///
/// Op 1 registers [`CLIENT`], op 2 registers [`QUIET`].
struct LongRun {
    cluster: TestCluster,
    /// The replicas that take part.
    awake: Vec<u8>,
    table: ClientTable,
    /// How many operations the service has executed.
    executed: u128,
    /// The next request number of [`CLIENT`].
    next: u64,
}

impl LongRun {
    fn begin() -> Self {
        let mut configuration = Configuration::of(3);
        configuration.checkpoint_interval = 3;
        configuration.pipeline_max = 1;
        configuration.slots = 8;
        let mut cluster = TestCluster::silent(3);
        cluster.configuration = configuration;
        cluster.checkers = Checkers::new(&configuration, Echo::default());
        cluster.checkers.prune(0);
        let table = ClientTable::default();
        let mut run = Self { cluster, awake: vec![0, 1, 2], table, executed: 0, next: 1 };
        for client in [CLIENT, QUIET] {
            let register = run.cluster.request_of(client, 0, b"");
            run.complete(&register);
        }
        let once = run.cluster.request_in(2, QUIET, 1, b"once");
        run.complete(&once);
        run
    }

    /// The request completes, and the replicas take the checkpoint if one is due.
    fn complete(&mut self, request: &Request) {
        let entry = self.cluster.next(0, request);
        let Header { op, session, .. } = *entry.header();
        self.cluster.prepare(0, &entry, op.get() - 1);
        let is_first = request.operation == Operation::Register;
        self.executed += u128::from(!is_first);
        for replica in &self.awake {
            self.cluster.store(*replica, &entry);
        }
        for replica in self.awake.iter().filter(|_| !is_first) {
            self.cluster.apply_with(*replica, &request.body, &request.body, self.executed);
        }
        self.cluster.reply(0, 0, &entry, &request.body);
        self.cluster.commit(0, &entry);
        let record = SessionRecord {
            session: if is_first { Session::new(op.get()) } else { session },
            request: request.request,
            request_checksum: request.checksum,
            op,
            reply_checksum: Checksum::ZERO,
            result: Arc::clone(&request.body),
        };
        if is_first {
            let clients_max = self.cluster.configuration.clients_max;
            while self.table.make_room(clients_max).is_some() {}
        }
        self.table.record(request.client, record);
        if self.cluster.configuration.is_checkpoint(op) {
            let checkpoint = self.checkpoint();
            for replica in &self.awake {
                self.cluster.store_checkpoint(*replica, &checkpoint);
            }
        }
    }

    /// The checkpoint of the last operation.
    fn checkpoint(&self) -> Checkpoint {
        let header = self.cluster.log.last().unwrap().header();
        Checkpoint::take(header, &[], &self.table, &mut Echo::of(self.executed))
    }

    /// [`CLIENT`] completes `count` requests.
    fn advance(&mut self, count: u64) {
        for _ in 0..count {
            let request = self.cluster.request(self.next, &self.next.to_le_bytes());
            self.next += 1;
            self.complete(&request);
        }
    }

    fn entry(&self, op: usize) -> Arc<Entry> {
        Arc::clone(&self.cluster.log[op - 1])
    }

    /// The finding, and whether a check needed a pruned operation.
    fn judgement(&self) -> (Option<&'static str>, bool) {
        (self.cluster.found(), self.cluster.checkers.misses_pruned())
    }
}

#[test]
fn keeps_two_lengths_of_the_log() {
    let mut run = LongRun::begin();
    run.advance(13);
    assert_eq!(run.cluster.checkers.first_op(), OpNumber::ZERO);
    for _ in 0..40 {
        run.advance(3);
        let checkpoint = run.cluster.log.len() as u64 / 3 * 3;
        assert_eq!(checkpoint - run.cluster.checkers.first_op().get(), 16);
    }
    assert_eq!(run.cluster.checkers.committed(), OpNumber::new(136));
    assert_eq!(run.cluster.checkers.executed(), 134);
    assert_eq!(run.judgement(), (None, false));
}

#[test]
fn keeps_everything_that_a_crashed_replica_may_execute() {
    let mut run = LongRun::begin();
    run.advance(9);
    run.cluster.checkers.crashed(run.cluster.now, r(2));
    run.awake.pop();
    run.advance(100);
    assert_eq!(run.cluster.checkers.first_op(), OpNumber::ZERO, "r2 has the checkpoint of op 12");
    // r2 restarts from its own checkpoint and then fetches a newer one.
    run.cluster.checkers.booted(run.cluster.now, r(2));
    run.cluster.checkers.restored(run.cluster.now, r(2), Some(10));
    run.advance(2);
    let checkpoint = run.checkpoint();
    run.cluster.store_checkpoint(2, &checkpoint);
    run.cluster.checkers.restored(run.cluster.now, r(2), Some(112));
    assert_eq!(run.cluster.checkers.first_op(), OpNumber::new(114 - 16));
    run.awake.push(2);
    run.advance(30);
    assert_eq!(run.judgement(), (None, false));
}

#[test]
fn checks_the_last_reply_to_a_client_after_pruning() {
    for (result, expected) in [(&b"once"[..], None), (b"twice", Some("reply-match"))] {
        let mut run = LongRun::begin();
        let once = run.entry(3);
        run.advance(100);
        run.cluster.reply(0, 0, &once, result);
        assert_eq!(run.judgement(), (expected, false));
    }
}

#[test]
fn notices_a_reply_to_an_older_request() {
    let mut run = LongRun::begin();
    run.advance(100);
    let old = run.entry(7);
    run.cluster.reply(0, 0, &old, old.body());
    assert_eq!(run.judgement(), (None, true));
}

#[test]
fn finds_repeated_and_invented_requests_after_pruning() {
    for (request, body, expected) in
        [(7, &b"old"[..], "exactly-once"), (101, b"new", "no-fabrication")]
    {
        let mut run = LongRun::begin();
        run.advance(100);
        let mut request = run.cluster.request(request, body);
        request.body = b"invented".as_slice().into();
        let entry = run.cluster.append(0, &request);
        run.cluster.commit(0, &entry);
        assert_eq!(run.judgement(), (Some(expected), false));
    }
}

#[test]
fn accepts_a_stale_entry_that_a_lost_write_uncovers() {
    let mut run = LongRun::begin();
    run.advance(100);
    let stale = run.entry(4);
    let mut bytes = stale.header().encode().to_vec();
    bytes.extend_from_slice(stale.body());
    let offset = 4 * run.cluster.configuration.prepare_slot_size();
    let found = DiskBytes { replica: r(1), zone: Zone::Prepares, offset, bytes: &bytes };
    run.cluster.checkers.record_corrupted(run.cluster.now, &found, DiskIncidentKind::WriteLost);
    run.cluster.restart(1);
    run.cluster.checkers.restored(run.cluster.now, r(1), Some(100));
    run.cluster.store(1, &run.entry(100));
    assert_eq!(run.judgement(), (None, false));
}

#[test]
fn notices_a_replica_that_restarts_without_its_checkpoint() {
    let mut run = LongRun::begin();
    run.advance(100);
    run.cluster.restart(1);
    run.cluster.apply_with(1, b"once", b"once", 1);
    assert_eq!(run.judgement(), (None, true));
}
