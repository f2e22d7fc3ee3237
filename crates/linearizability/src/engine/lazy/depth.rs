//! Depth-first search with memoization of configurations.
//!
//! Each pending operation can be used only once. So a configuration that uses one more of them
//! waits until the search without it has backtracked by some levels.

use super::paths::Paths;
use super::set::{Set, Shape};
use super::walk::{Batch, Child};
use super::{NONE, Walker, reveal};
use crate::Resource;
use crate::engine::space::Space;
use crate::engine::{Meter, Progress};

/// A waiting configuration. Its row is on a separate stack.
#[derive(Debug, Clone, Copy)]
struct Waiting {
    level: usize,
    state: u32,
    unread: u32,
    /// The last node of the configuration's path.
    node: u32,
}

/// The waiting configurations that use the same number of pending operations.
#[derive(Debug, Default)]
struct Stack {
    waiting: Vec<Waiting>,
    rows: Vec<u64>,
}

/// The largest number of stacks. The last one has all configurations that use more operations.
const STACKS_MAX: usize = 64;

/// The number of levels that the search backtracks before it uses another pending operation.
const PENDING_COST: usize = 16;

/// Decides when a search without progress backtracks far. The choice to revise may be many levels
/// before the dead end that it causes.
#[derive(Debug, Clone, Copy)]
struct Patience {
    /// The number of visits at which the search backtracks.
    until: u64,
    steps: u64,
    levels: usize,
}

impl Patience {
    fn new(now: u64) -> Self {
        Self { until: now + PATIENCE, steps: PATIENCE, levels: LEVELS_BACK }
    }

    fn back_off(&mut self, now: u64) {
        self.steps *= 2;
        self.levels *= 2;
        self.until = now + self.steps;
    }
}

/// The initial limits: steps without progress, and levels to backtrack. Both double until there is
/// progress.
const PATIENCE: u64 = 1 << 13;
const LEVELS_BACK: usize = 16;

/// The search. It can be paused.
#[derive(Debug)]
pub(crate) struct Depth {
    walker: Walker,
    visited: Set,
    stacks: Vec<Stack>,
    /// Postponed configurations, with their stacks. The search returns to them last.
    postponed: Vec<Stack>,
    /// The number of visited configurations.
    visits: u64,
    patience: Patience,
    paths: Paths,
    placed_max: usize,
    batch: Batch,
    row: Vec<u64>,
    entered: bool,
}

impl Depth {
    pub(crate) fn new(walker: Walker) -> Self {
        let shape = Shape { open_words: walker.plan.open_words, row_size: walker.row_size() };
        Self {
            walker,
            visited: Set::new(shape),
            stacks: Vec::new(),
            postponed: Vec::new(),
            visits: 0,
            patience: Patience::new(0),
            paths: Paths::default(),
            placed_max: 0,
            batch: Batch::default(),
            row: Vec::new(),
            entered: false,
        }
    }

    /// Searches until there is a result, the meter shows `until` steps, or the budget runs out.
    pub(crate) fn run<S: Space>(
        &mut self,
        space: &mut S,
        meter: &mut Meter<'_>,
        until: u64,
    ) -> Result<Progress, Resource> {
        if !self.entered {
            self.entered = true;
            for place in (0..space.initial().len()).rev() {
                let state = space.initial()[place];
                let (row, operations) = self.walker.start(space, state);
                let node = self.paths.append(NONE, &operations);
                self.push(&row, 0, Waiting { level: 0, state, unread: NONE, node });
            }
        }
        while let Some(used) = self.next() {
            if meter.steps >= until {
                return Ok(Progress::Paused);
            }
            if self.visits >= self.patience.until {
                self.patience.back_off(self.visits);
                self.postpone(used);
                continue;
            }
            self.visits += 1;
            space.charge(meter);
            meter.check(self.size() + space.size())?;
            meter.step();
            let waiting = self.take(used);
            if let Some(node) = self.visit(space, meter, waiting, used) {
                let is_write = |operation| Walker::is_blind_write(space, operation);
                return Ok(Progress::Order(reveal(&self.paths.trace(node), is_write)));
            }
        }
        Ok(Progress::Impossible(None))
    }

    /// The largest number of returns that any configuration explained.
    pub(crate) fn placed(&self) -> usize {
        self.placed_max
    }

    /// Forgets which configurations were visited, so that the memo stays small while the search
    /// advances. If the search goes back, it visits them once more.
    pub(crate) fn forget(&mut self) {
        self.visited.clear();
    }

