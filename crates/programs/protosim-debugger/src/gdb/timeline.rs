//! The turns of one machine in a whole run.
//!
//! No memory is recorded. The run is deterministic, so a fork of its start can reach any turn
//! again.
//!
//! The gdb server uses `search` to find the turns that hit a breakpoint, and `capture` to get a
//! copy of the process in one of them. Both run a fork, with a `Tracer` attached to the machine's
//! kernel.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use protosim_engine::engine::Time;
use protosim_kernel::platform::{Breakpoints, Space};
use protosim_kernel::{Tracee, Tracer, TurnRecord};

/// A paused run of the machine that is debugged. Each of its forks must go on in the same way.
pub trait Debuggee {
    /// An independent copy, whose machine reports to `tracer`.
    fn fork(&mut self, tracer: Option<&Rc<RefCell<Tracer>>>) -> Box<dyn Debuggee>;

    /// The time that the run has reached.
    fn now(&self) -> Time;

    /// Takes all steps that begin at this time or before it.
    fn run_until(&mut self, time: Time);

    /// Runs to the end. Returns the time of each step, by the number of its first turn.
    fn time_turns(self: Box<Self>) -> BTreeMap<u64, Time>;
}

/// A search checks whether it can stop after this many turns.
const STRIDE: usize = 64;

pub(super) struct SearchResult {
    /// The turns that hit a breakpoint, in order.
    pub(super) hits: Vec<usize>,
    /// The first turn that was not searched.
    pub(super) next: usize,
}

/// Turns are named by their index in [`Self::turns`].
pub(crate) struct Timeline {
    pub(super) machine: String,
    pub(super) turns: Vec<TurnRecord>,
    /// The time of each step of the machine, by the number of its first turn.
    times: BTreeMap<u64, Time>,
    /// The run at its start.
    origin: Box<dyn Debuggee>,
    /// The run just before the turn that was needed last.
    checkpoint: Option<Box<dyn Debuggee>>,
}

impl Timeline {
    /// Runs a fork of `origin` to its end.
    pub(crate) fn record(mut origin: Box<dyn Debuggee>, machine: &str) -> Self {
        let tracer = Rc::<RefCell<Tracer>>::default();
        let times = origin.fork(Some(&tracer)).time_turns();
        Self {
            machine: machine.to_owned(),
            turns: tracer.take().turns,
            times,
            origin,
            checkpoint: None,
        }
    }

    pub(super) fn time(&self, turn: usize) -> Time {
        self.times
            .range(..=self.turns[turn].number)
            .next_back()
            .map_or(Time::ZERO, |(_, time)| *time)
    }

    /// A fork that has not reached a turn yet.
    fn fork_before(&mut self, turn: usize, tracer: &Rc<RefCell<Tracer>>) -> Box<dyn Debuggee> {
        let time = self.time(turn);
        let mut base = &mut self.origin;
        if let Some(before) = time.as_ns().checked_sub(1).map(Time::from_ns) {
            // A simulation cannot run backwards.
            self.checkpoint.take_if(|checkpoint| checkpoint.now() > before);
            base = self.checkpoint.get_or_insert_with(|| base.fork(None));
            base.run_until(before);
        }
        base.fork(Some(tracer))
    }

    /// The process at the start of a turn. `None` if the run does not repeat.
    pub(super) fn capture(&mut self, turn: usize) -> Option<Tracee> {
        let capture = Some(self.turns[turn].number);
        let tracer = Rc::new(RefCell::new(Tracer { capture, ..Tracer::default() }));
        self.fork_before(turn, &tracer).run_until(self.time(turn));
        tracer.take().tracee.filter(|tracee| tracee.tid == self.turns[turn].tid)
    }

    /// The turns in `range` that hit a breakpoint, until `is_enough` accepts them.
    pub(super) fn search(
        &mut self,
        range: Range<usize>,
        space: Space,
        breakpoints: &Breakpoints,
        mut is_enough: impl FnMut(&[usize]) -> bool,
    ) -> SearchResult {
        let mut hits = Vec::new();
        if range.is_empty() {
            return SearchResult { hits, next: range.end };
        }

        let breakpoints = Some((space, breakpoints.clone()));
        let tracer = Rc::new(RefCell::new(Tracer { breakpoints, ..Tracer::default() }));
        let mut run = self.fork_before(range.start, &tracer);
        let mut next = range.start;
        while next < range.end && !is_enough(&hits) {
            next = range.end.min(next + STRIDE);
            run.run_until(self.time(next - 1));
            for number in std::mem::take(&mut tracer.borrow_mut().hits) {
                let turn = self.turns.partition_point(|record| record.number < number);
                // The fork runs whole steps, so it may report turns outside the range.
                if range.contains(&turn) {
                    hits.push(turn);
                }
            }
        }
        SearchResult { hits, next }
    }
}
