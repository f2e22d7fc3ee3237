//! The result of a search, as a record. `text` renders it for people.

mod text;

use std::collections::BTreeMap;

use protosim_engine::run::{FindingKind, Verdict};
use protosim_harness::cli::{interrupt, print_diagnostic};
use protosim_harness::report::json::FORMAT;
use protosim_harness::report::text::INTERRUPTED;
use protosim_kernel::{CrashPoint, FileChange};
use schemars::JsonSchema;
use serde::Serialize;

use crate::diagnosis::{self, Cause, Group};
use crate::options::{FaultKind, Program, Test};
use crate::oracle::Problem;
use crate::reference::Completed;
use crate::run::Abort;
use crate::scope::Role;
use crate::trial::{BLOCK, Round};
use crate::window::{self, WindowCall};
use crate::worker::{Ledger, Worker};
use crate::{advice, export};

/// The result of `protosim crash`.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct CrashRecord {
    format: u32,
    #[schemars(extend("const" = "crash"))]
    kind: &'static str,
    /// The exit code of `protosim`.
    pub exit_code: u8,
    /// The number of crash points, including the exit.
    points: usize,
    /// How often each fault was injected.
    trials: BTreeMap<FaultKind, u64>,
    /// The number of distinct disks that were checked.
    disks: u64,
    /// The files that the command changes.
    changed: Vec<String>,
    /// One for each cause, the most severe first.
    findings: Vec<CrashFinding>,
    /// The reasons why the search cannot pass, even without a finding.
    incomplete: Vec<String>,
    /// What a pass does not cover.
    caveats: Vec<String>,
    wall_ns: u64,
}

/// The failures of `protosim crash` that have one cause.
#[derive(Debug, Serialize, JsonSchema)]
struct CrashFinding {
    problem: Problem,
    cause: Cause,
    faults: Vec<FaultKind>,
    /// The number of crash points at which it happens.
    points: usize,
    /// The affected files. The first one is that of the example.
    paths: Vec<String>,
    window: Vec<WindowCall>,
    /// The fault of one failure.
    example: String,
    /// What was wrong after that fault.
    evidence: Vec<String>,
    explanation: String,
    fix: String,
    file_systems: &'static str,
    /// The option to use if the tool does not promise this.
    hint: Option<&'static str>,
    /// The copy of the damaged directory.
    export: Option<String>,
}

impl CrashRecord {
    pub(crate) fn unknown(reason: String) -> Self {
        Self { incomplete: vec![reason], ..Self::default() }
    }

    pub(crate) fn concluded(self, wall_ns: u64) -> Self {
        let exit_code = if !self.findings.is_empty() {
            FindingKind::Safety.exit_code()
        } else if self.incomplete.is_empty() {
            0
        } else if interrupt::is_interrupted() {
            INTERRUPTED
        } else {
            Verdict::UNKNOWN
        };
        Self { format: FORMAT, kind: "crash", exit_code, wall_ns, ..self }
    }

    /// The lines that quote programs, which may print secrets.
    pub fn quotations(&mut self) -> impl Iterator<Item = &mut String> {
        self.findings.iter_mut().flat_map(|finding| &mut finding.evidence)
    }
}

/// How far a search has come. `None` before its first task, and after its last one.
pub(crate) fn position(ledger: &Ledger) -> Option<String> {
    let (round, moment) = ledger.tasks.get(ledger.done)?;
    let exit = ledger.points.as_ref()?.len() + 1;
    let name = match round {
        Round::Kills => "kills",
        Round::PowerLosses => "power losses",
        Round::DiskErrors => "disk errors",
        Round::TornWrites => "torn writes",
        Round::Recoveries => "second faults",
    };
    let percent = 100 * ledger.done / ledger.tasks.len();
    Some(format!("{percent}% ({name} at crash point {moment} of {exit})"))
}

/// Explains the failures of a search that has ended, and exports their disks.
pub(crate) fn compile(worker: &mut Worker<'_>, ledger: Ledger) -> Result<CrashRecord, Abort> {
    let test = worker.launcher.test;
    let reference = &worker.oracle.reference;
    let new = &reference.new.disk;
    let mut record = CrashRecord {
        points: worker.cursor.exit(),
        disks: ledger.disks(),
        changed: new.changes.keys().map(|path| test.scope.short(path).to_owned()).collect(),
        caveats: caveats(test, &reference.new, &worker.cursor.points, reference.is_state_blind()),
        ..CrashRecord::default()
    };

    let touches_data =
        worker.cursor.points.iter().any(|point| test.scope.role(&point.path) == Role::Data);
    if let Some(position) = position(&ledger) {
        record
            .incomplete
            .push(format!("stopped at {position}: use less input, or raise `--duration`"));
    } else if new.changes.is_empty() {
        let how = if touches_data { "leaves all files as they were" } else { "changes no file" };
        record.incomplete.push(format!(
            "the command {how}, apart from caches and temporary directories: give it work to do, \
             for example with `--setup`"
        ));
    } else if test.args.durable && reference.is_state_blind() {
        record
            .incomplete
            .push("`--durable` needs a `--state` whose output the command changes".to_owned());
    } else if ledger.trials.is_empty() {
        record.incomplete.push("the faults of `--only-faults` cannot fail any call".to_owned());
    }
    record.incomplete.extend(ledger.undecided);
    record.trials = ledger.trials;

    let failures: Vec<_> = ledger.failures.into_values().flatten().collect();
    let has_kills = test.args.allows(FaultKind::Kill) || test.args.allows(FaultKind::PowerLoss);
    for (index, group) in diagnosis::group(&failures, new, has_kills).iter().enumerate() {
        record.findings.push(finding(worker, group, index + 1)?);
    }
    Ok(record)
}

