//! File descriptors, and the open files behind them.

use std::collections::VecDeque;

use super::epoll::{Epoll, Watch};
use super::files::OpenFile;
use super::names::{Family, Scope};
use super::tcp::ConnectionId;
use super::udp::Mailbox;
use super::{Errno, Kernel};

/// Descriptors of simulated machines start here, far above real ones.
pub(crate) const FIRST: i32 = 1 << 24;

/// An open file. Several descriptors may share it.
#[derive(Debug)]
pub(crate) struct File {
    pub(super) kind: Kind,
    /// The number of descriptors.
    descriptors: u32,
    /// The epolls that watch it.
    pub(super) watches: Vec<Watch>,
    /// Whether calls return at once instead of waiting.
    pub(crate) is_nonblocking: bool,
}

#[derive(Debug)]
pub(super) enum Kind {
    Epoll(Epoll),
    /// The counter of an eventfd.
    Event(u64),
    /// A TCP socket that is neither connected nor listens, with its port or 0.
    Socket {
        family: Family,
        scope: Scope,
        port: u16,
    },
    Listener {
        family: Family,
        scope: Scope,
        port: u16,
        waiting: VecDeque<ConnectionId>,
        most: usize,
    },
    Stream {
        family: Family,
        connection: ConnectionId,
    },
    Datagrams(Mailbox),
    File(OpenFile),
}

/// Identifies an open file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileId(usize);

/// The descriptors and open files of a machine. Both are reused.
#[derive(Debug, Default)]
pub(crate) struct Descriptors {
    table: Vec<Option<FileId>>,
    files: Vec<Option<File>>,
    free_descriptors: Vec<usize>,
    free_files: Vec<usize>,
}

impl Descriptors {
    fn open(&mut self, kind: Kind, is_nonblocking: bool) -> (i32, FileId) {
        let file = File { kind, descriptors: 1, watches: Vec::new(), is_nonblocking };
        let id = match self.free_files.pop() {
            Some(place) => {
                self.files[place] = Some(file);
                FileId(place)
            }
            None => {
                self.files.push(Some(file));
                FileId(self.files.len() - 1)
            }
        };
        (self.descriptor(id), id)
    }

    fn descriptor(&mut self, id: FileId) -> i32 {
        let place = match self.free_descriptors.pop() {
            Some(place) => {
                self.table[place] = Some(id);
                place
            }
            None => {
                self.table.push(Some(id));
                self.table.len() - 1
            }
        };
        FIRST + i32::try_from(place).expect("a machine has few descriptors")
    }

    pub(super) fn id(&self, fd: i32) -> Result<FileId, Errno> {
        let place = usize::try_from(fd - FIRST).map_err(|_| Errno(libc::EBADF))?;
        self.table.get(place).copied().flatten().ok_or(Errno(libc::EBADF))
    }

    pub(super) fn file(&mut self, id: FileId) -> Option<&mut File> {
        self.files[id.0].as_mut()
    }

    pub(super) fn get(&self, id: FileId) -> Option<&File> {
        self.files[id.0].as_ref()
    }

    pub(super) fn files(&self) -> impl Iterator<Item = (FileId, &File)> {
        let files = self.files.iter().enumerate();
        files.filter_map(|(place, file)| Some((FileId(place), file.as_ref()?)))
    }
}

impl Kernel {
    pub(super) fn open(&mut self, kind: Kind, is_nonblocking: bool) -> (i32, FileId) {
        self.descriptors.open(kind, is_nonblocking)
    }

    /// The open file behind a descriptor.
    pub(crate) fn file(&mut self, fd: i32) -> Result<&mut File, Errno> {
        let id = self.descriptors.id(fd)?;
        self.descriptors.file(id).ok_or(Errno(libc::EBADF))
    }

    pub(crate) fn duplicate(&mut self, fd: i32) -> Result<i32, Errno> {
        let id = self.descriptors.id(fd)?;
        self.file(fd)?.descriptors += 1;
        Ok(self.descriptors.descriptor(id))
    }

    pub(crate) fn close(&mut self, fd: i32) -> Result<(), Errno> {
        let id = self.descriptors.id(fd)?;
        let place = usize::try_from(fd - FIRST).map_err(|_| Errno(libc::EBADF))?;
        self.descriptors.table[place] = None;
        self.descriptors.free_descriptors.push(place);
        let file = self.file_mut(id);
        file.descriptors -= 1;
        if file.descriptors > 0 {
            return Ok(());
        }
        let closed = self.descriptors.files[id.0].take();
        self.descriptors.free_files.push(id.0);
        if self.is_dead || self.is_ending {
            return Ok(());
        }
        match closed.map(|file| file.kind) {
            Some(Kind::Stream { connection, .. }) => self.close_connection(connection),
            Some(Kind::Listener { waiting, .. }) => {
                waiting.into_iter().for_each(|connection| self.abort(connection));
            }
            Some(Kind::Epoll(_)) => self.forget_epoll(id),
            Some(Kind::Event(_) | Kind::Socket { .. } | Kind::Datagrams(_) | Kind::File(_))
            | None => {}
        }
        Ok(())
    }

    pub(super) fn file_mut(&mut self, id: FileId) -> &mut File {
        self.descriptors.file(id).expect("a descriptor refers to an open file")
    }
}
