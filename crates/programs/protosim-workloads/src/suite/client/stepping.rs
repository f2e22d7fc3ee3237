//! Takes a suite through its tests one by one.
//!
//! A runner with a plugin asks before each test. A compiled one first lists its tests, and then gets
//! a launch for each. Either way, a boot can stop the suite at a [`Gate`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protosim_cluster::config::Secrets;
use protosim_cluster::machine::{Event, Exited, Machine, Purpose};
use protosim_cluster::scenario::{InventoryPlan, Order};
use protosim_cluster::suite::{CalmResult, TestProfile};
use protosim_cluster::workload::Gate;
use protosim_engine::engine::{Seed, Span};

use super::SuiteRunner;
use crate::suite::harness::{Harness, SHOW_OUTPUT};
use crate::suite::inventory::Inventory;
use crate::suite::launch::{Launch, Reporting, Scope};
use crate::suite::neighbor::Neighbor;
use crate::suite::plugin::{PluginEvent, Report, write_resume_file};
use crate::suite::results::{Results, Test, TestStatus};
use crate::suite::running::Running;
use crate::suite::{failure, native};

/// The message that lets a suite go on to its next gate.
#[derive(Clone, Copy, Debug)]
pub(in crate::suite) struct OpenGate {
    pub(in crate::suite) is_selected: bool,
}

/// The message that gets this test ready too, beside the selected one.
#[derive(Debug)]
pub(in crate::suite) struct AddNeighbor(pub(in crate::suite) String);

/// The message that makes a new boot stop before the suite starts, because no plugin has attached
/// in the first boot. All tests would otherwise run during the boot, where nothing varies.
#[derive(Debug)]
pub(in crate::suite) struct WithoutPlugins;

/// The message that begins a run at a gate.
#[derive(Debug)]
pub(in crate::suite) enum Begin {
    /// The selected test if there is one, and otherwise the whole suite.
    Run,
    /// Several tests, in this order.
    Ordered(Order),
    /// Each test, for at most this much simulated time.
    Inventory(InventoryPlan, Span),
}

#[derive(Clone, Debug, Default)]
pub(super) enum Mode {
    /// The suite has no gates, and expects no answers.
    #[default]
    Plain,
    /// A boot is on its way to a test.
    Seeking,
    /// The boot has found this test, and waits until the test is ready.
    Selected(String),
    /// The run ends with the result of this test.
    Single(String),
    /// Each plugin gets its share of this order.
    Ordered {
        order: Order,
        unfinished: BTreeSet<String>,
    },
    Whole,
    Inventory(Box<Inventory>),
}

/// What a plugin is told.
enum Answer {
    Run,
    /// Run the test. The string is the line to send, which belongs to the test's own schedule.
    Line(String),
    Skip,
    Order,
}

impl SuiteRunner {
    /// A suite that waits at its first gate.
    pub(in crate::suite) fn with_gates(launches: &[Launch]) -> Self {
        let has_plugin = launches.first().is_some_and(|first| first.reporting == Reporting::Plugin);
        let gate = (!has_plugin).then_some(Gate::Start);
        Self { mode: Mode::Seeking, gate, ..Self::new(launches, Reporting::Unknown) }
    }

    /// Treats the suite like the command of an unknown test runner.
    pub(super) fn forgo_plugins(&mut self) {
        self.gate = Some(Gate::Start);
        for launch in &mut self.waiting {
            launch.reporting = Reporting::Unknown;
        }
    }

    pub(in crate::suite) fn gate(&self) -> Option<Gate> {
        if self.neighbor.as_ref().is_some_and(Neighbor::is_starting) {
            return None;
        }
        let has_ended = self.running.is_none() && self.waiting.is_empty();
        if has_ended { Some(Gate::End) } else { self.gate.clone() }
    }

    pub(super) fn inventory(&self) -> Option<&Inventory> {
        let Mode::Inventory(inventory) = &self.mode else { return None };
        Some(inventory)
    }

