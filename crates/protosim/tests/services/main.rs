//! Rust services in `cargo test`: what they find on their machines, and what their tests report.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#![expect(clippy::disallowed_methods, reason = "ordinary services have threads, and sleep")]

mod counter;
mod failures;
mod ordinary;
mod properties;
mod refusals;

use std::convert::Infallible;

use protosim::Failed;
use protosim::service::{self, Machine, Main, Test};

/// A test of one server without clients.
fn alone<S: Main<M>, M>(server: impl Fn(Machine) -> S + Send + Sync + 'static) -> Test {
    service::test(server, |_, ()| Ok::<_, Infallible>(())).no_clients().shrink_runs(20)
}

#[track_caller]
fn assert_reports(failed: &Failed, parts: &[&str]) {
    for part in parts {
        assert!(failed.text.contains(part), "no {part:?} in: {failed}");
    }
}

fn rest() -> ! {
    loop {
        std::thread::park();
    }
}
