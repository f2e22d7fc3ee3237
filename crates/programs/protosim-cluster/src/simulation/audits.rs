//! Lends a paused run to its [observers](crate::observer), and records what they find.

use protosim_engine::engine::Time;
use protosim_engine::run::{Ended, Monitor as _, Part};

use super::run::Simulation;
use super::wait::has_corrupt_file;
use crate::config::HealthProperty;
use crate::observer::{Audit, Observer};
use crate::oracle::{Checked, Property};
use crate::pool::lock;

impl Simulation {
    /// Whether a workload has seen the system stop doing its work, and will report that.
    #[must_use]
    pub fn has_stalled(&self) -> bool {
        self.phases.has_stalled(&self.world)
    }

    pub(super) fn next_inspection(&self) -> Option<Time> {
        let observers = self.world.monitor().record.observers.all.iter();
        observers.filter_map(|observer| observer.next_inspection()).min()
    }

    pub(super) fn run_due_inspections(&mut self) {
        let now = self.now();
        self.audit(|observer, run| match observer.next_inspection() {
            Some(due) if due <= now => {
                run.memoized(observer, |observer, run| observer.inspect(run))
            }
            Some(_) | None => Ok(Vec::new()),
        });
    }

    pub(super) fn conclude_audits(&mut self) {
        // A program may refuse to work with a corrupt file. Such a run has a caveat.
        if !self.drive(|run| has_corrupt_file(run)) {
            self.audit(|observer, run| {
                run.memoized(observer, |observer, run| observer.conclude(run))
            });
        }
    }

    /// Confirming a violation costs many times as much as its run, which a report repeats often.
    fn memoized(
        &mut self,
        observer: &mut dyn Observer,
        method: fn(&mut dyn Observer, &mut Self) -> Audit,
    ) -> Audit {
        let Some(&property) = observer.properties().first() else { return method(observer, self) };
        let key = (self.scenario.seed.number(), self.world.trace_hash(), property);
        if self.world.monitor().run_context.may_reuse
            && let Some(findings) = lock(&self.cluster.learned).audits.get(&key)
        {
            return Ok(findings.clone());
        }
        let findings = method(observer, self)?;
        if !findings.is_empty() && self.is_reproducible() {
            lock(&self.cluster.learned).audits.insert(key, findings.clone());
        }
        Ok(findings)
    }

    /// Calls the observers in order, until one of them ends the run.
    fn audit(&mut self, method: impl Fn(&mut dyn Observer, &mut Self) -> Audit) {
        for index in 0..self.world.monitor().record.observers.all.len() {
            if self.has_ended() {
                break;
            }
            // The others stay in place, because a fork needs those of the workloads.
            let mut observer = self.world.monitor_mut().record.observers.all.remove(index);
            let audit = method(&mut *observer, self);
            self.world.monitor_mut().record.observers.all.insert(index, observer);
            match audit {
                Ok(findings) => {
                    for finding in findings {
                        self.world.monitor_mut().report(finding);
                        self.ended = Some(Err(Ended::Violation));
                    }
                }
                Err(ended) => self.ended = Some(Err(ended)),
            }
        }
    }

    /// Lets the auditors complete their findings. Returns the properties that they have checked.
    pub(super) fn finish_audits(&mut self) -> Vec<Property> {
        let record = &mut self.world.monitor_mut().record;
        let auditors = record.observers.remove_auditors();
        let mut findings = std::mem::take(&mut record.findings);
        let mut properties = Vec::new();
        for auditor in &auditors {
            for &property in auditor.properties() {
                properties.push(Property::new(property.name(), property.meaning(), Checked::AtEnd));
                for finding in &mut findings {
                    if finding.property == property.name() {
                        auditor.explain(self, finding);
                        finding.message.push(how_to_turn_off(property));
                    }
                }
            }
        }
        self.world.monitor_mut().record.findings = findings;
        properties
    }
}

fn how_to_turn_off(property: HealthProperty) -> Part {
    Part::prose(format!(
        "If this is intended, set `{} = false` in `[properties]`.",
        property.name()
    ))
}
