//! Explains why a part has no valid order: the operation where every order fails, and a small set
//! of operations that contradict each other.

mod contradiction;
mod local;
mod locate;
mod states;
mod text;
mod timeline;

use crate::engine::problem::Problem;
use crate::engine::space::{ModelSpace, RegisterSpace, Space};
use crate::engine::{Meter, Outcome};
use crate::part::{Part, sort_by_time};
use crate::witness::follow;
use crate::{Attempt, Budget, Evidence, History, Model, Operation, RegisterView, Violation};
use local::{FAILURES_MAX, Failure, Local, Path, Start};

/// The step limit for locating a contradiction. The verdict is known at this point, and the user
/// waits for the report.
const LOCATE_STEPS_MAX: u64 = 4_000_000;

/// A long part gets this many steps for each operation instead.
const LOCATE_STEPS_EACH: u64 = 1_000;

/// The step limit for each way to explain a contradiction.
const EXPLAIN_STEPS_MAX: u64 = 4_000_000;

/// The step limit for the search of the possible orders.
const CONFIRM_STEPS_MAX: u64 = 200_000;

/// The number of operations that each order of a register must have.
const RECENT: usize = 16;

/// The largest number of operations in an explanation.
const OPERATIONS_MAX: usize = 15;

/// Locates the contradiction of a part. `outcome` comes from the engine.
pub(crate) fn locate<M: Model>(
    part: &Part<'_, M>,
    partition: usize,
    outcome: &Outcome,
    budget: &Budget<'_>,
) -> Violation {
    let returns = locate::returns(part);
    let (core, hint) = match outcome {
        Outcome::Impossible { core: Some(core), .. } => {
            let mut sorted = core.clone();
            sorted.sort_unstable();
            let is_in = |place| sorted.binary_search(place).is_ok();
            (core.clone(), returns.iter().rposition(is_in).map_or(returns.len(), |last| last + 1))
        }
        Outcome::Impossible { core: None, level } => {
            (Vec::new(), level.map_or(returns.len(), |level| level + 1))
        }
        Outcome::Order(_) | Outcome::Exhausted { .. } => {
            unreachable!("only contradictions are located")
        }
    };
    let steps = LOCATE_STEPS_MAX.max(LOCATE_STEPS_EACH * returns.len() as u64);
    let budget = Budget { steps: budget.steps.min(steps), ..*budget };
    let position = locate::locate(part, &returns, hint, core, &budget);
    let index = |place: u32| part.indices[place as usize] as usize;
    Violation {
        partition,
        undecided: 0,
        culprits: returns[position.good..position.bad].iter().copied().map(index).collect(),
        longest: position.longest.into_iter().map(index).collect(),
        // The write of an initial value is no operation.
        core: position
            .core
            .into_iter()
            .filter_map(|place| part.indices.get(place as usize))
            .map(|&index| index as usize)
            .collect(),
    }
}

/// Explains a violation within a budget. This is usually much faster than the check.
///
/// # Panics
///
/// When `violation` is not from a check of this history.
pub fn explain<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    violation: &Violation,
    budget: &Budget<'_>,
) -> Evidence {
    let last = *violation.culprits.last().expect("a violation has a culprit");
    let part = Part::of(model, history, &model.key(&history.operations()[last].input));
    let mut returns = locate::returns(&part);
    let end = returns.iter().position(|&place| part.indices[place as usize] == number(last));
    returns.truncate(end.expect("a culprit has returned") + 1);
    // Later returns are irrelevant, because there is no order before them.
    let mut is_open = vec![true; part.operations.len()];
    for &place in &returns {
        is_open[place as usize] = false;
    }
    let problem = Problem::with_pending(&part.operations, |place| is_open[place]);
    let longest = states::places(&part, &violation.longest);
    let case = part.case_of(&longest);
    let view = part.as_register(case.as_ref());
    // For registers, the engine reports only where the contradiction is.
    let core = if view.is_some() { &[][..] } else { &violation.core };
    let mut core = states::places(&part, core);
    core.sort_unstable();
    let explainer = Explainer {
        longest,
        case,
        core,
        returns,
        budget: Budget { steps: budget.steps.min(EXPLAIN_STEPS_MAX), ..*budget },
        part: &part,
    };
    // Each order of appends to an unknown value has a state of its own.
    let small_max = if explainer.case.is_some() { RECENT } else { SMALL_MAX };
    let explanation = match view {
        Some(view)
            if view.is_local && explainer.case.is_none() || explainer.returns.len() > small_max =>
        {
            explainer.show_register(&problem, &view)
        }
        Some(view) => explainer
            .show_model(&problem)
            .filter(|evidence| evidence.is_sufficient)
            .or_else(|| explainer.show_register(&problem, &view)),
        None => explainer.show_model(&problem),
    };
    explanation.unwrap_or_else(|| explainer.show_longest())
}

