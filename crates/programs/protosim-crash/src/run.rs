//! Runs one program on a simulated machine, from one crash point to the next.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use protosim_engine::engine::Span;
use protosim_engine::engine::clock::EPOCH;
use protosim_engine::format::abridged;
use protosim_harness::cli::CliError;
use protosim_kernel::{Clocks, CrashPoint, Event, Exit, FileChange, Job, Machine, Stream};

use crate::capture::Capture;
use crate::fault::{Fault, LINES_BEFORE_KILL, is_store};
use crate::options::{Program, Test};
use crate::scope::{OUTPUT_FILE, Role};
use crate::store::{self, Driver};

/// How long background processes may go on after the program has exited. This is well below the 30
/// seconds after which the kernel would write their changes back.
const BACKGROUND_TIME: Span = Span::from_secs(5);

/// The pause between two stages. Its odd value changes every digit of a timestamp.
const STAGE_GAP: u64 = 71_123_456_789;
const PROCESS_IDS_PER_STAGE: u32 = 1000;

/// A shell exits with this code if it cannot find a command.
pub(crate) const NOT_FOUND: Exit = Exit::Code(127);

const EXCERPT_LINES: usize = 5;
pub(crate) const LINE_CHARS: usize = 200;

/// Why work has ended without a result.
#[derive(Debug)]
pub(crate) enum Abort {
    /// The search is out of time, or was interrupted.
    Stopped,
    /// The test is unusable, even without faults.
    Invalid(CliError),
    /// The simulator cannot run a program any further.
    Failed(String),
    /// The command reads its standard input, which has not been loaded.
    NeedsInput,
    /// A repetition of a run has reached other crash points.
    Diverged,
}

/// The place of a run in the course of a trial. Each stage has its own time, random bytes and
/// process IDs. Otherwise, a second try would take a stale PID file for its own.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stage {
    Setup,
    FirstTry,
    /// A recovery that is about to crash too.
    FirstRecovery,
    Repair,
    SecondTry,
    /// All runs of `--state` share this stage, so that their output differs only if the files do.
    Observation,
}

/// What a program has printed, and how it has ended.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcome {
    /// `None` if the program hangs, or was cut short.
    pub(crate) exit: Option<Exit>,
    /// Whether the program was killed because it had printed enough.
    pub(crate) is_cut_short: bool,
    pub(crate) stdout: Vec<String>,
    pub(crate) stderr: Vec<String>,
    /// For each line of `stdout`, the number of lines of `stderr` before it.
    pub(crate) errors_before: Vec<usize>,
    /// The features that the program has asked for, and that are not simulated.
    pub(crate) unsupported: BTreeSet<String>,
}

impl Outcome {
    pub(crate) fn is_success(&self) -> bool {
        self.exit == Some(Exit::Code(0))
    }

    pub(crate) fn ends_like(&self, other: &Self) -> bool {
        self.exit == other.exit && self.stderr.last() == other.stderr.last()
    }

    /// As [`Self::describe`], but the output of a success explains nothing.
    pub(crate) fn describe_briefly(&self, subject: &str) -> Vec<String> {
        let mut text = self.describe(subject);
        if self.is_success() && self.stderr.is_empty() {
            text.truncate(1);
        }
        text
    }

    /// A sentence about how `subject` has ended, and the lines that most likely say why.
    pub(crate) fn describe(&self, subject: &str) -> Vec<String> {
        let mut text = vec![match self.exit {
            Some(Exit::Code(code)) => format!("{subject} exits with code {code}"),
            Some(Exit::Signal(signal)) => format!("{subject} is killed by {signal}"),
            None => format!("{subject} hangs"),
        }];
        let stream = if self.stderr.is_empty() { &self.stdout } else { &self.stderr };
        let mut lines = Vec::from_iter(stream.iter().map(String::as_str));
        lines.retain(|line| !line.trim().is_empty());
        lines.dedup();
        if lines.len() > EXCERPT_LINES {
            replace_tracebacks(&mut lines);
            // Stack traces are indented, and may come before or after their message.
            let is_frame = |line: &&str| line.starts_with(char::is_whitespace);
            if !lines.iter().all(is_frame) {
                lines.retain(|line| !is_frame(line));
            }
        }
        let is_error = |line: &&str| {
            ["error", "fatal", "panic"].iter().any(|word| line.to_lowercase().contains(word))
        };
        let tail = lines.len().saturating_sub(EXCERPT_LINES);
        let start = lines.iter().position(is_error).map_or(tail, |first| first.min(tail));
        let excerpt = lines[start..].iter().take(EXCERPT_LINES);
        text.extend(excerpt.map(|line| format!("| {}", abridged(line, LINE_CHARS))));
        text
    }
}

