//! Constraints between transactions as a graph, and its cycles.
//!
//! A transaction is one node if it takes effect at one moment. Under snapshot isolation it has two:
//! it reads at its start and writes at its commit. Further nodes stand for sets of transactions, so
//! that the graph stays linear in the history.

use super::history::number;
use super::versions::NONE;
use std::collections::VecDeque;

/// Marks a constraint whose opposite leads to another cycle.
pub(super) const REFUTED: u32 = u32::MAX - 1;

/// Why one transaction comes before another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Kind {
    /// The second one overwrites the first one.
    WriteWrite,
    /// The second one reads what the first one wrote.
    WriteRead,
    /// The second one overwrites what the first one read.
    ReadWrite,
    /// The first one appended to the list that it read, and the second one appended later. It does
    /// not hold for read committed.
    Update,
    /// They belong to one process.
    Session,
    /// The first one returned before the second one was called.
    RealTime,
    /// The reader of the first one had seen the second one.
    Seen,
}

/// A constraint between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Edge {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) kind: Kind,
    /// The key, or the reader for [`Kind::Seen`]. [`NONE`] for the order of time.
    pub(super) about: u32,
    /// The guess that the constraint depends on, [`REFUTED`], or [`NONE`].
    pub(super) guess: u32,
}

impl Edge {
    pub(super) const fn new(from: u32, to: u32, kind: Kind, about: u32) -> Self {
        Self { from, to, kind, about, guess: NONE }
    }
}

/// The nodes of a graph. Transactions have the first numbers, and sets have the next ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Moments {
    /// A transaction has one node.
    One,
    /// A transaction has a start and a commit.
    Two,
}

#[derive(Debug)]
pub(super) struct Graph {
    moments: Moments,
    transactions: u32,
    /// The first edge of each node. It has one more entry.
    starts: Vec<u32>,
    edges: Vec<Edge>,
}

impl Graph {
    /// A graph of `transactions` transactions and `sets` sets.
    pub(super) fn new(
        moments: Moments,
        transactions: u32,
        sets: u32,
        edges: impl Iterator<Item = Edge> + Clone,
    ) -> Self {
        let mut graph = Self { moments, transactions, starts: Vec::new(), edges: Vec::new() };
        let nodes = match moments {
            Moments::One => transactions + sets,
            Moments::Two => transactions * 2 + sets,
        } as usize;
        let inner = (0..transactions)
            .filter(|_| moments == Moments::Two)
            .map(|it| Edge::new(2 * it, 2 * it + 1, Kind::Session, NONE));
        let placed = edges.map(|edge| graph.place(edge)).chain(inner);
        let mut starts = vec![0_u32; nodes + 1];
        for edge in placed.clone() {
            starts[edge.from as usize + 1] += 1;
        }
        for node in 0..nodes {
            starts[node + 1] += starts[node];
        }
        let mut next = starts.clone();
        let blank = Edge::new(0, 0, Kind::Session, NONE);
        let mut sorted = vec![blank; starts[nodes] as usize];
        for edge in placed {
            let place = &mut next[edge.from as usize];
            sorted[*place as usize] = edge;
            *place += 1;
        }
        (graph.starts, graph.edges) = (starts, sorted);
        graph
    }

    /// Moves an edge between transactions to their nodes.
    fn place(&self, edge: Edge) -> Edge {
        if self.moments == Moments::One {
            return edge;
        }
        let is_late = edge.kind == Kind::ReadWrite;
        let node = |it: u32, is_commit: bool| match it.checked_sub(self.transactions) {
            Some(set) => 2 * self.transactions + set,
            None => 2 * it + u32::from(is_commit),
        };
        Edge { from: node(edge.from, !is_late), to: node(edge.to, is_late), ..edge }
    }

    /// The transaction of a node, unless it is a set.
    fn transaction(&self, node: u32) -> Option<u32> {
        let it = if self.moments == Moments::Two { node / 2 } else { node };
        (it < self.transactions).then_some(it)
    }

    /// The number of nodes.
    pub(super) fn nodes(&self) -> usize {
        self.starts.len() - 1
    }

    /// The edges that leave a node.
    pub(super) fn edges(&self, node: u32) -> &[Edge] {
        let node = node as usize;
        &self.edges[self.starts[node] as usize..self.starts[node + 1] as usize]
    }

