//! A client: it finds the primary, repeats requests, and executes each operation once.

use std::collections::{BTreeMap, VecDeque};
use std::future;
use std::sync::Arc;
use std::time::Duration;

use metrics::counter;
use tokio::sync::{mpsc, oneshot, watch};
use vsr_core::client::{self, ClientEffect, ClientEffects, ClientIgnored, ClientInput};
use vsr_core::configuration::Configuration;
use vsr_core::message::{ClientMessage, Request};
use vsr_core::number::{ClientId, ClusterId, OpNumber, ReplicaIndex};
use vsr_core::time;

use crate::clock::{self, Clock};
use crate::node::Node;
use crate::state::State;

/// Receives the messages for a client.
pub type Replies = mpsc::UnboundedSender<ClientMessage>;

/// Carries messages between a client and the replicas. It may lose them.
pub trait ClientTransport: Send + 'static {
    /// Delivers arriving messages to `replies` from now on, until the transport is dropped.
    fn start(&mut self, replies: Replies);

    /// Sends a request or loses it. It must not block.
    fn send(&mut self, to: ReplicaIndex, request: Arc<Request>);
}

/// A client of a cluster. Clones share its sessions.
#[derive(Clone, Debug)]
pub struct Client {
    calls: mpsc::UnboundedSender<Call>,
}

/// The reason why an operation has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The operation exceeds
    /// [`body_size_max`](vsr_core::configuration::Configuration::body_size_max). It was not
    /// executed.
    #[error("the operation is too large")]
    TooLarge,
    /// The cluster has evicted the session. The operation was executed once or not at all.
    #[error("the session was evicted, and it is unknown whether the operation was executed")]
    Evicted,
    /// This cluster answers, but not at a majority of the addresses. Either its other replicas were
    /// removed, or it is a foreign one and the right one is out of reach. The operation was not
    /// executed.
    #[error(
        "cluster {0} answers, but not at a majority of the addresses: if its other replicas were \
         removed, name it with `Client::of_cluster`"
    )]
    Unconfirmed(ClusterId),
    /// The client has stopped, for example because its runtime has.
    #[error("the client has stopped")]
    Stopped,
}

/// A result with the operation up to which the state was complete.
type Answer = Result<(Arc<[u8]>, OpNumber), CallError>;

#[derive(Debug)]
struct Call {
    input: ClientInput,
    answer: oneshot::Sender<Answer>,
}

impl Client {
    /// A client with up to `sessions` open requests. It needs a tokio runtime.
    ///
    /// It belongs to the cluster that a majority of the addresses names. If too many replicas were
    /// removed or have not joined yet, calls fail with [`CallError::Unconfirmed`]. Then use
    /// [`Client::of_cluster`], or [`Client::of_node`] in a process that runs a replica.
    ///
    /// The cluster has space for [`clients_max`](Configuration::clients_max) sessions.
    ///
    /// # Panics
    ///
    /// When the configuration is invalid, or `sessions` is 0.
    #[must_use]
    pub fn new(
        configuration: Configuration,
        sessions: usize,
        transport: impl ClientTransport,
    ) -> Self {
        Self::of_cluster(ClusterId::NONE, configuration, sessions, transport)
    }

    /// As [`Client::new`], for the cluster with this name: see [`State::cluster`].
    ///
    /// # Panics
    ///
    /// As [`Client::new`].
    #[must_use]
    pub fn of_cluster(
        cluster: ClusterId,
        configuration: Configuration,
        sessions: usize,
        transport: impl ClientTransport,
    ) -> Self {
        Self::start(configuration, cluster, None, sessions, transport)
    }

    /// As [`Client::new`], for the cluster of this node. Calls wait until the node has found it.
    ///
    /// # Panics
    ///
    /// As [`Client::new`].
    #[must_use]
    pub fn of_node(
        node: &Node,
        configuration: Configuration,
        sessions: usize,
        transport: impl ClientTransport,
    ) -> Self {
        Self::start(configuration, ClusterId::NONE, Some(node.watch()), sessions, transport)
    }

