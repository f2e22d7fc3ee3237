//! Whole runs of drawn scenarios: calm ones, pruned ones and repeated ones.

use test_effort::quick_or_full;
use vsr_core::number::OpNumber;

use protosim_engine::sut::Runner as _;

use protosim_engine::engine::random::Seed;
use protosim_engine::engine::time::Span;
use protosim_engine::run::Verdict;
use vsr_sim::scenario::draw;
use vsr_sim::scenario::file;
use vsr_sim::scenario::parse;
use vsr_sim::scenario::run::Runner;
use vsr_sim::scenario::{LATE_REQUESTS, Overrides, Profile, Scenario};

fn drawn(number: u64) -> Scenario {
    draw::scenario(Seed::new(number), &Overrides::default())
}

/// Lossy links, slow disks and inaccurate clocks, but no other faults: all requests are
/// answered.
#[test]
fn calm_runs_answer_every_request() {
    let mut runner: Runner = Runner::default();
    for number in 0..24 {
        let mut scenario = drawn(number);
        scenario.steps.clear();
        scenario.cluster.sessions = u32::from(scenario.cluster.clients).max(63) + 1;
        scenario.duration = Span::from_secs(1_000);
        if let Some(workload) = &mut scenario.workload {
            workload.load = None;
        }
        let outcome = runner.run(&scenario);
        let workload = scenario.workload.unwrap();
        let asked = workload.requests + u32::from(scenario.cluster.clients) * LATE_REQUESTS;
        assert_eq!(outcome.verdict, Verdict::Pass, "seed {number}");
        assert_eq!(outcome.requests, u64::from(asked), "seed {number}");
    }
}

/// Pruned runs have the same outcomes as complete ones, under all faults, and are rarely
/// repeated.
#[test_kind::slow]
fn pruned_runs_have_the_same_outcome_as_complete_runs() {
    let (mut complete_runner, mut pruning_runner): (Runner, Runner) = Default::default();
    pruning_runner.prune_from(0, 0);
    let mut pruned = 0;
    for profile in [Profile::Swarm, Profile::HarshDisk, Profile::HarshDiskBeyond] {
        for number in 0..100 {
            let requests = Some(200);
            let overrides = Overrides { profile, requests, ..Overrides::default() };
            let scenario = draw::scenario(Seed::new(number), &overrides);
            let (one, mut other) = (complete_runner.run(&scenario), pruning_runner.run(&scenario));
            other.waived.retain(|what| !what.starts_with("the rules of the specification"));
            assert_eq!(format!("{one:?}"), format!("{other:?}"), "seed {number}, {profile:?}");
            pruned += u64::from(pruning_runner.first_op_kept() > OpNumber::ZERO);
        }
    }
    let again = pruning_runner.repeated();
    assert!(pruned > 40 && again < 30, "{pruned} pruned, {again} repeated");
}

/// A run is a function of its scenario. Earlier runs in the same memory do not matter, nor
/// whether the scenario was drawn or read from a file.
#[test]
fn runs_can_be_repeated_from_the_seed_and_from_the_file() {
    let mut runner: Runner = Runner::default();
    let first: Vec<u128> =
        (0..quick_or_full(10, 40)).map(|seed| runner.run(&drawn(seed)).trace_hash).collect();
    for number in (0..quick_or_full(10, 40)).rev() {
        let (seed, hash) = (u64::try_from(number).unwrap(), first[number]);
        assert_eq!(runner.run(&drawn(seed)).trace_hash, hash, "seed {number}");
        let read = parse(&file::text_of(&drawn(seed))).unwrap();
        assert_eq!(Runner::default().run(&read).trace_hash, hash, "seed {number}");
    }
    // If a run left anything behind for the next one, a seed could not reproduce a failure.
}
