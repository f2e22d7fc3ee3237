//! The replies and the final processes of one boot, in a file for later commands.
//!
//! The file is a list of keys, lengths and values, followed by a checksum. It is only ever replaced
//! as a whole. If it cannot be read or written, the boot is merely slow.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter, Write as _};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use memmap2::Mmap;
use nix::sys::stat::futimens;
use nix::sys::time::TimeSpec;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::native::key::{Key, Table};
use crate::{BootCache, coarse_time};

/// The most bytes of all archives. Those that were used least recently go first.
const TOTAL_MAX: u64 = 4 << 30;

#[derive(Debug)]
pub(in crate::native) struct Archive {
    path: PathBuf,
    /// From when on the boot counts as slow.
    slow_at: Duration,
    /// The first state of the last machine.
    machine: Key,
    old: Option<Mmap>,
    /// The place of each old value, and whether this boot has used it.
    index: Index,
    new: Option<Writer>,
}

#[derive(Debug)]
struct Writer {
    file: BufWriter<File>,
    size: u64,
    checksum: u64,
    /// Forks of a process share most of their memory.
    blobs: Table<()>,
}

impl Archive {
    pub(in crate::native) fn open(cache: &BootCache, name: Key) -> Option<Self> {
        // The CPU and Linux can change only when the computer starts again.
        let computer = fs::read("/proc/sys/kernel/random/boot_id").ok()?;
        let machine = Key::of(&(name, computer, Key::of_file("/proc/self/exe")));
        // The memory of a program may hold secrets.
        DirBuilder::new().recursive(true).mode(0o700).create(&cache.directory).ok()?;
        let path = cache.directory.join(format!("{:032x}", name.0));
        let (old, index) = read(&path, machine).unzip();
        let slow_at = if old.is_some() { Duration::ZERO } else { coarse_time() + cache.slow };
        let new = Writer::new(&path.with_extension("part"), machine);
        Some(Self { path, slow_at, machine, old, index: index.unwrap_or_default(), new })
    }

    pub(super) fn new_machine(&mut self) -> Key {
        self.machine = Key::of(&self.machine);
        self.machine
    }

    pub(in crate::native) fn get(&mut self, key: Key) -> Option<&[u8]> {
        let (range, is_used) = self.index.get_mut(&key)?;
        *is_used = true;
        self.old.as_ref()?.get(range.clone())
    }

    pub(super) fn insert(&mut self, key: Key, value: &[u8]) {
        if self.new.as_mut().is_some_and(|new| new.add(key, value).is_err()) {
            self.discard();
        }
    }

    /// Stores bytes under their own hash.
    pub(in crate::native) fn add_blob(&mut self, bytes: &[u8]) -> Key {
        let key = Key::of_bytes(bytes, 0);
        if self.new.as_mut().is_some_and(|new| new.blobs.insert(key, ()).is_none()) {
            self.insert(key, bytes);
        }
        key
    }

    pub(super) fn is_worth_keeping(&self) -> bool {
        self.new.is_some() && coarse_time() >= self.slow_at
    }

    /// Lets the next command boot from scratch, unless another one is writing this archive.
    pub(in crate::native) fn discard(&mut self) {
        if let Some(_locked) = self.new.take() {
            fs::remove_file(self.path.with_extension("part")).ok();
            fs::remove_file(&self.path).ok();
        }
    }

    /// Replaces the file if this boot has added anything.
    pub(in crate::native) fn close(mut self) {
        let is_wanted = self.is_worth_keeping();
        let Some(mut new) = self.new.take() else { return };
        if !is_wanted || new.size == 0 || self.replace(&mut new).is_err() {
            fs::remove_file(self.path.with_extension("part")).ok();
        } else if let Some(directory) = self.path.parent() {
            evict(directory);
        }
    }

    fn replace(&self, new: &mut Writer) -> io::Result<()> {
        let old = self.old.as_deref().unwrap_or_default();
        let mut used = self.index.iter().filter(|(_, (_, is_used))| *is_used);
        used.try_for_each(|(key, (range, _))| new.add(*key, &old[range.clone()]))?;
        new.file.write_all(&new.checksum.to_le_bytes())?;
        new.file.flush()?;
        fs::rename(self.path.with_extension("part"), &self.path)
    }
}

impl Writer {
    /// `None` if another worker or command is writing.
    fn new(path: &Path, version: Key) -> Option<Self> {
        let file = File::options().append(true).create(true).open(path).ok()?;
        file.try_lock().ok()?;
        // The last owner of the lock may have published the file meanwhile.
        (file.metadata().ok()?.ino() == fs::metadata(path).ok()?.ino()).then_some(())?;
        file.set_len(0).ok()?;
        let mut file = BufWriter::with_capacity(1 << 18, file);
        file.write_all(&version.0.to_le_bytes()).ok()?;
        Some(Self { file, size: 0, checksum: 0, blobs: Table::default() })
    }

    fn add(&mut self, key: Key, value: &[u8]) -> io::Result<()> {
        let (key, length) = (key.0.to_le_bytes(), (value.len() as u32).to_le_bytes());
        self.size += (key.len() + length.len() + value.len()) as u64;
        if self.size >= TOTAL_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.checksum = checksum(self.checksum, &key, value);
        [&key, &length[..], value].iter().try_for_each(|part| self.file.write_all(part))
    }
}

fn checksum(earlier: u64, key: &[u8], value: &[u8]) -> u64 {
    xxh3_64_with_seed(value, xxh3_64_with_seed(key, earlier))
}

type Index = Table<(Range<usize>, bool)>;

/// `None` unless the file is whole, and has this version.
fn read(path: &Path, version: Key) -> Option<(Mmap, Index)> {
    let file = File::open(path).ok()?;
    // SAFETY: nobody writes to a published archive.
    let bytes = unsafe { Mmap::map(&file) }.ok()?;
    let mut rest = bytes.strip_prefix(&version.0.to_le_bytes())?;
    let (mut index, mut sum) = (Index::default(), 0);
    while let Some((key, after)) = rest.split_first_chunk() {
        let (length, after) = after.split_first_chunk()?;
        let value;
        let start = bytes.len() - after.len();
        (value, rest) = after.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        index.insert(Key(u128::from_le_bytes(*key)), (start..start + value.len(), false));
        sum = checksum(sum, key, value);
    }
    futimens(&file, &TimeSpec::UTIME_NOW, &TimeSpec::UTIME_NOW).ok();
    (rest == sum.to_le_bytes()).then_some((bytes, index))
}

fn evict(directory: &Path) {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut files: Vec<_> =
        entries.filter_map(|it| Some((it.metadata().ok()?, it.path()))).collect();
    files.sort_by_key(|(status, _)| (status.mtime(), status.mtime_nsec()));
    let mut total = 0;
    for (status, path) in files.iter().rev() {
        total += status.len();
        if total > TOTAL_MAX {
            fs::remove_file(path).ok();
        }
    }
}
