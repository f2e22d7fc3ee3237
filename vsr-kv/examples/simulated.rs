//! The server as it ships, with its connections and files, on simulated machines.
//!
//! ```text
//! cargo run -p vsr-kv --example simulated -- sweep --seeds 0..100
//! ```

#[path = "simulated/client.rs"]
mod client;
#[path = "simulated/model.rs"]
mod model;
#[path = "simulated/node.rs"]
mod node;

use std::process::ExitCode;

use protosim::Test;
use protosim_tokio::Host;

use model::{Answer, Operation};

fn test() -> Test<Host<Operation, Answer>> {
    protosim_tokio::test(node::serve, client::call)
        .operations(|draw| Operation::draw(draw, true))
        .nondeterministic_model(|operation| operation.group, model::step)
        // Each request without an answer multiplies the orders that the checker has to try.
        .requests(24)
        // Until a new cluster knows all of its nodes, it needs the ones that began it.
        .heal_all_servers()
        .regressions(concat!(env!("CARGO_MANIFEST_DIR"), "/regressions"))
}

fn main() -> ExitCode {
    test().main()
}

#[cfg(test)]
mod tests {
    #[test]
    fn shipped_server_is_linearizable() {
        super::test().seeds(0..20).run();
    }
}
