//! Clients: they send requests one at a time, and repeat them until they have an answer.
//!
//! One deadline serves three purposes: it ends the pause before a request, triggers a retry, or
//! makes the client give up.
//!
//! The run sends each client a range of operation numbers as `Work`. The operation behind a number
//! follows from the seed, unless the scenario lists it. The events `Invoked`, `Returned` and
//! `GaveUp` form the history that is checked.

use std::sync::Arc;

use protosim_engine::engine::process::{Context, Input};
use protosim_engine::engine::{Boot, LocalTime, Mutation, NodeIndex, Span};

use crate::node::{Config, Drawn, Event, Node, Packet};
use crate::{Draw, Protocol, Request};

/// The longest pause before a request after the faults have stopped. The servers then have a time
/// limit for their answers, which a client must not use up.
const LATE_PAUSE_MAX: Span = Span::from_ms(50);

/// The assignment of a client: its operations from number `next` up to `until`.
#[derive(Debug)]
pub struct Work<P: Protocol> {
    pub(crate) next: u32,
    pub(crate) until: u32,
    /// The operations that the scenario's steps request. All others are drawn.
    pub(crate) listed: Vec<Drawn<P>>,
    /// The number of the first listed operation.
    pub(crate) first_listed: u32,
    /// Whether the faults have stopped.
    pub(crate) is_late: bool,
}

impl<P: Protocol> Work<P> {
    /// The operation with this number, if a step requests it.
    fn listed(&self, number: u32) -> Option<&Drawn<P>> {
        self.listed.get(number.checked_sub(self.first_listed)? as usize)
    }
}

/// A client process. After a crash, the next process has a new name and new request numbers.
#[derive(Debug)]
pub struct Client<P: Protocol> {
    config: Arc<Config<P>>,
    /// The number of the client, starting at 0.
    index: u8,
    /// Identifies this process. The lowest byte is its node, so that answers can find it.
    id: u64,
    /// The number of the last request.
    number: u32,
    work: Work<P>,
    /// The unanswered operation.
    open: Option<P::Operation>,
    /// When the last request was sent for the first time.
    since: LocalTime,
    /// The server that receives the next request.
    server: u8,
    deadline: Option<LocalTime>,
    /// The last answer, for [`Mutation::EarlierAnswer`].
    earlier: Option<P::Answer>,
}

/// The node of the client that sent a request.
pub(crate) fn node_of(request: Request) -> NodeIndex {
    let [node, ..] = request.client.to_le_bytes();
    NodeIndex::new(node)
}

impl<P: Protocol> Client<P> {
    pub(crate) fn new(config: Arc<Config<P>>, boot: &Boot) -> Self {
        let node = boot.node.number();
        let index = node - config.servers;
        let id = (u64::from(boot.incarnation.number()) + 1) << 8 | u64::from(node);
        let server = index % config.servers;
        let work = Work { next: 0, until: 0, listed: Vec::new(), first_listed: 0, is_late: false };
        Self {
            config,
            index,
            id,
            number: 0,
            work,
            open: None,
            since: boot.now,
            server,
            deadline: None,
            earlier: None,
        }
    }

    /// Whether all requests are answered.
    pub(crate) const fn is_done(&self) -> bool {
        self.open.is_none() && self.work.next >= self.work.until
    }

    /// The open request.
    pub(crate) const fn open(&self) -> Option<&P::Operation> {
        self.open.as_ref()
    }

    pub(crate) const fn deadline(&self) -> Option<LocalTime> {
        self.deadline
    }

    pub(crate) fn step(
        &mut self,
        now: LocalTime,
        input: Input<'_, Node<P>>,
        context: &mut Context<'_, Node<P>>,
    ) {
        match input {
            Input::Command(work) => {
                // The client may have moved on while the command waited.
                let next = self.work.next.max(work.next);
                self.work = Work { next, ..work };
                self.schedule_next(now);
            }
            Input::Deadline if self.gives_up(now) => {
                self.open = None;
                context.event(Event::GaveUp);
                self.schedule_next(now);
            }
            Input::Deadline if self.open.is_some() => {
                // This server may be down, cut off, or no leader.
                self.server = (self.server + 1) % self.config.servers;
                self.send(now, context);
            }
            Input::Deadline => self.invoke(now, context),
            Input::Message { message: Packet::Answer { request, answer, .. }, .. }
                if request == self.request() && self.open.is_some() =>
            {
                self.open = None;
                let answer = self.mutate_answer(answer);
                context.event(Event::Returned(answer));
                self.schedule_next(now);
            }
            Input::Message { .. }
            | Input::Start
            | Input::Written { .. }
            | Input::Read { .. }
            | Input::Drain => {}
        }
    }

    /// The answer that the client sees: the previous one under [`Mutation::EarlierAnswer`].
    fn mutate_answer(&mut self, answer: P::Answer) -> P::Answer {
        if self.config.mutation != Some(Mutation::EarlierAnswer) {
            return answer;
        }
        self.earlier.replace(answer.clone()).unwrap_or(answer)
    }

    /// Whether the client has waited for too long.
    fn gives_up(&self, now: LocalTime) -> bool {
        let timeout = self.config.spec.rules().give_up;
        self.open.is_some() && timeout.is_some_and(|timeout| now.since(self.since) >= timeout)
    }

    const fn request(&self) -> Request {
        Request { client: self.id, number: self.number }
    }

    /// Plans the next request.
    fn schedule_next(&mut self, now: LocalTime) {
        if self.open.is_some() {
            return;
        }
        let mut pause_max = self.config.think_max;
        if self.work.is_late {
            pause_max = pause_max.min(LATE_PAUSE_MAX);
        }
        let pause = || Draw::new(self.config.seed, self.index, self.work.next).pause(pause_max);
        self.deadline = (self.work.next < self.work.until).then(|| now.plus(pause()));
    }

    fn invoke(&mut self, now: LocalTime, context: &mut Context<'_, Node<P>>) {
        let number = self.work.next;
        self.work.next += 1;
        self.number += 1;

        let listed = self.work.listed(number).cloned();
        let draw = Draw::new(self.config.seed, self.index, number).among(self.config.servers);
        let other = draw.other_server();
        let drawn = listed.unwrap_or_else(|| self.config.spec.drawn(draw));
        self.server = drawn.server.or(other).unwrap_or(self.server);

        self.open = Some(drawn.operation.clone());
        self.since = now;
        context.event(Event::Invoked { number, drawn: Drawn { server: None, ..drawn } });
        self.send(now, context);
    }

    fn send(&mut self, now: LocalTime, context: &mut Context<'_, Node<P>>) {
        let Some(operation) = self.open.clone() else { return };
        let packet = Packet::Request { request: self.request(), operation };
        context.send(NodeIndex::new(self.server), packet);
        self.deadline = Some(now.plus(self.config.spec.rules().retry));
    }
}
