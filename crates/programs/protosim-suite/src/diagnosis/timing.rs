//! Tells a race from a margin of time, for a failure that needs delays.
//!
//! A stall does two things: it lets other threads overtake the held one, and it lets time pass.
//! While those threads have work, it only reorders them. The rest of it is a *pause*, in which
//! nothing happens except that timers expire. A race needs next to no pause, and a margin needs a
//! certain one.
//!
//! But so do many bugs. A failure is a margin only if longer pauses cause it too, and if its
//! shortest pause has no `aftermath`.

use protosim_cluster::circumstance::Circumstance;
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::Span;
use protosim_engine::faults::Fault;
use protosim_engine::format::wall;
use protosim_engine::run::Finding;

use super::aftermath::{Aftermath, TICK_SLACK, Timing};
use super::cause::IN_VAIN;
use super::simulator::Simulator;
use super::symptom::{Symptom, exceeded_default_timeout, has_crashed_or_hung};
use super::{Cause, CauseClass, Diagnosis, OTHER_SEEDS, late_nodes};

/// Linux may wake any thread this late, so holds of this length never count as a pause.
pub(super) const SHORTEST_HOLD: Span = Span::from_us(50);

/// Runtimes take naps of up to this length before they hand work to another thread.
pub(super) const RUNTIME_NAP: Span = Span::from_us(500);

/// The longest nap that CPython takes before it hands work to another thread. Its threads ask for
/// the interpreter's lock only after 5 ms.
const INTERPRETER_NAP: Span = Span::from_ms(8);

/// How exactly the length of the shortest hold is determined.
const PRECISION_PERCENT: u64 = 102;

/// A hold is multiplied by these to see whether longer ones fail too. One try is not enough: if
/// both a result and a timeout are ready, Go's `select` takes either.
const LONGER_HOLDS: std::ops::RangeInclusive<u64> = 2..=7;

/// The `scenario` with its holds cut to `percent` of their length, if it still has the `finding`,
/// or a worse one. A known margin then does not explain that failure.
pub(crate) fn below_margin(
    simulator: &mut dyn Simulator,
    mut scenario: Scenario,
    finding: &Finding,
    percent: u64,
) -> Option<Scenario> {
    change_holds(&mut scenario, |span| span.percent(percent).max(SHORTEST_HOLD));
    if simulator.has_interpreter(scenario.cluster.test.as_deref()) {
        scenario.cluster.circumstances.push(Circumstance::QuickSwitches);
    }
    let outcome = simulator.run(&scenario);
    let has_finding = outcome.findings().any(|found| found.is_form_of(finding));
    (has_finding || has_crashed_or_hung(&outcome, finding)).then_some(scenario)
}

/// What the holds of a failing scenario do to the test.
pub(super) enum Effect {
    /// The holds need next to no pause, and so only reorder the test's threads.
    Reordering,
    /// The holds fail the test for this cause other than reordering, such as a margin.
    Other(Cause),
}

