//! The work of one thread: it takes one moment of one round at a time, and runs its trials.
//!
//! Real processes belong to the thread that has started them, so each worker repeats the reference
//! run for itself. The workers share only plain data, in a [`Ledger`].

#![expect(clippy::disallowed_types, reason = "workers are outside of all simulations")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use protosim_kernel::{CrashPoint, Machine};
use protosim_linux::Host;

use crate::options::{CrashArgs, FaultKind, Program};
use crate::oracle::{Assessment, Lineage, Oracle, Problem};
use crate::reference::Reference;
use crate::run::{Abort, Launcher, Stage};
use crate::trial::{Aftermath, Cursor, Fault, Round, Trial};

/// The first fault of two, and the program that runs after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Recovery {
    pub(crate) after: Trial,
    pub(crate) program: Program,
}

/// A trial that has ended badly.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    /// The run that the fault has struck, unless that is the reference run.
    pub(crate) recovery: Option<Recovery>,
    /// The crash points of that run.
    pub(crate) points: Arc<[CrashPoint]>,
    pub(crate) trial: Trial,
    pub(crate) problem: Problem,
    pub(crate) evidence: Vec<String>,
    /// Whether the command has reported success in spite of a disk error.
    pub(crate) ignores_error: bool,
}

impl Failure {
    /// The number of the call that the fault follows or fails.
    pub(crate) fn call_number(&self) -> usize {
        self.trial.moment + usize::from(self.trial.fault.kind() == FaultKind::FullDisk)
    }

    /// Orders failures by how convincing they are. Not every disk can tear a block.
    pub(crate) fn rank(&self) -> (Problem, bool) {
        let Fault::PowerLoss(state) = &self.trial.fault else { return (self.problem, false) };
        (self.problem, state.files.iter().any(|file| file.landed.splits_block()))
    }
}

/// The progress and the results of all workers.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// The crash points of the reference run, once that has ended.
    pub(crate) points: Option<Arc<[CrashPoint]>>,
    /// Each is a moment of a round.
    pub(crate) tasks: Vec<(Round, usize)>,
    taken: usize,
    pub(crate) done: usize,
    pub(crate) trials: BTreeMap<FaultKind, u64>,
    /// By the hash of the disk after `--recover`.
    verdicts: BTreeMap<(u128, Lineage), Assessment>,
    /// That hash, by the one before `--recover`.
    repairs: BTreeMap<u128, u128>,
    /// The first task that has crashed the recovery from each disk.
    recoveries: BTreeMap<(u128, FaultKind), usize>,
    /// By their task, so that their order does not depend on the speed of the threads.
    pub(crate) failures: BTreeMap<usize, Vec<Failure>>,
    /// The reasons why some trials have no verdict.
    pub(crate) undecided: BTreeSet<String>,
}

impl Ledger {
    /// The number of distinct disks that faults have left.
    pub(crate) fn disks(&self) -> u64 {
        self.repairs.len() as u64
    }

    fn verdict(&self, hash: u128, lineage: Lineage) -> Option<Assessment> {
        // The stricter verdict on the very same bytes applies to any run.
        let strict = self.verdicts.get(&(hash, Lineage::SameRun));
        strict.or_else(|| self.verdicts.get(&(hash, lineage))).cloned()
    }
}

/// Lists the tasks. A long run is divided, so that all common faults strike early in the search.
fn tasks(exit: usize, args: &CrashArgs) -> Vec<(Round, usize)> {
    const MOMENTS_PER_PART: usize = 16;

    let moments: Vec<_> = (0..=exit).collect();
    let mut tasks = Vec::new();
    let mut add = |round, part: &[usize]| tasks.extend(part.iter().map(|moment| (round, *moment)));
    for part in moments.chunks(MOMENTS_PER_PART) {
        for round in [Round::Kills, Round::PowerLosses, Round::DiskErrors] {
            add(round, part);
        }
    }
    add(Round::TornWrites, &moments);
    if args.during_recovery {
        add(Round::Recoveries, &moments);
    }
    tasks
}

