//! `--only-faults` draws from the kinds that it names, and every command obeys it.

use insta::assert_snapshot;

use crate::support::{Project, exit};

/// A machine that survives a kill, but not a power loss.
const CACHE: &str = "machines.m = { setup = 'touch /dev/shm/cache', run = 'sleep inf' }
    checks.cache = { on = 'm', command = 'test -e /dev/shm/cache' }";

#[test]
fn each_seed_injects_the_named_kind_and_no_other() {
    let file = "machines.m = { count = 2, run = 'sleep inf', upgrade = 'sleep 999' }";
    let project = Project::new("idle", file);
    for (kind, names) in [
        ("clock", "skew wall-ahead wall-back"),
        ("disk", "slow-disk hang-disk"),
        ("packets", "rates hold delay-packet"),
        ("bit-rot", "bit-rot"),
        ("upgrade", "upgrade"),
    ] {
        for seed in 0..2 {
            let run = format!("run --seed {seed} --only-faults {kind} --write-scenario drawn.json");
            let report = project.run(&run).text;
            let faults = report.lines().find_map(|line| line.strip_prefix("  faults"));
            for fault in faults.expect(&report).split('·') {
                let name = fault.split_whitespace().next().unwrap();
                assert!(name == "wait" || names.contains(name), "{kind}: {report}");
            }
            project.run("scenario show drawn.json").exits(exit::OK);
        }
    }
}

#[test]
fn explore_obeys_the_option_and_the_file() {
    let project = Project::new("cache", CACHE);
    let explore = "explore --seeds 0..1 --max-failures 1 --jobs 1";
    project.run(explore).has(exit::SAFETY, &["power loss"]);
    project.run(&format!("{explore} --only-faults kill")).has(exit::OK, &["m: tested with kill\n"]);
    project.append_config("faults.kinds = ['kill']");
    project.run(explore).has(exit::OK, &["m: tested with kill\n"]);
}

#[test]
fn faults_that_are_ruled_out_never_run() {
    let project = Project::new("cache", &format!("{CACHE}\nfaults.kinds = ['kill', 'clock']"));
    let step = r#"{"at": "1s", "do": {"power-loss": {"node": "m"}}, "for": "1s"}"#;
    project.write("regressions/loss.json", format!(r#"{{"format": 1, "steps": [{step}]}}"#));
    project
        .run("sweep --seeds 0..1 --only-faults kill")
        .has(exit::OK, &["skipping regressions/loss.json"]);

    let refused = [
        "replay regressions/loss.json --only-faults kill",
        "shrink regressions/loss.json --only-faults kill",
        "explore --seeds 0..1 --only-faults clock",
        "explore --seeds 0..1 --durability",
        "sweep --only-faults kill,pause",
        "sweep --only-faults upgrade",
        "sweep --only-faults partition",
        "sweep --only-faults dns",
    ];
    assert_snapshot!(refused.map(|line| project.run(line).error_for(line)).concat());
}
