//! Groups the signatures of a sweep into findings, each of which is shrunk and reported once.
//!
//! One bug can violate several properties: a change that is never logged is missing on a replica,
//! and also after a restart. So a signature joins a more frequent one if it has never occurred
//! without damage at that one's place in the same object, or never without the command that this
//! place blames. One bug can also fail several tests. Their signatures are joined if they occur in
//! exactly the same runs.
//!
//! Both are only evidence, so each signature keeps its own entry in a list of known failures.

use std::cmp::Reverse;

use super::summary::{Known, Summary};

/// Two bugs can share fewer failing runs by chance.
const SHARED_RUNS_MIN: u64 = 3;

/// Signatures that probably have one cause.
#[derive(Debug)]
pub struct Group {
    /// The most frequent one.
    pub main: u64,
    /// The others.
    pub also: Vec<u64>,
}

/// The groups of a sweep, the most frequent first. None has both known and new signatures.
#[must_use]
pub fn of(summary: &Summary, known: &Known) -> Vec<Group> {
    let mut signatures: Vec<u64> = summary.failures.keys().copied().collect();
    signatures.sort_by_key(|signature| Reverse(summary.failures_by_signature[signature]));
    // Experiments find many things at once, and wrong data matters more than a frequent error.
    if summary.effects.experiments.runs > 0 {
        signatures.sort_by_key(|signature| summary.failures[signature][0].finding.kind);
    }

    let mut groups = Vec::<Group>::new();
    for signature in signatures {
        let fits = |main: u64| {
            let place = &summary.failures[&main][0].finding.place;
            (summary.symptoms.implies(signature, place) || fail_together(summary, main, signature))
                && known.contains_key(&main) == known.contains_key(&signature)
        };
        match groups.iter_mut().find(|group| fits(group.main)) {
            Some(group) => group.also.push(signature),
            None => groups.push(Group { main: signature, also: Vec::new() }),
        }
    }
    groups
}

/// Whether exactly the same runs violate a property in two places.
fn fail_together(summary: &Summary, one: u64, other: u64) -> bool {
    let property = |signature| summary.failures[&signature][0].finding.property;
    let runs = |signature| summary.runs_by_signature.get(&signature);
    // Any two bugs that fail in every run fail together.
    let is_telling =
        (SHARED_RUNS_MIN..summary.seeds).contains(&summary.failures_by_signature[&one]);
    is_telling
        && property(one) == property(other)
        && runs(one).is_some()
        && runs(one) == runs(other)
}
