//! What the hosts do on every simulator: each has an echo server, and talks to that of the next
//! host.

use std::io;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use cpu_time::ProcessTime;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{TcpListener, TcpStream, address, sleep, spawn};

pub const HOSTS: u8 = 3;
pub const PORT: u16 = 7000;

/// How long a packet is under way.
pub const LATENCY: Duration = Duration::from_millis(1);

/// The number of hosts that have done their work.
static FINISHED: AtomicU8 = AtomicU8::new(0);

/// The work of each host.
#[derive(Clone, Copy, Debug)]
pub struct Work {
    /// The number of connections, one after the other.
    pub connections: u64,
    /// The number of messages on each connection, each with its echo.
    pub messages: u64,
    /// How long the hosts do nothing after that.
    pub idle: Duration,
}

/// Runs the work of the command line on a simulator, and prints the CPU time in nanoseconds.
pub fn measure(simulate: impl FnOnce(Work)) {
    let mut numbers = std::env::args().skip(1).map(|text| text.parse().expect("a number"));
    let mut next = || numbers.next().expect("connections, messages and idle seconds");
    let work = Work { connections: next(), messages: next(), idle: Duration::from_secs(next()) };
    let start = ProcessTime::now();
    simulate(work);
    let used = start.elapsed().as_nanos();
    assert_eq!(FINISHED.load(Ordering::Relaxed), HOSTS, "some hosts have not finished");
    println!("{used}");
}

/// What host `me` does.
pub async fn host(me: u8, work: Work) -> io::Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    spawn(echo(listener));
    for _ in 0..work.connections {
        talk(me, work.messages).await?;
    }
    FINISHED.fetch_add(1, Ordering::Relaxed);
    while FINISHED.load(Ordering::Relaxed) < HOSTS {
        // The others still need the echo.
        sleep(LATENCY * 10).await;
    }
    sleep(work.idle).await;
    Ok(())
}

async fn echo(listener: TcpListener) {
    while let Ok((mut stream, _)) = listener.accept().await {
        spawn(async move {
            let mut bytes = [0; 32];
            while stream.read_exact(&mut bytes).await.is_ok() {
                if stream.write_all(&bytes).await.is_err() || stream.flush().await.is_err() {
                    return;
                }
            }
        });
    }
}

async fn talk(me: u8, messages: u64) -> io::Result<()> {
    let mut stream = loop {
        match TcpStream::connect(address((me + 1) % HOSTS)).await {
            Ok(stream) => break stream,
            // The other host has not started yet.
            Err(_) => sleep(LATENCY).await,
        }
    };
    let mut bytes = [me; 32];
    for _ in 0..messages {
        stream.write_all(&bytes).await?;
        stream.flush().await?;
        stream.read_exact(&mut bytes).await?;
    }
    Ok(())
}
