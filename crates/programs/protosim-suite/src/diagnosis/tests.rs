//! Runs the experiments against models of tests, whose causes are known.

use std::collections::BTreeSet;

use protosim_cluster::config::{MachineConfig, Remedies};
use protosim_cluster::suite::Timeline;
use protosim_engine::engine::{Seed, Time};
use protosim_engine::faults::{Fault, Selector, Step};
use protosim_engine::run::{FindingKind, Part};
use protosim_engine::scenario::Action;

use super::*;
use crate::test_support::{Run, finding, profile};

/// The failing test, which is the last of the suite.
const TEST: &str = "test";

const SEED: Seed = Seed::new(7);

const PREEMPTED: Span = Span::from_ms(11);

/// A suite whose [`TEST`] fails in the scenarios that a function picks.
struct Model<F> {
    fails: F,
    finding: Finding,
    /// How a failing run spends its time. A passing one takes none.
    timeline: Timeline,
    /// A hold of this length covers that timeline, which is then empty too.
    covered_from: Option<Span>,
    /// The test hangs instead of passing if a hold is at least this long.
    hangs_from: Option<Span>,
    /// Whether the test is in Python, where a schedule delays its threads by [`PREEMPTED`].
    has_interpreter: bool,
    /// Further runs are cancelled, as by a time limit.
    runs_left: u32,
}

impl<F> Model<F> {
    fn new(fails: F) -> Self {
        let timeline = Timeline::default();
        Self {
            fails,
            finding: finding(TEST),
            timeline,
            covered_from: None,
            hangs_from: None,
            has_interpreter: false,
            runs_left: 50,
        }
    }
}

impl<F: Fn(&Scenario) -> bool> Simulator for Model<F> {
    fn draw(&self, seed: Seed) -> Scenario {
        Scenario::empty(seed)
    }

    fn run(&mut self, scenario: &Scenario) -> Outcome {
        let mut run = Run::new(scenario.seed.number());
        if self.runs_left == 0 {
            return Outcome { verdict: Verdict::unfinished(), ..run.outcome() };
        }
        self.runs_left -= 1;
        run.results.pause = hold(scenario).times(repeats(scenario).into());
        if !(self.fails)(scenario) {
            if self.hangs_from.is_some_and(|shortest| hold(scenario) >= shortest) {
                let place = format!("`{TEST}`");
                let hang = Finding { kind: FindingKind::NoProgress, place, ..finding(TEST) };
                return Run { findings: vec![hang], ..run.fails(TEST) }.outcome();
            }
            return run.passes(TEST).outcome();
        }
        if self.covered_from.is_none_or(|shortest| hold(scenario) < shortest) {
            run.results.timeline = self.timeline.clone();
        }
        run.results.timeline.preempted = preempted(scenario);
        Run { findings: vec![self.finding.clone()], ..run.fails(TEST) }.outcome()
    }

    fn has_interpreter(&self, _: Option<&str>) -> bool {
        self.has_interpreter
    }

    fn native_command(&self, order: &Order) -> Option<String> {
        Some(format!("run {}", order.tests.join(" ")))
    }
}

/// The names of the suite's tests in their own order.
fn suite() -> Vec<String> {
    (0..100).map(|index| format!("other_{index}")).chain([TEST.to_owned()]).collect()
}

/// The cause of the failure in `scenario`, if at most `runs_left` experiments can prove one.
fn diagnose_within(
    runs_left: u32,
    uses: &[Variation],
    scenario: Scenario,
    fails: impl Fn(&Scenario) -> bool,
) -> Option<Cause> {
    diagnose_model(Model { runs_left, ..Model::new(fails) }, uses, scenario)
}

