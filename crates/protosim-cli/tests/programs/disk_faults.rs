//! Disk faults in scenarios, and the moments and states of `explore --durability`.

use crate::support::{Project, exit};

/// A server that tries to create a file two seconds after each start.
fn writer() -> Project {
    let run = "sleep 2; echo new >f && echo is written; exec sleep inf";
    Project::new("writer", &format!("machines.m.run = '{run}'"))
}

fn is_written(project: &Project, steps: &str) -> bool {
    let scenario = format!(r#"{{"format": 1, "duration": "5s", "steps": [{steps}]}}"#);
    project.write("steps.json", scenario);
    project.run("run steps.json --logs -").exits(exit::OK).text.contains("is written")
}

#[test]
fn full_disk_has_only_the_space_that_the_scenario_leaves() {
    let full = |free| format!(r#"{{"at": "1ms", "do": {{"full-disk": {{"node": "m"{free}}}}}}}"#);
    assert!(!is_written(&writer(), &full("")));
    assert!(is_written(&writer(), &full(r#", "free": 4096"#)));
}

#[test]
fn disk_fault_lasts_as_planned_across_a_power_loss() {
    let power_loss = r#"{"at": "100ms", "do": {"power-loss": {"node": "m"}}, "for": "200ms"}"#;
    for (start, length, has_ended) in
        [("1ms", "4s", false), ("200ms", "4s", false), ("1ms", "200ms", true)]
    {
        let full = format!(
            r#"{{"at": "{start}", "do": {{"full-disk": {{"node": "m"}}}}, "for": "{length}"}}"#
        );
        assert_eq!(is_written(&writer(), &format!("{full}, {power_loss}")), has_ended, "{full}");
    }
}

#[test_kind::slow]
fn explore_loses_one_block_of_twelve() {
    let config =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/corpus/store-pages/protosim.toml");
    let explore = format!("explore --config {config} --durability --seeds 0..1 --max-failures 1");
    let project = Project::empty("pages");
    project
        .run(&format!("{explore} --set bugs=unchecked-page"))
        .has(exit::SAFETY, &["lost 4096 bytes"]);
}
