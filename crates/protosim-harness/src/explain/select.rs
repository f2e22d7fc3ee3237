//! Selects the few entries of a trace that explain a finding.
//!
//! The rules come in the order of their worth, and each takes a few entries until the list is full.

use std::collections::{BTreeMap, BTreeSet};

use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_engine::format::{self, numbers_in};
use protosim_engine::run::{Finding, FindingKind, Relevance};
use protosim_engine::system::System;

use super::causal_trace::{CausalTrace, Entry, Sort};
use super::nearest::Nearest;
use super::wording::shape;

/// The most entries of an explanation.
const ENTRIES: usize = 24;

/// With more incidents than this, single packets and sectors don't explain the failure.
const INCIDENTS: usize = 8;

/// A step that happens this often after the faults have stopped, and until the end, is a loop.
const REPEATS: usize = 4;

/// What a finding is about.
#[derive(Debug)]
pub(super) struct Subject<'a> {
    finding: &'a Finding,
    /// The operations that it mentions.
    operations: BTreeSet<u64>,
    /// The servers that it mentions.
    pub(super) servers: NodeSet,
    /// Whether the cluster makes no progress.
    pub(super) is_waiting: bool,
}

impl<'a> Subject<'a> {
    /// `message` is the message of the finding for people.
    pub(super) fn of(system: &System, finding: &'a Finding, message: &str, servers: u8) -> Self {
        let named = numbers_in(message, "r").filter_map(|number| u8::try_from(number).ok());
        Self {
            finding,
            operations: (system.operations_in)(finding, message),
            servers: named.filter(|number| *number < servers).map(NodeIndex::new).collect(),
            is_waiting: finding.kind.is_slowness(),
        }
    }

    /// Whether the finding lists the request that begins or ends here. A finding about a history
    /// has a line `<begin> .. <end>` for each operation.
    pub(super) fn lists(&self, entry: &Entry) -> bool {
        let time = format::time(entry.at);
        let has = |bound: String| self.finding.message.contains(&bound);
        entry.sort == Sort::Request && has(format!("{time} .."))
            || entry.sort == Sort::Answer && has(format!(".. {time}"))
    }

