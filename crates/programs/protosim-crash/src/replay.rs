//! `protosim replay` for a failure of `protosim crash`: repeats its trial, and lets the user look
//! inside.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use protosim_debugger::{Debuggee, Sink, split_target};
use protosim_engine::engine::Time;
use protosim_engine::format::signature;
use protosim_harness::cli::CliError;
use protosim_kernel::{Machine, Tracer};

use crate::capture::{Capture, Transcript};
use crate::checker::Start;
use crate::export;
use crate::failure::{Failure, Recovery};
use crate::fault::Trial;
use crate::options::{Environment, Program, Test};
use crate::report::ReplayRecord;
use crate::run::{Abort, Run, Stage};
use crate::scenario::Scenario;
use crate::session::{self, join};
use crate::tester::Tester;
use crate::window;

/// The options of `replay` that apply to a failure of `protosim crash`.
#[derive(Clone, Debug)]
pub struct ReplayOptions {
    /// Where the output of all programs goes.
    pub logs: Option<PathBuf>,
    /// Where the system calls of all programs go.
    pub strace: Option<PathBuf>,
    /// The directory for a copy of the damaged files.
    pub files: Option<PathBuf>,
    /// The program to debug, perhaps with the number of a process.
    pub gdb: Option<String>,
}

/// One or two faults.
#[derive(Debug)]
struct Case {
    recovery: Option<Recovery>,
    trial: Trial,
}

impl Case {
    /// The fault in the command itself.
    fn first(&self) -> &Trial {
        self.recovery.as_ref().map_or(&self.trial, |recovery| &recovery.after)
    }
}

/// Repeats a saved failure. `redact` removes the secrets from the logs and the system calls.
///
/// # Errors
///
/// If an option cannot be carried out, or if the test does not work even without faults.
pub fn replay(
    scenario: Scenario,
    options: ReplayOptions,
    mut environment: Environment,
    redact: impl Fn(&mut String),
) -> Result<ReplayRecord, CliError> {
    environment.host.files_limit = protosim_linux::files_limit(1).map_err(CliError::usage)?;
    for (option, path) in [("--logs", &options.logs), ("--strace", &options.strace)] {
        Sink::check_log(option, path.as_deref()).map_err(CliError::usage)?;
    }
    if let Some(directory) = &options.files {
        export::check_unused(directory)?;
    }
    let test = Test::new(scenario.crash.clone(), environment);
    if let Some(target) = &options.gdb {
        debugged_program(target, &test)?;
    }
    let inputs = Arc::new((scenario, options));
    let result = session::run(test, |session| {
        let inputs = Arc::clone(&inputs);
        join(session.spawn(move |tester| repeat(tester, &inputs.0, &inputs.1)))
    })?;
    let (record, transcript) = match result {
        Ok(finished) => finished,
        Err(reason) => return Ok(ReplayRecord::unknown(reason)),
    };
    let (_, options) = &*inputs;
    for (path, mut text) in [(&options.logs, transcript.logs), (&options.strace, transcript.strace)]
    {
        redact(&mut text);
        Sink::create(path.clone()).map_err(CliError::usage)?.write(text.as_bytes());
    }
    Ok(record)
}

fn repeat(
    tester: Tester,
    scenario: &Scenario,
    options: &ReplayOptions,
) -> Result<(ReplayRecord, Transcript), Abort> {
    let mut tester = tester.restarted(&Start::Cold(None));
    let Some((case, failure)) = worst_case(&mut tester, scenario)? else {
        let reason =
            "the command no longer makes the call of this fault: run `protosim crash` again";
        return Ok((ReplayRecord::unknown(reason.to_owned()), Transcript::default()));
    };
    let hash = tester.cursor.marks[case.first().moment].hash;
    let fault = window::describe_faults(&mut tester, case.recovery.as_ref(), &case.trial)?;
    let mut record = ReplayRecord::new(fault, failure, signature(hash) == scenario.hash);
    record.evidence.iter_mut().for_each(|line| scenario.crash.reword(line));

    let mut transcript = Transcript::default();
    if options.logs.is_some() || options.strace.is_some() {
        let capture = Capture::new();
        let mut command = tester.cursor.restart(case.first())?;
        command.record(capture.clone());
        command.finish()?;
        if let Some(recovery) = &case.recovery {
            let mut interrupted = tester.enter(recovery)?.restart(&case.trial)?;
            interrupted.record(capture.named(recovery.program));
            interrupted.finish()?;
        }
        tester = tester.restarted(&Start::Cold(Some(capture.clone())));
        tester.repeat(case.recovery.as_ref(), &case.trial)?;
        transcript = capture.take();
    }
    if let Some(directory) = &options.files {
        let mut machine = damaged(&mut tester, &case)?;
        let disk = tester.oracle.reference.disk(&mut machine);
        export::write(directory, &mut machine, &disk, &tester.launcher.test.scope)
            .map_err(|error| invalid(format!("--files: {}: {error}", directory.display())))?;
    }
    if let Some(target) = &options.gdb {
        debug(&mut tester, &case, target)?;
    }
    Ok((record, transcript))
}

