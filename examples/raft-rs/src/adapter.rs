//! Connects `RawNode` to the simulator: time becomes ticks, and each `Ready` becomes one write and
//! some messages.

use std::fmt;

use protobuf::Message as _;
use protosim::{Boot, Fields, Input, LocalTime, Output, Protocol, Seed, Span, Token};
use raft::eraftpb::{Entry, HardState, Message, MessageType};
use raft::storage::MemStorage;
use raft::{Config, RawNode, StateRole};
use slog::{Discard, Logger, o};
use xxhash_rust::xxh3::xxh3_64;

use crate::store::{Answer, Operation, Store};

const TICK: Span = Span::from_ms(10);
const ELECTION_TICKS: usize = 15;

/// The size of the log on disk.
const DISK: u32 = 1024 * 1024;

pub struct Server {
    me: u8,
    seed: Seed,
    storage: MemStorage,
    /// `None` until the disk is read.
    node: Option<RawNode<MemStorage>>,
    store: Store,
    next_tick: LocalTime,
    /// The end of the log on disk.
    end: u64,
    writing: Option<Writing>,
}

/// A write of one `Ready`, and the messages that wait for it.
struct Writing {
    ready: u64,
    record: Vec<u8>,
    messages: Vec<Message>,
}

impl fmt::Debug for Server {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Server {{ term: {} }}", self.term())
    }
}

impl Protocol for Server {
    type Message = Message;
    type Operation = Operation;
    type Answer = Answer;

    const NAME: &'static str = "raft-rs";
    const COMMAND: &'static str = "cargo run --manifest-path examples/raft-rs/Cargo.toml --";
    const MESSAGES: &'static [&'static str] =
        &["Append", "AppendResponse", "RequestVote", "Vote", "Heartbeat", "Other"];

    const IS_LEADER: Option<fn(&Self) -> bool> = Some(Self::is_leader);

    fn boot(me: u8, servers: u8, boot: &Boot) -> Self {
        let voters: Vec<u64> = (1..=u64::from(servers)).collect();
        Self {
            me,
            seed: boot.seed.derive("server", me.into()),
            storage: MemStorage::new_with_conf_state((voters, vec![])),
            node: None,
            store: Store::default(),
            next_tick: boot.now,
            end: 0,
            writing: None,
        }
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match (input, &mut self.node) {
            (Input::Start | Input::Read { result: Err(_), .. }, _) => out.read(Token(0), 0, DISK),
            (Input::Read { result: Ok(bytes), .. }, _) => self.recover(now, bytes),
            (_, None)
            | (Input::Timer { .. } | Input::Connected { .. } | Input::Disconnected { .. }, _) => {}
            (Input::Deadline, Some(node)) => {
                node.tick();
                self.next_tick = now.plus(TICK);
            }
            (Input::Message { message, .. }, Some(node)) => {
                // An error means that the message is out of date.
                node.step(message).ok();
            }
            (Input::Request { request, operation }, Some(node)) => {
                if node.raft.state == StateRole::Leader {
                    let data = serde_json::to_vec(&(request, operation)).expect("plain data");
                    // A proposal may be dropped. The client repeats it.
                    node.propose(vec![], data).ok();
                }
            }
            (Input::Drain, Some(node)) => {
                // A follower ignores it.
                let servers = node.raft.prs().iter().count() as u64;
                node.transfer_leader(node.raft.id % servers + 1);
            }
            (Input::Written { result, .. }, Some(node)) => {
                let Some(writing) = self.writing.take() else { return };
                if result.is_ok() {
                    self.end += writing.record.len() as u64;
                    node.on_persist_ready(writing.ready);
                    writing.messages.into_iter().for_each(|message| send(message, out));
                } else {
                    out.write(Token(writing.ready), self.end, &writing.record);
                    self.writing = Some(writing);
                }
            }
        }
        self.handle_ready(out);
        self.set_election_timeout();
    }

    fn deadline(&self) -> Option<LocalTime> {
        self.node.as_ref().map(|_| self.next_tick)
    }

    fn message_kind(message: &Message) -> u8 {
        match message.get_msg_type() {
            MessageType::MsgAppend => 0,
            MessageType::MsgAppendResponse => 1,
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote => 2,
            MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse => 3,
            MessageType::MsgHeartbeat => 4,
            _ => 5,
        }
    }

    fn inspect(&self, fields: &mut Fields) {
        fields.add("term", self.term());
        if let Some(node) = &self.node {
            fields.add("log", node.raft.raft_log.last_index());
            fields.add("committed", node.raft.raft_log.committed);
        }
    }
}

