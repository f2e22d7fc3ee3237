//! Runs that take another course after a moment.

use protosim_engine::engine::{Seed, Time};
use protosim_engine::run::Verdict;
use protosim_engine::scenario::{Overrides, Redraw, Scenario};
use protosim_harness::search::recording::{EventHash, Recorder};

use vsr_sim::cluster::service::AnyService;

#[test]
fn a_run_is_the_same_up_to_the_moment_and_differs_after_it() {
    let system = vsr_sim::system(AnyService::default());
    let record = |scenario: &Scenario| {
        let (outcome, recorder) = system.runner().run_watched(scenario, Recorder::default);
        assert_eq!(outcome.verdict, Verdict::Pass, "a correct cluster survives any course");
        recorder.finish(outcome.trace_hash).events
    };
    let before = |events: &[EventHash], end: Time| {
        events.iter().copied().take_while(|event| event.at < end).collect::<Vec<_>>()
    };
    for number in 0..6 {
        let overrides = Overrides { requests: Some(20), ..Overrides::default() };
        let scenario = system.draw(Seed::new(number), &overrides);
        let original = record(&scenario);
        let after = original[original.len() / 4].at;
        let [one, other] = [0, 1].map(|seed| {
            let redraw = Some(Redraw { after, seed: Seed::new(seed) });
            record(&Scenario { redraw, ..scenario.clone() })
        });
        assert!(before(&one, after) == before(&original, after), "seed {number}");
        assert!(one != original && one != other, "seed {number}");
    }
}
