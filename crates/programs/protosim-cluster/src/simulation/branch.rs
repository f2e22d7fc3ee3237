//! A fork that has left its scenario and its phases behind, so that an auditor can steer it.

use std::sync::Arc;

use protosim_engine::engine::{Intervention, NodeIndex, Span};
use protosim_engine::faults::{Fault, TriggerContext};
use protosim_engine::run::{Ended, Finding, Purpose};
use protosim_engine::sut::Cluster as _;
use protosim_kernel::Machine;

use super::monitor::World;
use super::phases;
use super::run::{EVENTS_MAX, Simulation};
use crate::config::Config;
use crate::observer::Observer;

/// A disposable copy of a run. It has no verdict, and no violation stops it.
#[derive(Debug)]
pub struct Branch(Simulation);

impl Simulation {
    /// Forks the run. The faults that are active stay so until [`Branch::heal`].
    #[must_use]
    pub fn branch(&mut self) -> Branch {
        let mut fork = self.fork_for(Purpose::Audit);
        // What the run has gone on after is no violation of the branch.
        let monitor = fork.world.monitor_mut();
        monitor.record.findings.retain(|found| !monitor.run_context.goes_on_after(found.property));
        fork.drive(|run| run.leave_scenario(EVENTS_MAX));
        Branch(fork)
    }
}

impl Branch {
    /// An independent copy.
    #[must_use]
    pub fn fork(&mut self) -> Self {
        self.0.branch()
    }

    /// The configuration of the cluster.
    #[must_use]
    pub fn config(&self) -> &Config {
        self.0.config()
    }

    /// The machines and the network as they are now.
    #[must_use]
    pub const fn world(&self) -> &World {
        &self.0.world
    }

    /// The first violation that a machine has reported, such as a crash.
    #[must_use]
    pub fn violation(&self) -> Option<&Finding> {
        self.0.world.monitor().record.findings.first()
    }

    /// The kernel of a machine, unless that has no power.
    pub fn kernel(&mut self, node: NodeIndex) -> Option<&mut Machine> {
        let node = self.0.world.processes_mut().nth(node.index())??;
        Some(&mut node.machine.kernel)
    }

    /// Lets time pass.
    ///
    /// # Errors
    ///
    /// If the simulation cannot go on. The run then has no verdict.
    pub fn run_for(&mut self, span: Span) -> Result<(), Ended> {
        let end = self.0.now().plus(span);
        let result = self.0.drive(|run| protosim_linux::without_counter(|| run.advance(end)));
        let record = &self.0.world.monitor().record;
        result.map_err(|ended| {
            let reason = match &ended {
                Ended::Budget(reason) => reason,
                Ended::Violation => record.aborted.as_deref().unwrap_or("the simulator failed"),
            };
            Ended::Budget(format!("in a health check: {reason}"))
        })
    }

    /// Begins a fault of the scenario again.
    pub fn inject(&mut self, fault: &Fault) {
        let context = TriggerContext::at(self.0.now());
        if let Err(skipped) = self.0.drive(|run| run.inject(fault, &context, None)) {
            tracing::debug!(reason = skipped.text(), "a fault in a branch has no effect");
        }
    }

    /// Lets a machine start its programs again after a `terminate`, while other faults go on.
    pub(super) fn start(&mut self, node: NodeIndex) {
        self.0.drive(|run| run.world.intervene(node, Intervention::Start));
    }

    /// Ends all faults.
    pub fn heal(&mut self) {
        let config = Arc::clone(&self.0.cluster.config);
        self.0.drive(|run| phases::end_faults(run, &config));
    }

    /// Lets the clients send requests at the scenario's pace until [`Self::stop_load`]. A scenario
    /// without requests stays idle.
    pub fn sustain_load(&mut self) {
        self.0.drive(|run| {
            if run.scenario.workload.is_some_and(|workload| workload.requests > 0) {
                for client in 0..run.scenario.cluster.requesting_clients() {
                    run.set_until(client, u32::MAX);
                }
                run.assign();
            }
        });
    }

    /// Drops the drawn requests that have not begun.
    pub fn stop_load(&mut self) {
        self.0.drive(|run| run.assign_late(0));
    }

    /// Lets time pass while `observer` watches, and returns the observer.
    ///
    /// # Errors
    ///
    /// As for [`Self::run_for`].
    pub fn record<O: Observer + Clone>(&mut self, observer: O, span: Span) -> Result<O, Ended> {
        self.0.add_observer(observer);
        self.run_for(span)?;
        let observer = self.0.observer::<O>().clone();
        self.0.world.monitor_mut().record.observers.all.pop();
        Ok(observer)
    }
}
