//! Finds the command from which on a sequence differs.
//!
//! Several bugs can damage one path of a dump, such as the length of a queue. The command tells them
//! apart, so it is a part of the signature.
//!
//! A trial runs every prefix of a few differing sequences, and repeats the event of the comparison
//! with the store at rest. A difference that needs a race, a large state or a well-timed fault does
//! not show there. It belongs to no particular command, and keeps a signature without one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use protosim_cluster::config::FaultKind;

use super::copies::{self, Prefix};
use crate::store::cause::Cause;
use crate::store::coordinator::{Trial, Twins};
use crate::store::dump::{Difference, Dump};
use crate::store::report::{Culprit, Culprits, Report};
use crate::store::templates::{Batch, Command, Owner, SequenceId};

/// The most sequences that are tried for one path.
const TRIED_MAX: usize = 6;

/// Differences without a command probably have one cause if they are in this many sequences, as
/// when a log is cut off or a replica stops following.
const WIDESPREAD_SEQUENCES: usize = 20;

/// The culprits of the places at which `owners` differ from `expected`.
pub(super) fn find(
    report: &Report<'_>,
    twins: Twins<'_>,
    owners: &BTreeSet<Owner>,
    expected: &Dump,
) -> Culprits {
    let Report { store, script, journal, comparison, .. } = *report;
    let sent = journal.points[..comparison.last].iter().filter_map(|point| point.batch).count();
    let batches = &script.batches[..sent];

    let mut suspects: Vec<_> = owners.iter().flatten().map(|id| (*id, own(batches, *id))).collect();
    suspects.sort_by_key(|(_, commands)| commands.len());
    let mut by_place = BTreeMap::<String, Vec<(SequenceId, BTreeSet<&str>)>>::new();
    for (id, commands) in &suspects {
        let names: BTreeSet<_> = commands.iter().map(|each| store.templates.name(each)).collect();
        let differences = report.compare(Some(*id), expected);
        for place in differences.iter().map(Difference::place) {
            by_place.entry(place.to_owned()).or_default().push((*id, names.clone()));
        }
    }
    let stand_ins: BTreeMap<_, _> =
        by_place.iter().map(|(place, names)| (place, stand_ins(names))).collect();

    let mut prefixes = Vec::new();
    for (original, commands) in &suspects {
        let is_tried = stand_ins.values().any(|all| all.get(original) == Some(original));
        if is_tried && prefixes.len() + commands.len() <= SequenceId::COUNT_MAX.into() {
            let lengths = 1..=commands.len();
            prefixes.extend(lengths.map(|length| Prefix { original: *original, length }));
        }
    }

    let unexplained = |commands: &Commands| -> Vec<_> {
        let all = stand_ins.iter().flat_map(|(place, stand_ins)| {
            stand_ins.keys().map(move |id| (Some(*id), (*place).clone()))
        });
        all.filter(|key| !commands.contains_key(key)).collect()
    };
    let mut commands = try_prefixes(report, twins, batches, &prefixes, &stand_ins);
    // Maintenance may be needed for a difference. But a snapshot also cures a change that was never
    // logged, and in a trial it begins at another moment.
    let has_maintenance = batches.iter().any(|batch| batch.count(None) > 0);
    if has_maintenance && !unexplained(&commands).is_empty() {
        let plain = without_maintenance(batches);
        for (key, culprit) in try_prefixes(report, twins, &plain, &prefixes, &stand_ins) {
            commands.entry(key).or_insert(culprit);
        }
    }
    Culprits { widespread: widespread(unexplained(&commands)), commands }
}

type Commands = BTreeMap<(Owner, String), Culprit>;

/// The places of these differences, if they are in too many sequences for bugs of single commands.
fn widespread(differences: Vec<(Owner, String)>) -> BTreeSet<String> {
    let (owners, places): (BTreeSet<_>, _) = differences.into_iter().unzip();
    if owners.len() >= WIDESPREAD_SEQUENCES { places } else { BTreeSet::new() }
}

/// Makes one trial. `stand_ins` has the sequences that differ at each place, each with the one
/// whose `prefixes` are tried for it.
fn try_prefixes(
    report: &Report<'_>,
    twins: Twins<'_>,
    batches: &[Batch],
    prefixes: &[Prefix],
    stand_ins: &BTreeMap<&String, BTreeMap<SequenceId, SequenceId>>,
) -> Commands {
    let places = differing_places(report, twins, batches, prefixes);
    let mut culprits = Commands::new();
    for (place, stand_ins) in stand_ins {
        for (id, stand_in) in stand_ins {
            let tried = prefixes.iter().zip(&places);
            let tried = tried.filter(|(prefix, _)| prefix.original == *stand_in);
            if let Some((length, path)) = onset(place, &Vec::from_iter(tried.map(|(_, at)| at))) {
                let command = own(batches, *stand_in)[length - 1].clone();
                culprits.insert((Some(*id), (*place).clone()), Culprit { command, path });
            }
        }
    }
    culprits
}

fn without_maintenance(batches: &[Batch]) -> Vec<Batch> {
    let mut batches = batches.to_vec();
    for batch in &mut batches {
        batch.commands.retain(|command| command.owner.is_some());
    }
    batches
}

