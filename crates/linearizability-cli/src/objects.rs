//! Checks registers, queues and other objects for linearizability.

use super::explain_store;
use super::page::{Page, PageOperation};
use super::readings::contest;
use super::record::{
    AttemptRecord, CheckRecord, EvidenceRecord, ExhaustedRecord, LevelRecord, OperationRecord,
    ViolationRecord,
};
use super::story::Story;
use super::{
    CommandError, Context, Headline, PASS, VIOLATION, WAS_INTERRUPTED, counted, end_text, give_up,
    transactions,
};
use linearizability::read::{FileModel, Recording, first_values_note};
use linearizability::transactions::{Checker, Level, registers};
use linearizability::{
    Evidence, Exhausted, History, KeyValue, KeyValueInput, KeyValueOutput, Model, Options, Others,
    Verdict, Violation,
};
use std::fmt::Write as _;

/// The time in nanoseconds for an explanation, and for each search that was not asked for: this
/// much, or a quarter of the time so far.
const EXPLANATION_NS: u64 = 1_000_000_000;
const SPARE_NS: u64 = 500_000_000;

/// The number of concurrent operations in a text.
const CONCURRENT_SHOWN: usize = 5;

/// Checks registers, whose violations have their own explanations.
pub(super) fn store(
    context: &Context<'_>,
    mut recording: Recording,
    model: &KeyValue,
    history: &History<KeyValueInput, KeyValueOutput>,
) -> Result<u8, CommandError> {
    if let Some(exit_code) = as_transactions(context, &mut recording, model, history)? {
        return Ok(exit_code);
    }
    let failed = std::mem::take(&mut recording.failed);
    let story = |evidence: &Evidence| {
        explain_store::explain(model, history, &failed, evidence.unplaced).unwrap_or_else(|| {
            Story {
                reason: evidence.reasons(model, history, "line"),
                operations: explain_store::with_writes(history, &evidence.operations),
            }
        })
    };
    let first_values = |order: Vec<usize>| {
        let symbols = model.symbols();
        first_values_note(model.initial_values(history, order).into_iter().map(|(key, value)| {
            let value = linearizability::show(&value);
            if symbols.bytes(key).is_empty() {
                value
            } else {
                format!("{} = {value}", symbols.text(key))
            }
        }))
    };
    let weaker = |options: &Options<'_>| registers::weaker_levels(model, history, options.budget);
    let further = Further { story: &story, first_values: &first_values, weaker: &weaker };
    judge_with(context, recording, (model, history), further)
}

/// Checks registers as transactions if they should have a weaker level, or if their versions
/// contradict the reads. Returns the exit code then.
fn as_transactions(
    context: &Context<'_>,
    recording: &mut Recording,
    model: &KeyValue,
    history: &History<KeyValueInput, KeyValueOutput>,
) -> Result<Option<u8>, CommandError> {
    let strict = Level::StrictSerializable;
    let is_weaker = context.args.level.is_some_and(|level| Level::from(level) != strict);
    if !is_weaker && recording.versions.is_empty() {
        return Ok(None);
    }
    let converted = registers::transactions(model, history, &recording.versions);
    let Some(converted) = converted.filter(|_| !is_weaker || registers::is_exact(history)) else {
        if is_weaker {
            let words = "--level needs transactions, or registers without appends, deletes, and \
                         swaps that are pending or don't return the value";
            return Err(CommandError::Usage(words.to_owned()));
        }
        let note = "the versions of writes are ignored, because values are appended or deleted";
        recording.notes.push(note.to_owned());
        return Ok(None);
    };
    if !recording.versions.is_empty() {
        let note = "of two writes to a key, the one with the lower version is first";
        recording.notes.push(note.to_owned());
    }
    let stop = || context.must_stop();
    let holds = || Checker::with_budget(&converted, context.budget(&stop)).holds(strict);
    if !is_weaker && holds() == Some(true) {
        return Ok(None);
    }
    let names = registers::SymbolNames(model.symbols());
    transactions::judge(context, recording, &converted, &names).map(Some)
}

/// What only some objects have.
#[derive(Clone, Copy)]
struct Further<'a> {
    /// The explanation of an operation that fits nowhere.
    story: &'a dyn Fn(&Evidence) -> Story,
    /// The note about the first values that an order of operations shows.
    first_values: &'a dyn Fn(Vec<usize>) -> Option<String>,
    /// Weaker guarantees of a history that is not linearizable.
    weaker: &'a dyn Fn(&Options<'_>) -> Vec<(Level, bool)>,
}

