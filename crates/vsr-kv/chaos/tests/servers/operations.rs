//! What operators see and do, with real processes.

use std::error::Error;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use vsr_chaos::{Cluster, Connection, Load, Reply, judge};

type Tested = Result<(), Box<dyn Error>>;

fn start() -> std::io::Result<Cluster> {
    Cluster::start(env!("CARGO_BIN_EXE_vsr-chaos"), 64)
}

fn vsr_kv(arguments: &[&str]) -> std::io::Result<Output> {
    Command::new(env!("CARGO_BIN_EXE_vsr-chaos")).arg("server").args(arguments).output()
}

/// Waits until `holds`. Fails with the log of a node if it does not within 30 s.
fn wait(cluster: &Cluster, node: usize, what: &str, mut holds: impl FnMut() -> bool) -> Tested {
    let began = Instant::now();
    while !holds() {
        if began.elapsed() > Duration::from_secs(30) {
            return Err(format!("{what}: {}", cluster.log(node)).into());
        }
        thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

/// A page with its head, as a load balancer asks for it.
fn page(cluster: &Cluster, node: usize, path: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", cluster.metrics_port(node)))?;
    // A request may arrive in several packets.
    stream.write_all(b"GET ")?;
    thread::sleep(Duration::from_millis(20));
    write!(stream, "{path} HTTP/1.0\r\n\r\n")?;
    let mut page = String::new();
    stream.read_to_string(&mut page)?;
    Ok(page)
}

fn status(cluster: &Cluster, node: usize, path: &str) -> std::io::Result<String> {
    Ok(page(cluster, node, path)?.split(' ').nth(1).unwrap_or_default().to_owned())
}

fn ping(cluster: &Cluster, node: usize) -> std::io::Result<Reply> {
    Connection::open(cluster.port(node))?.call(&["PING"])
}

#[test]
fn probes_fail_while_commands_fail() -> Tested {
    let mut cluster = start()?;
    drop(TcpStream::connect(("127.0.0.1", cluster.peer_port(0)))?);
    let pong = Reply::Status("PONG".into());
    wait(&cluster, 0, "not ready", || ping(&cluster, 0).is_ok_and(|reply| reply == pong))?;
    assert_eq!(status(&cluster, 0, "/readyz")?, "200");
    assert_eq!(cluster.info(0, "ready")?, 1);
    let is_noise = |line: &str| line.contains("closed a connection") && line.contains("early eof");
    assert!(!cluster.log(0).lines().any(is_noise), "a probe of the port for nodes was logged");
    cluster.kill(1)?;
    cluster.kill(2)?;
    let reply = ping(&cluster, 0)?;
    assert!(matches!(&reply, Reply::Error(it) if it.starts_with("MASTERDOWN ")), "{reply:?}");
    assert_eq!(status(&cluster, 0, "/readyz")?, "503");
    assert_eq!(status(&cluster, 0, "/livez")?, "200", "a restart would not help");
    assert_eq!(status(&cluster, 0, "/healthy")?, "404");
    assert_eq!(cluster.info(0, "ready")?, 0);
    assert!(cluster.log(0).contains("no majority of nodes responds"));
    cluster.start_node(1)?;
    wait(&cluster, 0, "not ready again", || ping(&cluster, 0).is_ok_and(|reply| reply == pong))
}

/// A node on a volume that is too small for `--memory-max`. It has a mount namespace of its own.
#[test_kind::needs(user_namespaces)]
fn node_on_a_small_volume_refuses_writes_until_the_volume_grows() -> Tested {
    /// Formats and serves in `$1`, and grows the volume when the standard input ends.
    const NODE: &str = r#"
        directory=$1; listen=$2; nodes=$3; shift 3
        mount -t tmpfs -o size=165m tmpfs "$directory"
        at="--directory $directory --index 0 --nodes $nodes"
        "$@" format $at && "$@" serve $at --listen "$listen" </dev/null &
        cat; mount --options-mode ignore -o remount,size=400m "$directory"; wait"#;
    let directory = tempfile::tempdir()?;
    let ports = test_ports::Ports::reserve()?;
    let mut addresses = ports.numbers().map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let [clients, nodes] = std::array::from_fn(|_| addresses.next().expect("nine ports"));
    let mut node = Command::new("unshare");
    node.args(["-rmp", "--kill-child", "--fork", "sh", "-c", NODE, "node"]).arg(directory.path());
    node.args([clients.to_string(), nodes.to_string()])
        .args([env!("CARGO_BIN_EXE_vsr-chaos"), "server"]);
    let mut node = node.stdin(Stdio::piped()).spawn()?;
    let result = (|| {
        let began = Instant::now();
        let mut connection = loop {
            match Connection::open(clients.port()) {
                Err(_) if began.elapsed() < Duration::from_secs(30) => {
                    thread::sleep(Duration::from_millis(50));
                }
                connection => break connection?,
            }
        };
        let value = "x".repeat(60_000);
        let mut set = |key: i32| connection.call(&["SET", &key.to_string(), &value]);
        let mut written = 0;
        let refusal = loop {
            let reply = set(written)?;
            if reply != Reply::Status("OK".into()) {
                break reply;
            }
            written += 1;
        };
        assert!(matches!(&refusal, Reply::Error(text) if text.starts_with("OOM ")), "{refusal:?}");
        assert!((10..1000).contains(&written), "{written} values");
        drop(node.stdin.take());
        while set(written)? != Reply::Status("OK".into()) {
            assert!(began.elapsed() < Duration::from_secs(60), "the larger volume is not used");
            thread::sleep(Duration::from_millis(100));
        }
        let first = connection.call(&["GET", "0"])?;
        assert_eq!(first, Reply::Value(Some(value.clone())));
        Ok(())
    })();
    node.kill()?;
    node.wait()?;
    result
}

/// Writes a number of values with this prefix through a node.
fn write(cluster: &Cluster, node: usize, prefix: &str, count: usize) -> Tested {
    let mut connection = Connection::open(cluster.port(node))?;
    for number in 0..count {
        let reply = connection.call(&["SET", &format!("{prefix}{number}"), "here"])?;
        assert_eq!(reply, Reply::Status("OK".into()));
    }
    Ok(())
}

/// Whether all of these values are there.
fn has_all(cluster: &Cluster, node: usize, prefix: &str, count: usize) -> std::io::Result<bool> {
    let mut connection = Connection::open(cluster.port(node))?;
    for number in 0..count {
        let reply = connection.call(&["GET", &format!("{prefix}{number}")])?;
        if reply != Reply::Value(Some("here".into())) {
            return Ok(false);
        }
    }
    Ok(true)
}

#[test]
fn backup_of_a_running_cluster_has_all_acknowledged_writes() -> Tested {
    let mut cluster = start()?;
    let load = Load::start(cluster.ports(), 4, Duration::from_millis(1), 1);
    write(&cluster, 0, "old", 30)?;
    let file = cluster.directory(0).with_file_name("backup");
    let from = format!("127.0.0.1:{}", cluster.metrics_port(2));
    let to = file.display().to_string();
    let saved = vsr_kv(&["backup", "--from", &from, "--to", &to])?;
    assert!(saved.status.success(), "{}", String::from_utf8(saved.stderr)?);
    judge(load.finish()?)?;
    write(&cluster, 0, "later", 10)?;
    (0..3).try_for_each(|node| cluster.kill(node))?;
    let corrupt = file.with_file_name("corrupt");
    let mut bytes = fs::read(&file)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&corrupt, bytes)?;
    fs::remove_dir_all(cluster.directory(0))?;
    let warned = cluster.run(0, "restore", &["--from", &cluster.directory(1).to_string_lossy()])?;
    assert!(String::from_utf8(warned.stderr)?.contains("Later writes are lost"));
    assert!(warned.status.code() == Some(2) && !cluster.directory(0).exists());
    let refused = cluster.run(0, "restore", &["--from", &corrupt.display().to_string()])?;
    assert!(String::from_utf8(refused.stderr)?.contains("the backup is corrupt"));
    let restored = cluster.run(0, "restore", &["--from", &to])?;
    assert!(restored.status.success(), "{}", String::from_utf8(restored.stderr)?);
    cluster.start_node(0)?;
    wait(&cluster, 0, "data is lost", || has_all(&cluster, 0, "old", 30).is_ok_and(|it| it))?;
    assert!(!has_all(&cluster, 0, "later", 1)?);
    Ok(())
}
