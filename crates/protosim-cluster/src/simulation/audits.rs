//! Lends a paused run to its [auditors](crate::auditor), and records what they find.

use protosim_engine::engine::Time;
use protosim_engine::run::{Ended, Monitor as _};

use super::run::Simulation;
use super::wait::has_corrupt_file;
use crate::auditor::{Audit, Auditor};
use crate::config::HealthProperty;
use crate::oracle::{Checked, Property};
use crate::pool::lock;

impl Simulation {
    pub(super) fn next_inspection(&self) -> Option<Time> {
        let auditors = self.world.monitor().record.auditors.iter();
        auditors.filter_map(|auditor| auditor.next_inspection()).min()
    }

    pub(super) fn run_due_inspections(&mut self) {
        let now = self.now();
        self.audit(|auditor, run| match auditor.next_inspection() {
            Some(due) if due <= now => run.memoized(auditor, |auditor, run| auditor.inspect(run)),
            Some(_) | None => Ok(Vec::new()),
        });
    }

    pub(super) fn conclude_audits(&mut self) {
        // A program may refuse to work with a corrupt file. Such a run has a caveat.
        if !self.drive(|run| has_corrupt_file(run)) {
            self.audit(|auditor, run| run.memoized(auditor, |auditor, run| auditor.conclude(run)));
        }
    }

    /// Confirming a violation costs many times as much as its run, which a report repeats often.
    fn memoized(
        &mut self,
        auditor: &mut dyn Auditor,
        method: fn(&mut dyn Auditor, &mut Self) -> Audit,
    ) -> Audit {
        let Some(&property) = auditor.properties().first() else { return method(auditor, self) };
        let key = (self.scenario.seed.number(), self.world.trace_hash(), property);
        if self.world.monitor().run_context.may_reuse
            && let Some(findings) = lock(&self.cluster.learned).audits.get(&key)
        {
            return Ok(findings.clone());
        }
        let findings = method(auditor, self)?;
        if !findings.is_empty() && self.is_reproducible() {
            lock(&self.cluster.learned).audits.insert(key, findings.clone());
        }
        Ok(findings)
    }

    /// Calls the auditors in order, until one of them ends the run.
    fn audit(&mut self, method: impl Fn(&mut dyn Auditor, &mut Self) -> Audit) {
        let mut auditors = std::mem::take(&mut self.world.monitor_mut().record.auditors);
        for auditor in &mut auditors {
            if self.has_ended() {
                break;
            }
            match method(&mut **auditor, self) {
                Ok(findings) => {
                    for finding in findings {
                        self.world.monitor_mut().report(finding);
                        self.ended = Some(Err(Ended::Violation));
                    }
                }
                Err(ended) => self.ended = Some(Err(ended)),
            }
        }
        self.world.monitor_mut().record.auditors = auditors;
    }

    /// Lets the auditors complete their findings. Returns the properties that they have checked.
    pub(super) fn finish_audits(&mut self) -> Vec<Property> {
        let record = &mut self.world.monitor_mut().record;
        let auditors = std::mem::take(&mut record.auditors);
        let mut findings = std::mem::take(&mut record.findings);
        let mut properties = Vec::new();
        for auditor in &auditors {
            for &property in auditor.properties() {
                properties.push(Property::new(property.name(), property.meaning(), Checked::AtEnd));
                for finding in &mut findings {
                    if finding.property == property.name() {
                        auditor.explain(self, finding);
                        finding.message += &how_to_turn_off(property);
                    }
                }
            }
        }
        self.world.monitor_mut().record.findings = findings;
        properties
    }
}

fn how_to_turn_off(property: HealthProperty) -> String {
    format!("\n\nIf this is intended, set `{} = false` in `[properties]`.", property.name())
}
