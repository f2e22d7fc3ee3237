//! Registers as transactions with one access each. That shows the weaker guarantees of a history
//! that is not linearizable, and whether the versions that the store reported are possible.

use super::initial::Coincidence;
use crate::transactions::{
    Access, Checker, History as Transactions, Level, Names, Outcome, Transaction,
};
use crate::{
    Budget, History, KeyValue, KeyValueCall, KeyValueInput, KeyValueOutput, KeyValueState,
    Model as _, Operation, Symbol, Symbols,
};
use std::collections::BTreeMap;

/// The steps of the search for weaker guarantees, which was not asked for.
const WEAKER_STEPS_MAX: u64 = 1_000_000;

/// `None` if values are appended or deleted. `versions` are by the id of the operation.
pub fn transactions(
    model: &KeyValue,
    history: &History<KeyValueInput, KeyValueOutput>,
    versions: &BTreeMap<u64, i64>,
) -> Option<Transactions> {
    let mut transactions = Transactions::new();
    let mut order: Vec<&Operation<KeyValueInput, KeyValueOutput>> =
        history.operations().iter().collect();
    order.sort_by_key(|operation| (operation.call, operation.returned()));
    let mut has_unknown = false;
    for operation in order {
        let outcome = match &operation.completion {
            Some(completion) => Outcome::Committed(completion.at),
            None => Outcome::Unknown,
        };
        let key = u64::from(operation.input.key.0);
        let accesses = accesses(operation)?.into_iter().map(|access| (key, access)).collect();
        let (id, process, call) = (operation.id, operation.process, operation.call);
        let transaction = Transaction { id, process, call, outcome, accesses };
        transactions.add_with_version(transaction, versions.get(&id).copied()).ok()?;
        let initial = model.initial(&operation.input.key);
        has_unknown |= matches!(initial, KeyValueState::Unknown(_));
        if let KeyValueState::Value(value) = initial {
            transactions.set_initial_of(key, value.0.into());
        }
    }
    if has_unknown {
        transactions.infer_initial(Coincidence::Possible, &|key, value| {
            model.may_start_with(symbol(key), model.symbols().bytes(symbol(value)))
        });
    }
    Some(transactions)
}

/// Whether [`transactions`] demand all that the operations do. They don't know why a swap failed,
/// or what a pending one needs.
pub fn is_exact(history: &History<KeyValueInput, KeyValueOutput>) -> bool {
    history.operations().iter().all(|operation| {
        let is_open = matches!(operation.output(), None | Some(KeyValueOutput::NotSwapped));
        !is_open || !matches!(operation.input.call, KeyValueCall::Cas { .. })
    })
}

/// The names in the result of [`transactions`].
#[derive(Debug)]
pub struct SymbolNames<'a>(pub &'a Symbols);

impl Names for SymbolNames<'_> {
    fn key(&self, key: u64) -> String {
        self.value(key)
    }

    fn value(&self, value: u64) -> String {
        self.0.text(symbol(value))
    }
}

fn symbol(number: u64) -> Symbol {
    Symbol(u32::try_from(number).expect("it is the number of a symbol"))
}

/// Whether registers are sequentially and causally consistent, as far as a short search shows.
pub fn weaker_levels(
    model: &KeyValue,
    history: &History<KeyValueInput, KeyValueOutput>,
    budget: Budget<'_>,
) -> Vec<(Level, bool)> {
    let Some(transactions) = transactions(model, history, &BTreeMap::new()) else {
        return Vec::new();
    };
    let is_exact = is_exact(history);
    let budget = Budget { steps: budget.steps.min(WEAKER_STEPS_MAX), ..budget };
    let checker = Checker::with_budget(&transactions, budget);
    let mut levels = Vec::new();
    for level in [Level::Sequential, Level::Causal] {
        let holds = checker.holds(level);
        levels.extend(holds.filter(|holds| is_exact || !holds).map(|holds| (level, holds)));
        // The first one implies the second one.
        if holds == Some(true) {
            break;
        }
    }
    levels
}

/// The reads and writes of an operation. `None` if it has another effect.
fn accesses(operation: &Operation<KeyValueInput, KeyValueOutput>) -> Option<Vec<Access>> {
    let read = |value: Option<Symbol>| Access::Read(value.map(|value| u64::from(value.0)));
    let write = |value: Symbol| Access::Write(u64::from(value.0));
    Some(match (operation.input.call, operation.output()) {
        (KeyValueCall::Get, Some(KeyValueOutput::Value(value))) => vec![read(Some(*value))],
        (KeyValueCall::Get, Some(_)) => vec![read(None)],
        (KeyValueCall::Get, None)
        | (KeyValueCall::Cas { .. }, Some(KeyValueOutput::NotSwapped)) => Vec::new(),
        (KeyValueCall::Put(value), _) => vec![write(value)],
        (KeyValueCall::Cas { .. }, Some(KeyValueOutput::Was(value))) => vec![read(*value)],
        (KeyValueCall::Cas { expected, new }, _) => vec![read(expected), write(new)],
        (KeyValueCall::Append(_) | KeyValueCall::Delete, _) => return None,
    })
}
