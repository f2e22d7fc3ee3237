//! The limit for the requests and replies that wait in all connections together.
//!
//! When they exceed it, the connection with the most is closed, as with `maxmemory-clients` in
//! Redis.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use metrics::{counter, gauge};
use tokio::sync::Notify;

/// Sizes are rounded down to a multiple of this, so most requests need no lock.
const UNIT: usize = 16 << 10;

#[derive(Debug)]
pub(crate) struct ClientMemory {
    /// In bytes.
    max: usize,
    shares: Mutex<Shares>,
}

#[derive(Debug, Default)]
struct Shares {
    total: usize,
    /// The keys are the size and the number of a connection.
    by_size: BTreeMap<(usize, i64), Arc<Notify>>,
}

/// The memory of one connection. Dropping it returns the memory.
#[derive(Debug)]
pub(crate) struct Share<'a> {
    memory: &'a ClientMemory,
    id: i64,
    size: usize,
    evicted: Arc<Notify>,
}

impl ClientMemory {
    pub(crate) fn new(max: usize) -> Self {
        counter!("vsr_kv_evicted_clients_total").increment(0);
        gauge!("vsr_kv_client_memory_bytes").set(0);
        Self { max, shares: Mutex::default() }
    }

    /// The share of connection `id`, and a future that is complete when the connection must end.
    pub(crate) fn share(&self, id: i64) -> (Share<'_>, impl Future<Output = ()> + use<>) {
        let evicted = Arc::new(Notify::new());
        (
            Share { memory: self, id, size: 0, evicted: Arc::clone(&evicted) },
            evicted.notified_owned(),
        )
    }
}

impl Share<'_> {
    /// States that the connection holds `size` bytes. This may evict any connection.
    pub(crate) fn set(&mut self, size: usize) {
        let size = size / UNIT * UNIT;
        let before = std::mem::replace(&mut self.size, size);
        if before == size {
            return;
        }
        let mut shares = self.memory.shares.lock().unwrap_or_else(PoisonError::into_inner);
        if before > 0 && shares.by_size.remove(&(before, self.id)).is_none() {
            // An evicted connection runs on until its next wait. It must not count again.
            self.size = before;
            return;
        }
        shares.total -= before;
        if size > 0 {
            shares.by_size.insert((size, self.id), Arc::clone(&self.evicted));
            shares.total += size;
        }
        while shares.total > self.memory.max
            && let Some(((size, client), evicted)) = shares.by_size.pop_last()
        {
            shares.total -= size;
            evicted.notify_one();
            counter!("vsr_kv_evicted_clients_total").increment(1);
            tracing::warn!(client, size, "closing a client: --client-memory-max is reached");
        }
        gauge!("vsr_kv_client_memory_bytes").set(u32::try_from(shares.total).unwrap_or(u32::MAX));
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicted_connection_does_not_count_again() {
        let memory = ClientMemory::new(4 * UNIT);
        let (mut share, _) = memory.share(1);
        share.set(5 * UNIT);
        share.set(2 * UNIT);
        assert_eq!(memory.shares.lock().unwrap().total, 0);
    }
}