    fn start(
        configuration: Configuration,
        cluster: ClusterId,
        mut node: Option<watch::Receiver<State>>,
        sessions: usize,
        mut transport: impl ClientTransport,
    ) -> Self {
        assert!(sessions > 0);
        let (replies, messages) = mpsc::unbounded_channel();
        let (calls, queue) = mpsc::unbounded_channel();
        transport.start(replies);
        tokio::spawn(async move {
            let cluster = next_cluster(&mut node, cluster).await.unwrap_or(cluster);
            let run = Run {
                configuration,
                cluster,
                others: BTreeMap::new(),
                clock: Clock::start(),
                sessions: (0..sessions).map(|_| Session::new(configuration, cluster)).collect(),
                waiting: VecDeque::new(),
                effects: ClientEffects::new(),
                transport,
            };
            run.run(queue, messages, node).await;
        });
        Self { calls }
    }

    /// Executes an operation exactly once and returns its result.
    ///
    /// It waits as long as the cluster has no majority. If the caller stops waiting, the operation
    /// may still be executed.
    ///
    /// # Errors
    ///
    /// When the operation is too large, its session was evicted, or the cluster is unconfirmed.
    pub async fn call(&self, operation: impl Into<Arc<[u8]>>) -> Result<Arc<[u8]>, CallError> {
        self.submit(ClientInput::Submit(operation.into())).await.map(|(result, _)| result)
    }

    /// As [`Client::call`], for an operation that changes nothing. The primary answers it without
    /// the log if the service has a
    /// [`read`](vsr_core::state_machine::StateMachine::read). The result is linearizable too.
    ///
    /// # Errors
    ///
    /// As for [`Client::call`].
    pub async fn read(&self, operation: impl Into<Arc<[u8]>>) -> Result<Arc<[u8]>, CallError> {
        self.submit(ClientInput::Read(operation.into())).await.map(|(result, _)| result)
    }

    /// Reads, and returns an operation that is committed. All operations that were acknowledged
    /// before this call are not later than it.
    ///
    /// # Errors
    ///
    /// As for [`Client::call`].
    pub async fn confirm(&self, operation: impl Into<Arc<[u8]>>) -> Result<OpNumber, CallError> {
        self.submit(ClientInput::Read(operation.into())).await.map(|(_, op)| op)
    }

    async fn submit(&self, input: ClientInput) -> Answer {
        let (answer, result) = oneshot::channel();
        let call = Call { input, answer };
        self.calls.send(call).map_err(|_| CallError::Stopped)?;
        result.await.unwrap_or(Err(CallError::Stopped))
    }
}

/// A session with at most one open request.
#[derive(Debug)]
struct Session {
    client: client::Client,
    answer: Option<oneshot::Sender<Answer>>,
}

impl Session {
    fn new(configuration: Configuration, cluster: ClusterId) -> Self {
        let id = ClientId::new(clock::random());
        let client = client::Client::new(configuration, cluster, id, clock::seed());
        Self { client, answer: None }
    }

    fn answer(&mut self, result: Answer) {
        if let Some(answer) = self.answer.take() {
            let _not_awaited = answer.send(result);
        }
    }
}

/// The state of the client's task.
struct Run<T> {
    configuration: Configuration,
    cluster: ClusterId,
    /// The other clusters that were found at the addresses of replicas.
    others: BTreeMap<ReplicaIndex, ClusterId>,
    clock: Clock,
    sessions: Vec<Session>,
    waiting: VecDeque<Call>,
    effects: ClientEffects,
    transport: T,
}

