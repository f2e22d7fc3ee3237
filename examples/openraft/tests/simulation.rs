//! Tests the store on simulated machines.

use protosim::{Draw, Test};
use protosim_tokio::{Host, Machine, Server};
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

pub fn test(options: Options) -> Test<Host<Operation, Answer>> {
    let main = move |me: Machine| raft_store::serve(me.number().into(), addresses(me), options);
    protosim_tokio::test(main, call).operations(draw).model(key, apply).servers(3)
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
    // About one seed in a hundred fails. The search begins at one of them.
    let failure = |seed| test(options).seeds(seed..seed + 1).shrink_runs(20).outcome().err();
    let failed = (45..1_000).find_map(failure).expect("a read returns an old value");
    assert!(failed.text.contains("no order explains `Get"), "{failed}");
}
