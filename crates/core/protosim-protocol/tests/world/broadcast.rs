//! A minimal process: a broadcast with acknowledgements.
//!
//! Node 0 sends a number of values to all other nodes. It records on disk each value that has
//! enough acknowledgements, and resends the others after a timeout. It tests the engine with a
//! second protocol and serves as the benchmark workload.

use std::collections::BTreeSet;

use protosim_engine::engine::node::{NodeIndex, NodeSet};
use protosim_engine::engine::process::{
    Boot, Context, Event, Input, MessageInfo, Process, Token, Zone,
};
use protosim_engine::engine::time::{LocalTime, Span};

/// The parameters of a broadcast.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Broadcast {
    /// The number of nodes, including the sender.
    pub(crate) nodes: u8,
    /// The number of values to send.
    pub(crate) values: u64,
    /// The maximum number of values under way.
    pub(crate) window: u64,
    /// The number of acknowledgements that settle a value.
    pub(crate) quorum: u32,
    /// The timeout after which a value is resent.
    pub(crate) retry: Span,
    /// Whether the sender records each settled value on disk before it reports it.
    pub(crate) durable: bool,
}

impl Broadcast {
    /// Five nodes, three acknowledgements.
    #[must_use]
    pub(crate) const fn of(values: u64) -> Self {
        Self { nodes: 5, values, window: 8, quorum: 3, retry: Span::from_ms(20), durable: true }
    }
}

/// What the sender and the receivers of values exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BroadcastMessage {
    /// A value, by number.
    Value(u64),
    /// The acknowledgement of a value.
    Acknowledge(u64),
}

/// What a node of the broadcast reports to observers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BroadcastEvent {
    /// The value has enough acknowledgements and is recorded.
    Settled(u64),
    /// All values are settled.
    Finished,
}

impl Event for BroadcastEvent {
    fn describe(&self) -> (u8, u64) {
        match self {
            Self::Settled(value) => (0, *value),
            Self::Finished => (1, u64::MAX),
        }
    }
}

/// A value under way.
#[derive(Clone, Copy, Debug)]
struct UnderWay {
    value: u64,
    acknowledged: NodeSet,
    noting: bool,
    retry_at: LocalTime,
}

/// A node of a broadcast: the sender is node 0.
#[derive(Debug)]
pub(crate) struct BroadcastNode {
    broadcast: Broadcast,
    is_sender: bool,
    is_started: bool,
    pub(crate) next: u64,
    /// The window. A value has the slot of its number modulo the window size.
    under_way: Vec<Option<UnderWay>>,
    pub(crate) under_way_count: u64,
    /// The earliest retry, or a time before it.
    retry_at: Option<LocalTime>,
    settled: BTreeSet<u64>,
}

impl BroadcastNode {
    fn place(&self, value: u64) -> usize {
        usize::try_from(value % self.broadcast.window).expect("a window is small")
    }

    /// Sends values while the window has room.
    fn fill_window(&mut self, now: LocalTime, context: &mut Context<'_, Self>) {
        while self.next < self.broadcast.values && self.under_way[self.place(self.next)].is_none() {
            let value = self.next;
            self.next += 1;
            if self.settled.remove(&value) {
                continue;
            }
            let retry_at = now.plus(self.broadcast.retry);
            let place = self.place(value);
            self.under_way[place] =
                Some(UnderWay { value, acknowledged: NodeSet::EMPTY, noting: false, retry_at });
            self.under_way_count += 1;
            self.retry_at = self.retry_at.or(Some(retry_at));
            self.send_value(value, NodeSet::EMPTY, context);
        }
    }

    fn send_value(&self, value: u64, except: NodeSet, context: &mut Context<'_, Self>) {
        for to in NodeIndex::first(self.broadcast.nodes).skip(1).filter(|to| !except.contains(*to))
        {
            context.send(to, BroadcastMessage::Value(value));
        }
    }

