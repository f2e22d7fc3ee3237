//! The trait of workloads.

use std::fmt::Debug;
use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, Seed};
use protosim_engine::run::Outcome;
use protosim_engine::scenario::Overrides;
use protosim_kernel::Packet;

use crate::history::{History, Operation};
use crate::machine::{Agent, ClientSettings, Counters};
use crate::scenario::Scenario;

/// The source of a cluster's load. All state of a run is in its [agents](Agent).
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Workload: Debug + Send + Sync {
    /// The agent on the machine of a client, at the start of a run.
    fn client(self: Arc<Self>, index: u8, settings: ClientSettings) -> Box<dyn Agent>;

    /// What a run that has passed has checked, as labels and values.
    fn summary(&self, outcome: &Outcome) -> Vec<(&'static str, String)>;

    /// The agent beside the programs of a server, from their first start on.
    fn sidecar(self: Arc<Self>, node: NodeIndex) -> Option<Box<dyn Agent>> {
        None
    }

    /// Reads an operation that a scenario requests.
    ///
    /// # Errors
    ///
    /// The reason why no client can send it.
    fn parse(&self, text: &str) -> Result<Operation, String> {
        Err("only a `driver`, a `client` or `submit` has requests".to_owned())
    }

    /// Whether the final requests read from each server.
    fn reads_back(&self) -> bool {
        false
    }

    /// The text of a packet between agents.
    fn describe(&self, packet: &Packet) -> Option<String> {
        None
    }

    /// The scenario of a seed, if the workload has faults of its own instead of the usual ones.
    fn draw(&self, seed: Seed, overrides: &Overrides) -> Option<Scenario> {
        None
    }

    /// A run has passed. `counters` has the sums of its agents.
    fn record(&self, outcome: &Outcome, history: &History, counters: &Counters) {}
}