    /// The transactions in an order that all edges allow, the earliest by `rank` first. `None` if
    /// there is a cycle.
    pub(super) fn order(&self, rank: impl Fn(u32) -> i64) -> Option<Vec<u32>> {
        let mut missing = vec![0_u32; self.nodes()];
        for edge in &self.edges {
            missing[edge.to as usize] += 1;
        }
        // Sets need no turn of their own.
        let rank = |node| self.transaction(node).map_or(i64::MIN, &rank);
        let all = (0..).take(self.nodes());
        let free = all.filter(|node| missing[*node as usize] == 0);
        let mut free: std::collections::BinaryHeap<_> =
            free.map(|node| std::cmp::Reverse((rank(node), node))).collect();
        let mut order = Vec::with_capacity(self.transactions as usize);
        let mut placed = 0;
        while let Some(std::cmp::Reverse((_, node))) = free.pop() {
            placed += 1;
            let is_last = self.moments == Moments::One || node % 2 == 1;
            order.extend(self.transaction(node).filter(|_| is_last));
            for edge in self.edges(node) {
                let missing = &mut missing[edge.to as usize];
                *missing -= 1;
                if *missing == 0 {
                    free.push(std::cmp::Reverse((rank(edge.to), edge.to)));
                }
            }
        }
        (placed == self.nodes()).then_some(order)
    }

    /// All nodes in an order that all edges allow. `None` if there is a cycle.
    pub(super) fn sorted(&self) -> Option<Vec<u32>> {
        let mut missing = vec![0_u32; self.nodes()];
        for edge in &self.edges {
            missing[edge.to as usize] += 1;
        }
        let all = (0..).take(self.nodes());
        let mut order: Vec<u32> = all.filter(|node| missing[*node as usize] == 0).collect();
        let mut next = 0;
        while let Some(&node) = order.get(next) {
            next += 1;
            for edge in self.edges(node) {
                let missing = &mut missing[edge.to as usize];
                *missing -= 1;
                if *missing == 0 {
                    order.push(edge.to);
                }
            }
        }
        (order.len() == self.nodes()).then_some(order)
    }

    /// The strongly connected components with a cycle. Each one is a list of nodes.
    pub(super) fn components(&self) -> Vec<Vec<u32>> {
        const OPEN: u32 = 1 << 31;
        // Tarjan's algorithm. A node has its number while it is open, and `OPEN` when it is closed.
        let mut low = vec![0_u32; self.nodes()];
        let (mut stack, mut path) = (Vec::new(), Vec::new());
        let (mut count, mut found) = (0, Vec::new());
        for root in (0..).take(self.nodes()) {
            if low[root as usize] != 0 {
                continue;
            }
            path.push((root, 0, 0));
            while let Some((node, next, number)) = path.last_mut() {
                let index = *node as usize;
                if *next == 0 {
                    count += 1;
                    (*number, low[index]) = (count, count);
                    stack.push(*node);
                }
                if let Some(edge) = self.edges(*node).get(*next) {
                    *next += 1;
                    match low[edge.to as usize] {
                        0 => path.push((edge.to, 0, 0)),
                        OPEN => {}
                        other => low[index] = low[index].min(other),
                    }
                    continue;
                }
                let (node, number) = (*node, *number);
                path.pop();
                if low[index] == number {
                    let start = stack.iter().rposition(|it| *it == node).expect("it is open");
                    let is_loop = self.edges(node).iter().any(|edge| edge.to == node);
                    if start + 1 < stack.len() || is_loop {
                        found.push(stack[start..].to_vec());
                    }
                    stack.drain(start..).for_each(|it| low[it as usize] = OPEN);
                } else if let Some((parent, _, _)) = path.last() {
                    let parent = *parent as usize;
                    low[parent] = low[parent].min(low[index]);
                }
            }
        }
        found
    }

    /// The shortest cycle through one of `nodes`, which are a component. It has the fewest
    /// transactions. Long searches end early with the best cycle so far.
    pub(super) fn shortest_cycle(&self, nodes: &[u32]) -> Vec<Edge> {
        let mut search = Search::new(self, nodes.iter().copied());
        let mut best: Vec<Edge> = Vec::new();
        for &start in nodes.iter().filter(|node| self.transaction(**node).is_some()) {
            let limit = if best.is_empty() { u32::MAX } else { number(best.len()) };
            if let Some(cycle) = search.cycle(start, limit) {
                best = self.contract(&cycle);
            }
            if search.steps > STEPS_MAX && !best.is_empty() {
                break;
            }
        }
        best
    }

