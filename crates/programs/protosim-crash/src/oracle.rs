//! Judges the disk that a fault has left: its state must be readable, it must be the old or the new
//! one, and a second try must complete the work.
//!
//! The *state* is the output of `--state`, or else the contents of the files. `commits` has the rules
//! for a command that acknowledges many changes.

mod commits;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use protosim_engine::format::{abridged, counted};
use protosim_kernel::{Contents, Difference, Lookups, Machine};
use schemars::JsonSchema;
use serde::Serialize;

use crate::acknowledgements::Tally;
use crate::checker::Checked;
use crate::disk::{self, Disk};
use crate::precedents::Precedents;
use crate::reference::Reference;
use crate::run::{Abort, LINE_CHARS, Outcome, Run};
use crate::scope::Scope;

/// The most files that the evidence of one problem lists.
const FILES_MAX: usize = 3;

/// What is wrong after a fault, the most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Problem {
    Unreadable,
    AcknowledgedLost,
    NeitherOldNorNew,
    OriginalLost,
    FalseSuccess,
    LostAfterSuccess,
    SecondTryDiffers,
    SecondTryFails,
}

impl Problem {
    pub(crate) const fn phrase(self) -> &'static str {
        match self {
            Self::Unreadable => "the state is unreadable",
            Self::AcknowledgedLost => "acknowledged data is lost",
            Self::NeitherOldNorNew => "the state is neither old nor new",
            Self::OriginalLost => "a file is gone, and its replacement is incomplete",
            Self::FalseSuccess => "the command reports success without having done its work",
            Self::LostAfterSuccess => "the work of a successful command is lost",
            Self::SecondTryDiffers => "a second try gives a wrong result",
            Self::SecondTryFails => "a second try fails",
        }
    }
}

/// How a disk relates to the reference run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lineage {
    /// The disk comes from the reference run itself, so even its timestamps and random bytes must
    /// match.
    SameRun,
    /// The command has taken another course, as after an error.
    OtherRun,
}

/// The verdict on a disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Verdict {
    /// Whether the work of the command is complete.
    pub(crate) is_new: bool,
    pub(crate) problem: Option<Problem>,
    /// Lines that show the problem, or else why the state is not the new one.
    pub(crate) evidence: Vec<String>,
    /// Without `--state`, the existing files that are neither old nor new.
    pub(crate) damaged: Vec<String>,
    /// The number of acknowledged lines that are lost or unreadable.
    pub(crate) lost: usize,
}

impl Verdict {
    const NEW: Self =
        Self { is_new: true, problem: None, evidence: Vec::new(), damaged: Vec::new(), lost: 0 };

    pub(crate) const fn not_new(problem: Option<Problem>, evidence: Vec<String>) -> Self {
        Self { is_new: false, problem, evidence, damaged: Vec::new(), lost: 0 }
    }
}

/// All that is known about a disk. Faults that leave it can differ in what they have acknowledged.
#[derive(Debug, Default)]
pub(crate) struct Assessment {
    /// The verdict if nothing was acknowledged.
    verdict: Verdict,
    tally: Tally,
    /// The lines of the state that are wrong, unless the command has printed them in this run.
    unknown: Vec<String>,
    /// How `--state` has failed, if it has. That may be fine before the first commit.
    failed_state: Option<Vec<String>>,
}

#[derive(Debug)]
pub(crate) struct Oracle {
    pub(crate) reference: Reference,
    /// The outcomes of `--state`.
    observations: Precedents<Rc<Outcome>>,
    /// The second tries that have passed, and whether each began with the new state.
    second_tries: Precedents<bool>,
    /// What the runs of `--state` for the current disk have looked at.
    lookups: Vec<Arc<Lookups>>,
}

impl Oracle {
    pub(crate) fn new(reference: Reference) -> Self {
        Self {
            reference,
            observations: Precedents::default(),
            second_tries: Precedents::default(),
            lookups: Vec::new(),
        }
    }

