//! Assigns a writer to each reader.

use super::{Core, sees, writes};
use crate::RegisterView;
use crate::engine::problem::Problem;

/// No operation, or no cluster.
pub(super) const NONE: u32 = u32::MAX;

/// The largest number of guesses. With more, hardly any order is valid.
const GUESSES_MAX: usize = 16;

/// The writer of the value that an operation read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The operation read no value.
    Nothing,
    /// The initial value.
    Initial,
    /// The value of this operation.
    Writer(u32),
}

impl Source {
    /// The number of the cluster. Cluster zero has the initial value.
    pub(super) fn cluster(self, written: &[u32]) -> Option<u32> {
        match self {
            Self::Nothing => None,
            Self::Initial => Some(0),
            Self::Writer(writer) => Some(written[writer as usize]),
        }
    }
}

/// The writers for all relevant operations.
#[derive(Debug)]
pub(super) struct Assignment {
    /// Whether the operation is relevant: it completed, or its value was read.
    pub(super) kept: Vec<bool>,
    /// The writer for each relevant operation.
    pub(super) sources: Vec<Source>,
    /// Whether every writer is certain.
    pub(super) exact: bool,
    /// The number of guessed writers.
    guesses: usize,
}

/// The writers of each value, by time of call.
struct Writers {
    writers: Vec<u32>,
    /// The latest return among the writers of a value up to this one.
    returned_max: Vec<i64>,
    starts: Vec<u32>,
}

impl Writers {
    fn new(problem: &Problem, view: &RegisterView) -> Self {
        let mut starts = vec![0_u32; view.values as usize + 1];
        for step in &view.steps {
            if let Some(value) = writes(*step) {
                starts[value as usize + 1] += 1;
            }
        }
        for value in 1..starts.len() {
            starts[value] += starts[value - 1];
        }
        let total = starts.last().map_or(0, |&total| total as usize);
        let mut places = starts.clone();
        let (mut writers, mut returned_max) = (vec![0; total], vec![i64::MIN; total]);
        for (operation, step) in (0_u32..).zip(&view.steps) {
            if let Some(value) = writes(*step) {
                let place = places[value as usize] as usize;
                places[value as usize] += 1;
                writers[place] = operation;
                let returned = problem.returned[operation as usize];
                returned_max[place] = match place > starts[value as usize] as usize {
                    true => returned.max(returned_max[place - 1]),
                    false => returned,
                };
            }
        }
        Self { writers, returned_max, starts }
    }

    fn range(&self, value: u32) -> (usize, usize) {
        (self.starts[value as usize] as usize, self.starts[value as usize + 1] as usize)
    }
}

struct Assigner<'a> {
    problem: &'a Problem,
    view: &'a RegisterView,
    writers: Writers,
    assignment: Assignment,
    /// Relevant pending operations without an assigned writer.
    unassigned: Vec<u32>,
}

impl Assignment {
    /// Assigns all writers. Returns a conflict if a reader has none, and `None` if that happens
    /// after a guess.
    pub(super) fn new(problem: &Problem, view: &RegisterView) -> Result<Self, Option<Core>> {
        let assignment = Self {
            kept: problem.pending.iter().map(|pending| !pending).collect(),
            sources: vec![Source::Nothing; problem.len()],
            exact: true,
            guesses: 0,
        };
        let writers = Writers::new(problem, view);
        let mut assigner = Assigner { problem, view, writers, assignment, unassigned: Vec::new() };
        assigner.assign_answered()?;
        if assigner.assignment.guesses > GUESSES_MAX {
            return Err(None);
        }
        while let Some(operation) = assigner.unassigned.pop() {
            if let Some(value) = sees(view.steps[operation as usize]) {
                let exact = assigner.assignment.exact;
                let assigned = assigner.assign(operation, value, None);
                assigned.map_err(|conflict| exact.then_some(conflict))?;
            }
        }
        Ok(assigner.assignment)
    }
}

impl Assigner<'_> {
    /// Assigns writers to completed operations in the order of their calls. A write is overwritten
    /// if another write was called after its return, and returned before the reader was called.
    fn assign_answered(&mut self) -> Result<(), Core> {
        let mut since = None;
        for event in &self.problem.events {
            let index = event.operation();
            let operation = u32::try_from(index).expect("a history is indexed in 31 bits");
            let step = self.view.steps[index];
            if event.is_return() {
                if writes(step).is_some() {
                    since = since.max(Some(self.problem.call[index]));
                }
            } else if let Some(value) = sees(step)
                && !self.problem.pending[index]
            {
                self.assign(operation, value, since)?;
            }
        }
        Ok(())
    }

    fn assign(&mut self, operation: u32, value: u32, overwritten: Option<i64>) -> Result<(), Core> {
        let until = self.problem.returned[operation as usize];
        let since = overwritten.unwrap_or(i64::MIN);
        let (start, end) = self.writers.range(value);
        let is_early = |writer: &u32| self.problem.call[*writer as usize] <= until;
        let end = start + self.writers.writers[start..end].partition_point(is_early);
        let mut found = None;
        let mut candidates = 0_u32;
        for place in (start..end).rev() {
            if self.writers.returned_max[place] < since || candidates > 1 {
                break;
            }
            let writer = self.writers.writers[place];
            let index = writer as usize;
            if self.problem.returned[index] >= since && writer != operation {
                found = found.or(Some(Source::Writer(writer)));
                candidates += 1;
            }
        }
        if value == self.view.initial && overwritten.is_none() {
            found = found.or(Some(Source::Initial));
            candidates += 1;
        }
        let Some(source) = found else {
            return Err(self.no_writer(operation));
        };
        self.assignment.exact &= candidates == 1;
        self.assignment.guesses += usize::from(candidates > 1);
        self.assignment.sources[operation as usize] = source;
        if let Source::Writer(writer) = source
            && !std::mem::replace(&mut self.assignment.kept[writer as usize], true)
        {
            self.unassigned.push(writer);
        }
        Ok(())
    }

    /// The completed operation that needs the value of `reader`, which has no possible writer.
    fn no_writer(&self, reader: u32) -> Core {
        if !self.problem.pending[reader as usize] {
            return vec![reader];
        }
        let sources = (0_u32..).zip(&self.assignment.sources);
        let seen_by = |(_, source): &(u32, &Source)| **source == Source::Writer(reader);
        sources.filter(seen_by).map(|(operation, _)| operation).take(1).collect()
    }
}
