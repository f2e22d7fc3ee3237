//! The agent that feeds operations to a client program, one at a time, and reads their outcomes.
//!
//! After the faults, the first client also makes the *final* requests, which must succeed. A model
//! is *opaque* if the simulator cannot tell its reads from its changes, as in tests written in Rust.
//!
//! This agent writes a line of JSON to the program's input, and turns its reply into an event of
//! the history. The `Mix` has the settings of the test, and the `Shape` the pattern of load that
//! this seed has drawn.

use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use protosim_cluster::history::{Answer, Operation, Output};
use protosim_cluster::machine::{Agent, ClientSettings, Event, Exited, Machine, Purpose, Work};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::workload::{Coordinator, Workload};
use protosim_engine::engine::process::identity_of_text;
use protosim_engine::engine::{Mutation, Seed, Span};
use protosim_engine::format::{count, counted};
use protosim_engine::run::{Description, FindingKind, Outcome, Part};
use protosim_kernel::{Job, Packet, Stream};
use serde_json::Value;

use super::coordinator::ReadBack;
use super::mix::{Mix, NAME};
use super::reply::Reply;
use super::shape::Shape;
use crate::shared::final_requests::Conclude;

/// Violated when a client prints an invalid outcome.
const CLIENT_PROTOCOL: &str = "client-protocol";

/// How long a client waits after one, two or more requests in a row were not `ok`, in percent of
/// the timeout. Otherwise a server that is down would use up the workload at once.
const BACKOFF_PERCENTS: [u64; 5] = [0, 2, 10, 30, 100];

/// How often a client turns to any server.
const OTHER_SERVER_PPM: u32 = 500_000;

/// With an opaque model, a run ends when this many drawn operations have succeeded in a row.
const DRAWN_FINALS: u32 = 8;

/// The number of the first of them, unless the workload is longer. So they stay the same while the
/// shrinker removes requests.
const FIRST_FINAL: u32 = 1_000;

/// The value of the first final change. Unique values of drawn operations never end in 5.
const FINAL_VALUE: i64 = 1_000_005;

/// The most final reads that go to each single server.
const READS_PER_SERVER: usize = 8;

/// An error this soon after a refused connection reports that refusal, and not a timeout.
const REFUSAL_REPORTED: Span = Span::from_ms(10);

impl Workload for Mix {
    fn name(&self) -> &'static str {
        NAME
    }

    fn coordinator(self: Arc<Self>, _: &Scenario) -> Box<dyn Coordinator> {
        Box::new(ReadBack::new(&self))
    }

    fn client(self: Arc<Self>, index: u8, settings: ClientSettings) -> Option<Box<dyn Agent>> {
        Some(Box::new(Client {
            index,
            settings,
            shape: Shape::draw(settings.seed, &self, settings.round, settings.maintenance),
            mix: self,
            work: Work::default(),
            finals: VecDeque::new(),
            drawn_finals: 0,
            open: None,
            deadline: None,
            server: index.into(),
            failures: 0,
            error: String::new(),
            lines: 0,
            known: BTreeMap::new(),
            earlier: None,
            input: None,
        }))
    }

    fn summary(&self, outcome: &Outcome) -> Vec<(&'static str, String)> {
        let requests = count(outcome.requests);
        let clients =
            counted(outcome.clients.min(self.config.load.requesting_clients).into(), "client");
        vec![("workload", format!("{requests} requests of {clients} ok, {}", self.guarantee))]
    }

    fn parse(&self, text: &str) -> Result<Operation, String> {
        match text.split_once(' ') {
            Some(("command", command)) => Ok(Operation::admin("command", command)),
            Some(("script", name)) if self.scripts.iter().any(|script| script == name) => {
                Ok(Operation::admin("script", name))
            }
            _ => self.model.parse(text).ok_or_else(|| match self.model.examples() {
                [] => format!("`{text}` is not an operation of this test"),
                examples => format!("expected an operation such as `{}`", examples.join("` or `")),
            }),
        }
    }
}

/// The request in flight.
#[derive(Clone, Debug)]
struct Open {
    operation: Operation,
    is_final: bool,
    /// Whether the client will get the operation once more, for [`Mutation::ExecutedTwice`].
    repeats: bool,
    traffic: Traffic,
}

