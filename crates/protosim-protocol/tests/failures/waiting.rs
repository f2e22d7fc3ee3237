//! The report of a cluster that waits forever shows what it repeats, what only a passing run does,
//! and from when on it was lost.

use protosim_protocol::{Boot, Fields, Input, LocalTime, Output, Protocol, Request};

/// r0 replies to a request when r1 has confirmed it. It never asks twice.
#[derive(Debug)]
struct Asker {
    is_first: bool,
    open: Option<Request>,
    confirmed: u64,
}

#[derive(Clone, Debug, Hash)]
enum Message {
    Ask,
    Confirm,
}

impl Protocol for Asker {
    type Message = Message;
    type Operation = ();
    type Answer = ();

    fn boot(me: u8, _: u8, _: &Boot) -> Self {
        Self { is_first: me == 0, open: None, confirmed: 0 }
    }

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        if let Input::Request { request, .. } = input
            && self.is_first
            && self.open.is_none()
        {
            self.open = Some(request);
            out.send(1, Message::Ask);
        } else if let Input::Message { from, message } = input {
            match (message, self.open.take()) {
                (Message::Ask, _) => out.send(from, Message::Confirm),
                (Message::Confirm, Some(request)) => {
                    self.confirmed += 1;
                    out.answer(request, ());
                }
                (Message::Confirm, None) => {}
            }
        }
    }

    fn inspect(&self, fields: &mut Fields) {
        fields.add("confirmed", self.confirmed);
    }
}

#[test]
fn a_message_that_is_never_sent_again_is_explained() {
    let test =
        protosim_protocol::test::<Asker>().operations(|_| ()).model(|()| (), |(): &mut (), ()| ());
    let failed = test.servers(2).clients(1).heal_all_servers().seeds(0..20).outcome().unwrap_err();
    let text = &failed.text;
    let (causes, passing) = text.split_once("Only that run has:").expect(text);
    let is_loop = |line: &str| line.contains("r0 ← c0 Request (): no visible effect; ");
    assert!(causes.lines().any(|line| is_loop(line) && line.contains(" times since ")), "{text}");
    assert!(passing.contains("r0 ← r1 Confirm: confirmed "), "{text}");
    assert!(text.contains("\n  Decided at "), "{text}");
}
