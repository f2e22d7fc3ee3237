//! Decides the levels of a history.

use super::anomaly::{Anomaly, Cause};
use super::dependencies::{self, Dependencies};
use super::evidence::Evidence;
use super::facts::{Facts, Sources};
use super::graph::{Graph, Moments};
use super::history::History;
use super::initial::Choice;
use super::levels::Level;
use super::proof::Scope;
use super::prover::prove;
use super::replay::{Replay, replay};
use super::search::{self, Rule, Search};
use super::solver::Stop;
use super::weak::Weak;
use super::work::{Effort, Work};
use crate::{Budget, Resource};
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;

/// If a value has more writers than this, the times say more than the reads.
const CANDIDATES_MAX: usize = 16;

/// The units of work for each access of a history that is checked with other first values.
const TRIAL_UNITS: usize = 32;

/// Whether a history satisfies a level.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Verdict {
    /// The history satisfies the level.
    Holds,
    /// The history does not satisfy the level, because of this anomaly.
    Violated(Box<Anomaly>),
    /// Whether the history satisfies the level is not known, for this reason. This is not a pass.
    Unknown(String),
}

impl Verdict {
    /// Whether the history satisfies the level.
    pub const fn holds(&self) -> bool {
        matches!(self, Self::Holds)
    }
}

/// The verdict for a level, and what is known about those that it implies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Survey {
    /// A violation has the first of the anomalies.
    pub verdict: Verdict,
    /// Whether each level holds, from the weakest one. `None` if it is unknown.
    pub levels: Vec<(Level, Option<bool>)>,
    /// Wrong reads, and cycles that share no transaction. Those that violate the weakest levels
    /// come first, and of these the shortest.
    pub anomalies: Vec<Anomaly>,
    /// Whether no search for further anomalies ended early.
    pub is_complete: bool,
}

/// Checks one level with the default budget. A violation has the anomaly of the weakest level that
/// fails, which explains it best. See [`Checker`] for more.
pub fn check(history: &History, level: Level) -> Verdict {
    Checker::new(history).survey(level).verdict
}

/// The anomalies of a level, the best one first. It holds if there are none.
type Found = Result<Vec<Anomaly>, Doubt>;

/// Why there is no verdict.
#[derive(Debug, Clone, Copy)]
enum Doubt {
    Exhausted(Resource),
    /// Two steps append the same value to a list.
    Repeated([u32; 2]),
    NoTimes,
}

impl From<Resource> for Doubt {
    fn from(resource: Resource) -> Self {
        Self::Exhausted(resource)
    }
}

/// Checks levels of one history.
#[derive(Debug)]
pub struct Checker<'a> {
    history: &'a History,
    facts: Facts,
    work: RefCell<Work<'a>>,
    guess: OnceCell<Vec<[i64; 2]>>,
    replay: OnceCell<Replay>,
    /// Whether levels hold, as far as it is known. Here each read of an open key may have any of
    /// the key's first values.
    known: RefCell<BTreeMap<Level, bool>>,
    /// Whether levels hold with one first value for each key, if the history has open keys.
    settled: Option<RefCell<BTreeMap<Level, bool>>>,
}

impl<'a> Checker<'a> {
    /// A checker with the default budget.
    pub fn new(history: &'a History) -> Self {
        Self::with_budget(history, Budget::default())
    }

    /// A checker with one budget for all its verdicts. Only searches take steps.
    pub fn with_budget(history: &'a History, budget: Budget<'a>) -> Self {
        let (guess, replay, known) = Default::default();
        let (facts, work) = (Facts::new(history, false), RefCell::new(Work::new(budget)));
        let settled = history.has_open_keys().then(RefCell::default);
        Self { history, facts, work, guess, replay, known, settled }
    }

    /// Lets each search for other levels and further anomalies use the whole budget. Otherwise, it
    /// gets a fraction of the steps of the verdict.
    #[must_use]
    pub fn exhaustive(mut self) -> Self {
        self.work.get_mut().effort = Effort::Whole;
        self
    }

