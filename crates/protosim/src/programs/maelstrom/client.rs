//! A client that sends one request at a time to its node, as those of Maelstrom do.

use std::collections::BTreeMap;

use protosim_engine::engine::{Mutation, Seed, Span};
use protosim_engine::run::FindingKind;
use protosim_kernel::Packet;
use serde_json::Value;

use super::call::{Body, Call};
use super::finals::Finals;
use super::generator::Generator;
use super::message::{self, Message};
use super::peer::Outbox;
use super::test;
use crate::programs::client::{Settings, Work};
use crate::programs::event::Event;
use crate::programs::node::Order;
use crate::programs::operation::{Answer, Operation, Request};

/// The pause before a final request that follows one without success.
const BACKOFF: Span = Span::from_ms(200);

/// The shares of requests that begin together with those of other clients. The seed picks one. At
/// the usual rates, requests would rarely meet by chance.
const TOGETHER_PPMS: [u32; 3] = [0, 300_000, 900_000];

#[derive(Clone, Debug)]
struct Open {
    call: Call,
    node: u8,
    /// Whether the node will get it once more, for [`Mutation::ExecutedTwice`].
    repeats: bool,
}

/// Times are nanoseconds since the start of the run.
#[derive(Clone, Debug)]
pub(super) struct Client {
    index: u8,
    settings: Settings,
    together_ppm: u32,
    work: Work,
    generator: Generator,
    finals: Finals,
    open: Option<Open>,
    /// When the next request begins, or when the open one is given up.
    deadline: Option<u64>,
    /// It only changes when a final request fails.
    node: u8,
    msg_id: u64,
    /// Why the last request had no success.
    problem: Option<String>,
    /// The last answer to each request, for [`Mutation::EarlierAnswer`].
    earlier: BTreeMap<String, Answer>,
}

impl Client {
    pub(super) fn new(index: u8, settings: Settings) -> Self {
        Self {
            index,
            settings,
            together_ppm: *settings.seed.stream("together").pick(&TOGETHER_PPMS),
            work: Work::default(),
            generator: Generator::default(),
            finals: Finals::default(),
            open: None,
            deadline: None,
            node: index % test().node_count(),
            msg_id: 0,
            problem: None,
            earlier: BTreeMap::new(),
        }
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.deadline.is_some()
    }

    pub(super) const fn deadline(&self) -> Option<u64> {
        self.deadline
    }

    pub(super) fn problem(&self) -> Option<String> {
        let open = self.open.as_ref().map(|open| (open.call.body.clone(), Some(open.node)));
        let (body, node) = self.finals.next().or(open)?;
        let node = node.map_or("any node", |node| &test().nodes[usize::from(node)]);
        let (call, reason) = (Call::from(body), self.problem.as_deref().unwrap_or("no reply"));
        Some(format!("c{} has no result of `{call}` from {node}: {reason}", self.index))
    }

    pub(super) fn obey(&mut self, now: u64, order: Order) {
        if let Order::Work(work) = order {
            self.work = Work { next: self.work.next.max(work.next), ..work };
        } else if let Order::Conclude(finals) = order {
            (self.finals, self.problem) = (finals, None);
        }
        self.plan(now);
    }

    fn listed(&self) -> Option<&Request> {
        let (first, requests) = &self.work.listed;
        requests.get(self.work.next.checked_sub(*first)? as usize)
    }

    /// The place of the next request among those of all clients.
    fn place(&self) -> u64 {
        u64::from(self.work.next) * u64::from(test().clients) + u64::from(self.index)
    }

    fn seed(&self) -> Seed {
        self.settings.seed.derive("operation", self.place())
    }

    /// Decides when the next request begins. Each round has one, and a late client catches up.
    fn plan(&mut self, now: u64) {
        if self.open.is_some() {
            return;
        }
        self.deadline = if self.work.next >= self.work.until {
            let backoff = self.problem.as_ref().map_or(0, |_| BACKOFF.as_ns());
            self.finals.next().map(|_| now + backoff)
        } else if self.listed().is_some() {
            Some(now)
        } else {
            let (stream, round) = (&mut self.seed().stream("pause"), self.settings.round.as_ns());
            let close = test().latency().plus(Span::from_us(300)).as_ns().min(round);
            let width = if stream.chance_ppm(self.together_ppm) { close } else { round };
            Some(now.max(u64::from(self.work.next) * round + stream.within(0, width)))
        };
    }

