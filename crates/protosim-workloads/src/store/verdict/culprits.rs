//! Finds the command from which on a sequence differs.
//!
//! Several bugs can damage one path of a dump, such as the length of a queue. The command tells them
//! apart, so it is a part of the signature.
//!
//! One trial runs every prefix of a few differing sequences, and repeats the event of the comparison
//! with the store at rest. A difference that needs a race, a large state or a well-timed fault does
//! not show there. It belongs to no particular command, and keeps a signature without one.

use std::collections::{BTreeMap, BTreeSet};

use protosim_cluster::config::FaultKind;

use super::copies::{self, Prefix};
use crate::store::cause::Cause;
use crate::store::coordinator::{Trial, Twins};
use crate::store::dump::{Difference, Dump};
use crate::store::report::{Culprits, Report};
use crate::store::templates::{Batch, Command, Owner, SequenceId};

/// The most sequences that are tried for one path.
const TRIED_MAX: usize = 6;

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
    let places = differing_places(report, twins, batches, &prefixes);

    let mut culprits = Culprits::new();
    for (place, stand_ins) in stand_ins {
        for (id, stand_in) in stand_ins {
            // Earlier damage may have been overwritten, so the search begins with the whole.
            let longest_first = prefixes.iter().zip(&places).rev();
            let tried = longest_first.filter(|(prefix, _)| prefix.original == stand_in);
            if let Some((shortest, _)) = tried.take_while(|(_, at)| at.contains(place)).last() {
                let command = own(batches, stand_in)[shortest.length - 1];
                culprits.insert((Some(id), place.clone()), command.clone());
            }
        }
    }
    culprits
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
    fn sequence_is_tried_unless_it_has_all_commands_of_a_shorter_one() {
        let names = [&["add", "drop"][..], &["add", "limit"], &["add", "limit", "peek"]];
        let sequences: Vec<_> =
            (0..).map(SequenceId).zip(names.map(|all| all.iter().copied().collect())).collect();
        let stand_ins: Vec<_> = stand_ins(&sequences).into_values().map(|id| id.0).collect();
        assert_eq!(stand_ins, [0, 1, 1]);
    }
}
