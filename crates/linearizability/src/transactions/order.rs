//! Searches an order of the writes that no read shows.
//!
//! The search guesses the order of all writes to a key. Cycles show which guesses are wrong. If a
//! cycle depends on a single guess, the opposite is certain. Otherwise all cases are tried.

use super::constraints::Constraints;
use super::graph::{Edge, Graph, Kind, Moments, REFUTED, Search};
use super::history::{History, number};
use super::versions::{Facts, NONE, Next};
use crate::hash::Map;

/// The result of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Found {
    /// There is an order.
    Order,
    /// There is none. Constraints that depend on a guess are certain by now: the opposite leads to
    /// another cycle.
    Cycle(Vec<Edge>),
    /// The search took too long.
    Unknown,
}

/// The number of graphs that a search may build.
const ROUNDS_MAX: u32 = 400;

/// The number of constraints in all these graphs.
const EDGES_MAX: usize = 50_000_000;

/// The number of edges that the search for a wrong guess follows.
const DETOUR_MAX: usize = 2_000;

pub(super) struct Orders<'a> {
    pub(super) history: &'a History,
    pub(super) facts: &'a Facts,
    pub(super) moments: Moments,
    pub(super) known: &'a Constraints,
    pub(super) rounds: u32,
    /// The number of constraints in all graphs so far.
    pub(super) edges: usize,
}

/// The write of `before` comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Guess {
    key: u32,
    before: u32,
    after: u32,
}

impl Guess {
    /// The opposite, as a constraint.
    fn reversed(self) -> Edge {
        let edge = Edge::new(self.after, self.before, Kind::WriteWrite, self.key);
        Edge { guess: REFUTED, ..edge }
    }
}

impl Orders<'_> {
    /// Searches an order with these certain constraints.
    pub(super) fn search(&mut self, mut certain: Vec<Edge>) -> Found {
        loop {
            self.rounds += 1;
            self.edges += self.known.edges.len() + certain.len();
            if self.rounds > ROUNDS_MAX || self.edges > EDGES_MAX {
                return Found::Unknown;
            }
            let known = self.graph(&certain, &[]);
            let rank = |it: u32| self.history.transactions[it as usize].returned;
            let Some(order) = known.order(rank) else {
                return Found::Cycle(shortest(&known, &known.components()));
            };
            let (guesses, edges) = self.guess(&order);
            let guessed = self.graph(&certain, &edges);
            let components = guessed.components();
            if components.is_empty() {
                return Found::Order;
            }
            let wrong = self.refute(&known, &guessed, &components, &guesses);
            if wrong.is_empty() {
                let cycle = shortest(&guessed, &components);
                return self.branch(&certain, &cycle, &guesses);
            }
            certain.extend(wrong);
        }
    }

    fn graph(&self, certain: &[Edge], guessed: &[Edge]) -> Graph {
        let edges = self.known.edges.iter().chain(certain).chain(guessed).copied();
        Graph::new(self.moments, number(self.history.len()), self.known.sets, edges)
    }

    /// Orders the writes of each key like the transactions in `order`.
    fn guess(&self, order: &[u32]) -> (Vec<Guess>, Vec<Edge>) {
        let mut places = vec![0_u32; self.history.len()];
        for (place, &it) in (0..).zip(order) {
            places[it as usize] = place;
        }
        let (mut guesses, mut edges) = (Vec::new(), Vec::new());
        let mut add = |from: u32, kind, guess: Guess| {
            let number = number(guesses.len());
            guesses.push(guess);
            edges.push(Edge { guess: number, ..Edge::new(from, guess.after, kind, guess.key) });
        };
        let mut next: Map<(u32, u32), [u32; 2]> = Map::default();
        for (key, versions) in (0_u32..).zip(&self.facts.versions) {
            let mut writers = versions.unordered.clone();
            writers.sort_unstable_by_key(|&it| places[it as usize]);
            let is_list = self.history.keys[key as usize].is_list;
            for (place, pair) in writers.windows(2).enumerate() {
                let guess = Guess { key, before: pair[0], after: pair[1] };
                add(pair[0], Kind::WriteWrite, guess);
                if !is_list {
                    let third = writers.get(place + 2).copied().unwrap_or(NONE);
                    next.insert((key, pair[0]), [pair[1], third]);
                }
            }
        }
        for dependency in &self.facts.dependencies {
            if dependency.next != Next::Unknown {
                continue;
            }
            let (key, before) = (dependency.key, dependency.writer);
            let Some(&[first, second]) = next.get(&(key, before)) else { continue };
            // The reader may write the next version itself.
            let after = if first == dependency.reader { second } else { first };
            if after != NONE {
                add(dependency.reader, Kind::ReadWrite, Guess { key, before, after });
            }
        }
        (guesses, edges)
    }

    /// The opposites of the guesses that contradict what is known.
    fn refute(
        &self,
        known: &Graph,
        guessed: &Graph,
        components: &[Vec<u32>],
        guesses: &[Guess],
    ) -> Vec<Edge> {
        let mut wrong = Vec::new();
        let mut search = Search::new(known, (0..).take(known.nodes()));
        for edge in components.iter().flatten().flat_map(|&node| guessed.edges(node)) {
            if let Some(guess) = guesses.get(edge.guess as usize)
                && search.reaches(edge.to, edge.from, DETOUR_MAX)
            {
                wrong.push(guess.reversed());
            }
        }
        wrong
    }

    /// Tries the opposite of each guess in the cycle. One of them must be wrong.
    fn branch(&mut self, certain: &[Edge], cycle: &[Edge], guesses: &[Guess]) -> Found {
        let mut last = Found::Cycle(cycle.to_vec());
        let mut tried: Vec<Guess> = Vec::new();
        for guess in cycle.iter().filter_map(|edge| guesses.get(edge.guess as usize)) {
            if tried.contains(guess) {
                continue;
            }
            tried.push(*guess);
            let mut certain = certain.to_vec();
            certain.push(guess.reversed());
            last = self.search(certain);
            if !matches!(last, Found::Cycle(_)) {
                return last;
            }
        }
        last
    }
}

fn shortest(graph: &Graph, components: &[Vec<u32>]) -> Vec<Edge> {
    let cycles = components.iter().map(|component| graph.shortest_cycle(component));
    cycles.min_by_key(Vec::len).expect("there is a cycle")
}
