//! What the experiments need from the simulator. Unit tests replace it with a model of a test.

use std::sync::Arc;

use protosim_cluster::scenario::{Order, Scenario};
use protosim_cluster::{Cluster, Runner};
use protosim_engine::engine::Seed;
use protosim_engine::run::{Outcome, Purpose};
use protosim_engine::scenario::Overrides;
use protosim_engine::sut::Runner as _;
use protosim_linux::Sharing;

use crate::command::TestCommand;

/// Runs the experiments on a test command.
pub(crate) trait Simulator {
    /// The scenario of a seed.
    fn draw(&self, seed: Seed) -> Scenario;

    /// Runs a scenario. Its outcome is unfinished if the time for experiments has run out.
    fn run(&mut self, scenario: &Scenario) -> Outcome;

    /// Whether the threads of a test share the lock of an interpreter. `None` stands for the whole
    /// suite.
    fn has_interpreter(&self, test: Option<&str>) -> bool;

    /// The shell command that runs these tests on the host, if their runner has one.
    fn native_command(&self, order: &Order) -> Option<String>;
}

/// The real simulator.
pub(crate) struct ClusterSimulator<'a> {
    cluster: &'a Arc<Cluster>,
    command: &'a TestCommand,
    runner: Runner,
}

impl<'a> ClusterSimulator<'a> {
    pub(crate) fn new(cluster: &'a Arc<Cluster>, command: &'a TestCommand) -> Self {
        let mut runner = Runner::new(cluster);
        runner.controls().purpose = Purpose::Explain;
        runner.controls().is_trial = true;
        Self { cluster, command, runner }
    }
}

impl Simulator for ClusterSimulator<'_> {
    fn draw(&self, seed: Seed) -> Scenario {
        self.cluster.draw(seed, &Overrides::default())
    }

    fn run(&mut self, scenario: &Scenario) -> Outcome {
        self.runner.run(scenario)
    }

    fn has_interpreter(&self, test: Option<&str>) -> bool {
        // A survey of the whole suite would also wait for the tests that are too costly.
        let load = &self.cluster.config.load;
        if test.is_none() && load.boots_runner {
            return load.has_python_runner;
        }
        let of_test = test.map(|test| self.cluster.survey_of_test(test, None));
        let survey = of_test.as_deref().unwrap_or_else(|| self.cluster.survey());
        survey.sites.iter().any(|site| site.sharing == Sharing::Interpreter)
    }

    fn native_command(&self, order: &Order) -> Option<String> {
        let config = &self.cluster.config;
        self.command.native_command(order, &config.secrets)
    }
}
