//! An order of the nodes of a graph that stays valid while edges are added and removed.
//!
//! An edge against the order moves only nodes between its ends (Marchetti-Spaccamela, Nanni and
//! Rohnert, 1996). So a search costs little if the order is nearly right.

use super::graph::{Graph, Reached};
use super::history::number;
use super::work::Work;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

/// Edges are numbered: first those of the graph, and then those that were added.
#[derive(Debug)]
pub(super) struct Order<'a> {
    pub(super) graph: &'a Graph,
    /// The successors and the predecessors of each node, each with the number of the edge.
    neighbours: [Vec<Vec<(u32, u32)>>; 2],
    /// The ends of the added edges.
    added: Vec<(u32, u32)>,
    nodes: Vec<u32>,
    positions: Vec<u32>,
    /// The nodes that have passed others. The caller empties this.
    pub(super) moved: Vec<u32>,
    reached: Vec<Reached>,
    round: u32,
    queue: VecDeque<(u32, u32)>,
}

const LATER: usize = 0;
const EARLIER: usize = 1;

impl<'a> Order<'a> {
    /// The order of a graph without cycles that is closest to the ranks of its nodes.
    pub(super) fn new(graph: &'a Graph, rank: impl Fn(u32) -> i64) -> Self {
        let count = graph.nodes();
        let mut missing = vec![0_usize; count];
        graph.all_edges().iter().for_each(|edge| missing[edge.to as usize] += 1);
        let all = 0..number(count);
        let mut neighbours: [Vec<Vec<(u32, u32)>>; 2] = [
            all.clone().map(|node| Vec::with_capacity(graph.edges(node).len() + 2)).collect(),
            missing.iter().map(|&edges| Vec::with_capacity(edges + 2)).collect(),
        ];
        for (index, edge) in (0..).zip(graph.all_edges()) {
            neighbours[LATER][edge.from as usize].push((edge.to, index));
            neighbours[EARLIER][edge.to as usize].push((edge.from, index));
        }
        let free = all.filter(|node| missing[*node as usize] == 0);
        let mut free: BinaryHeap<_> = free.map(|node| Reverse((rank(node), node))).collect();
        let (mut nodes, mut positions) = (Vec::with_capacity(count), vec![0; count]);
        while let Some(Reverse((_, node))) = free.pop() {
            positions[node as usize] = number(nodes.len());
            nodes.push(node);
            for edge in graph.edges(node) {
                missing[edge.to as usize] -= 1;
                if missing[edge.to as usize] == 0 {
                    free.push(Reverse((rank(edge.to), edge.to)));
                }
            }
        }
        assert_eq!(nodes.len(), count, "the graph has no cycle");
        let (added, moved, queue) = Default::default();
        let reached = vec![Reached::default(); count];
        Self { graph, neighbours, added, nodes, positions, moved, reached, round: 0, queue }
    }

    pub(super) fn position(&self, node: u32) -> u32 {
        self.positions[node as usize]
    }

    /// The number of added edges.
    pub(super) const fn added(&self) -> usize {
        self.added.len()
    }

    /// The place of an edge among the added ones, unless it belongs to the graph.
    pub(super) fn place(&self, edge: u32) -> Option<usize> {
        (edge as usize).checked_sub(self.graph.all_edges().len())
    }

    /// Removes all added edges but the first `count`. The order stays as it is.
    pub(super) fn truncate(&mut self, count: usize) {
        for (from, to) in self.added.drain(count..).rev() {
            self.neighbours[LATER][from as usize].pop();
            self.neighbours[EARLIER][to as usize].pop();
        }
    }

