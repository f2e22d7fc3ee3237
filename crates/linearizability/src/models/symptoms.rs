//! Names the elements of a set, queue or stack that were lost, duplicated, or came back.

use super::queue::Move;
use crate::hash::Map;
use crate::{Operation, SetInput, SetOutput};
use std::fmt::Debug;
use std::hash::Hash;

/// The number of elements that a line names.
const NAMED: usize = 12;

/// What is known about an element of a set.
#[derive(Debug, Clone, Copy)]
struct Element {
    /// The call of its first add.
    added: i64,
    /// Since this time, every read must have the element.
    known: i64,
    /// The number of reads that began later and have the element, and the last of them.
    found: usize,
    last: usize,
    is_twice: bool,
    /// The first return of a read that has the element.
    read: i64,
    /// Whether some operation may remove the element, so that no read needs to have it.
    is_removed: bool,
}

impl Element {
    const BLANK: Self = Self {
        added: i64::MAX,
        known: i64::MAX,
        found: 0,
        last: 0,
        is_twice: false,
        read: i64::MAX,
        is_removed: false,
    };
}

/// The elements of a set that are wrong. `unit` is the meaning of operation ids.
pub(super) fn of_set<V: Ord + Hash + Debug>(
    operations: &[&Operation<SetInput<V>, SetOutput<V>>],
    unit: &str,
) -> Vec<String> {
    let mut elements: Map<&V, Element> = Map::default();
    let mut reads: Vec<(i64, i64, &[V])> = Vec::new();
    for operation in operations {
        match (&operation.input, operation.output()) {
            (SetInput::Add(element), _) => {
                let element = elements.entry(element).or_insert(Element::BLANK);
                element.added = element.added.min(operation.call);
                element.known = element.known.min(operation.returned());
            }
            (SetInput::Remove(element), _) => {
                elements.entry(element).or_insert(Element::BLANK).is_removed = true;
            }
            (SetInput::Read, Some(SetOutput::Elements(read))) => {
                reads.push((operation.call, operation.returned(), read));
            }
            (SetInput::Read | SetInput::Contains(_), _) => {}
        }
    }
    for (_, returned, read) in &reads {
        for (place, element) in read.iter().enumerate() {
            let known = elements.entry(element).or_insert(Element::BLANK);
            known.known = known.known.min(*returned);
            known.read = known.read.min(*returned);
            known.is_twice |= place > 0 && read[place - 1] == *element;
        }
    }
    for (place, (call, _, read)) in reads.iter().enumerate() {
        for element in *read {
            if let Some(element) = elements.get_mut(element)
                && element.known < *call
                && (element.found == 0 || element.last < place)
            {
                element.found += 1;
                element.last = place;
            }
        }
    }
    let crossed = crossed_reads(operations, |it| elements[it].is_removed, unit);
    let mut named: Vec<(&V, Element)> = elements.into_iter().collect();
    named.sort_by_key(|(element, _)| *element);
    // The reads are sorted by call.
    let expected =
        |element: &Element| reads.len() - reads.partition_point(|read| read.0 <= element.known);
    let is_missing = |element: &Element| {
        element.added < i64::MAX && !element.is_removed && element.found < expected(element)
    };
    let is_back = |element: &Element| element.found > 0 && element.last + 1 == reads.len();
    let line = |title: &str, is_in: &dyn Fn(&Element) -> bool| {
        let members = named.iter().filter(|(_, element)| is_in(element));
        list(title, members.map(|(element, _)| *element))
    };
    let lines = [
        line("lost", &|it| is_missing(it) && !is_back(it)),
        line("missing in a read, and back later", &|it| is_missing(it) && is_back(it)),
        line("twice in a read", &|it| it.is_twice),
        line("read, but never added", &|it| it.read < i64::MAX && it.added == i64::MAX),
        line("read before it was added", &|it| it.read < it.added && it.added < i64::MAX),
    ];
    let lines: Vec<String> = lines.into_iter().flatten().collect();
    if lines.is_empty() { crossed.into_iter().collect() } else { lines }
}

