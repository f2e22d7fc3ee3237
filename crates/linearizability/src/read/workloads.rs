//! Sets and counters that converge, and generators of ids.

#![expect(clippy::wildcard_enum_match_arm, reason = "each object has only a few of all functions")]

use super::calls::{Call, End};
use super::objects::{Reader, foreign, stated_total};
use super::tape::Node;
use super::verb::Verb;
use super::{Initial, ModelName, ReadError, ReadErrorKind, Text};
use crate::workloads::eventual::Converging;
use crate::workloads::{Part, Span, Workload};
use std::collections::BTreeMap;

pub(super) fn span(call: &Call) -> Span {
    let returned = if matches!(call.end, End::Ok(_)) { call.returned } else { i64::MAX };
    let has_failed = call.end == End::Failed;
    Span { line: call.line, process: call.session, call: call.call, returned, has_failed }
}

/// What an operation returned, if it succeeded.
pub(super) const fn output(call: &Call) -> Option<Option<Node>> {
    if let End::Ok(output) = call.end { Some(output) } else { None }
}

impl Reader<'_> {
    /// The operations of a workload, with the words for its model. `None` for other models.
    pub(super) fn workload(
        mut self,
        model: ModelName,
        initial: &Initial,
        notes: &mut Vec<String>,
    ) -> Result<Option<(&'static str, Workload)>, ReadError> {
        let (words, guarantee, parts) = match model {
            ModelName::EventualSet => {
                let add = |reader: &mut Self, verb, value| match verb {
                    Verb::Add | Verb::Write | Verb::Broadcast => reader.value(value),
                    verb => Err(foreign(verb, "a set has add or broadcast, and read")),
                };
                let sets = self.converging(add, Self::elements, notes)?;
                let sets = sets.into_iter().map(|(name, set)| (name, Part::Set(set)));
                ("a set", "eventually consistent", sets.collect())
            }
            ModelName::EventualCounter => {
                let first = stated_total(initial)?.unwrap_or_else(|| {
                    notes.push("the counter is 0 at first. If it is not, use --initial".to_owned());
                    0
                });
                let counters = self.converging(Self::amount, Self::number, notes)?.into_iter();
                let counters = counters.map(|(name, it)| (name, Part::Counter(it, first)));
                ("a counter", "eventually consistent", counters.collect())
            }
            ModelName::UniqueIds => ("ids", "unique", vec![(Text::default(), self.ids()?)]),
            ModelName::Log => {
                let note = "each poll continues the last one of its process, unless it was \
                            assigned again, and consumers leave out no offset on purpose";
                notes.push(note.to_owned());
                ("logs with offsets", "ordered and complete", self.logs()?)
            }
            ModelName::Watches => {
                notes.push("only writes and watches are checked, and no reads".to_owned());
                ("watches", "ordered and complete", self.watches()?)
            }
            _ => return Ok(None),
        };
        Ok(Some((words, Workload { parts, guarantee, operations: self.calls.calls.len() })))
    }

    fn amount(&mut self, verb: Verb, value: Option<Node>) -> Result<i64, ReadErrorKind> {
        let amount = if self.tape.is_nil(value) { 1 } else { self.number(value)? };
        match verb {
            Verb::Add | Verb::Increase => Ok(amount),
            Verb::Decrease => Ok(amount.saturating_neg()),
            verb => Err(foreign(verb, "a counter has increment, decrement and read")),
        }
    }

    fn converging<A, R>(
        &mut self,
        add: impl Fn(&mut Self, Verb, Option<Node>) -> Result<A, ReadErrorKind>,
        read: impl Fn(&mut Self, Option<Node>) -> Result<R, ReadErrorKind>,
        notes: &mut Vec<String>,
    ) -> Result<BTreeMap<Text, Converging<A, R>>, ReadError> {
        let mut objects: BTreeMap<Text, Converging<A, R>> = BTreeMap::new();
        let has_marks = self.calls.calls.iter().any(|call| call.is_final);
        // For each object and process, its last call. For each object, the end of its adds.
        let (mut last, mut quiet) = (BTreeMap::new(), BTreeMap::new());
        for (call, &verb) in self.calls.calls.iter().zip(self.verbs) {
            let fail = |kind| ReadError { line: call.line, kind };
            let (name, plain) = self.split(call, verb, output(call));
            let known = last.entry((name.clone(), call.session)).or_insert((call.call, call.line));
            *known = (call.call, call.line).max(*known);
            let object = objects.entry(name.clone()).or_default();
            if verb != Verb::Read {
                object.adds.push((span(call), add(self, verb, plain.input).map_err(fail)?));
                let end = if call.returned < i64::MAX { call.returned } else { call.call };
                quiet.entry(name).and_modify(|it| *it = end.max(*it)).or_insert(end);
            } else if let Some(output) = plain.output {
                object.reads.push((span(call), read(self, output).map_err(fail)?, call.is_final));
            }
        }
        if has_marks {
            return Ok(objects);
        }
        let note = "no read is marked as `final`, so the last read of each process is, if it began \
                    after all adds";
        notes.push(note.to_owned());
        for (name, object) in &mut objects {
            for (span, _, is_final) in &mut object.reads {
                *is_final = last[&(name.clone(), span.process)].1 == span.line
                    && quiet.get(name).is_none_or(|end| *end <= span.call);
            }
        }
        Ok(objects)
    }

    fn ids(&mut self) -> Result<Part, ReadError> {
        let mut ids = Vec::new();
        for call in &self.calls.calls {
            let Some(output) = output(call) else { continue };
            let id = self.value(output.or(call.input));
            ids.push((span(call), id.map_err(|kind| ReadError { line: call.end_line, kind })?));
        }
        Ok(Part::Ids(ids))
    }
}
