//! Selects the few entries of a trace that explain a finding: the lines under "What led here".
//!
//! [`causes`] applies a list of heuristics, the most valuable one first. Each adds a few entries,
//! until the selection is full. Entries are identified by their indexes in the trace.
//!
//! - The *trigger* of an entry is the earlier entry that sent its packet or began its write.
//! - Its *shape* is its kind of input and its reaction, without numbers. Repeated steps share it.
//! - An *incident* is a single packet or disk operation that goes wrong.
//! - A *turn* is an event that changes the direction of a run, such as an election.

use std::collections::{BTreeMap, BTreeSet};

use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_engine::format::{self, numbers_in};
use protosim_engine::run::{Finding, FindingKind, Relevance};
use protosim_engine::system::System;

use super::causal_trace::{CausalTrace, Entry, EntryKind, Stop};
use super::nearest::Nearest;
use super::wording::shape;

/// The most entries of an explanation.
const ENTRIES_MAX: usize = 24;

/// With more incidents than this, single packets and sectors don't explain the failure.
const INCIDENTS_MAX: usize = 8;

/// A step that happens this often after the faults have stopped, and until the end, is a loop.
const REPEATS: usize = 4;

/// Lengths of trigger chains: behind the violation, and for an entry with only its direct trigger.
const VIOLATION_CHAIN: usize = 5;
const WITH_TRIGGER: usize = 2;

/// How many entries of each kind the heuristics may add.
mod quota {
    pub(super) const FINAL_ANSWERS: usize = 2;
    pub(super) const LOOPS: usize = 7;
    pub(super) const FAULTS: usize = 10;
    pub(super) const STRAY_PACKETS: usize = 2;
    pub(super) const LISTED_REQUESTS: usize = 8;
    pub(super) const LISTED_REQUEST_TRIGGERS: usize = 6;
    pub(super) const QUOTED_REQUESTS: usize = 2;
    pub(super) const OPERATIONS: usize = 3;
    pub(super) const ARRIVALS: usize = 3;
    pub(super) const REPETITIONS: usize = 2;
    pub(super) const DIFFERENCES: usize = 2;
    pub(super) const INTERRUPTED_STEPS: usize = 3;
    pub(super) const TURNS: usize = 5;
    pub(super) const TURN_TRIGGERS: usize = 2;
    pub(super) const WARNINGS: usize = 2;
    pub(super) const CHANGES: usize = 2;
    pub(super) const EARLIER_REQUESTS: usize = 4;
}

/// What a finding is about.
#[derive(Debug)]
pub(super) struct Subject<'a> {
    finding: &'a Finding,
    /// The finding's message as plain text.
    text: String,
    /// The operations that the finding mentions.
    operations: BTreeSet<u64>,
    /// The servers that the finding mentions.
    pub(super) servers: NodeSet,
    /// Whether the cluster makes no progress.
    pub(super) is_stuck: bool,
}

impl<'a> Subject<'a> {
    /// `message` is the message of the finding for people.
    pub(super) fn of(system: &System, finding: &'a Finding, message: &str, servers: u8) -> Self {
        let named = numbers_in(message, "r").filter_map(|number| u8::try_from(number).ok());
        Self {
            finding,
            text: finding.message.to_string(),
            operations: (system.operations_in)(finding, message),
            servers: named.filter(|number| *number < servers).map(NodeIndex::new).collect(),
            is_stuck: finding.kind.is_slowness(),
        }
    }

    /// The first long number in the finding's headline, such as the ID of a job.
    pub(super) fn id(&self) -> Option<&str> {
        const DIGITS_MIN: usize = 7;
        let mut words = self.finding.message.headline.split(' ');
        words.find(|word| word.len() >= DIGITS_MIN && word.parse::<u64>().is_ok())
    }

    /// Whether the finding lists the request that begins or ends here.
    pub(super) fn lists(&self, entry: &Entry) -> bool {
        // A history moves simultaneous events apart by nanoseconds, so compare microseconds.
        let is_now = |ns: u64| ns / 1_000 == entry.at.as_ns() / 1_000;
        self.finding.message.operations().any(|operation| {
            entry.kind == EntryKind::Request && is_now(operation.call_ns)
                || entry.kind == EntryKind::Answer && operation.return_ns.is_some_and(is_now)
        })
    }

    /// Whether the message of the finding has the text of this request, such as `Put(1, 7)`.
    fn quotes(&self, entry: &Entry) -> bool {
        if entry.kind != EntryKind::Request {
            return false;
        }
        let Some((_verb, operation)) = entry.input.split_once(' ') else { return false };
        // A very short operation such as `()` would match by accident.
        operation.len() > 3 && self.text.contains(operation)
    }

