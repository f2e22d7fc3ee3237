//! Lets Ruby's threads lose the global VM lock (GVL) while they compute.
//!
//! Ruby's timer sets a flag in the running thread, which notices that *tick* at its next interrupt
//! check, and yields once its ticks add up to 100 ms. Computing takes no simulated time, so that
//! would never happen. Therefore the kernel stops the thread after a random number of bytecodes,
//! and sets the flag itself. The interpreter does the rest, so a statement without an interrupt
//! check stays atomic, and a switch takes next to no simulated time.
//!
//! Up to Ruby 3.2, one tick is a whole time slice. Later versions need ten. Ruby handles interrupts
//! in a loop until no flag is left, so all of them can arrive at the same check. To regain control
//! in each round of that loop, the kernel also sets the flag for postponed jobs, and stops the
//! thread in the function that runs those jobs.

mod api;

use std::collections::BTreeMap;

use self::api::{Api, POSTPONED_JOB_INTERRUPT, TIMER_INTERRUPT, origin_of};
use super::{
    Actor, Driver, Origin, Pause, budget, ends_turn, has_rival, is_searching, note_hidden_points,
    with_driver,
};
use crate::abi::Sysno;
use crate::call::Call;
use crate::platform::{Dispatches, Frame, Registers, Trap, Tripwire, Turn};
use crate::process::{Pid, interleaving};

/// Ruby calls this function in each round of an interrupt check, before it looks at the timer.
const RUN_POSTPONED_JOBS: &str = "rb_postponed_job_flush";

/// The time slice of a thread with the default priority has at most this many ticks.
const TICKS_PER_SLICE: u32 = 10;

/// A switch takes about as much real time as this many stops at bytecodes.
const SWITCH_COST: u64 = 50;

/// A run counts one in so many kinds of bytecodes. Larger strides get further into a thread's work.
const STRIDES: [usize; 6] = [1, 1, 1, 1, 3, 12];

/// The longest countdown of a run.
const COUNTDOWNS: [u64; 5] = [6, 12, 24, 48, 128];

/// In the standard library, only one in so many stops leads to a switch.
const LIBRARY_ODDS: u64 = 8;

/// A thread that waits for the GVL looks like any other blocked thread. So the kernel assumes that
/// there is one for this many stops after each sign of concurrency.
const STOPS_WITHOUT_RIVAL: u64 = 400;

#[derive(Clone, Debug)]
pub(super) struct Ruby {
    api: Api,
    draws: u64,
    /// The thread that has had the last turn in this process.
    last_thread: Pid,
    /// What remains of [`STOPS_WITHOUT_RIVAL`].
    stops_left: u64,
    /// The threads that have been asked to yield, and have made no system call since.
    switches: BTreeMap<Pid, Switch>,
    /// For reports, the line at which each thread has last stopped, with its program counter there.
    lines: BTreeMap<Pid, (u64, Frame)>,
}

#[derive(Clone, Copy, Debug)]
enum Switch {
    /// The thread is on its way to its next interrupt check.
    Requested,
    /// The thread is in the interrupt check, which its stack pointer identifies.
    Ticking { stack_pointer: u64, flags_address: u64, rounds: u32 },
}

/// Runs one turn of the caller. It continues through the stops that need no pause.
pub(super) fn run(call: &mut Call<'_>, turn: &mut Turn) -> (Trap, Option<Pause>) {
    with_ruby(call, Ruby::look_for_rivals);
    loop {
        let tripwire = with_ruby(call, Ruby::tripwire);
        turn.tripwires.extend(tripwire);
        let trap = interleaving::run(call, turn);
        if let Some(before) = tripwire
            && let Some(after) = turn.tripwires.pop()
        {
            with_ruby(call, |ruby, call| ruby.count_stops(call, before.visits - after.visits));
        }

        if trap == Trap::Call && with_ruby(call, Ruby::at_syscall) {
            interleaving::note_yield(call);
        }
        if ends_turn(&trap, turn) {
            return (trap, None);
        }
        if let Some(pause) = with_ruby(call, Ruby::at_tripwire) {
            return (trap, Some(pause));
        }
        turn.is_resuming = true;
    }
}

fn with_ruby<T>(call: &mut Call<'_>, work: impl FnOnce(&mut Ruby, &mut Call<'_>) -> T) -> T {
    let result = with_driver(call, |driver, call| {
        let Driver::Ruby(ruby) = driver else { return None };
        Some(work(ruby, call))
    });
    result.expect("the process is Ruby")
}

impl Ruby {
    pub(super) fn attach(call: &mut Call<'_>) -> Option<Self> {
        call.platform.export(call.space, RUN_POSTPONED_JOBS)?;
        note_hidden_points(call);
        Some(Self {
            api: Api::attach(call)?,
            draws: 0,
            last_thread: 0,
            stops_left: 0,
            switches: BTreeMap::new(),
            lines: BTreeMap::new(),
        })
    }

    fn look_for_rivals(&mut self, call: &mut Call<'_>) {
        let previous = std::mem::replace(&mut self.last_thread, call.tid);
        if is_searching(call) && (previous != call.tid || has_rival(call, 0)) {
            self.stops_left = STOPS_WITHOUT_RIVAL;
        }
    }

    /// Where the caller stops next.
    fn tripwire(&mut self, call: &mut Call<'_>) -> Option<Tripwire> {
        if self.switches.contains_key(&call.tid) {
            return Some(Tripwire { place: call.platform.place(RUN_POSTPONED_JOBS), visits: 1 });
        }
        if !is_searching(call) || self.stops_left == 0 || budget(call).left() == 0 {
            return None;
        }
        self.draws += 1;
        let seed = call.kernel.seed;
        let stride = seed.pick(&STRIDES, "bytecode stride", &[]);
        let first = seed.below(stride as u64, "bytecode kinds", &[self.draws]) as usize;
        let longest = seed.pick(&COUNTDOWNS, "longest countdown", &[]);
        let visits = 1 + seed.below(longest, "countdown", &[self.draws]);
        Some(Tripwire { place: call.platform.place(&Dispatches { first, stride }.name()), visits })
    }

