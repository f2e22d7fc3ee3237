//! Clients: they send requests one at a time, and repeat them until they have an answer.
//!
//! If [`Protocol::CLIENTS_ARE_MACHINES`], the client's own machine gets each request once instead.

use std::sync::Arc;

use super::node::{Config, Drawn, Event, Node, Packet};
use super::shell::Shell;
use super::step_kind::StepKind;
use super::{Draw, Ended, Output, Protocol, Request};
use crate::engine::process::{Context, Input};
use crate::engine::{Boot, LocalTime, Mutation, NodeIndex, Span};

/// An order of the driver to a client: its operations from number `next` up to `until`.
#[derive(Debug)]
pub struct Work<P: Protocol> {
    pub(super) next: u32,
    pub(super) until: u32,
    /// The number of the first operation that is not drawn, and these operations.
    pub(super) requests: (u32, Vec<Drawn<P>>),
    /// Whether the faults have stopped.
    pub(super) is_late: bool,
}

impl<P: Protocol> Work<P> {
    /// The operation with this number, if a step requests it.
    fn listed(&self, number: u32) -> Option<&Drawn<P>> {
        let (first, requests) = &self.requests;
        requests.get(number.checked_sub(*first)? as usize)
    }
}

/// How long a machine waits after it gave up one, two or more requests in a row, in percent of
/// [`Protocol::TIMEOUT`]. Otherwise a server that is down would use up the workload at once.
const BACKOFF_PERCENTS: [u64; 6] = [0, 2, 8, 30, 120, 400];

/// A client process. After a crash, the next process has a new name and new request numbers.
#[derive(Debug)]
pub struct Client<P: Protocol> {
    config: Arc<Config<P>>,
    /// The number of the client, starting at 0.
    index: u8,
    name: u64,
    /// The number of the last request.
    number: u32,
    work: Work<P>,
    open: Option<P::Operation>,
    booted: LocalTime,
    /// When the last request was sent for the first time.
    since: LocalTime,
    /// The server that receives the next request.
    server: u8,
    deadline: Option<LocalTime>,
    machine: Option<Machine<P>>,
    /// How many requests in a row its machine has given up.
    failures: usize,
    /// The last answer, for [`Mutation::EarlierAnswer`].
    earlier: Option<P::Answer>,
}

/// The machine of a client.
#[derive(Debug)]
struct Machine<P: Protocol> {
    protocol: P,
    shell: Shell<P>,
}

impl<P: Protocol> Machine<P> {
    fn deadline(&self) -> Option<LocalTime> {
        self.shell.deadline(self.protocol.deadline())
    }
}

/// The node of the client that sent a request.
pub(super) fn node_of(request: Request) -> NodeIndex {
    let [node, ..] = request.client.to_le_bytes();
    NodeIndex::new(node)
}

impl<P: Protocol> Client<P> {
    pub(super) fn new(config: Arc<Config<P>>, boot: &Boot) -> Self {
        let node = boot.node.number();
        let index = node - config.servers;
        let name = (u64::from(boot.incarnation.number()) + 1) << 8 | u64::from(node);
        let server = index % config.servers;
        let work = Work { next: 0, until: 0, requests: (0, Vec::new()), is_late: false };
        let start = || Machine {
            protocol: (config.spec.rules().boot)(node, config.servers, boot),
            shell: Shell::new(config.machines, config.mutation, boot),
        };
        let machine = P::CLIENTS_ARE_MACHINES.then(start);
        Self {
            config,
            index,
            name,
            number: 0,
            work,
            open: None,
            booted: boot.now,
            since: boot.now,
            server,
            deadline: None,
            machine,
            failures: 0,
            earlier: None,
        }
    }

    /// Whether all requests are answered.
    pub(super) const fn is_done(&self) -> bool {
        self.open.is_none() && self.work.next >= self.work.until
    }

    /// The open request.
    pub(super) const fn open(&self) -> Option<&P::Operation> {
        self.open.as_ref()
    }

    pub(super) fn deadline(&self) -> Option<LocalTime> {
        let of_machine = self.machine.as_ref().and_then(Machine::deadline);
        self.deadline.into_iter().chain(of_machine).min()
    }

    pub(super) fn step(
        &mut self,
        now: LocalTime,
        input: Input<'_, Node<P>>,
        context: &mut Context<'_, Node<P>>,
    ) {
        match input {
            Input::Command(work) => {
                let next = self.work.next.max(work.next);
                self.work = Work { next, ..work };
                self.think(now);
            }
            Input::Deadline if self.machine.is_some() => {
                if self.deadline.is_some_and(|deadline| deadline <= now) {
                    self.deadline = None;
                    self.invoke(now, context);
                }
                let of_machine = self.machine.as_ref().and_then(Machine::deadline);
                if of_machine.is_some_and(|deadline| deadline <= now) {
                    self.step_machine(now, Input::Deadline, context);
                }
            }
            input if self.machine.is_some() => self.step_machine(now, input, context),
            Input::Deadline if self.gives_up(now) => {
                self.open = None;
                context.event(Event::GaveUp);
                self.think(now);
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
                let answer = self.answered(answer);
                context.event(Event::Returned(answer));
                self.think(now);
            }
            Input::Message { .. }
            | Input::Start
            | Input::Written { .. }
            | Input::Read { .. }
            | Input::Drain => {}
        }
    }

