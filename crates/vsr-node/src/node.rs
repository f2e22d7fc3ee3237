//! A running replica: a thread that owns it, and the handle for other threads.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::Duration;

use tokio::sync::watch;
use vsr_core::Replica;
use vsr_core::configuration::{Configuration, ConfigurationError};
use vsr_core::io::{Effect, Effects, Input, Status};
use vsr_core::number::{ClientId, ClusterId, OpNumber, ReplicaIndex};
use vsr_core::quorum::ReplicaSet;
use vsr_core::state_machine::StateMachine;

use crate::backup::Backups;
use crate::clock::{self, Clock};
use crate::clock_telemetry::ClockTelemetry;
use crate::disk::{Disk, Job};
use crate::inbox::{Arrival, Done, Greeted, Inbox, ReplyPath, send};
use crate::state::{Ended, State};
use crate::storage::Storage;
use crate::telemetry::Telemetry;
use crate::transport::Transport;

/// The number of inputs that are handled before their effects are performed. Their writes share a
/// flush.
const ROUND_MAX: usize = 256;

/// The time between two requests for a removal.
const REMOVAL_PAUSE: Duration = Duration::from_millis(50);

/// A running replica. Dropping it stops the replica without warning, like a crash.
#[derive(Debug)]
pub struct Node {
    replica_count: u8,
    arrivals: SyncSender<Arrival>,
    state: watch::Receiver<State>,
    /// The reason if the replica ends by itself. It closes when its thread has ended.
    ended: watch::Receiver<Option<Ended>>,
}

/// Changes the members of a cluster through one of its nodes.
#[derive(Clone, Debug)]
pub struct Membership {
    arrivals: SyncSender<Arrival>,
    state: watch::Receiver<State>,
}

impl Membership {
    /// Removes a replica, so that the cluster no longer waits for it. Tries this for as long as
    /// `timeout`, and returns whether the replica was removed.
    ///
    /// A replica is not removed while the others have no quorum without it. To add it again, create
    /// its storage with [`format_replacement`](crate::storage::format_replacement) and start it.
    pub async fn remove(&self, replica: ReplicaIndex, timeout: Duration) -> bool {
        let mut state = self.state.clone();
        let removed = state.wait_for(|state| {
            state.status != Status::Recovering && !state.members.contains(replica)
        });
        let ask = async {
            loop {
                send(&self.arrivals, Arrival::Remove(replica));
                tokio::time::sleep(REMOVAL_PAUSE).await;
            }
        };
        tokio::select! {
            state = removed => state.is_ok(),
            () = ask => false,
            () = tokio::time::sleep(timeout) => false,
        }
    }
}

