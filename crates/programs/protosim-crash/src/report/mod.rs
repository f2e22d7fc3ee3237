//! The result of a search, as a record. `text` renders it for people, and `files` saves it.

mod caveats;
mod files;
mod finding;
mod replay;
mod text;

use std::collections::BTreeMap;

use protosim_engine::run::{FindingKind, Verdict};
use protosim_harness::cli::interrupt;
use protosim_harness::report::json::FORMAT;
use protosim_harness::report::searched::{SearchVerdict, Searched};
use protosim_harness::report::summary::Known;
use protosim_harness::report::sweep_context::INTERRUPTED;
use schemars::JsonSchema;
use serde::Serialize;

use self::finding::{CrashFinding, Status};
pub use self::replay::ReplayRecord;
pub(crate) use self::text::progress;
use crate::agenda::Coverage;
use crate::checker::Start;
use crate::groups;
use crate::options::{CrashArgs, FaultKind};
use crate::run::Abort;
use crate::scope::Role;
use crate::tester::{Tester, Verdicts};
use crate::worker::Ledger;

/// The result of `protosim crash`.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct CrashRecord {
    format: u32,
    #[schemars(extend("const" = "crash"))]
    kind: &'static str,
    /// The verdict, and what it covers.
    searched: Searched,
    /// The exit code of `protosim`.
    pub exit_code: u8,
    /// The number of crash points, including the exit.
    points: usize,
    /// How often each fault was injected.
    trials: BTreeMap<FaultKind, u64>,
    /// The number of distinct disks that were checked.
    disks: u64,
    /// The slice of `--partition`, such as `1/4`. All other fields cover only its crash points.
    slice: Option<String>,
    /// How many of the crash points were tried.
    coverage: Vec<Coverage>,
    /// If some were not, a sentence about the time that they would take.
    forecast: Option<String>,
    /// The files that the command changes.
    changed: Vec<String>,
    /// The number of printed lines that must survive, and of the commits that they belong to.
    acknowledgements: u32,
    commits: usize,
    /// One for each cause, the most severe first.
    findings: Vec<CrashFinding>,
    /// The reasons why the search cannot pass, even without a finding.
    incomplete: Vec<String>,
    /// What a pass does not cover.
    caveats: Vec<String>,
    wall_ns: u64,
}

impl CrashRecord {
    pub(crate) fn unknown(reason: String) -> Self {
        Self { incomplete: vec![reason], ..Self::default() }
    }

    pub(crate) fn concluded(self, wall_ns: u64) -> Self {
        let count = |status| self.findings.iter().filter(|found| found.status == status).count();
        let (verdict, exit_code) = if count(Status::Fail) > 0 {
            (SearchVerdict::Fail, FindingKind::Safety.exit_code())
        } else if interrupt::is_interrupted() {
            (SearchVerdict::Interrupted, INTERRUPTED)
        } else if self.incomplete.is_empty() {
            (SearchVerdict::of_clean_search(&self.searched.shares), 0)
        } else {
            (SearchVerdict::Unknown, Verdict::UNKNOWN)
        };
        let searched = Searched {
            verdict,
            warnings: count(Status::Warning) as u64,
            has_known_failures: count(Status::Known) > 0,
            ..self.searched
        };
        Self { format: FORMAT, kind: "crash", searched, exit_code, wall_ns, ..self }
    }

    /// The lines that quote programs or name their files, and so may have secrets.
    pub fn quotations(&mut self) -> impl Iterator<Item = &mut String> {
        let own = [&mut self.caveats, &mut self.incomplete, &mut self.changed];
        self.findings.iter_mut().flat_map(CrashFinding::quotations).chain(own.into_iter().flatten())
    }

    /// The words of the commands that are saved with the findings.
    pub fn saved_words(&mut self) -> impl Iterator<Item = &mut String> {
        self.findings.iter_mut().flat_map(|finding| finding.scenario.crash.words_mut())
    }
}

