//! Runs every scenario in `scenarios/regressions` as its own test. Each must match its expectation.

use protosim_engine::sut::SystemUnderTest as _;
use protosim_harness::scenario::file;
use protosim_harness::search::regressions;
use vsr_sim::Vsr;
use vsr_sim::cluster::service::AnyService;
use vsr_tests::mutants::workspace;

include!(concat!(env!("OUT_DIR"), "/regressions.rs"));

#[track_caller]
fn replay(name: &str) {
    let path = workspace().join(Vsr::REGRESSIONS).join(name);
    let system = vsr_sim::system(AnyService::default());
    let scenario = file::read(&path, &system).unwrap_or_else(|error| panic!("{error}"));
    let outcome = system.runner().run(&scenario);
    if let Some(unmet) = regressions::unmet(&system, &path, &scenario, &outcome) {
        panic!(
            "{}\nexpected {}\nfound    {}\n{:#?}",
            unmet.path, unmet.expected, unmet.found, outcome.verdict
        );
    }
    // An old failure is the most likely new one.
}

#[test]
fn each_regression_has_a_test_of_its_own() {
    let files = regressions::list(&workspace().join(Vsr::REGRESSIONS)).unwrap().files;
    assert!(!files.is_empty());
    let tests = include_str!(concat!(env!("OUT_DIR"), "/regressions.rs"));
    assert_eq!(tests.matches("#[test]").count(), files.len());
    for file in files {
        let name = file.file_name().unwrap().to_str().unwrap();
        assert!(tests.contains(&format!("{name}\"")), "{name}: touch tests/build.rs");
    }
}
