//! Satisfies clauses whose literals are edges, without closing a cycle. It is conflict-driven
//! clause learning, with an [`Order`] as its theory.
//!
//! Its caller adds a clause only when the order violates it, and makes the decisions. That is why
//! this is no general solver: one would need all clauses at once, which are quadratic in the
//! writers of a key, and would have to decide every one of them.

use super::facts::NONE;
use super::history::number;
use super::order::Order;
use super::work::Work;
use crate::Resource;
use crate::hash::Map;
use std::ops::Not;

/// A variable or its negation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Literal(u32);

impl Not for Literal {
    type Output = Self;

    fn not(self) -> Self {
        Self(self.0 ^ 1)
    }
}

impl Literal {
    const fn variable(self) -> usize {
        (self.0 >> 1) as usize
    }
}

#[derive(Debug, Clone)]
struct Variable {
    /// For both literals, the edge that it adds, and the clauses that have it.
    edges: [Option<(u32, u32)>; 2],
    clauses: [Vec<u32>; 2],
    /// The literal that is true.
    value: Option<Literal>,
    level: usize,
    /// The clause that forced the variable's value, or [`NONE`] for a decision.
    reason: u32,
    is_marked: bool,
}

#[derive(Debug, Clone)]
struct Clause<T> {
    literals: Vec<Literal>,
    /// What the caller added the clause for. Other clauses forbid a cycle, or follow from their
    /// parents.
    rule: Option<T>,
    parents: Vec<u32>,
}

/// Why a search ends without an order.
#[derive(Debug)]
pub(super) enum Stop<T> {
    /// These rules contradict each other.
    Impossible(Vec<T>),
    Exhausted(Resource),
}

impl<T> From<Resource> for Stop<T> {
    fn from(resource: Resource) -> Self {
        Self::Exhausted(resource)
    }
}

#[derive(Debug)]
pub(super) struct Solver<'a, T> {
    pub(super) order: Order<'a>,
    variables: Vec<Variable>,
    pairs: Map<(u32, u32), Literal>,
    clauses: Vec<Clause<T>>,
    /// The true literals, and how many of them have had their effects.
    trail: Vec<Literal>,
    propagated: usize,
    /// The literal of each edge that was added to the order.
    causes: Vec<Literal>,
    /// Before each decision, the length of the trail and the number of added edges.
    decisions: Vec<(usize, usize)>,
    pub(super) conflicts: u64,
    bytes: usize,
}

impl<'a, T: Copy> Solver<'a, T> {
    pub(super) fn new(order: Order<'a>) -> Self {
        let (variables, pairs, clauses, trail, causes, decisions) = Default::default();
        let (propagated, conflicts, bytes) = (0, 0, 0);
        Self {
            order,
            variables,
            pairs,
            clauses,
            trail,
            propagated,
            causes,
            decisions,
            conflicts,
            bytes,
        }
    }

    /// Forgets all literals and clauses, but keeps the order.
    pub(super) fn reset(&mut self) {
        self.order.truncate(0);
        (self.variables, self.pairs, self.clauses) = Default::default();
        (self.trail, self.causes, self.decisions) = Default::default();
        (self.propagated, self.bytes) = (0, 0);
    }

    /// A new literal that adds this edge. Its negation adds none.
    pub(super) fn selector(&mut self, edge: Option<(u32, u32)>) -> Literal {
        let (clauses, value) = Default::default();
        let (edges, reason) = ([edge, None], NONE);
        self.variables.push(Variable { edges, clauses, value, level: 0, reason, is_marked: false });
        self.bytes += 2 * size_of::<Variable>();
        Literal(number(self.variables.len() - 1) << 1)
    }

    /// The literal that one node comes before another one.
    pub(super) fn before(&mut self, first: u32, second: u32) -> Literal {
        if first > second {
            return !self.before(second, first);
        }
        if let Some(&literal) = self.pairs.get(&(first, second)) {
            return literal;
        }
        let literal = self.selector(Some((first, second)));
        self.variables[literal.variable()].edges[1] = Some((second, first));
        self.pairs.insert((first, second), literal);
        literal
    }

