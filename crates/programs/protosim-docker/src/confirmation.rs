//! `replay --docker`: a simulated run, a real control run without faults, and the real attempts.
//!
//! A failure is *confirmed* if an attempt shows it after a fault, and the control does not.

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use protosim_cluster::Cluster;
use protosim_cluster::config::Config;
use protosim_cluster::scenario::Section;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_engine::format::counted;
use protosim_engine::run::{Finding, Verdict};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use crate::action::Action;
use crate::api::Api;
use crate::attempt::{self, Observation, Plan, real};
use crate::compose_file::is_contained;
use crate::project::Project;
use crate::recording::{Recorder, Recording};
use crate::symptom::PROPERTIES;
use crate::trigger::{Planner, Trigger};
use crate::{Result, interrupt};

/// How much longer than the simulated run a real one is watched.
const EXTRA_TIME: Duration = Duration::from_secs(2);

/// Real timing varies, so a single attempt may miss the failure.
const ATTEMPTS: u16 = 3;

/// A simulated run that is about to be repeated on Docker.
#[derive(Debug)]
pub struct Confirmation<'a> {
    config: &'a Config,
    recording: Recording,
    /// `None` if the simulated run has passed.
    finding: Option<Finding>,
    length: Duration,
}

/// The result of all attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conclusion {
    /// Docker has shown the failure of the simulation.
    Confirmed {
        /// The exit code of that failure.
        exit_code: u8,
    },
    /// Docker has not shown the failure of the simulation, or has shown it even without faults.
    /// That refutes nothing.
    Unconfirmed,
    /// The simulation and all attempts have passed.
    BothPass,
    /// The simulation has passed, and an attempt has not.
    OnlyDockerFails,
    /// The user has pressed Ctrl-C.
    Interrupted,
}

fn say(text: &str) {
    writeln!(io::stdout(), "{text}").ok();
}

fn row(label: &str, value: &str) {
    say(&format!("  {label:<12} {value}"));
}

/// Checks that real containers can stand for the machines and the workload of a cluster.
///
/// # Errors
///
/// If a part of it exists only in the simulator.
pub fn check_cluster(cluster: &Cluster) -> Result<()> {
    let config = &cluster.config;
    let hint = "it runs the services of a Compose file, with a suite or without a workload";
    let refuse =
        |what: &str| Err(Diagnostic::new(format!("--docker cannot run {what}")).hint(hint));
    if config.servers().is_empty() {
        return refuse("a test without services");
    }
    if let Some(other) = cluster.workloads.iter().find(|workload| workload.name() != "suite") {
        return refuse(&format!("the workload `{}`", other.name()));
    }
    for server in config.servers() {
        if server.container.is_none() {
            return refuse(&format!("`{}`, which has no image", server.name));
        }
        if !server.setup.is_empty() || server.run.len() != 1 || server.overlaps {
            return refuse(&format!(
                "`{}`, which has `setup`, `overlap` or several commands",
                server.name
            ));
        }
    }
    Ok(())
}

impl<'a> Confirmation<'a> {
    /// Simulates the scenario. `signature` selects one of several findings.
    ///
    /// # Errors
    ///
    /// If Docker could not run this cluster, or could not show its failure.
    pub fn record(
        cluster: &'a Cluster,
        system: &System,
        scenario: &Scenario,
        signature: Option<u64>,
    ) -> Result<Self> {
        let config = &*cluster.config;
        check_cluster(cluster)?;
        if scenario.cluster.get::<Section>().experiment.is_some() {
            let error = Diagnostic::new("--docker cannot race or interrupt recorded requests");
            return Err(error.hint("it repeats only faults during a whole suite"));
        }

        let planned =
            scenario.steps.iter().filter_map(|step| step.action.fault().cloned()).collect();
        let (sender, receiver) = mpsc::channel();
        cluster.record_next_run(Box::new(Recorder::new(
            NodeSet::first(config.names.servers),
            planned,
            sender,
        )))?;
        let outcome = system.runner().run(scenario);
        if let Verdict::Unknown(reason) = &outcome.verdict {
            return Err(format!("the simulated run has no verdict: {reason}").into());
        }
        let outcome =
            outcome.led_by(|finding| Some(finding.signature()) == signature).unwrap_or(outcome);
        let finding = outcome.finding().cloned();
        if let Some(Finding { property, .. }) = &finding
            && !PROPERTIES.contains(property)
        {
            let error = Diagnostic::new(format!("only the simulator can check `{property}`"));
            return Err(error.hint(format!("--docker checks {}", PROPERTIES.join(", "))));
        }

        let mut recording = receiver.try_recv().map_err(Diagnostic::new)?;
        let length = real(outcome.virtual_time);
        recording.close(length);
        Ok(Self { config, recording, finding, length })
    }

