//! The report of a request that is executed twice shows both executions.

use insta::assert_snapshot;
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol};

use crate::SHRINK_RUNS;
use crate::redact::redact;

/// Server 0 counts requests. It does not notice that one is repeated.
#[derive(Debug)]
struct Counter(u8, u64);

impl Protocol for Counter {
    type Message = ();
    type Operation = ();
    type Answer = u64;

    fn boot(me: u8, _: u8, _: &Boot) -> Self {
        Self(me, 0)
    }

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        if let (0, Input::Request { request, .. }) = (self.0, input) {
            self.1 += 1;
            out.answer(request, self.1);
        }
    }
}

#[test_kind::slow]
fn both_executions_are_shown() {
    let count = |count: &mut u64, (): &()| {
        *count += 1;
        *count
    };
    let failure_of = |seed| {
        let test = protosim_protocol::test::<Counter>().operations(|_| ()).model(|_| (), count);
        test.heal_all_servers().seeds(seed..seed + 1).shrink_runs(SHRINK_RUNS).outcome().err()
    };
    // A crash that loses the count is another failure.
    let failures = (0..20).filter_map(failure_of).filter(|failed| !failed.text.contains("crashes"));
    let failures: Vec<_> = failures.take(3).collect();
    assert_eq!(failures.len(), 3);
    assert_snapshot!(redact(&failures[0].text));
    for failed in failures {
        let words = failed.text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains("the same request as at"), "{failed}");
        assert!(failed.text.matches("r0 ← c").count() >= 2, "{failed}");
    }
}
