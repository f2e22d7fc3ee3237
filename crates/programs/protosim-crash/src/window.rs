//! Lists the few system calls that show a failure, each with its place in the source code.

use std::collections::BTreeSet;

use protosim_engine::format::{abridged, count, counted};
use protosim_kernel::{CrashPoint, FileChange, Landed, LostContents, Machine, Written};
use schemars::JsonSchema;
use serde::Serialize;

use crate::cursor::Cursor;
use crate::failure::Recovery;
use crate::fault::{
    BLOCK, DiskError, Ending, Fault, LINES_BEFORE_KILL, Trial, is_store, spans, written,
};
use crate::groups::Group;
use crate::options::Program;
use crate::run::Abort;
use crate::scope::Scope;
use crate::tester::Tester;

/// The most of a printed line that is shown with its call.
const OUTPUT_CHARS: usize = 30;

/// A system call in or around an unsafe window.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct WindowCall {
    /// The call's position among the calls that change or sync a file, starting at 1.
    pub(crate) number: usize,
    /// The call and its effect.
    pub(crate) text: String,
    /// The function and the source line, or else the program.
    pub(crate) source: Option<String>,
    /// Whether a fault right after the call causes the failure.
    pub(crate) is_unsafe: bool,
}

/// The calls around the beginning and the end of the window that has the group's example.
pub(crate) fn calls(
    group: &Group<'_>,
    cursor: &mut Cursor,
    scope: &Scope,
) -> Result<Vec<WindowCall>, Abort> {
    let points = &group.example.points;
    let origin = group.diagnosis.origin + 1;
    let opening = group.diagnosis.opening + 1;
    let example = group.worst.trial.call_number();
    let closing = (example..cursor.exit()).find(|moment| !group.moments.contains(moment));
    let closing = closing.unwrap_or_else(|| cursor.exit());
    let numbers =
        BTreeSet::from([origin - 1, origin, opening, opening + 1, example, closing - 1, closing]);

    let mut calls = Vec::new();
    for &number in numbers.range(1..=cursor.exit()) {
        let is_unsafe = group.moments.contains(&number);
        let Some(point) = points.get(number - 1) else {
            calls.push(WindowCall { number, text: "exit".to_owned(), source: None, is_unsafe });
            continue;
        };
        let text = describe_call(point, cursor.printed_at(number - 1), scope);
        let machine = &mut cursor.seek(number)?.machine;
        let source = point.thread.and_then(|thread| source(machine, thread, scope));
        calls.push(WindowCall { number, text, source, is_unsafe });
    }
    Ok(calls)
}

fn source(machine: &mut Machine, thread: u32, scope: &Scope) -> Option<String> {
    let mut processes = machine.processes().into_iter();
    let process = processes.find(|process| process.threads.iter().any(|own| own.tid == thread))?;
    let program = process.program.rsplit('/').next()?;
    let Some(mut frame) = protosim_hangs::call_site(&mut machine.inspect(), thread) else {
        return Some(program.to_owned());
    };
    frame.function = short_name(&frame.function);
    if frame.line.is_some() {
        // The last three names identify a file of a library.
        let file = scope.short(&frame.file);
        let file = file.rsplit("-packages/").next().unwrap_or_default();
        let start = file.rmatch_indices('/').nth(2).map_or(0, |(slash, _)| slash + 1);
        frame.file = file[start..].to_owned();
        return Some(frame.to_string());
    }
    let function = frame.function;
    Some(if function == "??" { program.to_owned() } else { format!("{function} ({program})") })
}

/// A function without the Rust trait or the Go module that it belongs to.
fn short_name(function: &str) -> String {
    if let Some((owner, rest)) = function.strip_prefix('<').and_then(|rest| rest.split_once(" as "))
        && let Some((_, method)) = rest.rsplit_once(">::")
    {
        let owner = owner.split('<').next().unwrap_or(owner);
        return format!("{}::{method}", owner.rsplit("::").next().unwrap_or(owner));
    }
    function.rsplit('/').next().unwrap_or(function).to_owned()
}

