//! Judges what clients have seen, with the models of `linearizability`.
//!
//! Two checks run at the end of each run: the guarantee of the chosen Maelstrom workload, and the
//! share of requests that succeeded. A *final* request is one that a client makes after the faults,
//! when the nodes have had time to converge.

use std::sync::Arc;

use linearizability::read::ModelName;
use linearizability::transactions::{Access, Level};
use protosim_cluster::history::{Answer, Breach, Entry, History, Operation, output};
use protosim_cluster::oracle::{Oracle, Property};
use protosim_engine::format::count;
use protosim_engine::model::HistoryVerdict;
use protosim_harness::testing::transactions::{self, Accesses};
use serde_json::{Value, json};

use super::call::{self, Body, Entries, Verb, result};
use super::options::{Test, WorkloadName};
use crate::shared::registers;

/// Violated when the history breaks the workload's guarantee. A failure is named after that
/// guarantee.
const WORKLOAD: &str = "workload";

/// Violated when fewer requests succeed than `--availability` requires.
const AVAILABILITY: &str = "availability";

/// The guarantee of the workload.
struct Guarantee(Arc<Test>);

/// This many of a million requests must succeed.
struct Availability(u64);

pub(super) fn all(test: &Arc<Test>) -> Vec<Arc<dyn Oracle>> {
    vec![Arc::new(Guarantee(Arc::clone(test))), Arc::new(Availability(test.availability_ppm()))]
}

/// What a history that passes is, in words.
pub(super) fn guarantee(Test { options, .. }: &Test) -> String {
    use WorkloadName as Name;
    let levels: Vec<&str> = options.consistency_models.iter().map(|level| level.name()).collect();
    let words = match options.workload {
        Name::Echo => "every echo matches",
        Name::UniqueIds => "unique",
        Name::Broadcast | Name::GSet | Name::GCounter | Name::PnCounter => "eventually consistent",
        Name::Kafka => "ordered and complete",
        Name::LinKv => "linearizable",
        Name::TxnListAppend | Name::TxnRwRegister => &levels.join(", "),
    };
    format!("{}: {words}", options.workload)
}

impl Oracle for Guarantee {
    fn properties(&self) -> Vec<Property> {
        Property::of_history(WORKLOAD, &guarantee(&self.0))
    }

    fn judge(&self, history: &History, steps: u64) -> Vec<HistoryVerdict> {
        use WorkloadName as Name;
        let options = &self.0.options;
        match options.workload {
            // A client refuses a wrong echo at once.
            Name::Echo => Vec::new(),
            Name::UniqueIds => history.check_guarantee(ModelName::UniqueIds, lines, "", Some),
            Name::Broadcast | Name::GSet => convergence(history, ModelName::EventualSet),
            Name::GCounter | Name::PnCounter => convergence(history, ModelName::EventualCounter),
            Name::Kafka => history.check_guarantee(ModelName::Log, lines, "", |breach| {
                is_forbidden(&breach, &history.entries).then_some(breach)
            }),
            Name::LinKv => registers::check(history, steps),
            Name::TxnListAppend | Name::TxnRwRegister => {
                let has_lists = options.workload == Name::TxnListAppend;
                let accesses =
                    |operation: &_, answer: Option<&_>| accesses(operation, answer, has_lists);
                let judge =
                    |level: &Level| transactions::judge(&history.entries, *level, &(), accesses);
                let mut verdicts: Vec<_> = options.consistency_models.iter().map(judge).collect();
                verdicts.retain(|verdict| !matches!(verdict, HistoryVerdict::Holds));
                verdicts
            }
        }
    }

    fn needs_whole_history(&self) -> bool {
        true
    }
}

