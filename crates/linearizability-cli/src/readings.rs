//! Checks the other readings of a file that leaves something open, such as the meaning of nil.

use super::page::Page;
use super::record::CheckRecord;
use super::{CommandError, Context, Headline, WAS_INTERRUPTED, end_text};
use linearizability::read::{Content, Doubt, FileModel, Recording, Versions};
use linearizability::transactions::{self, Checker, Level, Names, registers};
use linearizability::{History, Options, Verdict};

/// The verdict of one reading: `None` if the budget ran out, or else what is wrong, if anything is.
type Checked = Option<Result<(), String>>;

/// Ends the command without a verdict if another reading lacks the verdict `holds`. Returns the
/// exit code then. `page` is the report of the first reading, and `size` says how large its history
/// is.
pub(super) fn contest(
    context: &Context<'_>,
    recording: &Recording,
    holds: bool,
    (page, size): (&dyn Fn() -> Page, &dyn Fn() -> (usize, String)),
) -> Result<Option<u8>, CommandError> {
    let (stop, mut last) = (|| context.must_stop(), None);
    let doubt = recording.readings.doubt(holds, &stop, &mut |content, versions| {
        last = check(context, content, versions);
        last.as_ref().map(Result::is_ok)
    });
    let Some(Doubt { subject, first, other, is_opposite }) = doubt else { return Ok(None) };
    let word = |holds| if holds { "passes" } else { "fails" };
    let second = match last.filter(|_| is_opposite) {
        Some(Ok(())) => word(true).to_owned(),
        Some(Err(problem)) => format!("{}: {problem}", word(false)),
        None if (context.host.is_interrupted)() => format!("has no verdict: {WAS_INTERRUPTED}"),
        None => "has no verdict within the budget".to_owned(),
    };
    let reasons = [
        format!("The verdict {} on {subject}", if is_opposite { "depends" } else { "may depend" }),
        format!("With {first}, the history {}", word(holds)),
        format!("With {other}, the history {second}"),
    ];
    context.report(|| {
        let mut page = page();
        (page.verdict, page.reasons) = ("unknown".to_owned(), reasons.to_vec());
        page.html()
    })?;

    let (exit_code, (operations, size)) = (context.no_verdict(), size());
    if context.is_human() {
        let text =
            format!("{}  {}\n\n  {}\n\n", Headline::Unknown, context.name, reasons.join("\n    "));
        context.print(&(text + &end_text(context, recording, &size)))?;
    } else {
        context.print_record(&CheckRecord {
            input: recording.format.clone(),
            assumed: recording.notes.clone(),
            operations,
            reason: Some(reasons.join(". ")),
            ..CheckRecord::new("unknown", exit_code, context.elapsed())
        })?;
    }
    Ok(Some(exit_code))
}

fn check(context: &Context<'_>, content: &Content, versions: &Versions) -> Checked {
    match content {
        Content::Store(model, history) => {
            let level = context.level.unwrap_or(Level::StrictSerializable);
            if level == Level::StrictSerializable {
                let checked = check_object(context, model, history);
                if versions.is_empty() || checked != Some(Ok(())) {
                    return checked;
                }
            }
            let names = registers::SymbolNames(model.symbols());
            match registers::transactions(model, history, versions) {
                Some(converted) => check_transactions(context, &converted, &names),
                // Versions don't count if values are appended or deleted.
                None => (level == Level::StrictSerializable).then_some(Ok(())),
            }
        }
        Content::Object(model, history) => check_object(context, model, history),
        Content::Transactions(history, names) => check_transactions(context, history, names),
        Content::Workload(workload) => {
            let findings = workload.check(&|| context.must_stop()).ok()?;
            Some(findings.into_iter().next().map_or(Ok(()), |finding| Err(finding.reason)))
        }
    }
}

fn check_object<M: FileModel>(
    context: &Context<'_>,
    model: &M,
    history: &History<M::Input, M::Output>,
) -> Checked {
    let stop = || context.must_stop();
    let options = Options { budget: context.budget(&stop), threads: context.limits.threads };
    match model.check(history, &options) {
        Verdict::Linearizable(_) => Some(Ok(())),
        Verdict::NotLinearizable(violation) => Some(Err(match violation.culprits[..] {
            [culprit] => {
                let operation = &history.operations()[culprit];
                let words = model.describe(&operation.input, operation.output());
                format!("line {}  {words} fits nowhere", operation.id)
            }
            _ => "it is not linearizable".to_owned(),
        })),
        Verdict::Unknown(_) => None,
    }
}

fn check_transactions(
    context: &Context<'_>,
    history: &transactions::History,
    names: &dyn Names,
) -> Checked {
    let stop = || context.must_stop();
    match Checker::with_budget(history, context.budget(&stop)).check(context.level_of(history)) {
        transactions::Verdict::Holds => Some(Ok(())),
        transactions::Verdict::Violated(anomaly) => {
            let first = anomaly.transactions().first().map(|&it| {
                format!(" in line {}  {}", history.id(it), anomaly.describe(history, it, names))
            });
            let (name, meaning) = (anomaly.name(), anomaly.meaning(history));
            Some(Err(format!("{name} ({meaning}){}", first.unwrap_or_default())))
        }
        transactions::Verdict::Unknown(_) => None,
    }
}
