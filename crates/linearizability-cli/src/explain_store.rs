//! Explains a wrong read of a register by the writes of its value.

use super::explain_appends;
use super::story::{Access, Story, Value, read, written};
use linearizability::read::FailedWrite;
use linearizability::{
    History, KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput, KeyValueState, Model as _,
};
use std::collections::BTreeMap;

/// Finds the simplest reason why the operation `culprit` is impossible. `None` if it needs more
/// than a few operations.
pub(super) fn explain(
    model: &KeyValue,
    history: &History<KeyValueInput, KeyValueOutput>,
    failed: &[FailedWrite],
    culprit: usize,
) -> Option<Story> {
    let operations = history.operations();
    let reader = &operations[culprit];
    let value = read(reader)?;
    let key = reader.input.key;
    let of_key: Vec<usize> =
        (0..operations.len()).filter(|&it| operations[it].input.key == key).collect();
    let appends = |it: &usize| matches!(operations[*it].input.call, KeyValueCall::Append(_));
    if of_key.iter().any(appends) {
        return explain_appends::explain(model, operations, &of_key, culprit);
    }
    let initial = match model.initial(&key) {
        KeyValueState::Value(value) => Some(Some(value)),
        KeyValueState::Absent(_) => Some(None),
        KeyValueState::Prefix(_) | KeyValueState::Unseen | KeyValueState::Unknown(_) => None,
    };
    let is_open = matches!(model.initial(&key), KeyValueState::Unknown(_));
    let register = Register { model, operations, of_key, culprit, value, initial, is_open };
    let writers = register.writers(value);
    if writers.is_empty() && initial != Some(value) {
        return register.never_written(failed);
    }
    let is_early = |it: &usize| operations[*it].call <= reader.returned();
    let early: Vec<usize> = writers.iter().copied().filter(is_early).collect();
    if early.is_empty() && initial != Some(value) {
        return register.and_not_first(register.written_later(&writers));
    }
    register.replaced(&early).or_else(|| register.crossed())
}

/// The operations on one key.
struct Register<'a> {
    model: &'a KeyValue,
    operations: &'a [Access],
    /// Indices of operations.
    of_key: Vec<usize>,
    /// The impossible read, and its value.
    culprit: usize,
    value: Value,
    /// The first value, if it is known.
    initial: Option<Value>,
    /// Whether the first value may be any value.
    is_open: bool,
}

/// The operations that show when a value was there.
#[derive(Debug, Clone, Copy)]
struct Period {
    writers: usize,
    /// The one that returned first, and the one that was called last.
    first: usize,
    last: usize,
}

