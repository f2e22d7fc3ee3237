//! A small search that considers only some operations of a part as certain.
//!
//! Each other operation may have happened as recorded, or not at all. If the certain operations
//! have no order even then, they contradict each other, and the others are irrelevant.

use crate::engine::Meter;
use crate::engine::problem::Problem;
use crate::engine::space::Space;
use crate::engine::zones::writes;
use crate::hash::Map;
use crate::{RegisterStep, RegisterView, Resource};

/// No operation, or no node.
pub(super) const NONE: u32 = u32::MAX;

/// The largest number of failing orders that a search reports.
pub(super) const FAILURES_MAX: usize = 256;

/// The first states of a search.
#[derive(Debug, Clone, Copy)]
pub(super) enum Start<'a> {
    /// The initial state. The search covers all operations from the first one on.
    Initial,
    /// As `Initial`, if that state stands for all others. An uncertain operation can only narrow it
    /// down, so the search tries none there.
    AnyState,
    /// Any value that the register may have had when the first certain operation was called. So the
    /// search skips everything before it.
    ///
    /// Here uncertain operations may happen repeatedly. This makes fewer sets contradictory, and
    /// the search much faster.
    AnyValue(&'a RegisterView),
    /// The initial state, without any uncertain operation.
    Alone,
}

/// An order of certain operations and of those uncertain ones that it needs.
#[derive(Debug, Clone)]
pub(super) struct Path {
    pub(super) operations: Vec<u32>,
    /// The state before each operation, and the last one.
    pub(super) states: Vec<u32>,
}

/// An order that cannot continue.
#[derive(Debug, Clone)]
pub(super) struct Failure {
    /// The operation that fits nowhere.
    pub(super) operation: u32,
    pub(super) path: Path,
}

impl Failure {
    /// The state in which the operation fails.
    pub(super) fn state(&self) -> u32 {
        *self.path.states.last().expect("a path has a first state")
    }
}

/// The operation of `kept` that returns last.
pub(super) fn last(problem: &Problem, kept: &[u32]) -> u32 {
    let completed = kept.iter().filter(|&&operation| !problem.pending[operation as usize]);
    let last = completed.max_by_key(|&&operation| problem.returned[operation as usize]);
    *last.expect("only completed operations contradict each other")
}

/// A state and the open operations that have happened.
#[derive(Debug, Clone)]
struct Configuration {
    state: u32,
    /// Sorted.
    placed: Vec<u32>,
    node: u32,
}

/// The search.
pub(super) struct Local<'a, S> {
    pub(super) problem: &'a Problem,
    pub(super) space: S,
    pub(super) start: Start<'a>,
}

/// The data of one run.
#[derive(Debug, Default)]
struct Run {
    configurations: Vec<Configuration>,
    known: Map<(u32, Vec<u32>), ()>,
    /// The parent, operation and state of each node.
    nodes: Vec<(u32, u32, u32)>,
    /// Open certain operations.
    certain: Vec<u32>,
    /// Open uncertain operations that may change the state, by class.
    uncertain: Vec<(u32, u32)>,
    /// Whether operations were called after the last closure.
    is_open: bool,
}

impl Run {
    fn add(&mut self, state: u32, placed: Vec<u32>, parent: u32, operation: u32) {
        if self.known.insert((state, placed.clone()), ()).is_none() {
            let node = u32::try_from(self.nodes.len()).expect("memory for 2^32 nodes");
            self.nodes.push((parent, operation, state));
            self.configurations.push(Configuration { state, placed, node });
        }
    }

    /// Removes an operation that has returned. `must` drops all configurations without it.
    fn retire(&mut self, operation: u32, must: bool) {
        self.certain.retain(|&other| other != operation);
        self.uncertain.retain(|&(_, other)| other != operation);
        self.known.clear();
        for mut configuration in std::mem::take(&mut self.configurations) {
            match configuration.placed.binary_search(&operation) {
                Ok(place) => {
                    configuration.placed.remove(place);
                }
                Err(_) if must => continue,
                Err(_) => {}
            }
            let key = (configuration.state, configuration.placed.clone());
            if self.known.insert(key, ()).is_none() {
                self.configurations.push(configuration);
            }
        }
    }

