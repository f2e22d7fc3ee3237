//! Reads the reports of protosim's plugins for pytest, JUnit and Node.js.
//!
//! A plugin writes JSON lines to `/dev/assertions`, which no test runner captures. After it has
//! reported `collected`, it waits until [`RESUME_FILE`] exists. All seeds start from a snapshot of
//! that moment, so they share the imports and the collection.

use serde::Deserialize;

use super::contacts::Contacts;
use super::results::{Results, TestStatus};

/// The file whose creation lets the tests begin. It has a JSON list of those to run, which is empty
/// for all.
pub const RESUME_FILE: &str = "/run/protosim/resume";

#[derive(Deserialize)]
struct Report {
    event: Event,
    #[serde(default)]
    test: String,
    #[serde(default)]
    text: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Event {
    Collected,
    Started,
    Passed,
    Skipped,
    Failed,
}

/// What a plugin has reported so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Plugin {
    pub(super) has_collected: bool,
    pub(super) results: Results,
}

impl Plugin {
    pub(super) fn read(&mut self, line: &str, contacts: &mut Contacts) {
        // Assertion SDKs write to the same device.
        let Ok(Report { event, test, text }) = serde_json::from_str(line) else { return };
        let status = match event {
            Event::Collected => {
                self.has_collected = true;
                return;
            }
            Event::Started => TestStatus::Running,
            Event::Passed => TestStatus::Passed,
            Event::Skipped => TestStatus::Skipped,
            Event::Failed => TestStatus::Failed(text),
        };
        contacts.on_status(&test, &status);
        self.results.record(&test, status);
    }
}
