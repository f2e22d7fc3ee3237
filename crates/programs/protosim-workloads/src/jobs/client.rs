//! The agent that runs the user's commands to submit and list jobs, one at a time.
//!
//! During the faults, each client only submits jobs. Afterwards the first client goes through the
//! [`Stage`]s of the ending. There it submits *probes*: new jobs, one *round* for each worker.
//!
//! A *listing* runs the commands `done` and `failed`, and the `Ledger` compares it with the
//! submissions. `within` is how long jobs may take without faults.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::Arc;

use protosim_cluster::config::Program;
use protosim_cluster::history::{Answer, Operation, Output};
use protosim_cluster::machine::{
    Agent, ClientSettings, Event, Exited, Machine, Purpose, Work, reason,
};
use protosim_cluster::observer::Observer;
use protosim_cluster::property_names::REQUESTS_ANSWERED;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::workload::{Coordinator, Workload};
use protosim_cluster::{WarningSign, World};
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::run::{Description, FindingKind, Outcome, Part};
use protosim_engine::scenario::Action;
use protosim_kernel::{Job, Packet, Stream};

use super::coordinator::WorkerTest;
use super::extension::{Extension, ExtensionMessage};
use super::id::JobId;
use super::ledger::{self, DONE, FAILED, Ledger, OPTIONAL, OVERDUE, Problem, STATE, SUBMIT};
use super::pacing::submission_time;
use super::promise::{Delivery, JOB_ID, Jobs, NAME};
use super::recorder::{JobRecorder, ProbeDone};
use super::submitter;
use super::verdict::{NO_DUPLICATE, NO_LOSS};
use crate::shared::final_requests::Conclude;

/// The share of runs that wait for all of `within` although all jobs are done. A job may come back
/// when a lease ends.
const LINGER_PPM: u32 = 250_000;

/// If a probe is not done after this many timeouts, it may be lost, so another one follows.
const PROBE_TIMEOUTS: u64 = 8;

/// How often a client repeats a submission whose outcome is unknown, if IDs are unique.
const RESUBMISSIONS_MAX: u32 = 2;

/// A list that has not changed for this many timeouts is stable.
const STABLE_TIMEOUTS: u64 = 10;

impl Workload for Jobs {
    fn name(&self) -> &'static str {
        NAME
    }

    fn coordinator(self: Arc<Self>, _: &Scenario) -> Box<dyn Coordinator> {
        Box::new(WorkerTest::new(self))
    }

    fn observer(self: Arc<Self>) -> Option<Box<dyn Observer>> {
        Some(Box::new(JobRecorder::new(self.workers)))
    }

    fn client(self: Arc<Self>, index: u8, settings: ClientSettings) -> Option<Box<dyn Agent>> {
        Some(Box::new(Client {
            index,
            settings,
            jobs: self,
            work: Work::default(),
            open: None,
            deadline: None,
            ending: None,
            observed: Observed::default(),
            resubmission: None,
            resubmissions: 0,
            calls: 0,
        }))
    }

    fn sidecar(self: Arc<Self>, _: NodeIndex) -> Option<Box<dyn Agent>> {
        Some(Box::new(Lookout))
    }

    fn summary(&self, _: &Outcome) -> Vec<(&'static str, String)> {
        let how = match self.delivery {
            Delivery::ExactlyOnce => "exactly once",
            Delivery::AtLeastOnce => "at least once",
            Delivery::AtMostOnce => "at most once",
        };
        let who = match self.workers.count() {
            0 | 1 => "a new one is done".to_owned(),
            count => format!("each of {count} workers takes a new one"),
        };
        vec![("jobs", format!("each accepted job is done {how}, and {who}"))]
    }

    /// Probes never count as lost or duplicated, so that takes a job of the scenario.
    fn rules_out(&self, scenario: &Scenario, property: &str) -> bool {
        let draws_jobs = scenario.workload.is_some_and(|workload| workload.requests > 0);
        let lists_jobs =
            scenario.steps.iter().any(|step| matches!(step.action, Action::Request(_)));
        matches!(property, NO_LOSS | NO_DUPLICATE) && !draws_jobs && !lists_jobs
    }

    fn example(&self, world: &World) -> Vec<Part> {
        let trail = &world.monitor().observer::<JobRecorder>().trail;
        trail.jobs().next().map(|job| trail.timeline(job, &self.config)).unwrap_or_default()
    }

    fn allowances(&self) -> Vec<String> {
        self.excuses_in_words()
    }

    fn late_property(&self) -> Option<&'static str> {
        Some(NO_DUPLICATE)
    }

    fn parse(&self, text: &str) -> Result<Operation, String> {
        if text == DONE || text == FAILED && self.has_command(FAILED) {
            return Ok(ledger::interim_listing(text));
        }
        let job = JobId::find(text.as_bytes()).find(|job| job.round().is_none());
        let operation =
            job.map(|job| ledger::about(SUBMIT, job)).filter(|operation| operation.text == text);
        let first = JobId::of(0, 0);
        let last = JobId::of(0, JobId::COUNT_MAX - 1);
        operation
            .ok_or_else(|| format!("expected `{SUBMIT} ID`, with an ID from {first} to {last}"))
    }
}

