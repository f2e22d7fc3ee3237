//! Checks a history: splits it by key, decides each part, and combines the verdicts.

use crate::engine::{Meter, Outcome};
use crate::part::{Engine, Part, split};
use crate::witness::{Pending, replay};
use crate::{Budget, Exhausted, History, Model, Refusal, Resource, Verdict, Violation, explain};
use std::sync::atomic::{AtomicUsize, Ordering};

/// The settings of a check.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options<'a> {
    /// When the search gives up without a verdict.
    pub budget: Budget<'a>,
    /// The number of threads, where 0 means 1. It changes neither the verdict nor the violations.
    pub threads: usize,
}

/// Whether some order of the operations in `history` explains all results. Uses one thread.
pub fn check<M>(model: &M, history: &History<M::Input, M::Output>, budget: &Budget<'_>) -> Verdict
where
    M: Model,
{
    let parts = split(model, history);
    let mut decided = Vec::with_capacity(parts.len());
    for part in &parts {
        decided.push(decide_first(part, parts.len(), Engine::Auto, budget));
        if let Some((Outcome::Impossible { .. }, _)) = decided.last() {
            break;
        }
    }
    conclude(model, history, &parts, decided, Engine::Auto, budget)
}

/// Like [`check`], for callers that know the likely order, such as a simulator that saw all
/// commits.
///
/// If that order explains the history, no search is needed. Otherwise this proves nothing, and the
/// history is checked as usual.
pub fn check_order<M>(
    model: &M,
    history: &History<M::Input, M::Output>,
    order: impl IntoIterator<Item = usize>,
    budget: &Budget<'_>,
) -> Verdict
where
    M: Model,
{
    match replay(model, history, order, Pending::MayFail, budget) {
        Ok(witness) => Verdict::Linearizable(witness),
        // A search of all orders would meet the same states, and more.
        Err(Refusal::Exhausted(exhausted)) => Verdict::Unknown(exhausted),
        Err(_) => check(model, history, budget),
    }
}

/// Like [`check`], with options.
///
/// # Panics
///
/// When an engine returns an invalid order. That is a bug in this crate, or in
/// [`Model::as_register`].
pub fn check_with<M>(
    model: &M,
    history: &History<M::Input, M::Output>,
    options: &Options<'_>,
) -> Verdict
where
    M: Model + Sync,
    M::Input: Sync,
    M::Output: Sync,
    M::Key: Send + Sync,
{
    check_by(Engine::Auto, model, history, options)
}

/// Whether the history is linearizable, or `None` if the budget runs out. Benchmarks use it:
/// `plain` selects the plain depth-first search of other checkers.
#[cfg(feature = "bench")]
pub fn decide<M>(
    model: &M,
    history: &History<M::Input, M::Output>,
    options: &Options<'_>,
    plain: bool,
) -> Option<bool>
where
    M: Model + Sync,
    M::Input: Sync,
    M::Output: Sync,
    M::Key: Send + Sync,
{
    let engine = if plain { Engine::Plain } else { Engine::Auto };
    let decided = decide_all(&split(model, history), engine, options, Extent::FirstViolation);
    match decided.last() {
        Some((Outcome::Impossible { .. }, _)) => Some(false),
        _ if decided.iter().all(|(outcome, _)| matches!(outcome, Outcome::Order(_))) => Some(true),
        _ => None,
    }
}

pub(crate) fn check_by<M>(
    engine: Engine,
    model: &M,
    history: &History<M::Input, M::Output>,
    options: &Options<'_>,
) -> Verdict
where
    M: Model + Sync,
    M::Input: Sync,
    M::Output: Sync,
    M::Key: Send + Sync,
{
    let parts = split(model, history);
    let decided = decide_all(&parts, engine, options, Extent::FirstViolation);
    conclude(model, history, &parts, decided, engine, &options.budget)
}

/// The violations of further keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Others {
    /// All violations of further keys, in the order of keys.
    pub violations: Vec<Violation>,
    /// The number of keys that the budget did not decide.
    pub undecided: usize,
}

/// Checks the keys after that of `violation`, which is the first one.
pub fn check_others<M>(
    model: &M,
    history: &History<M::Input, M::Output>,
    violation: &Violation,
    options: &Options<'_>,
) -> Others
where
    M: Model + Sync,
    M::Input: Sync,
    M::Output: Sync,
    M::Key: Send + Sync,
{
    let first = violation.partition + 1;
    let parts = split(model, history);
    let parts = &parts[first.min(parts.len())..];
    let mut others = Others { violations: Vec::new(), undecided: 0 };
    let decided = decide_all(parts, Engine::Auto, options, Extent::All);
    for (place, (part, (outcome, _))) in parts.iter().zip(decided).enumerate() {
        match outcome {
            Outcome::Order(_) => {}
            Outcome::Exhausted { .. } => others.undecided += 1,
            Outcome::Impossible { .. } => {
                let found = explain::locate(part, first + place, &outcome, &options.budget);
                others.violations.push(found);
            }
        }
    }
    others
}

/// The number of searches that share the memory budget. More threads are useless.
const SEARCHES_MAX: usize = 8;

/// A verdict and its cost.
type Decided = (Outcome, Cost);

/// What a [`Meter`] has counted.
#[derive(Debug, Clone, Copy)]
struct Cost {
    steps: u64,
    fan_out: usize,
}

