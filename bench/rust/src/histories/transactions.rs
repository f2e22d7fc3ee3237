//! Generates histories of transactions on a strict serializable store, and writes them in the
//! formats of several checkers.

use crate::histories::Random;
use std::fmt::Write as _;

/// The parameters of a history.
#[derive(Debug, Clone, Copy)]
pub struct Workload {
    /// The number of transactions.
    pub transactions: usize,
    /// The number of concurrent clients.
    pub clients: usize,
    /// The number of keys in use at a time.
    pub keys: usize,
    /// The number of writes after which another key takes the place of one.
    pub writes_per_key: usize,
    /// Whether transactions append to lists. Otherwise, they write registers.
    pub lists: bool,
}

/// A read, with what it saw, or a write of a value.
#[derive(Debug, Clone)]
enum Access {
    Read(u64, Vec<u64>),
    Write(u64, u64),
}

/// A transaction with the places of its call and its return among all events.
#[derive(Debug, Clone)]
struct Transaction {
    client: usize,
    call: u64,
    returned: u64,
    accesses: Vec<Access>,
}

/// A history of committed transactions, in the order of their calls.
#[derive(Debug, Clone)]
pub struct Transactions {
    all: Vec<Transaction>,
    lists: bool,
}

/// Generates a history. Transactions have one to four accesses to different keys, half of them
/// reads.
pub fn generate(workload: Workload, seed: u64) -> Transactions {
    let mut random = Random::new(seed);
    let mut keys: Vec<(u64, Vec<u64>)> =
        (0..workload.keys as u64).map(|key| (key, vec![])).collect();
    let (mut fresh_key, mut time) = (workload.keys as u64, 0);
    // The open transaction of each client, and whether it took effect.
    let mut open: Vec<Option<(usize, bool)>> = vec![None; workload.clients];
    let mut all: Vec<Transaction> = Vec::with_capacity(workload.transactions);
    while all.len() < workload.transactions || open.iter().any(Option::is_some) {
        let client = random.below(workload.clients);
        open[client] = match open[client] {
            None if all.len() == workload.transactions => continue,
            None => {
                all.push(Transaction { client, call: time, returned: 0, accesses: Vec::new() });
                Some((all.len() - 1, false))
            }
            Some((index, false)) => {
                for _ in 0..=random.below(4) {
                    let place = random.below(keys.len());
                    let (key, values) = &mut keys[place];
                    let is_used = |access: &Access| {
                        let (Access::Read(other, _) | Access::Write(other, _)) = access;
                        other == key
                    };
                    if all[index].accesses.iter().any(is_used) {
                        continue;
                    }
                    if random.below(2) == 0 {
                        let seen = if workload.lists { 0 } else { values.len().saturating_sub(1) };
                        all[index].accesses.push(Access::Read(*key, values[seen..].to_vec()));
                        continue;
                    }
                    let value = values.len() as u64 + 1;
                    values.push(value);
                    all[index].accesses.push(Access::Write(*key, value));
                    if values.len() == workload.writes_per_key {
                        keys[place] = (fresh_key, Vec::new());
                        fresh_key += 1;
                    }
                }
                Some((index, true))
            }
            Some((index, true)) => {
                all[index].returned = time;
                None
            }
        };
        time += 1;
    }
    Transactions { all, lists: workload.lists }
}