    /// Empty unless this run is the inventory.
    pub(in crate::suite) fn profiles(&self, has_failed: bool) -> BTreeMap<String, TestProfile> {
        self.inventory().map(|inventory| inventory.profiles(has_failed)).unwrap_or_default()
    }

    /// When a test has last begun or ended, if the run has several and they are not done.
    pub(in crate::suite) fn last_progress_ns(&self) -> Option<u64> {
        let has_several =
            matches!(self.mode, Mode::Whole | Mode::Ordered { .. } | Mode::Inventory(_));
        (has_several && self.running.is_some()).then_some(self.progress_ns)
    }

    /// When the current test will be stopped. A hang outside of all tests fails the run instead.
    pub(super) fn test_deadline(&self) -> Option<u64> {
        let inventory = self.inventory().filter(|_| !self.is_lingering())?;
        let has_plugin = self.running.as_ref()?.launch.reporting == Reporting::Plugin;
        (!has_plugin || !inventory.unfinished().is_empty())
            .then(|| self.progress_ns + inventory.within.as_ns())
    }

    pub(super) fn open_gate(&mut self, machine: &mut Machine, OpenGate { is_selected }: OpenGate) {
        let Some(Gate::Before(test)) = self.gate.take() else {
            return self.answer(machine, Answer::Run);
        };
        if is_selected {
            // What has gone wrong on the way belongs to other tests.
            self.finished.clear();
            self.violations.clear();
            self.waiting.truncate(usize::from(self.running.is_none()));
            self.mode = Mode::Selected(test);
        }
        let Some(running) = &mut self.running else {
            if is_selected {
                self.gate = Some(Gate::Ready);
            } else {
                self.waiting.pop_front();
            }
            return;
        };
        running.reported = Results::default();
        running.reported.record(&running.unanswered[0].test, TestStatus::Running);
        self.answer(machine, if is_selected { Answer::Run } else { Answer::Skip });
    }

    pub(super) fn add_neighbor(&mut self, machine: &mut Machine, test: &str) {
        let secrets = &machine.supervisor.config.secrets;
        let found =
            self.launches.iter().find_map(|launch| Some((launch, launch.own_name(test, secrets)?)));
        let Some((launch, name)) = found else {
            return machine
                .emit(Event::Aborted(format!("the command does not run a test `{test}`")));
        };
        if let Some(selected) = self.waiting.front_mut()
            && selected.shares_process_with(launch)
            && let Scope::Test(own) = &selected.scope
        {
            selected.scope = Scope::Pair(own.clone(), name);
        } else {
            self.neighbor = Some(Neighbor::prepare(machine, launch, name));
        }
    }

    pub(super) fn begin(&mut self, machine: &mut Machine, begin: &Begin) {
        self.gate = None;
        self.has_started = false;
        self.progress_ns = machine.now;
        let is_opaque = self.waiting.iter().any(|launch| launch.reporting == Reporting::Unknown);
        self.mode = match (begin, std::mem::take(&mut self.mode)) {
            _ if is_opaque => Mode::Whole,
            (_, Mode::Selected(test)) => {
                machine.kernel.take_switch_sites();
                Mode::Single(test)
            }
            (Begin::Run, _) => Mode::Whole,
            (Begin::Ordered(order), _) => self.reorder(order, &machine.supervisor.config.secrets),
            (Begin::Inventory(InventoryPlan { without }, within), _) => {
                self.has_run_tests |= !without.is_empty();
                Mode::Inventory(Box::new(Inventory::new(*within, without.clone(), self.overlap())))
            }
        };
    }

    /// Passes an order to the compiled launches, or keeps it for the plugin.
    fn reorder(&mut self, order: &Order, secrets: &Secrets) -> Mode {
        if self.waiting.front().is_none_or(|launch| launch.harness.is_none()) {
            let unfinished = order.tests.iter().cloned().collect();
            return Mode::Ordered { order: order.clone(), unfinished };
        }
        let launches = self.waiting.iter().filter_map(|launch| launch.in_order(order, secrets));
        self.waiting = launches.collect();
        self.names_tests = true;
        Mode::Whole
    }