impl Register<'_> {
    /// The operations that may have written the value, without the impossible one.
    fn writers(&self, value: Value) -> Vec<usize> {
        let writes =
            |it: &usize| *it != self.culprit && written(&self.operations[*it]) == Some(value);
        self.of_key.iter().copied().filter(writes).collect()
    }

    fn text(&self, value: Value) -> String {
        value.map_or_else(|| "nothing".to_owned(), |value| self.model.symbols().text(value))
    }

    /// Two values. Long ones are reduced to their difference.
    fn contrast(&self, one: Value, two: Value) -> [String; 2] {
        let symbols = self.model.symbols();
        match (one, two) {
            (Some(one), Some(two)) => {
                linearizability::contrast(symbols.bytes(one), symbols.bytes(two))
            }
            _ => [one, two].map(|value| self.text(value)),
        }
    }

    fn line(&self, index: usize) -> String {
        format!("line {}", self.operations[index].id)
    }

    fn story(&self, reason: String, mut operations: Vec<usize>) -> Story {
        operations
            .sort_by_key(|&it| (self.operations[it].call, self.operations[it].returned(), it));
        operations.dedup();
        Story { reason, operations }
    }

    /// The last operation that had written or read another value before `reader` began. It shows
    /// that `reader` can't have read `value` as the first value of the key.
    fn other_value_before(&self, reader: usize, value: Value) -> Option<(usize, Value)> {
        let other = |&index: &usize| {
            let operation = &self.operations[index];
            let found = written(operation).or_else(|| read(operation))?;
            (found != value && operation.precedes(&self.operations[reader]))
                .then_some((index, found))
        };
        self.of_key.iter().filter_map(other).max_by_key(|(index, _)| self.operations[*index].call)
    }

    /// Completes a story in which no write explains the read, if the first value could.
    fn and_not_first(&self, story: Story) -> Option<Story> {
        if !self.is_open {
            return Some(story);
        }
        let (witness, found) = self.other_value_before(self.culprit, self.value)?;
        let verb = if written(&self.operations[witness]).is_some() { "written" } else { "read" };
        let reason = format!(
            "{}\nIt can't be the first value, because {} had already {verb} {}",
            story.reason,
            self.line(witness),
            self.text(found)
        );
        Some(self.story(reason, [story.operations, vec![witness]].concat()))
    }

    fn never_written(&self, failed: &[FailedWrite]) -> Option<Story> {
        let key = self.operations[self.culprit].input.key;
        let line = self.line(self.culprit);
        let Some(symbol) = self.value else {
            let is_done = |it: &&usize| {
                matches!(written(&self.operations[**it]), Some(Some(_)))
                    && self.operations[**it].precedes(&self.operations[self.culprit])
            };
            let done = self.of_key.iter().filter(is_done);
            let last = *done.max_by_key(|it| self.operations[**it].call)?;
            let value = self.text(written(&self.operations[last]).flatten());
            let reason = format!(
                "{line} found no value, although {} had written {value} and nothing deleted it",
                self.line(last)
            );
            return Some(self.story(reason, vec![last, self.culprit]));
        };
        let value = self.text(self.value);
        let writes = |write: &&FailedWrite| match write.input.call {
            KeyValueCall::Put(value) | KeyValueCall::Cas { new: value, .. } => {
                write.input.key == key && value == symbol
            }
            KeyValueCall::Append(_) | KeyValueCall::Delete | KeyValueCall::Get => false,
        };
        let Some(write) = failed.iter().find(writes) else {
            let reason = format!("{line} read {value}, but no operation wrote it");
            return self.and_not_first(self.story(reason, vec![self.culprit]));
        };
        let words = self.model.describe(&write.input, None);
        let error = write.error.as_ref().map_or_else(String::new, |it| format!(" ({it})"));
        let reason = format!(
            "{line} read {value}, but its only write is recorded as failed: {words} in line \
             {}{error}.\nA write that may still take effect, such as one that timed out, is no \
             failure. Record it as info",
            write.line
        );
        let story = self.story(reason, vec![self.culprit]);
        // A cas also fails if the key already has its new value.
        let is_cas = matches!(write.input.call, KeyValueCall::Cas { .. });
        if is_cas { self.and_not_first(story) } else { Some(story) }
    }

    fn written_later(&self, writers: &[usize]) -> Story {
        let first = writers.iter().copied().min_by_key(|&it| self.operations[it].call);
        let first = first.expect("there is a writer");
        let returned = self.operations[self.culprit].returned();
        let call = self.operations[first].call;
        let reason = format!(
            "{} read {} and returned at {returned}, but {} began to write it only at {call}.\nIf two \
             clocks measured these times, they differ by {} or more",
            self.line(self.culprit),
            self.text(self.value),
            self.line(first),
            call.saturating_sub(returned),
        );
        self.story(reason, vec![self.culprit, first])
    }

    /// Another value was there before the read, and after all writes of its value.
    fn replaced(&self, writers: &[usize]) -> Option<Story> {
        let last = writers.iter().copied().max_by_key(|&it| self.operations[it].returned());
        let written_until = last.map_or(i64::MIN, |last| self.operations[last].returned());
        let is_between = |it: &&usize| {
            self.operations[**it].call > written_until
                && self.operations[**it].precedes(&self.operations[self.culprit])
        };
        let between = || self.of_key.iter().copied().filter(|it| is_between(&it));
        let other = |found: Option<Value>| found.is_some_and(|found| found != self.value);
        let write = between().find(|&it| other(written(&self.operations[it])));
        let witness = write.or_else(|| between().find(|&it| other(read(&self.operations[it]))))?;
        let found = match write {
            Some(_) => written(&self.operations[witness]),
            None => read(&self.operations[witness]),
        };
        let [old, new] = self.contrast(self.value, found.flatten());
        let [line, by] = [self.culprit, witness].map(|it| self.line(it));
        let reason = match (write, writers) {
            (Some(_), [_] | []) => {
                format!(
                    "{line} read {old}, but {by} had replaced it by {new} before the read began"
                )
            }
            (Some(_), _) => format!(
                "{line} read {old}, but {by} had replaced it by {new}, and no operation wrote {old} \
                 since then"
            ),
            (None, _) => format!(
                "{line} read {old}, but {by} had already read {new}, and no operation wrote {old} since \
                 then"
            ),
        };
        let operations = last.into_iter().chain([witness, self.culprit]);
        Some(self.story(reason, operations.collect()))
    }

    /// The value and another one were each written once, but each of them was there before the
    /// other one.
    fn crossed(&self) -> Option<Story> {
        let mut periods: BTreeMap<Value, Period> = BTreeMap::new();
        if let Some(initial) = self.initial {
            // It counts as written, but no operation shows this.
            let first =
                *self.of_key.iter().find(|&&it| read(&self.operations[it]) == Some(initial))?;
            periods.insert(initial, Period { writers: 1, first, last: first });
        }
        let end = self.operations[self.culprit].returned();
        for &index in self.of_key.iter().filter(|it| self.operations[**it].call <= end) {
            let operation = &self.operations[index];
            for (value, is_write) in [(written(operation), true), (read(operation), false)] {
                let Some(value) = value else { continue };
                let period = periods.entry(value).or_insert(Period {
                    writers: 0,
                    first: index,
                    last: index,
                });
                period.writers += usize::from(is_write);
                if operation.returned() < self.operations[period.first].returned() {
                    period.first = index;
                }
                if operation.call > self.operations[period.last].call {
                    period.last = index;
                }
            }
        }
        // A value that may also have been there at first can have two periods.
        let has_one_period = |value: Value, period: &Period| {
            period.writers == 1
                && (!self.is_open
                    || written(&self.operations[period.first]) == Some(value)
                    || self.other_value_before(period.first, value).is_some())
        };
        let own = *periods.get(&self.value)?;
        if !has_one_period(self.value, &own) {
            return None;
        }
        let before = |a: usize, b: usize| self.operations[a].precedes(&self.operations[b]);
        let is_crossed = |it: &(&Value, &Period)| {
            *it.0 != self.value
                && before(own.first, it.1.last)
                && before(it.1.first, own.last)
                && has_one_period(*it.0, it.1)
        };
        let (&value, other) = periods.iter().find(is_crossed)?;
        let [one, two] = self.contrast(self.value, value);
        let because =
            |a: usize, b: usize| format!("{} returned before {} began", self.line(a), self.line(b));
        let reason = format!(
            "{one} was there before {two}, because {},\nand {two} was there before {one}, because \
             {}.\nBut each value was written only once",
            because(own.first, other.last),
            because(other.first, own.last),
        );
        let writers = [self.value, value].into_iter().flat_map(|value| self.writers(value));
        let shown = [own.first, own.last, other.first, other.last, self.culprit];
        Some(self.story(reason, writers.chain(shown).collect()))
    }
}

/// Adds the last possible writes of the values that operations read. Without them, overlapping
/// reads seem to contradict each other.
pub(super) fn with_writes(
    history: &History<KeyValueInput, KeyValueOutput>,
    shown: &[usize],
) -> Vec<usize> {
    let operations = history.operations();
    let mut all = shown.to_vec();
    for &index in shown {
        let reader = &operations[index];
        let Some(value) = read(reader) else { continue };
        let writes = |it: &usize| {
            let writer = &operations[*it];
            *it != index
                && writer.input.key == reader.input.key
                && writer.call <= reader.returned()
                && written(writer) == Some(value)
        };
        all.extend((0..operations.len()).filter(writes).max_by_key(|&it| operations[it].call));
    }
    all.sort_by_key(|&it| (operations[it].call, operations[it].returned(), it));
    all.dedup();
    all
}