/// How far a request has come, as the packets of its machine show.
#[derive(Clone, Copy, Debug)]
enum Traffic {
    None,
    Connecting,
    /// The request's last attempt to connect was refused at this time.
    Refused(u64),
    /// The request may have reached a server.
    Sent,
}

/// Times are nanoseconds since the start of the run.
#[derive(Clone, Debug)]
struct Client {
    index: u8,
    mix: Arc<Mix>,
    settings: ClientSettings,
    shape: Shape,
    work: Work,
    /// The final operations that have not succeeded yet. Those for a certain server need not.
    finals: VecDeque<Operation>,
    drawn_finals: u32,
    open: Option<Open>,
    /// When the next request begins, or when the open one is given up.
    deadline: Option<u64>,
    /// The position of the next server among those of the workload.
    server: usize,
    /// The number of requests in a row that were not `ok`, and the reason of the last such one.
    failures: usize,
    error: String,
    /// The number of lines that the program was sent.
    lines: u64,
    /// The last value that the client has seen of each key.
    known: BTreeMap<String, i64>,
    /// The last result of a read, for [`Mutation::EarlierAnswer`].
    earlier: Option<Arc<Output>>,
    /// The line that the program has not got yet.
    input: Option<String>,
}

impl Agent for Client {
    fn poll(&mut self, machine: &mut Machine) -> bool {
        if !machine.supervisor.is_ready() {
            return false;
        }
        let mut has_work = false;
        if self.deadline.take_if(|deadline| *deadline <= machine.now).is_some() {
            has_work =
                if self.open.is_some() { self.give_up(machine) } else { self.begin(machine) };
        }
        if let Some(line) = self.input.take()
            && let Some(job) = machine.supervisor.job(Purpose::Service(0))
        {
            machine.kernel.write_input(job, line.as_bytes());
            has_work = true;
        }
        has_work
    }

    fn deadline(&self) -> Option<u64> {
        self.deadline
    }

    fn assign(&mut self, now: u64, work: Work) {
        self.work.update(work);
        self.plan(now);
    }

    /// Repeats each read until it is `ok`, and then a change: a system that only reads has not
    /// recovered. In between, it asks each server once, because replicas may have diverged.
    fn on_message(&mut self, machine: &mut Machine, message: &dyn Any) {
        let Some(Conclude { entries }) = message.downcast_ref() else { return };
        let reads = self.mix.model.final_reads(entries);
        let servers = &self.mix.config.load.servers;
        self.finals = reads.iter().cloned().collect();
        self.failures = 0;
        if servers.len() > 1 {
            for server in servers {
                let directed =
                    |read: &Operation| Operation { server: Some(*server), ..read.clone() };
                self.finals.extend(reads.iter().take(READS_PER_SERVER).map(directed));
            }
        }
        self.finals.extend(self.final_change(0));
        if self.mix.is_opaque() {
            self.draw_finals();
        }
        self.plan(machine.now);
    }

    fn is_busy(&self) -> bool {
        self.open.is_some() || !self.work.is_done() || !self.finals.is_empty()
    }

    fn problem(&self) -> Option<String> {
        let open = self.open.as_ref().map(|open| &open.operation);
        let operation = open.or_else(|| self.finals.front())?;
        Some(format!("c{} gets no result for `{operation}`: {}", self.index, self.error))
    }

    fn on_packet(&mut self, machine: &mut Machine, packet: &Packet) -> bool {
        self.on_sent(machine.now, packet);
        false
    }

    fn on_sent(&mut self, now: u64, packet: &Packet) {
        let Some(Open { traffic, .. }) = &mut self.open else { return };
        *traffic = match (*traffic, Packet::KINDS[usize::from(packet.kind())]) {
            (Traffic::Sent, _) | (_, "SynAck" | "Data" | "Datagram") => Traffic::Sent,
            (_, "Syn") => Traffic::Connecting,
            (Traffic::Connecting, "Reset") => Traffic::Refused(now),
            (traffic, _) => traffic,
        };
    }

