//! Lets CPython's threads lose the global interpreter lock (GIL) while they compute.
//!
//! A thread that has waited 5 ms for the GIL asks its holder to drop it, and the holder obeys at
//! its next check. Computing takes no simulated time, so that would never happen. Therefore the
//! kernel stops the holder after a random number of bytecodes, and lets those 5 ms pass. The
//! interpreter does the rest, so a statement that is atomic in some version of Python stays so.
//!
//! Counting is slow, so most runs count only some kinds of bytecodes, and get further into a
//! thread's work.

mod modules;

use std::collections::{BTreeMap, BTreeSet};

use self::modules::Modules;
use super::budget::HOLD_COST;
use super::{
    Actor, Driver, Origin, Pause, budget, ends_turn, has_rival, is_searching, with_driver,
};
use crate::abi::*;
use crate::call::Call;
use crate::clock::{MILLISECOND, Nanos};
use crate::platform::{Dispatches, Registers, Trap, Tripwire, Turn};
use crate::process::quick_switches::{self, SWITCH_INTERVAL};
use crate::process::{Pid, interleaving};

/// The other thread may have yet to begin its wait.
const HOLD: Nanos = SWITCH_INTERVAL + MILLISECOND / 2;

/// A run counts one in so many kinds of bytecodes.
const STRIDES: [usize; 6] = [1, 1, 1, 3, 8, 24];

/// The longest countdown of a run.
const COUNTDOWNS: [u64; 4] = [8, 16, 24, 64];

/// In a library, only one in so many stops leads to a switch.
const LIBRARY_ODDS: u64 = 128;

/// How long a thread that has lost the GIL stays off the CPU. Without that, it would take the GIL
/// back as soon as the next thread blocks, such as in `Thread.start`.
const ABSENCES: [Nanos; 4] = [0, MILLISECOND, MILLISECOND, 8 * MILLISECOND];

/// For a report, each thread is traced after a switch: every few bytecodes, for this many stops.
/// Stops in the user's code weigh more, because a stack trace needs a copy of the process.
const TRACE_DISTANCE: u64 = 3;
const TRACE_BUDGET: u32 = 400;
const OWN_STOP_WEIGHT: u32 = 40;

#[derive(Clone, Debug)]
pub(super) struct Python {
    modules: Modules,
    draws: u64,
    /// The threads that have been held, and are about to drop the GIL.
    preempted: BTreeSet<Pid>,
    last_stops: BTreeMap<Pid, Stop>,
    /// What each thread has used of its [`TRACE_BUDGET`]. `None` until a switch is recorded.
    traced: Option<BTreeMap<Pid, u32>>,
}

#[derive(Clone, Copy, Debug)]
struct Stop {
    address: u64,
    origin: Origin,
}

/// Runs one turn of the caller. It continues through the stops that lead to no switch.
pub(super) fn run(call: &mut Call<'_>, turn: &mut Turn) -> (Trap, Option<Pause>) {
    loop {
        let tripwire = with_python(call, Python::tripwire);
        turn.tripwires.extend(tripwire);
        let trap = run_traced(call, turn);
        if let Some(before) = tripwire
            && let Some(after) = turn.tripwires.pop()
        {
            budget(call).spend(before.visits - after.visits);
        }

        if trap == Trap::Call {
            return (trap, with_python(call, Python::at_syscall));
        }
        if ends_turn(&trap, turn) {
            return (trap, None);
        }
        if let Some(pause) = with_python(call, Python::at_bytecode) {
            return (trap, Some(pause));
        }
        turn.is_resuming = true;
    }
}

/// Adds stops that only show the caller's lines in an interleaving. They change no countdown.
fn run_traced(call: &mut Call<'_>, turn: &mut Turn) -> Trap {
    while with_python(call, |python, call| python.is_traced(call.tid)) {
        let place = call.platform.place(&Dispatches { first: 0, stride: 1 }.name());
        turn.tripwires.push(Tripwire { place, visits: TRACE_DISTANCE });
        let trap = interleaving::run(call, turn);
        turn.tripwires.pop();
        if ends_turn(&trap, turn) {
            return trap;
        }
        with_python(call, Python::note_stop);
        turn.is_resuming = true;
    }
    interleaving::run(call, turn)
}

