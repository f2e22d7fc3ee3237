//! Runs the twins with which the dumps of a store are compared.

use std::cell::RefCell;
use std::rc::Rc;

use protosim_engine::engine::{NodeSet, Time};
use protosim_engine::run::Finding;

use super::run::Simulation;
use super::store::{self, Twin};
use crate::history::Dump;

impl Simulation {
    /// Keeps a copy from which twins can repeat the run. A scenario alone would not do, because the
    /// user may have changed the run.
    pub(super) fn keep_origin(&mut self) {
        if self.phases.loader.is_some() && !self.has_ended() {
            let mut origin = self.fork();
            origin.origins.clear();
            origin.phases.is_twin = true;
            self.origins.push(Rc::new(RefCell::new(origin)));
        }
    }

    /// The findings about the dumps of the run, or the reason why they cannot be judged.
    pub(super) fn compare_dumps(&mut self) -> Result<Vec<Finding>, String> {
        let Some(loader) = &self.phases.loader else { return Ok(Vec::new()) };
        let (config, section) = (&self.cluster.config, &self.scenario.cluster);
        let (findings, has_skipped) =
            store::judge(config, section, &loader.journal, &mut |twin| self.dump_of(twin))?;
        if has_skipped {
            self.drive(|run| run.waive("sequences with a command whose outcome is unknown"));
        }
        Ok(findings)
    }

    fn dump_of(&self, twin: Twin) -> Result<Rc<Dump>, String> {
        let origin = self.origins.iter().rfind(|origin| origin.borrow().now() < twin.parts_at);
        let mut run = origin.unwrap_or(&self.origins[0]).borrow_mut().fork();
        if let Some(last) = twin.parts_at.as_ns().checked_sub(1) {
            run.run_until(Time::from_ns(last));
        }
        let now = run.now();
        run.drive(|run| run.stop_faults(NodeSet::first(run.world.setup().nodes)));
        run.phases.become_twin(now, twin);
        run.run_until(Time::MAX);
        let settled = run.phases.loader.as_ref().and_then(|it| it.journal.settled.clone());
        settled.map(|(_, dump)| dump).ok_or_else(|| {
            let record = &run.world.monitor().record;
            let finding = record.findings.first().map(|finding| finding.message.as_str());
            let reason = record.aborted.as_deref().or(finding).unwrap_or("it has too many events");
            format!("a twin of the run has no dump: {}", reason.lines().next().unwrap_or_default())
        })
    }
}