/// The reason why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The configuration is invalid.
    #[error("invalid configuration: {0}")]
    Configuration(#[from] ConfigurationError),
    /// The cluster has no such replica.
    #[error("r{0} does not exist in a cluster of {1} replicas")]
    NoSuchReplica(u8, u8),
    /// [`Start::Restart`](crate::Start::Restart) found no files in this directory.
    #[error("{} does not contain the files of a replica", .0.display())]
    NoFiles(PathBuf),
    /// [`Start::Replacement`](crate::Start::Replacement) has no other replica to recover from.
    #[error("a cluster of one replica cannot replace a lost disk")]
    NoPeers,
    /// The files cannot be used, or the operating system refused a thread or a socket.
    #[error(transparent)]
    System(#[from] io::Error),
}

impl Node {
    /// Starts replica `me` with a formatted disk: see [`format`](crate::storage::format).
    ///
    /// # Errors
    ///
    /// When the configuration is invalid, or the system refuses a thread.
    pub fn start<S: StateMachine + Send + 'static>(
        configuration: Configuration,
        me: ReplicaIndex,
        service: S,
        storage: impl Storage,
        transport: impl Transport,
    ) -> Result<Self, StartError> {
        Self::start_observed(configuration, me, service, storage, transport, |_| {})
    }

    /// As [`Node::start`]. The replica's thread calls `observe` with the service after each round
    /// of inputs, for example to update metrics. It must not block.
    ///
    /// # Errors
    ///
    /// As for [`Node::start`].
    pub fn start_observed<S: StateMachine + Send + 'static>(
        configuration: Configuration,
        me: ReplicaIndex,
        service: S,
        storage: impl Storage,
        mut transport: impl Transport,
        observe: impl FnMut(&S) + Send + 'static,
    ) -> Result<Self, StartError> {
        configuration.validate()?;
        if me.get() >= configuration.replica_count {
            return Err(StartError::NoSuchReplica(me.get(), configuration.replica_count));
        }
        let (inbox, inputs) = Inbox::new();
        let arrivals = inbox.arrivals().clone();
        let replica = Replica::new(configuration, me, clock::seed(), service);
        let (publisher, state) = watch::channel(State::of(&replica, &inbox, &configuration));
        let telemetry = Telemetry::new(me);
        let storage: Arc<dyn Storage> = Arc::new(storage);
        let disk = Disk::start(&storage, &arrivals, &telemetry.flushes())?;
        transport.start(inbox.clone())?;
        let mut run = Run {
            inbox,
            replica,
            disk,
            transport,
            clients: BTreeMap::new(),
            configuration,
            effects: Effects::new(),
            clock: Clock::start(),
            state: publisher,
            telemetry,
            clock_telemetry: ClockTelemetry::new(&configuration, me),
        };
        let (ending, ended) = watch::channel(None);
        thread::Builder::new().name(format!("vsr-{me}")).spawn(move || {
            let reason = run.until_stopped(&inputs, observe);
            // The disk finishes its writes before the end is visible.
            drop(inputs);
            drop(run);
            ending.send_replace(reason);
        })?;
        Ok(Self { replica_count: configuration.replica_count, arrivals, state, ended })
    }

    /// The current state of the replica.
    #[must_use]
    pub fn state(&self) -> State {
        *self.state.borrow()
    }

    /// Follows the state of the replica.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<State> {
        self.state.clone()
    }

    /// Removes replicas from the cluster.
    #[must_use]
    pub fn membership(&self) -> Membership {
        Membership { arrivals: self.arrivals.clone(), state: self.state.clone() }
    }

    /// Takes backups.
    #[must_use]
    pub fn backups(&self) -> Backups {
        Backups { arrivals: self.arrivals.clone(), state: self.state.clone() }
    }

    /// Waits until the replica ends by itself. It does so only if it cannot continue.
    pub async fn ended(&self) -> Ended {
        let mut ended = self.ended.clone();
        let ended = ended.wait_for(Option::is_some).await;
        ended.ok().and_then(|reason| *reason).unwrap_or(Ended::Panicked)
    }

    /// Prepares for [`Node::stop`]: a primary passes its view to an up-to-date backup, so that
    /// clients do not have to wait for a timeout. Returns after `timeout` at the latest, for
    /// example if no backup runs.
    pub async fn drain(&self, timeout: Duration) {
        if self.replica_count == 1 {
            return;
        }
        send(&self.arrivals, Arrival::Drain);
        let mut state = self.state.clone();
        let is_backup = |state: &State| !state.is_primary && state.status == Status::Normal;
        let _in_vain = tokio::time::timeout(timeout, state.wait_for(is_backup)).await;
    }

    /// Stops the replica after its current step, and waits for its end.
    pub async fn stop(mut self) {
        send(&self.arrivals, Arrival::Stop);
        while self.ended.changed().await.is_ok() {}
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        send(&self.arrivals, Arrival::Stop);
    }
}

impl State {
    fn of<S: StateMachine>(
        replica: &Replica<S>,
        inbox: &Inbox,
        configuration: &Configuration,
    ) -> Self {
        let (members, greetings) = (replica.members(), inbox.greetings());
        let answer = |replica: ReplicaIndex| greetings.answers[replica.index()];
        let refused_by = members.both(ReplicaSet::of(|it| {
            matches!(answer(it), Some(Greeted::Refused | Greeted::OtherCluster(_)))
        }));
        // A node of the ancestor ends by itself when it reaches this one.
        let foreign = ReplicaSet::of(
            |it| matches!(answer(it), Some(Greeted::OtherCluster(id)) if id != greetings.ancestor),
        );
        // No address refuses a greeting without a cluster, so its answer shows nothing. That only
        // matters for a replica that votes: it may be about to bootstrap a second cluster.
        let is_known = (!greetings.cluster.is_none() || !replica.votes())
            && configuration.replicas().all(|it| it == replica.me() || answer(it).is_some());
        Self {
            cluster: replica.cluster(),
            status: replica.status(),
            view: replica.view(),
            is_primary: replica.is_primary(),
            op: replica.op(),
            commit: replica.commit(),
            checkpoint: replica.checkpoint(),
            sessions: replica.sessions(),
            members,
            votes: replica.votes(),
            refused_by,
            foreign: (is_known || foreign != ReplicaSet::EMPTY).then_some(foreign),
        }
    }
}

