//! Crash consistency: decides what is on the disk after a power loss.
//!
//! The unsynced changes of a file form a sequence. Each sector, and the file's size, was last
//! written at some point of that sequence, its *cut*: a cut of `n` means that the first `n` changes
//! have landed. Unsynced changes of names form one sequence with one cut, like a journal.
//!
//! By default, only outcomes that ext4, xfs or btrfs can produce are drawn. The *strict* setting
//! adds what POSIX also allows: a torn sector, and names that land in any order. [`lose_power`] is
//! the entry point.

use std::collections::BTreeSet;
use std::ops::Range;

use xxhash_rust::xxh3::xxh3_64;

use super::Vfs;
use super::crash_states::{self, CrashState, Landed};
use super::file::{Change, Edit, File, SIZE_MAX};
use super::image::{Image, SECTOR, pieces, within};
use super::journal::Operation;
use super::tree::{Ino, Kind, ROOT, Tree};
use crate::abi::*;
use crate::clock::Nanos;
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::random::Seed;

/// Ends each phrase about a loss that only the strict setting allows.
pub const STRICT_ONLY: &str = " (only with the strict setting)";

/// The most losses that a report lists.
const PHRASES_MAX: usize = 12;

/// Unsynced changes that a power loss has taken.
#[derive(Clone, Debug)]
pub struct Loss {
    /// Describes the lost changes for a report.
    pub phrase: String,
    /// The paths that [`Machine::spare`](crate::Machine::spare) needs to prevent this loss.
    pub paths: Vec<String>,
}

/// Which unsynced changes survive a power loss. Real file systems can show each of these.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Persistence {
    /// The seed of the power loss decides which changes survive.
    Random,
    /// No change.
    Nothing,
    /// Changes of directories, but none of files.
    Names,
    /// Changes of directories and the sizes of files, but none of the files' bytes.
    Sizes,
    /// Changes of files, but none of directories.
    Contents,
    /// All changes.
    Everything,
    /// One of the states that [`Machine::crash_states`](crate::Machine::crash_states) lists.
    Chosen(CrashState),
}

impl Persistence {
    /// The decisions about one file.
    fn of_file(&self, ino: Ino, file: &File, seed: Seed, is_strict: bool) -> Draws {
        let landed = match self {
            Self::Random => return Draws::random(seed, file, is_strict),
            Self::Nothing | Self::Names => Some(Landed::Nothing),
            Self::Sizes => Some(Landed::Size),
            Self::Contents | Self::Everything => None,
            Self::Chosen(state) => {
                state.files.iter().find(|lost| lost.inode == ino).map(|lost| lost.landed.clone())
            }
        };
        Draws::fixed(seed, file, landed)
    }

    /// The number of changes of names that land.
    fn of_journal(&self, journal: &[Operation], seed: Seed) -> usize {
        match self {
            Self::Random => cut(seed, journal.len(), "cut of journal", &[]),
            Self::Nothing | Self::Contents => 0,
            Self::Chosen(CrashState { undone_from: Some(first), .. }) => {
                journal.partition_point(|operation| operation.sequence < *first)
            }
            Self::Names | Self::Sizes | Self::Everything | Self::Chosen(_) => journal.len(),
        }
    }
}

/// Draws how many of `count` changes have landed: none, all, or a uniform number, with equal
/// chances. `purpose` and `subject` key the draw, so it does not depend on any other one.
fn cut(seed: Seed, count: usize, purpose: &str, subject: &[u64]) -> usize {
    let draw = seed.draw(purpose, subject);
    match draw % 3 {
        0 => 0,
        1 => count,
        _ => (draw / 3 % (count as u64 + 1)) as usize,
    }
}

/// A sector that the power loss has interrupted.
#[derive(Clone, Copy, Debug)]
struct Tear {
    /// The index of the change of which one side has arrived.
    change: usize,
    /// The file offset of the tear, which is within a sector.
    offset: u64,
    /// Whether the new bytes are those before the tear, and not those after it.
    has_start: bool,
}

