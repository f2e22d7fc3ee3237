//! Judges what clients have seen, with the models of `linearizability`.

use std::collections::BTreeSet;

use linearizability::read::{Content, ModelName, ReadOptions, read};
use linearizability::transactions::{Access, Level};
use linearizability::{Completion, Evidence, History, Recorder, Symbols};
use linearizability::{KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput};
use protosim_engine::engine::Time;
use protosim_engine::format::{self, count};
use protosim_engine::model::{self, HistoryVerdict};
use protosim_engine::run::{Finding, FindingKind};
use protosim_engine::sut::{ClientEvent, Seen};
use protosim_harness::protocol::transactions::{self, Accesses};
use serde_json::{Value, json};

use super::call::{Body, Call, Entries, Reply, Verb};
use super::options::Workload;
use super::test;
use crate::programs::operation::{Answer, Operation, Request};

/// A request with its node, and its answer.
pub(super) type Entry = linearizability::Operation<(Call, u8), Answer>;

/// The requests in order. No two events have the same time, since clients have no latency that
/// would separate a cause from its effect.
pub(super) fn entries(seen: &[Seen<Request, Answer>]) -> Vec<Entry> {
    let (mut recorder, mut now) = (Recorder::new(), -1);
    for Seen { process, at, event } in seen {
        now = at.as_ns().cast_signed().max(now + 1);
        let recorded = match event {
            ClientEvent::Invoked(Request { operation: Operation::Call(call), server }) => {
                recorder.invoke(*process, now, (call.clone(), server.unwrap_or_default()))
            }
            ClientEvent::Returned(answer) => recorder.complete(*process, now, answer.clone()),
            ClientEvent::Invoked(_) | ClientEvent::Restarted => continue,
        };
        recorded.expect("a client has one open request at a time");
    }
    recorder.finish().into_operations()
}

pub(super) fn is_ok(entry: &Entry) -> bool {
    matches!(entry.output(), Some(Answer::Ok(_)))
}

/// What a history that passes is, in words.
pub(in crate::programs) fn guarantee() -> String {
    let options = &test().options;
    let levels: Vec<&str> = options.consistency_models.iter().map(|it| it.name()).collect();
    let words = match options.workload {
        Workload::Echo => "each echo is right",
        Workload::UniqueIds => "unique",
        Workload::Broadcast | Workload::GSet | Workload::GCounter | Workload::PnCounter => {
            "eventually consistent"
        }
        Workload::Kafka => "ordered and complete",
        Workload::LinKv => "linearizable",
        Workload::TxnListAppend | Workload::TxnRwRegister => &levels.join(", "),
    };
    format!("{}: {words}", options.workload)
}

/// Judges the history with at most `steps` steps for each key.
pub(in crate::programs) fn judge(seen: &[Seen<Request, Answer>], steps: u64) -> HistoryVerdict {
    let (entries, options) = (entries(seen), &test().options);
    let verdict = match options.workload {
        // A client refuses a wrong echo at once.
        Workload::Echo => HistoryVerdict::Holds,
        Workload::UniqueIds => without_search(&entries, ModelName::UniqueIds),
        Workload::Broadcast | Workload::GSet => without_search(&entries, ModelName::EventualSet),
        Workload::GCounter | Workload::PnCounter => {
            without_search(&entries, ModelName::EventualCounter)
        }
        Workload::Kafka => without_search(&entries, ModelName::Log),
        Workload::LinKv => registers(&entries, steps),
        Workload::TxnListAppend | Workload::TxnRwRegister => {
            let judge = |level: &Level| transactions::judge(&entries, *level, &(), accesses);
            options.consistency_models.iter().map(judge).fold(HistoryVerdict::Holds, worse)
        }
    };
    worse(verdict, availability(&entries, seen))
}

fn worse(first: HistoryVerdict, second: HistoryVerdict) -> HistoryVerdict {
    match (&first, &second) {
        (HistoryVerdict::NotLinearizable(..), _) | (_, HistoryVerdict::Holds) => first,
        _ => second,
    }
}