fn invalid(error: impl std::fmt::Display) -> Abort {
    Abort::Invalid(CliError::usage(error))
}

/// The first case of a scenario that fails, or else its first one.
fn worst_case(
    tester: &mut Tester,
    scenario: &Scenario,
) -> Result<Option<(Case, Option<Failure>)>, Abort> {
    let test = Arc::clone(&tester.launcher.test);
    let mut cases = Vec::new();
    for first in scenario.fault.trials(&mut tester.cursor, &test.scope)? {
        let Some(second) = &scenario.second_fault else {
            // An error that fails no call would pass without testing anything.
            if tester.cursor.inject(&first)?.is_some() {
                cases.push(Case { recovery: None, trial: first });
            }
            continue;
        };
        let recovery = Recovery { after: first, program: second.during };
        for trial in second.fault.trials(&mut tester.enter(&recovery)?, &test.scope)? {
            cases.push(Case { recovery: Some(recovery.clone()), trial });
        }
    }

    let mut passed = None;
    for case in cases {
        match tester.repeat(case.recovery.as_ref(), &case.trial)? {
            Some(failure) => return Ok(Some((case, Some(failure)))),
            None => passed.get_or_insert((case, None)),
        };
    }
    Ok(passed)
}

/// The machine after all faults of a case.
fn damaged(tester: &mut Tester, case: &Case) -> Result<Machine, Abort> {
    let Some(recovery) = &case.recovery else { return tester.damaged(&case.trial) };
    let mut aftermath = tester.enter(recovery)?.inject(&case.trial)?.ok_or(Abort::Diverged)?;
    let printed = tester.printed_before(recovery, &aftermath);
    tester.launcher.install_output(&mut aftermath.machine, &printed)?;
    Ok(aftermath.machine)
}

/// The program after the fault that `--gdb` names. `None` is the command itself.
fn debugged_program(target: &str, test: &Test) -> Result<Option<Program>, CliError> {
    let (name, _) = split_target(target);
    if name == "command" {
        return Ok(None);
    }
    let mut programs = vec![Program::Recover, Program::State, Program::Command];
    programs.retain(|program| test.command(*program).is_some());
    if let Some(program) = programs.iter().find(|program| program.name_after_fault() == name) {
        return Ok(Some(*program));
    }
    let names: Vec<_> = programs.iter().map(|program| program.name_after_fault()).collect();
    Err(CliError::usage(format!("--gdb: this test has no program `{name}`"))
        .hint(format!("choose one of: command, {}", names.join(", "))))
}

/// The command is paused at its end, which is usually its fault. The others are at their start.
fn debug(tester: &mut Tester, case: &Case, target: &str) -> Result<(), Abort> {
    let (run, moment) = match debugged_program(target, &tester.launcher.test) {
        Err(error) => return Err(Abort::Invalid(error)),
        Ok(None) => (tester.cursor.restart(case.first())?, Some(Time::MAX)),
        Ok(Some(program)) => {
            let stage =
                if program == Program::State { Stage::Observation } else { Stage::SecondTry };
            let mut machine = damaged(tester, case)?;
            (tester.start_after(&mut machine, program, [Stage::Repair, stage])?, None)
        }
    };
    protosim_debugger::debug(Box::new(run), target, moment).map_err(invalid)
}

// A run that fails stays where it is, and the debugger then reports that it has diverged.
impl Debuggee for Run {
    fn fork(&mut self, tracer: Option<&Rc<RefCell<Tracer>>>) -> Box<dyn Debuggee> {
        let mut fork = Self::fork(self);
        if let Some(tracer) = tracer {
            fork.machine.set_tracer(Rc::clone(tracer));
        }
        Box::new(fork)
    }

    fn now(&self) -> Time {
        Time::from_ns(self.machine.clocks().monotonic)
    }

    fn run_until(&mut self, time: Time) {
        self.run_while(|_, next| next <= time.as_ns()).ok();
    }

    fn time_turns(mut self: Box<Self>) -> BTreeMap<u64, Time> {
        let mut times = BTreeMap::new();
        let note_step = |run: &Self, next| {
            times.insert(run.machine.turns(), Time::from_ns(next));
            true
        };
        self.run_while(note_step).ok();
        times
    }
}