impl Tear {
    fn draw(seed: Seed, changes: &[Change]) -> Option<Self> {
        let change = cut(seed, changes.len() - 1, "torn change", &[]);
        let edit = &changes[change].edit;
        if !matches!(edit, Edit::Write(..)) || seed.below(2, "tear", &[]) != 0 {
            return None;
        }

        let Range { start, end } = edit.range();
        let offset = start + 1 + seed.below((end - start).saturating_sub(1), "torn byte", &[]);
        if offset >= end || offset.is_multiple_of(SECTOR) {
            return None;
        }
        Some(Self { change, offset, has_start: seed.below(4, "torn side", &[]) > 0 })
    }
}

/// The decisions about one file.
#[derive(Debug)]
struct Draws {
    seed: Seed,
    /// The number of unsynced changes.
    count: usize,
    /// The cut of all sectors, if they share one.
    common: Option<usize>,
    /// The number of bytes that share one cut, if `common` is `None`.
    unit: u64,
    /// The sectors in this range have this cut instead.
    exception: Option<(Range<u64>, usize)>,
    /// The size at which a torn append ends.
    torn_end: Option<u64>,
    /// The cut of the file's size.
    size: usize,
    tear: Option<Tear>,
    /// Whether the last append that survives may end early.
    is_short: bool,
}

impl Draws {
    /// With `None`, all changes land.
    fn fixed(seed: Seed, file: &File, landed: Option<Landed>) -> Self {
        let count = file.changes.len();
        let all = Self {
            seed,
            count,
            common: Some(count),
            unit: PAGE,
            exception: None,
            torn_end: None,
            size: count,
            tear: None,
            is_short: false,
        };
        match landed {
            None => all,
            Some(Landed::Nothing) => Self { common: Some(0), size: 0, ..all },
            Some(Landed::Size) => Self { common: Some(0), ..all },
            Some(Landed::AllBut(range)) => Self { exception: Some((range, 0)), ..all },
            Some(Landed::Only(range)) => {
                Self { common: Some(0), exception: Some((range, count)), ..all }
            }
            Some(Landed::TornAt(offset)) => Self {
                exception: Some((offset..SIZE_MAX, count - 1)),
                torn_end: offset.is_multiple_of(PAGE).then_some(offset),
                ..all
            },
        }
    }

    fn random(seed: Seed, file: &File, is_strict: bool) -> Self {
        // The more blocks have changed, the less likely independent draws are to single one out.
        if seed.below(3, "chosen state", &[]) == 0 && crash_states::changed_blocks(file).len() > 2 {
            let mut states = crash_states::torn_states(file);
            let index = seed.below(states.len() as u64, "torn state", &[]);
            return Self::fixed(seed, file, Some(states.swap_remove(index as usize)));
        }

        let count = file.changes.len();
        let point = cut(seed, count, "cut of file", &[]);
        // Prefer a late size, because an early one would cut off most appended data.
        let size = cut(seed, count, "cut of size", &[0]).max(cut(seed, count, "cut of size", &[1]));
        let (mut common, unit, mut size) = match seed.below(8, "order of sectors", &[]) {
            // Nothing has landed.
            0 => (Some(0), PAGE, 0),
            // A prefix of the changes has landed.
            1 | 2 => (Some(point), PAGE, point),
            // The same, but the size is ahead of the data.
            3 => (Some(point), PAGE, count),
            // Pages, or else sectors, have landed independently of each other.
            4 | 5 => (None, PAGE, size),
            _ => (None, SECTOR, size),
        };

        let tear = if is_strict { Tear::draw(seed, &file.changes) } else { None };
        if let Some(tear) = tear {
            // The torn write was in progress: the size must cover it, and a prefix ends just before
            // it.
            size = size.max(tear.change + 1);
            if common.is_some() {
                common = Some(tear.change);
            }
        }
        let is_short = seed.below(3, "short append", &[]) == 0;
        Self { common, unit, size, tear, is_short, ..Self::fixed(seed, file, None) }
    }

