//! A client process. It sends one request, waits for the result, pauses, and sends the next
//! request.

use std::sync::Arc;

use vsr_core::client::{Client, ClientEffect, ClientEffects, ClientInput};
use vsr_core::configuration::Configuration;
use vsr_core::number::{ClusterId, OpNumber};
use vsr_core::time::{Duration, Instant};
use vsr_core::wire::Frame;

use super::bootstrap;
use super::event::{ClientEvent, Event};
use super::forgery::{self, Forger};
use super::node::{Blueprint, Node, client_id, instant, node_of};
use super::service::{AnyService, Assignment, Script};
use super::workload::Pace;
use crate::checkers::Breach;
use protosim_engine::engine::Mutation;
use protosim_engine::engine::node::NodeIndex;
use protosim_engine::engine::process::{Boot, Context, Input};
use protosim_engine::engine::random::Seed;
use protosim_engine::engine::time::LocalTime;

/// The requests that a client has to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    /// The operations of the client's script, up to `until`.
    Script {
        /// The number of the first operation. A client that has passed it continues from its own
        /// position.
        first: u32,
        /// The number after the last operation.
        until: u32,
    },
    /// Requests of a scenario. They replace the script's operations from number `first` on, and are
    /// sent without a pause.
    Requests {
        /// The number of the first replaced operation.
        first: u32,
        /// The bytes of each operation.
        operations: Vec<Arc<[u8]>>,
    },
    /// This operation of the script, after the history of the run has ended.
    Unrecorded(u32),
}

/// A client process. After a crash, a new process with a new client id takes its place.
#[derive(Debug)]
pub struct ClientNode {
    configuration: Configuration,
    /// The cluster that the user names after an error. `NONE` if the replicas found it in this run:
    /// the client then keeps the one that a quorum has named.
    cluster: ClusterId,
    /// Whether the user has named the cluster because too few addresses confirmed it.
    was_unconfirmed: bool,
    node: NodeIndex,
    seed: Seed,
    /// How many client ids this process has used.
    ids_used: u64,
    client: Client,
    effects: ClientEffects,
    forger: Forger,
    /// The first promise of the client's interface that it has broken.
    pub(super) breach: Option<Breach>,
    service: AnyService,
    script: Box<dyn Script>,
    pace: Pace,
    /// The number of the next operation, and the number at which to stop.
    next: u32,
    until: u32,
    /// The requests that replace operations of the script, and the number of the first replaced
    /// one.
    requests: (u32, Vec<Arc<[u8]>>),
    send_at: Option<Instant>,
    /// Whether operations are part of the history of the run.
    is_recorded: bool,
    /// The operation that has no result yet.
    pending: Option<Arc<[u8]>>,
    /// The last operation that a result has named.
    known: OpNumber,
    /// The last result, for [`Mutation::EarlierAnswer`].
    earlier: Option<Arc<[u8]>>,
    bytes: Vec<u8>,
}

impl ClientNode {
    pub(super) fn boot(blueprint: &Blueprint, boot: &Boot) -> Self {
        let Blueprint { configuration, service, workload, seed, .. } = blueprint;
        let (workload, seed) = (*workload, *seed);
        let client = boot.node.number() - configuration.replica_count;
        let body_size_max = usize::try_from(configuration.body_size_max).expect("u32 fits usize");
        let assignment = Assignment { workload, seed, client, body_size_max };
        let (cluster, remembered) = if blueprint.bootstraps {
            (ClusterId::NONE, ClusterId::NONE)
        } else {
            let remembered = bootstrap::remembered_cluster(boot.seed, workload.strangers_ppm);
            (bootstrap::root().cluster, remembered)
        };
        Self {
            configuration: *configuration,
            cluster,
            was_unconfirmed: false,
            node: boot.node,
            seed: boot.seed,
            ids_used: 0,
            client: new_client(configuration, remembered, boot.node, boot.seed, 0),
            effects: ClientEffects::new(),
            forger: Forger::new(*configuration, boot.seed),
            breach: None,
            service: service.clone(),
            script: service.script(&assignment),
            pace: Pace::new(workload, seed, client),
            next: 0,
            until: 0,
            requests: (0, Vec::new()),
            send_at: None,
            is_recorded: true,
            pending: None,
            known: OpNumber::ZERO,
            earlier: None,
            bytes: Vec::new(),
        }
    }

