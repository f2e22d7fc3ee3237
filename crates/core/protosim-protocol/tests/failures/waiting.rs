//! The report of a cluster that waits forever shows what it repeats, what only a passing run does,
//! and from when on it was lost.

use insta::assert_snapshot;
use protosim_protocol::{Boot, Fields, Input, LocalTime, Output, Protocol, Request};

use crate::SHRINK_RUNS;
use crate::redact::redact;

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
    let test = test.servers(2).clients(1).heal_all_servers();
    let failed = test.seeds(2..20).shrink_runs(SHRINK_RUNS).outcome().unwrap_err();
    // The report must show the loop, the message that only the passing run has, and the decision.
    assert_snapshot!(redact(&failed.text));
}
