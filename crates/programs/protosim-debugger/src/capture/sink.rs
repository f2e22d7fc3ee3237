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
    /// A descriptor such as `/dev/stdout`, which may have other output too.
    Descriptor(File),
}

/// Whether a text begins with the virtual time, as each line of `--logs` and `--strace` does.
fn is_log(head: &str) -> bool {
    let line = head.strip_prefix("boot ").unwrap_or(head);
    let time = line.split_once("s ").and_then(|(time, _)| time.split_once('.'));
    time.is_some_and(|(seconds, micros)| {
        seconds.parse::<u64>().is_ok() && micros.len() == 6 && micros.parse::<u32>().is_ok()
    })
}

/// Checks that the value of an `option` would replace only a file of this `kind`.
pub(super) fn check(
    option: &str,
    path: Option<&Path>,
    kind: &str,
    is_that_kind: impl FnOnce(&str) -> bool,
) -> Result<(), Diagnostic> {
    let Some(path) = path.filter(|path| *path != Path::new("-")) else { return Ok(()) };
    protosim_files::check_output(path, kind, is_that_kind)
        .map_err(|error| format!("{option}: cannot write {}: {error}", path.display()).into())
}

impl Sink {
    /// Checks the value of an `option` that writes lines, before any sink is created.
    ///
    /// # Errors
    ///
    /// If the path has a file that no such option has written.
    pub fn check_log(option: &str, path: Option<&Path>) -> Result<(), Diagnostic> {
        check(option, path, "an earlier log of protosim", is_log)
    }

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
        let open = || match protosim_files::open_descriptor(&path)? {
            Some(stream) => Ok(Self::Descriptor(stream)),
            None => File::create(&path).map(|file| Self::File(BufWriter::new(file))),
        };
        open().map_err(|error| format!("cannot create {}: {error}", path.display()).into())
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
            Self::Descriptor(stream) => stream.write_all(bytes),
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

#[cfg(test)]
mod tests {
    use super::is_log;

    #[test]
    fn a_log_begins_with_the_virtual_time() {
        assert!(is_log("boot 0.000125s db starts\n") && is_log("12.500000s command done\n"));
        for other in ["2026-01-01 12:00:00.000125 INFO starts now", "0.5s passed", "boot it"] {
            assert!(!is_log(other), "{other}");
        }
    }
}
