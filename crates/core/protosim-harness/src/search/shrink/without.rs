//! The parts of a scenario, and the scenario without each of them.
//!
//! `replay --without` runs these to show which steps, packet faults and clients a failure needs.

use protosim_engine::scenario::Scenario;
use serde_json::{Value, json};

use super::remove;
use crate::report::sentences;

/// A part of a scenario.
#[derive(Clone, Debug)]
pub struct Part {
    /// The number of a step, `p` and the number of a packet fault, or the name of a client.
    pub name: String,
    /// The part as in a scenario file. Null for a client.
    pub content: Value,
    /// The part in words. Empty for a client.
    pub text: String,
    /// The scenario without this part.
    pub rest: Scenario,
}

/// All parts that can be left out. Steps and packet faults count from 1.
#[must_use]
pub fn parts(scenario: &Scenario) -> Vec<Part> {
    // This copy has the user's names for the nodes.
    let spelled = scenario.spelled();
    let mut parts = Vec::new();
    let mut add = |name, content, text, rest: Option<Scenario>| {
        if let Some(rest) = rest {
            parts.push(Part { name, content, text, rest });
        }
    };

    for (index, step) in spelled.steps.iter().enumerate() {
        let rest = remove::steps(scenario, index..index + 1);
        add((index + 1).to_string(), json!(step), sentences::step(step), rest);
    }
    for (index, fault) in spelled.packet_faults.iter().enumerate() {
        let rest = remove::packet_faults(scenario, index..index + 1);
        add(format!("p{}", index + 1), json!(fault), sentences::packet_fault(fault), rest);
    }
    for client in 0..usize::from(scenario.cluster.clients()) {
        let rest = remove::clients(scenario, client..client + 1);
        add(format!("c{client}"), Value::Null, String::new(), rest);
    }
    parts
}
