//! Bank accounts with transfers.

use crate::{Model, Operation};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

/// Accounts whose balances are unknown at first. A read returns all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bank<V>(PhantomData<V>);

impl<V> Default for Bank<V> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

/// The input of a [`Bank`] operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum BankInput<V> {
    /// Moves an amount. It fails if the balance does not suffice.
    Transfer {
        /// The account that pays.
        from: V,
        /// The account that receives.
        to: V,
        /// In the unit of the balances.
        amount: i64,
    },
    /// Reads all balances.
    Read,
}

impl<V: Clone + Ord + Hash + Debug> Model for Bank<V> {
    /// The balances, once they are known.
    type State = Option<BTreeMap<V, i64>>;
    type Input = BankInput<V>;
    /// The balances that were read.
    type Output = Option<BTreeMap<V, i64>>;
    type Key = ();

    fn key(&self, _: &BankInput<V>) {}

    fn initial(&self, (): &()) -> Self::State {
        None
    }

    fn step(
        &self,
        state: &Self::State,
        input: &BankInput<V>,
        output: Option<&Self::Output>,
        next: &mut Vec<Self::State>,
    ) {
        let read = output.and_then(Option::as_ref);
        match (input, state) {
            (BankInput::Read, Some(balances)) => {
                if read.is_none_or(|read| read == balances) {
                    next.push(state.clone());
                }
            }
            (BankInput::Read, None) => next.push(read.cloned()),
            (BankInput::Transfer { .. }, None) => next.push(None),
            (BankInput::Transfer { from, to, amount }, Some(balances)) => {
                let mut balances = balances.clone();
                let paid = balances.get(from).copied().unwrap_or(0).saturating_sub(*amount);
                if paid >= 0 {
                    balances.insert(from.clone(), paid);
                    let received = balances.entry(to.clone()).or_insert(0);
                    *received = received.saturating_add(*amount);
                    next.push(Some(balances));
                }
            }
        }
    }

    fn state_size(&self, state: &Self::State) -> usize {
        state.as_ref().map_or(0, |balances| balances.len() * (2 * size_of::<V>() + 24))
    }

    fn symptoms(
        &self,
        (): &(),
        operations: &[&Operation<BankInput<V>, Self::Output>],
        unit: &str,
    ) -> Vec<String> {
        let read = |operation: &&Operation<_, Self::Output>| {
            let balances = operation.output()?.as_ref()?;
            Some((operation.id, balances.values().sum::<i64>(), balances.clone()))
        };
        let reads: Vec<_> = operations.iter().filter_map(read).collect();
        let mut found = Vec::new();
        let total = reads.first().map(|(id, total, _)| (*id, *total));
        let wrong = |(_, other, _): &&(u64, i64, _)| total.is_some_and(|total| total.1 != *other);
        if let (Some((first, before)), Some((id, after, _))) = (total, reads.iter().find(wrong)) {
            let count = reads.iter().filter(wrong).count();
            found.push(format!(
                "the total changed: {before} in {unit} {first}, {after} in {unit} {id} ({count} of {} reads \
                 differ)",
                reads.len()
            ));
        }
        let negative = reads.iter().find_map(|(id, _, balances)| {
            let account = balances.iter().find(|(_, balance)| **balance < 0)?;
            Some(format!("account {:?} has {} in {unit} {id}", account.0, account.1))
        });
        found.extend(negative);
        found
    }

    fn describe(&self, input: &BankInput<V>, output: Option<&Self::Output>) -> String {
        match (input, output.and_then(Option::as_ref)) {
            (BankInput::Transfer { from, to, amount }, _) => {
                format!("transfer {amount} from {from:?} to {to:?}")
            }
            (BankInput::Read, None) => "read".to_owned(),
            (BankInput::Read, Some(balances)) => format!("read -> {}", show(balances)),
        }
    }

    fn describe_key(&self, (): &()) -> String {
        "bank".to_owned()
    }

    fn describe_state(&self, state: &Self::State) -> String {
        state.as_ref().map_or_else(|| "unknown balances".to_owned(), show)
    }

    fn mismatch(&self, state: &Self::State, input: &BankInput<V>, output: &Self::Output) -> String {
        let (Some(balances), BankInput::Read, Some(read)) = (state, input, output) else {
            let words = self.describe(input, Some(output));
            return format!("{words} is impossible with {}", self.describe_state(state));
        };
        let account = read.iter().find(|(account, balance)| balances.get(account) != Some(balance));
        match account {
            Some((account, balance)) => {
                let expected = balances.get(account).copied().unwrap_or(0);
                format!("can't read {balance} from account {account:?}, which has {expected}")
            }
            None => "the read misses an account".to_owned(),
        }
    }
}

fn show<V: Debug>(balances: &BTreeMap<V, i64>) -> String {
    let shown: Vec<String> =
        balances.iter().map(|(account, balance)| format!("{account:?}: {balance}")).collect();
    shown.join(", ")
}
