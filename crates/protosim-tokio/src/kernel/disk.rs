//! Writes to the disk of the simulation. Each one stands for an `fsync`, which takes as long, fails
//! with it, and is a moment at which faults can aim.

use std::collections::BTreeMap;

use protosim_engine::engine::{DiskError, DiskFailureMode, WriteFault};

use super::Kernel;

#[derive(Debug, Default)]
pub(crate) struct Disk {
    /// What a fault makes fail in this step.
    pub(crate) failure: DiskFailureMode,
    last: u64,
    started: Vec<u64>,
    /// Whether the writes that a thread waits for have succeeded.
    done: BTreeMap<u64, Option<bool>>,
}

impl Disk {
    pub(crate) fn is_full(&self) -> bool {
        self.failure.writes == Some(WriteFault::Full)
    }

    /// Starts a write, and returns its token.
    pub(crate) fn start(&mut self) -> u64 {
        self.last += 1;
        self.started.push(self.last);
        self.done.insert(self.last, None);
        self.last
    }

    /// No thread waits for this write.
    pub(crate) fn ignore(&mut self, token: u64) {
        self.done.remove(&token);
    }

    /// Whether a write has succeeded that is complete.
    pub(crate) fn finish(&mut self, token: u64) -> bool {
        self.done.remove(&token).flatten().unwrap_or(false)
    }

    /// The writes that begin in this step, with their bytes.
    pub(crate) fn leaving(&mut self) -> impl Iterator<Item = (u64, [u8; 8])> {
        self.started.drain(..).map(|token| (token, token.to_le_bytes()))
    }
}

impl Kernel {
    pub(crate) fn disk_answered(&mut self, token: u64, result: Result<(), DiskError>) {
        if let Some(done) = self.disk.done.get_mut(&token) {
            // Bytes get their space when they are written, so `fsync` needs none.
            *done = Some(matches!(result, Ok(()) | Err(DiskError::Full)));
            self.threads.disk_answered(token);
        }
    }
}
