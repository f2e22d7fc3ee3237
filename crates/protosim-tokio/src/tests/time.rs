//! Clocks and timers.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "a service reads clocks")]

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use tokio::time::{interval, sleep};

use super::run;

#[test]
fn clocks_follow_the_simulation() {
    run(1, |_| {
        Box::pin(async {
            let (start, wall) = (Instant::now(), SystemTime::now());
            assert_eq!(wall.duration_since(UNIX_EPOCH).unwrap().as_secs(), 1_767_225_600);
            sleep(Duration::from_secs(3)).await;
            let pause = Duration::from_secs(3)..Duration::from_millis(3_002);
            assert!(pause.contains(&start.elapsed()), "{:?}", start.elapsed());
            assert!(pause.contains(&wall.elapsed().unwrap()));
            let mut ticks = interval(Duration::from_millis(10));
            for _ in 0..100 {
                ticks.tick().await;
            }
            assert!(start.elapsed() < Duration::from_secs(5));
            Ok(())
        })
    });
}

#[test]
fn loop_that_waits_for_the_clock_ends() {
    run(1, |_| {
        Box::pin(async {
            let start = Instant::now();
            while start.elapsed() < Duration::from_millis(50) {}
            std::thread::sleep(Duration::from_millis(50));
            assert!(start.elapsed() < Duration::from_millis(101));
            Ok(())
        })
    });
}
