//! Moves through one process of a recorded run: step and continue, forwards and backwards, as in
//! rr.
//!
//! The position is a turn (what a thread executes between two entries into the kernel) and a cursor
//! within it. A move first tries the current turn, and then searches the timeline for another one.
//!
//! The *timeline* lists the turns of the recording. Nothing executes backwards: to enter a turn,
//! the timeline forks the run at an earlier point and replays it up to that turn.

use std::ops::Range;

use protosim_engine::engine::Time;
use protosim_kernel::platform::{Access, Breakpoints, Space};
use protosim_kernel::{Signal, Tracee};

use super::cursor::{Cursor, hits};
use super::timeline::Timeline;

/// A backward search first covers this many turns, and then widens by this factor each time.
const FIRST_WINDOW: usize = 256;
const WINDOW_GROWTH: usize = 16;

/// Why a move has ended.
pub(super) enum Halt {
    Stepped,
    Breakpoint,
    Watchpoint(Access),
    Crash(Signal),
    Interrupted,
    /// The process has no earlier instruction in the run, or no later one.
    Begin,
    End,
}

/// A replay has not come to a turn of the recording.
#[derive(Debug)]
pub(super) struct Diverged;

/// Returns whether the user has pressed Ctrl-C.
pub(super) type Interrupt<'a> = &'a dyn Fn() -> bool;

pub(super) struct Replay {
    pub(super) breakpoints: Breakpoints,
    timeline: Timeline,
    /// The address space, which identifies the process.
    space: Space,
    turn: usize,
    cursor: Cursor,
    /// The turn at whose start the last move has begun, if that was a step backwards.
    left_turn: Option<usize>,
}

impl Replay {
    /// Begins at the start of `turn`, or at its end if the turn is not later than `moment`.
    pub(super) fn new(
        mut timeline: Timeline,
        turn: usize,
        moment: Option<Time>,
    ) -> Result<Self, Diverged> {
        let mut cursor = Cursor::new(timeline.capture(turn).ok_or(Diverged)?);
        if moment.is_some_and(|moment| timeline.time(turn) <= moment) {
            cursor.finish();
        }
        let space = timeline.turns[turn].space;
        Ok(Self {
            breakpoints: Breakpoints::default(),
            timeline,
            space,
            turn,
            cursor,
            left_turn: None,
        })
    }

    pub(super) const fn tracee(&self) -> &Tracee {
        &self.cursor.tracee
    }

    pub(super) const fn tracee_mut(&mut self) -> &mut Tracee {
        &mut self.cursor.tracee
    }

    pub(super) fn now(&self) -> Time {
        self.timeline.time(self.turn)
    }

    /// The turns of the process within a range, or only those of one thread.
    fn own_turns(
        &self,
        range: Range<usize>,
        tid: Option<u32>,
    ) -> impl DoubleEndedIterator<Item = usize> {
        range.filter(move |turn| {
            let record = &self.timeline.turns[*turn];
            record.space == self.space && tid.is_none_or(|tid| tid == record.tid)
        })
    }

    const fn later(&self) -> Range<usize> {
        self.turn + 1..self.timeline.turns.len()
    }

    /// Moves to the start of a turn.
    fn enter(&mut self, turn: usize) -> Result<(), Diverged> {
        self.cursor = Cursor::new(self.timeline.capture(turn).ok_or(Diverged)?);
        self.turn = turn;
        Ok(())
    }

    /// The watchpoint that the next instruction triggers, if any.
    fn watchpoint(&mut self) -> Option<Halt> {
        self.cursor.tracee.watchpoint(&self.breakpoints).cloned().map(Halt::Watchpoint)
    }

    /// Goes to the last instruction of the process.
    fn end(&mut self) -> Result<Halt, Diverged> {
        let last = self.own_turns(self.later(), None).next_back();
        if let Some(last) = last {
            self.enter(last)?;
        }
        self.cursor.finish();
        Ok(self.timeline.turns[self.turn].crash.map_or(Halt::End, Halt::Crash))
    }

    /// Goes to the first instruction of the process.
    fn begin(&mut self) -> Result<Halt, Diverged> {
        let first = self.own_turns(0..self.turn, None).next();
        self.enter(first.unwrap_or(self.turn)).map(|()| Halt::Begin)
    }

