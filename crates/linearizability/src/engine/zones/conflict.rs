//! Finds contradictions between values.

use super::assign::Assignment;
use super::{Block, Clusters, Core};
use crate::engine::problem::Problem;
use crate::{RegisterStep, RegisterView};

/// Sorts blocks in an order that preserves real time, or finds two that have none.
///
/// The zone of a block lies between its earliest return and its latest call. It is a forward zone
/// if the return comes first. Two overlapping forward zones are a contradiction, and so is a
/// backward zone inside a forward one. There are no other contradictions, so a comparison of zone
/// ends decides.
pub(super) fn sort_blocks(mut blocks: Vec<Block>) -> Result<Vec<Block>, Core> {
    blocks.sort_unstable_by_key(|block| (block.start(), block.is_forward(), block.first));
    let forward: Vec<&Block> = blocks.iter().filter(|block| block.is_forward()).collect();
    for pair in forward.windows(2) {
        if pair[1].returned.0 < pair[0].called.0 {
            return Err(conflict(pair[0], pair[1]));
        }
    }
    let mut next = 0;
    for block in blocks.iter().filter(|block| !block.is_forward()) {
        while next < forward.len() && forward[next].returned.0 < block.called.0 {
            next += 1;
        }
        // Forward zones don't overlap, so the last one that starts before this block also ends
        // last.
        if let Some(zone) = next.checked_sub(1).map(|last| forward[last])
            && block.returned.0 < zone.called.0
        {
            return Err(conflict(zone, block));
        }
    }
    Ok(blocks)
}

fn conflict(first: &Block, second: &Block) -> Core {
    vec![first.returned.1, first.called.1, second.returned.1, second.called.1]
}

/// Finds a failed swap whose expected value was in the register during its whole interval.
pub(super) fn refute_not_seen(
    problem: &Problem,
    view: &RegisterView,
    assignment: &Assignment,
    clusters: &Clusters,
) -> Result<(), Core> {
    let evasive = |(operation, step): (u32, &RegisterStep)| match step {
        RegisterStep::ReadNot(value) if assignment.kept[operation as usize] => {
            Some((operation, *value))
        }
        RegisterStep::ReadNot(_)
        | RegisterStep::Nothing
        | RegisterStep::Read(_)
        | RegisterStep::Write(_)
        | RegisterStep::Swap { .. } => None,
    };
    let evasive: Vec<(u32, u32)> = (0_u32..).zip(&view.steps).filter_map(evasive).collect();
    if evasive.is_empty() {
        return Ok(());
    }
    let mut zones: Vec<(u32, i64, i64, u32, u32)> = Vec::with_capacity(clusters.clusters.len());
    for cluster in &clusters.clusters {
        let value = cluster
            .writer
            .map_or(Some(view.initial), |writer| super::writes(view.steps[writer as usize]));
        let (mut returned, mut called) = (cluster.returned, cluster.called);
        if let Some(swap) = cluster.successor {
            // This operation read the value, so the register had it after its call.
            returned = returned.min((problem.returned[swap as usize], swap));
            called = called.max((problem.call[swap as usize], swap));
        }
        if let Some(value) = value
            && returned.0 < called.0
        {
            zones.push((value, returned.0, called.0, returned.1, called.1));
        }
    }
    zones.sort_unstable();
    for (reader, value) in evasive {
        let (call, returned) = (problem.call[reader as usize], problem.returned[reader as usize]);
        // Overlapping zones of one value are refuted elsewhere. So the last zone that starts before
        // the call decides.
        let end = zones.partition_point(|zone| (zone.0, zone.1) < (value, call));
        if let Some(zone) = end.checked_sub(1).map(|last| zones[last])
            && zone.0 == value
            && returned < zone.2
        {
            return Err(vec![reader, zone.3, zone.4]);
        }
    }
    Ok(())
}