    /// The cluster that the client believes in, or `NONE`.
    #[must_use]
    pub const fn known_cluster(&self) -> ClusterId {
        self.client.cluster()
    }

    /// Whether the user has named the cluster because too few addresses confirmed it.
    #[must_use]
    pub const fn was_unconfirmed(&self) -> bool {
        self.was_unconfirmed
    }

    /// Whether the client has received all its results and has nothing more to send.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        self.pending.is_none() && self.next >= self.until
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match (self.send_at, self.client.deadline()) {
            (Some(send_at), Some(deadline)) => Some(send_at.min(deadline)),
            (one, other) => one.or(other),
        }
    }

    pub(super) fn step(
        &mut self,
        now: LocalTime,
        input: Input<'_, Node>,
        context: &mut Context<'_, Node>,
    ) -> Result<(), Breach> {
        let now = instant(now);
        match input {
            Input::Command(work) => self.accept(now, work),
            Input::Message { message: Frame::ClientMessage(message), .. } => {
                self.forger.try_client(&mut self.client, (now, &message), &mut self.effects)?;
                self.client.step(now, ClientInput::Message(message), &mut self.effects);
                self.perform(now, context)?;
            }
            Input::Deadline => {
                if self.client.deadline().is_some_and(|deadline| deadline <= now) {
                    self.client.step(now, ClientInput::Deadline, &mut self.effects);
                    self.perform(now, context)?;
                }
                if self.send_at.is_some_and(|send_at| send_at <= now) {
                    self.send_next(now, context)?;
                }
            }
            // A client has no disk and receives only client messages.
            Input::Start
            | Input::Drain
            | Input::Written { .. }
            | Input::Read { .. }
            | Input::Message { message: Frame::Message(_) | Frame::Request(_), .. } => {}
        }
        Ok(())
    }

    fn accept(&mut self, now: Instant, work: Work) {
        match work {
            Work::Requests { first, operations } => self.requests = (first, operations),
            Work::Unrecorded(number) => {
                self.is_recorded = false;
                self.accept(now, Work::Script { first: number, until: number + 1 });
            }
            Work::Script { first, until } => {
                self.next = self.next.max(first);
                self.until = until;
                self.schedule(now);
            }
        }
    }

    /// The request that replaces operation `number` of the script, if there is one.
    fn request(&self, number: u32) -> Option<&Arc<[u8]>> {
        let (first, operations) = &self.requests;
        operations.get(usize::try_from(number.checked_sub(*first)?).ok()?)
    }

    /// Schedules the next operation, unless one is pending or the script is at its end.
    fn schedule(&mut self, now: Instant) {
        if self.pending.is_none() && self.send_at.is_none() && self.next < self.until {
            let pause = match self.request(self.next) {
                Some(_) => Duration::ZERO,
                None => Duration::from_ns(self.pace.pause(self.next).as_ns()),
            };
            self.send_at = Some(now.plus(pause));
        }
    }

    fn send_next(&mut self, now: Instant, context: &mut Context<'_, Node>) -> Result<(), Breach> {
        self.send_at = None;
        if self.next >= self.until {
            return Ok(());
        }
        let number = self.next;
        self.next += 1;
        let operation = self.request(number).cloned().unwrap_or_else(|| {
            self.bytes.clear();
            self.script.operation(number, &mut self.bytes);
            Arc::from(self.bytes.as_slice())
        });
        self.pending = Some(Arc::clone(&operation));
        if self.is_recorded {
            let invoked = ClientEvent::Invoked { number, operation: Arc::clone(&operation) };
            context.event(Event::Client(invoked));
        }
        self.submit(number, operation, now, context)
    }

    fn submit(
        &mut self,
        number: u32,
        operation: Arc<[u8]>,
        now: Instant,
        context: &mut Context<'_, Node>,
    ) -> Result<(), Breach> {
        // A fork needs entries, so its reads go through the log.
        let is_direct =
            self.is_recorded && self.service.is_read(&operation) && self.pace.skips_log(number);
        let input = if is_direct { ClientInput::Read } else { ClientInput::Submit };
        self.client.step(now, input(operation), &mut self.effects);
        self.perform(now, context)
    }

    fn perform(&mut self, now: Instant, context: &mut Context<'_, Node>) -> Result<(), Breach> {
        let (mut evicted, mut needs_name) = (false, false);
        for effect in self.effects.drain() {
            match effect {
                ClientEffect::Send { to, request } => {
                    context.send(node_of(to), Frame::Request(request));
                }
                ClientEffect::Registered { session } => {
                    context.event(Event::Client(ClientEvent::Registered { session }));
                }
                ClientEffect::Completed { mut result, op, .. } => {
                    let evidence = || format!("it is of {op}, and the last one of {}", self.known);
                    Breach::unless(op >= self.known, "returned an older result", evidence)?;
                    self.known = op;
                    if let Some(operation) = self.pending.take() {
                        self.script.completed(&operation, &result);
                    }
                    if self.service.mutation == Some(Mutation::EarlierAnswer) {
                        result = self.earlier.replace(Arc::clone(&result)).unwrap_or(result);
                    }
                    if self.is_recorded {
                        context.event(Event::Client(ClientEvent::Returned { result }));
                    }
                }
                ClientEffect::Evicted { unanswered, .. } => {
                    let (is_open, is_named) = (self.pending.take().is_some(), unanswered.is_some());
                    let what = "misreported its open request after an eviction";
                    let evidence = || format!("a request is open: {is_open}, reported: {is_named}");
                    Breach::unless(is_open == is_named, what, evidence)?;
                    evicted = true;
                    context.event(Event::Client(ClientEvent::Evicted));
                }
                ClientEffect::Busy => context.event(Event::Client(ClientEvent::Busy)),
                ClientEffect::OtherCluster { .. } => {
                    // The client may be right, and the replica foreign.
                    needs_name = !self.cluster.is_none() && self.client.cluster() != self.cluster;
                }
                ClientEffect::Unconfirmed { cluster } => {
                    // A run in which the cluster has no name in advance has no foreign one.
                    if self.cluster.is_none() {
                        self.cluster = cluster;
                    }
                    (self.was_unconfirmed, needs_name) = (true, true);
                }
                ClientEffect::Ignored(reason) => {
                    context.event(Event::Client(ClientEvent::Ignored(reason)));
                }
            }
        }
        if evicted {
            let late = ClientInput::Submit([].into());
            forgery::expect_ignored(&mut self.client, (now, &late), &mut self.effects)?;
        }
        if evicted || needs_name {
            // The pending request never returns. The client continues under a new client id.
            self.ids_used += 1;
            let cluster = if evicted { self.client.cluster() } else { self.cluster };
            self.client =
                new_client(&self.configuration, cluster, self.node, self.seed, self.ids_used);
        }
        if needs_name && let Some(operation) = self.pending.clone() {
            // The user has read the error, and names the right cluster. Nothing was executed.
            self.submit(self.next - 1, operation, now, context)?;
        }
        self.schedule(now);
        Ok(())
    }
}

fn new_client(
    configuration: &Configuration,
    cluster: ClusterId,
    node: NodeIndex,
    seed: Seed,
    nth: u64,
) -> Client {
    let drawn = seed.derive("client id", nth).number();
    let jitter = seed.derive("client jitter", nth).number();
    Client::new(*configuration, cluster, client_id(node, drawn), jitter)
}