    fn path(&self, mut node: u32) -> Path {
        let mut path = Path { operations: Vec::new(), states: Vec::new() };
        while node != NONE {
            let (parent, operation, state) = self.nodes[node as usize];
            path.states.push(state);
            if operation != NONE {
                path.operations.push(operation);
            }
            node = parent;
        }
        path.operations.reverse();
        path.states.reverse();
        path
    }
}

impl<S: Space> Local<'_, S> {
    /// Finds an order of the operations in `kept`, which are sorted. `None` if there is none.
    ///
    /// `failures` receives the orders in which the last one of them or a concurrent one fails, one
    /// for each state.
    pub(super) fn run(
        &mut self,
        kept: &[u32],
        meter: &mut Meter<'_>,
        mut failures: Option<&mut Vec<Failure>>,
    ) -> Result<Option<Path>, Resource> {
        let problem = self.problem;
        let last = last(problem, kept);
        let mut run = Run::default();
        let begin = self.enter(kept, &mut run);
        for event in &problem.events[begin..] {
            let index = event.operation();
            let operation = u32::try_from(index).expect("a history is indexed in 31 bits");
            let is_kept = kept.binary_search(&operation).is_ok();
            if !event.is_return() {
                run.is_open |= self.call(operation, is_kept, &mut run);
                continue;
            }
            if std::mem::take(&mut run.is_open) {
                self.close(&mut run, meter)?;
            }
            if is_kept && let Some(failures) = &mut failures {
                self.fail(&run, operation, last, failures);
            }
            // Few configurations cost no more than the event itself.
            meter.steps += run.configurations.len() as u64 / 8;
            run.retire(operation, is_kept);
            if run.configurations.is_empty() {
                return Ok(None);
            }
            if operation == last {
                break;
            }
        }
        Ok(Some(run.path(run.configurations[0].node)))
    }

    /// Reports all orders that `operation` ends, if they have or need `last`.
    fn fail(&mut self, run: &Run, operation: u32, last: u32, failures: &mut Vec<Failure>) {
        let class = self.space.class(operation as usize);
        let mut next = Vec::new();
        for configuration in &run.configurations {
            let state = configuration.state;
            let has = |operation: &u32| configuration.placed.binary_search(operation).is_ok();
            let is_known =
                |failure: &Failure| (failure.operation, failure.state()) == (operation, state);
            if failures.len() == FAILURES_MAX {
                return;
            }
            if has(&operation) || operation != last && !has(&last) || failures.iter().any(is_known)
            {
                continue;
            }
            next.clear();
            self.space.step(state, class, &mut next);
            // If the operation is possible, another configuration has it.
            if next.is_empty() {
                failures.push(Failure { operation, path: run.path(configuration.node) });
            }
        }
    }

    /// Adds the first configurations. Returns the first event.
    fn enter(&self, kept: &[u32], run: &mut Run) -> usize {
        let Start::AnyValue(view) = self.start else {
            for &state in self.space.initial() {
                run.add(state, Vec::new(), NONE, NONE);
            }
            return 0;
        };
        let problem = self.problem;
        let begin = problem.call[kept[0] as usize];
        let before = problem.call.partition_point(|&call| call < begin);
        // The last entry stands for the values that no operation has.
        let mut possible = vec![view.initial == RegisterView::UNKNOWN; view.values as usize + 1];
        if let Some(initial) = possible.get_mut(view.initial as usize) {
            *initial = true;
        }
        for index in 0..before {
            if let Some(value) = writes(view.steps[index]) {
                possible[value as usize] = true;
            }
        }
        for (operation, &returned) in (0_u32..).zip(&problem.returned[..before]) {
            if returned >= begin {
                self.call(operation, false, run);
            }
        }
        run.is_open = true;
        // Values that nothing in the window requires are equal to each other.
        let until = kept.iter().map(|&operation| problem.returned[operation as usize]).max();
        let until = problem.call.partition_point(|&call| Some(call) <= until);
        let mut required = vec![false; possible.len()];
        for index in 0..until {
            if problem.returned[index] >= begin
                && let RegisterStep::Read(value)
                | RegisterStep::ReadNot(value)
                | RegisterStep::Swap { from: value, .. } = view.steps[index]
            {
                required[value as usize] = true;
            }
        }
        let mut has_other = false;
        for (value, _) in (0_u32..).zip(&possible).filter(|(_, possible)| **possible) {
            if required[value as usize] || !std::mem::replace(&mut has_other, true) {
                run.add(value, Vec::new(), NONE, NONE);
            }
        }
        problem.position(begin)
    }

    /// Opens an operation. Returns whether it can change anything.
    fn call(&self, operation: u32, is_kept: bool, run: &mut Run) -> bool {
        let class = self.space.class(operation as usize);
        if is_kept {
            run.certain.push(operation);
            return true;
        }
        if matches!(self.start, Start::Alone) || self.space.is_read(class) {
            return false;
        }
        let place = run.uncertain.partition_point(|&other| other < (class, operation));
        run.uncertain.insert(place, (class, operation));
        true
    }

    /// Adds all configurations that open operations lead to.
    fn close(&mut self, run: &mut Run, meter: &mut Meter<'_>) -> Result<(), Resource> {
        let repeats = matches!(self.start, Start::AnyValue(_));
        let mut next = Vec::new();
        let mut index = 0;
        while index < run.configurations.len() {
            self.space.charge(meter);
            meter.check(run.nodes.len() * 64 + self.space.size())?;
            self.read(run, index);
            let Configuration { state, placed, node } = run.configurations[index].clone();
            index += 1;
            for place in 0..run.certain.len() {
                let operation = run.certain[place];
                let class = self.space.class(operation as usize);
                if let Err(at) = placed.binary_search(&operation)
                    && (!self.space.is_read(class) || self.space.may_be_unknown(state))
                {
                    meter.step();
                    next.clear();
                    self.space.step(state, class, &mut next);
                    for &after in &next {
                        let mut placed = placed.clone();
                        placed.insert(at, operation);
                        run.add(after, placed, node, operation);
                    }
                }
            }
            if matches!(self.start, Start::AnyState) && self.space.initial() == [state] {
                continue;
            }
            let mut tried = NONE;
            for place in 0..run.uncertain.len() {
                let (class, operation) = run.uncertain[place];
                let Err(at) = placed.binary_search(&operation) else { continue };
                if std::mem::replace(&mut tried, class) == class {
                    continue;
                }
                meter.step();
                next.clear();
                self.space.step(state, class, &mut next);
                for &after in &next {
                    let mut placed = placed.clone();
                    if !repeats {
                        placed.insert(at, operation);
                    }
                    run.add(after, placed, node, operation);
                }
            }
        }
        Ok(())
    }

    /// Places all certain reads that fit. Nothing is better than that.
    fn read(&mut self, run: &mut Run, index: usize) {
        let mut next = Vec::new();
        for place in 0..run.certain.len() {
            let operation = run.certain[place];
            let class = self.space.class(operation as usize);
            let configuration = &mut run.configurations[index];
            if let Err(at) = configuration.placed.binary_search(&operation)
                && self.space.is_read(class)
            {
                next.clear();
                self.space.step(configuration.state, class, &mut next);
                if next == [configuration.state] {
                    configuration.placed.insert(at, operation);
                    let node = u32::try_from(run.nodes.len()).expect("memory for 2^32 nodes");
                    run.nodes.push((configuration.node, operation, configuration.state));
                    configuration.node = node;
                }
            }
        }
    }
}
