//! Judges the transactions of a protocol's clients.
//!
//! Tests that choose an isolation level use this as their oracle. It converts the clients'
//! operations for the checker in `linearizability`, and an anomaly back to a finding.

use linearizability::transactions::{
    Access, Anomaly, History, Level, Names, Outcome, Transaction, Verdict, check,
};
use linearizability::{Evidence, Operation};
use protosim_engine::engine::Time;
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::{Description, Finding, FindingKind, ListItem, Part, TimedOperation};

/// The keys and accesses of a transaction. An error has those of one that aborted.
pub type Accesses = Result<Vec<(u64, Access)>, Vec<(u64, Access)>>;

/// Whether the transactions satisfy the level.
pub fn judge<I, O>(
    operations: &[Operation<I, O>],
    level: Level,
    names: &dyn Names,
    accesses: impl Fn(&I, Option<&O>) -> Accesses,
) -> HistoryVerdict {
    // The checker numbers transactions as they are added. `order` maps them back to operations.
    let mut order: Vec<usize> = (0..operations.len()).collect();
    order.sort_by_key(|&index| (operations[index].call, operations[index].returned()));
    let mut history = History::new();
    for &index in &order {
        let Operation { id, process, call, ref input, .. } = operations[index];
        let (outcome, accesses) = match accesses(input, operations[index].output()) {
            Err(accesses) => (Outcome::Aborted, accesses),
            Ok(accesses) if operations[index].is_pending() => (Outcome::Unknown, accesses),
            Ok(accesses) => (Outcome::Committed(operations[index].returned()), accesses),
        };
        let transaction = Transaction { id, process, call, outcome, accesses };
        if let Err(error) = history.add(transaction) {
            return HistoryVerdict::Unknown(error.to_string());
        }
    }

    match check(&history, level) {
        Verdict::Holds => HistoryVerdict::Holds,
        Verdict::Unknown(reason) => HistoryVerdict::Unknown(reason),
        Verdict::Violated(anomaly) => {
            let mut members: Vec<usize> =
                anomaly.transactions().into_iter().map(|number| order[number]).collect();
            members.sort_unstable();
            // The violation is dated to the end of the last transaction that takes part in it.
            // One that never returns counts with its start.
            let last_seen = |index: &usize| {
                let operation = &operations[*index];
                if operation.is_pending() { operation.call } else { operation.returned() }
            };
            let last = members.iter().copied().max_by_key(last_seen);
            let last = last.expect("an anomaly has a transaction");
            let evidence = Evidence {
                unplaced: last,
                reason: format!("{}: {}", anomaly.name(), anomaly.meaning(&history)),
                operations: members,
                is_sufficient: true,
                attempts: Vec::new(),
                is_complete: true,
                concurrent: Vec::new(),
                longest: Vec::new(),
            };
            let finding = Finding {
                kind: FindingKind::NotLinearizable,
                property: level.name(),
                test: None,
                place: anomaly.meaning(&history).to_owned(),
                message: describe(&history, &anomaly, names),
                at: Time::from_ns(last_seen(&last).unsigned_abs()),
            };
            HistoryVerdict::NotLinearizable(Box::new(evidence), Box::new(finding))
        }
    }
}

/// The transactions, and why each of them must come before the next one.
fn describe(history: &History, anomaly: &Anomaly, names: &dyn Names) -> Description {
    let operations = (1..).zip(anomaly.transactions()).map(|(number, transaction)| {
        let (call, returned) = history.times(transaction);
        let text = format!("T{number}: {}", history.describe(transaction, names));
        TimedOperation::new(history.process(transaction), call, returned, text)
    });
    let reasons = anomaly.reasons(history, names).into_iter().map(ListItem::new);
    Description::new(format!("{}: {}", anomaly.name(), anomaly.meaning(history)))
        .with(Part::Operations { operations: operations.collect() })
        .with(Part::List { title: None, items: reasons.collect() })
}

#[cfg(test)]
mod tests {
    use linearizability::Completion;

    use super::*;

    #[test]
    fn anomaly_with_a_pending_transaction_is_dated_within_the_run() {
        let appends = vec![(0, Access::Append(1)), (0, Access::Append(2))];
        let intermediate_read = vec![(0, Access::List(vec![1]))];
        let completion = Some(Completion { at: 30, output: () });
        let operations = [
            Operation { id: 0, process: 0, call: 10, input: appends, completion: None },
            Operation { id: 1, process: 1, call: 20, input: intermediate_read, completion },
        ];

        let verdict = judge(&operations, Level::Serializable, &(), |input, _| Ok(input.clone()));

        let HistoryVerdict::NotLinearizable(evidence, finding) = verdict else {
            panic!("the intermediate read was accepted");
        };
        assert_eq!(evidence.operations, [0, 1]);
        assert_eq!(finding.at, Time::from_ns(30));
    }
}
