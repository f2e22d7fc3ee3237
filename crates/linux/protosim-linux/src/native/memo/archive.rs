//! One file of the boot cache: the platform's replies during a boot, and the final processes.
//!
//! The simulated kernel makes *requests* of the real processes, such as running a thread or reading
//! memory. The first boot of a cluster *records* the replies. A later command *plays* them back
//! instead of executing the programs, and restores the processes at the end.
//!
//! The file has the replies in the order of their requests. Each begins with a hash of its request
//! and of itself, so one comparison finds both a change of the boot and damage to the file. Either
//! one only costs time.
//!
//! An entry has 16 bytes of hash, 4 bytes of size, and its contents. Between the replies are
//! *blobs*, which hold memory and are read by offset. A recording goes to a locked *draft*, and is
//! published by a rename. Its last blob is the *manifest* of the host's files, which ends with its
//! own size. It only serves to tell the user why a boot differs.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufReader, BufWriter, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::stat::futimens;
use nix::sys::statvfs::statvfs;
use nix::sys::time::TimeSpec;
use serde::{Deserialize, Serialize};
use tracing::debug;

use super::request::encode;
use crate::native::key::{Key, Table};
use crate::{BootCache, HostView, coarse_time};

/// The most bytes of all archives. Those that were used least recently go first.
const TOTAL_MAX: u64 = 4 << 30;

const BUFFER: usize = 1 << 17;

/// The hash field of an entry that is a blob, and not a reply.
const BLOB: u128 = 0;

#[derive(Debug)]
pub(in crate::native) struct Archive {
    path: PathBuf,
    /// The key with which the newest machine's chain of request hashes begins.
    machine: Key,
    state: State,
}

#[derive(Debug)]
enum State {
    Playing(BufReader<File>),
    /// The boot has left the recorded one, and must start again.
    Stale,
    Recording(Recording),
    /// The boot is real, and is not kept.
    Discarded,
}

#[derive(Debug)]
struct Recording {
    file: BufWriter<File>,
    /// The bytes written so far.
    size: u64,
    /// From when on the boot counts as slow.
    slow_at: Duration,
    /// The blobs by the hashes of their contents, because forks share most of their memory.
    blobs: Table<Blob>,
}

/// Bytes in an archive, such as a part of the memory of a process.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(in crate::native) struct Blob {
    offset: u64,
    size: usize,
    hash: Key,
}

impl Archive {
    pub(super) const TOO_FAST: &str = "it is fast enough without the cache";

    fn new(
        cache: &BootCache,
        name: Key,
        open: impl FnOnce(&Path) -> io::Result<State>,
    ) -> io::Result<Self> {
        // The CPU and Linux can change only when the computer starts again.
        let computer = fs::read("/proc/sys/kernel/random/boot_id")?;
        let machine = Key::of(&(name, computer, Key::of_status("/proc/self/exe")));
        let path = cache.directory.join(format!("{:032x}", name.0));
        Ok(Self { state: open(&path)?, path, machine })
    }

    /// Opens the recording of an earlier boot, if there is one.
    pub(in crate::native) fn play(cache: &BootCache, name: Key) -> Option<Self> {
        let archive = Self::new(cache, name, |path| {
            let file = File::open(path)?;
            // Eviction goes by this time. A read-only cache is still usable.
            futimens(&file, &TimeSpec::UTIME_NOW, &TimeSpec::UTIME_NOW).ok();
            Ok(State::Playing(BufReader::with_capacity(BUFFER, file)))
        });
        if let Err(reason) = &archive {
            debug!(directory = ?cache.directory, %reason, "boot cache miss");
        }
        archive.ok()
    }

    /// `None` if the cache is unusable, or if another worker or command is recording this boot.
    pub(in crate::native) fn record(cache: &BootCache, name: Key) -> Option<Self> {
        let archive =
            Self::new(cache, name, |path| Recording::start(cache, path).map(State::Recording));
        if let Err(reason) = &archive {
            debug!(directory = ?cache.directory, %reason, "this boot is not cached");
        }
        archive.ok()
    }

    /// The first state of the boot's next machine. It is the same when the boot is played back.
    pub(super) fn new_machine(&mut self) -> Key {
        self.machine = Key::of(&self.machine);
        self.machine
    }

    /// Whether the machines of this boot have no real processes.
    pub(super) const fn is_playback(&self) -> bool {
        matches!(self.state, State::Playing(_) | State::Stale)
    }

