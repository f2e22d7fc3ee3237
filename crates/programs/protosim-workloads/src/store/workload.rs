//! Connects the parts of the store workload to a simulation, and runs the twins for its verdict.
//!
//! During a run, the coordinator sends batches of commands and records *dumps* of the store's
//! state. `judge` then needs to know what each dump should have been. A twin shows that: it has no
//! further faults, and dumps at the same simulated time.

use std::sync::Arc;

use protosim_cluster::config::{Config, FaultKind};
use protosim_cluster::machine::{Agent, ClientSettings};
use protosim_cluster::observer::Observer;
use protosim_cluster::oracle::Property;
use protosim_cluster::scenario::Scenario;
use protosim_cluster::workload::{Coordinator, Due, Judgement, Workload};
use protosim_cluster::{Cluster, Run, Simulation};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{Span, Time};
use protosim_engine::faults::{Fault, Gate};
use protosim_engine::format::{count, counted};
use protosim_engine::run::Outcome;
use protosim_engine::scenario::source_location::Path;
use protosim_engine::scenario::validate::Validation;
use protosim_search::nemesis::small;
use serde::Deserialize as _;
use serde_json::Value;

use super::cause::{Cause, DURABLE};
use super::client::Client;
use super::coordinator::{StoreCoordinator, Twins};
use super::journal::Journal;
use super::recorder::StoreRecorder;
use super::script::{Ending, Script};
use super::settings::{NAME, Store};
use super::{replies, search, templates, verdict};

/// Each seed pays for this many events of a boot, which is a small part of its own cost.
const BOOT_EVENTS_PER_SEED: u64 = 2_000;

/// Even a boot with few events loads its programs, which costs about a third of a seed.
const SEEDS_PER_BOOT_MIN: u64 = 3;
const SEEDS_PER_BOOT_MAX: u64 = 16;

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

    fn select_load(&self, cluster: &Arc<Cluster>, scenario: &mut Scenario) {
        if search::is_first_deep_run(scenario) {
            // Tests list the default of a threshold first, and then lower ones.
            let last = |(name, values): (&String, &Vec<String>)| {
                Some((name.clone(), values.last()?.clone()))
            };
            scenario.cluster.settings = cluster.choices().filter_map(last).collect();
        }
    }

    fn seeds_per_boot(&self, cluster: &Arc<Cluster>) -> Option<u32> {
        let seeds = SEEDS_PER_BOOT_MIN + cluster.boot_events() / BOOT_EVENTS_PER_SEED;
        Some(small(seeds.min(SEEDS_PER_BOOT_MAX)))
    }

    fn required_marks(&self) -> Vec<&'static str> {
        let mut marks = vec![Store::COMMAND_SUCCEEDS];
        if !self.store.dump.is_empty() {
            marks.push(Store::DUMP_SUCCEEDS);
        }
        marks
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

    /// The start of the backup, and the earliest time of each fault of the primary. Seeds aim a
    /// fault at the start of a batch, so one origin serves the twins before and after that batch.
    fn likely_divergences(&self, scenario: &Scenario) -> Vec<Time> {
        if self.store.dump.is_empty() {
            return Vec::new();
        }
        let names = scenario.names();
        let may_hit_primary = |fault: &Fault| {
            let mut targets = fault.selectors().into_iter().filter_map(|word| names.possible(word));
            targets.any(|nodes| nodes.contains(self.store.primary))
        };

        // A fault follows the step that waits for its batch.
        let mut faults = Vec::new();
        let mut gate = None;
        for step in &scenario.steps {
            if let Gate::At(time) = step.gate {
                gate = Some((time, step.on.is_some()));
            }
            let Some(fault) = step.action.fault().filter(|fault| may_hit_primary(fault)) else {
                continue;
            };
            let is_stop = Cause::of(fault).is_some();
            if is_stop || FaultKind::of(fault) == Some(FaultKind::Disk) {
                faults.extend(gate.take().map(|gate| (gate, is_stop)));
            }
        }
        faults.sort_unstable();

        let mut times = Vec::from_iter(self.script.backup);
        let mut shift = Span::ZERO;
        for ((time, follows_batch), is_stop) in faults {
            times.push(if follows_batch { time.plus(shift) } else { time });
            if is_stop {
                shift = shift.plus(self.store.pause);
            }
        }
        times
    }

    fn judge(&self, simulation: &mut Simulation) -> Judgement {
        let mut judgement = Judgement::default();
        let Journal { comparisons, first_fault, .. } = &self.journal;
        for comparison in comparisons {
            judgement
                .properties
                .extend(Property::of_history(comparison.cause.property(), "The dumps are equal"));
        }
        if first_fault.is_some() || comparisons.iter().any(|each| each.cause.is_abrupt()) {
            judgement
                .properties
                .extend(Property::of_history(DURABLE, "Acknowledged commands survive"));
        }

        match verdict::judge(self, Twins(simulation)) {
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
            replies::judge(&self.store, &self.script, &self.journal, promise, &mut judgement);
        }
        judgement
    }
}
