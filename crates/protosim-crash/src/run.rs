//! Runs one program on a simulated machine, from one crash point to the next.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};

use protosim_engine::engine::Span;
use protosim_engine::engine::clock::EPOCH;
use protosim_engine::format::abridged;
use protosim_harness::cli::CliError;
use protosim_kernel::{
    Clocks, CrashPoint, Event, Exit, FileChange, Footprint, Job, Machine, Stream,
};

use crate::options::{Program, Test};
use crate::scope::Role;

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
    /// All runs of `--state` share it, so that their output differs only if the files do.
    Observation,
}

/// What a program has printed, and how it has ended.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcome {
    /// `None` if it hangs.
    pub(crate) exit: Option<Exit>,
    pub(crate) stdout: Vec<String>,
    pub(crate) stderr: Vec<String>,
    /// The features that it has asked for, and that are not simulated.
    pub(crate) unsupported: BTreeSet<String>,
}

impl Outcome {
    pub(crate) fn has_code(&self, code: u8) -> bool {
        self.exit == Some(Exit::Code(code))
    }

    pub(crate) fn ends_like(&self, other: &Self) -> bool {
        self.exit == other.exit && self.stderr.last() == other.stderr.last()
    }

    /// A sentence about how `subject` has ended, and the lines that most likely say why.
    pub(crate) fn describe(&self, subject: &str) -> Vec<String> {
        let mut text = vec![match self.exit {
            Some(Exit::Code(code)) => format!("{subject} exits with code {code}"),
            Some(Exit::Signal(signal)) => format!("{subject} is killed by {signal}"),
            None => format!("{subject} hangs"),
        }];
        let stream = if self.stderr.is_empty() { &self.stdout } else { &self.stderr };
        let mut lines: Vec<_> = stream.iter().filter(|line| !line.trim().is_empty()).collect();
        if lines.len() > EXCERPT_LINES {
            // Stack traces are indented, and may come before or after their message.
            let is_frame = |line: &&String| line.starts_with(char::is_whitespace);
            if !lines.iter().all(is_frame) {
                lines.retain(|line| !is_frame(line));
            }
        }
        let is_error = |line: &&String| {
            ["error", "fatal", "panic"].iter().any(|word| line.to_lowercase().contains(word))
        };
        let tail = lines.len().saturating_sub(EXCERPT_LINES);
        let start = lines.iter().position(is_error).map_or(tail, |first| first.min(tail));
        let excerpt = lines[start..].iter().take(EXCERPT_LINES);
        text.extend(excerpt.map(|line| format!("| {}", abridged(line, LINE_CHARS))));
        text
    }
}

/// Starts the programs of a test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Launcher<'a> {
    pub(crate) test: &'a Test,
    pub(crate) is_stopped: &'a AtomicBool,
}

impl<'a> Launcher<'a> {
    /// Starts a program on a fork of `machine`. One that the user has not given succeeds at once.
    pub(crate) fn start(self, machine: &mut Machine, program: Program, stage: Stage) -> Run<'a> {
        let timeout = self.test.args.timeout;
        let mut machine = machine.fork();
        // Programs often take a monotonic time of zero for "never".
        let monotonic = machine.clocks().monotonic.max(Span::from_secs(1).as_ns());
        let realtime = EPOCH.as_ns() + stage as u64 * (timeout + STAGE_GAP);
        machine.set_clocks(Clocks { monotonic, realtime });
        machine.reseed(stage as u64);
        machine.skip_process_ids(stage as u32 * PROCESS_IDS_PER_STAGE);

        let mut outcome = Outcome::default();
        let mut job = None;
        match self.test.command(program).map(|command| machine.start(&command)) {
            None => outcome.exit = Some(Exit::Code(0)),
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
        Run { launcher: self, machine, job, outcome, deadline, reached: VecDeque::new() }
    }

    /// Runs a program to its end, on a fork of `machine`.
    pub(crate) fn complete(
        self,
        machine: &mut Machine,
        program: Program,
        stage: Stage,
    ) -> Result<Run<'a>, Abort> {
        let mut run = self.start(machine, program, stage);
        run.finish()?;
        Ok(run)
    }

    /// As [`Self::complete`], and also returns which blocks the program has depended on.
    pub(crate) fn trace(
        self,
        machine: &mut Machine,
        program: Program,
        stage: Stage,
    ) -> Result<(Run<'a>, Footprint), Abort> {
        let mut machine = machine.fork();
        machine.begin_footprint();
        let mut run = self.complete(&mut machine, program, stage)?;
        let footprint = run.machine.end_footprint();
        Ok((run, footprint))
    }

    pub(crate) fn check_stop(self) -> Result<(), Abort> {
        if self.is_stopped.load(Ordering::Relaxed) { Err(Abort::Stopped) } else { Ok(()) }
    }
}

/// A program on its machine.
#[derive(Debug)]
pub(crate) struct Run<'a> {
    launcher: Launcher<'a>,
    pub(crate) machine: Machine,
    /// `None` if nothing has started.
    pub(crate) job: Option<Job>,
    pub(crate) outcome: Outcome,
    /// When its processes are killed, on the monotonic clock.
    deadline: u64,
    /// The crash points that the caller has not seen yet. One call can have several.
    reached: VecDeque<CrashPoint>,
}

impl Run<'_> {
    pub(crate) fn fork(&mut self) -> Self {
        Self {
            machine: self.machine.fork(),
            outcome: self.outcome.clone(),
            reached: self.reached.clone(),
            ..*self
        }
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
        std::iter::from_fn(|| self.next_point().transpose()).collect()
    }

    /// Runs to the next crash point. At the end, this returns `None`, and no process is left.
    pub(crate) fn next_point(&mut self) -> Result<Option<CrashPoint>, Abort> {
        let Some(job) = self.job else { return Ok(None) };
        protosim_linux::without_counter(|| {
            while self.reached.is_empty() && self.machine.is_running(job) {
                self.launcher.check_stop()?;
                let Some(next) = self.machine.deadline().filter(|next| *next < self.deadline)
                else {
                    self.machine.kill(job);
                    break;
                };
                let now = self.machine.clocks();
                let realtime = now.realtime + (next - now.monotonic);
                self.machine.set_clocks(Clocks { monotonic: next, realtime });
                for event in self.machine.run() {
                    self.on_event(event)?;
                }
            }
            Ok(self.reached.pop_front())
        })
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others concern clusters and debuggers")]
    fn on_event(&mut self, event: Event) -> Result<(), Abort> {
        match event {
            Event::Line { job, stream, text } if Some(job) == self.job => match stream {
                Stream::Stdout => self.outcome.stdout.push(text),
                Stream::Stderr => self.outcome.stderr.push(text),
                Stream::Assertions => {}
            },
            Event::Exited { job, exit } if Some(job) == self.job => {
                self.outcome.exit = Some(exit);
                self.deadline = self.machine.clocks().monotonic + BACKGROUND_TIME.as_ns();
            }
            Event::CrashPoint(point) if self.matters(&point) => self.reached.push_back(*point),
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

    fn matters(&self, point: &CrashPoint) -> bool {
        let role = |path| self.launcher.test.scope.role(path);
        match &point.change {
            FileChange::Rename(other) | FileChange::Link(other) => {
                role(&point.path) != Role::Ignored || role(other) != Role::Ignored
            }
            FileChange::Remove(path) => role(path) != Role::Ignored,
            FileChange::Create
            | FileChange::Write(_)
            | FileChange::Resize(_)
            | FileChange::Sync => role(&point.path) != Role::Ignored,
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
}
