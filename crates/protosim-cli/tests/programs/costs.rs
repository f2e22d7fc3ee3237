//! The runs, the CPU time and the first findings of each purpose and search.

use serde_json::{Value, json};

use crate::support::{Project, exit};

/// A cluster whose only check is `command`.
fn checked_by(command: &str) -> Project {
    let config = format!(
        "machines.db.run = 'sleep infinity'\nworkload.suite.command = 'true'\n\
         checks.final = {{ on = 'db', command = '{command}' }}"
    );
    Project::new("", &config)
}

fn number(record: &Value, path: &str) -> u64 {
    record["costs"].pointer(path).and_then(Value::as_u64).expect(path)
}

#[test]
fn failing_sweep_counts_each_purpose_and_credits_its_finding() {
    let sweep = checked_by("echo wrong").run("sweep --seeds 0..4 --jobs 2 --format json");
    let record = sweep.record();
    let purposes = record["costs"]["purposes"].as_object().unwrap();
    for purpose in ["boot", "search", "repeat", "audit", "shrink", "explain"] {
        assert!(number(&record, &format!("/purposes/{purpose}/runs")) > 0, "{purpose}");
    }
    assert_eq!(purposes["search"]["runs"], 4);
    assert_eq!(purposes["audit"]["first_findings"], json!([record["findings"][0]["signature"]]));
}

#[test]
fn costs_of_slices_add_up() {
    let project = checked_by("true");
    let slices = [1, 2].map(|index| {
        let options = format!("--partition slice:{index}/2 --out target/{index} --format json");
        project.run(&format!("sweep --seeds 0..6 --profile calm --jobs 1 {options}")).record()
    });
    let merged = project.run("merge target/1 target/2 --format json").record();
    assert_eq!(number(&merged, "/purposes/search/runs"), 6);
    for path in ["/cpu_ns", "/purposes/boot/cpu_ns", "/purposes/audit/syscalls"] {
        assert_eq!(number(&merged, path), number(&slices[0], path) + number(&slices[1], path));
    }
    project.run("merge target/1 target/2 -v").has(exit::OK, &["by purpose", "by search"]);

    // Seeds that another sweep of the same build has run count once.
    project.run("sweep --seeds 4..6 --profile calm --jobs 1 --out target/3").exits(exit::OK);
    assert_eq!(project.run("merge target/2 target/3 --format json").record()["seeds"], 3);
}

#[test]
fn search_of_a_scenario_pays_for_its_run_and_its_check() {
    let project = checked_by("true");
    project.write("drawn.json", r#"{"format": 1, "cluster": {"search": "random"}}"#);
    let record = project.run("run drawn.json -v --format json").record();
    assert_eq!(number(&record, "/searches/random/runs"), 2);
}
