//! Finds the cause of each failure, and groups the failures that have the same one.
//!
//! The trials themselves are the experiments. If a kill fails at one moment but not at the one
//! before, the call between the two has opened an *unsafe window*. If only a power loss fails, the
//! crash state with a single loss shows which sync is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::Path;

use protosim_kernel::{Contents, CrashPoint, CrashState, FileChange, LostContents};
use schemars::JsonSchema;
use serde::Serialize;

use crate::disk::Disk;
use crate::options::FaultKind;
use crate::oracle::Problem;
use crate::trial::Fault;
use crate::worker::Failure;

/// The mistake behind a failure of `protosim crash`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "CrashCause")]
pub(crate) enum Cause {
    WriteInPlace,
    RemovedBeforeReplaced,
    IncompleteNewFile,
    Leftover,
    SeveralSteps,
    NoSyncBeforeRename,
    NoFileSync,
    NoDirectorySync,
    TornWrite,
    IgnoredError,
    MishandledError,
}

/// A cause, with its place in a run. Calls are indexes of crash points, and the exit follows them.
#[derive(Clone, Debug)]
pub(crate) struct Diagnosis {
    pub(crate) cause: Cause,
    /// The file that needs the fix.
    pub(crate) path: String,
    /// The call whose effect is lost, or else the same as `opening`.
    pub(crate) origin: usize,
    /// The call that opens the unsafe window.
    pub(crate) opening: usize,
}

/// The failures with one cause.
#[derive(Debug)]
pub(crate) struct Group<'a> {
    /// The first one with the most severe problem.
    pub(crate) example: &'a Failure,
    pub(crate) diagnosis: Diagnosis,
    /// The faults that have led to that problem.
    pub(crate) faults: BTreeSet<FaultKind>,
    pub(crate) paths: BTreeSet<String>,
    /// The moments of the example's run at which a fault has this effect.
    pub(crate) moments: BTreeSet<usize>,
}

/// Groups failures, which are in the order of their trials. `new` is the result of the command.
pub(crate) fn group<'a>(failures: &'a [Failure], new: &Disk, has_kills: bool) -> Vec<Group<'a>> {
    let is_same_run = |one: &Failure, other: &Failure| one.recovery == other.recovery;
    let mut groups = BTreeMap::<_, Group<'a>>::new();
    for failures in failures.chunk_by(is_same_run) {
        let run = FailedRun::new(failures, new, has_kills);
        for failure in failures {
            let Some(diagnosis) = run.diagnose(failure) else { continue };
            // A log and a data file have different formats, and so need different fixes.
            let format = if diagnosis.cause == Cause::TornWrite {
                Path::new(&diagnosis.path).extension().map(OsStr::to_owned)
            } else {
                None
            };
            let group = groups.entry((diagnosis.cause, format)).or_insert_with(|| Group {
                example: failure,
                diagnosis: diagnosis.clone(),
                faults: BTreeSet::new(),
                paths: BTreeSet::new(),
                moments: BTreeSet::new(),
            });
            group.paths.insert(diagnosis.path.clone());
            if !is_same_run(failure, group.example) {
                continue;
            }
            if failure.problem < group.example.problem {
                group.faults.clear();
            }
            if failure.rank() < group.example.rank() {
                group.example = failure;
                group.diagnosis = diagnosis;
            }
            if failure.problem == group.example.problem {
                group.faults.insert(failure.trial.fault.kind());
            }
            group.moments.insert(failure.call_number());
        }
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| group.example.problem);
    groups
}

/// What the failures of one run say about each other.
struct FailedRun<'a> {
    points: &'a [CrashPoint],
    new: &'a Disk,
    has_kills: bool,
    /// The moments at which merely stopping the program is harmful.
    unsafe_stops: BTreeMap<usize, Problem>,
    /// The moments at which a single loss is harmful.
    single_losses: BTreeSet<(usize, Problem)>,
    /// The first moment at which the loss of each inode's contents is harmful.
    first_losses: BTreeMap<(u64, Problem), usize>,
    /// For each moment, the latest change of a name that must not be undone.
    needed_names: BTreeMap<(usize, Problem), u64>,
    /// The last call at which a full disk has each result.
    last_full_disks: BTreeMap<Option<&'a String>, usize>,
}

