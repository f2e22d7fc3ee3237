//! Mutation testing: does a test notice the mistakes that its servers make on purpose?
//!
//! A *mistake* is a [`Mutation`] that the simulator applies to correct servers, such as losing a
//! durable write. The command `mutate` and `Sweep::mutate` run each seed without a mistake, and then
//! with each one. A good test fails in the second run.

use std::ops::{ControlFlow, Range};

use protosim_engine::engine::{Mutation, Seed};
use protosim_engine::run::Outcome;
use protosim_engine::system::System;

use super::parallel::in_order;
use super::report::Launcher as _;
use super::review::{Detection, Review, Tried, mistake};
use super::settings::Settings;

/// Runs `seeds` with each mistake until the test notices it. `done` gets the results in the order
/// of the mistakes, each as soon as it is known. They do not depend on the number of threads.
///
/// # Errors
///
/// When all seeds fail without a mistake, with the command that shows one.
pub fn mutate(
    system: &System,
    settings: Settings,
    seeds: &Range<u64>,
    jobs: usize,
    done: &mut dyn FnMut(&Tried),
) -> Result<Review, String> {
    let mut originals = Vec::new();
    let original = |(): &mut (), seed| run(system, settings, Seed::new(seed));
    let keep = |outcome| {
        originals.push(outcome);
        ControlFlow::<()>::Continue(())
    };
    let _flow = in_order(seeds.clone(), jobs, || (), original, keep);

    let failing: Vec<&Outcome> = originals.iter().filter(|run| run.finding().is_some()).collect();
    let command = failing.first().map(|run| system.by_seed(run.seed, &settings.of(run.seed)));
    if let Some(command) = &command
        && failing.len() == originals.len()
    {
        return Err(format!("all seeds fail without a mistake, so fix that first: {command}"));
    }

    let failing = command.map(|command| (failing.len() as u64, command));
    let mut review = Review { seeds: originals.len() as u64, failing, tried: Vec::new() };
    let try_one = |(): &mut (), mutation| try_mistake(system, settings, mutation, &originals);
    let report = |tried| {
        done(&tried);
        review.tried.push(tried);
        ControlFlow::<()>::Continue(())
    };
    let _flow = in_order(system.mutations.iter().copied(), jobs, || (), try_one, report);
    Ok(review)
}

fn run(system: &System, settings: Settings, seed: Seed) -> Outcome {
    system.runner().run(&system.draw(seed, &settings.of(seed)))
}

/// Repeats the runs of `originals` with one mistake.
///
/// A mistake changes the rest of a run, so a bug of the code itself may appear in another seed. A
/// property that fails without the mistake thus counts only if it fails clearly more often with it.
fn try_mistake(
    system: &System,
    settings: Settings,
    mutation: Mutation,
    originals: &[Outcome],
) -> Tried {
    let mutant = system.with(mutation);
    let known_properties =
        || originals.iter().flat_map(Outcome::findings).map(|finding| finding.property);
    let mut runs = 0;
    let mut changed = 0;
    let mut newly_failing = 0;
    let mut newly_passing = 0;
    let mut failure = None;
    let mut violates_new_property = false;
    for original in originals {
        let outcome = run(&mutant, settings, original.seed);
        runs += 1;
        changed += u64::from(outcome.trace_hash != original.trace_hash);
        match (original.finding(), outcome.finding()) {
            (None, Some(finding)) => {
                newly_failing += 1;
                violates_new_property =
                    known_properties().all(|property| property != finding.property);
                if violates_new_property {
                    failure = Some(outcome);
                    break;
                }
                failure.get_or_insert(outcome);
            }
            (Some(_), None) => newly_passing += 1,
            (None, None) | (Some(_), Some(_)) => {}
        }
    }

    let detection = if violates_new_property || is_clearly_more(newly_failing, newly_passing) {
        Detection::Noticed
    } else if newly_failing > 0 {
        Detection::Unclear
    } else if changed > 0 || is_always_made(mutation, system) {
        Detection::Missed
    } else {
        Detection::NoEffect
    };
    if detection != Detection::Noticed {
        failure = None;
    }
    Tried { mutation, mistake: mistake(mutation, system), detection, runs, changed, failure }
}

/// A sign test: whether more seeds begin to fail than to pass, by three standard deviations.
const fn is_clearly_more(newly_failing: u64, newly_passing: u64) -> bool {
    // By chance alone, the difference has a variance of the sum. Both sides are squared.
    newly_failing.saturating_sub(newly_passing).pow(2) > 9 * (newly_failing + newly_passing)
}

/// Whether each run with requests makes this mistake. If no run changes, the operations are weak.
fn is_always_made(mutation: Mutation, system: &System) -> bool {
    system.has_clients() && system.certain_mutations.contains(&mutation)
}

#[cfg(test)]
mod tests {
    use super::is_clearly_more;

    #[test]
    fn chance_is_not_clearly_more() {
        assert!(is_clearly_more(10, 0) && is_clearly_more(60, 20));
        assert!(!is_clearly_more(9, 0) && !is_clearly_more(30, 20) && !is_clearly_more(0, 50));
    }
}
