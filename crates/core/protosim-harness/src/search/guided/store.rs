//! The corpus on disk: a directory of ordinary scenarios, from which a later search continues.
//!
//! The files hold no abstract states. A later search runs each of them again, so a corpus survives
//! changes of the code, and two corpora are merged by copying their files into one directory. Each
//! file is named after the hash of its content. A search deletes no other file.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use protosim_engine::engine::{Seed, Time};
use protosim_engine::scenario::{Branch, Expect, Scenario};
use protosim_engine::system::System;
use xxhash_rust::xxh3::xxh3_64;

use crate::scenario::file;
use crate::search::artefacts::{self, entries};
use crate::search::settings::Settings;

/// The name of the directory of all corpora, in the directory of a system or of a slice.
pub const CORPUS: &str = "corpus";

/// The default directory of the corpora of a system.
#[must_use]
pub fn default_root(system: &System) -> PathBuf {
    artefacts::root(system).join(CORPUS)
}

/// The corpus below `root` for these settings, such as `replicas-5-profile-mixed`. Runs with other
/// settings may have faults that these rule out.
#[must_use]
pub fn directory(root: &Path, settings: Settings) -> PathBuf {
    let flags = settings.flags();
    let words: Vec<&str> = flags.split([' ', '-']).filter(|word| !word.is_empty()).collect();
    root.join(if words.is_empty() { "profile-swarm".to_owned() } else { words.join("-") })
}

/// The scenarios in a directory, sorted by name.
#[must_use]
pub fn files(directory: &Path) -> Vec<PathBuf> {
    let mut files = entries(directory);
    files.retain(|path| {
        path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"))
    });
    files
}

/// Reads a saved run, and ends it with a branch, whose `seed` draws another recovery. `None` if the
/// file is invalid, or if the test no longer allows its run.
pub(super) fn read(
    system: &System,
    settings: Settings,
    path: &Path,
    seed: Seed,
) -> Option<Scenario> {
    let mut scenario = file::read(path, system).ok()?;
    let at = Time::ZERO.plus(scenario.duration);
    scenario.branches.push(Branch { at, seed, requests: None });
    scenario.expect = Expect { may_skip_requests: true, ..Expect::default() };

    let has_size = |fixed: Option<u8>, size: u8| fixed.is_none_or(|fixed| fixed == size);
    let fits = [settings.overrides, system.fixed].iter().all(|fixed| {
        has_size(fixed.replicas, scenario.cluster.servers())
            && has_size(fixed.clients, scenario.cluster.clients())
    });
    let mut faults = scenario.steps.iter().filter_map(|step| step.action.fault());
    let is_allowed = faults.all(|fault| system.allows(fault));
    (fits && is_allowed && system.exclusion(&scenario).is_none()).then_some(scenario)
}

/// Adds a file with this content to `directory`, and returns its path.
///
/// A file that a power loss leaves incomplete is skipped later, so this does not wait for the disk.
pub(super) fn write(directory: &Path, text: &[u8]) -> io::Result<PathBuf> {
    let path = directory.join(name_of(text));
    if !fs::metadata(&path).is_ok_and(|file| file.len() == text.len() as u64) {
        protosim_files::write_unsynced(&path, text)?;
    }
    Ok(path)
}

fn name_of(text: &[u8]) -> String {
    format!("{:016x}.json", xxh3_64(text))
}

/// Deletes those of the `old` files that a search has written, unless they are `kept`.
pub(super) fn remove(old: &[PathBuf], kept: &BTreeSet<PathBuf>) {
    let has_own_name =
        |path: &Path| fs::read(path).is_ok_and(|text| path.ends_with(name_of(&text)));
    for path in old.iter().filter(|path| !kept.contains(*path) && has_own_name(path)) {
        // Another search in the same directory may have removed it.
        fs::remove_file(path).ok();
    }
}

/// Replaces the corpora below `root` by those that slices have left in their output directories.
/// Each slice has kept all earlier runs that it still needs.
///
/// # Errors
///
/// When a file cannot be copied. Nothing is deleted from that corpus then.
pub fn merge(slices: &[PathBuf], root: &Path) -> io::Result<()> {
    let corpora: Vec<PathBuf> =
        slices.iter().flat_map(|slice| entries(&slice.join(CORPUS))).collect();
    let names: BTreeSet<_> = corpora.iter().filter_map(|corpus| corpus.file_name()).collect();
    for name in names {
        let merged = root.join(name);
        fs::create_dir_all(&merged)?;
        let old = files(&merged);
        let mut kept = BTreeSet::new();
        for corpus in corpora.iter().filter(|corpus| corpus.ends_with(name)) {
            for path in files(corpus) {
                kept.insert(write(&merged, &fs::read(path)?)?);
            }
        }
        remove(&old, &kept);
    }
    Ok(())
}
