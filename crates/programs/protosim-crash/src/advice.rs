//! The words for each cause: what is wrong, how to fix it, and where it can happen.
//!
//! The claims about file systems follow the recordings of ext4, xfs and btrfs that
//! `docs/reference/linux.md` describes.

use std::path::Path;

use protosim_kernel::{CrashPoint, FileChange, Landed};

use crate::diagnosis::{Cause, Diagnosis, new_path};
use crate::fault::{Fault, is_output, is_store};
use crate::groups::Group;
use crate::options::Test;
use crate::oracle::Problem;
use crate::scope::Scope;

const ATOMIC_REPLACEMENT: &str = "Write a temporary file in the same directory, `fsync` it, and";

/// The explanation of a cause, and its fix. Calls are numbered from 1, as in the window.
pub(crate) fn explain(diagnosis: &Diagnosis, points: &[CrashPoint], scope: &Scope) -> [String; 2] {
    let path = scope.short(&diagnosis.path);
    let [origin, opening] = [diagnosis.origin, diagnosis.opening].map(|index| call(points, index));
    let number = diagnosis.opening + 1;
    let is_sync =
        points.get(diagnosis.opening).is_some_and(|point| point.change == FileChange::Sync);
    match diagnosis.cause {
        Cause::WriteInPlace => [
            format!("{path} is changed in place, so for a while no complete version exists."),
            fix_for_write_in_place(points, path),
        ],
        Cause::RemovedBeforeReplaced => [
            format!("{opening} removes {path} before its replacement is in place."),
            format!("{ATOMIC_REPLACEMENT} rename it over {path}. For a backup, use a hard link."),
        ],
        Cause::IncompleteNewFile => [
            format!("{path} has its final name before the work is complete."),
            "Build it under a temporary name, `fsync` it, and rename it last.".to_owned(),
        ],
        Cause::Leftover => [
            format!("{path} is left behind, and the next run cannot handle it."),
            "If it is a lock, use `flock`, which is released when the process exits. Otherwise, \
             discard it at the start, or give it a unique name."
                .to_owned(),
        ],
        Cause::SeveralSteps => [
            format!("{opening} commits a part of the work, and the rest follows separately."),
            "Commit all of it in one transaction or with one rename, or let the next run detect \
             and finish a partial change."
                .to_owned(),
        ],
        Cause::WrongOrder => explain_order(diagnosis, points, scope),
        Cause::NoSyncBeforeRename => [
            format!("The name {path} can reach the disk before the file's contents do."),
            if diagnosis.origin == diagnosis.opening {
                format!("`fsync` the file after writing it, and before {opening}.")
            } else {
                format!("`fsync` the file after {origin}, and before {opening}.")
            },
        ],
        Cause::NoFileSync => [
            format!("{path} is not synced, although {opening} relies on its contents."),
            format!("`fsync` {path} after writing it, and before {opening}."),
        ],
        Cause::NoDirectorySync => explain_directory_sync(diagnosis, points, scope),
        Cause::TornWrite => [
            format!("Until {path} is synced, any part of the writes to it can be missing."),
            "Never overwrite data that is still needed, `fsync` new data before writing what \
             refers to it, and let recovery discard what fails a checksum. For a small file, \
             rename a synced copy over it."
                .to_owned(),
        ],
        Cause::TornRecord => [
            format!("{path} is only appended to, and recovery cannot handle an incomplete record."),
            "Give each record a length and a checksum. Let recovery cut off an incomplete last \
             record with `ftruncate`, before anything else is appended."
                .to_owned(),
        ],
        Cause::AcknowledgedTooEarly => [
            format!("The command prints a line (call {number}) before it is true."),
            format!("Flush all buffers to {path}, and `fsync` it, before acknowledging a write."),
        ],
        Cause::IgnoredError | Cause::AppendAfterError | Cause::MishandledError => {
            explain_error(diagnosis.cause, is_sync, &opening, path)
        }
    }
}

fn explain_order(diagnosis: &Diagnosis, points: &[CrashPoint], scope: &Scope) -> [String; 2] {
    let closing = diagnosis.closing.expect("a call on another file has closed the window");
    let first = scope.short(&diagnosis.path);
    let second = scope.short(new_path(&points[closing]));
    let closing = call(points, closing);
    [
        format!("{first} is written before {closing} changes {second}, and is wrong until then."),
        format!(
            "Change and sync {second} first, or let recovery check it before trusting {first}."
        ),
    ]
}

