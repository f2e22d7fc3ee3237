//! In some runs, an operator takes the state from one disk, as after the loss of a majority: with
//! the damage that faults have left on it, and in the middle of any view change or transfer.

use std::panic::{AssertUnwindSafe, catch_unwind};

use protosim_disk::Disk;
use protosim_engine::engine::NodeIndex;
use protosim_engine::run::{Ended, FindingKind};
use vsr_core::configuration::SNAPSHOT_SIZE_LIMIT;
use vsr_core::io::{Effect, Effects, Halt, ReadError, Zone};
use vsr_core::number::{DiskId, ReplicaIndex};
use vsr_core::{Inherited, Salvaged};

use super::phases::Run;
use super::verdict::state_of;
use crate::checkers::CoverageMark;
use crate::cluster::node::node_of;
use crate::cluster::replica::zone_of;
use crate::cluster::service::{AnyService, Machine};

/// The share of runs with a salvage at each moment, in parts per million.
const SALVAGED_PPM: u32 = 50_000;

/// Reads the disk of a replica.
pub(super) fn reader(
    disk: &Disk,
    me: ReplicaIndex,
) -> impl Fn(Zone, u64, &mut [u8]) -> Result<(), ReadError> + Copy {
    move |zone, offset, bytes| {
        if disk.is_unreadable(node_of(me), zone_of(zone), offset, bytes.len()) {
            return Err(ReadError::Unreadable);
        }
        disk.read(node_of(me), zone_of(zone), offset, bytes);
        Ok(())
    }
}

