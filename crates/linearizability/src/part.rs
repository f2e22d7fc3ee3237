//! The part of a history with one key, and the choice of its engines.

mod cases;

use crate::engine::plain::Plain;
use crate::engine::problem::Problem;
use crate::engine::queue_space::QueueSpace;
use crate::engine::race::{self, Runners};
use crate::engine::space::{ModelSpace, RegisterSpace, Space};
use crate::engine::stack_space::StackSpace;
use crate::engine::zones::{self, Zones};
use crate::engine::{Meter, Outcome, queues, sets, stacks};
use crate::{History, Model, Operation, RegisterView};
use std::collections::BTreeMap;

/// The engines for a part. All of them give the same verdict, if they give one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Engine {
    /// The fastest engines for the part. Other values are for benchmarks and tests.
    #[default]
    Auto,
    /// Like [`Engine::Auto`], but without the shortcut for tiny parts.
    #[cfg(test)]
    LongPart,
    /// Depth-first search with memoization only.
    #[cfg(any(test, feature = "bench"))]
    Plain,
    /// Both searches in turn, without sorting.
    #[cfg(test)]
    Search,
    /// Breadth-first search only.
    #[cfg(test)]
    Breadth,
    /// Depth-first search with all reductions only.
    #[cfg(test)]
    Depth,
    /// Like [`Engine::Breadth`], without treating the model as a register.
    #[cfg(test)]
    BreadthOfModel,
    /// Like [`Engine::Depth`], without treating the model as a register.
    #[cfg(test)]
    DepthOfModel,
}

impl Engine {
    /// Whether the engine sorts operations and tries the plain search first.
    const fn is_complete(self) -> bool {
        match self {
            Self::Auto => true,
            #[cfg(test)]
            Self::LongPart => true,
            #[cfg(any(test, feature = "bench"))]
            _ => false,
        }
    }

    /// Whether the engine treats `problem` as a long one.
    fn is_long(self, problem: &Problem) -> bool {
        match self {
            Self::Auto => problem.len() > LONG,
            #[cfg(test)]
            Self::LongPart => true,
            #[cfg(any(test, feature = "bench"))]
            _ => false,
        }
    }

    /// Whether the engine ignores that a model is a register.
    const fn is_for_model(self) -> bool {
        match self {
            Self::Auto => false,
            #[cfg(any(test, feature = "bench"))]
            Self::Plain => true,
            #[cfg(test)]
            Self::LongPart | Self::Search | Self::Breadth | Self::Depth => false,
            #[cfg(test)]
            Self::BreadthOfModel | Self::DepthOfModel => true,
        }
    }
}

#[cfg(test)]
impl Engine {
    /// All engines.
    pub(crate) const ALL: [Self; 8] = [
        Self::Auto,
        Self::LongPart,
        Self::Plain,
        Self::Search,
        Self::Breadth,
        Self::Depth,
        Self::BreadthOfModel,
        Self::DepthOfModel,
    ];
}

/// The operations of one key, by time of call.
#[derive(Debug)]
pub(crate) struct Part<'a, M: Model> {
    pub(crate) model: &'a M,
    pub(crate) key: M::Key,
    pub(crate) operations: Vec<&'a Operation<M::Input, M::Output>>,
    /// The index of each operation in the history.
    pub(crate) indices: Vec<u32>,
}

/// The parts of a history, by key.
pub(crate) fn split<'a, M: Model>(
    model: &'a M,
    history: &'a History<M::Input, M::Output>,
) -> Vec<Part<'a, M>> {
    let operations = history.operations();
    let mut keys: BTreeMap<M::Key, Vec<u32>> = BTreeMap::new();
    for (index, operation) in (0_u32..).zip(operations) {
        keys.entry(model.key(&operation.input)).or_default().push(index);
    }
    keys.into_iter().map(|(key, indices)| Part::new(model, history, key, indices)).collect()
}

/// Sorts operations by a pair of times. It knows no model, so it is compiled once for all of them.
pub(crate) fn sort_by_time(operations: &mut [u32], times: &dyn Fn(u32) -> (i64, i64)) {
    // Looking the times up for each comparison would miss the processor's cache in a long history.
    operations.sort_by_cached_key(|&operation| times(operation));
}

impl<'a, M: Model> Part<'a, M> {
    fn new(
        model: &'a M,
        history: &'a History<M::Input, M::Output>,
        key: M::Key,
        mut indices: Vec<u32>,
    ) -> Self {
        let operations = history.operations();
        sort_by_time(&mut indices, &|index| {
            let operation = &operations[index as usize];
            (operation.call, operation.returned())
        });
        let operations = indices.iter().map(|&index| &operations[index as usize]).collect();
        Self { model, key, operations, indices }
    }

