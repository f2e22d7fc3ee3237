//! Services with typed operations, whose state and messages serde encodes.
//!
//! The encoding is [postcard](https://docs.rs/postcard), which stores no names of fields. So it
//! does not support `untagged`, `tag`, `flatten` and `skip_serializing_if`. To keep existing disks
//! readable, change these types only by adding variants at the end of an enum.
//!
//! The clients of `vsr-node` and `vsr-sim` encode operations and decode replies for you. You need
//! the functions of this module only to write a client of your own.

use alloc::vec::Vec;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::state_machine::StateMachine;

/// A deterministic service. Its serialized value is its snapshot.
///
/// Every service is also a [`StateMachine`], so a replica can run it as it is. The replica panics
/// if serde cannot encode a reply, or cannot encode or decode the state.
///
/// Equal states must give equal bytes, so use a `BTreeMap` instead of a `HashMap`. For reads that
/// bypass the log, the time, or a large state, implement [`StateMachine`] instead.
pub trait Service: Serialize + DeserializeOwned {
    /// A request of a client.
    type Operation: Serialize + DeserializeOwned;
    /// The result of an operation.
    type Reply: Serialize + DeserializeOwned;

    /// Executes an operation. It must not use a clock or random numbers.
    fn apply(&mut self, operation: Self::Operation) -> Self::Reply;
}

impl<S: Service> StateMachine for S {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        // A primary of version 0.2.0 does not check the operations that it writes to the log.
        let operation = decode_operation::<S>(operation);
        put_reply(operation.map(|operation| Service::apply(self, operation)).as_ref(), reply);
    }

    fn can_decode(&self, operation: &[u8]) -> Option<bool> {
        Some(decode_operation::<S>(operation).is_some())
    }

    fn reject(&self, reply: &mut Vec<u8>) {
        put_reply::<S::Reply>(None, reply);
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend(postcard::to_allocvec(self).expect("postcard supports the state's type"));
    }

    fn restore(&mut self, snapshot: &[u8]) {
        *self = decode(snapshot).expect(
            "the service cannot decode its checkpoint. Start a version whose state has the type \
             that wrote the checkpoint",
        );
    }
}

/// Appends the result of an operation. `None` tells the client that the operation was rejected.
fn put_reply<R: Serialize>(result: Option<&R>, reply: &mut Vec<u8>) {
    reply.extend(postcard::to_allocvec(&result).expect("postcard supports the reply's type"));
}

/// The reason why the bytes from a service contain no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplyError {
    /// The service could not decode the operation, and has not executed it.
    Rejected,
    /// The service has executed the operation, but its reply has another type.
    Unreadable,
}

/// Encodes an operation for a request. Returns `None` if postcard does not support its type.
pub fn encode_operation<S: Service>(operation: &S::Operation) -> Option<Vec<u8>> {
    postcard::to_allocvec(operation).ok()
}

/// Decodes an operation as the service does. Returns `None` if the bytes have another type.
#[must_use]
pub fn decode_operation<S: Service>(bytes: &[u8]) -> Option<S::Operation> {
    decode(bytes)
}

/// Decodes the bytes with which a service has replied.
///
/// # Errors
///
/// When the service has other types than `S`.
pub fn decode_reply<S: Service>(bytes: &[u8]) -> Result<S::Reply, ReplyError> {
    match decode(bytes) {
        Some(Some(reply)) => Ok(reply),
        Some(None) => Err(ReplyError::Rejected),
        None => Err(ReplyError::Unreadable),
    }
}

/// Decodes a value that fills all of `bytes`.
fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(bytes).ok()?;
    rest.is_empty().then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sum of products.
    impl Service for u64 {
        type Operation = (u8, u8);
        type Reply = Self;

        fn apply(&mut self, (left, right): (u8, u8)) -> Self {
            *self += Self::from(left) * Self::from(right);
            *self
        }
    }

    fn reply_to(sum: &mut u64, operation: &[u8]) -> Vec<u8> {
        let mut reply = Vec::new();
        StateMachine::apply(sum, operation, &mut reply);
        reply
    }

    /// Logs and checkpoints on existing disks contain these bytes.
    #[test]
    fn operations_replies_and_snapshots_keep_their_encoding() {
        let mut sum = 1_u64;
        assert_eq!(encode_operation::<u64>(&(2, 3)).unwrap(), [2, 3]);
        assert_eq!(reply_to(&mut sum, &[2, 3]), [1, 7]);
        assert_eq!(decode_reply::<u64>(&[1, 7]), Ok(7));

        let mut snapshot = Vec::new();
        sum.snapshot(&mut snapshot);
        assert_eq!(snapshot, [7]);
        sum.restore(&[9]);
        assert_eq!(sum, 9);
    }

    #[test]
    fn operation_of_another_type_is_not_executed() {
        let mut sum = 0;
        for operation in [&[1][..], &[1, 2, 3]] {
            let reply = reply_to(&mut sum, operation);
            assert_eq!(decode_reply::<u64>(&reply), Err(ReplyError::Rejected));

            // Checkpoints contain replies, so replicas of version 0.2.0 must have the same bytes.
            let mut rejection = Vec::new();
            sum.reject(&mut rejection);
            assert_eq!((sum.can_decode(operation), rejection), (Some(false), reply));
        }
        assert_eq!(sum, 0);
    }

    #[test]
    fn reply_of_another_type_is_unreadable() {
        assert_eq!(decode_reply::<u64>(&[1, 7, 7]), Err(ReplyError::Unreadable));
    }
}
