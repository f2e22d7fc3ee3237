//! Mistakes with serde that a sweep finds even if the service is its own model.

use serde::{Deserialize, Serialize};
use vsr_node::Service;

/// Hands out fencing tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Tokens {
    // PLANTED: a snapshot lacks this field.
    #[serde(skip)]
    last: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Operation {
    Next,
    // PLANTED: a request lacks this field.
    Skip(#[serde(skip)] u64),
}

impl Service for Tokens {
    type Operation = Operation;
    type Reply = u64;

    fn apply(&mut self, operation: Operation) -> u64 {
        self.last += match operation {
            Operation::Next => 1,
            Operation::Skip(count) => count,
        };
        self.last
    }
}

/// The report of a sweep in which clients request only this operation.
fn failure_of(operation: Operation) -> String {
    let sweep = vsr_sim::sweep::<Tokens>()
        .draw(move |_| operation)
        .model(|tokens: &mut Tokens, operation| tokens.apply(*operation));
    sweep.shrink_runs(0).outcome().expect_err("the service has a mistake").text
}

#[test]
fn state_that_snapshots_lose_is_found() {
    let report = failure_of(Operation::Next);
    assert!(report.contains("A reply does not contain the result of its request"), "{report}");
}

#[test]
fn operation_that_requests_lose_is_named() {
    let report = failure_of(Operation::Skip(5));
    assert!(report.contains("the service would not receive Skip(5)"), "{report}");
}
