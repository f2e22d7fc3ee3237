//! The replies and the final processes of one boot, in a file for later commands.
//!
//! The file has the replies in the order of their requests. Each begins with a hash of its request
//! and of itself, so one comparison finds both a change of the boot and damage to the file. Either
//! one only costs time.

use std::fs::{self, DirBuilder, File};
use std::io::{BufReader, BufWriter, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::stat::futimens;
use nix::sys::time::TimeSpec;
use serde::{Deserialize, Serialize};

use crate::native::key::{Key, Table};
use crate::{BootCache, coarse_time};

/// The most bytes of all archives. Those that were used least recently go first.
const TOTAL_MAX: u64 = 4 << 30;

const BUFFER: usize = 1 << 17;

/// An entry with this in the place of its hash is no reply.
const BLOB: u128 = 0;

#[derive(Debug)]
pub(in crate::native) struct Archive {
    path: PathBuf,
    /// The first state of the last machine.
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
    size: u64,
    /// From when on the boot counts as slow.
    slow_at: Duration,
    /// Forks of a process share most of their memory.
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
    fn new(
        cache: &BootCache,
        name: Key,
        open: impl FnOnce(&Path) -> Option<State>,
    ) -> Option<Self> {
        // The CPU and Linux can change only when the computer starts again.
        let computer = fs::read("/proc/sys/kernel/random/boot_id").ok()?;
        let machine = Key::of(&(name, computer, Key::of_status("/proc/self/exe")));
        let path = cache.directory.join(format!("{:032x}", name.0));
        Some(Self { state: open(&path)?, path, machine })
    }

    pub(in crate::native) fn play(cache: &BootCache, name: Key) -> Option<Self> {
        Self::new(cache, name, |path| {
            let file = File::open(path).ok()?;
            futimens(&file, &TimeSpec::UTIME_NOW, &TimeSpec::UTIME_NOW).ok();
            Some(State::Playing(BufReader::with_capacity(BUFFER, file)))
        })
    }

    /// `None` if another worker or command is recording this boot.
    pub(in crate::native) fn record(cache: &BootCache, name: Key) -> Option<Self> {
        // The memory of a program may hold secrets.
        DirBuilder::new().recursive(true).mode(0o700).create(&cache.directory).ok()?;
        Self::new(cache, name, |path| {
            let draft = path.with_extension("part");
            let file = File::options().append(true).create(true).open(&draft).ok()?;
            file.try_lock().ok()?;
            // The last owner of the lock may have published the file meanwhile.
            (file.metadata().ok()?.ino() == fs::metadata(draft).ok()?.ino()).then_some(())?;
            file.set_len(0).ok()?;
            fs::remove_file(path).ok();
            let (file, slow_at) =
                (BufWriter::with_capacity(BUFFER, file), coarse_time() + cache.slow);
            Some(State::Recording(Recording { file, size: 0, slow_at, blobs: Table::default() }))
        })
    }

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
        matches!(&self.state, State::Recording(it) if coarse_time() >= it.slow_at)
    }

    /// The next reply, if it belongs to this request.
    pub(super) fn get(&mut self, key: Key) -> Option<Vec<u8>> {
        let State::Playing(file) = &mut self.state else { return None };
        let entry =
            next_reply(file).filter(|(hash, reply)| *hash == key.0 ^ Key::of_bytes(reply).0);
        if entry.is_none() {
            self.give_up();
        }
        entry.map(|(_, reply)| reply)
    }

    pub(super) fn insert(&mut self, key: Key, reply: &[u8]) {
        if let State::Recording(recording) = &mut self.state
            && recording.add(key.0 ^ Key::of_bytes(reply).0, reply).is_none()
        {
            self.give_up();
        }
    }

    pub(in crate::native) fn blob(&self, blob: Blob) -> Option<Vec<u8>> {
        let (State::Playing(file), mut bytes) = (&self.state, vec![0; blob.size]) else {
            return None;
        };
        file.get_ref().read_exact_at(&mut bytes, blob.offset).ok()?;
        (Key::of_bytes(&bytes) == blob.hash).then_some(bytes)
    }

    pub(in crate::native) fn add_blob(&mut self, bytes: &[u8]) -> Option<Blob> {
        let (State::Recording(recording), hash) = (&mut self.state, Key::of_bytes(bytes)) else {
            return None;
        };
        if !recording.blobs.contains_key(&hash) {
            let offset = recording.add(BLOB, bytes)?;
            recording.blobs.insert(hash, Blob { offset, size: bytes.len(), hash });
        }
        recording.blobs.get(&hash).copied()
    }

    pub(super) fn give_up(&mut self) {
        if let State::Recording(_) = self.state {
            fs::remove_file(self.path.with_extension("part")).ok();
        }
        self.state = if self.is_playback() { State::Stale } else { State::Discarded };
    }

    /// Whether it has the processes of any machine.
    pub(in crate::native) fn has_images(&self) -> bool {
        matches!(&self.state, State::Recording(it) if !it.blobs.is_empty())
    }

    /// Gives a recording to later commands, if the boot was slow.
    pub(in crate::native) fn publish(mut self) {
        if self.is_worth_keeping()
            && let State::Recording(recording) = &mut self.state
            && recording.file.flush().is_ok()
            && fs::rename(self.path.with_extension("part"), &self.path).is_ok()
        {
            self.state = State::Discarded;
            self.path.parent().into_iter().for_each(evict);
        }
    }
}

impl Drop for Archive {
    fn drop(&mut self) {
        self.give_up();
    }
}

impl Recording {
    /// Returns the offset of the bytes.
    fn add(&mut self, hash: u128, bytes: &[u8]) -> Option<u64> {
        for part in [&hash.to_le_bytes(), &(bytes.len() as u32).to_le_bytes()[..], bytes] {
            self.size = Some(self.size + part.len() as u64).filter(|size| *size < TOTAL_MAX)?;
            self.file.write_all(part).ok()?;
        }
        Some(self.size - bytes.len() as u64)
    }
}

fn next_reply(file: &mut BufReader<File>) -> Option<(u128, Vec<u8>)> {
    loop {
        let (mut hash, mut size) = ([0; 16], [0; 4]);
        file.read_exact(&mut hash).and_then(|()| file.read_exact(&mut size)).ok()?;
        let (hash, size) = (u128::from_le_bytes(hash), u32::from_le_bytes(size));
        if hash != BLOB {
            // The size may be damaged.
            let mut reply = Vec::with_capacity(BUFFER.min(size as usize));
            return file.take(size.into()).read_to_end(&mut reply).ok().map(|_| (hash, reply));
        }
        file.seek_relative(size.into()).ok()?;
    }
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
