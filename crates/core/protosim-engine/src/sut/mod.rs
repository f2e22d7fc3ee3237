//! The interface between the framework and a system under test.
//!
//! [`SystemUnderTest`] only names a system and its types. Each part of the framework asks for the
//! rest through a trait of its own:
//!
//! | trait | used by | answers |
//! |---|---|---|
//! | [`Search`] | sweeps, the shrinker | which scenario a seed draws, and how to run it |
//! | [`ScenarioRules`] | scenario files | which faults and triggers make sense |
//! | [`Operations`] | histories | what clients request, and whether the answers are right |
//! | [`Describe`], [`NodeView`] | traces | how to show a message, an event or a node |
//! | [`Reporting`] | reports | how to present a result |
//! | [`Driven`](crate::run::Driven) | the driver of a run | how to give work to clients |
//!
//! [`System`](crate::system::System) combines them into one value without type parameters.

mod describe;
mod operations;
mod reporting;
mod rules;
mod search;

use std::fmt::Debug;

pub use self::describe::Describe;
pub use self::operations::{Operations, Seen};
pub use self::reporting::{ExplanationStyle, ReplayOption, Reporting};
pub use self::rules::{ScenarioRules, Subject};
pub use self::search::{Runner, Search, SeedPlan, ShrinkStrategy, Tuning};
use crate::engine::{Process, Span};
pub use crate::run::{ClientEvent, NodeView, Relevance};
#[cfg(feature = "schema")]
pub use crate::scenario::schema::SectionSchemas;
pub use crate::scenario::sections::{Cluster, Expectation, Section, Workload};

/// The messages between the nodes of the system `G`.
pub type MessageOf<G> = <<G as SystemUnderTest>::Node as Process>::Message;

/// The events that the nodes of the system `G` report.
pub type EventOf<G> = <<G as SystemUnderTest>::Node as Process>::Event;

/// A kind of cluster: its name, its nodes, and its sections of the scenario file.
pub trait SystemUnderTest: Copy + Debug + Default + Eq + Send + Sync + 'static {
    /// The name of the command, and of its directory below `target/`.
    const NAME: &'static str;

    /// The command as a user types it in the root of the repository. Reports add the profile.
    const COMMAND: &'static str;

    /// The environment variables that decide how the program behaves. Reports repeat them before
    /// the command.
    const VARIABLES: &'static [&'static str] = &[];

    /// The directory of regressions, from the root of the repository.
    const REGRESSIONS: &'static str = "scenarios/regressions";

    /// The directory of all scenarios with expected results. Every sweep replays them first.
    const SCENARIOS: &'static str = Self::REGRESSIONS;

    /// Describes the system's sections in the JSON Schema that its command line prints.
    ///
    /// This is no bound on the sections, so that only a system with a command line has to compile
    /// the schemas.
    #[cfg(feature = "schema")]
    const SECTION_SCHEMAS: SectionSchemas = SectionSchemas::ANY;

    /// The process on a node: a server or a client.
    type Node: Process<Event: 'static> + NodeView;

    /// The service that the servers run. A scenario file does not contain it.
    type Service: Clone + Debug + Send + Sync + 'static;

    /// The section `cluster` of a scenario.
    type Cluster: Cluster;

    /// The section `workload` of a scenario.
    type Workload: Workload;

    /// The section `budget` of a scenario: which disk corruption the cluster must survive.
    type Budget: Section + Default;

    /// The state that a step can expect of nodes.
    type Expectation: Expectation;

    /// How long a server is silent before others suspect it. Faults and runs scale with it.
    fn suspicion(cluster: &Self::Cluster) -> Span;
}
