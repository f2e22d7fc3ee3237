//! A client that sends one request at a time to its node, as those of Maelstrom do.
//!
//! It runs no program: the agent itself sends and receives the datagrams. After the faults, the first
//! client also makes the *final* requests, which must succeed.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_cluster::history::{Answer, Operation};
use protosim_cluster::machine::{Agent, ClientSettings, Event, Machine, Work};
use protosim_engine::engine::{Mutation, Seed, Span};
use protosim_engine::run::{Description, FindingKind, Part};
use protosim_kernel::Packet;
use serde_json::Value;

use super::call::{Body, Call};
use super::finals::{Finals, Request};
use super::generator::Generator;
use super::message::{self, Message};
use super::options::Test;
use crate::shared::final_requests::Conclude;

/// Violated when a node's output does not follow Maelstrom's protocol.
pub(super) const PROTOCOL: &str = "protocol";

/// The pause before a final request that follows one without success.
const BACKOFF: Span = Span::from_ms(200);

/// The shares of requests that begin together with those of other clients. The seed picks one. At
/// the usual rates, requests would rarely meet by chance.
const TOGETHER_PPMS: [u32; 3] = [0, 300_000, 900_000];

/// The request in flight.
#[derive(Clone, Debug)]
struct Open {
    call: Call,
    node: u8,
    /// Whether the node will get the request once more, for [`Mutation::ExecutedTwice`].
    repeats: bool,
}

/// Times are nanoseconds since the start of the run.
#[derive(Clone, Debug)]
pub(super) struct Client {
    test: Arc<Test>,
    index: u8,
    settings: ClientSettings,
    /// This run's choice from `TOGETHER_PPMS`, in parts per million.
    together_ppm: u32,
    work: Work,
    generator: Generator,
    finals: Finals,
    open: Option<Open>,
    /// When the next request begins, or when the open one is given up.
    deadline: Option<u64>,
    /// The node that the client asks. It only changes when a final request fails.
    node: u8,
    msg_id: u64,
    /// Why the last request had no success.
    problem: Option<String>,
    /// The last answer to each request, for [`Mutation::EarlierAnswer`].
    earlier: BTreeMap<String, Answer>,
}

impl Agent for Client {
    /// Begins the next request if it is due, or gives up the open one.
    fn poll(&mut self, machine: &mut Machine) -> bool {
        if !machine.supervisor.is_ready()
            || self.deadline.take_if(|due| *due <= machine.now).is_none()
        {
            return false;
        }
        if self.open.is_some() {
            let event = self
                .end(machine.now, Err(format!("no reply within {}", self.test.request_timeout())));
            machine.emit(event);
        } else {
            self.begin(machine);
        }
        false
    }

    fn deadline(&self) -> Option<u64> {
        self.deadline
    }

    fn assign(&mut self, now: u64, work: Work) {
        self.work.update(work);
        self.plan(now);
    }

    fn on_message(&mut self, machine: &mut Machine, message: &dyn Any) {
        let Some(Conclude { entries }) = message.downcast_ref() else { return };
        self.finals = Finals::after(&self.test, entries);
        self.problem = None;
        self.plan(machine.now);
    }

    fn problem(&self) -> Option<String> {
        let open = self
            .open
            .as_ref()
            .map(|open| Request { body: open.call.body.clone(), node: Some(open.node) });
        let Request { body, node } = self.next_final().or(open)?;
        let node = node.map_or("any node", |node| &self.test.nodes[usize::from(node)]);
        let call = Call::from(body);
        let reason = self.problem.as_deref().unwrap_or("no reply");
        Some(format!("c{} gets no result for `{call}` from {node}: {reason}", self.index))
    }

    fn on_packet(&mut self, machine: &mut Machine, packet: &Packet) -> bool {
        let Some(message) = Message::of(packet) else { return false };
        self.receive(machine, &message);
        true
    }
}

impl Client {
    pub(super) fn new(test: &Arc<Test>, index: u8, settings: ClientSettings) -> Self {
        Self {
            test: Arc::clone(test),
            index,
            settings,
            together_ppm: *settings.seed.stream("together").pick(&TOGETHER_PPMS),
            work: Work::default(),
            generator: Generator::default(),
            finals: Finals::default(),
            open: None,
            deadline: None,
            node: index % test.node_count(),
            msg_id: 0,
            problem: None,
            earlier: BTreeMap::new(),
        }
    }

    fn next_final(&self) -> Option<Request> {
        self.finals.next(self.test.options.workload)
    }

