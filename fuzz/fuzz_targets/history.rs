#![no_main]

//! Reads any input and checks it with a small budget. It must not panic, the order must be valid,
//! and two threads must give the same verdict.

use libfuzzer_sys::fuzz_target;
use linearizability::read::{Content, ReadOptions, read};
use linearizability::transactions::{Checker, Level};
use linearizability::{Budget, History, Model, Options, Verdict, check_with, explain, verify};

fuzz_target!(|input: &[u8]| match read(input, &ReadOptions::default()) {
    Err(error) => {
        assert!(error.line >= 1);
        assert!(error.to_string().len() < 2_000);
    }
    Ok(recording) => match recording.content {
        Content::Store(model, history) => judge(&model, &history),
        Content::Object(model, history) => judge(&model, &history),
        Content::Transactions(history, names) => {
            let checker = Checker::new(&history);
            for level in Level::ALL {
                if let linearizability::transactions::Verdict::Violated(anomaly) =
                    checker.check(level)
                {
                    assert!(!anomaly.reasons(&history, &names).is_empty());
                }
            }
        }
        Content::Workload(_) => {}
    },
});

fn judge<M>(model: &M, history: &History<M::Input, M::Output>)
where
    M: Model + Sync,
    M::Input: Sync,
    M::Output: Sync,
    M::Key: Send + Sync,
{
    let budget = Budget { steps: 20_000, bytes: 1 << 24, stop: None };
    let options = Options { budget, threads: 1 };
    let verdict = check_with(model, history, &options);
    match &verdict {
        Verdict::Linearizable(witness) => {
            assert!(verify(model, history, witness.order()).is_ok());
        }
        Verdict::NotLinearizable(violation) => {
            let evidence = explain(model, history, violation, &budget);
            assert!(evidence.operations.contains(&evidence.unplaced));
        }
        Verdict::Unknown(_) => {}
    }
    assert_eq!(verdict, check_with(model, history, &Options { threads: 2, ..options }));
}
