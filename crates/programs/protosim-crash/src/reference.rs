//! The runs without faults, which define what is right after one.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::rc::Rc;

use protosim_harness::cli::CliError;
use protosim_kernel::{Config, Machine};
use protosim_linux::Host;

use crate::acknowledgements::Acknowledgements;
use crate::checker::{Checked, Checkers, Start};
use crate::cursor::Cursor;
use crate::disk::Disk;
use crate::fault::LINES_BEFORE_KILL;
use crate::options::Program;
use crate::run::{Abort, Launcher, NOT_FOUND, Outcome, Stage};
use crate::scope::OUTPUT_FILE;

const PUT_HINT: &str = "it must print `ok` after each input line, and flush its output";

/// The result of a complete run of the command.
#[derive(Debug, Default)]
pub(crate) struct Completed {
    pub(crate) command: Outcome,
    pub(crate) disk: Disk,
    /// The outcome of `--state` afterwards.
    pub(crate) state: Outcome,
    /// Whether `--state` has looked at the command's output.
    pub(crate) reads_output: bool,
    /// Whether `--state` has looked at a file that the command has changed.
    pub(crate) reads_changes: bool,
}

#[derive(Debug)]
pub(crate) struct Reference {
    pub(crate) launcher: Launcher,
    /// The runs without faults already leave snapshots in these checkers.
    pub(crate) checkers: Checkers,
    /// The machine before and after the command.
    before: Machine,
    after: Machine,
    /// A fork of `before` for comparisons, which change it.
    baseline: Machine,
    /// `--state` may fail here, if the command has yet to create its database.
    pub(crate) old_state: Outcome,
    pub(crate) new: Rc<Completed>,
    pub(crate) acknowledgements: Rc<Acknowledgements>,
    /// How often the command acknowledges changes.
    pub(crate) commits: usize,
    variant: Option<Rc<Completed>>,
    repetition: Option<Rc<Completed>>,
    survives_kill: Option<bool>,
}

impl Reference {
    /// Runs the setup and the command. The cursor can return to each crash point of the latter.
    pub(crate) fn record(host: &Host, launcher: &Launcher) -> Result<(Self, Cursor), Abort> {
        let test = &launcher.test;
        let mut before = prepare(host, launcher)?;
        let start = launcher.start(&mut before, Program::Command, Stage::FirstTry);
        let (cursor, mut end) = Cursor::record(start)?;
        let wants_input = test.input.is_none() && test.spec.writes.is_none();
        if wants_input && end.job.is_some_and(|job| end.machine.has_read_input(job)) {
            return Err(Abort::NeedsInput);
        }
        if !end.outcome.is_success() {
            let hint = "if that exit code means success, use `sh -c 'COMMAND || test $? = N'`. \
                        The simulated machine has no network and no terminal";
            if launcher.test.spec.writes.is_some() {
                let lines = end.outcome.describe("without any fault, `--put`");
                return Err(Abort::Invalid(CliError::usage(lines.join("\n  ")).hint(PUT_HINT)));
            }
            return Err(invalid(&end.outcome, "without any fault, the command", hint));
        }
        let repair = launcher.complete(&mut end.machine, Program::Recover, Stage::Repair)?.outcome;
        if repair.exit.is_none_or(|exit| exit == NOT_FOUND) {
            return Err(invalid(&repair, "`--recover`", "it must also work on intact files"));
        }

        let mut reference = Self {
            launcher: launcher.clone(),
            checkers: Checkers::new(launcher, &Start::Warm),
            old_state: Outcome::default(),
            baseline: before.fork(),
            before,
            after: end.machine.fork(),
            new: Rc::default(),
            acknowledgements: Rc::default(),
            commits: 0,
            variant: None,
            repetition: None,
            survives_kill: None,
        };
        let untouched = reference.before.fork();
        reference.old_state = reference.examine(untouched, Outcome::default(), &[])?.state.clone();
        reference.new = reference.examine(end.machine, end.outcome, &[])?;
        let Completed { command, state, reads_output, .. } = &*reference.new;
        if !state.is_success() {
            let hint =
                "it must succeed after the command, and print the state. It runs with `sh -e`";
            let mut subject = "without any fault, `--state`".to_owned();
            launcher.test.spec.reword(&mut subject);
            return Err(invalid(state, &subject, hint));
        }

        if let Some(writes) = launcher.test.spec.writes {
            check_store(writes, command, state)?;
        }

        // A `--state` that reads the output judges it alone.
        if !reads_output {
            let old = &reference.old_state.stdout;
            let all = Acknowledgements::new(&command.stdout, old, &state.stdout);
            reference.commits = all.commits(&cursor.points, |index| cursor.printed_at(index));
            reference.acknowledgements = Rc::new(all);
        }
        Ok((reference, cursor))
    }

    pub(crate) fn disk(&mut self, machine: &mut Machine) -> Disk {
        Disk::of(machine, &mut self.baseline, &self.launcher.test.scope)
    }