    fn count_stops(&mut self, call: &mut Call<'_>, stops: u64) {
        budget(call).spend(stops);
        self.stops_left = self.stops_left.saturating_sub(stops);
    }

    fn at_tripwire(&mut self, call: &mut Call<'_>) -> Option<Pause> {
        let Some(switch) = self.switches.remove(&call.tid) else { return self.at_bytecode(call) };
        if let Some(next) = self.in_interrupt_check(call, switch) {
            self.switches.insert(call.tid, next);
        }
        None
    }

    fn at_bytecode(&mut self, call: &mut Call<'_>) -> Option<Pause> {
        // From Ruby 3.3 on, even a program with a single thread has a native one for the timer.
        if self.api.is_alone(call) {
            self.stops_left = 0;
            return None;
        }
        let file = self.api.file(call)?;
        let switches = match origin_of(&file) {
            Origin::Own => true,
            Origin::Library => call.kernel.seed.below(LIBRARY_ODDS, "switch", &[self.draws]) == 0,
            Origin::TestFramework => false,
        };
        if !switches {
            return None;
        }

        budget(call).spend(SWITCH_COST);
        let Some(flags_address) = self.api.interrupt_flags(call) else {
            call.kernel.scheduler.unpreempted_runtimes.insert("Ruby");
            return None;
        };
        api::interrupt(call, flags_address, POSTPONED_JOB_INTERRUPT)?;
        self.switches.insert(call.tid, Switch::Requested);
        self.note_line(call, file);
        // Threads that are starting or waking up need the chance to queue for the GVL.
        Some(Pause::Point { key: call.thread().registers[Registers::PC] })
    }

    /// Sets the flags for the next round of the caller's check. Returns `None` after the last one.
    fn in_interrupt_check(&mut self, call: &mut Call<'_>, switch: Switch) -> Option<Switch> {
        let stack_pointer = call.thread().registers[Registers::SP];
        let (flags_address, rounds) = match switch {
            Switch::Requested => {
                // A line of the user says more than one within `Mutex#synchronize`.
                let file = self.api.file(call)?;
                if origin_of(&file) == Origin::Own {
                    self.note_line(call, file);
                }
                // Each fiber has its own flags, so the address may have changed since the request.
                (self.api.interrupt_flags(call)?, 0)
            }
            // An exception has ended that check.
            Switch::Ticking { stack_pointer: earlier, .. } if earlier != stack_pointer => {
                return None;
            }
            Switch::Ticking { flags_address, rounds, .. } => (flags_address, rounds),
        };
        api::interrupt(call, flags_address, flags_after(rounds)?)?;
        Some(Switch::Ticking { stack_pointer, flags_address, rounds: rounds + 1 })
    }

    /// Ends the caller's switch. Returns whether it is handing the GVL to another thread.
    fn at_syscall(&mut self, call: &mut Call<'_>) -> bool {
        let registers = call.thread().registers;
        let was_ticking = matches!(self.switches.remove(&call.tid), Some(Switch::Ticking { .. }));
        if !was_ticking {
            return false;
        }
        if let Some((address, _)) = self.lines.get_mut(&call.tid) {
            *address = registers[Registers::PC];
        }
        // Up to Ruby 3.2, a thread makes this call if no other one waits for the GVL. If one
        // arrives just then, the interleaving shows that like any other switch.
        registers.syscall() != Some(Sysno::sched_yield)
    }

    /// Runs without a report must do this too. The getter leaves data on the stack, where Ruby's
    /// conservative garbage collector could find it.
    fn note_line(&mut self, call: &mut Call<'_>, file: String) {
        let frame = Frame { function: "Ruby code".to_owned(), file, line: self.api.line(call) };
        self.lines.insert(call.tid, (call.thread().registers[Registers::PC], frame));
    }

    /// The caller's line, if it has stopped for a switch.
    pub(super) fn frame(&self, call: &mut Call<'_>) -> Option<Frame> {
        // The rounds of a check would only repeat that line.
        if matches!(self.switches.get(&call.tid), Some(Switch::Ticking { .. })) {
            return None;
        }
        let (address, frame) = self.lines.get(&call.tid)?;
        (*address == call.thread().registers[Registers::PC]).then(|| frame.clone())
    }

    pub(super) fn actor(&self, call: &mut Call<'_>) -> Actor {
        if self.frame(call).is_some() { Actor::Script } else { Actor::Runtime }
    }
}

/// The flags to set after this many rounds of a check, or `None` if a whole time slice has passed.
///
/// Only every second round has a tick. Any tick may be the one that makes the thread yield, and a
/// further one must not be waiting when it has the GVL again.
const fn flags_after(rounds: u32) -> Option<u32> {
    if rounds >= 2 * TICKS_PER_SLICE {
        None
    } else if rounds.is_multiple_of(2) {
        Some(POSTPONED_JOB_INTERRUPT | TIMER_INTERRUPT)
    } else {
        Some(POSTPONED_JOB_INTERRUPT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_gets_the_ticks_of_one_slice_but_never_two_in_a_row() {
        let ticks =
            Vec::from_iter((0..).map_while(flags_after).map(|flags| flags & TIMER_INTERRUPT != 0));
        assert_eq!(ticks, [true, false].repeat(TICKS_PER_SLICE as usize));
    }
}
