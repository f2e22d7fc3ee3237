//! The states of all servers, as rows of equal width.
//!
//! The diagram of a run adds a row whenever a server's state changes, so that the page can show
//! the state at any time. Strings are stored as indexes into [`Texts`].

use std::collections::BTreeMap;

use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::fields::Fields;
use serde::Serialize;

use super::texts::Texts;

/// The role of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Down,
    Follower,
    Leader,
}

/// The width of a row without its fields.
const WIDTH: usize = 3;

/// Each state that a server had. The page reads `rows` with the help of `fields`.
#[derive(Debug, Default, Serialize)]
pub(super) struct States {
    /// The names of all fields that a server has shown.
    fields: Vec<&'static str>,
    /// Time, node, [`Role`], and the text of each field.
    rows: Vec<u64>,
    /// The last role and fields of each server.
    #[serde(skip)]
    last: BTreeMap<NodeIndex, Vec<u64>>,
}

impl States {
    /// Adds the state of a server, unless it is the same as before. Absent fields are empty.
    pub(super) fn push(
        &mut self,
        now: Time,
        node: NodeIndex,
        role: Role,
        fields: &Fields,
        texts: &mut Texts,
    ) {
        for (name, _) in fields.iter() {
            if !self.fields.contains(&name) {
                self.add_field(name, texts.intern(""));
            }
        }

        let mut row = vec![role as u64];
        for name in &self.fields {
            let value = fields.get(name).map(ToString::to_string).unwrap_or_default();
            row.push(texts.intern(&value));
        }
        if self.last.get(&node) != Some(&row) {
            self.rows.extend([now.as_ns(), node.number().into()]);
            self.rows.extend(&row);
            self.last.insert(node, row);
        }
    }

    /// Adds a field, which is `empty` in all earlier rows.
    fn add_field(&mut self, name: &'static str, empty: u64) {
        let rows = self.rows.chunks_exact(WIDTH + self.fields.len());
        self.rows = rows.flat_map(|row| row.iter().copied().chain([empty])).collect();
        for last in self.last.values_mut() {
            last.push(empty);
        }
        self.fields.push(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_may_be_absent_at_first() {
        let mut states = States::default();
        let mut texts = Texts::default();
        let mut push = |at, node, fields: &[(&'static str, u64)]| {
            let mut shown = Fields::default();
            for (name, value) in fields {
                shown.add(name, *value);
            }
            let at = Time::from_ns(at);
            let node = NodeIndex::new(node);
            states.push(at, node, Role::Follower, &shown, &mut texts);
        };
        push(1, 0, &[]);
        push(2, 1, &[("term", 5)]);
        push(3, 0, &[]);
        push(4, 0, &[("value", 7), ("term", 5)]);
        assert_eq!(states.fields, ["term", "value"]);
        let [empty, five, seven] = ["", "5", "7"].map(|text| texts.intern(text));
        let follower = Role::Follower as u64;
        assert_eq!(
            states.rows,
            [
                [1, 0, follower, empty, empty],
                [2, 1, follower, five, empty],
                [4, 0, follower, five, seven]
            ]
            .concat()
        );
    }
}
