//! Measures how much of the host's memory the files of a machine occupy.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::FileSystem;
use super::file::File;
use super::tree::{Ino, Inode};
use crate::abi::*;
use crate::host_memory::INODE_BYTES;

impl File {
    /// The bytes of the cache, of the disk where it differs, of the log and of a mapped copy.
    fn host_bytes(&self) -> u64 {
        let mut cached = self.cache.pages.iter().peekable();
        let only_on_disk = self.disk.pages.iter().filter(|(number, page)| {
            while cached.next_if(|(other, _)| other < number).is_some() {}
            !cached.peek().is_some_and(|(_, other)| Arc::ptr_eq(page, other))
        });
        let copies = if self.mirror.is_some() { 2 } else { 1 };
        (copies * self.cache.pages.len() + only_on_disk.count()) as u64 * PAGE + self.weight
    }
}

impl Inode {
    fn host_bytes(&self) -> u64 {
        let attributes: usize = self.attributes.values().map(Vec::len).sum();
        INODE_BYTES * u64::from(self.links.max(1))
            + attributes as u64
            + self.file().map_or(0, File::host_bytes)
    }
}

impl FileSystem {
    /// A number that grows with each new inode, and with each change of a name.
    pub(crate) const fn changes(&self) -> u64 {
        self.tree.last() + self.tree.sequence
    }

    /// The bytes of all inodes, including deleted ones that a power loss could bring back.
    pub(crate) fn host_bytes(&self) -> u64 {
        self.tree.nodes.values().map(|inode| inode.host_bytes()).sum()
    }

    /// The path and the bytes of the largest file. If that is only a small part of the whole, the
    /// directory whose own files are the largest takes its place.
    pub(crate) fn largest_part(&self) -> (String, u64) {
        const SMALL_PART: u64 = 10;

        let sizes = self.tree.nodes.iter().map(|(ino, inode)| (inode.host_bytes(), *ino));
        let (bytes, ino) = sizes.max().expect("there is a root");
        if bytes * SMALL_PART >= self.host_bytes() {
            return (self.tree.display(ino), bytes);
        }

        let mut directories = BTreeMap::<Ino, u64>::new();
        for inode in self.tree.nodes.values() {
            *directories.entry(inode.parent).or_default() += inode.host_bytes();
        }
        let (ino, bytes) =
            directories.into_iter().max_by_key(|(_, bytes)| *bytes).expect("there is a root");
        (format!("the directory {}", self.tree.display(ino)), bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::super::file::{Change, Edit};
    use super::*;

    #[test]
    fn a_page_that_the_cache_and_the_disk_share_counts_once() {
        let mut file = File::with(&[1; 3 * PAGE as usize]);
        assert_eq!(file.host_bytes(), 3 * PAGE);

        let edit = Edit::Write(PAGE, [2].into());
        file.apply(&edit);
        file.log(Change { sequence: 1, call: Sysno::write, edit });
        assert_eq!(file.host_bytes(), 4 * PAGE + file.weight);

        file.write_back(1);
        assert_eq!(file.host_bytes(), 3 * PAGE);
    }

    #[test]
    fn holes_count_as_nothing() {
        let mut file = File::default();
        file.apply(&Edit::Grow(1 << 40));
        assert_eq!(file.host_bytes(), 0);
    }
}