fn describe_call(point: &CrashPoint, printed: &[String], scope: &Scope) -> String {
    let call = point.syscall;
    let path = scope.short(&point.path);
    match &point.change {
        FileChange::Create => format!("{call} {path}: creates it"),
        FileChange::Write(write) if is_store(point) => {
            format!("store to mapped {path}: at {}", count(write.range.start))
        }
        FileChange::Write(Written { range, .. }) => {
            let size = counted(range.end - range.start, "byte");
            format!("{call} {path}: {size} at {}", count(range.start))
        }
        FileChange::Resize(0) => format!("{call} {path}: truncates it"),
        FileChange::Resize(size) => format!("{call} {path}: to {}", counted(*size, "byte")),
        FileChange::Link(new) | FileChange::Rename(new) => {
            format!("{call} {path} -> {}", scope.short(new))
        }
        FileChange::Remove(name) => format!("{call} {}", scope.short(name)),
        FileChange::Sync if call.name().contains("write") => format!("{call} {path}: syncs it"),
        FileChange::Sync => format!("{call} {path}"),
        FileChange::Output => {
            format!(
                "print \"{}\"",
                abridged(printed.last().map_or("", String::as_str), OUTPUT_CHARS)
            )
        }
    }
}

/// Says what the one or two faults of a failure do, and when.
pub(crate) fn describe_faults(
    tester: &mut Tester,
    recovery: Option<&Recovery>,
    trial: &Trial,
) -> Result<String, Abort> {
    let Some(recovery) = recovery else {
        return Ok(describe_trial(trial, &tester.cursor.points, &tester.launcher.test.scope));
    };
    let points = tester.enter(recovery)?.points;
    let scope = &tester.launcher.test.scope;
    let first = describe_trial(&recovery.after, &tester.cursor.points, scope);
    let program = match recovery.program {
        Program::Recover => "`--recover`",
        Program::State => "`--state`",
        Program::Setup | Program::Command => "the second try",
    };
    let second = describe_trial(trial, &points, scope);
    Ok(format!("In the command: {first} Then in {program}: {second}"))
}

fn describe_trial(trial: &Trial, points: &[CrashPoint], scope: &Scope) -> String {
    let moment = trial.moment;
    let when = match points.get(moment.saturating_sub(1)) {
        None => "after the exit".to_owned(),
        Some(point) if point.change == FileChange::Sync => format!("during call {moment}"),
        Some(_) => format!("after call {moment}"),
    };
    match &trial.fault {
        Fault::Kill => format!("A kill {when}."),
        Fault::Error(error, ending) => describe_error(*error, *ending, trial.call_number(), points),
        Fault::PowerLoss(state) => {
            let mut text = format!("A power loss {when}.");
            if let Some(sequence) = state.undone_from {
                let first = points.partition_point(|point| point.sequence < sequence) + 1;
                text += &format!(" Unsynced directory changes are undone from call {first} on.");
            }
            match &state.files[..] {
                [] => text,
                [file] => format!("{text} {}", describe_loss(file, scope)),
                files => format!("{text} {} files lose their unsynced writes.", files.len()),
            }
        }
    }
}

fn describe_error(error: DiskError, ending: Ending, call: usize, points: &[CrashPoint]) -> String {
    let mut text = match error {
        DiskError::Write | DiskError::Sync => format!("Call {call} fails with EIO."),
        DiskError::Full { free, calls } => {
            let is_short = written(&points[call - 1]).is_some_and(|write| {
                spans(write, BLOCK) && (free > 0 || !write.range.start.is_multiple_of(BLOCK))
            });
            match (is_short, calls) {
                (false, None) => format!("The disk is full from call {call} on (ENOSPC)."),
                (true, None) => format!("The disk fills up during call {call}, and stays full."),
                (false, Some(_)) => {
                    format!("Call {call} fails with ENOSPC. Later calls find room again.")
                }
                (true, Some(1)) => {
                    format!(
                        "Call {call} is a short write on a full disk. Later calls find room again."
                    )
                }
                (true, Some(calls)) => format!(
                    "Call {call} writes only a part. There is room again after {} with ENOSPC.",
                    counted((calls - 1).into(), "failure")
                ),
            }
        }
    };
    if ending.is_killed {
        text +=
            &format!(" The command is killed after it has printed {LINES_BEFORE_KILL} more lines.");
    }
    if ending.reboots {
        text += " A later reboot empties the page cache.";
    }
    text
}

fn describe_loss(file: &LostContents, scope: &Scope) -> String {
    let path = scope.short(&file.path);
    let bytes = |range: &std::ops::Range<u64>| {
        format!("the {} bytes at {}", count(range.end - range.start), count(range.start))
    };
    match &file.landed {
        Landed::Nothing => format!("The unsynced writes to {path} are lost."),
        Landed::Size => format!("The size of {path} is saved, but its unsynced bytes are not."),
        Landed::AllBut(range) => format!("All of {path} is saved except for {}.", bytes(range)),
        Landed::Only(range) => format!("Of the writes to {path}, only {} are saved.", bytes(range)),
        Landed::TornAt(offset) => {
            format!("The last write to {path} is torn at {}.", count(*offset))
        }
    }
}
