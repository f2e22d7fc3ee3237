//! Enforces a time limit by cancelling the runs that overstay it.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use protosim_engine::run::{Cancellation, Runs};

/// How late a limit may be noticed.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Does `work`. Once the time `is_over`, these `runs` are cancelled until it returns.
pub fn enforce<T>(
    cancellation: &Cancellation,
    runs: Runs,
    is_over: &(dyn Fn() -> bool + Sync),
    work: impl FnOnce() -> T,
) -> T {
    thread::scope(|scope| {
        // Nothing is sent. The channel closes when the work ends, even by a panic.
        let (_working, ended) = channel::<()>();
        let mut guard = is_over().then(|| cancellation.cancel(runs));
        scope.spawn(move || {
            while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if guard.is_none() && is_over() {
                    guard = Some(cancellation.cancel(runs));
                }
            }
        });
        work()
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

    use super::*;

    #[test]
    fn runs_are_cancelled_from_the_limit_to_the_end_of_the_work() {
        let cancellation = Cancellation::default();
        let is_over = AtomicBool::new(false);
        enforce(&cancellation, Runs::Trials, &|| is_over.load(SeqCst), || {
            assert!(!cancellation.covers(Runs::Trials));
            is_over.store(true, SeqCst);
            while !cancellation.covers(Runs::Trials) {
                thread::yield_now();
            }
            assert!(!cancellation.covers(Runs::Search));
        });
        assert!(!cancellation.covers(Runs::Trials));
    }
}
