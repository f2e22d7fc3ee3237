//! Draws the requests of a client.
//!
//! Each request has a place among those of all clients, which decides its keys and values. Unlike
//! in Maelstrom, no two writes of `lin-kv` have the same value, so each read names its cause.

use std::collections::BTreeMap;

use protosim_cluster::history::Answer;
use protosim_engine::engine::Stream;

use super::call::{Body, Entries, Offsets, Verb, result};
use super::options::{Options, WorkloadName};

/// The number of requests for which `lin-kv` uses a key.
const REGISTER_LIFE: u64 = 100;

const EVEN_PPM: u32 = 500_000;

/// What a client has learned from its answers.
#[derive(Clone, Debug, Default)]
pub(super) struct Generator {
    /// The last value that it has seen of each register.
    values: BTreeMap<u64, u64>,
    /// The offset at which it goes on in each log.
    positions: Offsets,
    /// The offsets that it has polled, but not committed yet.
    polled: Offsets,
}

/// One of the keys in use. Each gets about `life` requests, and they retire one after the other.
fn key(options: &Options, stream: &mut Stream, place: u64, (usual, life): (u64, u64)) -> u64 {
    let count = options.key_count.unwrap_or(usual);
    let slot = stream.below(count);
    slot + count * ((place + (count - 1 - slot) * life) / (count * life))
}

impl Generator {
    pub(super) fn draw(&mut self, options: &Options, stream: &mut Stream, place: u64) -> Body {
        let is_read = stream.chance_ppm(EVEN_PPM);
        let (workload, writes) = (options.workload, options.max_writes_per_key);
        match workload {
            _ if is_read && workload.converges() => Body::Read { key: None },
            WorkloadName::Echo
            | WorkloadName::UniqueIds
            | WorkloadName::Broadcast
            | WorkloadName::GSet => workload.change(place),
            WorkloadName::GCounter => {
                Body::Add { element: None, delta: Some(*stream.pick(&[0, 1, 2, 3, 4])) }
            }
            WorkloadName::PnCounter => Body::Add {
                element: None,
                delta: i32::try_from(stream.below(10)).ok().map(|it| it - 5),
            },
            WorkloadName::LinKv => {
                let (key, value) = (key(options, stream, place, (1, REGISTER_LIFE)), place + 1);
                match stream.chance_ppm(EVEN_PPM) {
                    _ if is_read => Body::Read { key: Some(key) },
                    true => Body::Write { key, value },
                    false => {
                        Body::Cas { key, from: *self.values.get(&key).unwrap_or(&0), to: value }
                    }
                }
            }
            WorkloadName::TxnListAppend | WorkloadName::TxnRwRegister => {
                // A transaction of average length writes (1 + most) / 4 times.
                let most = options.max_txn_length;
                let life = (4 * writes).div_ceil(1 + most);
                let values = place * most + 1..=place * most + stream.within(1, most);
                let access = |value| {
                    let key = key(options, stream, place, (4, life));
                    let verb = workload.verb().filter(|_| stream.chance_ppm(EVEN_PPM));
                    verb.map_or((Verb::Read, key, None), |verb| (verb, key, Some(value)))
                };
                Body::Txn { txn: values.map(access).collect() }
            }
            WorkloadName::Kafka if !self.polled.is_empty() => {
                Body::CommitOffsets { offsets: std::mem::take(&mut self.polled) }
            }
            WorkloadName::Kafka => {
                let (count, lists) = (stream.within(1, 3), stream.below(16) == 0);
                let mut key = || key(options, stream, place, (4, 3 * writes)).to_string();
                if !is_read {
                    return Body::Send { key: key(), msg: place + 1 };
                }
                let position = |key: String| (key.clone(), *self.positions.get(&key).unwrap_or(&0));
                let offsets: Offsets = (0..count).map(|_| position(key())).collect();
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
            self.values.extend(result(Some(answer)).map(|value| (*key, value)));
        } else if let Body::Write { key, value } | Body::Cas { key, to: value, .. } = body {
            self.values.extend(result(Some(answer)).unwrap_or(true).then_some((*key, *value)));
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
    logs.filter_map(|(key, entries)| Some((key, entries?.iter().map(|it| it.0).max()?))).collect()
}
