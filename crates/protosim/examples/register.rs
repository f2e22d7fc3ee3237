//! A replicated number over TCP, in ordinary async code. Servers keep the greatest number that a
//! client wrote, in a file.
//!
//! ```text
//! cargo run -p protosim -F tokio --example register -- sweep --seeds 0..100
//! BUG=1 cargo run -p protosim -F tokio --example register -- sweep --seeds 0..100
//! ```

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use protosim::Draw;
use protosim::service::{self, Machine, Server, Test};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;

/// What clients and servers send: a kind and a number. The answer is a number.
type Message = (u8, u64);

/// Stores a number on one server.
const COPY: u8 = 0;
/// Writes a number to a majority.
const WRITE: u8 = 1;
/// Reads the greatest number of a majority.
const READ: u8 = 2;

/// A server.
#[derive(Clone, Copy)]
struct Node {
    me: Machine,
    /// The planted mistake, or 0.
    bug: u8,
}

impl Node {
    /// The program of a server.
    async fn serve(self) -> io::Result<()> {
        let value = fs::read_to_string("value").map_or(0, |text| text.parse().unwrap_or(0));
        let value = Arc::new(Mutex::new(value));
        let listener = TcpListener::bind("0.0.0.0:7000").await?;
        loop {
            let (stream, _) = listener.accept().await?;
            tokio::spawn(self.answer(stream, Arc::clone(&value)));
        }
    }

    async fn answer(self, mut stream: TcpStream, value: Arc<Mutex<u64>>) -> io::Result<()> {
        let message = (stream.read_u8().await?, stream.read_u64().await?);
        let answer = match message {
            (COPY, number) => self.store(&value, number).await?,
            (kind, number) => {
                // A write raises the number too: a later read may see it, and must not miss the
                // greater numbers before it.
                let greatest = self.majority(0).await.max(number);
                if kind == WRITE || self.bug != 1 {
                    self.majority(greatest).await;
                }
                greatest
            }
        };
        stream.write_u64(answer).await
    }

    /// Raises the number to `number`, and returns it when it is durable.
    async fn store(self, value: &Mutex<u64>, number: u64) -> io::Result<u64> {
        let mut value = value.lock().await;
        if number > *value {
            spawn_blocking(move || self.save(number)).await??;
            *value = number;
        }
        Ok(*value)
    }

    fn save(self, number: u64) -> io::Result<()> {
        let mut file = File::create("next")?;
        write!(file, "{number}")?;
        if self.bug != 2 {
            file.sync_all()?;
        }
        fs::rename("next", "value")?;
        File::open(".")?.sync_all()
    }

    /// Stores the number on a majority of the servers, and returns their greatest one.
    async fn majority(self, number: u64) -> u64 {
        let mut copies = JoinSet::new();
        for server in self.me.servers() {
            copies.spawn(async move {
                loop {
                    let copy = timeout(Duration::from_millis(300), ask(server, (COPY, number)));
                    if let Ok(Ok(value)) = copy.await {
                        return value;
                    }
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            });
        }
        let needed = if self.bug == 3 { 1 } else { self.me.servers().len() / 2 + 1 };
        let mut greatest = 0;
        for _ in 0..needed {
            greatest = greatest.max(copies.join_next().await.expect("more are left").unwrap_or(0));
        }
        copies.detach_all();
        greatest
    }
}

async fn ask(server: Server, (kind, number): Message) -> io::Result<u64> {
    let mut stream = TcpStream::connect(server.port(7000)).await?;
    stream.write_u8(kind).await?;
    stream.write_u64(number).await?;
    stream.read_u64().await
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Operation {
    Write(u64),
    Read,
}

fn draw(draw: &mut Draw) -> Operation {
    if draw.chance_ppm(500_000) { Operation::Write(draw.unique()) } else { Operation::Read }
}

/// What a client does.
async fn call(server: Server, operation: Operation) -> io::Result<u64> {
    match operation {
        Operation::Write(number) => ask(server, (WRITE, number)).await.map(|_| 0),
        Operation::Read => ask(server, (READ, 0)).await,
    }
}

fn apply(value: &mut u64, operation: &Operation) -> u64 {
    match operation {
        Operation::Write(number) => {
            *value = (*value).max(*number);
            0
        }
        Operation::Read => *value,
    }
}

fn test(bug: u8) -> Test {
    service::test(move |me| Node { me, bug }.serve(), call)
        .operations(draw)
        .model(|_| (), apply)
        .servers(3)
}

#[expect(clippy::disallowed_methods, reason = "the variable is read once")]
fn main() -> ExitCode {
    let bug = std::env::var("BUG").ok().and_then(|number| number.parse().ok());
    test(bug.unwrap_or(0)).inherit_env("BUG").main()
}

#[cfg(test)]
mod tests {
    use protosim::service::FaultKind;

    use super::*;

    #[test]
    fn register_is_linearizable() {
        test(0).seeds(0..2).run();
    }

    #[test_kind::slow]
    fn register_is_linearizable_under_more_seeds() {
        test(0).seeds(2..10).run();
    }

    /// Takes the first failure from this seed on. Starting at a failing seed only saves time.
    #[track_caller]
    fn assert_found(test: Test, seed: u64) {
        let failed = test.seeds(seed..seed + 2_000).shrink_runs(30).outcome().expect_err("a bug");
        assert!(failed.text.contains("no order explains"), "{failed}");
    }

    #[test_kind::slow]
    fn read_that_is_not_written_back_is_found() {
        // It takes two reads during one slow write.
        assert_found(test(1).clients(6).requests(200).faults([FaultKind::Packets]), 10);
    }

    #[test_kind::slow]
    fn missing_fsync_is_found() {
        assert_found(test(2), 10);
    }

    #[test_kind::slow]
    fn write_to_a_single_server_is_found() {
        assert_found(test(3), 0);
    }
}
