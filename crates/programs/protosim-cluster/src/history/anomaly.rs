//! Checks linearizability, and names the kind of each anomaly for the signature of its failure.
//!
//! The name follows from the history and from the outages of servers. An acknowledged change that a
//! read misses is *lost* if a server has stopped since the change was last seen, and *stale* if
//! not.

use linearizability::{Completion, Evidence, Model};
use protosim_engine::engine::Time;
use protosim_engine::model::{self, HistoryVerdict};

use super::operation::{Answer, Operation, Output};
use super::record::{Entry, History, output};

/// After the first anomaly, at most this many more searches look for other kinds.
const FURTHER_SEARCHES: usize = 16;
/// The checker's budget for each key in such a search.
const FURTHER_STEPS: u64 = 20_000;

/// An operation that no order explains.
#[derive(Clone, Copy, Debug)]
pub struct Anomaly<'a> {
    /// All operations. Those of earlier anomalies have no answer.
    pub entries: &'a [Entry],
    /// The operation with the wrong answer.
    pub culprit: &'a Entry,
    /// The last earlier operation that contradicts the `culprit`, if any does.
    pub witness: Option<&'a Entry>,
}

/// The kind of an anomaly.
#[derive(Clone, Copy, Debug)]
pub enum Diagnosis {
    /// No outage can explain the anomaly, such as a value that was never written.
    Plain(&'static str),
    /// The answer lacks a change that was last seen at this time.
    Outdated(i64),
    /// The anomaly has this name, and an outage since the witness may explain it.
    Other(&'static str),
}

impl Diagnosis {
    /// The name of an anomaly that no loss of data explains.
    pub const TOO_HIGH: &str = "a total that is too high";
}

impl Anomaly<'_> {
    /// [`Diagnosis::Outdated`], where `shows` says whether a read has the change of the witness.
    pub fn outdated(self, shows: impl Fn(&Entry, &Output) -> bool) -> Diagnosis {
        let reads = self
            .entries
            .iter()
            .filter(|entry| output(entry).is_some_and(|read| shows(entry, read)));
        Diagnosis::Outdated(reads.chain(self.witness).map(|entry| entry.call).max().unwrap_or(0))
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
        let mut operations: Vec<_> =
            self.entries.iter().map(|entry| for_checker(entry, &mut convert)).collect();
        let model = model();
        let mut rest = None;
        let mut verdicts = Vec::new();
        let mut signatures = Vec::new();
        for search in 0..=FURTHER_SEARCHES {
            let history = linearizability::History::from_operations(operations.clone());
            let steps = if search == 0 { steps } else { steps.min(FURTHER_STEPS) };
            let mut verdict = model::judge(&model, &history.expect("it was recorded"), steps);
            let HistoryVerdict::NotLinearizable(evidence, finding) = &mut verdict else {
                // A later search sees an altered history, so only its anomalies count.
                if search == 0 {
                    verdicts.push(verdict);
                }
                break;
            };

            let rest: &mut Self = rest.get_or_insert_with(|| self.clone());
            let culprit = evidence.unplaced;
            let diagnosis = diagnose(rest.anomaly(evidence));
            finding.place = rest.place(evidence, diagnosis);
            if !signatures.contains(&finding.place) {
                signatures.push(finding.place.clone());
                verdicts.push(verdict);
            }
            // After such an anomaly, the state of the object is unknown.
            if let Diagnosis::Other(_) = diagnosis {
                break;
            }

            // Forget the wrong answer, and search for the next anomaly.
            rest.entries[culprit].completion = None;
            let culprit = &mut operations[culprit];
            culprit.completion = None;
            // A pending operation needs a process of its own. The lowest byte still names its
            // client.
            culprit.process |= (culprit.id + 1) << 32;
        }
        verdicts
    }

    fn anomaly(&self, evidence: &Evidence) -> Anomaly<'_> {
        let culprit = &self.entries[evidence.unplaced];
        let others = evidence.operations.iter().map(|position| &self.entries[*position]);
        let earlier = others.filter(|other| other.returned() < culprit.call);
        Anomaly { entries: &self.entries, culprit, witness: earlier.max_by_key(|entry| entry.call) }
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

/// Translates an entry for the checker. Evidence refers to positions, so an operation without an
/// effect stays in the history, with a process of its own.
fn for_checker<I, O>(
    entry: &Entry,
    convert: &mut impl FnMut(Option<&Operation>, Option<&Output>) -> (I, Option<O>),
) -> linearizability::Operation<I, O> {
    let has_no_effect = entry.input.is_admin() || matches!(entry.output(), Some(Answer::Failed(_)));
    let (input, result) = if has_no_effect {
        convert(None, None)
    } else {
        convert(Some(&entry.input), output(entry))
    };
    linearizability::Operation {
        id: entry.id,
        process: if has_no_effect { !entry.id } else { entry.process },
        call: entry.call,
        input,
        completion: result.map(|output| Completion { at: entry.returned(), output }),
    }
}