    /// The edges between transactions. Paths through sets become one edge.
    fn contract(&self, cycle: &[Edge]) -> Vec<Edge> {
        let mut edges: Vec<Edge> = Vec::new();
        let mut through: Option<Edge> = None;
        for edge in cycle {
            let mut edge = *edge;
            if let Some(first) = through.take() {
                edge.from = first.from;
                edge.guess = edge.guess.min(first.guess);
            }
            let Some(to) = self.transaction(edge.to) else {
                through = Some(edge);
                continue;
            };
            let from = self.transaction(edge.from).expect("a path begins at a transaction");
            if from != to {
                edges.push(Edge { from, to, ..edge });
            }
        }
        edges
    }
}

/// The number of edges that a search of the shortest cycle may follow.
const STEPS_MAX: u64 = 4_000_000;

/// Repeated breadth-first searches.
pub(super) struct Search<'a> {
    graph: &'a Graph,
    reached: Vec<Reached>,
    round: u32,
    steps: u64,
}

/// How a search reached a node.
#[derive(Debug, Clone, Copy)]
struct Reached {
    round: u32,
    /// The number of transactions before it.
    distance: u32,
    /// The last edge.
    edge: u32,
}

impl<'a> Search<'a> {
    /// Searches that stay among `nodes`.
    pub(super) fn new(graph: &'a Graph, nodes: impl IntoIterator<Item = u32>) -> Self {
        // Nodes outside of the component are never entered.
        let outside = Reached { round: u32::MAX, distance: 0, edge: 0 };
        let mut reached = vec![outside; graph.nodes()];
        for node in nodes {
            reached[node as usize].round = 0;
        }
        Self { graph, reached, round: 0, steps: 0 }
    }

    /// Whether a path leads from one node to the other, if it is among the first `nodes_max` nodes.
    pub(super) fn reaches(&mut self, from: u32, to: u32, nodes_max: usize) -> bool {
        self.round += 1;
        let mut queue = VecDeque::from([from]);
        let mut left = nodes_max;
        while let Some(node) = queue.pop_front() {
            if node == to {
                return true;
            }
            for edge in self.graph.edges(node) {
                let reached = &mut self.reached[edge.to as usize];
                if reached.round < self.round && left > 0 {
                    reached.round = self.round;
                    left -= 1;
                    queue.push_back(edge.to);
                }
            }
        }
        false
    }

    /// The shortest cycle through `start` with fewer than `limit` transactions.
    fn cycle(&mut self, start: u32, limit: u32) -> Option<Vec<Edge>> {
        self.round += 1;
        let mut queue = VecDeque::from([(start, 0)]);
        let mut is_first = true;
        while let Some((node, distance)) = queue.pop_front() {
            if distance >= limit {
                return None;
            }
            let is_start = std::mem::take(&mut is_first);
            if node == start && !is_start {
                return Some(self.path(start));
            }
            if !is_start && self.reached[node as usize].distance < distance {
                continue;
            }
            let first = self.graph.starts[node as usize];
            for (place, edge) in (first..).zip(self.graph.edges(node)) {
                self.steps += 1;
                let to = self.graph.transaction(edge.to);
                let is_free = to.is_none() || to == self.graph.transaction(node);
                let distance = distance + u32::from(!is_free);
                let reached = &mut self.reached[edge.to as usize];
                let is_better = reached.round < self.round
                    || reached.round == self.round && distance < reached.distance;
                if is_better {
                    *reached = Reached { round: self.round, distance, edge: place };
                    match is_free {
                        true => queue.push_front((edge.to, distance)),
                        false => queue.push_back((edge.to, distance)),
                    }
                }
            }
        }
        None
    }

    fn path(&self, start: u32) -> Vec<Edge> {
        let mut path = Vec::new();
        let mut node = start;
        loop {
            let edge = self.graph.edges[self.reached[node as usize].edge as usize];
            path.push(edge);
            node = edge.from;
            if node == start {
                path.reverse();
                return path;
            }
        }
    }
}
