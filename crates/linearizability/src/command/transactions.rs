//! Checks transactions.

use super::page::{Page, PageOperation};
use super::record::{AnomalyRecord, CheckRecord, LevelRecord, OperationRecord};
use super::{CommandError, Context, PASS, UNKNOWN, VIOLATION, counted, end_text};
use crate::read::{FileNames, Recording};
use crate::transactions::{Anomaly, Checker, History, Level, Verdict};
use std::fmt::Write as _;

/// Checks the history for one level, and says which others it has.
pub(super) fn judge(
    context: &Context<'_>,
    recording: &Recording,
    history: &History,
    names: &FileNames,
) -> Result<u8, CommandError> {
    let checker = Checker::new(history);
    let level = context.args.level.map_or(Level::StrictSerializable, Level::from);
    let verdict = checker.check(level);
    let case = Case { context, recording, history, names, level };
    let (exit_code, words) = match &verdict {
        Verdict::Holds => (PASS, level.name().replace(' ', "-")),
        Verdict::Violated(_) => (VIOLATION, format!("not-{}", level.name().replace(' ', "-"))),
        Verdict::Unknown(_) => (UNKNOWN, "unknown".to_owned()),
    };
    let levels = case.levels(&checker, &verdict);
    let anomaly = match &verdict {
        Verdict::Violated(anomaly) => Some(case.worst(&checker, &levels, anomaly)),
        Verdict::Holds | Verdict::Unknown(_) => None,
    };
    let reason = match &verdict {
        Verdict::Unknown(reason) => Some(reason.clone()),
        Verdict::Holds | Verdict::Violated(_) => None,
    };
    let anomaly = anomaly.map(|anomaly| case.anomaly_record(&anomaly));
    context.report(|| case.page(&words, anomaly.as_ref()))?;
    if context.is_human() {
        context.print(&case.text(&verdict, &levels, anomaly.as_ref()))?;
        return Ok(exit_code);
    }
    let record =
        |(level, holds): &(Level, Option<bool>)| LevelRecord { level: level.name(), holds: *holds };
    context.print_record(&CheckRecord {
        input: recording.format.clone(),
        assumed: recording.notes.clone(),
        operations: history.len(),
        partitions: 1,
        reason,
        levels: levels.iter().map(record).collect(),
        anomaly,
        ..CheckRecord::new(words, exit_code, context.elapsed())
    })?;
    Ok(exit_code)
}

struct Case<'a> {
    context: &'a Context<'a>,
    recording: &'a Recording,
    history: &'a History,
    names: &'a FileNames,
    /// The level that the history should have.
    level: Level,
}

