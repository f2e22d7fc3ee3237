//! The programs beside `vsr-kv` in `protosim.toml`. `README.md` says what they check.

mod agent;
mod clocks;
mod connection;
mod jobs;
mod machine;
mod operator;
mod promise;
mod workload;

use std::io;

use agent::Unit;
use operator::Operator;

const USAGE: &str = "usage: vsr-operator agent ADDRESS PROGRAM NODES OPTION...
       vsr-operator client NAME PROGRAM NODES
       vsr-operator check NODES";

#[expect(clippy::print_stderr, reason = "a command says why it failed")]
fn main() -> std::process::ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result: io::Result<()> = match arguments.iter().map(|it| &**it).collect::<Vec<_>>()[..] {
        ["agent", address, program, nodes, ref options @ ..] => {
            agent::run(address, Unit::first(program, nodes), options)
        }
        // Two operators who do not know of each other would lose data with any server.
        ["client", name, program, nodes] => {
            workload::run((name == "c0").then(|| Operator::new(program, nodes)))
        }
        ["check", nodes] => {
            let operator = Operator::new(machine::THIS_RELEASE, nodes);
            operator.await_health();
            clocks::check(&operator);
            Ok(())
        }
        _ => {
            eprintln!("{USAGE}");
            return 2.into();
        }
    };
    u8::from(result.inspect_err(|error| eprintln!("vsr-operator: {error}")).is_err()).into()
}
