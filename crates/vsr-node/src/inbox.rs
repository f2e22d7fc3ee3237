//! The queue in front of a replica.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread;
use std::time::Duration;

use metrics::counter;
use tokio::sync::{oneshot, watch};
use vsr_core::checkpoint::Checkpoint;
use vsr_core::io::{DiskError, ReadError, Token};
use vsr_core::message::{ClientMessage, Message, Request};
use vsr_core::number::{ClusterId, REPLICA_COUNT_MAX, ReplicaIndex};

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
    /// An address has answered a greeting differently than before.
    Greeted,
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

/// How the address of another replica has answered a greeting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Greeted {
    /// The other replica accepts the messages of this replica.
    Accepted,
    /// The other replica has not answered.
    Unreachable,
    /// The other replica refuses this one's messages, for example because its configuration
    /// differs.
    Refused,
    /// The other replica refuses this one's messages, because it belongs to this other cluster.
    OtherCluster(ClusterId),
}

/// What a replica says about itself in greetings, and the answers to that.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Greetings {
    has_started: bool,
    pub(crate) cluster: ClusterId,
    pub(crate) ancestor: ClusterId,
    /// The last answer of each address since `cluster` was set.
    pub(crate) answers: [Option<Greeted>; REPLICA_COUNT_MAX as usize],
}

/// Receives messages for a replica. A [`Transport`](crate::transport::Transport) calls it.
#[derive(Clone, Debug)]
pub struct Inbox {
    arrivals: SyncSender<Arrival>,
    greetings: watch::Sender<Greetings>,
}

impl Inbox {
    pub(crate) fn new() -> (Self, Receiver<Arrival>) {
        let (arrivals, inputs) = sync_channel(INPUTS_MAX);
        (Self { arrivals, greetings: watch::Sender::default() }, inputs)
    }

    pub(crate) const fn arrivals(&self) -> &SyncSender<Arrival> {
        &self.arrivals
    }

    pub(crate) fn greetings(&self) -> Greetings {
        *self.greetings.borrow()
    }

    /// Notes the answer of `replica` to a greeting that named `cluster`. The
    /// [`State`](crate::State) shows the answers for the current [`Inbox::cluster`].
    pub fn greeted(&self, replica: ReplicaIndex, cluster: ClusterId, answer: Greeted) {
        let has_changed = self.greetings.send_if_modified(|greetings| {
            greetings.cluster == cluster
                && greetings.answers[replica.index()].replace(answer) != Some(answer)
        });
        if has_changed {
            self.offer(Arrival::Greeted);
        }
    }

    /// The cluster that the replica belongs to for good. `NONE` while its log is empty: it may
    /// still give up its root for that of the others, so no transport may separate them.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.greetings.borrow().cluster
    }

    /// The cluster that the one of the replica has replaced, or `NONE`. Its replicas must end.
    #[must_use]
    pub fn ancestor(&self) -> ClusterId {
        self.greetings.borrow().ancestor
    }

    /// Whether the replica has read its disk, and so knows its cluster if it has one.
    #[must_use]
    pub fn has_started(&self) -> bool {
        self.greetings.borrow().has_started
    }

    /// Waits until [`Inbox::cluster`] is no longer `cluster`.
    pub async fn cluster_changed(&self, cluster: ClusterId) {
        let mut greetings = self.greetings.subscribe();
        let _never_closed = greetings.wait_for(|it| it.cluster != cluster).await.is_ok();
    }

    /// Notes that the replica has started. `cluster` is `NONE` until it is final.
    pub(crate) fn set_cluster(&self, cluster: ClusterId, ancestor: ClusterId) {
        self.greetings.send_if_modified(|old| {
            let is_news = !old.has_started || old.cluster.is_none() && !cluster.is_none();
            if is_news {
                let answers = Default::default();
                *old = Greetings { has_started: true, cluster, ancestor, answers };
            }
            is_news
        });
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
