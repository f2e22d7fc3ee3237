//! Real processes under load: a short form of the `vsr-chaos` command.

use std::error::Error;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Output};
use std::thread;
use std::time::Duration;

use vsr_chaos::{Cluster, Connection, Fault, Load, NODES, Reply, judge};

type Tested = Result<(), Box<dyn Error>>;

fn start(sessions_max: u32) -> std::io::Result<Cluster> {
    Cluster::start(env!("CARGO_BIN_EXE_vsr-chaos"), sessions_max)
}

fn vsr_kv(arguments: &[&str]) -> std::io::Result<Output> {
    Command::new(env!("CARGO_BIN_EXE_vsr-chaos")).arg("server").args(arguments).output()
}

#[test]
fn history_is_linearizable_across_each_fault() -> Tested {
    let mut cluster = start(64)?;
    let load = Load::start(cluster.ports(), 6, Duration::from_millis(10), 1);
    for (node, fault) in (0..NODES).cycle().zip(Fault::ALL) {
        fault.inject(&mut cluster, node)?;
        cluster.repair()?;
    }
    assert!(judge(load.finish()?)? > 0, "the clients did nothing");
    Ok(())
}

/// The number of sessions decides which of them are evicted. If replicas disagree about it during a
/// rolling restart, the last one ignores acknowledged writes, and loses them when it leads.
#[test]
fn rolling_restart_with_more_sessions_keeps_acknowledged_writes() -> Tested {
    let mut cluster = start(24)?;
    cluster.set_sessions_max(64);
    for node in [1, 0] {
        cluster.stop(node)?;
        cluster.start_node(node)?;
        cluster.await_caught_up(node)?;
    }
    let ports = cluster.ports();
    let write = |client: usize| -> std::io::Result<()> {
        let mut connection = Connection::open(ports[client % NODES])?;
        for write in 0..2 {
            let key = format!("{client}.{write}");
            while connection.call(&["SET", &key, "here"])? != Reply::Status("OK".into()) {}
        }
        Ok(())
    };
    thread::scope(|scope| {
        #[expect(clippy::needless_collect, reason = "all clients start before one is awaited")]
        let clients: Vec<_> = (0..30).map(|client| scope.spawn(move || write(client))).collect();
        clients.into_iter().try_for_each(|client| client.join().expect("a client"))
    })?;
    // The last replica makes its state durable before it restarts.
    let written = cluster.info(2, "commit")?;
    let mut connection = Connection::open(cluster.port(2))?;
    while cluster.info(2, "checkpoint")? < written {
        for _ in 0..100 {
            connection.call(&["INCR", "count"])?;
        }
    }
    cluster.stop(2)?;
    cluster.start_node(2)?;
    cluster.await_caught_up(2)?;
    // The other two restart until the last one leads.
    for node in [0, 1, 0, 1] {
        if cluster.primary() != Some(2) {
            cluster.kill(node)?;
            thread::sleep(Duration::from_millis(500));
            cluster.start_node(node)?;
            cluster.await_progress()?;
        }
    }
    let mut connection = Connection::open(cluster.port(2))?;
    for client in 0..30 {
        for write in 0..2 {
            let reply = connection.call(&["GET", &format!("{client}.{write}")])?;
            assert_eq!(reply, Reply::Value(Some("here".into())), "{client}.{write}");
        }
    }
    Ok(())
}

/// Client libraries send a whole pipeline before they read the first reply.
#[test]
fn replies_wait_for_a_client_that_is_still_sending() -> Tested {
    const PAIRS: usize = 1000;
    let cluster = start(64)?;
    let value = "x".repeat(10_000);
    let set = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$10000\r\n{value}\r\n");
    let pair = format!("{set}*2\r\n$3\r\nGET\r\n$1\r\nk\r\n");
    let replies = format!("+OK\r\n$10000\r\n{value}\r\n").repeat(PAIRS);
    let mut stream = TcpStream::connect(("127.0.0.1", cluster.port(0)))?;
    stream.set_write_timeout(Some(Duration::from_secs(30)))?;
    stream.set_read_timeout(Some(Duration::from_secs(30)))?;
    stream.write_all(pair.repeat(PAIRS).as_bytes())?;
    let mut received = vec![0; replies.len()];
    stream.read_exact(&mut received)?;
    assert!(received == replies.as_bytes(), "wrong replies");
    Ok(())
}