    /// Splits a range into parts that each have one cut.
    fn parts(&self, range: Range<u64>) -> impl Iterator<Item = (Range<u64>, usize)> {
        let split = self.tear.map_or(0, |tear| tear.offset).clamp(range.start, range.end);
        pieces(range.start..split, SECTOR).chain(pieces(split..range.end, SECTOR)).map(|piece| {
            if let Some((range, cut)) = &self.exception
                && range.contains(&piece.start)
            {
                return (piece, *cut);
            }
            let cut = match self.tear {
                Some(tear) if tear.offset / SECTOR == piece.start / SECTOR => {
                    let is_new_side = (piece.start < tear.offset) == tear.has_start;
                    if is_new_side { tear.change + 1 } else { tear.change }
                }
                _ => self.common.unwrap_or_else(|| {
                    cut(self.seed, self.count, "cut of sector", &[piece.start / self.unit])
                }),
            };
            (piece, cut)
        })
    }

    /// The file's size after the power loss. The last append can end early: where a page ends, or
    /// where a sector is torn.
    fn final_size(&self, file: &File) -> u64 {
        let Some((last, earlier)) = file.changes[..self.size].split_last() else {
            return file.disk.size;
        };
        let before =
            earlier.iter().fold(file.disk.size, |size, change| change.edit.size_after(size));
        let after = last.edit.size_after(before);
        if let Some(end) = self.torn_end {
            return end.max(before);
        }
        if !matches!(last.edit, Edit::Write(..)) || !self.is_short {
            return after;
        }

        // The page boundaries within the appended bytes.
        let ends = (before.max(last.edit.range().start) / PAGE + 1)..after.div_ceil(PAGE);
        match self.tear {
            Some(tear) if tear.change == earlier.len() && tear.offset > before => tear.offset,
            _ if ends.is_empty() => after,
            _ => (ends.start + self.seed.below(ends.end - ends.start, "end of append", &[])) * PAGE,
        }
    }
}

/// Replays the parts of a file's unsynced changes that have landed. Returns the resulting contents,
/// and a description of any loss.
fn recover(file: &File, draws: &Draws) -> (Image, Option<String>) {
    let mut image = file.disk.clone();
    let size = draws.final_size(file);

    // Beyond this, a truncation that is lost has freed the blocks, and later bytes went to others.
    let mut freed = SIZE_MAX;
    let mut first_lost = None;
    let mut lost_bytes = 0;
    for (index, change) in file.changes.iter().enumerate() {
        let mut is_lost =
            index >= draws.size && matches!(change.edit, Edit::Shrink(_) | Edit::Grow(_));
        let ranges = match &change.edit {
            Edit::Write(..) => vec![change.edit.range()],
            // The old size stays, but the zeroed tail of the last page may still have landed.
            Edit::Shrink(end) if is_lost => {
                let tail = *end..end.next_multiple_of(PAGE).min(freed).max(*end);
                freed = freed.min(tail.end);
                image.present(&tail)
            }
            Edit::Shrink(_) | Edit::Grow(_) => {
                image.zero(&change.edit.range());
                Vec::new()
            }
            Edit::Zero(range) => image.present(range),
        };

        for (piece, cut) in ranges.into_iter().flat_map(|range| draws.parts(range)) {
            let lands = index < cut && piece.start < freed;
            if let Edit::Write(offset, bytes) = &change.edit {
                let kept = if lands { size.clamp(piece.start, piece.end) } else { piece.start };
                let missing = piece.end.min(file.cache.size).saturating_sub(kept);
                lost_bytes += missing;
                is_lost |= missing > 0;
                if lands {
                    image.write(piece.start, &bytes[within(&piece, *offset)]);
                }
            } else if lands {
                image.zero(&piece);
            } else {
                is_lost = true;
            }
        }

        if is_lost && first_lost.is_none() {
            first_lost = Some(change);
        }
    }

    Edit::Shrink(size).apply(&mut image);
    let phrase =
        first_lost.map(|change| describe_loss(file, &image, change, lost_bytes, draws.tear));
    (image, phrase)
}