    /// The part with this key.
    pub(crate) fn of(
        model: &'a M,
        history: &'a History<M::Input, M::Output>,
        key: &M::Key,
    ) -> Self {
        let operations = (0_u32..).zip(history.operations());
        let is_in = |(_, operation): &(u32, &Operation<M::Input, M::Output>)| {
            model.key(&operation.input) == *key
        };
        let indices = operations.filter(is_in).map(|(index, _)| index).collect();
        Self::new(model, history, key.clone(), indices)
    }

    /// Whether the part is linearizable.
    pub(crate) fn decide(&self, engine: Engine, meter: &mut Meter<'_>) -> Outcome {
        let cases = match engine.is_for_model() {
            true => Vec::new(),
            false => self.model.initial_cases(&self.key, &self.operations),
        };
        match cases.is_empty() {
            true => self.decide_from(None, engine, meter),
            false => self.decide_cases(&cases, engine, meter),
        }
    }

    /// The initial state in one of the model's cases, or without a case.
    pub(crate) fn initial(&self, case: Option<&M::State>) -> M::State {
        case.map_or_else(|| self.model.initial(&self.key), Clone::clone)
    }

    /// The part as a register in one of the model's cases, or without a case.
    pub(crate) fn as_register(&self, case: Option<&M::State>) -> Option<RegisterView> {
        let view = match case {
            Some(initial) => self.model.as_register_from(initial, &self.operations),
            None => self.model.as_register(&self.key, &self.operations),
        };
        view.inspect(|view| assert_eq!(view.steps.len(), self.operations.len()))
    }

    /// Decides the part in one of the model's cases, or without a case.
    fn decide_from(
        &self,
        case: Option<&M::State>,
        engine: Engine,
        meter: &mut Meter<'_>,
    ) -> Outcome {
        let problem = Problem::new(&self.operations);
        let failures_max = match (problem.len(), problem.open_max) {
            (..=SHORT, _) | (..=MEDIUM, ..=FEW_OPEN) => SHORT_FAILURES,
            (_, ..=FEW_OPEN) => FEW_OPEN_FAILURES,
            _ => 0,
        };
        if !engine.is_for_model()
            && let Some(steps) = self.model.as_queue(&self.key, &self.operations)
        {
            let (fresh, sort) = (|| QueueSpace::new(&steps), || queues::decide(&problem, &steps));
            return decide_queue(&problem, (fresh, sort), failures_max, engine, meter);
        }
        if !engine.is_for_model()
            && let Some(steps) = self.model.as_stack(&self.key, &self.operations)
        {
            let (fresh, sort) = (|| StackSpace::new(&steps), || stacks::decide(&problem, &steps));
            return decide_queue(&problem, (fresh, sort), failures_max, engine, meter);
        }
        if engine.is_complete()
            && let Some(outcome) = self.decide_set(&problem)
        {
            return outcome;
        }
        let fresh = || ModelSpace::new(self.model, self.initial(case), &self.operations);
        let begin = || {
            let space = fresh();
            let plain = Plain::new(&problem, &space, engine.is_complete());
            (space, plain)
        };
        let mut begun = None;
        if engine == Engine::Auto && failures_max > 0 {
            let (space, plain) = begun.insert(begin());
            if let Some(outcome) = try_plain(plain, space, failures_max, meter) {
                return outcome;
            }
        }
        if !engine.is_for_model()
            && let Some(view) = self.as_register(case)
        {
            return decide_register(&problem, view, begun, engine, meter);
        }
        let is_read = |it: &&Operation<_, _>| self.model.is_read(&it.input, it.output());
        if engine.is_long(&problem) && self.operations.iter().any(is_read) {
            // The plain search does not place reads as soon as they fit, so it backtracks all along.
            drop(begun);
            return race::search(&problem, &mut fresh(), Runners::DepthAhead, meter);
        }
        search_all(&problem, begun.unwrap_or_else(begin), fresh, engine, meter)
    }
}

impl<M: Model> Part<'_, M> {
    /// Decides a set that only grows.
    fn decide_set(&self, problem: &Problem) -> Option<Outcome> {
        let steps = self.model.as_set(&self.key, &self.operations)?;
        sets::decide(problem, &steps).outcome()
    }
}