impl Case<'_> {
    /// Whether the history has each level. `None` if it is unknown.
    fn levels(&self, checker: &Checker<'_>, verdict: &Verdict) -> Vec<(Level, Option<bool>)> {
        let holds = |verdict: &Verdict| match verdict {
            Verdict::Holds => Some(true),
            Verdict::Violated(_) => Some(false),
            Verdict::Unknown(_) => None,
        };
        let mut levels: Vec<(Level, Option<bool>)> = Vec::new();
        // A level that was asked for says enough. Others may take long.
        let is_wanted =
            |level: &Level| self.context.args.level.is_none() || self.level.implies(*level);
        for level in Level::ALL.into_iter().filter(is_wanted) {
            let is_violated =
                |other: &(Level, Option<bool>)| other.1 == Some(false) && level.implies(other.0);
            let found = if level == self.level {
                holds(verdict)
            } else if verdict.holds() && self.level.implies(level) {
                Some(true)
            } else if levels.iter().any(is_violated) {
                Some(false)
            } else {
                holds(&checker.check(level))
            };
            levels.push((level, found));
        }
        levels
    }

    /// The anomaly of the weakest level that is violated. It explains the stronger ones, too.
    fn worst(
        &self,
        checker: &Checker<'_>,
        levels: &[(Level, Option<bool>)],
        anomaly: &Anomaly,
    ) -> Anomaly {
        // The anomalies of causal consistency have no names of their own.
        let is_weaker = |level: &&(Level, Option<bool>)| {
            level.1 == Some(false)
                && self.level.implies(level.0)
                && ![self.level, Level::Causal].contains(&level.0)
        };
        match levels.iter().find(is_weaker).map(|(level, _)| checker.check(*level)) {
            Some(Verdict::Violated(worst)) => *worst,
            Some(Verdict::Holds | Verdict::Unknown(_)) | None => anomaly.clone(),
        }
    }

    fn describe(&self, transaction: usize) -> OperationRecord {
        let time = |time| self.recording.time(time);
        let (call, returned) = self.history.times(transaction);
        OperationRecord {
            line: self.history.id(transaction),
            process: self.recording.process(self.history.process(transaction)),
            call: time(call),
            returned: returned.map(time),
            words: self.history.describe(transaction, self.names),
        }
    }

    fn anomaly_record(&self, anomaly: &Anomaly) -> AnomalyRecord {
        AnomalyRecord {
            name: anomaly.name(),
            meaning: anomaly.meaning(self.history),
            transactions: anomaly.transactions().into_iter().map(|it| self.describe(it)).collect(),
            reasons: anomaly.reasons(self.history, self.names),
        }
    }

    fn text(
        &self,
        verdict: &Verdict,
        levels: &[(Level, Option<bool>)],
        anomaly: Option<&AnomalyRecord>,
    ) -> String {
        let (file, level) = (self.context.name, self.level);
        let mut text = match verdict {
            Verdict::Holds => format!("PASS  {level}  {file}\n\n"),
            Verdict::Violated(_) => format!("FAIL  not {level}  {file}\n\n"),
            Verdict::Unknown(reason) => format!("UNKNOWN  {file}\n\n  {reason}\n\n"),
        };
        if let Some(AnomalyRecord { name, meaning, transactions, reasons }) = anomaly {
            writeln!(text, "  {name}: {meaning}\n").ok();
            for (number, transaction) in (1..).zip(transactions) {
                let OperationRecord { line, process, words, .. } = transaction;
                writeln!(text, "    T{number}  line {line}  process {process}  {words}").ok();
            }
            text.push('\n');
            for reason in reasons {
                writeln!(text, "    {reason}").ok();
            }
            if reasons.len() > 1 {
                text.push_str("    This is a cycle, so there is no order\n");
            }
            text.push('\n');
        }
        let mut line = |title: &str, wanted: Option<bool>| {
            let names: Vec<&str> =
                levels.iter().filter(|it| it.1 == wanted).map(|it| it.0.name()).collect();
            if !names.is_empty() {
                writeln!(text, "  {title:<9} {}", names.join(", ")).ok();
            }
        };
        line("It is", Some(true));
        line("It is not", Some(false));
        line("Unknown", None);
        text.push('\n');
        let size = counted(self.history.len(), "transaction");
        text + &end_text(self.context, self.recording, &size)
    }

    fn page(&self, verdict: &str, anomaly: Option<&AnomalyRecord>) -> String {
        let operations = (0..self.history.len()).map(|index| {
            let OperationRecord { line, process, call, returned, words } = self.describe(index);
            let server = self.recording.servers.get(&line).cloned().unwrap_or_default();
            PageOperation { line, process, call, returned, words, server }
        });
        let operations: Vec<PageOperation> = operations.collect();
        let lines: Vec<u64> =
            anomaly.map_or_else(Vec::new, |it| it.transactions.iter().map(|it| it.line).collect());
        let place = |line: &u64| operations.iter().position(|operation| operation.line == *line);
        let conflict = lines.iter().filter_map(place).collect();
        let mut page = Page::new(self.context.name, self.recording, operations);
        page.verdict = verdict.replace('-', " ");
        page.conflict = conflict;
        if let Some(anomaly) = anomaly {
            let title = format!("{}: {}", anomaly.name, anomaly.meaning);
            page.reasons = [vec![title], anomaly.reasons.clone()].concat();
        }
        page.html()
    }
}
