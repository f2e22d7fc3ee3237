//! The size of the state, for `INFO` and the metrics.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use metrics::gauge;

use crate::store::Store;

/// The figures of this node's replica. Keys that are due count until an operation removes them.
#[derive(Debug, Default)]
pub(crate) struct Usage {
    keys: AtomicU32,
    bytes: AtomicU32,
}

impl Usage {
    /// Returns the function with which the replica updates the figures.
    pub(crate) fn observer(self: Arc<Self>) -> impl FnMut(&Store) {
        let (keys, bytes) = (gauge!("vsr_kv_keys"), gauge!("vsr_kv_state_bytes"));
        move |store| {
            let figures =
                [(&self.keys, &keys, store.key_count()), (&self.bytes, &bytes, store.size())];
            for (figure, gauge, value) in figures {
                let value = u32::try_from(value).unwrap_or(u32::MAX);
                figure.store(value, Ordering::Relaxed);
                gauge.set(value);
            }
        }
    }

    pub(crate) fn keys(&self) -> u32 {
        self.keys.load(Ordering::Relaxed)
    }

    pub(crate) fn bytes(&self) -> u32 {
        self.bytes.load(Ordering::Relaxed)
    }
}
