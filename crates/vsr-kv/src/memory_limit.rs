//! The largest state. Each operation carries it, so all replicas apply the same limit.
//!
//! A node needs disk space for two checkpoints of the state, and reserves it at the start. If the
//! volume is too small, the limit is lower than `--memory-max`. So clients can still read and
//! delete, and no node ends because its volume is full.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use metrics::gauge;
use vsr_node::storage::Room;

use crate::limits::Limits;
use crate::store::RESULT_SIZE_MAX;

/// The pause between two attempts to reserve the rest.
const PAUSE: Duration = Duration::from_secs(5);

/// The current limit in bytes.
#[derive(Clone, Debug)]
pub(crate) struct MemoryLimit(Arc<AtomicU64>);

/// The sizes of the state and of its checkpoints.
#[derive(Clone, Copy, Debug)]
struct Sizes {
    state: u64,
    /// The last result of each session is in both checkpoints.
    results: u64,
}

impl Sizes {
    const fn of(limits: &Limits) -> Self {
        let results = 2 * RESULT_SIZE_MAX as u64 * limits.sessions_max as u64;
        Self { state: (limits.memory_max as u64) << 20, results }
    }

    /// The space for two checkpoints. Pages are rounded up to sectors, and leave gaps.
    const fn disk(&self) -> u64 {
        self.state / 2 * 5 + self.results
    }

    /// The largest state with two checkpoints in `disk` bytes.
    fn state_in(&self, disk: u64) -> u64 {
        self.state.min(disk.saturating_sub(self.results) / 5 * 2)
    }
}

impl MemoryLimit {
    /// Reserves the space. If some is missing, a task tries it again until the volume has more.
    pub(crate) fn start(limits: &Limits, room: Room) -> Self {
        let sizes = Sizes::of(limits);
        let limit = Self(Arc::new(AtomicU64::new(sizes.state)));
        if !limit.update(sizes, &room) {
            let limit = limit.clone();
            tokio::spawn(async move {
                while !limit.update(sizes, &room) {
                    tokio::time::sleep(PAUSE).await;
                }
            });
        }
        limit
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Returns whether there is enough space.
    fn update(&self, sizes: Sizes, room: &Room) -> bool {
        let state = match room.reserve(sizes.disk()) {
            Ok(disk) => sizes.state_in(disk),
            Err(error) => {
                tracing::warn!(%error, "cannot reserve disk space for checkpoints");
                sizes.state
            }
        };
        let before = self.0.swap(state, Ordering::Relaxed);
        gauge!("vsr_kv_state_max_bytes").set(u32::try_from(state).unwrap_or(u32::MAX));
        let (was_enough, is_enough) = (before == sizes.state, state == sizes.state);
        if was_enough && !is_enough {
            let (wanted, state) = (sizes.state >> 20, state >> 20);
            tracing::warn!(
                "the volume has too little space for --memory-max {wanted}. Writes fail with OOM \
                 when the state has {state} MiB"
            );
        } else if is_enough && !was_enough {
            tracing::info!("the volume has enough space for --memory-max now");
        }
        is_enough
    }
}