/// Describes a file's loss by its first lost `change`, in a phrase that follows the file's path.
fn describe_loss(
    file: &File,
    image: &Image,
    change: &Change,
    lost_bytes: u64,
    tear: Option<Tear>,
) -> String {
    let size = image.size;
    let call = change.call.name();
    let offset = change.edit.range().start;
    let mut phrase = match change.edit {
        Edit::Write(..) => format!("lost {lost_bytes} bytes: `{call}` at offset {offset}"),
        Edit::Zero(_) | Edit::Shrink(_) | Edit::Grow(_) => format!("lost a change: `{call}`"),
    } + " was never synced";
    if size != file.cache.size {
        phrase += &format!(", and the size is {size} instead of {}", file.cache.size);
    } else if matches!(change.edit, Edit::Write(..))
        && change.edit.range().end <= size
        && image.read(change.edit.range()).iter().all(|byte| *byte == 0)
    {
        phrase += ", and reads as zeros";
    }

    if let Some(tear) = tear
        && tear.offset <= size
    {
        phrase += &format!(", and a sector is torn at offset {}{STRICT_ONLY}", tear.offset);
    }
    phrase
}

/// The paths that an operation changes. The last one of a rename is the new name.
fn changed_paths(tree: &Tree, operation: &Operation) -> Vec<String> {
    operation.links.iter().map(|link| link.path(tree)).collect()
}

/// The report's phrase for a lost change of names.
fn describe_undone(tree: &Tree, operation: &Operation) -> String {
    let call = operation.call.name();
    let paths = changed_paths(tree, operation).join(" to ");
    let directory = tree.display(operation.links[operation.links.len() - 1].directory);
    format!("`{call}` of {paths} is undone: the directory {directory} was not synced afterwards")
}

/// Decides about the journal, and describes what it loses.
fn recover_names(
    tree: &mut Tree,
    seed: Seed,
    persistence: &Persistence,
    is_strict: bool,
    spared: &BTreeSet<String>,
) -> Vec<Loss> {
    let point = persistence.of_journal(&tree.journal, seed);
    let kept = tree.with_dependencies(|index, operation| {
        if changed_paths(tree, operation).last().is_some_and(|path| spared.contains(path)) {
            return true;
        }
        if !is_strict {
            // An implied operation is one that real file systems have saved along with a file's
            // sync.
            return index < point || operation.is_implied;
        }
        let link = &operation.links[operation.links.len() - 1];
        let directory = tree.get(link.directory).map_or(0, |inode| inode.key);
        let subject = [directory, xxh3_64(&link.name), link.node.is_some().into()];
        seed.below(2, "name lands", &subject) == 0
    });

    // A loss needs the strict setting if the operation was implied, or if a later one has overtaken
    // it.
    let needed = tree.with_dependencies(|_, operation| operation.is_implied);
    let last_in_order = (0..kept.len()).rfind(|index| kept[*index] && !needed[*index]);
    let lost = tree.journal.iter().enumerate().filter(|(index, _)| !kept[*index]);
    let losses = lost.map(|(index, operation)| {
        let needs_strict = needed[index] || last_in_order.is_some_and(|last| index < last);
        Loss {
            phrase: describe_undone(tree, operation) + if needs_strict { STRICT_ONLY } else { "" },
            paths: Vec::from_iter(changed_paths(tree, operation).pop()),
        }
    });

    let losses = losses.collect();

    tree.commit(|index, _| kept[index]);
    tree.journal.clear();
    losses
}