/// How advice names the directory of a file.
fn directory(path: &str, scope: &Scope) -> String {
    let parent = Path::new(path).parent().and_then(Path::to_str);
    match parent.map(|parent| scope.short(parent)) {
        Some(".") | None => "the working directory".to_owned(),
        Some(other) => format!("the directory {other}"),
    }
}

fn explain_directory_sync(
    diagnosis: &Diagnosis,
    points: &[CrashPoint],
    scope: &Scope,
) -> [String; 2] {
    let [origin, opening] = [diagnosis.origin, diagnosis.opening].map(|index| call(points, index));
    let mut directories = directory(&diagnosis.path, scope);
    let mut cause = format!("{origin} can be undone, because its directory is not synced.");
    if let Some(point) = points.get(diagnosis.origin)
        && let FileChange::Rename(_) = point.change
        && directory(&point.path, scope) != directories
    {
        directories = format!("{} and {directories}", directory(&point.path, scope));
        cause = format!("{origin} is durable only when both of its directories are synced.");
    }
    [cause, format!("Open and `fsync` {directories} after {origin}, and before {opening}.")]
}

/// How advice names the call at a crash point.
fn call(points: &[CrashPoint], index: usize) -> String {
    match points.get(index) {
        Some(point) if is_output(point) => format!("the printed line (call {})", index + 1),
        Some(point) if is_store(point) => format!("the mapped store (call {})", index + 1),
        Some(point) => format!("`{}` (call {})", point.syscall, index + 1),
        None => "the exit".to_owned(),
    }
}

/// A program with many commits cannot rewrite its whole file for each.
fn fix_for_write_in_place(points: &[CrashPoint], path: &str) -> String {
    if points.iter().filter(|point| is_output(point)).count() > 1 {
        "Never overwrite the only copy. Sync each change to a journal first, or write new pages, \
         sync them, and then switch to them with one small write."
            .to_owned()
    } else {
        format!("{ATOMIC_REPLACEMENT} rename it over {path}.")
    }
}

/// The causes that need a failed `call`.
fn explain_error(cause: Cause, is_sync: bool, call: &str, path: &str) -> [String; 2] {
    let (explanation, fix) = match (cause, is_sync) {
        (Cause::IgnoredError, false) => (
            format!("{call} does not complete, but the command reports success."),
            "Check the result of every write, flush and `close`. Continue a short write, and fail \
             the operation after an error.",
        ),
        (Cause::IgnoredError, true) => (
            format!("{call} fails, but the command reports success."),
            "Check the result of every `fsync`, and fail the operation after an error. Never retry \
             it: Linux has already dropped the data.",
        ),
        (Cause::AppendAfterError, false) => (
            format!(
                "After {call} has failed, the command appends to {path} again. Recovery cannot \
                 read past the incomplete record."
            ),
            "After a failed append, truncate the log to its last complete record, and continue \
             from there. Or refuse all writes until the store is reopened.",
        ),
        (Cause::AppendAfterError, true) => (
            format!(
                "After {call} has failed, the command appends to {path} again. Linux has dropped \
                 the earlier bytes, so the log has a hole."
            ),
            "After a failed `fsync`, refuse all writes until the store is reopened. Or truncate \
             the log to what was synced before, and write the rest again.",
        ),
        (_, true) => (
            format!("The command notices that {call} fails, but then assumes what is on the disk."),
            "After a failed `fsync`, the data may or may not be there. Remove nothing that it refers \
             to, and refuse all writes until the store is reopened.",
        ),
        (_, false) => (
            format!("The command notices that {call} fails, but does not restore the old state."),
            "After an error, undo partial writes, and do not rename, remove or commit anything \
             that depends on them.",
        ),
    };
    [explanation, fix.to_owned()]
}

