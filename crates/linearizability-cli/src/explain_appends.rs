//! Explains a wrong read of a text that grows by appends.

use super::story::{Access, Story, read, written};
use linearizability::{KeyValue, KeyValueCall, Symbol, Symbols};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// The number of other reads that are compared with the wrong one.
const READS_MAX: usize = 1_000;

/// Finds another operation that makes the read `culprit` impossible. `None` if written texts
/// repeat, or if it takes more than one.
pub(super) fn explain(
    model: &KeyValue,
    operations: &[Access],
    of_key: &[usize],
    culprit: usize,
) -> Option<Story> {
    let symbols = model.symbols();
    let reader = &operations[culprit];
    let texts = Texts::new(symbols, operations, of_key, reader.returned())?;
    let value = read(reader)?;
    let parts = texts.split(value)?;
    let line = |it: usize| format!("line {}", operations[it].id);
    let text =
        |value: Option<Symbol>| value.map_or_else(|| "nothing".to_owned(), |it| symbols.text(it));
    let own = line(culprit);
    let story = |reason: String, other: usize| {
        let mut operations_shown = vec![other, culprit];
        operations_shown.sort_by_key(|&it| (operations[it].call, operations[it].returned()));
        Some(Story { reason, operations: operations_shown })
    };
    let writer = |part: &&Symbol| operations[texts.writers[*part]].call > reader.returned();
    if let Some(part) = parts.iter().find(writer) {
        let by = texts.writers[part];
        let words = text(Some(*part));
        return story(format!("{own} read {words}, which {} added only later", line(by)), by);
    }
    let replaces = |it: &&usize| {
        !matches!(operations[**it].input.call, KeyValueCall::Append(_) | KeyValueCall::Get)
    };
    let replacing: Vec<usize> = of_key.iter().filter(replaces).copied().collect();
    if let Some(by) = texts.replaced_by(operations, &replacing, &parts, reader) {
        let [old, new] = [value, written(&operations[by]).flatten()].map(text);
        let by_line = line(by);
        let reason = format!(
            "{own} read {old}, but {by_line} had replaced it by {new} before the read began"
        );
        return story(reason, by);
    }
    if let Some((part, by)) = texts.missed(operations, &replacing, &parts, reader) {
        let (words, by_line) = (text(Some(part)), line(by));
        let reason = format!(
            "{own} read {} without {words}, although {by_line} had appended it before",
            text(value)
        );
        return story(reason, by);
    }
    let others = of_key.iter().rev().copied().filter(|it| *it != culprit);
    let others = others.filter_map(|it| Some((it, read(&operations[it])?))).take(READS_MAX);
    for (other, found) in others {
        let Some(list) = texts.split(found) else { continue };
        let shared = list.iter().zip(&parts).take_while(|(one, two)| one == two).count();
        if shared == 0 && !replacing.is_empty() || list.len() == shared {
            continue;
        }
        let contrast = |value: Option<Symbol>| value.map_or(&b""[..], |it| symbols.bytes(it));
        let [old, new] = linearizability::contrast(contrast(value), contrast(found));
        if parts.len() > shared {
            let other_line = line(other);
            let reason =
                format!("{own} read {old}, but {other_line} read {new}: appends have one order");
            return story(reason, other);
        }
        if operations[other].precedes(reader) {
            return story(
                format!("{own} read {old}, but {} had already read {new}", line(other)),
                other,
            );
        }
    }
    None
}

/// The texts that operations wrote to a key. Each of them was written once before the wrong read
/// returned.
struct Texts<'a> {
    symbols: &'a Symbols,
    writers: BTreeMap<Symbol, usize>,
    lengths: BTreeSet<usize>,
}

impl<'a> Texts<'a> {
    /// `None` if a text was written twice until `end`. The operations of the key are in the order
    /// of their calls.
    fn new(
        symbols: &'a Symbols,
        operations: &[Access],
        of_key: &[usize],
        end: i64,
    ) -> Option<Self> {
        let mut texts = Self { symbols, writers: BTreeMap::new(), lengths: BTreeSet::new() };
        for &index in of_key {
            let (KeyValueCall::Put(text)
            | KeyValueCall::Append(text)
            | KeyValueCall::Cas { new: text, .. }) = operations[index].input.call
            else {
                continue;
            };
            texts.lengths.insert(symbols.bytes(text).len());
            let is_late = operations[index].call > end;
            match texts.writers.entry(text) {
                Entry::Vacant(entry) => {
                    entry.insert(index);
                }
                Entry::Occupied(_) if is_late => {}
                Entry::Occupied(_) => return None,
            }
        }
        Some(texts)
    }

    /// The operation that replaced a text with these parts before `reader` began. Whatever the text
    /// consisted of is gone since then.
    fn replaced_by(
        &self,
        operations: &[Access],
        replacing: &[usize],
        parts: &[Symbol],
        reader: &Access,
    ) -> Option<usize> {
        replacing.iter().copied().rev().find(|&by| {
            let replacement = &operations[by];
            let is_old = |part: &Symbol| operations[self.writers[part]].precedes(replacement);
            written(replacement).is_some()
                && replacement.precedes(reader)
                && parts.iter().any(is_old)
        })
    }

    /// The first text that was appended before `reader` began and that is not among the parts of
    /// what it read, although nothing may have replaced it.
    fn missed(
        &self,
        operations: &[Access],
        replacing: &[usize],
        parts: &[Symbol],
        reader: &Access,
    ) -> Option<(Symbol, usize)> {
        let is_missed = |(part, by): &(Symbol, usize)| {
            let writer = &operations[*by];
            let may_follow = |it: &usize| {
                !operations[*it].precedes(writer) && operations[*it].call <= reader.returned()
            };
            matches!(writer.input.call, KeyValueCall::Append(_))
                && writer.precedes(reader)
                && !parts.contains(part)
                && !replacing.iter().any(may_follow)
        };
        let all = self.writers.iter().map(|(part, by)| (*part, *by));
        all.filter(is_missed).min_by_key(|(_, by)| operations[*by].call)
    }

    /// The written texts that a value consists of. `None` if there are several ways, or none.
    fn split(&self, value: Option<Symbol>) -> Option<Vec<Symbol>> {
        let mut rest = value.map_or(&b""[..], |value| self.symbols.bytes(value));
        let mut parts = Vec::new();
        while !rest.is_empty() {
            let start = |length: &usize| self.symbols.find(rest.get(..*length)?);
            let is_written = |text: &Symbol| self.writers.contains_key(text);
            let mut found = self.lengths.iter().filter_map(start).filter(is_written);
            let part = found.next()?;
            if found.next().is_some() {
                return None;
            }
            rest = &rest[self.symbols.bytes(part).len()..];
            parts.push(part);
        }
        Some(parts)
    }
}
