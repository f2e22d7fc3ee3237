//! The record of `scenario list`.

use protosim_engine::report::json::FORMAT;
use protosim_engine::scenario::Scenario;
use schemars::JsonSchema;
use serde::Serialize;

/// A line of the list.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct ListRecord {
    format: u32,
    #[schemars(extend("const" = "scenario"))]
    kind: &'static str,
    path: String,
    title: String,
    seed: u64,
    replicas: u8,
    clients: u8,
    steps: usize,
    expect: String,
}

pub(super) fn record(path: &str, scenario: &Scenario) -> ListRecord {
    ListRecord {
        format: FORMAT,
        kind: "scenario",
        path: path.to_owned(),
        title: scenario.title.clone(),
        seed: scenario.seed.number(),
        replicas: scenario.cluster.servers(),
        clients: scenario.cluster.clients(),
        steps: scenario.steps.len(),
        expect: scenario.expect.to_string(),
    }
}
