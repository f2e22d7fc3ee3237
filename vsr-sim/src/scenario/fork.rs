//! The last phase of some runs: an operator restores all disks but one from old copies, and trusts
//! them. The log forks, and acknowledged operations are left only on that one replica, the keeper.
//!
//! These promises remain:
//!
//! * The keeper keeps its operations, however far the others have gone on.
//! * It halts if they have gone on, and they do not.

use protosim_engine::engine::{NodeIndex, NodeSet};
use protosim_engine::faults::Fault;
use protosim_engine::run::{Ended, FindingKind, Monitor as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vsr_core::header::Header;
use vsr_core::io::{Halt, Status};
use vsr_core::number::ReplicaIndex;

use super::phases::Run;
use super::salvage::reader;
use super::{Branch, Scenario, epilogue};
use crate::checkers::CoverageMark;
use crate::cluster::client::Work;
use crate::cluster::service::AnyService;

/// A fork of the log at the end of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Fork {
    /// The replica that keeps its disk.
    pub keeper: u8,
    /// What all replicas do after the copies were made.
    pub before: Branch,
    /// What the others do after their disks were restored.
    pub after: Branch,
    /// Whether the keeper restarts before it meets the other replicas again.
    #[serde(default)]
    pub restarts: bool,
    /// When the keeper meets the other replicas.
    #[serde(default)]
    pub meeting: Meeting,
}

/// When the keeper meets the others again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Meeting {
    /// The other replicas have gone on, and are idle.
    #[default]
    Idle,
    /// The other replicas have gone on, and serve a request.
    Busy,
    /// The other replicas have started, and have no new entry yet. `after` and `restarts` do not
    /// apply.
    Early,
}

/// The share of runs with a fork among those whose disks lose nothing, in parts per million.
const FORK_PPM: u32 = 120_000;

/// Changes a drawn run, if the seed has such a run.
pub(super) fn draw(mut scenario: Scenario) -> Scenario {
    let stream = &mut scenario.seed.stream("fork");
    if epilogue::is_possible(&scenario) && stream.chance_ppm(FORK_PPM) {
        let [before, after] = [(); 2].map(|()| Branch::draw(stream));
        let keeper =
            u8::try_from(stream.below(scenario.cluster.replicas.into())).expect("a replica");
        let restarts = stream.chance_ppm(400_000);
        let meeting =
            *stream.pick_weighted(&[(2, Meeting::Idle), (2, Meeting::Busy), (1, Meeting::Early)]);
        scenario.cluster.fork = Some(Fork { keeper, before, after, restarts, meeting });
    }
    scenario
}

impl Run<'_> {
    pub(super) fn run_fork(&mut self, service: &AnyService, fork: Fork) -> Result<(), Ended> {
        let (keeper, all) = (NodeIndex::new(fork.keeper), self.core);
        let others = all.difference(NodeSet::only(keeper));
        let clients = NodeSet::first(self.driver.world.setup().nodes).difference(all);
        let mut next = self.monitor().next_operation(0);
        self.begin_phase("disks are copied");
        self.strike(others, |node| Fault::CopyDisk { node });
        self.grow(all, fork.before, &mut next)?;
        // A start knows only of the entries before the last pipeline that they are committed.
        let is_known = u32::from(fork.before.requests) > self.driver.scenario.cluster.pipeline + 1;

        self.begin_phase("old copies of the disks are trusted");
        self.strike(NodeSet::only(keeper), |node| Fault::Isolate { node });
        self.strike(others.union(clients), |nodes| Fault::PowerLoss { nodes });
        // A heartbeat that is still under way would tell the copies what they lack.
        let delay = self.environment().packet_delay;
        self.driver.run_until(self.driver.world.now().plus(delay.times(2)))?;
        others.iter().for_each(|node| self.driver.world.disk_mut().permit_wiping(node));
        self.strike(others, |node| Fault::RestoreDisk { node });
        self.strike(others, |node| Fault::Restart { node });
        if fork.meeting == Meeting::Early {
            return self.meet_early(service, fork.keeper, others);
        }
        self.strike(clients, |node| Fault::Restart { node });
        self.grow(others, fork.after, &mut next)?;
        if fork.restarts && is_known {
            self.restart(keeper);
            self.wait_until("the keeper does not start", |run| {
                run.replica(keeper).is_some_and(|it| it.replica().status() != Status::Recovering)
            })?;
        }

        let kept = self.meet(service, fork.keeper, all.union(clients));
        if fork.meeting == Meeting::Busy {
            let client = NodeIndex::new(self.driver.scenario.cluster.replicas);
            self.driver.world.command(client, Work::Unrecorded(next));
            next += 1;
        }
        self.wait_until("the keeper does not notice the fork", Self::has_any_halted)?;
        self.refuse_loss(service, fork.keeper, kept)?;
        if let Some(evidence) = self.unexpected_halt(keeper, Halt::Forked) {
            let message =
                format!("After a fork, only the replica that returns must halt.\n\n{evidence}");
            return self.broken(FindingKind::Safety, "fork-halt", message);
        }
        self.grow(others, Branch::ONE_REQUEST, &mut next)
    }

    /// The log of the others is a prefix of the keeper's, so no timeline shows the loss. The keeper
    /// may halt, wait, or pass its operations on, but it must keep them.
    fn meet_early(
        &mut self,
        service: &AnyService,
        keeper: u8,
        others: NodeSet,
    ) -> Result<(), Ended> {
        self.come_to_rest(others)?;
        let kept = self.meet(service, keeper, self.core);
        let watched = self.driver.scenario.cluster.timeouts.abandon_view_change.times(8);
        self.driver.run_until(self.driver.world.now().plus(watched))?;
        self.refuse_loss(service, keeper, kept)
    }

    /// Lets `nodes` reach each other. Returns the last entry of the keeper.
    fn meet(&mut self, service: &AnyService, keeper: u8, nodes: NodeSet) -> Result<Header, Halt> {
        self.begin_phase("the keeper meets the others");
        self.monitor_mut().checkers_mut().coverage_mut().count(CoverageMark::LogForked);
        self.driver.stop_faults(nodes);
        self.last_on_disk(service, keeper)
    }

    fn refuse_loss(
        &mut self,
        service: &AnyService,
        keeper: u8,
        kept: Result<Header, Halt>,
    ) -> Result<(), Ended> {
        let left = self.last_on_disk(service, keeper);
        if let (Ok(kept), Ok(left)) = (kept, left) {
            // A keeper that still leads may prepare further entries.
            let journal = self.replica(NodeIndex::new(keeper)).map(|it| it.replica().journal());
            let has_entry = journal.and_then(|it| it.checksum(kept.op)) == Some(kept.checksum);
            if left == kept || left.op > kept.op && has_entry {
                return Ok(());
            }
        }
        let [kept, left] = [kept, left].map(|last| match last {
            Ok(last) => format!("{}, checksum {}", last.op, last.checksum),
            Err(halt) => format!("an error: {halt:?}"),
        });
        let message = format!(
            "A replica has lost operations that no other one has.\n\n\
             its log ended with {kept}\nnow it ends with {left}"
        );
        self.broken(FindingKind::Safety, "fork-kept", message)
    }

    /// The last entry that an operator can take from the disk of a replica.
    fn last_on_disk(&self, service: &AnyService, replica: u8) -> Result<Header, Halt> {
        let configuration = self.driver.scenario.cluster.configuration();
        let me = ReplicaIndex::new(replica);
        let read = reader(self.driver.world.disk(), me);
        vsr_core::salvage(&configuration, me, service.machine(), read).map(|it| it.last)
    }
}
