//! The identities of the simulated cluster and of its disks.

use protosim_engine::engine::{Incarnation, NodeIndex, Seed};
use vsr_core::header::{Disks, Header};
use vsr_core::number::{ClusterId, DiskId, ViewNumber};

/// The first disks of all replicas. Identities are random, so about half of the later ones are
/// greater.
pub const FIRST_DISKS: Disks = {
    const fn disk(replica: u64) -> DiskId {
        DiskId::new(1 << 63 | replica)
    }
    [disk(0), disk(1), disk(2), disk(3), disk(4), disk(5), disk(6)]
};

/// The root of a log whose cluster was founded before the run.
#[must_use]
pub fn root() -> Header {
    Header::found(ViewNumber::ZERO, FIRST_DISKS)
}

/// The cluster that a new client process remembers: see
/// [`Workload::strangers_ppm`](super::workload::Workload::strangers_ppm).
#[must_use]
pub fn remembered_cluster(seed: Seed, strangers_ppm: u32) -> ClusterId {
    let stream = &mut seed.stream("remembered cluster");
    if !stream.chance_ppm(strangers_ppm) {
        root().cluster
    } else if stream.chance_ppm(500_000) {
        Header::found(ViewNumber::new(1), FIRST_DISKS).cluster
    } else {
        ClusterId::NONE
    }
}

/// The disk with which the process `next` of a node starts, after the disk before was lost.
#[must_use]
pub fn new_disk(seed: Seed, node: NodeIndex, next: Incarnation) -> DiskId {
    let nth = u64::from(node.number()) << 32 | u64::from(next.number());
    DiskId::new(seed.derive("disk", nth).number())
}
