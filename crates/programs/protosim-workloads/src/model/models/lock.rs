//! A lock with `acquire` and `release`, which must be linearizable. The value names the holder.
//!
//! Each client uses its own number, and draws either call whether or not it holds the lock. The
//! answer says whether the call succeeded. If no order explains the history, `diagnose` names the
//! failure after the *culprit*, the call with the impossible answer.

use linearizability::LockInput;
use protosim_cluster::history::{Anomaly, Diagnosis, History, Operation, Output, output};
use protosim_cluster::oracle::{Oracle, Property};
use protosim_engine::model::HistoryVerdict;
use serde_json::Value;

use super::LINEARIZABLE;
use crate::model::specification::{Model, Turn};

#[derive(Debug, Default)]
pub(super) struct Lock;

impl Model for Lock {
    fn examples(&self) -> &'static [&'static str] {
        &["acquire 7", "release 7"]
    }

    fn draw(&self, turn: &mut Turn<'_>) -> Operation {
        Operation::of(format!("{} {}", turn.function, turn.client))
    }

    fn output(&self, _: &Operation, value: &Value) -> Result<Output, &'static str> {
        value.as_bool().map(Output::of).ok_or("`true` or `false`")
    }

    fn final_change(&self, function: &str, value: i64) -> Option<Operation> {
        (function == "acquire").then(|| Operation::of(format!("acquire {value}")))
    }
}

impl Oracle for Lock {
    fn properties(&self) -> Vec<Property> {
        Property::of_history(LINEARIZABLE, "The system behaves like a single lock")
    }

    fn judge(&self, history: &History, steps: u64) -> Vec<HistoryVerdict> {
        let convert = |operation: Option<&Operation>, output: Option<&Output>| {
            // A release for a holder that does not exist has no effect.
            let holder = operation.and_then(|operation| operation.value().as_i64()).unwrap_or(-1);
            let acquires = operation.is_some_and(|operation| operation.function() == "acquire");
            let input =
                if acquires { LockInput::Acquire(holder) } else { LockInput::Release(holder) };
            (input, output.map(|output| Some(output.value() != false)))
        };
        history.check_linearizable(steps, convert, linearizability::Lock::default, diagnose)
    }
}

fn diagnose(Anomaly { culprit, .. }: Anomaly<'_>) -> Diagnosis {
    let is_granted = output(culprit).is_some_and(|output| output.value() == true);
    Diagnosis::Other(match (culprit.input.function(), is_granted) {
        ("acquire", true) => "a second holder",
        ("acquire", false) => "a free lock that is refused",
        (_, true) => "a release without the lock",
        (_, false) => "a lost lock",
    })
}
