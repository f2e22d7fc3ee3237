//! The files of a machine, which survive its crashes as far as POSIX promises it.
//!
//! Bytes are durable after `fsync` of their file, and names after `fsync` of a folder. At a power
//! failure, each later write is kept, lost or torn on its own, and changes of names are kept up to
//! a point in their order.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use protosim_engine::engine::Mutation;

use super::Errno;
use super::entropy::Entropy;
use super::sparse::Sparse;

/// A power failure keeps or loses sectors as a whole.
const SECTOR: usize = 512;

/// One of this many crashes kills only the process. Then nothing is lost.
const KILL_ONE_IN: u64 = 4;

/// Identifies the content of a file, whatever its names are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Inode(pub(crate) u64);

/// What a name stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    Directory,
    File(Inode),
    Link(String),
}

type Names = BTreeMap<String, Entry>;

#[derive(Clone, Debug)]
enum Rename {
    Set(String, Entry),
    Remove(String),
    Move(String, String),
}

impl Rename {
    fn text(&self) -> String {
        match self {
            Self::Set(path, _) => format!("the name {path}"),
            Self::Remove(path) => format!("the removal of {path}"),
            Self::Move(from, to) => format!("the renaming of {from} to {to}"),
        }
    }

    fn apply(&self, names: &mut Names) {
        match self {
            Self::Set(path, entry) => drop(names.insert(path.clone(), entry.clone())),
            Self::Remove(path) => drop(names.remove(path)),
            Self::Move(from, to) => {
                let Some(entry) = names.remove(from) else { return };
                names.insert(to.clone(), entry);
                let below = format!("{from}/");
                let inner: Vec<String> = names
                    .range(below.clone()..)
                    .map(|(path, _)| path.clone())
                    .take_while(|path| path.starts_with(&below))
                    .collect();
                for path in inner {
                    let moved = format!("{to}/{}", &path[below.len()..]);
                    let entry = names.remove(&path).expect("it was just listed");
                    names.insert(moved, entry);
                }
            }
        }
    }
}

#[derive(Clone, Debug)]
enum Change {
    Write {
        offset: usize,
        data: Box<[u8]>,
    },
    Resize(usize),
    Reserve(Range<usize>),
    /// The file becomes a copy of another one.
    Copy(Sparse),
}

impl Change {
    fn apply(&self, content: &mut Sparse) {
        match self {
            Self::Write { offset, data } => content.write(*offset, data),
            Self::Resize(size) => content.resize(*size),
            Self::Reserve(bytes) => content.reserve(bytes.clone()),
            Self::Copy(original) => content.clone_from(original),
        }
    }

    /// Applies what a power failure leaves of the change. Returns whether that is all of it.
    fn apply_partly(&self, content: &mut Sparse, entropy: &mut Entropy) -> bool {
        let Self::Write { offset, data } = self else {
            let is_kept = entropy.next().is_multiple_of(2);
            if is_kept {
                self.apply(content);
            }
            return is_kept;
        };
        let fate = entropy.next() % 4;
        let (mut start, mut is_whole) = (0, true);
        while start < data.len() {
            let end = data.len().min((offset + start) / SECTOR * SECTOR + SECTOR - offset);
            let is_kept = match fate {
                0 => true,
                1 => false,
                _ => entropy.next().is_multiple_of(2),
            };
            if is_kept {
                content.write(offset + start, &data[start..end]);
            }
            is_whole &= is_kept;
            start = end;
        }
        is_whole
    }
}

#[derive(Debug, Default)]
struct Content {
    current: Sparse,
    durable: Sparse,
    /// The changes since the last `fsync`, and the number of earlier ones.
    pending: VecDeque<Change>,
    synced: u64,
}

/// Something that a step does later than it runs, because it blocks its thread before.
#[derive(Clone, Debug)]
enum Later {
    Name(Rename),
    Content(Inode, Change),
    Sync(Sync),
}

/// What `fsync` makes durable: everything up to a change.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sync {
    File { inode: Inode, end: u64 },
    Names { end: u64 },
}

/// The files of a machine.
#[derive(Debug)]
pub(crate) struct Volume {
    /// The version of the server that has run last.
    pub(crate) installed: Option<usize>,
    /// What the last crash has lost, in words.
    pub(crate) lost: Vec<String>,
    /// The mistake that the run makes on purpose.
    mutation: Option<Mutation>,
    names: Names,
    durable_names: Names,
    /// The changes of names that are not durable, and the number of earlier ones.
    pending: VecDeque<Rename>,
    synced: u64,
    contents: BTreeMap<Inode, Content>,
    next_inode: u64,
    /// The time that the current step has reached by blocking its thread.
    ahead: Option<u64>,
    /// What has happened ahead of the simulation, with its time. A crash in between prevents it.
    later: VecDeque<(u64, Later)>,
}