    fn on_acknowledge(
        &mut self,
        now: LocalTime,
        from: NodeIndex,
        value: u64,
        context: &mut Context<'_, Self>,
    ) {
        let place = self.place(value);
        let Some(under_way) = self.under_way[place].as_mut().filter(|one| one.value == value)
        else {
            return;
        };
        under_way.acknowledged.insert(from);
        if under_way.noting || under_way.acknowledged.count() < self.broadcast.quorum {
            return;
        }
        if self.broadcast.durable {
            under_way.noting = true;
            context.write(Token(value), Zone(0), value, &[1]);
        } else {
            self.settle(now, value, context);
        }
    }

    fn settle(&mut self, now: LocalTime, value: u64, context: &mut Context<'_, Self>) {
        let place = self.place(value);
        self.under_way[place] = None;
        self.under_way_count -= 1;
        context.event(BroadcastEvent::Settled(value));
        self.fill_window(now, context);
        if self.under_way_count == 0 {
            self.retry_at = None;
            context.event(BroadcastEvent::Finished);
        }
    }

    fn retry(&mut self, now: LocalTime, context: &mut Context<'_, Self>) {
        for place in 0..self.under_way.len() {
            let Some(UnderWay { value, acknowledged, retry_at, .. }) = &mut self.under_way[place]
            else {
                continue;
            };
            if *retry_at <= now {
                *retry_at = now.plus(self.broadcast.retry);
                let value = *value;
                let acknowledged = *acknowledged;
                self.send_value(value, acknowledged, context);
            }
        }
        self.retry_at = self.under_way.iter().flatten().map(|one| one.retry_at).min();
    }
}

impl Process for BroadcastNode {
    type Message = BroadcastMessage;
    type Event = BroadcastEvent;
    /// The driver has no commands.
    type Command = std::convert::Infallible;
    type Blueprint = Broadcast;
    type Disks = protosim_disk::Disk;

    const MESSAGE_KINDS: &'static [&'static str] = &["Value", "Acknowledge"];
    const EVENT_KINDS: &'static [&'static str] = &["Settled", "Finished"];
    const ZONES: &'static [&'static str] = &["settled"];

    fn describe(message: &BroadcastMessage) -> MessageInfo {
        let (kind, identity) = match message {
            BroadcastMessage::Value(value) => (0, *value),
            BroadcastMessage::Acknowledge(value) => (1, *value),
        };
        MessageInfo {
            kind,
            identity,
            digest: identity << 1 | u64::from(kind),
            size: 16,
            resent_after: Span::ZERO,
        }
    }

    fn boot(blueprint: &Broadcast, boot: &Boot) -> Self {
        Self {
            broadcast: *blueprint,
            is_sender: boot.node.number() == 0,
            is_started: false,
            next: 0,
            under_way: vec![None; usize::try_from(blueprint.window).expect("a window is small")],
            under_way_count: 0,
            retry_at: None,
            settled: BTreeSet::new(),
        }
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, context: &mut Context<'_, Self>) {
        match input {
            Input::Start => {
                if self.is_sender {
                    let size = if self.broadcast.durable { self.broadcast.values } else { 0 };
                    context.read(
                        Token(0),
                        Zone(0),
                        0,
                        u32::try_from(size).expect("notes fit a read"),
                    );
                }
            }
            Input::Read { result, .. } => {
                let notes = result.expect("this process is for disks in good health");
                self.settled = (0..)
                    .zip(notes)
                    .filter(|(_, note)| **note == 1)
                    .map(|(value, _)| value)
                    .collect();
                self.is_started = true;
                self.fill_window(now, context);
                if self.under_way_count == 0 {
                    context.event(BroadcastEvent::Finished);
                }
            }
            Input::Message { from, message: BroadcastMessage::Value(value) } => {
                context.send(from, BroadcastMessage::Acknowledge(value));
            }
            Input::Message { from, message: BroadcastMessage::Acknowledge(value) } => {
                if self.is_started {
                    self.on_acknowledge(now, from, value, context);
                }
            }
            Input::Written { token: Token(value), .. } => self.settle(now, value, context),
            Input::Deadline => self.retry(now, context),
            Input::Command(never) => match never {},
            Input::Drain => {}
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        self.retry_at
    }
}
