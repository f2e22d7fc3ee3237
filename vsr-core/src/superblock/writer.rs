//! Writes versions of the superblock: two copies first, and the other two when those are durable.

use alloc::vec::Vec;

use super::{Superblock, checksum_of, end_copy};
use crate::checksum::Checksum;
use crate::configuration::Configuration;
use crate::io::{Effects, Zone};
use crate::token::{Subject, Tokens};

/// Writes one version of the superblock at a time. If several versions are waiting, it writes only
/// the newest one.
#[derive(Debug)]
pub struct SuperblockWriter {
    /// The content of all four copies.
    durable: Superblock,
    /// The checksum of the durable superblock, if it was written here.
    durable_checksum: Option<Checksum>,
    /// The version that is being written, and its progress.
    writing: Option<Writing>,
    /// The next version.
    waiting: Option<Superblock>,
    copy_size: u64,
    /// The shared bytes of the version that is being written.
    bytes: Vec<u8>,
}

#[derive(Debug)]
struct Writing {
    version: Superblock,
    checksum: Checksum,
    /// The first copy of the active pair: 0 or 2.
    pair: u32,
    /// The number of active writes of the pair.
    left: u8,
}

impl SuperblockWriter {
    /// A writer for a disk with `durable` on at least one copy.
    #[must_use]
    pub fn new(configuration: &Configuration, durable: Superblock) -> Self {
        let copy_size = Superblock::copy_size(configuration);
        Self {
            durable,
            durable_checksum: None,
            writing: None,
            waiting: None,
            copy_size,
            bytes: Vec::new(),
        }
    }

    /// The durable version.
    #[must_use]
    pub const fn durable(&self) -> &Superblock {
        &self.durable
    }

    /// The newest requested version.
    #[must_use]
    pub fn newest(&self) -> &Superblock {
        match (&self.waiting, &self.writing) {
            (Some(waiting), _) => waiting,
            (None, Some(writing)) => &writing.version,
            (None, None) => &self.durable,
        }
    }

    /// Whether the newest requested version is durable.
    #[must_use]
    pub const fn is_idle(&self) -> bool {
        self.writing.is_none()
    }

    /// Requests a write of `version`. Its sequence number and parent are set here.
    pub fn write(&mut self, version: Superblock, tokens: &mut Tokens, effects: &mut Effects) {
        assert!(version.log_view <= version.view);
        assert!(version.view >= self.newest().view);
        assert!(version.log_view >= self.newest().log_view);
        assert!(version.checkpoint_op() >= self.newest().checkpoint_op());
        self.waiting = Some(version);
        if self.writing.is_none() {
            self.begin_next(tokens, effects);
        }
    }

    /// Handles a durable copy. Returns whether a whole version is durable now.
    pub fn on_written(&mut self, copy: u32, tokens: &mut Tokens, effects: &mut Effects) -> bool {
        let writing = self.writing.as_mut().expect("a version is being written");
        assert!(copy == writing.pair || copy == writing.pair + 1);
        assert!(writing.left > 0);
        writing.left -= 1;
        if writing.left > 0 {
            return false;
        }
        if writing.pair == 0 {
            writing.pair = 2;
            writing.left = 2;
            write_pair(&self.bytes, 2, self.copy_size, tokens, effects);
            return false;
        }
        let written = self.writing.take().expect("checked above");
        self.durable = written.version;
        self.durable_checksum = Some(written.checksum);
        if self.waiting.is_some() {
            self.begin_next(tokens, effects);
        }
        true
    }

    fn begin_next(&mut self, tokens: &mut Tokens, effects: &mut Effects) {
        assert!(self.writing.is_none());
        let mut version = self.waiting.take().expect("a version is waiting");
        version.sequence = self.durable.sequence + 1;
        version.parent = self.durable_checksum.unwrap_or_else(|| checksum_of(&self.durable));
        self.bytes.clear();
        let checksum = version.encode_version(&mut self.bytes);
        write_pair(&self.bytes, 0, self.copy_size, tokens, effects);
        self.writing = Some(Writing { version, checksum, pair: 0, left: 2 });
    }
}

fn write_pair(
    version: &[u8],
    pair: u32,
    copy_size: u64,
    tokens: &mut Tokens,
    effects: &mut Effects,
) {
    for copy in pair..pair + 2 {
        let token = tokens.next(Subject::SuperblockCopy(copy));
        let offset = u64::from(copy) * copy_size;
        effects.write(token, Zone::Superblock, offset, |bytes| {
            bytes.extend_from_slice(version);
            end_copy(copy, bytes);
        });
    }
}
