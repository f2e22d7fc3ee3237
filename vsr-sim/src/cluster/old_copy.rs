//! Old copies of a disk.

use vsr_core::configuration::Configuration;
use vsr_core::header::{HEADER_SIZE, Header};
use vsr_core::io::Zone;
use vsr_core::number::OpNumber;
use vsr_core::superblock::{COPIES, Superblock};

use super::node::node_of;
use super::replica::zone_of;
use protosim_engine::engine::{Disk, DiskContent, NodeIndex};

/// Whether every other replica must notice that the disk of `node` has gone back to this copy.
///
/// It must if it has durably seen a later start, a later view or a longer log of the same disk than
/// the copy has. A replica without such a memory may count votes of the old copy, and the cluster
/// may lose operations.
pub(super) fn must_be_noticed(
    configuration: &Configuration,
    disk: &Disk,
    node: NodeIndex,
    copy: &DiskContent,
) -> bool {
    let superblock = zone_of(Zone::Superblock);
    let size = usize::try_from(Superblock::copy_size(configuration)).expect("a few sectors");
    let Some((_, _, bytes)) =
        copy.iter().find(|(zone, offset, _)| (*zone, *offset) == (superblock, 0))
    else {
        return false;
    };
    let copies = (0..COPIES).zip(bytes.chunks(size));
    let versions = copies.filter_map(|(copy, bytes)| Superblock::decode(copy, bytes));
    let Some(old) = versions.max_by_key(|version| version.sequence) else { return false };
    let end = log_end(copy).max(old.op).max(old.checkpoint_op());
    let mut others = configuration.replicas().map(node_of).filter(|other| *other != node);
    others.all(|other| {
        (0..COPIES).all(|copy| {
            let mut bytes = vec![0; size];
            disk.read_pristine(other, superblock, u64::from(copy) * size as u64, &mut bytes);
            Superblock::decode(copy, &bytes).is_some_and(|version| {
                let seen = version.peers[node.index()];
                let is_later = seen.start.number() > old.incarnation.get()
                    || (seen.view, seen.op) > (old.view, end);
                seen.disk == old.disk && is_later
            })
        })
    })
}

/// The greatest operation in the rings of a copy.
fn log_end(copy: &DiskContent) -> OpNumber {
    let rings = [zone_of(Zone::Headers), zone_of(Zone::Prepares)];
    let parts = copy.iter().filter(|(zone, _, _)| rings.contains(zone));
    let headers =
        parts.flat_map(|(_, _, bytes)| bytes.chunks_exact(HEADER_SIZE)).filter_map(Header::decode);
    headers.map(|header| header.op).max().unwrap_or_default()
}
