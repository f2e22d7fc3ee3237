//! Judges a set on servers that may lose their latest changes when they stop.
//!
//! An acknowledged element may be missing only if a server has stopped before the element had to be
//! durable. Even then, what is lost is the end of the history: no later element from before the
//! same stop remains. An element that was at risk once stays so, because a server that was killed
//! serves data that a later power loss takes back.

use protosim_cluster::history::{Entry, History, Outages, output};
use protosim_cluster::oracle::{Oracle, Property};
use protosim_engine::engine::{Span, Time};
use protosim_engine::format;
use protosim_engine::model::HistoryVerdict;

use super::models::set;
use crate::shared::durability::Durability;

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

impl Oracle for Durability {
    fn properties(&self) -> Vec<Property> {
        Property::of_history("durable", "Acknowledged writes survive as promised")
    }

    fn judge(&self, history: &History, _: u64) -> Vec<HistoryVerdict> {
        let History { entries, outages: Some(outages), .. } = history else { return Vec::new() };
        let added = |(index, entry): (usize, &Entry)| {
            let element = set::added(&entry.input).filter(|_| output(entry).is_some())?;
            let (call, returned) = (entry.call, entry.returned());
            let stop = outages.stops.iter().map(|stop| nanos(*stop)).find(|stop| *stop > call);
            Some(Added { index, element, call, returned, stop: stop.unwrap_or(i64::MAX) })
        };
        let adds: Vec<Added> = entries.iter().enumerate().filter_map(added).collect();
        let (mut verdicts, mut places) = (Vec::new(), Vec::new());
        for (index, read) in entries.iter().enumerate() {
            let Some(elements) = output(read).and_then(set::elements) else { continue };
            let mut report = |place, reason, other: &[usize]| {
                if !places.contains(&place) {
                    places.push(place);
                    verdicts.push(history.violation(
                        "durable",
                        place,
                        reason,
                        [other, &[index]].concat(),
                    ));
                }
            };
            if let Some((element, place)) = set::impossible(entries, read) {
                let add = entries.iter().position(|it| set::added(&it.input) == Some(element));
                report(place, format!("a read has {element}, which is {place}"), add.as_slice());
            }
            let has = |add: &Added| elements.binary_search(&add.element).is_ok();
            // One stop loses many elements. The first loss that is forbidden stands for all.
            for add in adds.iter().filter(|add| add.returned < read.call && !has(add)) {
                let lacks = format!("a read lacks {}", add.element);
                let is_later = |it: &&Added| it.call > add.returned && it.returned <= add.stop;
                if add.stop > read.returned() {
                    let reason = format!("{lacks}, although no server has stopped since its add");
                    report("a loss without a stop", reason, &[add.index]);
                } else if let Some(sync) = entries.iter().position(|it| is_sync(self, it, add)) {
                    let reason = format!("{lacks}, although `{}` succeeded", entries[sync].input);
                    report("a loss after a command", reason, &[add.index, sync]);
                } else if is_old(self, outages, add) {
                    let age = Span::from_ns((add.stop - add.returned).max(0).cast_unsigned());
                    let reason =
                        format!("{lacks}, which was {} old at the stop", format::seconds(age));
                    report("a loss of an old change", reason, &[add.index]);
                } else if let Some(later) = adds.iter().filter(is_later).find(|it| has(it)) {
                    let reason = format!("{lacks}, but has {}, which came later", later.element);
                    report("a hole", reason, &[add.index, later.index]);
                } else {
                    continue;
                }
                break;
            }
        }
        verdicts
    }
}

/// Whether `entry` is a command that has made the element durable.
fn is_sync(promise: &Durability, entry: &Entry, add: &Added) -> bool {
    entry.input.is_admin()
        && promise.commands.iter().any(|name| entry.input.value() == name)
        && output(entry).is_some()
        && entry.call > add.returned
        && entry.returned() <= add.stop
}

fn is_old(promise: &Durability, outages: &Outages, add: &Added) -> bool {
    promise.age.is_some_and(|age| {
        let due = add.returned + age.as_ns().cast_signed();
        age == Span::ZERO || due <= add.stop && outages.delayed.is_none_or(|it| due <= nanos(it))
    })
}
