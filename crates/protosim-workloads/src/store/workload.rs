//! Connects the parts of the store workload to a simulation, and runs the twins for its verdict.
//!
//! During a run, the coordinator sends batches of commands and records *dumps* of the store's
//! state. `judge` then needs to know what each dump should have been. A twin shows that: it has no
//! further faults, and dumps at the same simulated time.

use std::rc::Rc;
use std::sync::Arc;

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::machine::{Agent, ClientSettings};
use protosim_cluster::observer::Observer;
use protosim_cluster::oracle::Property;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::workload::{Coordinator, Due, Judgement, Workload};
use protosim_cluster::{Run, Simulation};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::{Fault, Gate};
use protosim_engine::format::{count, counted};
use protosim_engine::run::Outcome;
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use serde::Deserialize as _;
use serde_json::Value;

use super::cause::Cause;
use super::client::Client;
use super::coordinator::StoreCoordinator;
use super::dump::Dump;
use super::journal::Twin;
use super::recorder::StoreRecorder;
use super::report::DURABLE;
use super::script::{Ending, Script};
use super::settings::{NAME, Store};
use super::{replies, templates, verdict};

#[derive(Debug)]
pub(super) struct StoreWorkload {
    pub(super) config: Arc<Config>,
    pub(super) store: Arc<Store>,
}

impl Workload for StoreWorkload {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check_kind(&self, kind: FaultKind) -> Result<(), Diagnostic> {
        if self.store.victims(&self.config, kind).is_empty() {
            let hint = "use `kill`, `terminate` or `power-loss`, or a model workload";
            return Err(Diagnostic::new(format!("this store cannot have `{kind}`")).hint(hint));
        }
        Ok(())
    }

    fn check_requests(&self, requests: u32) -> Option<Result<(), String>> {
        let most = self.store.sequences;
        if requests > most.into() {
            return Some(Err(format!("a run has at most {most}: raise `sequences`")));
        }
        Some(Ok(()))
    }

    fn summary(&self, outcome: &Outcome) -> Vec<(&'static str, String)> {
        let errors = outcome.coverage.errors();
        let share = (100 * errors).checked_div(outcome.requests).unwrap_or(0);
        let commands = counted(outcome.requests, "command");
        let sent = format!("{commands}, of which {} were errors ({share} %)", count(errors));
        let dumps = match outcome.coverage.of(Store::COMPARISON) {
            0 => "none were compared".to_owned(),
            number => format!("{} without a difference", counted(number, "comparison")),
        };
        vec![("workload", sent), ("dumps", dumps)]
    }

    fn coordinator(self: Arc<Self>, scenario: &Scenario) -> Box<dyn Coordinator> {
        Box::new(StoreCoordinator::new(&self.config, &self.store, scenario))
    }

    fn observer(self: Arc<Self>) -> Option<Box<dyn Observer>> {
        Some(Box::new(StoreRecorder::new(self.store.primary)))
    }

    fn client(self: Arc<Self>, _: u8, _: ClientSettings) -> Option<Box<dyn Agent>> {
        Some(Box::new(Client::new(&self.config, self.store.transport)))
    }

    fn needs_twins(&self) -> bool {
        true
    }

    fn validate(&self, data: &Value, validation: &mut Validation<'_>, path: &Path) {
        let script = match Script::deserialize(data) {
            Ok(script) => script,
            Err(error) => return validation.refuse(path, error.to_string()),
        };
        for (index, batch) in script.batches.iter().enumerate() {
            if let Some(rule) = batch.mistake() {
                validation.refuse(&path.field("batches").item(index), rule);
            }
        }
        if script.backup.is_some() && !self.store.has_backup {
            validation.refuse(&path.field("backup"), "the workload has no `backup`");
        }
    }

