//! Shares out a long list of round trips among a few seeds.

use protosim_cluster::round_trips::RoundTrip;

use super::plan::small;

/// Round trips that get their faults in one run, with what they have in common.
pub(crate) type Batch<'a, T> = (T, Vec<&'a RoundTrip>);

/// Splits each list into batches: about `count` in all, unless they would exceed `size_max`.
/// Successive indexes alternate between the lists, and start over after the last batch.
pub(crate) fn nth_batch<'a, T: Copy>(
    lists: &[Batch<'a, T>],
    count: usize,
    size_max: usize,
    index: u64,
) -> Option<Batch<'a, T>> {
    let total = |size| lists.iter().map(|(_, list)| list.len().div_ceil(size)).sum::<usize>();
    let size = (1..size_max).find(|size| total(*size) <= count).unwrap_or_else(|| size_max.max(1));

    let mut batches = Vec::new();
    for offset in 0..total(size) {
        for (key, list) in lists {
            // Neighbors are steps of the same work, so they go to different batches.
            let stride = list.len().div_ceil(size);
            if offset < stride {
                batches.push((*key, list.iter().copied().skip(offset).step_by(stride).collect()));
            }
        }
    }
    let position = index.checked_rem(batches.len() as u64)?;
    Some(batches.swap_remove(small(position) as usize))
}
