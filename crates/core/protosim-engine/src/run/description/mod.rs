//! What a finding says: a headline, and its evidence as typed parts.
//!
//! A checker chooses the words, and leaves the layout to the renderers. `text` writes them for
//! terminals, JUnit and GitHub, serde for JSON records, and the harness's `finding.js` for pages.

mod part;
#[cfg(test)]
mod tests;
mod text;

use serde::{Deserialize, Serialize};

pub use self::part::{
    CellChange, DifferingRow, Labeled, ListItem, Part, RowChange, SideStep, StepRole, TimedLine,
    TimedOperation,
};

/// The description of a violation. It displays as plain text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Description {
    /// What went wrong, in one line.
    pub headline: String,
    /// The evidence and the advice, in reading order.
    pub parts: Vec<Part>,
}

impl Description {
    /// The width of the text, where it is wrapped. Reports indent it.
    pub const COLUMNS: usize = 96;

    /// Begins a description. The first line of `text` is the headline. Any other lines keep their
    /// layout, because they may come from a user's invariant or from a panic.
    #[must_use]
    pub fn new(text: impl AsRef<str>) -> Self {
        let text = text.as_ref().trim_matches('\n');
        let (headline, rest) = text.split_once('\n').unwrap_or((text, ""));
        Self { headline: headline.to_owned(), parts: Vec::new() }
            .with(Part::preformatted(rest.trim_start_matches('\n')))
    }

    /// Appends a part, unless it has no content.
    pub fn push(&mut self, part: Part) {
        if !part.is_empty() {
            self.parts.push(part);
        }
    }

    /// Like [`Self::push`], for chains of calls.
    #[must_use]
    pub fn with(mut self, part: Part) -> Self {
        self.push(part);
        self
    }

    /// Edits the headline and every string of every part, for example to hide secrets.
    pub fn edit_strings(&mut self, mut edit: impl FnMut(&mut String)) {
        edit(&mut self.headline);
        self.parts.iter_mut().flat_map(Part::strings_mut).for_each(edit);
    }

    /// Edits the simulator's own sentences, titles and timeline sources, but no output, data or code.
    pub fn edit_narration(&mut self, mut edit: impl FnMut(&mut String)) {
        edit(&mut self.headline);
        for part in &mut self.parts {
            if let Part::Prose { text } | Part::Stack { title: text, .. } = part {
                edit(text);
            } else if let Part::List { title, items } = part {
                title
                    .iter_mut()
                    .chain(items.iter_mut().map(|item| &mut item.text))
                    .for_each(&mut edit);
            } else if let Part::Timeline { events, .. } = part {
                events.iter_mut().filter_map(|event| event.source.as_mut()).for_each(&mut edit);
            }
        }
    }

    /// The operations of clients that it lists.
    pub fn operations(&self) -> impl Iterator<Item = &TimedOperation> {
        self.parts.iter().flat_map(|part| {
            if let Part::Operations { operations } = part { operations.as_slice() } else { &[] }
        })
    }
}

impl From<String> for Description {
    fn from(text: String) -> Self {
        Self::new(text)
    }
}

impl Extend<Part> for Description {
    fn extend<I: IntoIterator<Item = Part>>(&mut self, parts: I) {
        for part in parts {
            self.push(part);
        }
    }
}