    fn simplify(&self, data: &Value) -> Box<dyn Iterator<Item = Value> + '_> {
        let script = Script::from_json(data);
        let Script { backup, ending, .. } = script;
        let without_backup = backup.map(|_| Script { backup: None, ..script.clone() });
        let orderly = (ending != Ending::Terminate)
            .then(|| Script { ending: Ending::Terminate, ..script.clone() });
        let shorter = templates::fewer(&script.batches.into(), &self.store.templates)
            .map(move |batches| Script { batches, backup, ending });
        let all = orderly.into_iter().chain(shorter).chain(without_backup);
        Box::new(all.map(|script| script.to_json()))
    }
}

impl Coordinator for StoreCoordinator {
    fn during_faults(&mut self, run: &mut Run<'_>) -> Due {
        self.step(run)
    }

    fn drain(&mut self, run: &mut Run<'_>) -> Due {
        self.conclude(run.world.now());
        self.step(run)
    }

    fn activity(&self) -> Option<&'static str> {
        self.is_dumping().then_some("dumps")
    }

    /// The start of the backup, and the earliest time of each stop of the primary. Seeds aim a stop
    /// at the start of a batch, so one origin serves the twins before and after that batch.
    fn likely_divergences(&self, scenario: &Scenario) -> Vec<Time> {
        if self.store.dump.is_empty() {
            return Vec::new();
        }
        let names = scenario.names();
        let may_hit_primary = |fault: &Fault| {
            let mut targets = fault.selectors().into_iter().filter_map(|word| names.possible(word));
            targets.any(|nodes| nodes.contains(self.store.primary))
        };

        // A stop follows the step that waits for its batch.
        let mut stops = Vec::new();
        let mut gate = None;
        for step in &scenario.steps {
            if let Gate::At(time) = step.gate {
                gate = Some((time, step.on.is_some()));
            }
            if let Some(fault) = step.action.fault()
                && Cause::of(fault).is_some()
                && may_hit_primary(fault)
            {
                stops.extend(gate.take());
            }
        }
        stops.sort_unstable();

        let mut times = Vec::from_iter(self.script.backup);
        let mut shift = Span::ZERO;
        for (time, follows_batch) in stops {
            times.push(if follows_batch { time.plus(shift) } else { time });
            shift = shift.plus(self.store.pause);
        }
        times
    }

    fn judge(&self, simulation: &mut Simulation) -> Judgement {
        let mut judgement = Judgement::default();
        for comparison in &self.journal.comparisons {
            judgement
                .properties
                .extend(Property::of_history(comparison.cause.property(), "The dumps are equal"));
            if comparison.cause.is_abrupt() {
                judgement
                    .properties
                    .extend(Property::of_history(DURABLE, "Acknowledged commands survive"));
            }
        }

        match verdict::judge(self, &mut |twin| dump_of(simulation, twin)) {
            Ok(verdict::Verdict { findings, symptoms, caveats }) => {
                judgement.findings = findings;
                judgement.symptoms = symptoms;
                for caveat in caveats {
                    simulation.waive(caveat);
                }
            }
            Err(reason) => judgement.unknown = Some(reason),
        }

        for promise in &self.store.templates.promises {
            replies::judge(self, promise, &mut judgement);
        }
        judgement
    }
}

/// Runs a twin. Returns its dump, or the reason why it has none.
fn dump_of(simulation: &Simulation, plan: Twin) -> Result<Rc<Dump>, String> {
    let mut twin = simulation.twin(plan.diverges_at);
    let now = twin.now();
    twin.coordinator::<StoreCoordinator>().become_twin(now, plan);
    twin.run_until(Time::MAX);

    // `settled` is the dump after the last batch.
    if let Some(settled) = &twin.coordinator::<StoreCoordinator>().journal.settled {
        return Ok(Rc::clone(&settled.dump));
    }
    let interruption = twin.interruption();
    let reason = interruption.lines().next().unwrap_or_default();
    Err(format!("a twin of the run has no dump: {reason}"))
}
