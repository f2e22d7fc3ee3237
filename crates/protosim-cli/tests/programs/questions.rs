//! `replay` answers questions about a run.

use serde_json::json;

use crate::Project;

const SCENARIO: &str = r#"{"format": 1, "duration": "2s", "steps": [
    {"at": "100ms", "do": {"power-loss": {"node": "r0"}}},
    {"at": "200ms", "do": {"restart": {"node": "r0"}}},
    {"at": "300ms", "do": {"isolate": {"node": "r0"}}},
    {"at": "400ms", "do": {"heal": {}}},
    {"at": "500ms", "do": {"wall-ahead": {"node": "r0", "by": "1s"}}},
    {"at": "1s", "do": {"terminate": {"node": "r0"}}, "for": "9s"}
]}"#;

fn project(name: &str) -> Project {
    let project = Project::new(name, "[machines.db]\nrun = 'sleep 1000'\ncheck = 'sleep 2'");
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
        let done = project.run(&format!("replay steps.json --at {at} --format json"));
        assert_eq!(done.has(0, &[]).record()["faults"], faults, "at {at}");
    }
}

#[test]
fn omitted_steps_are_sentences_with_the_names_of_machines() {
    let done = project("without").run("replay steps.json --without each");
    done.has(0, &["at 0.100000s: crash db\n", "terminate db, for 9s\n"]);
}
