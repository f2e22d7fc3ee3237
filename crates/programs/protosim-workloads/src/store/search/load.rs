//! Arranges the commands of a run for its theme.
//!
//! At first, batch `n` holds command `n` of every sequence, and nothing overlaps. The methods here
//! merge and insert batches. They return the indices at which faults should aim, so each must be the
//! last one to move batches. *Maintenance* commands are those without `{id}`.

use protosim_engine::engine::{Span, Stream, Time};

use crate::store::settings::{Store, Transport};
use crate::store::templates::{Batch, Command, Sequences};

/// How many maintenance commands run between the batches of an ordinary run.
const MAINTENANCE_COUNTS: [usize; 7] = [0, 0, 0, 1, 1, 2, 4];

/// A stop aims at this many maintenance commands in a row, because some never touch a file.
const INTERRUPTED_MAX: usize = 3;

/// The number of different commands that a deep run repeats.
const BULK_VARIETY: u32 = 4;

pub(super) struct Load<'a> {
    store: &'a Store,
    stream: Stream,
    sequences: Sequences<'a>,
    pub(super) batches: Vec<Batch>,
}

impl<'a> Load<'a> {
    pub(super) fn draw(store: &'a Store, sequence_count: u16, mut stream: Stream) -> Self {
        let sequences = store.templates.choose_groups(sequence_count, &mut stream);
        let batches = store.templates.draw(&sequences, &mut stream);
        Self { store, stream, sequences, batches }
    }

    /// Puts a few maintenance commands between the batches.
    pub(super) fn scatter_maintenance(&mut self) {
        let count = *self.stream.pick(&MAINTENANCE_COUNTS);
        for command in self.store.templates.draw_shared(count, &mut self.stream) {
            let index = self.index_between(10, 100);
            self.batches.insert(index, Batch::of(vec![command]));
        }
    }

    /// Sends the same maintenance commands two or three times, with other batches in between.
    /// Returns where each round begins, apart from the last one.
    pub(super) fn repeat_maintenance(&mut self) -> Vec<usize> {
        let round = self.maintenance_round(INTERRUPTED_MAX);
        let mut starts = vec![self.index_between(20, 45)];
        if self.stream.below(2) == 0 {
            starts.push(self.index_between(50, 70));
        }
        starts.push(self.index_between(80, 100));

        for (earlier_rounds, start) in starts.iter_mut().enumerate() {
            *start += earlier_rounds * round.len();
            self.batches.splice(*start..*start, round.iter().cloned());
        }
        starts.pop();
        starts
    }

    /// Sends a few maintenance commands once there is data to lose, and again after the last batch.
    /// Returns where the first round begins, if the store has any maintenance.
    pub(super) fn add_late_maintenance(&mut self) -> Option<usize> {
        let round = self.maintenance_round(INTERRUPTED_MAX);
        let start = self.index_between(30, 80).max(1);
        self.batches.splice(start..start, round.iter().cloned());
        // This round may make a loss permanent, by deleting the log that still has the data.
        self.batches.extend(round.iter().cloned());
        (!round.is_empty()).then_some(start)
    }

    /// Sends a command of each maintenance template, `count` times and once more at the end. Returns
    /// where the first `count` rounds begin. Without maintenance, those are ordinary batches.
    pub(super) fn repeat_all_maintenance(&mut self, count: usize) -> Vec<usize> {
        let round = self.maintenance_round(usize::MAX);
        let length = self.batches.len();
        let mut starts = Vec::new();
        for earlier in 0..=count {
            let start = (length * (earlier + 1)).div_ceil(count + 1) + earlier * round.len();
            self.batches.splice(start..start, round.iter().cloned());
            starts.push(start);
        }
        starts.pop();
        starts.retain(|start| *start < self.batches.len());
        starts
    }

