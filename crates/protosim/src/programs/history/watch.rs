//! Judges the revisions and the watches of a store. Each revision has one change, later changes
//! have higher ones, and a watch gets all of them from its start on, in order.

use linearizability::read::{Content, ModelName, ReadOptions, read};
use protosim_engine::model::HistoryVerdict;
use serde_json::{Value, json};

use super::super::operation::{Answer, Operation};
use super::{Entry, violation};

pub(super) fn judge(entries: &[Entry]) -> HistoryVerdict {
    // Only a log that someone watches is checked.
    let watcher = json!({"process": "none", "f": "watch", "call": 0, "return": 1, "output": []});
    let lines = entries.iter().map(line).chain([watcher]);
    let file: String = lines.map(|line| format!("{line}\n")).collect();
    let options = ReadOptions { model: Some(ModelName::Watches), ..ReadOptions::default() };
    let findings = match read(file.as_bytes(), &options).map(|recording| recording.content) {
        Ok(Content::Workload(workload)) => workload.check(&|| false).map_err(str::to_owned),
        Ok(_) => Err("the history has no watches".to_owned()),
        Err(error) => Err(error.to_string()),
    };
    let finding = match findings.map(|findings| findings.into_iter().next()) {
        Ok(Some(finding)) => finding,
        Ok(None) => return HistoryVerdict::Holds,
        Err(reason) => return HistoryVerdict::Unknown(reason),
    };
    let reason = finding.reason.replace("offset", "revision").replace("line ", "#");
    let operations = reason.split('#').skip(1).filter_map(|rest| {
        let digits = rest.split(|it: char| !it.is_ascii_digit()).next()?;
        digits.parse::<usize>().ok()?.checked_sub(1).filter(|index| *index < entries.len())
    });
    let place = if finding.name == "skipped" { "a watch" } else { "revisions" };
    violation(entries, ("ordered-changes", place), &reason, operations.collect())
}

/// The operation as a line of a history file. Those of operators become reads, which mean nothing.
fn line(entry: &Entry) -> Value {
    let operation = if entry.input.is_chore() { &Operation::ReadAll } else { &entry.input };
    let mut line = operation.fields(&[]);
    let outcome = match entry.output() {
        Some(Answer::Ok(output)) => output.fields(),
        Some(Answer::Failed(_)) => vec![("status", json!("fail"))],
        None => vec![("status", json!("timeout"))],
    };
    let end = entry.completion.as_ref().map(|completion| ("return", json!(completion.at)));
    let begin = [("process", json!(entry.id)), ("call", json!(entry.call))];
    let fields = begin.into_iter().chain(end).chain(outcome);
    line.extend(fields.map(|(name, value)| (name.to_owned(), value)));
    line.into()
}

#[cfg(test)]
mod tests {
    use super::super::super::operation::{Key, Output};
    use super::super::tests::{in_turn, place};
    use super::*;

    #[test]
    fn revisions_grow_and_watches_miss_none() {
        let revision = |number| Some(Answer::Ok(Output::Revision(number)));
        let verdict = |last, events: &[(i64, Option<&str>)]| {
            let event = |(at, value): &(i64, Option<&str>)| {
                (*at, "k0".to_owned(), value.map(str::to_owned))
            };
            let changes = Output::Changes { from: 3, events: events.iter().map(event).collect() };
            place(judge(&in_turn([
                (Operation::Write(Key(0), 7), revision(Some(2))),
                (Operation::Delete(Key(0)), revision(Some(3))),
                (Operation::Delete(Key(0)), revision(None)),
                (Operation::Command("compaction".to_owned()), None),
                (Operation::Write(Key(0), 9), None),
                (Operation::Write(Key(0), 8), revision(Some(last))),
                (Operation::Watch(2), Some(Answer::Ok(changes))),
            ])))
        };
        assert_eq!(verdict(4, &[(3, None), (4, Some("8"))]), None);
        assert_eq!(verdict(5, &[(3, None), (4, Some("9"))]), None);
        assert_eq!(verdict(4, &[(4, Some("8"))]).as_deref(), Some("a watch"));
        assert_eq!(verdict(3, &[]).as_deref(), Some("revisions"));
    }
}