/// Which parts a check must decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Extent {
    /// All parts up to the first contradiction. Later ones may stay undecided.
    FirstViolation,
    All,
}

/// Decides a part with its share of the memory budget.
fn decide_first<M: Model>(
    part: &Part<'_, M>,
    parts: usize,
    engine: Engine,
    budget: &Budget<'_>,
) -> Decided {
    let bytes = budget.bytes / parts.min(SEARCHES_MAX);
    let mut meter = Meter::new(&Budget { bytes, ..*budget });
    (part.decide(engine, &mut meter), Cost { steps: meter.steps, fan_out: meter.fan_out })
}

/// Decides the parts of `extent`.
fn decide_all<M>(
    parts: &[Part<'_, M>],
    engine: Engine,
    options: &Options<'_>,
    extent: Extent,
) -> Vec<Decided>
where
    M: Model + Sync,
    M::Input: Sync,
    M::Output: Sync,
    M::Key: Send + Sync,
{
    let threads = options.threads.clamp(1, SEARCHES_MAX).min(parts.len().max(1));
    let next = AtomicUsize::new(0);
    let bad = AtomicUsize::new(usize::MAX);
    let work = || {
        let mut decided = Vec::new();
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            // All earlier parts are decided, so the result does not depend on the speed of threads.
            if index >= parts.len() || index > bad.load(Ordering::Relaxed) {
                return decided;
            }
            let decision = decide_first(&parts[index], parts.len(), engine, &options.budget);
            if extent == Extent::FirstViolation
                && let Outcome::Impossible { .. } = decision.0
            {
                bad.fetch_min(index, Ordering::Relaxed);
            }
            decided.push((index, decision));
        }
    };
    let mut decided: Vec<(usize, Decided)> = std::thread::scope(|scope| {
        let others: Vec<_> = (1..threads).map(|_| scope.spawn(work)).collect();
        let mut decided = work();
        for other in others {
            decided.extend(other.join().expect("a model does not panic"));
        }
        decided
    });
    decided.sort_unstable_by_key(|(index, _)| *index);
    let first_bad = bad.into_inner();
    decided
        .into_iter()
        .take_while(|(index, _)| *index <= first_bad)
        .map(|(_, decision)| decision)
        .collect()
}

fn conclude<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    parts: &[Part<'_, M>],
    mut decided: Vec<Decided>,
    engine: Engine,
    budget: &Budget<'_>,
) -> Verdict {
    for (part, (outcome, cost)) in parts.iter().zip(&mut decided) {
        // A single search may use the whole memory budget.
        if let Outcome::Exhausted { resource: Resource::Bytes, .. } = outcome
            && parts.len() > 1
        {
            let mut meter = Meter::new(budget);
            *outcome = part.decide(engine, &mut meter);
            cost.steps += meter.steps;
        }
    }
    let is_bad = |(outcome, _): &Decided| matches!(outcome, Outcome::Impossible { .. });
    if let Some(bad) = decided.iter().position(is_bad) {
        let mut violation = explain::locate(&parts[bad], bad, &decided[bad].0, budget);
        let is_open = |(outcome, _): &&Decided| matches!(outcome, Outcome::Exhausted { .. });
        violation.undecided = decided[..bad].iter().filter(is_open).count();
        return Verdict::NotLinearizable(Box::new(violation));
    }
    if let Some(exhausted) = exhausted(parts, &decided) {
        return Verdict::Unknown(exhausted);
    }
    let order = merge(history, parts, &decided);
    match replay(model, history, order, Pending::TakesEffect, budget) {
        Ok(witness) => Verdict::Linearizable(witness),
        Err(Refusal::Exhausted(exhausted)) => Verdict::Unknown(exhausted),
        Err(refusal) => panic!("an engine returned an invalid order: {refusal}"),
    }
}

fn exhausted<M: Model>(parts: &[Part<'_, M>], decided: &[Decided]) -> Option<Exhausted> {
    let open = |(outcome, _): &Decided| matches!(outcome, Outcome::Exhausted { .. });
    let first = decided.iter().position(open)?;
    let Outcome::Exhausted { resource, placed } = decided[first].0 else {
        return None;
    };
    Some(Exhausted {
        resource,
        steps: decided.iter().map(|(_, cost)| cost.steps).sum(),
        fan_out: decided[first].1.fan_out,
        partitions_decided: decided.iter().filter(|decision| !open(decision)).count(),
        partitions: parts.len(),
        placed: (placed, parts[first].operations.len()),
    })
}

/// Merges the orders of all parts.
///
/// Each operation takes effect at the earliest time that its call and the order of its part allow.
/// That time is in its interval, so sorting by it preserves real time between parts.
fn merge<M: Model>(
    history: &History<M::Input, M::Output>,
    parts: &[Part<'_, M>],
    decided: &[Decided],
) -> Vec<usize> {
    let mut moments: Vec<(i64, u32, u32)> = Vec::with_capacity(history.len());
    for (part, (outcome, _)) in parts.iter().zip(decided) {
        let Outcome::Order(order) = outcome else {
            continue;
        };
        let mut moment = i64::MIN;
        for &operation in order {
            moment = moment.max(part.operations[operation as usize].call);
            let place = u32::try_from(moments.len()).expect("a history is indexed in 31 bits");
            moments.push((moment, place, part.indices[operation as usize]));
        }
    }
    moments.sort_unstable();
    moments.into_iter().map(|(_, _, index)| index as usize).collect()
}
