//! Carries out one trial: injects its fault, repairs the disk, and has it judged.
//!
//! Real processes belong to the thread that has started them, so each thread has its own tester,
//! which repeats the reference run. Testers share their [`Verdicts`].

#![expect(clippy::disallowed_types, reason = "testers are outside of all simulations")]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use protosim_kernel::{Lookups, Machine};
use protosim_linux::Host;

use crate::checker::{Checked, Checkers, Start};
use crate::cursor::{Aftermath, Cursor};
use crate::disk::Disk;
use crate::failure::{Failure, NextWrite, Reaction, Recovery};
use crate::fault::{Fault, Trial};
use crate::fingerprint::Inputs;
use crate::options::{Class, FaultKind, Program};
use crate::oracle::{Assessment, Lineage, Oracle, Problem, Verdict};
use crate::reference::Reference;
use crate::run::{Abort, Launcher, Run, Stage};

/// Locks a mutex. A panic under it ends the search anyway.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Clone, Debug)]
struct Entry {
    assessment: Arc<Assessment>,
    lineage: Lineage,
    inputs: Inputs,
}

/// Assessments by the hashes of their disks.
#[derive(Debug, Default)]
struct Cache(BTreeMap<u128, Vec<Entry>>);

impl Cache {
    fn find(&self, disk: &Disk, lineage: Lineage) -> Option<Entry> {
        // The stricter verdict on the very same bytes applies to any run.
        let applies =
            |entry: &&Entry| entry.lineage <= lineage && entry.inputs.are_equal_in(&disk.others);
        self.0.get(&disk.hash)?.iter().filter(applies).min_by_key(|entry| entry.lineage).cloned()
    }

    fn add(&mut self, disk: &Disk, mut entry: Entry) {
        entry.inputs.others = Arc::clone(&disk.others);
        self.0.entry(disk.hash).or_default().push(entry);
    }
}

/// What is known about the disks so far.
#[derive(Debug, Default)]
pub(crate) struct Verdicts {
    /// By the disk that a fault has left, and by the one after `--recover`.
    damaged: Cache,
    repaired: Cache,
    /// A line that the command has printed only after a disk error, so that it was not checked.
    pub(crate) unchecked_line: Option<String>,
    /// Whether the command has acknowledged a write after a disk error.
    pub(crate) commits_after_error: bool,
}

impl Verdicts {
    /// The number of distinct disks that faults have left.
    pub(crate) fn disks(&self) -> u64 {
        self.damaged.0.len() as u64
    }
}

#[derive(Debug)]
pub(crate) struct Tester {
    pub(crate) launcher: Launcher,
    pub(crate) oracle: Oracle,
    /// In the reference run.
    pub(crate) cursor: Cursor,
    verdicts: Arc<Mutex<Verdicts>>,
}

impl Tester {
    /// Makes the reference run.
    pub(crate) fn new(
        host: &Host,
        launcher: &Launcher,
        verdicts: Arc<Mutex<Verdicts>>,
    ) -> Result<Self, Abort> {
        // A real timer finds each loop that waits without a system call, so that run cannot be
        // repeated. The next one has a breakpoint in the loop.
        loop {
            let known = host.spin_loops().len();
            let (reference, cursor) = Reference::record(host, launcher)?;
            if host.spin_loops().len() == known {
                let oracle = Oracle::new(reference);
                return Ok(Self { launcher: launcher.clone(), oracle, cursor, verdicts });
            }
        }
    }

    /// Forgets all verdicts and snapshots of checkers, and starts them in this way from now on.
    pub(crate) fn restarted(self, start: &Start) -> Self {
        let mut reference = self.oracle.reference;
        reference.checkers = Checkers::new(&self.launcher, start);
        Self { oracle: Oracle::new(reference), verdicts: Arc::default(), ..self }
    }