    /// The position of the next request among those of all clients.
    fn position(&self) -> u64 {
        u64::from(self.work.next) * u64::from(self.test.clients) + u64::from(self.index)
    }

    fn seed(&self) -> Seed {
        self.settings.seed.derive("operation", self.position())
    }

    /// Decides when the next request begins. Each round has one, and a late client catches up.
    fn plan(&mut self, now: u64) {
        if self.open.is_some() {
            return;
        }
        self.deadline = if self.work.is_done() {
            let backoff = self.problem.as_ref().map_or(0, |_| BACKOFF.as_ns());
            self.next_final().map(|_| now + backoff)
        } else if self.work.listed().is_some() {
            Some(now)
        } else {
            let stream = &mut self.seed().stream("pause");
            let round = self.settings.round.as_ns();
            let close = self.test.latency().plus(Span::from_us(300)).as_ns().min(round);
            let width = if stream.chance_ppm(self.together_ppm) { close } else { round };
            Some(now.max(u64::from(self.work.next) * round + stream.within(0, width)))
        };
    }

    fn begin(&mut self, machine: &mut Machine) {
        let request = if self.work.is_done() {
            let Some(request) = self.next_final() else { return };
            request
        } else if let Some(operation) = self.work.listed() {
            Request { body: Body::of(operation), node: operation.server }
        } else {
            let stream = &mut self.seed().stream("operation");
            let position = self.position();
            Request::to_any_node(self.generator.draw(&self.test.options, stream, position))
        };

        let Request { body, node } = request;
        let number = self.work.take();
        let node = node.unwrap_or(self.node);
        let call = Call { body, is_final: number.is_none() };
        let operation = Operation { server: Some(node), ..call.operation() };
        machine.invoke(number, operation, Some(&self.test.nodes[usize::from(node)]));
        let repeats = self.settings.mutation == Some(Mutation::ExecutedTwice);
        self.send(machine, Open { call, node, repeats });
        self.deadline = Some(machine.now + self.test.request_timeout().as_ns());
    }

    fn send(&mut self, machine: &mut Machine, open: Open) {
        self.msg_id += 1;
        let mut fields = open.call.body.fields();
        fields.insert("msg_id".to_owned(), self.msg_id.into());
        let src = format!("c{}", self.index);
        let dest = &self.test.nodes[usize::from(open.node)];
        message::send(machine, &self.test, &src, dest, &Value::Object(fields))
            .expect("both ends exist");
        self.open = Some(open);
    }

    /// Only the first reply to the open request counts.
    fn receive(&mut self, machine: &mut Machine, message: &Message<'_>) {
        let reply = Value::Object(message.fields());
        let Some(open) = &self.open else { return };
        if reply["in_reply_to"] != self.msg_id {
            return;
        }
        if open.repeats {
            return self.send(machine, Open { repeats: false, ..open.clone() });
        }

        let event = match open.call.body.answer(self.test.options.workload, message, reply) {
            Ok(outcome) => self.end(machine.now, outcome),
            Err(rule) => {
                let node = &message.src;
                let body = message::shorten(message.body.to_string());
                let headline = format!("{node} sends an invalid reply to `{}`: {rule}.", open.call);
                let message = Description::new(headline).with(Part::log([body]));
                Event::violated(FindingKind::Panic, PROTOCOL, rule, message)
            }
        };
        machine.emit(event);
    }

    /// Ends the open request with an answer, or with the reason why there is none.
    fn end(&mut self, now: u64, mut outcome: Result<Answer, String>) -> Event {
        let Open { call, .. } = self.open.take().expect("a request is open");
        if self.settings.mutation == Some(Mutation::EarlierAnswer)
            && let Ok(answer @ Answer::Ok(_)) = &mut outcome
            && !matches!(call.body, Body::Echo { .. })
            && let Some(earlier) = self.earlier.insert(call.source(), answer.clone())
        {
            *answer = earlier;
        }

        let success = match &outcome {
            Ok(Answer::Failed(reason)) | Err(reason) => Err(reason.clone()),
            Ok(answer) => Ok(answer),
        };
        if let Ok(answer) = success {
            self.generator.learn(&call.body, answer);
        }
        self.problem =
            if call.is_final { self.finals.advance(success).err() } else { success.err() };
        if call.is_final && self.problem.is_some() {
            self.node = (self.node + 1) % self.test.node_count();
        }
        self.plan(now);
        outcome.map_or_else(Event::GaveUp, Event::Returned)
    }
}
