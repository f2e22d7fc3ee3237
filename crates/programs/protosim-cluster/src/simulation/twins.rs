//! Twins: forks that repeat a run up to some moment, and go on from there without faults.
//!
//! A twin has the same clock and the same random numbers as its run. So a workload can use it as
//! the model of what should have happened.
//!
//! A twin starts from an *origin*, which is an earlier fork of the run. The later that is, the less
//! the twin has to repeat. But after each fork, the run must copy its processes and every page that
//! they write. So origins are only kept where a workload expects a twin.

use std::any::Any;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use protosim_engine::engine::{NodeSet, Time};
use protosim_engine::run::Purpose;

use super::run::Simulation;
use crate::workload::Coordinator;

/// Each origin holds on to the memory that the run changes afterwards.
const PLANNED_ORIGINS_MAX: usize = 4;

impl Simulation {
    /// Makes the run keep an origin just before each likely divergence. This changes neither the
    /// run nor its twins.
    pub(crate) fn plan_origins(&mut self) {
        for coordinator in &self.phases.coordinators {
            for time in coordinator.likely_divergences(&self.scenario) {
                self.origins_due.extend(time.as_ns().checked_sub(1).map(Time::from_ns));
            }
        }
        while self.origins_due.len() > PLANNED_ORIGINS_MAX {
            self.origins_due.pop_first();
        }
    }

    /// Keeps a copy from which twins can repeat the run. A scenario alone would not do, because the
    /// user may have changed the run with `inject` or `exec`.
    pub(super) fn keep_origin(&mut self) {
        let is_needed = self.cluster.workloads.iter().any(|workload| workload.needs_twins());
        if is_needed && !self.has_ended() {
            let origin = self.fork_for(Purpose::Twin);
            self.origins.push(Rc::new(RefCell::new(origin)));
        }
    }

    /// Repeats the run until just before `diverges_at`, and ends its faults. The twin is then at
    /// the start of the drain phase, which is its last one.
    ///
    /// # Panics
    ///
    /// If no workload has said that it needs twins.
    #[must_use]
    pub fn twin(&self, diverges_at: Time) -> Self {
        let latest = self.origins.iter().rfind(|origin| origin.borrow().now() < diverges_at);
        let mut twin = latest.unwrap_or(&self.origins[0]).borrow_mut().fork();
        tracing::debug!(origin = %twin.now(), %diverges_at, "starting a twin");
        if let Some(last_common) = diverges_at.as_ns().checked_sub(1) {
            twin.run_until(Time::from_ns(last_common));
        }

        let config = Arc::clone(&self.cluster.config);
        let mut phases = twin.phases.clone();
        twin.drive(|run| {
            run.stop_faults(NodeSet::first(run.world.setup().nodes));
            phases.begin_draining(run, &config);
        });
        twin.phases = phases;
        twin
    }

    /// The coordinator of type `C`. A workload uses this to steer a twin, and to read its result.
    ///
    /// # Panics
    ///
    /// If no workload has created one.
    pub fn coordinator<C: Coordinator>(&mut self) -> &mut C {
        let mut coordinators = self.phases.coordinators.iter_mut();
        coordinators
            .find_map(|coordinator| <dyn Any>::downcast_mut(&mut **coordinator))
            .expect("the workload has created this coordinator")
    }

    /// The reason why a twin has ended before its workloads were done.
    pub fn interruption(&self) -> String {
        let record = &self.world.monitor().record;
        let finding = record.findings.first().map(|finding| finding.message.to_string());
        record.aborted.clone().or(finding).unwrap_or_else(|| "it has too many events".to_owned())
    }
}