/// Reports the packets with a job that reach a server, so that faults can wait for them.
#[derive(Clone, Debug)]
struct Lookout;

impl Agent for Lookout {
    fn on_packet(&mut self, machine: &mut Machine, packet: &Packet) -> bool {
        report_arrival(machine, packet.data());
        false
    }

    fn on_decrypted(&mut self, machine: &mut Machine, request: &str) {
        report_arrival(machine, request.as_bytes());
    }
}

fn report_arrival(machine: &mut Machine, data: &[u8]) {
    if let Some(job) = JobId::find(data).next() {
        machine.emit(Event::WorkArrived(format!("job {job}")));
    }
}

/// The coordinator's message with what no command of the client can find out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Observed {
    /// The job of each line `done ID`.
    pub(super) printed: Vec<JobId>,
    /// The jobs that need not be done.
    pub(super) optional: Vec<JobId>,
}

/// Times are nanoseconds since the start of the run.
#[derive(Clone, Debug)]
pub(super) struct Client {
    index: u8,
    jobs: Arc<Jobs>,
    settings: ClientSettings,
    work: Work,
    open: Option<Open>,
    /// When the next command begins, or when the open one is given up.
    deadline: Option<u64>,
    ending: Option<Ending>,
    observed: Observed,
    /// The submission that comes next, because its outcome is unknown.
    resubmission: Option<Operation>,
    /// How often the latest submission has been repeated.
    resubmissions: u32,
    /// The number of operations so far. It tells the reply to the open one from a late one.
    calls: u64,
}

/// The command that is running.
#[derive(Clone, Debug)]
struct Open {
    operation: Operation,
    output: Vec<String>,
    /// The last line of the command's standard error.
    error: String,
}

/// What the first client does after the faults.
#[derive(Clone, Debug)]
struct Ending {
    ledger: Ledger,
    stage: Stage,
    /// How long a stage may take.
    within: Span,
    /// The only property that matters while a failure is being shrunk.
    sole_property: Option<&'static str>,
    /// Whether the client waits for all of `within`, even if all jobs are done.
    lingers: bool,
    /// The next commands. Each is repeated until it succeeds.
    queue: VecDeque<Operation>,
    /// When the stage has begun.
    began: u64,
    /// Since when the next command has failed.
    failing: Option<u64>,
    /// Whether the last listing has begun after the time of the stage.
    is_overdue: bool,
    /// What the client is waiting for, in words.
    awaited: Option<String>,
    extension: Extension,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// The jobs of the run must be done.
    Draining,
    /// A probe of this round must be done. It was the last of these attempts.
    Probing { round: u32, attempt: u32 },
    /// The user's query explains the problems, if there are any.
    Explaining,
}

impl Agent for Client {
    fn poll(&mut self, machine: &mut Machine) -> bool {
        if !machine.supervisor.is_ready()
            || self.deadline.take_if(|deadline| *deadline <= machine.now).is_none()
        {
            return false;
        }
        if self.open.is_none() {
            return self.begin(machine);
        }
        // A function goes on, as it would in a web server whose client has given up.
        if machine.supervisor.job(Purpose::Request).is_some() {
            machine.supervisor.kill_services(&mut machine.kernel, machine.uptime);
        }
        self.end(
            machine,
            Err(format!("it timed out after {}", self.jobs.config.load.request_timeout)),
        );
        true
    }

    fn deadline(&self) -> Option<u64> {
        self.deadline
    }

    fn assign(&mut self, now: u64, work: Work) {
        self.work.update(work);
        if self.open.is_none() && self.ending.is_none() && self.resubmission.is_none() {
            self.plan_submission(now);
        }
    }

