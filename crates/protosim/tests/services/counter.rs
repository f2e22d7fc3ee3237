//! A durable counter with mistakes to choose from.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::sync::Arc;

use protosim::service::{self, Server, Test};
use protosim::{Failed, Mutation};
use test_effort::quick_or_full;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc};

use crate::assert_reports;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    /// The lock is free between the read and the write of the sum.
    LostUpdate,
    /// The reply is read from the sum after the lock was free.
    LateRead,
    /// A task is expected to run before one that is spawned later.
    OrderOfTasks,
    /// One `read` is expected to return the whole request.
    ShortRead,
    /// The file is not synced.
    NoSync,
    /// The server cannot start with the file that it has written.
    NoRestart,
    /// A request never ends, and never waits.
    EndlessLoop,
}

/// Adds the number in each request, and replies with the sum.
async fn serve(mistake: Mistake) -> io::Result<()> {
    let sum = fs::read_to_string("sum").map_or(0, |text| text.parse().unwrap_or(0));
    if sum > 0 && mistake == Mistake::NoRestart {
        return Err(io::Error::other("the file has an unknown format"));
    }
    let (sum, listener) = (Arc::new(Mutex::new(sum)), TcpListener::bind("0.0.0.0:80").await?);
    loop {
        tokio::spawn(answer(listener.accept().await?.0, Arc::clone(&sum), mistake));
    }
}

async fn answer(mut stream: TcpStream, sum: Arc<Mutex<u64>>, mistake: Mistake) -> io::Result<()> {
    loop {
        let mut request = [0; 8];
        if mistake != Mistake::ShortRead {
            stream.read_exact(&mut request).await?;
        } else if stream.read(&mut request).await? == 0 {
            return Ok(());
        }
        stream.write_u64(execute(&sum, u64::from_be_bytes(request), mistake).await?).await?;
    }
}

async fn execute(sum: &Arc<Mutex<u64>>, number: u64, mistake: Mistake) -> io::Result<u64> {
    let shared = Arc::clone(sum);
    let add = async move {
        let mut sum = shared.lock().await;
        *sum += number;
        save(*sum, mistake)
    };
    Ok(match mistake {
        Mistake::LostUpdate => {
            let new = *sum.lock().await + number;
            let mut sum = sum.lock().await;
            *sum = new;
            save(new, mistake)?
        }
        Mistake::LateRead => {
            add.await?;
            *sum.lock().await
        }
        Mistake::OrderOfTasks => {
            let (sender, mut results) = mpsc::unbounded_channel();
            tokio::spawn(async move { sender.send(add.await) });
            tokio::spawn(async move { results.try_recv().unwrap_or(Ok(0)) }).await??
        }
        Mistake::EndlessLoop => loop {
            std::hint::spin_loop();
        },
        Mistake::None | Mistake::ShortRead | Mistake::NoSync | Mistake::NoRestart => add.await?,
    })
}

fn save(sum: u64, mistake: Mistake) -> io::Result<u64> {
    let mut file = File::create("next")?;
    write!(file, "{sum}")?;
    if mistake != Mistake::NoSync {
        file.sync_all()?;
    }
    fs::rename("next", "sum")?;
    File::open(".")?.sync_all()?;
    Ok(sum)
}

async fn call(server: Server, number: u64) -> io::Result<u64> {
    let mut stream = TcpStream::connect(server.port(80)).await?;
    stream.write_u64(number).await?;
    stream.read_u64().await
}

fn apply(sum: &mut u64, number: &u64) -> u64 {
    *sum += number;
    *sum
}

fn test(mistake: Mistake) -> Test {
    service::test(move |_| serve(mistake), call)
        .operations(|draw| draw.small(1, 9).into())
        .model(|_| (), apply)
        .requests(12)
}

/// The failure of the mistake, which must shrink to a few steps.
#[track_caller]
fn found(mistake: Mistake) -> Failed {
    let failed = test(mistake).seeds(0..1_000).shrink_runs(120).outcome().expect_err("a bug");
    let size = failed.shrunk.as_ref().expect("a seed fails").size;
    assert!(size.faults <= 2 && size.requests <= 6, "{failed}");
    failed
}

#[test]
fn correct_service_passes() {
    test(Mistake::None).seeds(0..quick_or_full(5, 30)).run();
}

#[test_kind::slow]
fn update_between_two_locks_is_lost() {
    assert_reports(&found(Mistake::LostUpdate), &["no order explains"]);
}

#[test_kind::slow]
fn read_after_the_lock_was_free_sees_other_requests() {
    assert_reports(&found(Mistake::LateRead), &["no order explains"]);
}

#[test_kind::slow]
fn later_task_may_run_first() {
    assert_reports(&found(Mistake::OrderOfTasks), &["no order explains"]);
}

#[test_kind::slow]
fn read_may_return_a_part_of_a_request() {
    assert_reports(&found(Mistake::ShortRead), &["arrives in two parts"]);
}

#[test_kind::slow]
fn failure_names_the_file_that_a_power_loss_has_damaged() {
    assert_reports(&found(Mistake::NoSync), &["power", "/data/sum"]);
}

#[test_kind::slow]
fn server_that_cannot_restart_is_explained() {
    assert_reports(&found(Mistake::NoRestart), &["the file has an unknown format"]);
}

#[test_kind::slow]
fn endless_loop_is_a_failure_like_any_other() {
    let test = test(Mistake::EndlessLoop).clients(1).timeout(protosim::Span::from_ms(10));
    assert_reports(&test.shrink_runs(1).jobs(1).outcome().unwrap_err(), &["requests-answered"]);
}

#[test_kind::slow]
fn mutate_finds_that_the_test_needs_each_fsync() {
    let tried = test(Mistake::None).seeds(0..30).mutate().unwrap().tried;
    let missed = tried.iter().filter(|tried| tried.failure.is_none()).map(|tried| tried.mutation);
    assert_eq!((tried.len(), missed.collect()), (6, Vec::<Mutation>::new()));
}
