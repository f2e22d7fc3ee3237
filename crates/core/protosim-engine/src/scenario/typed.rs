//! Converts between the scenarios of a system and those without types.
//!
//! A system `G` draws and runs `Scenario<G>`. Sweeps, the shrinker and reports use the plain
//! `Scenario`, so that they are compiled only once. The two differ in four *sections* (cluster,
//! workload, budget, expectation), which are wrapped in trait objects after a draw and downcast
//! before each run.

use std::sync::Arc;

use super::untyped::{AnyBudget, AnyExpectation, Opaque, Sections, any_cluster, any_workload};
use super::{Action, Expect, Scenario};
use crate::sut::SystemUnderTest;

impl<G: SystemUnderTest> Sections for G {
    type Cluster = G::Cluster;
    type Workload = G::Workload;
    type Budget = G::Budget;
    type Expectation = G::Expectation;
}

impl<G: SystemUnderTest> Scenario<G> {
    /// The scenario without the types of its system.
    #[must_use]
    pub fn untyped(self) -> Scenario {
        self.convert(
            any_cluster,
            any_workload,
            |budget| -> Opaque<dyn AnyBudget> { Opaque(Arc::new(budget)) },
            |expectation| -> Opaque<dyn AnyExpectation> { Opaque(Arc::new(expectation)) },
        )
    }
}

impl Scenario {
    /// The scenario with the types of its system.
    ///
    /// # Panics
    ///
    /// When the scenario belongs to another system.
    #[must_use]
    pub fn typed<G: SystemUnderTest>(&self) -> Scenario<G> {
        self.clone().convert(
            |cluster| cluster.get::<G::Cluster>().clone(),
            |workload| workload.get::<G::Workload>().clone(),
            |budget| budget.get::<G::Budget>().clone(),
            |expectation| expectation.get::<G::Expectation>().clone(),
        )
    }
}

impl<S: Sections> Scenario<S> {
    /// Converts the sections of this scenario to other types.
    fn convert<T: Sections>(
        self,
        cluster: impl FnOnce(S::Cluster) -> T::Cluster,
        workload: impl FnOnce(S::Workload) -> T::Workload,
        budget: impl FnOnce(S::Budget) -> T::Budget,
        expectation: impl Fn(S::Expectation) -> T::Expectation,
    ) -> Scenario<T> {
        let action = |action| match action {
            Action::Fault(fault) => Action::Fault(fault),
            Action::Request(request) => Action::Request(request),
            Action::Expect(expected) => Action::Expect(expectation(expected)),
        };
        let Expect { verdict, property, signature, states, may_skip_requests } = self.expect;
        let states = states.into_iter().map(&expectation).collect();
        Scenario {
            format: self.format,
            title: self.title,
            description: self.description,
            catches: self.catches,
            seed: self.seed,
            shrunk_from: self.shrunk_from,
            redraw: self.redraw,
            cluster: cluster(self.cluster),
            network: self.network,
            disk: self.disk,
            budget: budget(self.budget),
            clock: self.clock,
            workload: self.workload.map(workload),
            packet_faults: self.packet_faults,
            duration: self.duration,
            steps: self.steps.into_iter().map(|step| step.map(action)).collect(),
            branches: self.branches,
            expect: Expect { verdict, property, signature, states, may_skip_requests },
        }
    }
}
