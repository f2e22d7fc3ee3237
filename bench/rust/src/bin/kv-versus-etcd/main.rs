//! Measures vsr-kv beside etcd. See bench/README.md.

mod etcd;
mod redis;

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use clap::Parser;

use etcd::Etcd;
use redis::Redis;

/// The number of keys. All exist before the first measurement.
const KEYS: usize = 10_000;

#[derive(Clone, Debug, Parser)]
struct Arguments {
    /// The program vsr-kv
    #[arg(long)]
    server: PathBuf,
    /// A directory on the disk to measure
    #[arg(long)]
    directory: PathBuf,
    /// The numbers of clients
    #[arg(long, value_delimiter = ',', default_value = "1,64,512")]
    clients: Vec<usize>,
    /// The seconds of each measurement
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// The size of a value in bytes
    #[arg(long, default_value_t = 256)]
    value_size: usize,
    /// The largest number of connections to etcd. More clients share them
    #[arg(long, default_value_t = 64)]
    etcd_connections: usize,
    /// Measure only vsr-kv
    #[arg(long)]
    alone: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum System {
    VsrKv,
    Etcd,
}

enum Connection {
    VsrKv(Redis),
    Etcd(Etcd),
}

impl Connection {
    async fn put(&mut self, key: &str, value: &str) -> io::Result<()> {
        match self {
            Self::VsrKv(redis) => redis.put(key, value).await,
            Self::Etcd(etcd) => etcd.put(key, value).await,
        }
    }

    async fn get(&mut self, key: &str, size: usize) -> io::Result<()> {
        match self {
            Self::VsrKv(redis) => redis.get(key, size).await,
            Self::Etcd(etcd) => etcd.get(key).await,
        }
    }
}

/// The processes of a system. They end with this value.
struct Nodes(Vec<Child>);

impl Drop for Nodes {
    fn drop(&mut self) {
        for child in &mut self.0 {
            let _ended = child.kill();
            let _ended = child.wait();
        }
    }
}

impl System {
    const fn port(self) -> u16 {
        match self {
            Self::VsrKv => 21_000,
            Self::Etcd => 22_000,
        }
    }

    fn start(self, server: &Path, directory: &Path) -> io::Result<Nodes> {
        let port = self.port();
        let peers = [port + 10, port + 11, port + 12];
        let node = |index: usize| {
            let client = port + u16::try_from(index).expect("three");
            match self {
                Self::VsrKv => {
                    let addresses = peers.map(|port| format!("127.0.0.1:{port}")).join(",");
                    let command = |name| {
                        let mut command = Command::new(server);
                        command
                            .arg(name)
                            .arg("--directory")
                            .arg(directory.join(format!("r{index}")));
                        command.args(["--index", &index.to_string(), "--nodes", &addresses]);
                        command
                    };
                    command("format").status()?;
                    let mut serve = command("serve");
                    serve
                        .args(["--listen", &format!("127.0.0.1:{client}")])
                        .env("RUST_LOG", "warn");
                    serve.spawn()
                }
                Self::Etcd => {
                    let url = |port| format!("http://127.0.0.1:{port}");
                    let cluster: Vec<_> =
                        (0..3).map(|one| format!("e{one}={}", url(peers[one]))).collect();
                    let mut etcd = Command::new("etcd");
                    etcd.args(["--name", &format!("e{index}"), "--log-level", "error"]);
                    etcd.arg("--data-dir").arg(directory.join(format!("e{index}")));
                    etcd.args(["--listen-peer-urls", &url(peers[index])]);
                    etcd.args(["--initial-advertise-peer-urls", &url(peers[index])]);
                    etcd.args(["--listen-client-urls", &url(client)]);
                    etcd.args(["--advertise-client-urls", &url(client)]);
                    etcd.args(["--initial-cluster", &cluster.join(",")]);
                    etcd.stdout(Stdio::null()).stderr(Stdio::null()).spawn()
                }
            }
        };
        (0..3).map(node).collect::<io::Result<_>>().map(Nodes)
    }

