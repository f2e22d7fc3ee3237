//! `[faults]` decides which faults seeds draw. Only the kind of workload changes the default mix.

use insta::assert_snapshot;
use serde_json::Value;

use crate::support::{Project, exit};

const CLUSTER: &str =
    "machines.db.run = 'sleep 9999'\nmachines.db.count = 3\nworkload.suite.command = 'sleep 10'";

fn project(keys: &str) -> Project {
    Project::new("cluster", &format!("{CLUSTER}\n{keys}"))
}

/// The steps that the first seeds draw, as JSON.
fn drawn_steps(keys: &str) -> String {
    let project = project(keys);
    let mut steps = String::new();
    for seed in 0..6 {
        project.run(&format!("run --seed {seed} --write-scenario drawn.json --events-max 1"));
        let scenario: Value = serde_json::from_str(&project.read("drawn.json")).unwrap();
        steps += &scenario["steps"].to_string();
    }
    steps
}

#[test_kind::slow]
fn mix_changes_the_faults_and_grace_does_not() {
    let database = drawn_steps("faults.mix = 'database'");
    assert!(database.contains("partition") && !database.contains("outage"), "{database}");
    assert_eq!(drawn_steps("faults.mix = 'database'\nmachines.db.grace = '10s'"), database);
    assert!(drawn_steps("").contains("outage"));
}

#[test]
fn sweep_prints_its_mix() {
    project("").run("sweep --seeds 0..1").has(exit::UNKNOWN, &["fault mix: application"]);
    project("faults.mix = 'protocol'")
        .run("sweep --seeds 0..1")
        .has(exit::UNKNOWN, &["fault mix: protocol"]);
}

#[test]
fn profile_in_the_file_is_the_default_of_the_option() {
    let hash = |keys, options| {
        project(keys).run(&format!("run --seed 1 --format json{options}")).trace_hash()
    };
    let calm = "faults.profile = 'calm'";
    assert_eq!(hash(calm, ""), hash("", " --profile calm"));
    assert_ne!(hash(calm, ""), hash("", ""));
    assert_eq!(hash(calm, " --profile harsh-disk"), hash("", " --profile harsh-disk"));
}

#[test]
fn mistakes_in_the_table_have_a_location_and_a_remedy() {
    let mistakes = [
        "faults.mix = 'aplication'",
        "faults.profile = 'degraded'",
        "faults = { mix = 'database', kinds = ['outage'] }",
        "faults = { mix = 'database', machines.db = ['outage'] }",
        "faults.machines.db = ['partition']",
        "faults.machines.web = ['kill']",
        "faults.boot_percent = 101",
        "faults.delay_percent = -1",
    ];
    assert_snapshot!(Project::empty("mistakes").config_errors(CLUSTER, &mistakes));
}
