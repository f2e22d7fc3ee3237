//! Converts between the scenarios of a guest and those without types.

use std::sync::Arc;

use super::untyped::{AnyBudget, AnyCluster, AnyExpectation, AnyWorkload, Opaque, Sections};
use super::{Action, Expect, Scenario};
use crate::guest::Guest;

impl<G: Guest> Sections for G {
    type Cluster = G::Cluster;
    type Workload = G::Workload;
    type Budget = G::Budget;
    type Expectation = G::Expectation;
}

impl<G: Guest> Scenario<G> {
    /// The scenario without the types of its guest.
    #[must_use]
    pub fn untyped(self) -> Scenario {
        self.convert(
            |cluster| -> Opaque<dyn AnyCluster> { Opaque(Arc::new(cluster)) },
            |workload| -> Opaque<dyn AnyWorkload> { Opaque(Arc::new(workload)) },
            |budget| -> Opaque<dyn AnyBudget> { Opaque(Arc::new(budget)) },
            |expectation| -> Opaque<dyn AnyExpectation> { Opaque(Arc::new(expectation)) },
        )
    }
}

impl Scenario {
    /// The scenario with the types of its guest.
    ///
    /// # Panics
    ///
    /// When the scenario belongs to another guest.
    #[must_use]
    pub fn typed<G: Guest>(&self) -> Scenario<G> {
        self.clone().convert(
            |cluster| cluster.get::<G::Cluster>().clone(),
            |workload| workload.get::<G::Workload>().clone(),
            |budget| budget.get::<G::Budget>().clone(),
            |expectation| expectation.get::<G::Expectation>().clone(),
        )
    }
}

impl<S: Sections> Scenario<S> {
    /// The same scenario with other types of sections.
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
            story: self.story,
            seed: self.seed,
            shrunk_from: self.shrunk_from,
            redraw: self.redraw,
            cluster: cluster(self.cluster),
            network: self.network,
            disk: self.disk,
            budget: budget(self.budget),
            clock: self.clock,
            workload: self.workload.map(workload),
            fates: self.fates,
            duration: self.duration,
            steps: self.steps.into_iter().map(|step| step.map(action)).collect(),
            expect: Expect { verdict, property, signature, states, may_skip_requests },
        }
    }
}