fn diagnose_model(
    mut model: Model<impl Fn(&Scenario) -> bool>,
    uses: &[Variation],
    scenario: Scenario,
) -> Option<Cause> {
    assert!((model.fails)(&scenario));
    let remedies = Remedies { server_count: "", client_count: "", has_command_line: true };
    let machine = MachineConfig::client("suite", 0, 0);
    let mut config = Config::new(remedies, vec![machine], Span::from_secs(1));
    config.load.reordering = Reordering::Listed;
    let tests = suite().into_iter().map(|name| (name, profile(uses))).collect();
    let inventory = Inventory { tests, ..Inventory::default() };

    let finding = model.finding.clone();
    let mut diagnoser = Diagnoser::new(&config, &inventory);
    let (cause, reduced) = diagnoser.diagnose(&mut model, scenario, &finding, Some(TEST))?;
    assert!((model.fails)(&reduced), "the saved scenario must still fail");
    Some(cause)
}

fn diagnose(uses: &[Variation], scenario: Scenario, fails: impl Fn(&Scenario) -> bool) -> Cause {
    diagnose_within(50, uses, scenario, fails).unwrap()
}

/// A run of only the test, on a machine with two circumstances.
fn alone() -> Scenario {
    let mut scenario = Scenario::empty(SEED);
    scenario.cluster.test = Some(TEST.to_owned());
    scenario.cluster.circumstances = vec![Circumstance::CoarseFileTimes, Circumstance::ReusedPorts];
    scenario
}

/// As [`alone`], with a thread that is held for a second.
fn with_hold() -> Scenario {
    let stall = Fault::Stall {
        node: Selector::new("c0"),
        after: 0,
        span: Span::from_secs(1),
        places: None,
        at: None,
        times: 1,
        until_overtaken: false,
        all_threads: false,
    };
    Scenario { steps: vec![Step::at(Time::ZERO, Action::Fault(stall))], ..alone() }
}

fn hold(scenario: &Scenario) -> Span {
    match scenario.steps.first().and_then(|step| step.action.fault()) {
        Some(Fault::Stall { span, .. }) => *span,
        Some(_) | None => Span::ZERO,
    }
}

/// How often the scenario holds a thread.
fn repeats(scenario: &Scenario) -> u32 {
    match scenario.steps.first().and_then(|step| step.action.fault()) {
        Some(Fault::Stall { times, .. }) => *times,
        Some(_) | None => 0,
    }
}

fn has_schedule(scenario: &Scenario) -> bool {
    scenario.steps.iter().any(|step| matches!(step.action.fault(), Some(Fault::Schedule { .. })))
}

fn preempted(scenario: &Scenario) -> Span {
    let is_quick = scenario.cluster.circumstances.contains(&Circumstance::QuickSwitches);
    if has_schedule(scenario) && !is_quick { PREEMPTED } else { Span::ZERO }
}

fn in_order(tests: Vec<String>) -> Scenario {
    let mut scenario = Scenario::empty(SEED);
    scenario.cluster.order = Some(Order::of(tests));
    scenario
}

fn runs_after(scenario: &Scenario, other: &str) -> bool {
    let tests = scenario.cluster.order.iter().flat_map(|order| &order.tests);
    tests.take_while(|name| *name != TEST).any(|name| name == other)
}

#[test]
fn failure_that_any_hold_causes_is_a_race() {
    let cause = diagnose(&[Variation::Threads], with_hold(), |run| hold(run) > Span::ZERO);
    assert_eq!(cause.description(), "race: test fails under some thread schedules");
    assert_eq!(cause.needs, BTreeSet::new());
}

#[test]
fn failure_that_needs_a_long_hold_is_a_margin_of_that_length() {
    let cause = diagnose(&[Variation::Threads], with_hold(), |run| hold(run) >= Span::from_ms(20));
    assert_eq!(cause.description(), "margin: test fails if a thread pauses for 20 ms");
}

/// The cause of a failure with this error and timeline, which needs a hold of `margin_ms`.
fn after_pause(margin_ms: u64, error: &str, timeline: Timeline) -> Cause {
    let mut finding = Finding { place: format!("`{TEST}`: {error}"), ..finding(TEST) };
    finding.message.push(Part::log([error]));
    let fails = |run: &Scenario| hold(run) >= Span::from_ms(margin_ms);
    let model = Model { finding, timeline, ..Model::new(fails) };
    diagnose_model(model, &[Variation::Threads], with_hold()).unwrap()
}

