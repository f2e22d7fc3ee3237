//! First values that no early read shows.
//!
//! A weak level allows stale reads, so a first value would explain any value that a store invents.
//! If such a value is read only after a write to its key, a pass must also hold for an empty store.

use super::context::Context;
use crate::Symbol;
use crate::hash::Map;
use crate::read::questions::Topic;

/// When the values of registers are read and written.
#[derive(Debug, Default)]
pub(crate) struct Sightings {
    /// For each key and value, the time and the line of the first call that read it. `None` if the
    /// history writes the value.
    values: Map<(Symbol, Symbol), Option<(i64, u64)>>,
    /// For each key, the first return of a write.
    written: Map<Symbol, i64>,
}

impl Sightings {
    pub(crate) fn read(&mut self, key: Symbol, value: Symbol, call: i64, line: u64) {
        let first = self.values.entry((key, value)).or_insert(Some((call, line)));
        *first = first.map(|first| first.min((call, line)));
    }

    /// Adds a write, and the time of its return if it succeeded.
    pub(crate) fn write(&mut self, key: Symbol, value: Symbol, returned: Option<i64>) {
        self.values.insert((key, value), None);
        if let Some(returned) = returned {
            let first = self.written.entry(key).or_insert(returned);
            *first = returned.min(*first);
        }
    }

    /// The first line that reads a value which nothing writes, and which no read shows before the
    /// first write to its key has returned.
    pub(crate) fn late_read(&self) -> Option<u64> {
        let late = self.values.iter().filter_map(|((key, _), first)| {
            let (call, line) = (*first)?;
            (call > *self.written.get(key)?).then_some(line)
        });
        late.min()
    }
}

/// Asks whether the store started empty, because of the late read in `line`.
pub(crate) fn is_absent_at_first(context: &mut Context<'_>, line: u64) -> bool {
    let subject = || format!("whether the unwritten value in line {line} is a first value");
    let answers = ["--assume any-first-value", "--initial absent"];
    context.reading.is_strict(Topic::FirstValue, subject, answers)
}
