//! The report of a late request names it, and says when it arrives.

use insta::assert_snapshot;
use protosim_engine::engine::PacketFault;
use protosim_engine::faults::Fault;
use protosim_engine::scenario::Action;
use protosim_harness::testing::Failed;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol};

use crate::SHRINK_RUNS;
use crate::redact::redact;

/// Server 0 answers all requests. It does not notice that a request is old.
#[derive(Debug)]
struct Register(u8, u64);

impl Protocol for Register {
    type Message = ();
    /// A number to write, or `None` to read.
    type Operation = Option<u64>;
    type Answer = u64;

    const IS_LEADER: Option<fn(&Self) -> bool> = Some(|_| false);

    fn boot(me: u8, _: u8, _: &Boot) -> Self {
        Self(me, 0)
    }

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        if let Input::Request { request, operation } = input
            && self.0 == 0
        {
            self.1 = operation.unwrap_or(self.1);
            out.answer(request, self.1);
        }
    }
}

fn failure_of(seed: u64) -> Option<Failed> {
    let test = protosim_protocol::test::<Register>()
        .operations(|draw| draw.chance_ppm(500_000).then(|| draw.unique()))
        .model(
            |_| (),
            |value: &mut u64, operation| {
                *value = operation.unwrap_or(*value);
                *value
            },
        );
    test.heal_all_servers().seeds(seed..seed + 1).shrink_runs(SHRINK_RUNS).outcome().err()
}

/// Either the network delays a packet by chance, or a fault holds it back.
#[test_kind::slow]
fn late_packets_are_named() {
    let mut delayed = false;
    let mut held = false;
    for failed in (0..100).filter_map(failure_of) {
        let shrunk = &failed.shrunk.as_ref().expect("a failure is shrunk").scenario;
        if shrunk.packet_faults.iter().any(|fault| matches!(fault.fault, PacketFault::Late { .. }))
        {
            assert!(failed.text.contains(" delayed to "), "{failed}");
            if !delayed {
                assert_snapshot!("delayed_packet", redact(&failed.text));
            }
            delayed = true;
        }
        if shrunk.steps.iter().any(|step| step.action == Action::Fault(Fault::DelayPacket {})) {
            assert!(failed.text.contains(" held back: "), "{failed}");
            if !held {
                assert_snapshot!("held_packet", redact(&failed.text));
            }
            held = true;
        }
        if delayed && held {
            return;
        }
    }
    panic!("a delayed packet: {delayed}, a packet that was held back: {held}");
}