    /// Postpones the latest configurations of a stack.
    fn postpone(&mut self, used: usize) {
        let size = self.walker.row_size();
        let stack = &mut self.stacks[used];
        let floor = self.placed_max.saturating_sub(self.patience.levels);
        let kept = stack.waiting.iter().rposition(|waiting| waiting.level <= floor);
        let kept = kept.map_or(0, |last| last + 1);
        // Without an earlier configuration, nothing remains to continue from.
        if kept > 0 && kept < stack.waiting.len() {
            let rows = stack.rows.split_off(kept * size);
            self.postponed.push(Stack { waiting: stack.waiting.split_off(kept), rows });
        }
    }

    /// The stack with the most promising configuration. Postponed configurations follow at the end.
    fn next(&mut self) -> Option<usize> {
        self.best().or_else(|| {
            self.stacks = vec![self.postponed.pop()?];
            self.best()
        })
    }

    fn best(&self) -> Option<usize> {
        let tops = self.stacks.iter().enumerate().filter_map(|(used, stack)| {
            let top = stack.waiting.last()?;
            Some((top.level + (STACKS_MAX - used) * PENDING_COST, std::cmp::Reverse(used)))
        });
        tops.max().map(|(_, used)| used.0)
    }

    fn push(&mut self, row: &[u64], used: usize, waiting: Waiting) {
        let used = used.min(STACKS_MAX - 1);
        while self.stacks.len() <= used {
            self.stacks.push(Stack::default());
        }
        self.stacks[used].rows.extend_from_slice(row);
        self.stacks[used].waiting.push(waiting);
    }

    /// Takes a configuration from its stack and restores its level.
    fn take(&mut self, used: usize) -> Waiting {
        let stack = &mut self.stacks[used];
        let waiting = stack.waiting.pop().expect("the stack has a top");
        let start = stack.rows.len() - self.walker.row_size();
        self.row.clear();
        self.row.extend_from_slice(&stack.rows[start..]);
        stack.rows.truncate(start);
        while self.walker.level < waiting.level {
            self.walker.advance();
        }
        while self.walker.level > waiting.level {
            self.walker.retreat();
        }
        waiting
    }

    /// Advances as far as the placed operations allow, and pushes all successors. Returns the last
    /// node at the end of the history.
    fn visit<S: Space>(
        &mut self,
        space: &mut S,
        meter: &mut Meter<'_>,
        waiting: Waiting,
        used: usize,
    ) -> Option<u32> {
        let Waiting { state, mut unread, mut node, .. } = waiting;
        let mut row = std::mem::take(&mut self.row);
        let mut batch = std::mem::take(&mut self.batch);
        batch.clear();
        loop {
            if self.walker.place_reads(space, state, &mut row, &mut batch.operations) {
                unread = NONE;
            }
            if self.walker.is_done() {
                return Some(self.paths.append(node, &batch.operations));
            }
            if !self.walker.is_placed(&row) {
                break;
            }
            unread = self.walker.pass(&mut row, unread);
            self.walker.advance();
        }
        node = self.paths.append(node, &batch.operations);
        batch.clear();
        if self.placed_max < self.walker.level {
            self.placed_max = self.walker.level;
            self.patience = Patience::new(self.visits);
        }
        let level = u32::try_from(self.walker.level).expect("a history is indexed in 31 bits");
        if self.visited.insert(level, state, &row, &self.walker.writes) {
            self.walker.expand(space, meter, (state, unread), &row, &mut batch);
            self.push_children(&batch, node, used);
        }
        self.batch = batch;
        self.row = row;
        None
    }

    /// Pushes all children. The last one is visited next: it should be past this level, and explain
    /// as many reads as possible.
    fn push_children(&mut self, batch: &Batch, parent: u32, used: usize) {
        let size = self.walker.row_size();
        let mut children: Vec<(usize, &Child)> = batch.children.iter().enumerate().rev().collect();
        children.sort_by_key(|(_, child)| (child.passed, child.operations.1 - child.operations.0));
        for (place, child) in children {
            let operations = &batch.operations[child.operations.0..child.operations.1];
            let waiting = Waiting {
                level: self.walker.level + usize::from(child.passed),
                state: child.state,
                unread: child.unread,
                node: self.paths.append(parent, operations),
            };
            let row = &batch.rows[place * size..][..size];
            self.push(row, used + usize::from(child.is_pending), waiting);
        }
    }

    fn size(&self) -> usize {
        let stacks = self.stacks.iter().chain(&self.postponed);
        let waiting: usize = stacks
            .map(|stack| {
                stack.rows.capacity() * 8 + stack.waiting.capacity() * size_of::<Waiting>()
            })
            .sum();
        self.walker.size() + self.visited.size() + self.paths.size() + waiting
    }
}
