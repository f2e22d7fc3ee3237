//! The command line of the simulation: `cargo run --example simulate -- sweep --seeds 0..300`.

#[path = "../tests/simulation.rs"]
mod simulation;

fn main() -> std::process::ExitCode {
    let test = simulation::test(raft_store::Options::from_environment());
    test.inherit_env("READ_INDEX").inherit_env("LEADER_RESTORE").main()
}
