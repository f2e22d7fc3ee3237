//! The fields that a test suite adds to the JSON record of a sweep, and their schemas.

use std::collections::BTreeMap;

use protosim_cluster::suite::{TestCounts, UnattachedPlugin};
use protosim_harness::cli::schema::RecordSchema;
use protosim_harness::report::additions::Fields;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::diagnosis::Cause;
use crate::summary::TestSummary;

/// The names of the harness's records, each with the schema of the fields that a suite adds to it.
pub const RECORD_FIELDS: [(&str, RecordSchema); 2] =
    [("SweepRecord", SweepFields::json_schema), ("FindingRecord", FindingFields::json_schema)];

#[derive(Serialize, JsonSchema)]
struct SweepFields {
    /// How many runs of a test command have varied each thing, such as the time zone.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    varied: BTreeMap<String, u64>,
    /// The results of each test of a suite, if the runs differ only in their timing.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    tests: BTreeMap<String, TestCounts>,
    /// The test runners and web frameworks to which protosim's plugin has failed to attach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unattached_plugins: Vec<UnattachedPlugin>,
}

#[derive(Serialize, JsonSchema)]
struct FindingFields {
    /// Why the finding's test is flaky, if experiments have shown that.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<Cause>,
}

pub(super) fn of_sweep(summary: &TestSummary) -> Fields {
    fields(&SweepFields {
        varied: summary.varied.clone(),
        tests: summary.tests.clone(),
        unattached_plugins: summary.unattached_plugins.iter().cloned().collect(),
    })
}

pub(super) fn of_finding(cause: Option<&Cause>) -> Fields {
    fields(&FindingFields { cause: cause.cloned() })
}

fn fields(record: &impl Serialize) -> Fields {
    let Ok(Value::Object(fields)) = serde_json::to_value(record) else {
        unreachable!("a record is a struct of plain data");
    };
    fields
}
