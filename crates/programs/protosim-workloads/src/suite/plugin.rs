//! The reports of protosim's plugins for test runners.
//!
//! `docs/internals/plugins.md` describes the protocol.

use std::collections::BTreeMap;

use protosim_cluster::machine::{Event, Machine};
use protosim_cluster::suite::Variation;
use serde::Deserialize;

use super::results::TestStatus;

/// The file whose creation lets the tests begin. It has a JSON list of those to run, which is empty
/// for all.
pub const RESUME_FILE: &str = "/run/protosim/resume";

pub(super) fn write_resume_file(machine: &mut Machine, tests: &[String]) {
    let list = serde_json::to_vec(tests).expect("strings are valid JSON");
    if let Err(error) = machine.kernel.install(RESUME_FILE, Some(&list), 0o644) {
        machine.emit(Event::Aborted(error.to_string()));
    }
}

/// The line with which a plugin says that an assertion has just failed. It gets no answer.
pub(super) const FAILED_CHECK: &str = r#"{"event": "check"}"#;

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Report {
    pub(super) event: PluginEvent,
    #[serde(default)]
    pub(super) test: String,
    #[serde(default)]
    pub(super) text: String,
    pub(super) file: Option<String>,
    /// Whether the report's error is that of the latest [`FAILED_CHECK`].
    #[serde(default)]
    pub(super) is_check: bool,
    /// What the plugin knows better than the kernel, which also sees the threads of a runtime.
    #[serde(default)]
    pub(super) uses: BTreeMap<Variation, bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum PluginEvent {
    Collected,
    Started,
    Ready,
    Passed,
    Skipped,
    Failed,
}

impl Report {
    /// `None` for the line of an assertion SDK, which writes to the same device.
    pub(super) fn parse(line: &str) -> Option<Self> {
        serde_json::from_str(line).ok()
    }

    /// The new status of its test.
    pub(super) fn status(&self) -> Option<TestStatus> {
        match self.event {
            PluginEvent::Collected | PluginEvent::Ready => None,
            PluginEvent::Started => Some(TestStatus::Running),
            PluginEvent::Passed => Some(TestStatus::Passed),
            PluginEvent::Skipped => Some(TestStatus::Skipped),
            PluginEvent::Failed => Some(TestStatus::Failed(self.text.clone())),
        }
    }
}