impl Run<'_> {
    /// Salvages a random disk, if the stream called `moment` says so. The run goes on unchanged.
    pub(super) fn salvage(&mut self, service: &AnyService, moment: &str) -> Result<(), Ended> {
        let (scenario, disk) = (self.driver.scenario, self.driver.world.disk());
        let stream = &mut self.driver.seed().stream(moment);
        if !stream.chance_ppm(SALVAGED_PPM) {
            return Ok(());
        }
        let configuration = scenario.cluster.configuration_after_restart();
        let me = *stream.pick(&configuration.replicas().collect::<Vec<_>>());
        if scenario.cluster.foreign == Some(me.get()) {
            return Ok(());
        }
        // Some of the first reads fail, and work when they are repeated.
        let mut failures = stream.below(1 << 8);
        let read = |zone, offset, bytes: &mut [u8]| {
            let fails = failures & 1 == 1;
            failures >>= 1;
            if fails { Err(ReadError::Failed) } else { reader(disk, me)(zone, offset, bytes) }
        };
        let salvage = || vsr_core::salvage(&configuration, me, service.machine(), read);
        let wrong = match catch_unwind(AssertUnwindSafe(salvage)) {
            Err(_) => Some("salvage panics".to_owned()),
            Ok(Err(halt)) if self.explains(me, halt) => None,
            Ok(Err(halt)) => Some(format!("salvage fails ({halt:?}), but no fault justifies that")),
            Ok(Ok(salvaged)) => self
                .wrong_in(me, &salvaged)
                .or_else(|| self.wrong_after_restore(service, me, salvaged)),
        };
        if wrong.is_none() {
            self.make_mistakes(service, me, stream)?;
        }
        if self.monitor().disk_health().damaged_log().contains(node_of(me)) {
            self.monitor_mut()
                .checkers_mut()
                .coverage_mut()
                .count(CoverageMark::DamagedDiskSalvaged);
        }
        let Some(wrong) = wrong else { return Ok(()) };
        let message = format!(
            "The disk of a replica does not give its state back.\n\n{me} has acknowledged or \
             executed {}\n{wrong}",
            self.monitor().checkers().vouched_for(me)
        );
        self.broken(FindingKind::Safety, "salvage", message)
    }

    /// What is wrong with the disk of a new cluster that begins with the salvaged state.
    fn wrong_after_restore(
        &self,
        service: &AnyService,
        me: ReplicaIndex,
        mut salvaged: Salvaged<Machine>,
    ) -> Option<String> {
        let mut configuration = self.driver.scenario.cluster.configuration();
        configuration.snapshot_size_max = SNAPSHOT_SIZE_LIMIT;
        let state =
            Inherited { service: &mut salvaged.service, last: salvaged.last, replaces: true };
        let mut effects = Effects::new();
        vsr_core::format_restored(
            &configuration,
            (me, DiskId::new(1)),
            state,
            &[],
            &[],
            &mut effects,
        )
        .expect("a new disk is blank");
        let mut zones: [Vec<u8>; 4] = Default::default();
        let place = |offset| usize::try_from(offset).expect("the disk fits in memory");
        for effect in effects.as_slice() {
            if let Effect::Write { zone, offset, bytes, .. } = effect {
                let (zone, end) = (&mut zones[*zone as usize], place(*offset) + bytes.len());
                zone.resize(zone.len().max(end), 0);
                zone[place(*offset)..end].copy_from_slice(effects.bytes(bytes.clone()));
            }
        }
        let read = |zone, offset, bytes: &mut [u8]| {
            let written = zones[zone as usize].iter().skip(place(offset));
            bytes.iter_mut().zip(written).for_each(|(to, from)| *to = *from);
            Ok(())
        };
        match vsr_core::salvage(&configuration, me, service.machine(), read) {
            Err(halt) => Some(format!("a cluster that is restored from it halts ({halt:?})")),
            Ok(new) => (state_of(&new.service) != state_of(&salvaged.service)
                || new.last.cluster == salvaged.last.cluster
                || !new.is_member
                || new.last.op < salvaged.last.op
                || new.last.timestamp < salvaged.last.timestamp)
                .then(|| {
                    "a restored cluster has another state or log, no member or the old name"
                        .to_owned()
                }),
        }
    }

    /// Whether the faults of the run explain that nothing can be taken from the disk.
    fn explains(&self, me: ReplicaIndex, halt: Halt) -> bool {
        let (health, node) = (self.monitor().disk_health(), node_of(me));
        let configuration = self.driver.scenario.cluster.configuration();
        halt == Halt::DiskLost && health.is_lost(node, &configuration, self.driver.world.disk())
            || halt == Halt::LogDamaged && health.damaged_log().contains(node)
            || halt == Halt::CheckpointDamaged && health.damaged_checkpoint().contains(node)
            || halt == Halt::Removed && self.driver.scenario.cluster.removal.is_some()
            || halt == Halt::Replaced && self.monitor().checkers().has_old_disk(me)
    }

    /// What is wrong with the result. Corrupt entries may be missing, but not without notice.
    fn wrong_in(&self, me: ReplicaIndex, salvaged: &Salvaged<Machine>) -> Option<String> {
        let (checkers, last) = (self.monitor().checkers(), salvaged.last);
        let needed = checkers.vouched_for(me);
        if salvaged.acknowledged < needed {
            return Some(format!("salvage says that its log ended at {}", salvaged.acknowledged));
        }
        if last.op < needed && !self.monitor().disk_health().damaged_log().contains(node_of(me)) {
            return Some(format!("salvage ends at {}, although no entry is corrupt", last.op));
        }
        let cluster = &self.driver.scenario.cluster;
        let is_right = |node: &NodeIndex| {
            cluster.wrong_state.is_none_or(|it| it.replica != node.number())
                && cluster.foreign != Some(node.number())
        };
        if !is_right(&node_of(me)) || !checkers.is_committed(last.op, last.checksum) {
            return None;
        }
        let running = NodeIndex::first(cluster.replicas).filter(is_right);
        let mut running = running.filter_map(|node| Some(self.replica(node)?.replica()));
        let same = running.find(|replica| replica.commit() == last.op)?;
        (state_of(&salvaged.service) != state_of(same.state_machine().service())).then(|| {
            format!("salvage gives another state after {} than {} has", last.op, same.me())
        })
    }
}
