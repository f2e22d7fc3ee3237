//! Checks linearizability, and names the kind of each anomaly for the signature of its failure.
//!
//! The name follows from the history and from the outages of servers. An acknowledged change that a
//! read misses is *lost* if a server has stopped since the change was last seen, and *stale* if not.

use linearizability::{Completion, Evidence, Model};
use protosim_engine::engine::Time;
use protosim_engine::model::{self, HistoryVerdict};

use super::operation::{Answer, Operation, Output};
use super::record::{Entry, History, output};

/// The most searches for further anomalies, and the most steps of each for a key.
const FURTHER_SEARCHES: usize = 16;
const FURTHER_STEPS: u64 = 20_000;

/// An operation that no order explains.
#[derive(Clone, Copy, Debug)]
pub struct Anomaly<'a> {
    /// All operations. Those of earlier anomalies have no answer.
    pub entries: &'a [Entry],
    /// The operation with the wrong answer.
    pub culprit: &'a Entry,
    /// The last earlier operation that contradicts it, if any does.
    pub witness: Option<&'a Entry>,
}

/// The kind of an anomaly.
#[derive(Clone, Copy, Debug)]
pub enum Diagnosis {
    /// No outage can explain it, such as a value that was never written.
    Plain(&'static str),
    /// The answer lacks a change that was last seen at this time.
    Outdated(i64),
    /// It has this name, and an outage since the witness may explain it.
    Other(&'static str),
}

impl Diagnosis {
    /// The name of an anomaly that no loss of data explains.
    pub const TOO_HIGH: &str = "a total that is too high";
}

impl Anomaly<'_> {
    /// [`Diagnosis::Outdated`], where `shows` says whether a read has the change of the witness.
    pub fn outdated(self, shows: impl Fn(&Entry, &Output) -> bool) -> Diagnosis {
        let reads = self.entries.iter().filter(|it| output(it).is_some_and(|read| shows(it, read)));
        Diagnosis::Outdated(reads.chain(self.witness).map(|it| it.call).max().unwrap_or(0))
    }
}

impl History {
    /// Checks the history against `model`, with at most `steps` steps for each key. Returns the
    /// verdict, followed by one for each further kind of anomaly that a short search finds.
    ///
    /// `convert` translates an operation. It gets `None` for one without an effect, and must then
    /// return an input that changes nothing.
    pub fn check_linearizable<M, I: Clone, O: Clone>(
        &self,
        steps: u64,
        mut convert: impl FnMut(Option<&Operation>, Option<&Output>) -> (I, Option<O>),
        model: impl FnOnce() -> M,
        diagnose: impl Fn(Anomaly<'_>) -> Diagnosis,
    ) -> Vec<HistoryVerdict>
    where
        M: Model<Input = I, Output = O>,
    {
        // Evidence refers to positions. So an operation without an effect stays, and never returns.
        let converted = |entry: &Entry| {
            let is_void =
                entry.input.is_admin() || matches!(entry.output(), Some(Answer::Failed(_)));
            let (process, (input, result)) = match is_void {
                true => (!entry.id, convert(None, None)),
                false => (entry.process, convert(Some(&entry.input), output(entry))),
            };
            let completion = result.map(|output| Completion { at: entry.returned(), output });
            linearizability::Operation {
                id: entry.id,
                process,
                call: entry.call,
                input,
                completion,
            }
        };
        let mut operations: Vec<_> = self.entries.iter().map(converted).collect();
        let (model, mut rest) = (model(), None);
        let (mut verdicts, mut places) = (Vec::new(), Vec::new());
        for search in 0..=FURTHER_SEARCHES {
            let history = linearizability::History::from_operations(operations.clone());
            let steps = if search == 0 { steps } else { steps.min(FURTHER_STEPS) };
            let mut verdict = model::judge(&model, &history.expect("it was recorded"), steps);
            let HistoryVerdict::NotLinearizable(evidence, finding) = &mut verdict else {
                verdicts.extend((search == 0).then_some(verdict));
                break;
            };
            let rest: &mut Self = rest.get_or_insert_with(|| self.clone());
            let (culprit, diagnosis) = (evidence.unplaced, diagnose(rest.anomaly(evidence)));
            finding.place = rest.place(evidence, diagnosis);
            if !places.contains(&finding.place) {
                places.push(finding.place.clone());
                verdicts.push(verdict);
            }
            // After such an anomaly, the state of the object is unknown.
            if let Diagnosis::Other(_) = diagnosis {
                break;
            }
            rest.entries[culprit].completion = None;
            let culprit = &mut operations[culprit];
            // The lowest byte of a process names its client.
            (culprit.completion, culprit.process) =
                (None, culprit.process | (culprit.id + 1) << 32);
        }
        verdicts
    }

    fn anomaly(&self, evidence: &Evidence) -> Anomaly<'_> {
        let culprit = &self.entries[evidence.unplaced];
        let others = evidence.operations.iter().map(|position| &self.entries[*position]);
        let earlier = others.filter(|other| other.returned() < culprit.call);
        Anomaly { entries: &self.entries, culprit, witness: earlier.max_by_key(|it| it.call) }
    }

    /// The kind of an anomaly in the words of its signature.
    #[must_use]
    pub fn place(&self, evidence: &Evidence, diagnosis: Diagnosis) -> String {
        let Anomaly { culprit, witness, .. } = self.anomaly(evidence);
        let outage = |since: i64| {
            let outages = self.outages.as_ref()?;
            let is_between =
                |at: &Time| (since..=culprit.returned()).contains(&at.as_ns().cast_signed());
            if outages.power_losses.iter().any(is_between) {
                return Some("a power loss");
            }
            outages.stops.iter().any(is_between).then_some("a restart")
        };
        let (plain, lost, since) = match diagnosis {
            Diagnosis::Plain(name) => return name.to_owned(),
            Diagnosis::Outdated(since) => ("a stale read", "a lost write", since),
            Diagnosis::Other(name) => (name, name, witness.map_or(0, |witness| witness.call)),
        };
        outage(since).map_or_else(|| plain.to_owned(), |outage| format!("{lost} after {outage}"))
    }
}
