//! Draws the batches of a run.
//!
//! Each sequence picks one group of templates, and draws a few commands from it. Batch `n` holds
//! command `n` of every sequence.
//!
//! A *template* is a command with choices, such as `SET {id} {1|2}`. A *sequence* is a short test
//! with its own `{id}`, so that many can share one store. The commands of a *batch* are sent
//! together.

use protosim_engine::engine::{Span, Stream, Time};

use super::batch::{Batch, Command, SequenceId};
use super::grammar::Template;

/// A sequence has this many templates. With all of them, the few that a bug needs would rarely
/// meet. This is swarm testing (Groce et al., ISSTA 2012).
const SUBSET: usize = 4;

/// The most commands of a sequence, without its first ones. Longer ones find no more.
const LENGTH_MAX: usize = 8;

/// The share of sequences that begin with the first commands of their group.
const FILLED_PPM: u32 = 800_000;

/// How many shared commands a run with sequences has.
const SHARED_COUNTS: [usize; 7] = [0, 0, 0, 1, 1, 2, 4];

/// The templates of a test.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Templates {
    pub(crate) groups: Vec<Group>,
    /// Those without an ID, such as the work of an operator.
    pub(crate) shared: Vec<Template>,
}

/// Templates that work on the same kind of object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Group {
    /// These create the objects of a sequence, in order.
    pub(crate) first: Vec<Template>,
    pub(crate) others: Vec<Template>,
}

impl Templates {
    pub(crate) fn all(&self) -> impl Iterator<Item = &Template> {
        let own = self.groups.iter().flat_map(|group| group.first.iter().chain(&group.others));
        own.chain(&self.shared)
    }

    /// The batches of `count` sequences, one in each `pace`. Shared commands come between them.
    pub(crate) fn draw(&self, count: u16, pace: Span, stream: &mut Stream) -> Vec<Batch> {
        // The batches before this one only create objects.
        let offset = self.groups.iter().map(|group| group.first.len()).max().unwrap_or(0);
        let time = |slot: usize| Time::ZERO.plus(pace.times(slot as u64));
        let empty = |slot| Batch { at: time(slot), commands: Vec::new() };
        let mut batches: Vec<_> = (0..offset + LENGTH_MAX).map(empty).collect();

        let weight = |group: &Group| u32::try_from(group.others.len()).unwrap_or(u32::MAX).max(1);
        let groups: Vec<_> = self.groups.iter().map(|group| (weight(group), group)).collect();
        let count = if groups.is_empty() { 0 } else { count };
        for number in 0..count {
            let id = SequenceId(number).to_string();
            let group = *stream.pick_weighted(&groups);
            let first = if stream.chance_ppm(FILLED_PPM) { &*group.first } else { &[] };
            let length = 2 + stream.place(LENGTH_MAX - 1);
            let templates = first.iter().chain(sequence(&group.others, length, stream));
            for (batch, template) in batches[offset - first.len()..].iter_mut().zip(templates) {
                batch.commands.push(template.draw(&id, stream).into());
            }
        }

        // A choice may have left out the ID.
        let has_no_id = |command: &mut Command| command.owner.is_none();
        let mut shared = Vec::new();
        for (slot, batch) in batches.iter_mut().enumerate() {
            shared.extend(batch.commands.extract_if(.., has_no_id).map(|command| (slot, command)));
        }
        let length = if groups.is_empty() {
            2 + stream.place(LENGTH_MAX - 1)
        } else {
            *stream.pick(&SHARED_COUNTS)
        };
        for template in sequence(&self.shared, length, stream) {
            shared.push((stream.place(batches.len()), template.draw("", stream).into()));
        }

        batches.extend(shared.into_iter().map(|(slot, command)| Batch {
            at: time(slot).plus(pace.percent(50)),
            commands: vec![command],
        }));
        batches.retain(|batch| !batch.commands.is_empty());
        batches.sort_by_key(|batch| batch.at);
        batches
    }
}

/// Draws `length` templates from a small random subset of `all`.
fn sequence<'a>(all: &'a [Template], length: usize, stream: &mut Stream) -> Vec<&'a Template> {
    if all.is_empty() {
        return Vec::new();
    }
    let mut rest: Vec<_> = all.iter().collect();
    let take = |_| rest.swap_remove(stream.place(rest.len()));
    let subset: Vec<_> = (0..SUBSET.min(all.len())).map(take).collect();
    (0..length).map(|_| *stream.pick(&subset)).collect()
}
