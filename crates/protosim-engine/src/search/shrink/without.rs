//! The parts of a scenario, and the scenario without each of them.

use serde_json::Value;

use super::remove;
use crate::scenario::Scenario;

/// A part of a scenario.
#[derive(Clone, Debug)]
pub struct Part {
    /// The number of a step, `p` and the number of a packet fault, or the name of a client.
    pub name: String,
    /// The part as in a scenario file. Null for a client.
    pub content: Value,
    /// The scenario without it.
    pub rest: Scenario,
}

/// All parts that can be left out. Steps and packet faults count from 1.
#[must_use]
pub fn parts(scenario: &Scenario) -> Vec<Part> {
    let mut parts = Vec::new();
    for (place, step) in scenario.steps.iter().enumerate() {
        let rest = remove::steps(scenario, place..place + 1);
        parts.push(((place + 1).to_string(), serde_json::to_value(step).ok(), rest));
    }
    for (place, fault) in scenario.packet_faults.iter().enumerate() {
        let rest = remove::packet_faults(scenario, place..place + 1);
        parts.push((format!("p{}", place + 1), serde_json::to_value(fault).ok(), rest));
    }
    for client in 0..usize::from(scenario.cluster.clients()) {
        let rest = remove::clients(scenario, client..client + 1);
        parts.push((format!("c{client}"), None, rest));
    }
    let part = |(name, content, rest): (String, Option<Value>, Option<Scenario>)| {
        Some(Part { name, content: content.unwrap_or_default(), rest: rest? })
    };
    parts.into_iter().filter_map(part).collect()
}
