//! The disk of a node, whose reads and writes fail while the tests ask for it.

use std::env;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use rustix::io::Errno;
use vsr_core::io::Zone;
use vsr_core::jitter::Jitter;
use vsr_node::storage::{Files, Part, Storage};

/// The variable with the path of the file that [`DiskErrors`] are read from.
pub(crate) const ERRORS_PATH: &str = "VSR_CHAOS_DISK_ERRORS";

/// The percentages of operations that fail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskErrors {
    /// Of reads.
    pub reads: u8,
    /// Of writes and flushes.
    pub writes: u8,
}

/// The files of a node in a test.
#[derive(Debug)]
pub struct FailingFiles {
    files: Files,
    errors: Option<PathBuf>,
    jitter: Mutex<Jitter>,
}

impl FailingFiles {
    /// The environment of the process says where the tests ask for errors.
    #[must_use]
    pub fn new(files: Files) -> Self {
        let errors = env::var_os(ERRORS_PATH).map(PathBuf::from);
        Self { files, errors, jitter: Mutex::new(Jitter::new(u64::from(std::process::id()))) }
    }

    /// Fails as often as the tests ask for now.
    fn check(&self, rate: impl FnOnce(DiskErrors) -> u8) -> io::Result<()> {
        let errors = self.errors.as_ref().and_then(|path| fs::read_to_string(path).ok());
        let Some(errors) = errors.and_then(|text| DiskErrors::parse(&text)) else { return Ok(()) };
        let mut jitter = self.jitter.lock().unwrap_or_else(PoisonError::into_inner);
        if jitter.below(100) < rate(errors).into() { Err(Errno::IO.into()) } else { Ok(()) }
    }
}

impl DiskErrors {
    fn parse(text: &str) -> Option<Self> {
        let (reads, writes) = text.split_once(' ')?;
        Some(Self { reads: reads.parse().ok()?, writes: writes.parse().ok()? })
    }

    pub(crate) fn encode(self) -> String {
        format!("{} {}", self.reads, self.writes)
    }
}

impl Storage for FailingFiles {
    fn read(&self, zone: Zone, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.check(|errors| errors.reads)?;
        self.files.read(zone, offset, bytes)
    }

    fn write(&self, zone: Zone, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.check(|errors| errors.writes)?;
        self.files.write(zone, offset, bytes)
    }

    fn sync(&self, part: Part) -> io::Result<()> {
        self.check(|errors| errors.writes)?;
        self.files.sync(part)
    }
}