    /// Lets one thread execute one instruction. All that happens before its next turn is skipped.
    pub(super) fn step(&mut self, tid: u32) -> Result<Halt, Diverged> {
        self.left_turn = None;
        if self.tracee().tid == tid && !self.tracee().has_ended() {
            let watchpoint = self.watchpoint();
            self.cursor.step();
            return Ok(watchpoint.unwrap_or(Halt::Stepped));
        }
        let Some(next) = self.own_turns(self.later(), Some(tid)).next() else { return self.end() };
        self.enter(next).map(|()| Halt::Stepped)
    }

    /// Takes back one instruction of the current thread.
    pub(super) fn step_back(&mut self, interrupt: Interrupt<'_>) -> Result<Halt, Diverged> {
        let tid = self.tracee().tid;
        self.left_turn = None;
        while !self.cursor.step_back(interrupt) {
            if interrupt() {
                return Ok(Halt::Interrupted);
            }
            let Some(last) = self.own_turns(0..self.turn, Some(tid)).next_back() else {
                return Ok(Halt::Begin);
            };
            self.left_turn = Some(self.turn);
            self.enter(last)?;
            self.cursor.finish();
        }
        Ok(self.watchpoint().unwrap_or(Halt::Stepped))
    }

    /// Runs to the next breakpoint, or past the next access of a watchpoint.
    pub(super) fn run(&mut self, interrupt: Interrupt<'_>) -> Result<Halt, Diverged> {
        self.left_turn = None;
        if self.watchpoint().is_none() {
            self.cursor.run(&self.breakpoints);
            while self.tracee().has_ended() {
                let end = self.own_turns(self.later(), None).next_back().unwrap_or(self.turn) + 1;
                let is_enough = |hits: &[usize]| !hits.is_empty() || interrupt();
                let search = self.timeline.search(
                    self.turn + 1..end,
                    self.space,
                    &self.breakpoints,
                    is_enough,
                );
                let Some(turn) = search.hits.first() else {
                    // Without a hit, turns are left only if the user has interrupted the search.
                    let Some(next) = self.own_turns(search.next..end, None).next() else {
                        return self.end();
                    };
                    return self.enter(next).map(|()| Halt::Interrupted);
                };
                self.enter(*turn)?;
                if !hits(&mut self.cursor.tracee, &self.breakpoints) {
                    self.cursor.run(&self.breakpoints);
                }
            }
            if self.breakpoints.code.contains(&self.tracee().address()) {
                return Ok(Halt::Breakpoint);
            }
        }
        // gdb expects a watchpoint to stop after its access.
        self.step(self.tracee().tid)
    }

    /// Goes back to the last breakpoint, or to the moment before the last access of a watchpoint.
    pub(super) fn run_back(&mut self, interrupt: Interrupt<'_>) -> Result<Halt, Diverged> {
        // gdb leaves a breakpoint with a step, which must not skip the hits of other threads.
        if let Some(turn) = self.left_turn.take() {
            self.enter(turn)?;
        }

        // gdb returns to a waiting thread with a breakpoint at the address where it waits.
        let waits = |turn: &usize| self.breakpoints.code.contains(&self.timeline.turns[*turn].end);
        let waiting = self.own_turns(0..self.turn, None).rfind(waits);
        let first = waiting.map_or(0, |turn| turn + 1);

        // Most hits are near, and a watchpoint can make a search slow.
        let mut end = self.turn;
        let mut window = FIRST_WINDOW;
        let mut is_hit = self.cursor.run_back(&self.breakpoints, interrupt);
        while !is_hit {
            let start = end.saturating_sub(window).max(first);
            let search =
                self.timeline.search(start..end, self.space, &self.breakpoints, |_| interrupt());
            if interrupt() {
                return Ok(Halt::Interrupted);
            }
            match search.hits.last() {
                None if start == first => {
                    let Some(turn) = waiting else { return self.begin() };
                    self.enter(turn)?;
                    self.cursor.finish();
                    is_hit = true;
                }
                None => {
                    end = start;
                    window *= WINDOW_GROWTH;
                }
                Some(turn) => {
                    end = *turn;
                    self.enter(end)?;
                    self.cursor.finish();
                    is_hit = self.cursor.run_back(&self.breakpoints, interrupt);
                }
            }
        }
        Ok(self.watchpoint().unwrap_or(Halt::Breakpoint))
    }
}
