//! Breadth-first search: all configurations of a level, then those of the next.

use super::paths::Paths;
use super::set::{Set, Shape};
use super::walk::Batch;
use super::{NONE, Walker, reveal};
use crate::Resource;
use crate::engine::space::Space;
use crate::engine::{Meter, Progress};

/// The search. It can be paused.
#[derive(Debug)]
pub(crate) struct Breadth {
    walker: Walker,
    /// The configurations of this level, and the number of them that were expanded.
    current: Set,
    expanded: usize,
    /// The configurations after the return of this level.
    next: Set,
    /// For each configuration of a set: its last node, and the last write if no operation has read
    /// it.
    current_tails: Vec<(u32, u32)>,
    next_tails: Vec<(u32, u32)>,
    paths: Paths,
    batch: Batch,
    entered: bool,
}

impl Breadth {
    pub(crate) fn new(walker: Walker) -> Self {
        let shape = Shape { open_words: walker.plan.open_words, row_size: walker.row_size() };
        Self {
            walker,
            current: Set::new(shape),
            expanded: 0,
            next: Set::new(shape),
            current_tails: Vec::new(),
            next_tails: Vec::new(),
            paths: Paths::default(),
            batch: Batch::default(),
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
            for place in 0..space.initial().len() {
                let state = space.initial()[place];
                let (row, operations) = self.walker.start(space, state);
                let node = self.paths.append(NONE, &operations);
                self.current.insert(0, state, &row, &self.walker.writes);
                self.current_tails.push((node, NONE));
            }
        }
        loop {
            if self.walker.is_done() {
                let path = self.paths.trace(self.current_tails[0].0);
                let is_write = |operation| Walker::is_blind_write(space, operation);
                return Ok(Progress::Order(reveal(&path, is_write)));
            }
            while self.expanded < self.current.len() {
                if meter.steps >= until {
                    return Ok(Progress::Paused);
                }
                space.charge(meter);
                meter.check(self.size() + space.size())?;
                self.expand_next(space, meter);
            }
            if self.next.len() == 0 {
                return Ok(Progress::Impossible(Some(self.walker.level)));
            }
            self.enter_next_level(space);
        }
    }

    /// The number of returns that some order explains.
    pub(crate) fn placed(&self) -> usize {
        self.walker.level
    }

    fn expand_next<S: Space>(&mut self, space: &mut S, meter: &mut Meter<'_>) {
        let index = self.expanded;
        if self.current.is_dead(index) {
            self.expanded += 1;
            return;
        }
        let (node, unread) = self.current_tails[index];
        let state = self.current.states[index];
        let mut batch = std::mem::take(&mut self.batch);
        batch.clear();
        let row = self.current.row(index).to_vec();
        if self.walker.is_placed(&row) {
            let mut row = row;
            let unread = self.walker.pass(&mut row, unread);
            self.add_next(state, &row, (node, unread));
        } else {
            self.walker.expand(space, meter, (state, unread), &row, &mut batch);
            self.add_children(node, &batch);
        }
        self.batch = batch;
        self.expanded += 1;
    }

    fn add_children(&mut self, node: u32, batch: &Batch) {
        let size = self.walker.row_size();
        for (place, child) in batch.children.iter().enumerate() {
            let row = &batch.rows[place * size..][..size];
            let operations = &batch.operations[child.operations.0..child.operations.1];
            let writes = &self.walker.writes;
            let (set, tails) = match child.passed {
                true => (&mut self.next, &mut self.next_tails),
                false => (&mut self.current, &mut self.current_tails),
            };
            if set.insert(0, child.state, row, writes) {
                tails.push((self.paths.append(node, operations), child.unread));
            }
        }
    }

    fn add_next(&mut self, state: u32, row: &[u64], tail: (u32, u32)) {
        if self.next.insert(0, state, row, &self.walker.writes) {
            self.next_tails.push(tail);
        }
    }

    /// Enters the next level: opens the operations called before its return, and places reads that
    /// fit.
    fn enter_next_level<S: Space>(&mut self, space: &mut S) {
        self.walker.advance();
        self.current.clear();
        self.current_tails.clear();
        self.expanded = 0;
        let mut operations = std::mem::take(&mut self.batch.operations);
        for index in 0..self.next.len() {
            if self.next.is_dead(index) {
                continue;
            }
            let (node, unread) = self.next_tails[index];
            let state = self.next.states[index];
            let mut row = self.next.row(index).to_vec();
            operations.clear();
            let seen = self.walker.place_reads(space, state, &mut row, &mut operations);
            let unread = if seen { NONE } else { unread };
            if self.current.insert(0, state, &row, &self.walker.writes) {
                self.current_tails.push((self.paths.append(node, &operations), unread));
            }
        }
        self.batch.operations = operations;
        self.next.clear();
        self.next_tails.clear();
        self.paths.collect(&mut self.current_tails);
    }

    fn size(&self) -> usize {
        self.walker.size() + self.current.size() + self.next.size() + self.paths.size()
    }
}
