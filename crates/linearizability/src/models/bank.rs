//! Bank accounts with transfers.

use crate::{Model, Operation};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::sync::Arc;

/// Accounts whose balances are unknown at first. A read returns all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bank<V> {
    has_overdrafts: bool,
    names: PhantomData<V>,
}

impl<V> Default for Bank<V> {
    fn default() -> Self {
        Self { has_overdrafts: false, names: PhantomData }
    }
}

impl<V> Bank<V> {
    /// A bank whose transfers may leave negative balances.
    pub const fn with_overdrafts() -> Self {
        Self { has_overdrafts: true, names: PhantomData }
    }
}

/// The input of a [`Bank`] operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum BankInput<V> {
    /// Moves an amount. It fails if the balance does not suffice, unless the bank has overdrafts.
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

/// The state of a [`Bank`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Balances<V> {
    /// Whether a read has shown the balances. Until then, they are the lowest possible balances of
    /// the accounts that have paid, and the other accounts may have any balance.
    is_known: bool,
    /// The sorted accounts. A search has many states, so they share this list.
    accounts: Arc<[V]>,
    amounts: Box<[i64]>,
}

impl<V> Hash for Balances<V> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.amounts.hash(hasher);
    }
}

impl<V: Clone + Ord> Balances<V> {
    fn new(is_known: bool, balances: &BTreeMap<V, i64>) -> Self {
        let accounts = balances.keys().cloned().collect();
        Self { is_known, accounts, amounts: balances.values().copied().collect() }
    }

    fn iter(&self) -> impl Iterator<Item = (&V, &i64)> {
        self.accounts.iter().zip(&self.amounts)
    }

    fn get(&self, account: &V) -> Option<i64> {
        self.accounts.binary_search(account).ok().map(|place| self.amounts[place])
    }

    fn set(&mut self, account: &V, amount: i64) {
        if let Ok(place) = self.accounts.binary_search(account) {
            self.amounts[place] = amount;
            return;
        }
        let all = self.iter().chain([(account, &amount)]);
        *self = Self::new(self.is_known, &all.map(|(it, amount)| (it.clone(), *amount)).collect());
    }

    /// The balances after a transfer, unless the payer has too little.
    fn transfer(&self, from: &V, to: &V, amount: i64, has_overdrafts: bool) -> Option<Self> {
        if has_overdrafts && !self.is_known {
            return Some(self.clone());
        }
        let paid = match self.get(from) {
            balance if self.is_known => balance.unwrap_or(0).saturating_sub(amount),
            lowest => lowest.map_or(0, |lowest| lowest.saturating_sub(amount).max(0)),
        };
        if paid < 0 && !has_overdrafts {
            return None;
        }
        let mut after = self.clone();
        after.set(from, paid);
        if let Some(balance) = after.get(to).or_else(|| self.is_known.then_some(0)) {
            after.set(to, balance.saturating_add(amount));
        }
        Some(after)
    }
}

impl<V: Clone + Ord + Hash + Debug> Model for Bank<V> {
    type State = Balances<V>;
    type Input = BankInput<V>;
    /// The balances that were read.
    type Output = Option<BTreeMap<V, i64>>;
    type Key = ();

    fn key(&self, _: &BankInput<V>) {}

    fn initial(&self, (): &()) -> Self::State {
        Balances::new(false, &BTreeMap::new())
    }

    fn step(
        &self,
        state: &Self::State,
        input: &BankInput<V>,
        output: Option<&Self::Output>,
        next: &mut Vec<Self::State>,
    ) {
        next.extend(match (input, output.and_then(Option::as_ref)) {
            (BankInput::Transfer { from, to, amount }, _) => {
                state.transfer(from, to, *amount, self.has_overdrafts)
            }
            (BankInput::Read, None) => Some(state.clone()),
            (BankInput::Read, Some(read)) if state.is_known => {
                (state.amounts.iter().eq(read.values()) && state.accounts.iter().eq(read.keys()))
                    .then(|| state.clone())
            }
            (BankInput::Read, Some(read)) => {
                let fits = |(account, lowest)| read.get(account).is_none_or(|it| it >= lowest);
                state.iter().all(fits).then(|| Balances::new(true, read))
            }
        });
    }

    fn is_read(&self, input: &BankInput<V>, _: Option<&Self::Output>) -> bool {
        *input == BankInput::Read
    }

    fn state_size(&self, state: &Self::State) -> usize {
        size_of_val(&state.amounts[..])
    }

    fn symptoms(
        &self,
        (): &(),
        operations: &[&Operation<BankInput<V>, Self::Output>],
        unit: &str,
    ) -> Vec<String> {
        let reads = operations.iter().filter_map(|operation| {
            let balances = operation.output()?.as_ref()?;
            Some((operation.id, balances.values().map(|it| i128::from(*it)).sum(), balances))
        });
        let reads: Vec<(u64, i128, _)> = reads.collect();
        let mut found = Vec::new();
        let total = reads.first().map(|(id, total, _)| (*id, *total));
        let wrong = |(_, other, _): &&(u64, i128, _)| total.is_some_and(|total| total.1 != *other);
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
        found.extend(negative.filter(|_| !self.has_overdrafts));
        found
    }

    fn describe(&self, input: &BankInput<V>, output: Option<&Self::Output>) -> String {
        match (input, output.and_then(Option::as_ref)) {
            (BankInput::Transfer { from, to, amount }, _) => {
                format!("transfer {amount} from {from:?} to {to:?}")
            }
            (BankInput::Read, None) => "read".to_owned(),
            (BankInput::Read, Some(balances)) => format!("read -> {}", show(balances.iter())),
        }
    }

    fn describe_key(&self, (): &()) -> String {
        "bank".to_owned()
    }

    fn describe_state(&self, state: &Self::State) -> String {
        match (state.is_known, state.accounts.is_empty()) {
            (true, _) => show(state.iter()),
            (false, true) => "unknown balances".to_owned(),
            (false, false) => format!("at least {}", show(state.iter())),
        }
    }

    fn mismatch(&self, state: &Self::State, input: &BankInput<V>, output: &Self::Output) -> String {
        let (true, BankInput::Read, Some(read)) = (state.is_known, input, output) else {
            let words = self.describe(input, Some(output));
            return format!("{words} is impossible with {}", self.describe_state(state));
        };
        let account = read.iter().find(|(account, balance)| state.get(account) != Some(**balance));
        match account {
            Some((account, balance)) => {
                let expected = state.get(account).unwrap_or(0);
                format!("can't read {balance} from account {account:?}, which has {expected}")
            }
            None => "the read misses an account".to_owned(),
        }
    }
}

fn show<'a, V: Debug + 'a>(balances: impl Iterator<Item = (&'a V, &'a i64)>) -> String {
    let shown: Vec<String> =
        balances.map(|(account, balance)| format!("{account:?}: {balance}")).collect();
    shown.join(", ")
}