    pub(in crate::native) const fn is_stale(&self) -> bool {
        matches!(self.state, State::Stale)
    }

    pub(super) fn is_worth_keeping(&self) -> bool {
        matches!(&self.state, State::Recording(recording) if coarse_time() >= recording.slow_at)
    }

    /// The next reply, if it belongs to this request.
    pub(super) fn get(&mut self, key: Key) -> Option<Vec<u8>> {
        let State::Playing(file) = &mut self.state else { return None };
        let reason = match next_reply(file) {
            Ok((hash, reply)) if hash == entry_hash(key, &reply) => return Some(reply),
            Ok(_) => {
                "an input or the simulator has changed, the host has restarted, or the file is damaged"
            }
            Err(_) => "the recording ends early",
        };
        self.give_up(&reason);
        None
    }

    pub(super) fn insert(&mut self, key: Key, reply: &[u8]) {
        if let State::Recording(recording) = &mut self.state
            && let Err(error) = recording.add(entry_hash(key, reply), reply)
        {
            self.give_up(&error);
        }
    }

    pub(in crate::native) fn blob(&self, blob: Blob) -> io::Result<Vec<u8>> {
        let State::Playing(file) = &self.state else {
            return Err(io::Error::other("the playback has ended"));
        };
        let mut bytes = vec![0; blob.size];
        file.get_ref().read_exact_at(&mut bytes, blob.offset)?;
        if Key::of_bytes(&bytes) != blob.hash {
            return Err(io::Error::other("the file is damaged"));
        }
        Ok(bytes)
    }

    pub(in crate::native) fn add_blob(&mut self, bytes: &[u8]) -> io::Result<Blob> {
        let State::Recording(recording) = &mut self.state else {
            return Err(io::Error::other("the recording has ended"));
        };
        let hash = Key::of_bytes(bytes);
        if let Some(known) = recording.blobs.get(&hash) {
            return Ok(*known);
        }

        let blob = Blob { offset: recording.add(BLOB, bytes)?, size: bytes.len(), hash };
        recording.blobs.insert(hash, blob);
        Ok(blob)
    }

    /// Ends the playback or the recording. Only the first reason is logged.
    pub(in crate::native) fn give_up(&mut self, reason: &dyn Display) {
        match self.state {
            State::Playing(_) => {
                debug!(path = ?self.path, %reason, "the cached boot is stale: booting again");
                self.state = State::Stale;
            }
            State::Recording(_) => {
                debug!(%reason, "this boot is not cached");
                fs::remove_file(draft_of(&self.path)).ok();
                self.state = State::Discarded;
            }
            State::Stale | State::Discarded => {}
        }
    }

    /// Whether the archive has the processes of any machine.
    pub(in crate::native) fn has_images(&self) -> bool {
        matches!(&self.state, State::Recording(recording) if !recording.blobs.is_empty())
    }

    /// The host's files as the recorded boot saw them. `None` if the archive is damaged or gone.
    pub(in crate::native) fn manifest(&self) -> Option<BTreeMap<String, String>> {
        let file = File::open(&self.path).ok()?;
        let mut size = [0; 4];
        let end = file.metadata().ok()?.len().checked_sub(size.len() as u64)?;
        file.read_exact_at(&mut size, end).ok()?;
        let size = u32::from_le_bytes(size);
        let start = end.checked_sub(size.into())?;
        let mut bytes = vec![0; size as usize];
        file.read_exact_at(&mut bytes, start).ok()?;
        postcard::from_bytes(&bytes).ok()
    }

    /// Gives a recording to later commands, if the boot was slow.
    pub(in crate::native) fn publish(mut self, view: &HostView) {
        if !self.is_worth_keeping() {
            return self.give_up(&Self::TOO_FAST);
        }
        let mut manifest = encode(&view.manifest());
        manifest.extend((manifest.len() as u32).to_le_bytes());
        view.check();
        if let Some(path) = view.changes().exposed.first() {
            return self.give_up(&format_args!("{path} has changed meanwhile"));
        }
        if let Err(error) = self.add_blob(&manifest) {
            return self.give_up(&error);
        }

        let State::Recording(recording) = &mut self.state else { return };
        let renamed =
            recording.file.flush().and_then(|()| fs::rename(draft_of(&self.path), &self.path));
        if let Err(error) = renamed {
            return self.give_up(&error);
        }

        debug!(path = ?self.path, bytes = recording.size, "this boot is now cached");
        self.state = State::Discarded;
        if let Some(directory) = self.path.parent() {
            evict(directory, free_space(directory));
        }
    }
}

