//! The fault budget: the bytes on each disk that faults may corrupt. It is fixed before a run
//! begins.
//!
//! The budget leaves a correct cluster enough intact copies to recover:
//!
//! * A committed operation is durable on a replication quorum. Fewer disks than a quorum may
//!   corrupt their copy of it.
//! * A checkpoint holds many operations. Where a replica's checkpoints may be corrupt, this disk
//!   counts for every operation.
//! * The log has two rings: headers and prepares. For each operation, only one ring of a disk may
//!   be corrupt, so that the other ring proves that the operation was written.
//! * One copy of each superblock may be corrupt.
//!
//! The headers of several operations share one sector. So the budget is drawn for groups of slots
//! whose headers lie in the same sector.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vsr_core::configuration::Configuration;
use vsr_core::header::HEADER_SIZE;
use vsr_core::io::Zone;
use vsr_core::superblock::{COPIES, Superblock};

use super::node::node_of;
use super::replica::zone_of;
use protosim_disk::{Disk, DiskFaultClass, SECTOR_SIZE};
use protosim_engine::engine::random::{Dice, Keyed};
use protosim_engine::engine::{NodeIndex, NodeSet, Seed};

/// Which stored bytes the faults of a run may corrupt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Budget {
    /// No limit. The author of the fault plan is responsible for what it destroys.
    #[default]
    ByHand,
    /// No corruption. Disks may be slow, and reads and writes may fail.
    Nothing,
    /// The logs of a fixed minority of the replicas.
    Minority,
    /// A minority of the copies of each operation, on different replicas for different operations.
    Scattered,
    /// As `Scattered`, and one replica may lose its whole disk.
    Wiped,
    /// Every copy, by any fault that a checksum detects. The cluster must not return wrong results,
    /// and may halt only if the faults have destroyed data that it needs.
    Beyond,
}

impl Budget {
    /// Whether faults are unlimited.
    #[must_use]
    pub const fn is_by_hand(&self) -> bool {
        matches!(self, Self::ByHand)
    }

    /// Whether a correct cluster survives every fault within this budget.
    #[must_use]
    pub const fn is_within(self) -> bool {
        !matches!(self, Self::Beyond)
    }
}

/// Permits on `disk` the faults that `budget` allows in the run with this seed.
pub fn mark(disk: &mut Disk, budget: Budget, configuration: &Configuration, seed: Seed) {
    let budget_of_run = FaultBudget { configuration, keyed: keyed(seed), disk };
    match budget {
        Budget::ByHand => {}
        Budget::Nothing => budget_of_run.disk.limit(),
        Budget::Minority | Budget::Scattered | Budget::Wiped => budget_of_run.mark_within(budget),
        Budget::Beyond => budget_of_run.mark_all(),
    }
}

/// The replica that may lose its whole disk in the run with this seed, under [`Budget::Wiped`].
pub fn lost_disk(configuration: &Configuration, seed: Seed) -> Option<NodeIndex> {
    wiped(configuration, keyed(seed))
}

fn keyed(seed: Seed) -> Keyed {
    Keyed::new(seed, "budget")
}

fn wiped(configuration: &Configuration, keyed: Keyed) -> Option<NodeIndex> {
    let count = configuration.replica_count;
    let number = keyed.dice(draw::WIPED, 0).up_to(0, u64::from(count) - 1);
    let number = u8::try_from(number).expect("at most seven replicas");
    (count >= 3).then(|| NodeIndex::new(number))
}

struct FaultBudget<'a> {
    configuration: &'a Configuration,
    keyed: Keyed,
    disk: &'a mut Disk,
}

/// Names of the random draws.
mod draw {
    pub(super) const GROUP: u64 = 1;
    pub(super) const COPY: u64 = 2;
    pub(super) const RING: u64 = 3;
    pub(super) const WIPED: u64 = 4;
    pub(super) const CHECKPOINTS: u64 = 5;
}

/// How many headers fit in one sector.
pub const SLOTS_PER_HEADER_SECTOR: u64 = (SECTOR_SIZE / HEADER_SIZE) as u64;

