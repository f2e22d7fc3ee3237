//! Runs the workloads on each simulator in turns, and compares the CPU time that they need.

use std::process::Command;

/// The programs, each with its simulator.
const SIMULATORS: [(&str, &str); 3] = [
    ("protosim-tokio", env!("CARGO_BIN_EXE_echo-protosim")),
    ("turmoil", env!("CARGO_BIN_EXE_echo-turmoil")),
    ("madsim", env!("CARGO_BIN_EXE_echo-madsim")),
];

const ROUNDS: usize = 5;

/// What the hosts do: connections, messages on each, and idle seconds after that.
struct Workload {
    name: &'static str,
    arguments: [u64; 3],
    /// How often the workload contains what is measured.
    count: u64,
}

const WORKLOADS: [Workload; 3] = [
    Workload { name: "a message on an open connection", arguments: [1, 30_000, 0], count: 180_000 },
    Workload { name: "a connection for two messages", arguments: [3_000, 1, 0], count: 9_000 },
    Workload { name: "an idle cluster for a second", arguments: [1, 1, 1_000], count: 1_000 },
];

fn main() {
    println!("Three hosts send each other messages of 32 bytes over TCP, and each has an echo.");
    println!("CPU time of the whole process in nanoseconds, median of {ROUNDS} rounds in turns:\n");
    print!("{:32}", "");
    SIMULATORS.iter().for_each(|(name, _)| print!("{name:>16}"));
    println!("{:>16}{:>16}", "turmoil needs", "madsim needs");
    for Workload { name, arguments, count } in WORKLOADS {
        let rounds: Vec<_> =
            (0..ROUNDS).map(|_| SIMULATORS.map(|(_, program)| run(program, arguments))).collect();
        print!("{name:32}");
        for place in 0..SIMULATORS.len() {
            print!("{:>16}", median(rounds.iter().map(|round| round[place] / count)));
        }
        for place in 1..SIMULATORS.len() {
            let tenths = median(rounds.iter().map(|round| round[place] * 10 / round[0]));
            print!("{:>16}", format!("{}.{} times", tenths / 10, tenths % 10));
        }
        println!();
    }
}

/// The CPU time of one run in nanoseconds.
fn run(program: &str, arguments: [u64; 3]) -> u64 {
    let output = Command::new(program).args(arguments.map(|number| number.to_string())).output();
    let output = output.expect("cargo has built the program");
    let text = String::from_utf8_lossy(&output.stdout);
    text.trim().parse().unwrap_or_else(|_| panic!("{program} failed: {output:?}"))
}

fn median(figures: impl Iterator<Item = u64>) -> u64 {
    let mut figures: Vec<u64> = figures.collect();
    figures.sort_unstable();
    figures[figures.len() / 2]
}