impl Default for Volume {
    fn default() -> Self {
        let folders = ["/", "/data", "/home", "/run", "/tmp", "/var", "/var/lib", "/var/log"];
        let names: Names =
            folders.into_iter().map(|path| (path.to_owned(), Entry::Directory)).collect();
        Self {
            installed: None,
            lost: Vec::new(),
            mutation: None,
            durable_names: names.clone(),
            names,
            pending: VecDeque::new(),
            synced: 0,
            contents: BTreeMap::new(),
            next_inode: 1,
            ahead: None,
            later: VecDeque::new(),
        }
    }
}

impl Volume {
    /// Makes a mistake on purpose from this start of the machine on.
    pub(crate) fn mutate(&mut self, mutation: Mutation) {
        if mutation == Mutation::DiskLost && self.names != Self::default().names {
            let lost = vec!["all files".to_owned()];
            *self = Self { installed: self.installed, lost, ..Self::default() };
        }
        self.mutation = Some(mutation);
    }

    /// Begins a step at this time.
    pub(crate) fn begin(&mut self, now: u64) {
        while let Some((_, done)) = self.later.pop_front_if(|(at, _)| *at <= now) {
            match done {
                Later::Name(change) => self.pending.push_back(change),
                Later::Content(inode, change) => {
                    if let Some(content) = self.contents.get_mut(&inode) {
                        content.pending.push_back(change);
                    }
                }
                Later::Sync(sync) => self.make_durable(sync),
            }
        }
        self.ahead = self.later.back().map(|(at, _)| *at);
    }

    /// The current step blocks its thread until this time.
    pub(crate) const fn go_ahead(&mut self, time: u64) {
        self.ahead = Some(time);
    }

    /// Loses what a crash loses.
    pub(crate) fn crash(&mut self, entropy: &mut Entropy) {
        self.ahead = None;
        self.later.clear();
        let is_killed = entropy.next().is_multiple_of(KILL_ONE_IN);
        let kept = entropy.next() % (self.pending.len() as u64 + 1);
        for (change, number) in std::mem::take(&mut self.pending).into_iter().zip(0..) {
            if is_killed || number < kept {
                change.apply(&mut self.durable_names);
            } else {
                self.lost.push(change.text());
            }
            self.synced += 1;
        }
        self.names = self.durable_names.clone();
        for (inode, content) in &mut self.contents {
            let mut is_whole = true;
            for change in std::mem::take(&mut content.pending) {
                if is_killed {
                    change.apply(&mut content.durable);
                } else {
                    is_whole &= change.apply_partly(&mut content.durable, entropy);
                }
                content.synced += 1;
            }
            content.current.clone_from(&content.durable);
            let paths = self.names.iter().filter(|(_, entry)| **entry == Entry::File(*inode));
            let paths = paths.filter(|_| !is_whole);
            self.lost.extend(paths.map(|(path, _)| format!("bytes of {path}")));
        }
        let names = &self.names;
        self.contents.retain(|inode, _| {
            names.values().any(|entry| matches!(entry, Entry::File(named) if named == inode))
        });
    }

    /// Makes changes durable.
    pub(crate) fn sync(&mut self, sync: Sync) {
        if let (Some(Mutation::FileSyncIgnored), Sync::File { .. })
        | (Some(Mutation::DirectorySyncIgnored), Sync::Names { .. }) = (self.mutation, sync)
        {
            return;
        }
        match self.ahead {
            Some(at) => self.later.push_back((at, Later::Sync(sync))),
            None => self.make_durable(sync),
        }
    }

    fn make_durable(&mut self, sync: Sync) {
        match sync {
            Sync::File { inode, end } => {
                let Some(content) = self.contents.get_mut(&inode) else { return };
                while content.synced < end
                    && let Some(change) = content.pending.pop_front()
                {
                    change.apply(&mut content.durable);
                    content.synced += 1;
                }
            }
            Sync::Names { end } => {
                while self.synced < end
                    && let Some(change) = self.pending.pop_front()
                {
                    change.apply(&mut self.durable_names);
                    self.synced += 1;
                }
            }
        }
    }

    /// Forgets changes whose `fsync` has failed: as on Linux, a second one does not save them.
    pub(crate) fn fail(&mut self, sync: Sync) {
        if let Sync::File { inode, end } = sync
            && let Some(content) = self.contents.get_mut(&inode)
        {
            while content.synced < end && content.pending.pop_front().is_some() {
                content.synced += 1;
            }
        }
    }