impl<'a> FailedRun<'a> {
    fn new(failures: &'a [Failure], new: &'a Disk, has_kills: bool) -> Self {
        let mut run = Self {
            points: &failures[0].points,
            new,
            has_kills,
            unsafe_stops: BTreeMap::new(),
            single_losses: BTreeSet::new(),
            first_losses: BTreeMap::new(),
            needed_names: BTreeMap::new(),
            last_full_disks: BTreeMap::new(),
        };
        for Failure { trial, problem, evidence, .. } in failures {
            let key = (trial.moment, *problem);
            let state = match &trial.fault {
                Fault::Kill => &CrashState::default(),
                Fault::PowerLoss(state) => state,
                Fault::FullDisk(_) => {
                    run.last_full_disks.insert(evidence.last(), trial.moment);
                    continue;
                }
                Fault::IoError { .. } => continue,
            };
            match (state.undone_from, &state.files[..]) {
                (None, []) => {
                    run.unsafe_stops.insert(trial.moment, *problem);
                }
                (None, [file]) => {
                    let first =
                        run.first_losses.entry((file.inode, *problem)).or_insert(usize::MAX);
                    *first = trial.moment.min(*first);
                    run.single_losses.insert(key);
                }
                (Some(sequence), []) => {
                    run.needed_names.entry(key).or_insert(sequence);
                    run.single_losses.insert(key);
                }
                _ => {}
            }
        }
        run
    }

    /// `None` if a simpler failure explains this one.
    fn diagnose(&self, failure: &Failure) -> Option<Diagnosis> {
        let Failure { trial, problem, .. } = failure;
        let moment = trial.moment;
        let failed_call = match &trial.fault {
            Fault::Kill => return Some(self.of_stop(moment)),
            Fault::PowerLoss(state) => return self.of_power_loss(moment, *problem, state),
            Fault::FullDisk(_) => {
                // The disk stays full, so the harm may come from a later call on another file.
                let last = self.last_full_disks[&failure.evidence.last()];
                if self.points[last].inode != self.points[moment].inode {
                    return None;
                }
                moment
            }
            Fault::IoError { .. } => moment - 1,
        };
        if failure.ignores_error {
            return Some(self.at(Cause::IgnoredError, failed_call));
        }
        if let Some(stop) =
            (moment..=failed_call + 1).find(|stop| self.is_unsafe_stop(*stop, *problem))
        {
            return Some(self.of_stop(stop));
        }
        let is_in_place = self.is_old_file(self.points[failed_call].inode);
        let cause = if is_in_place && !self.has_kills {
            Cause::WriteInPlace
        } else {
            Cause::MishandledError
        };
        Some(self.at(cause, failed_call))
    }

    /// Whether a stop at this moment is at least as bad as `problem`.
    fn is_unsafe_stop(&self, moment: usize, problem: Problem) -> bool {
        self.unsafe_stops.get(&moment).is_some_and(|own| *own <= problem)
    }

    fn at(&self, cause: Cause, call: usize) -> Diagnosis {
        let path = self.points.get(call).map(|point| point.path.clone()).unwrap_or_default();
        Diagnosis { cause, path, origin: call, opening: call }
    }

    /// Classifies the call that has opened the window around `moment`.
    fn of_stop(&self, moment: usize) -> Diagnosis {
        let is_safe =
            |other: &usize| self.unsafe_stops.get(other) != self.unsafe_stops.get(&moment);
        let opening = (0..moment).rfind(is_safe).unwrap_or(0);
        let Some(point) = self.points.get(opening) else {
            return self.at(Cause::SeveralSteps, opening);
        };
        let later = &self.points[opening + 1..];
        let is_written_later =
            later.iter().any(|other| other.inode == point.inode && is_edit(other));
        let remains =
            |path: &str| self.new.changes.get(path).is_some_and(|file| file.after.is_some());

        let cause = match &point.change {
            FileChange::Write(_) | FileChange::Resize(_) | FileChange::Sync
                if self.is_old_file(point.inode) && (is_written_later || !is_edit(point)) =>
            {
                Cause::WriteInPlace
            }
            FileChange::Create | FileChange::Write(_) | FileChange::Resize(_)
                if self.new.created.contains(&point.path)
                    && (is_written_later
                        || self
                            .new
                            .changes
                            .get(&point.path)
                            .is_some_and(|file| file.after == Some(Contents::Directory))) =>
            {
                Cause::IncompleteNewFile
            }
            FileChange::Create | FileChange::Link(_) if !remains(new_path(point)) => {
                Cause::Leftover
            }
            FileChange::Remove(_) | FileChange::Rename(_)
                if self.is_old_file(point.inode)
                    && later.iter().any(|other| new_path(other) == point.path) =>
            {
                return self.at(Cause::RemovedBeforeReplaced, opening);
            }
            // Such as a PID file, or a temporary file to which the second try appends.
            FileChange::Write(_)
                if !remains(&point.path)
                    && self.unsafe_stops[&moment] >= Problem::SecondTryDiffers =>
            {
                Cause::Leftover
            }
            FileChange::Create
            | FileChange::Write(_)
            | FileChange::Resize(_)
            | FileChange::Link(_)
            | FileChange::Rename(_)
            | FileChange::Remove(_)
            | FileChange::Sync => Cause::SeveralSteps,
        };
        Diagnosis { path: new_path(point).to_owned(), ..self.at(cause, opening) }
    }

