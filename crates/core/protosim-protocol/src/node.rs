//! The nodes of a protocol's cluster: servers, followed by clients.
//!
//! [`Node`] adapts a [`Protocol`] to the engine's [`Process`]. The engine identifies messages and
//! events by a small number, their *kind*. Message kinds are `Request` and `Answer`, then the
//! protocol's own, and finally `Connection`.

use std::fmt::Debug;
use std::hash::Hasher as _;
use std::sync::Arc;

use protosim_engine::engine::process::{self, Context, MessageInfo, Process};
use protosim_engine::engine::{Boot, LocalTime, Mutation, Seed, Span};
use protosim_engine::faults::plan::REPORTED;

use crate::DrawId;
use crate::client::{Client, Work};
use crate::connection::Segment;
use crate::hashing::{StableHasher, stable_hash};
use crate::shell::Shell;
use crate::step_kind::StepKind;
use crate::{Input, Output, Protocol, Request, Spec, leads};

/// Indices into [`Process::MESSAGE_KINDS`].
pub(crate) mod message_kind {
    pub(crate) const REQUEST: u8 = 0;
    pub(crate) const ANSWER: u8 = 1;
}

/// Indices into [`Process::EVENT_KINDS`].
pub(crate) mod event_kind {
    pub(crate) const INVOKED: u8 = 0;
    pub(crate) const RETURNED: u8 = 1;
    pub(crate) const LEADS: u8 = 2;
    pub(crate) const GAVE_UP: u8 = 3;
    pub(crate) const REPORTED: u8 = 4;
    pub(crate) const LOGGED: u8 = 5;
}

/// A packet between nodes.
#[derive(Debug)]
pub enum Packet<P: Protocol> {
    /// From a client to a server.
    Request {
        /// The name of the request.
        request: Request,
        /// What the workload has drawn for this request.
        operation: P::Operation,
    },
    /// From a server to a client.
    Answer {
        /// The name of the request.
        request: Request,
        /// The result that the client adds to its history.
        answer: P::Answer,
        /// The step that sent the answer. It is not part of the message.
        step: StepKind,
    },
    /// Between servers.
    Server(P::Message),
    /// Between servers with connections.
    Segment(Segment<P::Message>),
}

// A derived `Clone` would demand that the protocol itself can be cloned.
impl<P: Protocol> Clone for Packet<P> {
    fn clone(&self) -> Self {
        match self {
            Self::Request { request, operation } => {
                Self::Request { request: *request, operation: operation.clone() }
            }
            Self::Answer { request, answer, step } => {
                Self::Answer { request: *request, answer: answer.clone(), step: *step }
            }
            Self::Server(message) => Self::Server(message.clone()),
            Self::Segment(segment) => Self::Segment(segment.clone()),
        }
    }
}

/// An event that a node reports about itself.
#[derive(Debug)]
pub enum Event<P: Protocol> {
    /// A client requests an operation.
    Invoked {
        /// The operation's number among the operations of the client.
        number: u32,
        /// The operation.
        drawn: Drawn<P>,
    },
    /// A client has an answer.
    Returned(P::Answer),
    /// A server has become leader.
    Leads,
    /// A client gives up its request.
    GaveUp,
    /// A node reports something in the words of its protocol.
    Reported(String),
    /// A line in the log of a node.
    Logged(String),
}

impl<P: Protocol> process::Event for Event<P> {
    fn describe(&self) -> (u8, u64) {
        match self {
            Self::Invoked { number, drawn } => {
                (event_kind::INVOKED, stable_hash(&(number, &drawn.operation)))
            }
            Self::Returned(answer) => (event_kind::RETURNED, stable_hash(answer)),
            Self::Leads => (event_kind::LEADS, 0),
            Self::GaveUp => (event_kind::GAVE_UP, 0),
            Self::Reported(text) => (event_kind::REPORTED, stable_hash(text)),
            // Log lines may contain numbers of threads or tasks, which depend on earlier runs.
            Self::Logged(_) => (event_kind::LOGGED, 0),
        }
    }

    fn identity(&self) -> Option<u64> {
        match self {
            Self::Reported(text) => Some(process::identity_of_text(text)),
            Self::Invoked { .. }
            | Self::Returned(_)
            | Self::Leads
            | Self::GaveUp
            | Self::Logged(_) => None,
        }
    }
}

/// An operation, and the draw that repeats it.
#[derive(Debug)]
pub struct Drawn<P: Protocol> {
    pub(crate) id: DrawId,
    pub(crate) operation: P::Operation,
    /// The server that the client asks first, if a scenario names it.
    pub(crate) server: Option<u8>,
}

impl<P: Protocol> Clone for Drawn<P> {
    fn clone(&self) -> Self {
        Self { id: self.id, operation: self.operation.clone(), server: self.server }
    }
}

/// The data that every node of a run shares.
#[derive(Debug)]
pub struct Config<P: Protocol> {
    pub(crate) servers: u8,
    pub(crate) seed: Seed,
    /// The longest pause of a client between two requests.
    pub(crate) think_max: Span,
    pub(crate) mutation: Option<Mutation>,
    pub(crate) spec: Spec<P>,
}

