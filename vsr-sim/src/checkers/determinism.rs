//! The service of every replica gives the same results and states as a reference service that
//! executes the committed log.

use super::checker::{Checker, Executed, Judgement, Restored};
use super::ground_truth::{Execution, GroundTruth, describe};
use super::property::Property;

const DETERMINISM: Property = Property::safety(
    "determinism",
    "Two services executed the same operations with different results.",
);

#[derive(Debug, Default)]
pub(super) struct Determinism;

impl Checker for Determinism {
    fn executed(&mut self, facts: &GroundTruth, executed: &Executed<'_>) -> Judgement {
        let Executed { replica, header, execution, reference } = *executed;
        let reference = reference?;
        let is_excused = facts.replica(replica).wrong_state.is_some();
        if reference == execution || is_excused && reference.result == execution.result {
            return None;
        }
        let place = if reference.result == execution.result { "state" } else { "reply" };
        let text = |execution: Execution| {
            let digest = execution.digest.map_or_else(
                || "state unknown".to_owned(),
                |digest| format!("state {digest:032x}"),
            );
            format!("result {}, then {digest}", execution.result)
        };
        let evidence = format!(
            "{}: {}\nreference: {}\n{replica}: {}",
            header.op,
            describe(header),
            text(reference),
            text(execution),
        );
        Some(facts.finding(&DETERMINISM, place, &evidence))
    }

    fn restored(&mut self, facts: &GroundTruth, restored: &Restored) -> Judgement {
        let Restored { replica, op, digest } = *restored;
        let (last, execution) = facts.log.execution_of_last(facts.log.applies_up_to(op))?;
        if execution?.digest == digest || facts.replica(replica).wrong_state.is_some() {
            return None;
        }
        let evidence = format!(
            "{replica} restores the checkpoint of {op}\nits state differs from that of the reference after {last}"
        );
        Some(facts.finding(&DETERMINISM, "restore", &evidence))
    }
}

#[cfg(test)]
mod tests {
    use crate::checkers::test_support::TestCluster;

    #[test]
    fn rejects_different_result_and_different_state() {
        for (reply, digest, expected) in [
            (&b"one"[..], 1, None),
            (b"won", 1, Some("determinism")),
            (b"one", 2, Some("determinism")),
        ] {
            let mut cluster = TestCluster::of(3);
            let request = cluster.request(1, b"one");
            let entry = cluster.append(0, &request);
            cluster.commit(0, &entry);
            cluster.apply(0, b"one");
            cluster.apply_with(2, b"one", reply, digest);
            assert_eq!(cluster.found(), expected);
        }
    }
}
