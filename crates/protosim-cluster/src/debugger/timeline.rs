//! The turns of one machine in a whole run. Any of them can be reached again by a replay.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use protosim_engine::engine::Time;
use protosim_kernel::platform::{Breakpoints, Space};
use protosim_kernel::{Tracee, Tracer, TurnRecord};

use crate::simulation::Simulation;

/// A search looks up after this many turns of the machine.
const STRIDE: usize = 64;

/// Turns are named by their index in [`Self::turns`].
pub(super) struct Timeline {
    pub(super) machine: String,
    pub(super) turns: Vec<TurnRecord>,
    /// The time of each step of the machine, by the number of its first turn.
    times: BTreeMap<u64, Time>,
    pub(super) origin: Simulation,
    /// The run just before the turn that was needed last.
    checkpoint: Option<Simulation>,
}

impl Timeline {
    /// Runs a fork of `origin` to its end.
    pub(super) fn record(mut origin: Simulation, machine: &str) -> Self {
        let tracer = Rc::<RefCell<Tracer>>::default();
        let run = origin.fork_with(machine, |kernel| kernel.set_tracer(Rc::clone(&tracer)));
        let times = run.time_turns(machine);
        let (machine, turns) = (machine.to_owned(), tracer.take().turns);
        Self { machine, turns, times, origin, checkpoint: None }
    }

    pub(super) fn time(&self, turn: usize) -> Time {
        self.times.range(..=self.turns[turn].number).next_back().map_or(Time::ZERO, |step| *step.1)
    }

    /// A fork that has not reached a turn yet.
    fn fork_before(&mut self, turn: usize, tracer: &Rc<RefCell<Tracer>>) -> Simulation {
        let (time, mut base) = (self.time(turn), &mut self.origin);
        if let Some(before) = time.as_ns().checked_sub(1).map(Time::from_ns) {
            self.checkpoint.take_if(|checkpoint| checkpoint.now() > before);
            base = self.checkpoint.get_or_insert_with(|| base.fork());
            base.run_until(before);
        }
        base.fork_with(&self.machine, |kernel| kernel.set_tracer(Rc::clone(tracer)))
    }

    /// The process at the start of a turn. `None` if the run does not repeat.
    pub(super) fn capture(&mut self, turn: usize) -> Option<Tracee> {
        let capture = Some(self.turns[turn].number);
        let tracer = Rc::new(RefCell::new(Tracer { capture, ..Tracer::default() }));
        self.fork_before(turn, &tracer).run_until(self.time(turn));
        tracer.take().tracee.filter(|tracee| tracee.tid == self.turns[turn].tid)
    }

    /// The turns in `range` that hit a breakpoint, until `is_enough` accepts them. Also returns the
    /// first turn that it has not searched.
    pub(super) fn search(
        &mut self,
        range: Range<usize>,
        (space, breakpoints): (Space, &Breakpoints),
        mut is_enough: impl FnMut(&[usize]) -> bool,
    ) -> (Vec<usize>, usize) {
        let (mut hits, mut next) = (Vec::new(), range.start);
        if range.is_empty() {
            return (hits, range.end);
        }
        let breakpoints = Some((space, breakpoints.clone()));
        let tracer = Rc::new(RefCell::new(Tracer { breakpoints, ..Tracer::default() }));
        let mut run = self.fork_before(range.start, &tracer);
        while next < range.end && !is_enough(&hits) {
            next = range.end.min(next + STRIDE);
            run.run_until(self.time(next - 1));
            let new = std::mem::take(&mut tracer.borrow_mut().hits).into_iter();
            let new = new.map(|number| self.turns.partition_point(|it| it.number < number));
            hits.extend(new.filter(|turn| range.contains(turn)));
        }
        (hits, next)
    }
}