/// Checks any other object.
pub(super) fn judge<M: FileModel>(
    context: &Context<'_>,
    recording: Recording,
    model: &M,
    history: &History<M::Input, M::Output>,
) -> Result<u8, CommandError> {
    let story = |evidence: &Evidence| Story {
        reason: evidence.reasons(model, history, "line"),
        operations: evidence.operations.clone(),
    };
    let further = Further { story: &story, first_values: &|_| None, weaker: &|_| Vec::new() };
    judge_with(context, recording, (model, history), further)
}

/// Runs a search that follows the verdict. It gets a quarter of the time so far, but at least
/// `least` nanoseconds. With `--all`, it gets the whole budget.
fn briefly<T>(context: &Context<'_>, least: u64, search: impl FnOnce(&Options<'_>) -> T) -> T {
    let begin = context.elapsed();
    let end = if context.args.all { u64::MAX } else { begin.saturating_add(least.max(begin / 4)) };
    let stop = || context.must_stop() || context.elapsed() >= end;
    search(&Options { budget: context.budget(&stop), threads: context.limits.threads })
}

/// Checks a history. Prints the verdict at once, and then the explanation.
fn judge_with<M: FileModel>(
    context: &Context<'_>,
    mut recording: Recording,
    (model, history): (&M, &History<M::Input, M::Output>),
    further: Further<'_>,
) -> Result<u8, CommandError> {
    let stop = || context.must_stop();
    let options = Options { budget: context.budget(&stop), threads: context.limits.threads };
    let verdict = model.check(history, &options);
    recording.notes.extend(match &verdict {
        Verdict::Linearizable(witness) => (further.first_values)(witness.order().collect()),
        Verdict::NotLinearizable(_) | Verdict::Unknown(_) => None,
    });
    let recording = &recording;
    let mut case = Case { context, recording, model, history, others: None };
    let exit_code = match &verdict {
        Verdict::Linearizable(_) => PASS,
        Verdict::NotLinearizable(_) => VIOLATION,
        Verdict::Unknown(_) => context.no_verdict(),
    };
    if exit_code == PASS && (context.host.is_interrupted)() {
        return give_up(context, WAS_INTERRUPTED, None);
    }
    let (page, size) = (|| case.page(&verdict, None), || (history.len(), case.size()));
    if !matches!(verdict, Verdict::Unknown(_))
        && let Some(exit_code) = contest(context, recording, exit_code == PASS, (&page, &size))?
    {
        return Ok(exit_code);
    }
    if context.is_human() {
        context.print(&case.verdict_text(&verdict))?;
    }
    let mut found = None;
    if let Verdict::NotLinearizable(violation) = &verdict {
        let evidence = briefly(context, EXPLANATION_NS, |options| {
            model.evidence(history, violation, &options.budget)
        });
        let Story { reason, operations } = (further.story)(&evidence);
        let symptoms = model.symptoms_of(history, violation);
        // What is wrong as a whole says more than all orders that fail.
        let count = if symptoms.is_empty() { usize::MAX } else { 1 };
        let reasons = reason.lines().take(count).map(str::to_owned);
        let reasons = symptoms.into_iter().chain(reasons).collect();
        let weaker = briefly(context, SPARE_NS, further.weaker);
        let shown = Shown { evidence, reasons, operations, weaker };
        if context.is_human() {
            context.print(&case.evidence_text(&shown))?;
        }
        found = Some(shown);
        let mut others = briefly(context, EXPLANATION_NS, |options| {
            model.check_others(history, violation, options)
        });
        others.undecided += violation.undecided;
        case.others = Some(others);
    }
    context.report(|| case.page(&verdict, found.as_ref()).html())?;
    if context.is_human() {
        context.print(&case.end_text())?;
    } else {
        context.print_record(&case.record(&verdict, exit_code, found.as_ref()))?;
    }
    Ok(exit_code)
}

/// The explanation of a violation.
struct Shown {
    evidence: Evidence,
    reasons: Vec<String>,
    /// The operations that contradict each other, by time of call.
    operations: Vec<usize>,
    weaker: Vec<(Level, bool)>,
}

