//! Records the calls of a service. The checkers compare them with the committed log.

use std::cell::{Cell, RefCell};

use vsr_core::paged_map::PagedMap;
use vsr_core::state_machine::StateMachine;

/// A call of the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call<'a> {
    /// A call of [`StateMachine::apply`].
    Applied {
        /// The bytes of the operation.
        operation: &'a [u8],
        /// The bytes of the result.
        reply: &'a [u8],
        /// The digest of the new state, if the service has one.
        digest: Option<u128>,
    },
    /// A call of [`StateMachine::restore`].
    Restored {
        /// The digest of the restored state, if the service has one.
        digest: Option<u128>,
    },
    /// The state has changed outside the log: see [`Recorded::corrupt_after`].
    Corrupted,
}

/// The time with which a service has answered a read, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadTime {
    /// The argument of [`StateMachine::read_at`].
    pub time: u64,
    /// The time of the last operation that the service had applied.
    pub applied: u64,
}

/// How many bytes of the buffer are kept between two steps.
const BYTES_KEPT: usize = 1 << 15;

/// Wraps a service and records each call that changes its state.
///
/// The simulator collects the calls after each step.
#[derive(Debug, Default)]
pub struct Recorded<S> {
    service: S,
    calls: RefCell<Calls>,
    /// The time of the last operation.
    applied: u64,
    /// The last read since [`Self::take_read`].
    read: Cell<Option<ReadTime>>,
    /// The number of operations until the state is corrupted, and the operation that does it.
    corruption: Option<(u32, Vec<u8>)>,
}

#[derive(Debug, Default)]
struct Calls {
    bytes: Vec<u8>,
    list: Vec<Kept>,
    /// The bytes of all snapshots since the last collection.
    snapshot_size: usize,
}

#[derive(Clone, Copy, Debug)]
enum Kept {
    /// The operation and the result end at these places in `bytes`.
    Applied {
        operation: usize,
        reply: usize,
        digest: Option<u128>,
    },
    Other(Call<'static>),
}

impl<S> Recorded<S> {
    /// Wraps `service`.
    pub fn new(service: S) -> Self {
        Self {
            service,
            calls: RefCell::default(),
            applied: 0,
            read: Cell::new(None),
            corruption: None,
        }
    }

    /// Applies `operation` after `count` others, without the knowledge of the replica.
    pub fn corrupt_after(&mut self, count: u32, operation: Vec<u8>) {
        self.corruption = Some((count, operation));
    }

    /// The wrapped service.
    pub const fn service(&self) -> &S {
        &self.service
    }

    /// Passes all calls since the last collection to `take`, oldest first, and removes them.
    pub fn collect(&self, mut take: impl FnMut(Call<'_>)) {
        let mut calls = self.calls.borrow_mut();
        let mut start = 0;
        for kept in &calls.list {
            match *kept {
                Kept::Applied { operation, reply, digest } => {
                    take(Call::Applied {
                        operation: &calls.bytes[start..operation],
                        reply: &calls.bytes[operation..reply],
                        digest,
                    });
                    start = reply;
                }
                Kept::Other(call) => take(call),
            }
        }
        calls.bytes.clear();
        calls.bytes.shrink_to(BYTES_KEPT);
        calls.list.clear();
    }

    /// Takes the time of the last read since the last call, if there was one.
    pub fn take_read(&self) -> Option<ReadTime> {
        self.read.take()
    }

    /// Takes the size of the snapshots since the last call, in bytes.
    pub fn take_snapshot_size(&self) -> usize {
        std::mem::take(&mut self.calls.borrow_mut().snapshot_size)
    }
}

impl<S: StateMachine> StateMachine for Recorded<S> {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.apply_at(0, operation, reply);
    }

    fn apply_at(&mut self, time: u64, operation: &[u8], reply: &mut Vec<u8>) {
        self.service.apply_at(time, operation, reply);
        self.applied = time;
        let calls = self.calls.get_mut();
        calls.bytes.extend_from_slice(operation);
        let operation = calls.bytes.len();
        calls.bytes.extend_from_slice(reply);
        let (reply, digest) = (calls.bytes.len(), self.service.digest());
        calls.list.push(Kept::Applied { operation, reply, digest });
        if let Some((count, _)) = &mut self.corruption {
            *count -= 1;
        }
        if let Some((_, operation)) = self.corruption.take_if(|(count, _)| *count == 0) {
            self.service.apply_at(time, &operation, &mut Vec::new());
            calls.list.push(Kept::Other(Call::Corrupted));
        }
    }

    fn read_at(&self, time: u64, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        self.read.set(Some(ReadTime { time, applied: self.applied }));
        self.service.read_at(time, operation, reply)
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        let before = snapshot.len();
        self.service.snapshot(snapshot);
        self.calls.borrow_mut().snapshot_size += snapshot.len() - before;
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.service.restore(snapshot);
        self.calls
            .get_mut()
            .list
            .push(Kept::Other(Call::Restored { digest: self.service.digest() }));
    }

    fn digest(&self) -> Option<u128> {
        self.service.digest()
    }

    fn paged(&self) -> Option<&PagedMap> {
        self.service.paged()
    }

    fn paged_mut(&mut self) -> Option<&mut PagedMap> {
        self.service.paged_mut()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::key_value::{Answer, KeyValue, Operation};

    #[test]
    fn every_call_is_collected_once_and_in_order() {
        let mut recorded = Recorded::new(KeyValue::new());
        let mut put = Vec::new();
        Operation::Put { key: b"k", value: b"1" }.encode(&mut put);
        let get = [1, 1, b'k'];
        for operation in [&put[..], &get] {
            recorded.apply(operation, &mut Vec::new());
        }

        let mut calls = Vec::new();
        let mut restored = 0;
        recorded.restore(&[]);
        recorded.collect(|call| match call {
            Call::Applied { operation, reply, .. } => {
                assert_eq!(restored, 0);
                calls.push((operation.to_vec(), reply.to_vec()));
            }
            Call::Restored { digest } => {
                assert_eq!(digest, KeyValue::new().digest());
                restored += 1;
            }
            Call::Corrupted => panic!("no corruption was planned"),
        });
        assert_eq!(restored, 1);
        assert_eq!(calls[0].0, put);
        assert_eq!(calls[1].0, get);
        assert_eq!(Answer::decode(&calls[1].1), Ok(Answer::Value(Some(b"1"))));
        recorded.collect(|_| panic!("collected twice"));
    }
}