/// Replaces the heading of each traceback of Python by its innermost frame.
fn replace_tracebacks(lines: &mut [&str]) {
    let mut heading = None;
    for index in 0..lines.len() {
        if lines[index].starts_with("Traceback (") {
            heading = Some(index);
        } else if !lines[index].starts_with(' ') {
            heading = None;
        } else if let Some(heading) = heading.filter(|_| lines[index].starts_with("  File \"")) {
            lines[heading] = lines[index].trim_start();
        }
    }
}

/// Starts the programs of a test.
#[derive(Clone, Debug)]
pub(crate) struct Launcher {
    pub(crate) test: Arc<Test>,
    pub(crate) is_stopped: Arc<AtomicBool>,
}

impl Launcher {
    /// Starts a program on a fork of `machine`. One that the user has not given succeeds at once.
    pub(crate) fn start(&self, machine: &mut Machine, program: Program, stage: Stage) -> Run {
        let timeout = self.test.spec.timeout;
        let mut machine = machine.fork();
        // Programs often take a monotonic time of zero for "never".
        let monotonic = machine.clocks().monotonic.max(Span::from_secs(1).as_ns());
        let realtime = EPOCH.as_ns() + stage as u64 * (timeout + STAGE_GAP);
        machine.set_clocks(Clocks { monotonic, realtime });
        machine.reseed(stage as u64);
        machine.skip_process_ids(stage as u32 * PROCESS_IDS_PER_STAGE);
        machine.set_extra_crash_points(false);

        let mut outcome = Outcome::default();
        let mut job = None;
        let mut driver = None;
        match self.test.command(program).map(|command| machine.start(&command)) {
            None => outcome.exit = Some(Exit::Code(0)),
            Some(Ok(started))
                if let (Program::Command, Some(writes)) = (program, self.test.spec.writes) =>
            {
                driver = Some(Driver::start(writes, stage, &mut machine, started));
                job = Some(started);
            }
            Some(Ok(started)) => {
                if let (Program::Command, Some(input)) = (program, &self.test.input) {
                    machine.write_input(started, input);
                }
                machine.close_input(started);
                job = Some(started);
            }
            Some(Err(error)) => {
                outcome.exit = Some(NOT_FOUND);
                outcome.stderr.push(error.to_string());
            }
        }
        let deadline = monotonic + timeout;
        let lists_store = program == Program::State && self.test.spec.writes.is_some();
        let progress = Progress { deadline, driver, lists_store, ..Progress::default() };
        Run { launcher: self.clone(), machine, job, outcome, progress }
    }

    /// Runs a program to its end, on a fork of `machine`.
    pub(crate) fn complete(
        &self,
        machine: &mut Machine,
        program: Program,
        stage: Stage,
    ) -> Result<Run, Abort> {
        let mut run = self.start(machine, program, stage);
        run.finish()?;
        Ok(run)
    }

    /// Gives a machine the file from which `--state` can read what the command has printed.
    pub(crate) fn install_output(
        &self,
        machine: &mut Machine,
        lines: &[String],
    ) -> Result<(), Abort> {
        if self.test.spec.state.is_none() {
            return Ok(());
        }
        let text: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
        let installed = machine.install(OUTPUT_FILE, Some(text.as_bytes()), 0o644);
        installed.map_err(|error| Abort::Failed(error.to_string()))
    }

    pub(crate) fn check_stop(&self) -> Result<(), Abort> {
        if self.is_stopped.load(Ordering::Relaxed) { Err(Abort::Stopped) } else { Ok(()) }
    }
}

/// A crash point, with its number among all those of the run, including the ignored ones.
pub(crate) type NumberedPoint = (CrashPoint, usize);

/// The state of a run outside of its machine.
#[derive(Clone, Debug, Default)]
struct Progress {
    /// When the run's processes are killed, on the monotonic clock.
    deadline: u64,
    /// Whether the caller wants to see crash points.
    is_watched: bool,
    /// The crash points that the run has reached, but the caller has not seen yet. One system call
    /// can have several.
    reached: VecDeque<NumberedPoint>,
    /// Counts all crash points.
    points: usize,
    /// The fault that strikes when that count has reached this number.
    planned: Option<(usize, Fault)>,
    /// The program is killed once it has printed this many lines.
    last_line: Option<usize>,
    capture: Option<Capture>,
    /// Set if the program is `--put`.
    driver: Option<Driver>,
    /// Whether the program is `--list`.
    lists_store: bool,
}

