//! The report of a lost write names the operations, the clients, and the crash that lost the write.

#![expect(clippy::wildcard_enum_match_arm, reason = "the server needs few inputs")]

use insta::assert_snapshot;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol, Test, Token};

use crate::SHRINK_RUNS;
use crate::redact::redact;

/// A register that keeps the greatest number, so repeated requests are harmless. It answers a write
/// before it is durable.
#[derive(Debug, Default)]
struct Register {
    value: u64,
    is_ready: bool,
}

impl Protocol for Register {
    type Message = ();
    /// A number to write, or `None` to read.
    type Operation = Option<u64>;
    type Answer = u64;

    fn boot(_: u8, _: u8, _: &Boot) -> Self {
        Self::default()
    }

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match input {
            Input::Start | Input::Read { result: Err(_), .. } => out.read(Token(0), 0, 8),
            Input::Read { result: Ok(bytes), .. } => {
                let bytes = bytes.try_into().expect("eight bytes were requested");
                *self = Self { value: u64::from_le_bytes(bytes), is_ready: true };
            }
            Input::Request { request, operation } if self.is_ready => {
                if operation > Some(self.value) {
                    self.value = operation.unwrap_or_default();
                    out.write(Token(0), 0, &self.value.to_le_bytes());
                }
                out.answer(request, operation.unwrap_or(self.value));
            }
            _ => {}
        }
    }
}

fn test() -> Test<Register> {
    protosim_protocol::test::<Register>()
        .operations(|draw| draw.chance_ppm(500_000).then(|| draw.unique()))
        .model(
            |_| (),
            |value: &mut u64, operation| {
                *value = operation.unwrap_or_default().max(*value);
                operation.unwrap_or(*value)
            },
        )
        .servers(1)
        .shrink_runs(SHRINK_RUNS)
}

#[test_kind::slow]
fn lost_write_is_explained() {
    let failed = test().outcome().expect_err("a write is lost");
    // The causes must have the request, the step that answers too early, and the crash.
    assert_snapshot!(redact(&failed.text));
}

/// The scenario has another seed, and the report names the first one.
#[test]
fn shrinker_tries_other_seeds() {
    let failures =
        (0..10).filter_map(|part| test().seeds(part * 50..part * 50 + 50).outcome().err());
    let mut shrunk = failures.filter_map(|failed| failed.shrunk);
    let other = shrunk.find(|shrunk| shrunk.scenario.seed != shrunk.before.seed);
    let other = other.expect("one of them has a better seed");
    assert_eq!(other.outcome.seed, other.before.seed);
}
