//! A position within one turn, which can move in both directions. A `Tracee` is a private copy of
//! the turn's process.
//!
//! Nothing counts instructions. So a position is known by the moves that lead to it from the start
//! of its turn, and going back means repeating them on another copy. A *scout* is a temporary copy
//! that runs ahead, to find out which moves are needed.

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

    /// Whether this move would stop where the tracee is now.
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
    /// The process at the current position.
    pub(super) tracee: Tracee,
    /// The process at the start of the turn. It never runs, and is only copied.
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
        for past in &self.moves {
            past.apply(&mut self.tracee);
        }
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

    /// Takes back one instruction. Returns false at the start of the turn, or if it `is_cancelled`.
    pub(super) fn step_back(&mut self, is_cancelled: &dyn Fn() -> bool) -> bool {
        let Some(last) = self.moves.pop() else { return false };
        self.repeat_moves();
        if matches!(last, Move::Step) {
            return true;
        }

        // The last move ran an unknown number of instructions. Note all but the last of them.
        let mut scout = self.tracee.fork();
        let mut addresses = Vec::new();
        scout.step();
        while !last.ends_at(&mut scout) {
            if is_cancelled() {
                self.push(last);
                return false;
            }
            addresses.push(scout.address());
            scout.step();
        }

        // Single steps are slow to repeat, so cover most of the way by running to a breakpoint.
        let (far, near) = addresses.split_at(addresses.len().saturating_sub(STEPS_KEPT));
        if let Some(landmark) = far.last().filter(|address| scout.can_break_at(**address)) {
            let breakpoints = Breakpoints { code: [*landmark].into(), data: Vec::new() };
            for address in far {
                if address == landmark {
                    self.run(&breakpoints);
                }
            }
        } else {
            for _ in far {
                self.step();
            }
        }
        for _ in near {
            self.step();
        }
        true
    }

    /// Moves to the last earlier hit. Returns false if the turn has none, or if it `is_cancelled`.
    pub(super) fn run_back(
        &mut self,
        wanted: &Breakpoints,
        is_cancelled: &dyn Fn() -> bool,
    ) -> bool {
        // Count the hits up to here: repeat each move, but also stop at the wanted breakpoints.
        let mut scout = self.start.fork();
        let is_hit_at_start = hits(&mut scout, wanted);
        let mut count = 0;
        for past in &self.moves {
            let part = match past {
                Move::Step => Move::Step,
                Move::Run(own) => Move::Run(Rc::new(Breakpoints {
                    code: &own.code | &wanted.code,
                    data: [&*own.data, &wanted.data].concat(),
                })),
            };
            loop {
                count += usize::from(hits(&mut scout, wanted));
                part.apply(&mut scout);
                if is_cancelled() {
                    return false;
                }
                if past.ends_at(&mut scout) {
                    break;
                }
            }
        }
        if count == 0 {
            return false;
        }

        let run = Move::Run(Rc::new(wanted.clone()));
        self.moves = vec![run; count - usize::from(is_hit_at_start)];
        self.repeat_moves();
        true
    }
}