/// A program on its machine.
#[derive(Debug)]
pub(crate) struct Run {
    launcher: Launcher,
    pub(crate) machine: Machine,
    /// `None` if nothing has started.
    pub(crate) job: Option<Job>,
    pub(crate) outcome: Outcome,
    progress: Progress,
}

impl Run {
    pub(crate) fn fork(&mut self) -> Self {
        let machine = self.machine.fork();
        self.continued_on(machine)
    }

    /// A copy of this run on a fork of its machine.
    pub(crate) fn continued_on(&self, machine: Machine) -> Self {
        Self {
            launcher: self.launcher.clone(),
            machine,
            job: self.job,
            outcome: self.outcome.clone(),
            progress: self.progress.clone(),
        }
    }

    /// From now on, the run reports its crash points.
    pub(crate) fn watch(&mut self) {
        self.progress.is_watched = true;
        self.machine.set_extra_crash_points(true);
    }

    pub(crate) fn record(&mut self, capture: Capture) {
        self.machine.trace(true);
        self.progress.capture = Some(capture);
    }

    /// Lets a fault strike after this [number](NumberedPoint) of crash points. A power loss only
    /// kills the program here.
    pub(crate) fn plan(&mut self, points: usize, fault: Fault) {
        self.progress.planned = Some((points, fault));
    }

    /// A fork of the machine in which the program has just been killed. Unsynced changes stay so.
    pub(crate) fn killed(&mut self) -> Machine {
        let mut machine = self.machine.fork();
        if let Some(job) = self.job {
            machine.kill(job);
        }
        machine
    }

    /// Runs to the end, and returns the crash points on the way.
    pub(crate) fn finish(&mut self) -> Result<Vec<CrashPoint>, Abort> {
        let mut points = Vec::new();
        while let Some((point, _)) = self.next_point()? {
            points.push(point);
        }
        Ok(points)
    }

    /// Runs to the end, or kills the program as soon as its output `is_enough`.
    pub(crate) fn finish_or_kill(
        &mut self,
        mut is_enough: impl FnMut(&[String]) -> bool,
    ) -> Result<(), Abort> {
        self.run_while(|run, _| run.outcome.exit.is_some() || !is_enough(&run.outcome.stdout))?;
        if let Some(job) = self.job.filter(|job| self.machine.is_running(*job)) {
            self.machine.kill(job);
            self.outcome.is_cut_short = true;
        }
        Ok(())
    }

    /// Runs to the next crash point. At the end, this returns `None`, and no process is left.
    pub(crate) fn next_point(&mut self) -> Result<Option<NumberedPoint>, Abort> {
        self.run_while(|run, _| run.progress.reached.is_empty())?;
        Ok(self.progress.reached.pop_front())
    }

    /// Lets the threads take this many turns. Returns whether the program is still running.
    pub(crate) fn take_turns(&mut self, count: u64) -> Result<bool, Abort> {
        let last = self.machine.turns() + count;
        self.machine.pause_at_turn(last);
        self.run_while(|run, _| run.machine.turns() < last)?;
        Ok(self.job.is_some_and(|job| self.machine.is_running(job)))
    }

    /// Takes steps until the program ends, or until `goes_on` refuses the next one, of which it
    /// gets the time.
    pub(crate) fn run_while(
        &mut self,
        mut goes_on: impl FnMut(&Self, u64) -> bool,
    ) -> Result<(), Abort> {
        let Some(job) = self.job else { return Ok(()) };
        protosim_linux::without_counter(|| {
            loop {
                self.inject_if_due(job);
                if !self.machine.is_running(job) {
                    return Ok(());
                }
                let next = self.machine.deadline().unwrap_or(u64::MAX);
                if !goes_on(self, next) {
                    return Ok(());
                }
                self.launcher.check_stop()?;
                if next >= self.progress.deadline {
                    self.machine.kill(job);
                    return Ok(());
                }
                let now = self.machine.clocks();
                let realtime = now.realtime + (next - now.monotonic);
                self.machine.set_clocks(Clocks { monotonic: next, realtime });
                for event in self.machine.run() {
                    self.on_event(event)?;
                }
            }
        })
    }

