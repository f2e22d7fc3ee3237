//! Protocols: the simplest way into the simulator.
//!
//! A protocol is a state machine without input and output of its own. It implements [`Protocol`],
//! and gets clients, a linearizability check, faults that aim at its leader, invariants, coverage,
//! shrinking, replay and a command line.
//!
//! This crate makes no promise of stability. Tests import the crate `protosim` instead.
//!
//! This file has what a protocol sees. The private modules do the rest:
//!
//! - `test`, `spec`, `servers`: the builder of a test, its result, and what its properties see.
//! - `draw`, `sections`, `expectation`: the scenario of a seed, and the protocol's parts of its
//!   file.
//! - `node`, `client`: servers and clients as processes of the engine.
//! - `hashing`: the hashes of messages and events, which are the same on every machine.
//! - `shell`, `connection`, `durable`: a server's timers, blocking writes, connections and durable
//!   value.
//! - `runner`, `monitor`, `step_kind`: the phases of a run, its checks, and the names of failures.
//! - `sut`: implements the engine's traits with all of these.

#![expect(
    unnameable_types,
    reason = "the types that connect a protocol to the engine are no concern of its author"
)]

mod client;
mod connection;
mod draw;
mod durable;
mod expectation;
mod hashing;
mod monitor;
mod node;
mod runner;
mod sections;
mod servers;
mod shell;
mod spec;
mod step_kind;
mod sut;
mod test;

use std::any::type_name;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};

#[cfg(feature = "transactions")]
pub use linearizability::transactions::{Access, Level};
use protosim_engine::engine::process::{Context, Effect};
pub use protosim_engine::engine::{Boot, LocalTime, Span, Token};
use protosim_engine::engine::{DiskError, NodeIndex, WallTime, Zone};
pub use protosim_engine::fields::{Fields, Value};
use protosim_harness::scenario::{Expectation, Workload};
#[cfg(feature = "transactions")]
pub use protosim_harness::testing::transactions::Accesses;
pub use protosim_harness::testing::{Draw, DrawId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use self::node::Node;
pub use self::sections::Cluster;
pub use self::servers::Servers;
use self::shell::Shell;
pub use self::spec::Spec;
use self::step_kind::StepKind;
pub use self::sut::Simple;
pub use self::test::{Test, Untested, same, test};

/// A replicated protocol: what one server does.
///
/// A server knows only what [`step`](Self::step) is given. It must not use a clock, random numbers
/// or hash maps of its own.
#[expect(unused_variables, reason = "the defaults ignore their arguments")]
pub trait Protocol: Debug + Sized + 'static {
    /// A message between servers. It can be a type of another crate, as it is.
    type Message: Clone + Debug + 'static;
    /// A client's request.
    type Operation: Clone + Debug + Eq + Hash + Send + Sync + 'static;
    /// The answer to a request.
    type Answer: Clone + Debug + Eq + Hash + Send + Sync + 'static;

    /// The name of the command, of the directory below `target/`, and, in capital letters, of the
    /// environment variables.
    const NAME: &'static str = "protosim";

    /// The command that starts the test's command line. Reports print it, with the profile.
    const COMMAND: &'static str = "cargo run --";

    /// The environment variables that decide how the program behaves. Reports repeat them before
    /// the command.
    const VARIABLES: &'static [&'static str] = &[];

    /// The names of the message kinds, for triggers and traces. At most 60.
    const MESSAGES: &'static [&'static str] = &["Message"];

    /// How long a server waits before it suspects another one. It is the measure for the length of
    /// faults and runs.
    const TIMEOUT: Span = Span::from_ms(150);

    /// Whether servers talk over connections instead of single packets.
    ///
    /// A connection delivers messages in order and loses none, until it breaks. Both ends learn
    /// when it begins and when it is over: [`Input::Connected`], [`Input::Disconnected`]. Without
    /// one, messages go nowhere. The framework opens connections by itself.
    const CONNECTIONS: bool = false;

    /// The largest size in bytes of the server's durable value: see [`Output::save_and_wait`]. The
    /// default of 0 means that the server has no such value.
    ///
    /// With a durable value, [`Input::Start`] arrives only after the disk has been read, and all
    /// other inputs wait for that. Invariants can see the server before then, as it was booted.
    const DURABLE_BYTES: u32 = 0;

    /// Whether a server leads, if the protocol has leaders. Then faults aim at them.
    const IS_LEADER: Option<fn(&Self) -> bool> = None;

    /// Starts server `me` of `servers`. After a crash, only the disk remains.
    fn boot(me: u8, servers: u8, boot: &Boot) -> Self;

    /// Handles one input. `now` never decreases.
    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>);

    /// When the server wants an [`Input::Deadline`]. It is asked after each step.
    fn deadline(&self) -> Option<LocalTime> {
        None
    }

    /// The index of a message's kind in [`Self::MESSAGES`].
    fn message_kind(message: &Self::Message) -> u8 {
        0
    }

    /// Feeds the content of a message to the hash of the run, which shows whether runs repeat.
    ///
    /// The default hashes the `Debug` text, which therefore must not contain addresses or the
    /// entries of a hash map. If your message implements `Hash`, then `message.hash(hasher)` avoids
    /// the formatting, and also covers the fields that a short text leaves out.
    fn hash_message(message: &Self::Message, hasher: &mut impl Hasher) {
        hashing::hash_text(format_args!("{message:?}"), hasher);
    }

    /// Names a message without regard to its content. The outcome of a packet depends on this
    /// number, so it should not change when other messages are lost. By default, it is a hash of
    /// the message.
    fn message_identity(message: &Self::Message) -> Option<u64> {
        None
    }

    /// Whether the message changes the course of the run, such as a vote. The explanation of a
    /// failure shows it before other messages, if there is room.
    fn is_important(message: &Self::Message) -> bool {
        false
    }

    /// Names the interesting parts of the state, for traces, reports and scenario files.
    fn inspect(&self, fields: &mut Fields) {}

    /// Names the parts of the state by which a guided search tells situations apart. By default, these
    /// are the fields of [`Self::inspect`].
    ///
    /// Add a truth value for each unusual condition, such as "installs a snapshot". A number counts
    /// only as less than, equal to or greater than that of another server, and the term or view should
    /// be the first one. This is called after each step, so avoid formatting.
    fn abstract_state(&self, fields: &mut Fields) {
        self.inspect(fields);
    }
}

