//! The files that the release has written still open, and mean what they meant.

use std::fs::{self, File};

use protosim_harness::search::guided::store;
use protosim_harness::search::settings::Settings;

use crate::support::{Project, code_blocks, files_below, released};

#[test]
fn a_clusters_scenarios_show_their_lost_write() {
    let project = Project::copy_of("cluster");
    for scenario in ["scenario.json", "shrunk.json"] {
        let done = project.expect(&format!("protosim replay {scenario}"), 11);
        assert!(done.printed.contains("no order explains `read k"), "{}", done.printed);
    }
}

#[test]
fn the_scenario_of_the_guide_loses_its_write() {
    let project = Project::copy_of("cluster");
    let mut blocks = code_blocks("json").into_iter();
    let (_, scenario) = blocks.find(|(page, _)| page == "docs/guides/scenarios.md").unwrap();
    fs::write(project.path().join("power-loss.json"), scenario).unwrap();

    project.expect("protosim scenario validate power-loss.json", 0);
    project.expect("protosim run power-loss.json --trace grid", 11);
}

#[test]
fn a_known_file_accepts_its_failure() {
    let project = Project::copy_of("cluster");
    let sweep = "protosim sweep --seeds 0..4 --only-faults power-loss --jobs 1 --known known.txt";
    let done = project.expect(&format!("{sweep} --format json"), 0);
    assert_eq!(done.record()["searched"]["has_known_failures"], true);
}

/// Replays a scenario whose fault lasts microseconds, so that the host's programs decide whether it
/// hits. Its fault must be injected in either case.
#[track_caller]
fn assert_injects(directory: &str, command: &str, fault: &str) {
    let done =
        Project::copy_of(directory).run(&format!("{command} replay shrunk.json --trace grid"));
    assert!([0, 10].contains(&done.code), "{done:?}");
    assert!(done.printed.contains(fault), "{}", done.printed);
}

#[test]
fn a_job_tests_scenario_has_its_outage() {
    assert_injects("jobs", "protosim", "outage of {web}");
}

#[test]
fn a_test_commands_scenario_stalls_its_threads() {
    assert_injects("suite", "protosim --test 'sh test.sh'", "stall threads");
}

#[test]
fn a_crash_scenario_shows_its_damaged_file() {
    let project = Project::copy_of("crash");
    project.expect("protosim replay scenario.json --files damaged", 10);
    assert_eq!(fs::read(project.path().join("damaged/files/settings")).unwrap(), b"");
}

#[test]
fn all_vsr_scenarios_load() {
    let project = Project::empty();
    let archive = File::open(released("vsr/scenarios.tar.gz")).unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(archive)).unpack(project.path()).unwrap();
    let files = files_below(project.path());
    assert_eq!(files.len(), 272);

    let paths: Vec<&str> = files.iter().map(|file| file.to_str().unwrap()).collect();
    project.expect(&format!("vsr-sim scenario validate {}", shlex::try_join(paths).unwrap()), 0);
    // These two state what must happen in their runs, and the manual shows them.
    project.expect("vsr-sim replay scenarios/view-change/new-primary-repairs-its-log.json", 0);
    project.expect("vsr-sim run scenarios/normal/lost-prepare-is-resent.json --trace steps", 0);
}

#[test]
fn a_guided_search_finds_its_corpus_and_can_run_it() {
    let settings = Settings { is_mixed: true, ..Settings::default() };
    let files = store::files(&store::directory(&released("vsr/corpus"), settings));
    assert_eq!(files.len(), 5);

    let project = Project::empty();
    for file in files {
        let path = shlex::try_quote(file.to_str().unwrap()).unwrap();
        project.expect(&format!("vsr-sim run {path}"), 0);
    }
}

#[test]
fn histories_keep_their_verdicts() {
    let project = Project::copy_of("histories");
    for valid in ["cas", "counter", "key-value", "lock", "queue", "set", "transactions"] {
        project.expect(&format!("protosim check {valid}.jsonl"), 0);
    }
    let done = project.expect("protosim check lost-write.jsonl", 11);
    assert!(done.printed.contains("line 57"), "{}", done.printed);
}
