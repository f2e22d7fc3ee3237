//! Finds loops in which a thread waits for another one without a call.
//!
//! Such a thread would never give up its turn. A real timer notices it, at an instruction that
//! differs from run to run. So the thread goes on in single steps until its state repeats, and then
//! stops at a point of that cycle that depends on the cycle and the simulated time alone. If the
//! loop changes no memory, the number of its rounds leaves no trace. Some loops count, though. So a
//! loop in a file gets a breakpoint, with which all later runs are exact.
//!
//! A loop in which only some states repeat may wait and count, or it may compute. It is taken for a
//! spin loop only after a long time. So is a loop with a *spin hint*, such as x86's `pause`, even if
//! none of its states repeats.
//!
//! No other thread runs during a turn. The code that runs it feeds single steps to a `CycleFinder`,
//! and hits of known loops to `BreakpointHits`. When either reports spinning, it ends the turn.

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
    /// The thread spins, and this is the point at which to stop it.
    Stop(Cycle),
    /// No cycle has shown. The steps have changed nothing.
    GiveUp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cycle {
    /// The loop's spin hint, or its first instruction in its outermost function.
    pub(super) head: u64,
    /// Whether that function looks like an interpreter, in which all other code would meet a
    /// breakpoint too.
    pub(super) is_interpreted: bool,
}

/// Which states of a loop come again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repetition {
    /// A whole round must repeat exactly.
    All,
    /// One repeated state is enough.
    Any,
}

/// A thread between two instructions.
#[derive(Clone, Copy, Debug)]
struct Step {
    hashes: Hashes,
    stack_pointer: u64,
    address: u64,
    /// Whether the next instruction is a computed jump.
    is_dispatch: bool,
}

#[derive(Clone, Copy, Debug)]
struct Hashes {
    /// The hash of the general registers. It is equal in all runs, and on all hosts.
    registers: u64,
    /// The hash of the whole state.
    state: u64,
}

/// The likely length of a cycle, in steps.
#[derive(Clone, Copy, Debug)]
struct Period {
    length: usize,
    /// The number of consecutive steps that have confirmed the length.
    confirmed: usize,
}

#[derive(Clone, Copy, Debug)]
struct PlannedStop {
    steps_left: usize,
    cycle: Cycle,
}

/// Watches the single steps of a thread until its states repeat.
#[derive(Debug)]
pub(super) struct CycleFinder {
    steps_max: usize,
    repetition: Repetition,
    steps: Vec<Step>,
    /// The last step at which each state was seen.
    seen: BTreeMap<u64, usize>,
    period: Option<Period>,
    /// Set once the cycle is known.
    stop: Option<PlannedStop>,
    /// The steps that are left to look for spin hints, before the search for a cycle.
    hint_steps: usize,
    /// The lowest address of one, which does not depend on where the timer has struck.
    hint: Option<u64>,
}

impl CycleFinder {
    pub(super) fn new(steps_max: usize, repetition: Repetition) -> Self {
        Self {
            steps_max,
            repetition,
            steps: Vec::new(),
            seen: BTreeMap::new(),
            period: None,
            stop: None,
            hint_steps: 0,
            hint: None,
        }
    }

    /// Makes the finder also accept a loop that executes a spin hint within this many steps.
    pub(super) fn with_hints(self, hint_steps: usize) -> Self {
        Self { hint_steps, ..self }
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
        if self.hint_steps > 0 {
            return self.look_for_hint(registers.0[Registers::PC], code);
        }
        if self.stop.is_none() {
            let hashes = hashes(registers, rest, clocks);
            if let Some(period) = self.period(hashes.state) {
                self.stop = self.plan_stop(period, clocks);
            }
            self.steps.push(Step {
                hashes,
                stack_pointer: registers.0[Registers::SP],
                address: registers.0[Registers::PC],
                is_dispatch: arch::is_dispatch(code),
            });
        }

        match &mut self.stop {
            Some(PlannedStop { steps_left: 0, cycle }) => Verdict::Stop(*cycle),
            Some(stop) => {
                stop.steps_left -= 1;
                Verdict::Continue
            }
            None if self.steps.len() < self.steps_max => Verdict::Continue,
            None => Verdict::GiveUp,
        }
    }

    fn look_for_hint(&mut self, address: u64, code: &[u8]) -> Verdict {
        if arch::is_spin_hint(code) && self.hint.is_none_or(|lowest| address < lowest) {
            self.hint = Some(address);
        }
        self.hint_steps -= 1;
        match self.hint {
            Some(head) if self.hint_steps == 0 => {
                Verdict::Stop(Cycle { head, is_interpreted: false })
            }
            Some(_) | None => Verdict::Continue,
        }
    }