#[test]
fn metrics_show_the_work_of_each_node() -> Tested {
    let cluster = start(64)?;
    for node in 0..NODES {
        cluster.await_caught_up(node)?;
        let mut stream = TcpStream::connect(("127.0.0.1", cluster.metrics_port(node)))?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        let mut text = String::new();
        stream.read_to_string(&mut text)?;
        let value = |name: &str| {
            let name = format!("{name}{{replica=\"{node}\"}} ");
            let value = text.lines().find_map(|line| line.strip_prefix(&name)?.parse::<u64>().ok());
            value.ok_or_else(|| format!("{name} is missing in:\n{text}"))
        };
        assert!(value("vsr_commits_total")? > 0, "{text}");
        assert!(value("vsr_flush_seconds_count")? > 0, "{text}");
        assert!(value("vsr_commit")? > 0, "{text}");
        assert!(text.contains("vsr_messages_total"), "{text}");
    }
    Ok(())
}

#[test]
fn garbage_and_huge_requests_close_only_their_connection() -> Tested {
    let cluster = start(64)?;
    let inner = cluster.peer_port(0);
    let send = |port, bytes: &[u8]| -> std::io::Result<String> {
        let mut stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        stream.write_all(bytes)?;
        let mut reply = Vec::new();
        // The server may close the connection before it has read everything.
        let _reset = stream.read_to_end(&mut reply);
        Ok(String::from_utf8_lossy(&reply).into_owned())
    };
    let http = b"GET / HTTP/1.1\r\nHost: a-long-name.example.com\r\n\r\n";
    assert!(send(cluster.port(0), http)?.starts_with("-ERR Protocol error"));
    let huge = b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1073741824\r\nxxxx";
    assert!(send(cluster.port(0), huge)?.contains("too large"));
    assert_eq!(send(inner, http)?, "");
    assert_eq!(send(inner, &[0xff; 4096])?, "");
    cluster.await_progress()?;
    let mut connection = Connection::open(cluster.port(0))?;
    let large = "x".repeat(60_000);
    assert_eq!(connection.call(&["SET", "large", &large])?, Reply::Status("OK".into()));
    assert_eq!(connection.call(&["GET", "large"])?, Reply::Value(Some(large)));
    assert!(!cluster.log(0).contains("panicked"), "{}", cluster.log(0));
    Ok(())
}

#[test]
fn wrong_arguments_and_used_resources_are_explained() -> Tested {
    let cluster = start(64)?;
    let directory = tempfile::tempdir()?;
    let new = directory.path().join("r0").display().to_string();
    let used = cluster.directory(0).display().to_string();
    let ports = test_ports::Ports::reserve()?;
    let nodes: Vec<_> = ports.numbers().take(3).map(|port| format!("127.0.0.1:{port}")).collect();
    let nodes = &*nodes.join(",");
    let port = format!("127.0.0.1:{}", cluster.port(0));
    let fails = |arguments: &[&str], code, text: &str| -> Tested {
        let output = vsr_kv(arguments)?;
        let message = String::from_utf8(output.stderr)?;
        assert_eq!(output.status.code(), Some(code), "{message}");
        assert!(message.contains(text) && !message.contains("panicked"), "{message}");
        Ok(())
    };
    let place = |directory, index| ["--directory", directory, "--index", index, "--nodes", nodes];
    fails(&[&["format"][..], &place(&new, "3")].concat(), 2, "--index 3 must be below 3")?;
    fails(&[&["serve"][..], &place(&new, "0")].concat(), 1, "Use `format` for a new cluster")?;
    fails(
        &[&["format"][..], &place(&used, "0")].concat(),
        1,
        "another process uses this directory",
    )?;
    assert!(vsr_kv(&[&["format"][..], &place(&new, "0")].concat())?.status.success());
    let serve = [&["serve"][..], &place(&new, "0")].concat();
    fails(&[&serve[..], &["--listen", &port]].concat(), 1, "cannot listen for clients")?;
    let free = ["--listen", "127.0.0.1:0"];
    let other = [&["serve"][..], &place(&new, "1"), &free].concat();
    fails(&other, 1, "the disk belongs to another replica")?;
    Ok(())
}
