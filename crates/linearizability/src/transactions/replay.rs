//! Searches an order of transactions on registers that have few values, so that reads say little
//! about their writers. It is the search for linearizability, with all registers as one object.

use super::history::{Action, History, Status, Step};
use super::work::Work;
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
    /// The values that were written.
    type State = BTreeMap<u32, u64>;
    type Input = u32;
    type Output = ();
    type Key = ();

    fn key(&self, _: &u32) {}

    fn initial(&self, (): &()) -> Self::State {
        BTreeMap::new()
    }

    fn step(&self, state: &Self::State, it: &u32, _: Option<&()>, next: &mut Vec<Self::State>) {
        let mut after = state.clone();
        for step in self.history.steps_of(*it) {
            let Step { key, action, .. } = self.history.step(step);
            let register = &self.history.keys[key as usize];
            match (action, after.get(&key).copied()) {
                (Action::Write(value), _) => {
                    after.insert(key, value);
                }
                (Action::Read(value), Some(known)) if value != Some(known) => return,
                (Action::Read(value), None) if !register.may_start_with(value) => return,
                // The read shows which of its possible first values the register had.
                (Action::Read(Some(value)), None) if !register.open.is_empty() => {
                    after.insert(key, value);
                }
                (
                    Action::Read(_) | Action::List { .. } | Action::Stray { .. } | Action::Ignored,
                    _,
                ) => {}
            }
        }
        next.push(after);
    }

    fn state_size(&self, state: &Self::State) -> usize {
        state.len() * 40
    }
}

/// Searches an order. It needs times, and knows neither lists nor versions.
pub(super) fn replay(history: &History, work: &Work<'_>) -> Replay {
    let has_versions = history.transactions.iter().any(|it| it.version.is_some());
    if !history.has_times() || has_versions || history.keys.iter().any(|key| key.is_list) {
        return Replay::Unknown;
    }
    let operation = |it: u32| {
        let transaction = history.transactions[it as usize];
        let completion = match transaction.status {
            Status::Committed => Some(Completion { at: transaction.returned, output: () }),
            Status::Unknown => None,
            Status::Aborted => return None,
        };
        // One that is pending does not hold up its process.
        let id = u64::from(it);
        let process = if completion.is_some() { transaction.process } else { u64::MAX - id };
        Some(Operation { id, process, call: transaction.call, input: it, completion })
    };
    let operations = history.indices().filter_map(operation).collect();
    let Ok(operations) = crate::History::from_operations(operations) else {
        return Replay::Unknown;
    };
    let (steps, bytes) = (work.steps_left().min(STEPS_MAX), work.budget.bytes.min(BYTES_MAX));
    let budget = Budget { steps, bytes, ..work.budget };
    match crate::check(&Registers { history }, &operations, &budget) {
        Verdict::Linearizable(_) => Replay::Order,
        Verdict::Unknown(_) => Replay::Unknown,
        Verdict::NotLinearizable(violation) => {
            let last = violation.culprits.last().expect("a violation has a culprit");
            Replay::Impossible(operations.operations()[*last].input)
        }
    }
}