    pub(crate) fn sync_of_file(&self, inode: Inode) -> Sync {
        let content = self.contents.get(&inode);
        let end = content.map_or(0, |content| content.synced + content.pending.len() as u64);
        let is_of_file = |later: &Later| matches!(later, Later::Content(of, _) if *of == inode);
        Sync::File { inode, end: end + self.count_later(is_of_file) }
    }

    pub(crate) fn sync_of_names(&self) -> Sync {
        let later = self.count_later(|later| matches!(later, Later::Name(_)));
        Sync::Names { end: self.synced + self.pending.len() as u64 + later }
    }

    fn count_later(&self, is_counted: impl Fn(&Later) -> bool) -> u64 {
        self.later.iter().filter(|(_, later)| is_counted(later)).count() as u64
    }

    fn rename_names(&mut self, change: Rename) {
        change.apply(&mut self.names);
        match self.ahead {
            Some(at) => self.later.push_back((at, Later::Name(change))),
            None => self.pending.push_back(change),
        }
    }

    /// What a path stands for, after links.
    pub(crate) fn find(&self, path: &str) -> Option<(&str, &Entry)> {
        let (mut path, mut entry) = self.names.get_key_value(path)?;
        for _ in 0..8 {
            let Entry::Link(to) = entry else { return Some((path, entry)) };
            (path, entry) = self.names.get_key_value(to)?;
        }
        None
    }

    /// What a path stands for, which may be a link.
    pub(crate) fn entry(&self, path: &str) -> Option<&Entry> {
        self.names.get(path)
    }

    fn check_parent(&self, path: &str) -> Result<(), Errno> {
        let parent = path.rsplit_once('/').map_or("/", |(parent, _)| parent);
        match self.find(if parent.is_empty() { "/" } else { parent }) {
            Some((_, Entry::Directory)) => Ok(()),
            Some(_) => Err(Errno(libc::ENOTDIR)),
            None => Err(Errno(libc::ENOENT)),
        }
    }

    /// Adds a name that does not exist.
    pub(crate) fn add(&mut self, path: &str, entry: Entry) -> Result<(), Errno> {
        if self.names.contains_key(path) {
            return Err(Errno(libc::EEXIST));
        }
        self.check_parent(path)?;
        self.rename_names(Rename::Set(path.to_owned(), entry));
        Ok(())
    }

    pub(crate) fn add_file(&mut self, path: &str) -> Result<Inode, Errno> {
        let inode = Inode(self.next_inode);
        self.add(path, Entry::File(inode))?;
        self.next_inode += 1;
        self.contents.insert(inode, Content::default());
        Ok(inode)
    }

    /// The names in a folder, without their path.
    pub(crate) fn list(&self, folder: &str) -> Vec<(String, Entry)> {
        let below = if folder == "/" { "/".to_owned() } else { format!("{folder}/") };
        let inner = self.names.range(below.clone()..);
        let inner = inner.take_while(|(path, _)| path.starts_with(&below));
        inner
            .map(|(path, entry)| (path[below.len()..].to_owned(), entry.clone()))
            .filter(|(name, _)| !name.is_empty() && !name.contains('/'))
            .collect()
    }

    pub(crate) fn remove(&mut self, path: &str, is_folder: bool) -> Result<(), Errno> {
        match self.names.get(path).ok_or(Errno(libc::ENOENT))? {
            Entry::Directory if !is_folder => return Err(Errno(libc::EISDIR)),
            Entry::Directory if !self.list(path).is_empty() => return Err(Errno(libc::ENOTEMPTY)),
            Entry::File(_) | Entry::Link(_) if is_folder => return Err(Errno(libc::ENOTDIR)),
            Entry::Directory | Entry::File(_) | Entry::Link(_) => {}
        }
        self.rename_names(Rename::Remove(path.to_owned()));
        Ok(())
    }

    pub(crate) fn rename(&mut self, from: &str, to: &str) -> Result<(), Errno> {
        let moved = self.names.get(from).ok_or(Errno(libc::ENOENT))?;
        let is_folder = *moved == Entry::Directory;
        self.check_parent(to)?;
        match self.names.get(to) {
            Some(Entry::Directory) if !is_folder => return Err(Errno(libc::EISDIR)),
            Some(Entry::Directory) if !self.list(to).is_empty() => {
                return Err(Errno(libc::ENOTEMPTY));
            }
            Some(Entry::File(_) | Entry::Link(_)) if is_folder => return Err(Errno(libc::ENOTDIR)),
            _ => {}
        }
        if from != to {
            self.rename_names(Rename::Move(from.to_owned(), to.to_owned()));
        }
        Ok(())
    }