    fn on_line(&mut self, machine: &mut Machine, job: Job, stream: Stream, line: &str) -> bool {
        if stream != Stream::Stdout || machine.supervisor.job(Purpose::Service(0)) != Some(job) {
            return false;
        }
        let Some(reply) = Reply::parse(line) else { return false };
        let commands = reply.commands();
        if !commands.is_empty() {
            machine.emit(Event::Sent(commands));
        }
        if let Err(rule) = self.on_reply(machine, &reply) {
            let headline = format!("c{} writes an invalid reply: {rule}.", self.index);
            let message = Description::new(headline).with(Part::log([line]));
            let kind = FindingKind::Panic;
            machine.emit(Event::violated(kind, CLIENT_PROTOCOL, String::new(), message));
        }
        true
    }

    fn on_exit(&mut self, machine: &mut Machine, exited: &Exited) {
        let outcome =
            if exited.is_success() { Ok(Output::done().into()) } else { Err("it failed".into()) };
        self.end(machine, outcome);
    }

    /// The open request is gone with the program.
    fn lose_power(&mut self) {
        self.open = None;
        self.deadline = None;
    }
}

impl Client {
    /// Values may have to be unique, so no operation is sent twice.
    fn draw_finals(&mut self) {
        let first = self.work.until.max(FIRST_FINAL) + self.drawn_finals;
        let stream = &mut self.seed().stream("finals");
        let draw =
            |number| self.shape.operation(&self.mix, stream, self.index, number, &self.known);
        self.finals = (first..first + DRAWN_FINALS).map(draw).collect();
    }

    /// No drawn operation and no other `attempt` has its value.
    fn final_change(&self, attempt: usize) -> Option<Operation> {
        let value = FINAL_VALUE + 10 * i64::try_from(attempt).ok()?;
        self.mix.functions.iter().find_map(|function| self.mix.model.final_change(function, value))
    }

    /// The randomness of the next operation. Removing another one does not change it.
    fn seed(&self) -> Seed {
        let key = u64::from(self.index) << 32 | u64::from(self.work.next);
        self.settings.seed.derive("operation", key)
    }

    /// Decides when the next request begins.
    fn plan(&mut self, now: u64) {
        if self.open.is_some() {
            return;
        }
        let percent = BACKOFF_PERCENTS[self.failures.min(BACKOFF_PERCENTS.len() - 1)];
        let earliest = now + self.mix.config.timeout.percent(percent).as_ns();
        self.deadline = if self.work.is_done() {
            (!self.finals.is_empty()).then_some(earliest)
        } else if self.work.listed().is_some() {
            Some(now)
        } else {
            let stream = &mut self.seed().stream("pause");
            Some(self.shape.begin(stream, self.index, self.work.next, now, earliest))
        };
    }

    /// Begins the next request. Returns whether it has started a script.
    fn begin(&mut self, machine: &mut Machine) -> bool {
        let mut operation = if self.work.is_done() {
            let Some(next) = self.finals.front() else { return false };
            next.clone()
        } else if let Some(listed) = self.work.listed() {
            listed.clone()
        } else {
            self.draw()
        };

        let config = Arc::clone(&self.mix.config);
        let servers = &config.load.servers;
        let usual = self.server.checked_rem(servers.len()).map(|position| servers[position]);
        operation.server = operation.server.or(usual);
        let number = self.work.take();
        machine.invoke(
            number,
            operation.clone(),
            operation.server.map(|server| config.name(server)),
        );
        self.deadline = Some(machine.now + config.load.request_timeout.as_ns());

        let script = match (operation.function(), operation.value().as_str()) {
            ("script", Some(name)) => machine.supervisor.config.commands.get(name).cloned(),
            _ => None,
        };
        if script.is_none() {
            self.send(&operation);
        }
        let repeats = self.settings.mutation == Some(Mutation::ExecutedTwice);
        let is_final = number.is_none();
        self.open = Some(Open { operation, is_final, repeats, traffic: Traffic::None });
        let Some(script) = script else { return false };
        machine.supervisor.start(&mut machine.kernel, Purpose::Script, script)
    }

    /// The open request is overdue, so the program starts again.
    fn give_up(&mut self, machine: &mut Machine) -> bool {
        machine.supervisor.kill_services(&mut machine.kernel, machine.uptime);
        let limit = self.mix.config.load.request_timeout;
        self.end(machine, Err(format!("no JSON line with an outcome was flushed within {limit}")));
        true
    }

