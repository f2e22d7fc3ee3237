//! The guided search: its branches, and the corpus that a later search continues.

use std::fs;
use std::path::Path;

use protosim_engine::engine::{Seed, Time};
use protosim_engine::run::{AbstractStates, Verdict};
use protosim_engine::scenario::{Branch, Overrides, Scenario, UntypedStep};
use protosim_engine::system::System;
use protosim_harness::report::summary::Known;
use protosim_harness::scenario::file;
use protosim_harness::search::guided::{GuidedRun, GuidedSearch};
use protosim_harness::search::recording::{EventHash, Recorder};
use protosim_harness::search::sweep::SweepPlan;
use vsr_sim::cluster::service::AnyService;

/// Short runs keep these tests fast.
const FEW_REQUESTS: Overrides = Overrides {
    replicas: Some(3),
    clients: Some(1),
    requests: Some(6),
    profile: protosim_engine::scenario::Profile::Swarm,
};

/// Makes 200 runs on one thread, and saves the corpus. Also returns the number of skipped files.
fn search(system: &System, corpus: &Path) -> (Vec<GuidedRun>, u64) {
    let plan = SweepPlan {
        seeds: 0..200,
        settings: FEW_REQUESTS.into(),
        jobs: 1,
        failures_max: 1,
        runs_up_to: 0,
        known: &Known::new(),
        is_over: &|| false,
        repeats_first: false,
        is_final: false,
        judge: &|outcome| outcome,
    };
    let search = GuidedSearch::new(system, &plan, corpus);
    let mut runs = Vec::new();
    search.run(corpus, &mut |run| runs.push(run));
    search.save(corpus).expect("the directory can be written");
    (runs, search.skipped())
}

fn events(system: &System, scenario: &Scenario) -> Vec<EventHash> {
    let (outcome, recorder) = system.runner().run_watched(scenario, Recorder::default);
    assert_eq!(outcome.verdict, Verdict::Pass);
    recorder.finish(outcome.trace_hash).events
}

/// The steps of `scenario` that begin before `end`.
fn steps_before(system: &System, scenario: &Scenario, end: Time) -> Vec<UntypedStep> {
    let listener = || AbstractStates::new(scenario.cluster.servers(), false);
    let (_, states) = system.runner().run_watched(scenario, listener);
    let begun = states.into_visits().begun.into_iter().filter(|(_, at)| *at < end);
    begun.map(|(step, _)| scenario.steps[step].clone()).collect()
}

fn until(events: &[EventHash], end: Time) -> Vec<EventHash> {
    events.iter().copied().take_while(|event| event.at < end).collect()
}

#[test]
fn branch_repeats_its_run_up_to_its_moment_and_differs_after_it() {
    let system = vsr_sim::system(AnyService::default());
    for number in 0..4 {
        let scenario = system.draw(Seed::new(number), &FEW_REQUESTS);
        let original = events(&system, &scenario);
        let at = original[original.len() / 4].at;
        let [one, other] = [0, 1].map(|seed| {
            let branches = vec![Branch { at, seed: Seed::new(seed), requests: Some(2) }];
            events(&system, &Scenario { branches, ..scenario.clone() })
        });
        assert!(until(&one, at) == until(&original, at), "seed {number}");
        assert!(one != original && one != other, "seed {number}");
    }
}

#[test]
fn search_makes_ordinary_scenarios_and_a_later_one_continues_its_corpus() {
    let system = vsr_sim::system(AnyService::default());
    let corpus = tempfile::tempdir().unwrap();
    let (first, _) = search(&system, corpus.path());
    assert!(first.iter().all(|run| run.outcome.verdict == Verdict::Pass));

    let seeds = first.iter().filter(|run| !run.outcome.is_branch);
    let (small, ordinary): (Vec<_>, Vec<_>) = seeds.partition(|run| run.scenario.seed.is_small());
    assert!(small.len() > 20 && ordinary.len() > 20, "{} {}", small.len(), ordinary.len());
    // A report names only the seed of such a run.
    for GuidedRun { scenario, .. } in small {
        assert_eq!(*scenario, system.draw(scenario.seed, &FEW_REQUESTS));
    }

    let branches: Vec<&GuidedRun> = first.iter().filter(|run| run.outcome.is_branch).collect();
    assert!(branches.len() > 20, "{} branches", branches.len());
    for GuidedRun { scenario, outcome, .. } in &branches {
        let read = file::parse(&file::text_of(scenario), &system).unwrap();
        assert_eq!(system.runner().run(&read).trace_hash, outcome.trace_hash);
    }
    // Without the steps that had not begun, a branch still repeats the beginning of its seed,
    // unless it leaves out a fault that had begun.
    let mut with_omissions = 0;
    for GuidedRun { scenario, .. } in branches.iter().take(40) {
        let at = scenario.branches[0].at;
        let seed = system.draw(scenario.seed, &FEW_REQUESTS);
        if steps_before(&system, &seed, at).iter().all(|step| scenario.steps.contains(step)) {
            assert!(until(&events(&system, scenario), at) == until(&events(&system, &seed), at));
        } else {
            with_omissions += 1;
        }
    }
    assert!((1..20).contains(&with_omissions), "{with_omissions}");

    // After a change of the code, some files may no longer be scenarios.
    let saved: Vec<_> = fs::read_dir(corpus.path()).unwrap().map(|it| it.unwrap().path()).collect();
    assert!(saved.len() > 20, "{} files", saved.len());
    for path in &saved[20..] {
        fs::remove_file(path).unwrap();
    }
    assert!(saved[..20].iter().all(|path| file::read(path, &system).is_ok()));
    let outdated = corpus.path().join("outdated.json");
    fs::write(&outdated, r#"{"format": 1, "removed_field": true}"#).unwrap();

    let (second, skipped) = search(&system, corpus.path());
    assert_eq!(skipped, 1);
    assert!(outdated.exists(), "a search deletes only files that it has written");
    let is_old = |run: &&GuidedRun| first.iter().any(|old| old.scenario.seed == run.scenario.seed);
    assert!(second.iter().filter(is_old).all(|run| run.outcome.is_branch), "its seeds are new");
    assert!(second.iter().filter(is_old).count() >= 20, "it repeats the saved runs");
}