fn convergence(history: &History, model: ModelName) -> Vec<HistoryVerdict> {
    // In a file without any final read, the last ordinary ones would count as final.
    let last = r#"{"process":0,"call":0,"f":"read","final":true}"#;
    let mut verdicts = history.check_guarantee(model, lines, last, Some);
    let is_final_read =
        |entry: &Entry| call::is_final(&entry.input) && entry.input.function() == "read";
    // The run has ended before these reads, and what has ended it is the verdict.
    if !history.entries.iter().any(|entry| is_final_read(entry) && output(entry).is_some()) {
        verdicts.retain(|verdict| !matches!(verdict, HistoryVerdict::Unknown(_)));
    }
    verdicts
}

/// Converts a transaction for the checker. An error holds the accesses of one that has aborted.
fn accesses(operation: &Operation, answer: Option<&Answer>, has_lists: bool) -> Accesses {
    let Body::Txn { txn } = Body::of(operation) else { return Ok(Vec::new()) };
    let done: Vec<(Verb, u64, Value)> = result(answer).unwrap_or_default();
    let accesses = txn.iter().enumerate().filter_map(|(position, &(_, key, value))| {
        let access = match (value, done.get(position).map(|(_, _, read)| read)) {
            (Some(value), _) if has_lists => Access::Append(value),
            (Some(value), _) => Access::Write(value),
            (None, read) if has_lists => Access::List(
                read?.as_array().into_iter().flatten().filter_map(Value::as_u64).collect(),
            ),
            (None, read) => Access::Read(read?.as_u64()),
        };
        Some((key, access))
    });
    let accesses = accesses.collect();
    if let Some(Answer::Failed(_)) = answer { Err(accesses) } else { Ok(accesses) }
}

/// The lines that stand for an operation in a file for `linearizability`.
fn lines(entry: &Entry, mut line: Value) -> Vec<Value> {
    match entry.input.function() {
        "poll" => {
            // The checker takes one log at a time.
            let poll = |(key, entries): (String, _)| {
                let offset = &line["value"][&key];
                json!({"f": "poll", "key": key, "value": offset, "output": entries})
            };
            return result::<Entries>(entry.output()).into_iter().flatten().map(poll).collect();
        }
        "commit_offsets" | "list_committed_offsets" => return Vec::new(),
        // As text, the id 1 differs from "1".
        "generate" => line["output"] = line["output"].to_string().into(),
        _ => {}
    }
    vec![line]
}

/// Whether `kafka` forbids what the model of a log has found. It orders only the sends of one
/// client. And each poll says where it begins, so a lost entry is a skipped one too.
fn is_forbidden(breach: &Breach, entries: &[Entry]) -> bool {
    let members: Vec<&Entry> = breach.members.iter().map(|position| &entries[*position]).collect();
    let are_sends = members.iter().all(|entry| entry.input.function() == "send");
    let have_one_client = members.iter().all(|entry| entry.process == members[0].process);
    match breach.name {
        "lost" => false,
        "out-of-order" if are_sends => have_one_client,
        _ => true,
    }
}

impl Oracle for Availability {
    fn properties(&self) -> Vec<Property> {
        Property::of_history(AVAILABILITY, "Enough requests succeed")
    }

    /// Only requests that have ended count, since another failure may have stopped the run.
    fn judge(&self, history: &History, _: u64) -> Vec<HistoryVerdict> {
        let History { entries, given_up, .. } = history;
        let counts = |entry: &Entry| {
            (!entry.is_pending() || given_up.contains(&entry.process))
                && !call::is_final(&entry.input)
        };
        let counted = (0..entries.len()).filter(|position| counts(&entries[*position]));
        let (ok, mut other): (Vec<_>, Vec<_>) =
            counted.partition(|position| output(&entries[*position]).is_some());
        let ok = ok.len() as u64;
        let all = ok + other.len() as u64;
        let needed = (all * self.0).div_ceil(1_000_000);
        if ok >= needed {
            return Vec::new();
        }
        let reason = format!(
            "{} of {} requests succeeded, but {} must",
            count(ok),
            count(all),
            count(needed)
        );
        other.truncate(3);
        vec![history.violation(AVAILABILITY, "", reason, other)]
    }

    fn needs_whole_history(&self) -> bool {
        true
    }
}
