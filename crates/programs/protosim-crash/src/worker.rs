//! The work of one thread: it takes one task at a time from the agenda, and runs its trials.
//!
//! The workers share only plain data, in a [`Ledger`].

#![expect(clippy::disallowed_types, reason = "workers are outside of all simulations")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use protosim_kernel::CrashPoint;

use crate::agenda::{Agenda, Task};
use crate::failure::{Failure, Recovery};
use crate::fault::{Round, Trial};
use crate::options::{CrashArgs, FaultKind, Program};
use crate::run::Abort;
use crate::tester::{Tester, Tried, lock};

/// The progress and the results of all workers.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// The crash points of the reference run, once that has ended.
    pub(crate) points: Option<Arc<[CrashPoint]>>,
    pub(crate) agenda: Agenda,
    pub(crate) trials: BTreeMap<FaultKind, u64>,
    /// The first task that has crashed the recovery from each disk.
    recoveries: BTreeMap<(u128, FaultKind), Task>,
    /// The failures by their task, so that their order does not depend on the speed of the threads.
    pub(crate) failures: BTreeMap<Task, Vec<Failure>>,
    /// The reasons why some trials have no verdict.
    pub(crate) undecided: BTreeSet<String>,
}

/// The rounds that the options allow.
pub(crate) fn rounds(args: &CrashArgs) -> Vec<Round> {
    let second = args.during_recovery.then_some(Round::Recoveries);
    let all = Round::SINGLE.into_iter().chain(second);
    all.filter(|round| round.kinds().iter().any(|kind| args.allows(*kind))).collect()
}

#[derive(Debug)]
pub(crate) struct Worker<'a> {
    pub(crate) args: &'a CrashArgs,
    pub(crate) ledger: &'a Mutex<Ledger>,
    pub(crate) tester: &'a mut Tester,
}

impl Worker<'_> {
    /// Works until no task is left.
    pub(crate) fn work(&mut self) -> Result<(), Abort> {
        if lock(self.ledger).points.as_ref() != Some(&self.tester.cursor.points) {
            return Err(Abort::Diverged);
        }
        loop {
            let Some(task) = lock(self.ledger).agenda.take() else { return Ok(()) };
            let start = protosim_linux::coarse_time();
            self.carry_out(task)?;
            let duration = protosim_linux::coarse_time().saturating_sub(start);
            let duration_ns = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
            lock(self.ledger).agenda.finish(task, duration_ns);
        }
    }

    fn carry_out(&mut self, task: Task) -> Result<(), Abort> {
        let Task { round, moment } = task;
        let test = Arc::clone(&self.tester.launcher.test);
        for fault in self.tester.cursor.faults(moment, round, &test.scope)? {
            if !self.args.allows(fault.kind()) {
                continue;
            }
            let trial = Trial { moment, fault };
            let result = if round == Round::Recoveries {
                self.crash_recovery(task, &trial)
            } else {
                self.try_once(task, &trial)
            };
            if let Err(Abort::Failed(reason)) = result {
                lock(self.ledger).undecided.insert(reason);
            } else {
                result?;
            }
        }
        Ok(())
    }

    fn try_once(&mut self, task: Task, trial: &Trial) -> Result<(), Abort> {
        if let Some(tried) = self.tester.try_first(trial)? {
            self.record(task, trial, tried.failure);
        }
        Ok(())
    }

    /// Injects a second fault at each moment of each program that a user may run after `first`.
    fn crash_recovery(&mut self, task: Task, first: &Trial) -> Result<(), Abort> {
        let Tried { is_new, failure } = self.tester.try_first(first)?.ok_or(Abort::Diverged)?;
        let mut machine = self.tester.damaged(first)?;
        let hash = self.tester.oracle.reference.disk(&mut machine).hash;
        if hash == 0 || failure.is_some() || !self.claim_recovery(task, hash, first) {
            return Ok(());
        }

        let test = Arc::clone(&self.tester.launcher.test);
        let second_try = (!is_new).then_some(Program::Command);
        for program in [Program::Recover, Program::State].into_iter().chain(second_try) {
            let recovery = Recovery { after: first.clone(), program };
            let mut cursor = self.tester.enter(&recovery)?;
            for moment in moments_of_recovery(&cursor.points, &cursor.sites) {
                for fault in cursor.faults(moment, Round::Recoveries, &test.scope)? {
                    if self.args.allows(fault.kind()) {
                        let trial = Trial { moment, fault };
                        let failure = self.tester.try_second(&recovery, &mut cursor, &trial)?;
                        self.record(task, &trial, failure);
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether this task is the earliest one so far to leave this disk by this kind of fault.
    fn claim_recovery(&self, task: Task, hash: u128, first: &Trial) -> bool {
        let mut ledger = lock(self.ledger);
        let key = (hash, first.fault.kind());
        let is_earliest = ledger.recoveries.get(&key).is_none_or(|owner| task < *owner);
        if is_earliest {
            ledger.recoveries.insert(key, task);
        }
        is_earliest
    }

    fn record(&self, task: Task, trial: &Trial, failure: Option<Failure>) {
        let mut ledger = lock(self.ledger);
        *ledger.trials.entry(trial.fault.kind()).or_default() += 1;
        if let Some(failure) = failure {
            ledger.agenda.note_failure(task, failure.kind());
            ledger.failures.entry(task).or_default().push(failure);
        }
    }
}

/// The moments for second faults. A second try may repeat thousands of commits, of which the first
/// ones follow the recovery, so each site has a limit.
fn moments_of_recovery(points: &[CrashPoint], sites: &[u64]) -> Vec<usize> {
    const PER_SITE_MAX: usize = 8;

    if points.iter().all(crate::fault::is_output) {
        return Vec::new();
    }
    let mut counts = BTreeMap::<u64, usize>::new();
    let is_early = |moment: &usize| {
        let count = counts.entry(sites[*moment]).or_default();
        *count += 1;
        *count <= PER_SITE_MAX
    };
    (1..sites.len()).filter(is_early).collect()
}
