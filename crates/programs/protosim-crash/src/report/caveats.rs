//! What a pass does not cover.

use protosim_engine::format::{abridged, counted};
use protosim_kernel::CrashPoint;

use crate::cursor::Cursor;
use crate::fault::{BLOCK, is_store, spans, written};
use crate::options::{CrashArgs, FaultKind};
use crate::reference::{Completed, Reference};
use crate::run::Abort;
use crate::scope::{Role, Scope};
use crate::tester::Verdicts;

const QUOTE_CHARS: usize = 40;

pub(super) fn list(
    reference: &mut Reference,
    cursor: &Cursor,
    args: &CrashArgs,
    verdicts: &Verdicts,
) -> Result<Vec<String>, Abort> {
    let mut caveats = Vec::new();
    if reference.is_incremental() {
        caveats = of_commits(reference, args, verdicts)?;
    } else if reference.is_state_blind() {
        caveats.push("atomicity and durability: `--state` prints the same before and after".into());
    } else if !args.spec.durable && reference.commits == 0 {
        caveats.push("whether a success survives a power loss (`--durable`)".into());
    }
    let unchecked = u64::from(reference.acknowledgements.unchecked());
    if args.spec.state.is_some() && unchecked > 0 {
        let lines = counted(unchecked, "printed line");
        caveats.push(format!("{lines} that `--state` neither prints nor reads"));
    }
    let scope = &reference.launcher.test.scope;
    caveats.extend(of_any_command(&reference.new, &cursor.points, args, scope));
    Ok(caveats)
}

fn of_commits(
    reference: &mut Reference,
    args: &CrashArgs,
    verdicts: &Verdicts,
) -> Result<Vec<String>, Abort> {
    let mut caveats = Vec::new();
    if let Some(writes) = args.spec.writes {
        caveats.push(format!("overwrites, deletions, transactions, and more than {writes} writes"));
    } else if !reference.new.reads_output {
        caveats
            .push("whether several lines appear together: each is checked on its own".to_owned());
    }
    if !reference.is_repeatable()? {
        caveats.push("writes after a recovery: the command fails when it runs again".to_owned());
    }
    let has_errors = args.allows(FaultKind::FullDisk) || args.allows(FaultKind::IoError);
    if has_errors && !verdicts.commits_after_error {
        caveats
            .push("writes after a failed one: the command stops or hangs at an error".to_owned());
    }
    if !reference.new.reads_output
        && let Some(line) = &verdicts.unchecked_line
    {
        let line = abridged(line, QUOTE_CHARS);
        caveats.push(format!("lines that are printed only after an error, such as \"{line}\""));
    }
    Ok(caveats)
}

fn of_any_command(
    new: &Completed,
    points: &[CrashPoint],
    args: &CrashArgs,
    scope: &Scope,
) -> Vec<String> {
    let mut caveats = Vec::new();
    let changes = &new.disk.changes;
    if args.spec.state.is_none() && changes.len() > 1 {
        caveats.push("whether the files are consistent with each other (`--state`)");
    }
    if args.spec.state.is_none() && changes.values().any(|change| change.before.is_none()) {
        caveats.push("whether new files are complete before the second try (`--state`)");
    }
    // A long write to a cache or a temporary directory says nothing about the files that matter.
    let can_be_short = |point: &CrashPoint| {
        written(point).is_some_and(|write| write.needs_space && spans(write, BLOCK))
            && scope.role(&point.path) == Role::Data
    };
    if args.allows(FaultKind::FullDisk) && !points.iter().any(can_be_short) {
        caveats.push("short writes, which need a write across a 4 KiB boundary");
    }
    if points.iter().any(is_store) {
        caveats.push("a kill between two stores to a mapping, without a system call between them");
    }
    if !args.during_recovery {
        caveats.push("a second fault (`--during-recovery`)");
    }
    let unsupported = new.command.unsupported.iter();
    let unsupported = unsupported.map(|feature| format!("{feature}, which is not simulated"));
    caveats.into_iter().map(str::to_owned).chain(unsupported).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{args, disk, points, scope};

    fn lists(caveat: &str, options: &str, calls: &str) -> bool {
        let new = Completed {
            disk: disk(&[("f", "old", "new"), ("g", "old", "new")]),
            ..Completed::default()
        };
        let caveats = of_any_command(&new, &points(calls), &args(options), &scope());
        caveats.iter().any(|text| text.contains(caveat))
    }

    #[test]
    fn pass_lists_each_unused_option_as_a_caveat() {
        for (option, value) in [("--during-recovery", ""), ("--state", "dump")] {
            assert!(lists(option, "", "write f"), "{option}");
            assert!(!lists(option, &format!("{option} {value}"), "write f"), "{option}");
        }
    }

    #[test]
    fn short_writes_are_a_caveat_unless_a_write_to_a_data_file_spans_blocks() {
        assert!(lists("short writes", "", "write f 4096"));
        assert!(lists("short writes", "", "write /tmp/f 9000"));
        assert!(!lists("short writes", "", "write f 4097"));
    }
}
