//! The rules for a command that commits many changes, and prints how far it has come.
//!
//! Any part of its work may be done, but all that it has acknowledged must be. A `--state` that reads
//! the command's output decides that by its exit code. For any other, the lines are compared.

use std::collections::BTreeSet;

use protosim_engine::format::{count, counted};
use protosim_kernel::Machine;

use super::{Assessment, Lineage, Oracle, Problem, Verdict};
use crate::acknowledgements::{Tally, list};
use crate::checker::Checked;
use crate::disk::Disk;
use crate::fault::LINES_BEFORE_KILL;
use crate::reference::Reference;
use crate::run::{Abort, Outcome, Run};

impl Oracle {
    /// The verdict on a disk, after the command has `printed` these lines.
    pub(crate) fn verdict(&self, assessment: &Assessment, printed: &[String]) -> Verdict {
        let mut verdict = self.uncounted_verdict(assessment, printed);
        let all = &self.reference.acknowledgements;
        let acknowledged = printed.iter().filter(|line| all.includes(line)).count();
        let (lost, fate) = match verdict.problem {
            Some(Problem::Unreadable) => (acknowledged, "unreadable"),
            Some(Problem::AcknowledgedLost) => (all.lost(printed, &assessment.tally).len(), "lost"),
            Some(_) | None => (0, ""),
        };
        if lost > 0 {
            let verb = if lost == 1 { "is" } else { "are" };
            let lines = counted(acknowledged as u64, "acknowledged line");
            verdict.evidence.insert(0, format!("{} of {lines} {verb} {fate}", count(lost as u64)));
        }
        Verdict { lost, ..verdict }
    }

    fn uncounted_verdict(&self, assessment: &Assessment, printed: &[String]) -> Verdict {
        let Assessment { verdict, tally, unknown, failed_state } = assessment;
        if verdict.problem.is_some_and(|problem| problem <= Problem::AcknowledgedLost) {
            return verdict.clone();
        }
        let Reference { acknowledgements: all, new, .. } = &self.reference;
        if let Some(evidence) = failed_state
            && printed.iter().any(|line| new.reads_output || all.includes(line))
        {
            return Verdict::not_new(Some(Problem::Unreadable), evidence.clone());
        }
        let lost = all.lost(printed, tally);
        if !lost.is_empty() {
            let evidence = list("lacks", &lost, "that the command had printed");
            return Verdict::not_new(Some(Problem::AcknowledgedLost), evidence);
        }
        // After an error, later commits may rightly get other IDs than without it.
        let unknown: Vec<_> = unknown.iter().filter(|line| !printed.contains(line)).collect();
        if !unknown.is_empty() {
            let evidence = list("has", &unknown, "that the command never prints");
            return Verdict::not_new(Some(Problem::NeitherOldNorNew), evidence);
        }
        verdict.clone()
    }

    /// The lines that `--state` has `found`, and that the run without faults does not explain.
    pub(super) fn unknown_lines(
        &mut self,
        found: &Outcome,
        lineage: Lineage,
    ) -> Result<Vec<String>, Abort> {
        let reference = &mut self.reference;
        if reference.launcher.test.spec.partial || reference.new.reads_output || !found.is_success()
        {
            return Ok(Vec::new());
        }
        let unknown = reference.acknowledgements.unknown(&found.stdout);
        // Timestamps and random IDs differ once a run has taken another course.
        if !unknown.is_empty()
            && lineage == Lineage::OtherRun
            && reference.variant()?.state.stdout != reference.new.state.stdout
        {
            return Ok(Vec::new());
        }
        Ok(unknown.into_iter().cloned().collect())
    }

    /// Judges what `--state` has `found` on `machine`, as far as the output does not matter.
    pub(super) fn compare_commits(
        &mut self,
        machine: &mut Machine,
        found: &Outcome,
        tally: &Tally,
        lineage: Lineage,
    ) -> Result<Verdict, Abort> {
        if !found.is_success() {
            let problem = self.problem_of_failed_state(machine, found)?;
            return Ok(Verdict::not_new(problem, found.describe("`--state`")));
        }
        if found.stdout == self.reference.new.state.stdout {
            return Ok(Verdict::NEW);
        }

        let all = &self.reference.acknowledgements;
        let lost = all.lost_old_lines(tally);
        if !lost.is_empty() {
            let evidence = list("lacks", &lost, "from before the command");
            return Ok(Verdict::not_new(Some(Problem::AcknowledgedLost), evidence));
        }
        // A commit that is repeated after an error may rightly be there twice.
        let duplicates = all.duplicates(tally);
        if !duplicates.is_empty() && lineage == Lineage::SameRun {
            let evidence = list("has", &duplicates, "too often");
            return Ok(Verdict::not_new(Some(Problem::NeitherOldNorNew), evidence));
        }
        Ok(Verdict::not_new(None, vec!["`--state` shows only a part of the work".to_owned()]))
    }

