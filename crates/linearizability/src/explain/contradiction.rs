//! Finds a small set of operations that contradict each other.

use super::local::{Local, Path};
use crate::Resource;
use crate::engine::Meter;
use crate::engine::space::Space;

/// The largest set that the search tries.
const KEPT_MAX: usize = 48;

/// Finds a small contradictory set with the last one of `returns`, which are completed operations
/// by time of return. `None` if there is none within [`KEPT_MAX`] operations.
///
/// The set starts with that operation. While it has an order, that order violates operations
/// outside the set. The latest one is added. At the end, unnecessary operations are removed.
pub(super) fn find<S: Space>(
    local: &mut Local<'_, S>,
    returns: &[u32],
    meter: &mut Meter<'_>,
) -> Result<Option<Vec<u32>>, Resource> {
    let Some((&last, earlier)) = returns.split_last() else { return Ok(None) };
    let mut kept = vec![last];
    while let Some(path) = local.run(&kept, meter, None)? {
        let Some(next) = violated(local, earlier, &kept, &path) else { return Ok(None) };
        if kept.len() == KEPT_MAX {
            return Ok(None);
        }
        let place = kept.partition_point(|&other| other < next);
        kept.insert(place, next);
    }
    reduce(local, kept, last, meter).map(Some)
}

/// Removes operations from a contradictory set while it stays contradictory. `last` stays.
pub(super) fn reduce<S: Space>(
    local: &mut Local<'_, S>,
    mut kept: Vec<u32>,
    last: u32,
    meter: &mut Meter<'_>,
) -> Result<Vec<u32>, Resource> {
    let mut place = 0;
    while place < kept.len() {
        let operation = kept.remove(place);
        if operation == last || local.run(&kept, meter, None)?.is_some() {
            kept.insert(place, operation);
            place += 1;
        }
    }
    Ok(kept)
}

/// The latest operation that `path` ignores or repeats.
fn violated<S: Space>(
    local: &mut Local<'_, S>,
    returns: &[u32],
    kept: &[u32],
    path: &Path,
) -> Option<u32> {
    let is_kept = |operation: &u32| kept.binary_search(operation).is_ok();
    let mut used: Vec<u32> =
        path.operations.iter().copied().filter(|operation| !is_kept(operation)).collect();
    used.sort_unstable();
    let twice = used.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0]);
    let gaps = Gaps::new(local, path);
    let candidates = || returns.iter().rev().copied().filter(|operation| !is_kept(operation));
    let until = kept.iter().map(|&operation| local.problem.returned[operation as usize]);
    let until = until.filter(|&returned| returned < i64::MAX).max();
    let called = local.problem.call.partition_point(|&call| Some(call) <= until);
    let called = u32::try_from(called).expect("a history is indexed in 31 bits");
    twice
        .or_else(|| {
            candidates().find(|&operation| {
                used.binary_search(&operation).is_err() && !gaps.fit(local, path, operation)
            })
        })
        .or_else(|| used.last().copied())
        .or_else(|| candidates().next())
        // An operation that has not returned yet can happen only once.
        .or_else(|| (0..called).rev().find(|operation| !is_kept(operation)))
}

/// The gaps between the operations of a path.
struct Gaps {
    /// The latest call before each gap, and the earliest return after it.
    called: Vec<i64>,
    returned: Vec<i64>,
}

impl Gaps {
    fn new<S: Space>(local: &Local<'_, S>, path: &Path) -> Self {
        let count = path.operations.len() + 1;
        let (mut called, mut returned) = (vec![i64::MIN; count], vec![i64::MAX; count]);
        for (gap, &operation) in path.operations.iter().enumerate() {
            called[gap + 1] = called[gap].max(local.problem.call[operation as usize]);
        }
        for (gap, &operation) in path.operations.iter().enumerate().rev() {
            returned[gap] = returned[gap + 1].min(local.problem.returned[operation as usize]);
        }
        Self { called, returned }
    }

    /// Whether the operation may have happened in some gap, as far as the path shows.
    fn fit<S: Space>(&self, local: &mut Local<'_, S>, path: &Path, operation: u32) -> bool {
        let index = operation as usize;
        let (call, returned) = (local.problem.call[index], local.problem.returned[index]);
        let start = self.returned.partition_point(|&returned| returned < call);
        let end = self.called.partition_point(|&called| called <= returned);
        let class = local.space.class(index);
        let (mut next, mut later) = (Vec::new(), Vec::new());
        (start..end).any(|gap| {
            next.clear();
            local.space.step(path.states[gap], class, &mut next);
            next.iter().any(|&after| {
                // The next operation may overwrite it.
                after == path.states[gap]
                    || path.operations.get(gap).is_some_and(|&follower| {
                        later.clear();
                        let class = local.space.class(follower as usize);
                        local.space.step(after, class, &mut later);
                        later.contains(&path.states[gap + 1])
                    })
            })
        })
    }
}