/// A server or a client.
#[derive(Debug)]
pub enum Node<P: Protocol> {
    /// Runs the protocol.
    Server(Server<P>),
    /// Runs the workload, and repeats requests until they are answered.
    Client(Box<Client<P>>),
}

/// A server, and the bookkeeping of the framework.
#[derive(Debug)]
pub struct Server<P: Protocol> {
    pub(crate) protocol: P,
    /// The server's timers, its connections, and whatever waits for a blocking write.
    shell: Box<Shell<P>>,
    servers: u8,
    leads: bool,
    /// The last step.
    step: StepKind,
    /// How many deadlines in a row left the next one in the past.
    overdue_deadlines: u32,
}

/// The delay of a lost packet on a connection, in percent of [`Protocol::TIMEOUT`].
const RETRANSMIT_PERCENT: u64 = 20;

/// After this many deadlines at one moment, the protocol is stuck.
const STUCK_MAX: u32 = 1_000;

/// The number of message kinds that the framework adds to those of the protocol.
const OWN_KINDS: usize = 2;

impl<P: Protocol> Node<P> {
    /// Padded to the maximum, because the length of an array cannot depend on `P`.
    const ALL_KINDS: &'static [&'static str; 64] = &{
        let mut kinds = ["Request"; 64];
        kinds[message_kind::ANSWER as usize] = "Answer";
        let mut index = 0;
        while index < P::MESSAGES.len() {
            kinds[index + OWN_KINDS] = P::MESSAGES[index];
            index += 1;
        }
        kinds[index + OWN_KINDS] = "Connection";
        kinds
    };

    /// The number of a message's kind.
    fn kind_of(message: &P::Message) -> u8 {
        let kind = usize::from(P::message_kind(message)) + OWN_KINDS;
        u8::try_from(kind).expect("at most 60 kinds")
    }

    /// A hash of a message that is the same on every machine and in every build.
    fn digest_of(message: &P::Message) -> u64 {
        let mut hasher = StableHasher::default();
        P::hash_message(message, &mut hasher);
        hasher.finish()
    }

    /// Whether the server applies this mutation, not the engine. A message that the engine ignores
    /// would also block all later ones of its connection.
    pub(crate) fn applies(mutation: Mutation) -> bool {
        let kinds = OWN_KINDS..OWN_KINDS + P::MESSAGES.len();
        matches!(mutation, Mutation::MessageIgnored(kind) if kinds.contains(&kind.into()))
    }

    /// The protocol, if the node is a server.
    #[must_use]
    pub const fn server(&self) -> Option<&P> {
        match self {
            Self::Server(server) => Some(&server.protocol),
            Self::Client(_) => None,
        }
    }

    /// The last step, if the node is a server.
    pub(crate) const fn last_step(&self) -> Option<StepKind> {
        match self {
            Self::Server(server) => Some(server.step),
            Self::Client(_) => None,
        }
    }

    pub(crate) const fn client(&self) -> Option<&Client<P>> {
        match self {
            Self::Server(_) => None,
            Self::Client(client) => Some(client),
        }
    }
}

impl<P: Protocol> Process for Node<P> {
    type Message = Packet<P>;
    type Event = Event<P>;
    type Command = Work<P>;
    type Blueprint = Arc<Config<P>>;
    type Disks = protosim_disk::Disk;

    const MESSAGE_KINDS: &'static [&'static str] =
        Self::ALL_KINDS.split_at(P::MESSAGES.len() + OWN_KINDS + P::CONNECTIONS as usize).0;
    const EVENT_KINDS: &'static [&'static str] =
        &["Invoked", "Returned", "Leads", "GaveUp", REPORTED, "Logged"];
    const ZONES: &'static [&'static str] = &["disk"];

    fn describe(packet: &Packet<P>) -> MessageInfo {
        let (kind, digest, identity) = match packet {
            Packet::Request { request, operation } => {
                (message_kind::REQUEST, stable_hash(&(request, operation)), None)
            }
            Packet::Answer { request, answer, step: _ } => {
                (message_kind::ANSWER, stable_hash(&(request, answer)), None)
            }
            Packet::Server(message) => {
                (Self::kind_of(message), Self::digest_of(message), P::message_identity(message))
            }
            // The numbers of a connection depend on what was sent before, so they name no packet.
            Packet::Segment(segment @ Segment::Message { message, .. }) => {
                let content = Self::digest_of(message);
                let digest = stable_hash(&(segment.header(), content));
                (Self::kind_of(message), digest, P::message_identity(message).or(Some(content)))
            }
            Packet::Segment(segment) => {
                let kind = u8::try_from(P::MESSAGES.len() + OWN_KINDS).expect("at most 60 kinds");
                (kind, stable_hash(&segment.header()), Some(segment.kind()))
            }
        };

        let is_resent = matches!(packet, Packet::Segment(_));
        let resent_after =
            if is_resent { P::TIMEOUT.percent(RETRANSMIT_PERCENT) } else { Span::ZERO };
        // Equal messages share an identity, so that a lost message does not change the outcome of
        // others.
        MessageInfo { kind, identity: identity.unwrap_or(digest), digest, size: 0, resent_after }
    }

    fn boot(config: &Arc<Config<P>>, boot: &Boot) -> Self {
        let me = boot.node.number();
        if me < config.servers {
            let protocol = (config.spec.rules().boot)(me, config.servers, boot);
            let servers = config.servers;
            let step = StepKind::START;
            return Self::Server(Server {
                protocol,
                shell: Box::new(Shell::new(servers, config.mutation, boot)),
                servers,
                leads: false,
                step,
                overdue_deadlines: 0,
            });
        }
        Self::Client(Box::new(Client::new(Arc::clone(config), boot)))
    }

    fn step(
        &mut self,
        now: LocalTime,
        input: process::Input<'_, Self>,
        context: &mut Context<'_, Self>,
    ) {
        match self {
            Self::Server(server) => server.step(now, input, context),
            Self::Client(client) => client.step(now, input, context),
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        match self {
            Self::Server(server) => server.deadline(),
            Self::Client(client) => client.deadline(),
        }
    }
}