impl Drop for Archive {
    fn drop(&mut self) {
        if let State::Recording(_) = self.state {
            self.give_up(&"it was interrupted");
        }
    }
}

impl Recording {
    fn start(cache: &BootCache, path: &Path) -> io::Result<Self> {
        // The memory of a program may hold secrets, and the directory may exist with another mode.
        DirBuilder::new().recursive(true).mode(0o700).create(&cache.directory)?;
        let draft = draft_of(path);
        let file = File::options().append(true).create(true).mode(0o600).open(&draft)?;

        match file.try_lock() {
            Err(fs::TryLockError::WouldBlock) => {
                return Err(io::Error::other("another worker is recording it"));
            }
            other => other?,
        }

        // The last owner of the lock may have published the file meanwhile.
        if file.metadata()?.ino() != fs::metadata(draft)?.ino() {
            return Err(io::Error::other("another worker has just recorded it"));
        }

        // A killed command may have left a draft, and an earlier recording is out of date.
        file.set_len(0)?;
        fs::remove_file(path).ok();
        Ok(Self {
            file: BufWriter::with_capacity(BUFFER, file),
            size: 0,
            slow_at: coarse_time() + cache.slow,
            blobs: Table::default(),
        })
    }

    /// Returns the offset of the bytes.
    fn add(&mut self, hash: u128, bytes: &[u8]) -> io::Result<u64> {
        for part in [&hash.to_le_bytes(), &(bytes.len() as u32).to_le_bytes()[..], bytes] {
            self.size += part.len() as u64;
            if self.size >= TOTAL_MAX {
                return Err(io::Error::other("it is larger than the whole cache"));
            }
            self.file.write_all(part)?;
        }
        Ok(self.size - bytes.len() as u64)
    }
}

fn draft_of(path: &Path) -> PathBuf {
    path.with_extension("part")
}

fn entry_hash(Key(request): Key, reply: &[u8]) -> u128 {
    let Key(reply) = Key::of_bytes(reply);
    request ^ reply
}

/// The hash and the contents of the next entry that is not a blob.
fn next_reply(file: &mut BufReader<File>) -> io::Result<(u128, Vec<u8>)> {
    loop {
        let mut hash = [0; _];
        file.read_exact(&mut hash)?;
        let hash = u128::from_le_bytes(hash);
        let mut size = [0; _];
        file.read_exact(&mut size)?;
        let size = u32::from_le_bytes(size);

        if hash != BLOB {
            // The size may be damaged, so it must not decide how much is allocated.
            let mut reply = Vec::with_capacity(BUFFER.min(size as usize));
            file.take(size.into()).read_to_end(&mut reply)?;
            return Ok((hash, reply));
        }
        file.seek_relative(size.into())?;
    }
}

/// The bytes that an ordinary user can still write to this directory's file system.
fn free_space(directory: &Path) -> u64 {
    statvfs(directory)
        .map_or(u64::MAX, |disk| disk.blocks_available().saturating_mul(disk.fragment_size()))
}

/// Deletes the least recently used files, until the rest fits into [`TOTAL_MAX`] and into a tenth
/// of the space that would be free without them. A cache must not fill a small disk.
fn evict(directory: &Path, free_space: u64) {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut files: Vec<_> =
        entries.filter_map(|entry| Some((entry.metadata().ok()?, entry.path()))).collect();
    files.sort_by_key(|(status, _)| (status.mtime(), status.mtime_nsec()));
    let used: u64 = files.iter().map(|(status, _)| status.len()).sum();
    let limit = TOTAL_MAX.min(free_space.saturating_add(used) / 10);

    let mut total = 0;
    for (status, path) in files.iter().rev() {
        total += status.len();
        if total > limit {
            debug!(?path, "the boot cache is full: deleting an old boot");
            fs::remove_file(path).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_shrinks_when_the_disk_fills_up() {
        let directory = tempfile::tempdir().unwrap();
        let [old, new] = ["old", "new"].map(|name| directory.path().join(name));
        fs::write(&old, [0; 100]).unwrap();
        fs::write(&new, [0; 100]).unwrap();
        File::open(&old).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();

        evict(directory.path(), free_space(directory.path()));
        assert!(old.exists() && new.exists());

        evict(directory.path(), 1_000);
        assert!(!old.exists() && new.exists());
    }
}
