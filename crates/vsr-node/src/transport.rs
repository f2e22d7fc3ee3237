//! The network between replicas: TCP, or channels inside a process.

mod local;
mod security;
mod tcp;
mod tls;

use std::io;

use vsr_core::message::Message;
use vsr_core::number::ReplicaIndex;

pub use crate::inbox::{Greeted, Inbox, ReplyPath};
pub use local::{Local, LocalClient, LocalNode};
pub use security::{Security, is_loopback};
pub use tcp::{Tcp, TcpClient, TcpOptions};
pub use tls::{Expiry, Tls, TlsFiles};

/// Carries messages between replicas. It may lose, delay, duplicate and reorder them.
pub trait Transport: Send + 'static {
    /// Delivers arriving messages to `inbox` from now on, until the transport is dropped.
    ///
    /// # Errors
    ///
    /// When the system refuses a socket.
    fn start(&mut self, inbox: Inbox) -> io::Result<()>;

    /// Sends a message or loses it. It must not block.
    fn send(&mut self, to: ReplicaIndex, message: Message);

    /// Ends a group of messages, which a transport may send together.
    fn flush(&mut self) {}
}
