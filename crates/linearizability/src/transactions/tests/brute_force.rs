//! Decides each level by its definition, with all orders of all transactions.

use crate::transactions::{Access, Level, Outcome, Transaction};
use std::collections::BTreeMap;

/// The content of all keys. A register is a list of all its values.
type Store = BTreeMap<u64, Vec<u64>>;

/// Whether some set of transactions, with all committed ones, satisfies the level.
pub(super) fn satisfies(transactions: &[Transaction], level: Level) -> bool {
    let is_unknown = |it: &&Transaction| it.outcome == Outcome::Unknown;
    let unknown: Vec<&Transaction> = transactions.iter().filter(is_unknown).collect();
    (0..1 << unknown.len()).any(|set: u32| {
        let is_member = |it: &&Transaction| match it.outcome {
            Outcome::Committed(_) => true,
            Outcome::Aborted => false,
            Outcome::Unknown => {
                let place = unknown.iter().position(|other| other.id == it.id).unwrap();
                set >> place & 1 == 1
            }
        };
        let members: Vec<&Transaction> = transactions.iter().filter(is_member).collect();
        if level == Level::SnapshotIsolation {
            let (store, log) = (Store::new(), Vec::new());
            let mut states = vec![State::Waiting; members.len()];
            return Snapshots { members: &members, store, log }.run(&mut states);
        }
        orders(&members, &mut Vec::new(), &|order| is_valid(order, &members, level))
    })
}

/// Whether some order of the members passes the test.
fn orders<'a>(
    members: &[&'a Transaction],
    order: &mut Vec<&'a Transaction>,
    test: &impl Fn(&[&Transaction]) -> bool,
) -> bool {
    if order.len() == members.len() {
        return test(order);
    }
    members.iter().any(|&next| {
        if order.iter().any(|it| it.id == next.id) {
            return false;
        }
        order.push(next);
        let found = orders(members, order, test);
        order.pop();
        found
    })
}

fn is_valid(order: &[&Transaction], members: &[&Transaction], level: Level) -> bool {
    match level {
        Level::ReadCommitted => sees_versions(order, |_, _| true),
        Level::Causal => {
            let seen = causes(order, members);
            keeps(order, follows)
                && sees_versions(order, |reader, missed| !seen.contains(&(missed.id, reader.id)))
        }
        Level::RepeatableRead | Level::Serializable => replays(order),
        Level::Sequential => keeps(order, follows) && replays(order),
        Level::StrictSerializable => {
            let is_before = |a: &Transaction, b: &Transaction| {
                follows(a, b) || matches!(a.outcome, Outcome::Committed(at) if at < b.call)
            };
            keeps(order, is_before) && replays(order)
        }
        Level::SnapshotIsolation => unreachable!("it needs two moments for each transaction"),
    }
}

/// Whether `b` is a later transaction of the process of `a`.
fn follows(a: &Transaction, b: &Transaction) -> bool {
    a.process == b.process && a.id < b.id && a.outcome != Outcome::Unknown
}

fn keeps(order: &[&Transaction], is_before: impl Fn(&Transaction, &Transaction) -> bool) -> bool {
    let pairs = (0..order.len()).flat_map(|b| (0..b).map(move |a| (a, b)));
    pairs.into_iter().all(|(a, b)| !is_before(order[b], order[a]))
}

fn replays(order: &[&Transaction]) -> bool {
    let mut store = Store::new();
    order.iter().all(|it| execute(it, &mut store))
}

/// Executes a transaction. Returns whether its reads are correct.
fn execute(transaction: &Transaction, store: &mut Store) -> bool {
    let is_known = transaction.outcome != Outcome::Unknown;
    transaction.accesses.iter().all(|(key, access)| {
        let now = store.entry(*key).or_default();
        match access {
            Access::Append(value) | Access::Write(value) => now.push(*value),
            Access::List(list) => return !is_known || list == now,
            Access::Read(value) => return !is_known || *value == now.last().copied(),
        }
        true
    })
}

/// The writers of a key in this order, each with all its values.
fn versions<'a>(order: &[&'a Transaction], key: u64) -> Vec<(&'a Transaction, Vec<u64>)> {
    let values = |it: &Transaction| {
        let value = |(other, access): &(u64, Access)| match access {
            Access::Append(value) | Access::Write(value) if *other == key => Some(*value),
            Access::Append(_) | Access::Write(_) | Access::List(_) | Access::Read(_) => None,
        };
        it.accesses.iter().filter_map(value).collect::<Vec<u64>>()
    };
    order.iter().map(|it| (*it, values(it))).filter(|(_, values)| !values.is_empty()).collect()
}

