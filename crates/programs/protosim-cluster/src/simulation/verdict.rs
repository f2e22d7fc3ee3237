//! Ends a run, and combines the findings of workloads, oracles and machines into its outcome.
//!
//! A run fails if it has a finding. Otherwise its verdict is unknown if anything could not be
//! judged. A failure of the simulator itself always makes it unknown.
//!
//! The first finding becomes the verdict.

use std::fs::File;
use std::sync::Arc;

use protosim_engine::engine::clock::EPOCH;
use protosim_engine::engine::{Span, Time};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::run::{
    Controls, Driver, Effects, Ended, Finding, FindingKind, Monitor as _, Outcome, Part,
    ProgramDetails, RequestCounts, Verdict,
};
use protosim_harness::search::artefacts::CORE;
use protosim_linux::{CodeLocation, Host};

use super::monitor::Monitor;
use super::monitor::World;
use super::properties::{self, Extent};
use super::run::{Observers, Simulation};
use super::{caveats, effects, hang, held, interleaving, late, messages, transcript};
use crate::cluster::Cluster;
use crate::config::Config;
use crate::machine::Counters;
use crate::property_names::{RECOVERS_IN_TIME, SANITIZER};
use crate::scenario::{self, Programs, Scenario};
use crate::suite::{TestResults, assign_seeds};
use crate::tap::warn_incomplete;
use crate::workload::Judgement;

/// How many steps the checker may take for each key.
const CHECK_STEPS: u64 = 5_000_000;

/// Faults keep clients waiting, so a healthy run may drop most of its few hundred requests. Reports
/// mention that only if `--requests` has asked for them.
const UNSENT_TOLERATED: u64 = 1_000;

impl Simulation {
    /// Runs to the end, and judges the run.
    #[must_use]
    pub fn finish(self) -> Outcome {
        let (outcome, _) = self.finish_with(&mut Controls::default());
        outcome
    }

    /// Like [`Self::finish`], but hands the observers back: the tap only if the run must start
    /// again.
    pub(crate) fn finish_with(mut self, controls: &mut Controls) -> (Outcome, Observers) {
        self.run_until(Time::MAX);
        let mut judgement = self.judge_workloads();
        judgement.properties.extend(self.finish_audits());
        let mut extent = Extent {
            has_booted: self.failure.is_none(),
            has_reached_end: matches!(self.ended, Some(Ok(()))),
            is_judged: false,
            of_workloads: judgement.properties.clone(),
        };

        self.world.monitor().meter.resume();
        let Self { cluster, scenario, mut world, progress, ended, failure, .. } = self;
        let progress = progress.expect("no driver has it");
        let mut run = Driver::resume(&scenario, &cluster, &mut world, progress);
        let steps = controls.check_steps.map_or(CHECK_STEPS, |steps| steps.min(CHECK_STEPS));
        let (mut verdict, mut further) = match failure {
            Some(verdict) => (verdict, Vec::new()),
            None => judge(&mut run, ended.and_then(Result::err), &judgement, steps, &mut extent),
        };
        let mut suspects = Vec::new();
        if let Verdict::Fail(finding) = &mut verdict
            && !controls.is_trial
        {
            let notes = &run.world.monitor().notes;
            suspects = notes.transcript.suspects(&cluster.config, finding);
            add_context(finding, run.world, &scenario, extent.has_booted);
        }
        redact(&mut verdict, &mut further, &cluster.config);

        let (outcome, watch) = run.finish(verdict, controls);
        // The engine's own marks are about its disks and clocks, which machines do not use.
        let monitor = world.monitor();
        let mut outcome = Outcome { coverage: monitor.totals().coverage, further, ..outcome };
        let pauses = world.nodes().map(|node| world.view().latest(node).kernel().time_paused());
        let pause = if extent.has_booted { Span::from_ns(pauses.sum()) } else { Span::ZERO };
        let tests = take_test_results(&mut judgement, &scenario, pause);
        let mut properties = properties::results(&cluster, &outcome, &extent);
        properties.extend(judgement.results);
        properties.iter_mut().for_each(|property| cluster.config.redact(&mut property.text));
        outcome.programs = Some(Box::new(ProgramDetails {
            fails_for_all_seeds: !extent.has_booted
                && has_one_boot(&cluster)
                && outcome.finding().is_some(),
            boot: monitor.run_context.age,
            search: scenario.cluster.search_name().to_owned(),
            found_by: monitor.meter.credit(&outcome, &judgement.findings),
            booted_at: Some(
                monitor.run_context.date.shift(EPOCH).plus(monitor.run_context.clock_offset),
            ),
            effects: Effects {
                experiments: judgement.experiments,
                ..effects::of(monitor, &scenario, &outcome.unfired)
            },
            reservations: judgement.reservations,
            requests: request_counts(&world, &scenario),
            extension: Arc::new(tests),
            symptoms: judgement.symptoms,
            properties,
            suspects,
            lost_writes: monitor.record.lost_writes.clone(),
        }));
        if outcome.verdict == Verdict::Pass {
            record_statistics(&world, &outcome);
        }

        write_core(monitor, controls);
        // A run would not repeat if it has found a new spin loop, or booted from a stale cache. It
        // must then start again, so its tap goes back to the caller unfinished.
        let is_reproducible = monitor.run_context.is_reproducible();
        let mut tap = world.monitor_mut().record.observers.tap.take();
        if is_reproducible && let Some(tap) = tap.take() {
            tap.finish(world.into_processes().map(|node| node.machine).collect());
        }
        (outcome, Observers { watch, tap })
    }

