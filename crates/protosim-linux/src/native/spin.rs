//! Finds loops in which a thread waits for another one without a call.
//!
//! Such a thread would never give up its turn. A real timer notices it, at an instruction that differs
//! from run to run. So the thread goes on in single steps until its state repeats, and then stops at a
//! place of that cycle that depends on the cycle and the simulated time alone. If the loop changes no
//! memory, the number of its rounds leaves no trace, and the run stays deterministic.

use std::collections::BTreeMap;

use protosim_kernel::Clocks;
use protosim_kernel::platform::Registers;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The most steps to spend on a thread that was spinning in its last turn.
const STEPS_AGAIN: usize = 4096;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Execute one more instruction.
    Continue,
    /// The thread spins, and this is the place to stop it.
    Stop,
    /// No cycle has shown. The steps have changed nothing.
    GiveUp,
}

#[derive(Debug)]
pub(super) struct CycleFinder {
    steps_max: usize,
    /// Hashes of the general registers, which are equal in all runs, for each step.
    places: Vec<u64>,
    /// The step at which each whole state was seen.
    seen: BTreeMap<u64, usize>,
    /// The steps until the stop, once the cycle is known.
    remaining: Option<usize>,
}

impl CycleFinder {
    pub(super) const fn new(steps_max: usize) -> Self {
        Self { steps_max, places: Vec::new(), seen: BTreeMap::new(), remaining: None }
    }

    pub(super) const fn again() -> Self {
        Self::new(STEPS_AGAIN)
    }

    /// Takes the state after an instruction. `rest` is a hash of what is not in `registers`.
    pub(super) fn step(&mut self, registers: &Registers, rest: u64, clocks: Clocks) -> Verdict {
        if self.remaining.is_none() {
            let place = xxh3_64(registers.0.map(u64::to_le_bytes).as_flattened());
            let state = xxh3_64_with_seed(&(place ^ rest).to_le_bytes(), clocks.monotonic);
            if let Some(start) = self.seen.insert(state, self.places.len()) {
                let cycle = &self.places[start..];
                let least = (0..cycle.len()).min_by_key(|step| cycle[*step]).unwrap_or(0);
                // The place varies with the time, because the thread may hold a lock at any one.
                let shift = xxh3_64(&clocks.monotonic.to_le_bytes()) as usize % cycle.len();
                self.remaining = Some((least + shift) % cycle.len());
            }
            self.places.push(place);
        }
        match &mut self.remaining {
            Some(0) => Verdict::Stop,
            Some(remaining) => {
                *remaining -= 1;
                Verdict::Continue
            }
            None if self.places.len() < self.steps_max => Verdict::Continue,
            None => Verdict::GiveUp,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Steps through `places` until the finder decides.
    fn decide(places: impl Iterator<Item = u64>) -> Option<(Verdict, u64)> {
        let mut finder = CycleFinder::new(100);
        let step = |rip| (finder.step(&Registers([rip; _]), 0, Clocks::default()), rip);
        places.map(step).find(|(verdict, _)| *verdict != Verdict::Continue)
    }

    #[test]
    fn stop_does_not_depend_on_where_the_timer_strikes() {
        let first = decide((0..7).cycle());
        assert!(matches!(first, Some((Verdict::Stop, _))));
        for start in 1..7 {
            assert_eq!(decide((50..50 + start).chain((0..7).cycle().skip(start as usize))), first);
        }
    }

    #[test]
    fn loop_that_makes_progress_is_left_alone() {
        assert_eq!(decide(0..), Some((Verdict::GiveUp, 99)));
    }
}
