//! The test of docs/guides/rust-protocol.md, which finds a bug.

use protosim::{Boot, Draw, Input, LocalTime, Output, Protocol};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Operation {
    Write(u64),
    Read,
}

#[derive(Debug)]
struct Register(u64);

impl Protocol for Register {
    type Message = u64;
    type Operation = Operation;
    type Answer = u64;

    fn boot(_me: u8, _servers: u8, _boot: &Boot) -> Self {
        Self(0)
    }

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match input {
            Input::Request { request, operation } => {
                if let Operation::Write(value) = operation {
                    self.0 = value;
                    out.send_all(&value);
                }
                out.answer(request, self.0);
            }
            Input::Message { message, .. } => self.0 = message,
            _ => {}
        }
    }
}

fn draw(draw: &mut Draw) -> Operation {
    if draw.chance_ppm(500_000) { Operation::Write(draw.unique()) } else { Operation::Read }
}

#[test]
#[should_panic(expected = "linearizable")]
fn register_is_linearizable() {
    protosim::test::<Register>()
        .operations(draw)
        .model(
            |_| (), // the whole state is one part; a store returns the key of the operation
            |value: &mut u64, operation| {
                if let Operation::Write(new) = operation {
                    *value = *new;
                }
                *value
            },
        )
        .run();
}
