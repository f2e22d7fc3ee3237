//! Finds the cause of a failure.
//!
//! The trials themselves are the experiments. If a kill fails at one moment but not at the one
//! before, the call between the two has opened an *unsafe window*. If only a power loss fails, the
//! crash state with a single loss shows which sync is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use protosim_kernel::{Contents, CrashPoint, CrashState, FileChange};
use schemars::JsonSchema;
use serde::Serialize;

use crate::disk::Disk;
use crate::failure::{Failure, NextWrite};
use crate::fault::{DiskError, Ending, Fault, is_output, written};
use crate::oracle::Problem;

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
    WrongOrder,
    NoSyncBeforeRename,
    NoFileSync,
    NoDirectorySync,
    TornWrite,
    TornRecord,
    AcknowledgedTooEarly,
    IgnoredError,
    AppendAfterError,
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
    /// If merely stopping the program is harmful: the call after which no failure is known.
    pub(crate) closing: Option<usize>,
}

/// What the failures of one run say about each other.
pub(crate) struct FailedRun<'a> {
    points: &'a [CrashPoint],
    new: &'a Disk,
    has_kills: bool,
    /// The moments at which merely stopping the program is harmful.
    unsafe_stops: BTreeMap<usize, Problem>,
    /// The files that a kill has damaged at any of the `unsafe_stops`.
    damaged_by_kills: BTreeSet<&'a str>,
    /// The moments at which a single loss is harmful.
    single_losses: BTreeSet<(usize, Problem)>,
    /// The moments at which the loss of each inode's contents is harmful.
    losses: BTreeMap<(u64, Problem), BTreeSet<usize>>,
    /// For each moment, the latest change of a name that must not be undone.
    needed_names: BTreeMap<(usize, Problem), u64>,
    /// The last call at which a disk that stays full has each result.
    last_full_disks: BTreeMap<Option<&'a String>, usize>,
    /// The moments at which a failed sync is harmful although all its bytes stay in the cache.
    cached_sync_errors: BTreeSet<(usize, Problem)>,
    /// The moments at which a full disk causes each problem without failing other calls.
    single_full_disks: BTreeMap<Problem, BTreeSet<usize>>,
}

