//! Texts that a page contains only once, however often it shows them.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};

/// A list of different texts. Rows refer to them by place.
#[derive(Debug, Default)]
pub(super) struct Texts(BTreeMap<String, u64>);

impl Texts {
    /// The place of `text`, which is added if it is new.
    pub(super) fn place(&mut self, text: &str) -> u64 {
        if let Some(place) = self.0.get(text) {
            return *place;
        }
        let place = self.0.len() as u64;
        self.0.insert(text.to_owned(), place);
        place
    }
}

impl Serialize for Texts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut texts: Vec<(&u64, &String)> =
            self.0.iter().map(|(text, place)| (place, text)).collect();
        texts.sort_unstable();
        serializer.collect_seq(texts.into_iter().map(|(_, text)| text))
    }
}