fn with_python<T>(call: &mut Call<'_>, work: impl FnOnce(&mut Python, &mut Call<'_>) -> T) -> T {
    let result = with_driver(call, |driver, call| {
        let Driver::Python(python) = driver else { return None };
        Some(work(python, call))
    });
    result.expect("the process is CPython")
}

impl Python {
    pub(super) fn attach(call: &mut Call<'_>) -> Option<Self> {
        Some(Self {
            modules: Modules::attach(call)?,
            draws: 0,
            preempted: BTreeSet::new(),
            last_stops: BTreeMap::new(),
            traced: None,
        })
    }

    pub(super) fn start_over(&mut self) {
        self.draws = 0;
        self.preempted.clear();
    }

    /// Where the caller stops next, if another thread could take over.
    fn tripwire(&mut self, call: &mut Call<'_>) -> Option<Tripwire> {
        // A thread that waits for the GIL has a short timeout.
        if !is_searching(call) || budget(call).left() == 0 || !has_rival(call, SWITCH_INTERVAL) {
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

    fn at_bytecode(&mut self, call: &mut Call<'_>) -> Option<Pause> {
        let switches = match self.note_stop(call) {
            Origin::Own => true,
            Origin::Library => call.kernel.seed.below(LIBRARY_ODDS, "switch", &[self.draws]) == 0,
            Origin::TestFramework => false,
        };
        if !switches {
            return None;
        }
        if call.kernel.scheduler.recorder.is_some() {
            self.traced = Some(BTreeMap::new());
        }
        self.preempted.insert(call.tid);
        budget(call).spend(HOLD_COST);
        let hold = quick_switches::scaled(call, HOLD);
        call.kernel.scheduler.time_preempted += hold;
        Some(Pause::Hold(hold))
    }

    /// A thread that is asked to drop the GIL first wakes another one, and then waits.
    fn at_syscall(&mut self, call: &mut Call<'_>) -> Option<Pause> {
        let registers = call.thread().registers;
        let [_, operation, ..] = registers.arguments();
        let command = operation as u32 & !(FUTEX_PRIVATE_FLAG | FUTEX_CLOCK_REALTIME);
        let waits = registers.syscall() == Some(Sysno::futex)
            && matches!(command, FUTEX_WAIT | FUTEX_WAIT_BITSET);
        if !waits || !self.preempted.remove(&call.tid) {
            return None;
        }
        let absence = call.kernel.seed.pick(&ABSENCES, "absence", &[self.draws]);
        let absence = quick_switches::scaled(call, absence);
        call.kernel.scheduler.time_preempted += absence;
        Some(Pause::LateCall(absence))
    }

    fn note_stop(&mut self, call: &mut Call<'_>) -> Origin {
        let origin = self.modules.current(call);
        let address = call.thread().registers[Registers::PC];
        self.last_stops.insert(call.tid, Stop { address, origin });
        if let Some(traced) = &mut self.traced {
            *traced.entry(call.tid).or_default() +=
                if origin == Origin::Own { OWN_STOP_WEIGHT } else { 1 };
        }
        origin
    }

    fn is_traced(&self, tid: Pid) -> bool {
        let Some(traced) = &self.traced else { return false };
        traced.get(&tid).is_none_or(|used| *used < TRACE_BUDGET)
    }

    pub(super) fn actor(&self, call: &mut Call<'_>) -> Actor {
        let address = call.thread().registers[Registers::PC];
        match self.last_stops.get(&call.tid).filter(|stop| stop.address == address) {
            Some(stop) if stop.origin == Origin::Own => Actor::Script,
            Some(_) => Actor::Runtime,
            None => Actor::Thread,
        }
    }
}