impl FaultBudget<'_> {
    fn mark_within(mut self, budget: Budget) {
        self.disk.limit();
        let is_wiped = budget == Budget::Wiped;
        let wiped = wiped(self.configuration, self.keyed).filter(|_| is_wiped);
        let wiped: NodeSet = wiped.into_iter().collect();
        for node in wiped.iter() {
            self.disk.permit_wiping(node);
        }
        let corrupt_checkpoints = self.corrupt_checkpoints(budget, wiped);
        for group in 0..u64::from(self.configuration.slots).div_ceil(SLOTS_PER_HEADER_SECTOR) {
            let draw = if budget == Budget::Minority { 0 } else { group };
            for node in self.corrupt_logs(draw, wiped, corrupt_checkpoints).iter() {
                let name = group << 8 | u64::from(node.number());
                let ring = match self.keyed.dice(draw::RING, name).up_to(0, 2) {
                    0 => Zone::Headers,
                    _ => Zone::Prepares,
                };
                self.permit_group(
                    node,
                    ring,
                    group,
                    &[DiskFaultClass::Detectable, DiskFaultClass::Silent],
                );
            }
        }
        self.mark_superblocks();
        for node in corrupt_checkpoints.iter() {
            self.permit_checkpoints(node, &[DiskFaultClass::Detectable, DiskFaultClass::Silent]);
        }
    }

    fn permit_checkpoints(&mut self, node: NodeIndex, classes: &[DiskFaultClass]) {
        let size = 2 * u64::from(self.configuration.snapshot_size_max);
        for class in classes {
            self.disk.permit(node, zone_of(Zone::Snapshots), *class, 0..size);
        }
    }

    /// Permits every detectable fault everywhere. Silent faults stay forbidden: no replica could
    /// detect them once all copies are affected.
    fn mark_all(mut self) {
        self.disk.limit();
        for replica in self.configuration.replicas() {
            let node = node_of(replica);
            self.disk.permit_wiping(node);
            for group in 0..u64::from(self.configuration.slots).div_ceil(SLOTS_PER_HEADER_SECTOR) {
                for ring in [Zone::Headers, Zone::Prepares] {
                    self.permit_group(node, ring, group, &[DiskFaultClass::Detectable]);
                }
            }
            let size = u64::from(COPIES) * Superblock::copy_size(self.configuration);
            self.disk.permit(node, zone_of(Zone::Superblock), DiskFaultClass::Detectable, 0..size);
            self.permit_checkpoints(node, &[DiskFaultClass::Detectable]);
        }
    }

    /// The largest number of disks on which one operation may be corrupt: one less than the smaller
    /// quorum.
    fn corrupt_max(&self) -> u8 {
        let quorums = self.configuration.quorums();
        quorums.replication().min(quorums.view_change()) - 1
    }

    /// The replicas whose checkpoints may be corrupt.
    fn corrupt_checkpoints(&self, budget: Budget, wiped: NodeSet) -> NodeSet {
        if budget == Budget::Minority {
            return self.corrupt_logs(0, wiped, NodeSet::EMPTY);
        }
        let dice = self.keyed.dice(draw::CHECKPOINTS, 0);
        let count =
            dice.up_to(u64::from(self.configuration.replica_count), self.room(wiped) as u64);
        let count = usize::try_from(count).expect("at most seven replicas");
        self.shuffled(dice).into_iter().filter(|node| !wiped.contains(*node)).take(count).collect()
    }

    /// The replicas whose copies of a group of operations may be corrupt, without the `wiped` ones.
    /// Replicas with `corrupt_checkpoints` come first, because they count for every operation.
    fn corrupt_logs(&self, group: u64, wiped: NodeSet, corrupt_checkpoints: NodeSet) -> NodeSet {
        let order = self.shuffled(self.keyed.dice(draw::GROUP, group));
        let others = order
            .into_iter()
            .filter(|node| !wiped.contains(*node) && !corrupt_checkpoints.contains(*node));
        corrupt_checkpoints.iter().chain(others).take(self.room(wiped)).collect()
    }

    /// On how many disks an operation may be corrupt in addition to the `wiped` ones.
    fn room(&self, wiped: NodeSet) -> usize {
        let room = u32::from(self.corrupt_max()).saturating_sub(wiped.count());
        usize::try_from(room).expect("at most seven replicas")
    }

    fn shuffled(&self, dice: Dice) -> Vec<NodeIndex> {
        let mut nodes: Vec<NodeIndex> =
            NodeIndex::first(self.configuration.replica_count).collect();
        shuffle(&mut nodes, dice);
        nodes
    }

    fn permit_group(
        &mut self,
        node: NodeIndex,
        ring: Zone,
        group: u64,
        classes: &[DiskFaultClass],
    ) {
        let slot_size = match ring {
            Zone::Headers => HEADER_SIZE as u64,
            Zone::Prepares => self.configuration.prepare_slot_size(),
            Zone::Superblock | Zone::Snapshots => unreachable!("the zone is not a ring"),
        };
        let bytes = group * SLOTS_PER_HEADER_SECTOR * slot_size
            ..(group + 1) * SLOTS_PER_HEADER_SECTOR * slot_size;
        for class in classes {
            self.disk.permit(node, zone_of(ring), *class, bytes.clone());
        }
    }

    /// Permits faults on one copy of each superblock, always the same copy.
    fn mark_superblocks(&mut self) {
        let size = Superblock::copy_size(self.configuration);
        for replica in self.configuration.replicas() {
            let node = node_of(replica);
            let dice = self.keyed.dice(draw::COPY, u64::from(replica.get()));
            let copy = dice.up_to(0, u64::from(COPIES) - 1);
            for class in [DiskFaultClass::Detectable, DiskFaultClass::Silent] {
                let bytes = copy * size..(copy + 1) * size;
                self.disk.permit(node, zone_of(Zone::Superblock), class, bytes);
            }
        }
    }
}

