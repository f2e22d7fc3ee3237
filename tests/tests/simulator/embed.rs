//! Sweeps over the smallest possible service.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use protosim_engine::engine::{Mutation, Seed, Span};
use protosim_engine::run::Verdict;
use protosim_engine::sut::Runner as _;
use vsr_core::state_machine::StateMachine;

use protosim_engine::model::{Whole, nondeterministic, sequential};
use protosim_harness::search::review::Detection;
use vsr_sim::embed::{Draw, Operations, SweepBuilder, sweep};
use vsr_sim::scenario::run::Runner;
use vsr_sim::scenario::{Overrides, Profile, draw};

/// A sum of bytes.
#[derive(Debug, Default)]
struct Sum(u64);

impl StateMachine for Sum {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.0 += operation.first().copied().map_or(0, u64::from);
        reply.extend_from_slice(&self.0.to_le_bytes());
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend_from_slice(&self.0.to_le_bytes());
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0 = u64::from_le_bytes(snapshot.try_into().unwrap());
    }
}

struct Additions;

impl Operations for Additions {
    type Operation = u8;
    type Answer = u64;

    fn draw(&self, draw: &mut Draw) -> u8 {
        draw.small(1, 9)
    }

    fn encode(&self, operation: &u8) -> Vec<u8> {
        vec![*operation]
    }

    fn decode(&self, bytes: &[u8]) -> Option<u8> {
        let [operation] = bytes else { return None };
        Some(*operation)
    }

    fn decode_answer(&self, bytes: &[u8]) -> Option<u64> {
        Some(u64::from_le_bytes(bytes.try_into().ok()?))
    }

    fn words(&self, operation: &u8) -> String {
        format!("add {operation}")
    }

    /// Parses one digit only. Other operations need their bytes.
    fn read(&self, words: &str) -> Option<u8> {
        words.strip_prefix("add ")?.parse().ok().filter(|number| *number < 10)
    }
}

fn specification(sum: &mut u64, operation: &u8) -> u64 {
    *sum += u64::from(*operation);
    *sum
}

fn sweep_builder<S: StateMachine + Default + std::fmt::Debug + 'static>()
-> SweepBuilder<S, Additions> {
    sweep::<S>().operations(Additions)
}

#[test]
fn correct_service_passes() {
    let sweep = sweep_builder::<Sum>().model(specification).seeds(0..20);
    let summary = sweep.outcome().unwrap();
    assert_eq!((summary.seeds, summary.passed), (20, 20));
    let none = sweep.seeds(7..7).outcome().unwrap_err();
    assert_eq!(none.text, "nothing to run: 7..7 has no seeds");
    let many = sweep_builder::<Sum>().model(specification).replicas(9).outcome();
    assert_eq!(many.unwrap_err().text, "invalid settings: 9 replicas: expected 1 to 7");
}

#[test_kind::slow]
fn answers_that_contradict_the_model_fail() {
    let miscounts = |sum: &mut u64, operation: &u8| {
        *sum += u64::from(*operation);
        *sum + u64::from(*sum > 20)
    };
    let failed = sweep_builder::<Sum>().model(miscounts).shrink_runs(2_000).outcome().unwrap_err();
    assert!(failed.text.starts_with("\nFAIL  seed 0  linearizable  "), "{failed}");
    assert!(failed.text.contains("  by seed     VSR_SIM_SEED=0x0 cargo test"), "{failed}");
    let shrunk = failed.shrunk.as_ref().unwrap();
    assert!(shrunk.size.requests <= 6 && shrunk.size.faults == 0, "{failed}");
    // A model by key does not see the additions to other keys.
    let by_key = sweep_builder::<Sum>().model_by_key(|operation| operation % 2, specification);
    let failed = by_key.shrink_runs(0).outcome().unwrap_err();
    assert!(failed.text.contains("  linearizable  "), "{failed}");
}

#[test]
fn regression_without_an_answered_request_fails() {
    let directory = PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../target/vsr-sim/embed"));
    std::fs::create_dir_all(&directory).unwrap();
    let path = directory.join("scenario.json");
    let outcome = |text: &str| {
        std::fs::write(&path, text).unwrap();
        sweep_builder::<Sum>().model(specification).seeds(0..1).regressions(&directory).outcome()
    };
    let failed = outcome("{ \"format\": 1, \"duration\": \"10ms\" }").unwrap_err();
    assert!(failed.text.contains("no request was answered"), "{failed}");
    let requests = |first: &str, second: &str| {
        format!(
            r#"{{ "format": 1, "cluster": {{ "clients": 1 }}, "steps": [
              {{ "at": "1ms", "do": {{ "request": {{ "from": "c0", "operation": "{first}" }} }} }},
              {{ "at": "1ms", "do": {{ "request": {{ "from": "c0", "operation": "{second}" }} }} }}] }}"#
        )
    };
    outcome(&requests("add 3", "add 77 = 0x4d")).unwrap();
    let failed = outcome(&requests("add 3", "add 77")).unwrap_err();
    assert!(failed.text.contains("scenario.json:3:"), "{failed}");
}

