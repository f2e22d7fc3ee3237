//! Draws the batches of a run.
//!
//! Each sequence picks one group of templates, and draws a few commands from it. Batch `n` holds
//! command `n` of every sequence.

use protosim_engine::engine::Stream;

use super::annotations::ReplyPromise;
use super::batch::{Batch, Command, SequenceId};
use super::grammar::Template;

/// A sequence has this many templates. With all of them, the few that a bug needs would rarely
/// meet. This is swarm testing (Groce et al., ISSTA 2012).
const SUBSET: usize = 4;

/// The most commands of a sequence, without its first ones. Longer ones find no more.
const LENGTH_MAX: usize = 8;

/// The share of sequences that begin with the first commands of their group. Without a table,
/// all commands of the others are errors.
const FILLED_PPM: u32 = 950_000;

/// Bulk commands go to this many sequences. In all others, they hide no lost command.
const BULK_SEQUENCES: usize = 2;

/// The templates of a test.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Templates {
    pub(crate) groups: Vec<Group>,
    /// The templates without an ID, such as the work of an operator.
    pub(crate) shared: Vec<Template>,
    /// Copies of the templates with `@barrier`.
    pub(crate) barriers: Vec<Template>,
    pub(crate) promises: Vec<ReplyPromise>,
}

/// Templates that work on the same kind of object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Group {
    /// The templates that create the objects of a sequence, in order.
    pub(crate) first: Vec<Template>,
    pub(crate) others: Vec<Template>,
    /// Copies of the templates that deep runs repeat.
    pub(crate) bulk: Vec<Template>,
}

/// The sequences of a run, each with its group.
pub(crate) struct Sequences<'a>(Vec<(SequenceId, &'a Group)>);

impl Templates {
    pub(crate) fn all(&self) -> impl Iterator<Item = &Template> {
        let own = self.groups.iter().flat_map(|group| group.first.iter().chain(&group.others));
        own.chain(&self.shared)
    }

    /// The word that says what a command does, such as `HDEL`. Words with which all templates begin,
    /// such as the name of a tool, say nothing.
    pub(crate) fn name<'a>(&self, command: &'a Command) -> &'a str {
        let id = command.id();
        let end = command.owner.and_then(|_| command.text.find(&id));
        let head = &command.text[..end.unwrap_or(command.text.len())];
        let is_telling = |(index, word): &(usize, &str)| {
            self.all().any(|other| other.plain(&id).split_whitespace().nth(*index) != Some(word))
        };
        let mut words = head.split_whitespace().enumerate();
        let first = words.clone().next();
        words.find(is_telling).or(first).map_or("", |(_, word)| word)
    }

    /// How many batches at the start of a run only create objects.
    pub(crate) fn creation_length(&self) -> usize {
        self.groups.iter().map(|group| group.first.len()).max().unwrap_or(0)
    }

    pub(crate) fn choose_groups(&self, count: u16, stream: &mut Stream) -> Sequences<'_> {
        let weight = |group: &Group| u32::try_from(group.others.len()).unwrap_or(u32::MAX).max(1);
        let groups: Vec<_> = self.groups.iter().map(|group| (weight(group), group)).collect();
        let count = if groups.is_empty() { 0 } else { count };
        Sequences((0..count).map(|id| (SequenceId(id), *stream.pick_weighted(&groups))).collect())
    }

    /// The batches of these sequences, without their times.
    pub(crate) fn draw(&self, sequences: &Sequences<'_>, stream: &mut Stream) -> Vec<Batch> {
        let offset = self.creation_length();
        let mut slots = vec![Vec::<Command>::new(); offset + LENGTH_MAX];
        for (id, group) in &sequences.0 {
            let id = id.to_string();
            let first = if stream.chance_ppm(FILLED_PPM) { &*group.first } else { &[] };
            let length = 2 + stream.place(LENGTH_MAX - 1);
            let templates = first.iter().chain(sequence(&group.others, length, stream));
            for (slot, template) in slots[offset - first.len()..].iter_mut().zip(templates) {
                slot.push(template.draw(&id, stream).into());
            }
        }
        if self.groups.is_empty() {
            slots[0] = self.draw_shared(2 + stream.place(LENGTH_MAX - 1), stream);
        }

        let mut batches = Vec::new();
        for slot in slots {
            // A choice may have left out the ID.
            let (owned, shared): (Vec<_>, _) =
                slot.into_iter().partition(|command| command.owner.is_some());
            batches.push(Batch::of(owned));
            batches.extend(shared.into_iter().map(|command| Batch::of(vec![command])));
        }
        batches.retain(|batch| !batch.commands.is_empty());
        batches
    }

    /// Draws `count` commands without an ID, if there are such templates.
    pub(crate) fn draw_shared(&self, count: usize, stream: &mut Stream) -> Vec<Command> {
        let templates = sequence(&self.shared, count, stream);
        templates.into_iter().map(|template| template.draw("", stream).into()).collect()
    }
}

impl Sequences<'_> {
    /// Draws `count` commands for a deep run to repeat, if any sequence has such templates.
    pub(crate) fn draw_bulk(&self, count: u32, stream: &mut Stream) -> Vec<Command> {
        let candidates = self.0.iter().filter(|(_, group)| !group.bulk.is_empty());
        let chosen = candidates.take(BULK_SEQUENCES).cycle().take(count as usize);
        chosen
            .map(|(id, group)| stream.pick(&group.bulk).draw(&id.to_string(), stream).into())
            .collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_a_command_skips_the_words_of_all_templates() {
        let parse = |line| Template::parse(line, &|_| unreachable!()).unwrap();
        let others = ["tool -q put /{id} 1", "tool -q {drop|trim} /{id}"].map(parse).to_vec();
        let groups = vec![Group { others, ..Group::default() }];
        let templates = Templates { groups, ..Templates::default() };
        assert_eq!(templates.name(&"tool -q trim /seq004".to_owned().into()), "trim");
    }
}