impl Transactions {
    /// Events in EDN, as Jepsen and Elle have them.
    pub fn edn(&self) -> String {
        let mut events: Vec<(u64, usize, bool)> = Vec::with_capacity(self.all.len() * 2);
        for (index, transaction) in self.all.iter().enumerate() {
            events.push((transaction.call, index, false));
            events.push((transaction.returned, index, true));
        }
        events.sort_unstable();
        let mut text = String::new();
        for (number, (time, index, is_return)) in events.into_iter().enumerate() {
            let Transaction { client, accesses, .. } = &self.all[index];
            let kind = if is_return { "ok" } else { "invoke" };
            write!(text, "{{:index {number}, :type :{kind}, :f :txn, :process {client}, :time {time}, :value [").ok();
            for access in accesses {
                match access {
                    Access::Write(key, value) => {
                        let name = if self.lists { "append" } else { "w" };
                        write!(text, "[:{name} {key} {value}] ").ok();
                    }
                    Access::Read(key, _) if !is_return => {
                        write!(text, "[:r {key} nil] ").unwrap_or(())
                    }
                    Access::Read(key, values) if self.lists => {
                        write!(text, "[:r {key} [").ok();
                        values.iter().for_each(|value| write!(text, "{value} ").unwrap_or(()));
                        text.push_str("]] ");
                    }
                    Access::Read(key, values) => {
                        let value = values.first().map_or("nil".to_owned(), u64::to_string);
                        write!(text, "[:r {key} {value}] ").ok();
                    }
                }
            }
            text.push_str("]}\n");
        }
        text
    }

    /// One line of JSON for each transaction of registers. Like the formats of Plume and dbcop, it
    /// has no times.
    pub fn json(&self) -> String {
        let access = |access: &Access| match access {
            Access::Write(key, value) => format!(r#"["w",{key},{value}]"#),
            Access::Read(key, values) => {
                let value = values.first().map_or("null".to_owned(), u64::to_string);
                format!(r#"["r",{key},{value}]"#)
            }
        };
        let mut text = String::new();
        for Transaction { client, accesses, .. } in &self.all {
            let accesses: Vec<String> = accesses.iter().map(access).collect();
            writeln!(text, r#"{{"process":{client},"value":[{}]}}"#, accesses.join(",")).ok();
        }
        text
    }

    /// Plume's lines. The initial value is 0.
    pub fn plume(&self) -> String {
        let mut text = String::new();
        for (index, transaction) in self.all.iter().enumerate() {
            for access in &transaction.accesses {
                let (name, key, value) = match access {
                    Access::Write(key, value) => ("w", key, *value),
                    Access::Read(key, values) => ("r", key, values.first().copied().unwrap_or(0)),
                };
                writeln!(text, "{name}({key},{value},{},{index})", transaction.client).ok();
            }
        }
        text
    }

    /// The sessions of dbcop. Its values are unique among all keys.
    pub fn dbcop(&self) -> String {
        let clients = self.all.iter().map(|it| it.client).max().map_or(0, |last| last + 1);
        let sessions = (0..clients).map(|client| {
            let own = self.all.iter().filter(|it| it.client == client);
            let transactions = own.map(|transaction| {
                let event = |access: &Access| {
                    let version = |key: &u64, value: &u64| key * 1_000_000 + value;
                    match access {
                        Access::Write(key, value) => {
                            let version = version(key, value);
                            format!(r#"{{"Write":{{"variable":{key},"version":{version}}}}}"#)
                        }
                        Access::Read(key, values) => {
                            let version =
                                values.first().map(|value| version(key, value).to_string());
                            let version = version.unwrap_or_else(|| "null".to_owned());
                            format!(r#"{{"Read":{{"variable":{key},"version":{version}}}}}"#)
                        }
                    }
                };
                let events: Vec<String> = transaction.accesses.iter().map(event).collect();
                format!(r#"{{"events":[{}],"committed":true}}"#, events.join(","))
            });
            format!("[{}]", transactions.collect::<Vec<_>>().join(","))
        });
        let sessions: Vec<String> = sessions.collect();
        let parameters = r#"{"id":0,"n_node":0,"n_variable":0,"n_transaction":0,"n_event":0}"#;
        let time = "2026-01-01T00:00:00Z";
        format!(
            r#"{{"params":{parameters},"info":"","start":"{time}","end":"{time}","data":[{}]}}"#,
            sessions.join(",\n")
        )
    }
}
