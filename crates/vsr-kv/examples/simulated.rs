//! The server as it ships, with its connections and files, on simulated machines.
//!
//! ```text
//! cargo run --profile test -p vsr-kv --example simulated -- sweep --seeds 0..100
//! ```
//!
//! The variable `SIMULATION` chooses `commands`, which is the default, `checkpoints` or `operator`.
//! See `planted/README.md`.

#[path = "simulated/admin.rs"]
mod admin;
#[path = "simulated/client.rs"]
mod client;
#[path = "simulated/health.rs"]
mod health;
#[path = "simulated/model.rs"]
mod model;
#[path = "simulated/node.rs"]
mod node;
#[path = "simulated/operator.rs"]
mod operator;

use std::io;
use std::process::ExitCode;
use std::time::Duration;

use protosim::{Draw, Span, Test, Untested};
use protosim_tokio::{Host, Server};

use admin::{Admin, FILLER};
use model::{Answer, Kind, Operation};

type Node = Host<Operation, Answer>;

/// Commands that the server refuses.
const MISTAKES: &[&str] = &["LPUSH a 1", "INCR", "SET a 1 NX XX", "WATCH a"];

/// Draws an operation. Some transactions have a refused command.
fn operation(draw: &mut Draw) -> Operation {
    let operation = Operation::draw(draw, true);
    let has_mistake = operation.kind == Kind::Transaction && draw.chance_ppm(400_000);
    Operation { mistake: has_mistake.then(|| *draw.pick(MISTAKES)), ..operation }
}

/// Adds what all simulations demand.
fn judged(test: Untested<Node>) -> Test<Node> {
    test.operations(operation)
        .nondeterministic_model(|operation| operation.group, model::step)
        .always("no-halt", health::no_halt)
        // Each request without an answer multiplies the orders that the checker has to try.
        .requests(24)
        // A node that is late for a new cluster, or has a new disk, needs a majority to join.
        .heal_all_servers()
}

/// A new cluster, whose disks may fail or be full for some time.
fn commands() -> Test<Node> {
    judged(protosim_tokio::test(node::serve, client::call))
        .disk_errors()
        .regressions(concat!(env!("CARGO_MANIFEST_DIR"), "/regressions"))
}

/// As [`commands`], after the first checkpoint.
fn checkpoints() -> Test<Node> {
    async fn call(server: Server, operation: Operation) -> io::Result<Answer> {
        let mut admin = Admin::connect(server).await?;
        while admin.info(["checkpoint"]).await? == [0] {
            for _ in 0..50 {
                admin.ask(FILLER).await?;
            }
        }
        client::call(server, operation).await
    }
    judged(protosim_tokio::test(node::serve, call)).disk_errors().servers(3).clients(1).requests(8)
}

/// An operator changes the directory of a node, or gives its address to another cluster.
fn operator() -> Test<Node> {
    async fn call(server: Server, operation: Operation) -> io::Result<Answer> {
        // The requests last as long as the job.
        tokio::time::sleep(Duration::from_millis(400)).await;
        // The operator kills nodes, so a command without a reply may have been executed.
        client::call_once(server, &operation).await
    }
    judged(protosim_tokio::test(operator::serve, call))
        .always("pong-needs-peers", health::pong_needs_peers)
        .eventually("ready-nodes-vote", Span::from_secs(12), health::ready_nodes_vote)
        .servers(3)
        .clients(3)
        .requests(36)
}

#[expect(clippy::print_stderr, reason = "a command says why it failed")]
fn main() -> ExitCode {
    match std::env::var("SIMULATION").as_deref().unwrap_or("commands") {
        "commands" => commands().main(),
        "checkpoints" => checkpoints().main(),
        "operator" => operator().main(),
        other => {
            eprintln!("SIMULATION is `{other}`, but must be commands, checkpoints or operator");
            ExitCode::from(2)
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn shipped_server_is_linearizable() {
        super::commands().seeds(0..20).run();
    }
}
