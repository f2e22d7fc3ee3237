//! Time and randomness. Only this file asks the operating system for them.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use vsr_core::time;

/// A monotonic clock for a replica or a client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock(Instant);

impl Clock {
    pub(crate) fn start() -> Self {
        Self(Instant::now())
    }

    pub(crate) fn now(&self) -> time::Instant {
        time::Instant::from_ns(nanoseconds(self.0.elapsed()))
    }

    /// The time from now to `deadline`. Zero if it has passed.
    pub(crate) fn until(&self, deadline: time::Instant) -> Duration {
        Duration::from_nanos(deadline.since(self.now()).as_ns())
    }
}

/// Nanoseconds since 1970. The median of all replicas is the time of the log.
pub(crate) fn wall_clock() -> u64 {
    nanoseconds(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn nanoseconds(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}

/// A random number of the operating system.
///
/// # Panics
///
/// When the operating system has none.
pub(crate) fn random() -> u128 {
    let half = || u128::from(getrandom::u64().expect("the operating system has random numbers"));
    half() << 64 | half()
}

/// A random number for a seed or an identity.
pub(crate) fn seed() -> u64 {
    getrandom::u64().expect("the operating system has random numbers")
}