/// The file systems on which the example of a group can happen.
pub(crate) fn file_systems(group: &Group<'_>) -> &'static str {
    let Diagnosis { cause, origin, opening, .. } = group.diagnosis;
    let state = match &group.example.trial.fault {
        Fault::PowerLoss(state) => state,
        Fault::Kill | Fault::Error(..) => return "Any file system.",
    };
    let mut between = group.example.points.iter().take(opening).skip(origin);
    let is_rename = |point: &CrashPoint| matches!(point.change, FileChange::Rename(_));
    match (cause, state.files.first().map(|file| &file.landed)) {
        (Cause::NoSyncBeforeRename, _)
            if group.example.points.get(opening).is_some_and(is_rename) =>
        {
            "ext4, xfs and btrfs. ext4 starts writing when a rename replaces a file, which \
             narrows the window but does not close it."
        }
        (Cause::NoDirectorySync, _) if between.any(|point| point.change == FileChange::Sync) => {
            "btrfs. On ext4 and xfs, the later sync of another file may save the name too."
        }
        (_, Some(Landed::Size)) => "ext4, which can save a file's size before its contents.",
        (_, Some(landed)) if landed.splits_block() => {
            "ext4 and xfs, on a disk that writes only 512 bytes atomically."
        }
        (_, Some(Landed::TornAt(_) | Landed::AllBut(_) | Landed::Only(_))) => {
            "ext4 and xfs, and less often btrfs."
        }
        (_, Some(Landed::Nothing) | None) => "ext4, xfs and btrfs.",
    }
}

/// How to tell the test that the tool does not promise what has failed.
pub(crate) fn hint(group: &Group<'_>, test: &Test) -> Option<&'static str> {
    let Diagnosis { cause, path, .. } = &group.diagnosis;
    let problem = group.example.problem;
    if *cause == Cause::Leftover {
        return Some("If users are meant to remove it, pass that command as `--recover`.");
    }
    if test.spec.writes.is_some() {
        return None;
    }
    if *cause == Cause::AcknowledgedTooEarly {
        return Some(
            "If the line only announces the work, hide the command's output, or let `--state` print \
             other lines.",
        );
    }
    if test.spec.state.is_some() {
        return (problem == Problem::NeitherOldNorNew).then_some(
            "If the command commits in several steps, let it print and flush each new line of \
             `--state` after its commit. To allow any state in between, pass `--partial`.",
        );
    }

    // A program that empties a file cannot repair it, unless it has synced a copy.
    let points = &group.example.points;
    let is_emptied =
        points.iter().any(|point| point.path == *path && point.change == FileChange::Resize(0));
    let has_sync = points.iter().any(|point| point.change == FileChange::Sync);
    let may_recover = matches!(
        cause,
        Cause::WriteInPlace
            | Cause::IncompleteNewFile
            | Cause::TornWrite
            | Cause::TornRecord
            | Cause::SeveralSteps
            | Cause::WrongOrder
            | Cause::NoFileSync
    ) && (has_sync || !is_emptied);
    (may_recover && !matches!(problem, Problem::SecondTryFails | Problem::OriginalLost)).then_some(
        "Files were compared byte for byte. If the tool repairs them when it opens them, as \
         databases do, pass `--state` with a command that prints the data. To leave out a log, \
         pass `--ignore PATH`.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{absolute, points, scope};

    fn fix(cause: Cause, calls: &str, path: &str) -> String {
        let diagnosis =
            Diagnosis { cause, path: absolute(path), origin: 0, opening: 1, closing: None };
        let [_, fix] = explain(&diagnosis, &points(calls), &scope());
        fix
    }

    #[test]
    fn fix_names_the_calls_between_which_the_sync_belongs() {
        assert_eq!(
            fix(Cause::NoSyncBeforeRename, "write t, rename t f", "f"),
            "`fsync` the file after `write` (call 1), and before `renameat` (call 2)."
        );
    }

    #[test]
    fn fix_for_a_move_names_both_directories() {
        let advice = fix(Cause::NoDirectorySync, "rename t data/f", "data/f");
        assert!(advice.contains("the working directory and the directory data"), "{advice}");
    }

    #[test]
    fn fix_names_the_directory_to_sync() {
        for (path, directory) in [
            ("f", "the working directory"),
            ("data/f", "the directory data"),
            ("/etc/f", "the directory /etc"),
            ("/f", "the directory /"),
        ] {
            assert_eq!(
                fix(Cause::NoDirectorySync, &format!("create {path}"), path),
                format!(
                    "Open and `fsync` {directory} after `openat` (call 1), and before the exit."
                )
            );
        }
    }

    #[test]
    fn wrong_order_names_the_call_that_makes_the_first_file_right() {
        let diagnosis = Diagnosis {
            cause: Cause::WrongOrder,
            path: absolute("done"),
            origin: 0,
            opening: 0,
            closing: Some(1),
        };
        assert_eq!(
            explain(&diagnosis, &points("append done, rename t f"), &scope()),
            [
                "done is written before `renameat` (call 2) changes f, and is wrong until then.",
                "Change and sync f first, or let recovery check it before trusting done.",
            ]
        );
    }
}