    /// The port of the leader.
    async fn leader(self) -> io::Result<u16> {
        let began = Instant::now();
        while began.elapsed() < Duration::from_secs(30) {
            for port in self.port()..self.port() + 3 {
                let is_leader = match self {
                    Self::VsrKv => match Redis::open(port).await {
                        Ok(mut node) => node.is_leader().await,
                        Err(error) => Err(error),
                    },
                    Self::Etcd => match Etcd::open(port).await {
                        Ok(mut node) => node.is_leader().await,
                        Err(error) => Err(error),
                    },
                };
                if is_leader.unwrap_or(false) {
                    return Ok(port);
                }
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("{self:?} has no leader")))
    }

    async fn connect(self, count: usize, shared_max: usize) -> io::Result<Vec<Connection>> {
        let port = self.leader().await?;
        let mut connections = Vec::new();
        let mut shared = Vec::new();
        for place in 0..count {
            connections.push(match self {
                Self::VsrKv => Connection::VsrKv(Redis::open(port).await?),
                Self::Etcd => {
                    if place < shared_max {
                        shared.push(Etcd::open(port).await?);
                    }
                    Connection::Etcd(shared[place % shared.len()].clone())
                }
            });
        }
        Ok(connections)
    }
}

#[derive(Clone, Copy, Debug)]
struct Figures {
    per_second: f64,
    median: Duration,
    slow: Duration,
}

/// Runs all clients for some time.
async fn measure(
    connections: Vec<Connection>,
    is_write: bool,
    arguments: &Arguments,
) -> io::Result<Figures> {
    let (began, size) = (Instant::now(), arguments.value_size);
    let duration = Duration::from_secs(arguments.seconds);
    let clients: Vec<_> = connections
        .into_iter()
        .zip(0_usize..)
        .map(|(mut connection, client)| {
            tokio::spawn(async move {
                let (mut times, value, mut key) = (Vec::new(), "v".repeat(size), client * 7919);
                while began.elapsed() < duration {
                    key = (key * 31 + 17) % KEYS;
                    let (name, start) = (format!("key{key:08}"), Instant::now());
                    if is_write {
                        connection.put(&name, &value).await?;
                    } else {
                        connection.get(&name, size).await?;
                    }
                    times.push(start.elapsed());
                }
                Ok::<_, io::Error>(times)
            })
        })
        .collect();
    let mut times = Vec::new();
    for client in clients {
        times.extend(client.await??);
    }
    let elapsed = began.elapsed();
    times.sort_unstable();
    let at = |percent| times.get(times.len() * percent / 100).copied().unwrap_or_default();
    let per_second = times.len() as f64 / elapsed.as_secs_f64();
    Ok(Figures { per_second, median: at(50), slow: at(99) })
}

async fn fill(mut connections: Vec<Connection>, size: usize) -> io::Result<()> {
    let count = connections.len();
    let clients: Vec<_> = connections
        .drain(..)
        .zip(0..)
        .map(|(mut connection, client)| {
            tokio::spawn(async move {
                for key in (client..KEYS).step_by(count) {
                    connection.put(&format!("key{key:08}"), &"v".repeat(size)).await?;
                }
                Ok::<_, io::Error>(())
            })
        })
        .collect();
    for client in clients {
        client.await??;
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> io::Result<()> {
    let arguments = Arguments::parse();
    let directory = tempfile::tempdir_in(&arguments.directory)?;
    let systems: &[System] =
        if arguments.alone { &[System::VsrKv] } else { &[System::VsrKv, System::Etcd] };
    let start = |system: &System| system.start(&arguments.server, directory.path());
    let _nodes = systems.iter().map(start).collect::<io::Result<Vec<_>>>()?;
    for system in systems {
        fill(system.connect(64, 64).await?, arguments.value_size).await?;
    }
    println!("clients  operation  system    per second    median       p99");
    for clients in &arguments.clients {
        for is_write in [true, false] {
            let mut rates = Vec::new();
            for system in systems {
                let connections = system.connect(*clients, arguments.etcd_connections).await?;
                let Figures { per_second, median, slow } =
                    measure(connections, is_write, &arguments).await?;
                let operation = if is_write { "write" } else { "read" };
                let name = format!("{system:?}");
                println!(
                    "{clients:>7}  {operation:<9}  {name:<8}  {per_second:>10.0}  {median:>8.2?}  {slow:>8.2?}"
                );
                rates.push(per_second);
            }
            if let [vsr, etcd] = rates[..] {
                println!("{:>30}  {:.2}", "ratio", vsr / etcd);
            }
        }
    }
    Ok(())
}