/// A checked history.
struct Case<'a, M: Model> {
    context: &'a Context<'a>,
    recording: &'a Recording,
    model: &'a M,
    history: &'a History<M::Input, M::Output>,
    /// The results for further keys.
    others: Option<Others>,
}

impl<M: FileModel> Case<'_, M> {
    fn describe(&self, index: usize) -> OperationRecord {
        let operation = &self.history.operations()[index];
        OperationRecord {
            line: operation.id,
            process: self.recording.process(operation.process),
            call: operation.call,
            returned: operation.completion.as_ref().map(|completion| completion.at),
            words: self.model.describe(&operation.input, operation.output()),
        }
    }

    fn lines(&self, indices: &[usize]) -> Vec<u64> {
        indices.iter().map(|&index| self.history.operations()[index].id).collect()
    }

    fn key(&self, violation: &Violation) -> String {
        let input = &self.history.operations()[violation.culprits[0]].input;
        self.model.describe_key(&self.model.key(input))
    }

    fn record(&self, verdict: &Verdict, exit_code: u8, shown: Option<&Shown>) -> CheckRecord {
        let others = self.others.as_ref().map_or(&[][..], |others| &others.violations);
        let other = |violation: &Violation| ViolationRecord {
            key: self.key(violation),
            candidates: self.lines(&violation.culprits),
        };
        let (words, evidence, exhausted) = match verdict {
            Verdict::Linearizable(_) => ("linearizable", None, None),
            Verdict::NotLinearizable(violation) => {
                let evidence = shown.map(|shown| self.evidence_record(violation, shown));
                ("not-linearizable", evidence, None)
            }
            Verdict::Unknown(exhausted) => ("unknown", None, Some(exhausted_record(exhausted))),
        };
        CheckRecord {
            input: self.recording.format.clone(),
            assumed: self.recording.notes.clone(),
            operations: self.history.len(),
            partitions: self.model.count_keys(self.history),
            evidence,
            others: others.iter().map(other).collect(),
            exhausted,
            levels: shown.map_or_else(Vec::new, |shown| {
                let level =
                    |it: &(Level, bool)| LevelRecord { level: it.0.name(), holds: Some(it.1) };
                shown.weaker.iter().map(level).collect()
            }),
            ..CheckRecord::new(words, exit_code, self.context.elapsed())
        }
    }

    fn evidence_record(&self, violation: &Violation, shown: &Shown) -> EvidenceRecord {
        let evidence = &shown.evidence;
        let attempts = evidence.attempts.iter().map(|attempt| AttemptRecord {
            before: self.lines(&attempt.before),
            failed: self.history.operations()[attempt.failed].id,
            reason: attempt.reason.clone(),
        });
        EvidenceRecord {
            reason: shown.reasons.join("\n"),
            key: self.key(violation),
            minimal: evidence.is_sufficient,
            unplaced: self.describe(evidence.unplaced),
            operations: shown.operations.iter().map(|&index| self.describe(index)).collect(),
            attempts: attempts.collect(),
            candidates: self.lines(&violation.culprits),
            longest: self.lines(&evidence.longest),
        }
    }

    /// The verdict, and the first operation that fits nowhere.
    fn verdict_text(&self, verdict: &Verdict) -> String {
        let file = self.context.name;
        match verdict {
            Verdict::Linearizable(_) => format!("{}  linearizable  {file}\n\n", Headline::Pass),
            Verdict::NotLinearizable(violation) => {
                let key = self.key(violation);
                let culprit = self.culprit(violation);
                format!("{}  not linearizable  {file}  {key}\n\n  {culprit}\n", Headline::Fail)
            }
            Verdict::Unknown(exhausted) => {
                format!("{}  {file}\n\n  {exhausted}\n\n", Headline::Unknown)
            }
        }
    }

    fn culprit(&self, violation: &Violation) -> String {
        let line = |index: usize| {
            let operation = self.describe(index);
            format!("line {}  {} by process {}", operation.line, operation.words, operation.process)
        };
        match violation.culprits[..] {
            [culprit] => format!("{} fits nowhere", line(culprit)),
            [first, .., last] => format!(
                "one of {} operations fits nowhere; they return between\n    {}\n    {}",
                violation.culprits.len(),
                line(first),
                line(last)
            ),
            [] => String::new(),
        }
    }

    fn evidence_text(&self, shown: &Shown) -> String {
        let Shown { evidence, reasons, operations, weaker } = shown;
        let mut text = String::new();
        for reason in reasons {
            writeln!(text, "    {reason}").ok();
        }
        let title = match (evidence.is_sufficient, operations.len()) {
            (true, 1) => "No order of the others explains this operation",
            (true, _) => "These operations contradict each other",
            (false, _) => "The latest operations before it",
        };
        let shown = Evidence { operations: operations.clone(), ..evidence.clone() };
        let timeline = shown.timeline_with(self.model, self.history, |operation| {
            let time = |time| self.recording.time(time);
            let process = self.recording.process(operation.process);
            let end = match &operation.completion {
                Some(completion) => format!("to {}", time(completion.at)),
                None => "on".to_owned(),
            };
            let name = format!("line {}  p{process}", operation.id);
            let times = format!("   (from {} {end})", time(operation.call));
            [name, if self.recording.has_times { times } else { String::new() }]
        });
        write!(text, "\n  {title}\n{timeline}\n").ok();
        if !evidence.is_sufficient {
            self.concurrent_text(&mut text, evidence);
        }
        for (level, holds) in weaker {
            writeln!(text, "  It is {}{level}", if *holds { "" } else { "not " }).ok();
        }
        text.push_str(if weaker.is_empty() { "" } else { "\n" });
        text
    }

    fn concurrent_text(&self, text: &mut String, evidence: &Evidence) {
        let is_new = |index: &&usize| !evidence.operations.contains(index);
        let concurrent: Vec<&usize> = evidence.concurrent.iter().filter(is_new).collect();
        if concurrent.is_empty() {
            return;
        }
        writeln!(text, "  Concurrent with it").ok();
        for &&index in concurrent.iter().take(CONCURRENT_SHOWN) {
            let operation = self.describe(index);
            writeln!(text, "    line {}  {}", operation.line, operation.words).ok();
        }
        match concurrent.len().saturating_sub(CONCURRENT_SHOWN) {
            0 => text.push('\n'),
            more => writeln!(text, "    and {more} more\n").ok().unwrap_or_default(),
        }
    }

    /// Further keys, and the size of the history.
    fn end_text(&self) -> String {
        let mut text = String::new();
        if let Some(others) = &self.others {
            if !others.violations.is_empty() {
                writeln!(text, "  Other keys that are not linearizable").ok();
                for violation in &others.violations {
                    writeln!(text, "    {}: {}", self.key(violation), self.culprit(violation)).ok();
                }
                text.push('\n');
            }
            if others.undecided > 0 {
                writeln!(text, "  Keys that the budget did not decide: {}\n", others.undecided)
                    .ok();
            }
        }
        text + &end_text(self.context, self.recording, &self.size())
    }

    fn size(&self) -> String {
        let keys = counted(self.model.count_keys(self.history), "key");
        format!("{} on {keys}", counted(self.history.len(), "operation"))
    }

    /// The report for a browser.
    fn page(&self, verdict: &Verdict, shown: Option<&Shown>) -> Page {
        let operations = (0..self.history.len()).map(|index| {
            let OperationRecord { line, process, call, returned, words } = self.describe(index);
            let server = self.recording.servers.get(&line).cloned().unwrap_or_default();
            PageOperation { line, process, call, returned, words, server }
        });
        let mut page = Page::new(self.context.name, self.recording, operations.collect());
        match verdict {
            Verdict::Linearizable(witness) => {
                page.verdict = "linearizable".to_owned();
                page.order = witness.order().collect();
            }
            Verdict::Unknown(exhausted) => {
                page.verdict = "unknown".to_owned();
                page.reasons = vec![exhausted.to_string()];
            }
            Verdict::NotLinearizable(violation) => {
                page.verdict = format!("not linearizable: {}", self.key(violation));
                page.order.clone_from(&violation.longest);
            }
        }
        if let Some(shown) = shown {
            page.reasons.clone_from(&shown.reasons);
            page.conflict.clone_from(&shown.operations);
            page.unplaced = Some(shown.evidence.unplaced);
        }
        page
    }
}

fn exhausted_record(exhausted: &Exhausted) -> ExhaustedRecord {
    ExhaustedRecord {
        resource: exhausted.resource.to_string(),
        steps: exhausted.steps,
        partitions_decided: exhausted.partitions_decided,
        placed: exhausted.placed.0,
        placed_of: exhausted.placed.1,
    }
}