    fn on_message(&mut self, machine: &mut Machine, message: &dyn Any) {
        if let Some(Conclude { entries }) = message.downcast_ref() {
            let mut ending = self.ending_at(machine.now, self.jobs.ledger(entries));
            ending.warn(&self.jobs, machine);
            self.ending = Some(ending);
            self.deadline = Some(machine.now);
        }
        if let Some(observed) = message.downcast_ref() {
            self.observed.clone_from(observed);
            // This listing costs nothing, so it need not wait for its turn.
            let is_waiting = |ending: &Ending| ending.queue.is_empty() && self.deadline.is_some();
            if self.ending.as_ref().is_some_and(is_waiting) && !self.jobs.has_command(DONE) {
                self.deadline = Some(machine.now);
            }
        }
        if let Some(message) = message.downcast_ref()
            && let Some(ending) = &mut self.ending
        {
            match message {
                ExtensionMessage::Grant => ending.extension = Extension::Granted,
                ExtensionMessage::ListJobs => {}
                ExtensionMessage::GiveUp => ending.extension = Extension::Spent,
            }
            if self.open.is_none() && ending.extension != Extension::Granted {
                self.deadline = Some(machine.now);
            }
        }
    }

    fn problem(&self) -> Option<String> {
        self.open.as_ref().map(|open| format!("c{} runs `{}`", self.index, open.operation))
    }

    fn on_line(&mut self, machine: &mut Machine, job: Job, stream: Stream, line: &str) -> bool {
        if let Some((call, result)) = submitter::reply(line) {
            if call == self.calls {
                self.end(machine, result.map(|()| Output::done()));
            }
            return true;
        }
        let Some(open) = &mut self.open else { return false };
        if machine.supervisor.job(Purpose::Request) != Some(job) {
            return false;
        }
        match stream {
            Stream::Stdout => open.output.push(line.to_owned()),
            Stream::Stderr | Stream::Assertions => line.clone_into(&mut open.error),
        }
        true
    }

    fn on_exit(&mut self, machine: &mut Machine, exited: &Exited) {
        let Some(Open { operation, output, error }) = &self.open else { return };
        let outcome = match operation.function() {
            _ if !exited.is_success() => Err(error.clone()),
            SUBMIT => Ok(Output::done()),
            STATE => Ok(Output::new("its state", [("output", output.join("\n").into())])),
            _ => Ok(ledger::listing(output)),
        };
        self.end(machine, outcome);
    }

    fn lose_power(&mut self) {
        self.open = None;
        self.resubmission = None;
        self.deadline = None;
    }
}

impl Client {
    /// The state of the present stage's deadline, and its time. `None` while that does not matter:
    /// nothing is missing, or a listing is under way.
    pub(super) fn extension(&self) -> Option<(Extension, Time)> {
        let ending = self.ending.as_ref().filter(|_| self.open.is_none())?;
        let deadline = Time::from_ns(ending.began).plus(ending.within);
        let matters = ending.awaited.is_some() || ending.extension == Extension::CaughtUp;
        (matters && ending.queue.is_empty()).then_some((ending.extension, deadline))
    }

    /// An ending that begins `now`, and waits for the jobs in `ledger`.
    fn ending_at(&self, now: u64, ledger: Ledger) -> Ending {
        let ClientSettings { seed, linger, sole_property, wait_max, .. } = self.settings;
        let allowed = self.jobs.time_for(ledger.job_count());
        let within = match wait_max {
            // A job comes back when its lease ends, which a short wait would miss.
            Some(most) if sole_property != Some(NO_DUPLICATE) => allowed.min(most),
            Some(_) | None => allowed,
        };
        let draws_linger =
            allowed == self.jobs.within && seed.stream("linger").chance_ppm(LINGER_PPM);
        Ending {
            ledger,
            stage: Stage::Draining,
            within,
            sole_property,
            // In most runs, a fault would excuse what `at-least-once` could find by waiting.
            lingers: linger || draws_linger && self.jobs.delivery != Delivery::AtLeastOnce,
            queue: VecDeque::new(),
            began: now,
            failing: None,
            is_overdue: false,
            awaited: None,
            extension: Extension::None,
        }
    }

    /// Sets the time of the next submission. The job of a scenario's step is due at once.
    fn plan_submission(&mut self, now: u64) {
        let ClientSettings { seed, round, .. } = self.settings;
        let due = match self.work.listed() {
            Some(_) => now,
            None => now.max(submission_time(seed, round, self.index, self.work.next)),
        };
        self.deadline = (!self.work.is_done()).then_some(due);
    }