/// The length of the prefix with which the difference at `place` begins, and its place there.
/// `by_length` has the differing places of each prefix, from the one with a single command on.
fn onset(place: &str, by_length: &[&BTreeSet<String>]) -> Option<(usize, String)> {
    // Earlier damage may have been overwritten, so the search begins with the whole sequence.
    let (mut longer, shorter) = by_length.split_last()?;
    let mut length = by_length.len();
    let mut place = longer.get(place)?;
    for places in shorter.iter().rev() {
        // A later command may only change the form of the damage, as by filling a lost object
        // again. But a difference that remains beside this one is another bug.
        let has_turned_into_it = |other: &&String| nest(other, place) && !longer.contains(*other);
        let Some(earlier) = places.get(place).or_else(|| places.iter().find(has_turned_into_it))
        else {
            break;
        };
        place = earlier;
        longer = places;
        length -= 1;
    }
    Some((length, place.clone()))
}

/// Whether one of two paths is below the other.
fn nest(one: &str, other: &str) -> bool {
    Path::new(one).starts_with(other) || Path::new(other).starts_with(one)
}

fn own(batches: &[Batch], id: SequenceId) -> Vec<&Command> {
    let all = batches.iter().flat_map(|batch| &batch.commands);
    all.filter(|command| command.owner == Some(id)).collect()
}

/// For each sequence, the one that is tried in its place. `sequences` has the names of their
/// commands, the shortest first. One that has all commands of a shorter one probably has its bug.
fn stand_ins(sequences: &[(SequenceId, BTreeSet<&str>)]) -> BTreeMap<SequenceId, SequenceId> {
    let mut tried = Vec::<&(SequenceId, BTreeSet<&str>)>::new();
    let mut stand_ins = BTreeMap::new();
    for sequence @ (id, names) in sequences {
        let stand_in = match tried.iter().find(|(_, others)| others.is_subset(names)) {
            Some((other, _)) => *other,
            None if tried.len() == TRIED_MAX => tried[0].0,
            None => {
                tried.push(sequence);
                *id
            }
        };
        stand_ins.insert(*id, stand_in);
    }
    stand_ins
}

/// For each prefix, the places that the event of the comparison changes. A trial that fails names
/// no command, and takes nothing from the finding.
fn differing_places(
    report: &Report<'_>,
    twins: Twins<'_>,
    batches: &[Batch],
    prefixes: &[Prefix],
) -> Vec<BTreeSet<String>> {
    let Report { config, store, comparison, .. } = *report;
    // Chance decides what a power loss takes, so it would blame arbitrary commands.
    let stops = [(FaultKind::Kill, Cause::Kill), (FaultKind::Terminate, Cause::Restart)];
    let stand_in = stops.into_iter().find(|(kind, _)| config.allows_on(*kind, store.primary));
    let after = match comparison.cause {
        Cause::PowerLoss | Cause::Faults => stand_in.map(|(_, cause)| cause),
        Cause::Restart | Cause::Upgrade | Cause::Kill | Cause::Restore(_) | Cause::Replica(_) => {
            Some(comparison.cause)
        }
    };
    if prefixes.is_empty() || after.is_none() {
        return Vec::new();
    }
    let batches = copies::batches(batches, prefixes);
    let trial = twins.trial(Trial { seed: None, before: None, batches, after });
    let Some((before, after)) = trial.ok().and_then(|seen| Some((seen.dump, seen.later_dump?)))
    else {
        return Vec::new();
    };

    let places = |(index, prefix): (usize, &Prefix)| {
        let copy = Some(copies::id_at(index));
        let (Some(before), Some(after)) = (before.get(&copy), after.get(&copy)) else {
            return BTreeSet::new();
        };
        let differ = report.differ(Some(prefix.original));
        differ.differences([before, after]).iter().map(|each| each.place().to_owned()).collect()
    };
    prefixes.iter().enumerate().map(places).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn difference_begins_where_its_object_first_differs_without_a_break() {
        let onset_of = |place, prefixes: &[&[&str]]| {
            let places = |all: &&[&str]| all.iter().map(|place| (*place).to_owned()).collect();
            let by_length: Vec<_> = prefixes.iter().map(places).collect();
            onset(place, &Vec::from_iter(&by_length))
        };
        let refilled: &[&[&str]] = &[&["hash"], &[], &["hash"], &["hash/ttl"]];
        assert_eq!(onset_of("hash/ttl", refilled), Some((3, "hash".to_owned())));
        let two_bugs: &[&[&str]] = &[&["hash"], &["hash", "hash/ttl"]];
        assert_eq!(onset_of("hash/ttl", two_bugs), Some((2, "hash/ttl".to_owned())));
        assert_eq!(onset_of("list", two_bugs), None);
    }

    #[test]
    fn damage_is_widespread_only_in_many_sequences() {
        let places_among = |sequences: u16| {
            let all = (0..sequences).map(|id| (Some(SequenceId(id)), (id % 3).to_string()));
            widespread(all.collect()).len()
        };
        assert_eq!([19, 20].map(places_among), [0, 3]);
    }

    #[test]
    fn sequence_is_tried_unless_it_has_all_commands_of_a_shorter_one() {
        let names = [&["add", "drop"][..], &["add", "limit"], &["add", "limit", "peek"]];
        let sequences: Vec<_> =
            (0..).map(SequenceId).zip(names.map(|all| all.iter().copied().collect())).collect();
        let stand_ins: Vec<_> = stand_ins(&sequences).into_values().map(|id| id.0).collect();
        assert_eq!(stand_ins, [0, 1, 1]);
    }
}
