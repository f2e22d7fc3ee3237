//! Shares out long lists of targets, such as round trips, among a few seeds.

use super::plan::small;

/// Targets that get their faults in one run, with what they have in common.
pub(crate) type Batch<'a, Key, Target> = (Key, Vec<&'a Target>);

/// Splits each list into batches: about `count` in all, unless they would exceed `size_max`.
/// Successive batches alternate between the lists.
pub(crate) fn split<'a, Key: Copy, Target>(
    lists: &[Batch<'a, Key, Target>],
    count: usize,
    size_max: usize,
) -> Vec<Batch<'a, Key, Target>> {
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
    batches
}

/// The entry with this index in a list that starts over at its end. `None` if it is empty.
pub(crate) fn nth<T>(mut list: Vec<T>, index: u64) -> Option<T> {
    let position = index.checked_rem(list.len() as u64)?;
    Some(list.swap_remove(small(position) as usize))
}
