//! Tells a user whose failure does not repeat what has changed since it was saved.
//!
//! The *environment* is all that runs depend on besides their scenarios, such as the CPU's features
//! and the host's files. Only what both commands have looked at is compared. That is enough, because
//! two runs look at the same things until they first differ.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use protosim_engine::engine::Seed;
use protosim_engine::scenario::Overrides;
use protosim_engine::system::System;

use crate::report::text::row;
use crate::search::artefacts::{self, ENVIRONMENT, FAILURES, RUNS};

/// How many changes a report shows. An upgrade of the system makes thousands.
const ROWS_MAX: usize = 12;

/// How many words a report shows of one change, such as the new names in a directory.
const WORDS_MAX: usize = 8;

/// A line for each difference from the environment in the file `recorded`.
pub(super) fn changes(system: &System, recorded: &Path) -> Vec<String> {
    let Ok(recorded) = protosim_files::read_text(recorded) else { return Vec::new() };
    let current = BTreeMap::from_iter(system.environment());

    let mut changes = Vec::new();
    for (name, old) in recorded.lines().filter_map(|line| line.split_once('\t')) {
        let Some(new) = current.get(name) else { continue };
        let mut fields = old.split('\t').zip(new.split('\t'));
        let Some((old, new)) = fields.find(|(old, new)| old != new) else { continue };
        // A path may have spaces, but it is not a list of words.
        let (removed, added) = if Path::new(old).is_absolute() {
            (old.to_owned(), new.to_owned())
        } else {
            (words_only_in(old, new), words_only_in(new, old))
        };
        changes.push(match (&*removed, &*added) {
            ("", added) => format!("{name}: now has `{added}`"),
            (removed, "") => format!("{name}: no longer contains `{removed}`"),
            (removed, added) => format!("{name}: had `{removed}`, has `{added}`"),
        });
    }
    changes
}

/// The [`changes`] as rows of a report.
pub(super) fn rows(changes: &[String]) -> String {
    let mut text: String = changes.iter().take(ROWS_MAX).map(|line| row("changed", line)).collect();
    if changes.len() > ROWS_MAX {
        text += &row("", &format!("and {} more", changes.len() - ROWS_MAX));
    }
    text
}

/// For a seed that passes: a paragraph about the changes since it last failed, if there are any.
pub(super) fn since_failure_of(
    system: &System,
    seed: Seed,
    overrides: &Overrides,
) -> Option<String> {
    let suffix = artefacts::seed_suffix(seed, overrides);
    let commands = artefacts::entries(&artefacts::root(system).join(RUNS));
    let mut failures =
        commands.iter().rev().flat_map(|path| artefacts::entries(&path.join(FAILURES)));
    let failure = failures.find(|path| path.to_string_lossy().ends_with(&suffix))?;
    let changes = changes(system, &failure.join(ENVIRONMENT));
    if changes.is_empty() {
        return None;
    }
    Some(row("failed in", &failure.display().to_string()) + &rows(&changes) + "\n")
}

/// The words of `text` that `other` lacks.
fn words_only_in(text: &str, other: &str) -> String {
    let others: BTreeSet<&str> = other.split(' ').collect();
    let mut words: Vec<&str> = text.split(' ').filter(|word| !others.contains(word)).collect();
    if words.len() > WORDS_MAX {
        words.truncate(WORDS_MAX);
        words.push("...");
    }
    words.join(" ")
}
