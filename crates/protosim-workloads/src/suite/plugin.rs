//! The protocol of protosim's plugins for test runners.
//!
//! A plugin writes JSON lines to `/dev/assertions`, which no test runner captures. Under
//! `protosim test`, it then reads the answer from there: `skip`, or `run` and a random number. The
//! simulator takes its snapshots while it withholds an answer.
//!
//! | event | when | further keys |
//! |---|---|---|
//! | `collected` | once in each process, as late as it can still choose an order | |
//! | `started` | before a test, which `skip` leaves out. No `skip` follows a `run` | `file` |
//! | `ready` | after the fixtures that it shares with other tests, and before its own | |
//! | `passed`, `failed`, `skipped` | after its teardown | `text`, `uses` |
//!
//! The answer to `collected` may also be `order`. The plugin then runs only the tests that
//! [`RESUME_FILE`] lists, as nearly in that order as its runner allows.
//!
//! The suite of a `protosim.toml` also runs on Docker, where no one could answer. So after
//! `collected`, its plugin waits until [`RESUME_FILE`] exists.

use std::collections::BTreeMap;

use protosim_cluster::suite::Variation;
use serde::Deserialize;

use super::results::TestStatus;

/// The file whose creation lets the tests begin. It has a JSON list of those to run, which is empty
/// for all.
pub const RESUME_FILE: &str = "/run/protosim/resume";

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Report {
    pub(super) event: PluginEvent,
    #[serde(default)]
    pub(super) test: String,
    #[serde(default)]
    text: String,
    pub(super) file: Option<String>,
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
