//! Prints the trace hash of each seed in a range, to compare two builds.
//!
//! `cargo run --release -p vsr-sim --example trace_hashes -- 0 1000 > before`

#![expect(clippy::print_stdout, reason = "an example that tells figures")]

use protosim_engine::engine::Seed;
use protosim_engine::sut::Runner as _;
use vsr_sim::scenario::run::Runner;
use vsr_sim::scenario::{Overrides, draw};

fn main() {
    let mut arguments = std::env::args().skip(1).map(|text| text.parse::<u64>().expect("a number"));
    let start = arguments.next().unwrap_or(0);
    let end = arguments.next().unwrap_or(1_000);
    let mut runner = Runner::default();
    for number in start..end {
        let scenario = draw::scenario(Seed::new(number), &Overrides::default());
        let outcome = runner.run(&scenario);
        let counters = &outcome.counters;
        println!(
            "{number} {:032x} {} messages, {} events, {} requests",
            outcome.trace_hash, counters.sent, counters.events, outcome.requests
        );
    }
}