    /// Lets commands run at the same time as others that touch the same objects.
    pub(super) fn overlap(&mut self) {
        // The user's own client may keep a model of its sequences.
        let may_share = self.store.transport != Transport::Client;
        let has_maintenance = !self.store.templates.shared.is_empty();
        // Some runs have only one kind of overlap, which leaves more to judge after a stop.
        let kinds = self.stream.below(3);
        if may_share && (kinds != 0 || !has_maintenance) {
            self.share_sequences();
        }
        if kinds != 1 || !may_share {
            self.overlap_maintenance();
        }
    }

    /// Merges pairs of batches, so that two clients work through the sequences side by side.
    fn share_sequences(&mut self) {
        let mut index = self.store.templates.creation_length();
        while index + 1 < self.batches.len() {
            if self.stream.below(4) > 0 {
                let next = self.batches.remove(index + 1);
                let commands = &mut self.batches[index].commands;
                commands.extend(next.commands);
                commands.sort_by_key(|command| command.owner);
            }
            index += 1;
        }
    }

    fn overlap_maintenance(&mut self) {
        if self.batches.is_empty() {
            return;
        }
        let count = 2 + self.stream.place(3);
        // Two at once can race with each other, but a stop between them cannot be judged.
        let most_at_once = if self.stream.below(4) == 0 { 2 } else { 1 };
        for command in self.store.templates.draw_shared(count, &mut self.stream) {
            let index = self.index_between(15, 80);
            if self.batches[index].count(None) >= most_at_once {
                continue;
            }
            let commands = &mut self.batches[index].commands;
            // In the first half, so that the other clients still have work to do.
            commands.insert(self.stream.place(commands.len().div_ceil(2)), command);
        }
    }

    /// Inserts a batch with thousands of commands, and then maintenance, which may discard their
    /// log. `percent` is its share of `bulk_commands`. Returns the index after these.
    pub(super) fn add_bulk(&mut self, percent: u32) -> usize {
        let index = self.index_between(50, 90);
        let most = self.store.bulk_commands;
        let variety = BULK_VARIETY.min(most);
        let commands = self.sequences.draw_bulk(variety, &mut self.stream);
        if commands.is_empty() {
            return index;
        }

        let total = most * percent / 100;
        let bulk = Batch { rounds: (total / variety).max(1), ..Batch::of(commands) };
        let later = self.batches.split_off(index);

        // The ordinary commands of these sequences are postponed. They could drop the objects, and
        // they test more once those are large.
        let mut postponed = Vec::new();
        for batch in self.batches.iter_mut().skip(self.store.templates.creation_length()) {
            let own = batch.commands.extract_if(.., |command| bulk.count(command.owner) > 0);
            postponed.push(Batch::of(own.collect()));
        }
        self.batches.push(bulk);
        self.batches.extend(postponed);
        self.batches.retain(|batch| !batch.commands.is_empty());

        let count = self.stream.place(4);
        let maintenance = self.maintenance_round(count);
        self.batches.extend(maintenance);
        let end = self.batches.len();
        self.batches.extend(later);
        end
    }

    /// Gives each batch its time.
    pub(super) fn schedule(&mut self, pace: Span) {
        let mut at = Time::ZERO;
        for batch in &mut self.batches {
            batch.at = at;
            at = at.plus(if batch.is_maintenance() { pace.percent(50) } else { pace });
        }
    }

    /// Leaves the store idle before the batch at `index`.
    pub(super) fn idle_before(&mut self, index: usize, span: Span) {
        for batch in &mut self.batches[index..] {
            batch.at = batch.at.plus(span);
        }
    }

    /// An index between two percentages of the number of batches.
    pub(super) fn index_between(&mut self, least: usize, most: usize) -> usize {
        let first = self.batches.len() * least / 100;
        let last = self.batches.len() * most / 100;
        first + self.stream.place(last - first + 1)
    }

    /// A batch for each of up to `count` different maintenance templates.
    fn maintenance_round(&mut self, count: usize) -> Vec<Batch> {
        let mut templates: Vec<_> = self.store.templates.shared.iter().collect();
        self.stream.shuffle(&mut templates);
        let texts = templates.iter().take(count).map(|each| each.draw("", &mut self.stream));
        texts.map(|text| Batch::of(vec![Command::from(text)])).collect()
    }
}
