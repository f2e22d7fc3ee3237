//! Sequential models: the behaviour of a service that handles one operation after the other.
//!
//! This module builds models from closures, checks a history against one, and words the finding.
//! The type parameters are `I` for an operation, `A` for its answer, `K` for the key of an
//! independent part, and `T` for the state of that part.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

use linearizability::{Budget, Evidence, History, Model, Verdict, Witness, check, explain};

use crate::engine::Time;
use crate::run::{Description, Finding, FindingKind, Part, TimedOperation};

/// The key of a service without independent parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Whole;

/// A model made of two functions: `key` finds the independent part that an operation belongs to,
/// and `step` applies the operation to the state of that part and returns the answer.
pub fn sequential<I, A, T, K>(
    key: impl Fn(&I) -> K,
    step: impl Fn(&mut T, &I) -> A,
) -> impl Model<State = T, Input = I, Output = A, Key = K>
where
    I: Clone + Eq + Hash + Debug,
    A: Clone + Eq + Hash + Debug,
    T: Default + Clone + Eq + Hash + Debug,
    K: Clone + Ord + Debug,
{
    let step = move |state: &T, input: &I, output: Option<&A>, next: &mut Vec<T>| {
        let mut state = state.clone();
        let answer = step(&mut state, input);
        if output.is_none_or(|output| *output == answer) {
            next.push(state);
        }
    };
    Functions { key, step, types: PhantomData }
}

/// As [`sequential`], but `step` returns all states that are possible after an answer.
pub fn nondeterministic<I, A, T, K>(
    key: impl Fn(&I) -> K,
    step: impl Fn(&T, &I, Option<&A>) -> Vec<T>,
) -> impl Model<State = T, Input = I, Output = A, Key = K>
where
    I: Clone + Eq + Hash + Debug,
    A: Clone + Eq + Hash + Debug,
    T: Default + Clone + Eq + Hash + Debug,
    K: Clone + Ord + Debug,
{
    let step = move |state: &T, input: &I, output: Option<&A>, next: &mut Vec<T>| {
        next.extend(step(state, input, output));
    };
    Functions { key, step, types: PhantomData }
}

/// A model whose second function adds the possible states to a list.
struct Functions<I, A, T, P, F> {
    key: P,
    step: F,
    types: PhantomData<fn(&T, &I) -> A>,
}

impl<I, A, T, K, P, F> Model for Functions<I, A, T, P, F>
where
    I: Clone + Eq + Hash + Debug,
    A: Clone + Eq + Hash + Debug,
    T: Default + Clone + Eq + Hash + Debug,
    K: Clone + Ord + Debug,
    P: Fn(&I) -> K,
    F: Fn(&T, &I, Option<&A>, &mut Vec<T>),
{
    type State = T;
    type Input = I;
    type Output = A;
    type Key = K;

    fn key(&self, input: &I) -> K {
        (self.key)(input)
    }

    fn initial(&self, _: &K) -> T {
        T::default()
    }

    fn step(&self, state: &T, input: &I, output: Option<&A>, next: &mut Vec<T>) {
        (self.step)(state, input, output, next);
    }
}

/// Whether some order of a history's operations explains all results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryVerdict {
    /// The witness is such an order.
    Linearizable(Witness),
    /// The transactions satisfy their isolation level.
    Holds,
    /// There is no such order. The finding explains the evidence.
    NotLinearizable(Box<Evidence>, Box<Finding>),
    /// The budget ran out.
    Unknown(String),
}

/// The memory limit of the checker.
const CHECK_BYTES_MAX: usize = 64 << 20;

/// Judges a history with at most `steps` steps for each independent part.
pub fn judge<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    steps: u64,
) -> HistoryVerdict {
    let budget = Budget { steps, bytes: CHECK_BYTES_MAX, stop: None };
    explained(model, history, check(model, history, &budget), &budget)
}

/// The shrinker explains hundreds of failures. With more steps, a large model takes seconds for
/// each, and the evidence is rarely shorter.
const EXPLANATION_STEPS: u64 = 200_000;

/// Adds an explanation to the verdict of the checker.
pub fn explained<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    verdict: Verdict,
    budget: &Budget<'_>,
) -> HistoryVerdict {
    match verdict {
        Verdict::Linearizable(witness) => HistoryVerdict::Linearizable(witness),
        Verdict::NotLinearizable(violation) => {
            let budget = Budget { steps: budget.steps.min(EXPLANATION_STEPS), ..*budget };
            let evidence = explain(model, history, &violation, &budget);
            let finding = Finding {
                kind: FindingKind::NotLinearizable,
                property: "linearizable",
                test: None,
                place: String::new(),
                message: description_of(model, history, &evidence),
                at: time_of(history.operations()[evidence.unplaced].returned()),
            };
            HistoryVerdict::NotLinearizable(Box::new(evidence), Box::new(finding))
        }
        Verdict::Unknown(exhausted) => HistoryVerdict::Unknown(exhausted.to_string()),
    }
}

/// The process of a client in a history. A client that starts again is another process. The lowest
/// byte is the number of the client, which findings name.
#[must_use]
pub const fn process_of(client: u8, start: u64) -> u64 {
    start << 8 | client as u64
}

/// The time of a run that a history has recorded.
const fn time_of(at: i64) -> Time {
    Time::from_ns(at.unsigned_abs())
}

/// The operations that contradict each other, and why every order of them fails.
fn description_of<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    evidence: &Evidence,
) -> Description {
    let describe = |index: usize| {
        let operation = &history.operations()[index];
        model.describe(&operation.input, operation.output())
    };
    let reasons = evidence.reasons(model, history, "operation");
    let opening = format!("no order explains `{}`: {reasons}", describe(evidence.unplaced));

    // The reasons may quote operations outside the evidence. List those too.
    let attempts = evidence.attempts.iter();
    let tried = attempts.flat_map(|attempt| attempt.before.iter().chain([&attempt.failed]));
    let mentioned = tried.filter(|index| reasons.contains(&describe(**index)));
    let listed: BTreeSet<usize> = evidence.operations.iter().chain(mentioned).copied().collect();
    let operations = listed.into_iter().map(|index| {
        let operation = &history.operations()[index];
        let returned = operation.completion.as_ref().map(|completion| completion.at);
        let text = format!("{} (operation {})", describe(index), operation.id);
        TimedOperation::new(operation.process, operation.call, returned, text)
    });
    Description::new(opening).with(Part::Operations { operations: operations.collect() })
}
