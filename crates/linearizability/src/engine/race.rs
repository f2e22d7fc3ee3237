//! Runs two searches in turn, so that the faster one decides.
//!
//! Turns have a number of steps, not a time. So the result is the same on every machine.

use super::lazy::Walker;
use super::lazy::breadth::Breadth;
use super::lazy::depth::Depth;
use super::problem::Problem;
use super::space::Space;
use super::{Meter, Outcome, Progress};
use crate::Resource;

/// The searches that take part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Runners {
    Both,
    /// Like [`Runners::Both`], but the depth-first search runs alone while it makes progress.
    DepthAhead,
    Breadth,
    Depth,
}

/// The steps of the first turn. Each later turn is twice as long.
const TURN_STEPS: u64 = 1 << 10;

/// A search that runs alone must explain a further return within this many steps.
const ALONE_STEPS: u64 = 1 << 15;

/// Decides `problem` with both searches.
pub(crate) fn search<S: Space>(
    problem: &Problem,
    space: &mut S,
    runners: Runners,
    meter: &mut Meter<'_>,
) -> Outcome {
    let bytes_max = meter.bytes_max;
    let outcome = take_turns(problem, space, runners, meter);
    meter.bytes_max = bytes_max;
    outcome
}

fn take_turns<S: Space>(
    problem: &Problem,
    space: &mut S,
    runners: Runners,
    meter: &mut Meter<'_>,
) -> Outcome {
    let bytes_max = meter.bytes_max;
    let mut depth = (runners != Runners::Breadth).then(|| Depth::new(Walker::new(problem, space)));
    let mut breadth =
        (runners != Runners::Depth).then(|| Breadth::new(Walker::new(problem, space)));
    let mut turn = TURN_STEPS;
    let mut placed = 0;
    while runners == Runners::DepthAhead
        && let Some(engine) = &mut depth
    {
        let progress = engine.run(space, meter, meter.steps.saturating_add(ALONE_STEPS));
        let before = std::mem::replace(&mut placed, engine.placed());
        match settle(progress, placed, true) {
            Turn::Over(outcome) => return outcome,
            Turn::Out => depth = None,
            Turn::Next if placed == before => break,
            Turn::Next => engine.forget(),
        }
    }
    loop {
        meter.bytes_max =
            if depth.is_some() && breadth.is_some() { bytes_max / 2 } else { bytes_max };
        if let Some(engine) = &mut depth {
            let progress = engine.run(space, meter, meter.steps.saturating_add(turn));
            placed = placed.max(engine.placed());
            match settle(progress, placed, breadth.is_some()) {
                Turn::Over(outcome) => return outcome,
                Turn::Out => depth = None,
                Turn::Next => {}
            }
        }
        if let Some(engine) = &mut breadth {
            let progress = engine.run(space, meter, meter.steps.saturating_add(turn));
            placed = placed.max(engine.placed());
            match settle(progress, placed, depth.is_some()) {
                Turn::Over(outcome) => return outcome,
                Turn::Out => breadth = None,
                Turn::Next => {}
            }
        }
        turn = turn.saturating_mul(2);
    }
}

/// The end of a turn.
enum Turn {
    /// There is a result.
    Over(Outcome),
    /// This search has no memory left. The other one continues.
    Out,
    /// The other search continues.
    Next,
}

fn settle(progress: Result<Progress, Resource>, placed: usize, other_runs: bool) -> Turn {
    match progress {
        Ok(Progress::Order(order)) => Turn::Over(Outcome::Order(order)),
        Ok(Progress::Impossible(level)) => Turn::Over(Outcome::Impossible { core: None, level }),
        Ok(Progress::Paused) => Turn::Next,
        Err(Resource::Bytes) if other_runs => Turn::Out,
        Err(resource) => Turn::Over(Outcome::Exhausted { resource, placed }),
    }
}
