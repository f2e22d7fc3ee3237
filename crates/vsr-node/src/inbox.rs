//! The queue in front of a replica.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread;
use std::time::Duration;

use metrics::counter;
use tokio::sync::oneshot;
use vsr_core::checkpoint::Checkpoint;
use vsr_core::io::{DiskError, ReadError, Token};
use vsr_core::message::{ClientMessage, Message, Request};
use vsr_core::number::{ClusterId, ReplicaIndex};
use vsr_core::quorum::ReplicaSet;

/// The number of inputs that may wait. Messages beyond it are lost, and sent again later.
const INPUTS_MAX: usize = 4096;

/// An input from another thread.
pub(crate) enum Arrival {
    Message(Message),
    Request(Arc<Request>, Arc<dyn ReplyPath>),
    Disk(Vec<Done>),
    Drain,
    Remove(ReplicaIndex),
    /// A request for a copy of the state.
    Copy(oneshot::Sender<Option<Checkpoint>>),
    /// Another cluster has replaced the one of this replica.
    Superseded(ClusterId),
    Stop,
}

/// The result of a read or a write.
#[derive(Debug)]
pub(crate) enum Done {
    Written(Token, Result<(), DiskError>),
    Read(Token, Result<Vec<u8>, ReadError>),
}

/// Sends an input that must not be lost.
pub(crate) fn send(arrivals: &SyncSender<Arrival>, arrival: Arrival) {
    // A full inbox is emptied soon. A closed one has no replica any more.
    let mut arrival = arrival;
    while let Err(TrySendError::Full(back)) = arrivals.try_send(arrival) {
        arrival = back;
        thread::sleep(Duration::from_millis(1));
    }
}

/// The way back to a client.
pub trait ReplyPath: Send + Sync {
    /// Sends a message or loses it. It must not block.
    fn send(&self, message: ClientMessage);

    /// Whether messages can no longer arrive.
    fn is_closed(&self) -> bool;
}

/// Receives messages for a replica. A [`Transport`](crate::transport::Transport) calls it.
#[derive(Clone, Debug)]
pub struct Inbox {
    arrivals: SyncSender<Arrival>,
    /// The replicas that refuse this one, with one bit each.
    refused_by: Arc<AtomicU8>,
    cluster: Arc<AtomicU64>,
    ancestor: Arc<AtomicU64>,
    has_started: Arc<AtomicBool>,
}

impl Inbox {
    pub(crate) fn new() -> (Self, Receiver<Arrival>) {
        let (arrivals, inputs) = sync_channel(INPUTS_MAX);
        let inbox = Self {
            arrivals,
            refused_by: Arc::default(),
            cluster: Arc::default(),
            ancestor: Arc::default(),
            has_started: Arc::default(),
        };
        (inbox, inputs)
    }

    pub(crate) const fn arrivals(&self) -> &SyncSender<Arrival> {
        &self.arrivals
    }

    pub(crate) fn refused_by(&self) -> ReplicaSet {
        let bits = self.refused_by.load(Ordering::Relaxed);
        ReplicaSet::from_bits(bits).expect("the bits of a set")
    }

    /// Notes whether `replica` accepts the messages of this one. A replica that is refused warns in
    /// its log, and shows it in its [`State`](crate::State).
    pub fn greeted(&self, replica: ReplicaIndex, accepts: bool) {
        let bit = 1 << replica.get();
        if accepts {
            self.refused_by.fetch_and(!bit, Ordering::Relaxed);
        } else {
            self.refused_by.fetch_or(bit, Ordering::Relaxed);
        }
    }

    /// The cluster of the replica. `NONE` until it has found one.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        ClusterId::new(self.cluster.load(Ordering::Relaxed))
    }

    /// The cluster that the one of the replica has replaced, or `NONE`. Its replicas must end.
    #[must_use]
    pub fn ancestor(&self) -> ClusterId {
        ClusterId::new(self.ancestor.load(Ordering::Relaxed))
    }

    /// Whether the replica has read its disk, and so knows its cluster if it has one.
    #[must_use]
    pub fn has_started(&self) -> bool {
        self.has_started.load(Ordering::Acquire)
    }

    pub(crate) fn set_cluster(&self, cluster: ClusterId, ancestor: ClusterId) {
        self.cluster.store(cluster.get(), Ordering::Relaxed);
        self.ancestor.store(ancestor.get(), Ordering::Relaxed);
        self.has_started.store(true, Ordering::Release);
    }

    /// Ends the replica, because cluster `by` has replaced its cluster.
    pub fn superseded(&self, by: ClusterId) {
        self.offer(Arrival::Superseded(by));
    }

    /// Delivers a message of another replica. An overloaded replica loses it.
    pub fn message(&self, message: Message) {
        self.offer(Arrival::Message(message));
    }

    /// Delivers the request of a client, with the way back. An overloaded replica loses it.
    pub fn request(&self, request: Arc<Request>, back: Arc<dyn ReplyPath>) {
        self.offer(Arrival::Request(request, back));
    }

    fn offer(&self, arrival: Arrival) {
        if self.arrivals.try_send(arrival).is_err() {
            counter!("vsr_lost_inputs_total").increment(1);
        }
    }
}
