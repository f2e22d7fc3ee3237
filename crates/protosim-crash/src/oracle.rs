//! Judges the disk that a fault has left: its state must be readable, it must be the old or the new
//! one, and a second try must complete the work.
//!
//! The *state* is the output of `--state`, or else the contents of the files.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use protosim_engine::format::{abridged, counted};
use protosim_kernel::{Contents, Difference, Machine};
use schemars::JsonSchema;
use serde::Serialize;

use crate::disk::{self, Disk};
use crate::options::Program;
use crate::precedents::Precedents;
use crate::reference::Reference;
use crate::run::{Abort, LINE_CHARS, Outcome, Run, Stage};
use crate::scope::Scope;

/// The most files that the evidence of one problem lists.
const FILES_MAX: usize = 3;

/// What is wrong after a fault, the most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Problem {
    Unreadable,
    NeitherOldNorNew,
    OriginalLost,
    FalseSuccess,
    LostAfterSuccess,
    SecondTryDiffers,
    SecondTryFails,
}

/// How a disk relates to the reference run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lineage {
    /// It comes from that very run, so even its timestamps and random bytes must match.
    SameRun,
    /// The command has taken another course, as after an error.
    OtherRun,
}

/// The verdict on a disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Assessment {
    /// Whether the work of the command is complete.
    pub(crate) is_new: bool,
    pub(crate) problem: Option<Problem>,
    /// Lines that show the problem, or else why the state is not the new one.
    pub(crate) evidence: Vec<String>,
}

impl Assessment {
    const NEW: Self = Self { is_new: true, problem: None, evidence: Vec::new() };

    const fn not_new(problem: Option<Problem>, evidence: Vec<String>) -> Self {
        Self { is_new: false, problem, evidence }
    }
}

#[derive(Debug)]
pub(crate) struct Oracle<'a> {
    pub(crate) reference: Reference<'a>,
    /// The outcomes of `--state`.
    observations: Precedents<Rc<Outcome>>,
    /// The second tries that have passed, and whether each began with the new state.
    second_tries: Precedents<bool>,
}

impl<'a> Oracle<'a> {
    pub(crate) fn new(reference: Reference<'a>) -> Self {
        Self { reference, observations: Precedents::default(), second_tries: Precedents::default() }
    }

    /// Judges a machine without processes, which has `disk`.
    pub(crate) fn assess(
        &mut self,
        machine: &mut Machine,
        disk: &Disk,
        lineage: Lineage,
    ) -> Result<Assessment, Abort> {
        let args = &self.reference.launcher.test.args;
        let mut assessment = if args.state.is_some() {
            self.compare_state(machine, disk, lineage)?
        } else {
            self.compare_files(disk, lineage)?
        };
        if args.partial && assessment.problem == Some(Problem::NeitherOldNorNew) {
            assessment.problem = None;
        }

        if assessment.problem.is_some() || !self.needs_second_try(disk, &assessment)? {
            return Ok(assessment);
        }

        let launcher = self.reference.launcher;
        let (mut run, footprint) = launcher.trace(machine, Program::Command, Stage::SecondTry)?;
        let failure = if assessment.is_new {
            self.judge_repetition(&mut run)?
        } else {
            self.judge_second_try(&mut run, disk)?
        };
        if failure.is_none() {
            self.second_tries.add(disk, footprint, assessment.is_new);
        }
        Ok(failure.unwrap_or(assessment))
    }

    fn needs_second_try(&mut self, disk: &Disk, assessment: &Assessment) -> Result<bool, Abort> {
        let args = &self.reference.launcher.test.args;
        let new = &self.reference.new.disk;
        // The reference run has shown that the command works on these two.
        if disk.hash == 0 || disk.hash == new.hash {
            return Ok(false);
        }
        // Only `--state` could look at a leftover.
        let is_result = |path: &str| {
            args.state.is_some() || new.created.contains(path) || !disk.created.contains(path)
        };
        if self.second_tries.find(disk, &is_result) == Some(&assessment.is_new) {
            return Ok(false);
        }
        if !assessment.is_new || self.reference.is_state_blind() {
            return Ok(true);
        }
        // The work is done, but a leftover lock may block a command that can usually be repeated.
        Ok(!disk.created.is_subset(&new.created)
            && self.reference.repetition()?.command.has_code(args.exit_code))
    }

