//! Finds loops in which a thread waits for another one without a call.
//!
//! Such a thread would never give up its turn. A real timer notices it, at an instruction that
//! differs from run to run. So the thread goes on in single steps until its state repeats, and then
//! stops at a place of that cycle that depends on the cycle and the simulated time alone. If the
//! loop changes no memory, the number of its rounds leaves no trace. Some loops count, though. So a
//! loop in a file gets a breakpoint, with which all later runs are exact.

use std::cmp::Reverse;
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
    /// The thread spins, and this is the place to stop it. `head` is the first instruction of the
    /// loop in its outermost function. An interpreted loop has none: a breakpoint in the
    /// interpreter would stop all other code too.
    Stop { head: Option<u64> },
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
    /// The depth of the stack and the instruction, for each step.
    frames: Vec<(Reverse<u64>, u64)>,
    /// The steps until the stop and the head of the loop, once the cycle is known.
    remaining: Option<(usize, Option<u64>)>,
    /// The last step at which an interpreter may have chosen its next instruction.
    dispatch: Option<usize>,
}

impl CycleFinder {
    pub(super) const fn new(steps_max: usize) -> Self {
        Self {
            steps_max,
            places: Vec::new(),
            seen: BTreeMap::new(),
            frames: Vec::new(),
            remaining: None,
            dispatch: None,
        }
    }

    pub(super) const fn again() -> Self {
        Self::new(STEPS_AGAIN)
    }

    pub(super) const fn note_dispatch(&mut self) {
        self.dispatch = Some(self.places.len());
    }

    /// Takes the state after an instruction. `rest` is a hash of what is not in `registers`.
    pub(super) fn step(&mut self, registers: &Registers, rest: u64, clocks: Clocks) -> Verdict {
        if self.remaining.is_none() {
            let (place, state) = hashes(registers, rest, clocks);
            if let Some(start) = self.seen.insert(state, self.places.len()) {
                let cycle = &self.places[start..];
                let least = (0..cycle.len()).min_by_key(|step| cycle[*step]).unwrap_or(0);
                let head = self.frames[start..].iter().min().map(|(_, rip)| *rip);
                let head = head.filter(|_| self.dispatch < Some(start));
                self.remaining = Some(((least + shift(clocks) as usize) % cycle.len(), head));
            }
            self.frames.push((Reverse(registers.0[Registers::RSP]), registers.0[Registers::RIP]));
            self.places.push(place);
        }
        match &mut self.remaining {
            Some((0, head)) => Verdict::Stop { head: *head },
            Some((remaining, _)) => {
                *remaining -= 1;
                Verdict::Continue
            }
            None if self.places.len() < self.steps_max => Verdict::Continue,
            None => Verdict::GiveUp,
        }
    }
}

/// The states in which a thread has passed breakpoints in one turn, each with its count.
#[derive(Debug, Default)]
pub(super) struct Passes(BTreeMap<u64, u8>);

impl Passes {
    /// Takes the state at a breakpoint. If the thread spins, returns the steps until it should
    /// stop.
    pub(super) fn add(&mut self, registers: &Registers, rest: u64, clocks: Clocks) -> Option<u64> {
        let count = self.0.entry(hashes(registers, rest, clocks).1).or_default();
        *count += 1;
        (*count == 3).then(|| shift(clocks))
    }
}

/// Hashes of the general registers, and of the whole state.
fn hashes(registers: &Registers, rest: u64, clocks: Clocks) -> (u64, u64) {
    let place = xxh3_64(registers.0.map(u64::to_le_bytes).as_flattened());
    (place, xxh3_64_with_seed(&(place ^ rest).to_le_bytes(), clocks.monotonic))
}

/// Further steps before a stop. They vary, because the thread may hold a lock at any one place.
fn shift(clocks: Clocks) -> u64 {
    let draw = xxh3_64(&clocks.monotonic.to_le_bytes());
    (draw >> 8) % (1 << (draw % 8))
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
        assert!(matches!(first, Some((Verdict::Stop { .. }, _))));
        for start in 1..7 {
            assert_eq!(decide((50..50 + start).chain((0..7).cycle().skip(start as usize))), first);
        }
    }

    #[test]
    fn loop_that_makes_progress_is_left_alone() {
        assert_eq!(decide(0..), Some((Verdict::GiveUp, 99)));
    }
}
