//! `replay` answers questions about a run: which faults are active at a moment (`--at`), and which
//! steps matter (`--without`).

use serde_json::json;

use crate::support::{Project, exit};

const SCENARIO: &str = r#"{"format": 1, "duration": "2s", "steps": [
    {"at": "100ms", "do": {"power-loss": {"node": "r0"}}},
    {"at": "200ms", "do": {"restart": {"node": "r0"}}},
    {"at": "300ms", "do": {"isolate": {"node": "r0"}}},
    {"at": "400ms", "do": {"heal": {}}},
    {"at": "500ms", "do": {"wall-ahead": {"node": "r0", "by": "1s"}}},
    {"at": "1s", "do": {"terminate": {"node": "r0"}}, "for": "9s"}
]}"#;

fn project(name: &str) -> Project {
    // The suite keeps the run going after the faults have stopped.
    let project = Project::new(
        name,
        "[machines.db]\nrun = 'sleep 1000'\n[workload.suite]\ncommand = 'sleep 4'",
    );
    project.write("steps.json", SCENARIO);
    project
}

#[test]
fn moment_lists_no_fault_that_has_ended() {
    let project = project("moment");
    for (at, faults) in [
        ("150ms", json!(["power-loss {db}"])),
        ("350ms", json!(["isolate {db}"])),
        ("1500ms", json!(["terminate {db}"])),
        ("3s", json!([])),
    ] {
        let output = project.run(&format!("replay steps.json --at {at} --format json"));
        assert_eq!(output.exits(exit::OK).record()["faults"], faults, "at {at}");
    }
}

#[test]
fn omitted_steps_are_sentences_with_the_names_of_machines() {
    let output = project("without").run("replay steps.json --without each");
    output.has(exit::OK, &["at 0.100000s: power-loss db\n", "terminate db, for 9s\n"]);
}
