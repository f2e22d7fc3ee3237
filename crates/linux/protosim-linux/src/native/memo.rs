//! Remembers what programs have done, so that they need not do it again.
//!
//! The processes of a machine are a function of the kernel's requests so far. So a hash of these
//! requests names their state, and a reply that is known for it needs no process. Such requests
//! wait in a backlog. At the first new one, the processes catch up from their latest checkpoint.
//!
//! The kernel always runs, and no caller has to say which runs begin alike. Any difference in a
//! scenario, a setting or a file that matters to a program shows as another request.
//!
//! The backlog of a whole boot would be too large. So a boot that leaves its [`Archive`] starts
//! again.
//!
//! The shrinker gains most, because its runs differ little. This file is the storage. `platform`
//! intercepts the kernel's requests, `request` turns them into values, and `archive` keeps the
//! replies of a boot in a file for later commands.

mod archive;
mod platform;
mod replies;
pub(super) mod request;

use std::collections::{BTreeMap, VecDeque};

pub(super) use self::archive::{Archive, Blob};
pub(super) use self::platform::Memoized;
pub(super) use self::replies::Replies;
use super::key::Key;
use super::platform::Processes;

/// The size of one generation of replies, in bytes.
const GENERATION: usize = 24 << 20;

/// The most checkpoints to keep. Each holds the pages that its machine has changed since the one
/// before.
const CHECKPOINTS: usize = 16;

/// All that one host remembers.
#[derive(Debug)]
pub(super) struct Memo {
    /// Whether replies and checkpoints are kept in memory.
    is_on: bool,
    /// While there is an archive, replies and checkpoints go there instead of into memory.
    pub(super) archive: Option<Archive>,
    replies: Replies,
    /// Stopped processes with their states. The most recently used ones come last.
    checkpoints: VecDeque<(Key, Processes)>,
    /// The versions of the host's files that programs have mapped.
    files: BTreeMap<String, Key>,
    /// No other host has this key, or those that follow it.
    host: Key,
    /// The latest result of [`Self::new_state`].
    last: Key,
}

impl Memo {
    pub(super) fn new() -> Self {
        let host = Key::unique();
        Self {
            is_on: false,
            archive: None,
            replies: Replies::new(GENERATION),
            checkpoints: VecDeque::new(),
            files: BTreeMap::new(),
            host,
            last: host,
        }
    }

    pub(super) const fn switch(&mut self, is_on: bool) {
        self.is_on = is_on;
    }

    /// Frees all that is in memory.
    pub(super) fn clear(&mut self) {
        self.replies.clear();
        self.checkpoints.clear();
    }

    /// A name for a state whose history is unknown.
    const fn new_state(&mut self) -> Key {
        self.last.0 = self.last.0.wrapping_add(1);
        self.last
    }

    fn get(&mut self, key: Key) -> Option<Vec<u8>> {
        if let Some(archive) = &mut self.archive {
            return archive.get(key);
        }
        self.replies.get(key)
    }

    fn insert(&mut self, key: Key, reply: &[u8]) {
        if let Some(archive) = &mut self.archive {
            return archive.insert(key, reply);
        }
        self.replies.insert(key, reply);
    }

    /// A copy of the processes in this state.
    fn checkpoint(&mut self, state: Key) -> Option<Processes> {
        let position = self.checkpoints.iter().position(|(other, _)| *other == state)?;
        self.checkpoints.make_contiguous()[position..].rotate_left(1);
        self.checkpoints.back_mut().map(|(_, processes)| processes.copy())
    }

    fn add_checkpoint(&mut self, state: Key, processes: &mut Processes) {
        if self.checkpoints.len() == CHECKPOINTS {
            self.checkpoints.pop_front();
        }
        self.checkpoints.push_back((state, processes.copy()));
    }
}