    /// Whether the entry is a step of a server in the finding. Any server may be the cause of a
    /// finding that names none.
    fn names(&self, entry: &Entry) -> bool {
        self.servers.is_empty() || entry.node.is_some_and(|node| self.servers.contains(node))
    }
}

/// The selected entries, each with remarks.
pub(super) type Selected = BTreeMap<usize, Vec<String>>;

struct Selection<'a> {
    trace: &'a CausalTrace,
    subject: &'a Subject<'a>,
    /// For each entry: whether the violation can depend on it.
    is_in_causal_past: Vec<bool>,
    selected: Selected,
}

/// Selects the entries that led to the finding.
pub(super) fn causes(
    trace: &CausalTrace,
    subject: &Subject<'_>,
    nearest: Option<&Nearest>,
) -> Selected {
    // Finds the entry in which the violation became visible. A stuck cluster has none.
    let is_last = |entry: &Entry| {
        let is_meant = match subject.finding.kind {
            FindingKind::NotLinearizable => entry.kind == EntryKind::Answer,
            FindingKind::NoProgress | FindingKind::Cost | FindingKind::Nondeterminism => false,
            FindingKind::Safety | FindingKind::Panic => {
                !matches!(entry.kind, EntryKind::Fault | EntryKind::Incident)
            }
        };
        is_meant && entry.at == subject.finding.at
    };
    let last = trace.entries.iter().rposition(is_last);
    let is_in_causal_past = causal_past(trace, last);
    let mut selection = Selection { trace, subject, is_in_causal_past, selected: Selected::new() };

    if let Some(last) = last {
        selection.add_chain(last, VIOLATION_CHAIN);
        // One step of a client may end a request and begin the next one.
        let Entry { at, node, .. } = trace.entries[last];
        let answers = selection.latest(quota::FINAL_ANSWERS, |_, entry| {
            entry.kind == EntryKind::Answer && entry.at == at && entry.node == node
        });
        for answer in answers {
            selection.add_chain(answer, VIOLATION_CHAIN);
        }
    }
    if subject.is_stuck {
        selection.loops();
    }
    selection.faults();
    selection.requests();
    selection.operations();
    selection.arrivals();
    selection.repetitions();
    if let Some(nearest) = nearest {
        selection.differences(nearest);
    }
    if trace.style.interrupted_steps > 0 {
        selection.interrupted_work();
    }
    selection.turns();
    selection.changes();
    selection.earlier_requests();
    selection.selected
}

/// For each entry: whether a chain of steps and packets leads from it to `last`.
fn causal_past(trace: &CausalTrace, last: Option<usize>) -> Vec<bool> {
    let mut is_in_causal_past = vec![last.is_none(); trace.entries.len()];
    let Some(last) = last else { return is_in_causal_past };
    is_in_causal_past[last] = true;

    // Once a step of a node is in the causal past, so are all its earlier steps.
    let mut nodes = BTreeSet::new();
    for (index, entry) in trace.entries[..=last].iter().enumerate().rev() {
        if is_in_causal_past[index] || entry.node.is_none_or(|node| nodes.contains(&node)) {
            is_in_causal_past[index] = true;
            nodes.extend(entry.node);
            if let Some(trigger) = entry.trigger {
                is_in_causal_past[trigger] = true;
            }
        }
    }
    is_in_causal_past
}

/// The roles of the events and the packets of a step.
fn relevances(entry: &Entry) -> impl Iterator<Item = Relevance> {
    let events = entry.events.iter().map(|event| event.relevance);
    events.chain(entry.sent.iter().map(|sent| sent.relevance))
}

fn has_relevance(entry: &Entry, wanted: Relevance) -> bool {
    relevances(entry).any(|relevance| relevance == wanted)
}

/// Whether the node did anything in this step, including a write.
fn does_work(entry: &Entry) -> bool {
    entry.has_effect() || !entry.writes.is_empty()
}