    /// Answers the plugin up to the next gate.
    pub(super) fn answer_reports(&mut self, machine: &mut Machine) {
        while !self.delays_answer(machine)
            && let Some(running) = &self.running
            && let Some(report) = running.unanswered.front()
        {
            let test = running.qualify(&report.test);
            let is_result = report.status().is_some_and(|status| status != TestStatus::Running);
            self.witness.note_report(machine, report, &test);
            let mut answer = Answer::Run;
            if let Some(own_schedules) = &mut self.own_schedules {
                match report.event {
                    PluginEvent::Collected => {}
                    PluginEvent::Started => own_schedules.start(machine, &test),
                    PluginEvent::Ready => {
                        answer = Answer::Line(own_schedules.begin(machine, &test));
                    }
                    PluginEvent::Passed | PluginEvent::Skipped | PluginEvent::Failed => {
                        own_schedules.end(machine, &test);
                    }
                }
            }
            match (&mut self.mode, report.event) {
                (Mode::Seeking, PluginEvent::Started) => self.gate = Some(Gate::Before(test)),
                (Mode::Seeking, PluginEvent::Collected) => self.gate = Some(Gate::Start),
                (Mode::Ordered { order, .. }, PluginEvent::Collected) => {
                    let secrets = &machine.supervisor.config.secrets;
                    let share = running.launch.share_of(order, secrets).unwrap_or_default();
                    write_resume_file(machine, &native::sequence(&share));
                    answer = Answer::Order;
                }
                (Mode::Ordered { order, unfinished }, _) if order.skip_exit && is_result => {
                    unfinished.remove(&test);
                    if unfinished.is_empty() {
                        self.waiting.clear();
                        self.skip_exit(machine);
                        return;
                    }
                }
                // If a fixture fails, a result comes instead of `ready`.
                (Mode::Selected(selected), _) if *selected == test || is_result => {
                    self.gate = Some(Gate::Ready);
                }
                (Mode::Single(selected), _) if *selected == test && is_result => {
                    self.skip_exit(machine);
                    return;
                }
                (Mode::Single(_), PluginEvent::Failed) => {
                    self.skip_exit(machine);
                    return;
                }
                (Mode::Inventory(inventory), PluginEvent::Started) if inventory.excludes(&test) => {
                    if running.tests_begun == 0 {
                        answer = Answer::Skip;
                    } else if inventory.restarts_left.remove(&test) {
                        // A runner can skip only its first tests.
                        self.start_again(machine);
                        return;
                    }
                }
                (Mode::Inventory(inventory), _) => note(inventory, machine, test, report),
                _ => {}
            }
            if self.gate.is_some() {
                break;
            }
            self.answer(machine, answer);
        }
    }

    /// Answers the oldest report.
    fn answer(&mut self, machine: &mut Machine, answer: Answer) {
        let Some(running) = &mut self.running else { return };
        let Some(report) = running.unanswered.pop_front() else { return };
        let Some(job) = machine.supervisor.job(Purpose::Main) else { return };
        self.progress_ns = machine.now;
        let line = match answer {
            Answer::Run => {
                running.tests_begun += u64::from(report.event == PluginEvent::Started);
                let random = Seed::new(self.seed).derive("answer", running.tests_begun).number();
                format!("run {}\n", random >> 32)
            }
            Answer::Line(line) => line,
            Answer::Skip => {
                running.has_skipped = true;
                running.reported.forget(&report.test);
                "skip\n".to_owned()
            }
            Answer::Order => "order\n".to_owned(),
        };
        machine.kernel.answer(job, &line);
    }

    /// Saves the runner's own report and its exit. Runs of the whole suite include those.
    pub(super) fn skip_exit(&mut self, machine: &mut Machine) {
        let Some(running) = self.running.take() else { return };
        self.keep_results(&running);
        // After a failure, a debugger can still look at the process.
        if self.violations.is_empty() {
            machine.supervisor.dismiss_main(&mut machine.kernel);
        }
    }

