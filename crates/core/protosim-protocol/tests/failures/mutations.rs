//! Mutation testing tells a weak test from a strong one.

use std::collections::BTreeMap;

use insta::assert_snapshot;
use protosim_engine::engine::Mutation;
use protosim_engine::scenario::Profile;
use protosim_harness::search::review::{Detection, Review};
use protosim_protocol::{Boot, Input, LocalTime, Output, Protocol, Test, test};

/// A counter on a single server: the last request and the last answer of each client, and the
/// count.
#[derive(Debug, Default)]
struct Counter(BTreeMap<u64, (u32, u64)>, u64);

impl Protocol for Counter {
    type Message = ();
    type Operation = u64;
    type Answer = u64;

    fn boot(_: u8, _: u8, _: &Boot) -> Self {
        Self::default()
    }

    fn step(&mut self, _: LocalTime, input: Input<'_, Self>, out: &mut Output<'_, '_, Self>) {
        let Input::Request { request, operation } = input else { return };
        let (last, answer) = self.0.entry(request.client).or_default();
        if *last < request.number {
            self.1 += operation;
            *last = request.number;
            *answer = self.1;
        }
        out.answer(request, *answer);
    }
}

const WRONG_ANSWERS: [Mutation; 2] = [Mutation::ExecutedTwice, Mutation::EarlierAnswer];

fn count(count: &mut u64, step: &u64) -> u64 {
    *count += step;
    *count
}

fn review(test: Test<Counter>) -> Review {
    test.servers(1).profile(Profile::Calm).seeds(0..10).mutate().expect("calm seeds pass")
}

/// The mistakes that are missed. The counter has no clock.
fn missed(test: Test<Counter>) -> Vec<Mutation> {
    review(test).missed().map(|tried| tried.mutation).collect()
}

#[test]
fn operations_that_change_nothing_hide_mistakes() {
    let adding = |step| test::<Counter>().operations(move |_| step).model(|_| (), count);
    assert_eq!(missed(adding(1)), []);
    assert_eq!(missed(adding(0)), WRONG_ANSWERS);
    assert_snapshot!(review(adding(0)));
}

#[test]
fn a_test_without_a_model_misses_wrong_answers() {
    let adding = test::<Counter>().operations(|_| 1);
    let test = adding.nondeterministic_model(|_| (), |(): &(), _, _| vec![()]);
    assert_eq!(missed(test), WRONG_ANSWERS);
}

/// The counter forgets everything in a crash, so some seeds fail by themselves.
#[test_kind::slow]
fn a_bug_of_the_code_does_not_count_as_a_noticed_mistake() {
    let test = test::<Counter>().operations(|_| 1).model(|_| (), count);
    let review = test.servers(1).seeds(0..60).mutate().unwrap();
    assert!(review.failing.is_some(), "{review}");
    let of = |mutation| review.of(mutation).unwrap().detection;
    assert_eq!(of(Mutation::ExecutedTwice), Detection::Noticed, "{review}");
    assert_eq!(of(Mutation::DiskLost), Detection::NoEffect, "{review}");
}