impl Diagnosis<'_> {
    pub(super) fn timing(&mut self) -> Option<Cause> {
        self.remove_circumstances()?;
        self.separate_nodes_from_threads()?;
        if let Some(cause) = self.tick_between_readings() {
            return Some(cause);
        }
        // No timeout excuses the other kinds of failures.
        if self.symptom == Symptom::Hang {
            return Some(self.race());
        }
        if self.symptom != Symptom::FailedCheck {
            let race = self.race();
            // But the reader should know that the test crashes only after it has missed a deadline.
            let Some(trigger) = self.needed_pause() else { return Some(race) };
            return Some(Cause::new(race.class, Some(trigger), &self.plain_circumstances()));
        }
        match self.effect_of_holds(self.nap())? {
            Effect::Reordering => Some(self.reordering_only()),
            Effect::Other(cause) => Some(cause),
        }
    }

    /// The pause that the failure needs, as a condition. `None` if a reordering is enough, or if
    /// the time runs out first.
    fn needed_pause(&mut self) -> Option<String> {
        let longest = longest_hold(&self.best);
        let nap = self.nap();
        if longest <= nap || self.try_holds(nap)? || !self.try_holds(longest)? {
            return None;
        }
        let passing_hold = self.shorten_pause()?;
        let hold = longest_hold(&self.best);
        (self.pause > nap && passing_hold.times(2) >= hold)
            .then(|| condition(late_nodes::delay(&self.best), hold, self.pause))
    }

    /// Shortens the holds of the best scenario. A pause of up to `nap` counts as a reordering.
    pub(super) fn effect_of_holds(&mut self, nap: Span) -> Option<Effect> {
        let longest = longest_hold(&self.best);
        if longest <= SHORTEST_HOLD || self.try_holds(SHORTEST_HOLD)? {
            if self.may_race() {
                return Some(Effect::Reordering);
            }
            return Some(Effect::Other(self.randomness()));
        }

        let undelayed = self.last_pass.unwrap_or_default();
        if !self.try_holds(nap)? && !self.try_holds(longest)? {
            return None;
        }
        let passing_hold = if self.pause > nap { self.shorten_pause() } else { None };
        self.last_pass = self.last_pass.map(|closest| closest.with_waits_of(&undelayed));
        // The latest experiments are the two closest ones on either side of the margin.
        let aftermath = self.aftermath(Span::ZERO);
        let passing = self.last_pass;
        tracing::debug!(?passing, failing = ?self.last_failure, "compared the closest runs");
        let short_wait = self.last_failure.and_then(|failing| failing.extra_wait(&passing?));
        let is_within_tick = self.aftermath(TICK_SLACK).is_none();
        let hold = longest_hold(&self.best);
        if self.pause <= nap || hold <= nap && !self.fails_with_longer_holds()? {
            return Some(Effect::Reordering);
        }
        let aftermath = match (aftermath, short_wait, passing) {
            (None, Some(wait), Some(passing)) if self.outlasts_longer_holds(wait, &passing)? => {
                Some(Aftermath::Stuck(wait))
            }
            _ => aftermath,
        };

        let trigger = condition(late_nodes::delay(&self.best), hold, self.pause);
        let (class, consequence) = if let Some(aftermath) = aftermath {
            consequence(aftermath)
        } else if self.has_seen_worse {
            let condition = format!("{trigger}, and crashes or hangs in a similar run");
            let needed = self.plain_circumstances();
            return Some(Effect::Other(Cause::new(CauseClass::Unknown, Some(condition), &needed)));
        } else if longest < hold.times(2) && self.needs_exact_hold()? {
            if let Some(cause) = self.shifted_phase() {
                return Some(Effect::Other(cause));
            }
            // Several holds that all grow may also delay the thread that must come second.
            if self.pause >= hold.times(2)
                && let Some(cause) = self.lateness()
            {
                return Some(Effect::Other(cause));
            }
            (CauseClass::Race, "but not for longer".to_owned())
        } else {
            // A long pause breaks a deadline even if a much shorter one would show a bug. So if the
            // time has run out far from the margin, the cause is unknown.
            let is_near_margin = passing_hold?.times(2) >= hold;
            let margin = is_near_margin.then(|| self.margin(trigger))?;
            // Such a pause has only moved the test to the tick.
            let class = if self.needs_tick() { CauseClass::Clock } else { margin.class };
            return Some(Effect::Other(Cause { class, ..margin }));
        };
        let mut cause = Cause::new(class, Some(trigger), &self.plain_circumstances());
        if is_within_tick && self.needs_tick() {
            return Some(Effect::Other(Cause { class: CauseClass::Clock, ..cause }));
        }
        cause.condition += &format!(", {consequence}");
        Some(Effect::Other(cause))
    }

    /// Whether a short `wait` that the `passing` run lacks also follows a much longer pause.
    ///
    /// A deadline that the pause has broken then runs out during the pause, and the wait is gone. A
    /// test that has lost a wake-up still waits for its whole timeout, however short that is.
    fn outlasts_longer_holds(&mut self, wait: Span, passing: &Timing) -> Option<bool> {
        let longer =
            self.changed(|scenario| change_holds(scenario, |span| span.plus(wait).times(2)));
        if !self.fails(&longer)? {
            return Some(false);
        }
        Some(self.last_failure.is_some_and(|failing| failing.extra_wait(passing).is_some()))
    }

    /// The cause of a failure that needs next to no pause.
    fn reordering_only(&mut self) -> Cause {
        self.reliance_on_loopback()
            .or_else(|| self.shifted_phase())
            .or_else(|| self.lateness())
            .unwrap_or_else(|| self.race())
    }

    fn margin(&self, condition: String) -> Cause {
        // A test that needs most of that timeout by itself does have a narrow margin.
        let timeout = exceeded_default_timeout(self.finding);
        let fails_any_test = timeout.is_some_and(|timeout| self.pause.times(2) >= timeout);
        let class = if fails_any_test { CauseClass::RunnerTimeout } else { CauseClass::Margin };
        let cause = Cause::new(class, Some(condition), &self.plain_circumstances());
        Cause { pause: Some(self.pause), ..cause }
    }

    /// Whether the test passes again if the holds are longer. A deadline would still be missed, so
    /// the failure then needs two events to coincide.
    fn needs_exact_hold(&mut self) -> Option<bool> {
        for factor in LONGER_HOLDS {
            let longer = self.changed(|scenario| change_holds(scenario, |span| span.times(factor)));
            let outcome = self.run(&longer)?;
            if !self.has_passed(&outcome) {
                return Some(false);
            }
        }
        Some(true)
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
    pub(super) fn nap(&self) -> Span {
        if !self.has_rivals() {
            return SHORTEST_HOLD;
        }
        if self.has_interpreter() { INTERPRETER_NAP } else { RUNTIME_NAP }
    }

    pub(super) fn has_interpreter(&self) -> bool {
        self.simulator.has_interpreter(self.best.cluster.test.as_deref())
    }

    /// Tries the best scenario with no hold longer than `limit`.
    fn try_holds(&mut self, limit: Span) -> Option<bool> {
        self.try_change(|scenario| change_holds(scenario, |span| span.min(limit)))
    }

    /// Removes the stalls that the failure does not need, and shortens the others. Returns the
    /// longest hold that is known to be too short for the failure.
    fn shorten_pause(&mut self) -> Option<Span> {
        for index in (0..self.best.steps.len()).rev() {
            if matches!(self.best.steps[index].action.fault(), Some(Fault::Stall { .. })) {
                self.try_change(|scenario| drop(scenario.steps.remove(index)))?;
            }
        }
        Some(bisect(SHORTEST_HOLD, longest_hold(&self.best), |limit| self.try_holds(limit)))
    }
}