    fn of_power_loss(
        &self,
        moment: usize,
        problem: Problem,
        state: &CrashState,
    ) -> Option<Diagnosis> {
        if self.is_unsafe_stop(moment, problem) {
            return Some(self.of_stop(moment));
        }
        let key = (moment, problem);
        match (state.undone_from, &state.files[..]) {
            (None, [file]) => Some(self.of_lost_contents(moment, problem, file)),
            (Some(sequence), []) if self.needed_names[&key] == sequence => {
                let origin = self.points.partition_point(|point| point.sequence < sequence);
                // Undoing names can also lead back into a window that a kill has.
                if self.is_unsafe_stop(origin, problem) {
                    return Some(self.of_stop(origin));
                }
                let path = self.points.get(origin).map_or("", new_path).to_owned();
                Some(Diagnosis { cause: Cause::NoDirectorySync, path, origin, opening: moment - 1 })
            }
            _ if self.single_losses.contains(&key) => None,
            // The oldest file is the most likely one, because it was not tried on its own.
            (_, files) => Some(self.of_lost_contents(moment, problem, files.last()?)),
        }
    }

    fn of_lost_contents(&self, moment: usize, problem: Problem, file: &LostContents) -> Diagnosis {
        let first = self
            .first_losses
            .get(&(file.inode, problem))
            .map_or(moment, |first| moment.min(*first));
        let past = self.points.iter().enumerate().take(moment);
        let own: Vec<_> = past.filter(|(_, point)| point.inode == file.inode).collect();
        let last_edit = own.iter().rfind(|(_, point)| is_edit(point));
        let origin = last_edit.map_or(first - 1, |(index, _)| *index);
        let diagnosis =
            |cause, opening| Diagnosis { cause, path: file.path.clone(), origin, opening };

        let rename = own.iter().rfind(|(_, point)| {
            new_path(point) != point.path && !matches!(point.change, FileChange::Remove(_))
        });
        if let Some((index, _)) = rename.filter(|(index, _)| *index > origin) {
            return diagnosis(Cause::NoSyncBeforeRename, *index);
        }
        // The loss of the last writes can lead back into a window that a kill has.
        if let Some((index, _)) =
            own.iter().find(|(index, _)| self.is_unsafe_stop(index + 1, problem))
        {
            let stop = self.of_stop(index + 1);
            if stop.path == file.path {
                return stop;
            }
            return diagnosis(Cause::NoFileSync, moment - 1);
        }
        let is_harmful_alone =
            self.points.get(first - 1).is_some_and(|point| point.inode == file.inode);
        diagnosis(if is_harmful_alone { Cause::TornWrite } else { Cause::NoFileSync }, first - 1)
    }

    /// Whether an inode has existed before the run.
    fn is_old_file(&self, inode: u64) -> bool {
        !self.points.iter().any(|point| point.inode == inode && point.change == FileChange::Create)
    }
}

const fn is_edit(point: &CrashPoint) -> bool {
    matches!(point.change, FileChange::Write(_) | FileChange::Resize(_))
}

/// The path that a call has changed. For a rename or a link, it is the new one.
fn new_path(point: &CrashPoint) -> &str {
    match &point.change {
        FileChange::Link(path) | FileChange::Rename(path) | FileChange::Remove(path) => path,
        FileChange::Create | FileChange::Write(_) | FileChange::Resize(_) | FileChange::Sync => {
            &point.path
        }
    }
}

#[cfg(test)]
mod tests {
    use protosim_kernel::Landed;

    use super::*;
    use crate::test_support::{absolute, disk, inode, points, scope};
    use crate::trial::Trial;

    /// The failures of one run, each with a moment and a fault.
    fn failures(calls: &str, trials: &[(usize, Fault)]) -> Vec<Failure> {
        let failure = |(moment, fault)| Failure {
            recovery: None,
            points: points(calls).into(),
            trial: Trial { moment, fault },
            problem: Problem::NeitherOldNorNew,
            evidence: Vec::new(),
            ignores_error: false,
        };
        trials.iter().cloned().map(failure).collect()
    }

