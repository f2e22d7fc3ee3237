//! Collects the reports of panics from the output of a program in Go or Rust.
//!
//! A test can pass although another thread has panicked, so its runner's results do not mention that.

use super::origin::{self, LibraryError};

const LINES_MAX: usize = 32;

/// The start of the first report. The later panics often follow from the first one.
#[derive(Clone, Debug, Default)]
pub(super) struct Panics {
    report: Vec<String>,
}

impl Panics {
    pub(super) fn read(&mut self, line: &str) {
        let has_begun = !self.report.is_empty() || origin::begins_panic(line);
        if has_begun && self.report.len() < LINES_MAX {
            self.report.push(line.to_owned());
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.report.is_empty()
    }

    /// The first panic in the output, if it comes from the code under test.
    pub(super) fn library_error(&self, test: &str) -> Option<LibraryError> {
        // The summary of libtest follows the output of the test.
        let lines = self.report.iter().map(String::as_str).take_while(|line| *line != "successes:");
        origin::library_error(&Vec::from_iter(lines), test)
    }
}
