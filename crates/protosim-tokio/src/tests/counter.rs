//! A durable counter for tests that need the whole simulator, with mistakes to choose from.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::sync::Arc;

use protosim_engine::Test;
use protosim_engine::testing::Failed;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc};

use crate::{Host, Server};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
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
        _ => add.await?,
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
    let mut stream = TcpStream::connect(format!("{server}:80")).await?;
    stream.write_u64(number).await?;
    stream.read_u64().await
}

fn apply(sum: &mut u64, number: &u64) -> u64 {
    *sum += number;
    *sum
}

pub(super) fn test(mistake: Mistake) -> Test<Host<u64, u64>> {
    crate::test(move |_| serve(mistake), call)
        .operations(|draw| draw.small(1, 9).into())
        .model(|_| (), apply)
        .servers(1)
        .requests(10)
}

/// The first failure from this seed on. Starting at a failing seed only saves time.
pub(super) fn first_failure(mistake: Mistake, seed: u64) -> Failed {
    let outcome = |seed| test(mistake).seeds(seed..seed + 1).shrink_runs(120).outcome();
    (seed..seed + 1_000).find_map(|seed| outcome(seed).err()).expect("the mistake is found")
}