/// Locks a mutex. A panic under it ends the search anyway.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug)]
pub(crate) struct Worker<'a> {
    pub(crate) launcher: Launcher<'a>,
    ledger: &'a Mutex<Ledger>,
    pub(crate) oracle: Oracle<'a>,
    /// In the reference run.
    pub(crate) cursor: Cursor<'a>,
    /// The index of the current task.
    task: usize,
}

impl<'a> Worker<'a> {
    /// Makes the reference run. The first worker also lists the tasks.
    pub(crate) fn new(
        host: &Host,
        launcher: Launcher<'a>,
        ledger: &'a Mutex<Ledger>,
    ) -> Result<Self, Abort> {
        // A real timer finds each loop that waits without a system call, so that run cannot be
        // repeated. The next one has a breakpoint in the loop.
        let (reference, cursor) = loop {
            let known = host.spin_loops().len();
            let recorded = Reference::record(host, launcher)?;
            if host.spin_loops().len() == known {
                break recorded;
            }
        };
        let mut shared = lock(ledger);
        if *shared.points.get_or_insert_with(|| Arc::clone(&cursor.points)) != cursor.points {
            return Err(Abort::Diverged);
        }
        if shared.tasks.is_empty() {
            shared.tasks = tasks(cursor.exit(), &launcher.test.args);
        }
        Ok(Self { launcher, ledger, oracle: Oracle::new(reference), cursor, task: 0 })
    }

    /// Works until no task is left.
    pub(crate) fn work(&mut self) -> Result<(), Abort> {
        let test = self.launcher.test;
        while let Some((round, moment)) = self.take_task() {
            for fault in self.cursor.faults(moment, round, &test.scope)? {
                if !test.args.allows(fault.kind()) {
                    continue;
                }
                let trial = Trial { moment, fault };
                let result = if round == Round::Recoveries {
                    self.crash_recovery(&trial)
                } else {
                    self.try_once(trial)
                };
                if let Err(Abort::Failed(reason)) = result {
                    lock(self.ledger).undecided.insert(reason);
                } else {
                    result?;
                }
            }
            lock(self.ledger).done += 1;
        }
        Ok(())
    }

    fn take_task(&mut self) -> Option<(Round, usize)> {
        let mut ledger = lock(self.ledger);
        self.task = ledger.taken;
        ledger.taken += 1;
        ledger.tasks.get(self.task).copied()
    }

    fn try_once(&mut self, trial: Trial) -> Result<(), Abort> {
        let Some(Aftermath { mut machine, reaction }) = self.cursor.inject(&trial)? else {
            return Ok(());
        };
        let lineage = if reaction.is_some() { Lineage::OtherRun } else { Lineage::SameRun };
        let Assessment { is_new, mut problem, mut evidence } =
            self.assess(&mut machine, lineage)?;

        let ignores_error = reaction.as_ref().is_some_and(|outcome| outcome.has_code(0));
        if problem.is_none() && !is_new {
            if ignores_error {
                problem = Some(Problem::FalseSuccess);
            } else if self.launcher.test.args.durable && trial.moment == self.cursor.exit() {
                problem = Some(Problem::LostAfterSuccess);
            }
        }
        if let Some(outcome) = reaction {
            evidence.splice(..0, outcome.describe("the command"));
        }

        let kind = trial.fault.kind();
        let points = Arc::clone(&self.cursor.points);
        let failure =
            |problem| Failure { recovery: None, points, trial, problem, evidence, ignores_error };
        self.record(kind, problem.map(failure));
        Ok(())
    }

