//! The agent that starts the suite on a client, serves its control requests, and judges its exit.
//!
//! The *suite* is the user's test command, which consists of one or more programs: its *launches*.
//! A *control request*, such as `curl protosim/kill/db`, asks for a fault. The agent cannot reach
//! other machines, so it queues the request until the workload sends `Respond`.

mod afterwards;
mod stepping;

use std::any::Any;
use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use protosim_cluster::WarningSign;
use protosim_cluster::machine::{Agent, Event, Exited, Machine, Purpose};
use protosim_cluster::suite::{Overlap, TestEffort};
use protosim_cluster::workload::Gate;
use protosim_config::KnownService;
use protosim_engine::engine::{Seed, Time};
use protosim_engine::run::NOT_SIMULATED;
use protosim_kernel::{Exit, Job, Packet, Stream};

pub(super) use self::afterwards::Afterwards;
use self::stepping::Mode;
pub(super) use self::stepping::{AddNeighbor, Begin, OpenGate, WithoutPlugins};
use super::attachment::Attachments;
use super::console;
use super::contacts::Contacts;
use super::control::Control;
use super::failure::{Exposure, violation};
use super::harness::Harness;
use super::launch::{Launch, Reporting, Scope};
use super::neighbor::{self, Neighbor};
use super::own_schedules::OwnSchedules;
use super::plugin::{FAILED_CHECK, PluginEvent, Report, write_resume_file};
use super::results::{self, Test, TestStatus};
use super::running::Running;
use super::witness::Witness;
use super::{junit, limitation, pytest, web};

/// The name of the suite among the commands of its machine.
pub(super) const COMMAND: &str = "suite";

/// Violated when the suite exits with an error, and no failed test explains it.
pub(super) const SUITE_PASSES: &str = "suite-passes";

/// Shells use this exit code and higher ones for commands that are missing or were killed.
const FIRST_SHELL_ERROR: u8 = 126;

/// The suite starts after the faults of time zero have begun. A short test would otherwise be over
/// by then.
const START_NS: u64 = 1;

/// The message that answers the oldest control request: with success, or with the reason for a 400.
#[derive(Debug)]
pub(super) struct Respond(pub(super) Result<(), String>);

/// The message that lets a suite go on which has paused before its first test.
#[derive(Debug)]
pub(super) struct Resume {
    /// The tests to run. Empty for all.
    pub(super) tests: Vec<String>,
}

