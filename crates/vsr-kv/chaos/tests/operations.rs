//! What operators see and do, with real processes.

use std::error::Error;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use vsr_chaos::{Cluster, Connection, Load, Options, Reply, judge};

type Tested = Result<(), Box<dyn Error>>;

fn start() -> std::io::Result<Cluster> {
    let server = vec![env!("CARGO_BIN_EXE_vsr-chaos").into(), "server".into()];
    Cluster::start(Options { server, sessions_max: 64 })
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

/// The disk of a node is lost, and formatted as for a new cluster.
#[test]
fn node_with_new_files_ends_until_its_disk_is_replaced() -> Tested {
    let mut cluster = start()?;
    cluster.kill(2)?;
    fs::remove_dir_all(cluster.directory(2))?;
    cluster.format(2)?;
    cluster.start_node(2)?;
    wait(&cluster, 2, "no reason", || cluster.log(2).contains("UnknownDisk"))?;
    assert_eq!(cluster.info(0, "votes")?, 1);
    cluster.kill(2)?;
    cluster.replace_disk(2)?;
    cluster.start_node(2)?;
    Ok(cluster.await_vote(2)?)
}

/// A node on a volume that is too small for `--memory-max`. It has a mount namespace of its own.
#[test]
fn node_on_a_small_volume_refuses_writes_until_the_volume_grows() -> Tested {
    /// Formats and serves in `$1`, and grows the volume when the standard input ends.
    const NODE: &str = r#"
        directory=$1; listen=$2; nodes=$3; shift 3
        mount -t tmpfs -o size=165m tmpfs "$directory"
        at="--directory $directory --index 0 --nodes $nodes"
        "$@" format $at && "$@" serve $at --listen "$listen" </dev/null &
        cat; mount -o remount,size=400m "$directory"; wait"#;
    let is_possible = Command::new("unshare").args(["-rmp", "--fork", "true"]).status();
    if !is_possible.is_ok_and(|status| status.success()) {
        return Ok(());
    }
    let directory = tempfile::tempdir()?;
    let listeners = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
    let [clients, nodes] = [listeners[0].local_addr()?, listeners[1].local_addr()?];
    drop(listeners);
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

/// Adds the other nodes with new disks, one after the other.
fn add_others(cluster: &mut Cluster) -> Tested {
    for node in 1..3 {
        cluster.replace_disk(node)?;
        cluster.start_node(node)?;
        wait(cluster, node, "has not joined", || {
            cluster.info(node, "votes").is_ok_and(|votes| votes == 1)
        })?;
    }
    Ok(())
}

#[test]
fn one_intact_disk_of_three_is_enough() -> Tested {
    let mut cluster = start()?;
    write(&cluster, 0, "old", 200)?;
    (0..3).try_for_each(|node| cluster.kill(node))?;
    let [survivor, found] =
        ["survivor", "found"].map(|name| cluster.directory(0).with_file_name(name));
    fs::rename(cluster.directory(0), &survivor)?;
    fs::rename(cluster.directory(1), &found)?;
    fs::create_dir(cluster.directory(1))?;

    let from = ["--from", &survivor.display().to_string()];
    let warned = cluster.run(0, "restore", &from)?;
    let text = String::from_utf8(warned.stderr)?;
    assert_eq!(warned.status.code(), Some(2), "{text}");
    assert!(text.contains("Later writes are lost") && text.contains("--accept-loss"), "{text}");
    assert!(!cluster.directory(0).exists());
    let restored = cluster.run(0, "restore", &[&from[..], &["--accept-loss"]].concat())?;
    assert!(restored.status.success(), "{}", String::from_utf8(restored.stderr)?);
    cluster.start_node(0)?;
    wait(&cluster, 0, "data is lost", || has_all(&cluster, 0, "old", 200).is_ok_and(|it| it))?;
    add_others(&mut cluster)?;
    write(&cluster, 1, "new", 10)?;
    cluster.kill(0)?;
    wait(&cluster, 2, "needs r0", || has_all(&cluster, 2, "new", 10).is_ok_and(|it| it))?;
    cluster.start_node(0)?;

    // The lost disk is found.
    cluster.kill(1)?;
    fs::remove_dir_all(cluster.directory(1))?;
    fs::rename(found, cluster.directory(1))?;
    cluster.start_node(1)?;
    let status = cluster.await_end(1)?.ok_or("the lost disk takes part")?;
    assert_eq!(status.code(), Some(1));
    assert!(cluster.log(1).contains("an operator has restored the cluster"), "{}", cluster.log(1));
    Ok(())
}

#[test]
fn backup_of_a_running_cluster_has_all_acknowledged_writes() -> Tested {
    let mut cluster = start()?;
    let load = Load::start(cluster.ports(), 4, Duration::from_millis(1), 1);
    write(&cluster, 0, "old", 300)?;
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
    let refused = cluster.run(0, "restore", &["--from", &corrupt.display().to_string()])?;
    assert!(String::from_utf8(refused.stderr)?.contains("the backup is corrupt"));
    let restored = cluster.run(0, "restore", &["--from", &to])?;
    assert!(restored.status.success(), "{}", String::from_utf8(restored.stderr)?);
    cluster.start_node(0)?;
    wait(&cluster, 0, "data is lost", || has_all(&cluster, 0, "old", 300).is_ok_and(|it| it))?;
    assert!(!has_all(&cluster, 0, "later", 1)?);
    add_others(&mut cluster)
}

/// Whether a node refuses commands and probes because of another cluster.
fn is_split(cluster: &Cluster, node: usize) -> bool {
    let says = |command: &[&str], code: &str| {
        let reply = Connection::open(cluster.port(node)).and_then(|mut it| it.call(command));
        let Ok(Reply::Error(text)) = reply else { return false };
        text.starts_with(code) && text.contains("another cluster")
    };
    says(&["SET", "lock", "taken", "NX"], "TRYAGAIN") && says(&["PING"], "MASTERDOWN")
}

#[test]
fn node_is_not_ready_while_an_address_answers_for_another_cluster() -> Tested {
    let mut cluster = start()?;
    write(&cluster, 0, "old", 1)?;
    let file = cluster.directory(0).with_file_name("backup").display().to_string();
    let from = format!("127.0.0.1:{}", cluster.metrics_port(0));
    assert!(vsr_kv(&["backup", "--from", &from, "--to", &file])?.status.success());
    // First the old cluster runs on beside a restored node. In the end, each node is a cluster.
    for restored in [&[0][..], &[1, 2]] {
        for &node in restored {
            cluster.kill(node)?;
            fs::remove_dir_all(cluster.directory(node))?;
            assert!(cluster.run(node, "restore", &["--from", &file])?.status.success());
            cluster.start_node(node)?;
        }
        for node in 0..3 {
            wait(&cluster, node, "serves one of several clusters", || {
                is_split(&cluster, node)
                    && status(&cluster, node, "/readyz").is_ok_and(|it| it == "503")
            })?;
        }
    }
    (1..3).try_for_each(|node| cluster.kill(node))?;
    wait(&cluster, 0, "stays unready", || has_all(&cluster, 0, "old", 1).is_ok_and(|it| it))?;
    add_others(&mut cluster)
}

#[test]
#[expect(clippy::print_stderr, reason = "a skipped test says so")]
fn wrong_clock_of_the_primary_is_reported_and_ends_no_key() -> Tested {
    let cluster = start()?;
    let call = |command: &[&str]| Connection::open(cluster.port(0))?.call(command);
    wait(&cluster, 0, "no write", || {
        call(&["SET", "a", "1", "EX", "3600"]).is_ok_and(|it| it == Reply::Status("OK".into()))
    })?;
    let mut primary = None;
    wait(&cluster, 0, "no primary", || {
        primary = cluster.primary();
        primary.is_some()
    })?;
    let primary = primary.ok_or("seen above")?;
    if !cluster.set_clock(primary, 86_400)? {
        eprintln!("skipped: this test needs the Debian package `faketime`");
        return Ok(());
    }
    wait(&cluster, primary, "no warning or no metric", || {
        let warning = format!("the clock of r{primary} differs");
        let is_far =
            |line: &str| line.starts_with("vsr_clock_offset_seconds") && line.contains("} -86");
        (0..3).any(|node| cluster.log(node).contains(&warning))
            && page(&cluster, primary, "/metrics").is_ok_and(|it| it.lines().any(is_far))
    })?;
    wait(&cluster, 0, "the key has expired", || {
        matches!(call(&["TTL", "a"]), Ok(Reply::Integer(3_000..=3_600)))
    })
}
