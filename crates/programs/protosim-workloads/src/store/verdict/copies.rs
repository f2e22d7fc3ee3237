//! Builds the batches of a trial, in which copies of sequences run under IDs of their own.
//!
//! Sequences are independent, so one twin can try hundreds of them side by side.

use std::collections::BTreeMap;

use crate::store::templates::{Batch, Command, SequenceId};

/// A sequence that repeats the first `length` commands of another one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Prefix {
    pub(super) original: SequenceId,
    pub(super) length: usize,
}

/// The ID of the copy at this index of a list.
pub(super) fn id_at(index: usize) -> SequenceId {
    SequenceId(u16::try_from(index).expect("there are at most `COUNT_MAX` copies"))
}

/// The maintenance of `batches`, and the commands of the `copies`. Each batch is sent once, and is
/// split so that no commands overlap: a race would not repeat.
pub(super) fn batches(batches: &[Batch], copies: &[Prefix]) -> Vec<Batch> {
    let mut positions = BTreeMap::<SequenceId, usize>::new();
    let mut all = Vec::new();
    for batch in batches {
        let mut parts = BTreeMap::<usize, Vec<Command>>::new();
        let mut maintenance = Vec::new();
        let before = positions.clone();
        for command in &batch.commands {
            let Some(original) = command.owner else {
                maintenance.push(vec![command.clone()]);
                continue;
            };
            let position = positions.entry(original).or_default();
            let turn = *position - before.get(&original).copied().unwrap_or(0);
            for (index, copy) in copies.iter().enumerate() {
                if copy.original == original && *position < copy.length {
                    let text = command.text.replace(&command.id(), &id_at(index).to_string());
                    parts.entry(turn).or_default().push(text.into());
                }
            }
            *position += 1;
        }
        let parts = parts.into_values().chain(maintenance);
        all.extend(parts.map(|commands| Batch { at: batch.at, ..Batch::of(commands) }));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_have_the_first_commands_of_their_original_and_never_overlap() {
        let batch = |texts: &[&str]| {
            Batch::of(texts.iter().map(|text| Command::from((*text).to_owned())).collect())
        };
        let script = [batch(&["a seq007", "x seq008"]), batch(&["b seq007", "pack", "c seq007"])];
        let copies = [1, 3].map(|length| Prefix { original: SequenceId(7), length });
        let expected = [&["a seq000", "a seq001"][..], &["b seq001"], &["c seq001"], &["pack"]];
        assert_eq!(batches(&script, &copies), expected.map(batch));
    }
}