    fn draw(&mut self) -> Operation {
        // An opaque model draws from the stream `operation` itself.
        let name = if self.mix.is_opaque() { "server" } else { "operation" };
        let stream = &mut self.seed().stream(name);
        if stream.chance_ppm(OTHER_SERVER_PPM) {
            self.server = stream.place(self.mix.config.load.servers.len().max(1));
        }
        self.shape.operation(&self.mix, stream, self.index, self.work.next, &self.known)
    }

    /// Queues the line of JSON for an operation. The next poll writes it.
    fn send(&mut self, operation: &Operation) {
        self.lines += 1;
        let mut line = Value::Object(operation.fields.clone());
        line["server"] = operation.server.map(|server| self.mix.config.name(server)).into();
        line["id"] = (self.lines * 100 + u64::from(self.index)).into();
        // The client's own choices depend only on the operation, so they survive shrinking.
        let seed = self.settings.seed.derive("client", identity_of_text(&operation.text));
        line["seed"] = (seed.number() >> 40).into();
        if self.settings.size > 0 {
            line["size"] = self.settings.size.into();
        }
        line.sort_all_objects();
        self.input = Some(format!("{line}\n"));
    }

    /// The error says what a valid reply looks like.
    fn on_reply(&mut self, machine: &mut Machine, reply: &Reply) -> Result<(), String> {
        let open = self.open.as_mut().ok_or("a client writes one outcome for each operation")?;
        if std::mem::take(&mut open.repeats) {
            let operation = open.operation.clone();
            self.send(&operation);
            return Ok(());
        }

        let mut outcome = reply.read(&*self.mix.model, &open.operation)?;
        // An opaque client cannot report a definite failure, but its packets can prove one.
        if let Traffic::Refused(at) = open.traffic
            && self.mix.is_opaque()
            && machine.now - at <= REFUSAL_REPORTED.as_ns()
        {
            outcome = Ok(outcome.unwrap_or_else(Answer::Failed));
        }
        self.end(machine, outcome);
        Ok(())
    }

    /// Ends the open request with an answer, or with the reason why there is none.
    fn end(&mut self, machine: &mut Machine, mut outcome: Result<Answer, String>) {
        let Some(Open { operation, is_final, .. }) = self.open.take() else { return };
        let is_drawn_final = is_final && self.mix.is_opaque();
        self.drawn_finals += u32::from(is_drawn_final);
        let is_ok = matches!(outcome, Ok(Answer::Ok(_)));
        match &mut outcome {
            Ok(Answer::Ok(output)) => {
                // With fewer attempts, an operation that always fails is rarely avoided by luck.
                if !is_drawn_final {
                    self.failures = 0;
                }
                if is_final {
                    self.finals.pop_front();
                }
                self.learn(&operation, output);
            }
            Ok(Answer::Failed(error)) | Err(error) => {
                self.error.clone_from(error);
                self.on_failure(&operation, is_final);
            }
        }

        self.plan(machine.now);
        if is_drawn_final && is_ok {
            self.deadline = self.deadline.map(|_| machine.now);
        }
        machine.emit(outcome.map_or_else(Event::GaveUp, Event::Returned));
        if is_ok && operation.is_admin() {
            machine.emit(Event::Commanded);
        }
    }

    fn on_failure(&mut self, operation: &Operation, is_final: bool) {
        // A single server need not answer, so its remaining reads are dropped.
        if is_final && self.finals.front().is_some_and(|next| next.server.is_some()) {
            return self.finals.retain(|next| next.server != operation.server);
        }

        let was_change =
            self.final_change(self.failures).is_some_and(|change| change.text == operation.text);
        self.failures += 1;
        self.server += 1;
        if is_final && self.mix.is_opaque() {
            self.draw_finals();
        } else if is_final && was_change {
            self.finals = self.final_change(self.failures).into_iter().collect();
        }
    }

    /// Remembers the value of the operation's key. A mutation may replace the result first.
    fn learn(&mut self, operation: &Operation, output: &mut Arc<Output>) {
        let is_query = self.mix.is_opaque() || operation.value().is_null();
        if is_query
            && self.settings.mutation == Some(Mutation::EarlierAnswer)
            && let Some(earlier) = self.earlier.replace(Arc::clone(output))
        {
            *output = earlier;
        }
        if let Some(key) = operation.key()
            && let Some(value) = self.mix.model.learn(operation, output)
        {
            self.known.insert(key.to_owned(), value);
        }
    }
}
