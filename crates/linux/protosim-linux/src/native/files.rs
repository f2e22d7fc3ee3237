//! The read-only view of the host's files. The simulated kernel reads executables, libraries and
//! container images through it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use protosim_kernel::platform::HostFile;
use tracing::debug;

use super::key::{Key, Table};
use super::mapped_file::MappedFile;
use crate::HostView;

/// The unit of the read cache, in bytes. The cache starts over when it is full.
const BLOCK: usize = 1 << 14;
const BLOCKS_MAX: usize = 1024;

/// One worker's cache of the view that all workers share, so that a system call takes no lock.
#[derive(Debug)]
pub(super) struct HostFiles {
    view: Arc<HostView>,
    /// The files of which the view knows that their contents are used.
    dependencies: RefCell<Table<()>>,
    files: Table<Option<HostFile>>,
    directories: BTreeMap<String, Vec<String>>,
    /// The file that was read last.
    open: Option<(String, File)>,
    /// The parts of files that were read lately. Each start of a program reads the same ones.
    blocks: Table<Vec<u8>>,
}

impl HostFiles {
    pub(super) fn new(view: Arc<HostView>) -> Self {
        Self {
            view,
            dependencies: RefCell::default(),
            files: Table::default(),
            directories: BTreeMap::new(),
            open: None,
            blocks: Table::default(),
        }
    }

    /// Call this before the contents of a file are read or mapped.
    pub(super) fn depend_on(&self, path: &str) {
        if self.dependencies.borrow_mut().insert(Key::of_bytes(path.as_bytes()), ()).is_none() {
            self.view.depend_on(path);
        }
    }

    /// The kind and the size of a file. `None` if programs cannot see it.
    pub(super) fn file(&mut self, path: &str) -> Option<HostFile> {
        if let Some(known) = self.files.get(&Key::of_bytes(path.as_bytes())) {
            return known.clone();
        }
        let file = self.view.file(path);
        self.files.insert(Key::of_bytes(path.as_bytes()), file.clone());
        file
    }

    pub(super) fn permissions(&self, path: &str) -> Option<protosim_kernel::Permissions> {
        self.view.permissions(path)
    }

    /// The sorted names in a directory.
    pub(super) fn directory(&mut self, path: &str) -> Vec<String> {
        let list = || self.view.directory(path);
        self.directories.entry(path.to_owned()).or_insert_with(list).clone()
    }

    /// Like `pread`. Returns the number of bytes, or `None` after an error.
    pub(super) fn read(&mut self, path: &str, offset: u64, bytes: &mut [u8]) -> Option<usize> {
        let mut count = 0;
        while count < bytes.len() {
            let position = offset + count as u64;
            let skipped = position as usize % BLOCK;
            let mut rest =
                self.block(path, position - skipped as u64)?.get(skipped..).unwrap_or_default();
            match rest.read(&mut bytes[count..]).ok()? {
                0 => break,
                more => count += more,
            }
        }
        Some(count)
    }

    fn block(&mut self, path: &str, offset: u64) -> Option<&[u8]> {
        let key = Key::of(&(path, offset));
        if !self.blocks.contains_key(&key) {
            let mut bytes = [0; BLOCK];
            let result = self.read_file(path, offset, &mut bytes);
            let count = result
                .inspect_err(|error| debug!(path, %error, "cannot read a file of the host"))
                .ok()?;
            if self.blocks.len() == BLOCKS_MAX {
                self.blocks.clear();
            }
            self.blocks.insert(key, bytes[..count].to_vec());
        }
        self.blocks.get(&key).map(Vec::as_slice)
    }

    fn read_file(&mut self, path: &str, offset: u64, bytes: &mut [u8]) -> io::Result<usize> {
        if self.open.as_ref().is_none_or(|(open, _)| open != path) {
            self.depend_on(path);
            self.open = Some((path.to_owned(), File::open(path)?));
        }
        let (_, file) = self.open.as_ref().expect("the file is open");
        let mut count = 0;
        while count < bytes.len() {
            match file.read_at(&mut bytes[count..], offset + count as u64)? {
                0 => break,
                more => count += more,
            }
        }
        Ok(count)
    }

    /// The contents of a file, which may be large.
    pub(super) fn map(&self, path: &str) -> io::Result<MappedFile> {
        self.depend_on(path);
        MappedFile::open(path)
    }
}
