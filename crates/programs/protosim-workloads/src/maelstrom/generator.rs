//! Draws the requests of a client.
//!
//! Request `n` of client `c` has the *position* `n * clients + c`. Values and the keys in use
//! follow from it, so clients write distinct values and move on to new keys without sharing state.
//! Unlike in Maelstrom, no two writes of `lin-kv` have the same value, so a read names its cause.

use std::collections::BTreeMap;

use protosim_cluster::history::Answer;
use protosim_engine::engine::Stream;

use super::call::{Body, Entries, Offsets, Verb, result};
use super::options::{Options, WorkloadName};

/// The number of requests for which `lin-kv` uses a key.
const REGISTER_LIFE: u64 = 100;

/// How many keys transactions and logs use at a time, without `--key-count`.
const DEFAULT_KEYS: u64 = 4;

const EVEN_PPM: u32 = 500_000;

/// What a client has learned from its answers.
#[derive(Clone, Debug, Default)]
pub(super) struct Generator {
    /// The last value that the client has seen of each register.
    values: BTreeMap<u64, u64>,
    /// The offset at which the client goes on in each log of `kafka`. Unrelated to a request's
    /// position.
    positions: Offsets,
    /// The offsets that the client has polled, but not committed yet.
    polled: Offsets,
}

/// One of the keys in use. Each gets about `life` requests, and they retire one after the other.
///
/// Each of `count` slots holds the keys `slot`, `slot + count` and so on in turn. Every `life`
/// positions, the next slot moves on to its next key.
fn key(stream: &mut Stream, position: u64, count: u64, life: u64) -> u64 {
    let slot = stream.below(count);
    slot + count * ((position + (count - 1 - slot) * life) / (count * life))
}

fn transaction(options: &Options, stream: &mut Stream, position: u64) -> Body {
    // A transaction of average length writes (1 + max_length) / 4 times.
    let max_length = options.max_txn_length;
    let life = (4 * options.max_writes_per_key).div_ceil(1 + max_length);
    let write = options.workload.verb().expect("the workload has transactions");

    let mut txn = Vec::new();
    for number in 1..=stream.within(1, max_length) {
        let key = key(stream, position, options.key_count.unwrap_or(DEFAULT_KEYS), life);
        if stream.chance_ppm(EVEN_PPM) {
            txn.push((write, key, Some(position * max_length + number)));
        } else {
            txn.push((Verb::Read, key, None));
        }
    }
    Body::Txn { txn }
}

impl Generator {
    pub(super) fn draw(&mut self, options: &Options, stream: &mut Stream, position: u64) -> Body {
        let is_read = stream.chance_ppm(EVEN_PPM);
        let workload = options.workload;
        let writes = options.max_writes_per_key;
        match workload {
            // Broadcasts, sets and counters converge. They have one object, which is read whole.
            _ if is_read && workload.converges() => Body::Read { key: None },
            // Each has only one other request, whose value, if any, is the position.
            WorkloadName::Echo
            | WorkloadName::UniqueIds
            | WorkloadName::Broadcast
            | WorkloadName::GSet => workload.change(position),
            WorkloadName::GCounter => {
                Body::Add { element: None, delta: Some(*stream.pick(&[0, 1, 2, 3, 4])) }
            }
            WorkloadName::PnCounter => Body::Add {
                element: None,
                delta: i32::try_from(stream.below(10)).ok().map(|drawn| drawn - 5),
            },
            WorkloadName::LinKv => {
                let key = key(stream, position, options.key_count.unwrap_or(1), REGISTER_LIFE);
                let value = position + 1;
                let is_blind = stream.chance_ppm(EVEN_PPM);
                if is_read {
                    Body::Read { key: Some(key) }
                } else if is_blind {
                    Body::Write { key, value }
                } else {
                    Body::Cas { key, from: *self.values.get(&key).unwrap_or(&0), to: value }
                }
            }
            WorkloadName::TxnListAppend | WorkloadName::TxnRwRegister => {
                transaction(options, stream, position)
            }
            WorkloadName::Kafka if !self.polled.is_empty() => {
                Body::CommitOffsets { offsets: std::mem::take(&mut self.polled) }
            }
            WorkloadName::Kafka => {
                let count = stream.within(1, 3);
                let lists = stream.below(16) == 0;
                let key_count = options.key_count.unwrap_or(DEFAULT_KEYS);
                // About a third of the requests are sends, since a commit follows a fruitful poll.
                let mut key = || key(stream, position, key_count, 3 * writes).to_string();
                if !is_read {
                    return Body::Send { key: key(), msg: position + 1 };
                }
                let with_offset =
                    |key: String| (key.clone(), *self.positions.get(&key).unwrap_or(&0));
                let offsets: Offsets = (0..count).map(|_| with_offset(key())).collect();
                if lists {
                    return Body::ListCommittedOffsets { keys: offsets.into_keys().collect() };
                }
                Body::Poll { offsets }
            }
        }
    }

    /// Takes an answer that is `ok`.
    pub(super) fn learn(&mut self, body: &Body, answer: &Answer) {
        if let Body::Read { key: Some(key) } = body {
            if let Some(value) = result(Some(answer)) {
                self.values.insert(*key, value);
            }
        } else if let Body::Write { key, value } | Body::Cas { key, to: value, .. } = body {
            // Only a `cas` has a result, which says whether it has swapped.
            if result(Some(answer)).unwrap_or(true) {
                self.values.insert(*key, *value);
            }
        } else if let Body::Poll { .. } = body {
            self.polled = last_offsets(answer);
            let next = self.polled.iter().map(|(key, last)| (key.clone(), last.saturating_add(1)));
            self.positions.extend(next);
        }
    }
}

/// The highest offset of each log in the answer to a poll.
pub(super) fn last_offsets(answer: &Answer) -> Offsets {
    let logs = result::<Entries>(Some(answer)).into_iter().flatten();
    logs.filter_map(|(key, entries)| Some((key, entries?.iter().map(|(offset, _)| *offset).max()?)))
        .collect()
}