/// Whether a server leads.
fn leads<P: Protocol>(server: &P) -> bool {
    P::IS_LEADER.is_some_and(|is_leader| is_leader(server))
}

/// Names a request. A client repeats a request with the same name until it has an answer, so a
/// server must not execute it twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Request {
    /// The client process. A restarted client is a new process.
    pub client: u64,
    /// The number of the request, starting at 1. A client has one open request at a time.
    pub number: u32,
}

/// The input of a step.
#[derive(Debug)]
pub enum Input<'a, P: Protocol> {
    /// The server has started. It is the first input.
    Start,
    /// A message has arrived. It may be old, duplicated or out of order.
    Message {
        /// The server that sent the message.
        from: u8,
        /// The payload, exactly as it was passed to [`Output::send`].
        message: P::Message,
    },
    /// A client requests an operation.
    Request {
        /// The name of the request.
        request: Request,
        /// What the workload has drawn. A repeated request has the same operation.
        operation: P::Operation,
    },
    /// A write or a save is done. It is durable if the result is `Ok`.
    Written {
        /// The token of the write.
        token: Token,
        /// Whether the disk accepted the write or the save.
        result: Result<(), DiskError>,
    },
    /// A read is done. Bytes that were never written are zero.
    Read {
        /// The token of the read.
        token: Token,
        /// As many bytes as were requested, or why the disk refused.
        result: Result<&'a [u8], DiskError>,
    },
    /// The time of [`Protocol::deadline`] has come.
    Deadline,
    /// The time of [`Output::set_timer`] has come.
    Timer {
        /// The token of the timer.
        token: Token,
    },
    /// A connection begins, if there are any: [`Protocol::CONNECTIONS`].
    Connected {
        /// The other server.
        peer: u8,
        /// The number of the connection. Later ones have larger numbers.
        connection: u32,
    },
    /// A connection is over. Messages to this peer may be lost. The next connection may have begun
    /// already.
    Disconnected {
        /// The other server.
        peer: u8,
        /// The number of the connection.
        connection: u32,
    },
    /// The server will stop soon. A leader can hand over its role.
    Drain,
}

/// The effects of a step, in order.
#[derive(Debug)]
pub struct Output<'a, 'b, P: Protocol> {
    context: &'a mut Context<'b, Node<P>>,
    shell: &'a mut Shell<P>,
    servers: u8,
    step: StepKind,
}

impl<P: Protocol> Output<'_, '_, P> {
    /// Sends a message to another server. It may get lost, late or duplicated.
    ///
    /// # Panics
    ///
    /// When the cluster has no such server.
    #[track_caller]
    pub fn send(&mut self, to: u8, message: P::Message) {
        let last = self.servers - 1;
        assert!(to <= last, "sent to server {to}, but the servers are 0 to {last}");
        let packet = match &mut self.shell.connections {
            Some(connections) => connections.send(to, message),
            None => Some(node::Packet::Server(message)),
        };
        if let Some(message) = packet {
            self.carry_out(Effect::Send { to: NodeIndex::new(to), message });
        }
    }

    /// Sends a message to all other servers.
    pub fn send_all(&mut self, message: &P::Message) {
        let me = self.context.node().number();
        for to in (0..self.servers).filter(|to| *to != me) {
            self.send(to, message.clone());
        }
    }

    /// Answers a request.
    pub fn answer(&mut self, request: Request, answer: P::Answer) {
        // A mutation has made this request up, so no client waits for the answer.
        if request.client & node::DUPLICATE_CLIENT != 0 {
            return;
        }
        let message = node::Packet::Answer { request, answer, step: self.step };
        self.carry_out(Effect::Send { to: client::node_of(request), message });
    }