/// Whether each read returns the version of an earlier transaction, followed by the reader's own
/// writes, and may miss each later version.
fn sees_versions(
    order: &[&Transaction],
    may_miss: impl Fn(&Transaction, &Transaction) -> bool,
) -> bool {
    order.iter().enumerate().all(|(place, reader)| {
        let mut own: Store = Store::new();
        reader.outcome == Outcome::Unknown
            || reader.accesses.iter().all(|(key, access)| {
                let own = own.entry(*key).or_default();
                match access {
                    Access::Append(value) | Access::Write(value) => {
                        own.push(*value);
                        return true;
                    }
                    Access::Read(value) if !own.is_empty() => {
                        return *value == own.last().copied();
                    }
                    Access::List(_) | Access::Read(_) => {}
                }
                let versions = versions(order, *key);
                (0..=versions.len()).any(|count| {
                    let seen = versions[..count].iter();
                    let mut content: Vec<u64> = seen.clone().flat_map(|it| it.1.clone()).collect();
                    content.extend(&*own);
                    let is_same = match access {
                        Access::List(list) => *list == content,
                        Access::Read(value) => *value == content.last().copied(),
                        Access::Append(_) | Access::Write(_) => unreachable!("it is a read"),
                    };
                    let mut earlier = order[..place].iter();
                    let last = versions[..count].last();
                    is_same
                        && last.is_none_or(|(writer, _)| earlier.any(|it| it.id == writer.id))
                        && versions[count..]
                            .iter()
                            .all(|(it, _)| it.id == reader.id || may_miss(reader, it))
                })
            })
    })
}

/// The pairs of transactions of which the second one has seen the first one.
fn causes(order: &[&Transaction], members: &[&Transaction]) -> Vec<(u64, u64)> {
    let mut pairs = Vec::new();
    for reader in members {
        pairs.extend(members.iter().filter(|it| follows(it, reader)).map(|it| (it.id, reader.id)));
        if reader.outcome == Outcome::Unknown {
            continue;
        }
        for (key, access) in &reader.accesses {
            let seen = match access {
                Access::List(list) => list.clone(),
                Access::Read(value) => value.iter().copied().collect(),
                Access::Append(_) | Access::Write(_) => continue,
            };
            let writers = versions(order, *key).into_iter();
            let writers = writers.filter(|(_, values)| values.iter().any(|it| seen.contains(it)));
            pairs.extend(writers.map(|(it, _)| (it.id, reader.id)).filter(|(a, b)| a != b));
        }
    }
    loop {
        let further = pairs.iter().flat_map(|&(a, b)| {
            pairs.iter().filter(move |(c, _)| *c == b).map(move |&(_, d)| (a, d))
        });
        let further: Vec<(u64, u64)> = further.filter(|pair| !pairs.contains(pair)).collect();
        if further.is_empty() {
            return pairs;
        }
        pairs.extend(further);
        pairs.sort_unstable();
        pairs.dedup();
    }
}

/// A transaction under snapshot isolation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Waiting,
    /// It started after this many commits.
    Started(usize),
    Committed,
}

/// An execution under snapshot isolation.
struct Snapshots<'a> {
    members: &'a [&'a Transaction],
    store: Store,
    /// The keys of all writes so far, by commit.
    log: Vec<Vec<u64>>,
}

impl Snapshots<'_> {
    /// Whether the execution can end, for some order of starts and commits.
    fn run(&mut self, states: &mut Vec<State>) -> bool {
        (0..states.len()).any(|place| self.step(states, place))
            || states.iter().all(|state| *state == State::Committed)
    }

    fn step(&mut self, states: &mut Vec<State>, place: usize) -> bool {
        let (state, transaction) = (states[place], self.members[place]);
        let keys: Vec<u64> = transaction
            .accesses
            .iter()
            .filter(|(_, access)| matches!(access, Access::Append(_) | Access::Write(_)))
            .map(|(key, _)| *key)
            .collect();
        match state {
            State::Waiting => {
                if !execute(transaction, &mut self.store.clone()) {
                    return false;
                }
                states[place] = State::Started(self.log.len());
                let found = self.run(states);
                states[place] = state;
                found
            }
            State::Started(start) => {
                if self.log[start..].iter().flatten().any(|key| keys.contains(key)) {
                    return false;
                }
                let before = self.store.clone();
                for (key, access) in &transaction.accesses {
                    if let Access::Append(value) | Access::Write(value) = access {
                        self.store.entry(*key).or_default().push(*value);
                    }
                }
                self.log.push(keys);
                states[place] = State::Committed;
                let found = self.run(states);
                states[place] = state;
                self.log.pop();
                self.store = before;
                found
            }
            State::Committed => false,
        }
    }
}
