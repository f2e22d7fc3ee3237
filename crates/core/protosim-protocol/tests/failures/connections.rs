//! Connections deliver messages in order and lose none, until they break. A cluster needs no
//! clients.

#![expect(clippy::wildcard_enum_match_arm, reason = "a server without clients and disk")]

use std::collections::{BTreeMap, BTreeSet};

use insta::assert_snapshot;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol, Servers, Span, Test, Token};

use crate::SHRINK_RUNS;
use crate::redact::redact;

/// Counts for each of its peers. A message has the number of its connection and the next number.
#[derive(Debug, Default)]
struct Counter {
    /// The newest connection of each peer, and the last number that was sent.
    sent: BTreeMap<u8, (u32, u32)>,
    /// The last number that came over each connection.
    received: BTreeMap<(u8, u32), u32>,
    open: BTreeSet<(u8, u32)>,
    gap: Option<String>,
}

const TICK: Span = Span::from_ms(5);

impl Protocol for Counter {
    type Message = (u32, u32);
    type Operation = ();
    type Answer = ();

    const CONNECTIONS: bool = true;

    fn boot(_: u8, _: u8, _: &Boot) -> Self {
        Self::default()
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match input {
            Input::Start => out.set_timer(Token(0), now.plus(TICK)),
            Input::Timer { .. } => {
                for (peer, (connection, number)) in &mut self.sent {
                    *number += 1;
                    out.send(*peer, (*connection, *number));
                }
                out.set_timer(Token(0), now.plus(TICK));
            }
            Input::Connected { peer, connection } => {
                self.sent.insert(peer, (connection, 0));
                self.open.insert((peer, connection));
            }
            Input::Disconnected { peer, connection } => {
                self.open.remove(&(peer, connection));
            }
            Input::Message { from, message: (connection, number) } => {
                let last = self.received.entry((from, connection)).or_default();
                if number != *last + 1 || !self.open.contains(&(from, connection)) {
                    self.gap = Some(format!("{number} follows {last} on {connection}"));
                }
                *last = number;
            }
            _ => {}
        }
    }
}

fn is_complete(servers: &Servers<'_, Counter>) -> Result<(), String> {
    let connected: Vec<u8> = servers.connected().map(|(number, _)| number).collect();
    for (me, server) in servers.connected() {
        let has = |peer: &u8| *peer == me || server.open.iter().any(|(other, _)| other == peer);
        if let Some(peer) = connected.iter().find(|peer| !has(peer)) {
            return Err(format!("r{me} has no connection to r{peer}"));
        }
    }
    Ok(())
}

fn test() -> Test<Counter> {
    protosim_protocol::test::<Counter>()
        .no_clients()
        .always("no-gap", |(): &mut (), servers| servers.latest().1.gap.clone().map_or(Ok(()), Err))
        .eventually("all-connected", Span::from_secs(2), is_complete)
}

#[test_kind::slow]
fn connections_have_no_gaps_and_come_back() {
    test()
        .sometimes("two-connections-to-one-peer", |servers| {
            let open = &servers.latest().1.open;
            open.iter().any(|(peer, _)| open.iter().filter(|(other, _)| other == peer).count() > 1)
        })
        .run();
}

#[test]
fn property_that_does_not_come_true_is_reported() {
    let failed = test()
        .eventually("more-than-all", Span::from_secs(1), |servers| {
            let count = servers.running().count();
            if count > usize::from(servers.count()) { Ok(()) } else { Err("too few") }
        })
        .seeds(0..1)
        .shrink_runs(SHRINK_RUNS)
        .outcome()
        .unwrap_err();
    assert_snapshot!(redact(&failed.text));
}
