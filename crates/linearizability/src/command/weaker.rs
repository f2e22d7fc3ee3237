//! The weaker guarantees of registers that are not linearizable.

use crate::transactions::{
    Access, Checker, History as Transactions, Level, Outcome, Transaction, Verdict,
};
use crate::{History, KeyValueCall, KeyValueInput, KeyValueOutput, Operation, Symbol};

/// Whether registers are sequentially and causally consistent. `None` if it is not known, such as
/// when several writes have the same value.
pub(super) fn levels(
    history: &History<KeyValueInput, KeyValueOutput>,
) -> Option<Vec<(Level, bool)>> {
    let mut transactions = Transactions::new();
    let mut order: Vec<&Operation<KeyValueInput, KeyValueOutput>> =
        history.operations().iter().collect();
    order.sort_by_key(|operation| (operation.call, operation.returned()));
    for operation in order {
        let outcome = match &operation.completion {
            Some(completion) => Outcome::Committed(completion.at),
            None => Outcome::Unknown,
        };
        let key = u64::from(operation.input.key.0);
        let accesses = accesses(operation)?.into_iter().map(|access| (key, access)).collect();
        let (id, process, call) = (operation.id, operation.process, operation.call);
        transactions.add(Transaction { id, process, call, outcome, accesses }).ok()?;
    }
    let checker = Checker::new(&transactions);
    let holds = |level: Level| match checker.check(level) {
        Verdict::Holds => Some((level, true)),
        Verdict::Violated(_) => Some((level, false)),
        Verdict::Unknown(_) => None,
    };
    let sequential = holds(Level::Sequential)?;
    // It implies causal consistency.
    let causal = if sequential.1 { None } else { Some(holds(Level::Causal)?) };
    Some([sequential].into_iter().chain(causal).collect())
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
