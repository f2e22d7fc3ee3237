//! The model of the key-value store for the streaming checker. It works on bytes, so it needs no
//! table of symbols that grows with the run.

use std::sync::Arc;

use linearizability::Model;

use super::{Answer, Operation};
use crate::cluster::history::Codec;

/// The behavior of one key.
#[derive(Clone, Copy, Debug, Default)]
pub struct BytesModel;

impl Model for BytesModel {
    /// The value, if there is one.
    type State = Option<Arc<[u8]>>;
    /// The bytes of an operation.
    type Input = Box<[u8]>;
    /// The bytes of a result.
    type Output = Box<[u8]>;
    type Key = Box<[u8]>;

    fn key(&self, input: &Self::Input) -> Self::Key {
        Operation::decode(input).map(|operation| operation.key().into()).unwrap_or_default()
    }

    fn initial(&self, _: &Self::Key) -> Self::State {
        None
    }

    fn step(
        &self,
        state: &Self::State,
        input: &Self::Input,
        output: Option<&Self::Output>,
        next: &mut Vec<Self::State>,
    ) {
        let Ok(operation) = Operation::decode(input) else { return };
        if operation.needs_value()
            && output.is_some_and(|it| Answer::decode(it) == Ok(Answer::Expired))
        {
            return next.push(None);
        }
        let value = state.as_deref();
        let (after, answer) = match operation {
            Operation::Get { .. } => (state.clone(), Answer::Value(value)),
            Operation::Put { value, .. } | Operation::Lease { value, .. } => {
                (Some(value.into()), Answer::Done)
            }
            Operation::Append { suffix, .. } => {
                let after = [value.unwrap_or_default(), suffix].concat();
                (Some(after.into()), Answer::Done)
            }
            Operation::Delete { .. } => (None, Answer::Done),
            Operation::Swap { expected, new, .. } if value == Some(expected) => {
                (Some(new.into()), Answer::Swapped)
            }
            // A swap without a result may have failed, so no other effect has to be considered.
            Operation::Swap { .. } if output.is_none() => return,
            Operation::Swap { .. } => (state.clone(), Answer::NotSwapped(value)),
        };
        if output.is_none_or(|output| Answer::decode(output) == Ok(answer)) {
            next.push(after);
        }
    }
}

impl Codec for BytesModel {
    type Model = Self;

    fn input(&mut self, operation: &[u8]) -> Option<Box<[u8]>> {
        Operation::decode(operation).ok().map(|_| operation.into())
    }

    fn output(&mut self, _: &Box<[u8]>, answer: &[u8]) -> Option<Box<[u8]>> {
        (!matches!(Answer::decode(answer).ok()?, Answer::Refused(_))).then(|| answer.into())
    }

    fn model(self) -> Self {
        self
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use vsr_core::state_machine::StateMachine as _;

    use super::super::KeyValue;
    use super::*;
    use protosim_engine::engine::random::{Keyed, Seed};

    /// The model accepts the results of the store and no others.
    #[test]
    fn model_agrees_with_the_store() {
        let keyed = Keyed::new(Seed::new(7), "plain");
        let mut store = KeyValue::new();
        let mut states = BTreeMap::new();
        let mut last: BTreeMap<Box<[u8]>, Box<[u8]>> = BTreeMap::new();
        let mut refused = 0;
        for number in 0..20_000 {
            let dice = keyed.dice(0, number);
            let key: &[u8] = &[b'a' + u8::try_from(dice.up_to(0, 2)).unwrap()];
            let (one, other) = (dice.up_to(1, 2).to_le_bytes(), dice.up_to(2, 2).to_le_bytes());
            let operation = match dice.up_to(3, 4) {
                0 => Operation::Get { key },
                1 => Operation::Put { key, value: &one },
                2 => Operation::Append { key, suffix: &one },
                3 => Operation::Delete { key },
                _ => Operation::Swap { key, expected: &one, new: &other },
            };
            let (mut question, mut answer) = (Vec::new(), Vec::new());
            operation.encode(&mut question);
            store.apply(&question, &mut answer);
            let (question, answer) = (question.into(), answer.into());
            let state = states.entry(BytesModel.key(&question)).or_insert(None);
            let mut next = Vec::new();
            if let Some(wrong) = last.get(key).filter(|wrong| **wrong != answer) {
                BytesModel.step(state, &question, Some(wrong), &mut next);
                assert_eq!(next, [], "{operation:?}");
                refused += 1;
            }
            BytesModel.step(state, &question, Some(&answer), &mut next);
            assert_eq!(next.len(), 1, "{operation:?}");
            *state = next.pop().unwrap();
            assert_eq!(state.as_deref(), store.get(key));
            last.insert(key.into(), answer);
        }
        assert!(refused > 5_000, "{refused}");
    }
}