/// What is wrong with the key of a violation as a whole, such as the lost elements of a set. `unit`
/// is the meaning of operation ids, such as `line`. See [`Model::symptoms`].
pub fn symptoms<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    violation: &Violation,
    unit: &str,
) -> Vec<String> {
    let last = *violation.culprits.last().expect("a violation has a culprit");
    let part = Part::of(model, history, &model.key(&history.operations()[last].input));
    model.symptoms(&part.key, &part.operations, unit)
}

fn number(index: usize) -> u32 {
    u32::try_from(index).expect("a history is indexed in 31 bits")
}

struct Explainer<'a, 'b, M: Model> {
    part: &'a Part<'a, M>,
    /// The longest known order before the contradiction.
    longest: Vec<u32>,
    /// The initial state of that order, if the model splits an unknown one into cases.
    case: Option<M::State>,
    /// The operations that the engine reported, sorted.
    core: Vec<u32>,
    /// The completed operations up to the last possible culprit, by time of return.
    returns: Vec<u32>,
    budget: Budget<'b>,
}

/// Contradictory operations, sorted, and the orders that fail.
struct Shown {
    kept: Vec<u32>,
    failures: Vec<Failure>,
}

impl<M: Model> Explainer<'_, '_, M> {
    fn show_register(&self, problem: &Problem, view: &RegisterView) -> Option<Evidence> {
        // The contradiction must hold in all cases.
        let unknown = || RegisterView { initial: RegisterView::UNKNOWN, ..view.clone() };
        let unknown = self.case.is_some().then(unknown);
        let start = Start::AnyValue(unknown.as_ref().unwrap_or(view));
        let space = RegisterSpace::new(view, &[]);
        let mut local = Local { problem, space, start };
        let shown = self.find(&mut local)?;
        let mut shown = self.confirm(&mut local, shown, RECENT);
        // The value before a search is unknown.
        shown.failures.retain(|failure| !failure.path.operations.is_empty());
        if shown.kept.len() == 1 {
            shown.failures.clear();
        }
        let wanted = shown.failures.iter().map(Failure::state).collect();
        let states =
            states::of_register((self.part, self.case.as_ref()), &self.longest, view, &wanted);
        Some(self.explanation(&shown, true, |state| states.get(&state)))
    }

    /// Explains a part that is not a register. It uses a small set of operations if possible, and
    /// otherwise all states to which the operations before the culprit may lead.
    fn show_model(&self, problem: &Problem) -> Option<Evidence> {
        let space =
            ModelSpace::new(self.part.model, self.part.initial(None), &self.part.operations);
        let mut local = Local { problem, space, start: Start::Alone };
        let is_set = || self.part.model.as_set(&self.part.key, &self.part.operations).is_some();
        let mut shown = None;
        if !self.core.is_empty() {
            shown = self.fail(&mut local, self.core.clone());
        }
        if let Some(shown) = &mut shown {
            // The initial state says nothing here, because all earlier operations are left out.
            shown.failures.retain(|failure| !failure.path.operations.is_empty());
        }
        let is_any = self.part.model.starts_in_any_state(&self.part.key);
        local.start = if is_any { Start::AnyState } else { Start::Initial };
        if shown.is_none() && self.returns.len() <= SMALL_MAX {
            shown = self.find(&mut local);
        }
        let is_sufficient = shown.is_some();
        let shown = match shown {
            // The states of a set are large, and its contradictions need no other operations.
            Some(shown) if is_set() => shown,
            Some(shown) => self.confirm(&mut local, shown, self.returns.len()),
            None => {
                let mut all = self.returns.clone();
                all.sort_unstable();
                self.fail(&mut local, all)?
            }
        };
        Some(self.explanation(&shown, is_sufficient, |state| Some(local.space.state(state))))
    }

    /// Finds a contradiction among few operations.
    fn find<S: Space>(&self, local: &mut Local<'_, S>) -> Option<Shown> {
        let mut meter = Meter::new(&self.budget);
        let kept = contradiction::find(local, &self.returns, &mut meter).ok()??;
        self.fail(local, kept)
    }

    /// Collects the orders of a contradictory set that fail.
    fn fail<S: Space>(&self, local: &mut Local<'_, S>, kept: Vec<u32>) -> Option<Shown> {
        self.fail_within(local, kept, &self.budget)
    }

