//! Rolling restarts that change the configuration.
//!
//! A replica uses the new values from its second start on. So replicas differ from the first
//! restart to the last, and for good if some never restart.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vsr_core::configuration::Configuration;

use super::{Action, Cluster, TimeoutSpans};
use crate::cluster::workload::Workload;
use protosim_engine::engine::{Span, Stream};
use protosim_engine::faults::{Fault, Selector, Step, StepDuration, Trigger, WorldEventName};

/// New values of the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Upgrade {
    /// The most sessions that are kept, as a multiple of the old limit in hundredths.
    pub sessions_percent: u32,
    /// All timeouts, in hundredths of the old ones.
    pub timeouts_percent: u32,
    /// The new limit for the size of a checkpoint, in bytes, if it changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_size: Option<u32>,
}

impl Default for Upgrade {
    fn default() -> Self {
        Self { sessions_percent: 100, timeouts_percent: 100, snapshot_size: None }
    }
}

impl Upgrade {
    /// The configuration with the new values.
    #[must_use]
    pub fn apply(self, configuration: Configuration) -> Configuration {
        let sessions =
            u64::from(configuration.clients_max) * u64::from(self.sessions_percent) / 100;
        let timeouts = TimeoutSpans::of(&configuration.timeouts);
        let mut changed = configuration;
        changed.clients_max = u32::try_from(sessions).unwrap_or(u32::MAX);
        changed.timeouts = timeouts.scaled(self.timeouts_percent.into()).timeouts();
        changed.snapshot_size_max = self.snapshot_size.unwrap_or(configuration.snapshot_size_max);
        changed
    }
}

/// The share of runs with an upgrade, in parts per million.
const UPGRADE_PPM: u32 = 40_000;

/// Draws an upgrade of `cluster`, if there is one, and the steps that restart its replicas while
/// `requests` are served.
///
/// Clients crash during the upgrade. Each returns with a new session, so the limit of sessions is
/// reached. In some runs, the state outgrows the first limit for checkpoints. Replicas that halt
/// for that reason restart with the new limit.
pub(super) fn draw(
    stream: &mut Stream,
    cluster: &mut Cluster,
    workload: &mut Workload,
) -> Vec<Step<Action>> {
    if !stream.chance_ppm(UPGRADE_PPM) {
        return Vec::new();
    }
    let mut number = |low: u32, high: u32| {
        u32::try_from(stream.within(low.into(), high.into())).expect("below the limit")
    };
    let mut upgrade = Upgrade {
        sessions_percent: number(1, 8) * 100,
        // Slower timeouts would exceed the bounds of the checkers, much shorter ones suit no
        // primary that is still on the old ones.
        timeouts_percent: number(80, 100),
        snapshot_size: None,
    };
    cluster.sessions = u32::from(cluster.clients) + number(1, 3);
    if number(0, 1) == 1 {
        upgrade.snapshot_size = Some(cluster.snapshot_size);
        cluster.snapshot_size = number(1 << 14, 1 << 16);
        workload.large_ppm = workload.large_ppm.max(number(100_000, 500_000));
    }
    cluster.upgrade = Some(upgrade);
    let requests = workload.requests;
    let mut steps = Vec::new();
    let mut crash = |node: &str, nth, why: &str| {
        let on = Trigger { nth, ..Trigger::first(WorldEventName::Event, "Prepared") };
        let mut step = Step::on(on, Fault::Crash { node: Selector::new(node) });
        step.lasts = StepDuration::For(Span::from_ms(1));
        why.clone_into(&mut step.why);
        steps.push(step.map(Action::Fault));
    };
    // The next replica leads after each of these restarts, so all replicas restart.
    for turn in 1..=u32::from(cluster.replicas) {
        let nth = requests * turn / (u32::from(cluster.replicas) + 1);
        crash("primary", nth.max(1), "the primary restarts with a new configuration");
    }
    for _ in 0..number(2, 12) {
        crash("client", number(1, requests), "a client returns with a new session");
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upgrade_changes_what_it_names() {
        let configuration = Configuration::of(3);
        assert_eq!(Upgrade::default().apply(configuration), configuration);
        let upgrade =
            Upgrade { sessions_percent: 200, timeouts_percent: 50, snapshot_size: Some(5_000) };
        let upgraded = upgrade.apply(configuration);
        assert_eq!(upgraded.clients_max, 128);
        assert_eq!(upgraded.snapshot_size_max, 5_000);
        assert_eq!(upgraded.timeouts.suspect_primary.as_ns(), 50_500_000);
        assert!(upgraded.validate().is_err(), "128 sessions need more room");
    }
}
