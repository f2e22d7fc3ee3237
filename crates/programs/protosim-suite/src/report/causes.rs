//! Describes the cause of one failure, and what a search has varied.

use protosim_engine::format::count;
use protosim_harness::report::effects::Row;

use crate::diagnosis::Cause;
use crate::summary::TestSummary;

const VARIED_PER_LINE: usize = 4;

pub(super) const CUT_SHORT: &str =
    "the experiments ran out of time, so some conditions may be unnecessary (see --shrink-limit)";

/// The lines about its cause in the report of a failure.
pub(super) fn rows(cause: &Cause) -> Vec<Row> {
    let mut rows = vec![("cause", format!("{}: {}", cause.class.name(), cause.condition))];
    if cause.is_cut_short {
        rows.push(("", CUT_SHORT.to_owned()));
    }
    if let Some(command) = &cause.native_command {
        rows.push(("natively", command.clone()));
    }
    rows.push(("remedy", cause.remedy().to_owned()));
    rows
}

/// In how many runs each thing was varied.
pub(super) fn varied(summary: &TestSummary) -> Vec<Row> {
    let each = summary.varied.iter().map(|(name, runs)| format!("{name} {}", count(*runs)));
    let mut rows = Vec::new();
    for line in Vec::from_iter(each).chunks(VARIED_PER_LINE) {
        rows.push((if rows.is_empty() { "runs varied" } else { "" }, line.join(" · ")));
    }
    rows
}