impl<T: ClientTransport> Run<T> {
    /// Runs until all handles are gone.
    async fn run(
        mut self,
        mut queue: mpsc::UnboundedReceiver<Call>,
        mut messages: mpsc::UnboundedReceiver<ClientMessage>,
        mut node: Option<watch::Receiver<State>>,
    ) {
        loop {
            let wait = self.deadline().map(|deadline| self.clock.until(deadline));
            tokio::select! {
                call = queue.recv() => match call {
                    Some(call) => self.waiting.push_back(call),
                    None => return,
                },
                Some(message) = messages.recv() => self.on_message(message),
                Some(cluster) = next_cluster(&mut node, self.cluster) => self.move_to(cluster),
                () = sleep(wait) => self.on_deadline(),
            }
            self.submit();
        }
    }

    /// Ends all sessions, and opens the next ones in `cluster`.
    fn move_to(&mut self, cluster: ClusterId) {
        self.cluster = cluster;
        for session in &mut self.sessions {
            session.answer(Err(CallError::Evicted));
            *session = Session::new(self.configuration, cluster);
        }
    }

    /// The next deadline of a session with an open request.
    fn deadline(&self) -> Option<time::Instant> {
        let open = self.sessions.iter().filter(|session| session.answer.is_some());
        open.filter_map(|session| session.client.deadline()).min()
    }

    /// Gives waiting calls to free sessions. Few sessions are used if few are needed.
    fn submit(&mut self) {
        while let Some(free) = self.sessions.iter().position(|session| session.answer.is_none()) {
            let Some(call) = self.waiting.pop_front() else { return };
            self.sessions[free].answer = Some(call.answer);
            self.step(free, call.input);
        }
    }

    fn on_message(&mut self, message: ClientMessage) {
        let client = message.client();
        let session = self.sessions.iter().position(|session| session.client.id() == client);
        if let Some(session) = session {
            self.step(session, ClientInput::Message(message));
        }
    }

    fn on_deadline(&mut self) {
        for session in 0..self.sessions.len() {
            if self.sessions[session].answer.is_some() {
                self.step(session, ClientInput::Deadline);
            }
        }
    }

    fn step(&mut self, place: usize, input: ClientInput) {
        let session = &mut self.sessions[place];
        session.client.step(self.clock.now(), input, &mut self.effects);
        if self.cluster.is_none() {
            self.cluster = session.client.cluster();
        }
        for effect in self.effects.drain() {
            match effect {
                ClientEffect::Send { to, request } => self.transport.send(to, request),
                ClientEffect::Completed { result, op, .. } => session.answer(Ok((result, op))),
                ClientEffect::Evicted { .. } => {
                    session.answer(Err(CallError::Evicted));
                    *session = Session::new(self.configuration, self.cluster);
                }
                ClientEffect::Unconfirmed { cluster } => {
                    session.answer(Err(CallError::Unconfirmed(cluster)));
                    // The old session would still send the operation.
                    *session = Session::new(self.configuration, self.cluster);
                }
                ClientEffect::Ignored(ClientIgnored::TooLarge) => {
                    session.answer(Err(CallError::TooLarge));
                }
                ClientEffect::Busy => counter!("vsr_client_refusals_total").increment(1),
                ClientEffect::OtherCluster { replica, cluster: theirs } => {
                    if self.others.insert(replica, theirs) != Some(theirs) {
                        let ours = self.cluster;
                        tracing::error!(%ours, %theirs, "{replica} belongs to another cluster");
                    }
                }
                ClientEffect::Registered { .. } | ClientEffect::Ignored(_) => {}
            }
        }
    }
}

/// Waits until `node` has another cluster than `known`. Returns `None` if it never will: a replica
/// changes its cluster only while its log is empty.
async fn next_cluster(
    node: &mut Option<watch::Receiver<State>>,
    known: ClusterId,
) -> Option<ClusterId> {
    let is_final = |state: &State| state.op > OpNumber::ZERO && !state.cluster.is_none();
    let state = *node.as_mut()?.wait_for(|it| it.cluster != known || is_final(it)).await.ok()?;
    node.take_if(|_| is_final(&state));
    (state.cluster != known).then_some(state.cluster)
}

async fn sleep(wait: Option<Duration>) {
    match wait {
        Some(wait) => tokio::time::sleep(wait).await,
        None => future::pending().await,
    }
}
