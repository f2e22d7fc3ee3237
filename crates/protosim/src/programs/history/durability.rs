//! Judges a set on servers that may lose their latest changes when they stop.
//!
//! An acknowledged element may be missing only if a server has stopped before the element had to be
//! durable. Even then, what is lost is the end of the history: no later element from before the
//! same stop remains. An element that was at risk once stays so, because a server that was killed
//! serves data that a later power loss takes back.

use protosim_engine::engine::{Span, Time};
use protosim_engine::format;
use protosim_engine::model::HistoryVerdict;

use super::super::operation::{Answer, Operation, Output};
use super::super::project::Durability;
use super::{Entry, violation};

/// What has happened to the servers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outages {
    /// When one has stopped or started, in order.
    pub(crate) stops: Vec<Time>,
    /// When the first fault has begun that may delay a sync. After it, age promises nothing.
    pub(crate) delayed: Option<Time>,
}

/// An acknowledged element.
struct Added {
    index: usize,
    element: i64,
    call: i64,
    returned: i64,
    /// The first stop after its call.
    stop: i64,
}

const fn nanos(time: Time) -> i64 {
    time.as_ns().cast_signed()
}

pub(super) fn judge(promise: &Durability, outages: &Outages, entries: &[Entry]) -> HistoryVerdict {
    let added = |(index, entry): (usize, &Entry)| {
        let (Operation::Add(element), Some(Answer::Ok(_))) = (&entry.input, entry.output()) else {
            return None;
        };
        let (call, returned) = (entry.call, entry.returned());
        let stop = outages.stops.iter().map(|stop| nanos(*stop)).find(|stop| *stop > call);
        Some(Added { index, element: *element, call, returned, stop: stop.unwrap_or(i64::MAX) })
    };
    let adds: Vec<Added> = entries.iter().enumerate().filter_map(added).collect();
    for (index, read) in entries.iter().enumerate() {
        let Some(Answer::Ok(Output::Elements(elements))) = read.output() else { continue };
        let fail = |place, reason: String, mut others: Vec<usize>| {
            others.push(index);
            violation(entries, ("durable", place), &reason, others)
        };
        if let Some(element) = unexpected(entries, read, elements) {
            let add = entries.iter().position(|it| it.input == Operation::Add(element));
            let why = match add.and_then(|add| entries[add].output()) {
                Some(Answer::Failed(_)) => ", although the client said `fail` for its add",
                _ if elements.iter().filter(|it| **it == element).count() > 1 => " twice",
                _ => ", which no client has added yet",
            };
            let reason = format!("a read has {element}{why}");
            return fail("an invented element", reason, add.into_iter().collect());
        }
        let has = |add: &Added| elements.binary_search(&add.element).is_ok();
        for add in adds.iter().filter(|add| add.returned < read.call && !has(add)) {
            let lacks = format!("a read lacks {}", add.element);
            if add.stop > read.returned() {
                let reason = format!("{lacks}, although no server has stopped since its add");
                return fail("a loss without a stop", reason, vec![add.index]);
            }
            if let Some(sync) = entries.iter().position(|it| is_sync(promise, it, add)) {
                let reason = format!("{lacks}, although `{}` succeeded", entries[sync].input);
                return fail("a loss after a command", reason, vec![add.index, sync]);
            }
            if is_old(promise, outages, add) {
                let age = Span::from_ns((add.stop - add.returned).max(0).cast_unsigned());
                let reason = format!("{lacks}, which was {} old at the stop", format::seconds(age));
                return fail("a loss of an old change", reason, vec![add.index]);
            }
            let is_later = |it: &&Added| it.call > add.returned && it.returned <= add.stop;
            if let Some(later) = adds.iter().filter(is_later).find(|it| has(it)) {
                let reason = format!("{lacks}, but has {}, which came later", later.element);
                return fail("a hole", reason, vec![add.index, later.index]);
            }
        }
    }
    HistoryVerdict::Holds
}

/// An element that the read has twice, or that no client can have added.
fn unexpected(entries: &[Entry], read: &Entry, elements: &[i64]) -> Option<i64> {
    let may_add = |entry: &Entry, element| {
        entry.input == Operation::Add(element)
            && entry.call <= read.returned()
            && !matches!(entry.output(), Some(Answer::Failed(_)))
    };
    let twice = elements.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0]);
    twice.or_else(|| elements.iter().copied().find(|it| !entries.iter().any(|by| may_add(by, *it))))
}

/// Whether `entry` is a command that has made the element durable.
fn is_sync(promise: &Durability, entry: &Entry, add: &Added) -> bool {
    matches!(&entry.input, Operation::Command(name) | Operation::Script(name)
        if promise.commands.contains(name))
        && matches!(entry.output(), Some(Answer::Ok(_)))
        && entry.call > add.returned
        && entry.returned() <= add.stop
}

fn is_old(promise: &Durability, outages: &Outages, add: &Added) -> bool {
    promise.age.is_some_and(|age| {
        let due = add.returned + age.as_ns().cast_signed();
        age == Span::ZERO || due <= add.stop && outages.delayed.is_none_or(|it| due <= nanos(it))
    })
}

#[cfg(test)]
mod tests {
    use super::super::tests::{in_turn, place};
    use super::*;

    #[test]
    fn only_the_end_may_be_lost_and_only_while_it_is_young() {
        // Operation `n` lasts from `10 * n` to `10 * n + 5`.
        let verdict = |stop: u64, (age, delayed): (u64, Option<u64>), read: &[i64]| {
            let done = || Some(Answer::Ok(Output::Done));
            let entries = in_turn([
                (Operation::Add(1), done()),
                (Operation::Command("SAVE".to_owned()), done()),
                (Operation::Add(2), done()),
                (Operation::Add(3), done()),
                (Operation::Add(4), None),
                (Operation::ReadAll, Some(Answer::Ok(Output::Elements(read.to_vec())))),
            ]);
            let promise =
                Durability { age: Some(Span::from_ns(age)), commands: vec!["SAVE".to_owned()] };
            let (stops, delayed) = (vec![Time::from_ns(stop)], delayed.map(Time::from_ns));
            place(judge(&promise, &Outages { stops, delayed }, &entries)).unwrap_or_default()
        };
        let never = (1_000, None);
        assert_eq!(verdict(48, never, &[1]), "");
        assert_eq!(verdict(48, never, &[1, 2, 3, 4]), "");
        assert_eq!(verdict(12, never, &[2, 3]), "");
        assert_eq!(verdict(48, (20, Some(40)), &[1]), "");
        assert_eq!(verdict(48, (20, None), &[1]), "a loss of an old change");
        assert_eq!(verdict(33, (0, None), &[1, 2]), "a loss of an old change");
        assert_eq!(verdict(48, never, &[]), "a loss after a command");
        assert_eq!(verdict(48, never, &[1, 3]), "a hole");
        assert_eq!(verdict(99, never, &[1, 2]), "a loss without a stop");
        assert_eq!(verdict(48, never, &[1, 5]), "an invented element");
    }
}