/// The class of a failure whose pause has an aftermath, and the end of its sentence.
fn consequence(aftermath: Aftermath) -> (CauseClass, String) {
    let (class, text, span) = match aftermath {
        Aftermath::Stuck(span) => (CauseClass::Hang, "all threads then wait for at least", span),
        Aftermath::Overdue(span) => (CauseClass::Race, IN_VAIN, span),
        Aftermath::Delayed(span) => (CauseClass::Unknown, "the error follows only after", span),
    };
    (class, format!("and {text} {}", wall(span.as_ns())))
}

/// Several short holds may add up to the pause, or one hold may also cover some work.
fn condition(delay: &str, hold: Span, pause: Span) -> String {
    let length = milliseconds(pause.max(hold));
    if pause < hold.times(2) {
        return format!("if {delay} for {length}");
    }
    // Perhaps only one of these holds matters, so the sum alone would overstate the margin.
    format!("if {delay} for {length}, in steps of {}", milliseconds(hold))
}

pub(super) fn change_holds(scenario: &mut Scenario, change: impl Fn(Span) -> Span) {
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
/// step takes their geometric mean. Returns the longest span that has passed, even if the time has
/// run out.
fn bisect(
    mut passing: Span,
    mut failing: Span,
    mut fails: impl FnMut(Span) -> Option<bool>,
) -> Span {
    while failing > passing.percent(PRECISION_PERCENT) {
        let middle = Span::from_ns(passing.as_ns().isqrt() * failing.as_ns().isqrt());
        if middle <= passing {
            break;
        }
        match fails(middle) {
            Some(true) => failing = middle,
            Some(false) => passing = middle,
            None => break,
        }
    }
    passing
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
        let text =
            |hold, pause| condition("a thread pauses", Span::from_ms(hold), Span::from_ms(pause));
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
