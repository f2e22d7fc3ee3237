//! A primary-backup store without a quorum. It loses writes when the network splits.
//!
//! ```text
//! cargo run -p protosim --example pair -- sweep --seeds 0..100
//! ```

#![expect(clippy::wildcard_enum_match_arm, reason = "a follower ignores requests")]

use std::collections::BTreeMap;
use std::process::ExitCode;

use protosim::{Boot, Draw, Fields, Input, LocalTime, Output, Protocol, Span, Test};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Operation {
    Put(u8, u64),
    Get(u8),
}

#[derive(Clone, Debug)]
enum Message {
    Heartbeat,
    Copy(u8, u64),
}

/// The server with the lowest number leads, among those that can reach each other.
#[derive(Debug)]
struct Pair {
    me: u8,
    leads: bool,
    deadline: LocalTime,
    store: BTreeMap<u8, u64>,
}

impl Pair {
    const HEARTBEAT: Span = Span::from_ms(20);

    /// Servers with higher numbers wait longer before they take over.
    fn timeout(me: u8) -> Span {
        Self::TIMEOUT.times(u64::from(me))
    }
}

impl Protocol for Pair {
    type Message = Message;
    type Operation = Operation;
    type Answer = Option<u64>;

    const NAME: &'static str = "pair";
    const COMMAND: &'static str = "cargo run -p protosim --example pair --";
    const MESSAGES: &'static [&'static str] = &["Heartbeat", "Copy"];
    const TIMEOUT: Span = Span::from_ms(100);
    const IS_LEADER: Option<fn(&Self) -> bool> = Some(|pair| pair.leads);

    fn boot(me: u8, _servers: u8, boot: &Boot) -> Self {
        let deadline = boot.now.plus(Self::timeout(me));
        Self { me, leads: false, deadline, store: BTreeMap::new() }
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match input {
            Input::Request { request, operation: Operation::Get(key) } if self.leads => {
                out.answer(request, self.store.get(&key).copied());
            }
            Input::Request { request, operation: Operation::Put(key, value) } if self.leads => {
                self.store.insert(key, value);
                out.send_all(&Message::Copy(key, value));
                out.answer(request, None);
            }
            Input::Message { from, message } => {
                if let Message::Copy(key, value) = message {
                    self.store.insert(key, value);
                }
                if from < self.me {
                    (self.leads, self.deadline) = (false, now.plus(Self::timeout(self.me)));
                }
            }
            Input::Deadline => {
                (self.leads, self.deadline) = (true, now.plus(Self::HEARTBEAT));
                out.send_all(&Message::Heartbeat);
            }
            _ => {}
        }
    }

    fn deadline(&self) -> Option<LocalTime> {
        Some(self.deadline)
    }

    fn message_kind(message: &Message) -> u8 {
        u8::from(matches!(message, Message::Copy(..)))
    }

    fn inspect(&self, fields: &mut Fields) {
        fields.add("store", format!("{:?}", self.store));
    }
}

fn draw(draw: &mut Draw) -> Operation {
    let key = draw.small(0, 1);
    if draw.chance_ppm(500_000) { Operation::Put(key, draw.unique()) } else { Operation::Get(key) }
}

fn key(operation: &Operation) -> u8 {
    let (Operation::Put(key, _) | Operation::Get(key)) = operation;
    *key
}

fn apply(stored: &mut Option<u64>, operation: &Operation) -> Option<u64> {
    match operation {
        Operation::Put(_, value) => stored.replace(*value).and(None),
        Operation::Get(_) => *stored,
    }
}

/// The test of the store.
fn test() -> Test<Pair> {
    protosim::test::<Pair>().operations(draw).model(key, apply).servers(2)
}

fn main() -> ExitCode {
    test().main()
}

#[cfg(test)]
mod tests {
    #[test]
    fn lost_writes_are_found() {
        let failed = super::test().seeds(0..50).shrink_runs(2_000).outcome().unwrap_err();
        let shrunk = failed.shrunk.as_ref().expect("a seed failed");
        assert!(shrunk.scenario.steps.len() <= 4, "{failed}");
    }

    /// One server that hears nothing for a while is enough.
    #[test]
    fn one_fault_loses_a_write() {
        let failed = super::test().explore(1).unwrap_err();
        let shrunk = failed.shrunk.as_ref().expect("a schedule failed");
        assert_eq!(shrunk.size.faults, 1, "{failed}");
    }
}