    /// The answer that the client sees: the one before, if it makes this mistake on purpose.
    fn answered(&mut self, answer: P::Answer) -> P::Answer {
        if self.config.mutation != Some(Mutation::EarlierAnswer) {
            return answer;
        }
        self.earlier.replace(answer.clone()).unwrap_or(answer)
    }

    /// Whether the client has waited for too long.
    fn gives_up(&self, now: LocalTime) -> bool {
        let most = self.config.spec.rules().timing.give_up;
        self.open.is_some() && most.is_some_and(|most| now.since(self.since) >= most)
    }

    const fn request(&self) -> Request {
        Request { client: self.name, number: self.number }
    }

    /// Plans the next request.
    fn think(&mut self, now: LocalTime) {
        if self.open.is_some() {
            return;
        }
        let draw = Draw::new(self.config.seed, self.index, self.work.next);
        let pause = match self.machine {
            Some(_) => self.pause_of_machine(now, &draw),
            None => draw.pause(self.config.think_max),
        };
        self.deadline = (self.work.next < self.work.until).then(|| now.plus(pause));
    }

    /// Machines work in rounds, which begin at multiples of `think_max`. So their requests meet,
    /// and yet last for the whole run. The request of a step begins at once.
    fn pause_of_machine(&self, now: LocalTime, draw: &Draw) -> Span {
        if self.work.listed(self.work.next).is_some() {
            return Span::ZERO;
        }
        let round = self.config.think_max;
        let backoff = BACKOFF_PERCENTS[self.failures.min(BACKOFF_PERCENTS.len() - 1)];
        let pause = draw.pause(Span::from_ns(round.as_ns() / 200).max(P::TIMEOUT.percent(backoff)));
        if round.is_zero() || self.work.is_late || !draw.begins_round() {
            return pause;
        }
        pause.plus(Span::from_ns(round.as_ns() - now.since(self.booted).as_ns() % round.as_ns()))
    }

    fn invoke(&mut self, now: LocalTime, context: &mut Context<'_, Node<P>>) {
        let number = self.work.next;
        self.work.next += 1;
        self.number += 1;
        let listed = self.work.listed(number).cloned();
        let draw = Draw::new(self.config.seed, self.index, number).among(self.config.servers);
        // After the faults, a machine stays with a server that answers: others may be cut off.
        let stays = self.machine.is_some() && (self.work.is_late || listed.is_some());
        let other = draw.other_server().filter(|_| !stays);
        let mut drawn = listed.unwrap_or_else(|| self.config.spec.drawn(draw));
        self.server = drawn.server.or(other).unwrap_or(self.server);
        drawn.server = (self.machine.is_some() && self.config.servers > 1).then_some(self.server);
        self.open = Some(drawn.operation.clone());
        self.since = now;
        context.event(Event::Invoked { number, drawn });
        self.send(now, context);
    }

    fn send(&mut self, now: LocalTime, context: &mut Context<'_, Node<P>>) {
        let Some(operation) = self.open.clone() else { return };
        if self.machine.is_some() {
            let input = super::Input::Request { request: self.request(), operation };
            return self.run_machine(now, input, context);
        }
        let packet = Packet::Request { request: self.request(), operation };
        context.send(NodeIndex::new(self.server), packet);
        self.deadline = Some(now.plus(self.config.spec.rules().timing.retry));
    }

    fn step_machine(
        &mut self,
        now: LocalTime,
        input: Input<'_, Node<P>>,
        context: &mut Context<'_, Node<P>>,
    ) {
        let Some(machine) = &mut self.machine else { return };
        if let Some(input) = machine.shell.take(now, input, context) {
            self.run_machine(now, input, context);
        }
        while let Some(waiting) = self.machine.as_mut().and_then(|it| it.shell.next()) {
            waiting.give(|input| self.run_machine(now, input, context));
        }
    }

    /// Gives an input to the client's machine, which may end the open request.
    fn run_machine(
        &mut self,
        now: LocalTime,
        input: super::Input<'_, P>,
        context: &mut Context<'_, Node<P>>,
    ) {
        let Some(machine) = &mut self.machine else { return };
        let (machines, server, step) = (self.config.machines, self.server, StepKind::START);
        let Machine { protocol, shell } = machine;
        let mut out = Output { context, shell, machines, server, step, ended: None };
        protocol.step(now, input, &mut out);
        let Some(ended) = out.ended else { return };
        assert!(self.open.take().is_some(), "a client ended a request twice");
        context.event(match ended {
            Ended::Answered(answer) => {
                self.failures = 0;
                Event::Returned(self.answered(answer))
            }
            Ended::GivenUp => {
                self.failures += 1;
                self.server = (self.server + 1) % self.config.servers;
                Event::GaveUp
            }
        });
        self.think(now);
    }
}