/// Two reads of which each has an element that the other lacks, and that is never removed.
fn crossed_reads<V: Ord + Debug>(
    operations: &[&Operation<SetInput<V>, SetOutput<V>>],
    is_removed: impl Fn(&V) -> bool,
    unit: &str,
) -> Option<String> {
    let mut reads: Vec<(u64, Vec<&V>)> = Vec::new();
    for operation in operations {
        if let (SetInput::Read, Some(SetOutput::Elements(read))) =
            (&operation.input, operation.output())
        {
            reads.push((operation.id, read.iter().filter(|it| !is_removed(it)).collect()));
        }
    }
    reads.sort_by_key(|(_, read)| read.len());
    reads.windows(2).find_map(|pair| {
        let only = |side: usize| {
            pair[side].1.iter().filter(move |it| pair[1 - side].1.binary_search(it).is_err())
        };
        only(0).next()?;
        Some(format!(
            "two reads disagree: only {unit} {} has {}, and only {unit} {} has {}",
            pair[0].0,
            names(only(0)),
            pair[1].0,
            names(only(1)),
        ))
    })
}

/// How often a value of a queue or a stack was added and removed.
#[derive(Debug, Clone, Copy, Default)]
struct Count {
    /// The number of operations that may have added the value.
    added: usize,
    removed: usize,
    /// The number of copies that some later operation shows to be gone.
    gone: usize,
    /// Whether the value was removed before any operation began to add it.
    is_early: bool,
}

/// The elements of a queue that are wrong.
pub(super) fn of_queue<V: Ord + Hash + Debug>(moves: &[Move<'_, V>]) -> Vec<String> {
    of_moves(moves, true, ["dequeued", "enqueued"])
}

/// The elements of a stack that are wrong.
pub(super) fn of_stack<V: Ord + Hash + Debug>(moves: &[Move<'_, V>]) -> Vec<String> {
    of_moves(moves, false, ["popped", "pushed"])
}

fn of_moves<V: Ord + Hash + Debug>(
    moves: &[Move<'_, V>],
    is_queue: bool,
    [removed, added]: [&str; 2],
) -> Vec<String> {
    let mut counts: Map<&V, Count> = Map::default();
    for it in moves {
        match (it.added, it.output) {
            (Some(value), _) => counts.entry(value).or_default().added += 1,
            (None, Some(Some(value))) => counts.entry(value).or_default().removed += 1,
            (None, _) => {}
        }
    }
    // Earlier values are gone if nothing was found, or if a queue returned a later value.
    let shows_gone = |it: &&Move<'_, V>| match it.added {
        Some(value) => is_queue && counts[value].removed >= counts[value].added,
        None => matches!(it.output, Some(None)),
    };
    let gone_before = moves.iter().filter(shows_gone).map(|it| it.call).max().unwrap_or(i64::MIN);
    for value in moves.iter().filter(|it| it.returned < gone_before).filter_map(|it| it.added) {
        counts.entry(value).or_default().gone += 1;
    }
    let mut first_calls: Map<&V, i64> = Map::default();
    for (value, call) in moves.iter().filter_map(|it| Some((it.added?, it.call))) {
        first_calls.entry(value).or_insert(call);
    }
    for it in moves.iter().filter(|it| it.added.is_none()) {
        if let Some(Some(value)) = it.output
            && first_calls.get(value).is_some_and(|call| it.returned < *call)
        {
            counts.entry(value).or_default().is_early = true;
        }
    }
    let mut named: Vec<(&V, Count)> = counts.into_iter().collect();
    named.sort_unstable_by_key(|(value, _)| *value);
    let line = |title: &str, is_in: fn(&Count) -> bool| {
        list(title, named.iter().filter(|(_, count)| is_in(count)).map(|(value, _)| *value))
    };
    let lost: usize = named.iter().map(|(_, it)| it.gone.saturating_sub(it.removed)).sum();
    let unknown = moves.iter().filter(|it| it.added.is_none() && it.output.is_none()).count();
    let title = match unknown {
        0 => "lost".to_owned(),
        _ => format!("lost, except for at most {unknown} that were {removed} without an answer"),
    };
    let lines = [
        line(&title, |it| it.gone > it.removed).filter(|_| lost > unknown),
        line(&format!("{removed} more often than {added}"), |it| {
            it.added > 0 && it.removed > it.added
        }),
        line(&format!("{removed}, but never {added}"), |it| it.added == 0),
        line(&format!("{removed} before it was {added}"), |it| it.is_early),
    ];
    lines.into_iter().flatten().collect()
}

fn list<'a, V: Debug + 'a>(title: &str, values: impl Iterator<Item = &'a V>) -> Option<String> {
    let mut values = values.peekable();
    values.peek()?;
    Some(format!("{title}: {}", names(values)))
}

/// Names the first values, and counts the others.
pub(crate) fn names<V: Debug>(mut values: impl Iterator<Item = V>) -> String {
    let shown: Vec<String> = values.by_ref().take(NAMED).map(|it| format!("{it:?}")).collect();
    match values.count() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