    /// Reports something in the words of the protocol. Traces and the explanation of a failure show
    /// it after the name of the node.
    pub fn event(&mut self, text: impl Into<String>) {
        self.carry_out(Effect::Event(node::Event::Reported(text.into())));
    }

    /// Adds a line to the log of this node. Traces show it. The explanation of a failure shows only
    /// lines with `WARN` or `ERROR`, if it has room: [`Self::event`] is for what changes the course
    /// of a run.
    pub fn log(&mut self, text: impl Into<String>) {
        self.carry_out(Effect::Event(node::Event::Logged(text.into())));
    }

    /// The wall clock of this node. Unlike `now` it may be wrong and may jump.
    #[must_use]
    pub const fn wall(&self) -> WallTime {
        self.context.wall()
    }

    /// Makes the step take `span`. Its effects leave at the start, and later inputs wait.
    pub const fn charge(&mut self, span: Span) {
        self.context.charge(span);
    }

    /// Returns the value that this server has saved last, also before a crash. Returns `None` if it
    /// has never saved one. Call this method when you handle [`Input::Start`].
    ///
    /// If a crash has interrupted a save, you get either the old value or the new one, but never a
    /// mix of both.
    ///
    /// # Panics
    ///
    /// When the saved value cannot be decoded as a `T`.
    #[must_use]
    #[track_caller]
    pub fn load<T: DeserializeOwned>(&self) -> Option<T> {
        let bytes = self.shell.areas.value()?;
        match postcard::take_from_bytes(bytes) {
            Ok((value, [])) => Some(value),
            Ok(_) | Err(_) => panic!("the saved value cannot be decoded as `{}`", type_name::<T>()),
        }
    }

    /// Replaces the server's durable value, and waits until the new one is durable. The effects
    /// after this one and all later inputs wait too. If the disk refuses, the process starts again.
    ///
    /// Set [`Protocol::DURABLE_BYTES`] to use this method. The value is encoded with
    /// [postcard](https://docs.rs/postcard), which does not support serde's `untagged`, `tag`,
    /// `flatten` and `skip_serializing_if`. It survives crashes and torn writes, but not a scenario
    /// that corrupts the disk.
    ///
    /// # Panics
    ///
    /// When the value cannot be encoded in [`Protocol::DURABLE_BYTES`] bytes, or a [`Self::save`]
    /// has not ended yet.
    #[track_caller]
    pub fn save_and_wait(&mut self, value: &impl Serialize) {
        let (offset, record) = self.shell.prepare_save(value);
        self.shell.write_and_wait(offset, &record, self.context);
    }

    /// As [`Self::save_and_wait`], but the server keeps running. The value is durable when
    /// [`Input::Written`] arrives with `token`. The result is always `Ok`, because the process
    /// starts again if the disk refuses.
    ///
    /// # Panics
    ///
    /// As for [`Self::save_and_wait`].
    #[track_caller]
    pub fn save(&mut self, token: Token, value: &impl Serialize) {
        let (offset, record) = self.shell.prepare_save(value);
        self.shell.start_save(token, offset, record, self.context);
    }

    /// Starts a write at `offset`, in bytes. It is durable when [`Input::Written`] arrives. A crash
    /// before that keeps, loses or tears it.
    ///
    /// Offsets start after the space of the durable value, so you can use both. Traces count them
    /// from the start of the disk.
    pub fn write(&mut self, token: Token, offset: u64, bytes: &[u8]) {
        let offset = self.after_durable_value(offset);
        self.carry_out(Effect::Write { token, zone: Zone(0), offset, bytes: bytes.to_vec() });
    }

    /// Writes, and waits until the bytes are durable, as code does that calls `fsync`. The effects
    /// after this one and all later inputs wait too. If the disk refuses, the process starts again.
    pub fn write_and_wait(&mut self, offset: u64, bytes: &[u8]) {
        self.shell.write_and_wait(self.after_durable_value(offset), bytes, self.context);
    }

    /// Starts a read of `size` bytes at `offset`. [`Input::Read`] delivers them, with `token`.
    pub fn read(&mut self, token: Token, offset: u64, size: u32) {
        let offset = self.after_durable_value(offset);
        self.carry_out(Effect::Read { token, zone: Zone(0), offset, size });
    }

    /// Sets a timer: [`Input::Timer`] arrives `at` this time, or never. It replaces the last timer
    /// with this token.
    pub fn set_timer(&mut self, token: Token, at: impl Into<Option<LocalTime>>) {
        self.shell.set_timer(token, at.into());
    }

    /// Ends this process, as `exit` does. A new one boots `restart_after` later.
    pub fn exit(&mut self, restart_after: Span) {
        self.carry_out(Effect::Stop { restart_after });
    }

    /// The place on the disk of an offset that the protocol uses.
    fn after_durable_value(&self, offset: u64) -> u64 {
        u64::from(self.shell.areas.size()) + offset
    }

    fn carry_out(&mut self, effect: Effect<Node<P>>) {
        self.shell.carry_out(effect, self.context);
    }
}