impl Server {
    pub(crate) fn is_leader(&self) -> bool {
        self.node.as_ref().is_some_and(|node| node.raft.state == StateRole::Leader)
    }

    pub fn term(&self) -> u64 {
        self.node.as_ref().map_or(0, |node| node.raft.term)
    }

    /// Reads all intact records, and starts the node.
    fn recover(&mut self, now: LocalTime, mut bytes: &[u8]) {
        while let Some((state, entries, rest)) = decode(bytes) {
            let mut storage = self.storage.wl();
            storage.set_hardstate(state);
            storage.append(&entries).expect("records continue the log");
            self.end += (bytes.len() - rest.len()) as u64;
            bytes = rest;
        }
        let config = Config {
            id: u64::from(self.me) + 1,
            election_tick: ELECTION_TICKS,
            heartbeat_tick: 3,
            max_size_per_msg: 4096,
            max_inflight_msgs: 16,
            check_quorum: true,
            pre_vote: true,
            ..Config::default()
        };
        let logger = Logger::root(Discard, o!());
        let node = RawNode::new(&config, self.storage.clone(), &logger).expect("a valid config");
        self.node = Some(node);
        self.next_tick = now.plus(TICK);
    }

    /// The crate draws election timeouts from the operating system. This replaces them by a
    /// function of the seed.
    fn set_election_timeout(&mut self) {
        if let Some(node) = &mut self.node {
            let mut stream = self.seed.derive("term", node.raft.term).stream("election");
            let timeout = ELECTION_TICKS + stream.place(ELECTION_TICKS);
            node.raft.set_randomized_election_timeout(timeout);
        }
    }

    fn handle_ready(&mut self, out: &mut Output<'_, '_, Self>) {
        let Some(node) = &mut self.node else { return };
        while self.writing.is_none() && node.has_ready() {
            let mut ready = node.ready();
            ready.take_messages().into_iter().for_each(|message| send(message, out));
            for entry in ready.take_committed_entries() {
                if let Ok((request, operation)) = serde_json::from_slice(&entry.data)
                    && let Some(answer) = self.store.execute(request, operation)
                    && node.raft.state == StateRole::Leader
                {
                    out.answer(request, answer);
                }
            }
            let (number, messages) = (ready.number(), ready.take_persisted_messages());
            let mut storage = self.storage.wl();
            storage.append(ready.entries()).expect("entries continue the log");
            if let Some(state) = ready.hs() {
                storage.set_hardstate(state.clone());
            }
            let record = encode(storage.hard_state(), ready.entries());
            let is_changed = ready.hs().is_some() || !ready.entries().is_empty();
            drop(storage);
            node.advance_append_async(ready);
            node.advance_apply();
            if is_changed {
                out.write(Token(number), self.end, &record);
                self.writing = Some(Writing { ready: number, record, messages });
            } else {
                node.on_persist_ready(number);
                messages.into_iter().for_each(|message| send(message, out));
            }
        }
    }
}

fn send(message: Message, out: &mut Output<'_, '_, Server>) {
    let to = u8::try_from(message.to - 1).expect("servers are numbered from 1");
    out.send(to, message);
}

/// A record: checksum, sizes, hard state and entries.
fn encode(state: &HardState, entries: &[Entry]) -> Vec<u8> {
    let mut message = Message::default();
    (message.term, message.commit, message.from) = (state.term, state.commit, state.vote);
    message.set_entries(entries.to_vec().into());
    let body = message.write_to_bytes().expect("a complete message");
    let mut record = xxh3_64(&body).to_le_bytes().to_vec();
    record.extend((body.len() as u64).to_le_bytes());
    record.extend(body);
    record
}

/// The first record, and the bytes after it.
fn decode(bytes: &[u8]) -> Option<(HardState, Vec<Entry>, &[u8])> {
    let (checksum, rest) = bytes.split_first_chunk()?;
    let (size, rest) = rest.split_first_chunk()?;
    let (body, rest) = rest.split_at_checked(usize::try_from(u64::from_le_bytes(*size)).ok()?)?;
    if body.is_empty() || xxh3_64(body) != u64::from_le_bytes(*checksum) {
        return None;
    }
    let message = Message::parse_from_bytes(body).ok()?;
    let mut state = HardState::default();
    (state.term, state.commit, state.vote) = (message.term, message.commit, message.from);
    Some((state, message.entries.into(), rest))
}