    /// Judges a machine without processes, which has `disk`, and on which the command has `printed`
    /// these lines. Also returns what `--state` has looked at.
    pub(crate) fn assess(
        &mut self,
        machine: &mut Machine,
        disk: &Disk,
        printed: &[String],
        lineage: Lineage,
    ) -> Result<(Assessment, Vec<Arc<Lookups>>), Abort> {
        let test = Arc::clone(&self.reference.launcher.test);
        self.lookups.clear();
        let mut assessment = Assessment::default();
        let mut verdict = if test.spec.state.is_some() {
            let found = self.observe(machine, disk)?;
            assessment.tally = self.reference.acknowledgements.tally(&found.stdout);
            assessment.failed_state = (!found.is_success()).then(|| found.describe("`--state`"));
            if self.reference.is_incremental() {
                assessment.unknown = self.unknown_lines(&found, lineage)?;
                self.compare_commits(machine, &found, &assessment.tally, lineage)?
            } else {
                self.compare_state(&found, lineage)?
            }
        } else {
            self.compare_files(disk, lineage)?
        };
        if test.spec.partial && verdict.problem == Some(Problem::NeitherOldNorNew) {
            verdict.problem = None;
        }

        if verdict.problem.is_none()
            && self.needs_second_try(disk, &verdict)?
            && let Some(failure) = self.try_again(machine, disk, printed, verdict.is_new)?
        {
            verdict = failure;
        }
        assessment.verdict = verdict;
        Ok((assessment, std::mem::take(&mut self.lookups)))
    }

    /// Runs the command again. Returns the failure, if any.
    fn try_again(
        &mut self,
        machine: &mut Machine,
        disk: &Disk,
        printed: &[String],
        is_new: bool,
    ) -> Result<Option<Verdict>, Abort> {
        let mut retry;
        let failure = if self.reference.is_incremental() {
            let before = self.observe(machine, disk)?;
            retry = self.commit_more(machine, disk, &before)?;
            self.judge_further_commits(&mut retry.run, &before, printed)?
        } else {
            retry = self.reference.checkers.retry.run(machine, disk)?;
            if is_new {
                self.judge_repetition(&mut retry.run)?
            } else {
                self.judge_second_try(&mut retry.run, disk)?
            }
        };
        if failure.is_none() {
            self.second_tries.add(disk, retry.footprint, self.lookups.clone(), is_new);
        }
        Ok(failure)
    }

    fn needs_second_try(&mut self, disk: &Disk, verdict: &Verdict) -> Result<bool, Abort> {
        let spec = &self.reference.launcher.test.spec;
        let new = &self.reference.new.disk;
        // The reference run has shown that the command works on these two.
        if disk.hash == 0 || disk.hash == new.hash {
            return Ok(false);
        }
        // Only `--state` could look at a leftover.
        let is_result = |path: &str| {
            spec.state.is_some() || new.created.contains(path) || !disk.created.contains(path)
        };
        if let Some(precedent) = self.second_tries.find(disk, &is_result)
            && precedent.result == verdict.is_new
        {
            self.lookups.extend_from_slice(&precedent.inputs.lookups);
            return Ok(false);
        }
        if self.reference.is_incremental() {
            return self.reference.is_repeatable();
        }
        if !verdict.is_new || self.reference.is_state_blind() {
            return Ok(true);
        }
        // The work is done, but a leftover lock may block a command that can usually be repeated.
        Ok(!disk.created.is_subset(&new.created)
            && self.reference.repetition()?.command.is_success())
    }

    /// Runs `--state` on a fork. Otherwise it could repair what the second try must cope with.
    fn observe(&mut self, machine: &mut Machine, disk: &Disk) -> Result<Rc<Outcome>, Abort> {
        if let Some(precedent) = self.observations.find(disk, &|_| false) {
            self.lookups.extend_from_slice(&precedent.inputs.lookups);
            return Ok(Rc::clone(&precedent.result));
        }
        let Checked { run, footprint, lookups } =
            self.reference.checkers.state.run(machine, disk)?;
        let outcome = Rc::new(run.outcome);
        self.lookups.push(Arc::clone(&lookups));
        self.observations.add(disk, footprint, vec![lookups], Rc::clone(&outcome));
        Ok(outcome)
    }

    /// Runs `--state` on a machine whose disk is not known yet.
    fn observe_machine(&mut self, machine: &mut Machine) -> Result<Rc<Outcome>, Abort> {
        let disk = self.reference.disk(machine);
        self.observe(machine, &disk)
    }