/// Shuffles `nodes`. The order depends on `dice` only.
fn shuffle(nodes: &mut [NodeIndex], dice: Dice) {
    for last in (1..nodes.len()).rev() {
        let other = dice.up_to(last as u64, last as u64);
        nodes.swap(last, usize::try_from(other).expect("at most seven replicas"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protosim_engine::engine::disk::DiskRates;

    const ZONES: usize = 4;

    fn disk(budget: Budget, configuration: &Configuration, seed: u64) -> Disk {
        let rates = DiskRates::default();
        let mut disk = Disk::new(Seed::new(seed), configuration.replica_count, ZONES, rates);
        mark(&mut disk, budget, configuration, Seed::new(seed));
        disk
    }

    fn permits_any(disk: &Disk, node: NodeIndex, zone: Zone, offset: u64) -> bool {
        let both = [DiskFaultClass::Detectable, DiskFaultClass::Silent]
            .map(|one| disk.permits(node, zone_of(zone), one, offset));
        both.contains(&true)
    }

    /// Counts the disks of each operation that may corrupt the log entry or the checkpoint that
    /// contains it.
    #[test]
    fn every_operation_keeps_an_intact_copy_and_every_disk_an_intact_ring() {
        for (count, most) in [(1, 0), (2, 1), (3, 1), (4, 2), (5, 2), (6, 3), (7, 3)] {
            let configuration = Configuration::of(count);
            let slot_size = configuration.prepare_slot_size();
            for budget in [Budget::Minority, Budget::Scattered, Budget::Wiped] {
                let mut affected = NodeSet::EMPTY;
                for seed in 0..20 {
                    let mut disk = disk(budget, &configuration, seed);
                    let wiped: NodeSet =
                        NodeIndex::first(count).filter(|node| disk.wipe(*node)).collect();
                    let mut slots = NodeSet::EMPTY;
                    for slot in 0..u64::from(configuration.slots) {
                        let mut corrupt = wiped;
                        for node in NodeIndex::first(count) {
                            if permits_any(&disk, node, Zone::Snapshots, 0) {
                                corrupt.insert(node);
                            }
                            let header = permits_any(&disk, node, Zone::Headers, slot * 256);
                            let prepare =
                                permits_any(&disk, node, Zone::Prepares, slot * slot_size);
                            assert!(!(header && prepare), "{count} {budget:?} {seed} {slot}");
                            if header || prepare {
                                corrupt.insert(node);
                            }
                        }
                        assert!(corrupt.count() <= most, "{count} {budget:?} {seed} {slot}");
                        slots = slots.union(corrupt);
                    }
                    if budget == Budget::Minority {
                        assert_eq!(slots.count(), most);
                    }
                    affected = affected.union(slots);
                }
                let expected = if most == 0 { 0 } else { u32::from(count) };
                assert_eq!(affected.count(), expected, "all replicas are affected over the seeds");
            }
        }
    }

    #[test]
    fn one_copy_of_each_superblock_may_be_corrupt() {
        let configuration = Configuration::of(3);
        let disk = disk(Budget::Scattered, &configuration, 1);
        let size = Superblock::copy_size(&configuration);
        for node in NodeIndex::first(3) {
            let copies = (0..u64::from(COPIES))
                .filter(|copy| permits_any(&disk, node, Zone::Superblock, copy * size))
                .count();
            assert_eq!(copies, 1);
        }
    }

    #[test]
    fn checkpoints_of_less_than_a_quorum_may_be_corrupt() {
        for (count, most) in [(1, 0), (2, 1), (3, 1), (5, 2)] {
            let configuration = Configuration::of(count);
            let (mut affected, mut counts) = (NodeSet::EMPTY, Vec::new());
            for seed in 0..40 {
                let disk = disk(Budget::Scattered, &configuration, seed);
                let corrupt: NodeSet = NodeIndex::first(count)
                    .filter(|node| permits_any(&disk, *node, Zone::Snapshots, 0))
                    .collect();
                counts.push(corrupt.count());
                affected = affected.union(corrupt);
            }
            counts.sort_unstable();
            counts.dedup();
            let expected: Vec<u32> = (0..=most).collect();
            assert_eq!(counts, expected, "from none to the maximum");
            assert_eq!(affected.count(), if most == 0 { 0 } else { u32::from(count) });
        }
    }

    #[test]
    fn beyond_permits_all_detectable_faults_and_no_silent_ones() {
        let configuration = Configuration::of(3);
        let disk = disk(Budget::Beyond, &configuration, 1);
        for node in NodeIndex::first(3) {
            for zone in [Zone::Superblock, Zone::Headers, Zone::Prepares, Zone::Snapshots] {
                assert!(disk.permits(node, zone_of(zone), DiskFaultClass::Detectable, 4096));
                assert!(!disk.permits(node, zone_of(zone), DiskFaultClass::Silent, 4096));
            }
        }
    }
}
