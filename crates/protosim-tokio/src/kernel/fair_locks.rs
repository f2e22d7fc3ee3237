//! Makes the locks of `parking_lot` equal in all runs. tokio uses them with its feature `full`.
//!
//! Now and then, such a lock goes to the thread that waits for it. A clock in a static variable
//! decides when, so the order would depend on earlier runs. This clock starts in the far future,
//! and the moment never comes.

use std::sync::{Barrier, Once};
use std::thread;

use crate::sys::clock::in_far_future;

/// The clock starts again when the process has more threads than ever.
const THREADS: usize = 128;

/// Starts the clock, once for the whole process.
pub(crate) fn prepare() {
    static PREPARED: Once = Once::new();
    PREPARED.call_once(|| {
        let all_are_there = Barrier::new(THREADS);
        thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(|| {
                    in_far_future(register);
                    all_are_there.wait();
                });
            }
        });
    });
}

/// Lets `parking_lot` know this thread.
fn register() {
    let key = (&raw const THREADS_KEY).addr();
    // SAFETY: no other code uses the key, and the thread does not park.
    unsafe {
        parking_lot_core::park(
            key,
            || false,
            || {},
            |_, _| {},
            parking_lot_core::DEFAULT_PARK_TOKEN,
            None,
        );
    }
}

static THREADS_KEY: u8 = 0;
