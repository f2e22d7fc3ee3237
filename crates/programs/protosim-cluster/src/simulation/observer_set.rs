//! All that receives the events of one boot or run.

use std::any::Any;

use protosim_engine::engine::Time;

use super::effects::Tracker;
use super::monitor::Monitor;
use super::run::Simulation;
use crate::cluster::Cluster;
use crate::machine::Node;
use crate::observer::{Alert, Observer, RunEvent};
use crate::scenario::Scenario;
use crate::tap::Tap;

#[derive(Debug, Default)]
pub(super) struct ObserverSet {
    /// A boot has none.
    pub(super) all: Vec<Box<dyn Observer>>,
    pub(super) tap: Option<Box<dyn Tap>>,
}

impl Clone for ObserverSet {
    /// A tap writes files, so it stays out of forks.
    fn clone(&self) -> Self {
        Self { all: self.all.clone(), tap: None }
    }
}

impl ObserverSet {
    pub(super) fn notify(&mut self, now: Time, event: &RunEvent<'_>) -> Vec<Alert> {
        if let Some(tap) = &mut self.tap {
            tap.observe(now, event);
        }
        let mut alerts = Vec::new();
        for observer in &mut self.all {
            if let Some(alert) = observer.observe(now, event) {
                alerts.push(alert);
            }
        }
        alerts
    }

    /// Takes out the observers that check properties.
    pub(super) fn remove_auditors(&mut self) -> Vec<Box<dyn Observer>> {
        self.all.extract_if(.., |observer| !observer.properties().is_empty()).collect()
    }
}

/// The observers with which a run begins. `nodes` are its machines, at the end of their boot.
pub(super) fn initial(
    cluster: &Cluster,
    scenario: &Scenario,
    nodes: &[Node],
) -> Vec<Box<dyn Observer>> {
    let mut all = cluster.auditors(scenario);
    all.extend(cluster.workloads.iter().cloned().filter_map(|workload| workload.observer()));
    all.push(Box::new(Tracker::new(&cluster.config, scenario, nodes)));
    all
}

impl Monitor {
    pub(super) fn add_observer(&mut self, observer: Box<dyn Observer>) {
        self.run_context.traffic.borrow_mut().require(observer.detail());
        self.record.observers.all.push(observer);
    }

    /// The observer of type `O`.
    ///
    /// # Panics
    ///
    /// If the run has none.
    pub fn observer<O: Observer>(&self) -> &O {
        let mut all = self.record.observers.all.iter();
        all.find_map(|observer| <dyn Any>::downcast_ref(&**observer))
            .expect("the run has this observer")
    }

    /// Like [`Self::observer`], but mutable.
    pub fn observer_mut<O: Observer>(&mut self) -> &mut O {
        let mut all = self.record.observers.all.iter_mut();
        all.find_map(|observer| <dyn Any>::downcast_mut(&mut **observer))
            .expect("the run has this observer")
    }
}

impl Simulation {
    /// Lets `observer` watch from now on. Add one that needs more [detail](Observer::detail) at
    /// time zero, because a database connection cannot be decoded from its middle.
    pub fn add_observer(&mut self, observer: impl Observer) {
        self.world.monitor_mut().add_observer(Box::new(observer));
    }

    /// The observer of type `O`.
    ///
    /// # Panics
    ///
    /// If the run has none.
    #[must_use]
    pub fn observer<O: Observer>(&self) -> &O {
        self.world.monitor().observer()
    }
}