    /// The cause and the path of each group, and the numbers of its origin and its opening call.
    /// The command creates the file `new`.
    fn causes(failures: &[Failure]) -> Vec<String> {
        let describe = |group: &Group<'_>| {
            let Diagnosis { cause, path, origin, opening } = &group.diagnosis;
            format!("{cause:?} {} {}-{}", scope().short(path), origin + 1, opening + 1)
        };
        group(failures, &disk(&[("new", "-", "data")]), true).iter().map(describe).collect()
    }

    fn loses(names: &[&str], landed: &Landed) -> Fault {
        let file = |name: &&str| LostContents {
            inode: inode(name),
            path: absolute(name),
            landed: landed.clone(),
        };
        Fault::PowerLoss(CrashState { undone_from: None, files: names.iter().map(file).collect() })
    }

    #[test]
    fn kill_is_blamed_on_the_call_that_opens_the_unsafe_window() {
        for (calls, moments, expected) in [
            ("sync f, truncate f, write f, write f", 2..=3, "WriteInPlace f 2-2"),
            ("create t, write t, remove f, rename t f", 3..=3, "RemovedBeforeReplaced f 3-3"),
            ("create new, write new", 1..=1, "IncompleteNewFile new 1-1"),
            ("create lock, write f, remove lock", 1..=2, "Leftover lock 1-1"),
            ("rename a b, rename c d", 1..=1, "SeveralSteps b 1-1"),
        ] {
            let kills: Vec<_> = moments.map(|moment| (moment, Fault::Kill)).collect();
            assert_eq!(causes(&failures(calls, &kills)), [expected]);
        }
    }

    #[test]
    fn lost_contents_need_a_sync_before_the_call_that_relies_on_them() {
        for (calls, name, expected) in [
            ("create f.tmp, write f.tmp, rename f.tmp f", "f", "NoSyncBeforeRename f 2-3"),
            ("create new, write new, remove f", "new", "NoFileSync new 2-3"),
        ] {
            let trials = [3, 4].map(|moment| (moment, loses(&[name], &Landed::Nothing)));
            assert_eq!(causes(&failures(calls, &trials)), [expected]);
        }
    }

    #[test]
    fn undone_names_are_blamed_on_the_latest_one_that_is_needed() {
        let undo =
            |call| Fault::PowerLoss(CrashState { undone_from: Some(call), files: Vec::new() });
        let failures =
            failures("create t, write t, sync t, rename t f", &[(5, undo(4)), (5, undo(1))]);
        assert_eq!(causes(&failures), ["NoDirectorySync f 4-5"]);
    }

    #[test]
    fn loss_of_several_files_is_not_reported_if_one_of_them_explains_it() {
        let one = (3, loses(&["b"], &Landed::Nothing));
        let both = (3, loses(&["b", "a"], &Landed::Nothing));
        let failures = failures("write a, write b.tmp, rename b.tmp b", &[one, both]);
        assert_eq!(causes(&failures), ["NoSyncBeforeRename b 2-3"]);
    }

    #[test]
    fn torn_writes_are_grouped_by_file_extension() {
        let trials = [(1, "a.db"), (2, "b.db"), (3, "c.wal")]
            .map(|(moment, name)| (moment, loses(&[name], &Landed::TornAt(4096))));
        let failures = failures("write a.db, write b.db, write c.wal", &trials);
        assert_eq!(causes(&failures), ["TornWrite a.db 1-1", "TornWrite c.wal 3-3"]);
    }

    #[test]
    fn disk_error_is_ignored_if_the_command_succeeds_and_otherwise_mishandled() {
        let calls = "create t, write t, sync t, rename t f";
        let mut failures =
            failures(calls, &[(1, Fault::FullDisk(0)), (3, Fault::IoError { reboots: true })]);
        failures[1].ignores_error = true;
        failures[1].problem = Problem::FalseSuccess;
        // The more severe problem comes first.
        assert_eq!(causes(&failures), ["MishandledError t 2-2", "IgnoredError t 3-3"]);
    }

    #[test]
    fn group_shows_its_worst_problem_with_only_the_faults_that_cause_it() {
        let trials = [(1, Fault::Kill), (2, loses(&[], &Landed::Nothing)), (2, Fault::FullDisk(0))];
        let mut failures = failures("truncate f, write f, write f", &trials);
        failures[0].problem = Problem::SecondTryFails;
        let [group] = &group(&failures, &disk(&[]), true)[..] else { panic!("expected one group") };
        assert_eq!(group.example.trial, failures[1].trial);
        assert_eq!(group.faults, [FaultKind::PowerLoss, FaultKind::FullDisk].into());
        assert_eq!(group.moments, [1, 2, 3].into());
    }
}