    pub(crate) fn size(&self, inode: Inode) -> u64 {
        self.contents.get(&inode).map_or(0, |content| content.current.size() as u64)
    }

    pub(crate) fn read(&self, inode: Inode, offset: u64, out: &mut [u8]) -> usize {
        let Some(content) = self.contents.get(&inode) else { return 0 };
        let start = usize::try_from(offset).unwrap_or(usize::MAX);
        content.current.read(start, out)
    }

    pub(crate) fn write(&mut self, inode: Inode, offset: u64, data: &[u8]) -> Result<(), Errno> {
        let offset = usize::try_from(offset).map_err(|_| Errno(libc::EFBIG))?;
        self.change(inode, Change::Write { offset, data: data.into() });
        Ok(())
    }

    pub(crate) fn resize(&mut self, inode: Inode, size: u64) -> Result<(), Errno> {
        let size = usize::try_from(size).map_err(|_| Errno(libc::EFBIG))?;
        self.change(inode, Change::Resize(size));
        Ok(())
    }

    /// Whether these bytes of a file were written or reserved.
    pub(crate) fn has_space(&self, inode: Inode, bytes: Range<usize>) -> bool {
        self.contents.get(&inode).is_none_or(|content| content.current.has_space(bytes))
    }

    pub(crate) fn reserve(&mut self, inode: Inode, bytes: Range<usize>) {
        self.change(inode, Change::Reserve(bytes));
    }

    /// Gives a file the content of another one. Both share their memory.
    pub(crate) fn copy(&mut self, from: Inode, to: Inode) {
        if let Some(original) = self.contents.get(&from) {
            self.change(to, Change::Copy(original.current.clone()));
        }
    }

    fn change(&mut self, inode: Inode, change: Change) {
        if let Some(content) = self.contents.get_mut(&inode) {
            change.apply(&mut content.current);
            match self.ahead {
                Some(at) => self.later.push_back((at, Later::Content(inode, change))),
                None => content.pending.push_back(change),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_crashes(change: impl Fn(&mut Volume)) -> Vec<Option<Vec<u8>>> {
        let content = |seed| {
            let mut volume = Volume::default();
            change(&mut volume);
            volume.crash(&mut Entropy::new(seed));
            let Some((_, Entry::File(inode))) = volume.find("/a") else { return None };
            let inode = *inode;
            let mut bytes = vec![0; usize::try_from(volume.size(inode)).unwrap()];
            volume.read(inode, 0, &mut bytes);
            Some(bytes)
        };
        let mut seen: Vec<_> = (0..200).map(content).collect();
        seen.sort();
        seen.dedup();
        seen
    }

    #[test]
    fn crash_keeps_what_is_synced() {
        let seen = after_crashes(|volume| {
            let inode = volume.add_file("/a").unwrap();
            volume.write(inode, 0, b"old").unwrap();
            volume.sync(volume.sync_of_file(inode));
            volume.sync(volume.sync_of_names());
        });
        assert_eq!(seen, [Some(b"old".to_vec())]);
    }

    #[test]
    fn crash_may_lose_the_name_of_a_synced_file() {
        let seen = after_crashes(|volume| {
            let inode = volume.add_file("/a").unwrap();
            volume.write(inode, 0, b"new").unwrap();
            volume.sync(volume.sync_of_file(inode));
        });
        assert_eq!(seen, [None, Some(b"new".to_vec())]);
    }

    /// The usual mistake: a file replaces another one before its bytes are durable.
    #[test]
    fn crash_may_leave_an_empty_file_after_a_rename() {
        let seen = after_crashes(|volume| {
            let old = volume.add_file("/a").unwrap();
            volume.write(old, 0, b"old").unwrap();
            volume.sync(volume.sync_of_file(old));
            volume.sync(volume.sync_of_names());
            let new = volume.add_file("/b").unwrap();
            volume.write(new, 0, b"new").unwrap();
            volume.rename("/b", "/a").unwrap();
        });
        assert_eq!(seen, [Some(Vec::new()), Some(b"new".to_vec()), Some(b"old".to_vec())]);
    }

    #[test]
    fn crash_tears_a_write_at_a_sector() {
        let seen = after_crashes(|volume| {
            let inode = volume.add_file("/a").unwrap();
            volume.write(inode, 0, &[1; 1024]).unwrap();
            volume.sync(volume.sync_of_file(inode));
            volume.sync(volume.sync_of_names());
            volume.write(inode, 0, &[2; 1024]).unwrap();
        });
        let halves = |first, second| Some([[first; 512], [second; 512]].concat());
        assert_eq!(seen, [halves(1, 1), halves(1, 2), halves(2, 1), halves(2, 2)]);
    }
}