    fn compare_state(&mut self, found: &Outcome, lineage: Lineage) -> Result<Verdict, Abort> {
        let new = Rc::clone(&self.reference.new);
        let old = &self.reference.old_state;
        if found.is_success() && found.stdout == new.state.stdout {
            return Ok(Verdict::NEW);
        }
        let has_old_end = found.is_success() && old.is_success() || found.ends_like(old);
        if has_old_end && found.stdout == old.stdout {
            return Ok(Verdict::not_new(None, vec!["`--state` shows the old state".to_owned()]));
        }
        if !found.is_success() {
            return Ok(Verdict::not_new(Some(Problem::Unreadable), found.describe("`--state`")));
        }

        let evidence = differing_lines(&found.stdout, &old.stdout, &new.state.stdout);
        if lineage == Lineage::OtherRun
            && fits(&found.stdout, &new.state.stdout, &self.reference.variant()?.state.stdout)
        {
            return Ok(Verdict::NEW);
        }
        Ok(Verdict::not_new(Some(Problem::NeitherOldNorNew), evidence))
    }

    fn compare_files(&mut self, disk: &Disk, lineage: Lineage) -> Result<Verdict, Abort> {
        let wrong = self.files_not_new(disk, lineage)?;
        Ok(assess_files(&wrong, &self.reference.new.disk, &self.reference.launcher.test.scope))
    }

    /// The files that lack their new contents, with what `disk` has instead. Leftovers do not count.
    fn files_not_new(&mut self, disk: &Disk, lineage: Lineage) -> Result<Vec<Difference>, Abort> {
        let scope = &self.reference.launcher.test.scope;
        let new = Rc::clone(&self.reference.new);
        let mut wrong = Vec::new();
        for file in differing_files(disk, &new.disk, scope) {
            if lineage == Lineage::OtherRun
                && let Some(change) = new.disk.changes.get(&file.path)
                && self.may_vary_to(change, file.after.as_ref())?
            {
                continue;
            }
            wrong.push(file);
        }
        Ok(wrong)
    }

    /// Whether timestamps or random bytes explain why a file has `found` instead of its `change`.
    fn may_vary_to(
        &mut self,
        change: &Difference,
        found: Option<&Contents>,
    ) -> Result<bool, Abort> {
        if change.before.is_some() && found == change.before.as_ref() {
            return Ok(false);
        }
        let variant = self.reference.variant()?;
        Ok(match (found, &change.after, variant.disk.at(change)) {
            (Some(found), Some(one), Some(other)) => {
                one != other && disk::resembles(found, one, other)
            }
            // Even its name varies.
            (_, Some(_), None) => true,
            _ => false,
        })
    }

    /// Judges a run of the command on the unfinished work in `disk`. Returns the failure, if any.
    fn judge_second_try(&mut self, run: &mut Run, disk: &Disk) -> Result<Option<Verdict>, Abort> {
        let launcher = self.reference.launcher.clone();
        let result = self.reference.disk(&mut run.machine);
        let has_succeeded = run.outcome.is_success();

        let shortcomings = if launcher.test.spec.state.is_some() {
            let found = self.observe(&mut run.machine, &result)?;
            self.compare_state(&found, Lineage::OtherRun)?.evidence
        } else {
            let mut wrong = self.files_not_new(&result, Lineage::OtherRun)?;
            if has_succeeded && !wrong.is_empty() {
                // Files are judged one by one, so those that were done may now be done twice.
                let twice = self.reference.repetition()?;
                let new = &self.reference.new.disk;
                wrong.retain(|file| {
                    let is_done_twice = match (&file.after, twice.disk.at(file)) {
                        (Some(found), Some(expected)) if new.at(file) != Some(expected) => {
                            disk::resembles(found, expected, expected)
                        }
                        (found, expected) => found.as_ref() == expected,
                    };
                    !(disk.at(file) == new.at(file) && is_done_twice)
                });
            }
            describe(&wrong, &self.reference.new.disk, &launcher.test.scope)
        };
        // A command such as `rm a b` complains about the part that is done, and does the rest.
        if shortcomings.is_empty() && run.outcome.exit.is_some() {
            return Ok(None);
        }

        let (mut problem, mut evidence) = if has_succeeded {
            (Problem::SecondTryDiffers, vec!["the second try succeeds, but afterwards:".to_owned()])
        } else {
            (Problem::SecondTryFails, run.outcome.describe("the second try"))
        };
        if launcher.test.spec.state.is_none()
            && let Some(path) = disk.lost_original(&self.reference.new.disk)
        {
            problem = Problem::OriginalLost;
            evidence.insert(0, format!("{} is gone", launcher.test.scope.short(path)));
        }
        if has_succeeded || launcher.test.spec.state.is_none() {
            evidence.extend(shortcomings);
        }
        Ok(Some(Verdict::not_new(Some(problem), evidence)))
    }

