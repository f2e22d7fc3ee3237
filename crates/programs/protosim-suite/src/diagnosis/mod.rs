//! Finds the cause of a flaky test by experiment.
//!
//! A failing scenario varies many things at once. Each experiment takes one of them away, and keeps
//! the result if the test still fails in the same way. The cause is what remains:
//!
//! | what remains | class |
//! |---|---|
//! | a test that runs at the same time | a race: see `neighbor` |
//! | only the phase of the clocks | clock: see `phase` |
//! | a schedule or stalls | a race or a margin: see `timing`, `lateness` and `late_nodes` |
//! | other tests, or their absence | order: see `order` |
//! | a [`Circumstance`] | the class of that |
//! | only the seed | a race if another interleaving passes, and otherwise randomness |
//!
//! That is only the trigger of the failure, and its consequence takes precedence. A `symptom` such
//! as a panic makes it a crash, and the `aftermath` of a pause may show a hang or a race.
//!
//! `triage` chooses the failures that get experiments, and `simulator` makes their runs. Without the
//! time for those, a `probable_margin` stays unconfirmed.
//!
//! The caller ends the experiments by cancelling their runs. A function returns `None` if that
//! leaves its question open.

mod aftermath;
mod cause;
mod late_nodes;
mod lateness;
mod native;
mod neighbor;
mod order;
mod phase;
mod probable_margin;
mod simulator;
mod symptom;
#[cfg(test)]
mod tests;
mod timing;
mod triage;

use protosim_cluster::circumstance::{Circumstance, SECOND};
use protosim_cluster::config::{Config, Reordering};
use protosim_cluster::scenario::{Order, Scenario};
use protosim_cluster::suite::{CalmResult, Inventory, TestProfile, TestResults, Variation};
use protosim_engine::engine::Span;
use protosim_engine::run::{Finding, Outcome, Verdict};

use self::aftermath::{Aftermath, CHANCE_SLACK, TICK_SLACK, Timing};
pub(crate) use self::cause::Cause;
pub use self::cause::CauseClass;
pub(crate) use self::probable_margin::is_probable_margin;
pub(crate) use self::simulator::ClusterSimulator;
use self::simulator::Simulator;
use self::symptom::has_crashed_or_hung;
pub(crate) use self::symptom::{Symptom, error_line};
pub(crate) use self::timing::below_margin;
pub(crate) use self::triage::{Attempt, Candidate, Triage};
use crate::queue::BASIC_SCHEDULES;

/// A result that this many other seeds share does not depend on the seed.
const OTHER_SEEDS: u64 = 4;

/// If a test runs alone, a result that this many other seeds share does not depend on the seed.
/// Such runs are cheap.
const ALONE_SEEDS: u64 = 8;

/// A failure that survives this many other interleavings is no race.
const INTERLEAVINGS: u32 = 8;

/// The hash seeds that are compared with a suspect one.
const HASH_SEEDS: std::ops::RangeInclusive<u32> = 1..=5;

/// Finds the causes of the failures in one suite.
pub(crate) struct Diagnoser<'a> {
    config: &'a Config,
    inventory: &'a Inventory,
    /// The tests on which the results of others have turned out to depend, the latest one last.
    culprits: Vec<String>,
    /// Whether the latest experiments have shown more than a probable margin, even if they have not ended.
    pub(crate) doubts_margin: bool,
}

impl<'a> Diagnoser<'a> {
    pub(crate) const fn new(config: &'a Config, inventory: &'a Inventory) -> Self {
        Self { config, inventory, culprits: Vec::new(), doubts_margin: false }
    }

