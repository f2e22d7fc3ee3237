//! The fragments and the names in the tables of the manual's pages on Rust protocols.

use std::hash::Hasher;

use protosim::{Boot, Fields, Input, LocalTime, Output, Protocol, Span};

#[derive(Debug)]
struct Member {
    term: u64,
    log: Vec<u64>,
    snapshot: Option<u64>,
}

impl Member {
    fn is_voter(&self) -> bool {
        true
    }

    fn has_peer(&self, _: u8) -> bool {
        false
    }

    fn peers(&self) -> usize {
        0
    }
}

impl Protocol for Member {
    type Message = u64;
    type Operation = u64;
    type Answer = u64;

    const NAME: &'static str = "raft";
    const MESSAGES: &'static [&'static str] = &["Term"];
    const TIMEOUT: Span = Span::from_secs(1);
    const CONNECTIONS: bool = true;
    const IS_LEADER: Option<fn(&Self) -> bool> = Some(|member| member.term > 0);

    fn boot(_me: u8, _servers: u8, boot: &Boot) -> Self {
        let _elections = boot.seed.stream("elections");
        Self { term: 0, log: Vec::new(), snapshot: None }
    }

    const DURABLE_BYTES: u32 = 4_000;

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match input {
            Input::Start => self.term = out.load().unwrap_or_default(),
            Input::Message { from, message: term } if term > self.term => {
                self.term = term;
                out.save_and_wait(&self.term);
                out.send(from, term); // leaves only when the term is durable
            }
            _ => {}
        }
    }

    fn abstract_state(&self, fields: &mut Fields) {
        fields.add("term", self.term);
        fields.add("log", self.log.len() as u64);
        fields.add("installs a snapshot", self.snapshot.is_some());
        fields.add("is a learner", !self.is_voter());
    }

    fn deadline(&self) -> Option<LocalTime> {
        None
    }

    fn inspect(&self, fields: &mut Fields) {
        fields.add("term", self.term);
    }

    fn message_kind(_: &u64) -> u8 {
        0
    }

    fn hash_message(message: &u64, hasher: &mut impl Hasher) {
        hasher.write_u64(*message);
    }

    fn is_important(_: &u64) -> bool {
        true
    }
}

fn effects(start: LocalTime, now: LocalTime, input: Input<'_, Member>, out: &mut Output<'_, '_, Member>) {
    let span = Span::from_secs(1);
    match input {
        Input::Timer { .. } => out.set_timer(protosim::Token(1), now.plus(span)),
        Input::Written { .. } => out.save(protosim::Token(2), &now.since(start).as_ms()),
        _ => {}
    }
    out.write(protosim::Token(3), 0, b"bytes");
    out.read(protosim::Token(4), 0, 5);
    out.write_and_wait(0, b"bytes");
    out.event("elected");
    out.log("a line");
    out.exit(span);
}

fn test() -> protosim::Test<Member> {
    protosim::test::<Member>()
        .no_clients()
        // The first argument is any state that the check wants to keep between steps.
        .always("not-its-own-peer", |(): &mut (), servers| {
            let (me, member) = servers.latest(); // the server that has just taken a step
            if member.has_peer(me) { Err("it lists itself") } else { Ok(()) }
        })
        .eventually("all-know-each-other", Span::from_secs(10), |servers| {
            let count = servers.connected().count();
            let knows_all = servers.connected().all(|(_, member)| member.peers() + 1 == count);
            if knows_all { Ok(()) } else { Err("some are missing") }
        })
}

fn settings() {
    let span = Span::from_secs(30);
    protosim::test::<Member>()
        .operations(|draw| draw.unique())
        .nondeterministic_model(|_| (), |state: &u64, _, _| vec![*state])
        .servers(3)
        .duration(span)
        .regressions("regressions")
        .sometimes("has-a-leader", |servers| servers.latest().1.term > 0)
        .no_crashes()
        .isolate_unhealed_servers()
        .heal_all_servers()
        .latency_max(span)
        .retry_after(span)
        .request_timeout(span)
        .progress_within(span)
        .run();
}

#[test]
fn register_is_linearizable() {
    test().run();
}

fn main() -> std::process::ExitCode {
    test().main()
}
