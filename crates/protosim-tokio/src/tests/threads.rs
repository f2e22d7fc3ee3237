//! Threads and blocking work.

#![expect(clippy::disallowed_methods, reason = "a service has threads")]

use std::fs::File;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::thread;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::run;

#[test]
fn threads_take_turns() {
    run(1, |_| {
        Box::pin(async {
            let (sender, receiver) = mpsc::channel();
            let workers: Vec<_> = (0..4)
                .map(|number| {
                    let sender = sender.clone();
                    spawn_blocking(move || {
                        thread::sleep(Duration::from_millis(10 * (4 - number)));
                        sender.send(number)
                    })
                })
                .collect();
            for worker in workers {
                worker.await?.unwrap();
            }
            assert_eq!(receiver.try_iter().collect::<Vec<_>>(), [3, 2, 1, 0]);
            Ok(())
        })
    });
}

/// Another run may initialize a static variable that a machine needs.
#[test]
fn machine_waits_for_threads_outside_in_real_time() {
    static SHARED: OnceLock<u32> = OnceLock::new();
    let (sender, started) = mpsc::channel();
    let outside = thread::spawn(move || {
        SHARED.get_or_init(|| {
            sender.send(()).unwrap();
            thread::sleep(Duration::from_millis(100));
            1
        });
    });
    started.recv().unwrap();
    run(1, |_| {
        Box::pin(async {
            let start = Instant::now();
            let thread = thread::spawn(|| *SHARED.get_or_init(|| 2));
            assert_eq!((*SHARED.get_or_init(|| 2), thread.join().unwrap()), (1, 1));
            assert_eq!(start.elapsed(), Duration::ZERO);
            Ok(())
        })
    });
    outside.join().unwrap();
}

#[test]
fn thread_that_sleeps_does_not_block_the_runtime() {
    run(1, |_| {
        Box::pin(async {
            let start = Instant::now();
            let thread = thread::spawn(|| thread::sleep(Duration::from_secs(3)));
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert!(!thread.is_finished() && start.elapsed() < Duration::from_secs(2));
            thread.join().unwrap();
            assert!(start.elapsed() >= Duration::from_secs(3));
            Ok(())
        })
    });
}

/// A database that saves its files in the background.
#[derive(Default)]
struct Database {
    is_closing: AtomicBool,
    is_closed: AtomicBool,
}

impl Database {
    fn save(&self) -> std::io::Result<()> {
        while !self.is_closing.load(Ordering::Relaxed) {
            File::open("/")?.sync_all()?;
        }
        self.is_closed.store(true, Ordering::Relaxed);
        Ok(())
    }
}

struct Owner(Arc<Database>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.is_closing.store(true, Ordering::Relaxed);
        while !self.0.is_closed.load(Ordering::Relaxed) {
            thread::sleep(Duration::from_millis(100));
        }
    }
}

/// The destructors of a crashed process still run, and wait for threads that wait for the disk.
#[test]
fn destructor_can_wait_after_a_crash() {
    run(1, |_| {
        Box::pin(async {
            let database = Arc::new(Database::default());
            let owner = Owner(Arc::clone(&database));
            thread::spawn(move || database.save());
            tokio::spawn(async move {
                std::future::pending::<()>().await;
                drop(owner);
            });
            tokio::time::sleep(Duration::from_millis(10)).await;
            Ok(())
        })
    });
}

/// The locks of `parking_lot`, which tokio uses with its feature `full`, have a clock that outlives
/// a run.
#[test]
fn order_of_lock_owners_does_not_depend_on_earlier_runs() {
    run(2, |me| {
        Box::pin(async move {
            let order = Arc::new(parking_lot::Mutex::new(Vec::new()));
            let threads: Vec<_> = (0..3_u8)
                .map(|number| {
                    let order = Arc::clone(&order);
                    spawn_blocking(move || {
                        for _ in 0..20 {
                            let mut order = order.lock();
                            order.push(number);
                            thread::sleep(Duration::from_micros(100));
                        }
                    })
                })
                .collect();
            for thread in threads {
                thread.await?;
            }
            // The packets show the order.
            let socket = tokio::net::UdpSocket::bind("0.0.0.0:70").await?;
            let order = order.lock().clone();
            socket.send_to(&order, format!("r{}:70", 1 - me.number())).await.map(drop)
        })
    });
}

#[test]
#[expect(clippy::disallowed_types, reason = "all machines of the run add to it")]
fn seed_decides_the_order_of_threads() {
    static SEEN: std::sync::Mutex<Vec<Vec<u8>>> = std::sync::Mutex::new(Vec::new());
    run(20, |_| {
        Box::pin(async {
            let (sender, receiver) = mpsc::channel();
            let write = |number: u8| {
                let sender = sender.clone();
                spawn_blocking(move || {
                    std::fs::write("number", [number]).unwrap();
                    sender.send(number)
                })
            };
            let (first, second) = (write(1), write(2));
            first.await?.unwrap();
            second.await?.unwrap();
            SEEN.lock().unwrap().push(receiver.try_iter().collect());
            Ok(())
        })
    });
    let seen = SEEN.lock().unwrap();
    assert!(seen.contains(&vec![1, 2]) && seen.contains(&vec![2, 1]), "{seen:?}");
}

#[test]
#[expect(clippy::disallowed_types, reason = "a service has hash maps")]
fn order_of_hash_maps_repeats() {
    run(2, |me| {
        Box::pin(async move {
            let map: std::collections::HashMap<u8, ()> = (0..100).map(|key| (key, ())).collect();
            let order: Vec<u8> = map.into_keys().collect();
            let socket = tokio::net::UdpSocket::bind("0.0.0.0:70").await?;
            socket.send_to(&order, format!("r{}:70", 1 - me.number())).await.map(drop)
        })
    });
}
