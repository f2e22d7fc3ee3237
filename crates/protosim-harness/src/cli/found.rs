//! The failures of a sweep, as CI systems get them.

use protosim_engine::report::json::FindingRecord;

/// All failures with one signature.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) record: FindingRecord,
    /// The report of the shortest run, for people. Known failures have none.
    pub(super) report: Option<String>,
}
