//! The command line of the simulation: `cargo run --example simulate -- sweep --seeds 0..300`.

#[path = "../tests/simulation.rs"]
mod simulation;

fn main() -> std::process::ExitCode {
    simulation::test(raft_store::Options::from_environment()).main()
}