    /// The cause of a finding of `test`, and a scenario that has little else. `None` if no cause
    /// was proven.
    pub(crate) fn diagnose(
        &mut self,
        simulator: &mut dyn Simulator,
        scenario: Scenario,
        finding: &Finding,
        test: Option<&str>,
    ) -> Option<(Cause, Scenario)> {
        let tests = self.inventory.tests.iter();
        let affordable = tests.filter(|(_, profile)| profile.result != CalmResult::Stopped);
        let mut diagnosis = Diagnosis {
            config: self.config,
            inventory: self.inventory,
            culprits: &mut self.culprits,
            simulator,
            finding,
            symptom: Symptom::of(finding),
            name: test,
            test: test.and_then(|name| self.inventory.find(name)).cloned(),
            suite: affordable.map(|(name, _)| name.clone()).collect(),
            best: scenario.clone(),
            pause: Span::ZERO,
            last_failure: None,
            last_pass: None,
            has_seen_worse: false,
            has_failed_with_short_pause: false,
            fails_alone: false,
            seed_matters: false,
        };
        let cause = diagnosis.find_cause().or_else(|| diagnosis.evident_order());
        self.doubts_margin = diagnosis.has_seen_worse || diagnosis.has_failed_with_short_pause;
        let cause = cause?;
        let class = diagnosis.class_by_consequence(cause.class);
        let cause = Cause { class, test: test.map(str::to_owned), ..cause };
        // The files of a failure are named after its seed.
        let reduced = if diagnosis.best.seed == scenario.seed { diagnosis.best } else { scenario };
        Some((cause, reduced))
    }
}

/// The experiments on one failure.
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct Diagnosis<'a> {
    config: &'a Config,
    inventory: &'a Inventory,
    culprits: &'a mut Vec<String>,
    simulator: &'a mut dyn Simulator,
    finding: &'a Finding,
    symptom: Symptom,
    /// The name of the failing test or subtest, if it is known.
    name: Option<&'a str>,
    /// The failing test, if it can run on its own.
    test: Option<(String, TestProfile)>,
    /// The tests that are not too costly, in the suite's own order.
    suite: Vec<String>,
    /// The simplest scenario so far that has the finding.
    best: Scenario,
    /// The pause of the `best` scenario, once an experiment has measured that.
    pause: Span,
    /// The latest experiment with the finding, and the latest one in which the test has passed.
    last_failure: Option<Timing>,
    last_pass: Option<Timing>,
    /// Whether the test has crashed or hung in an experiment that has lacked the finding.
    has_seen_worse: bool,
    /// Whether an experiment has had the finding with a shorter pause than a probable margin needs.
    has_failed_with_short_pause: bool,
    /// Whether the test has failed whenever it ran alone, although with another error.
    fails_alone: bool,
    /// Whether another seed has made the test pass.
    seed_matters: bool,
}