    /// Runs the control and the attempts, and prints their results. Their logs go below `logs`.
    ///
    /// # Errors
    ///
    /// If Docker is missing, or refuses something.
    pub fn run(&self, logs: &Path) -> Result<Conclusion> {
        match &self.finding {
            Some(Finding { property, place, .. }) => {
                row(
                    "simulation",
                    format!("violates {property}: {place}").trim_end_matches([':', ' ']),
                );
            }
            None => row("simulation", "passes"),
        }
        for what in &self.recording.omitted {
            row("left out", &format!("Docker cannot reproduce {what}"));
        }
        for machine in &self.recording.machines {
            let added = machine
                .container
                .iter()
                .flat_map(|container| &container.service.added_capabilities);
            for name in added.filter(|name| !is_contained(name)) {
                row(
                    "left out",
                    &format!("the capability {name} of {} reaches the host", machine.name),
                );
            }
        }

        let api = Api::connect()?;
        interrupt::listen()?;
        let result = Project::create(api, &self.recording.machines, &self.config.host.shared)
            .and_then(|mut project| {
                if self.recording.has_fault_requests {
                    project.accept_fault_requests()?;
                }
                self.run_in(&project, &logs.join(&project.name))
            });
        if interrupt::check().is_err() { Ok(Conclusion::Interrupted) } else { result }
    }

    fn run_in(&self, project: &Project<'_>, logs: &Path) -> Result<Conclusion> {
        fs::create_dir_all(logs)?;
        row("project", &project.name);
        row("logs", &logs.display().to_string());
        let run = |label: &str, plan: &Plan<'_>| -> Result<Observation> {
            let path = logs.join(format!("{}.log", label.replace(' ', "-")));
            protosim_files::check_output(
                &path,
                "the log of an earlier attempt",
                crate::live::is_log,
            )
            .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
            let observation = attempt::run(project, plan)?;
            let secrets = &self.config.secrets;
            protosim_files::write(&path, secrets.redacted(&observation.log).as_bytes())?;
            row(label, &secrets.redacted(&self.describe(&observation)));
            Ok(observation)
        };

        let mut plan = self.calm_plan();
        let has_faults = self.recording.has_fault_requests
            || self.recording.steps.iter().any(|step| step.action.begins_fault());
        if has_faults {
            let control = run("no faults", &plan)?;
            if self.shows_failure(&control) {
                say("\nNOT CONFIRMED  it fails on Docker even without faults, so fix that first");
                return Ok(Conclusion::Unconfirmed);
            }
            plan = self.plan_with_faults(&control);
            self.print_steps(&plan);
        }

