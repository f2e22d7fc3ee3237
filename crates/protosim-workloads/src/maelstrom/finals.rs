//! The requests that must succeed when the faults have stopped.
//!
//! They read what was written, and then make one more change. So a cluster that refuses all work
//! does not pass.

use std::collections::{BTreeMap, VecDeque};

use protosim_cluster::history::{Answer, Entry};

use super::call::{Body, Verb, result};
use super::generator::last_offsets;
use super::options::{Test, WorkloadName};

/// The most keys that are read back, and the most logs in one poll.
const KEYS: usize = 10;

/// No drawn request has this value or a higher one.
const VALUE: u64 = 1_000_000_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Finals {
    /// Each with its node, unless any node will do.
    reads: VecDeque<(Body, Option<u8>)>,
    /// For each log that was not read to its end: the next offset, and the last acknowledged one.
    logs: BTreeMap<String, (i64, i64)>,
    /// The number of changes that are left. `lin-kv` has a `write`, and then a `cas`.
    changes: u8,
    attempts: u64,
}

impl Finals {
    pub(super) fn after(test: &Test, entries: &[Entry]) -> Self {
        let (workload, mut keys) = (test.options.workload, Vec::new());
        let mut finals = Self { changes: 1, ..Self::default() };
        for entry in entries.iter().rev() {
            let body = &Body::of(&entry.input);
            if let Body::Write { key, .. } | Body::Cas { key, .. } = body {
                keys.push(*key);
            } else if let Body::Txn { txn } = body {
                keys.extend(txn.iter().filter_map(|(_, key, value)| value.and(Some(*key))));
            } else if let (Body::Send { key, .. }, Some(offset)) = (body, result(entry.output())) {
                let (_, last) = finals.logs.entry(key.clone()).or_insert((0, offset));
                *last = offset.max(*last);
            }
        }
        let mut latest = Vec::new();
        for key in keys {
            if latest.len() < KEYS && !latest.contains(&key) {
                latest.push(key);
            }
        }
        if workload.converges() {
            let read = |node| (Body::Read { key: None }, Some(node));
            finals.reads = (0..test.node_count()).map(read).collect();
        } else if workload == WorkloadName::LinKv {
            finals.changes = 2;
            finals.reads =
                latest.iter().map(|key| (Body::Read { key: Some(*key) }, None)).collect();
        } else {
            let read = |key: &u64| (Body::Txn { txn: vec![(Verb::Read, *key, None)] }, None);
            finals.reads = latest.iter().map(read).collect();
        }
        finals
    }

    /// The next request, and its node.
    pub(super) fn next(&self, workload: WorkloadName) -> Option<(Body, Option<u8>)> {
        let value = VALUE + self.attempts;
        let offsets = self.logs.iter().take(KEYS).map(|(key, (next, _))| (key.clone(), *next));
        let body = match self.changes {
            _ if !self.reads.is_empty() => return self.reads.front().cloned(),
            _ if !self.logs.is_empty() => Body::Poll { offsets: offsets.collect() },
            0 => return None,
            1 if workload == WorkloadName::LinKv => {
                Body::Cas { key: 0, from: value - 1, to: value }
            }
            _ => workload.change(value),
        };
        Some((body, None))
    }

    /// Takes the outcome of the next request: an answer that is `ok`, or the reason why there is
    /// none. Returns the reason why it is no progress.
    pub(super) fn advance(&mut self, outcome: Result<&Answer, String>) -> Result<(), String> {
        self.attempts += 1;
        let answer = outcome?;
        if self.reads.pop_front().is_some() {
            return Ok(());
        }
        let Some((key, (_, last))) = self.logs.first_key_value() else {
            self.changes -= 1;
            return Ok(());
        };
        let mut progress = Err(format!("no poll has the acknowledged offset {last} of key {key}"));
        for (key, offset) in last_offsets(answer) {
            if let Some((next, _)) = self.logs.get_mut(&key).filter(|(next, _)| *next <= offset) {
                (*next, progress) = (offset.saturating_add(1), Ok(()));
            }
        }
        self.logs.retain(|_, (next, last)| next <= last);
        progress
    }
}
