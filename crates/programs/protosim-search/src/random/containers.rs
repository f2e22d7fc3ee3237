//! What operators do to a Compose project, in any mix of faults: they restart two services at
//! once, and they deploy, which replaces a container instead of restarting it.

use protosim_cluster::config::{Config, FaultKind};
use protosim_engine::engine::{NodeIndex, Seed, Span, Stream, Time};
use protosim_engine::faults::{Fault, Step, StepDuration};

use crate::nemesis::Plan;

/// The share of seeds that restart two services.
const RESTART_PPM: u32 = 300_000;

/// The share of orderly stops that are deploys. The others keep stale files, such as PID files.
const DEPLOY_PPM: u32 = 600_000;

/// The share of restarts in which one service may depend on the other. That tests their order, but
/// the dependent one then forgets the old address too.
const RELATED_PPM: u32 = 333_000;

/// The share of restarts that outlast the grace period, which a service may use up.
const SLOW_PPM: u32 = 250_000;

impl Plan<'_> {
    pub(super) fn containers(&mut self, seed: Seed) {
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

    /// Two services stop together, and return in the opposite order of their first start. So they
    /// swap their addresses, and one may start before its dependency.
    fn restart_services(&mut self, stream: &mut Stream) {
        let mut nodes = Vec::from_iter(NodeIndex::first(self.names.servers));
        nodes.retain(|node| {
            !self.config.machines[node.index()].endpoints().is_empty()
                && self.config.allows_on(FaultKind::Terminate, *node)
        });
        stream.shuffle(&mut nodes);
        let Some(&first) = nodes.first() else { return };
        let machine = |node: NodeIndex| &self.config.machines[node.index()];
        if !stream.chance_ppm(RELATED_PPM) {
            nodes.sort_by_key(|node| {
                machine(*node).after.contains(&first) || machine(first).after.contains(node)
            });
        }
        nodes.truncate(2);
        let depths = dependency_depths(self.config);
        nodes.sort_by_key(|node| (depths[node.index()], *node));

        let at = Time::from_ns(stream.below(self.duration.as_ns() / 2 + 1));
        let mut downtime = Span::ZERO;
        if stream.chance_ppm(SLOW_PPM) {
            let grace = nodes.iter().filter_map(|node| machine(*node).grace).max();
            downtime = grace.unwrap_or_default().min(self.config.load.duration);
        }
        for node in nodes.into_iter().rev() {
            downtime = downtime.plus(Span::from_ms(stream.within(200, 1_000)));
            self.steps.push(Step {
                lasts: StepDuration::For(downtime),
                why: "services restart together".to_owned(),
                ..Step::at(at, Fault::terminate(self.names.name(node)))
            });
        }
    }
}

/// For each server, the length of the longest chain of servers that it waits for.
fn dependency_depths(config: &Config) -> Vec<usize> {
    let mut depths = vec![0; config.servers().len()];
    for _round in config.servers() {
        for (position, server) in config.servers().iter().enumerate() {
            let below = server.after.iter().map(|other| depths[other.index()] + 1).max();
            depths[position] = below.unwrap_or(0);
        }
    }
    depths
}