impl Selection<'_> {
    fn add(&mut self, index: usize) {
        if self.selected.len() < ENTRIES_MAX {
            self.selected.entry(index).or_default();
        }
    }

    fn add_all(&mut self, indexes: &[usize]) {
        for index in indexes {
            self.add(*index);
        }
    }

    fn remark(&mut self, index: usize, remark: String) {
        self.add(index);
        if let Some(remarks) = self.selected.get_mut(&index) {
            remarks.push(remark);
        }
    }

    /// Adds an entry, the one that triggered it, and so on: at most `length` of them. Steps
    /// that only continue a write or a connection are left out.
    fn add_chain(&mut self, start: usize, length: usize) {
        let entries = &self.trace.entries;
        let is_relay = |entry: &Entry| {
            matches!(entry.kind, EntryKind::Input | EntryKind::Transport)
                && entry.trigger.is_some()
                && !entry.has_effect()
        };
        let chain = std::iter::successors(Some(start), |index| entries[*index].trigger);
        let chain = chain.filter(|index| *index == start || !is_relay(&entries[*index]));

        // One round of an exchange that repeats itself is enough.
        let mut seen = BTreeSet::new();
        for index in chain.take(length) {
            if seen.insert((entries[index].node, shape(&entries[index]))) {
                self.add(index);
            }
        }
    }

    /// The indexes of the entries with this property, the latest first.
    fn latest(&self, most: usize, mut has: impl FnMut(usize, &Entry) -> bool) -> Vec<usize> {
        let entries = self.trace.entries.iter().enumerate().rev();
        entries
            .filter(|(index, entry)| has(*index, entry))
            .map(|(index, _)| index)
            .take(most)
            .collect()
    }

    fn is_of_server(&self, entry: &Entry) -> bool {
        entry.is_step() && entry.node.is_some_and(|node| self.trace.is_server(node))
    }

    /// The faults, the steps whose writes they undid, and the effects of late packets.
    fn faults(&mut self) {
        // A fault that begins with the finding was triggered by the same event.
        let end = self.subject.finding.at;
        let is_fault = |entry: &Entry| {
            entry.kind == EntryKind::Fault && (entry.at < end || entry.node.is_some())
        };
        for index in self.latest(quota::FAULTS, |_, entry| is_fault(entry)) {
            self.add_chain(index, WITH_TRIGGER);
        }

        let incidents =
            self.latest(INCIDENTS_MAX + 1, |_, entry| entry.kind == EntryKind::Incident);
        if incidents.len() > INCIDENTS_MAX {
            return;
        }
        self.add_all(&incidents);

        let mut seen = BTreeSet::new();
        let strays = self.latest(quota::STRAY_PACKETS, |_, entry| {
            let is_stray = matches!(entry.kind, EntryKind::Packet { is_stray: true, .. });
            is_stray && does_work(entry) && seen.insert(shape(entry))
        });
        self.add_all(&strays);
    }

    /// The work that the last stop has cut short: the latest request, and the steps after it.
    /// Programs show no state, so only their packets say how far they had come.
    fn interrupted_work(&mut self) {
        let Some(Stop { at, nodes }) = self.trace.last_stop else { return };
        let entries = &self.trace.entries;
        let is_stopped = |entry: &Entry| entry.node.is_some_and(|node| nodes.contains(node));
        let is_recent_packet = |entry: &Entry| {
            matches!(entry.kind, EntryKind::Packet { .. }) && entry.at.plus(self.trace.late) >= at
        };
        let is_from_client = |entry: &Entry| {
            entry.trigger.is_none_or(|trigger| entries[trigger].kind == EntryKind::Request)
        };

        // After `SIGTERM`, a program works until it exits or is killed.
        let exit = entries.iter().position(|entry| {
            entry.at > at && is_stopped(entry) && has_relevance(entry, Relevance::Turn)
        });
        let exit = exit.unwrap_or(entries.len());
        let mut steps = self.latest(usize::MAX, |index, entry| {
            let is_alive = index < exit && (entry.at <= at || entry.has_effect());
            is_alive && is_stopped(entry) && is_recent_packet(entry)
        });

        if let Some(position) = steps.iter().position(|step| is_from_client(&entries[*step])) {
            self.add(steps[position]);
            steps.truncate(position);
        } else {
            // A database gets its work from another server, which has the request.
            let Some(sender) = steps.first().and_then(|step| entries[*step].trigger) else {
                return;
            };
            let request = entries[..=sender].iter().rposition(|entry| {
                entry.node == entries[sender].node
                    && is_recent_packet(entry)
                    && is_from_client(entry)
            });
            let Some(request) = request else { return };
            self.add(request);
        }
        steps.truncate(quota::INTERRUPTED_STEPS);
        self.add_all(&steps);
    }

    /// What a cluster without progress does again and again, and the last thing before that.
    fn loops(&mut self) {
        let entries = &self.trace.entries;
        let begin = self.trace.healed.unwrap_or(0);
        let mut shapes = BTreeMap::<_, Vec<usize>>::new();
        for (index, entry) in entries.iter().enumerate().skip(begin) {
            if entry.is_step() && entry.kind != EntryKind::Transport {
                shapes.entry((entry.node, shape(entry))).or_default().push(index);
            }
        }
        let middle = begin.midpoint(entries.len());
        let is_loop =
            |indexes: &Vec<usize>| indexes.len() >= REPEATS && indexes.last() > Some(&middle);
        let (mut loops, once): (Vec<_>, Vec<_>) = shapes.into_values().partition(is_loop);

        // A step that reports something says more than one that is silent or reaches no node.
        loops.sort_by_key(|indexes| {
            let last = indexes[indexes.len() - 1];
            let Entry { events, sent, .. } = &entries[last];
            let is_cut_off = !sent.is_empty() && sent.iter().all(|sent| sent.dropped.is_some());
            (is_cut_off, events.is_empty(), std::cmp::Reverse(last))
        });
        // Several nodes often do the same.
        let mut seen = BTreeSet::new();
        loops.retain(|indexes| seen.insert(shape(&entries[indexes[0]])));
        for indexes in loops.iter().take(quota::LOOPS) {
            let since = format::time(entries[indexes[0]].at);
            let remark = format!("{} times since {since}", format::count(indexes.len() as u64));
            self.remark(indexes[indexes.len() - 1], remark);
        }

        // The last change of each server that is not part of a loop shows where it got stuck.
        let once: BTreeSet<usize> = once.into_iter().flatten().collect();
        let is_last = |index, entry: &Entry| {
            (index < begin || once.contains(&index)) && !entry.changes.is_empty()
        };
        for node in NodeIndex::first(self.trace.names.servers) {
            let last =
                self.latest(1, |index, entry| entry.node == Some(node) && is_last(index, entry));
            self.add_all(&last);
        }
    }

    /// The last requests before a wrong answer. They made the state that the model expects.
    fn earlier_requests(&mut self) {
        let finding = self.subject.finding;
        if finding.kind == FindingKind::NotLinearizable {
            let requests = self.latest(quota::EARLIER_REQUESTS, |_, entry| {
                entry.kind == EntryKind::Request && entry.at < finding.at
            });
            self.add_all(&requests);
        }
    }

    /// The requests that contradict each other, and the steps that answered them.
    fn requests(&mut self) {
        let listed = self.latest(quota::LISTED_REQUESTS, |_, entry| self.subject.lists(entry));
        self.add_all(&listed);
        for index in listed.iter().take(quota::LISTED_REQUEST_TRIGGERS) {
            self.add_chain(*index, WITH_TRIGGER);
        }
        if !listed.is_empty() {
            return;
        }

        // A finding without a history may still quote a request.
        let entries = &self.trace.entries;
        for request in self.latest(quota::QUOTED_REQUESTS, |_, entry| self.subject.quotes(entry)) {
            self.add(request);
            let client = entries[request].node;
            let is_answer = |entry: &Entry| entry.kind == EntryKind::Answer && entry.node == client;
            if let Some(offset) = entries[request..].iter().position(is_answer) {
                self.add_chain(request + offset, WITH_TRIGGER);
            }
        }
    }

    /// The first steps that the passing run lacks, and those in which a node reacts to the same
    /// packet in another way.
    fn differences(&mut self, nearest: &Nearest) {
        let entries = &self.trace.entries;
        self.add(nearest.fault);
        let later = (nearest.fault..entries.len())
            .filter(|index| self.is_in_causal_past[*index] && self.is_of_server(&entries[*index]));
        let later: Vec<usize> = later.filter(|index| nearest.lacks(&entries[*index])).collect();
        let changes = later.iter().filter(|index| !entries[**index].changes.is_empty());
        for index in changes.take(quota::DIFFERENCES) {
            self.add(*index);
        }

        let mut seen = BTreeSet::new();
        for index in later {
            let Some(remark) = nearest.other_reaction(&entries[index]) else { continue };
            if seen.insert(shape(&entries[index])) {
                self.remark(index, remark);
            }
            if seen.len() == quota::DIFFERENCES {
                break;
            }
        }
    }

    /// Where the operations in the finding were created, and what happened to them last.
    fn operations(&mut self) {
        let operations = &self.subject.operations;
        let mut seen = BTreeSet::new();
        // Conflicting operations with the same number are the sides of a contradiction.
        let mut is_new_side = |relevance| {
            matches!(relevance, Relevance::Side { operation, identity }
                if operations.contains(&operation) && seen.insert((operation, identity)))
        };
        let entries = self.trace.entries.iter().enumerate();
        let sides = entries.filter(|(_, entry)| relevances(entry).any(&mut is_new_side));
        let sides: Vec<usize> = sides.map(|(index, _)| index).collect();
        for index in sides.into_iter().rev().take(quota::OPERATIONS) {
            self.add(index);
        }

        let is_step = |relevance| {
            let Relevance::Step { operation } = relevance else { return false };
            operations.contains(&operation)
        };
        // Protocols have no numbers for their operations. The last ones stand in for quoted ones.
        let has_request =
            self.selected.keys().any(|index| self.trace.entries[*index].kind == EntryKind::Request);
        let takes_any = operations.contains(&0) && !has_request;
        let steps = self.latest(quota::OPERATIONS, |_, entry| {
            let is_request = matches!(entry.kind, EntryKind::Request | EntryKind::Answer);
            relevances(entry).any(is_step) || is_request && takes_any
        });
        for index in steps {
            let is_answer = self.trace.entries[index].kind == EntryKind::Answer;
            self.add_chain(index, if is_answer { WITH_TRIGGER } else { 1 });
        }
    }

    /// The events that changed the course of the run, such as elections, and warnings. The latest
    /// ones come with their triggers: the vote that decided an election.
    fn turns(&mut self) {
        // Of the servers that follow the same turn, the first one says enough. A cluster without
        // progress may take the same turn with ever new numbers.
        let mut first = BTreeMap::new();
        for (index, entry) in self.trace.entries.iter().enumerate() {
            let events = entry.events.iter().map(|event| (&event.text, event.relevance));
            let sent = entry.sent.iter().map(|sent| (&sent.text, sent.relevance));
            for (text, relevance) in events.chain(sent) {
                if relevance != Relevance::Turn {
                    continue;
                }
                // Without a number such as a view, equal texts may be different turns.
                let is_numbered = text.contains(|character: char| character.is_ascii_digit());
                first.entry((text, (!is_numbered).then_some(index))).or_insert(index);
            }
        }

        let first: BTreeSet<usize> = first.into_values().collect();
        let mut seen = BTreeSet::new();
        let turns = self.latest(quota::TURNS, |index, entry| {
            first.contains(&index) && (!self.subject.is_stuck || seen.insert(shape(entry)))
        });
        self.add_all(&turns);
        for index in turns.iter().take(quota::TURN_TRIGGERS) {
            self.add_chain(*index, WITH_TRIGGER);
        }

        let warnings =
            self.latest(quota::WARNINGS, |_, entry| has_relevance(entry, Relevance::Hint));
        self.add_all(&warnings);
    }

    /// The first step in which a server worked on each of the last selected requests.
    fn arrivals(&mut self) {
        let entries = &self.trace.entries;
        let requests = self.latest(quota::ARRIVALS, |index, entry| {
            entry.kind == EntryKind::Request && self.selected.contains_key(&index)
        });
        for request in requests {
            let is_arrival = |entry: &Entry| entry.trigger == Some(request) && does_work(entry);
            if let Some(offset) = entries[request..].iter().position(is_arrival) {
                self.add(request + offset);
            }
        }
    }

    /// The last requests before a wrong answer that servers worked on twice.
    fn repetitions(&mut self) {
        if self.subject.finding.kind != FindingKind::NotLinearizable {
            return;
        }
        let entries = &self.trace.entries;
        let mut first = BTreeMap::new();
        let mut repeated = BTreeMap::new();
        for (index, entry) in entries.iter().enumerate() {
            let Some(request) = entry.trigger else { continue };
            if entries[request].kind != EntryKind::Request
                || !self.is_of_server(entry)
                || !does_work(entry)
            {
                continue;
            }
            let first = *first.entry((request, &entry.input)).or_insert(index);
            if first < index {
                repeated.entry(request).or_insert((first, index));
            }
        }

        for (request, (first, again)) in repeated.into_iter().rev().take(quota::REPETITIONS) {
            self.add(request);
            self.add(first);
            let time = format::time(entries[first].at);
            self.remark(again, format!("the same request as at {time}"));
        }
    }

    /// The last changes of the servers in the finding.
    fn changes(&mut self) {
        if self.subject.is_stuck {
            return;
        }
        let changes = self.latest(quota::CHANGES, |index, entry| {
            let is_new = self.is_in_causal_past[index] && !self.selected.contains_key(&index);
            let is_meant = self.is_of_server(entry) && self.subject.names(entry);
            is_new && is_meant && !entry.changes.is_empty()
        });
        self.add_all(&changes);
    }
}
