//! Turns the selected entries of a causal trace into the lines of an explanation.
//!
//! [`reaction`] and [`shape`] are never shown. They are keys by which the selection recognizes
//! similar steps.

use std::collections::BTreeSet;

use protosim_engine::engine::{Dropped, Time};
use protosim_engine::format;
use protosim_engine::run::Relevance;

use super::causal_trace::{CausalTrace, Entry, EntryKind, Sent};
use super::cause::Cause;
use crate::report::color::Tone;

/// The most events, and the most different messages, that a step shows.
const EVENTS: usize = 4;
const MESSAGES: usize = 3;

/// The most characters of a message, and of an event.
const CHARS_MAX: usize = 130;
const EVENT_CHARS_MAX: usize = 240;

/// The entry at `index`. A message that arrives in one of the `shown` entries has only its kind.
pub(super) fn cause(trace: &CausalTrace, index: usize, shown: &BTreeSet<usize>) -> Cause {
    let entry = &trace.entries[index];
    let mut what = shorten(&entry.what);
    if let (EntryKind::Packet { is_stray: true, .. }, Some(sender)) = (entry.kind, entry.trigger) {
        what += &format!(" (sent at {})", format::time(trace.entries[sender].at));
    }
    let is_client = matches!(entry.kind, EntryKind::Request | EntryKind::Answer);
    let is_idle = entry.is_step() && !entry.has_effect() && entry.writes.is_empty();
    let effects = if is_client {
        Vec::new()
    } else if is_idle {
        Vec::from_iter(trace.style.no_effect.map(str::to_owned))
    } else {
        effects(trace, entry, shown)
    };
    let is_fault = matches!(entry.kind, EntryKind::Fault | EntryKind::Incident);
    let tone = if is_fault { Tone::Warning } else { Tone::Normal };
    Cause { at: entry.at, node: entry.node, what, tone, effects }
}

/// All that a node did in a step.
pub(super) fn effects(trace: &CausalTrace, entry: &Entry, shown: &BTreeSet<usize>) -> Vec<String> {
    let mut effects = events(entry);
    if !entry.changes.is_empty() {
        effects.push(entry.changes.join(", "));
    }
    if !entry.writes.is_empty() {
        effects.push(format!("writes to {}", entry.writes.join(", ")));
    }
    effects.extend(messages(trace, entry, shown));
    if effects.is_empty() && entry.is_step() {
        effects.push("no visible effect".to_owned());
    }
    effects
}

/// The last events of a step. Routine ones make room for the others.
fn events(entry: &Entry) -> Vec<String> {
    let mut events: Vec<_> = entry.events.iter().enumerate().collect();
    let is_notable = |relevance| matches!(relevance, Relevance::Turn | Relevance::Hint);
    events.sort_by_key(|(index, event)| (is_notable(event.relevance), *index));
    let mut kept = events.split_off(events.len().saturating_sub(EVENTS));
    kept.sort_by_key(|(index, _)| *index);

    let mut texts = Vec::new();
    if !events.is_empty() {
        texts.push("…".to_owned());
    }
    texts.extend(kept.iter().map(|(_, event)| format::abridged(&event.text, EVENT_CHARS_MAX)));
    texts
}

/// Each different message of a step, with its receivers.
fn messages(trace: &CausalTrace, entry: &Entry, shown: &BTreeSet<usize>) -> Vec<String> {
    let mut groups: Vec<Vec<&Sent>> = Vec::new();
    for sent in entry.messages() {
        match groups.iter_mut().find(|group| group[0].text == sent.text) {
            Some(group) => group.push(sent),
            None => groups.push(vec![sent]),
        }
    }

    // A packet of the last step had no time to arrive, and a passing run has no last moment.
    let is_earlier = entry.at < trace.until && trace.until < Time::MAX;
    let receiver = |sent: &&Sent| {
        let outcome = match sent.dropped {
            None if sent.arrival.is_none() && is_earlier => " (in flight)",
            None => "",
            Some(Dropped::Lost | Dropped::Listed) => " (lost)",
            Some(Dropped::Cut) => " (cut off)",
            Some(Dropped::NodeDown) => " (down)",
        };
        trace.name(sent.to) + outcome
    };
    let text = |group: &Vec<&Sent>| {
        let is_shown =
            group.iter().any(|sent| sent.arrival.is_some_and(|index| shown.contains(&index)));
        let message = if is_shown && !trace.style.opaque_kinds.contains(&group[0].kind) {
            group[0].kind.to_owned()
        } else {
            shorten(&group[0].text)
        };
        let mut receivers: Vec<String> = group.iter().map(receiver).collect();
        receivers.sort();
        receivers.dedup();
        format!("sends {message} to {}", receivers.join(", "))
    };

    let more = (groups.len() > MESSAGES).then(|| format!("{} more", groups.len() - MESSAGES));
    groups.iter().take(MESSAGES).map(text).chain(more).collect()
}

fn shorten(text: &str) -> String {
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// The reaction of a node without its numbers. Steps that do the same again have the same one.
pub(super) fn reaction(entry: &Entry) -> String {
    let events = entry.events.iter().map(|event| event.text.as_str());
    let changes = entry.changes.iter().map(String::as_str);
    let words: BTreeSet<String> = (events.chain(changes))
        .chain(entry.messages().map(|sent| sent.kind))
        .map(|text| text.replace(|character: char| character.is_ascii_digit(), ""))
        .collect();
    words.into_iter().collect::<Vec<_>>().join(";")
}

/// The kind of an input and the reaction to it, whichever node it is.
pub(super) fn shape(entry: &Entry) -> String {
    let input = match entry.kind {
        EntryKind::Packet { kind, .. } => kind,
        EntryKind::Transport => "transport",
        EntryKind::Request => "request",
        EntryKind::Answer => "answer",
        EntryKind::Input | EntryKind::Fault | EntryKind::Incident => &entry.input,
    };
    format!("{input} {}", reaction(entry))
}