    /// Judges a run of the command on work that looks finished.
    fn judge_repetition(&mut self, run: &mut Run) -> Result<Option<Verdict>, Abort> {
        let usual = self.reference.repetition()?;
        if !run.outcome.is_success() && !run.outcome.ends_like(&usual.command) {
            let evidence = run.outcome.describe("the second try");
            return Ok(Some(Verdict::not_new(Some(Problem::SecondTryFails), evidence)));
        }
        if self.reference.is_state_blind() && usual.state.is_success() {
            let found = self.observe_machine(&mut run.machine)?;
            let state = self.compare_state(&found, Lineage::OtherRun)?;
            if state.problem == Some(Problem::Unreadable) {
                return Ok(Some(Verdict { problem: Some(Problem::SecondTryDiffers), ..state }));
            }
        }
        Ok(None)
    }
}

/// The files that must match `new` but differ from it in any byte, with their contents in `disk`.
fn differing_files(disk: &Disk, new: &Disk, scope: &Scope) -> Vec<Difference> {
    // A tool often starts a log or a history in the home, besides its real work. But if it
    // removes a file, the new one may be the only copy, as in a trash directory.
    let exempts_dotfiles = new.changes.keys().any(|path| !scope.is_dotfile(path))
        && new.changes.values().all(|change| change.after.is_some());
    let expected = new.changes.values().filter(|change| {
        change.before.is_some() || !exempts_dotfiles || !scope.is_dotfile(&change.path)
    });
    let collateral = disk
        .changes
        .values()
        .filter(|change| change.before.is_some() && !new.changes.contains_key(&change.path));

    let mut wrong = Vec::new();
    for change in expected {
        let found = disk.at(change);
        if found != change.after.as_ref() {
            wrong.push(Difference { after: found.cloned(), ..change.clone() });
        }
    }
    wrong.extend(collateral.cloned());
    wrong
}

/// The verdict on a disk on which the files in `wrong` lack their new contents.
fn assess_files(wrong: &[Difference], new: &Disk, scope: &Scope) -> Verdict {
    let is_damaged = |file: &&Difference| file.before.is_some() && file.after != file.before;
    let damaged: Vec<_> = wrong.iter().filter(is_damaged).cloned().collect();
    if !damaged.is_empty() {
        let evidence = describe(&damaged, new, scope);
        let damaged = damaged.into_iter().map(|file| file.path).collect();
        Verdict { damaged, ..Verdict::not_new(Some(Problem::NeitherOldNorNew), evidence) }
    } else if wrong.is_empty() {
        Verdict::NEW
    } else {
        Verdict::not_new(None, describe(wrong, new, scope))
    }
}

fn describe(files: &[Difference], new: &Disk, scope: &Scope) -> Vec<String> {
    let line = |file: &Difference| {
        let path = scope.short(&file.path);
        let found = disk::describe(file.after.as_ref());
        let old = disk::describe(file.before.as_ref());
        let new = disk::describe(new.at(file));
        if file.before.is_some() && file.after == file.before {
            format!("{path} is unchanged")
        } else if file.after.is_some() && (found == old || found == new) {
            format!("{path} has different contents: {found} (old: {old}, new: {new})")
        } else {
            format!("{path} is {found} (old: {old}, new: {new})")
        }
    };
    let mut lines: Vec<_> = files.iter().take(FILES_MAX).map(line).collect();
    if files.len() > FILES_MAX {
        lines.push(format!("and {}", counted((files.len() - FILES_MAX) as u64, "more file")));
    }
    lines
}