    /// The next operation, and its number if the scenario has asked for it.
    fn next_operation(&mut self, now: u64) -> (Operation, Option<u32>) {
        if let Some(ending) = &mut self.ending {
            return (ending.next(now, &self.jobs, &self.observed.optional), None);
        }
        if let Some(operation) = self.resubmission.take() {
            return (operation, None);
        }
        self.resubmissions = 0;
        let drawn = || ledger::about(SUBMIT, JobId::of(self.index, self.work.next));
        (self.work.listed().cloned().unwrap_or_else(drawn), self.work.take())
    }

    /// Begins the next operation. Returns whether there is new work.
    fn begin(&mut self, machine: &mut Machine) -> bool {
        let (operation, number) = self.next_operation(machine.now);
        let command = machine.supervisor.config.commands.get(operation.function()).cloned();
        let job = ledger::job_of(&operation);
        machine.invoke(number, operation.clone(), None);
        self.calls += 1;
        self.deadline = Some(machine.now + self.jobs.config.load.request_timeout.as_ns());
        self.open = Some(Open { operation, output: Vec::new(), error: String::new() });

        match (command, job) {
            (Some(command), Some(job)) => {
                let mut program = Program::clone(&command);
                for word in &mut program.command.arguments {
                    *word = word.replace(JOB_ID, &job.to_string());
                }
                machine.supervisor.start(&mut machine.kernel, Purpose::Request, Arc::new(program))
            }
            (Some(command), None) => {
                machine.supervisor.start(&mut machine.kernel, Purpose::Request, command)
            }
            (None, Some(job)) => {
                submitter::request(machine, self.calls, job);
                true
            }
            (None, None) => {
                let lines = Vec::from_iter(self.observed.printed.iter().map(JobId::to_string));
                self.end(machine, Ok(ledger::listing(&lines)));
                true
            }
        }
    }

    /// Ends the open command. One that fails may still have had an effect.
    fn end(&mut self, machine: &mut Machine, outcome: Result<Output, String>) {
        let Some(Open { operation, .. }) = self.open.take() else { return };
        machine.emit(match outcome.clone() {
            Ok(output) => Event::Returned(Answer::from(output)),
            Err(error) => {
                let mut reason = submitter::without_frames(&error).to_owned();
                self.jobs.config.redact(&mut reason);
                Event::GaveUp(reason)
            }
        });

        let Some(ending) = &mut self.ending else {
            let is_unknown = outcome.is_err() && operation.function() == SUBMIT;
            if is_unknown && self.jobs.is_unique && self.resubmissions < RESUBMISSIONS_MAX {
                self.resubmissions += 1;
                self.resubmission = Some(operation);
                self.deadline = Some(machine.now + self.jobs.config.timeout.percent(10).as_ns());
            } else {
                self.plan_submission(machine.now);
            }
            return;
        };
        ending.ledger.record(&operation, outcome.as_ref().ok());
        let pause = match outcome {
            // `state` only adds to a report, so it may fail.
            Err(error) if operation.function() != STATE => {
                ending.retry(&self.jobs, machine, &error)
            }
            Ok(_) | Err(_) => ending.advance(&self.jobs, machine),
        };
        ending.warn(&self.jobs, machine);
        self.deadline = pause.map(|pause| machine.now + pause.as_ns());
    }
}

impl Ending {
    /// Tells the search what looks wrong so far, because the verdict may be minutes away.
    fn warn(&mut self, jobs: &Jobs, machine: &mut Machine) {
        let awaited = self.describe_wait();
        // Any job that gets done changes the words, and so begins a new wait.
        if awaited != self.awaited {
            let since = Time::from_ns(machine.now);
            machine.warning_signs.push(match awaited.clone() {
                Some(what) => WarningSign::Waiting { kind: NAME, what, since },
                None => WarningSign::WaitEnded(NAME),
            });
            self.awaited = awaited;
        }
        // Stopping a worker during the probes may well repeat a job.
        let is_repeated = match self.stage {
            Stage::Draining => {
                jobs.delivery != Delivery::AtLeastOnce && self.ledger.has_duplicates()
            }
            Stage::Probing { .. } | Stage::Explaining => {
                let problems = self.certain_problems(jobs);
                problems.iter().any(|(problem, _)| *problem == Problem::Duplicated)
            }
        };
        if is_repeated {
            let text = "A job was done more than once.".to_owned();
            machine.warning_signs.push(WarningSign::Wrong { subject: NO_DUPLICATE.into(), text });
        }
    }

