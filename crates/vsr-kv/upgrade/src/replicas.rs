//! The replicas and stores of both versions, without threads, files and connections. They share
//! only the bytes of disks and messages.
//!
//! All servers begin with the old version. Each one restarts after a few operations, with either
//! version. Later, clients send new commands. The rules of `vsr_node::Level` are imitated here, and
//! `servers.rs` tests the real ones.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Arc;

use protosim::{Boot, Input, LocalTime, Output, Protocol, Request, Span, Test, Token};
use vsr_core::client::{self, ClientEffect, ClientEffects, ClientInput};
use vsr_core::number::{ClientId, ClusterId};
use vsr_core::time::Instant;
use vsr_core::wire::{self, Frame};

use crate::client::Reply;
use crate::model::{self, Answer, Kind, Operation};
use crate::reach;
use crate::versions::{Replica, new, old};

/// The read of the level, which is 0 on an empty disk.
const LEVEL: Token = Token(u64::MAX);
const SECTOR_SIZE: u32 = 4096;

/// A server restarts by itself until it has started this often.
const STARTS_MAX: u64 = 8;

/// The number of requests after which a client uses new commands.
const OLD_REQUESTS: u32 = 20;

/// A frame, and the level and the start of its sender.
#[derive(Clone, Hash)]
pub(crate) struct Packet {
    level: u8,
    pub(crate) incarnation: u64,
    pub(crate) bytes: Arc<[u8]>,
}

impl fmt::Debug for Packet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match wire::decode(&self.bytes) {
            Ok(Frame::Message(message)) => {
                let text = format!("{:?}", message.command);
                formatter.write_str(text.split(['(', ' ']).next().unwrap_or_default())
            }
            Ok(Frame::Request(_)) => formatter.write_str("Request"),
            Ok(Frame::ClientMessage(_)) => formatter.write_str("Reply"),
            Err(error) => error.fmt(formatter),
        }
    }
}

#[derive(Debug)]
pub(crate) enum Machine {
    Server(Server),
    Client(Box<Client>),
}

