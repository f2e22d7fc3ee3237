//! Searches an order of transactions on registers whose values repeat, so that reads don't show the
//! writer of a value. It is the search for linearizability, with all registers as one object.

use super::history::{History, Seen, Status, Step};
use crate::{Budget, Completion, Model, Operation, Verdict};
use std::collections::BTreeMap;

/// The result of the search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Replay {
    /// An order agrees with time.
    Order,
    /// None does. This transaction is the first one that fits nowhere.
    Impossible(u32),
    Unknown,
}

/// The limits of a search.
const STEPS_MAX: u64 = 5_000_000;
const BYTES_MAX: usize = 1 << 28;

/// All registers. The input of an operation is the index of a transaction.
struct Registers<'a> {
    history: &'a History,
}

impl Model for Registers<'_> {
    /// The known values. A register without one may have had any value at first.
    type State = BTreeMap<u32, Option<u64>>;
    type Input = u32;
    type Output = ();
    type Key = ();

    fn key(&self, _: &u32) {}

    fn initial(&self, (): &()) -> Self::State {
        BTreeMap::new()
    }

    fn step(&self, state: &Self::State, it: &u32, _: Option<&()>, next: &mut Vec<Self::State>) {
        let mut after = state.clone();
        for step in self.history.steps(*it) {
            match *step {
                Step::Write { key, value } => {
                    after.insert(key, Some(value));
                }
                Step::Read { key, seen } => {
                    let value = if let Seen::Value(value) = seen { Some(value) } else { None };
                    if *after.entry(key).or_insert(value) != value {
                        return;
                    }
                }
            }
        }
        next.push(after);
    }

    fn state_size(&self, state: &Self::State) -> usize {
        state.len() * 40
    }
}

/// Searches an order. It says nothing about lists.
pub(super) fn replay(history: &History) -> Replay {
    if history.keys.iter().any(|key| key.is_list) {
        return Replay::Unknown;
    }
    let operation = |it: u32| {
        let transaction = history.transactions[it as usize];
        let completion = match transaction.status {
            Status::Committed => Some(Completion { at: transaction.returned, output: () }),
            Status::Unknown => None,
            Status::Aborted => return None,
        };
        // The transactions of a process are in order of time anyway.
        let (id, process) = (u64::from(it), u64::from(it));
        Some(Operation { id, process, call: transaction.call, input: it, completion })
    };
    let operations = history.indices().filter_map(operation).collect();
    let Ok(operations) = crate::History::from_operations(operations) else {
        return Replay::Unknown;
    };
    let budget = Budget { steps: STEPS_MAX, bytes: BYTES_MAX, stop: None };
    match crate::check(&Registers { history }, &operations, &budget) {
        Verdict::Linearizable(_) => Replay::Order,
        Verdict::Unknown(_) => Replay::Unknown,
        Verdict::NotLinearizable(violation) => {
            let last = violation.culprits.last().expect("a violation has a culprit");
            Replay::Impossible(operations.operations()[*last].input)
        }
    }
}
