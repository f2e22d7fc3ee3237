//! Three planted bugs that the simulator must find within seconds. The `mutants` command measures
//! all of them.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::path::Path;
use std::process::Stdio;

use serde_json::json;
use vsr_tests::command::Done;
use vsr_tests::mutants::{
    Mutant, Mutants, Patch, ScenarioCheck, Simulator, check_scenarios, failing_seeds,
};

/// The limit of seeds for each bug: many times the measured number.
const SEEDS: u64 = 300;

#[test_kind::slow]
fn three_planted_bugs_are_found() {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("canaries");
    let patches = Patch::with_undetected(&["N-15", "N-01", "S-01"].map(String::from)).unwrap();
    let mutants = Mutants::build_in_test(&directory, &patches).unwrap();
    for patch in &patches {
        let checks = check_scenarios(&mutants, patch).unwrap();
        assert!(!checks.is_empty() && checks.iter().all(ScenarioCheck::is_good), "{checks:?}");
        let (clean, planted) = (mutants.clean.clone(), mutants.with(patch));
        let mutant = Mutant { clean, planted, profile: "swarm".to_owned() };
        let detection = mutant.detect(0..SEEDS, "300s").unwrap();
        let seed = detection.failure.as_ref().map(|failure| failure.seed);
        let seed = seed.unwrap_or_else(|| panic!("{} {}: {detection}", patch.id, patch.name));
        assert_eq!(detection.clean_failures, [0; 0], "seeds also fail without {}", patch.id);
        // Runs with N-01 fail late, so these checks would take minutes.
        if patch.id != "N-01" {
            counting_finds_each_failure(&mutant.planted);
            comes_back(&directory.join(&patch.id), &mutant, seed);
        }
    }
}

/// `--count-failures` lists as many failures as a sweep that writes them to files.
fn counting_finds_each_failure(planted: &Simulator) {
    let seeds = "0..60";
    let (counted, _) = failing_seeds(planted, seeds, "swarm").unwrap();
    let written = planted.directory.join("written");
    if written.exists() {
        fs::remove_dir_all(&written).unwrap();
    }
    let sweep = ["sweep", "--seeds", seeds, "--out", "written", "--shrink-limit", "0s"];
    let record = planted.record(&sweep).unwrap();
    assert_eq!(record["failed"], counted.len());
    let mut kept = record["failures"].as_array().unwrap().iter();
    assert!(kept.all(|failure| counted.contains(&failure["seed"].as_u64().unwrap())), "{record}");
}

/// A killed sweep leaves its failure on disk. The failure needs the bug; it can be replayed, shrunk
/// and kept as a regression.
fn comes_back(directory: &Path, mutant: &Mutant, seed: u64) {
    if directory.exists() {
        fs::remove_dir_all(directory).unwrap();
    }
    fs::create_dir_all(directory).unwrap();
    let (planted, clean) = (&mutant.planted, &mutant.clean);
    killed_once_it_has_found_something(directory, planted, seed);

    let run = |simulator: &Simulator, arguments: &[&str]| {
        let output = simulator.command().current_dir(directory).args(arguments).output().unwrap();
        Done::of(output)
    };
    let failed = run(planted, &["replay", "latest", "--exact"]);
    assert!((10..14).contains(&failed.code), "{failed:?}");
    assert!(failed.printed.contains("as recorded "), "{}", failed.printed);
    let by_halves = run(planted, &["replay", "latest", "--bisect"]);
    assert_eq!(by_halves.code, failed.code);
    assert_eq!(run(clean, &["replay", "latest", "--bisect"]).code, 0);
    let diverged = run(clean, &["replay", "latest", "--exact", "--format", "json"]);
    assert_eq!(diverged.code, 30, "{diverged:?}");
    assert!(diverged.record()["diverged_at_event"].is_u64(), "{diverged:?}");

    let kept = directory.join("scenarios/regressions");
    fs::create_dir_all(&kept).unwrap();
    let to = kept.join("kept.json");
    let to = to.to_str().unwrap();
    let shrunk = run(planted, &["shrink", "latest", "--runs", "400", "--out", to]);
    assert_eq!(shrunk.code, failed.code, "{shrunk:?}");
    let sweep = ["sweep", "--seeds", "0..1", "--format", "json"];
    let regressions = run(planted, &sweep).record();
    assert_eq!(regressions["regressions_unmet"], json!(["scenarios/regressions/kept.json"]));
    let regressions = run(clean, &sweep).record();
    assert_eq!((&regressions["regressions"], &regressions["exit_code"]), (&1.into(), &0.into()));
    // A failure on disk must survive the end of the process.
}

/// Sweeps from `seed` on without an end, and kills the process after the first failure is written.
fn killed_once_it_has_found_something(directory: &Path, planted: &Simulator, seed: u64) {
    let seeds = format!("{seed}..{}", u64::MAX);
    let mut child = planted
        .command()
        .current_dir(directory)
        .args(["sweep", "--seeds", &seeds, "--jobs", "1"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let failures = directory.join("target/vsr-sim/latest/failures");
    let is_written = || {
        let directories = fs::read_dir(&failures).into_iter().flatten().flatten();
        directories
            .map(|failure| failure.path())
            .any(|failure| failure.join("scenario.json").exists())
    };
    while !is_written() {
        assert_eq!(child.try_wait().unwrap(), None, "the sweep ended by itself");
        std::thread::yield_now();
    }
    child.kill().unwrap();
    child.wait().unwrap();
}