    /// Whether the command commits its work piece by piece, and its output says how far it is.
    /// Otherwise it is one change, from the old state to the new one.
    pub(crate) fn is_incremental(&self) -> bool {
        self.commits > 1 || self.new.reads_output
    }

    /// Whether `--state` prints the same before and after the command, as a mere check does.
    pub(crate) fn is_state_blind(&self) -> bool {
        self.launcher.test.spec.state.is_some()
            && !self.new.reads_output
            && self.old_state.is_success()
            && self.old_state.stdout == self.new.state.stdout
    }

    /// The command at another time, and with other random bytes. What differs from the first run
    /// may differ in any run.
    pub(crate) fn variant(&mut self) -> Result<Rc<Completed>, Abort> {
        if let Some(known) = &self.variant {
            return Ok(Rc::clone(known));
        }
        let run = self.checkers.retry.run(&mut self.before, &Disk::default())?.run;
        let completed = self.examine(run.machine, run.outcome, &[])?;
        Ok(Rc::clone(self.variant.insert(completed)))
    }

    /// The command once more after its success. It may rightly refuse that.
    pub(crate) fn repetition(&mut self) -> Result<Rc<Completed>, Abort> {
        if let Some(known) = &self.repetition {
            return Ok(Rc::clone(known));
        }
        let first = Rc::clone(&self.new);
        self.launcher.install_output(&mut self.after, &first.command.stdout)?;
        let run = self.checkers.retry.run(&mut self.after, &first.disk)?.run;
        let completed = self.examine(run.machine, run.outcome, &first.command.stdout)?;
        Ok(Rc::clone(self.repetition.insert(completed)))
    }

    /// Whether the command and `--state` also succeed on the result of the command.
    pub(crate) fn is_repeatable(&mut self) -> Result<bool, Abort> {
        let twice = self.repetition()?;
        Ok(twice.command.is_success() && twice.state.is_success())
    }

    /// Whether the first few acknowledgements survive a kill. If not, a kill of a second try would
    /// only show that bug again, and blame it on the first fault.
    pub(crate) fn survives_kill(&mut self) -> Result<bool, Abort> {
        if let Some(known) = self.survives_kill {
            return Ok(known);
        }
        let all = Rc::clone(&self.acknowledgements);
        let nothing = all.tally(&[]);
        let mut run = self.launcher.start(&mut self.before, Program::Command, Stage::FirstTry);
        run.finish_or_kill(|printed| all.lost(printed, &nothing).len() >= LINES_BEFORE_KILL)?;
        let Completed { command, state, .. } = &*self.examine(run.machine, run.outcome, &[])?;
        let has_all = all.lost(&command.stdout, &all.tally(&state.stdout)).is_empty();
        Ok(*self.survives_kill.insert(state.is_success() && has_all))
    }

    /// Runs `--state` after a `command`. `earlier` is the output of its earlier runs on the machine.
    fn examine(
        &mut self,
        mut machine: Machine,
        command: Outcome,
        earlier: &[String],
    ) -> Result<Rc<Completed>, Abort> {
        self.launcher.install_output(&mut machine, &[earlier, &command.stdout].concat())?;
        let disk = self.disk(&mut machine);
        let Checked { run, lookups, .. } = self.checkers.state.run(&mut machine, &disk)?;
        let reads_output = lookups.contains(OUTPUT_FILE);
        let reads_changes =
            disk.changes.keys().any(|path| lookups.first_use(path, false).is_some());
        Ok(Rc::new(Completed { command, disk, state: run.outcome, reads_output, reads_changes }))
    }
}

/// Refuses a store that does not keep all its writes even without faults.
fn check_store(writes: u32, put: &Outcome, list: &Outcome) -> Result<(), Abort> {
    if put.stdout.len() != writes as usize {
        let subject = format!("`--put` acknowledges {} of {writes} writes, and", put.stdout.len());
        return Err(invalid(put, &subject, PUT_HINT));
    }
    let listed = BTreeSet::from_iter(&list.stdout);
    if let Some(key) = put.stdout.iter().find(|key| !listed.contains(key)) {
        let subject = format!("without any fault, `--list` lacks the key {key}, and");
        return Err(invalid(list, &subject, "it must print one line `KEY VALUE` for each pair"));
    }
    Ok(())
}

/// A machine with the host's files, on which the result of `--setup` is durable.
pub(crate) fn prepare(host: &Host, launcher: &Launcher) -> Result<Machine, Abort> {
    let config = Config::new("protosim", Ipv4Addr::new(10, 0, 0, 1));
    let mut machine = host.machine(config, 0).map_err(|error| Abort::Failed(error.to_string()))?;
    for mount in &launcher.test.environment.mounts {
        machine.mount(mount).map_err(|error| Abort::Invalid(CliError::usage(error)))?;
    }
    let mut setup = launcher.complete(&mut machine, Program::Setup, Stage::Setup)?;
    if !setup.outcome.is_success() {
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