/// The message with further environment variables for the launches that have yet to start.
#[derive(Debug)]
pub(super) struct SetVariables(pub(super) Vec<(&'static str, String)>);

#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct SuiteRunner {
    has_started: bool,
    /// All of the suite's launches, and those that have yet to start.
    launches: Arc<[Launch]>,
    waiting: VecDeque<Launch>,
    neighbor: Option<Neighbor>,
    running: Option<Running>,
    /// The tests of the launches that have exited.
    finished: Vec<Test>,
    /// A violation ends the run, so these wait for the last launch. Each has its test's name.
    violations: Vec<(String, Event)>,
    /// Whether the suite is known to name its tests, so that silence means that none has run.
    names_tests: bool,
    has_run_tests: bool,
    /// Why the test runner has rejected its command line.
    usage_error: Option<String>,
    /// A test that has failed according to the output, although the command has succeeded.
    pub(super) hidden_failure: Option<String>,
    /// Whether the suite's runner would start a process for each test, and perhaps several at once.
    pub(super) has_process_per_test: bool,
    pub(super) exposure: Exposure,
    pub(super) control: Control,
    pub(super) contacts: Contacts,
    pub(super) attachments: Attachments,
    pub(super) witness: Witness,
    /// The test during which the latest launch has exited.
    last_culprit: Option<String>,
    /// What a plugin for web applications has reported in this step.
    web_events: Vec<Event>,
    /// The tests that have failed in this step.
    newly_failed: Vec<String>,
    /// Whether an assertion has failed in this step.
    has_failed_check: bool,
    /// How the [`COMMAND`] of the machine reports its tests.
    reporting: Reporting,
    mode: Mode,
    own_schedules: Option<OwnSchedules>,
    afterwards: Afterwards,
    /// What the only test of a compiled suite has yielded.
    efforts: BTreeMap<String, TestEffort>,
    variables: Vec<(&'static str, String)>,
    /// Where the suite waits for a message.
    gate: Option<Gate>,
    /// The source of the random numbers in the answers to a plugin.
    seed: u64,
    /// The time of the run when a launch has last started, or a plugin has got an answer.
    progress_ns: u64,
}

impl SuiteRunner {
    /// Without `launches`, it runs the [`COMMAND`] of its machine.
    pub(super) fn new(launches: &[Launch], reporting: Reporting) -> Self {
        let single = launches.iter().filter(|launch| matches!(launch.scope, Scope::Test(_)));
        Self {
            launches: launches.into(),
            waiting: launches.iter().cloned().collect(),
            has_process_per_test: single.count() > 1,
            reporting,
            ..Self::default()
        }
    }

    /// Whether the suite has yet to reach its first test.
    pub(super) fn is_collecting(&self) -> bool {
        self.gate.is_none()
            && self.running.as_ref().map_or(!self.has_started, |running| !running.has_collected)
    }

    /// Why the suite has exited without running any test, if it has.
    pub(super) fn why_no_test_ran(&self) -> Option<String> {
        if self.usage_error.is_some() {
            return self.usage_error.clone();
        }
        if self.running.is_some() || !self.names_tests || self.has_run_tests {
            return None;
        }
        let mut reason = "the command selects none, or skips them all".to_owned();
        // With an unusual output format, this is the only sign of a broken plugin.
        if self.attachments.are_silent()
            && let Some(runner) = self.attachments.silent().first()
        {
            reason += &format!(". If it does run tests, the plugin for {runner} cannot see them");
        }
        Some(reason)
    }

    /// The results so far. If the run `has_failed`, a launch that is still running is to blame.
    pub(super) fn tests(&self, has_failed: bool) -> Vec<Test> {
        let mut tests = self.finished.clone();
        if let Some(running) = &self.running {
            tests.extend(running.tests());
            if has_failed {
                tests.push(running.culprit(String::new()));
            }
        }
        tests
    }

    /// The test to blame if the run has crashed or hung. `None` if it may be any of several.
    pub(super) fn culprit(&self) -> Option<String> {
        match &self.running {
            Some(running) => running.current_test(),
            None => self.last_culprit.clone(),
        }
    }

    /// What the tests with a schedule of their own have cost and have yielded.
    pub(super) fn efforts(&self) -> BTreeMap<String, TestEffort> {
        if let Some(inventory) = self.inventory() {
            return inventory.efforts.clone();
        }
        self.own_schedules.as_ref().map_or_else(|| self.efforts.clone(), OwnSchedules::efforts)
    }

    /// The tests that the user's runner would start at the same time.
    pub(super) fn overlap(&self) -> Overlap {
        let of_command = self.launches.first().map(|launch| launch.overlap);
        // Each module of a build has its own settings, and the modules take turns.
        let of_plugin = self.attachments.overlap.filter(|_| self.launches.len() == 1);
        of_plugin.or(of_command).unwrap_or_default()
    }

    fn judge(&mut self, machine: &mut Machine, running: &Running, exited: &Exited) {
        let reporting = running.launch.reporting;
        let mut tests = running.tests();
        if tests.is_empty()
            && let Some(error) = pytest::usage_error(exited.exit, &exited.last_lines())
        {
            self.usage_error = Some(error.to_owned());
            return;
        }

        if tests.is_empty()
            && !running.console.summaries.has_empty_run
            && let Some(name) = running.only_test()
        {
            tests.push(Test { name, status: TestStatus::Failed(exited.last_lines()) });
        }

        // The output only explains a bad exit code: a runner may have retried a test with success.
        if reporting != Reporting::Plugin && exited.is_success() {
            for test in tests.iter_mut().filter(|test| test.has_failed()) {
                test.status = TestStatus::Passed;
            }
        }
        let mut is_complete = reporting != Reporting::Unknown;
        if !is_complete
            && let Some(written) = junit::collect(machine)
            && (written.iter().any(Test::has_failed) || !tests.iter().any(Test::has_failed))
        {
            tests = written;
            is_complete = true;
        }
        // The exit code of an arbitrary command need not be that of its runner, as with `| tee`.
        if !is_complete
            && exited.is_success()
            && let Some(mut test) = running.console.lasting_failure()
        {
            test.redact(&machine.supervisor.config.secrets);
            self.hidden_failure.get_or_insert(test.name);
        }
        let ignores_exit = self.amend(running, &mut tests);
        self.names_tests |=
            is_complete || !tests.is_empty() || running.console.summaries.has_empty_run;
        self.has_run_tests |= running.console.summaries.has_run_tests()
            || tests.iter().any(|test| test.status != TestStatus::Skipped);

        let all = if is_complete && running.only_test().is_none() { &tests[..] } else { &[] };
        self.add_violations(&tests, all);
        let has_aborted = match reporting {
            Reporting::Plugin => !results::running(&tests).is_empty(),
            Reporting::Output | Reporting::Unknown => running.console.has_aborted,
            Reporting::ExitCode => false,
        };
        let is_explained = tests.iter().any(Test::has_failed)
            && !has_aborted
            && matches!(exited.exit, Exit::Code(..FIRST_SHELL_ERROR));
        // A test that calls `exit(0)` keeps all later ones from running.
        let is_clean = exited.is_success() && !(reporting == Reporting::Plugin && has_aborted);
        if !is_clean && !is_explained && !ignores_exit {
            let culprit = running.culprit(exited.last_lines());
            if self.inventory().is_some_and(|inventory| !inventory.unfinished().is_empty()) {
                // The other tests still get their turn.
                self.add_violations(std::slice::from_ref(&culprit), &[]);
            } else {
                self.report_violations(machine);
                machine.supervisor.reject_exit(SUITE_PASSES, exited);
                self.waiting.clear();
            }
            tests.push(culprit);
        }
        self.note_exit(machine, running, &tests);
        self.finished.extend(tests);
    }

    fn add_violations(&mut self, tests: &[Test], all: &[Test]) {
        for test in tests {
            let violation = violation(test, all, self.exposure);
            if let Some(event) = violation {
                self.newly_failed.push(test.name.clone());
                self.violations.push((test.name.clone(), event));
            }
        }
    }

    fn report_violations(&mut self, machine: &mut Machine) {
        for (_, violation) in self.violations.drain(..) {
            machine.emit(violation);
        }
    }

    /// Passes on the time, and any assertion that has failed in the latest step.
    fn inform_witness(&mut self, machine: &mut Machine) {
        if self.running.is_some() && !self.afterwards.has_begun() {
            self.witness.note_time(machine);
        }
        if let (Mode::Single(_), Some(running)) = (&self.mode, &self.running)
            && let Some(function) = running.launch.harness.and_then(Harness::failure_function)
            && machine.kernel.count_visits(function) > 0
        {
            self.witness.note_final_check(machine);
        }
        if std::mem::take(&mut self.has_failed_check) {
            self.witness.note_check(machine);
        }
    }
}

/// Tells the user about each known service that a launch has tried to reach. Its tests may only have
/// skipped themselves, or may never have begun.
fn mark_missing_services(machine: &mut Machine, exited: &Exited) {
    let mut services =
        Vec::from_iter(machine.kernel.refusing_ports().filter_map(KnownService::on_port));
    if !exited.is_success() {
        services.extend(KnownService::with_socket_in(&exited.last_lines()));
    }
    for service in services {
        let name = format!("{NOT_SIMULATED}{}", limitation::how_to_get(&service));
        machine.emit(Event::Mark { name, is_reached: true });
    }
}

/// libtest-mimic lists its tests as libtest does, but accepts only one name, and cannot shuffle.
fn rejects_arguments(running: &Running, exited: &Exited) -> bool {
    const USAGE_ERROR: Exit = Exit::Code(2);

    exited.exit == USAGE_ERROR
        && running.tests().is_empty()
        && exited.last_lines().contains("Usage:")
}

impl Agent for SuiteRunner {
    fn poll(&mut self, machine: &mut Machine) -> bool {
        for event in self.web_events.drain(..) {
            machine.emit(event);
        }
        self.inform_witness(machine);
        // The violation waits for the other tests, and the search may end first.
        if self.afterwards.ignores_assertions {
            self.newly_failed.clear();
        }
        for test in self.newly_failed.drain(..) {
            let text = format!("The test `{test}` has failed.");
            machine.warning_signs.push(WarningSign::Wrong { subject: test, text });
        }
        if let Some(neighbor) = &mut self.neighbor {
            neighbor.answer(machine);
        }
        if machine.now < START_NS || self.gate.is_some() || !machine.supervisor.is_ready() {
            return false;
        }
        if !self.has_started
            && let Some(program) = machine.supervisor.config.commands.get(COMMAND)
        {
            self.waiting.push_back(Launch {
                program: Arc::clone(program),
                prefix: String::new(),
                reporting: self.reporting,
                runners: Vec::new(),
                harness: None,
                overlap: Overlap::Unknown,
                scope: Scope::All,
            });
        }
        if !self.has_started
            && let Some(own_schedules) = &mut self.own_schedules
        {
            own_schedules.suspend_delays(machine);
        }
        if let Some(neighbor) = &mut self.neighbor {
            neighbor.begin(machine);
            neighbor.answer(machine);
        }
        self.has_started = true;
        // The plugin goes on in the next step. Otherwise one step could last for the whole suite.
        self.answer_reports(machine);
        self.stop_stuck_test(machine);
        self.give_up_disrupted_test(machine);
        if self.running.is_some() {
            return self.linger_at_exit(machine);
        }
        let Some(launch) = self.next_launch(machine) else {
            if self.waiting.is_empty() {
                self.report_violations(machine);
                machine.supervisor.kill_attached(&mut machine.kernel);
            }
            return false;
        };
        let mut program = launch.scoped_program();
        for (name, value) in &self.variables {
            let environment = &mut Arc::make_mut(&mut program).command.environment;
            environment.retain(|(other, _)| other != name);
            environment.push(((*name).to_owned(), value.clone()));
        }
        self.attachments.expect(&launch.runners);
        self.witness.note_progress(machine);
        self.running = Some(Running::new(launch, &machine.supervisor.config));
        let has_started = machine.supervisor.start(&mut machine.kernel, Purpose::Main, program);
        self.close_exit_gate(machine);
        has_started
    }

    fn deadline(&self) -> Option<u64> {
        if self.has_started {
            let of_test = || self.test_deadline().or_else(|| self.disrupted_test_deadline());
            return self.afterwards.deadline().or_else(of_test);
        }
        self.gate.is_none().then_some(START_NS)
    }

    fn time_test(&self, timer: &Cell<Option<Duration>>) {
        if let Some(inventory) = self.inventory() {
            timer.set(inventory.ready_at());
        } else if let Some(batch) = self.own_schedules.as_ref().filter(|own| own.is_batch()) {
            timer.set(batch.busy_since());
        }
    }

    fn reseed(&mut self, seed: Seed) {
        self.seed = seed.number();
    }

    /// From its start on, the running command keeps the machine busy.
    fn is_busy(&self) -> bool {
        !self.has_started || self.gate.is_some()
    }

    fn problem(&self) -> Option<String> {
        let mut text = String::new();
        let running = self.running.as_ref()?;
        let tests = running.tests();
        let only_test = running.only_test();
        let mut names = results::running(&tests);
        if names.is_empty() {
            names.extend(only_test.as_deref());
        }
        for name in names {
            text += &format!("The test `{name}` has not finished.\n");
        }
        Some(
            text + "If the suite is slow rather than stuck, raise `within` (`--within` for `protosim test`).",
        )
    }

    fn serve(&mut self, packet: &Packet) -> Option<Packet> {
        self.control.receive(packet)
    }

    fn on_message(&mut self, machine: &mut Machine, message: &dyn Any) {
        if let Some(Respond(result)) = message.downcast_ref()
            && let Some(packet) = self.control.respond(result)
        {
            machine.kernel.receive(packet);
        }
        if let Some(open) = message.downcast_ref() {
            self.open_gate(machine, *open);
        }
        if let Some(AddNeighbor(test)) = message.downcast_ref() {
            self.add_neighbor(machine, test);
        }
        if message.is::<WithoutPlugins>() {
            self.forgo_plugins();
        }
        if let Some(SetVariables(variables)) = message.downcast_ref() {
            self.variables.clone_from(variables);
        }
        if let Some(own_schedules) = message.downcast_ref::<OwnSchedules>() {
            self.own_schedules = Some(own_schedules.clone());
        }
        if let Some(afterwards) = message.downcast_ref::<Afterwards>() {
            self.afterwards = afterwards.clone();
        }
        if let Some(begin) = message.downcast_ref() {
            self.begin(machine, begin);
        }
        if let Some(Resume { tests }) = message.downcast_ref() {
            write_resume_file(machine, tests);
        }
    }

    fn on_sent(&mut self, now: u64, packet: &Packet) {
        self.contacts.on_sent(Time::from_ns(now), packet);
        self.witness.note_packet(packet);
    }

    fn on_line(&mut self, machine: &mut Machine, job: Job, _: Stream, line: &str) -> bool {
        let Some(running) = &mut self.running else { return false };
        if machine.supervisor.job(Purpose::Main) != Some(job) {
            return false;
        }
        if running.launch.scope == Scope::Listing {
            running.listing.push(line.to_owned());
            return true;
        }
        if !matches!(self.mode, Mode::Plain) {
            self.attachments.read_output(line);
        }
        if running.launch.reporting != Reporting::Plugin {
            running.panics.read(line);
            if let Some(test) = running.console.read(line) {
                self.witness.note_failure(machine, running.qualify(&test));
            }
            if let Some((test, status)) = console::progress(line.trim()) {
                self.witness.note_progress(machine);
                self.contacts.on_status(test, &status);
            }
            if let Some(test) = line.strip_prefix("=== PAUSE ")
                && let Mode::Inventory(inventory) = &mut self.mode
                && !running.launch.limits_parallel_tests()
            {
                inventory.note_parallel(machine, &running.qualify(test));
            }
            // Collecting the results after each line would take too long.
            if line.contains("FAIL") || line.contains("not ok") {
                let failed = running.tests().into_iter().filter(Test::has_failed);
                self.newly_failed.extend(failed.map(|test| test.name));
            }
        } else if self.attachments.are_silent() {
            // If the plugin never attaches, only the output names the tests.
            running.console.read(line);
        }
        false
    }

    fn on_assertion(&mut self, job: Job, line: &str) {
        if self.neighbor.as_mut().is_some_and(|neighbor| neighbor.read(job, line)) {
            return;
        }
        let Some(running) = &mut self.running else { return };
        if line == FAILED_CHECK {
            self.has_failed_check = true;
            return;
        }
        let Some(report) = Report::parse(line) else {
            if !self.attachments.read_greeting(line) {
                self.web_events.extend(web::event(line));
            }
            return;
        };
        self.attachments.note_report(report.event);
        running.has_collected |= report.event == PluginEvent::Collected;
        if let Some(status) = report.status() {
            self.contacts.on_status(&report.test, &status);
            if let TestStatus::Failed(_) = status {
                self.newly_failed.push(running.qualify(&report.test));
            }
            running.reported.record(&report.test, status);
        }
        if !matches!(self.mode, Mode::Plain) {
            running.unanswered.push_back(report);
        }
    }

    fn on_exit(&mut self, machine: &mut Machine, exited: &Exited) {
        if let Some(neighbor) =
            self.neighbor.as_mut().filter(|_| exited.purpose == neighbor::PURPOSE)
        {
            return neighbor.note_exit();
        }
        let Some(mut running) = self.running.take() else { return };
        machine.kernel.open_exit_gate();
        if !self.afterwards.has_begun() {
            self.witness.note_time(machine);
        }
        // A suite in a file gets its servers from that file.
        if !self.launches.is_empty() {
            mark_missing_services(machine, exited);
        }
        self.last_culprit = running.current_test();
        if let Mode::Single(test) = &self.mode {
            let switch_sites = machine.kernel.take_switch_sites();
            self.efforts.insert(test.clone(), TestEffort { switch_sites, ..TestEffort::default() });
        }
        if let Some(test) = running.only_test() {
            self.witness.note_exit(test);
        }
        if self.attachments.have_all_failed() {
            running.launch.reporting = Reporting::Unknown;
        }
        match running.launch.scope {
            Scope::Listing => self.queue_listed(machine, &running, exited),
            Scope::Recheck => self.acquit(&running.tests()),
            Scope::Ordered(ref order) if rejects_arguments(&running, exited) => {
                self.queue_tests(machine, &running.launch, &order.tests);
            }
            Scope::Pair(ref selected, _) if rejects_arguments(&running, exited) => {
                self.queue_tests(machine, &running.launch, std::slice::from_ref(selected));
            }
            // A runner may fail if it has had to skip all its tests.
            Scope::All if running.has_skipped && running.tests_begun == 0 => {
                if self.inventory().is_some() {
                    self.keep_results(&running);
                }
            }
            Scope::All | Scope::Test(_) | Scope::Pair(..) | Scope::Ordered(_) => {
                self.judge(machine, &running, exited);
            }
        }
        if self.waiting.is_empty() {
            self.report_violations(machine);
        }
    }
}
