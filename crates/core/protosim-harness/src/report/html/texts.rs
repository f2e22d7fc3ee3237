//! A string interner for the page of a run. Most messages and events repeat, so the page has each
//! string once, in a JSON array, and its rows contain indexes into that array.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};

/// A list of different texts. Rows refer to them by index.
#[derive(Debug, Default)]
pub(super) struct Texts {
    indexes: BTreeMap<String, u64>,
}

impl Texts {
    /// The index of `text`, which is added if it is new.
    pub(super) fn intern(&mut self, text: &str) -> u64 {
        if let Some(index) = self.indexes.get(text) {
            return *index;
        }
        let index = self.indexes.len() as u64;
        self.indexes.insert(text.to_owned(), index);
        index
    }
}

impl Serialize for Texts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut texts: Vec<(&u64, &String)> =
            self.indexes.iter().map(|(text, index)| (index, text)).collect();
        texts.sort_unstable();
        serializer.collect_seq(texts.into_iter().map(|(_, text)| text))
    }
}
