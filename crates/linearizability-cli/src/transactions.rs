//! Checks transactions.

use super::page::{Page, PageOperation};
use super::readings::contest;
use super::record::{AnomalyRecord, CheckRecord, CountRecord, LevelRecord, OperationRecord};
use super::{
    CommandError, Context, Headline, PASS, VIOLATION, WAS_INTERRUPTED, counted, end_text, give_up,
};
use linearizability::read::Recording;
use linearizability::transactions::{Anomaly, Checker, History, Level, Names, Survey, Verdict};
use std::fmt::Write as _;

/// Checks the history for one level, and says which weaker ones it has.
pub(super) fn judge(
    context: &Context<'_>,
    recording: &Recording,
    history: &History,
    names: &dyn Names,
) -> Result<u8, CommandError> {
    let level = context.level_of(history);
    let stop = || context.must_stop();
    let checker = Checker::with_budget(history, context.budget(&stop));
    let checker = if context.args.all { checker.exhaustive() } else { checker };
    let survey = checker.survey(level);
    let case = Case { context, recording, history, names, level, survey: &survey };
    let (exit_code, words) = match &survey.verdict {
        Verdict::Holds => (PASS, level.name().replace(' ', "-")),
        Verdict::Violated(_) => (VIOLATION, format!("not-{}", level.name().replace(' ', "-"))),
        Verdict::Unknown(_) => (context.no_verdict(), "unknown".to_owned()),
    };
    if exit_code == PASS && (context.host.is_interrupted)() {
        return give_up(context, WAS_INTERRUPTED, None);
    }
    let size = || (history.len(), counted(history.len(), "transaction"));
    if case.doubt().is_none()
        && let Some(exit_code) =
            contest(context, recording, exit_code == PASS, (&|| case.page(&words, None), &size))?
    {
        return Ok(exit_code);
    }
    let shown = survey.anomalies.iter().take(if context.args.all { usize::MAX } else { 1 });
    let shown: Vec<AnomalyRecord> = shown.map(|anomaly| case.anomaly_record(anomaly)).collect();
    context.report(|| case.page(&words, shown.first()).html())?;
    if context.is_human() {
        context.print(&case.text(&shown))?;
        return Ok(exit_code);
    }
    let record = |&(level, holds): &(Level, _)| LevelRecord { level: level.name(), holds };
    let mut shown = shown.into_iter();
    context.print_record(&CheckRecord {
        input: recording.format.clone(),
        assumed: recording.notes.clone(),
        operations: history.len(),
        partitions: 1,
        reason: case.doubt().map(str::to_owned),
        levels: survey.levels.iter().map(record).collect(),
        anomaly: shown.next(),
        further: shown.collect(),
        counts: case.counts(),
        ..CheckRecord::new(words, exit_code, context.elapsed())
    })?;
    Ok(exit_code)
}

struct Case<'a> {
    context: &'a Context<'a>,
    recording: &'a Recording,
    history: &'a History,
    names: &'a dyn Names,
    /// The level that the history should have.
    level: Level,
    survey: &'a Survey,
}

impl Case<'_> {
    /// Why there is no verdict.
    fn doubt(&self) -> Option<&str> {
        let Verdict::Unknown(reason) = &self.survey.verdict else { return None };
        Some(if (self.context.host.is_interrupted)() { WAS_INTERRUPTED } else { reason })
    }

    fn counts(&self) -> Vec<CountRecord> {
        let kind = |it: &Anomaly| format!("{}: {}", it.name(), it.meaning(self.history));
        CountRecord::of(self.survey.anomalies.iter().map(kind))
    }

    fn describe(&self, transaction: usize, words: String) -> OperationRecord {
        let (call, returned) = self.history.times(transaction);
        let process = self.recording.process(self.history.process(transaction));
        OperationRecord { line: self.history.id(transaction), process, call, returned, words }
    }

    fn anomaly_record(&self, anomaly: &Anomaly) -> AnomalyRecord {
        let describe = |it| self.describe(it, anomaly.describe(self.history, it, self.names));
        AnomalyRecord {
            name: anomaly.name(),
            meaning: anomaly.meaning(self.history),
            transactions: anomaly.transactions().into_iter().map(describe).collect(),
            reasons: anomaly.reasons(self.history, self.names),
        }
    }

    fn text(&self, anomalies: &[AnomalyRecord]) -> String {
        let (file, level) = (self.context.name, self.level);
        let mut text = match self.doubt() {
            Some(reason) => format!("{}  {file}\n\n  {reason}\n\n", Headline::Unknown),
            None if anomalies.is_empty() => format!("{}  {level}  {file}\n\n", Headline::Pass),
            None => format!("{}  not {level}  {file}\n\n", Headline::Fail),
        };
        for AnomalyRecord { name, meaning, transactions, reasons } in anomalies {
            writeln!(text, "  {name}: {meaning}\n").ok();
            for (number, transaction) in (1..).zip(transactions) {
                let OperationRecord { line, process, words, .. } = transaction;
                writeln!(text, "    T{number}  line {line}  process {process}  {words}").ok();
            }
            writeln!(text, "\n    {}\n", reasons.join("\n    ")).ok();
        }
        if self.survey.anomalies.len() > 1 {
            text.push_str(match (self.context.args.all, self.survey.is_complete) {
                (true, true) => "  Anomalies that share no transaction\n",
                (true, false) => "  Anomalies until the budget ran out\n",
                (false, true) => "  Anomalies that share no transaction. --all shows each one\n",
                (false, false) => {
                    "  Anomalies of a short search. --all goes on, and shows each one\n"
                }
            });
            text.push_str(&CountRecord::table(&self.counts()));
        }
        if !self.survey.verdict.holds() {
            text.push_str(&self.levels());
        }
        let size = counted(self.history.len(), "transaction");
        text + &end_text(self.context, self.recording, &size)
    }

    /// The strongest levels that hold, and the weakest ones that don't. The others follow.
    fn levels(&self) -> String {
        let mut text = String::new();
        for (title, wanted) in
            [("It is", Some(true)), ("It is not", Some(false)), ("Unknown", None)]
        {
            let levels = self.survey.levels.iter().filter(|it| it.1 == wanted).map(|it| it.0);
            let follows = |it: Level, other: Level| match wanted {
                Some(true) => other.implies(it) && other > it,
                Some(false) => it.implies(other) && !other.implies(it),
                None => false,
            };
            let shown =
                levels.clone().filter(|it| !levels.clone().any(|other| follows(*it, other)));
            let names: Vec<&str> = shown.map(Level::name).collect();
            if !names.is_empty() {
                writeln!(text, "  {title:<9} {}", names.join(", ")).ok();
            }
        }
        text + "\n"
    }

    fn page(&self, verdict: &str, anomaly: Option<&AnomalyRecord>) -> Page {
        let operations = (0..self.history.len()).map(|index| {
            let OperationRecord { line, process, call, returned, words } =
                self.describe(index, self.history.describe(index, self.names));
            let server = self.recording.servers.get(&line).cloned().unwrap_or_default();
            PageOperation { line, process, call, returned, words, server }
        });
        let mut page = Page::new(self.context.name, self.recording, operations.collect());
        page.verdict = verdict.replace('-', " ");
        page.conflict = self.survey.anomalies.first().map_or_else(Vec::new, Anomaly::transactions);
        if let Some(anomaly) = anomaly {
            let title = format!("{}: {}", anomaly.name, anomaly.meaning);
            page.reasons = [vec![title], anomaly.reasons.clone()].concat();
        }
        page
    }
}
