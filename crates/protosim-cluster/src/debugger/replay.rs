//! One process in a recorded run, as a debugger moves through it. rr has the same commands.

use std::ops::Range;

use protosim_engine::engine::Time;
use protosim_kernel::platform::{Access, Breakpoints, Space};
use protosim_kernel::{Signal, Tracee};

use super::cursor::{Cursor, hits};
use super::timeline::Timeline;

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

pub(super) type Interrupt<'a> = &'a dyn Fn() -> bool;

pub(super) struct Replay {
    pub(super) breakpoints: Breakpoints,
    timeline: Timeline,
    space: Space,
    turn: usize,
    cursor: Cursor,
    /// The turn at whose start the last move has begun, if that was a step backwards.
    left: Option<usize>,
}

impl Replay {
    /// Stops the process of a turn before it, or after it if it is not later than `moment`.
    pub(super) fn new(
        mut timeline: Timeline,
        turn: usize,
        moment: Option<Time>,
    ) -> Result<Self, Diverged> {
        let mut cursor = Cursor::new(timeline.capture(turn).ok_or(Diverged)?);
        if Some(timeline.time(turn)) <= moment {
            cursor.finish();
        }
        let space = timeline.turns[turn].space;
        Ok(Self { breakpoints: Breakpoints::default(), timeline, space, turn, cursor, left: None })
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
    fn own(&self, range: Range<usize>, tid: Option<u32>) -> impl DoubleEndedIterator<Item = usize> {
        range.filter(move |turn| {
            let record = &self.timeline.turns[*turn];
            record.space == self.space && tid.is_none_or(|tid| tid == record.tid)
        })
    }

    const fn later(&self) -> Range<usize> {
        self.turn + 1..self.timeline.turns.len()
    }

    fn enter(&mut self, turn: usize) -> Result<(), Diverged> {
        self.cursor = Cursor::new(self.timeline.capture(turn).ok_or(Diverged)?);
        self.turn = turn;
        Ok(())
    }

    fn watchpoint(&mut self) -> Option<Halt> {
        self.cursor.tracee.watchpoint(&self.breakpoints).cloned().map(Halt::Watchpoint)
    }

    /// Goes to the last instruction of the process.
    fn end(&mut self) -> Result<Halt, Diverged> {
        let last = self.own(self.later(), None).next_back();
        last.into_iter().try_for_each(|turn| self.enter(turn))?;
        self.cursor.finish();
        Ok(self.timeline.turns[self.turn].crash.map_or(Halt::End, Halt::Crash))
    }

    /// Goes to the first instruction of the process.
    fn begin(&mut self) -> Result<Halt, Diverged> {
        let first = self.own(0..self.turn, None).next();
        self.enter(first.unwrap_or(self.turn)).map(|()| Halt::Begin)
    }

    /// Lets one thread execute one instruction. All that happens before its next turn is skipped.
    pub(super) fn step(&mut self, tid: u32) -> Result<Halt, Diverged> {
        self.left = None;
        if self.tracee().tid == tid && !self.tracee().has_ended() {
            let watchpoint = self.watchpoint();
            self.cursor.step();
            return Ok(watchpoint.unwrap_or(Halt::Stepped));
        }
        let Some(next) = self.own(self.later(), Some(tid)).next() else { return self.end() };
        self.enter(next).map(|()| Halt::Stepped)
    }

    /// Takes back one instruction of the current thread.
    pub(super) fn step_back(&mut self, interrupt: Interrupt<'_>) -> Result<Halt, Diverged> {
        let tid = self.tracee().tid;
        self.left = None;
        while !self.cursor.step_back(interrupt) {
            if interrupt() {
                return Ok(Halt::Interrupted);
            }
            let Some(last) = self.own(0..self.turn, Some(tid)).next_back() else {
                return Ok(Halt::Begin);
            };
            self.left = Some(self.turn);
            self.enter(last)?;
            self.cursor.finish();
        }
        Ok(self.watchpoint().unwrap_or(Halt::Stepped))
    }

    /// Runs to the next breakpoint, or past the next access of a watchpoint.
    pub(super) fn run(&mut self, interrupt: Interrupt<'_>) -> Result<Halt, Diverged> {
        self.left = None;
        if self.watchpoint().is_none() {
            self.cursor.run(&self.breakpoints);
            while self.tracee().has_ended() {
                let end = self.own(self.later(), None).next_back().unwrap_or(self.turn) + 1;
                let is_enough = |hits: &[usize]| !hits.is_empty() || interrupt();
                let wanted = (self.space, &self.breakpoints);
                let (found, reached) = self.timeline.search(self.turn + 1..end, wanted, is_enough);
                let Some(turn) = found.first() else {
                    let Some(next) = self.own(reached..end, None).next() else { return self.end() };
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
        self.step(self.tracee().tid)
    }

    /// Goes back to the last breakpoint, or to the moment before the last access of a watchpoint.
    pub(super) fn run_back(&mut self, interrupt: Interrupt<'_>) -> Result<Halt, Diverged> {
        // gdb leaves a breakpoint with a step, which must not skip the hits of other threads.
        self.left.take().into_iter().try_for_each(|turn| self.enter(turn))?;
        // gdb returns to a waiting thread with a breakpoint at the place where it waits.
        let waits = |turn: &usize| self.breakpoints.code.contains(&self.timeline.turns[*turn].end);
        let waiting = self.own(0..self.turn, None).rfind(waits);
        let first = waiting.map_or(0, |turn| turn + 1);
        // Most hits are near, and a watchpoint can make a search slow.
        let (mut end, mut length) = (self.turn, 256);
        let mut is_hit = self.cursor.run_back(&self.breakpoints, interrupt);
        while !is_hit {
            let (start, wanted) =
                (end.saturating_sub(length).max(first), (self.space, &self.breakpoints));
            let (found, _) = self.timeline.search(start..end, wanted, |_| interrupt());
            match found.last() {
                _ if interrupt() => return Ok(Halt::Interrupted),
                None if start == first => {
                    let Some(turn) = waiting else { return self.begin() };
                    self.enter(turn)?;
                    self.cursor.finish();
                    is_hit = true;
                }
                None => (end, length) = (start, 16 * length),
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