    /// Checks one level.
    pub fn check(&self, level: Level) -> Verdict {
        self.verdict(self.decide(level, &mut self.work.borrow_mut()))
    }

    /// Whether a level holds, or `None` if it is unknown. It spends nothing on an explanation.
    pub fn holds(&self, level: Level) -> Option<bool> {
        let work = &mut *self.work.borrow_mut();
        let effort = std::mem::replace(&mut work.effort, Effort::None);
        let found = self.decide(level, work);
        work.effort = effort;
        found.ok().map(|anomalies| anomalies.is_empty())
    }

    /// Checks a level, and then the weaker ones.
    pub fn survey(&self, level: Level) -> Survey {
        let work = &mut *self.work.borrow_mut();
        let asked = self.decide(level, work);
        let mut all: Vec<(Level, Vec<Anomaly>)> = vec![(level, asked.clone().unwrap_or_default())];
        // Repeatable read has the verdict of serializable.
        let weaker = Level::ALL.into_iter().rev().filter(|it| level.implies(*it) && *it != level);
        for other in weaker.filter(|it| *it != Level::RepeatableRead) {
            let found = work.spare(|work| match self.decide(other, work) {
                Err(Doubt::Exhausted(resource)) => Err(resource),
                found => Ok(found.unwrap_or_default()),
            });
            all.push((other, found.unwrap_or_default()));
        }
        let mut anomalies: Vec<Anomaly> = all.into_iter().rev().flat_map(|it| it.1).collect();
        anomalies.sort_by_cached_key(Anomaly::severity);
        let mut is_blamed = vec![false; self.history.len()];
        let mut is_wrong = vec![false; self.history.steps.len()];
        let mut has_any = false;
        anomalies.retain(|anomaly| {
            if let Cause::Read(read, _) = anomaly.cause {
                return !std::mem::replace(&mut is_wrong[read as usize], true);
            }
            // Without a proof, it may only repeat another one.
            if matches!(anomaly.cause, Cause::Search(_) | Cause::Replay(_)) && has_any {
                return false;
            }
            has_any = true;
            let culprits = anomaly.culprits();
            let is_new = culprits.iter().all(|&it| !is_blamed[it as usize]);
            culprits.iter().for_each(|&it| is_blamed[it as usize] |= is_new);
            is_new
        });
        let verdict = match anomalies.first() {
            Some(first) => Verdict::Violated(Box::new(first.clone())),
            None => self.verdict(asked),
        };
        let levels = Level::ALL.into_iter().filter(|it| level.implies(*it));
        let known = self.settled.as_ref().unwrap_or(&self.known).borrow();
        let levels = levels.map(|it| (it, implied(&known, it))).collect();
        Survey { verdict, levels, anomalies, is_complete: !work.was_cut }
    }

    fn verdict(&self, found: Found) -> Verdict {
        let id = |step: u32| self.history.recorded(self.history.step(step).transaction).id;
        Verdict::Unknown(match found.map(|anomalies| anomalies.into_iter().next()) {
            Ok(None) => return Verdict::Holds,
            Ok(Some(anomaly)) => return Verdict::Violated(Box::new(anomaly)),
            Err(Doubt::Exhausted(resource)) => format!(
                "the budget of {resource} ran out. Times, versions, lists and unique values all \
                 make the search shorter"
            ),
            Err(Doubt::Repeated([first, second])) => format!(
                "transactions {} and {} append the same value to a list, so that reads don't show \
                 which of them they saw. Give each append its own value",
                id(first),
                id(second)
            ),
            Err(Doubt::NoTimes) => "this level is about times, and the history has none".to_owned(),
        })
    }

    /// Decides a level for the best first values.
    fn decide(&self, level: Level, work: &mut Work<'_>) -> Found {
        let Some(settled) = &self.settled else { return self.decide_open(level, work) };
        if implied(&settled.borrow(), level) == Some(true) {
            return Ok(Vec::new());
        }
        let work = RefCell::new(work);
        let mut check = |trial: &History| try_history(trial, level, &mut work.borrow_mut());
        let mut choice = Choice::new(self.history, &mut check);
        let mut found = Vec::new();
        if let Some(involved) = choice.try_likely()? {
            found = self.decide_open(level, &mut work.borrow_mut())?;
            if found.is_empty() && !choice.search(involved.clone())? {
                found.push(Anomaly::new(self.history, level, Cause::Search(involved)));
            }
        }
        settled.borrow_mut().insert(level, found.is_empty());
        Ok(found)
    }

