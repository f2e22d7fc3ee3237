//! The file of a saved failure: the test, and its faults in the user's own names.
//!
//! A call is named by its syscall and its path, and not by its number. So a file still applies
//! after a fix has added a sync. If the very fault is no longer possible there, as when nothing is
//! left unsynced, it stands for all faults of its kind at that call.

use std::ops::Range;
use std::path::{Path, PathBuf};

use protosim_harness::cli::{CliError, print_diagnostic};
use protosim_harness::search::regressions::{Listing, Owner, list};
use protosim_kernel::{CrashPoint, Landed};
use serde::{Deserialize, Serialize};

use crate::agenda::Task;
use crate::cursor::Cursor;
use crate::fault::{DiskError, Ending, Fault, Round, Trial};
use crate::options::{Program, Spec};
use crate::run::Abort;
use crate::scope::Scope;
use crate::site::pattern;

/// The directory whose scenarios each search tries first.
pub const REGRESSIONS: &str = "regressions";

/// A saved failure of `protosim crash`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The command, and what it guarantees.
    pub crash: Spec,
    pub(crate) fault: Step,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) second_fault: Option<SecondStep>,
    /// The hash of the command's system calls up to the fault, which shows whether a replay is exact.
    pub(crate) hash: String,
}

/// A fault in the program that runs after the first one.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SecondStep {
    pub(crate) during: Program,
    pub(crate) fault: Step,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Step {
    /// The call that the fault follows or fails. `None` is the exit.
    call: Option<Call>,
    inject: SavedFault,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Call {
    syscall: String,
    /// With `#` for counters and random IDs. It is empty for the standard output.
    path: String,
    /// Counts the calls with this syscall and this path, starting at 1.
    occurrence: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
enum SavedFault {
    Kill,
    PowerLoss {
        /// Unsynced changes of names are undone from the call with this number on.
        undone_from_call: Option<usize>,
        /// The files that keep only a part of their unsynced changes.
        keeps: Vec<(String, Kept)>,
    },
    DiskError {
        error: DiskError,
        afterwards: Ending,
    },
}

/// [`Landed`] in a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Kept {
    Nothing,
    Size,
    AllBut(Range<u64>),
    Only(Range<u64>),
    TornAt(u64),
}

impl Scenario {
    /// Reads a file.
    ///
    /// # Errors
    ///
    /// If it cannot be read, or is invalid.
    pub fn read(path: &Path) -> Result<Self, CliError> {
        let refuse = |reason: String| CliError::usage(format!("{}: {reason}", path.display()));
        let text = protosim_files::read_text(path).map_err(|error| refuse(error.to_string()))?;
        let scenario: Self = serde_json::from_str(&text).map_err(|error| {
            refuse(error.to_string())
                .hint("run `protosim crash` again to save the failure in this format")
        })?;
        scenario.crash.check().map_err(|error| refuse(error.to_string()))?;
        let steps = scenario.second_fault.iter().map(|second| &second.fault);
        if scenario.second_fault.is_some()
            && steps.chain([&scenario.fault]).any(|step| step.inject.is_error())
        {
            return Err(refuse("each of two faults must be a kill or a power loss".to_owned()));
        }
        Ok(scenario)
    }
}

impl Step {
    pub(crate) fn of(trial: &Trial, points: &[CrashPoint], scope: &Scope) -> Self {
        let index = trial.call_number() - 1;
        let call = points.get(index).map(|point| {
            let (syscall, path) = name(point, scope);
            let mut call = Call { syscall: syscall.to_owned(), path, occurrence: 0 };
            call.occurrence = points[..=index].iter().filter(|other| call.is(other, scope)).count();
            call
        });
        Self { call, inject: SavedFault::of(&trial.fault, points, scope) }
    }

    /// The step's task in a run. `None` if the run lacks the step's call.
    fn task(&self, points: &[CrashPoint], scope: &Scope) -> Option<Task> {
        let number = match &self.call {
            None => points.len() + 1,
            Some(call) => {
                let mut numbers = (1..=points.len()).filter(|n| call.is(&points[n - 1], scope));
                numbers.nth(call.occurrence.checked_sub(1)?)?
            }
        };
        let is_torn = |(_, kept): &(String, Kept)| !matches!(kept, Kept::Nothing | Kept::Size);
        let (round, moment) = match &self.inject {
            SavedFault::Kill => (Round::Kills, number),
            SavedFault::PowerLoss { keeps, .. } if keeps.iter().any(is_torn) => {
                (Round::TornWrites, number)
            }
            SavedFault::PowerLoss { .. } => (Round::PowerLosses, number),
            SavedFault::DiskError { error, .. } => match error {
                DiskError::Full { .. } => (Round::FullDisks, number - 1),
                DiskError::Write => (Round::IoErrors, number - 1),
                DiskError::Sync => (Round::IoErrors, number),
            },
        };
        Some(Task { round, moment })
    }

    /// The trials that it stands for in a run. There are none if the run lacks its call.
    pub(crate) fn trials(&self, cursor: &mut Cursor, scope: &Scope) -> Result<Vec<Trial>, Abort> {
        let Some(Task { round, moment }) = self.task(&cursor.points, scope) else {
            return Ok(Vec::new());
        };
        let mut faults = cursor.faults(moment, round, scope)?;
        if round == Round::TornWrites {
            faults.extend(cursor.faults(moment, Round::PowerLosses, scope)?);
        }
        let is_same = |fault: &Fault| SavedFault::of(fault, &cursor.points, scope) == self.inject;
        if faults.iter().any(is_same) {
            faults.retain(is_same);
        }
        Ok(faults.into_iter().map(|fault| Trial { moment, fault }).collect())
    }
}

fn name(point: &CrashPoint, scope: &Scope) -> (&'static str, String) {
    (point.syscall.name(), pattern(scope.short(&point.path)))
}

impl Call {
    fn is(&self, point: &CrashPoint, scope: &Scope) -> bool {
        let (syscall, path) = name(point, scope);
        self.syscall == syscall && self.path == path
    }
}

impl SavedFault {
    fn of(fault: &Fault, points: &[CrashPoint], scope: &Scope) -> Self {
        let state = match fault {
            Fault::Kill => return Self::Kill,
            Fault::Error(error, ending) => {
                return Self::DiskError { error: *error, afterwards: *ending };
            }
            Fault::PowerLoss(state) => state,
        };
        let number = |sequence| points.partition_point(|point| point.sequence < sequence) + 1;
        let keeps = state.files.iter().map(|file| {
            let kept = match &file.landed {
                Landed::Nothing => Kept::Nothing,
                Landed::Size => Kept::Size,
                Landed::AllBut(range) => Kept::AllBut(range.clone()),
                Landed::Only(range) => Kept::Only(range.clone()),
                Landed::TornAt(offset) => Kept::TornAt(*offset),
            };
            (scope.short(&file.path).to_owned(), kept)
        });
        Self::PowerLoss { undone_from_call: state.undone_from.map(number), keeps: keeps.collect() }
    }

    const fn is_error(&self) -> bool {
        matches!(self, Self::DiskError { .. })
    }
}

/// An old failure of the same command.
#[derive(Debug)]
pub(crate) struct Regression {
    pub(crate) path: PathBuf,
    pub(crate) scenario: Scenario,
}

impl Regression {
    /// The task that has its fault. `None` if the run lacks its call.
    pub(crate) fn task(&self, points: &[CrashPoint], scope: &Scope) -> Option<Task> {
        let task = self.scenario.fault.task(points, scope)?;
        let round =
            if self.scenario.second_fault.is_some() { Round::Recoveries } else { task.round };
        Some(Task { round, ..task })
    }
}

/// The scenarios in [`REGRESSIONS`] that have one of these spellings of the command.
pub(crate) fn regressions(commands: [&[String]; 2]) -> Result<Vec<Regression>, CliError> {
    let directory = Path::new(REGRESSIONS);
    let listing = if directory.is_dir() { list(directory)? } else { Listing::default() };
    for note in &listing.notes {
        print_diagnostic(note);
    }
    let mut regressions = Vec::new();
    for path in listing.files {
        let owner = Owner::of(&path)?;
        if owner != Owner::Crash {
            print_diagnostic(&owner.note(&path));
            continue;
        }
        let scenario = Scenario::read(&path)?;
        if commands.contains(&&*scenario.crash.command) {
            regressions.push(Regression { path, scenario });
        } else {
            print_diagnostic(&format!("skipping {}: it tests another command", path.display()));
        }
    }
    Ok(regressions)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{points, scope};

    #[test]
    fn fault_finds_its_call_after_a_fix_has_added_others() {
        let before = points("write f1, rename f1 g, write f2, rename f2 g");
        let step = |moment, fault| Step::of(&Trial { moment, fault }, &before, &scope());
        let moment = |step: &Step, calls| Some(step.task(&points(calls), &scope())?.moment);
        let fixed = "write f7, sync f7, rename f7 g, write f8, sync f8, rename f8 g";

        assert_eq!(moment(&step(4, Fault::Kill), fixed), Some(6));
        assert_eq!(moment(&step(5, Fault::Kill), fixed), Some(7), "the exit");
        let error = Fault::Error(DiskError::Write, Ending::default());
        assert_eq!(moment(&step(2, error), fixed), Some(3));
        assert_eq!(moment(&step(4, Fault::Kill), "write f1, rename f1 g"), None);
    }
}
