//! Lists each property of a test with its result in one run, for reports and JUnit files.
//!
//! A property without a finding has *held* only if the run got far enough to check it. Otherwise it
//! is *undecided*.

use std::collections::BTreeSet;

use protosim_engine::run::{
    Finding, FindingKind, Outcome, PropertyResult, PropertyStatus, Verdict,
};

use crate::cluster::Cluster;
use crate::machine::is_assertion_mark;
use crate::oracle::{Checked, Property};
use crate::property_names::{
    ASSERTION, BECOMES_READY, CHECK, NO_CRASH, NO_FORBIDDEN_LOG, REQUESTS_ANSWERED,
};

/// How far the checks of a run have come.
#[derive(Debug)]
pub(super) struct Extent {
    pub(super) has_booted: bool,
    pub(super) has_reached_end: bool,
    /// Whether each oracle has a verdict on the history.
    pub(super) is_judged: bool,
    /// The properties that the workloads have checked.
    pub(super) of_workloads: Vec<Property>,
}

/// The violated properties, and then the others.
pub(super) fn results(
    cluster: &Cluster,
    outcome: &Outcome,
    extent: &Extent,
) -> Vec<PropertyResult> {
    let all = declared(cluster, extent);
    // An oracle may name a finding after its anomaly, and not after its property.
    let has_anomaly = outcome.findings().any(|finding| {
        finding.kind == FindingKind::NotLinearizable
            && all.iter().all(|property| property.name != name(finding))
    });
    let is_stuck = outcome.findings().any(|finding| finding.kind.is_slowness());
    let has_run = extent.has_booted && !matches!(outcome.verdict, Verdict::Unknown(_));
    let status = |is_checked| {
        if has_run && is_checked { PropertyStatus::Held } else { PropertyStatus::Undecided }
    };

    let violated = outcome.findings().map(|finding| {
        let title = &finding.message.headline;
        let text = if finding.place.is_empty() { title } else { &finding.place };
        PropertyResult { name: name(finding), text: text.into(), status: PropertyStatus::Violated }
    });
    let mut results: Vec<_> = violated.collect();

    let mut listed: BTreeSet<_> = results.iter().map(|result| result.name.clone()).collect();
    let others = all.into_iter().map(|Property { name, meaning, checked }| {
        let status = status(match checked {
            Checked::Always => true,
            Checked::OnHistory => extent.is_judged && !has_anomaly && outcome.requests > 0,
            Checked::AtEnd => extent.has_reached_end && !is_stuck && outcome.waived.is_empty(),
        });
        PropertyResult { name, text: meaning, status }
    });
    let assertions = outcome.coverage.iter().filter(|(mark, _)| is_assertion_mark(mark));
    let assertions = assertions.map(|(mark, times)| PropertyResult {
        name: format!("assertion {mark}"),
        text: "An assertion in a program".to_owned(),
        status: status(times > 0),
    });
    results.extend(others.chain(assertions).filter(|result| listed.insert(result.name.clone())));
    results
}

/// The property of a finding. Tests, named checks and assertions are properties of their own.
fn name(Finding { property, test, place, .. }: &Finding) -> String {
    if let Some(test) = test {
        return format!("{property} `{test}`");
    }
    match (*property, place.strip_prefix('`').and_then(|rest| rest.split_once('`'))) {
        (CHECK, Some((name, _))) => format!("{property} `{name}`"),
        (ASSERTION, _) => format!("{property} `{place}`"),
        _ => (*property).to_owned(),
    }
}

/// All properties that the test has, whether this run has checked them or not.
fn declared(cluster: &Cluster, extent: &Extent) -> Vec<Property> {
    use Checked::{Always, AtEnd};
    let machines = &cluster.config.machines;
    let mut all = Vec::new();
    for oracle in &cluster.oracles {
        let is_cut_short = oracle.needs_whole_history() && !extent.has_reached_end;
        for mut property in oracle.properties() {
            if is_cut_short {
                property.checked = AtEnd;
            }
            all.push(property);
        }
    }
    all.extend(extent.of_workloads.iter().cloned());
    for check in machines.iter().flat_map(|machine| &machine.checks) {
        all.push(Property::new(&format!("check `{}`", check.name), "It succeeds silently", AtEnd));
    }

    if machines.iter().any(|machine| !machine.forbidden.is_empty()) {
        all.push(Property::new(NO_FORBIDDEN_LOG, "No line matches `forbid`", Always));
    }
    all.push(Property::new(NO_CRASH, "No program crashes or exits unexpectedly", Always));
    all.push(Property::new(BECOMES_READY, "All machines recover after the faults stop", AtEnd));
    if machines.iter().any(|machine| machine.is_client()) {
        all.push(Property::new(REQUESTS_ANSWERED, "Clients finish after the faults stop", AtEnd));
    }
    all
}