    /// The combined judgement of all workloads, with the reservations of the machines.
    fn judge_workloads(&mut self) -> Judgement {
        let mut combined = Judgement::default();
        if !self.has_booted() {
            return combined;
        }
        for coordinator in self.phases.coordinators.clone() {
            let Judgement {
                findings,
                unknown,
                properties,
                results,
                skipped_tests,
                tests,
                efforts,
                overlap,
                culprit,
                timeline,
                unattached_plugins,
                symptoms,
                reservations,
                experiments,
            } = coordinator.judge(self);
            combined.findings.extend(findings);
            combined.unknown = combined.unknown.or(unknown);
            combined.properties.extend(properties);
            combined.results.extend(results);
            combined.skipped_tests.extend(skipped_tests);
            combined.tests.extend(tests);
            combined.efforts.extend(efforts);
            combined.overlap = combined.overlap.or(overlap);
            combined.culprit = combined.culprit.or(culprit);
            combined.timeline = combined.timeline.or(timeline);
            combined.unattached_plugins.extend(unattached_plugins);
            combined.symptoms.merge(&symptoms);
            combined.reservations.merge(&reservations);
            combined.experiments.merge(&experiments);
        }
        combined.reservations.merge(&caveats::reservations(&self.world));
        combined
    }
}

/// Whether all seeds start from the same boot. That of a test command depends on its test and date.
fn has_one_boot(cluster: &Cluster) -> bool {
    cluster.config.command.is_none() && cluster.choices().next().is_none()
}

/// Moves the results of a suite's tests out of the `judgement`, and adds the conditions of the run.
fn take_test_results(judgement: &mut Judgement, scenario: &Scenario, pause: Span) -> TestResults {
    let mut tests = std::mem::take(&mut judgement.tests);
    assign_seeds(&mut tests);
    TestResults {
        tests,
        skipped: judgement.skipped_tests.drain(..).collect(),
        unattached_plugins: std::mem::take(&mut judgement.unattached_plugins),
        selected: scenario.cluster.test.clone(),
        is_batch: scenario.cluster.batch.is_some(),
        efforts: std::mem::take(&mut judgement.efforts),
        overlap: judgement.overlap.unwrap_or_default(),
        varied: scenario::varied(scenario),
        pause,
        timeline: judgement.timeline.take().unwrap_or_default(),
    }
}

