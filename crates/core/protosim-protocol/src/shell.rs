//! What the framework keeps for each server besides the protocol: timers, connections, and the
//! effects and inputs that wait for a write.
//!
//! The shell sits between the engine and the protocol. It makes `write_and_wait` look like a
//! blocking call: until that write is durable, it holds back all later effects and inputs. It
//! blocks in the same way while it reads the durable value of a starting server.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;

use protosim_engine::engine::process::{self, Context, Effect};
use protosim_engine::engine::{Boot, DiskError, LocalTime, Mutation, Token, Zone};
use serde::Serialize;

use crate::connection::Connections;
use crate::durable::Areas;
use crate::{Input, Node, Protocol, Request};

/// The token of writes that a server waits for.
const BLOCKING_WRITE: Token = Token(u64::MAX);

/// The token of the read that loads the durable value, and of each non-blocking save.
const DURABLE_VALUE: Token = Token(u64::MAX - 1);

/// A queued input. Unlike an [`Input`], it owns its bytes.
#[derive(Debug)]
pub(crate) enum Waiting<P: Protocol> {
    Message { from: u8, message: P::Message },
    Request { request: Request, operation: P::Operation },
    Written { token: Token, result: Result<(), DiskError> },
    Read { token: Token, result: Result<Vec<u8>, DiskError> },
    Connected { peer: u8, connection: u32 },
    Disconnected { peer: u8, connection: u32 },
    Drain,
}

/// The framework's part of a server.
#[derive(Debug)]
pub(crate) struct Shell<P: Protocol> {
    timers: BTreeMap<Token, LocalTime>,
    pub(crate) connections: Option<Connections<P::Message>>,
    /// The deliberate bug of this run.
    pub(crate) mutation: Option<Mutation>,
    /// The request that is executed again after the next one, for [`Mutation::ExecutedTwice`].
    pub(crate) duplicate: Option<(Request, P::Operation)>,
    pub(crate) areas: Areas,
    /// The protocol's token for the save that is under way, unless the server waits for that save.
    saving: Option<Token>,
    /// Whether the server waits for a write, or for its durable value.
    is_blocked: bool,
    /// The effects after the write that the server waits for.
    held: VecDeque<Effect<Node<P>>>,
    waiting: VecDeque<Waiting<P>>,
}

impl<P: Protocol> Shell<P> {
    pub(crate) fn new(servers: u8, mutation: Option<Mutation>, boot: &Boot) -> Self {
        Self {
            timers: BTreeMap::new(),
            connections: P::CONNECTIONS.then(|| Connections::new(servers, P::TIMEOUT, boot)),
            mutation,
            duplicate: None,
            areas: Areas::new(P::DURABLE_BYTES),
            saving: None,
            is_blocked: false,
            held: VecDeque::new(),
            waiting: VecDeque::new(),
        }
    }

    pub(crate) fn set_timer(&mut self, token: Token, at: Option<LocalTime>) {
        match at {
            Some(at) => self.timers.insert(token, at),
            None => self.timers.remove(&token),
        };
    }

    /// Carries out an effect, or keeps it until the write before it is durable.
    pub(crate) fn carry_out(
        &mut self,
        effect: Effect<Node<P>>,
        context: &mut Context<'_, Node<P>>,
    ) {
        if self.is_blocked {
            self.held.push_back(effect);
        } else {
            context.carry_out(effect);
        }
    }

    pub(crate) fn write_and_wait(
        &mut self,
        offset: u64,
        bytes: &[u8],
        context: &mut Context<'_, Node<P>>,
    ) {
        let bytes = bytes.to_vec();
        self.carry_out(
            Effect::Write { token: BLOCKING_WRITE, zone: Zone(0), offset, bytes },
            context,
        );
        self.is_blocked = true;
    }

    /// Replaces the durable value in memory. Returns the offset and the bytes to write.
    #[track_caller]
    pub(crate) fn prepare_save(&mut self, value: &impl Serialize) -> (u64, Vec<u8>) {
        assert!(P::DURABLE_BYTES > 0, "set `Protocol::DURABLE_BYTES` to save a value");
        // With two writes under way, a crash could tear both areas.
        assert!(
            self.saving.is_none(),
            "the previous save has not ended: wait for its `Input::Written`"
        );
        self.areas
            .replace(postcard::to_allocvec(value).expect("postcard supports the value's type"))
    }

    pub(crate) fn start_save(
        &mut self,
        token: Token,
        offset: u64,
        bytes: Vec<u8>,
        context: &mut Context<'_, Node<P>>,
    ) {
        self.saving = Some(token);
        let write = Effect::Write { token: DURABLE_VALUE, zone: Zone(0), offset, bytes };
        self.carry_out(write, context);
    }

    /// Reads both areas of the durable value. The protocol gets no input until they have arrived.
    fn start_load(&mut self, context: &mut Context<'_, Node<P>>) {
        self.is_blocked = true;
        let size = self.areas.size();
        context.carry_out(Effect::Read { token: DURABLE_VALUE, zone: Zone(0), offset: 0, size });
    }

    /// Ends the process after a failed write. Nothing is known about the bytes, so it cannot go on.
    fn stop(&mut self, context: &mut Context<'_, Node<P>>) {
        self.held.clear();
        self.waiting.clear();
        context.carry_out(Effect::Stop { restart_after: P::TIMEOUT });
    }

