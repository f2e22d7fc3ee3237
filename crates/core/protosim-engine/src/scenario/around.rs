//! Building blocks of `--profile around`, which mixes a stored scenario with a few drawn faults.
//!
//! A stored scenario reaches a rare situation in which a bug once hid, and the next bug is often
//! near it. A system joins the steps of [`situation`] with those of [`few`].

use super::Action;
use crate::engine::{Span, Stream, Time};
use crate::faults::{Gate, Step};

/// The largest number of drawn faults in a run.
const FAULTS_MAX: u64 = 8;

/// The steps of a stored scenario without its expectations.
///
/// Unless `keeps_requests` is set, a drawn workload replaces its requests. That workload may never
/// pause, so steps that wait for a settled cluster begin within two timeouts instead.
#[must_use]
pub fn situation<E: Clone>(
    stream: &mut Stream,
    steps: &[Step<Action<E>>],
    keeps_requests: bool,
    timeout: Span,
) -> Vec<Step<Action<E>>> {
    let mut kept = Vec::new();
    let mut removed: Option<Step<Action<E>>> = None;
    for step in steps {
        let mut step = step.clone();
        // A step that followed a removed one inherits its gate and its trigger.
        if let Some(before) = removed.take()
            && matches!(step.gate, Gate::After(_))
        {
            step.gate = before.gate;
            step.on = step.on.or(before.on);
        }
        if !keeps_requests && matches!(step.gate, Gate::Settled(_)) {
            step.gate = Gate::After(Span::from_ns(stream.within(0, timeout.times(2).as_ns())));
        }

        let is_kept = match step.action {
            Action::Fault(_) => true,
            Action::Request(_) => keeps_requests,
            Action::Expect(_) => false,
        };
        if is_kept {
            kept.push(step);
        } else {
            removed = Some(step);
        }
    }
    independent(kept)
}

/// Up to eight consecutive steps of a drawn run. The occurrence that each trigger waits for is
/// divided by `sooner`, to fit a shorter run.
#[must_use]
pub fn few<E>(
    stream: &mut Stream,
    drawn: Vec<Step<Action<E>>>,
    sooner: u32,
) -> Vec<Step<Action<E>>> {
    let count = usize::try_from(stream.magnitude(1, FAULTS_MAX + 1) - 1).expect("a small number");
    let first = stream.place(drawn.len().saturating_sub(count) + 1);
    let mut steps: Vec<_> = drawn.into_iter().skip(first).take(count).collect();
    for trigger in steps.iter_mut().filter_map(|step| step.on.as_mut()) {
        trigger.nth = trigger.nth.div_ceil(sooner);
    }
    independent(steps)
}

/// Gives the first step an absolute time, so that the list can be appended to any other.
fn independent<E>(mut steps: Vec<Step<Action<E>>>) -> Vec<Step<Action<E>>> {
    if let Some(Step { gate, .. }) = steps.first_mut()
        && let Gate::After(span) = *gate
    {
        *gate = Gate::At(Time::ZERO.plus(span));
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Seed;
    use crate::faults::{Fault, Selector, Settled, Trigger, WorldEventName};
    use crate::scenario::Request;

    const TIMEOUT: Span = Span::from_ms(100);

    /// A request, a crash after it, an expectation, and a restart after it.
    fn kept() -> Vec<Step<Action<()>>> {
        let node = Selector::new("r0");
        let operation = "get k".to_owned();
        let request = Action::Request(Request { from: Selector::new("c0"), operation });
        let crash = Action::Fault(Fault::Crash { node: node.clone() });
        let mut settled = Step::after(Span::ZERO, Action::Expect(()));
        settled.gate = Gate::Settled(Settled::Answered);
        let mut expected = Step::after(Span::from_ms(7), Action::Expect(()));
        expected.on = Some(Trigger::first(WorldEventName::Booted, ""));
        vec![
            Step::at(Time::ZERO.plus(Span::from_ms(5)), request),
            Step::after(Span::ZERO, crash),
            settled,
            expected,
            Step::after(Span::ZERO, Action::Fault(Fault::Restart { node })),
        ]
    }

    #[test]
    fn steps_take_the_place_of_removed_ones() {
        let steps = situation(&mut Seed::new(0).stream("around"), &kept(), false, TIMEOUT);
        let [crash, restart] = &steps[..] else { panic!("{steps:?}") };
        assert_eq!(crash.gate, Gate::At(Time::ZERO.plus(Span::from_ms(5))));
        assert!(matches!(restart.gate, Gate::After(wait) if wait <= TIMEOUT.times(2)));
        assert!(restart.on.is_some(), "it waits for what the expectation waited for");
    }

    #[test]
    fn steps_wait_for_the_answers_to_kept_requests() {
        let steps = situation(&mut Seed::new(0).stream("around"), &kept(), true, TIMEOUT);
        let [request, crash, restart] = &steps[..] else { panic!("{steps:?}") };
        assert!(matches!(request.action, Action::Request(_)));
        assert_eq!(crash.gate, Gate::After(Span::ZERO));
        assert_eq!(restart.gate, Gate::Settled(Settled::Answered));
    }

    #[test]
    fn drawn_faults_are_few() {
        let drawn: Vec<_> = std::iter::repeat_with(kept).take(20).flatten().collect();
        for number in 0..100 {
            let stream = &mut Seed::new(number).stream("around");
            let steps = few(stream, drawn.clone(), 1);
            assert!(steps.len() <= 8);
            assert!(!steps.first().is_some_and(|step| matches!(step.gate, Gate::After(_))));
            assert!(few(stream, kept(), 4).len() <= 5);
        }
    }
}
