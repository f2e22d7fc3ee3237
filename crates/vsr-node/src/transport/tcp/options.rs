//! The level and the security of connections.

use std::fmt::Debug;
use std::io;
use std::pin::Pin;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::Level;

/// The options of [`Tcp`](super::Tcp) and [`TcpClient`](super::TcpClient). By default, the level is
/// 1, and connections have neither encryption nor authentication.
#[derive(Clone, Debug, Default)]
pub struct TcpOptions {
    /// The level of this process.
    pub level: Level,
    /// Secures each connection before its first byte.
    pub handshake: Option<Arc<dyn Handshake>>,
}

/// Encrypts connections and proves who is at their ends, for example with TLS.
///
/// An error of the kind [`InvalidData`](io::ErrorKind::InvalidData) means that one side does not
/// trust the other.
pub trait Handshake: Debug + Send + Sync {
    /// Secures a connection to the replica at `address`, which is a `host:port`.
    fn connect<'a>(&'a self, address: &'a str, stream: TcpStream) -> Secured<'a>;

    /// Secures a connection from a replica or a client.
    fn accept(&self, stream: TcpStream) -> Secured<'_>;
}

/// The future result of a [`Handshake`].
pub type Secured<'a> = Pin<Box<dyn Future<Output = io::Result<Box<dyn Stream>>> + Send + 'a>>;

/// A connection, secured or not.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}
