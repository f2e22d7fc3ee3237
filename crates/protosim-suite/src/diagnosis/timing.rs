//! Tells a race from a margin of time, for a failure that needs delays.
//!
//! A stall does two things: it lets other threads overtake the held one, and it lets time pass.
//! While those threads have work, it only reorders them. The rest of it is a *pause*, in which
//! nothing happens except that timers expire. A race needs next to no pause, and a margin needs a
//! certain one.

use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::Span;
use protosim_engine::faults::Fault;

use super::{Cause, CauseClass, Diagnosis, OTHER_SEEDS};

/// Linux may wake any thread this late, so holds of this length never count as a pause.
const SHORTEST_HOLD: Span = Span::from_us(50);

/// Runtimes take naps of up to this length before they hand work to another thread.
const RUNTIME_NAP: Span = Span::from_us(500);

/// The same for CPython, whose threads ask for the interpreter's lock only after 5 ms.
const INTERPRETER_NAP: Span = Span::from_ms(8);

/// How exactly the length of the shortest hold is determined.
const PRECISION_PERCENT: u64 = 102;

impl Diagnosis<'_> {
    pub(super) fn timing(&mut self) -> Option<Cause> {
        self.remove_circumstances()?;
        // No timeout excuses the other kinds of failures.
        if !self.is_assertion() {
            return Some(self.race());
        }
        let longest = longest_hold(&self.best);
        if longest <= SHORTEST_HOLD || self.try_holds(SHORTEST_HOLD)? {
            return Some(if self.may_race() { self.race() } else { self.randomness() });
        }

        // From here on, there is an answer even if the time runs out.
        let nap = self.nap();
        if !self.try_holds(nap)? && !self.try_holds(longest)? {
            return None;
        }
        if self.pause > nap {
            self.shorten_pause();
        }
        let has_short_holds = longest_hold(&self.best) <= nap;
        if self.pause <= nap || has_short_holds && self.fails_with_longer_holds() == Some(false) {
            return Some(self.race());
        }
        let condition = condition(longest_hold(&self.best), self.pause);
        let cause = Cause::new(CauseClass::Margin, Some(condition), &self.plain_circumstances());
        Some(Cause { pause: Some(self.pause), ..cause })
    }

    /// Short holds that add up to a pause may only have shifted the schedule. If their sum
    /// matters, a larger one fails under most other schedules too.
    fn fails_with_longer_holds(&mut self) -> Option<bool> {
        let mut failures = 0;
        for number in 0..OTHER_SEEDS {
            let longer = self.changed(|scenario| {
                scenario.seed = scenario.seed.derive("diagnosis", number);
                change_holds(scenario, |span| span.times(number + 2));
            });
            // A longer pause may break an earlier assertion.
            let outcome = self.run(&longer)?;
            let has_failed_alone = longer.cluster.test.is_some() && outcome.finding().is_some();
            failures += u64::from(has_failed_alone || self.has_finding(&outcome));
        }
        tracing::debug!(failures, "tried longer holds");
        Some(2 * failures >= OTHER_SEEDS)
    }

    /// The longest pause that a mere reordering may need.
    fn nap(&self) -> Span {
        let has_interpreter = self.simulator.has_interpreter(self.best.cluster.test.as_deref());
        if has_interpreter { INTERPRETER_NAP } else { RUNTIME_NAP }
    }

    /// Tries the best scenario with no hold longer than `limit`.
    fn try_holds(&mut self, limit: Span) -> Option<bool> {
        self.try_change(|scenario| change_holds(scenario, |span| span.min(limit)))
    }

    /// Removes the stalls that the failure does not need, and shortens the others.
    fn shorten_pause(&mut self) -> Option<()> {
        for index in (0..self.best.steps.len()).rev() {
            if matches!(self.best.steps[index].action.fault(), Some(Fault::Stall { .. })) {
                self.try_change(|scenario| drop(scenario.steps.remove(index)))?;
            }
        }
        bisect(SHORTEST_HOLD, longest_hold(&self.best), |limit| self.try_holds(limit))
    }
}

/// Several short holds may add up to the pause, or one hold may also cover some work.
fn condition(hold: Span, pause: Span) -> String {
    let length = milliseconds(pause.max(hold));
    if pause < hold.times(2) {
        return format!("if a thread pauses for {length}");
    }
    // Perhaps only one of these holds matters, so the sum alone would overstate the margin.
    format!("if a thread pauses for {length}, in steps of {}", milliseconds(hold))
}

fn change_holds(scenario: &mut Scenario, change: impl Fn(Span) -> Span) {
    for step in &mut scenario.steps {
        if let Some(Fault::Stall { span, .. }) = step.action.fault_mut() {
            *span = change(*span);
        }
    }
}

fn longest_hold(scenario: &Scenario) -> Span {
    let spans = scenario.steps.iter().filter_map(|step| {
        let Fault::Stall { span, .. } = step.action.fault()? else { return None };
        Some(*span)
    });
    spans.max().unwrap_or_default()
}

/// Closes in on the shortest span that `fails`. The limits differ by orders of magnitude, so each
/// step takes their geometric mean.
fn bisect(
    mut passing: Span,
    mut failing: Span,
    mut fails: impl FnMut(Span) -> Option<bool>,
) -> Option<()> {
    while failing > passing.percent(PRECISION_PERCENT) {
        let middle = Span::from_ns(passing.as_ns().isqrt() * failing.as_ns().isqrt());
        if middle <= passing {
            break;
        }
        if fails(middle)? {
            failing = middle;
        } else {
            passing = middle;
        }
    }
    Some(())
}

/// A span with two significant digits, or at least to a tenth of a millisecond.
fn milliseconds(span: Span) -> String {
    let tenths = (span.as_ns() + 50_000) / 100_000;
    if tenths < 100 {
        return format!("{}.{} ms", tenths / 10, tenths % 10).replace(".0 ", " ");
    }
    let unit = 10_u64.pow(tenths.ilog10() - 1);
    format!("{} ms", (tenths + unit / 2) / unit * unit / 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sum_of_many_holds_comes_with_their_length() {
        let text = |hold, pause| condition(Span::from_ms(hold), Span::from_ms(pause));
        assert_eq!(text(16, 15), "if a thread pauses for 16 ms");
        assert_eq!(text(16, 237), "if a thread pauses for 240 ms, in steps of 16 ms");
    }

    #[test]
    fn ten_runs_find_a_margin_to_two_digits() {
        for (margin_us, text) in [(1_500, "1.5 ms"), (10_000, "10 ms"), (1_000_000, "1000 ms")] {
            let mut shortest = Span::from_ms(1_500);
            let mut runs = 0;
            bisect(SHORTEST_HOLD, shortest, |span| {
                runs += 1;
                let fails = span >= Span::from_us(margin_us);
                if fails {
                    shortest = span;
                }
                Some(fails)
            });
            assert_eq!(milliseconds(shortest), text);
            assert!(runs <= 10, "{runs}");
        }
    }
}