/// The state of the replica's thread.
struct Run<S, T> {
    inbox: Inbox,
    replica: Replica<S>,
    disk: Disk,
    transport: T,
    /// For each client, the way back from its last request.
    clients: BTreeMap<ClientId, Arc<dyn ReplyPath>>,
    configuration: Configuration,
    effects: Effects,
    clock: Clock,
    state: watch::Sender<State>,
    telemetry: Telemetry,
    clock_telemetry: ClockTelemetry,
}

impl<S: StateMachine, T: Transport> Run<S, T> {
    /// Runs the replica. Returns the reason if it ends by itself.
    fn until_stopped(
        &mut self,
        inputs: &Receiver<Arrival>,
        mut observe: impl FnMut(&S),
    ) -> Option<Ended> {
        self.step(Input::ClockSample(clock::wall_clock()));
        self.step(Input::Start);
        loop {
            observe(self.replica.state_machine());
            self.perform();
            if let Some(halt) = self.replica.halted() {
                return Some(Ended::Halted(halt));
            }
            let first = match inputs.recv_timeout(self.wait()) {
                Ok(first) => Some(first),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => return None,
            };
            let began = self.clock.now();
            self.step(Input::ClockSample(clock::wall_clock()));
            let mut count = 0;
            for arrival in first.into_iter().chain(inputs.try_iter()).take(ROUND_MAX) {
                count += 1;
                match arrival {
                    Arrival::Message(message) => self.step(Input::Message(message)),
                    Arrival::Request(request, back) => {
                        self.clients.insert(request.client, back);
                        self.step(Input::Request(request));
                    }
                    Arrival::Disk(done) => done.into_iter().for_each(|one| self.on_done(one)),
                    Arrival::Drain => self.step(Input::Drain),
                    Arrival::Remove(replica) => self.step(Input::Remove(replica)),
                    Arrival::Copy(copy) => {
                        let _not_awaited = copy.send(self.replica.copy_state());
                    }
                    Arrival::Superseded(by) => return Some(Ended::Superseded(by)),
                    Arrival::Greeted => {}
                    Arrival::Stop => return None,
                }
            }
            if self.replica.deadline().is_some_and(|deadline| deadline <= self.clock.now()) {
                self.step(Input::Deadline);
            }
            self.telemetry.round(count, self.clock.now().since(began));
        }
    }

    fn wait(&self) -> Duration {
        self.replica
            .deadline()
            .map_or(Duration::from_secs(1), |deadline| self.clock.until(deadline))
    }

    fn step(&mut self, input: Input<'_>) {
        self.replica.step(self.clock.now(), input, &mut self.effects);
    }

    fn on_done(&mut self, done: Done) {
        match done {
            Done::Written(token, result) => self.step(Input::Written { token, result }),
            Done::Read(token, result) => {
                let result = result.as_deref().map_err(|error| *error);
                self.step(Input::Read { token, result });
            }
        }
    }

    /// Performs all effects in order.
    fn perform(&mut self) {
        let now = self.clock.now();
        let (list, bytes) = self.effects.drain();
        for effect in list {
            match effect {
                Effect::Send { to, message } => {
                    self.telemetry.sent(&message.command);
                    self.transport.send(to, message);
                }
                Effect::Reply { to, message } => {
                    // A client without a connection will send its request again.
                    if let Some(client) = self.clients.get(&to) {
                        client.send(message);
                    }
                }
                Effect::Write { token, zone, offset, bytes: range } => {
                    let bytes = bytes[range].to_vec();
                    self.disk.add(Job::Write { token, zone, offset, bytes });
                }
                Effect::Read { token, zone, offset, size } => {
                    self.disk.add(Job::Read { token, zone, offset, size });
                }
                Effect::Event(event) => self.telemetry.event(now, event),
            }
        }
        self.disk.submit();
        self.transport.flush();
        if self.clients.len() > 2 * self.configuration.clients_max as usize {
            self.clients.retain(|_, client| !client.is_closed());
        }
        if self.replica.status() != Status::Recovering {
            let is_final = self.replica.op() > OpNumber::ZERO;
            let cluster = if is_final { self.replica.cluster() } else { ClusterId::NONE };
            self.inbox.set_cluster(cluster, self.replica.ancestor());
        }
        let state = State::of(&self.replica, &self.inbox, &self.configuration);
        self.telemetry.state(now, &state);
        self.clock_telemetry.report(now, &self.replica);
        self.state.send_if_modified(|old| std::mem::replace(old, state) != state);
    }
}
