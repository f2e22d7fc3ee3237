//! Names the elements of a set or queue that were lost, duplicated, or came back.

use crate::hash::Map;
use crate::{Operation, QueueInput, SetInput, SetOutput};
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
}

/// The elements of a set that are wrong. There are none if elements are removed.
pub(super) fn of_set<V: Ord + Hash + Debug>(
    operations: &[&Operation<SetInput<V>, SetOutput<V>>],
) -> Vec<String> {
    let blank = Element { added: i64::MAX, known: i64::MAX, found: 0, last: 0, is_twice: false };
    let mut elements: Map<&V, Element> = Map::default();
    let mut reads: Vec<(i64, i64, &[V])> = Vec::new();
    for operation in operations {
        match (&operation.input, operation.output()) {
            (SetInput::Add(element), _) => {
                let element = elements.entry(element).or_insert(blank);
                element.added = element.added.min(operation.call);
                element.known = element.known.min(operation.returned());
            }
            (SetInput::Remove(_), _) => return Vec::new(),
            (SetInput::Read, Some(SetOutput::Elements(read))) => {
                reads.push((operation.call, operation.returned(), read));
            }
            (SetInput::Read | SetInput::Contains(_), _) => {}
        }
    }
    for (_, returned, read) in &reads {
        for (place, element) in read.iter().enumerate() {
            let known = elements.entry(element).or_insert(blank);
            known.known = known.known.min(*returned);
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
    let mut named: Vec<(&V, Element)> = elements.into_iter().collect();
    named.sort_by_key(|(element, _)| *element);
    // The reads are sorted by call.
    let expected =
        |element: &Element| reads.len() - reads.partition_point(|read| read.0 <= element.known);
    let is_missing =
        |element: &Element| element.added < i64::MAX && element.found < expected(element);
    let is_back = |element: &Element| element.found > 0 && element.last + 1 == reads.len();
    let line = |title: &str, is_in: &dyn Fn(&Element) -> bool| {
        let members = named.iter().filter(|(_, element)| is_in(element));
        list(title, members.map(|(element, _)| *element))
    };
    let lines = [
        line("lost", &|it| is_missing(it) && !is_back(it)),
        line("missing in a read, and back later", &|it| is_missing(it) && is_back(it)),
        line("twice in a read", &|it| it.is_twice),
        line("read, but never added", &|it| it.added == i64::MAX),
    ];
    lines.into_iter().flatten().collect()
}

/// The elements of a queue that are wrong.
pub(super) fn of_queue<V: Ord + Hash + Debug>(
    operations: &[&Operation<QueueInput<V>, Option<V>>],
) -> Vec<String> {
    // The numbers of possible enqueues and of dequeues.
    let mut counts: Map<&V, (usize, usize)> = Map::default();
    for operation in operations {
        match (&operation.input, operation.output()) {
            (QueueInput::Enqueue(value), _) => counts.entry(value).or_default().0 += 1,
            (QueueInput::Dequeue, Some(Some(value))) => counts.entry(value).or_default().1 += 1,
            (QueueInput::Dequeue, _) => {}
        }
    }
    let mut named: Vec<(&V, (usize, usize))> = counts.into_iter().collect();
    named.sort_unstable();
    let twice = named.iter().filter(|(_, (before, after))| *before > 0 && after > before);
    let foreign = named.iter().filter(|(_, (before, _))| *before == 0);
    let lines = [
        list("dequeued more often than enqueued", twice.map(|(value, _)| *value)),
        list("dequeued, but never enqueued", foreign.map(|(value, _)| *value)),
    ];
    lines.into_iter().flatten().collect()
}

fn list<'a, V: Debug + 'a>(title: &str, values: impl Iterator<Item = &'a V>) -> Option<String> {
    let values: Vec<String> = values.map(|value| format!("{value:?}")).collect();
    let shown = values.iter().take(NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
    match values.len() {
        0 => None,
        1..=NAMED => Some(format!("{title}: {shown}")),
        count => Some(format!("{title}: {count} elements, among them {shown}")),
    }
}
