//! Failures of real code become findings, with their place.

#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "a service has threads, and prints what it does"
)]

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::{failure, run};
use crate::{Machine, Server};

fn assert_found(text: &str, parts: &[&str]) {
    for part in parts.iter().chain(&["tests/failures.rs:"]) {
        assert!(text.contains(part), "no {part:?} in: {text}");
    }
}

#[test]
fn panic_of_a_task_is_found() {
    let text = failure(|_| {
        Box::pin(async {
            tokio::spawn(async { panic!("a task gives up") });
            Ok(())
        })
    });
    // The simulator finds the place of panics on the main thread.
    assert_eq!(text, "a task gives up");
}

#[test]
fn panic_of_a_thread_is_found() {
    let text = failure(|_| {
        Box::pin(async {
            tokio::task::spawn_blocking(|| panic!("a thread gives up"));
            Ok(())
        })
    });
    assert_found(&text, &["a thread gives up"]);
}

#[test]
fn abort_is_found() {
    let text = failure(|_| Box::pin(async { std::process::abort() }));
    assert_found(&text, &["the program aborts"]);
}

/// Afterwards, the real program must still be able to end.
#[test]
fn exit_ends_only_the_machine() {
    run(2, |_| {
        Box::pin(async {
            tokio::task::spawn_blocking(|| std::process::exit(7)).await.ok();
            std::thread::sleep(std::time::Duration::MAX);
            Ok(())
        })
    });
}

#[test]
fn output_belongs_to_the_machine() {
    let text = failure(|_| {
        Box::pin(async {
            println!("a line");
            let log = crate::kernel::with(|kernel| kernel.log_lines());
            panic!("{log:?}");
        })
    });
    assert_eq!(text, "Some([\"a line\"])");
}

#[test]
fn deadlock_is_found() {
    let text = failure(|_| {
        Box::pin(async {
            let (_sender, receiver) = mpsc::channel::<()>();
            receiver.recv().ok();
            Ok(())
        })
    });
    assert_found(&text, &["deadlock"]);
}

#[test]
fn busy_loop_is_found() {
    let text = failure(|_| {
        Box::pin(async {
            loop {
                tokio::task::yield_now().await;
            }
        })
    });
    assert!(text.contains("busy loop"), "{text}");
}

/// A static variable keeps something from one run to the next.
#[test]
fn call_that_differs_is_named() {
    static COUNT: AtomicU32 = AtomicU32::new(0);

    async fn serve(_: Machine) -> io::Result<()> {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            stream.write_u32(COUNT.fetch_add(1, Ordering::Relaxed)).await.ok();
        }
    }

    async fn call(server: Server, (): ()) -> io::Result<()> {
        TcpStream::connect(format!("{server}:80")).await?.read_u32().await.map(drop)
    }

    let test = crate::test(serve, call).operations(|_| ()).model(|()| (), |_: &mut (), ()| ());
    let failed = test.servers(1).seeds(0..1).outcome().expect_err("two runs differ").to_string();
    let found = "The first call that differs: r0 calls `write`, at ";
    assert!(failed.contains(found) && failed.contains("tests/failures.rs"), "{failed}");
}