/// A sum that is wrong unless the time advances. Its state has the time, which must be equal on all
/// replicas.
#[derive(Debug, Default)]
struct Timed(Sum, u64);

impl StateMachine for Timed {
    fn apply(&mut self, _: &[u8], _: &mut Vec<u8>) {}

    fn apply_at(&mut self, time: u64, operation: &[u8], reply: &mut Vec<u8>) {
        if time >= self.1.max(1) {
            self.0.apply(operation, reply);
        }
        self.1 = time;
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend_from_slice(&self.1.to_le_bytes());
        self.0.snapshot(snapshot);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let (time, sum) = snapshot.split_first_chunk().unwrap();
        self.1 = u64::from_le_bytes(*time);
        self.0.restore(sum);
    }
}

#[test]
fn services_get_one_time_that_never_goes_back() {
    sweep_builder::<Timed>().model(specification).seeds(0..30).run();
}

/// A service whose answers depend on earlier runs.
#[derive(Debug, Default)]
struct Impure(Sum);

static CALLS: AtomicU64 = AtomicU64::new(0);

impl StateMachine for Impure {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.0.apply(operation, reply);
        reply.clear();
        reply.extend_from_slice(&CALLS.fetch_add(1, Ordering::Relaxed).to_le_bytes());
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        self.0.snapshot(snapshot);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0.restore(snapshot);
    }
}

#[test]
fn nondeterministic_service_is_reported() {
    let failed =
        sweep_builder::<Impure>().model(specification).shrink_runs(20).outcome().unwrap_err();
    assert!(failed.text.contains("The same scenario gave two different runs"), "{failed}");
    assert!(failed.shrunk.is_none());
}

#[test]
fn pruned_runs_have_the_same_outcome() {
    let overrides = Overrides { profile: Profile::Calm, ..Overrides::default() };
    let mut scenario = draw::scenario(Seed::new(3), &overrides);
    scenario.workload.as_mut().unwrap().requests = 2_000;
    scenario.duration = Span::from_secs(1_000);
    let judged_by = |step: fn(&mut u64, &u8) -> u64| {
        let model = sequential(|_: &u8| Whole, step);
        let service = sweep_builder::<Sum>().into_service(model);
        let mut runner = Runner::new(&service);
        runner.prune_from(2_001, 0);
        let complete = runner.run(&scenario);
        runner.prune_from(2_000, 0);
        let mut pruned = runner.run(&scenario);
        // A failing run is repeated without pruning, and then lacks no check.
        if pruned.verdict == Verdict::Pass {
            let caveat = pruned.waived.pop().expect("a pruned run has a caveat");
            assert!(caveat.starts_with("the rules of the specification"), "{caveat}");
        }
        assert_eq!(format!("{pruned:?}"), format!("{complete:?}"));
        (pruned.verdict == Verdict::Pass, runner.repeated())
    };
    assert_eq!(judged_by(specification), (true, 0));
    let miscounts = |sum: &mut u64, operation: &u8| {
        *sum += u64::from(*operation);
        *sum + u64::from(*sum > 9_000)
    };
    assert_eq!(judged_by(miscounts), (false, 1));
}

/// The checkers compare replicas with each other, so a mistake of all of them needs the model.
#[test]
fn mutate_misses_mistakes_of_the_service_without_a_model() {
    let builder = || sweep::<Sum>().operations(Additions);
    let anything = nondeterministic(|_: &u8| Whole, |(): &(), _, _: Option<&u64>| vec![()]);
    for (sweep, expected) in [
        (builder().model(specification), Detection::Noticed),
        (builder().judged_by(anything), Detection::Missed),
    ] {
        let review = sweep.profile(Profile::Calm).replicas(3).requests(8).seeds(0..1).mutate();
        let review = review.unwrap();
        let of = |mutation| review.of(mutation).unwrap().detection;
        assert_eq!([Mutation::ExecutedTwice, Mutation::AlteredAnswer].map(of), [expected; 2]);
        let others = [Mutation::EarlierAnswer, Mutation::DurableTooEarly];
        assert_eq!(others.map(of), [Detection::Noticed; 2], "{review}");
    }
}
