//! Prints the trace hash of each seed in a range, to compare two builds.
//!
//! `cargo run --release -p vsr-sim --example trace_hashes -- 0 1000 > before`

#![expect(clippy::print_stdout, reason = "the hashes are the output")]

use vsr_sim::cluster::service::AnyService;
use vsr_sim::scenario::{Overrides, Seed, draw};

fn main() {
    let mut arguments = std::env::args().skip(1).map(|text| text.parse::<u64>().expect("a number"));
    let start = arguments.next().unwrap_or(0);
    let end = arguments.next().unwrap_or(1_000);
    let mut runner = vsr_sim::system(AnyService::default()).runner();
    for number in start..end {
        let scenario = draw::scenario(Seed::new(number), &Overrides::default());
        let outcome = runner.run(&scenario.untyped());
        let counters = &outcome.counters;
        println!(
            "{number} {:032x} {} messages, {} events, {} requests",
            outcome.trace_hash, counters.sent, counters.events, outcome.requests
        );
    }
}
