//! What a server does after [`Output::write_and_wait`] happens only once the bytes are durable.

#![expect(clippy::wildcard_enum_match_arm, reason = "the server needs few inputs")]

use std::collections::BTreeMap;

use insta::assert_snapshot;
use protosim_engine::engine::Mutation;
use protosim_harness::search::review::Detection;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol, Span, Test, Token};
use test_effort::quick_or_full;

use crate::SHRINK_RUNS;
use crate::redact::redact;

/// Counts on its disk, and tells the others how far it is.
#[derive(Debug)]
struct Tally {
    waits: bool,
    /// The durable count, once it is known.
    count: Option<u64>,
    /// What the others have told.
    told: BTreeMap<u8, u64>,
}

impl Protocol for Tally {
    type Message = u64;
    type Operation = ();
    type Answer = ();

    fn boot(_: u8, _: u8, _: &Boot) -> Self {
        Self { waits: true, count: None, told: BTreeMap::new() }
    }

    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match input {
            Input::Start | Input::Read { result: Err(_), .. } => out.read(Token(0), 0, 8),
            Input::Read { result: Ok(bytes), .. } => {
                let bytes = bytes.try_into().expect("eight bytes were requested");
                self.count = Some(u64::from_le_bytes(bytes));
                out.set_timer(Token(1), now);
            }
            Input::Timer { .. } => {
                let count = self.count.unwrap_or_default() + 1;
                self.count = Some(count);
                if self.waits {
                    out.write_and_wait(0, &count.to_le_bytes());
                } else {
                    out.write(Token(0), 0, &count.to_le_bytes());
                }
                out.send_all(&count);
                out.set_timer(Token(1), now.plus(Span::from_ms(10)));
                if count.is_multiple_of(20) {
                    out.exit(Span::from_ms(30));
                }
            }
            Input::Message { from, message } => {
                let known = self.told.entry(from).or_default();
                *known = message.max(*known);
            }
            _ => {}
        }
    }
}

fn without_invariant(waits: bool) -> Test<Tally> {
    protosim_protocol::test::<Tally>()
        .boot(move |me, servers, boot| Tally { waits, ..Tally::boot(me, servers, boot) })
        .no_clients()
}

fn test(waits: bool) -> Test<Tally> {
    without_invariant(waits).always("told-is-durable", |told: &mut BTreeMap<u8, u64>, servers| {
        let (me, server) = servers.latest();
        for (peer, count) in &server.told {
            let known = told.entry(*peer).or_default();
            *known = *count.max(known);
        }
        match (server.count, told.get(&me)) {
            (Some(count), Some(told)) if count < *told => Err(format!("{told} was told")),
            _ => Ok(()),
        }
    })
}

#[test]
fn what_was_told_is_durable() {
    test(true).seeds(0..quick_or_full(20, 100)).run();
}

#[test]
fn telling_too_early_is_found() {
    let failed = test(false).seeds(0..100).shrink_runs(SHRINK_RUNS).outcome().unwrap_err();
    assert_snapshot!(redact(&failed.text));
}

#[test_kind::slow]
fn mutate_misses_lost_writes_without_the_invariant() {
    for (test, expected) in
        [(test(true), Detection::Noticed), (without_invariant(true), Detection::Missed)]
    {
        let review = test.seeds(0..10).mutate().unwrap();
        for mutation in [Mutation::DurableTooEarly, Mutation::LastWriteLost, Mutation::DiskLost] {
            assert_eq!(review.of(mutation).unwrap().detection, expected, "{review}");
        }
    }
}