    /// Injects a fault into the command. Returns `None` if it is an error that fails no call.
    pub(crate) fn try_first(&mut self, trial: &Trial) -> Result<Option<Tried>, Abort> {
        let Some(mut aftermath) = self.cursor.inject(trial)? else { return Ok(None) };
        let is_error = matches!(trial.fault, Fault::Error(..));
        let lineage = if is_error { Lineage::OtherRun } else { Lineage::SameRun };
        let printed = &aftermath.outcome.stdout;
        let Verdict { is_new, mut problem, mut evidence, damaged, lost } =
            self.judge(&mut aftermath.machine, printed, lineage)?;

        let mut reaction = Reaction::default();
        if let Fault::Error(_, ending) = trial.fault {
            reaction = self.reaction(trial, &aftermath);
            if !ending.is_killed {
                evidence.splice(..0, aftermath.outcome.describe_briefly("the command"));
            }
        }
        if problem.is_none() && !is_new {
            // A command that acknowledges each commit may well skip one that has failed.
            if reaction.claims_success && !self.oracle.reference.is_incremental() {
                problem = Some(Problem::FalseSuccess);
            } else if self.launcher.test.spec.durable && trial.moment == self.cursor.exit() {
                problem = Some(Problem::LostAfterSuccess);
            }
        }

        let failure = problem.map(|problem| Failure {
            recovery: None,
            points: Arc::clone(&self.cursor.points),
            trial: trial.clone(),
            site: self.cursor.sites[trial.moment],
            class: self.class(&[trial], problem, printed),
            problem,
            evidence,
            damaged,
            lost,
            reaction,
        });
        Ok(Some(Tried { is_new, failure }))
    }

    fn reaction(&self, trial: &Trial, aftermath: &Aftermath) -> Reaction {
        let reference = &self.oracle.reference;
        let before = self.cursor.marks[trial.moment].lines;
        let printed = &aftermath.outcome.stdout[before..];
        let claims_success = if reference.is_incremental() {
            let all = &reference.acknowledgements;
            let mut verdicts = lock(&self.verdicts);
            verdicts.commits_after_error |=
                printed.iter().any(|line| reference.new.reads_output || all.includes(line));
            if let Some(line) = all.unknown(printed).first() {
                verdicts.unchecked_line.get_or_insert_with(|| (*line).clone());
            }
            // It prints its next line as if nothing had happened.
            let [own, usual] = [&aftermath.outcome, &reference.new.command]
                .map(|outcome| outcome.stdout.get(before).zip(outcome.errors_before.get(before)));
            own.is_some() && own == usual
        } else {
            aftermath.outcome.is_success()
        };
        let failed = &self.cursor.points[trial.call_number() - 1];
        Reaction {
            claims_success,
            next_write: NextWrite::after(failed, &aftermath.later),
            has_other_errors: aftermath.has_other_errors,
        }
    }

    /// The class of a problem after these faults, before which the command has `printed` these lines.
    fn class(&self, trials: &[&Trial], problem: Problem, printed: &[String]) -> Class {
        // Deleting such a store would lose nothing.
        let is_empty_store = self.launcher.test.spec.writes.is_some()
            && printed.is_empty()
            && self.oracle.reference.old_state.stdout.is_empty();
        if is_empty_store && problem != Problem::SecondTryDiffers {
            Class::Creation
        } else if trials.iter().all(|trial| trial.fault.kind() != FaultKind::PowerLoss) {
            Class::Damage
        } else if self.launcher.test.spec.durable
            || self.oracle.reference.is_incremental()
            || problem == Problem::AcknowledgedLost
        {
            Class::Durability
        } else {
            Class::PowerLoss
        }
    }

    /// The machine after a fault in the command, with the lines that it had printed.
    pub(crate) fn damaged(&mut self, trial: &Trial) -> Result<Machine, Abort> {
        let mut aftermath = self.cursor.inject(trial)?.ok_or(Abort::Diverged)?;
        self.launcher.install_output(&mut aftermath.machine, &aftermath.outcome.stdout)?;
        Ok(aftermath.machine)
    }

    /// Starts a program that a user may run after a fault. `--recover` comes before the others.
    pub(crate) fn start_after(
        &self,
        machine: &mut Machine,
        program: Program,
        [repair, stage]: [Stage; 2],
    ) -> Result<Run, Abort> {
        if program == Program::Recover {
            return Ok(self.launcher.start(machine, program, repair));
        }
        let mut repaired = self.launcher.complete(machine, Program::Recover, repair)?;
        Ok(self.launcher.start(&mut repaired.machine, program, stage))
    }

