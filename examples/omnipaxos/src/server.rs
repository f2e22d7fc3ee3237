//! Connects `OmniPaxos` to the simulator.

use std::fmt;

use omnipaxos::messages::Message;
use omnipaxos::messages::sequence_paxos::PaxosMsg;
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, OmniPaxosConfig, ServerConfig};
use protosim::{Boot, Fields, Input, LocalTime, Output, Protocol, Span};

use crate::disk::{Command, Disk};
use crate::store::{Answer, Operation, Store};

/// How often a server saves its state and sends messages. So one write serves many requests.
const TICK: Span = Span::from_ms(5);

#[derive(Default)]
pub struct Server {
    config: OmniPaxosConfig,
    /// `None` until the disk is read.
    node: Option<OmniPaxos<Command, Disk>>,
    disk: Disk,
    store: Store,
    /// The decided entries, which the store has executed.
    decided: Vec<Command>,
    next_tick: LocalTime,
    /// A mistake, for a test: the server starts with an empty disk.
    pub is_forgetful: bool,
}

impl Protocol for Server {
    type Message = Message<Command>;
    type Operation = Operation;
    type Answer = Answer;

    const NAME: &'static str = "omnipaxos";
    const COMMAND: &'static str = "cargo run --manifest-path examples/omnipaxos/Cargo.toml --";
    const MESSAGES: &'static [&'static str] =
        &["Heartbeat", "PrepareReq", "Prepare", "Promise", "Accept", "Accepted", "Decide", "Other"];
    const CONNECTIONS: bool = true;
    const DURABLE_BYTES: u32 = 128_000;
    const IS_LEADER: Option<fn(&Self) -> bool> = Some(Self::is_leader);

    fn boot(me: u8, servers: u8, _: &Boot) -> Self {
        let nodes = (1..=servers.into()).collect();
        let cluster_config = ClusterConfig { configuration_id: 1, nodes, flexible_quorum: None };
        let server_config = ServerConfig {
            pid: u64::from(me) + 1,
            election_tick_timeout: 10,
            resend_message_tick_timeout: 40,
            ..ServerConfig::default()
        };
        Self { config: OmniPaxosConfig { cluster_config, server_config }, ..Self::default() }
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match (input, &mut self.node) {
            (Input::Start, _) => {
                if !self.is_forgetful {
                    self.disk.load(out);
                }
                let node = self.config.clone().build(self.disk.clone()).expect("a valid config");
                self.node = Some(node);
                self.next_tick = now.plus(TICK);
            }
            (Input::Deadline, Some(node)) => {
                node.tick();
                self.next_tick = now.plus(TICK);
                self.work(out);
            }
            (Input::Message { message, .. }, Some(node)) => node.handle_incoming(message),
            (Input::Connected { peer, .. }, Some(node)) => node.reconnected(u64::from(peer) + 1),
            (Input::Request { request, operation }, Some(node)) => {
                let command = Command { request, operation };
                node.append(command).expect("the configuration never changes");
            }
            // Nothing to do. The node exists from the first input on.
            (
                Input::Deadline
                | Input::Message { .. }
                | Input::Connected { .. }
                | Input::Disconnected { .. }
                | Input::Request { .. }
                | Input::Written { .. }
                | Input::Read { .. }
                | Input::Timer { .. }
                | Input::Drain,
                _,
            ) => {}
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        self.node.as_ref().map(|_| self.next_tick)
    }

    fn message_kind(message: &Message<Command>) -> u8 {
        let Message::SequencePaxos(message) = message else { return 0 };
        match message.msg {
            PaxosMsg::PrepareReq(_) => 1,
            PaxosMsg::Prepare(_) => 2,
            PaxosMsg::Promise(_) => 3,
            PaxosMsg::AcceptSync(_) | PaxosMsg::AcceptDecide(_) => 4,
            PaxosMsg::Accepted(_) | PaxosMsg::NotAccepted(_) => 5,
            PaxosMsg::Decide(_) => 6,
            PaxosMsg::ProposalForward(_)
            | PaxosMsg::Compaction(_)
            | PaxosMsg::AcceptStopSign(_)
            | PaxosMsg::ForwardStopSign(_) => 7,
        }
    }

    fn inspect(&self, fields: &mut Fields) {
        fields.add("decided", self.decided.len() as u64);
        if let Some(node) = &self.node {
            fields.add("promised", format!("{}/{}", node.get_promise().n, node.get_promise().pid));
            fields.add("accepted", node.get_accepted_idx() as u64);
        }
    }
}

impl Server {
    pub fn decided(&self) -> &[Command] {
        &self.decided
    }

    fn is_leader(&self) -> bool {
        let leader = self.node.as_ref().and_then(OmniPaxos::get_current_leader);
        leader == Some((self.config.server_config.pid, true))
    }

    /// Saves what has changed, then sends messages, and executes what is decided.
    fn work(&mut self, out: &mut Output<'_, '_, Self>) {
        let Some(node) = &mut self.node else { return };
        self.disk.save(out);
        let mut messages = Vec::new();
        node.take_outgoing_messages(&mut messages);
        for message in messages {
            let to = u8::try_from(message.get_receiver() - 1).expect("a small cluster");
            out.send(to, message);
        }
        let entries = node.read_decided_suffix(self.decided.len()).unwrap_or_default();
        let leads = self.is_leader();
        for entry in entries {
            let LogEntry::Decided(command) = entry else { panic!("nothing is trimmed: {entry:?}") };
            let answer = self.store.execute(command.request, command.operation);
            if let Some(answer) = answer.filter(|_| leads) {
                out.answer(command.request, answer);
            }
            self.decided.push(command);
        }
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Server {{ decided: {} }}", self.decided.len())
    }
}
