//! Replicas and clients in one process, connected by channels.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use vsr_core::message::{ClientMessage, Message, Request};
use vsr_core::number::{REPLICA_COUNT_MAX, ReplicaIndex};

use super::{Inbox, ReplyPath, Transport};
use crate::client::{ClientTransport, Replies};

/// A network inside a process.
#[derive(Clone, Debug, Default)]
pub struct Local(Arc<Mutex<[Option<Inbox>; REPLICA_COUNT_MAX as usize]>>);

/// The connection of one replica to a [`Local`] network.
#[derive(Debug)]
pub struct LocalNode {
    network: Local,
    me: ReplicaIndex,
}

/// The connection of a client to a [`Local`] network.
#[derive(Debug)]
pub struct LocalClient {
    network: Local,
    back: Arc<Back>,
}

#[derive(Debug)]
struct Back(UnboundedSender<ClientMessage>);

impl Local {
    /// A network without replicas.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The transport of replica `me`.
    #[must_use]
    pub fn node(&self, me: ReplicaIndex) -> LocalNode {
        LocalNode { network: self.clone(), me }
    }

    /// The transport of a client.
    #[must_use]
    pub fn client(&self) -> LocalClient {
        let (nowhere, _) = unbounded_channel();
        LocalClient { network: self.clone(), back: Arc::new(Back(nowhere)) }
    }

    fn inbox(&self, of: ReplicaIndex) -> Option<Inbox> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)[of.index()].clone()
    }

    fn set(&self, of: ReplicaIndex, inbox: Option<Inbox>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)[of.index()] = inbox;
    }
}

impl Transport for LocalNode {
    fn start(&mut self, inbox: Inbox) -> io::Result<()> {
        self.network.set(self.me, Some(inbox));
        Ok(())
    }

    fn send(&mut self, to: ReplicaIndex, message: Message) {
        if let Some(inbox) = self.network.inbox(to) {
            inbox.message(message);
        }
    }
}

impl Drop for LocalNode {
    fn drop(&mut self) {
        self.network.set(self.me, None);
    }
}

impl ClientTransport for LocalClient {
    fn start(&mut self, replies: Replies) {
        self.back = Arc::new(Back(replies));
    }

    fn send(&mut self, to: ReplicaIndex, request: Arc<Request>) {
        if let Some(inbox) = self.network.inbox(to) {
            let back: Arc<dyn ReplyPath> = self.back.clone();
            inbox.request(request, back);
        }
    }
}

impl ReplyPath for Back {
    fn send(&self, message: ClientMessage) {
        let _gone = self.0.send(message);
    }

    fn is_closed(&self) -> bool {
        self.0.is_closed()
    }
}