fn registers(entries: &[Entry], steps: u64) -> HistoryVerdict {
    let mut symbols = Symbols::new();
    let operation = |entry: &Entry| {
        let mut symbol = |number: &dyn ToString| symbols.intern(number.to_string().as_bytes());
        let (body, answer) = (&entry.input.0.body, entry.output());
        let has_failed = matches!(answer, Some(Answer::Failed(_)));
        let (key, call, output) = match (body, Reply::of::<Value>(answer)) {
            (Body::Write { key, value }, _) if !has_failed => {
                (*key, KeyValueCall::Put(symbol(value)), Some(KeyValueOutput::Done))
            }
            (Body::Cas { key, from, to }, result) if !has_failed => {
                let call = KeyValueCall::Cas { expected: Some(symbol(from)), new: symbol(to) };
                let is_swapped = result.is_some_and(|it| it == true);
                (
                    *key,
                    call,
                    Some(if is_swapped {
                        KeyValueOutput::Swapped
                    } else {
                        KeyValueOutput::NotSwapped
                    }),
                )
            }
            (Body::Read { key: Some(key) }, Some(Value::Null)) => {
                (*key, KeyValueCall::Get, Some(KeyValueOutput::Absent))
            }
            (Body::Read { key: Some(key) }, Some(value)) => {
                (*key, KeyValueCall::Get, Some(KeyValueOutput::Value(symbol(&value))))
            }
            // The evidence refers to positions. So what had no effect is a read that never returns.
            _ => (u64::MAX, KeyValueCall::Get, None),
        };
        let completion = output
            .filter(|_| is_ok(entry))
            .map(|output| Completion { at: entry.returned(), output });
        let process = if has_failed { !entry.id } else { entry.process };
        let input = KeyValueInput { key: symbol(&key), call };
        linearizability::Operation { id: entry.id, process, call: entry.call, input, completion }
    };
    let history = History::from_operations(entries.iter().map(operation).collect());
    model::judge(&KeyValue::new(symbols), &history.expect("it was recorded"), steps)
}

