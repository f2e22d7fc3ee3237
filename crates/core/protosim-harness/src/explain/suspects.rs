//! Picks the *suspects* of a failure of programs: the few events under "Likely cause" in its report.
//!
//! These are the fault without which the run passes, the events that the workload blames or else
//! the contradicting answers, and a statement that a server received both before and after the
//! fault. Without such evidence, the last message before the fault hints at the work that it has
//! interrupted. Events are identified by their indexes in the trace.

use std::collections::BTreeSet;

use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::format;
use protosim_engine::run::{ProgramDetails, Relevance};

use super::causal_trace::{CausalTrace, Entry, EntryKind};
use super::cause::Cause;
use super::nearest::Nearest;
use super::select::Subject;
use super::wording;
use crate::report::color::Tone;

/// How many statements before a fault may belong to the work that it interrupts.
const RECENT: usize = 24;

/// The most answers that are traced back to their servers.
const ANSWERS: usize = 2;

/// The most characters of an answer.
const CHARS_MAX: usize = 130;

/// The length of a fault is worth mentioning from here on.
const LONG_FAULT: Span = Span::from_secs(1);

/// The fault that the failure needs, and the best evidence of its effect.
pub(super) fn suspects(
    trace: &CausalTrace,
    subject: &Subject<'_>,
    nearest: Option<&Nearest>,
    programs: &ProgramDetails,
    lost_writes: Vec<Cause>,
) -> Vec<Cause> {
    let remarked = |index, remark: Option<String>| Cause {
        effects: remark.into_iter().collect(),
        ..wording::cause(trace, index, &BTreeSet::new())
    };

    let mut causes = lost_writes;
    for (at, node, what) in programs.suspects.iter().cloned() {
        if at <= trace.until {
            causes.push(Cause {
                at,
                node: Some(node),
                what,
                tone: Tone::Normal,
                effects: Vec::new(),
            });
        }
    }

    let answers = answers(trace, subject);
    let repetition = nearest.and_then(|nearest| repetition(trace, nearest.fault, subject.id()));
    if causes.is_empty() && (repetition.is_none() || answers.len() == ANSWERS) {
        for answer in answers {
            causes.push(remarked(answer.server_step, Some(answer.text)));
        }
    }
    if let Some(Repetition { first, again }) = repetition {
        let remark = format!("the same as at {}", format::time(trace.entries[first].at));
        causes.extend([remarked(first, None), remarked(again, Some(remark))]);
    }
    if let Some(nearest) = nearest {
        if causes.is_empty() {
            causes.extend(interrupted_work(trace, nearest));
        }
        let mut cause =
            remarked(nearest.fault, Some("the run passes without this fault".to_owned()));
        // An outage of a second and one of an hour point to different bugs.
        if let Some(duration) = nearest.duration.filter(|duration| *duration >= LONG_FAULT) {
            cause.what += &format!(" for {}", format::seconds(duration));
        }
        causes.push(cause);
    }

    causes.sort_by_key(|cause| cause.at);
    causes
}

/// The last message to the machine that the fault has stopped. If it has stopped none, this takes
/// the first server that reacts to it, such as a worker that exits during an outage.
fn interrupted_work(trace: &CausalTrace, nearest: &Nearest) -> Vec<Cause> {
    let remarked = |index, remark: &str| Cause {
        effects: vec![remark.to_owned()],
        ..wording::cause(trace, index, &BTreeSet::new())
    };
    let last_message = |node, before| {
        let is_message = |entry: &Entry| {
            entry.node == Some(node) && matches!(entry.kind, EntryKind::Packet { .. })
        };
        let index = trace.entries[..before].iter().rposition(is_message)?;
        Some(remarked(index, "its latest message"))
    };
    if let Some(node) = struck_node(trace, nearest.fault) {
        return Vec::from_iter(last_message(node, nearest.fault));
    }

    for (index, entry) in trace.entries.iter().enumerate().skip(nearest.fault) {
        if let Some(node) = entry.node.filter(|node| trace.is_server(*node))
            && let Some(event) =
                entry.events.iter().find(|event| event.relevance == Relevance::Turn)
            && nearest.lacks(entry)
        {
            let reaction = remarked(index, &format::abridged(&event.text, CHARS_MAX));
            return last_message(node, index).into_iter().chain([reaction]).collect();
        }
    }
    Vec::new()
}

