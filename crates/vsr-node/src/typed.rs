//! Services with typed operations, whose state and messages serde encodes.
//!
//! The encoding is [postcard](https://docs.rs/postcard), which stores no names of fields. So it
//! does not support `untagged`, `tag`, `flatten` and `skip_serializing_if`. To keep existing disks
//! readable, change these types only by adding variants at the end of an enum.

use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;
use vsr_core::state_machine::StateMachine;

use crate::client::{CallError, Client};

/// A deterministic service. Its serialized value is its snapshot.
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

/// A [`Service`] as a [`StateMachine`], for a [`Node`](crate::Node) or the simulator.
///
/// It panics if serde cannot encode a reply, or cannot encode or decode the state.
#[derive(Clone, Debug, Default)]
pub struct Typed<S>(pub S);

impl<S: Service> StateMachine for Typed<S> {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        let result = decode(operation).ok().map(|operation| self.0.apply(operation));
        reply.extend(encode(&result).expect("postcard supports the type of the reply"));
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        snapshot.extend(encode(&self.0).expect("postcard supports the type of the state"));
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0 = decode(snapshot).expect("the snapshot has the type of the state");
    }
}

/// A [`Client`] of a [`Service`]. Clones share its sessions.
#[derive(Debug)]
pub struct TypedClient<S> {
    client: Client,
    service: PhantomData<fn() -> S>,
}

/// The reason why a typed operation has no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TypedError {
    /// The call has no result.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The operation was not executed, because it could not be encoded or decoded.
    #[error("the service cannot read the operation: check that it has the same types")]
    Operation,
    /// The operation was executed, but its reply could not be decoded.
    #[error("the client cannot read the reply: check that the service has the same types")]
    Reply,
}

impl<S: Service> TypedClient<S> {
    /// Wraps a client of a cluster whose nodes run [`Typed<S>`].
    #[must_use]
    pub const fn new(client: Client) -> Self {
        Self { client, service: PhantomData }
    }

    /// Executes an operation exactly once, as [`Client::call`] does.
    ///
    /// # Errors
    ///
    /// When that call fails, or the service has other types.
    pub async fn call(&self, operation: S::Operation) -> Result<S::Reply, TypedError> {
        let operation = encode(&operation).map_err(|_| TypedError::Operation)?;
        let reply = self.client.call(operation).await?;
        let reply: Option<S::Reply> = decode(&reply).map_err(|_| TypedError::Reply)?;
        reply.ok_or(TypedError::Operation)
    }
}

impl<S> Clone for TypedClient<S> {
    fn clone(&self) -> Self {
        Self { client: self.client.clone(), service: PhantomData }
    }
}

fn encode(value: &impl Serialize) -> postcard::Result<Vec<u8>> {
    postcard::to_extend(value, Vec::new())
}

/// Decodes a value that fills all of `bytes`.
fn decode<T: DeserializeOwned>(bytes: &[u8]) -> postcard::Result<T> {
    let (value, rest) = postcard::take_from_bytes(bytes)?;
    if rest.is_empty() { Ok(value) } else { Err(postcard::Error::DeserializeBadEncoding) }
}
