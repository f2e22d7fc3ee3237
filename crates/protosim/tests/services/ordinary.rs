//! What ordinary services do with their process. `protosim-linux` tests the calls themselves.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use protosim::Span;
use protosim::service::{FaultKind, Machine, Servers, Test};
use tokio::signal::unix::{SignalKind, signal};

use crate::{alone, rest};

/// Each server shows `ok` after each of its starts.
fn succeeds(test: Test) {
    let all_ok = |servers: Servers<'_>| {
        let results: Vec<_> = servers.shown("result").collect();
        results
            .iter()
            .all(|it| *it == Some("ok"))
            .then_some(())
            .ok_or_else(|| format!("{results:?}"))
    };
    test.eventually("succeeds", Span::from_secs(5), all_ok).seeds(0..5).run();
}

#[test]
fn each_process_has_its_own_statics() {
    static STARTS: AtomicU32 = AtomicU32::new(0);
    let serve = |me: Machine| -> () {
        assert_eq!(STARTS.fetch_add(1, Ordering::Relaxed), 0);
        me.show("result", "ok");
        rest()
    };
    succeeds(alone(serve).servers(3));
}

#[test]
fn main_keeps_its_own_runtime() {
    #[tokio::main]
    async fn serve(me: Machine) -> io::Result<()> {
        tokio::spawn(async { tokio::task::block_in_place(|| std::fs::metadata("/")) }).await??;
        me.show("result", "ok");
        std::future::pending().await
    }
    succeeds(alone(serve));
}

#[test]
fn thread_that_spins_lets_others_run() {
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    succeeds(alone(|me| -> () {
        let spinner = std::thread::spawn(|| {
            while !IS_DONE.load(Ordering::Acquire) {
                std::hint::spin_loop();
            }
        });
        std::thread::sleep(Duration::from_millis(1));
        IS_DONE.store(true, Ordering::Release);
        spinner.join().unwrap();
        me.show("result", "ok");
        rest()
    }));
}

#[test]
fn planned_restart_sends_sigterm() {
    let serve = |me: Machine| async move {
        signal(SignalKind::terminate())?.recv().await;
        me.show("state", "stopping");
        io::Result::Ok(())
    };
    let stops = |servers: Servers<'_>| servers.shown("state").any(|it| it == Some("stopping"));
    alone(serve).faults([FaultKind::Terminate]).sometimes("stops", stops).seeds(0..5).run();
}