    /// A cursor in the run that follows a first fault.
    pub(crate) fn enter(&mut self, recovery: &Recovery) -> Result<Cursor, Abort> {
        let mut machine = self.damaged(&recovery.after)?;
        let run = self.start_after(&mut machine, recovery.program, [Stage::FirstRecovery; 2])?;
        Ok(Cursor::record(run)?.0)
    }

    /// Injects a second fault into the run that `cursor` has [entered](Self::enter).
    pub(crate) fn try_second(
        &mut self,
        recovery: &Recovery,
        cursor: &mut Cursor,
        trial: &Trial,
    ) -> Result<Option<Failure>, Abort> {
        let mut aftermath = cursor.inject(trial)?.ok_or(Abort::Diverged)?;
        let printed = self.printed_before(recovery, &aftermath);
        let verdict = self.judge(&mut aftermath.machine, &printed, Lineage::OtherRun)?;
        Ok(verdict.problem.map(|problem| Failure {
            recovery: Some(recovery.clone()),
            points: Arc::clone(&cursor.points),
            trial: trial.clone(),
            site: cursor.sites[trial.moment],
            class: self.class(&[&recovery.after, trial], problem, &printed),
            problem,
            evidence: verdict.evidence,
            damaged: verdict.damaged,
            lost: verdict.lost,
            reaction: Reaction::default(),
        }))
    }

    /// All that the command has printed before a second fault.
    pub(crate) fn printed_before(&self, recovery: &Recovery, second: &Aftermath) -> Vec<String> {
        let lines = self.cursor.marks[recovery.after.moment].lines;
        let mut printed = self.cursor.stdout[..lines].to_vec();
        if recovery.program == Program::Command {
            printed.extend_from_slice(&second.outcome.stdout);
        }
        printed
    }

    /// Repeats the trial of a failure. Returns `None` if it passes now.
    pub(crate) fn repeat(
        &mut self,
        recovery: Option<&Recovery>,
        trial: &Trial,
    ) -> Result<Option<Failure>, Abort> {
        let Some(recovery) = recovery else {
            return Ok(self.try_first(trial)?.and_then(|tried| tried.failure));
        };
        let mut cursor = self.enter(recovery)?;
        self.try_second(recovery, &mut cursor, trial)
    }

    fn judge(
        &mut self,
        machine: &mut Machine,
        printed: &[String],
        lineage: Lineage,
    ) -> Result<Verdict, Abort> {
        self.launcher.check_stop()?;
        self.launcher.install_output(machine, printed)?;
        let damaged = self.oracle.reference.disk(machine);
        let known = lock(&self.verdicts).damaged.find(&damaged, lineage);
        let entry = match known {
            Some(entry) => entry,
            None => {
                let entry = self.repair_and_assess(machine, &damaged, printed, lineage)?;
                lock(&self.verdicts).damaged.add(&damaged, entry.clone());
                entry
            }
        };
        Ok(self.oracle.verdict(&entry.assessment, printed))
    }

    fn repair_and_assess(
        &mut self,
        machine: &mut Machine,
        damaged: &Disk,
        printed: &[String],
        lineage: Lineage,
    ) -> Result<Entry, Abort> {
        let entry = |(assessment, lookups): (Assessment, Vec<Arc<Lookups>>)| Entry {
            assessment: Arc::new(assessment),
            lineage,
            inputs: Inputs { lookups, ..Inputs::default() },
        };
        if self.launcher.test.spec.recover.is_none() {
            return self.oracle.assess(machine, damaged, printed, lineage).map(entry);
        }

        let Checked { mut run, lookups, .. } =
            self.oracle.reference.checkers.recover.run(machine, damaged)?;
        let disk = self.oracle.reference.disk(&mut run.machine);
        let known = lock(&self.verdicts).repaired.find(&disk, lineage);
        let mut entry = match known {
            Some(known) => known,
            None => {
                let new = entry(self.oracle.assess(&mut run.machine, &disk, printed, lineage)?);
                lock(&self.verdicts).repaired.add(&disk, new.clone());
                new
            }
        };
        entry.inputs.lookups.push(lookups);
        Ok(entry)
    }
}

/// The result of a trial whose fault has struck.
#[derive(Debug)]
pub(crate) struct Tried {
    /// Whether the work of the command is complete.
    pub(crate) is_new: bool,
    pub(crate) failure: Option<Failure>,
}
