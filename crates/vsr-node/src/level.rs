//! Feature levels, for rolling upgrades that add operations to a service.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::watch;

use crate::log_name;

/// The feature level of a node: it says which operations may be in its log. Clones share it.
///
/// An old program would execute a new operation differently, so it must never get one. A new
/// program therefore requests only the operations of its current level, which begins at 1. Old and
/// new programs can share a cluster, and a node can return to the old one.
///
/// When all nodes run the new program, one of them calls [`Level::raise`]. There is no way back
/// then. Three rules keep the operations of a level away from nodes with a lower one:
///
/// 1. The level is durable before it is used. A program refuses a directory with an unknown level.
/// 2. A replica sends messages only to replicas with the same level. A client sends requests only
///    to replicas with at least its level.
/// 3. A replica adopts a higher level from another one of its cluster, if it knows that level.
///
/// So a node with an old program is cut off as by a partition, until it runs the new one.
/// [`Files::level`](crate::storage::Files::level) and [`TcpOptions`](crate::transport::TcpOptions)
/// apply the rules.
#[derive(Clone, Debug)]
pub struct Level(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    current: watch::Sender<u8>,
    newest: u8,
    /// The lock orders the changes.
    directory: Mutex<Option<PathBuf>>,
}

impl Default for Level {
    fn default() -> Self {
        Self::fixed(1)
    }
}

impl Level {
    /// A level that never changes, for a client without a node. 0 counts as 1.
    #[must_use]
    pub fn fixed(level: u8) -> Self {
        Self::new(level.max(1), level.max(1), None)
    }

    pub(crate) fn of_directory(directory: &Path, newest: u8) -> io::Result<Self> {
        let level = log_name::level(directory)?;
        if level > newest {
            return Err(unknown(level, newest));
        }
        Ok(Self::new(level, newest, Some(directory.to_owned())))
    }

    fn new(level: u8, newest: u8, directory: Option<PathBuf>) -> Self {
        let (current, directory) = (watch::Sender::new(level), Mutex::new(directory));
        Self(Arc::new(Shared { current, newest, directory }))
    }

    /// The current level.
    #[must_use]
    pub fn get(&self) -> u8 {
        *self.0.current.borrow()
    }

    pub(crate) fn newest(&self) -> u8 {
        self.0.newest
    }

    /// Raises the level for good, unless it is as high already. It blocks for one flush.
    ///
    /// # Errors
    ///
    /// When the program does not know the level, or the directory cannot be changed.
    pub fn raise(&self, level: u8) -> io::Result<()> {
        let directory = self.0.directory.lock().unwrap_or_else(PoisonError::into_inner);
        if level <= self.get() {
            return Ok(());
        }
        let directory = directory.as_ref().filter(|_| level <= self.newest());
        log_name::raise(directory.ok_or_else(|| unknown(level, self.newest()))?, level)?;
        self.0.current.send_replace(level);
        Ok(())
    }

    /// Waits until the level is higher than `level`.
    pub(crate) async fn exceeds(&self, level: u8) {
        let mut current = self.0.current.subscribe();
        let _never_closed = current.wait_for(|current| *current > level).await.is_ok();
    }
}

fn unknown(level: u8, newest: u8) -> io::Error {
    let text = format!("level {level} needs a newer version: this one knows levels up to {newest}");
    io::Error::new(io::ErrorKind::Unsupported, text)
}