/// Adds the evidence that helps with any failure: tasks, held threads, settings and logs.
fn add_context(finding: &mut Finding, world: &mut World, scenario: &Scenario, has_booted: bool) {
    if is_hang(finding) {
        hang::add_tasks(world, finding);
    }
    let Monitor { cluster, notes, record, .. } = world.monitor();
    let message = &mut finding.message;
    if has_booted {
        for node in world.nodes() {
            let node = world.view().latest(node);
            message.extend(held::parts(node, scenario));
            message.extend(interleaving::part(node));
            message.extend(messages::part(node, &cluster.config));
        }
    }
    let has_lost_power = !record.outages.power_losses.is_empty();
    message.extend(transcript::settings(cluster, &scenario.cluster, has_lost_power));
    // In the experiment of a test command, the only lines are old ones of its test runner.
    if scenario.cluster.experiment.is_none() || cluster.config.command.is_none() {
        // The message of a failed test has its output already.
        let has_output = finding.test.is_some()
            && message.parts.iter().any(|part| matches!(part, Part::Log { .. }));
        let quoted = if has_output { message.to_string() } else { String::new() };
        message.push(notes.transcript.timeline(&cluster.config, finding.at, &quoted));
    }
    if !record.outages.stops.is_empty() && !has_lost_power {
        let advice = cluster.workloads.iter().filter_map(|workload| workload.restart_advice());
        message.extend(advice.map(Part::prose));
    }
    let hint = scenario.cluster.date.unwrap_or_default().hint(&message.to_string());
    message.extend(hint.map(Part::prose));
}

fn redact(verdict: &mut Verdict, further: &mut [Finding], config: &Config) {
    let redact_finding = |finding: &mut Finding| {
        finding.message.edit_strings(|text| config.redact(text));
        config.redact(&mut finding.place);
    };
    match verdict {
        Verdict::Pass => {}
        Verdict::Fail(finding) => redact_finding(finding),
        Verdict::Unknown(reason) => config.redact(reason),
    }
    further.iter_mut().for_each(redact_finding);
}

/// How many of the scenario's drawn requests the clients have begun.
fn request_counts(world: &World, scenario: &Scenario) -> RequestCounts {
    let planned = scenario.workload.map_or(0, |workload| workload.requests.into());
    let clients = world.monitor().record.clients.iter();
    let begun: u64 = clients.map(|client| u64::from(client.next)).sum();
    // The steps of a scenario may add requests of their own.
    let sent = begun.min(planned);
    let is_raised = !scenario.cluster.fixed.has_drawn_requests
        && planned > world.monitor().cluster.config.load.requests.into();
    let tolerated = if is_raised { 0 } else { UNSENT_TOLERATED.max(planned / 2) };
    RequestCounts { planned, sent, falls_short: planned - sent > tolerated }
}

/// Gives the workloads the history and the summed counters of a run that has passed.
fn record_statistics(world: &World, outcome: &Outcome) {
    let mut counters = Counters::new();
    for node in world.nodes() {
        for (name, count) in &world.view().latest(node).machine.counters {
            *counters.entry(name).or_default() += count;
        }
    }
    let history = world.monitor().history();
    for workload in &world.monitor().cluster.workloads {
        workload.record(outcome, &history, &counters);
    }
}

