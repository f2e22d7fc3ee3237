//! When clients submit their jobs.
//!
//! Each client submits one job in each round. In a *burst*, all do so within a few milliseconds, so
//! that their requests overlap. Each time is a keyed draw, so removing a job moves no other one.

use protosim_engine::engine::{Seed, Span};

/// The share of rounds that are bursts.
const BURST_PPM: u32 = 500_000;

/// The widths of bursts. Some races need one request to be a few round trips ahead of the other.
const BURST_WIDTHS: [Span; 4] = [Span::ZERO, Span::ZERO, Span::from_ms(1), Span::from_ms(20)];

/// The share of rounds that follow the previous one at once, so that a queue builds up.
const BACK_TO_BACK_PPM: u32 = 250_000;

/// The earliest time for the job with this number, in nanoseconds since the start of the run.
pub(super) fn submission_time(seed: Seed, round: Span, client: u8, number: u32) -> u64 {
    let seed = seed.derive("round", number.into());
    let shared = &mut seed.stream("all clients");
    let own = &mut seed.derive("client", client.into()).stream("one client");
    if shared.chance_ppm(BACK_TO_BACK_PPM) {
        return 0;
    }
    let start = round.times(number.into()).as_ns();
    if !shared.chance_ppm(BURST_PPM) {
        return start + own.within(0, round.as_ns());
    }
    start + shared.within(0, round.as_ns()) + own.within(0, shared.pick(&BURST_WIDTHS).as_ns())
}
