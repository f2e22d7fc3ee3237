//! Proposes smaller lists of commands to the shrinker.
//!
//! A run has thousands of candidates, and the shrinker stops at the first that still fails. So they
//! are built lazily, from a shared copy of the batches.
//!
//! A command's `owner` is its sequence. Sequences are mostly independent, so halving them is tried
//! first.

use std::rc::Rc;

use super::batch::{Batch, Command, SequenceId, sequences};
use super::groups::Templates;

/// Smaller lists: first with a single round, then without whole sequences, without one command,
/// with fewer rounds, and with simpler arguments.
pub(crate) fn fewer<'a>(
    batches: &Rc<[Batch]>,
    templates: &'a Templates,
) -> impl Iterator<Item = Vec<Batch>> + use<'a> {
    with_rounds(Rc::clone(batches), 0)
        .chain(without_sequences(Rc::clone(batches)))
        .chain(without_command(Rc::clone(batches)))
        .chain(with_rounds(Rc::clone(batches), 50))
        .chain(with_rounds(Rc::clone(batches), 90))
        .chain(with_simpler_command(Rc::clone(batches), templates))
        .filter(|batches| batches.iter().all(|batch| batch.mistake().is_none()))
}

/// Keeps only this percentage of the rounds of a batch, but at least one.
fn with_rounds(batches: Rc<[Batch]>, percent: u32) -> impl Iterator<Item = Vec<Batch>> {
    (0..batches.len()).filter_map(move |index| {
        let rounds = (batches[index].rounds * percent / 100).max(1);
        (rounds < batches[index].rounds).then(|| edited(&batches, |all| all[index].rounds = rounds))
    })
}

/// Removes each half of the sequences, then each quarter, and so on.
fn without_sequences(batches: Rc<[Batch]>) -> impl Iterator<Item = Vec<Batch>> {
    let ids = sequences(&batches);
    let mut parts = Vec::new();
    let mut size = ids.len();
    while size > 1 {
        size = size.div_ceil(2);
        parts.extend(ids.chunks(size).map(<[SequenceId]>::to_vec));
    }
    parts.into_iter().map(move |removed| {
        let is_kept = |command: &Command| command.owner.is_none_or(|id| !removed.contains(&id));
        edited(&batches, |all| {
            for batch in all {
                batch.commands.retain(is_kept);
            }
        })
    })
}

fn without_command(batches: Rc<[Batch]>) -> impl Iterator<Item = Vec<Batch>> {
    positions(&batches)
        .into_iter()
        .map(move |(batch, index)| edited(&batches, |all| drop(all[batch].commands.remove(index))))
}

fn with_simpler_command(
    batches: Rc<[Batch]>,
    templates: &Templates,
) -> impl Iterator<Item = Vec<Batch>> {
    positions(&batches).into_iter().flat_map(move |(batch, index)| {
        let command = &batches[batch].commands[index];
        let id = command.id();
        let variants = templates.all().flat_map(|template| template.simpler(&id, &command.text));
        variants
            .map(|variant| edited(&batches, |all| all[batch].commands[index] = variant.into()))
            .collect::<Vec<_>>()
    })
}

/// The index of each command's batch, and its index in that batch. Later batches come first.
fn positions(batches: &[Batch]) -> Vec<(usize, usize)> {
    let mut positions = Vec::new();
    for (number, batch) in batches.iter().enumerate().rev() {
        positions.extend((0..batch.commands.len()).map(|index| (number, index)));
    }
    positions
}

fn edited(batches: &[Batch], edit: impl FnOnce(&mut [Batch])) -> Vec<Batch> {
    let mut batches = batches.to_vec();
    edit(&mut batches);
    batches.retain(|batch| !batch.commands.is_empty());
    batches
}
