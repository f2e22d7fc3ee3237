//! Samples which programs take the real time of a run, and in which phases, for `sweep -v`.
//!
//! A worker and its programs take turns on one core. So whenever the host's coarse clock has ticked
//! during a step, the tick goes to the program that ran last. That includes the simulated kernel's
//! work on its behalf. All other steps cost one comparison, and no run ever reads the result.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use protosim_engine::run::Costs;
use protosim_linux::coarse_time;

use crate::cluster::Cluster;
use crate::machine::Node;
use crate::pool::lock;

/// The meter of one boot or run. A fork gets a clone, which shares the samples, so that its time is
/// not also charged to the run that waits for it.
#[derive(Clone, Debug)]
pub(super) struct Meter {
    samples: Rc<RefCell<Samples>>,
    /// The current phase of the run.
    pub(super) phase: &'static str,
    /// Replaces all phases of a world that only serves other runs, such as a boot or a twin.
    pub(super) purpose: Option<&'static str>,
}

#[derive(Debug)]
struct Samples {
    cluster: Arc<Cluster>,
    sampled_at: Duration,
    costs: Costs,
}

impl Meter {
    pub(super) fn start(cluster: &Arc<Cluster>) -> Self {
        let cluster = Arc::clone(cluster);
        let samples = Samples { cluster, sampled_at: coarse_time(), costs: Costs::default() };
        Self { samples: Rc::new(RefCell::new(samples)), phase: "boot", purpose: None }
    }

    /// Takes the machine that has just made a step.
    pub(super) fn sample(&self, node: &Node) {
        let samples = &mut *self.samples.borrow_mut();
        let now = coarse_time();
        if now <= samples.sampled_at {
            return;
        }
        let elapsed = now - std::mem::replace(&mut samples.sampled_at, now);

        let path = node.machine.kernel.last_program().unwrap_or("exited processes");
        let name = path.rsplit('/').next().unwrap_or(path);
        let program = format!("{name} on {}", node.supervisor().config.group);
        let is_starting = !node.supervisor().is_ready();
        let phase = self.purpose.unwrap_or(if is_starting { "restarts" } else { self.phase });
        samples.costs.add(&program, phase, u64::try_from(elapsed.as_nanos()).unwrap_or(0));
    }
}

impl Drop for Samples {
    fn drop(&mut self) {
        lock(&self.cluster.costs).merge(&self.costs);
    }
}