/// The verdict of a run, and the further properties that it violates.
fn judge(
    run: &mut Driver<'_, Programs>,
    ended: Option<Ended>,
    judgement: &Judgement,
    steps: u64,
    extent: &mut Extent,
) -> (Verdict, Vec<Finding>) {
    // The programs are in other processes, so a panic is one of the simulator.
    if let Some(panic) = run.panic_finding() {
        return (Verdict::Unknown(format!("the simulator failed: {}", panic.message)), Vec::new());
    }
    let monitor = run.world.monitor();
    if let Some(reason) = &monitor.record.aborted {
        return (Verdict::Unknown(reason.clone()), Vec::new());
    }

    // A wrong answer comes before whatever has ended the run.
    let mut findings = judgement.findings.clone();
    let mut unknown = judgement.unknown.clone();
    let history = monitor.history();
    for verdict in monitor.cluster.judge(&history, true, steps) {
        match verdict {
            HistoryVerdict::NotLinearizable(_, finding) => findings.push(*finding),
            HistoryVerdict::Unknown(reason) => unknown = Some(reason),
            HistoryVerdict::Linearizable(_) | HistoryVerdict::Holds => {}
        }
    }
    extent.is_judged = unknown.is_none();
    unknown = unknown.or_else(|| missing_location(run.scenario, &monitor.run_context.host));
    findings.extend(monitor.record.findings.iter().cloned());
    findings.extend(unfinished_sanitizer_reports(run.world));
    // A sanitizer names the cause, of which a failed test or a wrong answer is only a symptom.
    findings.sort_by_key(|finding| finding.property != SANITIZER);
    match ended {
        None => findings.extend(run.unmet_end_state()),
        Some(Ended::Budget(budget)) => unknown = unknown.or(Some(budget)),
        // This matters only without a finding: a run that was stopped early must not pass.
        Some(Ended::Violation) => {
            unknown = unknown.or_else(|| Some("an oracle has withdrawn its verdict".to_owned()));
        }
    }
    if let Some(stuck) = findings.iter_mut().find(|finding| finding.kind == FindingKind::NoProgress)
        && is_hang(stuck)
    {
        hang::explain(run.world, stuck);
        stuck.message.extend(late::pending_timer(run.world));
    }
    if let Some(test) = &judgement.culprit {
        blame(test, &mut findings);
    }
    let mut findings = findings.into_iter();
    match findings.next() {
        Some(first) => (Verdict::Fail(Box::new(first)), findings.collect()),
        None => (unknown.map_or(Verdict::Pass, Verdict::Unknown), Vec::new()),
    }
}

/// A slow recovery is over by the end of the run, so no thread could explain it.
fn is_hang(finding: &Finding) -> bool {
    finding.kind == FindingKind::NoProgress && finding.property != RECOVERS_IN_TIME
}

/// Attributes a crash, a hang or a sanitizer's report to the test during which it has occurred. Two
/// tests that reach the same bug then have a signature each, and so a report each.
fn blame(test: &str, findings: &mut Vec<Finding>) {
    if findings.iter().all(|finding| finding.test.is_some()) {
        return;
    }
    // The test's runner reports the same failure once more, and knows less about it.
    findings.retain(|finding| finding.test.as_deref() != Some(test));
    for finding in findings.iter_mut().filter(|finding| finding.test.is_none()) {
        finding.test = Some(test.to_owned());
        finding.place = match finding.place.as_str() {
            "" => format!("`{test}`"),
            place => format!("`{test}`: {place}"),
        };
    }
}

/// The reports that the end of the run has cut short.
fn unfinished_sanitizer_reports(world: &World) -> Vec<Finding> {
    let mut findings = Vec::new();
    for index in world.nodes() {
        let node = world.view().latest(index);
        for report in node.sanitizer_reports.unfinished() {
            findings.push(report.violation(&node.supervisor().config).at(world.now()));
        }
    }
    findings
}

/// Describes a function or a line that the scenario names, but that no program has. Exact locations
/// are exempt: seeds draw them, and they may belong to the program of another setting.
fn missing_location(scenario: &Scenario, host: &Host) -> Option<String> {
    let mut locations = scenario.steps.iter().flat_map(scenario::code_locations);
    let name = locations.find(|name| {
        matches!(name.parse(), Ok(CodeLocation::Named(_))) && !host.has_location(name)
    })?;
    Some(format!(
        "no program has code for `{name}`. A function needs a symbol, and a line needs debug \
         information. For an inlined function, name one of its lines"
    ))
}

/// Saves the core dump of a crash with the other files of its run.
fn write_core(monitor: &Monitor, controls: &Controls) {
    if let Some(core) = &monitor.notes.core
        && let Some(directory) = &controls.directory
    {
        let written = File::create(directory.join(CORE)).and_then(|file| core.write(file));
        if let Err(error) = written {
            warn_incomplete(&error);
        }
    }
}