    /// Injects a second fault at each moment of each program that a user may run after `first`.
    fn crash_recovery(&mut self, first: &Trial) -> Result<(), Abort> {
        let mut machine = self.cursor.inject(first)?.ok_or(Abort::Diverged)?.machine;
        let hash = self.oracle.reference.disk(&mut machine).hash;
        let assessment = self.assess(&mut machine, Lineage::SameRun)?;
        if hash == 0 || assessment.problem.is_some() || !self.claim_recovery(hash, &first.fault) {
            return Ok(());
        }

        let test = self.launcher.test;
        let second_try = (!assessment.is_new).then_some(Program::Command);
        for program in [Program::Recover, Program::State].into_iter().chain(second_try) {
            let recovery = Recovery { after: first.clone(), program };
            let mut cursor = self.enter(&recovery)?;
            if cursor.points.is_empty() {
                continue;
            }
            for moment in 1..=cursor.exit() {
                for fault in cursor.faults(moment, Round::Recoveries, &test.scope)? {
                    if test.args.allows(fault.kind()) {
                        self.try_second(&recovery, &mut cursor, Trial { moment, fault })?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether this task is the earliest one so far to leave this disk by this kind of fault.
    fn claim_recovery(&self, hash: u128, fault: &Fault) -> bool {
        let mut ledger = lock(self.ledger);
        let owner = ledger.recoveries.entry((hash, fault.kind())).or_insert(usize::MAX);
        let is_earliest = self.task < *owner;
        *owner = self.task.min(*owner);
        is_earliest
    }

    fn try_second(
        &mut self,
        recovery: &Recovery,
        cursor: &mut Cursor<'_>,
        trial: Trial,
    ) -> Result<(), Abort> {
        let mut machine = cursor.inject(&trial)?.ok_or(Abort::Diverged)?.machine;
        let Assessment { problem, evidence, .. } = self.assess(&mut machine, Lineage::OtherRun)?;
        let kind = trial.fault.kind();
        let failure = problem.map(|problem| Failure {
            recovery: Some(recovery.clone()),
            points: Arc::clone(&cursor.points),
            trial,
            problem,
            evidence,
            ignores_error: false,
        });
        self.record(kind, failure);
        Ok(())
    }

    /// A cursor in the run that follows a first fault.
    pub(crate) fn enter(&mut self, recovery: &Recovery) -> Result<Cursor<'a>, Abort> {
        let stage = Stage::FirstRecovery;
        let mut machine = self.cursor.inject(&recovery.after)?.ok_or(Abort::Diverged)?.machine;
        if recovery.program != Program::Recover {
            machine = self.launcher.complete(&mut machine, Program::Recover, stage)?.machine;
        }
        let (cursor, _) =
            Cursor::record(self.launcher.start(&mut machine, recovery.program, stage))?;
        Ok(cursor)
    }

    /// Repairs and judges a machine's disk, unless any worker has seen an equal one.
    fn assess(&mut self, machine: &mut Machine, lineage: Lineage) -> Result<Assessment, Abort> {
        self.launcher.check_stop()?;
        let mut disk = self.oracle.reference.disk(machine);
        let damaged = disk.hash;
        let repaired = lock(self.ledger).repairs.get(&damaged).copied();
        if let Some(known) = repaired.and_then(|hash| lock(self.ledger).verdict(hash, lineage)) {
            return Ok(known);
        }

        let mut repair = self.launcher.complete(machine, Program::Recover, Stage::Repair)?;
        if repair.job.is_some() {
            disk = self.oracle.reference.disk(&mut repair.machine);
        }
        let known = lock(self.ledger).verdict(disk.hash, lineage);
        let assessment = match known {
            Some(known) => known,
            None => self.oracle.assess(&mut repair.machine, &disk, lineage)?,
        };
        let mut ledger = lock(self.ledger);
        ledger.repairs.insert(damaged, disk.hash);
        ledger.verdicts.insert((disk.hash, lineage), assessment.clone());
        Ok(assessment)
    }

    fn record(&self, kind: FaultKind, failure: Option<Failure>) {
        let mut ledger = lock(self.ledger);
        *ledger.trials.entry(kind).or_default() += 1;
        if let Some(failure) = failure {
            ledger.failures.entry(self.task).or_default().push(failure);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::test_with;

    #[test]
    fn common_faults_strike_early_in_a_long_run_and_each_round_covers_all_moments() {
        let tasks = tasks(100, &test_with("").args);
        let index = |round, moment| tasks.iter().position(|task| *task == (round, moment)).unwrap();
        assert!(index(Round::DiskErrors, 0) < index(Round::Kills, 100));
        assert!(index(Round::DiskErrors, 100) < index(Round::TornWrites, 0));
        assert_eq!(tasks.len(), 4 * 101);
    }
}
