//! Finds any of many strings in a text. A certificate bundle alone has 100,000 fragments, and every
//! byte of output is searched, so the cost of a byte must not depend on their number.

use std::collections::BTreeMap;

use super::{MIN_VALUE, Match};

/// The filter has two to the power of this many entries.
const FILTER_BITS: u32 = 18;

#[derive(Clone)]
pub(super) struct Pattern {
    pub(super) text: String,
    pub(super) variable: String,
}

#[derive(Clone, Default)]
pub(super) struct Patterns {
    /// The patterns by their first [`MIN_VALUE`] bytes.
    long: BTreeMap<u64, Vec<Pattern>>,
    /// For each [`slot`], whether a key of `long` may have it. Empty if there is no such key.
    filter: Vec<bool>,
    /// The few values that are shorter than a key once they have lost their escapes.
    short: Vec<Pattern>,
}

impl Patterns {
    /// A text that several variables contain is named after the first of them.
    pub(super) fn add(&mut self, variable: &str, text: &str) {
        let similar = match text.as_bytes().get(..MIN_VALUE) {
            Some(start) => {
                let key = start.iter().copied().fold(0, next_key);
                self.filter.resize(1 << FILTER_BITS, false);
                self.filter[slot(key)] = true;
                self.long.entry(key).or_default()
            }
            None => &mut self.short,
        };
        if similar.iter().all(|pattern| pattern.text != text) {
            similar.push(Pattern { text: text.to_owned(), variable: variable.to_owned() });
        }
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&Pattern) -> bool) {
        self.short.retain(&is_kept);
        self.long.retain(|_, patterns| {
            patterns.retain(&is_kept);
            !patterns.is_empty()
        });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.long.is_empty() && self.short.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Pattern> {
        self.long.values().flatten().chain(&self.short)
    }

    /// The patterns that occur literally in a text, in no particular order.
    pub(super) fn find(&self, text: &str) -> Vec<Match<'_>> {
        let mut found = Vec::new();
        for Pattern { text: pattern, variable } in &self.short {
            let starts = text.match_indices(pattern).map(|(start, _)| start);
            found.extend(starts.map(|start| (start..start + pattern.len(), &**variable)));
        }
        if self.long.is_empty() {
            return found;
        }

        let (bytes, filter) = (text.as_bytes(), &*self.filter);
        let mut key = 0;
        for (last, byte) in bytes.iter().enumerate() {
            key = next_key(key, *byte);
            if filter[slot(key)]
                && let Some(start) = (last + 1).checked_sub(MIN_VALUE)
                && let Some(patterns) = self.long.get(&key)
            {
                for Pattern { text: pattern, variable } in patterns {
                    if bytes[start..].starts_with(pattern.as_bytes()) {
                        found.push((start..start + pattern.len(), &**variable));
                    }
                }
            }
        }
        found
    }
}

/// The last [`MIN_VALUE`] bytes of a text, after one more byte.
const fn next_key(key: u64, byte: u8) -> u64 {
    (key << 8 | byte as u64) & ((1 << (8 * MIN_VALUE)) - 1)
}

/// Fibonacci hashing: the high bits of the product depend on all bytes of the key.
const fn slot(key: u64) -> usize {
    (key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - FILTER_BITS)) as usize
}
