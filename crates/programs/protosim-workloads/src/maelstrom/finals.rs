//! The requests that must succeed when the faults have stopped.
//!
//! They read what was written, and then make one more change. So a cluster that refuses all work
//! does not pass.
//!
//! The first client builds the list from the history, sends whatever `next` returns, and passes the
//! outcome to `advance`. Logs and polls belong to Maelstrom's workload `kafka`.

use std::collections::{BTreeMap, VecDeque};

use protosim_cluster::history::{Answer, Entry};

use super::call::{Body, Verb, result};
use super::generator::last_offsets;
use super::options::{Test, WorkloadName};

/// The most keys that are read back, and the most logs in one poll.
const KEYS: usize = 10;

/// No drawn request has this value or a higher one.
const VALUE: u64 = 1_000_000_000;

/// A request and its destination.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) body: Body,
    /// `None` if any node will do.
    pub(super) node: Option<u8>,
}

impl Request {
    pub(super) const fn to_any_node(body: Body) -> Self {
        Self { body, node: None }
    }
}

/// The offsets of a log that polls must still return.
#[derive(Clone, Copy, Debug)]
struct Unread {
    next: i64,
    /// The highest acknowledged offset.
    last: i64,
}

/// The final requests that are left: first reads, then polls, then changes.
#[derive(Clone, Debug, Default)]
pub(super) struct Finals {
    reads: VecDeque<Request>,
    logs: BTreeMap<String, Unread>,
    /// The number of changes that are left. `lin-kv` has a `write`, and then a `cas`.
    changes: u8,
    attempts: u64,
}

impl Finals {
    pub(super) fn after(test: &Test, entries: &[Entry]) -> Self {
        let workload = test.options.workload;
        let mut keys = Vec::new();
        let mut finals = Self { changes: 1, ..Self::default() };
        for entry in entries.iter().rev() {
            let body = &Body::of(&entry.input);
            if let Body::Write { key, .. } | Body::Cas { key, .. } = body {
                keys.push(*key);
            } else if let Body::Txn { txn } = body {
                keys.extend(txn.iter().filter_map(|(_, key, value)| value.and(Some(*key))));
            } else if let (Body::Send { key, .. }, Some(offset)) = (body, result(entry.output())) {
                let log =
                    finals.logs.entry(key.clone()).or_insert(Unread { next: 0, last: offset });
                log.last = log.last.max(offset);
            }
        }
        let mut latest = Vec::new();
        for key in keys {
            if latest.len() < KEYS && !latest.contains(&key) {
                latest.push(key);
            }
        }

        if workload.converges() {
            let read = |node| Request { body: Body::Read { key: None }, node: Some(node) };
            finals.reads = (0..test.node_count()).map(read).collect();
        } else if workload == WorkloadName::LinKv {
            finals.changes = 2;
            finals.reads = latest
                .iter()
                .map(|key| Request::to_any_node(Body::Read { key: Some(*key) }))
                .collect();
        } else {
            let read =
                |key: &u64| Request::to_any_node(Body::Txn { txn: vec![(Verb::Read, *key, None)] });
            finals.reads = latest.iter().map(read).collect();
        }
        finals
    }

    pub(super) fn next(&self, workload: WorkloadName) -> Option<Request> {
        if let Some(read) = self.reads.front() {
            return Some(read.clone());
        }
        if !self.logs.is_empty() {
            let offsets = self.logs.iter().take(KEYS).map(|(key, log)| (key.clone(), log.next));
            return Some(Request::to_any_node(Body::Poll { offsets: offsets.collect() }));
        }

        // A failed attempt may still take effect, so each has its own value.
        let value = VALUE + self.attempts;
        let body = match self.changes {
            0 => return None,
            1 if workload == WorkloadName::LinKv => {
                Body::Cas { key: 0, from: value - 1, to: value }
            }
            _ => workload.change(value),
        };
        Some(Request::to_any_node(body))
    }

    /// Takes the outcome of the next request: an answer that is `ok`, or the reason why there is
    /// none. Returns the reason why it is no progress.
    pub(super) fn advance(&mut self, outcome: Result<&Answer, String>) -> Result<(), String> {
        self.attempts += 1;
        let answer = outcome?;
        if self.reads.pop_front().is_some() {
            return Ok(());
        }
        let Some((key, Unread { last, .. })) = self.logs.first_key_value() else {
            self.changes -= 1;
            return Ok(());
        };
        let mut progress = Err(format!("no poll has the acknowledged offset {last} of key {key}"));
        for (key, offset) in last_offsets(answer) {
            if let Some(log) = self.logs.get_mut(&key)
                && log.next <= offset
            {
                log.next = offset.saturating_add(1);
                progress = Ok(());
            }
        }
        self.logs.retain(|_, log| log.next <= log.last);
        progress
    }
}
