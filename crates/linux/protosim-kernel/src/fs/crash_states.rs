//! Lists the *crash states* of a moment: the outcomes of a power loss that are worth trying.
//!
//! Unsynced changes can survive in exponentially many combinations, and independent random draws
//! almost never produce the revealing ones, such as all blocks but one. So this list has the
//! extremes, and the states that differ from an extreme in one file, one block or one name. ALICE
//! (Pillai et al., OSDI 2014) chooses its states in a similar way.
//!
//! ext4, xfs or btrfs can produce each of these losses. `power` carries them out.

use std::collections::BTreeSet;
use std::ops::Range;

use super::FileSystem;
use super::file::{Edit, File};
use super::image::{SECTOR, pages};
use super::tree::Ino;
use crate::abi::*;

/// Only this many files, the most recently changed ones, are singled out. Earlier moments have
/// covered the others.
const FILES_MAX: usize = 8;
/// Only this many of the files that are singled out also lose single blocks.
const TORN_FILES_MAX: usize = 4;
/// Beyond this many blocks of a file, or changes of names, an evenly spaced sample is used.
const SAMPLE_MAX: usize = 16;

/// The part of a file's unsynced changes that has reached the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Landed {
    /// No change.
    Nothing,
    /// The size, but none of the bytes.
    Size,
    /// The size, and all bytes outside of this range.
    AllBut(Range<u64>),
    /// The size, and the bytes in this range.
    Only(Range<u64>),
    /// All changes, except that the last write is torn at this offset.
    TornAt(u64),
}

impl Landed {
    /// Whether only some sectors of a block have landed.
    #[must_use]
    pub const fn splits_block(&self) -> bool {
        match self {
            Self::Nothing | Self::Size => false,
            Self::AllBut(range) | Self::Only(range) => range.end - range.start < PAGE,
            Self::TornAt(offset) => !offset.is_multiple_of(PAGE),
        }
    }
}

/// A file that loses some of its unsynced changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostContents {
    /// Identifies the file across renames.
    pub inode: u64,
    /// The file's path before the power loss.
    pub path: String,
    /// What is left.
    pub landed: Landed,
}

/// One outcome of a power loss. The default loses nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CrashState {
    /// Unsynced changes of names are undone from this [sequence number](crate::CrashPoint::sequence)
    /// on.
    pub undone_from: Option<u64>,
    /// All other files keep their changes.
    pub files: Vec<LostContents>,
}

impl CrashState {
    /// Whether a file keeps only some of its new bytes.
    #[must_use]
    pub fn is_torn(&self) -> bool {
        self.files.iter().any(|file| !matches!(file.landed, Landed::Nothing | Landed::Size))
    }

    /// Whether the crash state loses one whole block of a file, and nothing else.
    #[must_use]
    pub fn lacks_one_block(&self) -> bool {
        let [LostContents { landed, .. }] = &self.files[..] else { return false };
        matches!(landed, Landed::AllBut(_)) && !landed.splits_block()
    }
}

/// The crash states in which only the paths that are `at_risk` lose contents. The first one loses
/// nothing, and those with a single loss precede those with several.
pub(crate) fn list(fs: &FileSystem, at_risk: &dyn Fn(&str) -> bool) -> Vec<CrashState> {
    let tree = &fs.tree;
    let mut dirty = dirty_files(fs);
    dirty.retain(|ino| at_risk(&tree.display(*ino)));
    let lose = |inode: Ino, landed| LostContents { inode, path: tree.display(inode), landed };
    let lose_all = |inode: &Ino| lose(*inode, Landed::Nothing);
    let lose_bytes = |inode: &Ino| {
        let file = tree.file(*inode);
        let is_truncated = file.changes.iter().any(|change| matches!(change.edit, Edit::Shrink(_)));
        let is_resized = is_truncated || file.disk.size != file.cache.size;
        lose(*inode, if is_resized { Landed::Size } else { Landed::Nothing })
    };

    let mut states = vec![CrashState::default()];
    let mut add = |undone_from, files| {
        let state = CrashState { undone_from, files };
        if !states.contains(&state) {
            states.push(state);
        }
    };

    let unsynced = tree.journal.iter().filter(|operation| !operation.is_implied);
    let names = sample(unsynced.map(|operation| operation.sequence).collect());
    for sequence in names.iter().rev() {
        add(Some(*sequence), Vec::new());
    }
    for ino in dirty.iter().take(FILES_MAX) {
        add(None, vec![lose_all(ino)]);
        add(None, vec![lose_bytes(ino)]);
    }
    for ino in dirty.iter().take(TORN_FILES_MAX) {
        for landed in torn_states(tree.file(*ino)) {
            add(None, vec![lose(*ino, landed)]);
        }
    }

    // The latest file overtakes all others.
    add(None, dirty.iter().skip(1).map(lose_all).collect());
    add(None, dirty.iter().map(lose_all).collect());
    add(None, dirty.iter().map(lose_bytes).collect());
    add(names.first().copied(), dirty.iter().map(lose_all).collect());
    states
}

/// The files with unsynced changes, the most recently changed one first.
fn dirty_files(fs: &FileSystem) -> Vec<Ino> {
    let last_change = |ino: &Ino| Some((fs.tree.get(*ino)?.file()?.changes.last()?.sequence, *ino));
    let by_age: BTreeSet<_> = fs.syncs.dirty.keys().filter_map(last_change).collect();
    by_age.into_iter().rev().map(|(_, ino)| ino).collect()
}

/// The outcomes in which some of a file's new bytes have landed, and others have not.
pub(super) fn torn_states(file: &File) -> Vec<Landed> {
    let mut states = Vec::new();
    if let Some(edit @ Edit::Write(..)) = file.changes.last().map(|change| &change.edit) {
        let Range { start, end } = edit.range();
        // A write within one block can still be torn between two sectors.
        let unit = if pages(&(start..end)).count() > 1 { PAGE } else { SECTOR };
        let first = start / unit + 1;
        let last = (end - 1) / unit;
        if first <= last {
            let mut boundaries = BTreeSet::from([first.midpoint(last)]);
            if unit == PAGE {
                boundaries.extend([first, last]);
            }
            states.extend(boundaries.iter().map(|boundary| Landed::TornAt(boundary * unit)));
            states.push(Landed::AllBut((first - 1) * unit..first * unit));
        }
    }

    let blocks = changed_blocks(file);
    if blocks.len() > 1 {
        for block in sample(blocks) {
            states.push(Landed::AllBut(block * PAGE..(block + 1) * PAGE));
            states.push(Landed::Only(block * PAGE..(block + 1) * PAGE));
        }
    }
    states
}

/// The numbers of the written blocks that differ from the disk. Databases often rewrite a large
/// range in which little has changed.
pub(super) fn changed_blocks(file: &File) -> Vec<u64> {
    let writes = file.changes.iter().filter(|change| matches!(change.edit, Edit::Write(..)));
    let written: BTreeSet<_> = writes.flat_map(|change| pages(&change.edit.range())).collect();
    written.into_iter().filter(|block| file.cache.page(*block) != file.disk.page(*block)).collect()
}

/// At most [`SAMPLE_MAX`] evenly spaced items, including the first and the last one.
fn sample(items: Vec<u64>) -> Vec<u64> {
    if items.len() <= SAMPLE_MAX {
        return items;
    }
    (0..SAMPLE_MAX).map(|step| items[step * (items.len() - 1) / (SAMPLE_MAX - 1)]).collect()
}