/// Decides a register: by sorting, by a short search, or by a long search. `begun` is a short
/// search that can continue.
fn decide_register<S: Space>(
    problem: &Problem,
    mut view: RegisterView,
    begun: Option<(S, Plain<'_>)>,
    engine: Engine,
    meter: &mut Meter<'_>,
) -> Outcome {
    let initial = zones::initial::values(problem, &view);
    if engine.is_complete() {
        if let Some(outcome) = zones::initial::decide(problem, &mut view, &initial).outcome() {
            return outcome;
        }
        let failures_max =
            if problem.len() <= LONG { REGISTER_FAILURES } else { LONG_REGISTER_FAILURES };
        let outcome = match begun {
            Some((mut space, mut plain)) => try_plain(&mut plain, &mut space, failures_max, meter),
            None => {
                let mut space = RegisterSpace::without_classes(&view, &initial);
                let mut plain = Plain::new(problem, &space, true);
                try_plain(&mut plain, &mut space, failures_max, meter)
            }
        };
        if let Some(outcome) = outcome {
            return outcome;
        }
    }
    search(problem, &mut RegisterSpace::new(&view, &initial), engine, meter)
}

/// Decides a queue or a stack: by a short search, by sorting, or by a long search.
fn decide_queue<S: Space>(
    problem: &Problem,
    (fresh, sort): (impl Fn() -> S, impl FnOnce() -> Zones),
    failures_max: usize,
    engine: Engine,
    meter: &mut Meter<'_>,
) -> Outcome {
    let begin = || {
        let space = fresh();
        let plain = Plain::new(problem, &space, engine.is_complete());
        (space, plain)
    };
    let mut begun = None;
    if engine == Engine::Auto && failures_max > 0 {
        let (space, plain) = begun.insert(begin());
        if let Some(outcome) = try_plain(plain, space, failures_max, meter) {
            return outcome;
        }
    }
    if engine.is_complete()
        && let Some(outcome) = sort().outcome()
    {
        return outcome;
    }
    search_all(problem, begun.unwrap_or_else(begin), &fresh, engine, meter)
}

/// Runs the plain search for a while, and then the others.
fn search_all<S: Space>(
    problem: &Problem,
    (mut space, mut plain): (S, Plain<'_>),
    fresh: impl FnOnce() -> S,
    engine: Engine,
    meter: &mut Meter<'_>,
) -> Outcome {
    #[cfg(any(test, feature = "bench"))]
    if engine == Engine::Plain {
        return plain.run(&mut space, usize::MAX, meter);
    }
    if engine.is_complete()
        && let Some(outcome) = try_plain(&mut plain, &mut space, MODEL_FAILURES, meter)
    {
        return outcome;
    }
    // The plain search may have used up the memory.
    drop((space, plain));
    search(problem, &mut fresh(), engine, meter)
}

/// The number of failed configurations after which the plain search ends. The other searches have
/// more reductions, but without a register most of them do not apply.
const REGISTER_FAILURES: usize = 1 << 15;
const MODEL_FAILURES: usize = 1 << 20;

/// In longer parts, the reductions of the other searches soon pay off.
const LONG: usize = 1 << 10;
const LONG_REGISTER_FAILURES: usize = 1 << 8;

/// For short parts, and for those with few open operations, the plain search runs first.
const SHORT: usize = 48;
const MEDIUM: usize = 256;
const SHORT_FAILURES: usize = 1 << 12;
const FEW_OPEN: usize = 5;
const FEW_OPEN_FAILURES: usize = 1 << 6;

fn try_plain<S: Space>(
    plain: &mut Plain<'_>,
    space: &mut S,
    failures_max: usize,
    meter: &mut Meter<'_>,
) -> Option<Outcome> {
    match meter.within(meter.left() / 2, |meter| plain.run(space, failures_max, meter)) {
        outcome @ (Outcome::Order(_) | Outcome::Impossible { .. }) => Some(outcome),
        Outcome::Exhausted { .. } => None,
    }
}

fn search<S: Space>(
    problem: &Problem,
    space: &mut S,
    engine: Engine,
    meter: &mut Meter<'_>,
) -> Outcome {
    let runners = match engine {
        Engine::Auto => Runners::Both,
        #[cfg(test)]
        Engine::LongPart => Runners::Both,
        #[cfg(any(test, feature = "bench"))]
        Engine::Plain => unreachable!("the plain search has returned already"),
        #[cfg(test)]
        Engine::Search => Runners::Both,
        #[cfg(test)]
        Engine::Breadth | Engine::BreadthOfModel => Runners::Breadth,
        #[cfg(test)]
        Engine::Depth | Engine::DepthOfModel => Runners::Depth,
    };
    race::search(problem, space, runners, meter)
}
