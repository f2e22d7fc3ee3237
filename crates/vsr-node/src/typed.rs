//! The client of a [`Service`], with typed operations and replies.

use std::marker::PhantomData;

use vsr_core::service::{self, ReplyError, Service};

use crate::client::{CallError, Client};
use crate::node::StartError;
use crate::open::cluster_at;
use crate::transport::{Security, TcpClient, TcpOptions};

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
    /// A client of nodes that were started with [`Node::open`](crate::Node::open), at the same
    /// `addresses`. It has one session, so its calls run one at a time. It needs a tokio runtime.
    ///
    /// The nodes need not be running yet: the client connects in the background.
    ///
    /// # Errors
    ///
    /// When no cluster can have this number of addresses, or an address is not on loopback.
    pub fn connect(addresses: &[impl AsRef<str>]) -> Result<Self, StartError> {
        Self::connect_with(addresses, Security::Loopback)
    }

    /// As [`TypedClient::connect`], for nodes that were started with
    /// [`Node::open_with`](crate::Node::open_with).
    ///
    /// # Errors
    ///
    /// When no cluster can have this number of addresses, or `security` does not allow them.
    pub fn connect_with(
        addresses: &[impl AsRef<str>],
        security: Security,
    ) -> Result<Self, StartError> {
        let (configuration, addresses) = cluster_at(addresses)?;
        let options = TcpOptions { security, ..TcpOptions::default() };
        let network = TcpClient::new_with(configuration, &addresses, options)?;
        Ok(Self::new(Client::new(configuration, 1, network)))
    }

    /// Wraps a client of a cluster whose nodes run the service `S`.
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
        let operation = service::encode_operation::<S>(&operation).ok_or(TypedError::Operation)?;
        let reply = self.client.call(operation).await?;
        service::decode_reply::<S>(&reply).map_err(|error| match error {
            ReplyError::Rejected => TypedError::Operation,
            ReplyError::Unreadable => TypedError::Reply,
        })
    }
}

impl<S> Clone for TypedClient<S> {
    fn clone(&self) -> Self {
        Self { client: self.client.clone(), service: PhantomData }
    }
}
