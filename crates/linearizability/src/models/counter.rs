//! A counter, or the balance of an account.

use crate::Model;
use serde::{Deserialize, Serialize};

/// A counter that operations increase and decrease.
///
/// The output is the total: that of a read, or the one after a change. A change may have no output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counter {
    /// The initial total. `None` if it is unknown.
    pub initial: Option<i64>,
    /// The lowest value that an unknown initial total can have, if there is a limit.
    pub initial_min: Option<i64>,
}

/// The input of a [`Counter`] operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "lowercase", deny_unknown_fields)]
pub enum CounterInput {
    /// Adds this to the total. A negative number decreases it.
    Add(i64),
    /// Sets the total.
    Write(i64),
    /// Reads the total.
    Read,
}

/// The total of a [`Counter`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Total {
    /// The initial total is unknown. This is the sum of all changes.
    Changed(i64),
    /// The total.
    Known(i64),
}

impl Model for Counter {
    type State = Total;
    type Input = CounterInput;
    type Output = Option<i64>;
    type Key = ();

    fn key(&self, _: &CounterInput) {}

    fn initial(&self, (): &()) -> Total {
        self.initial.map_or(Total::Changed(0), Total::Known)
    }

    fn step(
        &self,
        state: &Total,
        input: &CounterInput,
        output: Option<&Option<i64>>,
        next: &mut Vec<Total>,
    ) {
        let after = match (*state, *input) {
            (_, CounterInput::Write(total)) => {
                next.push(Total::Known(total));
                return;
            }
            (state, CounterInput::Read) => state,
            (Total::Changed(sum), CounterInput::Add(more)) => {
                Total::Changed(sum.saturating_add(more))
            }
            (Total::Known(sum), CounterInput::Add(more)) => Total::Known(sum.saturating_add(more)),
        };
        match (after, output.copied().flatten()) {
            (Total::Changed(sum), Some(total)) => {
                let is_possible =
                    self.initial_min.is_none_or(|min| total.saturating_sub(sum) >= min);
                next.extend(is_possible.then_some(Total::Known(total)));
            }
            (Total::Known(known), Some(total)) if known != total => {}
            (after, _) => next.push(after),
        }
    }

    fn is_read(&self, input: &CounterInput, _: Option<&Option<i64>>) -> bool {
        *input == CounterInput::Read
    }

    fn describe(&self, input: &CounterInput, output: Option<&Option<i64>>) -> String {
        let words = match input {
            CounterInput::Add(more) if *more < 0 => format!("subtract {}", more.unsigned_abs()),
            CounterInput::Add(more) => format!("add {more}"),
            CounterInput::Write(total) => return format!("write {total}"),
            CounterInput::Read => "read".to_owned(),
        };
        match output.copied().flatten() {
            Some(total) => format!("{words} -> {total}"),
            None => words,
        }
    }

    fn describe_key(&self, (): &()) -> String {
        "counter".to_owned()
    }

    fn describe_state(&self, state: &Total) -> String {
        match state {
            Total::Changed(sum) => match self.initial_min {
                Some(min) => format!("at least {}", min.saturating_add(*sum)),
                None => format!("its first value plus {sum}"),
            },
            Total::Known(total) => total.to_string(),
        }
    }

    fn mismatch(&self, state: &Total, input: &CounterInput, output: &Option<i64>) -> String {
        let words = self.describe(input, Some(output));
        format!("{words} is impossible, because the counter is {}", self.describe_state(state))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_total_is_any() {
        let mut states = vec![Counter::default().initial(&())];
        for (input, output, count) in [
            (CounterInput::Add(5), None, 1),
            (CounterInput::Add(-6), Some(94), 1),
            (CounterInput::Read, Some(94), 1),
            (CounterInput::Add(1), None, 1),
            (CounterInput::Read, Some(94), 0),
        ] {
            let mut next = Vec::new();
            Counter::default().step(&states[0], &input, Some(&output), &mut next);
            assert_eq!(next.len(), count, "{input:?}");
            states = next;
        }
    }
}
