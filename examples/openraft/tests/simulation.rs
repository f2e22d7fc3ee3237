//! Tests the store on simulated machines.

use protosim::service::{self, Machine, Server, Test};
use protosim::{Draw, Span};
use raft_store::{Answer, Operation, Options};

fn addresses(me: Machine) -> Vec<String> {
    me.servers().map(address).collect()
}

fn address(server: Server) -> String {
    format!("{server}:7000")
}

async fn call(server: Server, operation: Operation) -> std::io::Result<Answer> {
    raft_store::request(&address(server), operation).await
}

fn draw(draw: &mut Draw) -> Operation {
    let key = if draw.chance_ppm(500_000) { "a" } else { "b" }.to_owned();
    if draw.chance_ppm(500_000) {
        Operation::Put(key, draw.unique().to_string())
    } else {
        Operation::Get(key)
    }
}

fn key(operation: &Operation) -> String {
    let (Operation::Put(key, _) | Operation::Get(key)) = operation;
    key.clone()
}

fn apply(stored: &mut Answer, operation: &Operation) -> Answer {
    match operation {
        Operation::Put(_, value) => stored.replace(value.clone()).and(None),
        Operation::Get(_) => stored.clone(),
    }
}

pub fn test(options: Options) -> Test {
    let main = move |me: Machine| raft_store::serve(me.number().into(), addresses(me), options);
    let test = service::test(main, call).operations(draw).model(key, apply);
    // Logs must grow long enough for snapshots, and for several probes of a follower.
    test.servers(3).timeout(Span::from_ms(1_500)).requests(100)
}

#[test]
fn store_is_linearizable() {
    test(Options::default()).seeds(0..20).run();
}

/// With the default of `openraft`, a leader that restarts leads again without an election. It reads
/// its store before all committed entries are applied to it again.
#[test]
fn restarted_leader_reads_an_old_value() {
    let options = Options { read_index: true, leader_restore: true };
    // Few seeds fail, so the range is wide. The search ends at the first of them.
    let test = test(options).seeds(44..1_000).shrink_runs(20);
    let failed = test.outcome().expect_err("a read returns an old value");
    assert!(failed.text.contains("no order explains `Get"), "{failed}");
}
