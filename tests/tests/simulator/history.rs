//! The history of a run, and its file.

use linearizability::read::{Initial, ReadOptions, read};
use linearizability::{Budget, Verdict};
use protosim_engine::engine::{Seed, Time};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::Watch;
use protosim_engine::run::history::ClientHistory as _;
use protosim_engine::sut::Runner as _;

use vsr_sim::cluster::key_value::service::KeyValueService;
use vsr_sim::cluster::key_value::{Answer, grammar};
use vsr_sim::cluster::service::Service as _;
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

#[test]
fn expired_value_must_not_return() {
    let service = KeyValueService;
    for (last, is_correct) in [(Answer::Expired, true), (Answer::Value(Some(b"1")), false)] {
        let mut kept = service.recorder();
        let mut streamed = service.streaming_checker().unwrap();
        let calls =
            [("lease k 1 for 2 ms", Answer::Done), ("get k", Answer::Expired), ("get k", last)];
        for ((text, answer), now) in calls.into_iter().zip((0..).map(Time::from_ns)) {
            let operation = grammar::parse(text).unwrap();
            let mut result = Vec::new();
            answer.encode(&mut result);
            kept.invoke(0, now, &operation).unwrap();
            kept.complete(0, now, &result).unwrap();
            let request = streamed.invoke(0, now, &operation).unwrap();
            streamed.take_effect(request);
            streamed.complete(0, now, &result).unwrap();
        }
        let verdict = kept.check(Vec::new(), 1_000);
        assert_eq!(matches!(verdict, HistoryVerdict::Linearizable(_)), is_correct);
        assert_eq!(streamed.finish(), is_correct);
    }
}
