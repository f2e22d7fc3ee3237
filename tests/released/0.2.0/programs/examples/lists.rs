//! Two lists that change together. Followers answer reads from a copy, which may be old, but must
//! never show half of a transaction.
//!
//! ```text
//! cargo run -p protosim --example lists -- sweep --seeds 0..100 --profile calm
//! ```

#![expect(clippy::wildcard_enum_match_arm, reason = "the lists need neither a disk nor a clock")]

use std::collections::BTreeMap;
use std::process::ExitCode;

use protosim::{
    Access, Accesses, Boot, Draw, Input, Level, LocalTime, Output, Profile, Protocol, Test,
};

type Pair = [Vec<u64>; 2];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Operation {
    /// Appends the number to both lists.
    Append(u64),
    /// Reads both lists.
    Read,
}

/// Server 0 leads. With `TORN`, it copies the lists to its followers after each append, and not
/// after each transaction.
#[derive(Debug)]
struct Lists<const TORN: bool> {
    me: u8,
    lists: Pair,
    /// The number of the last append of each client.
    appended: BTreeMap<u64, u32>,
}

impl<const TORN: bool> Protocol for Lists<TORN> {
    type Message = Pair;
    type Operation = Operation;
    type Answer = Pair;

    const NAME: &'static str = "lists";
    const COMMAND: &'static str = "cargo run -p protosim --example lists --";
    const MESSAGES: &'static [&'static str] = &["Copy"];
    const IS_LEADER: Option<fn(&Self) -> bool> = Some(|server| server.me == 0);

    fn boot(me: u8, _servers: u8, _boot: &Boot) -> Self {
        Self { me, lists: Pair::default(), appended: BTreeMap::new() }
    }

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        match input {
            Input::Request { request, operation: Operation::Read } => {
                out.answer(request, self.lists.clone());
            }
            Input::Request { request, operation: Operation::Append(number) } if self.me == 0 => {
                let last = self.appended.entry(request.client).or_default();
                if *last < request.number {
                    *last = request.number;
                    let [first, second] = &mut self.lists;
                    first.push(number);
                    if TORN {
                        let half = [first.clone(), second.clone()];
                        out.send_all(&half);
                    }
                    second.push(number);
                    out.send_all(&self.lists);
                }
                out.answer(request, Pair::default());
            }
            // Copies may arrive out of order.
            Input::Message { message, .. }
                if message.concat().len() > self.lists.concat().len() =>
            {
                self.lists = message;
            }
            _ => {}
        }
    }
}

fn draw(draw: &mut Draw) -> Operation {
    if draw.chance_ppm(500_000) { Operation::Append(draw.unique()) } else { Operation::Read }
}

/// What a transaction did to each list.
fn accesses(operation: &Operation, answer: Option<&Pair>) -> Accesses {
    Ok(match (operation, answer) {
        (Operation::Append(number), _) => [0, 1].map(|list| (list, Access::Append(*number))).into(),
        (Operation::Read, Some(lists)) => {
            (0..).zip(lists.iter().cloned().map(Access::List)).collect()
        }
        (Operation::Read, None) => Vec::new(),
    })
}

/// The test of the lists. Server 0 has no disk, so nothing fails.
fn test<const TORN: bool>(level: Level) -> Test<Lists<TORN>> {
    let test = protosim::test().operations(draw).transactions(level, accesses);
    test.profile(Profile::Calm).heal_all_servers()
}

fn main() -> ExitCode {
    test::<true>(Level::Serializable).main()
}

#[cfg(test)]
mod tests {
    use protosim::Level;

    #[test]
    fn whole_copies_are_serializable() {
        super::test::<false>(Level::Serializable).seeds(0..30).run();
    }

    #[test]
    fn half_a_transaction_is_found() {
        let failed = super::test::<true>(Level::Serializable).seeds(0..30).outcome().unwrap_err();
        assert!(failed.to_string().contains("G-single"), "{failed}");
    }
}
