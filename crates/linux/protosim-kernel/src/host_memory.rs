//! Limits how much of the host's memory the files, the queues and the output of a run may occupy.
//!
//! Pages are shared between the cache and the disk, and a deleted file stays until its deletion is
//! durable. So the kernel keeps no running total. It notes how much may have been added, and
//! measures everything once that is enough to matter. This only reads the kernel's state, so it
//! cannot change a run that stays below the limit.

use crate::kernel::Kernel;
use crate::platform::Failure;

/// The memory of an inode with its name, roughly.
pub(crate) const INODE_BYTES: u64 = 1024;

/// The memory of a line of output besides its text, roughly.
const LINE_BYTES: u64 = 64;

/// A measurement is due when this fraction of the limit may have been added.
const STEPS_TO_LIMIT: u64 = 128;

/// A measurement visits each page, so it also waits for this fraction of the previous result.
const STEPS_TO_DOUBLE: u64 = 16;

/// What a machine occupies in the host's memory, in bytes. It survives a power loss.
#[derive(Clone, Debug)]
pub(crate) struct HostMemory {
    /// The limit for all machines of the run together.
    pub(crate) limit: u64,
    /// The part of the limit that the other machines have taken.
    pub(crate) elsewhere: u64,
    /// The largest measurement of the files and the queues so far.
    peak: u64,
    /// All output so far. Reports and checks may keep every line.
    output: u64,
    /// What may have been added to files and queues since the last measurement.
    added: u64,
    /// The number of changes of the file system at the last measurement.
    changes: u64,
    /// The path and the size of a file of the host that was too large to be copied.
    refused: Option<(String, u64)>,
}

impl Default for HostMemory {
    fn default() -> Self {
        Self {
            limit: u64::MAX,
            elsewhere: 0,
            peak: 0,
            output: 0,
            added: 0,
            changes: 0,
            refused: None,
        }
    }
}

impl HostMemory {
    /// The part of the limit that this machine has taken.
    pub(crate) const fn used(&self) -> u64 {
        self.peak + self.output
    }

    /// Notes that a file or a queue may have grown.
    pub(crate) const fn add(&mut self, bytes: u64) {
        self.added += bytes;
    }

    /// Counts a line of output with this length.
    pub(crate) const fn add_line(&mut self, length: usize) {
        self.output += LINE_BYTES + length as u64;
    }

    /// Whether a whole file may be copied from the host. If not, the next [`check`] fails.
    pub(crate) fn admits(&mut self, path: &str, size: u64) -> bool {
        self.add(size);
        if size > self.limit {
            self.peak = self.peak.max(size);
            self.refused = Some((path.to_owned(), size));
        }
        self.refused.is_none()
    }
}

/// Fails if the run has exceeded its limit. This is cheap enough to follow each system call.
pub(crate) fn check(kernel: &mut Kernel) -> Result<(), Failure> {
    let Kernel { host_memory: memory, fs, net, .. } = kernel;
    let added = memory.added + fs.changes().saturating_sub(memory.changes) * INODE_BYTES;
    if added > (memory.limit / STEPS_TO_LIMIT).max(memory.peak / STEPS_TO_DOUBLE) {
        memory.peak = memory.peak.max(fs.host_bytes() + net.queued_bytes());
        memory.added = 0;
        memory.changes = fs.changes();
    }
    if memory.used() + memory.elsewhere <= memory.limit {
        return Ok(());
    }
    Err(Failure::FilesLimit(memory.limit, largest_part(kernel).into()))
}

/// Names what has taken the most memory, with its size.
#[cold]
fn largest_part(kernel: &Kernel) -> String {
    let memory = &kernel.host_memory;
    let parts = [
        memory.refused.clone().unwrap_or_else(|| kernel.fs.largest_part()),
        ("the output of the programs".to_owned(), memory.output),
        ("unread data in pipes and sockets".to_owned(), kernel.net.queued_bytes()),
    ];
    let (name, bytes) = parts.into_iter().max_by_key(|(_, bytes)| *bytes).unwrap_or_default();
    let mut text = format!("{name} takes {} MiB", bytes >> 20);
    if memory.elsewhere >> 20 > 0 {
        text += &format!(", and the other machines take {} MiB", memory.elsewhere >> 20);
    }
    text
}
