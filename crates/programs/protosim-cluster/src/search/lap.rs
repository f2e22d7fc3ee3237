//! The order in which seeds work through the lists of the systematic searches.
//!
//! A *lap* has each entry of each list once. It begins with the first seed of a period, so that a
//! short sweep gets the best entries of every list, and it starts over when it is complete.

use protosim_engine::run::LapProgress;

use super::SLOT_COUNT;
use crate::config::FaultMix;

/// The seeds at the start of a period in which an application's lap has priority.
const SPRINT: u64 = 32;

/// The most laps in one period. A short lap would otherwise crowd out the random faults.
const LAPS_MAX: u64 = 3;

/// What a search contributes to each lap.
#[derive(Clone, Copy, Debug)]
pub(super) struct List {
    /// The search's row in the table.
    pub(super) row: usize,
    pub(super) length: u64,
    /// How many entries the search adds before the next list has its turn.
    pub(super) turn: u64,
}

/// The entry that a seed takes.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) row: usize,
    /// The entry's index in its list, which counts on through the laps.
    pub(super) index: u64,
    pub(super) progress: LapProgress,
}

/// Whether the seeds with this remainder belong to laps. Per CPU second, the lists find the most in
/// applications, and random faults in databases: see `bench/records/planted-bugs.md`.
const fn is_lap_slot(mix: FaultMix, slot: u64) -> bool {
    match mix {
        FaultMix::Application if slot < SPRINT => slot % 6 != 2,
        FaultMix::Application => slot.is_multiple_of(3),
        FaultMix::Database => slot % 5 == 3,
        FaultMix::Protocol => false,
    }
}

/// `None` if the seed is no part of a lap. Only one that may be asks for the `lists`.
pub(super) fn entry(mix: FaultMix, seed: u64, lists: impl FnOnce() -> Vec<List>) -> Option<Entry> {
    let period = seed / SLOT_COUNT;
    let slot = seed % SLOT_COUNT;
    if !is_lap_slot(mix, slot) {
        return None;
    }
    let lap = interleave(&lists());
    let length = lap.len() as u64;
    if length == 0 {
        return None;
    }

    let slots_below = |end| (0..end).filter(|slot| is_lap_slot(mix, *slot)).count() as u64;
    let slots = slots_below(SLOT_COUNT).min(LAPS_MAX * length);
    if slots_below(slot) >= slots {
        return None;
    }
    // A lap that does not fit into one period goes on in the next.
    let per_period = if length <= slots { slots.next_multiple_of(length) } else { slots };
    let number = period.wrapping_mul(per_period).wrapping_add(slots_below(slot));
    let position = number % length;
    let (list, offset) = lap[usize::try_from(position).ok()?];
    Some(Entry {
        row: list.row,
        index: number / length * list.length + offset,
        progress: LapProgress { length, done: [position].into() },
    })
}

/// Each entry of a lap, as its list and its offset in that.
fn interleave(lists: &[List]) -> Vec<(List, u64)> {
    let mut lap = Vec::new();
    for list in lists {
        lap.extend((0..list.length).map(|offset| (*list, offset)));
    }
    lap.sort_by_key(|(list, offset)| offset / list.turn);
    lap
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn entries(first_length: u64, seeds: std::ops::Range<u64>) -> Vec<(usize, u64)> {
        let lists =
            [List { row: 0, length: first_length, turn: 2 }, List { row: 1, length: 2, turn: 1 }];
        let all = seeds.filter_map(|seed| entry(FaultMix::Application, seed, || lists.to_vec()));
        all.map(|entry| (entry.row, entry.index)).collect()
    }

    #[test]
    fn lists_take_turns_and_count_on_in_the_next_lap() {
        let expected = [(0, 0), (0, 1), (1, 0), (0, 2), (1, 1), (0, 3), (0, 4), (1, 2)];
        assert_eq!(entries(3, 0..10), expected);
    }

    #[test]
    fn each_period_begins_a_new_lap_and_any_hundred_seeds_have_a_whole_one() {
        assert_eq!(entries(11, 700..701), [(0, 7 * LAPS_MAX * 11)]);
        for first in 0..SLOT_COUNT {
            let all = entries(11, first..first + SLOT_COUNT).into_iter();
            let offsets = all.map(|(row, index)| (row, index % [11, 2][row]));
            assert_eq!(offsets.collect::<BTreeSet<_>>().len(), 13);
        }
    }

    #[test]
    fn short_lap_leaves_most_seeds_to_others() {
        assert_eq!(entries(1, 0..SLOT_COUNT).len(), 9);
    }

    #[test]
    fn lap_that_is_longer_than_a_period_skips_nothing() {
        let own = entries(70, 0..200).into_iter().filter(|(row, _)| *row == 0);
        assert!(own.map(|(_, index)| index).take(80).eq(0..80));
    }
}