/// Explains the failures of a search that has ended.
pub(crate) fn compile(
    tester: Tester,
    ledger: Ledger,
    verdicts: &Verdicts,
    args: &CrashArgs,
    known: &Known,
) -> Result<CrashRecord, Abort> {
    let mut tester = tester.restarted(&Start::Cold(None));
    let mut record = CrashRecord {
        searched: Searched { shares: vec![ledger.agenda.share()], ..Searched::default() },
        points: tester.cursor.exit(),
        disks: verdicts.disks(),
        slice: args.partition.map(|slice| format!("{}/{}", slice.index, slice.total)),
        coverage: ledger.agenda.coverage(),
        forecast: text::forecast(&ledger.agenda, args.jobs.count()),
        caveats: caveats::list(&mut tester.oracle.reference, &tester.cursor, args, verdicts)?,
        incomplete: Vec::from_iter(shortcoming(&tester, &ledger)),
        trials: ledger.trials,
        ..CrashRecord::default()
    };
    record.incomplete.extend(ledger.undecided);
    let reference = &tester.oracle.reference;
    let new = std::rc::Rc::clone(&reference.new);
    let scope = &tester.launcher.test.scope;
    record.changed = new.disk.changes.keys().map(|path| scope.short(path).to_owned()).collect();
    record.acknowledgements = reference.acknowledgements.count();
    record.commits = reference.commits;

    // The sort is stable, so second faults stay together with the others of their run.
    let mut failures: Vec<_> = ledger.failures.into_values().flatten().collect();
    failures.sort_by_key(|failure| match failure.recovery {
        None => failure.trial.moment,
        Some(_) => usize::MAX,
    });
    let has_kills = args.allows(FaultKind::Kill) || args.allows(FaultKind::PowerLoss);
    for group in groups::group(&failures, &new.disk, has_kills) {
        match CrashFinding::confirmed(&mut tester, &group, args, known)? {
            Some(finding) => record.findings.push(finding),
            None => record.incomplete.push(format!(
                "a failure at call {} does not repeat when its checks start afresh. It may depend \
                 on the times or the inode numbers of files",
                group.example.trial.call_number()
            )),
        }
    }
    Ok(record)
}

/// The reason why a search without a failure has not shown anything.
fn shortcoming(tester: &Tester, ledger: &Ledger) -> Option<String> {
    let test = &tester.launcher.test;
    let reference = &tester.oracle.reference;
    if !ledger.agenda.has_tried_all_sites() {
        return Some(
            "some kinds of calls have not had all faults: raise `--duration`, or use less input"
                .to_owned(),
        );
    }
    if reference.new.disk.changes.is_empty() {
        let mut paths = tester.cursor.points.iter().map(|point| &point.path);
        let touches_data =
            paths.any(|path| !path.is_empty() && test.scope.role(path) == Role::Data);
        let how = if touches_data { "leaves all files as they were" } else { "changes no file" };
        return Some(format!(
            "the command {how}, apart from caches and temporary directories: give it work to do, \
             for example with `--setup`"
        ));
    }
    if test.spec.durable && reference.is_state_blind() {
        return Some("`--durable` needs a `--state` whose output the command changes".to_owned());
    }
    if reference.is_state_blind() && !reference.new.reads_changes {
        let changed = reference.new.disk.changes.keys().next().map(|path| test.scope.short(path));
        return Some(format!(
            "`--state` looks at none of the files that the command changes, such as `{}`: check \
             its paths",
            changed.unwrap_or_default()
        ));
    }
    // One slice may have no work if the others have it all.
    (ledger.trials.is_empty() && !ledger.agenda.has_other_slices())
        .then(|| "the chosen faults cannot fail any call".to_owned())
}

#[cfg(test)]
mod tests {
    use protosim_harness::report::searched::{Share, ShareUnit};

    use super::*;

    #[test]
    fn small_sample_is_partial() {
        let share = Share { unit: ShareUnit::CrashPoints, reached: 9, total: 90 };
        let searched = Searched { shares: vec![share], ..Searched::default() };
        let record = CrashRecord { searched, ..CrashRecord::default() }.concluded(0);
        assert_eq!(record.exit_code, 0);
        let text = record.text();
        assert!(text.contains("PARTIAL") && text.contains("completed 9 of 90 crash"), "{text}");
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
