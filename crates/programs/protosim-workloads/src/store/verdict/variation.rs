//! Finds the paths of a dump that vary without any bug.
//!
//! A restarted store has other random numbers than its control, and slightly other timing. It may
//! also count its starts, or number the commands of all sequences in their order of arrival. So a
//! difference from the control counts only at a path that none of this changes.
//!
//! Each trial restarts the store while it is empty, which can lose nothing, and then runs several
//! copies of the suspected sequences. Wherever a copy differs from the control, the path varies.

use std::collections::BTreeSet;

use protosim_cluster::config::FaultKind;
use protosim_engine::engine::Time;
use protosim_search::nemesis::small;
use regex::Regex;

use super::copies::{self, Prefix};
use crate::store::cause::Cause;
use crate::store::coordinator::{Trial, Twins};
use crate::store::dump::{Difference, Dump};
use crate::store::report::Report;
use crate::store::templates::{Batch, Owner};

/// How many trials in a row must leave a difference standing. Some choices, such as the order of a
/// hash table, are made only once in each process.
const TRIALS: u64 = 6;

/// The times of the batches in successive trials, relative to those of the run. A fault can delay a
/// command past a deadline that it meets in the control.
const PACES_PERCENT: [u64; 3] = [50, 100, 300];

/// The number of sequences in each trial but the first, and of the copies of each.
const SAMPLE: usize = 4;
const COPIES: usize = 8;

/// Some of the `suspects` that differ from `control` at a path that does not vary, and the masks of
/// the user along with those of the paths that do.
pub(super) fn narrow(
    report: &Report<'_>,
    twins: Twins<'_>,
    batches: &[Batch],
    suspects: BTreeSet<Owner>,
    control: &Dump,
) -> Result<(BTreeSet<Owner>, Vec<Regex>), String> {
    let mut suspects = Vec::from_iter(suspects);
    suspects.sort_by_key(|owner| report.owned.get(owner).map(Vec::len));
    let mut masks = report.masks.to_vec();
    let mut passed = 0;
    let mut seed = 0;
    while passed < TRIALS && !suspects.is_empty() {
        // Times and indexes vary in every copy, so a first trial with one of each acquits most.
        let (size, copies) = if seed == 0 { (suspects.len(), 1) } else { (SAMPLE, COPIES) };
        let sample = suspects[..size.min(suspects.len())].repeat(copies);
        seed += 1;
        let masked = Report { masks: &masks, ..*report };
        for pattern in trial(&masked, twins, batches, &sample, control, seed)? {
            masks.push(
                Regex::new(&format!("^{}$", regex::escape(&pattern))).expect("it is escaped"),
            );
        }

        let masked = Report { masks: &masks, ..*report };
        suspects.retain(|owner| !masked.compare(*owner, control).is_empty());
        let is_same_sample = suspects.iter().take(SAMPLE).all(|owner| sample.contains(owner));
        passed = if is_same_sample { passed + 1 } else { 0 };
    }
    Ok((suspects.into_iter().take(SAMPLE).collect(), masks))
}

/// The patterns at which a copy differs from the control. `sample` has the original of each.
fn trial(
    report: &Report<'_>,
    twins: Twins<'_>,
    batches: &[Batch],
    sample: &[Owner],
    control: &Dump,
    seed: u64,
) -> Result<BTreeSet<String>, String> {
    let Report { config, store, .. } = *report;
    let whole = |original: &_| Prefix { original: *original, length: usize::MAX };
    let copies: Vec<_> = sample.iter().flatten().map(whole).collect();
    let is_orderly = config.allows_on(FaultKind::Terminate, store.primary);
    let mut batches = copies::batches(batches, &copies);
    let percent = PACES_PERCENT[small(seed % PACES_PERCENT.len() as u64) as usize];
    for batch in &mut batches {
        batch.at = Time::ZERO.plus(batch.at.since(Time::ZERO).percent(percent));
    }
    let seen = twins.trial(Trial {
        seed: Some(seed),
        before: Some(if is_orderly { Cause::Restart } else { Cause::Kill }),
        batches,
        after: None,
    })?;

    let mut trees = Vec::new();
    if sample.contains(&None) {
        trees.push((None, seen.dump[&None].clone()));
    }
    for (index, Prefix { original, .. }) in copies.into_iter().enumerate() {
        let id = copies::id_at(index);
        let Some(tree) = seen.dump.get(&Some(id)) else { continue };
        let renamed = tree.to_string().replace(&id.to_string(), &original.to_string());
        trees.push((Some(original), renamed.parse().expect("only an ID has changed")));
    }

    let mut varying = BTreeSet::new();
    for (owner, tree) in &trees {
        let differences = report.differ(*owner).differences([&control[owner], tree]);
        varying.extend(differences.iter().map(extent).map(str::to_owned));
    }
    Ok(varying)
}

/// The pattern that varies if there is this difference. An object with generated keys has other ones
/// each time, so all of it varies.
fn extent<'a>(difference: &'a Difference<'_>) -> &'a str {
    match difference.pattern.rsplit_once('/') {
        Some((parent, _)) if difference.values.contains(&None) => parent,
        Some(_) | None => &difference.pattern,
    }
}