        let mut failures = 0;
        let mut on_cue = 0;
        let mut other_symptoms = Vec::new();
        for number in 1..=ATTEMPTS {
            let observation = run(&format!("attempt {number}"), &plan)?;
            on_cue += u16::from(!observation.has_missed_cue);
            let is_premature = has_faults && !observation.has_injected && self.finding.is_some();
            failures += u16::from(self.shows_failure(&observation) && !is_premature);
            if !self.shows_failure(&observation) {
                other_symptoms.extend(observation.symptoms.first().map(ToString::to_string));
            }
        }
        if failures == 0
            && let Some(symptom) = other_symptoms.first()
        {
            let share =
                format!("{} of {}", other_symptoms.len(), counted(ATTEMPTS.into(), "attempt"));
            let symptom = self.config.secrets.redacted(symptom);
            say(&format!("\nFAILS DIFFERENTLY  on Docker in {share}: {symptom}"));
            say("It may be the same bug. Compare the logs with `protosim replay --logs -`.");
            return Ok(Conclusion::Unconfirmed);
        }
        // A fault that has missed its moment says nothing about a fix.
        let is_pass = self.finding.is_none() && failures == 0;
        if is_pass && on_cue == 0 {
            say("\nNOT CONFIRMED  nothing failed, but no attempt matched the simulated run");
            return Ok(Conclusion::Unconfirmed);
        }
        Ok(self.conclude(failures, if is_pass { on_cue } else { ATTEMPTS }, has_faults))
    }

    /// How long to watch for a failure that needs no suite, from this time of the simulation on.
    fn aftermath(&self, since: Duration) -> Duration {
        let has_suite = self.recording.machines.iter().any(|machine| machine.is_client());
        let is_sudden =
            |finding: &Finding| ["no-crash", "no-forbidden-log"].contains(&finding.property);
        if has_suite && !self.finding.as_ref().is_some_and(is_sudden) {
            return Duration::ZERO;
        }
        self.length.saturating_sub(since) + EXTRA_TIME
    }

    fn calm_plan(&self) -> Plan<'_> {
        let machines = (0..).map(NodeIndex::new).zip(&self.recording.machines);
        let clients = machines.filter(|(_, machine)| machine.is_client());
        Plan {
            config: self.config,
            steps: clients
                .map(|(node, _)| (Trigger::default(), Action::StartSuite(node)))
                .collect(),
            includes_boot: self.recording.includes_boot,
            aftermath: self.aftermath(Duration::ZERO),
            calm_length: None,
            expected: self.finding.as_ref(),
        }
    }

    fn plan_with_faults(&self, control: &Observation) -> Plan<'_> {
        let planner = Planner::new(&self.recording.events, &control.events);
        let mut steps = Vec::new();
        let mut previous = None;
        for step in &self.recording.steps {
            steps.push((planner.trigger(previous, step), step.action.clone()));
            previous = Some(step);
        }
        let aftermath = self.aftermath(previous.map_or(Duration::ZERO, |last| last.at));
        Plan { steps, aftermath, calm_length: Some(control.length), ..self.calm_plan() }
    }

    fn print_steps(&self, plan: &Plan<'_>) {
        let machines = &self.recording.machines;
        let mut label = "steps";
        for (trigger, action) in &plan.steps {
            for line in trigger.describe(machines) {
                row(std::mem::take(&mut label), &format!("  {line}"));
            }
            row(std::mem::take(&mut label), &action.describe(machines));
        }
    }

    /// Whether a run has the failure of the simulation. If that has none, any failure counts.
    fn shows_failure(&self, observation: &Observation) -> bool {
        let mut symptoms = observation.symptoms.iter();
        symptoms.any(|symptom| self.finding.as_ref().is_none_or(|finding| symptom.shows(finding)))
    }

    fn describe(&self, observation: &Observation) -> String {
        let mut text = match (observation.symptoms.first(), &self.finding) {
            (None, _) => "passes".to_owned(),
            (Some(symptom), None) => symptom.to_string(),
            (Some(_), Some(_)) if self.shows_failure(observation) => {
                "fails in the same way".to_owned()
            }
            (Some(symptom), Some(_)) => format!("fails differently: {symptom}"),
        };
        if observation.has_missed_cue {
            text += " (an awaited event did not happen)";
        }
        text
    }

    fn conclude(&self, failures: u16, attempts: u16, has_faults: bool) -> Conclusion {
        let attempts = counted(attempts.into(), "attempt");
        let condition = if has_faults { "" } else { ", without any fault" };
        match (&self.finding, failures) {
            (Some(finding), 1..) => {
                say(&format!("\nCONFIRMED  on Docker in {failures} of {attempts}{condition}"));
                Conclusion::Confirmed { exit_code: finding.kind.exit_code() }
            }
            (Some(_), 0) => {
                say(&format!("\nNOT CONFIRMED  in {attempts} on Docker{condition}"));
                say("The bug may still be real: Docker cannot repeat the exact timing of a run.");
                Conclusion::Unconfirmed
            }
            (None, 0) => {
                say(&format!("\nPASS  in the simulation, and in {attempts} on Docker{condition}"));
                Conclusion::BothPass
            }
            (None, 1..) => {
                say(&format!("\nDIFFERENT  it fails only on Docker, in {failures} of {attempts}"));
                Conclusion::OnlyDockerFails
            }
        }
    }
}