    /// Takes the results of a launch that will not get to its exit.
    pub(super) fn keep_results(&mut self, running: &Running) {
        let mut tests = running.tests();
        self.amend(running, &mut tests);
        self.names_tests = true;
        self.has_run_tests |= tests.iter().any(|test| test.status != TestStatus::Skipped);
        self.add_violations(&tests, &[]);
        self.finished.extend(tests);
    }

    fn start_again(&mut self, machine: &mut Machine) {
        let Some(running) = self.running.take() else { return };
        machine.supervisor.dismiss_main(&mut machine.kernel);
        self.keep_results(&running);
        self.waiting.push_front(running.launch);
    }

    pub(super) fn stop_stuck_test(&mut self, machine: &mut Machine) {
        if self.test_deadline().is_none_or(|deadline| machine.now < deadline) {
            return;
        }
        let Some(running) = self.running.take() else { return };
        machine.supervisor.dismiss_main(&mut machine.kernel);
        match running.launch.scope {
            Scope::Recheck => self.acquit(&running.tests()),
            Scope::Listing => self.queue_tests(machine, &running.launch, &[]),
            Scope::All | Scope::Test(_) | Scope::Pair(..) | Scope::Ordered(_) => {
                self.keep_results(&running);
                self.has_run_tests = true;
                for name in self.inventory().map(Inventory::unfinished).unwrap_or_default() {
                    self.violations.push((name.clone(), failure::hang(&name)));
                    self.finished.push(Test { name, status: TestStatus::Failed(String::new()) });
                }
                self.end_unfinished(machine, &running);
                self.plan_recheck(&running.launch);
            }
        }
    }

    /// Ends the tests whose process is gone. A runner starts again for its remaining ones.
    fn end_unfinished(&mut self, machine: &mut Machine, running: &Running) {
        let Mode::Inventory(inventory) = &mut self.mode else { return };
        let unfinished = inventory.unfinished();
        for test in &unfinished {
            inventory.end(machine, test, CalmResult::Failed, 1);
        }
        if running.launch.reporting == Reporting::Plugin && !unfinished.is_empty() {
            self.waiting.push_front(running.launch.clone());
        }
    }

    /// Tells the inventory about a launch that has exited with these results.
    pub(super) fn note_exit(&mut self, machine: &mut Machine, running: &Running, tests: &[Test]) {
        let Mode::Inventory(inventory) = &mut self.mode else { return };
        let Some(name) = running.only_test() else {
            return self.end_unfinished(machine, running);
        };
        if tests.iter().all(|test| test.status == TestStatus::Skipped) {
            return inventory.discard(&name);
        }
        let has_failed = tests.iter().any(Test::has_failed);
        let result = if has_failed { CalmResult::Failed } else { CalmResult::Passed };
        inventory.end(machine, &name, result, tests.len() as u64);
        if has_failed {
            self.plan_recheck(&running.launch);
        }
    }

    /// Queues a run of all tests of an executable, after each has had its own.
    fn plan_recheck(&mut self, launch: &Launch) {
        let is_sibling = |other: &&Launch| Arc::ptr_eq(&other.program, &launch.program);
        let siblings = self.waiting.iter().take_while(is_sibling).count();
        let is_queued = self.waiting.iter().any(|other| other.scope == Scope::Recheck);
        if launch.harness.is_some() && !is_queued {
            self.waiting.insert(siblings, launch.with_scope(Scope::Recheck));
        }
    }

    /// Withdraws the failures of the tests that have now passed along with the others.
    pub(super) fn acquit(&mut self, together: &[Test]) {
        let Mode::Inventory(inventory) = &mut self.mode else { return };
        for passed in together.iter().filter(|test| test.status == TestStatus::Passed) {
            inventory.acquit(&passed.name);
            self.violations.retain(|(test, _)| *test != passed.name);
            for test in self.finished.iter_mut().filter(|test| test.name == passed.name) {
                test.status = TestStatus::Passed;
            }
        }
    }