#[test]
fn pause_does_not_excuse_what_follows_it() {
    let minute = Span::from_secs(60);
    let prompt = Timeline::default;
    let class = |error, timeline| after_pause(20, error, timeline).class;
    assert_eq!(class("gave up", prompt()), CauseClass::Margin);
    let overdue = Timeline { duration: Span::from_ms(500), ..prompt() };
    assert_eq!(class("gave up", overdue), CauseClass::Race);
    let stuck = Timeline { duration: minute, silence: minute, ..prompt() };
    assert_eq!(class("gave up", stuck), CauseClass::Hang);
    let delayed = Timeline { failed_after: [(TEST.to_owned(), minute)].into(), ..prompt() };
    assert_eq!(class("gave up", delayed), CauseClass::Unknown);
    assert_eq!(class("panic: send on closed channel", prompt()), CauseClass::Crash);
    assert_eq!(class("NullPointerException", prompt()), CauseClass::Race);
}

#[test]
fn crash_names_the_pause_that_it_needs() {
    let cause = after_pause(20, "panic: too late", Timeline::default());
    assert_eq!(cause.description(), "crash: test crashes if a thread pauses for 20 ms");

    let mut finding = finding(TEST);
    finding.message.push(Part::log(["panic: at once"]));
    let model = Model { finding, ..Model::new(|run: &Scenario| hold(run) > Span::ZERO) };
    let cause = diagnose_model(model, &[Variation::Threads], with_hold()).unwrap();
    assert_eq!(cause.description(), "crash: test crashes under some thread schedules");
}

#[test]
fn short_wait_is_a_hang_unless_a_longer_pause_covers_it() {
    let class = |covered_from| {
        let wait = Span::from_ms(30);
        let timeline = Timeline { duration: wait, silence: wait, ..Timeline::default() };
        let fails = |run: &Scenario| hold(run) >= Span::from_ms(20);
        let model = Model { timeline, covered_from, ..Model::new(fails) };
        diagnose_model(model, &[Variation::Threads], with_hold()).unwrap().class
    };
    assert_eq!(class(None), CauseClass::Hang);
    assert_eq!(class(Some(Span::from_ms(50))), CauseClass::Margin);
}

#[test]
fn many_holds_are_a_margin_if_one_late_thread_has_their_effect() {
    let mut scenario = with_hold();
    if let Some(Fault::Stall { times, .. }) = scenario.steps[0].action.fault_mut() {
        *times = 100;
    }
    let class = |fails: &dyn Fn(&Scenario) -> bool| {
        diagnose_within(200, &[Variation::Threads], scenario.clone(), fails).unwrap().class
    };
    let is_late = |run: &Scenario| hold(run).times(repeats(run).into()) >= Span::from_ms(2);
    assert_eq!(class(&is_late), CauseClass::Margin);
    assert_eq!(class(&|run| repeats(run) > 1), CauseClass::Race);

    // Longer holds restore the order of two timers.
    let window = Span::from_ms(900)..Span::from_ms(1_100);
    let swaps = |run: &Scenario| repeats(run) > 1 && window.contains(&hold(run));
    assert_eq!(class(&swaps), CauseClass::Race);
    assert_eq!(class(&|run| swaps(run) || repeats(run) == 1 && is_late(run)), CauseClass::Margin);
}

/// The cause of a failure that a test in Python has under a schedule.
fn in_python(timeline: Timeline, fails: impl Fn(&Scenario) -> bool) -> Cause {
    let node = Selector::new("c0");
    let schedule = Fault::Schedule { node, points: Vec::new(), random_walk: false };
    let steps = vec![Step::at(Time::ZERO, Action::Fault(schedule))];
    let model = Model { timeline, has_interpreter: true, runs_left: 200, ..Model::new(fails) };
    diagnose_model(model, &[Variation::Threads], Scenario { steps, ..alone() }).unwrap()
}

