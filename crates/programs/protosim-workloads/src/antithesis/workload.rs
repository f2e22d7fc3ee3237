//! Connects the composer, which schedules the commands of a test template, to the phases of a run.
//!
//! An Antithesis *test template* is a directory of commands in the servers' images, so this
//! workload has no clients. Its setup runs in the boot (`prepare`), its load during the faults, and
//! its final checks once all machines have recovered (`drain`). A phase method returns when it
//! wants to be called again, or `None` when it is done.

use std::sync::Arc;

use protosim_cluster::config::Config;
use protosim_cluster::machine::Agent;
use protosim_cluster::oracle::{Checked, Property};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::workload::{Coordinator, Due, Judgement, Workload};
use protosim_cluster::{Run, Simulation, Wait, World, not_ready};
use protosim_engine::engine::NodeIndex;
use protosim_engine::run::{Finding, Outcome};

use super::agent::{CommandRunner, TEST_COMMAND};
use super::composer::{self, Composer};

/// The name of this workload.
pub(super) const NAME: &str = "antithesis";

#[derive(Debug)]
pub(super) struct TestTemplates {
    pub(super) config: Arc<Config>,
}

impl Workload for TestTemplates {
    fn name(&self) -> &'static str {
        NAME
    }

    fn summary(&self, _: &Outcome) -> Vec<(&'static str, String)> {
        vec![("workload", "the commands of a test template".to_owned())]
    }

    fn sidecar(self: Arc<Self>, _: NodeIndex) -> Option<Box<dyn Agent>> {
        Some(Box::<CommandRunner>::default())
    }

    fn prepare(&self, world: &mut World) -> Option<Finding> {
        composer::prepare(world, &self.config)
    }

    fn coordinator(self: Arc<Self>, scenario: &Scenario) -> Box<dyn Coordinator> {
        Box::new(TemplateRun {
            config: Arc::clone(&self.config),
            composer: Composer::new(scenario.seed),
            drain: None,
            is_concluding: false,
        })
    }
}

#[derive(Clone, Debug)]
struct TemplateRun {
    config: Arc<Config>,
    composer: Composer,
    /// The wait for the last commands, once it has begun.
    drain: Option<Wait>,
    /// Whether the composer has begun to end the run.
    is_concluding: bool,
}

impl Coordinator for TemplateRun {
    fn during_faults(&mut self, run: &mut Run<'_>) -> Due {
        Ok(Some(self.composer.drive(run.world, &self.config)))
    }

    fn drain(&mut self, run: &mut Run<'_>) -> Due {
        // `eventually_` and `finally_` expect an idle system, so the clients of other workloads
        // finish first.
        if !run.clients_are_done() {
            return Ok(None);
        }
        let wait =
            self.drain.get_or_insert_with(|| Wait::at_most(run, self.config.drain_timeout()));

        // Those clients may have stopped a server themselves. The composer would skip its commands.
        if !self.is_concluding
            && self.config.names.clients > 0
            && let Some(node) = composer::unready_server(run.world, &self.config)
        {
            let missing = not_ready(run.world, node, "for the last commands of the test template");
            return wait.poll(run, Some(missing));
        }
        self.is_concluding = true;
        let missing = self.composer.conclude(run.world, &self.config);
        wait.poll(run, missing)
    }

    fn judge(&self, _: &mut Simulation) -> Judgement {
        Judgement {
            properties: vec![Property::new(TEST_COMMAND, "Each one exits with 0", Checked::AtEnd)],
            ..Judgement::default()
        }
    }
}
