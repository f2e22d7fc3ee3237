//! What operators do to a Compose project, in any mix of faults: they restart several services at
//! once, and they deploy, which replaces a container instead of restarting it.

use protosim_cluster::config::FaultKind;
use protosim_engine::engine::{NodeIndex, Seed, Span, Stream, Time};
use protosim_engine::faults::{Fault, Step, StepDuration};

use crate::plan::Plan;

/// The share of seeds that restart several services.
const RESTART_PPM: u32 = 200_000;

/// The share of orderly stops that are deploys. The others keep stale files, such as PID files.
const DEPLOY_PPM: u32 = 600_000;

/// Each restart costs a start of real programs.
const RESTARTED_MAX: u64 = 3;

impl Plan<'_> {
    pub(crate) fn containers(&mut self, seed: Seed) {
        let stream = &mut seed.stream("containers");
        if stream.chance_ppm(RESTART_PPM) {
            self.restart_services(stream);
        }

        let machines = &self.config.machines;
        let is_deployed = |node: NodeIndex| machines[node.index()].is_deployed();
        for step in &mut self.steps {
            if let Fault::Terminate { node, recreate } = &mut step.action
                && self.names.possible(node).is_some_and(|nodes| nodes.iter().all(is_deployed))
            {
                *recreate = stream.chance_ppm(DEPLOY_PPM);
            }
        }
    }

    /// Some services stop together, and return in any order. So one may start before its
    /// dependency, or get the address of another.
    fn restart_services(&mut self, stream: &mut Stream) {
        let mut nodes = Vec::from_iter(NodeIndex::first(self.names.servers));
        nodes.retain(|node| {
            !self.config.machines[node.index()].endpoints().is_empty()
                && self.config.allows_on(FaultKind::Terminate, *node)
        });
        stream.shuffle(&mut nodes);

        let at = Time::from_ns(stream.below(self.duration.as_ns() / 2 + 1));
        for (node, _) in nodes.into_iter().zip(0..stream.magnitude(2, RESTARTED_MAX)) {
            self.steps.push(Step {
                lasts: StepDuration::For(Span::from_ms(stream.within(200, 2_000))),
                why: "services restart together".to_owned(),
                ..Step::at(at, Fault::terminate(self.names.name(node)))
            });
        }
    }
}
