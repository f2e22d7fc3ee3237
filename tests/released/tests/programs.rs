//! The Rust programs of the released manual compile, find their bugs, and replay their failures.

use std::process::Command;

use crate::support::{Project, released};

#[allow(warnings, clippy::all, clippy::restriction, reason = "released programs are never edited")]
#[rustfmt::skip]
#[path = "../0.2.0/programs"]
mod v0_2_0 {
    mod checker;
    mod protocol;
    pub(super) mod service_function;
}

#[test]
fn a_protocols_scenario_shows_its_stale_read() {
    let project = Project::empty();
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "programs::v0_2_0::protocol::register_is_linearizable", "--nocapture"])
        .env("PROTOSIM_SCENARIO", released("protocol/shrunk.json"))
        .env("CARGO_TARGET_DIR", project.path())
        .output()
        .unwrap();

    let report = String::from_utf8(output.stderr).unwrap();
    // Only a scenario file states a verdict, so this is no report of a seed.
    assert!(report.contains("expected    pass"), "{report}");
    assert!(report.contains("no order explains `Read"), "{report}");
}

#[test]
fn a_services_regression_shows_its_lost_write() {
    let test = v0_2_0::service_function::test().regressions(released("service")).seeds(0..1);
    let report = test.outcome().unwrap_err().to_string();
    assert!(report.contains("service/shrunk.json"), "{report}");
    assert!(report.contains("no order explains `None"), "{report}");
}