#[test]
fn deadline_that_the_switches_of_python_break_is_a_margin() {
    let is_late = |run: &Scenario| hold(run).plus(preempted(run)) >= Span::from_ms(2);
    let cause = in_python(Timeline::default(), is_late);
    assert_eq!(cause.description(), "margin: test fails if a thread pauses for 2 ms");

    let second = Span::from_secs(1);
    let stuck = Timeline { duration: second, silence: second, ..Timeline::default() };
    assert_eq!(in_python(stuck, is_late).class, CauseClass::Hang);
}

#[test]
fn race_in_python_is_not_excused_by_a_margin_of_the_same_check() {
    let class = |fails: &dyn Fn(&Scenario) -> bool| in_python(Timeline::default(), fails).class;
    // Quick switches fail it too.
    assert_eq!(class(&|run| has_schedule(run) || hold(run) >= Span::from_ms(2)), CauseClass::Race);
    // They do not, but the schedule has delayed it by less than its margin.
    let needs_switch = |run: &Scenario| !preempted(run).is_zero() || hold(run) >= Span::from_ms(50);
    assert_eq!(class(&needs_switch), CauseClass::Race);
}

#[test]
fn hang_that_only_an_experiment_meets_is_not_discarded() {
    let fails = |run: &Scenario| hold(run) >= Span::from_ms(200);
    let hangs_from = Some(Span::from_ms(20));
    let mut model = Model { hangs_from, ..Model::new(fails) };
    assert!(below_margin(&mut model, with_hold(), &finding(TEST), 10).is_some());
    assert!(below_margin(&mut model, with_hold(), &finding(TEST), 1).is_none());
    let cause = diagnose_model(model, &[Variation::Threads], with_hold()).unwrap();
    assert_eq!(cause.class, CauseClass::Unknown);
}

#[test]
fn default_timeout_of_a_runner_is_a_margin_only_if_the_test_needs_most_of_it() {
    let class =
        |ms| after_pause(ms, "Error: Timeout of 2000ms exceeded.", Timeline::default()).class;
    assert_eq!(class(1_000), CauseClass::RunnerTimeout);
    assert_eq!(class(100), CauseClass::Margin);
}

#[test]
fn failure_that_a_longer_pause_cures_is_a_race() {
    let window = Span::from_ms(900)..Span::from_ms(1_100);
    let cause = diagnose(&[Variation::Threads], with_hold(), |run| window.contains(&hold(run)));
    assert_eq!(cause.class, CauseClass::Race);
    assert!(cause.condition.ends_with("but not for longer"), "{cause:?}");
}

#[test]
fn test_without_a_second_thread_has_no_race() {
    let cause = diagnose(&[Variation::Timers], with_hold(), |run| hold(run) > Span::ZERO);
    assert_eq!(cause.class, CauseClass::Unknown);
}

/// The microseconds between a tick of the monotonic clock and the start of the test.
fn phase_us(scenario: &Scenario) -> u64 {
    let mut start = hold(scenario);
    for circumstance in &scenario.cluster.circumstances {
        if let Circumstance::Uptime(offset) = circumstance {
            start = start.plus(*offset);
        }
    }
    let earlier_tests = if runs_after(scenario, "other_37") { 700 } else { 0 };
    (start.as_ns() / 1_000 + earlier_tests) % 1_000
}

#[test]
fn other_test_is_not_blamed_for_shifting_the_phase_of_a_clock() {
    // No experiment on the test alone meets the second range.
    for unlucky in [600..1_000, 699..701] {
        let fails = |run: &Scenario| unlucky.contains(&phase_us(run));
        let cause = diagnose_within(100, &[Variation::Timers], in_order(suite()), fails).unwrap();
        assert_eq!(cause.description(), "clock: test fails if a clock ticks at the wrong moment");
    }
}

