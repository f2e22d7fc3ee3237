//! The last phase of some runs: an operator starts a replica on a disk that must never vote in this
//! cluster. The replica must halt and name the mistake, and the others must go on.

use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_engine::faults::Fault;
use protosim_engine::run::{Ended, FindingKind, Monitor as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vsr_core::io::Halt;

use super::phases::Run;
use super::{Branch, Scenario, epilogue};

/// A start on a wrong disk at the end of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WrongDisk {
    /// The replica. It loses its disk first.
    pub replica: u8,
    /// Whether the lost disk is found after another one has joined in its place. Otherwise the new
    /// disk is formatted as for a new cluster.
    #[serde(default)]
    pub is_found: bool,
    /// What the cluster does before the wrong disk starts.
    pub before: Branch,
    /// Whether the others restart when the replica with the wrong disk starts, so that it meets
    /// them in a view change.
    #[serde(default)]
    pub others_restart: bool,
}

/// The share of runs with a wrong disk among those that could have forked, in parts per million.
const WRONG_DISK_PPM: u32 = 80_000;

/// Changes a drawn run, if the seed has such a run.
pub(super) fn draw(mut scenario: Scenario) -> Scenario {
    let stream = &mut scenario.seed.stream("wrong disk");
    if epilogue::is_possible(&scenario) && stream.chance_ppm(WRONG_DISK_PPM) {
        let replica = u8::try_from(stream.below(scenario.cluster.replicas.into()));
        scenario.cluster.wrong_disk = Some(WrongDisk {
            replica: replica.expect("a replica"),
            is_found: stream.chance_ppm(500_000),
            before: Branch { view_changes: 0, ..Branch::draw(stream) },
            others_restart: stream.chance_ppm(500_000),
        });
    }
    scenario
}

impl Run<'_> {
    pub(super) fn start_wrong_disk(&mut self, wrong: WrongDisk) -> Result<(), Ended> {
        let (node, all) = (NodeIndex::new(wrong.replica), self.core);
        let (one, others) = (NodeSet::only(node), all.difference(NodeSet::only(node)));
        let mut next = self.monitor().next_operation(0);

        self.begin_phase("a disk is lost");
        self.grow(all, Branch::ONE_REQUEST, &mut next)?;
        self.strike(one, |node| Fault::CopyDisk { node });
        self.strike(one, |nodes| Fault::PowerLoss { nodes });
        self.driver.world.disk_mut().permit_wiping(node);
        self.driver.world.blueprint_mut().formats_new_cluster = !wrong.is_found;
        self.strike(one, |node| Fault::ReplaceDisk { node });
        self.grow(others, wrong.before, &mut next)?;
        if wrong.is_found {
            self.strike(one, |node| Fault::Restart { node });
            self.wait_until("a new disk does not join", |run| {
                run.replica(node).is_some_and(|it| it.replica().votes())
            })?;
            self.strike(one, |nodes| Fault::PowerLoss { nodes });
            self.strike(one, |node| Fault::RestoreDisk { node });
        }

        self.begin_phase("a wrong disk starts");
        if wrong.others_restart {
            others.iter().for_each(|other| self.restart(other));
        }
        self.strike(one, |node| Fault::Restart { node });
        self.wait_until("the wrong disk is not noticed", |run| run.has_any_halted())?;
        let halt = if wrong.is_found { Halt::Replaced } else { Halt::UnknownDisk };
        if let Some(evidence) = self.unexpected_halt(node, halt) {
            let message = format!("Only the replica with a wrong disk must halt.\n\n{evidence}");
            return self.broken(FindingKind::Safety, "wrong-disk", message);
        }
        self.grow(others, Branch::ONE_REQUEST, &mut next)
    }
}
