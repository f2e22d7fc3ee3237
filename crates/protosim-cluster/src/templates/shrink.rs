//! Shrinks the commands of a scenario.

use super::batch::{Batch, SequenceId, sequences};
use super::groups::Templates;

/// Smaller lists: without half of the sequences, a quarter and so on, then without one command, and
/// then with simpler arguments.
pub(crate) fn fewer<'a>(
    batches: &'a [Batch],
    templates: &'a Templates,
) -> impl Iterator<Item = Vec<Batch>> {
    let ids = sequences(batches);
    let halved = |size: &usize| (*size > 1).then(|| size.div_ceil(2));
    let sizes = std::iter::successors(halved(&ids.len()), halved);
    let count = ids.len();
    let parts = sizes.flat_map(move |size| (0..count).step_by(size).map(move |at| (at, size)));
    let without_sequences = parts.map(move |(at, size)| {
        let part = &ids[at..count.min(at + size)];
        let is_kept = |it: &String| SequenceId::of(it).is_none_or(|id| !part.contains(&id));
        edited(batches, |all| all.iter_mut().for_each(|batch| batch.commands.retain(is_kept)))
    });
    let places = move || {
        let batches = batches.iter().enumerate().rev();
        batches.flat_map(|(batch, it)| (0..it.commands.len()).map(move |place| (batch, place)))
    };
    let without_command = places()
        .map(move |(batch, place)| edited(batches, |all| drop(all[batch].commands.remove(place))));
    let simpler = places().flat_map(move |(batch, place)| {
        let command = &batches[batch].commands[place];
        let id = SequenceId::of(command).map(|id| id.to_string()).unwrap_or_default();
        let others = templates.all().flat_map(move |template| template.simpler(&id, command));
        others.map(move |other| edited(batches, |all| all[batch].commands[place] = other))
    });
    let all = without_sequences.chain(without_command).chain(simpler);
    all.filter(|batches| batches.iter().all(|batch| batch.mistake().is_none()))
}

fn edited(batches: &[Batch], edit: impl FnOnce(&mut [Batch])) -> Vec<Batch> {
    let mut batches = batches.to_vec();
    edit(&mut batches);
    batches.retain(|batch| !batch.commands.is_empty());
    batches
}
