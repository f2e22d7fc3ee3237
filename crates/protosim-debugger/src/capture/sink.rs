//! The destination of one capture. A write error closes it with a warning, and the run goes on.
//!
//! A *capture* is the output of an option such as `--logs` or `--pcap`. A closed sink ignores
//! writes, so callers need not check. If the simulator has to repeat the boot, it truncates all
//! sinks first.

use std::fs::File;
use std::io::{self, BufWriter, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use protosim_cluster::tap::warn_incomplete;
use protosim_diagnostic::Diagnostic;

/// Where a capture goes.
#[derive(Debug)]
pub enum Sink {
    /// The user has not asked for this capture, or writing it has failed.
    Closed,
    /// The user has asked for `-`.
    Stderr,
    /// A file, which writes what is still buffered when it is dropped.
    File(BufWriter<File>),
}

impl Sink {
    /// Opens the value of an option, where `-` stands for standard error.
    ///
    /// # Errors
    ///
    /// If the file cannot be created.
    pub fn create(path: Option<PathBuf>) -> Result<Self, Diagnostic> {
        let Some(path) = path else { return Ok(Self::Closed) };
        if path == Path::new("-") {
            return Ok(Self::Stderr);
        }
        let file = File::create(&path)
            .map_err(|error| format!("cannot create {}: {error}", path.display()))?;
        Ok(Self::File(BufWriter::new(file)))
    }

    /// Whether writes have any effect.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        !matches!(self, Self::Closed)
    }

    /// Appends bytes.
    pub fn write(&mut self, bytes: &[u8]) {
        let result = match self {
            Self::Closed => return,
            Self::Stderr => io::stderr().write_all(bytes),
            Self::File(file) => file.write_all(bytes),
        };
        if let Err(error) = result {
            self.close(&error);
        }
    }

    pub(super) fn flush(&mut self) {
        if let Self::File(file) = self
            && let Err(error) = file.flush()
        {
            self.close(&error);
        }
    }

    /// Discards what was written. That is impossible for a terminal or a pipe.
    pub(super) fn truncate(&mut self) {
        if let Self::File(file) = self
            && let Err(error) = file.rewind().and_then(|()| file.get_ref().set_len(0))
        {
            tracing::debug!(%error, "cannot truncate a capture, so its earlier output stays");
        }
    }

    fn close(&mut self, error: &io::Error) {
        warn_incomplete(error);
        *self = Self::Closed;
    }
}