    /// Only the verdict knows whether `at-least-once` excuses a duplicate.
    fn certain_problems(&self, jobs: &Jobs) -> Vec<(Problem, Vec<JobId>)> {
        self.ledger.problems(|_| jobs.delivery == Delivery::AtLeastOnce)
    }

    fn describe_wait(&self) -> Option<String> {
        match (&self.ledger.missing()[..], self.stage) {
            ([job], _) => Some(format!("job {job}")),
            ([job, others @ ..], _) => Some(format!("job {job} and {} more", others.len())),
            ([], _) if self.failing.is_some() => {
                Some(format!("`{}` to succeed", self.queue.front()?.function()))
            }
            ([], Stage::Probing { round, .. }) if self.ledger.served(round).is_none() => {
                Some(format!("new job {}", JobId::probe(round, 0)))
            }
            ([], Stage::Draining | Stage::Probing { .. } | Stage::Explaining) => None,
        }
    }

    /// The next command. If no other one is due, that is a listing.
    fn next(&mut self, now: u64, jobs: &Jobs, optional: &[JobId]) -> Operation {
        if self.queue.is_empty() {
            self.is_overdue = now - self.began >= self.within.as_ns();
            let optional = Vec::from_iter(optional.iter().map(JobId::to_string));
            let fields = [
                ("f", DONE.into()),
                (OVERDUE, self.is_overdue.then_some(true).into()),
                (OPTIONAL, (!optional.is_empty()).then_some(optional).into()),
            ];
            self.queue.push_back(Operation::new(DONE.to_owned(), fields));
            if jobs.has_command(FAILED) {
                self.queue.push_back(Operation::of(FAILED));
            }
        }
        self.queue[0].clone()
    }

    /// A command has failed. Returns the pause before the next attempt, unless the run fails.
    fn retry(&mut self, jobs: &Jobs, machine: &mut Machine, error: &str) -> Option<Span> {
        let since = *self.failing.get_or_insert(machine.now);
        let config = &jobs.config;
        let failing = Span::from_ns(machine.now - since);
        if failing >= self.within {
            let command = self.queue[0].function();
            let within = self.within;
            let headline = format!("`{command}` fails for {within} without faults.");
            let message = Description::new(headline)
                .with(Part::prose("Its last error:"))
                .with(Part::log(error.lines()));
            let kind = FindingKind::NoProgress;
            let place =
                reason::with_status(format!("`{command}` fails"), submitter::without_frames(error));
            machine.emit(Event::violated(kind, REQUESTS_ANSWERED, place, message));
            return None;
        }

        // A failed submission may still have had an effect, so the retry gets a new ID.
        if let (Stage::Probing { round, attempt }, SUBMIT) = (self.stage, self.queue[0].function())
        {
            self.queue.clear();
            self.probe(round, attempt + 1);
            self.began = machine.now;
        }
        Some(failing.max(config.timeout.percent(10)))
    }

    /// A command has succeeded. Returns the pause before the next one, if there is one.
    fn advance(&mut self, jobs: &Jobs, machine: &mut Machine) -> Option<Span> {
        let now = machine.now;
        let has_submitted =
            self.queue.pop_front().is_some_and(|operation| operation.function() == SUBMIT);
        self.failing = None;
        if !self.queue.is_empty() {
            return Some(Span::ZERO);
        }

        if self.is_overdue && !has_submitted && self.uses_extension() {
            // The coordinator says when to go on.
            return Some(self.within);
        }

        match self.stage {
            Stage::Draining if self.is_overdue || self.may_stop_draining(jobs, now) => {
                self.begin_probes(now)
            }
            Stage::Probing { round, attempt } if !has_submitted => {
                self.check_probe(jobs, machine, round, attempt)
            }
            Stage::Draining | Stage::Probing { .. } => Some(self.backoff(jobs, now)),
            Stage::Explaining => None,
        }
    }

    /// Takes a listing after the deadline. Returns whether the stage goes on all the same.
    fn uses_extension(&mut self) -> bool {
        self.extension = match (self.extension, self.describe_wait().is_some()) {
            (Extension::Granted | Extension::InUse, true) => Extension::InUse,
            (Extension::InUse, false) => Extension::CaughtUp,
            (other, _) => other,
        };
        matches!(self.extension, Extension::InUse | Extension::CaughtUp)
    }