    fn problem_of_failed_state(
        &mut self,
        machine: &mut Machine,
        found: &Outcome,
    ) -> Result<Option<Problem>, Abort> {
        if self.reference.new.reads_output {
            let mut silent = machine.fork();
            self.reference.launcher.install_output(&mut silent, &[])?;
            if self.observe_machine(&mut silent)?.is_success() {
                return Ok(Some(Problem::AcknowledgedLost));
            }
        }
        // A store that does not exist at first may be unreadable until its first commit, as long as
        // a second try can create it.
        let old = &self.reference.old_state;
        let is_excused =
            !old.is_success() && (found.ends_like(old) || self.reference.is_repeatable()?);
        Ok((!is_excused).then_some(Problem::Unreadable))
    }

    /// Makes a second try on a disk with the state `before`. A few new commits show whether the
    /// store works again, and a kill then keeps it from repairing its log at the exit.
    pub(super) fn commit_more(
        &mut self,
        machine: &mut Machine,
        disk: &Disk,
        before: &Outcome,
    ) -> Result<Checked, Abort> {
        if !self.reference.survives_kill()? {
            return self.reference.checkers.retry.run(machine, disk);
        }
        let all = &self.reference.acknowledgements;
        let tally = all.tally(&before.stdout);
        let missing = all.lost(&self.reference.new.command.stdout, &tally).len();
        let mut wanted = missing.clamp(1, LINES_BEFORE_KILL);
        let last_line = self.reference.new.command.stdout.last();
        let mut seen = 0;
        let is_enough = |printed: &[String]| {
            wanted = wanted.saturating_sub(all.lost(&printed[seen..], &tally).len());
            seen = printed.len();
            // Some second tries must reach the exit, and after its last line that costs little.
            wanted == 0 && printed.last() != last_line
        };
        self.reference.checkers.retry.run_until(machine, disk, is_enough)
    }

    /// Judges a second try on a disk with the state `before`, after a first one that has `printed`
    /// these lines. A recovery that leaves a torn record in its log loses only these later commits.
    pub(super) fn judge_further_commits(
        &mut self,
        run: &mut Run,
        before: &Outcome,
        printed: &[String],
    ) -> Result<Option<Verdict>, Abort> {
        let launcher = &self.reference.launcher;
        if !run.outcome.is_cut_short && !run.outcome.is_success() {
            let evidence = run.outcome.describe("the second try");
            return Ok(Some(Verdict::not_new(Some(Problem::SecondTryFails), evidence)));
        }
        let lacks_pairs =
            launcher.test.spec.writes.is_some_and(|writes| before.stdout.len() < writes as usize);
        if lacks_pairs && run.outcome.stdout.is_empty() {
            let mut evidence = vec!["the store opens, but refuses each new write".to_owned()];
            evidence.extend(run.outcome.describe("the second try"));
            return Ok(Some(Verdict::not_new(Some(Problem::SecondTryFails), evidence)));
        }
        launcher.install_output(&mut run.machine, &[printed, &run.outcome.stdout].concat())?;
        let after = self.observe_machine(&mut run.machine)?;

        // Only those lines must stay that a second run without any fault leaves too.
        let usual = self.reference.repetition()?;
        let mut shortcomings = Vec::new();
        if !after.is_success() {
            shortcomings = after.describe("`--state`");
        } else if !usual.reads_output && after.stdout != usual.state.stdout {
            let mut missing: BTreeSet<_> = usual.state.stdout.iter().collect();
            for line in &after.stdout {
                missing.remove(line);
            }
            let promised = before.stdout.iter().chain(&run.outcome.stdout);
            let lost: Vec<_> = promised.filter(|line| missing.remove(line)).collect();
            if !lost.is_empty() {
                shortcomings = list("lacks", &lost, "that it had before, or that the try printed");
            }
        }
        if shortcomings.is_empty() {
            return Ok(None);
        }
        shortcomings.insert(0, "the second try has no error, but afterwards:".to_owned());
        Ok(Some(Verdict::not_new(Some(Problem::SecondTryDiffers), shortcomings)))
    }
}
