//! Finds loops in which a thread waits for another one without a call.
//!
//! Such a thread would never give up its turn. A real timer notices it, at an instruction that
//! differs from run to run. So the thread goes on in single steps until its state repeats, and then
//! stops at a place of that cycle that depends on the cycle and the simulated time alone. If the
//! loop changes no memory, the number of its rounds leaves no trace. Some loops count, though. So a
//! loop in a file gets a breakpoint, with which all later runs are exact.
//!
//! A loop in which only some states repeat may wait and count, or it may compute. It is taken for a
//! spin loop only after a long time.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use protosim_kernel::Clocks;
use protosim_kernel::platform::Registers;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::arch;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Execute one more instruction.
    Continue,
    /// The thread spins, and this is the place to stop it.
    Stop(Cycle),
    /// No cycle has shown. The steps have changed nothing.
    GiveUp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cycle {
    /// The first instruction of the loop in its outermost function.
    pub(super) head: u64,
    /// Whether that function looks like an interpreter, in which all other code would meet a
    /// breakpoint too.
    pub(super) is_interpreted: bool,
}

/// Which states of a loop come again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repetition {
    All,
    Any,
}

/// A thread between two instructions.
#[derive(Clone, Copy, Debug)]
struct Step {
    /// A hash of the general registers, which is equal in all runs, and one of the whole state.
    place: u64,
    state: u64,
    /// The depth of the stack, and the instruction.
    frame: (Reverse<u64>, u64),
    is_dispatch: bool,
}

#[derive(Debug)]
pub(super) struct CycleFinder {
    steps_max: usize,
    repetition: Repetition,
    steps: Vec<Step>,
    /// The last step at which each state was seen.
    seen: BTreeMap<u64, usize>,
    /// The likely length of the cycle, and the number of steps that have confirmed it.
    period: Option<(usize, usize)>,
    /// The steps until the stop, once the cycle is known.
    remaining: Option<(usize, Cycle)>,
}

impl CycleFinder {
    pub(super) fn new(steps_max: usize, repetition: Repetition) -> Self {
        let (steps, seen, period, remaining) = Default::default();
        Self { steps_max, repetition, steps, seen, period, remaining }
    }

    /// Takes the state after an instruction. `rest` is a hash of what is not in `registers`, and
    /// `code` is the next instruction.
    pub(super) fn step(
        &mut self,
        registers: &Registers,
        rest: u64,
        code: &[u8],
        clocks: Clocks,
    ) -> Verdict {
        if self.remaining.is_none() {
            let (place, state) = hashes(registers, rest, clocks);
            let frame = (Reverse(registers.0[Registers::SP]), registers.0[Registers::PC]);
            self.remaining = self.period(state).and_then(|period| self.plan_stop(period, clocks));
            self.steps.push(Step { place, state, frame, is_dispatch: arch::is_dispatch(code) });
        }
        match &mut self.remaining {
            Some((0, cycle)) => Verdict::Stop(*cycle),
            Some((remaining, _)) => {
                *remaining -= 1;
                Verdict::Continue
            }
            None if self.steps.len() < self.steps_max => Verdict::Continue,
            None => Verdict::GiveUp,
        }
    }

    /// The length of the cycle, if this state is enough evidence for it.
    fn period(&mut self, state: u64) -> Option<usize> {
        let now = self.steps.len();
        let guess = self.seen.insert(state, now).map(|earlier| (now - earlier, 0));
        let kept = self.period.filter(|(period, _)| self.steps[now - period].state == state);
        self.period = kept.or(guess).map(|(period, confirmed)| (period, confirmed + 1));
        let (period, confirmed) = self.period?;
        (self.repetition == Repetition::Any || confirmed >= period).then_some(period)
    }

    fn plan_stop(&self, period: usize, clocks: Clocks) -> Option<(usize, Cycle)> {
        let steps = &self.steps[self.steps.len() - period..];
        let least = (0..period).min_by_key(|step| steps[*step].place)?;
        let (depth, head) = steps.iter().map(|step| step.frame).min()?;
        let is_interpreted = steps.iter().any(|step| step.is_dispatch && step.frame.0 == depth);
        let cycle = Cycle { head, is_interpreted };
        Some(((least + shift(clocks) as usize) % period, cycle))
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
    // Many instructions leave flags undefined, and CPUs differ in them.
    let mut registers = *registers;
    let rest = rest ^ std::mem::take(&mut registers.0[Registers::FLAGS]);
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
        let mut finder = CycleFinder::new(100, Repetition::All);
        let step = |rip| (finder.step(&Registers([rip; _]), 0, &[], Clocks::default()), rip);
        places.map(step).find(|(verdict, _)| *verdict != Verdict::Continue)
    }

    #[test]
    fn stop_does_not_depend_on_where_the_timer_strikes() {
        let first = decide((0..7).cycle());
        assert!(matches!(first, Some((Verdict::Stop(_), _))));
        for start in 1..7 {
            assert_eq!(decide((50..50 + start).chain((0..7).cycle().skip(start as usize))), first);
        }
    }

    #[test]
    fn loop_that_makes_progress_is_left_alone() {
        assert_eq!(decide(0..), Some((Verdict::GiveUp, 99)));
        let in_memory = (10..).flat_map(|counter| [1, 2, counter, 3]);
        assert_eq!(decide(in_memory), Some((Verdict::GiveUp, 3)));
    }
}