    pub(super) fn value(&self, literal: Literal) -> Option<bool> {
        self.variables[literal.variable()].value.map(|value| value == literal)
    }

    pub(super) fn edge(&self, literal: Literal) -> Option<(u32, u32)> {
        self.variables[literal.variable()].edges[literal.0 as usize & 1]
    }

    pub(super) const fn has_decided(&self) -> bool {
        !self.decisions.is_empty()
    }

    /// Adds a clause, and returns its number. It has no effect before [`Solver::enforce`].
    pub(super) fn add(&mut self, literals: Vec<Literal>, rule: T) -> u32 {
        let clause = self.keep(Clause { literals, rule: Some(rule), parents: Vec::new() });
        self.watch(clause);
        clause
    }

    fn keep(&mut self, clause: Clause<T>) -> u32 {
        self.bytes += 2 * size_of::<Clause<T>>() + 12 * clause.literals.len();
        self.bytes += 4 * clause.parents.len();
        self.clauses.push(clause);
        number(self.clauses.len() - 1)
    }

    fn watch(&mut self, clause: u32) {
        for literal in &self.clauses[clause as usize].literals {
            self.variables[literal.variable()].clauses[literal.0 as usize & 1].push(clause);
        }
    }

    /// Makes an open literal false if its edge would close a cycle.
    pub(super) fn probe(&mut self, literal: Literal, work: &mut Work<'_>) {
        if self.value(literal).is_none()
            && let Some(clause) = self.cycle(literal, work)
        {
            self.assign(!literal, clause);
        }
    }

    /// The clause that forbids the cycle which the edge of a literal closes.
    fn cycle(&mut self, literal: Literal, work: &mut Work<'_>) -> Option<u32> {
        let (from, to) = self.edge(literal)?;
        // A cycle says more if it needs few edges that depend on decisions.
        let certain = self.decisions.first().map_or(self.causes.len(), |first| first.1);
        let certain = number(self.order.graph.all_edges().len() + certain);
        let path = self.order.path((to, from), |edge, _, _| edge >= certain, work)?;
        let causes = path.into_iter().filter_map(|edge| self.order.place(edge));
        let literals = causes.map(|place| !self.causes[place]).chain([!literal]).collect();
        Some(self.keep(Clause { literals, rule: None, parents: Vec::new() }))
    }

    /// Draws all conclusions from a clause and from earlier probes.
    pub(super) fn enforce(&mut self, clause: u32, work: &mut Work<'_>) -> Result<(), Stop<T>> {
        self.settle(work)?;
        if self.is_false(clause, work) {
            self.learn(clause, work)?;
        }
        self.settle(work)
    }

    /// Assumes an open literal.
    pub(super) fn decide(&mut self, literal: Literal, work: &mut Work<'_>) -> Result<(), Stop<T>> {
        self.decisions.push((self.trail.len(), self.order.added()));
        self.assign(literal, NONE);
        self.settle(work)
    }

    fn assign(&mut self, literal: Literal, reason: u32) {
        let variable = &mut self.variables[literal.variable()];
        (variable.value, variable.level) = (Some(literal), self.decisions.len());
        variable.reason = reason;
        self.trail.push(literal);
    }

    /// Whether all literals of a clause are false. If all but an open one are, it becomes true.
    fn is_false(&mut self, clause: u32, work: &mut Work<'_>) -> bool {
        let mut open = None;
        for &literal in &self.clauses[clause as usize].literals {
            work.add(1);
            match self.value(literal) {
                Some(false) => {}
                None if open.is_none() => open = Some(literal),
                Some(true) | None => return false,
            }
        }
        open.map(|literal| self.assign(literal, clause)).is_none()
    }

