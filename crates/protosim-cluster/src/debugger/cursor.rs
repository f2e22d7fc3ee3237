//! A point within one turn, which can move in both directions.
//!
//! Nothing counts instructions. So a point is known by the moves that lead to it from the start of
//! its turn, and going back means repeating them on another copy.

use std::rc::Rc;

use protosim_kernel::Tracee;
use protosim_kernel::platform::Breakpoints;

/// After a step backwards, this many more are cheap.
const STEPS_KEPT: usize = 256;

/// Each move executes at least one instruction.
#[derive(Clone)]
enum Move {
    Step,
    /// To the next hit, or to the end of the turn.
    Run(Rc<Breakpoints>),
}

impl Move {
    fn apply(&self, tracee: &mut Tracee) {
        tracee.step();
        if let Self::Run(breakpoints) = self {
            tracee.run(breakpoints);
        }
    }

    fn ends_at(&self, tracee: &mut Tracee) -> bool {
        let Self::Run(breakpoints) = self else { return true };
        tracee.has_ended() || hits(tracee, breakpoints)
    }
}

/// Whether the next instruction of the turn hits a breakpoint.
pub(super) fn hits(tracee: &mut Tracee, breakpoints: &Breakpoints) -> bool {
    !tracee.has_ended() && breakpoints.code.contains(&tracee.address())
        || tracee.watchpoint(breakpoints).is_some()
}

pub(super) struct Cursor {
    pub(super) tracee: Tracee,
    start: Tracee,
    moves: Vec<Move>,
}

impl Cursor {
    pub(super) fn new(mut start: Tracee) -> Self {
        Self { tracee: start.fork(), start, moves: Vec::new() }
    }

    fn push(&mut self, next: Move) {
        if !self.tracee.has_ended() {
            next.apply(&mut self.tracee);
            self.moves.push(next);
        }
    }

    fn repeat_moves(&mut self) {
        self.tracee = self.start.fork();
        self.moves.iter().for_each(|each| each.apply(&mut self.tracee));
    }

    pub(super) fn step(&mut self) {
        self.push(Move::Step);
    }

    /// Moves to the next hit, or to the end of the turn.
    pub(super) fn run(&mut self, breakpoints: &Breakpoints) {
        self.push(Move::Run(Rc::new(breakpoints.clone())));
    }

    pub(super) fn finish(&mut self) {
        self.run(&Breakpoints::default());
    }

    /// Takes back one instruction. Returns false at the start of the turn, or if it `gives_up`.
    pub(super) fn step_back(&mut self, gives_up: &dyn Fn() -> bool) -> bool {
        let Some(last) = self.moves.pop() else { return false };
        self.repeat_moves();
        if matches!(last, Move::Step) {
            return true;
        }
        let (mut scout, mut addresses) = (self.tracee.fork(), Vec::new());
        scout.step();
        while !last.ends_at(&mut scout) {
            if gives_up() {
                self.push(last);
                return false;
            }
            addresses.push(scout.address());
            scout.step();
        }
        let (far, near) = addresses.split_at(addresses.len().saturating_sub(STEPS_KEPT));
        if let Some(landmark) = far.last().filter(|address| scout.can_break_at(**address)) {
            let breakpoints = Breakpoints { code: [*landmark].into(), data: Vec::new() };
            far.iter().filter(|address| *address == landmark).for_each(|_| self.run(&breakpoints));
        } else {
            far.iter().for_each(|_| self.step());
        }
        near.iter().for_each(|_| self.step());
        true
    }

    /// Moves to the last earlier hit. Returns false if the turn has none, or if it `gives_up`.
    pub(super) fn run_back(&mut self, wanted: &Breakpoints, gives_up: &dyn Fn() -> bool) -> bool {
        let mut scout = self.start.fork();
        let is_hit_at_start = hits(&mut scout, wanted);
        let mut count = 0;
        for each in &self.moves {
            let part = match each {
                Move::Step => Move::Step,
                Move::Run(own) => Move::Run(Rc::new(Breakpoints {
                    code: &own.code | &wanted.code,
                    data: [&*own.data, &wanted.data].concat(),
                })),
            };
            loop {
                count += usize::from(hits(&mut scout, wanted));
                part.apply(&mut scout);
                if gives_up() {
                    return false;
                } else if each.ends_at(&mut scout) {
                    break;
                }
            }
        }
        if count > 0 {
            let run = Move::Run(Rc::new(wanted.clone()));
            self.moves = vec![run; count - usize::from(is_hit_at_start)];
            self.repeat_moves();
        }
        count > 0
    }
}
