//! Snapshots: the machines at any moment, from which new runs can begin at time zero.
//!
//! Unlike a fork, such a run has a scenario, a seed and a trace of its own. To it, everything
//! before the snapshot is a part of the boot.

use std::any::Any;
use std::cell::Ref;
use std::rc::Rc;
use std::sync::Arc;

use protosim_engine::run::Controls;
use protosim_linux::Host;

use super::boot::Booted;
use super::monitor::Monitor;
use super::run::{Observers, Simulation};
use crate::cluster::Cluster;
use crate::config::Config;
use crate::experiment::{Proxy, Script};
use crate::scenario::Scenario;

/// The machines of a cluster, and the packets between them.
#[derive(Debug)]
pub struct Snapshot {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) host: Rc<Host>,
    pub(crate) booted: Booted,
}

impl Snapshot {
    /// The settings of its cluster.
    #[must_use]
    pub fn config(&self) -> &Arc<Config> {
        &self.cluster.config
    }

    /// An independent copy.
    #[must_use]
    pub fn fork(&mut self) -> Self {
        let booted = self.booted.fork(u8::MAX);
        Self { cluster: Arc::clone(&self.cluster), host: Rc::clone(&self.host), booted }
    }

    /// Begins a run on a copy.
    #[must_use]
    pub fn start(&mut self, scenario: &Scenario, script: Script) -> Simulation {
        let mut run = self.start_workloads(scenario);
        run.follow(script);
        run
    }

    /// Begins a run on a copy, in which the workloads act as usual.
    pub(super) fn start_workloads(&mut self, scenario: &Scenario) -> Simulation {
        let booted = self.booted.fork(u8::MAX);
        let controls = Controls::default();
        let observers = Observers::default();
        Simulation::start(&self.cluster, &self.host, booted, scenario, &controls, observers)
    }
}

impl Simulation {
    /// The present state. The run must have begun, and no machine may have lost its power.
    #[must_use]
    pub fn snapshot(&mut self) -> Snapshot {
        let host = Rc::clone(&self.world.monitor().run_context.host);
        Snapshot { cluster: Arc::clone(&self.cluster), host, booted: Booted::of(self.fork().world) }
    }

    /// Hands a run at time zero to a script.
    pub(crate) fn follow(&mut self, Script { proxy, coordinator }: Script) {
        self.world.monitor().run_context.proxy.replace(Some(proxy));
        self.phases.coordinators = vec![coordinator];
        for node in self.world.blueprint_mut().nodes.get_mut().iter_mut().flatten() {
            node.agents.clear();
        }
    }
}

impl Monitor {
    /// The proxy of the run's script.
    ///
    /// # Panics
    ///
    /// If it has none of type `P`.
    pub fn proxy<P: Proxy>(&self) -> Ref<'_, P> {
        Ref::map(self.run_context.proxy.borrow(), |proxy| {
            let proxy = proxy.as_deref().expect("the run has a script");
            <dyn Any>::downcast_ref(proxy).expect("the script has this proxy")
        })
    }
}