    /// The write that the server waits for has ended. Carries out the effects up to the next one.
    fn resume_after_write(
        &mut self,
        result: Result<(), DiskError>,
        context: &mut Context<'_, Node<P>>,
    ) {
        self.is_blocked = false;
        if result.is_err() {
            return self.stop(context);
        }
        while let Some(effect) = self.held.pop_front() {
            self.is_blocked = matches!(effect, Effect::Write { token: BLOCKING_WRITE, .. });
            context.carry_out(effect);
            if self.is_blocked {
                return;
            }
        }
    }

    /// The input for the protocol, unless it has to wait or concerns only the shell.
    pub(crate) fn take<'a>(
        &mut self,
        now: LocalTime,
        input: process::Input<'a, Node<P>>,
        context: &mut Context<'_, Node<P>>,
    ) -> Option<Input<'a, P>> {
        let input = match input {
            process::Input::Written { token: BLOCKING_WRITE, result } => {
                self.resume_after_write(result, context);
                return None;
            }
            process::Input::Written { token: DURABLE_VALUE, result } if P::DURABLE_BYTES > 0 => {
                if result.is_err() {
                    self.stop(context);
                    return None;
                }
                Input::Written { token: self.saving.take()?, result }
            }
            process::Input::Read { token: DURABLE_VALUE, result } if P::DURABLE_BYTES > 0 => {
                let Ok(bytes) = result else {
                    self.start_load(context);
                    return None;
                };
                self.areas.recover(bytes);
                self.is_blocked = false;
                // The start overtakes the inputs that have waited for it.
                return Some(Input::Start);
            }
            process::Input::Deadline => return self.deadline_passed(now, context),
            process::Input::Message { from, message: super::node::Packet::Segment(segment) } => {
                let connections = self.connections.as_mut()?;
                connections.on_segment(now, from.number(), segment, context, &mut self.waiting);
                return None;
            }
            process::Input::Start => {
                if let Some(connections) = &mut self.connections {
                    connections.on_deadline(now, context, &mut self.waiting);
                }
                if P::DURABLE_BYTES > 0 {
                    self.start_load(context);
                    return None;
                }
                Input::Start
            }
            input @ (process::Input::Message { .. }
            | process::Input::Command(_)
            | process::Input::Written { .. }
            | process::Input::Read { .. }
            | process::Input::Drain) => super::node::for_protocol(input)?,
        };

        // An input must not overtake those that wait already.
        if !self.is_blocked && self.waiting.is_empty() {
            return Some(input);
        }
        self.waiting.extend(to_waiting(input));
        None
    }

    /// Serves one due deadline. If others are due too, the engine calls again at once.
    fn deadline_passed(
        &mut self,
        now: LocalTime,
        context: &mut Context<'_, Node<P>>,
    ) -> Option<Input<'static, P>> {
        if let Some((&token, _)) = self.timers.iter().find(|(_, at)| **at <= now) {
            self.timers.remove(&token);
            return Some(Input::Timer { token });
        }
        if let Some(connections) = &mut self.connections
            && connections.deadline() <= now
        {
            connections.on_deadline(now, context, &mut self.waiting);
            return None;
        }
        Some(Input::Deadline)
    }

    /// The next input that has waited, if the server can take one.
    pub(crate) fn next(&mut self) -> Option<Waiting<P>> {
        if self.is_blocked { None } else { self.waiting.pop_front() }
    }

    /// When the server needs an [`process::Input::Deadline`]. `of_protocol` is
    /// [`Protocol::deadline`].
    pub(crate) fn deadline(&self, of_protocol: Option<LocalTime>) -> Option<LocalTime> {
        if self.is_blocked {
            return None;
        }
        let of_connections = self.connections.as_ref().map(Connections::deadline);
        let timers = self.timers.values().copied();
        timers.chain(of_connections).chain(of_protocol).min()
    }
}

/// Prepares an input for the queue. Deadlines need none, because they stay due.
fn to_waiting<P: Protocol>(input: Input<'_, P>) -> Option<Waiting<P>> {
    Some(match input {
        Input::Message { from, message } => Waiting::Message { from, message },
        Input::Request { request, operation } => Waiting::Request { request, operation },
        Input::Written { token, result } => Waiting::Written { token, result },
        Input::Read { token, result } => {
            Waiting::Read { token, result: result.map(<[u8]>::to_vec) }
        }
        Input::Connected { peer, connection } => Waiting::Connected { peer, connection },
        Input::Disconnected { peer, connection } => Waiting::Disconnected { peer, connection },
        Input::Drain => Waiting::Drain,
        Input::Start | Input::Deadline | Input::Timer { .. } => return None,
    })
}

impl<P: Protocol> Waiting<P> {
    /// Calls `step` with the input.
    pub(crate) fn deliver(self, step: impl FnOnce(Input<'_, P>)) {
        let input = match self {
            Self::Message { from, message } => Input::Message { from, message },
            Self::Request { request, operation } => Input::Request { request, operation },
            Self::Written { token, result } => Input::Written { token, result },
            Self::Read { token, result } => {
                let result = result.as_deref().map_err(|error| *error);
                return step(Input::Read { token, result });
            }
            Self::Connected { peer, connection } => Input::Connected { peer, connection },
            Self::Disconnected { peer, connection } => Input::Disconnected { peer, connection },
            Self::Drain => Input::Drain,
        };
        step(input);
    }
}
