//! The shrinker keeps a number of servers on which the operations depend.

use insta::assert_snapshot;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol};

use crate::SHRINK_RUNS;
use crate::redact::redact;

/// Each request is for one server. A server that has crashed answers none.
#[derive(Debug)]
struct Fragile {
    me: u8,
    has_crashed: bool,
}

impl Protocol for Fragile {
    type Message = ();
    type Operation = u8;
    type Answer = ();

    fn boot(me: u8, _: u8, boot: &Boot) -> Self {
        Self { me, has_crashed: boot.incarnation.number() > 0 }
    }

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        if let Input::Request { request, operation: server } = input
            && server == self.me
            && !self.has_crashed
        {
            out.answer(request, ());
        }
    }
}

#[test_kind::slow]
fn servers_that_a_test_sets_are_kept() {
    let test = protosim_protocol::test::<Fragile>()
        .operations(|draw| draw.small(0, 4))
        .model(|_| (), |(): &mut (), _| ())
        .servers(5)
        .shrink_runs(SHRINK_RUNS)
        .heal_all_servers();
    let failed = test.outcome().expect_err("a server crashes");
    let shrunk = failed.shrunk.as_ref().expect("a failure is shrunk");
    assert_eq!(shrunk.scenario.cluster.servers(), 5, "a client waits for no server:\n{failed}");
    assert_snapshot!(redact(&failed.text));
}

#[test]
fn crashes_can_be_turned_off() {
    let test = || {
        protosim_protocol::test::<Fragile>().no_clients().seeds(0..30).always(
            "never-crashes",
            |(): &mut (), servers| {
                if servers.latest().1.has_crashed { Err("it has crashed") } else { Ok(()) }
            },
        )
    };
    test().outcome().expect_err("a server crashes");
    test().no_crashes().outcome().unwrap();
}
