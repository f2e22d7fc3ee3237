//! A log with offsets. Each offset has one value, and consumers get the values in order and without
//! gaps. The watch of a store is a consumer of its log of revisions.
//!
//! Offsets need not be dense. So there is a gap only if an operation shows a value in it.

use super::span::{Report, STOPPED, Span, Stop};
use super::text::Text;
use crate::hash::Map;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

#[derive(Debug, Default)]
pub(crate) struct Log {
    /// The sends, each with its offset, if the client learned it.
    pub(crate) sends: Vec<(Span, Text, Option<i64>)>,
    /// In the order of each process.
    pub(crate) polls: Vec<Poll>,
    /// Whether the consumers together must get all values up to the last one that they get.
    pub(crate) is_consumed: bool,
}

#[derive(Debug)]
pub(crate) struct Poll {
    pub(crate) span: Span,
    pub(crate) start: Start,
    pub(crate) entries: Vec<(i64, Text)>,
}

/// Where a poll begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    Anywhere,
    /// At this offset or the next one that has a value.
    At(i64),
    /// After the last poll of its process that has the same number, or anywhere if there is none.
    Continuing(u64),
}

/// What an offset has, and the first operation that shows it.
#[derive(Debug, Clone, Copy)]
struct Slot<'a> {
    value: &'a Text,
    line: u64,
    is_polled: bool,
}

impl Log {
    pub(super) fn check(&self, report: Report<'_>, stop: Stop<'_>) -> Result<(), &'static str> {
        let slots = self.slots(report);
        self.check_values(&slots, report);
        self.check_sends(report);
        let mut places: Map<(u64, u64), (i64, u64)> = Map::default();
        for Poll { span, start, entries } in &self.polls {
            (!stop()).then_some(()).ok_or(STOPPED)?;
            let line = span.line;
            // The first offset that may come next, and why.
            let mut next = match *start {
                Start::Anywhere => None,
                Start::At(offset) => Some((offset, format!("although it began at {offset}"))),
                Start::Continuing(number) => {
                    places.get(&(span.process, number)).map(|(last, line)| {
                        (
                            last.saturating_add(1),
                            format!("after its process got {last} in line {line}"),
                        )
                    })
                }
            };
            for &(offset, _) in entries {
                if let Some((next, why)) = next {
                    if offset < next {
                        report("out-of-order", format!("line {line} got offset {offset} {why}"));
                    } else if let Some((missed, slot)) = slots.range(next..offset).next() {
                        let Slot { value, line: other, .. } = slot;
                        let shown = format!("line {other} shows {value:?} at {missed}");
                        report(
                            "skipped",
                            format!("line {line} got offset {offset} {why}, but {shown}"),
                        );
                    }
                }
                next = Some((offset.saturating_add(1), format!("right after {offset}")));
            }
            if let (Start::Continuing(number), Some(&(last, _))) = (*start, entries.last()) {
                places.insert((span.process, number), (last, line));
            }
        }
        let last = slots.iter().rfind(|it| it.1.is_polled).filter(|_| self.is_consumed);
        let Some((last, _)) = last else { return Ok(()) };
        for (offset, Slot { value, line, .. }) in slots.range(..last).filter(|it| !it.1.is_polled) {
            let sent = format!("line {line} sent {value:?} to offset {offset}");
            report("lost", format!("{sent}, but no poll has it, although polls reached {last}"));
        }
        Ok(())
    }

    fn slots(&self, report: Report<'_>) -> BTreeMap<i64, Slot<'_>> {
        let sent = self.sends.iter().filter_map(|(span, value, offset)| {
            Some(((*offset)?, Slot { value, line: span.line, is_polled: false }))
        });
        let polled = self.polls.iter().flat_map(|Poll { span, entries, .. }| {
            entries.iter().map(|it| (it.0, Slot { value: &it.1, line: span.line, is_polled: true }))
        });
        let (mut slots, mut reported) = (BTreeMap::new(), Map::default());
        for (offset, slot) in sent.chain(polled) {
            let known: &mut Slot<'_> = match slots.entry(offset) {
                Entry::Vacant(entry) => entry.insert(slot),
                Entry::Occupied(entry) => entry.into_mut(),
            };
            known.is_polled |= slot.is_polled;
            if known.value != slot.value && reported.insert(offset, ()).is_none() {
                let [first, second] =
                    [*known, slot].map(|it| format!("{:?} in line {}", it.value, it.line));
                report("inconsistent-offset", format!("offset {offset} is {first}, but {second}"));
            }
        }
        slots
    }

    /// Each value must have as many sends as it has offsets.
    fn check_values(&self, slots: &BTreeMap<i64, Slot<'_>>, report: Report<'_>) {
        let mut sends: Map<&Text, (usize, u64)> = Map::default();
        for (span, value, _) in &self.sends {
            sends.entry(value).or_insert((0, span.line)).0 += usize::from(!span.has_failed);
        }
        let mut offsets: Map<&Text, (usize, i64)> = Map::default();
        for (&offset, &Slot { value, line, .. }) in slots {
            let (count, first) = offsets.entry(value).or_insert((0, offset));
            *count += 1;
            let has = || format!("line {line} has {value:?} at offset {offset}");
            match sends.get(value) {
                None => report("unexpected", format!("{}, but nothing wrote it", has())),
                Some((0, send)) => {
                    report("unexpected", format!("{}, but its write in line {send} failed", has()));
                }
                Some((sent, _)) if *count > *sent => {
                    report("duplicate", format!("{}, but it is at {first} already", has()));
                }
                Some(_) => {}
            }
        }
    }

    /// A send that begins after another one has returned gets a later offset.
    fn check_sends(&self, report: Report<'_>) {
        let mut sends: Vec<(i64, Span)> =
            self.sends.iter().filter_map(|(span, _, offset)| Some(((*offset)?, *span))).collect();
        sends.sort_by_key(|send| send.0);
        let mut latest: Option<(i64, Span)> = None;
        for (offset, span) in sends {
            if let Some((lower, late)) =
                latest.filter(|it| it.0 < offset && span.returned < it.1.call)
            {
                let first = format!("line {} got offset {offset}", span.line);
                report(
                    "out-of-order",
                    format!("{first}, and line {} began later but got {lower}", late.line),
                );
            }
            latest = latest.into_iter().chain([(offset, span)]).max_by_key(|it| it.1.call);
        }
    }
}
