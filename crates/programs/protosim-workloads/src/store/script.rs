//! The store's part of a scenario: `cluster.workloads.store`.
//!
//! A scenario lists every command, so that a replay needs no random draw and the shrinker can
//! remove single ones. The cluster keeps this part as plain JSON, because it knows no workload's
//! types.

use protosim_cluster::config::FaultKind;
use protosim_cluster::scenario::Scenario;
use protosim_engine::engine::Time;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::cause::Cause;
use super::settings::NAME;
use super::templates::Batch;

/// What the clients of a store do in one run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Script {
    /// The commands, in order.
    pub(crate) batches: Vec<Batch>,
    /// When the backup begins. At the end of the run, it is restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) backup: Option<Time>,
    /// How the primary stops after its last dump, unless a backup is restored.
    pub(crate) ending: Ending,
}

/// The last stop of a run. An abrupt one makes the store replay its whole log. It needs no twin,
/// because the idle store has just been dumped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Ending {
    #[default]
    Terminate,
    Kill,
    PowerLoss,
}

impl Ending {
    pub(super) const fn kind(self) -> FaultKind {
        match self {
            Self::Terminate => FaultKind::Terminate,
            Self::Kill => FaultKind::Kill,
            Self::PowerLoss => FaultKind::PowerLoss,
        }
    }

    pub(super) const fn cause(self) -> Cause {
        match self {
            Self::Terminate => Cause::Restart,
            Self::Kill => Cause::Kill,
            Self::PowerLoss => Cause::PowerLoss,
        }
    }
}

impl Script {
    /// The script of a validated scenario.
    pub(super) fn of(scenario: &Scenario) -> Self {
        scenario.cluster.workloads.get(NAME).map(Self::from_json).unwrap_or_default()
    }

    pub(super) fn from_json(validated: &Value) -> Self {
        Self::deserialize(validated).expect("the scenario was validated")
    }

    pub(super) fn to_json(&self) -> Value {
        serde_json::to_value(self).expect("it has only strings and lists")
    }
}
