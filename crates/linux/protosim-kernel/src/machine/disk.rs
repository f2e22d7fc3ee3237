//! The methods that inject disk faults, and that control how much a power loss destroys.
//!
//! The simulator calls them between two runs of a machine. All settings belong to the disk, so they
//! survive a power loss. A *phrase* is a piece of English text for the failure report.

use super::Machine;
use crate::fs::{self, DiskFault, Persistence};
use crate::random::Seed;

impl Machine {
    /// Lets a power loss do all that POSIX allows, and tear a sector. By default it does only what
    /// ext4, xfs or btrfs can do. Each phrase of [`lose_power`](Self::lose_power) about a loss that
    /// needs this setting ends with [`STRICT_ONLY`](crate::STRICT_ONLY).
    pub const fn set_strict(&mut self, is_strict: bool) {
        self.kernel.fs.disk.is_strict = is_strict;
    }

    /// Sets what power losses keep of the unsynced changes.
    pub fn set_persistence(&mut self, persistence: Persistence) {
        self.kernel.fs.disk.persistence = persistence;
    }

    /// Lets the name and the contents of a file survive power losses, as if they had been synced.
    pub fn spare(&mut self, path: &str) {
        self.kernel.fs.disk.spared.insert(path.to_owned());
    }

    /// Starts or ends a fault of the disk.
    pub fn set_disk_fault(&mut self, fault: DiskFault, is_on: bool) {
        fs::set_fault(&mut self.kernel, fault, is_on);
    }

    /// Fills the disk up to `free_bytes`, rounded down to whole pages, unless it is limited already.
    /// `None` ends the limit.
    ///
    /// A write that does not fit is partial, and then `ENOSPC` follows. Overwrites and renames
    /// still work, and programs can use the space that they free.
    pub fn limit_disk_space(&mut self, free_bytes: Option<u64>) {
        fs::limit_space(&mut self.kernel, free_bytes);
    }

    /// As [`limit_disk_space`](Self::limit_disk_space), but there is room again as soon as this
    /// many `calls` have failed or were cut short.
    pub fn limit_disk_space_briefly(&mut self, free_bytes: u64, calls: u32) {
        self.limit_disk_space(Some(free_bytes));
        self.kernel.fs.disk.failures_left = Some(calls);
    }

    /// Takes the phrases about the calls that the disk has failed, such as
    /// `` `fsync` of /data/log fails with EIO ``. A program may end itself after one of them.
    pub fn disk_errors(&mut self) -> Vec<String> {
        std::mem::take(&mut self.kernel.fs.disk.errors).into_iter().collect()
    }

    /// The number and the path of the latest change of a file or a name that a power loss may undo,
    /// if that number is above `seen`. Writes to shared mappings do not count.
    #[must_use]
    pub fn unsynced_since(&self, seen: u64) -> Option<(u64, String)> {
        fs::unsynced_since(&self.kernel, seen)
    }

    /// Sets the time that later syncs take, in percent of the usual one. That is 0.1 to 1.1 ms, and
    /// up to 20 ms for one sync in 32.
    pub const fn set_disk_latency(&mut self, percent: u32) {
        self.kernel.fs.disk.latency = percent;
    }

    /// Corrupts one sector of a file that a program has written below `directory`. Returns a phrase
    /// for a report, or nothing if no such file has data on the disk.
    ///
    /// Programs see it at once, unless the page is dirty or mapped. A write of the page repairs it.
    pub fn decay(&mut self, directory: &str, seed: u64) -> Option<String> {
        fs::decay(&mut self.kernel, directory, Seed(seed))
    }
}