/// Whether `found` has all the words on which two runs without faults agree.
fn fits(found: &[String], one: &[String], other: &[String]) -> bool {
    if one == other {
        return false;
    }
    // Words are counted, because random IDs also change the order of lines.
    let mut counts = BTreeMap::<&str, [usize; 3]>::new();
    for (index, lines) in [found, one, other].into_iter().enumerate() {
        let is_separator = |letter: char| letter.is_whitespace() || ",|\"'()".contains(letter);
        for word in lines.iter().flat_map(|line| line.split(is_separator)) {
            counts.entry(word).or_default()[index] += 1;
        }
    }
    counts.remove("");
    (found.len() == one.len() || one.len() != other.len())
        && counts.values().all(|[found, one, other]| found >= one.min(other))
}

/// The first line in which `found` differs from each of the two allowed states.
fn differing_lines(found: &[String], old: &[String], new: &[String]) -> Vec<String> {
    let common =
        |other: &[String]| found.iter().zip(other).take_while(|(one, other)| one == other).count();
    let mut text = Vec::new();
    for index in BTreeSet::from([common(old), common(new)]) {
        text.push(format!("line {} of `--state`:", index + 1));
        for (label, lines) in [("old", old), ("new", new), ("found", found)] {
            let line = lines.get(index).map_or("(end of output)", String::as_str);
            text.push(format!("  {label:5}  {}", abridged(&line.replace('\0', "\\0"), LINE_CHARS)));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{disk, scope};

    fn assess(found: &Disk, new: &Disk) -> Verdict {
        assess_files(&differing_files(found, new, &scope()), new, &scope())
    }

    fn lines(text: &str) -> Vec<String> {
        text.lines().map(str::to_owned).collect()
    }

    #[test]
    fn existing_files_must_be_old_or_new() {
        let new = disk(&[("f", "old", "newer")]);
        let old = assess(&disk(&[]), &new);
        assert!(!old.is_new);
        assert_eq!(old.problem, None);

        // The command does not change `g` without a fault.
        let damaged = assess(&disk(&[("f", "old", ""), ("g", "old", "-")]), &new);
        assert_eq!(damaged.problem, Some(Problem::NeitherOldNorNew));
        let expected = [
            "f is empty (old: 3 bytes, new: 5 bytes)",
            "g is missing (old: 3 bytes, new: 3 bytes)",
        ];
        assert_eq!(damaged.evidence, expected);
    }

    #[test]
    fn incomplete_new_file_is_only_unfinished_and_a_leftover_does_not_count() {
        let new = disk(&[("f", "-", "new")]);
        let unfinished = assess(&disk(&[("f", "-", "n")]), &new);
        assert!(!unfinished.is_new);
        assert_eq!(unfinished.problem, None);
        assert!(assess(&disk(&[("f", "-", "new"), ("f.tmp", "-", "n")]), &new).is_new);
    }

    #[test]
    fn new_dotfile_counts_only_if_it_is_the_only_change_or_a_file_is_removed() {
        let dotfile = ("/home/me/.history", "-", "line");
        let edit = ("f", "old", "new");
        let removal = ("f", "old", "-");
        assert!(assess(&disk(&[edit]), &disk(&[edit, dotfile])).is_new);
        assert!(!assess(&disk(&[]), &disk(&[dotfile])).is_new);
        assert!(!assess(&disk(&[removal]), &disk(&[removal, dotfile])).is_new);
    }

    #[test]
    fn state_may_vary_only_in_the_words_that_vary_without_faults() {
        let one = lines("17|alice\n42|bob");
        let other = lines("23|bob\n58|alice");
        assert!(fits(&lines("11|bob\n99|alice"), &one, &other));
        assert!(!fits(&lines("11|bob\n99|bob"), &one, &other));
        let with_extra_row = lines("17|alice\n42|bob\n99|bob");
        assert!(!fits(&with_extra_row, &one, &other));
        assert!(!fits(&lines("42|bob\n17|alice"), &one, &one), "a stable state must match exactly");
    }
}