    /// Adds an edge, unless it would close a cycle.
    pub(super) fn add(&mut self, from: u32, to: u32, work: &mut Work<'_>) -> bool {
        let (low, high) = (self.position(to), self.position(from));
        if low < high {
            let later = self.reach(to, LATER, (low, high), usize::MAX, work);
            if self.reached[from as usize].round == self.round {
                return false;
            }
            // Of the two ends, the one with fewer ties was probably misplaced.
            let earlier = self.reach(from, EARLIER, (low, high), later.len(), work);
            let is_earlier = earlier.len() < later.len();
            self.shift(if is_earlier { earlier } else { later }, is_earlier, (low, high));
            work.add((high - low) as usize);
        }
        let edge = number(self.graph.all_edges().len() + self.added.len());
        self.neighbours[LATER][from as usize].push((to, edge));
        self.neighbours[EARLIER][to as usize].push((from, edge));
        self.added.push((from, to));
        true
    }

    /// The nodes that `start` reaches between two positions. It may end when it has `enough`.
    fn reach(
        &mut self,
        start: u32,
        direction: usize,
        (low, high): (u32, u32),
        enough: usize,
        work: &mut Work<'_>,
    ) -> Vec<u32> {
        self.round += 1;
        self.reached[start as usize].round = self.round;
        let (mut found, mut next) = (vec![start], 0);
        while next < found.len() && found.len() < enough {
            let neighbours = &self.neighbours[direction][found[next] as usize];
            work.add(neighbours.len() + 1);
            next += 1;
            for &(node, _) in neighbours {
                if (low..=high).contains(&self.positions[node as usize])
                    && self.reached[node as usize].round != self.round
                {
                    self.reached[node as usize].round = self.round;
                    found.push(node);
                }
            }
        }
        found
    }

    /// Moves nodes to the beginning or the end of a range of positions.
    fn shift(&mut self, mut moving: Vec<u32>, is_earlier: bool, (low, high): (u32, u32)) {
        self.round += 1;
        moving.sort_unstable_by_key(|&node| self.position(node));
        moving.iter().for_each(|&node| self.reached[node as usize].round = self.round);
        let range = &mut self.nodes[low as usize..=high as usize];
        let mut kept = 0;
        for place in 0..range.len() {
            if self.reached[range[place] as usize].round != self.round {
                range[kept] = range[place];
                kept += 1;
            }
        }
        range[kept..].copy_from_slice(&moving);
        if is_earlier {
            range.rotate_left(kept);
        }
        (low..).zip(range).for_each(|(place, node)| self.positions[*node as usize] = place);
        self.moved.extend(moving);
    }

    /// The edges of the path with the fewest costly ones, if there is a path. `is_costly` gets the
    /// number of an edge and its ends.
    pub(super) fn path(
        &mut self,
        (from, to): (u32, u32),
        is_costly: impl Fn(u32, u32, u32) -> bool,
        work: &mut Work<'_>,
    ) -> Option<Vec<u32>> {
        let high = self.position(to);
        self.round += 1;
        self.queue.clear();
        self.queue.push_back((from, 0));
        self.reached[from as usize].distance = 0;
        while let Some((node, distance)) = self.queue.pop_front() {
            let end = self.reached[to as usize];
            if end.round == self.round && end.distance <= distance {
                return Some(self.trace(from, to));
            }
            if self.reached[node as usize].distance < distance {
                continue;
            }
            let neighbours = &self.neighbours[LATER][node as usize];
            work.add(neighbours.len() + 2);
            for &(next, edge) in
                neighbours.iter().filter(|it| self.positions[it.0 as usize] <= high)
            {
                let is_costly = is_costly(edge, node, next);
                let distance = distance + u32::from(is_costly);
                let reached = &mut self.reached[next as usize];
                if reached.round != self.round || distance < reached.distance {
                    *reached = Reached { round: self.round, distance, edge };
                    match is_costly {
                        true => self.queue.push_back((next, distance)),
                        false => self.queue.push_front((next, distance)),
                    }
                }
            }
        }
        None
    }

    fn trace(&self, from: u32, mut to: u32) -> Vec<u32> {
        let mut path = Vec::new();
        while to != from {
            let edge = self.reached[to as usize].edge;
            path.push(edge);
            to = match self.place(edge) {
                Some(place) => self.added[place].0,
                None => self.graph.all_edges()[edge as usize].from,
            };
        }
        path.reverse();
        path
    }
}