impl<P: Protocol> Server<P> {
    fn step(
        &mut self,
        now: LocalTime,
        input: process::Input<'_, Node<P>>,
        context: &mut Context<'_, Node<P>>,
    ) {
        let is_deadline = matches!(input, process::Input::Deadline);
        if let Some(input) = self.shell.take(now, input, context) {
            self.run(now, input, context);
        }
        while let Some(waiting) = self.shell.next() {
            waiting.deliver(|input| self.run(now, input, context));
        }

        // A deadline that stays in the past would fire forever without advancing virtual time.
        let is_past = self.deadline().is_some_and(|deadline| deadline <= now);
        self.overdue_deadlines =
            if is_deadline && is_past { self.overdue_deadlines + 1 } else { 0 };
        assert!(
            self.overdue_deadlines < STUCK_MAX,
            "the deadline never advances: `step` must move it on when it handles `Input::Deadline`"
        );

        let leads = leads(&self.protocol);
        if leads && !self.leads {
            context.event(Event::Leads);
        }
        self.leads = leads;
    }

    /// Gives an input to the protocol.
    fn run(&mut self, now: LocalTime, input: Input<'_, P>, context: &mut Context<'_, Node<P>>) {
        self.step = StepKind { input: name_of(&input), leads: self.leads };
        let servers = self.servers;
        let step = self.step;
        let shell = &mut self.shell;
        let duplicate = match (shell.mutation, &input) {
            (Some(Mutation::ExecutedTwice), Input::Request { request, operation }) => {
                shell.duplicate.replace((duplicate_of(*request), operation.clone()))
            }
            (Some(Mutation::MessageIgnored(kind)), Input::Message { message, .. })
                if Node::<P>::kind_of(message) == kind =>
            {
                return;
            }
            _ => None,
        };

        let mut out = Output { context, shell, servers, step };
        self.protocol.step(now, input, &mut out);
        if let Some((request, operation)) = duplicate {
            self.protocol.step(now, Input::Request { request, operation }, &mut out);
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        self.shell.deadline(self.protocol.deadline())
    }
}

/// Returns a copy of `request` from a client that does not exist, so that a server executes it
/// again. The answer is dropped.
///
/// It follows the next request, as a late copy would. A second write of the same value does harm
/// only after another write.
const fn duplicate_of(request: Request) -> Request {
    Request { client: request.client | DUPLICATE_CLIENT, ..request }
}

/// The bit in the name of a client that does not exist.
pub(crate) const DUPLICATE_CLIENT: u64 = 1 << 63;

/// The input as the protocol sees it, if it is one for the protocol.
pub(crate) fn for_protocol<P: Protocol>(
    input: process::Input<'_, Node<P>>,
) -> Option<Input<'_, P>> {
    Some(match input {
        process::Input::Start => Input::Start,
        process::Input::Message { from, message: Packet::Server(message) } => {
            Input::Message { from: from.number(), message }
        }
        process::Input::Message { message: Packet::Request { request, operation }, .. } => {
            Input::Request { request, operation }
        }
        process::Input::Written { token, result } => Input::Written { token, result },
        process::Input::Read { token, result } => Input::Read { token, result },
        process::Input::Deadline => Input::Deadline,
        process::Input::Drain => Input::Drain,
        process::Input::Message { message: Packet::Answer { .. } | Packet::Segment(_), .. }
        | process::Input::Command(_) => return None,
    })
}

/// A word for an input that does not vary with the seed.
fn name_of<P: Protocol>(input: &Input<'_, P>) -> &'static str {
    match input {
        Input::Start => "a start",
        Input::Message { message, .. } => {
            Node::<P>::ALL_KINDS[usize::from(P::message_kind(message)) + OWN_KINDS]
        }
        Input::Request { .. } => "Request",
        Input::Written { .. } => "a write",
        Input::Read { .. } => "a read",
        Input::Deadline => "a deadline",
        Input::Timer { .. } => "a timer",
        Input::Connected { .. } => "a connection",
        Input::Disconnected { .. } => "the end of a connection",
        Input::Drain => "a drain",
    }
}