    /// Whether waiting for the jobs of the run can no longer change the verdict.
    fn may_stop_draining(&self, jobs: &Jobs, now: u64) -> bool {
        let waited = Span::from_ns(now - self.began);
        // An optional job may well be done, or even be done twice.
        let is_stable = self.ledger.excused_losses() == 0
            || waited >= jobs.config.timeout.times(STABLE_TIMEOUTS);
        // A backlog has more time, but no lease is longer than `within`.
        let awaits_duplicate =
            self.lingers && waited < jobs.within && !self.ledger.has_duplicates();
        !awaits_duplicate && self.ledger.is_drained() && is_stable
    }

    /// A probe is done, but jobs that have had all their time are still missing. So the run has
    /// failed, and only those that the probe has woken can still turn out late instead of lost. They
    /// need no more time than the probe, one after the other.
    fn shorten_wait(&mut self, jobs: &Jobs, now: u64) {
        let probe = Span::from_ns(now - self.began);
        let woken = probe.times(self.ledger.open_count());
        let rest = woken.max(jobs.config.timeout.times(STABLE_TIMEOUTS));
        self.within = self.within.min(probe.plus(rest));
    }

    /// Returns the pause before the first probe, if one is needed.
    fn begin_probes(&mut self, now: u64) -> Option<Span> {
        if !self.needs_probes() {
            return None;
        }
        self.began = now;
        self.probe(0, 0);
        Some(Span::ZERO)
    }

    /// Whether the rest of the run could still show a failure that matters. Only the jobs that are
    /// missing or duplicated before the first probe can be reported as such.
    fn needs_probes(&self) -> bool {
        match self.sole_property {
            Some(NO_LOSS) => !self.ledger.is_drained(),
            Some(NO_DUPLICATE) => self.ledger.has_duplicates(),
            Some(_) | None => true,
        }
    }

    /// Acts on a listing that follows a probe. Returns the pause before the next command, if any.
    fn check_probe(
        &mut self,
        jobs: &Jobs,
        machine: &mut Machine,
        round: u32,
        attempt: u32,
    ) -> Option<Span> {
        let timeout = jobs.config.timeout;
        let served = self.ledger.served(round);
        // The probe may have woken older jobs, which take longer than it. Those are late, not lost.
        if served.is_some() && !self.ledger.is_drained() && !self.is_overdue {
            self.shorten_wait(jobs, machine.now);
            return Some(self.backoff(jobs, machine.now));
        }

        let problems = self.certain_problems(jobs);
        let is_last_round = !problems.is_empty() || round + 1 >= jobs.workers.count();
        if let Some(job) = served
            && !is_last_round
        {
            // The coordinator stops the worker of this job during the pause.
            machine.emit(Event::Reported {
                text: format!("sees that job {job} is done"),
                data: Arc::new(ProbeDone(job)),
            });
            self.began = machine.now + timeout.as_ns();
            self.probe(round + 1, 0);
            return Some(timeout);
        }

        if served.is_some() || self.is_overdue {
            if machine.supervisor.config.commands.contains_key(STATE) {
                for (problem, affected) in &problems {
                    let examined = problem.examined(affected).iter();
                    self.queue.extend(examined.map(|job| ledger::about(STATE, *job)));
                }
            }
            self.stage = Stage::Explaining;
            return if self.queue.is_empty() { None } else { Some(Span::ZERO) };
        }

        let waited = Span::from_ns(machine.now - self.began);
        let seems_lost = waited >= timeout.times(PROBE_TIMEOUTS << attempt.min(20));
        if seems_lost || self.ledger.has_failed(JobId::probe(round, attempt)) {
            self.probe(round, attempt + 1);
            return Some(Span::ZERO);
        }
        Some(self.backoff(jobs, machine.now))
    }

    /// The pause before the next listing. It doubles, but ends when the time of the stage is up.
    fn backoff(&self, jobs: &Jobs, now: u64) -> Span {
        let waited = now - self.began;
        let left = self.within.as_ns().saturating_sub(waited);
        Span::from_ns(waited.max(jobs.config.timeout.as_ns()).min(left))
    }

    fn probe(&mut self, round: u32, attempt: u32) {
        self.stage = Stage::Probing { round, attempt };
        self.queue.push_back(ledger::about(SUBMIT, JobId::probe(round, attempt)));
    }
}
