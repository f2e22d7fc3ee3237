//! Checks queues without an order, sets and counters that converge, ids, logs and watches.

use super::page::{Page, PageOperation};
use super::readings::contest;
use super::record::{CheckRecord, CountRecord};
use super::{
    CommandError, Context, Headline, PASS, VIOLATION, WAS_INTERRUPTED, counted, end_text, give_up,
};
use linearizability::read::Recording;
use linearizability::workloads::Workload;
use std::fmt::Write as _;

/// The number of findings of each kind that are shown.
const SHOWN: usize = 3;

pub(super) fn judge(
    context: &Context<'_>,
    recording: &Recording,
    workload: &Workload,
) -> Result<u8, CommandError> {
    let findings = match workload.check(&|| context.must_stop()) {
        Ok(findings) => findings,
        Err(reason) => return give_up(context, reason, None),
    };
    let (exit_code, title, words) = match findings.is_empty() {
        true => (PASS, Headline::Pass, workload.guarantee().to_owned()),
        false => (VIOLATION, Headline::Fail, format!("not {}", workload.guarantee())),
    };
    if exit_code == PASS && (context.host.is_interrupted)() {
        return give_up(context, WAS_INTERRUPTED, None);
    }
    let size = || (workload.operations(), counted(workload.operations(), "operation"));
    let page = || page(context, recording, workload);
    if let Some(exit_code) = contest(context, recording, exit_code == PASS, (&page, &size))? {
        return Ok(exit_code);
    }
    let counts = CountRecord::of(findings.iter().map(|it| it.name.to_owned()));
    let limit = if context.args.all { usize::MAX } else { SHOWN };
    let of_kind = |count: &CountRecord| {
        let findings = findings.iter().filter(|it| it.name == count.name).take(limit);
        findings.map(|it| format!("{}: {}", it.name, it.reason)).collect::<Vec<_>>()
    };
    let reasons: Vec<String> = counts.iter().flat_map(of_kind).collect();
    context.report(|| {
        let mut page = page();
        (page.verdict, page.reasons) = (words.clone(), reasons.clone());
        page.html()
    })?;
    if !context.is_human() {
        context.print_record(&CheckRecord {
            input: recording.format.clone(),
            assumed: recording.notes.clone(),
            operations: workload.operations(),
            partitions: 1,
            findings: reasons,
            counts,
            ..CheckRecord::new(words.replace(' ', "-"), exit_code, context.elapsed())
        })?;
        return Ok(exit_code);
    }
    let mut text = format!("{title}  {words}  {}\n\n", context.name);
    if !reasons.is_empty() {
        writeln!(text, "  {}\n", reasons.join("\n  ")).ok();
    }
    if findings.len() > reasons.len() {
        write!(text, "  Findings. --all shows each one\n{}", CountRecord::table(&counts)).ok();
    }
    context.print(&(text + &end_text(context, recording, &size().1)))?;
    Ok(exit_code)
}

fn page(context: &Context<'_>, recording: &Recording, workload: &Workload) -> Page {
    let operations = workload.timeline().into_iter().map(|operation| PageOperation {
        line: operation.id,
        process: recording.process(operation.process),
        call: operation.call,
        returned: operation.completion.map(|completion| completion.at),
        words: operation.input,
        server: recording.servers.get(&operation.id).cloned().unwrap_or_default(),
    });
    Page::new(context.name, recording, operations.collect())
}