#[test]
fn phase_of_timers_excuses_neither_a_wait_in_vain_nor_a_mistake() {
    let class = |error: &str, silence| {
        let finding = Finding { place: format!("`{TEST}`: {error}"), ..finding(TEST) };
        let timeline = Timeline { duration: silence, silence, ..Timeline::default() };
        let fails = |run: &Scenario| phase_us(run) < 500;
        let model = Model { finding, timeline, ..Model::new(fails) };
        diagnose_model(model, &[Variation::Timers], alone()).unwrap().class
    };
    assert_eq!(class("gave up", Span::ZERO), CauseClass::Clock);
    assert_eq!(class("gave up", Span::from_ms(200)), CauseClass::Hang);
    assert_eq!(class("InvalidStateError", Span::ZERO), CauseClass::Unknown);
}

#[test]
fn native_command_is_left_out_unless_its_own_settings_make_the_test_fail() {
    // Natively, the clocks have any phase.
    let has_phase =
        |run: &Scenario| run.cluster.circumstances.iter().any(|each| each.name() == "timer phase");
    let cause =
        diagnose(&[], in_order(suite()), |run| runs_after(run, "other_37") && !has_phase(run));
    assert_eq!(cause.class, CauseClass::Order);
    assert_eq!(cause.native_command, None);
}

#[test]
fn hold_is_not_blamed_for_a_failure_that_needs_only_a_circumstance() {
    let fails = |run: &Scenario| run.cluster.circumstances.contains(&Circumstance::ReusedPorts);
    let cause = diagnose(&[Variation::Sockets], with_hold(), fails);
    assert_eq!(cause.class, CauseClass::Environment);
    assert_eq!(Vec::from_iter(cause.needs), ["ports"]);
}

#[test]
fn failure_of_one_seed_is_a_race_only_if_another_interleaving_passes() {
    let uses = [Variation::Threads, Variation::Randomness];
    assert_eq!(diagnose(&uses, alone(), |run| run.seed == SEED).class, CauseClass::Randomness);

    let is_reordered = |each: &Circumstance| matches!(each, Circumstance::Interleaving(_));
    let races =
        |run: &Scenario| run.seed == SEED && !run.cluster.circumstances.iter().any(is_reordered);
    assert_eq!(diagnose(&uses, alone(), races).class, CauseClass::Race);
}

#[test]
fn polluter_is_found_among_a_hundred_tests() {
    let cause = diagnose(&[], in_order(suite()), |run| runs_after(run, "other_37"));
    assert_eq!(cause.description(), "order: test fails after other_37");
    assert_eq!(cause.native_command.unwrap(), "run other_37 test");
}

#[test]
fn prerequisite_is_found_among_a_hundred_tests() {
    let cause = diagnose(&[], alone(), |run| !runs_after(run, "other_37"));
    assert_eq!(cause.description(), "order: test fails unless it runs after other_37");
    assert_eq!(cause.native_command.unwrap(), "run test");
}

#[test]
fn experiments_that_are_cancelled_early_prove_no_cause() {
    let fails = |run: &Scenario| hold(run) >= Span::from_ms(20);
    assert_eq!(diagnose_within(2, &[Variation::Threads], with_hold(), fails), None);
}

#[test]
fn margin_is_stated_only_if_the_time_suffices_to_come_near_it() {
    let fails = |run: &Scenario| hold(run) >= Span::from_ms(20);
    let mut rough_margins = 0;
    for runs in 0..40 {
        let Some(cause) = diagnose_within(runs, &[Variation::Threads], with_hold(), fails) else {
            continue;
        };
        let pause = cause.pause.unwrap();
        assert!(pause <= Span::from_ms(40), "{runs} runs: {cause:?}");
        rough_margins += u32::from(pause > Span::from_ms(21));
    }
    assert!(rough_margins > 0);
}

#[test]
fn race_is_never_called_an_order_for_lack_of_time() {
    let fails = |run: &Scenario| run.seed == SEED && runs_after(run, "other_37");
    for runs in 0..40 {
        let cause = diagnose_within(runs, &[Variation::Threads], in_order(suite()), fails);
        assert_ne!(cause.map(|cause| cause.class), Some(CauseClass::Order), "{runs} runs");
    }
}