    pub(super) fn queue_listed(
        &mut self,
        machine: &mut Machine,
        running: &Running,
        exited: &Exited,
    ) {
        let tests = match running.launch.harness {
            Some(harness) if exited.is_success() => harness.listed(&running.listing),
            Some(_) | None => Vec::new(),
        };
        let mut launch = running.launch.clone();
        // Only the real libtest ends its list with this count, and is certain to know the option.
        let is_summary =
            |line: &String| line.ends_with(" benchmarks") || line.ends_with(" benchmark");
        if launch.harness == Some(Harness::Libtest)
            && running.listing.last().is_some_and(is_summary)
        {
            let arguments = &mut Arc::make_mut(&mut launch.program).command.arguments;
            if !arguments.iter().any(|argument| argument == SHOW_OUTPUT) {
                arguments.push(SHOW_OUTPUT.to_owned());
            }
        }
        self.queue_tests(machine, &launch, &tests);
    }

    /// Gives each of these tests a process of its own.
    pub(super) fn queue_tests(&mut self, machine: &mut Machine, launch: &Launch, tests: &[String]) {
        if let Mode::Inventory(inventory) = &mut self.mode {
            inventory.end_listing(machine);
        }
        // It may have a `main` function of its own.
        if tests.is_empty() {
            self.waiting.push_front(launch.as_one_test());
        }
        for test in tests.iter().rev() {
            self.waiting.push_front(launch.with_scope(Scope::Test(test.clone())));
        }
    }

    /// The launch to start now. `None` at the end, and at a gate.
    pub(super) fn next_launch(&mut self, machine: &mut Machine) -> Option<Launch> {
        while self.gate.is_none() {
            let launch = self.waiting.pop_front()?;
            if let Some(launch) = self.admit(machine, launch) {
                return Some(launch);
            }
        }
        None
    }

    /// What to start for the next launch in the queue. `None` if it is left out, or must wait.
    fn admit(&mut self, machine: &mut Machine, mut launch: Launch) -> Option<Launch> {
        self.progress_ns = machine.now;
        let splits = matches!(self.mode, Mode::Seeking | Mode::Inventory(_));
        if splits && launch.scope == Scope::All && launch.reporting != Reporting::Plugin {
            launch = match launch.harness {
                Some(_) => launch.with_scope(Scope::Listing),
                None => launch.as_one_test(),
            };
        }
        let secrets = &machine.supervisor.config.secrets;
        match (&mut self.mode, &launch.scope) {
            (Mode::Seeking, Scope::Test(test)) => {
                self.gate = Some(Gate::Before(launch.qualify(test, secrets)));
                self.waiting.push_front(launch);
                return None;
            }
            (Mode::Inventory(inventory), Scope::Test(test)) => {
                let name = launch.qualify(test, secrets);
                if inventory.excludes(&name) {
                    inventory.can_recheck = false;
                    return None;
                }
                let executable = launch.program.command.arguments.first().cloned();
                inventory.begin(machine, name.clone(), launch.harness, executable);
                inventory.note_ready(&name);
            }
            (Mode::Inventory(inventory), Scope::Listing) => {
                inventory.begin(machine, String::new(), launch.harness, None);
            }
            (Mode::Inventory(inventory), Scope::Recheck) if !inventory.can_recheck => return None,
            _ => {}
        }
        Some(launch)
    }
}

/// Adds the report of a plugin to the inventory.
fn note(inventory: &mut Inventory, machine: &mut Machine, test: String, report: &Report) {
    let result = match report.event {
        PluginEvent::Collected => return,
        PluginEvent::Ready => return inventory.note_ready(&test),
        PluginEvent::Started => return inventory.begin(machine, test, None, report.file.clone()),
        PluginEvent::Skipped => return inventory.discard(&test),
        PluginEvent::Passed => CalmResult::Passed,
        PluginEvent::Failed => CalmResult::Failed,
    };
    let Some(profile) = inventory.end(machine, &test, result, 1) else { return };
    profile.follows_others = profile.position > 0;
    for (variation, is_used) in &report.uses {
        if *is_used {
            profile.uses.insert(*variation);
        } else {
            profile.uses.remove(variation);
        }
    }
}