    /// Runs `--state` on a fork. Otherwise it could repair what the second try must cope with.
    fn observe(&mut self, machine: &mut Machine, disk: &Disk) -> Result<Rc<Outcome>, Abort> {
        let Reference { launcher, old_state, new, .. } = &self.reference;
        if disk.hash == 0 {
            return Ok(Rc::new(old_state.clone()));
        }
        if disk.hash == new.disk.hash {
            return Ok(Rc::new(new.state.clone()));
        }
        if let Some(known) = self.observations.find(disk, &|_| false) {
            return Ok(Rc::clone(known));
        }
        let (run, footprint) = launcher.trace(machine, Program::State, Stage::Observation)?;
        let outcome = Rc::new(run.outcome);
        self.observations.add(disk, footprint, Rc::clone(&outcome));
        Ok(outcome)
    }

    fn compare_state(
        &mut self,
        machine: &mut Machine,
        disk: &Disk,
        lineage: Lineage,
    ) -> Result<Assessment, Abort> {
        let found = self.observe(machine, disk)?;
        let new = Rc::clone(&self.reference.new);
        let old = &self.reference.old_state;
        if found.has_code(0) && found.stdout == new.state.stdout {
            return Ok(Assessment::NEW);
        }
        let has_old_end = found.has_code(0) && old.has_code(0) || found.ends_like(old);
        if has_old_end && found.stdout == old.stdout {
            return Ok(Assessment::not_new(None, vec!["`--state` shows the old state".to_owned()]));
        }
        if !found.has_code(0) {
            return Ok(Assessment::not_new(Some(Problem::Unreadable), found.describe("`--state`")));
        }

        let evidence = differing_lines(&found.stdout, &old.stdout, &new.state.stdout);
        if lineage == Lineage::OtherRun
            && fits(&found.stdout, &new.state.stdout, &self.reference.variant()?.state.stdout)
        {
            return Ok(Assessment::NEW);
        }
        Ok(Assessment::not_new(Some(Problem::NeitherOldNorNew), evidence))
    }

    fn compare_files(&mut self, disk: &Disk, lineage: Lineage) -> Result<Assessment, Abort> {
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
    fn judge_second_try(
        &mut self,
        run: &mut Run<'_>,
        disk: &Disk,
    ) -> Result<Option<Assessment>, Abort> {
        let launcher = self.reference.launcher;
        let result = self.reference.disk(&mut run.machine);
        let has_succeeded = run.outcome.has_code(launcher.test.args.exit_code);

        let shortcomings = if launcher.test.args.state.is_some() {
            self.compare_state(&mut run.machine, &result, Lineage::OtherRun)?.evidence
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
        if launcher.test.args.state.is_none()
            && let Some(path) = disk.lost_original(&self.reference.new.disk)
        {
            problem = Problem::OriginalLost;
            evidence.insert(0, format!("{} is gone", launcher.test.scope.short(path)));
        }
        if has_succeeded || launcher.test.args.state.is_none() {
            evidence.extend(shortcomings);
        }
        Ok(Some(Assessment::not_new(Some(problem), evidence)))
    }

    /// Judges a run of the command on work that looks finished.
    fn judge_repetition(&mut self, run: &mut Run<'_>) -> Result<Option<Assessment>, Abort> {
        let success = self.reference.launcher.test.args.exit_code;
        let usual = self.reference.repetition()?;
        if !run.outcome.has_code(success) && !run.outcome.ends_like(&usual.command) {
            let evidence = run.outcome.describe("the second try");
            return Ok(Some(Assessment::not_new(Some(Problem::SecondTryFails), evidence)));
        }
        if self.reference.is_state_blind() && usual.state.has_code(0) {
            let result = self.reference.disk(&mut run.machine);
            let state = self.compare_state(&mut run.machine, &result, Lineage::OtherRun)?;
            if state.problem == Some(Problem::Unreadable) {
                return Ok(Some(Assessment { problem: Some(Problem::SecondTryDiffers), ..state }));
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
fn assess_files(wrong: &[Difference], new: &Disk, scope: &Scope) -> Assessment {
    let is_damaged = |file: &&Difference| file.before.is_some() && file.after != file.before;
    let damaged: Vec<_> = wrong.iter().filter(is_damaged).cloned().collect();
    if !damaged.is_empty() {
        Assessment::not_new(Some(Problem::NeitherOldNorNew), describe(&damaged, new, scope))
    } else if wrong.is_empty() {
        Assessment::NEW
    } else {
        Assessment::not_new(None, describe(wrong, new, scope))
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

    fn assess(found: &Disk, new: &Disk) -> Assessment {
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
