//! Proves by cases that the rules of a failed search contradict each other.
//!
//! The search learns clauses, which no reader could follow. But it names the few open questions
//! that matter, and here each of their answers is shown to end in a cycle.

use super::evidence::Evidence;
use super::facts::{Facts, NONE, Sources};
use super::graph::{Edge, Ground, Kind};
use super::history::History;
use super::order::Order;
use super::proof::Proof;
use super::search::Rule;
use super::work::Work;

/// The largest number of questions, and of cycles, in a proof.
const QUESTIONS_MAX: usize = 300;
const CYCLES_MAX: usize = 300;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Answer {
    Order { key: u32, first: u32, second: u32 },
    Source { read: u32, writer: u32 },
}

/// A proof, and the answers that it depends on.
type Proven = (Proof, Vec<Answer>);

struct Prover<'a, 'b, 'c> {
    history: &'a History,
    facts: &'a Facts,
    order: &'a mut Order<'b>,
    work: &'a mut Work<'c>,
    answers: Vec<Answer>,
    sources: Sources,
    /// The edges that were added to the order, each with the answers that it follows from.
    added: Vec<(Edge, [Answer; 2])>,
}

/// `None` if the proof is too long, or if the work runs out. `order` has no added edges.
pub(super) fn prove(
    history: &History,
    facts: &Facts,
    rules: &[Rule],
    order: &mut Order<'_>,
    work: &mut Work<'_>,
) -> Option<Proof> {
    let orders = |key, a: u32, b: u32| {
        let answer = |first, second| Answer::Order { key, first, second };
        vec![answer(a.min(b), a.max(b)), answer(a.max(b), a.min(b))]
    };
    let mut questions: Vec<Vec<Answer>> = Vec::new();
    for &rule in rules {
        match rule {
            Rule::Between { writer: NONE, .. } => {}
            Rule::Between { read, writer, other } => {
                questions.push(orders(facts.reads[read as usize].key, writer, other));
            }
            Rule::Overlap { key, writers: [a, b] } => questions.push(orders(key, a, b)),
            Rule::Source { read } => {
                let reader = facts.reads[read as usize].reader;
                let writers = facts.candidates(read).iter().filter(|it| **it != reader);
                questions.push(writers.map(|&writer| Answer::Source { read, writer }).collect());
            }
        }
    }
    questions.sort_unstable();
    questions.dedup();
    if questions.len() > QUESTIONS_MAX {
        return None;
    }
    let (answers, sources, added) = Default::default();
    let mut prover = Prover { history, facts, order, work, answers, sources, added };
    let proven = prover.refute(&questions.iter().map(Vec::as_slice).collect::<Vec<_>>());
    prover.order.truncate(0);
    proven.map(|(proof, _)| proof)
}

