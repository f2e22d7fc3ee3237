//! The runs without faults, which define what is right after one.

use std::net::Ipv4Addr;
use std::rc::Rc;

use protosim_harness::cli::CliError;
use protosim_kernel::{Config, Machine};
use protosim_linux::Host;

use crate::disk::Disk;
use crate::options::Program;
use crate::run::{Abort, Launcher, NOT_FOUND, Outcome, Run, Stage};
use crate::trial::Cursor;

/// The result of a complete run of the command.
#[derive(Debug, Default)]
pub(crate) struct Completed {
    pub(crate) command: Outcome,
    pub(crate) disk: Disk,
    /// The outcome of `--state` afterwards.
    pub(crate) state: Outcome,
}

#[derive(Debug)]
pub(crate) struct Reference<'a> {
    pub(crate) launcher: Launcher<'a>,
    /// The machine before and after the command.
    before: Machine,
    after: Machine,
    /// A fork of `before` for comparisons, which change it.
    baseline: Machine,
    /// `--state` may fail here, if the command has yet to create its database.
    pub(crate) old_state: Outcome,
    pub(crate) new: Rc<Completed>,
    variant: Option<Rc<Completed>>,
    repetition: Option<Rc<Completed>>,
}

impl<'a> Reference<'a> {
    /// Runs the setup and the command. The cursor can return to each crash point of the latter.
    pub(crate) fn record(host: &Host, launcher: Launcher<'a>) -> Result<(Self, Cursor<'a>), Abort> {
        let test = launcher.test;
        let mut before = prepare(host, launcher)?;
        let start = launcher.start(&mut before, Program::Command, Stage::FirstTry);
        let (cursor, mut end) = Cursor::record(start)?;
        if test.input.is_none() && end.job.is_some_and(|job| end.machine.has_read_input(job)) {
            return Err(Abort::NeedsInput);
        }
        if !end.outcome.has_code(test.args.exit_code) {
            let hint = "if that exit code means success, pass it as `--exit-code`. The simulated \
                        machine has no network and no terminal";
            return Err(invalid(&end.outcome, "without any fault, the command", hint));
        }
        let repair = launcher.complete(&mut end.machine, Program::Recover, Stage::Repair)?.outcome;
        if repair.exit.is_none_or(|exit| exit == NOT_FOUND) {
            return Err(invalid(&repair, "`--recover`", "it must also work on intact files"));
        }

        let mut reference = Self {
            launcher,
            old_state: launcher.complete(&mut before, Program::State, Stage::Observation)?.outcome,
            baseline: before.fork(),
            before,
            after: end.machine.fork(),
            new: Rc::default(),
            variant: None,
            repetition: None,
        };
        reference.new = reference.examine(end)?;
        if !reference.new.state.has_code(0) {
            let hint =
                "it must succeed after the command, and print the state. It runs with `sh -e`";
            return Err(invalid(&reference.new.state, "without any fault, `--state`", hint));
        }
        Ok((reference, cursor))
    }

    pub(crate) fn disk(&mut self, machine: &mut Machine) -> Disk {
        Disk::of(machine, &mut self.baseline, &self.launcher.test.scope)
    }

    /// Whether `--state` prints the same before and after the command, as a mere check does.
    pub(crate) fn is_state_blind(&self) -> bool {
        self.launcher.test.args.state.is_some()
            && self.old_state.has_code(0)
            && self.old_state.stdout == self.new.state.stdout
    }

    /// The command at another time, and with other random bytes. What differs from the first run
    /// may differ in any run.
    pub(crate) fn variant(&mut self) -> Result<Rc<Completed>, Abort> {
        if let Some(known) = &self.variant {
            return Ok(Rc::clone(known));
        }
        let run = self.launcher.complete(&mut self.before, Program::Command, Stage::SecondTry)?;
        let completed = self.examine(run)?;
        Ok(Rc::clone(self.variant.insert(completed)))
    }

    /// The command once more after its success. It may rightly refuse that.
    pub(crate) fn repetition(&mut self) -> Result<Rc<Completed>, Abort> {
        if let Some(known) = &self.repetition {
            return Ok(Rc::clone(known));
        }
        let run = self.launcher.complete(&mut self.after, Program::Command, Stage::SecondTry)?;
        let completed = self.examine(run)?;
        Ok(Rc::clone(self.repetition.insert(completed)))
    }

    fn examine(&mut self, mut run: Run<'_>) -> Result<Rc<Completed>, Abort> {
        let state = self.launcher.complete(&mut run.machine, Program::State, Stage::Observation)?;
        let disk = self.disk(&mut run.machine);
        Ok(Rc::new(Completed { command: run.outcome, disk, state: state.outcome }))
    }
}

/// A machine with the host's files, on which the result of `--setup` is durable.
fn prepare(host: &Host, launcher: Launcher<'_>) -> Result<Machine, Abort> {
    let config = Config::new("protosim", Ipv4Addr::new(10, 0, 0, 1));
    let mut machine = host.machine(config, 0).map_err(|error| Abort::Failed(error.to_string()))?;
    for mount in &launcher.test.environment.mounts {
        machine.mount(mount).map_err(|error| Abort::Invalid(CliError::usage(error)))?;
    }
    let mut setup = launcher.complete(&mut machine, Program::Setup, Stage::Setup)?;
    if !setup.outcome.has_code(0) {
        let hint = "it runs with `sh -e`. You can also prepare the real directory instead";
        return Err(invalid(&setup.outcome, "`--setup`", hint));
    }
    setup.machine.sync();
    Ok(setup.machine)
}

fn invalid(outcome: &Outcome, subject: &str, hint: &str) -> Abort {
    let mut lines = outcome.describe(subject);
    lines.extend(outcome.unsupported.iter().map(|feature| format!("not simulated: {feature}")));
    let hint = match outcome.exit {
        None => "raise `--timeout`. To test a server, use `protosim explore --durability`",
        Some(NOT_FOUND) => "check the name of the program, and `PATH`",
        Some(_) => hint,
    };
    Abort::Invalid(CliError::usage(lines.join("\n  ")).hint(hint))
}