    /// The length of the cycle, if this state is enough evidence for it.
    fn period(&mut self, state: u64) -> Option<usize> {
        let now = self.steps.len();
        let last_seen = self.seen.insert(state, now);
        self.period = match self.period {
            Some(Period { length, confirmed })
                if self.steps[now - length].hashes.state == state =>
            {
                Some(Period { length, confirmed: confirmed + 1 })
            }
            _ => last_seen.map(|earlier| Period { length: now - earlier, confirmed: 1 }),
        };

        let Period { length, confirmed } = self.period?;
        (self.repetition == Repetition::Any || confirmed >= length).then_some(length)
    }

    fn plan_stop(&self, period: usize, clocks: Clocks) -> Option<PlannedStop> {
        let steps = &self.steps[self.steps.len() - period..];
        // The smallest hash marks the same step, wherever the timer has interrupted the cycle.
        let anchor = (0..period).min_by_key(|step| steps[*step].hashes.registers)?;

        // Stacks grow down, so the outermost function has the highest stack pointer.
        let head = steps.iter().min_by_key(|step| (Reverse(step.stack_pointer), step.address))?;
        let is_interpreted =
            steps.iter().any(|step| step.is_dispatch && step.stack_pointer == head.stack_pointer);
        Some(PlannedStop {
            steps_left: (anchor + shift(clocks) as usize) % period,
            cycle: Cycle { head: head.address, is_interpreted },
        })
    }
}

/// How a thread has passed the breakpoints of known loops in one turn.
#[derive(Debug, Default)]
pub(super) struct BreakpointHits {
    /// The number of hits in each state.
    by_state: BTreeMap<u64, u8>,
    /// The number of hits of spin hints.
    hints: u32,
    total: u32,
}

impl BreakpointHits {
    /// A thread spins if it hits a breakpoint this often in the same state.
    const SPINNING: u8 = 3;

    /// A thread spins if it hits spin hints this often, in any state. A lock spins about a hundred
    /// times before it sleeps.
    const SPINNING_HINTS: u32 = 512;

    /// A thread spins if it hits breakpoints this often in total, in any state.
    ///
    /// A loop may wait although no state repeats, for example if it draws random numbers. The
    /// watchdog never sees such a turn, because each hit interrupts it.
    const SPINNING_IN_ANY_STATE: u32 = 4096;

    /// Takes the state at a breakpoint, and the instruction under it. If the thread spins, returns
    /// the steps until it should stop.
    pub(super) fn add(
        &mut self,
        registers: &Registers,
        rest: u64,
        code: &[u8],
        clocks: Clocks,
    ) -> Option<u64> {
        self.hints += u32::from(arch::is_spin_hint(code));
        self.total += 1;
        let count = self.by_state.entry(hashes(registers, rest, clocks).state).or_default();
        *count += 1;
        let is_spinning = *count == Self::SPINNING
            || self.hints >= Self::SPINNING_HINTS
            || self.total >= Self::SPINNING_IN_ANY_STATE;
        is_spinning.then(|| shift(clocks))
    }
}

fn hashes(registers: &Registers, rest: u64, clocks: Clocks) -> Hashes {
    // Many instructions leave flags undefined, and CPUs differ in them.
    let mut registers = *registers;
    let rest = rest ^ std::mem::take(&mut registers.0[Registers::FLAGS]);
    let registers = xxh3_64(registers.0.map(u64::to_le_bytes).as_flattened());
    let state = xxh3_64_with_seed(&(registers ^ rest).to_le_bytes(), clocks.monotonic);
    Hashes { registers, state }
}

/// Further steps before a stop. They vary, because the thread may hold a lock at any one point.
fn shift(clocks: Clocks) -> u64 {
    // Draw a power of two up to 128, and then a number below it, so that small shifts are common.
    let draw = xxh3_64(&clocks.monotonic.to_le_bytes());
    (draw >> 8) % (1 << (draw % 8))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Steps through these addresses until the finder decides.
    fn decide(addresses: impl Iterator<Item = u64>) -> Option<(Verdict, u64)> {
        let mut finder = CycleFinder::new(100, Repetition::All);
        let step = |rip| (finder.step(&Registers([rip; _]), 0, &[], Clocks::default()), rip);
        addresses.map(step).find(|(verdict, _)| *verdict != Verdict::Continue)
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
    fn known_loop_ends_the_turn_even_if_no_state_repeats() {
        let mut hits = BreakpointHits::default();
        let mut stops = |state: &u64| hits.add(&Registers([*state; _]), 0, &[], Clocks::default());
        let last = (1..100_000).find(|state| stops(state).is_some());
        assert_eq!(last, Some(BreakpointHits::SPINNING_IN_ANY_STATE.into()));
    }

    #[test]
    fn loop_that_makes_progress_is_left_alone() {
        assert_eq!(decide(0..), Some((Verdict::GiveUp, 99)));
        let in_memory = (10..).flat_map(|counter| [1, 2, counter, 3]);
        assert_eq!(decide(in_memory), Some((Verdict::GiveUp, 3)));
    }
}