impl Prover<'_, '_, '_> {
    fn evidence(&self) -> Evidence<'_> {
        Evidence { history: self.history, facts: self.facts, sources: &self.sources }
    }

    fn refute(&mut self, questions: &[&[Answer]]) -> Option<Proven> {
        // The best question has the fewest answers that need more than a cycle, and short cycles.
        let mut best: Option<((usize, usize), usize)> = None;
        for (place, question) in questions.iter().enumerate() {
            self.work.check().ok()?;
            let mut cost = (0, 0);
            for &answer in *question {
                match self.suppose(answer, |_, cycle| cycle.map(|it| it.0.len())) {
                    Some(length) => cost.1 += length,
                    None => cost.0 += 1,
                }
            }
            best = Some(best.map_or((cost, place), |best| best.min((cost, place))));
        }
        let mut others = questions.to_vec();
        let question = others.remove(best?.1);
        let (mut cases, mut needs, mut cycles) = (Vec::new(), Vec::new(), 0);
        for &answer in question {
            let (proof, mut used) = self.suppose(answer, |prover, cycle| match cycle {
                Some((edges, used)) => Some((prover.evidence().cycle(edges), used)),
                None => prover.refute(&others),
            })?;
            if !used.contains(&answer) {
                return Some((proof, used));
            }
            used.retain(|it| *it != answer);
            needs.extend(used);
            cycles += proof.cycles().len();
            if cycles > CYCLES_MAX {
                return None;
            }
            let case = match answer {
                Answer::Order { key, first, second } => self.evidence().order(key, first, second),
                Answer::Source { read, writer } => self.evidence().source(read, writer),
            };
            cases.push((case, proof));
        }
        Some((Proof::of_cases(cases), needs))
    }

    /// Calls `then` while an answer holds, with the cycle that it closes.
    fn suppose<T>(
        &mut self,
        answer: Answer,
        then: impl FnOnce(&mut Self, Option<(Vec<Edge>, Vec<Answer>)>) -> T,
    ) -> T {
        let known = self.added.len();
        self.answers.push(answer);
        if let Answer::Source { read, writer } = answer {
            self.sources.insert(read, writer);
        }
        let cycle = self.consequences(answer).into_iter().find_map(|it| self.add(it));
        let found = then(self, cycle);
        if let Answer::Source { read, .. } = answer {
            self.sources.remove(&read);
        }
        self.answers.pop();
        self.added.truncate(known);
        self.order.truncate(known);
        found
    }

    /// The edges that follow from an answer, each with the answers that it needs.
    fn consequences(&self, answer: Answer) -> Vec<(Edge, [Answer; 2])> {
        let reader = |read: u32| self.facts.reads[read as usize].reader;
        let overwrite = |read, to| Edge::new(reader(read), to, Kind::ReadWrite(Ground::Case), read);
        let mut edges = Vec::new();
        match answer {
            Answer::Order { key, first, second } => {
                edges.push(Edge::new(first, second, Kind::WriteWrite(Ground::Case), key));
                if !self.history.keys[key as usize].is_list {
                    let reads = self.facts.readers(key, first).iter();
                    edges.extend(reads.map(|&read| overwrite(read, second)));
                }
            }
            Answer::Source { read, writer: NONE } => {
                let key = self.facts.reads[read as usize].key;
                let writers = self.facts.versions[key as usize].open.iter();
                edges.extend(writers.map(|&writer| overwrite(read, writer)));
            }
            Answer::Source { read, writer } => {
                edges.push(Edge::new(writer, reader(read), Kind::WriteRead, read));
            }
        }
        let mut found: Vec<_> = edges.into_iter().map(|edge| (edge, [answer; 2])).collect();
        for &other in &self.answers {
            if let (Answer::Order { key, first, second }, Answer::Source { read, writer }) =
                (answer.min(other), answer.max(other))
                && (self.facts.reads[read as usize].key, writer) == (key, first)
            {
                found.push((overwrite(read, second), [answer, other]));
            }
        }
        found.retain(|(edge, _)| edge.from != edge.to);
        found
    }

    /// Adds an edge, or returns the shortest cycle that it closes.
    fn add(&mut self, (edge, needs): (Edge, [Answer; 2])) -> Option<(Vec<Edge>, Vec<Answer>)> {
        let graph = self.order.graph;
        let edge = graph.place(edge);
        self.work.add(16);
        if self.order.add(edge.from, edge.to, self.work) {
            self.added.push((edge, needs));
            return None;
        }
        let is_costly = |_, from, to| graph.enters(from, to);
        let path = self.order.path((edge.to, edge.from), is_costly, self.work);
        let mut needs = needs.to_vec();
        let path = path.expect("the edge closes a cycle").into_iter().map(|edge| {
            let Some(place) = self.order.place(edge) else {
                return graph.all_edges()[edge as usize];
            };
            needs.extend(self.added[place].1);
            self.added[place].0
        });
        Some((graph.contract([edge].into_iter().chain(path)), needs))
    }
}