/// A statement that a server has received, such as an SQL query or an HTTP request.
struct Statement<'a> {
    index: usize,
    server: NodeIndex,
    text: &'a str,
}

impl Statement<'_> {
    fn is_read(&self) -> bool {
        let verb = self.text.split(' ').next().unwrap_or_default();
        ["GET", "SELECT"].iter().any(|read| verb.eq_ignore_ascii_case(read))
    }

    fn is_same_as(&self, other: &Self) -> bool {
        self.server == other.server && self.text == other.text
    }
}

/// Two steps in which a server has received the same statement.
struct Repetition {
    first: usize,
    again: usize,
}

/// All statements that contain a number, such as an ID. Others, such as `COMMIT`, repeat anyway.
fn numbered_statements(trace: &CausalTrace) -> Vec<Statement<'_>> {
    let mut statements = Vec::new();
    for (index, entry) in trace.entries.iter().enumerate() {
        let Entry { node: Some(node), statement: Some(text), .. } = entry else { continue };
        // After a restart, no program sees what TCP repeats on an old connection.
        let is_refused = entry.sent.iter().any(|sent| sent.kind == "Reset");
        if is_refused || !trace.is_server(*node) {
            continue;
        }
        let mut words = text.split(|character: char| !character.is_alphanumeric());
        if words.any(|word| word.starts_with(char::is_numeric)) {
            statements.push(Statement { index, server: *node, text });
        }
    }
    statements
}

/// A statement that a server gets just before `fault`, and again after it. If the finding is about
/// one `id`, the statement must contain it, because concurrent work is retried too.
fn repetition(trace: &CausalTrace, fault: usize, id: Option<&str>) -> Option<Repetition> {
    let mut all = numbered_statements(trace);
    if let Some(id) = id {
        all.retain(|statement| statement.text.contains(id));
    } else {
        // A test that polls repeats its reads, which does no harm.
        all.retain(|statement| !statement.is_read());
    }
    let (before, after) = all.split_at(all.partition_point(|statement| statement.index < fault));
    if id.is_none()
        && let Some(server) = struck_node(trace, fault)
        && let Some(retry) = retry_on(server, before, after)
    {
        return Some(retry);
    }

    // Any other statement counts only if the whole run has it exactly twice.
    for first in before.iter().rev().take(RECENT) {
        let Some(again) = after.iter().find(|other| other.is_same_as(first)) else { continue };
        if all.iter().filter(|other| other.is_same_as(first)).count() == 2 {
            return Some(Repetition { first: first.index, again: again.index });
        }
    }
    None
}

/// The node that a fault has hit.
fn struck_node(trace: &CausalTrace, fault: usize) -> Option<NodeIndex> {
    let entry = &trace.entries[fault];
    if entry.node.is_some() {
        return entry.node;
    }
    // The entry of a kill has no node, but the trace remembers the latest stop.
    let stop = trace.last_stop?;
    if stop.at == entry.at { stop.nodes.iter().next() } else { None }
}

/// The last statement that `server` gets before a fault, if it is also the first one after it.
fn retry_on(
    server: NodeIndex,
    before: &[Statement<'_>],
    after: &[Statement<'_>],
) -> Option<Repetition> {
    let first = before.iter().rfind(|statement| statement.server == server)?;
    let later = after.iter().filter(|statement| statement.server == server);
    let last_retry = later.take_while(|statement| statement.is_same_as(first)).last()?;
    Some(Repetition { first: first.index, again: last_retry.index })
}

/// An answer that a client has received, and the step in which a server sent it.
struct Answer {
    server_step: usize,
    text: String,
}

/// The latest answers that the finding lists as contradicting each other.
fn answers(trace: &CausalTrace, subject: &Subject<'_>) -> Vec<Answer> {
    let entries = &trace.entries;
    let is_listed = |entry: &&Entry| entry.kind == EntryKind::Answer && subject.lists(entry);
    let is_on_server =
        |index: &usize| entries[*index].node.is_some_and(|node| trace.is_server(node));

    let mut answers = Vec::new();
    for answer in entries.iter().rev().filter(is_listed).take(ANSWERS) {
        let mut triggers = std::iter::successors(answer.trigger, |index| entries[*index].trigger);
        if let Some(server_step) = triggers.find(is_on_server) {
            answers.push(Answer { server_step, text: format::abridged(&answer.what, CHARS_MAX) });
        }
    }
    answers
}