fn caveats(
    test: &Test,
    new: &Completed,
    points: &[CrashPoint],
    is_state_blind: bool,
) -> Vec<String> {
    let Test { args, scope, .. } = test;
    let mut caveats = Vec::new();
    if is_state_blind {
        caveats.push("atomicity and durability: `--state` prints the same before and after");
    } else if !args.durable {
        caveats.push("whether a success survives a power loss (`--durable`)");
    }
    let changes = &new.disk.changes;
    if args.state.is_none() && changes.len() > 1 {
        caveats.push("whether the files are consistent with each other (`--state`)");
    }
    if args.state.is_none() && changes.values().any(|change| change.before.is_none()) {
        caveats.push("whether new files are complete before the second try (`--state`)");
    }
    // A long write to a cache or a temporary directory says nothing about the files that matter.
    let is_long_write = |point: &CrashPoint| {
        let FileChange::Write(range) = &point.change else { return false };
        range.end - range.start > BLOCK && scope.role(&point.path) == Role::Data
    };
    if args.allows(FaultKind::FullDisk) && !points.iter().any(is_long_write) {
        caveats.push("short writes, which need a write of more than 4 KiB");
    }
    if !args.during_recovery {
        caveats.push("a second fault (`--during-recovery`)");
    }
    let unsupported = new.command.unsupported.iter();
    let unsupported = unsupported.map(|feature| format!("{feature}, which is not simulated"));
    caveats.into_iter().map(str::to_owned).chain(unsupported).collect()
}

fn finding(
    worker: &mut Worker<'_>,
    group: &Group<'_>,
    number: usize,
) -> Result<CrashFinding, Abort> {
    let test = worker.launcher.test;
    let scope = &test.scope;
    let failure = group.example;
    let mut example = window::describe_trial(&failure.trial, &failure.points, scope);
    let mut in_recovery = None;
    if let Some(recovery) = &failure.recovery {
        let first = window::describe_trial(&recovery.after, &worker.cursor.points, scope);
        let program = match recovery.program {
            Program::Recover => "`--recover`",
            Program::State => "`--state`",
            Program::Setup | Program::Command => "the second try",
        };
        example = format!("In the command: {first} Then in {program}, shown above: {example}");
        in_recovery = Some(worker.enter(recovery)?);
    }
    let cursor = in_recovery.as_mut().unwrap_or(&mut worker.cursor);

    let mut export = None;
    if let Some(root) = &test.args.export {
        let mut machine = cursor.inject(&failure.trial)?.ok_or(Abort::Diverged)?.machine;
        let disk = worker.oracle.reference.disk(&mut machine);
        match export::write(root, number, &mut machine, &disk, scope) {
            Ok(()) => export = Some(root.join(number.to_string()).display().to_string()),
            Err(error) => print_diagnostic(&format!("warning: {}: {error}", root.display())),
        }
    }

    let own = &group.diagnosis.path;
    let paths = std::iter::once(own).chain(group.paths.iter().filter(|path| *path != own));
    let [explanation, fix] = advice::explain(&group.diagnosis, &failure.points, scope);
    Ok(CrashFinding {
        problem: failure.problem,
        cause: group.diagnosis.cause,
        faults: group.faults.iter().copied().collect(),
        points: group.moments.len(),
        paths: paths.map(|path| scope.short(path).to_owned()).collect(),
        window: window::calls(group, cursor, scope)?,
        example,
        evidence: failure.evidence.clone(),
        explanation,
        fix,
        file_systems: advice::file_systems(group),
        hint: advice::hint(group, test),
        export,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{disk, points, test_with};

    fn lists(caveat: &str, options: &str, calls: &str) -> bool {
        let new = Completed {
            disk: disk(&[("f", "old", "new"), ("g", "old", "new")]),
            ..Completed::default()
        };
        caveats(&test_with(options), &new, &points(calls), false)
            .iter()
            .any(|text| text.contains(caveat))
    }

    #[test]
    fn pass_lists_each_unused_option_as_a_caveat() {
        for (option, value) in [("--durable", ""), ("--during-recovery", ""), ("--state", "dump")] {
            assert!(lists(option, "", "write f"), "{option}");
            assert!(!lists(option, &format!("{option} {value}"), "write f"), "{option}");
        }
    }

    #[test]
    fn short_writes_are_a_caveat_unless_a_data_file_has_a_long_write() {
        assert!(lists("short writes", "", "write f 4096"));
        assert!(lists("short writes", "", "write /tmp/f 9000"));
        assert!(!lists("short writes", "", "write f 4097"));
    }

    #[test]
    fn incomplete_search_does_not_pass() {
        assert_eq!(CrashRecord::default().concluded(0).exit_code, 0);
        let record = CrashRecord::unknown("out of time".to_owned()).concluded(0);
        assert_eq!(record.exit_code, Verdict::UNKNOWN);
        let text = record.text();
        assert!(text.contains("UNKNOWN") && text.contains("out of time"), "{text}");
    }
}
