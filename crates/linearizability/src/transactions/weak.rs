//! The levels below snapshot isolation. What they demand of the order follows from the reads, so
//! they need a search only if values repeat.

use super::dependencies::{Dependencies, of_reads, of_sessions, of_updates, of_writes};
use super::evidence::Evidence;
use super::facts::{Facts, NONE, SEVERAL, Sources};
use super::graph::{Edge, Ground, Kind, Moments, Search};
use super::history::{History, number};
use super::levels::Level;
use super::proof::Proof;
use super::visibility::{self, Missed};
use super::work::Work;
use crate::Resource;
use crate::hash::Map;

/// The largest number of reads whose writers are told apart by cases.
const CASES_MAX: usize = 200;

#[derive(Debug, Clone, Copy)]
pub(super) struct Weak<'a> {
    pub(super) history: &'a History,
    pub(super) facts: &'a Facts,
    pub(super) level: Level,
}

impl Weak<'_> {
    /// Proofs from the reads whose writers are known or assumed.
    pub(super) fn proofs(
        &self,
        sources: &Sources,
        work: &mut Work<'_>,
    ) -> Result<Vec<Proof>, Resource> {
        let Self { history, facts, level } = *self;
        let evidence = Evidence { history, facts, sources };
        let mut known = Dependencies::new(history);
        of_writes(history, facts, &mut known);
        match level == Level::ReadUncommitted {
            true => of_updates(history, facts, sources, &mut known),
            false => of_reads(facts, sources, &mut known),
        }
        if level == Level::Causal {
            of_sessions(history, facts, &mut known);
        }
        let cycles = known.graph(Moments::One).cycles(work);
        if !cycles.is_empty() || level < Level::ReadAtomic {
            return Ok(cycles.into_iter().map(|cycle| evidence.cycle(cycle)).collect());
        }
        let places = self.places();
        // Reads that lack a write for certain, and those that lack it unless it was earlier.
        let (mut certain, mut possible) = (Vec::new(), Vec::new());
        let report = |missed: Missed| {
            let read = facts.read(missed.read, sources);
            if history.keys[read.key as usize].is_list {
                let place = places.get(&(read.key, missed.writer));
                certain.extend(place.is_none_or(|it| *it >= read.extent).then_some(missed));
            } else if read.writer == NONE {
                certain.push(missed);
            } else {
                possible.push(missed);
            }
        };
        let mut sights = Dependencies::new(history);
        if level == Level::Causal {
            of_sessions(history, facts, &mut sights);
            visibility::of_sights(history, facts, sources, &mut sights);
        }
        let sights = sights.graph(Moments::One);
        match level == Level::Causal {
            true => visibility::transitive(history, facts, sources, &sights, work, report),
            false => visibility::direct(history, facts, sources, work, report),
        }?;
        for (index, missed) in (0..).zip(&possible) {
            let writer = facts.read(missed.read, sources).writer;
            known.add(missed.writer, writer, Kind::WriteWrite(Ground::Seen), index);
        }
        let cycles = known.graph(Moments::One).cycles(work);
        let mut prover = Prover { evidence, search: Search::new(&sights), possible: &possible };
        let mut proofs = Vec::new();
        work.spare(|work| {
            for cycle in cycles {
                proofs.push(prover.of_cycle(cycle, work));
                work.check()?;
            }
            certain.into_iter().try_for_each(|missed| {
                proofs.push(prover.of_missed(missed, work));
                work.check()
            })
        });
        Ok(proofs)
    }

    /// For each list and each of its writers, the place of its last append, if that was read.
    fn places(&self) -> Map<(u32, u32), u32> {
        let mut places = Map::default();
        for (key, versions) in (0_u32..).zip(&self.facts.versions) {
            let writers = versions.ordered.iter().map(|&it| self.history.step(it).transaction);
            places.extend((0..).zip(writers).map(|(place, writer)| ((key, writer), place)));
        }
        places
    }

    /// Decides a history with repeated values. `None` if the level holds.
    pub(super) fn search(
        &self,
        guess: &[[i64; 2]],
        work: &mut Work<'_>,
    ) -> Result<Option<Proof>, Resource> {
        let mut sources = Sources::default();
        for (index, read) in (0..).zip(&self.facts.reads).filter(|it| it.1.writer == SEVERAL) {
            let time = guess[read.reader as usize][1];
            let distance = |it: &&u32| {
                let start = guess.get(**it as usize).map_or(i64::MIN, |it| it[0]);
                (start > time, start.abs_diff(time))
            };
            let writers = self.facts.candidates(index);
            work.add(writers.len());
            work.check()?;
            let nearest = writers.iter().filter(|it| **it != read.reader).min_by_key(distance);
            sources.extend(nearest.map(|&writer| (index, writer)));
        }
        self.split(&mut sources, &mut Vec::new(), work)
    }

    /// Tries all writers of a read that a contradiction depends on, unless it is one of `fixed`.
    fn split(
        &self,
        sources: &mut Sources,
        fixed: &mut Vec<u32>,
        work: &mut Work<'_>,
    ) -> Result<Option<Proof>, Resource> {
        let Self { history, facts, .. } = *self;
        work.add(64 * history.steps.len());
        work.check()?;
        let guessed = |proof: &Proof| {
            let steps = proof.cycles().into_iter().flatten().flat_map(|link| link.steps());
            let index = |step| facts.reads.binary_search_by_key(&step, |read| read.step).ok();
            let mut reads = steps.filter_map(index).map(number);
            reads.find(|read| sources.contains_key(read) && !fixed.contains(read))
        };
        let proofs = self.proofs(sources, work)?.into_iter().map(|proof| (guessed(&proof), proof));
        let Some((read, proof)) = proofs.min_by_key(|it| it.0) else { return Ok(None) };
        let Some(read) = read else { return Ok(Some(proof)) };
        if fixed.len() >= CASES_MAX {
            return Err(Resource::Steps);
        }
        fixed.push(read);
        let (reader, guess) = (facts.reads[read as usize].reader, sources[&read]);
        let mut cases = Vec::new();
        for &writer in facts.candidates(read).iter().filter(|it| **it != reader) {
            sources.insert(read, writer);
            let Some(proof) = self.split(sources, fixed, work)? else { return Ok(None) };
            cases.push((Evidence { history, facts, sources }.source(read, writer), proof));
        }
        sources.insert(read, guess);
        fixed.pop();
        Ok(Some(Proof::of_cases(cases)))
    }
}

