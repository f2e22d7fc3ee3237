//! The record of the failures that have one cause.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use protosim_engine::format::signature;
use protosim_harness::report::summary::Known;
use schemars::JsonSchema;
use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

use crate::advice;
use crate::diagnosis::Cause;
use crate::failure::Failure;
use crate::groups::Group;
use crate::options::{Class, CrashArgs, FaultKind};
use crate::oracle::Problem;
use crate::proof;
use crate::run::Abort;
use crate::scenario::{Scenario, SecondStep, Step};
use crate::site::pattern;
use crate::tester::Tester;
use crate::window::{self, WindowCall};

/// Whether a finding of `protosim crash` fails the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "CrashStatus")]
pub(super) enum Status {
    Fail,
    /// `--fail-on` leaves out the finding's class.
    Warning,
    /// `--known` lists all of the finding's signatures.
    Known,
}

/// The failures of `protosim crash` that have one cause.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct CrashFinding {
    pub(super) status: Status,
    pub(super) class: Class,
    pub(super) problem: Problem,
    cause: Cause,
    /// One for each type of file that is affected. They survive edits that move or add calls.
    pub(super) signatures: Vec<String>,
    /// The reason that `--known` gives.
    pub(super) known: Option<String>,
    pub(super) faults: Vec<FaultKind>,
    /// The numbers of the calls at which the failure has happened.
    pub(super) calls: Vec<usize>,
    /// The affected files. The first one is that of the example.
    pub(super) paths: Vec<String>,
    pub(super) window: Vec<WindowCall>,
    /// The fault of the failure that loses the most.
    pub(super) example: String,
    /// What was wrong after that fault.
    pub(super) evidence: Vec<String>,
    /// The number of acknowledged lines that were lost or unreadable then.
    lost: usize,
    pub(super) explanation: String,
    /// The experiments that confirm `cause` and `explanation`. Without any, both are a guess.
    pub(super) proof: Option<String>,
    /// The usual remedy for this cause. It has not been tested.
    pub(super) fix: String,
    pub(super) file_systems: &'static str,
    /// The option to use if the tool does not promise this.
    pub(super) hint: Option<&'static str>,
    /// The directory with the finding's scenario and its web page.
    pub(super) directory: Option<String>,
    #[serde(skip)]
    pub(super) scenario: Scenario,
}

impl CrashFinding {
    /// Repeats the example of a group as a replay would. Returns `None` if it passes then.
    pub(super) fn confirmed(
        tester: &mut Tester,
        group: &Group<'_>,
        args: &CrashArgs,
        known: &Known,
    ) -> Result<Option<Self>, Abort> {
        let failure = group.worst;
        let recovery = failure.recovery.as_ref();
        let Some(repeated) = tester.repeat(recovery, &failure.trial)? else { return Ok(None) };

        let test = Arc::clone(&tester.launcher.test);
        let scope = &test.scope;
        let window = match recovery {
            Some(recovery) => window::calls(group, &mut tester.enter(recovery)?, scope)?,
            None => window::calls(group, &mut tester.cursor, scope)?,
        };

        let signatures: BTreeSet<_> =
            std::iter::once(group).chain(&group.merged).flat_map(signatures).collect();
        let reasons: Option<Vec<_>> = signatures.iter().map(|own| known.get(own)).collect();
        let known = reasons.and_then(|reasons| reasons.first().copied().cloned());
        let status = if known.is_some() {
            Status::Known
        } else if args.fail_on.includes(failure.class) {
            Status::Fail
        } else {
            Status::Warning
        };

        let own = &group.diagnosis.path;
        let paths = std::iter::once(own).chain(group.paths.iter().filter(|path| *path != own));
        let [explanation, fix] = advice::explain(&group.diagnosis, &failure.points, scope);
        Ok(Some(Self {
            status,
            class: failure.class,
            problem: repeated.problem,
            cause: group.diagnosis.cause,
            signatures: signatures.into_iter().map(signature).collect(),
            known,
            faults: group.faults.iter().copied().collect(),
            calls: group.moments.iter().copied().collect(),
            paths: paths.map(|path| scope.short(path).to_owned()).collect(),
            window,
            example: window::describe_faults(tester, recovery, &failure.trial)?,
            evidence: repeated.evidence,
            lost: repeated.lost,
            explanation,
            proof: proof::confirm(tester, group.example, &group.diagnosis)?,
            fix,
            file_systems: advice::file_systems(group),
            hint: advice::hint(group, &test),
            directory: None,
            scenario: scenario(tester, failure),
        }))
    }

    pub(super) fn quotations(&mut self) -> impl Iterator<Item = &mut String> {
        let calls = self.window.iter_mut().map(|call| &mut call.text);
        let texts = [&mut self.example, &mut self.explanation, &mut self.fix];
        let lists = self.evidence.iter_mut().chain(&mut self.paths).chain(&mut self.proof);
        lists.chain(texts).chain(calls)
    }
}

/// A known bug must not excuse the same mistake in another type of file, or a more serious effect.
fn signatures(group: &Group<'_>) -> BTreeSet<u64> {
    let signature = |path: &String| {
        let path = Path::new(path);
        let name = path.extension().or_else(|| path.file_name()).unwrap_or_default();
        let file_type = pattern(&name.to_string_lossy());
        let words = (
            group.diagnosis.cause,
            &group.detail,
            group.example.class,
            group.example.problem,
            file_type,
        );
        xxh3_64(&serde_json::to_vec(&words).expect("they are plain data"))
    };
    group.paths.iter().map(signature).collect()
}

fn scenario(tester: &Tester, failure: &Failure) -> Scenario {
    let test = &tester.launcher.test;
    let first = failure.recovery.as_ref().map_or(&failure.trial, |recovery| &recovery.after);
    let second_fault = failure.recovery.as_ref().map(|recovery| SecondStep {
        during: recovery.program,
        fault: Step::of(&failure.trial, &failure.points, &test.scope),
    });
    Scenario {
        crash: test.spec.clone(),
        fault: Step::of(first, &tester.cursor.points, &test.scope),
        second_fault,
        hash: signature(tester.cursor.marks[first.moment].hash),
    }
}
