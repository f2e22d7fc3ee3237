//! The JSON Schema of all records.

use linearizability_cli::CheckRecord;
use schemars::{JsonSchema, schema_for};
use serde_json::Value;

use super::explore::ExploreRecord;
use super::mutate::MutateRecord;
use super::questions::VariantRecord;
use super::shrink::ShrinkRecord;
use crate::report::json::{RunRecord, SweepRecord};
use crate::report::moment::MomentRecord;

/// A record that a command prints or writes. Its `kind` decides which fields it has. Later versions
/// may add fields.
#[derive(JsonSchema)]
#[schemars(untagged, rename = "record")]
#[expect(dead_code, reason = "only its schema is used")]
enum Record {
    Run(RunRecord),
    Sweep(SweepRecord),
    Explore(ExploreRecord<'static>),
    Mutate(MutateRecord),
    Shrink(ShrinkRecord),
    Check(Box<CheckRecord>),
    Moment(MomentRecord),
    Variant(VariantRecord),
}

pub(super) fn schema() -> Value {
    schema_for!(Record).to_value()
}
