//! Constraints between transactions as a graph, and its cycles.
//!
//! A transaction is one node if it takes effect at one moment. Under snapshot isolation it has two:
//! it reads at its start and writes at its commit. Further nodes stand for sets of transactions, so
//! that the graph stays linear in the history.

use super::facts::NONE;
use super::history::number;
use super::work::Work;
use std::collections::VecDeque;

/// Why one transaction comes before another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The second one overwrites the first one.
    WriteWrite(Ground),
    /// The second one reads what the first one wrote.
    WriteRead,
    /// The second one overwrites what the first one read.
    ReadWrite(Ground),
    /// Both transactions belong to one process.
    Session,
    /// The first one returned before the second one was called.
    RealTime,
}

/// How the order of two versions is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ground {
    /// A list shows the order of the two versions, or the first one is the initial version.
    Shown,
    /// The writer of the second one read the first one.
    Update,
    /// The store reported the order of the two versions.
    Versions,
    /// A reader of the second one had seen the writer of the first one.
    Seen,
    /// The order of the two versions is assumed.
    Case,
}

/// A constraint between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Edge {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) kind: Kind,
    /// The index of the read that the edge follows from. If it has none, the key or [`NONE`].
    pub(super) about: u32,
}

impl Edge {
    pub(super) const fn new(from: u32, to: u32, kind: Kind, about: u32) -> Self {
        Self { from, to, kind, about }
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
    pub(super) fn place(&self, edge: Edge) -> Edge {
        match edge.kind {
            Kind::ReadWrite(_) => {
                Edge { from: self.start(edge.from), to: self.commit(edge.to), ..edge }
            }
            Kind::WriteWrite(_) | Kind::WriteRead | Kind::Session | Kind::RealTime => {
                Edge { from: self.commit(edge.from), to: self.start(edge.to), ..edge }
            }
        }
    }

    /// The node at which a transaction reads, or that of a set.
    pub(super) fn start(&self, it: u32) -> u32 {
        if self.moments == Moments::One { it } else { it + it.min(self.transactions) }
    }

    /// The node at which a transaction writes, or that of a set.
    pub(super) fn commit(&self, it: u32) -> u32 {
        self.start(it) + u32::from(self.moments == Moments::Two && it < self.transactions)
    }

    /// Whether two transactions may overlap.
    pub(super) fn has_snapshots(&self) -> bool {
        self.moments == Moments::Two
    }

    /// The transaction of a node, unless it is a set.
    pub(super) fn transaction(&self, node: u32) -> Option<u32> {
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

    pub(super) fn all_edges(&self) -> &[Edge] {
        &self.edges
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
    fn components(&self) -> Vec<Vec<u32>> {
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

    /// For each node, the number of its component with a cycle, or [`NONE`].
    fn groups(&self, components: &[Vec<u32>]) -> Vec<u32> {
        let mut groups = vec![NONE; self.nodes()];
        for (group, nodes) in (0..).zip(components) {
            nodes.iter().for_each(|&node| groups[node as usize] = group);
        }
        groups
    }

    /// Removes the anti-dependencies that are part of cycles.
    pub(super) fn break_cycles(&mut self) {
        let groups = self.groups(&self.components());
        self.edges.retain(|edge| {
            let [from, to] = [edge.from, edge.to].map(|node| groups[node as usize]);
            from == NONE || from != to || !matches!(edge.kind, Kind::ReadWrite(_))
        });
        for (node, start) in (0..).zip(&mut self.starts) {
            *start = number(self.edges.partition_point(|edge| edge.from < node));
        }
    }

    /// Cycles that share no transaction, the short ones first. There is one unless the graph has
    /// none. The search for further ones gets the spare work.
    pub(super) fn cycles(&self, work: &mut Work<'_>) -> Vec<Vec<Edge>> {
        let components = self.components();
        let Some(smallest) = components.iter().min_by_key(|nodes| nodes.len()) else {
            return Vec::new();
        };
        let mut search = Search { groups: self.groups(&components), ..Search::new(self) };
        let is_transaction = |node: &&u32| self.transaction(**node).is_some();
        let mut found = Vec::new();
        work.spare(|work| {
            for limit in [3, 4, 6, 12, u32::MAX] {
                for &start in components.iter().flatten().filter(is_transaction) {
                    if search.groups[start as usize] == NONE {
                        continue;
                    }
                    if let Some(cycle) = search.path(start, start, limit, work) {
                        let nodes =
                            cycle.iter().flat_map(|it| [self.start(it.to), self.commit(it.to)]);
                        nodes.for_each(|node| search.groups[node as usize] = NONE);
                        found.push(cycle);
                    }
                    work.check()?;
                }
            }
            Ok(())
        });
        if found.is_empty() {
            let start = *smallest.iter().find(is_transaction).expect("sets have no cycle");
            found.extend(search.path(start, start, u32::MAX, work));
        }
        found
    }

    /// The edges between transactions of a path that begins at one. A path through sets becomes one
    /// edge.
    pub(super) fn contract(&self, path: impl IntoIterator<Item = Edge>) -> Vec<Edge> {
        let mut edges: Vec<Edge> = Vec::new();
        let mut through: Option<Edge> = None;
        for mut edge in path {
            if let Some(first) = through.take() {
                (edge.from, edge.about) = (first.from, edge.about.min(first.about));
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

    /// Whether an edge between nodes enters another transaction.
    pub(super) fn enters(&self, from: u32, to: u32) -> bool {
        self.transaction(to).is_some_and(|to| Some(to) != self.transaction(from))
    }
}

/// Repeated breadth-first searches.
pub(super) struct Search<'a> {
    graph: &'a Graph,
    /// A search stays among the nodes of one group.
    groups: Vec<u32>,
    reached: Vec<Reached>,
    round: u32,
}

/// How a search reached a node.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Reached {
    pub(super) round: u32,
    pub(super) distance: u32,
    /// The last edge.
    pub(super) edge: u32,
}

impl<'a> Search<'a> {
    pub(super) fn new(graph: &'a Graph) -> Self {
        let nodes = graph.nodes();
        Self { graph, groups: vec![0; nodes], reached: vec![Reached::default(); nodes], round: 0 }
    }

    /// The path with the fewest transactions, if it enters fewer than `limit`. It has an edge.
    pub(super) fn path(
        &mut self,
        from: u32,
        to: u32,
        limit: u32,
        work: &mut Work<'_>,
    ) -> Option<Vec<Edge>> {
        self.round += 1;
        let mut queue = VecDeque::from([(from, 0)]);
        let mut is_first = true;
        while let Some((node, distance)) = queue.pop_front() {
            if !std::mem::take(&mut is_first) {
                if node == to {
                    return Some(self.trace(from, to));
                }
                if self.reached[node as usize].distance < distance {
                    continue;
                }
            }
            work.add(4 * self.graph.edges(node).len() + 1);
            for (edge, next) in (self.graph.starts[node as usize]..).zip(self.graph.edges(node)) {
                let is_free = !self.graph.enters(node, next.to);
                let distance = distance + u32::from(!is_free);
                let reached = &mut self.reached[next.to as usize];
                if self.groups[next.to as usize] == self.groups[from as usize]
                    && distance < limit
                    && (reached.round < self.round || distance < reached.distance)
                {
                    *reached = Reached { round: self.round, distance, edge };
                    match is_free {
                        true => queue.push_front((next.to, distance)),
                        false => queue.push_back((next.to, distance)),
                    }
                }
            }
        }
        None
    }

    fn trace(&self, from: u32, to: u32) -> Vec<Edge> {
        let entry = |node: u32| self.graph.edges[self.reached[node as usize].edge as usize];
        let before = |edge: &Edge| (edge.from != from).then(|| entry(edge.from));
        let mut path: Vec<Edge> = std::iter::successors(Some(entry(to)), before).collect();
        path.reverse();
        self.graph.contract(path)
    }
}