#[derive(Debug)]
pub(crate) struct Server {
    me: u8,
    servers: u8,
    seed: u64,
    start: u64,
    level: u8,
    is_new: bool,
    /// `None` until the level is known.
    replica: Option<Box<dyn Replica>>,
    /// The number of steps with an execution after which the operator restarts the server.
    steps_left: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct Client {
    me: u8,
    servers: u8,
    level: u8,
    client: client::Client,
    /// The open request, and the replies so far.
    open: Option<(Request, Operation, Answer)>,
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Protocol for Machine {
    type Message = Packet;
    type Operation = Operation;
    type Answer = Answer;

    const COMMAND: &'static str = "crates/vsr-kv/upgrade/run replicas";
    const CLIENTS_ARE_MACHINES: bool = true;
    const IS_LEADER: Option<fn(&Self) -> bool> = Some(|machine| match machine {
        Self::Server(server) => server.replica.as_ref().is_some_and(|it| it.is_primary()),
        Self::Client(_) => false,
    });

    fn boot(me: u8, servers: u8, boot: &Boot) -> Self {
        let start = u64::from(boot.incarnation.number());
        let seed = hash((boot.seed.number(), me, start));
        if me >= servers {
            let client = Client::session(me, servers, seed);
            return Self::Client(Box::new(Client { me, servers, level: 1, client, open: None }));
        }
        let steps_left = (start < STARTS_MAX).then(|| hash((seed, "steps")) % 40);
        let is_new = hash((seed, "version")).is_multiple_of(2);
        Self::Server(Server {
            me,
            servers,
            seed,
            start,
            level: 0,
            is_new,
            replica: None,
            steps_left,
        })
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match self {
            Self::Server(server) => server.step(now, input, out),
            Self::Client(client) => client.step(now, input, out),
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        match self {
            Self::Server(server) => server.replica.as_ref()?.deadline(),
            Self::Client(client) => {
                client.client.deadline().map(|it| LocalTime::from_ns(it.as_ns()))
            }
        }
    }
}

impl Server {
    fn step(
        &mut self,
        now: LocalTime,
        input: Input<'_, Machine>,
        out: &mut Output<'_, '_, Machine>,
    ) {
        match &input {
            Input::Start => out.read(LEVEL, 0, SECTOR_SIZE),
            Input::Read { token: LEVEL, result: Err(_) } => self.restart(out),
            Input::Read { token: LEVEL, result: Ok(sector) } => {
                self.start(sector[0], out);
                self.run(now, Input::Start, out);
            }
            _ if self.replica.is_none() => {}
            Input::Message { message, .. } if message.level > self.level => {
                self.set_level(message.level, out);
                if !self.is_new {
                    self.restart(out);
                }
            }
            Input::Message { from, message }
                if message.level < self.level && *from < self.servers => {}
            _ => self.run(now, input, out),
        }
    }

    fn start(&mut self, level: u8, out: &mut Output<'_, '_, Machine>) {
        self.level = level;
        self.is_new = level == 2 || level == 1 && self.is_new;
        if level == 0 {
            for (offset, bytes) in old::format(self.me, self.servers) {
                out.write_and_wait(offset, &bytes);
            }
            self.set_level(1, out);
        }
        let situation = match (level, self.is_new) {
            (0, _) => "a server starts with an empty disk",
            (1, false) => "a server restarts with the old version",
            (1, true) => "a server restarts with the new version at level 1",
            _ => "a server restarts with the new version at level 2",
        };
        reach(situation);
        out.event(format!("start {}: {situation}", self.start));
        let replica = if self.is_new { new::replica } else { old::replica };
        self.replica = Some(replica(self.me, self.servers, self.level, self.seed));
    }

    fn set_level(&mut self, level: u8, out: &mut Output<'_, '_, Machine>) {
        self.level = level;
        out.write_and_wait(0, &[level; SECTOR_SIZE as usize]);
    }

    fn restart(&mut self, out: &mut Output<'_, '_, Machine>) {
        self.replica = None;
        out.exit(Span::from_ms(1 << (self.seed % 9)));
    }

    fn run(
        &mut self,
        now: LocalTime,
        input: Input<'_, Machine>,
        out: &mut Output<'_, '_, Machine>,
    ) {
        let replica = self.replica.as_mut().expect("the server has started");
        let before = replica.commit();
        for (to, bytes) in replica.step(now, input, out) {
            let incarnation = replica.incarnation();
            out.send(to, Packet { level: self.level, incarnation, bytes: bytes.into() });
        }
        if let Some(halt) = replica.halted() {
            assert!(halt == "DiskFailed", "the {replica:?} version halts with {halt}");
            return self.restart(out);
        }
        match &mut self.steps_left {
            Some(0) if replica.commit() > before => self.restart(out),
            Some(left) if replica.commit() > before => *left -= 1,
            _ => {}
        }
    }
}

impl Client {
    fn session(me: u8, servers: u8, seed: u64) -> client::Client {
        let id = ClientId::new(u128::from(seed) << 8 | u128::from(me));
        client::Client::new(new::configuration(servers), ClusterId::NONE, id, seed)
    }

    fn step(
        &mut self,
        now: LocalTime,
        input: Input<'_, Machine>,
        out: &mut Output<'_, '_, Machine>,
    ) {
        let mut next = match input {
            Input::Request { request, operation } => {
                self.level = self.level.max(if operation.kind == Kind::Old { 1 } else { 2 });
                let first = first_request(&operation, request.number % 2 == 0);
                self.open = Some((request, operation, Vec::new()));
                Some(first)
            }
            Input::Message { message, .. } => match wire::decode(&message.bytes) {
                Ok(Frame::ClientMessage(message)) => Some(ClientInput::Message(message)),
                other => panic!("a client gets {other:?}"),
            },
            _ => Some(ClientInput::Deadline),
        };
        let mut effects = ClientEffects::new();
        while let Some(input) = next.take() {
            self.client.step(Instant::from_ns(now.as_ns()), input, &mut effects);
            for effect in effects.drain() {
                match effect {
                    ClientEffect::Send { to, request } => {
                        let bytes = new::encode(&Frame::Request(request)).into();
                        out.send(to.get(), Packet { level: self.level, incarnation: 0, bytes });
                    }
                    ClientEffect::Completed { result, .. } => next = self.complete(&result, out),
                    ClientEffect::Evicted { .. } => {
                        self.client = Self::session(self.me, self.servers, hash(now.as_ns()));
                        if self.open.take().is_some() {
                            out.give_up();
                        }
                    }
                    _ => {}
                }
            }
        }
    }

    /// Answers the request, or returns the transaction that follows a `WATCH`.
    fn complete(
        &mut self,
        result: &[u8],
        out: &mut Output<'_, '_, Machine>,
    ) -> Option<ClientInput> {
        let (request, operation, mut answer) = self.open.take().expect("an open request");
        let mut replies = replies(result);
        let last = replies.pop().expect("a reply");
        match (operation.kind, replies.pop()) {
            (Kind::Old | Kind::New, _) => answer.push(last.text().unwrap()),
            (Kind::Transaction | Kind::Watched, None) => {
                answer.extend(last.of_transaction().unwrap())
            }
            (Kind::Transaction | Kind::Watched, Some(ticket)) => {
                let (key, ticket) = (&operation.arguments("a")[0], ticket.text().unwrap());
                let watched = vec![(key.as_slice(), ticket.parse().unwrap())];
                let next = transaction(&operation, watched, &operation.commands[1..]);
                self.open = Some((request, operation, vec![last.text().unwrap()]));
                return Some(next);
            }
        }
        reach(match operation.kind {
            Kind::Old => "an old command is executed",
            Kind::Watched if answer.len() == 1 => "a transaction fails for its watch",
            Kind::Watched => "a transaction with a watch is executed",
            Kind::New | Kind::Transaction => "a new command is executed",
        });
        out.answer(request, answer);
        None
    }
}

type Encode = fn(&[&[u8]]) -> (Vec<u8>, bool);

fn encode(operation: &Operation, command: &str, version: Encode) -> (Vec<u8>, bool) {
    version(&operation.arguments(command).iter().map(Vec::as_slice).collect::<Vec<_>>())
}

/// Each command after its size.
fn join(commands: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    commands
        .into_iter()
        .flat_map(|it| [&(it.len() as u32).to_le_bytes(), &it[..]].concat())
        .collect()
}

/// An operation without a memory limit.
fn batch(commands: impl IntoIterator<Item = Vec<u8>>) -> Arc<[u8]> {
    [vec![0xff; 8], join(commands)].concat().into()
}

fn transaction(
    operation: &Operation,
    watched: Vec<(&[u8], i64)>,
    commands: &[String],
) -> ClientInput {
    let commands = join(commands.iter().map(|it| encode(operation, it, vsr_kv::encode).0));
    ClientInput::Submit(batch([vsr_kv::encode_transaction(watched, &commands)]))
}

/// `prefers_old` lets the old version encode the command, if it can.
fn first_request(operation: &Operation, prefers_old: bool) -> ClientInput {
    let is_old = prefers_old && operation.kind == Kind::Old;
    let version = if is_old { old_kv::encode } else { vsr_kv::encode };
    let (first, is_read) = encode(operation, &operation.commands[0], version);
    match operation.kind {
        Kind::Old | Kind::New if is_read => ClientInput::Read(batch([first])),
        Kind::Old | Kind::New => ClientInput::Submit(batch([first])),
        Kind::Transaction => transaction(operation, Vec::new(), &operation.commands),
        Kind::Watched => {
            ClientInput::Submit(batch([encode(operation, "WATCH a", version).0, first]))
        }
    }
}

fn replies(mut result: &[u8]) -> Vec<Reply> {
    let mut replies = Vec::new();
    while let Some((size, rest)) = result.split_first_chunk() {
        let (reply, rest) = rest.split_at(u32::from_le_bytes(*size) as usize);
        replies.extend(Reply::take(&mut &*String::from_utf8_lossy(reply)));
        result = rest;
    }
    replies
}

pub(crate) fn test() -> Test<Machine> {
    protosim::test()
        .operations(|draw| Operation::draw(draw, draw.number() > OLD_REQUESTS))
        .nondeterministic_model(|operation: &Operation| operation.group, model::step)
        .requests(120)
}
