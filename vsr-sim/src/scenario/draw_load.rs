//! Draws the load after the faults have stopped, and the failure that lasts.

use crate::cluster::load::{LastingFailure, Load, Role};
use protosim_engine::engine::Stream;

/// The share of runs in which clients continue after the faults, in parts per million.
const LOAD_PPM: u32 = 120_000;

/// Of the runs in which clients continue after the faults, the share with a lasting failure, in
/// parts per million.
const FAILURE_PPM: u32 = 800_000;

/// The maximum number of replies that each client waits for.
const REQUESTS_MAX: u64 = 3;

/// The ends of a broken link, with weights.
const LINKS: [(u32, [Role; 2]); 3] = [
    (3, [Role::Primary, Role::Client]),
    (2, [Role::Primary, Role::Backup]),
    (1, [Role::Backup, Role::Client]),
];

/// The owner of a slow disk, with weights.
const DISKS: [(u32, Role); 2] = [(3, Role::Primary), (1, Role::Backup)];

/// The load of a run, if it has one.
pub(super) fn draw(stream: &mut Stream) -> Option<Load> {
    if !stream.chance_ppm(LOAD_PPM) {
        return None;
    }
    let requests = u32::try_from(stream.within(1, REQUESTS_MAX)).expect("a few requests");
    let has_failure = stream.chance_ppm(FAILURE_PPM);
    Some(Load { requests, failure: has_failure.then(|| draw_failure(stream)) })
}

fn draw_failure(stream: &mut Stream) -> LastingFailure {
    if stream.chance_ppm(350_000) {
        let node = *stream.pick_weighted(&DISKS);
        let percent = u32::try_from(stream.magnitude(200, 5_000)).expect("some thousands");
        let is_hung = stream.chance_ppm(600_000);
        return if is_hung {
            LastingFailure::HungDisk { node }
        } else {
            LastingFailure::SlowDisk { node, percent }
        };
    }
    let [one, other] = *stream.pick_weighted(&LINKS);
    match stream.below(4) {
        0 => LastingFailure::Cut { from: one, to: other },
        1 => LastingFailure::Cut { from: other, to: one },
        _ => LastingFailure::Link { one, other },
    }
}
