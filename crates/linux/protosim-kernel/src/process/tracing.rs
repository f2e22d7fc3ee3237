//! The debugger's hook in the scheduler. It observes a machine without changing its run.
//!
//! A turn depends on nothing but its process. So the machine only notes in which turns a breakpoint
//! is hit, and a debugger steps through a [copy](Tracee) of such a turn.

use std::cell::RefCell;
use std::rc::Rc;

use super::tracee::Tracee;
use super::{AddressSpace, Signal};
use crate::abi::*;
use crate::call::Call;
use crate::platform::{Breakpoints, Pace, Probe, Registers, Space, Trap, Turn};

/// The state that a debugger shares with a machine: its requests, and the machine's records.
#[derive(Debug, Default)]
pub struct Tracer {
    /// The breakpoints, and the address space that they apply to.
    pub breakpoints: Option<(Space, Breakpoints)>,
    /// The turn at whose start [`Self::tracee`] is taken.
    pub capture: Option<u64>,
    /// The copy of the process at the start of that turn.
    pub tracee: Option<Tracee>,
    /// All turns so far.
    pub turns: Vec<TurnRecord>,
    /// The numbers of the turns that have hit a breakpoint.
    pub hits: Vec<u64>,
}

/// A turn that has happened.
#[derive(Clone, Debug)]
pub struct TurnRecord {
    /// The number of earlier turns of the same machine.
    pub number: u64,
    /// Identifies a program from its start to its end, also across power losses.
    pub space: Space,
    /// The ID of the process.
    pub pid: u32,
    /// The ID of the thread.
    pub tid: u32,
    /// The path of the executable.
    pub program: Rc<str>,
    /// The address at which the thread has stopped.
    pub end: u64,
    /// The signal with which the process has crashed after the turn.
    pub crash: Option<Signal>,
}

impl AddressSpace {
    /// Builds a request for the platform, with the current protection of each watched page.
    pub(super) fn probe<'a>(&self, breakpoints: &'a Breakpoints, pace: Pace) -> Probe<'a> {
        let ranges = breakpoints.data.iter().map(|watched| &watched.range);
        let pages = ranges.flat_map(|range| range.start / PAGE..range.end.div_ceil(PAGE));
        let protected = |page| Some((page * PAGE, self.area_at(page * PAGE)?.protection));
        Probe { breakpoints, pages: pages.filter_map(protected).collect(), pace, is_hit: false }
    }
}

/// Runs one turn of the caller.
pub(super) fn run(call: &mut Call<'_>, turn: &mut Turn) -> Trap {
    let number = call.kernel.scheduler.turns;
    let space = call.space;
    call.kernel.scheduler.turns += 1;
    let Some(tracer) = call.kernel.scheduler.tracer.clone() else {
        return call.platform.run(space, &mut call.kernel.tasks.thread(call.tid).registers, turn);
    };
    let tracer = &mut *tracer.borrow_mut();

    // There are many turns, so consecutive ones of a program share one copy of its path.
    let program = match tracer.turns.last() {
        Some(last) if last.space == space => Rc::clone(&last.program),
        Some(_) | None => call.process().program.as_str().into(),
    };
    if tracer.capture == Some(number) {
        tracer.tracee = Some(Tracee::of(call, Some(turn.clone())));
    }

    let none = Breakpoints::default();
    let breakpoints = match &tracer.breakpoints {
        Some((target, breakpoints)) if *target == space => breakpoints,
        Some(_) | None => &none,
    };
    let mut probe = call.kernel.tasks.memory(space).probe(breakpoints, Pace::WholeTurn);
    let registers = &mut call.kernel.tasks.thread(call.tid).registers;
    let trap = call.platform.probe(space, registers, turn, &mut probe);

    let pid = call.pid;
    let tid = call.tid;
    let end = registers[Registers::PC];
    tracer.turns.push(TurnRecord { number, space, pid, tid, program, end, crash: None });
    if probe.is_hit {
        tracer.hits.push(number);
    }
    trap.expect("a whole turn ends with a trap")
}

/// Marks the caller's last turn as crashed, and keeps a copy of its process for a core dump.
pub(super) fn note_crash(call: &mut Call<'_>, signal: Signal) {
    if let Some(tracer) = &call.kernel.scheduler.tracer
        && let Some(last) =
            tracer.borrow_mut().turns.iter_mut().rfind(|turn| turn.space == call.space)
    {
        last.crash = Some(signal);
    }
    let tracee = Rc::new(RefCell::new(Tracee::of(call, None)));
    call.kernel.scheduler.cores.push_back(super::Core { signal, tracee });
}