fn accesses((call, _): &(Call, u8), answer: Option<&Answer>) -> Accesses {
    let Body::Txn { txn } = &call.body else { return Ok(Vec::new()) };
    let done: Vec<(Verb, u64, Value)> = Reply::of(answer).unwrap_or_default();
    let has_lists = test().options.workload == Workload::TxnListAppend;
    let accesses = txn.iter().enumerate().filter_map(|(place, &(_, key, value))| {
        let access = match (value, done.get(place).map(|it| &it.2)) {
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
fn lines(entry: &Entry) -> Vec<Value> {
    let (call, answer) = (&entry.input.0, entry.output());
    let mut line = Value::Object(call.fields(answer));
    match (&call.body, Reply::of::<Entries>(answer)) {
        (Body::Poll { offsets }, logs) => {
            let poll = |(key, entries): (String, _)| {
                let first = offsets.get(&key);
                json!({"f": "poll", "key": key, "value": first, "output": entries})
            };
            return logs.into_iter().flatten().map(poll).collect();
        }
        (Body::CommitOffsets { .. } | Body::ListCommittedOffsets { .. }, _) => return Vec::new(),
        // As text, the id 1 differs from "1".
        (Body::Generate {}, _) => line["output"] = line["output"].to_string().into(),
        _ => {}
    }
    vec![line]
}

/// Judges a guarantee that `linearizability` checks in files.
fn without_search(entries: &[Entry], model: ModelName) -> HistoryVerdict {
    let (mut file, mut origins) = (String::new(), Vec::new());
    for (place, entry) in entries.iter().enumerate() {
        for mut line in lines(entry) {
            origins.push(place);
            (line["process"], line["call"]) = (origins.len().into(), entry.call.into());
            if !entry.is_pending() {
                line["return"] = entry.returned().into();
            }
            file += &format!("{line}\n");
        }
    }
    if origins.is_empty() {
        return HistoryVerdict::Holds;
    }
    let converges = test().options.workload.converges();
    if converges {
        // In a file without any final read, the last ordinary ones would count as final.
        file += r#"{"process":0,"call":0,"f":"read","final":true}"#;
    }
    let options = ReadOptions { model: Some(model), ..ReadOptions::default() };
    let findings = match read(file.as_bytes(), &options).map(|it| it.content) {
        Ok(Content::Workload(workload)) => {
            workload.check(&|| false).map(|it| (workload.guarantee(), it))
        }
        Ok(_) => unreachable!("these models are workloads"),
        Err(error) => return HistoryVerdict::Unknown(format!("the checker refuses: {error}")),
    };
    let is_final_read =
        |it: &Entry| it.input.0 == Call { body: Body::Read { key: None }, is_final: true };
    let (property, findings) = match findings {
        Ok(found) => found,
        Err(_) if !entries.iter().any(|it| is_final_read(it) && is_ok(it)) => {
            return HistoryVerdict::Holds;
        }
        Err(reason) => return HistoryVerdict::Unknown(reason.to_owned()),
    };
    for finding in findings {
        let (reason, members) = with_operations(&finding.reason, &origins);
        if model != ModelName::Log || is_promised(finding.name, &members, entries) {
            return violation(entries, &members, (property, finding.name), reason);
        }
    }
    HistoryVerdict::Holds
}

/// Whether `kafka` forbids what the model of a log has found. It orders only the sends of one
/// client. And each poll says where it begins, so a lost entry is a skipped one too.
fn is_promised(finding: &str, members: &BTreeSet<usize>, entries: &[Entry]) -> bool {
    let members: Vec<&Entry> = members.iter().map(|place| &entries[*place]).collect();
    let are_sends = members.iter().all(|it| matches!(it.input.0.body, Body::Send { .. }));
    let have_one_client = members.iter().all(|it| it.process == members[0].process);
    finding != "lost" && (finding != "out-of-order" || !are_sends || have_one_client)
}

/// A reason that names operations instead of lines, and these operations.
fn with_operations(reason: &str, origins: &[usize]) -> (String, BTreeSet<usize>) {
    let mut parts = reason.split("line ");
    let (mut text, mut members) = (parts.next().unwrap_or_default().to_owned(), BTreeSet::new());
    for part in parts {
        let rest = part.trim_start_matches(|it: char| it.is_ascii_digit());
        let number = part[..part.len() - rest.len()].parse::<usize>().ok();
        let place = number.and_then(|it| origins.get(it.checked_sub(1)?));
        text += &place.map_or_else(|| format!("line {part}"), |it| format!("operation {it}{rest}"));
        members.extend(place);
    }
    (text, members)
}

/// Only requests that have ended count, since another failure may have stopped the run.
fn availability(entries: &[Entry], seen: &[Seen<Request, Answer>]) -> HistoryVerdict {
    let is_end = |it: &&Seen<_, _>| matches!(it.event, ClientEvent::Restarted);
    let given_up: BTreeSet<u64> = seen.iter().filter(is_end).map(|it| it.process).collect();
    let has_ended = |it: &Entry| !it.is_pending() || given_up.contains(&it.process);
    let ended =
        (0..entries.len()).filter(|it| has_ended(&entries[*it]) && !entries[*it].input.0.is_final);
    let (ok, other): (Vec<_>, Vec<_>) = ended.partition(|it| is_ok(&entries[*it]));
    let (ok, all) = (ok.len() as u64, (ok.len() + other.len()) as u64);
    let needed = (all * test().availability_ppm()).div_ceil(1_000_000);
    if ok >= needed {
        return HistoryVerdict::Holds;
    }
    let reason =
        format!("{} of {} requests succeeded, but {} must", count(ok), count(all), count(needed));
    let first = other.into_iter().take(3).collect();
    violation(entries, &first, ("availability", ""), reason)
}

/// A verdict with a finding of this property and place, which lists `members`.
fn violation(
    entries: &[Entry],
    members: &BTreeSet<usize>,
    (property, place): (&'static str, &str),
    reason: String,
) -> HistoryVerdict {
    let time = |at: i64| Time::from_ns(at.unsigned_abs());
    let mut message = format!("{reason}\n");
    for entry @ Entry { id, process, call, input: (request, node), .. } in
        members.iter().map(|it| &entries[*it])
    {
        let (returned, answer) = match entry.output() {
            Some(answer) => (format::time(time(entry.returned())), format!(" -> {answer}")),
            None => ("never".to_owned(), String::new()),
        };
        let (call, client, node) =
            (format::time(time(*call)), process.to_le_bytes()[0], format::server(*node));
        message += &format!(
            "\n    {call} .. {returned}  c{client}  {node}: {request}{answer} (operation {id})"
        );
    }
    let end = |it: &usize| {
        if entries[*it].is_pending() { entries[*it].call } else { entries[*it].returned() }
    };
    let last = members.iter().copied().max_by_key(end).expect("a finding names an operation");
    let kind = FindingKind::NotLinearizable;
    let finding =
        Finding { kind, property, place: place.to_owned(), message, at: time(end(&last)) };
    let evidence = Evidence {
        unplaced: last,
        reason,
        operations: members.iter().copied().collect(),
        is_sufficient: false,
        attempts: Vec::new(),
        is_complete: true,
        concurrent: Vec::new(),
        longest: Vec::new(),
    };
    HistoryVerdict::NotLinearizable(Box::new(evidence), Box::new(finding))
}
