//! The definition of a test: operations, the sequential model, invariants and coverage marks.
//!
//! The builder in `test.rs` fills in [`Rules`]. All runs and threads then share them as a [`Spec`].
//!
//! The *memory* of an invariant is the state that it keeps between its checks in one run.
//! [`Simple`] presents a protocol to the engine as a system under test.

use std::any::Any;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use protosim_engine::engine::{Boot, Span};
use protosim_engine::scenario::{Overrides, Profile, Scenario};
use protosim_engine::sut::SystemUnderTest as _;
use protosim_engine::system::System;
use protosim_harness::search::regressions;
use protosim_harness::testing::Judge;

use crate::node::{Drawn, Node};
use crate::{Draw, Protocol, Servers, Simple};

pub(crate) type DrawOperation<P> = dyn Fn(&mut Draw) -> <P as Protocol>::Operation + Send + Sync;

/// Checks all servers after a step of one of them, with the memory of the invariant.
type Check<P> = dyn Fn(&mut dyn Any, &Servers<'_, P>) -> Result<(), String> + Send + Sync;

/// Decides whether the servers are in an interesting state.
type Mark<P> = dyn Fn(&Servers<'_, P>) -> bool + Send + Sync;

/// An invariant over all servers of a run.
pub(crate) struct Invariant<P: Protocol> {
    pub(crate) name: &'static str,
    /// Makes the memory of the invariant at the start of a run.
    pub(crate) memory: fn() -> Box<dyn Any>,
    pub(crate) check: Box<Check<P>>,
}

/// A property that must hold some time after the faults have stopped.
pub(crate) struct Eventual<P: Protocol> {
    pub(crate) name: &'static str,
    pub(crate) within: Span,
    pub(crate) check: Box<EventualCheck<P>>,
}

type EventualCheck<P> = dyn Fn(&Servers<'_, P>) -> Result<(), String> + Send + Sync;

/// Starts a server, given its number and the number of servers: see [`Protocol::boot`].
pub(crate) type BootServer<P> = dyn Fn(u8, u8, &Boot) -> P + Send + Sync;

/// The conditions under which a protocol promises progress after the faults have stopped.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Liveness {
    /// A majority is healed. Each other server is isolated, or can only send or only receive.
    DespiteOneWayCuts,
    /// A majority is healed, and all other servers are isolated.
    DespiteIsolation,
    /// All servers are healed.
    WithAllServers,
}

/// Everything that a run needs besides the scenario.
pub(crate) struct Rules<P: Protocol> {
    pub(crate) boot: Box<BootServer<P>>,
    pub(crate) draw: Box<DrawOperation<P>>,
    /// Checks the answers that clients have received.
    pub(crate) judge: Judge<P::Operation, P::Answer>,
    pub(crate) always: Vec<Invariant<P>>,
    pub(crate) eventually: Vec<Eventual<P>>,
    /// The coverage marks, with their names.
    pub(crate) sometimes: Vec<(&'static str, Box<Mark<P>>)>,
    pub(crate) liveness: Liveness,
    /// Whether faults may stop and restart a node.
    pub(crate) has_crashes: bool,
    /// The highest latency of a packet, if the test limits it.
    pub(crate) latency_max: Option<Span>,
    /// When a client sends its request again.
    pub(crate) retry: Span,
    /// When a client gives its request up.
    pub(crate) give_up: Option<Span>,
    /// How long the healed servers may take to answer all requests.
    pub(crate) progress: Span,
    /// Settings of the test that apply to every scenario.
    pub(crate) fixed: Overrides,
    /// The scenarios in the directory of regressions, once they are needed.
    pub(crate) regressions: OnceLock<Vec<Scenario<Simple<P>>>>,
}

impl<P: Protocol> Rules<P> {
    /// The settings of the command line, completed by those of the test.
    pub(crate) fn overrides(&self, given: &Overrides) -> Overrides {
        let is_given = given.profile != Profile::default();
        Overrides {
            replicas: given.replicas.or(self.fixed.replicas),
            clients: given.clients.or(self.fixed.clients),
            requests: given.requests.or(self.fixed.requests),
            profile: if is_given { given.profile } else { self.fixed.profile },
        }
    }
}

/// The definition of a test. Copies share it.
pub struct Spec<P: Protocol>(Arc<Rules<P>>);

impl<P: Protocol> Spec<P> {
    pub(crate) fn new(rules: Rules<P>) -> Self {
        Self(Arc::new(rules))
    }

    pub(crate) fn rules(&self) -> &Rules<P> {
        &self.0
    }

    /// The scenarios in the directory of regressions. Sweeps report those that cannot be read.
    pub(crate) fn regressions(&self) -> &[Scenario<Simple<P>>] {
        self.rules().regressions.get_or_init(|| {
            let system = System::new::<Simple<P>>(self.clone());
            let directory = Path::new(Simple::<P>::REGRESSIONS);
            let files = regressions::list(directory).unwrap_or_default().files;
            let read = regressions::read_all(files, &system).unwrap_or_default();
            read.into_iter().map(|(_, scenario)| scenario.typed()).collect()
        })
    }

    /// Draws an operation for a client, and keeps the ID of the draw that repeats it.
    pub(crate) fn drawn(&self, mut draw: Draw) -> Drawn<P> {
        let operation = (self.rules().draw)(&mut draw);
        Drawn { id: draw.id(), operation, server: None }
    }
}

impl<P: Protocol> Clone for Spec<P> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<P: Protocol> fmt::Debug for Spec<P> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Spec({})", std::any::type_name::<Node<P>>())
    }
}