    /// Begins the next request if it is due, or gives up the open one.
    pub(super) fn poll(&mut self, now: u64, outbox: &mut Outbox) -> Option<Event> {
        self.deadline.take_if(|deadline| *deadline <= now)?;
        if self.open.is_some() {
            return Some(self.end(now, Err(format!("no reply within {}", test().give_up()))));
        }
        let is_final = self.work.next >= self.work.until;
        let (body, node) = match self.listed() {
            _ if is_final => self.finals.next()?,
            Some(Request { operation: Operation::Call(call), server }) => {
                (call.body.clone(), *server)
            }
            _ => {
                let (mut stream, place) = (self.seed().stream("operation"), self.place());
                (self.generator.draw(&mut stream, place), None)
            }
        };
        let (call, node) = (Call { body, is_final }, node.unwrap_or(self.node));
        let number = (!is_final).then_some(self.work.next);
        self.work.next += u32::from(!is_final);
        let repeats = self.settings.mutation == Some(Mutation::ExecutedTwice);
        self.send(Open { call: call.clone(), node, repeats }, outbox);
        self.deadline = Some(now + test().give_up().as_ns());
        Some(Event::Invoked(
            number,
            Request { operation: Operation::Call(call), server: Some(node) },
        ))
    }

    fn send(&mut self, open: Open, outbox: &mut Outbox) {
        self.msg_id += 1;
        let mut fields = open.call.body.fields();
        fields.insert("msg_id".to_owned(), self.msg_id.into());
        let ends = (&*outbox.plan.name, &*test().nodes[usize::from(open.node)]);
        outbox.send(ends, &Value::Object(fields)).expect("clients and nodes exist");
        self.open = Some(open);
    }

    /// Takes a message. Only the first reply to the open request counts.
    pub(super) fn receive(
        &mut self,
        now: u64,
        packet: &Packet,
        outbox: &mut Outbox,
    ) -> Option<Event> {
        let message = Message::of(packet)?;
        let reply = Value::Object(message.fields());
        let open = self.open.as_ref().filter(|_| reply["in_reply_to"] == self.msg_id)?;
        if open.repeats {
            self.send(Open { repeats: false, ..open.clone() }, outbox);
            return None;
        }
        Some(match open.call.body.answer(&message, reply) {
            Ok(outcome) => self.end(now, outcome),
            Err(rule) => {
                let (node, body) = (&message.src, message::shorten(message.body.to_string()));
                let message = format!(
                    "{node} sends an invalid reply to `{}`: {rule}.\n\n    {body}",
                    open.call
                );
                Event::violated(FindingKind::Panic, "protocol", rule, message)
            }
        })
    }

    /// Ends the open request with an answer, or with the reason why there is none.
    fn end(&mut self, now: u64, mut outcome: Result<Answer, String>) -> Event {
        let Open { call, .. } = self.open.take().expect("a request is open");
        if let (Ok(answer @ Answer::Ok(_)), Some(Mutation::EarlierAnswer)) =
            (&mut outcome, self.settings.mutation)
            && !matches!(call.body, Body::Echo { .. })
            && let Some(earlier) = self.earlier.insert(call.source(), answer.clone())
        {
            *answer = earlier;
        }
        let success = match &outcome {
            Ok(Answer::Failed(reason)) | Err(reason) => Err(reason.clone()),
            Ok(answer) => Ok(answer),
        };
        success.iter().for_each(|answer| self.generator.learn(&call.body, answer));
        self.problem =
            if call.is_final { self.finals.advance(success).err() } else { success.err() };
        if call.is_final && self.problem.is_some() {
            self.node = (self.node + 1) % test().node_count();
        }
        self.plan(now);
        outcome.map_or_else(Event::GaveUp, Event::Returned)
    }
}