    /// Whether the message of the finding has the text of this request, such as `Put(1, 7)`.
    fn quotes(&self, entry: &Entry) -> bool {
        let operation = entry.what.splitn(3, ' ').nth(2).filter(|text| text.len() > 3);
        entry.sort == Sort::Request && operation.is_some_and(|it| self.finding.message.contains(it))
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
    is_past: Vec<bool>,
    selected: Selected,
}

/// Selects the entries that led to the finding.
pub(super) fn causes(
    trace: &CausalTrace,
    subject: &Subject<'_>,
    nearest: Option<&Nearest>,
) -> Selected {
    let is_last = |entry: &Entry| {
        let is_meant = match subject.finding.kind {
            FindingKind::NotLinearizable => entry.sort == Sort::Answer,
            FindingKind::NoProgress | FindingKind::Cost | FindingKind::Nondeterminism => false,
            FindingKind::Safety | FindingKind::Panic => {
                !matches!(entry.sort, Sort::Fault | Sort::Incident)
            }
        };
        is_meant && entry.at == subject.finding.at
    };
    let last = trace.entries.iter().rposition(is_last);
    let is_past = causal_past(trace, last);
    let mut selection = Selection { trace, subject, is_past, selected: Selected::new() };
    if let Some(last) = last {
        selection.chain(last, 5);
        // One step of a client may end a request and begin the next one.
        let Entry { at, node, .. } = trace.entries[last];
        let answers =
            selection.latest(2, |_, it| (it.at, it.node, it.sort) == (at, node, Sort::Answer));
        answers.into_iter().for_each(|place| selection.chain(place, 5));
    }
    if subject.is_waiting {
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
    let mut is_past = vec![last.is_none(); trace.entries.len()];
    let Some(last) = last else { return is_past };
    is_past[last] = true;
    let mut nodes = BTreeSet::new();
    for (place, entry) in trace.entries[..=last].iter().enumerate().rev() {
        if is_past[place] || entry.node.is_none_or(|node| nodes.contains(&node)) {
            is_past[place] = true;
            nodes.extend(entry.node);
            entry.trigger.into_iter().for_each(|trigger| is_past[trigger] = true);
        }
    }
    is_past
}

/// The roles of the events and the packets of a step.
fn relevances(entry: &Entry) -> impl Iterator<Item = Relevance> {
    let events = entry.events.iter().map(|(_, relevance)| *relevance);
    events.chain(entry.sent.iter().map(|sent| sent.relevance))
}

impl Selection<'_> {
    fn add(&mut self, place: usize) {
        if self.selected.len() < ENTRIES {
            self.selected.entry(place).or_default();
        }
    }

    fn remark(&mut self, place: usize, remark: String) {
        self.add(place);
        self.selected.get_mut(&place).into_iter().for_each(|it| it.push(remark.clone()));
    }

    /// Adds an entry, the one that triggered it, and so on: at most `length` of them. Steps
    /// that only continue a write or a connection are left out.
    fn chain(&mut self, place: usize, length: usize) {
        let entries = &self.trace.entries;
        let places = std::iter::successors(Some(place), |place| entries[*place].trigger);
        let is_relay = |it: &Entry| {
            matches!(it.sort, Sort::Input | Sort::Transport) && it.trigger.is_some() && !it.acts()
        };
        let places = places.filter(|it| *it == place || !is_relay(&entries[*it]));
        // One round of an exchange that repeats itself is enough.
        let mut known = BTreeSet::new();
        let places = places
            .take(length)
            .filter(|it| known.insert((entries[*it].node, shape(&entries[*it]))));
        places.for_each(|place| self.add(place));
    }

    /// The places of the entries with this property, the latest first.
    fn latest(&self, most: usize, mut has: impl FnMut(usize, &Entry) -> bool) -> Vec<usize> {
        let entries = self.trace.entries.iter().enumerate().rev();
        entries.filter(|(place, it)| has(*place, it)).map(|(place, _)| place).take(most).collect()
    }

    fn is_of_server(&self, entry: &Entry) -> bool {
        entry.is_step() && entry.node.is_some_and(|node| self.trace.is_server(node))
    }

    /// The faults, the steps whose writes they undid, and the effects of late packets.
    fn faults(&mut self) {
        // A fault that begins with the finding was triggered by the same event.
        let end = self.subject.finding.at;
        let is_fault =
            |entry: &Entry| entry.sort == Sort::Fault && (entry.at < end || entry.node.is_some());
        for place in self.latest(10, |_, entry| is_fault(entry)) {
            self.chain(place, 2);
        }
        let mut incidents = self.latest(INCIDENTS + 1, |_, entry| entry.sort == Sort::Incident);
        let mut known = BTreeSet::new();
        let mut strays = self.latest(2, |_, entry| {
            let is_stray = matches!(entry.sort, Sort::Packet { is_stray: true, .. });
            is_stray && (entry.acts() || !entry.writes.is_empty()) && known.insert(shape(entry))
        });
        if incidents.len() > INCIDENTS {
            (incidents, strays) = (Vec::new(), Vec::new());
        }
        incidents.into_iter().chain(strays).for_each(|place| self.add(place));
    }

    /// The work that the last stop has cut short: the latest request, and the steps after it.
    /// Programs show no state, so only their packets say how far they had come.
    fn interrupted_work(&mut self) {
        let Some((at, nodes)) = self.trace.last_stop else { return };
        let entries = &self.trace.entries;
        let is_stopped = |entry: &Entry| entry.node.is_some_and(|node| nodes.contains(node));
        // After `SIGTERM`, a program works until it exits or is killed.
        let end = entries.iter().position(|it| {
            it.at > at && is_stopped(it) && relevances(it).any(|it| it == Relevance::Turn)
        });
        let steps = self.latest(usize::MAX, |place, it| {
            let is_recent = it.at.plus(self.trace.late) >= at && end.is_none_or(|end| place < end);
            let is_alive = it.at <= at || it.acts();
            is_recent && is_alive && is_stopped(it) && matches!(it.sort, Sort::Packet { .. })
        });
        let is_request = |place: &usize| {
            entries[*place].trigger.is_none_or(|it| entries[it].sort == Sort::Request)
        };
        let (request, work) = match steps.iter().position(is_request) {
            Some(request) => (Some(steps[request]), &steps[..request]),
            // A database gets its work from another server, which has the request.
            None => {
                let Some(sent) = steps.first().and_then(|it| entries[*it].trigger) else { return };
                let request = self.latest(1, |place, it| {
                    let is_recent = place <= sent && it.at.plus(self.trace.late) >= at;
                    let is_packet = matches!(it.sort, Sort::Packet { .. });
                    is_recent && is_packet && it.node == entries[sent].node && is_request(&place)
                });
                (request.first().copied(), &steps[..])
            }
        };
        if let Some(request) = request {
            self.add(request);
            work.iter().take(self.trace.style.interrupted_steps).for_each(|place| self.add(*place));
        }
    }

    /// What a cluster without progress does again and again, and the last thing before that.
    fn loops(&mut self) {
        let entries = &self.trace.entries;
        let begin = self.trace.healed.unwrap_or(0);
        let mut shapes = BTreeMap::<_, Vec<usize>>::new();
        for (place, entry) in entries
            .iter()
            .enumerate()
            .skip(begin)
            .filter(|it| it.1.is_step() && it.1.sort != Sort::Transport)
        {
            shapes.entry((entry.node, shape(entry))).or_default().push(place);
        }
        let middle = begin.midpoint(entries.len());
        let is_loop =
            |places: &Vec<usize>| places.len() >= REPEATS && places.last() > Some(&middle);
        let (mut loops, once): (Vec<_>, Vec<_>) = shapes.into_values().partition(is_loop);
        // A step that reports something says more than one that is silent or reaches no node.
        loops.sort_by_key(|places| {
            let last = places[places.len() - 1];
            let Entry { events, sent, .. } = &entries[last];
            let is_cut_off = !sent.is_empty() && sent.iter().all(|sent| sent.dropped.is_some());
            (is_cut_off, events.is_empty(), std::cmp::Reverse(last))
        });
        // Several nodes often do the same.
        let mut known = BTreeSet::new();
        loops.retain(|places| known.insert(shape(&entries[places[0]])));
        for places in loops.iter().take(7) {
            let since = format::time(entries[places[0]].at);
            let remark = format!("{} times since {since}", format::count(places.len() as u64));
            self.remark(places[places.len() - 1], remark);
        }
        let once: BTreeSet<usize> = once.into_iter().flatten().collect();
        let is_last = |place, entry: &Entry| {
            (place < begin || once.contains(&place)) && !entry.changes.is_empty()
        };
        for node in NodeIndex::first(self.trace.names.servers) {
            let last = self.latest(1, |place, it| it.node == Some(node) && is_last(place, it));
            last.into_iter().for_each(|place| self.add(place));
        }
    }

    /// The last requests before a wrong answer. They made the state that the model expects.
    fn earlier_requests(&mut self) {
        let finding = self.subject.finding;
        if finding.kind == FindingKind::NotLinearizable {
            let requests = self.latest(4, |_, it| it.sort == Sort::Request && it.at < finding.at);
            requests.into_iter().for_each(|place| self.add(place));
        }
    }

    /// The requests that contradict each other, and the steps that answered them.
    fn requests(&mut self) {
        let listed = self.latest(8, |_, entry| self.subject.lists(entry));
        listed.iter().for_each(|place| self.add(*place));
        listed.iter().take(6).for_each(|place| self.chain(*place, 2));
        let entries = &self.trace.entries;
        for request in self.latest(2, |_, entry| listed.is_empty() && self.subject.quotes(entry)) {
            self.add(request);
            let key = (entries[request].node, Sort::Answer);
            let answer =
                (request..entries.len()).find(|it| (entries[*it].node, entries[*it].sort) == key);
            answer.into_iter().for_each(|answer| self.chain(answer, 2));
        }
    }

    /// The first steps that the passing run lacks, and those in which a node reacts to the same
    /// packet in another way.
    fn differences(&mut self, nearest: &Nearest) {
        let entries = &self.trace.entries;
        self.add(nearest.fault);
        let later = (nearest.fault..entries.len())
            .filter(|place| self.is_past[*place] && self.is_of_server(&entries[*place]));
        let later: Vec<usize> = later.filter(|place| nearest.lacks(&entries[*place])).collect();
        let acts = |place: &&usize| !entries[**place].changes.is_empty();
        later.iter().filter(acts).take(2).for_each(|place| self.add(*place));
        let mut known = BTreeSet::new();
        let other =
            later.iter().filter_map(|it| Some((*it, nearest.other_reaction(&entries[*it])?)));
        for (place, remark) in other.filter(|(it, _)| known.insert(shape(&entries[*it]))).take(2) {
            self.remark(place, remark);
        }
    }

    /// Where the operations in the finding were created, and what happened to them last.
    fn operations(&mut self) {
        let operations = &self.subject.operations;
        let mut known = BTreeSet::new();
        let mut is_new_side = |relevance| {
            matches!(relevance, Relevance::Side { operation, identity }
                if operations.contains(&operation) && known.insert((operation, identity)))
        };
        let entries = self.trace.entries.iter().enumerate();
        let sides = entries.filter(|(_, entry)| relevances(entry).any(&mut is_new_side));
        let sides: Vec<usize> = sides.map(|(place, _)| place).collect();
        sides.into_iter().rev().take(3).for_each(|place| self.add(place));
        let is_step = |relevance| matches!(relevance, Relevance::Step { operation } if operations.contains(&operation));
        // Protocols have no numbers for their operations. The last ones stand in for quoted ones.
        let has_request =
            self.selected.keys().any(|it| self.trace.entries[*it].sort == Sort::Request);
        let takes_any = operations.contains(&0) && !has_request;
        let steps = self.latest(3, |_, entry| {
            let is_request = matches!(entry.sort, Sort::Request | Sort::Answer);
            relevances(entry).any(is_step) || is_request && takes_any
        });
        for place in steps {
            let is_answer = self.trace.entries[place].sort == Sort::Answer;
            self.chain(place, if is_answer { 2 } else { 1 });
        }
    }

    /// The events that changed the course of the run, such as elections, and warnings. The latest
    /// ones come with their triggers: the vote that decided an election.
    fn turns(&mut self) {
        // Of the servers that follow the same turn, the first one says enough. A cluster without
        // progress may take the same turn with ever new numbers.
        let mut first = BTreeMap::new();
        for (place, entry) in self.trace.entries.iter().enumerate() {
            let events = entry.events.iter().map(|(text, relevance)| (text, *relevance));
            let sent = entry.sent.iter().map(|sent| (&sent.text, sent.relevance));
            for (text, _) in events.chain(sent).filter(|it| it.1 == Relevance::Turn) {
                let is_numbered = text.contains(|letter: char| letter.is_ascii_digit());
                first.entry((text, (!is_numbered).then_some(place))).or_insert(place);
            }
        }
        let first: BTreeSet<usize> = first.into_values().collect();
        let mut known = BTreeSet::new();
        let turns = self.latest(5, |place, entry| {
            first.contains(&place) && (!self.subject.is_waiting || known.insert(shape(entry)))
        });
        turns.iter().for_each(|place| self.add(*place));
        turns.iter().take(2).for_each(|place| self.chain(*place, 2));
        let hints = self.latest(2, |_, it| relevances(it).any(|it| it == Relevance::Hint));
        hints.into_iter().for_each(|place| self.add(place));
    }

    /// The first step in which a server worked on each of the last selected requests.
    fn arrivals(&mut self) {
        let entries = &self.trace.entries;
        let requests = self.latest(3, |place, entry| {
            entry.sort == Sort::Request && self.selected.contains_key(&place)
        });
        let arrival = |request: &usize| {
            let works = |it: &Entry| !it.writes.is_empty() || it.acts();
            (*request..entries.len())
                .find(|it| entries[*it].trigger == Some(*request) && works(&entries[*it]))
        };
        requests.iter().filter_map(arrival).for_each(|place| self.add(place));
    }

    /// The last requests before a wrong answer that servers worked on twice.
    fn repetitions(&mut self) {
        if self.subject.finding.kind != FindingKind::NotLinearizable {
            return;
        }
        let entries = &self.trace.entries;
        let (mut first, mut repeated) = (BTreeMap::new(), BTreeMap::new());
        for (place, entry) in entries.iter().enumerate() {
            let works = self.is_of_server(entry) && (entry.acts() || !entry.writes.is_empty());
            let request = entry.trigger.filter(|it| works && entries[*it].sort == Sort::Request);
            let Some((request, (_, packet))) = request.zip(entry.what.split_once('←')) else {
                continue;
            };
            let first = *first.entry((request, packet)).or_insert(place);
            if first < place {
                repeated.entry(request).or_insert((first, place));
            }
        }
        for (request, (first, again)) in repeated.into_iter().rev().take(2) {
            self.add(request);
            self.add(first);
            let time = format::time(entries[first].at);
            self.remark(again, format!("the same request as at {time}"));
        }
    }

    /// The last changes of the servers in the finding.
    fn changes(&mut self) {
        let changes = self.latest(2, |place, entry| {
            let is_new = self.is_past[place] && !self.selected.contains_key(&place);
            let is_meant = self.is_of_server(entry) && self.subject.names(entry);
            is_new && is_meant && !entry.changes.is_empty() && !self.subject.is_waiting
        });
        changes.into_iter().for_each(|place| self.add(place));
    }
}
