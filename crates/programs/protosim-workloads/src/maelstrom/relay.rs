//! The agent that connects the standard streams of a node to the network.
//!
//! After each start, the node first gets its *introduction*: `init`, and for `broadcast` also
//! `topology`. Other messages wait until it has replied. As in Maelstrom, a node that was killed gets
//! no second `topology`, but does get the first messages that it has missed.
//!
//! A Maelstrom node reads and writes one JSON message per line. Its machine calls `on_line` for
//! each line that it prints, `on_packet` for each datagram, and `poll` to let the relay write to
//! its input.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_cluster::machine::{Agent, Event, Machine, Purpose};
use protosim_engine::run::{Description, FindingKind, Part};
use protosim_kernel::{Job, Packet, Stream};
use serde_json::{Value, json};

use super::client::PROTOCOL;
use super::message::{self, Message};
use super::options::{Test, WorkloadName};

/// The client that sends `init` and `topology`. No other one has so high a number.
const INTRODUCER: &str = "c100";

/// How many messages wait for a node that was killed. This is Maelstrom's `max-queue-size`.
const BACKLOG_MAX: usize = 10;

/// A message that the node has not received yet.
#[derive(Clone, Debug)]
struct Waiting {
    line: String,
    is_from_client: bool,
}

/// The state of one start of the program.
#[derive(Clone, Debug)]
pub(super) struct Relay {
    test: Arc<Test>,
    /// The running program, or `None` while it is down. Any change begins a new introduction.
    job: Option<Job>,
    /// The requests of the introduction that have no reply yet, from the last to the first.
    introduction: Vec<Value>,
    /// Whether the next request of the `introduction` has been written.
    is_asked: bool,
    /// Whether the node has sent a message of its own. It may need the reply to finish its `init`.
    has_spoken: bool,
    /// Whether the node has completed an introduction since its machine was powered on.
    is_introduced: bool,
    waiting: Vec<Waiting>,
    /// The number of lines written so far, which is the `id` of the next one.
    lines: u64,
}

impl Agent for Relay {
    fn on_packet(&mut self, _: &mut Machine, packet: &Packet) -> bool {
        if !message::is_message(packet) {
            return false;
        }
        let line = String::from_utf8_lossy(packet.data()).into_owned();
        if self.job.is_some() || self.waiting.len() < BACKLOG_MAX {
            let is_from_client = line.starts_with(r#"{"src":"c"#);
            self.waiting.push(Waiting { line, is_from_client });
        }
        true
    }

    /// Writes the lines that the node is ready for.
    fn poll(&mut self, machine: &mut Machine) -> bool {
        let job = machine.supervisor.job(Purpose::Service(0));
        if job != self.job {
            self.begin(machine, job);
        }
        let Some(job) = job else { return false };
        let Machine { kernel, supervisor, .. } = machine;
        let name = &supervisor.config.name;

        let mut due = Vec::new();
        if !self.is_asked
            && let Some(body) = self.introduction.last()
        {
            due.push(message::line(INTRODUCER, name, body));
        }
        self.is_asked = true;
        let is_due = |message: &mut Waiting| {
            self.introduction.is_empty() || self.has_spoken && !message.is_from_client
        };
        due.extend(self.waiting.extract_if(.., is_due).map(|message| message.line));

        for line in &due {
            // Inserts the `id` after the opening brace.
            let line = format!("{{\"id\":{},{}\n", self.lines, &line[1..]);
            kernel.write_input(job, line.as_bytes());
            self.lines += 1;
        }
        !due.is_empty()
    }

    fn on_line(&mut self, machine: &mut Machine, job: Job, stream: Stream, line: &str) -> bool {
        if stream != Stream::Stdout || self.job != Some(job) {
            return false;
        }
        if let Err((mistake, rule)) = self.send(machine, line) {
            let name = &machine.supervisor.config.name;
            let line = message::shorten(line.to_owned());
            let headline = format!("{name} writes {mistake}: {rule}.");
            let message = Description::new(headline).with(Part::log([line]));
            machine.emit(Event::violated(FindingKind::Panic, PROTOCOL, mistake.into(), message));
        }
        true
    }

    /// The node may lose the topology that it has saved, so it starts as a new node does.
    fn lose_power(&mut self) {
        *self = Self::new(&self.test);
    }
}

impl Relay {
    pub(super) fn new(test: &Arc<Test>) -> Self {
        Self {
            test: Arc::clone(test),
            job: None,
            introduction: Vec::new(),
            is_asked: false,
            has_spoken: false,
            is_introduced: false,
            waiting: Vec::new(),
            lines: 0,
        }
    }

    /// The program has started as `job`, or has ended.
    fn begin(&mut self, machine: &Machine, job: Option<Job>) {
        let is_broadcast = self.test.options.workload == WorkloadName::Broadcast;
        let name = &machine.supervisor.config.name;
        self.waiting.truncate(BACKLOG_MAX);
        *self = Self {
            job,
            introduction: introduction(&self.test, name, is_broadcast && !self.is_introduced),
            is_introduced: self.is_introduced,
            waiting: std::mem::take(&mut self.waiting),
            ..Self::new(&self.test)
        };
    }

    /// The error says what the line is, and what is wrong with it.
    fn send(&mut self, machine: &mut Machine, line: &str) -> Result<(), (&'static str, String)> {
        let message = Message::parse(line)
            .map_err(|error| ("no message to stdout", format!("{error}. Logs belong on stderr")))?;
        if message.dest != INTRODUCER {
            self.has_spoken = true;
            let sent =
                message::send(machine, &self.test, &message.src, &message.dest, &message.body);
            return sent.map_err(|name| ("an unknown name", format!("no node is named `{name}`")));
        }

        let reply = Value::Object(message.fields());
        let Some(request) =
            self.introduction.pop_if(|request| request["msg_id"] == reply["in_reply_to"])
        else {
            if reply.get("in_reply_to").is_none() {
                return Err(("an invalid reply", "its `in_reply_to` is missing".to_owned()));
            }
            // A repeated reply is harmless.
            return Ok(());
        };
        let expected = format!("{}_ok", request["type"].as_str().unwrap_or_default());
        if reply["type"] != expected {
            return Err(("an invalid reply", format!("its `type` must be `{expected}`")));
        }

        self.is_asked = false;
        if self.introduction.is_empty() {
            self.is_introduced = true;
            machine.supervisor.on_handshake();
        }
        Ok(())
    }
}

fn introduction(test: &Test, name: &str, has_topology: bool) -> Vec<Value> {
    let Test { nodes, options, .. } = test;
    let topology = has_topology.then(|| {
        let neighbors = |node| options.topology.neighbors(node, nodes.len());
        let names =
            |node| neighbors(node).into_iter().map(|index| &nodes[index]).collect::<Vec<_>>();
        let topology: BTreeMap<_, _> = nodes.iter().zip((0..nodes.len()).map(names)).collect();
        json!({"type": "topology", "msg_id": 2, "topology": topology})
    });
    let init = json!({"type": "init", "msg_id": 1, "node_id": name, "node_ids": nodes});
    topology.into_iter().chain([init]).collect()
}