    /// Decides a level as if each read of an open key could have any of its first values.
    fn decide_open(&self, level: Level, work: &mut Work<'_>) -> Found {
        if implied(&self.known.borrow(), level) == Some(true) {
            return Ok(Vec::new());
        }
        work.check_stop()?;
        let dirty = (level == Level::ReadUncommitted).then(|| Facts::new(self.history, true));
        let facts = dirty.as_ref().unwrap_or(&self.facts);
        let mut causes: Vec<Cause> = facts.wrong.iter().map(|it| Cause::Read(it.0, it.1)).collect();
        let mut search = |work: &mut Work<'_>| match level.moments() {
            Some(moments) => self.find_strong(level, moments, &mut causes, work),
            None => self.find_weak(Weak { history: self.history, facts, level }, &mut causes, work),
        };
        let ended = match facts.wrong.is_empty() {
            true => search(work),
            false => work.spare(search).map_or(Ok(()), Ok),
        };
        if causes.is_empty() {
            ended?;
            facts.repeated.map_or(Ok(()), |steps| Err(Doubt::Repeated(steps)))?;
        }
        if causes.is_empty() && level.needs_times() && !self.history.has_times() {
            return Err(Doubt::NoTimes);
        }
        self.known.borrow_mut().insert(level, causes.is_empty());
        let mut found: Vec<Anomaly> =
            causes.into_iter().map(|cause| Anomaly::new(self.history, level, cause)).collect();
        found.sort_by_cached_key(Anomaly::severity);
        Ok(found)
    }

    fn guess(&self) -> &[[i64; 2]] {
        self.guess.get_or_init(|| search::guess(self.history, &self.facts))
    }

    fn find_weak(
        &self,
        weak: Weak<'_>,
        causes: &mut Vec<Cause>,
        work: &mut Work<'_>,
    ) -> Result<(), Resource> {
        causes.extend(weak.proofs(&Sources::default(), work)?.into_iter().map(Cause::Order));
        if causes.is_empty()
            && weak.facts.candidates_max() > 0
            && !self.is_stronger(weak.level, work)
        {
            causes.extend(weak.search(self.guess(), work)?.map(Cause::Order));
        }
        Ok(())
    }

    /// The known dependencies of a level.
    fn graph(&self, level: Level, moments: Moments) -> Graph {
        let (history, facts) = (self.history, &self.facts);
        let mut known = Dependencies::new(history);
        dependencies::of_writes(history, facts, &mut known);
        dependencies::of_reads(facts, &Sources::default(), &mut known);
        dependencies::of_overwrites(history, facts, &mut known);
        if level.scope() >= Scope::Sessions {
            dependencies::of_sessions(history, facts, &mut known);
        }
        if level.needs_times() && history.has_times() {
            dependencies::of_time(history, facts, &mut known);
        }
        known.graph(moments)
    }

    fn replay(&self, work: &Work<'_>) -> Replay {
        if self.facts.candidates_max() <= CANDIDATES_MAX {
            return Replay::Unknown;
        }
        *self.replay.get_or_init(|| replay(self.history, work))
    }

    /// Whether a stronger level turns out to hold.
    fn is_stronger(&self, level: Level, work: &mut Work<'_>) -> bool {
        let is_possible = |it: &Level| self.history.has_times() || !it.needs_times();
        let Some(level) = level.stronger().filter(is_possible) else { return false };
        if let Some(holds) = implied(&self.known.borrow(), level) {
            return holds;
        }
        if !self.facts.wrong.is_empty() || self.facts.repeated.is_some() {
            return false;
        }
        if self.replay(work) == Replay::Order || self.is_stronger(level, work) {
            return true;
        }
        let graph = self.graph(level, level.moments().expect("it is no weak level"));
        let search = |work: &mut Work<'_>| {
            Search::new(self.history, &self.facts, &graph, self.guess()).run(work)
        };
        let holds = match graph.sorted().map(|_| work.fraction(3, search)) {
            Some(Ok(())) => true,
            Some(Err(Stop::Impossible(_))) | None => false,
            Some(Err(Stop::Exhausted(_))) => return false,
        };
        self.known.borrow_mut().insert(level, holds);
        holds
    }

    fn find_strong(
        &self,
        level: Level,
        moments: Moments,
        causes: &mut Vec<Cause>,
        work: &mut Work<'_>,
    ) -> Result<(), Resource> {
        let (history, facts) = (self.history, &self.facts);
        let mut graph = self.graph(level, moments);
        let evidence = Evidence { history, facts, sources: &Sources::default() };
        let cycles = graph.cycles(work);
        let has_cycles = !cycles.is_empty();
        causes.extend(cycles.into_iter().map(|cycle| Cause::Order(evidence.cycle(cycle))));
        if has_cycles {
            // The search can find further anomalies of registers.
            if work.effort == Effort::None || !facts.has_register_reads(history) {
                return Ok(());
            }
            graph.break_cycles();
        }
        if !Search::is_needed(history, facts, moments) || has_cycles && graph.sorted().is_none() {
            return Ok(());
        }
        if causes.is_empty()
            && (self.replay(work) == Replay::Order || self.is_stronger(level, work))
        {
            return Ok(());
        }
        let mut search = Search::new(history, facts, &graph, self.guess());
        let mut next = |work: &mut Work<'_>| match search.run(work) {
            Ok(()) => Ok(None),
            Err(Stop::Exhausted(resource)) => Err(resource),
            Err(Stop::Impossible(rules)) => {
                search.waive(&rules);
                let order = &mut search.solver.order;
                let proof = work.spare(|work| Ok(prove(history, facts, &rules, order, work)));
                let unproven = || Cause::Search(self.involved(&rules));
                Ok(Some(proof.flatten().map_or_else(unproven, Cause::Order)))
            }
        };
        if causes.is_empty() {
            if let (Level::StrictSerializable, Replay::Impossible(it)) = (level, self.replay(work))
            {
                let proven = work.spare(next).flatten().filter(|it| matches!(it, Cause::Order(_)));
                causes.push(proven.unwrap_or(Cause::Replay(it)));
                return Ok(());
            }
            let Some(first) = next(work)? else { return Ok(()) };
            causes.push(first);
        }
        work.spare(|work| {
            while let Some(cause) = next(work)? {
                causes.push(cause);
            }
            Ok(())
        });
        Ok(())
    }

    /// The transactions that rules are about.
    fn involved(&self, rules: &[Rule]) -> Vec<u32> {
        let reader = |read: u32| self.facts.reads[read as usize].reader;
        let of_rule = |rule: &Rule| match *rule {
            Rule::Between { read, other, .. } => [reader(read), other],
            Rule::Overlap { writers, .. } => writers,
            Rule::Source { read } => [reader(read); 2],
        };
        rules.iter().flat_map(of_rule).collect()
    }
}

/// What follows for a level from the verdicts so far.
fn implied(known: &BTreeMap<Level, bool>, level: Level) -> Option<bool> {
    let decides = |(other, holds): (&Level, &bool)| {
        if *holds { other.implies(level) } else { level.implies(*other) }.then_some(*holds)
    };
    known.iter().find_map(decides)
}

/// Checks a history with certain first values. Returns the transactions of a violation, and spends
/// nothing on its proof.
fn try_history(
    history: &History,
    level: Level,
    work: &mut Work<'_>,
) -> Result<Option<Vec<u32>>, Doubt> {
    work.check()?;
    work.add(history.steps.len() * TRIAL_UNITS);
    let before = (std::mem::replace(&mut work.effort, Effort::None), work.was_cut);
    let found = Checker::new(history).decide_open(level, work);
    (work.effort, work.was_cut) = before;
    Ok(found?.first().map(|anomaly| anomaly.transactions.clone()))
}