    fn fail_within<S: Space>(
        &self,
        local: &mut Local<'_, S>,
        kept: Vec<u32>,
        budget: &Budget<'_>,
    ) -> Option<Shown> {
        let mut failures = Vec::new();
        let path = local.run(&kept, &mut Meter::new(budget), Some(&mut failures)).ok()?;
        path.is_none().then_some(Shown { kept, failures })
    }

    /// Replaces the orders that fail by those that also have the last `count` operations, if the
    /// budget allows it. The others may be impossible, because they leave operations out.
    fn confirm<S: Space>(&self, local: &mut Local<'_, S>, shown: Shown, count: usize) -> Shown {
        let recent = &self.returns[self.returns.len().saturating_sub(count)..];
        let mut kept = [recent, &shown.kept].concat();
        kept.sort_unstable();
        kept.dedup();
        let budget = Budget { steps: self.budget.steps.min(CONFIRM_STEPS_MAX), ..self.budget };
        match self.fail_within(local, kept, &budget) {
            Some(Shown { failures, .. }) if !failures.is_empty() => Shown { failures, ..shown },
            Some(_) | None => shown,
        }
    }

    /// Explains the culprit by the only known order before it.
    fn show_longest(&self) -> Evidence {
        let (model, operations) = (self.part.model, &self.part.operations);
        let mut state = model.initial(&self.part.key);
        for &place in &self.longest {
            follow(model, &mut state, operations[place as usize]);
        }
        let last = *self.returns.last().expect("a violation has a culprit");
        let path = Path { operations: self.longest.clone(), states: vec![0] };
        let shown = Shown { kept: vec![last], failures: vec![Failure { operation: last, path }] };
        let explanation = self.explanation(&shown, false, |_| Some(&state));
        Evidence { is_complete: false, ..explanation }
    }

    fn explanation<'s>(
        &self,
        shown: &Shown,
        is_sufficient: bool,
        state: impl Fn(u32) -> Option<&'s M::State>,
    ) -> Evidence
    where
        M: 's,
    {
        let operations = &self.part.operations;
        let is_kept = |place: &&u32| shown.kept.binary_search(place).is_ok();
        let culprit = *self.returns.iter().rfind(is_kept).expect("a contradiction has a culprit");
        let is_concurrent = |place: &&u32| {
            **place != culprit
                && !operations[**place as usize].precedes(operations[culprit as usize])
        };
        let index = |place: &u32| self.part.indices[*place as usize] as usize;
        let attempts = shown.failures.iter().filter_map(|failure| {
            let failed = operations[failure.operation as usize];
            let reason =
                self.part.model.mismatch(state(failure.state())?, &failed.input, failed.output()?);
            let before = failure.path.operations.iter().filter(is_concurrent).map(index).collect();
            Some(Attempt { before, failed: index(&failure.operation), reason })
        });
        let attempts: Vec<Attempt> = attempts.collect();
        let mut named = shown.kept.clone();
        if !is_sufficient {
            // The latest operations explain most.
            named = shown
                .failures
                .iter()
                .flat_map(|failure| &failure.path.operations)
                .copied()
                .collect();
        }
        named.retain(|&place| place != culprit);
        // `!` reverses the order.
        sort_by_time(&mut named, &|place| (!operations[place as usize].returned(), 0));
        named.dedup();
        named.truncate(OPERATIONS_MAX - 1);
        named.push(culprit);
        named.sort_unstable();
        let reason = attempts.first().map(|attempt| attempt.reason.clone());
        Evidence {
            unplaced: index(&culprit),
            reason: reason.unwrap_or_else(|| UNREACHABLE.to_owned()),
            longest: self.longest.iter().map(index).collect(),
            is_sufficient: is_sufficient && named.len() == shown.kept.len(),
            operations: named.iter().map(index).collect(),
            attempts,
            is_complete: shown.failures.len() < FAILURES_MAX,
            concurrent: self.concurrent(culprit),
        }
    }
}

impl<M: Model> Explainer<'_, '_, M> {
    /// The operations that may have changed the state during `culprit`.
    fn concurrent(&self, culprit: u32) -> Vec<usize> {
        let culprit = self.part.operations[culprit as usize];
        let operations = self.part.operations.iter().zip(&self.part.indices);
        let is_concurrent = |(operation, _): &(&&Operation<M::Input, M::Output>, &u32)| {
            operation.id != culprit.id
                && !operation.precedes(culprit)
                && !culprit.precedes(operation)
                && !self.part.model.is_read(&operation.input, operation.output())
        };
        operations.filter(is_concurrent).map(|(_, &index)| index as usize).collect()
    }
}

/// The reason if there is no attempt.
const UNREACHABLE: &str = "no earlier operation leads to a state that allows it";

/// The longest part without a register in which few contradictory operations are searched.
const SMALL_MAX: usize = 512;
