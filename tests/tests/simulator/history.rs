//! The history file of a run.

use linearizability::read::{Initial, ReadOptions, read};
use linearizability::{Budget, Verdict};
use protosim_engine::engine::Seed;
use protosim_engine::run::Watch;
use protosim_engine::run::history::ClientHistory as _;
use protosim_engine::sut::Runner as _;

use vsr_sim::scenario::run::Runner;
use vsr_sim::scenario::{Overrides, draw};

#[test]
fn history_file_is_linearizable_like_the_run() {
    for number in 0..12 {
        let scenario = draw::scenario(Seed::new(number), &Overrides::default());
        let watch = Watch::new(Box::new(()), true);
        let (outcome, watch) = Runner::default().run_with(&scenario, watch);
        let lines = watch.into_parts().1.lines();
        let options = ReadOptions { initial: Initial::Absent, ..ReadOptions::default() };
        let recording = read(lines.as_bytes(), &options)
            .unwrap_or_else(|error| panic!("seed {number}: {error}\n{lines}"));
        let (model, history) = recording.into_store().unwrap();
        let answered =
            history.operations().iter().filter(|asked| asked.completion.is_some()).count();
        assert_eq!(u64::try_from(answered).unwrap(), outcome.requests, "seed {number}");
        assert!(
            matches!(
                linearizability::check(&model, &history, &Budget::default()),
                Verdict::Linearizable(_)
            ),
            "seed {number}"
        );
    }
}
