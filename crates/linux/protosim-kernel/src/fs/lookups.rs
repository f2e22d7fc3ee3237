//! Records which names programs have looked up and which directories they have listed, and when.
//!
//! A program cannot depend on a file before it has looked up its name. So two runs on different
//! disks are the same up to the first lookup of a path at which the disks differ. Times are counted
//! in turns since the recording began.

use std::collections::BTreeMap;
use std::sync::Arc;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::tree::Ino;
use crate::kernel::Kernel;

/// The turn of the first use of each name, by the hash of its path.
type FirstUses = BTreeMap<u64, u64>;

/// Stands for the listing of a directory. No entry has this name.
const LISTING: &[u8] = b"";

/// The names that the programs of a machine have used.
#[derive(Clone, Debug, Default)]
pub struct Lookups {
    /// Each snapshot ends a part, which all its forks then share.
    parts: Vec<Arc<FirstUses>>,
    /// When a directory was first renamed. After that, paths no longer identify files.
    first_move: Option<u64>,
    turns: u64,
}

impl Lookups {
    /// The number of turns that the recording covers.
    #[must_use]
    pub const fn turns(&self) -> u64 {
        self.turns
    }

    /// Whether a program has looked up this absolute path.
    #[must_use]
    pub fn contains(&self, path: &str) -> bool {
        let (directory, name) = split(path);
        find(&self.parts, key(directory, name)).is_some()
    }

    /// The first turn that may depend on the contents at an absolute path. With `in_listing`, that
    /// includes the listing of its directory, which shows only the name and the type.
    #[must_use]
    pub fn first_use(&self, path: &str, in_listing: bool) -> Option<u64> {
        // A name that is not UTF-8 has lost its bytes on the way here.
        if path.contains(char::REPLACEMENT_CHARACTER) {
            return Some(0);
        }
        let (directory, name) = split(path);
        let first = |name| find(&self.parts, key(directory, name));
        let listed = if in_listing { first(LISTING) } else { None };
        [first(name), listed, self.first_move].into_iter().flatten().min()
    }
}

fn split(path: &str) -> (&[u8], &[u8]) {
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
    (if directory.is_empty() { b"/" } else { directory.as_bytes() }, name.as_bytes())
}

fn key(directory: &[u8], name: &[u8]) -> u64 {
    xxh3_64_with_seed(name, xxh3_64(directory))
}

fn find(parts: &[Arc<FirstUses>], key: u64) -> Option<u64> {
    parts.iter().find_map(|part| part.get(&key).copied())
}

/// A recording in progress.
#[derive(Clone, Debug)]
pub(crate) struct Recorder {
    lookups: Lookups,
    /// The uses since the last part has ended.
    latest: FirstUses,
    first_turn: u64,
}

pub(crate) fn begin(kernel: &mut Kernel) {
    kernel.fs.lookups = Some(Recorder {
        lookups: Lookups::default(),
        latest: FirstUses::new(),
        first_turn: kernel.scheduler.turns,
    });
}

/// The recording so far. It is empty if none has begun.
pub(crate) fn so_far(kernel: &mut Kernel) -> Lookups {
    let Some(recorder) = &mut kernel.fs.lookups else { return Lookups::default() };
    recorder.lookups.parts.push(Arc::new(std::mem::take(&mut recorder.latest)));
    recorder.lookups.turns = kernel.scheduler.turns - recorder.first_turn;
    recorder.lookups.clone()
}

pub(crate) fn end(kernel: &mut Kernel) -> Lookups {
    let lookups = so_far(kernel);
    kernel.fs.lookups = None;
    lookups
}

pub(super) fn note_name(kernel: &mut Kernel, directory: Ino, name: &[u8]) {
    let Some(recorder) = &mut kernel.fs.lookups else { return };
    let key = key(&kernel.fs.tree.path(directory), name);
    if find(&recorder.lookups.parts, key).is_none() {
        recorder.latest.entry(key).or_insert(kernel.scheduler.turns - recorder.first_turn);
    }
}

pub(super) fn note_listing(kernel: &mut Kernel, directory: Ino) {
    note_name(kernel, directory, LISTING);
}

pub(super) fn note_moved_directory(kernel: &mut Kernel) {
    let Some(recorder) = &mut kernel.fs.lookups else { return };
    recorder.lookups.first_move.get_or_insert(kernel.scheduler.turns - recorder.first_turn);
}
