//! Picks the few events of a run of programs that a reader should see first.

use std::collections::BTreeSet;

use protosim_engine::engine::NodeIndex;
use protosim_engine::format;
use protosim_engine::run::ProgramDetails;

use super::causal_trace::{CausalTrace, Entry, Sort};
use super::cause::Cause;
use super::nearest::Nearest;
use super::select::Subject;
use super::wording;

/// How many statements before a fault may belong to the work that it interrupts.
const RECENT: usize = 24;

/// The most answers that are traced back to their servers.
const ANSWERS: usize = 2;

/// The most letters of an answer.
const LETTERS: usize = 130;

/// The fault that the failure needs, and the best evidence of its effect.
pub(super) fn suspects(
    trace: &CausalTrace,
    subject: &Subject<'_>,
    nearest: Option<&Nearest>,
    programs: &ProgramDetails,
) -> Vec<Cause> {
    let remarked = |place, remark: Option<String>| Cause {
        effects: remark.into_iter().collect(),
        ..wording::cause(trace, place, &BTreeSet::new())
    };
    let known = programs.suspects.iter().filter(|(at, ..)| *at <= trace.until).cloned();
    let known = known.map(|(at, node, what)| Cause { at, node: Some(node), what, effects: vec![] });
    let (mut causes, fault) = (known.collect::<Vec<_>>(), nearest.map(|nearest| nearest.fault));
    let answers: Vec<_> = answers(trace, subject).collect();
    let repetition = fault.and_then(|fault| repeated(trace, fault));
    if causes.is_empty() && (repetition.is_none() || answers.len() == ANSWERS) {
        causes.extend(answers.into_iter().map(|(step, answer)| remarked(step, Some(answer))));
    }
    if let Some((first, again)) = repetition {
        let remark = format!("the same as at {}", format::time(trace.entries[first].at));
        causes.extend([remarked(first, None), remarked(again, Some(remark))]);
    }
    causes.extend(fault.map(|it| remarked(it, Some("the run passes without this".to_owned()))));
    causes.sort_by_key(|cause| cause.at);
    causes
}

/// The server that receives a statement in this step, and that statement.
fn statement<'a>(trace: &CausalTrace, entry: &'a Entry) -> Option<(NodeIndex, &'a str)> {
    let is_packet = matches!(entry.sort, Sort::Packet { .. });
    // After a restart, no program sees what TCP repeats on an old connection.
    let is_refused = entry.sent.iter().any(|sent| sent.kind == "Reset");
    let server = entry.node.filter(|node| is_packet && !is_refused && trace.is_server(*node))?;
    Some((server, entry.what.split_once('`')?.1))
}

/// A statement that a server gets just before `fault`, and again after it. It needs a number, such
/// as an ID, because `COMMIT` twice says nothing.
fn repeated(trace: &CausalTrace, fault: usize) -> Option<(usize, usize)> {
    let entries = trace.entries.iter().enumerate();
    let all = entries.filter_map(|(place, entry)| Some((place, statement(trace, entry)?)));
    let numbered = all.filter(|(_, (_, text))| {
        text.split(|it: char| !it.is_alphanumeric()).any(|word| word.starts_with(char::is_numeric))
    });
    let (before, after): (Vec<_>, Vec<_>) = numbered.partition(|(place, _)| *place < fault);
    let Entry { at, node, .. } = trace.entries[fault];
    let stopped = trace.last_stop.filter(|(time, _)| *time == at);
    let victim = node.or_else(|| stopped?.1.iter().next());
    // The last statement before a server stops is also the first one after that.
    let retried = || {
        let (first, wanted) = before.iter().rfind(|(_, (server, _))| Some(*server) == victim)?;
        let later = after.iter().filter(|(_, (server, _))| Some(*server) == victim);
        Some((*first, later.take_while(|(_, other)| other == wanted).last()?.0))
    };
    // Any other statement counts only if the whole run has it exactly twice.
    retried().or_else(|| {
        before.iter().rev().take(RECENT).find_map(|(first, wanted)| {
            let (again, _) = after.iter().find(|(_, other)| other == wanted)?;
            let times = before.iter().chain(&after).filter(|(_, other)| other == wanted).count();
            (times == 2).then_some((*first, *again))
        })
    })
}

/// The steps in which servers have sent the answers that contradict each other, and those answers.
fn answers(trace: &CausalTrace, subject: &Subject<'_>) -> impl Iterator<Item = (usize, String)> {
    let answers = trace.entries.iter().rev().filter(|entry| entry.sort == Sort::Answer);
    let sender = |answer: &Entry| {
        let mut chain = std::iter::successors(answer.trigger, |it| trace.entries[*it].trigger);
        let step =
            chain.find(|it| trace.entries[*it].node.is_some_and(|node| trace.is_server(node)))?;
        Some((step, format::abridged(&answer.what, LETTERS)))
    };
    answers.filter(|entry| subject.lists(entry)).take(ANSWERS).filter_map(sender)
}