    fn inject_if_due(&mut self, job: Job) {
        let Progress { planned, points, last_line, .. } = &mut self.progress;
        let lines = self.outcome.stdout.len();
        match planned.take_if(|(due, _)| due <= points) {
            Some((_, Fault::Kill | Fault::PowerLoss(_))) => self.machine.kill(job),
            Some((_, Fault::Error(error, ending))) => {
                error.begin(&mut self.machine);
                *last_line = ending.is_killed.then_some(lines + LINES_BEFORE_KILL);
            }
            None if last_line.is_some_and(|last| lines >= last) && self.outcome.exit.is_none() => {
                self.machine.kill(job);
                self.outcome.is_cut_short = true;
            }
            None => {}
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others concern clusters and debuggers")]
    fn on_event(&mut self, event: Event) -> Result<(), Abort> {
        let now = self.machine.clocks().monotonic;
        match event {
            Event::Line { job, stream, text } if Some(job) == self.job => {
                if let Some(capture) = &self.progress.capture {
                    capture.log(now, &text);
                }
                match stream {
                    Stream::Stdout => self.on_output(job, text),
                    Stream::Stderr => self.outcome.stderr.push(text),
                    Stream::Assertions => {}
                }
            }
            Event::Call { began, line } if let Some(capture) = &self.progress.capture => {
                capture.call(began, &line);
            }
            Event::Exited { job, exit } if Some(job) == self.job => {
                self.outcome.exit = Some(exit);
                if self.progress.lists_store {
                    store::normalize(&mut self.outcome.stdout);
                }
                self.progress.deadline = now + BACKGROUND_TIME.as_ns();
            }
            Event::CrashPoint(point) if self.progress.is_watched => {
                self.progress.points += 1;
                if self.matters(&point) {
                    self.progress.reached.push_back((*point, self.progress.points));
                }
            }
            // There is no other machine, so a check for updates fails at once instead of waiting.
            Event::Packet(packet) => {
                if let Some(error) = packet.unanswered() {
                    self.machine.receive(error);
                }
            }
            Event::Unsupported(feature) => {
                self.outcome.unsupported.insert(feature);
            }
            Event::Failed(error) => return Err(Abort::Failed(error.to_string())),
            _ => {}
        }
        Ok(())
    }

    fn on_output(&mut self, job: Job, mut text: String) {
        if let Some(driver) = &mut self.progress.driver {
            // A store that computes or sleeps a lot may take long, as long as it makes progress.
            let now = self.machine.clocks().monotonic;
            match driver.on_line(&text, &mut self.machine, job) {
                Some(key) => text = key,
                None => return self.outcome.stderr.push(text),
            }
            self.progress.deadline = now + self.launcher.test.spec.timeout;
        }
        self.outcome.stdout.push(text);
        self.outcome.errors_before.push(self.outcome.stderr.len());
    }

    fn matters(&self, point: &CrashPoint) -> bool {
        let test = &self.launcher.test;
        let counts = |path| test.scope.role(path) != Role::Ignored;
        match &point.change {
            FileChange::Rename(other) | FileChange::Link(other) => {
                counts(&point.path) || counts(other)
            }
            FileChange::Remove(path) => counts(path),
            // Each JVM keeps counters in a mapped temporary file.
            FileChange::Write(_) if is_store(point) => test.scope.role(&point.path) == Role::Data,
            FileChange::Create
            | FileChange::Write(_)
            | FileChange::Resize(_)
            | FileChange::Sync => counts(&point.path),
            // Only `--state` can tell whether a line is true.
            FileChange::Output => test.spec.state.is_some(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excerpt_begins_at_the_first_error_and_omits_stack_frames() {
        let stderr = "starting\nError: bad header\n  at read\n  at main\n\n1\n2\n3\n4\n5";
        let outcome = Outcome {
            exit: Some(Exit::Code(3)),
            stdout: vec!["progress".to_owned()],
            stderr: stderr.lines().map(str::to_owned).collect(),
            ..Outcome::default()
        };
        let expected = ["it exits with code 3", "| Error: bad header", "| 1", "| 2", "| 3", "| 4"];
        assert_eq!(outcome.describe("it"), expected);
    }

    #[test]
    fn long_traceback_keeps_its_innermost_frame() {
        let stderr = "Traceback (most recent call last):\n  File \"a.py\", line 1\n    load()\n  \
                      File \"b.py\", line 2\n    parse()\nEOFError";
        let stderr = stderr.lines().map(str::to_owned).collect();
        let outcome = Outcome { exit: Some(Exit::Code(1)), stderr, ..Outcome::default() };
        assert_eq!(outcome.describe("it")[1..], ["| File \"b.py\", line 2", "| EOFError"]);
    }
}
