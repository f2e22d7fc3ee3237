//! Clients are served while a part of the cluster stays broken.

use protosim_engine::run::{Outcome, Verdict};
use protosim_engine::sut::Runner as _;
use vsr_sim::scenario::parse;
use vsr_sim::scenario::run::Runner;

/// A run of three replicas and two clients with this lasting failure.
fn run_with(failure: &str) -> Outcome {
    let text = format!(
        r#"{{"format":1,"cluster":{{"replicas":3,"clients":2}},"workload":{{"requests":20,"load":{{"requests":3,"failure":{failure}}}}}}}"#
    );
    Runner::default().run(&parse(&text).unwrap_or_else(|error| panic!("{error}")))
}

#[test]
fn clients_are_served_beside_a_lasting_failure() {
    for failure in [
        r#"{"link":{"one":"primary","other":"client"}}"#,
        r#"{"cut":{"from":"primary","to":"client"}}"#,
        r#"{"link":{"one":"primary","other":"backup"}}"#,
        r#"{"hung-disk":{"node":"primary"}}"#,
        r#"{"slow-disk":{"node":"primary","percent":1000}}"#,
    ] {
        let outcome = run_with(failure);
        assert_eq!(outcome.verdict, Verdict::Pass, "{failure}");
        assert!(outcome.faults.iter().sum::<u64>() == 1, "{failure}");
        // 20 before the faults stop, and at least three for each client under load.
        assert!(outcome.requests >= 26, "{failure}: {}", outcome.requests);
    }
}