struct Prover<'a> {
    evidence: Evidence<'a>,
    /// Finds out how a transaction has seen another one.
    search: Search<'a>,
    possible: &'a [Missed],
}

impl Prover<'_> {
    /// The reader comes before a writer that it has seen.
    fn of_missed(&mut self, missed: Missed, work: &mut Work<'_>) -> Proof {
        let Missed { read, writer, seen_by } = missed;
        let reader = self.evidence.facts.reads[read as usize].reader;
        let mut cycle = vec![Edge::new(reader, writer, Kind::ReadWrite(Ground::Case), read)];
        match seen_by {
            NONE => cycle.extend(self.search.path(writer, reader, u32::MAX, work).expect("it saw")),
            read => cycle.push(Edge::new(writer, reader, Kind::WriteRead, read)),
        }
        work.add(256);
        self.evidence.cycle(cycle)
    }

    /// A cycle, with the other case of each order of writes in it that a reader demands.
    fn of_cycle(&mut self, mut cycle: Vec<Edge>, work: &mut Work<'_>) -> Proof {
        let evidence = self.evidence;
        let mut others = Vec::new();
        for edge in cycle.iter_mut().filter(|edge| edge.kind == Kind::WriteWrite(Ground::Seen)) {
            let missed = self.possible[edge.about as usize];
            let key = evidence.facts.reads[missed.read as usize].key;
            (edge.kind, edge.about) = (Kind::WriteWrite(Ground::Case), key);
            let other = (evidence.order(key, edge.to, edge.from), self.of_missed(missed, work));
            others.push((evidence.order(key, edge.from, edge.to), other));
        }
        if let [(case, _), (_, (other, _))] = &others[..]
            && case == other
        {
            return Proof::of_cases(others.into_iter().map(|it| it.1).collect());
        }
        let split = |proof, (case, other)| Proof::of_cases(vec![other, (case, proof)]);
        others.into_iter().fold(evidence.cycle(cycle), split)
    }
}