/// Fills the cache from the disk, and drops all nodes that have no name there.
fn remount(tree: &mut Tree) {
    let mut old = std::mem::take(&mut tree.nodes);
    let mut names = vec![(ROOT, b"".as_slice().into(), ROOT)];
    tree.used = 0;
    tree.used_in_memory.clear();
    while let Some((parent, name, ino)) = names.pop() {
        // A file with hard links is reached once for each name, but is restored only the first
        // time.
        if let Some(inode) = old.remove(&ino) {
            tree.nodes.insert(ino, inode);
            let inode = &mut tree[ino];
            inode.parent = parent;
            inode.name = name;
            inode.links = 0;
            inode.durable_links = 0;
            inode.opens = 0;
            let is_shared = inode.is_shared();
            match &mut inode.kind {
                Kind::File(file) if is_shared || file.host_path.is_some() => file.mirror = None,
                Kind::File(file) => *file = File::recovered(std::mem::take(&mut file.disk)),
                Kind::Directory(entries) => {
                    entries.cache = entries.disk.clone();
                    names.extend(
                        entries.disk.iter().map(|(name, child)| (ino, name.clone(), *child)),
                    );
                }
                Kind::Link(_) | Kind::Fifo | Kind::Socket | Kind::Device(_) | Kind::Mount(_) => {}
            }
            tree.account(tree[ino].volume, 0, tree[ino].file().map_or(0, |file| file.blocks));
        }
        tree[ino].links += 1;
        tree[ino].durable_links += 1;
    }
}

/// Decides which unsynced changes have reached the disk. Returns the others.
///
/// All address spaces have just been destroyed, and no file was closed. Afterwards the caller
/// forgets all open files and processes, and clears all shared memory.
pub(crate) fn lose_power(
    kernel: &mut Kernel,
    platform: &mut dyn Platform,
    seed: Seed,
) -> Vec<Loss> {
    let dirty = Vfs::new(kernel, platform).dirty_files(Nanos::MAX);
    super::clear_memory(kernel);
    let tree = &mut kernel.fs.tree;
    let disk = &mut kernel.fs.disk;

    // Half of the losses stay within the default, so that many failures need no more than that.
    let is_strict = disk.is_strict
        && disk.persistence == Persistence::Random
        && seed.below(2, "strict", &[]) == 0;
    let mut damaged = Vec::new();
    for ino in dirty {
        // This is the path before the loss. A report has the one after it, if a rename is undone.
        let path = tree.display(ino);
        if disk.spared.contains(&path) {
            tree.update(ino, |file| file.disk = file.cache.clone());
            continue;
        }

        let file = tree.file(ino);
        let seed = Seed(seed.draw("file", &[tree[ino].key]));
        if !file.stale.is_empty() && file.errors > 0 {
            let phrase = "lost the bytes of a failed write-back, which no later `fsync` repeats";
            damaged.push((ino, path.clone(), phrase.to_owned()));
        }

        if !file.changes.is_empty() {
            let (image, phrase) =
                recover(file, &disk.persistence.of_file(ino, file, seed, is_strict));
            tree.update(ino, |file| file.disk = image);
            damaged.extend(phrase.map(|phrase| (ino, path, phrase)));
        }
    }

    let undone = recover_names(tree, seed, &disk.persistence, is_strict, &disk.spared);
    remount(tree);

    let mut losses = Vec::new();
    for (ino, path, phrase) in damaged {
        // Lost bytes do not matter in a file that is gone entirely.
        if tree.get(ino).is_some() {
            losses.push(Loss {
                phrase: format!("{} {phrase}", tree.display(ino)),
                paths: vec![path],
            });
        }
    }
    losses.extend(undone);

    // Losses that need the strict setting come first, so that shortening the list keeps them.
    losses.sort_by_key(|loss| !loss.phrase.ends_with(STRICT_ONLY));
    if losses.len() > PHRASES_MAX {
        let more = losses.split_off(PHRASES_MAX - 1);
        losses.push(Loss {
            phrase: format!("{} more unsynced changes are lost", more.len()),
            paths: more.into_iter().flat_map(|loss| loss.paths).collect(),
        });
    }

    disk.boots += 1;
    kernel.fs.syncs = super::sync::Syncs::default();
    kernel.fs.aio = super::aio::Aio::default();
    kernel.fs.watchers = super::inotify::Watchers::default();
    kernel.fs.locks.clear(None);
    losses
}