    fn settle(&mut self, work: &mut Work<'_>) -> Result<(), Stop<T>> {
        while let Some(conflict) = self.propagate(work) {
            self.learn(conflict, work)?;
            work.check()?;
        }
        if self.bytes > work.budget.bytes {
            return Err(Resource::Bytes.into());
        }
        Ok(work.check()?)
    }

    /// Lets the true literals have their effects. Returns a clause that is false then.
    fn propagate(&mut self, work: &mut Work<'_>) -> Option<u32> {
        while let Some(&literal) = self.trail.get(self.propagated) {
            self.propagated += 1;
            work.add(16);
            if let Some((from, to)) = self.edge(literal) {
                if !self.order.add(from, to, work) {
                    return self.cycle(literal, work);
                }
                self.causes.push(literal);
            }
            let side = (!literal).0 as usize & 1;
            for place in 0..self.variables[literal.variable()].clauses[side].len() {
                let clause = self.variables[literal.variable()].clauses[side][place];
                if self.is_false(clause, work) {
                    return Some(clause);
                }
            }
        }
        None
    }

    /// Keeps only this number of decisions.
    fn backtrack(&mut self, level: usize) {
        let Some(&(length, edges)) = self.decisions.get(level) else { return };
        for literal in self.trail.drain(length..) {
            self.variables[literal.variable()].value = None;
        }
        self.propagated = length;
        self.order.truncate(edges);
        self.causes.truncate(edges);
        self.decisions.truncate(level);
    }

    fn level(&self, literals: &[Literal]) -> usize {
        literals.iter().map(|it| self.variables[it.variable()].level).max().unwrap_or(0)
    }

    /// Learns the clause of the first unique implication point, and jumps back to where it acts.
    fn learn(&mut self, conflict: u32, work: &mut Work<'_>) -> Result<(), Stop<T>> {
        self.conflicts += 1;
        let level = self.level(&self.clauses[conflict as usize].literals);
        self.backtrack(level);
        if level == 0 {
            return Err(Stop::Impossible(self.core(conflict)));
        }
        let (mut literals, mut parents) = (Vec::new(), vec![conflict]);
        let (mut open, mut place) = (0, self.trail.len());
        let point = loop {
            let clause = &self.clauses[parents[parents.len() - 1] as usize];
            work.add(4 * clause.literals.len());
            for &literal in &clause.literals {
                let variable = &mut self.variables[literal.variable()];
                if variable.value == Some(literal) || variable.level == 0 || variable.is_marked {
                    continue;
                }
                variable.is_marked = true;
                if variable.level == level { open += 1 } else { literals.push(literal) }
            }
            let is_marked = |it: &Literal| self.variables[it.variable()].is_marked;
            place = self.trail[..place].iter().rposition(is_marked).expect("one is open");
            let variable = &mut self.variables[self.trail[place].variable()];
            variable.is_marked = false;
            open -= 1;
            if open == 0 {
                break self.trail[place];
            }
            parents.push(variable.reason);
        };
        literals.iter().for_each(|it| self.variables[it.variable()].is_marked = false);
        self.backtrack(self.level(&literals));
        literals.push(!point);
        let clause = self.keep(Clause { literals, rule: None, parents });
        self.watch(clause);
        self.assign(!point, clause);
        Ok(())
    }

    /// The rules from which a clause that is false without decisions follows.
    fn core(&self, conflict: u32) -> Vec<T> {
        let mut is_used = vec![false; self.clauses.len()];
        let (mut open, mut rules) = (vec![conflict], Vec::new());
        while let Some(index) = open.pop() {
            if std::mem::replace(&mut is_used[index as usize], true) {
                continue;
            }
            let clause = &self.clauses[index as usize];
            let refuted = clause.literals.iter().filter(|it| self.value(**it) == Some(false));
            open.extend(refuted.map(|it| self.variables[it.variable()].reason));
            open.extend(&clause.parents);
            rules.extend(clause.rule);
        }
        rules
    }
}