impl<'a> FailedRun<'a> {
    pub(crate) fn new(failures: &'a [Failure], new: &'a Disk, has_kills: bool) -> Self {
        let mut run = Self {
            points: &failures[0].points,
            new,
            has_kills,
            unsafe_stops: BTreeMap::new(),
            single_losses: BTreeSet::new(),
            losses: BTreeMap::new(),
            needed_names: BTreeMap::new(),
            last_full_disks: BTreeMap::new(),
            cached_sync_errors: BTreeSet::new(),
            single_full_disks: BTreeMap::new(),
            damaged_by_kills: BTreeSet::new(),
        };
        for Failure { trial, problem, evidence, damaged, reaction, .. } in failures {
            let key = (trial.moment, *problem);
            let state = match &trial.fault {
                Fault::Kill => {
                    run.damaged_by_kills.extend(damaged.iter().map(String::as_str));
                    &CrashState::default()
                }
                Fault::PowerLoss(state) => state,
                Fault::Error(DiskError::Full { calls: None, .. }, _) => {
                    run.last_full_disks.insert(evidence.last(), trial.moment);
                    continue;
                }
                Fault::Error(DiskError::Full { .. }, _) if !reaction.has_other_errors => {
                    run.single_full_disks.entry(*problem).or_default().insert(trial.moment);
                    continue;
                }
                Fault::Error(DiskError::Sync, Ending { reboots: false, .. }) => {
                    run.cached_sync_errors.insert(key);
                    continue;
                }
                Fault::Error(..) => continue,
            };
            match (state.undone_from, &state.files[..]) {
                (None, []) => {
                    run.unsafe_stops.insert(trial.moment, *problem);
                }
                (None, [file]) => {
                    run.losses.entry((file.inode, *problem)).or_default().insert(trial.moment);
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

    /// The most general cause, for a failure whose simpler relative has not been reported.
    pub(crate) fn fallback(&self, failure: &Failure) -> Diagnosis {
        let call = failure.trial.call_number() - 1;
        let Fault::PowerLoss(state) = &failure.trial.fault else {
            return self.at(Cause::MishandledError, call);
        };
        match state.files.last() {
            Some(file) => Diagnosis { path: file.path.clone(), ..self.at(Cause::NoFileSync, call) },
            None => self.at(Cause::NoDirectorySync, call),
        }
    }

    /// `None` if a simpler failure explains this one.
    pub(crate) fn diagnose(&self, failure: &Failure) -> Option<Diagnosis> {
        let Failure { trial, problem, .. } = failure;
        match &trial.fault {
            Fault::Kill => Some(self.of_stop(trial.moment)),
            Fault::PowerLoss(state) => self.of_power_loss(trial.moment, *problem, state),
            Fault::Error(error, _) => self.of_error(failure, *error),
        }
    }

    /// Bugs with one cause still need separate fixes if this differs.
    pub(crate) fn detail(&self, diagnosis: &Diagnosis) -> String {
        let Diagnosis { cause, path, opening, .. } = diagnosis;
        if matches!(cause, Cause::TornWrite | Cause::TornRecord) {
            // A log and a data file have different formats.
            return Path::new(path).extension().unwrap_or_default().to_string_lossy().into_owned();
        }
        let is_error =
            matches!(cause, Cause::IgnoredError | Cause::AppendAfterError | Cause::MishandledError);
        let is_sync = is_error && self.points[*opening].change == FileChange::Sync;
        if is_sync { "sync".to_owned() } else { String::new() }
    }

    fn of_error(&self, failure: &Failure, error: DiskError) -> Option<Diagnosis> {
        let Failure { trial, problem, reaction, .. } = failure;
        let call = trial.call_number() - 1;
        let inode = self.points[call].inode;
        if matches!(error, DiskError::Full { calls: None, .. }) {
            // The disk stays full, so the harm may come from a later call on another file.
            let last = self.last_full_disks[&failure.evidence.last()];
            if self.points[last].inode != inode {
                return None;
            }
        }
        // One of its further errors does the same harm on its own, and this one does not.
        let single = self.single_full_disks.get(problem);
        if reaction.has_other_errors && single.is_some_and(|all| !all.contains(&trial.moment)) {
            return None;
        }

        // Then the harm comes from what the program does, and not from missing bytes.
        let loses_nothing =
            error == DiskError::Sync && self.cached_sync_errors.contains(&(trial.moment, *problem));
        let appends_again = match reaction.next_write {
            NextWrite::Never => false,
            NextWrite::AtOnce => error != DiskError::Sync || !reaction.claims_success,
            NextWrite::Later => !reaction.claims_success,
        };
        if appends_again && !loses_nothing && self.is_log(inode) {
            return Some(self.at(Cause::AppendAfterError, call));
        }
        if reaction.claims_success {
            return Some(self.at(Cause::IgnoredError, call));
        }
        // The failed sync has lost what a power loss during it loses too.
        let losses = self.losses.get(&(inode, *problem));
        if error == DiskError::Sync
            && !loses_nothing
            && losses.is_some_and(|losses| losses.contains(&trial.moment))
        {
            return self.of_lost_contents(trial.moment, *problem, inode, &self.points[call].path);
        }
        let mut stops = trial.moment..=call + 1;
        if let Some(stop) = stops.find(|stop| self.is_unsafe_stop(*stop, *problem)) {
            return Some(self.of_stop(stop));
        }
        let tears_record = error != DiskError::Write
            && !loses_nothing
            && self.points[call].change != FileChange::Create
            && self.is_log(inode);
        let cause = if tears_record && self.rewrites_file(call) {
            Cause::IncompleteNewFile
        } else if tears_record && *problem != Problem::AcknowledgedLost {
            Cause::TornRecord
        } else if *problem == Problem::Unreadable && !loses_nothing && self.is_unfinished(call) {
            Cause::IncompleteNewFile
        } else if self.is_old_file(inode, call) && !self.has_kills {
            Cause::WriteInPlace
        } else {
            Cause::MishandledError
        };
        Some(self.at(cause, call))
    }

    /// Whether a stop at this moment is at least as bad as `problem`.
    fn is_unsafe_stop(&self, moment: usize, problem: Problem) -> bool {
        self.unsafe_stops.get(&moment).is_some_and(|own| *own <= problem)
    }

    fn at(&self, cause: Cause, call: usize) -> Diagnosis {
        let path = self.points.get(call).map(|point| point.path.clone()).unwrap_or_default();
        Diagnosis { cause, path, origin: call, opening: call, closing: None }
    }

    /// Classifies the call that has opened the window around `moment`.
    fn of_stop(&self, moment: usize) -> Diagnosis {
        let is_safe =
            |other: &usize| self.unsafe_stops.get(other) != self.unsafe_stops.get(&moment);
        let opening = (0..moment).rfind(is_safe).unwrap_or(0);
        let closing = (moment..self.points.len()).find(|call| is_safe(&(call + 1)));
        Diagnosis { closing, ..self.of_window(moment, opening, closing) }
    }

    fn of_window(&self, moment: usize, opening: usize, closing: Option<usize>) -> Diagnosis {
        let Some(point) = self.points.get(opening) else {
            return self.at(Cause::SeveralSteps, opening);
        };
        // A record that was incomplete would be repaired by a later write to its own file.
        let awaits_other_file = closing.map(|call| &self.points[call]).is_some_and(|last| {
            last.inode != point.inode
                && !matches!(last.change, FileChange::Sync | FileChange::Output)
        });
        let later = &self.points[opening + 1..];
        let is_written_later =
            later.iter().any(|other| other.inode == point.inode && is_edit(other));
        let remains =
            |path: &str| self.new.changes.get(path).is_some_and(|file| file.after.is_some());

        let is_old_file = self.is_old_file(point.inode, opening);
        let cause = match &point.change {
            FileChange::Output => return self.of_early_output(opening),
            FileChange::Write(_) if self.is_log(point.inode) && !self.rewrites_file(opening) => {
                if awaits_other_file {
                    Cause::WrongOrder
                } else {
                    Cause::TornRecord
                }
            }
            FileChange::Write(_) | FileChange::Resize(_) | FileChange::Sync
                if is_old_file && (is_written_later || !is_edit(point)) =>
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
                if is_old_file && later.iter().any(|other| new_path(other) == point.path) =>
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

    /// A line is printed before it is true. The next write probably makes it so.
    fn of_early_output(&self, opening: usize) -> Diagnosis {
        let next = self.points[opening..].iter().find(|point| written(point).is_some());
        let path = next.map(|point| point.path.clone()).unwrap_or_default();
        Diagnosis { path, ..self.at(Cause::AcknowledgedTooEarly, opening) }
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
            (None, [file]) => self.of_lost_contents(moment, problem, file.inode, &file.path),
            (Some(sequence), []) if self.needed_names[&key] == sequence => {
                let origin = self.points.partition_point(|point| point.sequence < sequence);
                // Undoing names can also lead back into a window that a kill has.
                if self.is_unsafe_stop(origin, problem) {
                    return Some(self.of_stop(origin));
                }
                // The sync that a new file's contents lack would save its name too.
                if let Some(CrashPoint { change: FileChange::Create, inode, .. }) =
                    self.points.get(origin)
                    && self
                        .losses
                        .get(&(*inode, problem))
                        .is_some_and(|losses| losses.contains(&moment))
                {
                    return None;
                }
                let path = self.points.get(origin).map_or("", new_path).to_owned();
                Some(Diagnosis { path, origin, ..self.at(Cause::NoDirectorySync, moment - 1) })
            }
            _ if self.single_losses.contains(&key) => None,
            // The oldest file is the most likely one, because it was not tried on its own.
            (_, files) => {
                let file = files.last()?;
                self.of_lost_contents(moment, problem, file.inode, &file.path)
            }
        }
    }

    fn of_lost_contents(
        &self,
        moment: usize,
        problem: Problem,
        inode: u64,
        path: &str,
    ) -> Option<Diagnosis> {
        // The window has opened since the file's last sync. The call at `moment` is not complete.
        let is_sync = |point: &CrashPoint| point.inode == inode && point.change == FileChange::Sync;
        let synced = self.points.iter().take(moment - 1).rposition(is_sync);
        let losses = self.losses.get(&(inode, problem));
        let since = synced.map_or(0, |index| index + 2)..=moment;
        let first = *losses.and_then(|losses| losses.range(since).next()).unwrap_or(&moment);

        let past = self.points.iter().enumerate().take(first);
        let own: Vec<_> = past.filter(|(_, point)| point.inode == inode).collect();
        // There is none if the file was written in an ignored directory, such as a cache.
        let last_edit = own.iter().rfind(|(_, point)| is_edit(point)).map(|(index, _)| *index);
        let diagnosis = |cause, opening| {
            let origin = last_edit.unwrap_or(opening);
            Some(Diagnosis { cause, path: path.to_owned(), origin, opening, closing: None })
        };

        let rename = own.iter().rfind(|(_, point)| {
            new_path(point) != point.path && !matches!(point.change, FileChange::Remove(_))
        });
        if let Some((index, _)) = rename.filter(|(index, _)| Some(*index) > last_edit) {
            return diagnosis(Cause::NoSyncBeforeRename, *index);
        }
        // The loss of the last writes can lead back into a window that a kill has.
        if let Some((index, _)) =
            own.iter().find(|(index, _)| self.is_unsafe_stop(index + 1, problem))
        {
            let stop = self.of_stop(index + 1);
            let is_at_own_call =
                self.points.get(moment - 1).is_some_and(|point| point.inode == inode);
            if stop.path == path || is_at_own_call || self.damaged_by_kills.contains(path) {
                return Some(stop);
            }
            return diagnosis(Cause::NoFileSync, moment - 1);
        }

        let is_harmful_alone = self.points.get(first - 1).is_some_and(|point| point.inode == inode);
        let is_log = self.is_log(inode);
        if !is_harmful_alone || is_log && problem == Problem::AcknowledgedLost {
            return diagnosis(Cause::NoFileSync, first - 1);
        }
        if is_log {
            let is_rewrite = self.rewrites_file(first - 1);
            let cause = if is_rewrite { Cause::IncompleteNewFile } else { Cause::TornRecord };
            return diagnosis(cause, first - 1);
        }
        if self.is_unfinished(first - 1) && self.points.iter().any(is_sync) {
            return diagnosis(Cause::IncompleteNewFile, first - 1);
        }
        // A file that is never synced loses acknowledged data too, and that is the bug to report.
        let mut lost = self.losses.get(&(inode, Problem::AcknowledgedLost)).into_iter().flatten();
        let loses_output = lost.any(|moment| self.points.get(moment - 1).is_some_and(is_output));
        if !loses_output || self.points.iter().any(is_sync) {
            return diagnosis(Cause::TornWrite, first - 1);
        }
        if problem == Problem::AcknowledgedLost {
            diagnosis(Cause::NoFileSync, first - 1)
        } else {
            None
        }
    }

    /// Whether a call concerns a new file that has its final name, and has never been synced.
    fn is_unfinished(&self, call: usize) -> bool {
        let CrashPoint { inode, path, .. } = &self.points[call];
        let mut earlier = self.points[..call].iter().filter(|point| point.inode == *inode);
        self.new.created.contains(path)
            && earlier.next().is_some_and(|point| point.change == FileChange::Create)
            && earlier.all(is_edit)
    }

    /// Whether a call writes the first contents of a file that replaces an earlier one of its name. Those are
    /// no record of a log, even if records follow.
    fn rewrites_file(&self, call: usize) -> bool {
        let CrashPoint { path, change, .. } = &self.points[call];
        let creates =
            |point: &CrashPoint| point.path == *path && point.change == FileChange::Create;
        let Some(creation) = self.points[..call].iter().rposition(creates) else { return false };
        matches!(change, FileChange::Write(write) if !write.is_append)
            && self.points[..creation].iter().any(|point| point.path == *path)
            && self.points[creation + 1..call].iter().all(is_edit)
    }

    /// Whether an inode has data at a call that was complete before: from before the run, or from a
    /// commit that the run has acknowledged.
    fn is_old_file(&self, inode: u64, call: usize) -> bool {
        let creates =
            |point: &CrashPoint| point.inode == inode && point.change == FileChange::Create;
        let Some(creation) = self.points.iter().position(creates) else { return true };
        let since = self.points.get(creation..call).unwrap_or_default();
        let is_synced =
            |point: &CrashPoint| point.inode == inode && point.change == FileChange::Sync;
        since.iter().skip_while(|point| !is_synced(point)).any(is_output)
    }

    /// Whether a file is only ever appended to, one record at a time. A file that is merely written
    /// from its start to its end is not.
    fn is_log(&self, inode: u64) -> bool {
        let mut has_records = false;
        let mut has_only_appends = true;
        // The end of the last write, and whether a sync or a line has followed it.
        let mut last: Option<(u64, bool)> = None;
        for point in self.points.iter().filter(|point| point.inode == inode || is_output(point)) {
            match (&point.change, &mut last) {
                (FileChange::Write(write), _) => {
                    let (end, is_committed) = last.unwrap_or((write.old_size, write.old_size > 0));
                    // The first write of a preallocated log is before its end.
                    let is_preallocated = last.is_none() && write.range.start == 0;
                    if write.range.start < end && !is_preallocated {
                        return false;
                    }
                    has_records |= is_committed && !is_preallocated;
                    has_only_appends &= write.is_append;
                    last = Some((write.range.end, false));
                }
                (FileChange::Sync | FileChange::Output, Some((_, is_committed))) => {
                    *is_committed = true;
                }
                (FileChange::Resize(size), Some((end, _))) if size < end => last = None,
                // It is a temporary file.
                (FileChange::Rename(_), _) => has_only_appends = false,
                _ => {}
            }
        }
        let is_written = |point: &CrashPoint| point.inode == inode && written(point).is_some();
        has_records || has_only_appends && self.points.iter().any(is_written)
    }
}

const fn is_edit(point: &CrashPoint) -> bool {
    matches!(point.change, FileChange::Write(_) | FileChange::Resize(_))
}

/// The path that a call has changed. For a rename or a link, it is the new one.
pub(crate) fn new_path(point: &CrashPoint) -> &str {
    match &point.change {
        FileChange::Link(path) | FileChange::Rename(path) | FileChange::Remove(path) => path,
        FileChange::Create
        | FileChange::Write(_)
        | FileChange::Resize(_)
        | FileChange::Sync
        | FileChange::Output => &point.path,
    }
}

#[cfg(test)]
mod tests {
    use protosim_kernel::{Landed, LostContents};

    use super::*;
    use crate::failure::{Reaction, Recovery};
    use crate::fault::Trial;
    use crate::groups::{Group, group};
    use crate::options::{Class, FaultKind, Program};
    use crate::site::sites;
    use crate::test_support::{absolute, disk, inode, points, scope};

    /// The failures of one run, each with a moment and a fault.
    fn failures(calls: &str, trials: &[(usize, Fault)]) -> Vec<Failure> {
        let failure = |(moment, fault): (usize, Fault)| Failure {
            recovery: None,
            points: points(calls).into(),
            site: sites(&points(calls))[moment],
            class: Class::Damage,
            trial: Trial { moment, fault },
            problem: Problem::NeitherOldNorNew,
            evidence: Vec::new(),
            damaged: Vec::new(),
            lost: 0,
            reaction: Reaction::default(),
        };
        trials.iter().cloned().map(failure).collect()
    }

    /// The cause and the path of each group, and the numbers of its origin and its opening call.
    /// The command creates the file `new`.
    fn causes(failures: &[Failure]) -> Vec<String> {
        let describe = |group: &Group<'_>| {
            let Diagnosis { cause, path, origin, opening, .. } = &group.diagnosis;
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
            ("append f, write g, append f", 1..=2, "TornRecord f 1-1"),
            ("append f, sync f, rename t g", 1..=2, "WrongOrder f 1-1"),
            ("append done, create t, write t, sync t, rename t f", 1..=4, "WrongOrder done 1-1"),
        ] {
            let kills: Vec<_> = moments.map(|moment| (moment, Fault::Kill)).collect();
            assert_eq!(causes(&failures(calls, &kills)), [expected]);
        }
    }

    #[test]
    fn line_that_is_printed_before_its_write_is_acknowledged_too_early() {
        let kills = [1, 3].map(|moment| (moment, Fault::Kill));
        let mut failures = failures("print, append f, print, append f", &kills);
        for failure in &mut failures {
            failure.problem = Problem::AcknowledgedLost;
        }
        assert_eq!(causes(&failures), ["AcknowledgedTooEarly f 1-1"]);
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
    fn missing_sync_before_a_rename_is_one_bug_until_the_next_sync() {
        let calls = "create f.tmp, write f.tmp, rename f.tmp f, write f, sync f";
        let mut trials = [3, 4, 5].map(|moment| (moment, loses(&["f"], &Landed::Nothing))).to_vec();
        trials.push((5, Fault::Error(DiskError::Sync, Ending { is_killed: false, reboots: true })));
        assert_eq!(causes(&failures(calls, &trials)), ["NoSyncBeforeRename f 2-3"]);
    }

    #[test]
    fn file_that_is_never_synced_is_reported_even_if_its_first_loss_is_at_a_write() {
        let trials = [3, 4].map(|moment| (moment, loses(&["f"], &Landed::Nothing)));
        let mut failures = failures("overwrite f, print, overwrite f, print", &trials);
        for failure in &mut failures {
            failure.problem = Problem::AcknowledgedLost;
        }
        assert_eq!(causes(&failures), ["NoFileSync f 3-3"]);
    }

    #[test]
    fn two_kills_outrank_a_power_loss_with_the_same_cause() {
        let trials = [(1, loses(&[], &Landed::Nothing)), (1, Fault::Kill)];
        let mut failures = failures("truncate f, write f", &trials);
        failures[0].class = Class::PowerLoss;
        let after = failures[1].trial.clone();
        failures[1].recovery = Some(Recovery { after, program: Program::State });
        let [group] = &group(&failures, &disk(&[]), true)[..] else { panic!("expected one group") };
        assert_eq!(group.example.class, Class::Damage);
    }

    #[test]
    fn failed_sync_that_loses_no_byte_is_not_blamed_on_a_torn_record() {
        let mut failures = failures("append f, sync f, append f", &[(2, error(DiskError::Sync))]);
        failures[0].reaction.next_write = NextWrite::Later;
        assert_eq!(causes(&failures), ["MishandledError f 2-2"]);
    }

    #[test]
    fn torn_first_write_of_a_database_needs_a_temporary_name() {
        let calls = "create new, write new 8192, sync new, overwrite new";
        let failures = failures(calls, &[(2, loses(&["new"], &Landed::TornAt(4096)))]);
        assert_eq!(causes(&failures), ["IncompleteNewFile new 2-2"]);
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
        let failures = failures("overwrite a.db, overwrite b.db, overwrite c.wal", &trials);
        assert_eq!(causes(&failures), ["TornWrite a.db 1-1", "TornWrite c.wal 3-3"]);
    }

    fn error(error: DiskError) -> Fault {
        Fault::Error(error, Ending::default())
    }

    const BRIEFLY_FULL: DiskError = DiskError::Full { free: 0, calls: Some(1) };

    #[test]
    fn disk_error_is_ignored_if_the_command_succeeds_and_otherwise_mishandled() {
        let calls = "create t, write t, sync t, rename t f";
        let mut failures =
            failures(calls, &[(1, error(BRIEFLY_FULL)), (3, error(DiskError::Sync))]);
        failures[1].reaction.claims_success = true;
        failures[1].problem = Problem::FalseSuccess;
        // The more severe problem comes first.
        assert_eq!(causes(&failures), ["MishandledError t 2-2", "IgnoredError t 3-3"]);

        failures[0].reaction.claims_success = true;
        assert_eq!(causes(&failures), ["IgnoredError t 2-2", "IgnoredError t 3-3"]);
    }

    #[test]
    fn log_that_is_written_anew_has_no_torn_record() {
        let calls = "rename f old, create f, write f, print, append f";
        let cause = |moment| causes(&failures(calls, &[(moment, error(BRIEFLY_FULL))]));
        assert_eq!([cause(2), cause(4)], [["IncompleteNewFile f 3-3"], ["TornRecord f 5-5"]]);

        let torn =
            |moment| causes(&failures(calls, &[(moment, loses(&["f"], &Landed::TornAt(1)))]));
        assert_eq!([torn(3), torn(5)], [["IncompleteNewFile f 3-3"], ["TornRecord f 5-5"]]);
    }

    #[test]
    fn log_is_told_from_a_file_that_is_written_once() {
        for (calls, moment, expected) in [
            ("create new, append new, append new", 2, "TornRecord"),
            ("create new, write new, write new, sync new, write new", 2, "TornRecord"),
            ("create new, write new, append new, sync new", 2, "IncompleteNewFile"),
            ("create t, append t, rename t f", 2, "Leftover"),
            ("create f, write f, sync f, print, overwrite f, overwrite f", 5, "WriteInPlace"),
        ] {
            let mut failures = failures(calls, &[(moment, Fault::Kill)]);
            failures[0].problem = Problem::SecondTryFails;
            assert!(causes(&failures)[0].starts_with(expected), "{calls}: {:?}", causes(&failures));
        }
    }

    #[test]
    fn log_must_not_go_on_after_a_failed_append() {
        for (claims_success, next_write, expected) in [
            (false, NextWrite::Later, "AppendAfterError f 1-1"),
            (true, NextWrite::AtOnce, "AppendAfterError f 1-1"),
            (true, NextWrite::Later, "IgnoredError f 1-1"),
            (false, NextWrite::Never, "TornRecord f 1-1"),
        ] {
            let mut failures = failures("append f, print, append f", &[(0, error(BRIEFLY_FULL))]);
            failures[0].reaction = Reaction { claims_success, next_write, has_other_errors: false };
            assert_eq!(causes(&failures), [expected]);
        }
    }

    #[test]
    fn file_that_is_linked_from_a_cache_needs_a_sync_before_the_link() {
        let failures = failures("link cache/a c.py", &[(1, loses(&["c.py"], &Landed::Nothing))]);
        assert_eq!(causes(&failures), ["NoSyncBeforeRename c.py 1-1"]);
    }

    #[test]
    fn sampled_failure_in_the_middle_of_a_window_joins_the_first_of_its_kind() {
        let calls =
            "print, ".to_owned() + &"remove f, create t, rename t f, print, ".repeat(3) + "print";
        let failures = failures(&calls, &[2, 3, 11].map(|moment| (moment, Fault::Kill)));
        assert_eq!(causes(&failures), ["RemovedBeforeReplaced f 2-2"]);
    }

    #[test]
    fn group_shows_its_worst_problem_with_only_the_faults_that_cause_it() {
        let trials =
            [(1, Fault::Kill), (2, loses(&[], &Landed::Nothing)), (2, error(BRIEFLY_FULL))];
        let mut failures = failures("truncate f, write f, write f", &trials);
        failures[0].problem = Problem::SecondTryFails;
        let [group] = &group(&failures, &disk(&[]), true)[..] else { panic!("expected one group") };
        assert_eq!(group.example.trial, failures[1].trial);
        assert_eq!(group.faults, [FaultKind::PowerLoss, FaultKind::FullDisk].into());
        assert_eq!(group.moments, [1, 2, 3].into());
    }
}