impl Diagnosis<'_> {
    fn find_cause(&mut self) -> Option<Cause> {
        if self.needs_neighbor()? {
            return self.clash();
        }
        if let Some(cause) = self.phase() {
            return Some(cause);
        }
        if self.needs_delays()? {
            return self.timing();
        }
        let section = &self.best.cluster;
        let is_shuffled = self.config.load.reordering == Reordering::Shuffled;
        let is_own = |order: &Order| is_shuffled && order.shuffle.is_none() && !order.twice;
        let is_usual_order = section.test.is_none() && section.order.as_ref().is_none_or(is_own);
        let is_alone = self.isolate()?;
        self.remove_circumstances()?;

        // Other tests then only decide at which moment this one runs.
        let needs_phase = self
            .best
            .cluster
            .circumstances
            .iter()
            .any(|each| matches!(each, Circumstance::Phase(_)));
        let mut cause = if is_alone || needs_phase { None } else { self.polluters(is_usual_order) };
        if cause.is_none() {
            cause = self.circumstances().or_else(|| self.order_of_hook());
        }
        if cause.is_some() {
            return cause;
        }
        if !self.fails_with_any_seed()? {
            return self.chance();
        }
        if is_alone && self.may_race() && self.passes_with_a_schedule()? {
            return Some(self.race());
        }
        if is_alone { self.prerequisites().or_else(|| self.usual_hash_seed()) } else { None }
    }

    fn run(&mut self, scenario: &Scenario) -> Option<Outcome> {
        let outcome = self.simulator.run(scenario);
        if outcome.verdict.is_unfinished() {
            return None;
        }
        let timing = TestResults::of(&outcome).map(|results| Timing::of(results, self.name));
        if self.has_finding(&outcome) {
            self.last_failure = timing;
            self.has_failed_with_short_pause |= TestResults::of(&outcome)
                .is_some_and(|results| results.pause <= probable_margin::PAUSE_MIN);
        } else if self.has_passed(&outcome) {
            self.last_pass = timing;
        } else {
            self.has_seen_worse |= has_crashed_or_hung(&outcome, self.finding);
        }
        Some(outcome)
    }

    /// Whether the failing test has passed. Some runners name only the tests that fail.
    fn has_passed(&self, outcome: &Outcome) -> bool {
        let name = self.test.as_ref().map(|(name, _)| name.as_str()).or(self.name);
        let counts = name.and_then(|name| TestResults::of(outcome)?.tests.get(name));
        match counts {
            Some(counts) => counts.passed > 0,
            None => self.test.is_none() && outcome.verdict == Verdict::Pass,
        }
    }

    /// What the latest failing experiment has done that the latest passing one has not.
    fn aftermath(&self, slack: Span) -> Option<Aftermath> {
        self.last_failure?.aftermath(self.last_pass.as_ref(), slack)
    }

    /// The class of a failure whose trigger has the class `trigger`.
    fn class_by_consequence(&self, trigger: CauseClass) -> CauseClass {
        match self.symptom {
            Symptom::Hang => return CauseClass::Hang,
            Symptom::Crash => return CauseClass::Crash,
            Symptom::Stuck => return CauseClass::Stuck,
            Symptom::Mistake | Symptom::FailedCheck => {}
        }

        // `timing` has judged the aftermath of a pause. Runs with other tests, or on another date,
        // may take any time.
        let has_date = self.best.cluster.circumstances.iter().any(|circumstance| {
            matches!(circumstance, Circumstance::Date(_) | Circumstance::TimeZone(_))
        });
        let is_exempt = matches!(
            trigger,
            CauseClass::Margin | CauseClass::RunnerTimeout | CauseClass::Order | CauseClass::Fault
        ) || trigger == CauseClass::Clock && has_date;
        if is_exempt {
            return trigger;
        }
        // The phase of the monotonic clock decides which of two timers fires first. That is how
        // the tasks of an event loop race, and no test waits for the next second of that clock.
        let orders_timers =
            matches!(self.best.cluster.circumstances[..], [Circumstance::Uptime(_)]);
        let tick_slack = if orders_timers { Span::ZERO } else { TICK_SLACK };
        let slack = if trigger == CauseClass::Clock { tick_slack } else { CHANCE_SLACK };
        match self.aftermath(slack) {
            Some(Aftermath::Stuck(_)) => CauseClass::Hang,
            Some(Aftermath::Overdue(wait)) if wait >= self.config.drain_timeout() => {
                CauseClass::Hang
            }
            _ if orders_timers && self.symptom == Symptom::Mistake => CauseClass::Unknown,
            _ if trigger == CauseClass::Race && !self.has_rivals() => CauseClass::Unknown,
            _ => trigger,
        }
    }

    fn has_finding(&self, outcome: &Outcome) -> bool {
        outcome.findings().any(|found| found.is_form_of(self.finding))
    }

    fn fails(&mut self, scenario: &Scenario) -> Option<bool> {
        let outcome = self.run(scenario)?;
        Some(self.has_finding(&outcome))
    }

    /// Keeps a change of the best scenario if the test still fails. Returns whether it has.
    fn try_change(&mut self, change: impl FnOnce(&mut Scenario)) -> Option<bool> {
        let scenario = self.changed(change);
        let outcome = self.run(&scenario)?;
        if !self.has_finding(&outcome) {
            return Some(false);
        }
        self.pause = TestResults::of(&outcome).map_or(Span::ZERO, |results| results.pause);
        self.best = scenario;
        Some(true)
    }

    fn changed(&self, change: impl FnOnce(&mut Scenario)) -> Scenario {
        let mut scenario = self.best.clone();
        change(&mut scenario);
        scenario
    }

    fn other_seeds(&self) -> u64 {
        let is_alone = self.selection().is_some_and(|order| order.tests.len() == 1);
        // A whole suite with delays is so slow that the time must go to the length of its holds.
        if !is_alone && !self.best.steps.is_empty() && self.test.is_some() && !self.may_be_random()
        {
            return 1;
        }
        let is_plain =
            self.test.as_ref().is_some_and(|(_, profile)| self.is_deterministic(profile));
        if is_alone && !is_plain && !self.best.cluster.boot { ALONE_SEEDS } else { OTHER_SEEDS }
    }

    /// Keeps a change if the test still fails with any other seed. The change may only have altered
    /// which random numbers the test gets.
    fn try_with_other_seeds(&mut self, change: impl Fn(&mut Scenario)) -> Option<bool> {
        for number in 0..self.other_seeds() {
            let has_failed = self.try_change(|scenario| {
                change(scenario);
                scenario.seed = scenario.seed.derive("diagnosis", number);
            })?;
            if has_failed {
                return Some(true);
            }
        }
        Some(false)
    }

    fn fails_with_any_seed(&mut self) -> Option<bool> {
        for number in 0..self.other_seeds() {
            let seed = self.best.seed.derive("diagnosis", number);
            if !self.fails(&Scenario { seed, ..self.best.clone() })? {
                self.seed_matters = true;
                return Some(false);
            }
        }
        Some(true)
    }

    /// Whether the simulator's usual order of threads is just the unlucky one for the test.
    fn passes_with_a_schedule(&mut self) -> Option<bool> {
        let Some((_, profile)) = self.test.clone() else { return Some(false) };
        // One that needs other tests has passed in the first run.
        if profile.result != CalmResult::Failed {
            return Some(false);
        }
        for schedule in 1..=BASIC_SCHEDULES {
            let mut scenario = self.simulator.draw(profile.seed(schedule));
            scenario.cluster.circumstances.clear();
            if self.run(&scenario)?.verdict == Verdict::Pass {
                // The seed also decides its random numbers.
                scenario.steps.clear();
                return self.fails(&scenario);
            }
        }
        Some(false)
    }

    /// Removes the schedule and the stalls, unless the failure needs them.
    fn needs_delays(&mut self) -> Option<bool> {
        if self.best.steps.is_empty() || self.try_change(|scenario| scenario.steps.clear())? {
            return Some(false);
        }
        Some(!self.try_with_other_seeds(|scenario| scenario.steps.clear())?)
    }

    /// Removes those that the failure does not need. A hash seed stays, because programs would draw
    /// one of their own instead.
    fn remove_circumstances(&mut self) -> Option<()> {
        // A run that starts from scratch is slow.
        if self.best.cluster.boot {
            self.try_change(|scenario| {
                scenario.cluster.boot = false;
                scenario.cluster.circumstances.clear();
            })?;
        }
        if self.best.cluster.boot {
            self.try_change(|scenario| {
                scenario.cluster.boot = false;
                scenario.cluster.circumstances.retain(|other| !other.is_read_at_start());
            })?;
        }
        if self.best.cluster.boot {
            self.try_change(|scenario| {
                scenario.cluster.circumstances.retain(Circumstance::is_read_at_start);
            })?;
        }
        for circumstance in self.best.cluster.circumstances.clone() {
            if !matches!(circumstance, Circumstance::HashSeed(_)) {
                self.try_change(|scenario| {
                    scenario.cluster.circumstances.retain(|other| *other != circumstance);
                })?;
            }
        }
        // A runtime may seed its random numbers from the clock, for example.
        let needed = self.plain_circumstances();
        if !needed.is_empty()
            && (!self.best.cluster.boot || self.may_race() || self.may_be_random())
        {
            self.try_with_other_seeds(|scenario| {
                scenario.cluster.circumstances.retain(|other| !needed.contains(other));
            })?;
        }
        Some(())
    }

    /// The cause that consists of the remaining circumstances, if the failure needs any.
    fn circumstances(&mut self) -> Option<Cause> {
        let mut needed = self.plain_circumstances();
        // A race that shows with more CPUs is still a race.
        let has_processors =
            needed.iter().any(|other| matches!(other, Circumstance::Processors(_)));
        if has_processors && !self.fails_with_any_seed()? {
            return None;
        }
        if needed.is_empty() {
            needed.push(self.needed_hash_seed()?);
        }
        let class = needed.iter().map(CauseClass::of).min()?;
        let mut cause = Cause::new(class, None, &needed);
        cause.native_command = self.native_command(self.selection(), &needed);
        Some(cause)
    }

    /// The remaining circumstances that an experiment has failed to remove.
    fn plain_circumstances(&self) -> Vec<Circumstance> {
        let mut all = self.best.cluster.circumstances.clone();
        all.retain(|other| {
            !matches!(other, Circumstance::HashSeed(_) | Circumstance::QuickSwitches)
        });
        all
    }

    /// The hash seed of the best scenario, if the test passes with another one.
    fn needed_hash_seed(&mut self) -> Option<Circumstance> {
        let circumstances = &self.best.cluster.circumstances;
        let index =
            circumstances.iter().position(|own| matches!(own, Circumstance::HashSeed(_)))?;
        for seed in HASH_SEEDS {
            let other = self.changed(|scenario| {
                scenario.cluster.circumstances[index] = Circumstance::HashSeed(seed);
            });
            if !self.fails(&other)? {
                return Some(self.best.cluster.circumstances[index].clone());
            }
        }
        None
    }

    /// All runs from a snapshot share one hash seed, which may be the cause.
    fn usual_hash_seed(&mut self) -> Option<Cause> {
        if self.best.cluster.boot || self.config.load.reordering != Reordering::Listed {
            return None;
        }
        let order = self.selection()?;
        for seed in HASH_SEEDS {
            let has_failed = self.try_change(|scenario| {
                scenario.cluster.test = None;
                scenario.cluster.order = Some(order.clone());
                scenario.cluster.boot = true;
                scenario.cluster.circumstances.push(Circumstance::HashSeed(seed));
            })?;
            if has_failed {
                return self.circumstances();
            }
        }
        None
    }

    /// The cause of a failure that only some seeds have. A seed decides two things: how threads
    /// take turns, and which random numbers they get.
    fn chance(&mut self) -> Option<Cause> {
        if self.may_race() {
            for draw in 0..INTERLEAVINGS {
                let other = self.changed(|scenario| {
                    scenario.cluster.circumstances.push(Circumstance::Interleaving(draw));
                });
                if !self.fails(&other)? {
                    return Some(self.race());
                }
            }
        }
        Some(self.randomness())
    }

    /// Whether the inventory suggests that the test uses random numbers.
    fn may_be_random(&self) -> bool {
        let is_random = |(_, test): &(_, TestProfile)| test.uses.contains(&Variation::Randomness);
        self.test.as_ref().is_none_or(is_random)
    }

    /// Whether the test may have a second thread, a process or a connection. The threads of its
    /// runner do not count.
    fn has_rivals(&self) -> bool {
        self.best.cluster.neighbor.is_some()
            || self.test.as_ref().is_none_or(|(_, profile)| profile.has_rivals())
    }

    /// Whether timing can matter to the test.
    fn may_race(&self) -> bool {
        let section = &self.best.cluster;
        let has_others = self.selection().is_none_or(|order| order.tests.len() != 1);
        has_others && section.test.is_none()
            || self.test.as_ref().is_none_or(|(_, profile)| profile.is_concurrent())
    }

    /// Whether the failure needs the wall clock to tick at about this moment.
    fn needs_tick(&mut self) -> bool {
        let earlier_by = |shift: Span| {
            self.changed(|scenario| {
                for circumstance in &mut scenario.cluster.circumstances {
                    if let Circumstance::Phase(span) = circumstance {
                        *span = Span::from_ns((span.as_ns() + SECOND - shift.as_ns()) % SECOND);
                    }
                }
            })
        };
        // A phase that has merely shifted the schedule still does so in the first of these. One
        // that has seeded some random numbers no longer does in the second.
        let far = earlier_by(Span::from_ms(500));
        let near = earlier_by(Span::from_us(1));
        if far.cluster.circumstances == self.best.cluster.circumstances {
            return false;
        }
        // Without a rival, a schedule only moves the test's timers towards a tick.
        if self.test.as_ref().is_some_and(|(_, test)| test.uses == [Variation::Timers].into()) {
            return true;
        }
        self.fails(&far) == Some(false) && self.fails(&near) == Some(true)
    }

    fn race(&mut self) -> Cause {
        let needed = self.plain_circumstances();
        // A race needs only a reordering, and no special moment.
        let has_date = needed.iter().any(|other| matches!(other, Circumstance::Date(_)));
        let is_survived = matches!(self.symptom, Symptom::FailedCheck | Symptom::Mistake);
        let needs_tick = is_survived && self.needs_tick();
        let class = if has_date || needs_tick { CauseClass::Clock } else { CauseClass::Race };
        Cause::new(class, Some(late_nodes::race_condition(&self.best)), &needed)
    }

    fn randomness(&self) -> Cause {
        let condition = "with some random numbers or orders of unordered data".to_owned();
        Cause::new(CauseClass::Randomness, Some(condition), &self.plain_circumstances())
    }

    /// The tests of the best scenario. `None` for the whole suite.
    fn selection(&self) -> Option<Order> {
        let section = &self.best.cluster;
        section.order.clone().or_else(|| Some(Order::of(vec![section.test.clone()?])))
    }
}
