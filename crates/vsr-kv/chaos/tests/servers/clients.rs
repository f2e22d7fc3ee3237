//! Clients that send commands before they know the results of earlier ones.

use std::error::Error;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use vsr_chaos::{Cluster, Connection, Reply};

type Tested = Result<(), Box<dyn Error>>;

fn start() -> io::Result<Cluster> {
    Cluster::start(env!("CARGO_BIN_EXE_vsr-chaos"), 64)
}

fn encode(command: &str) -> String {
    let words: Vec<_> = command.split(' ').collect();
    let words = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len()));
    format!("*{}\r\n{}", words.len(), words.collect::<String>())
}

/// A client may not know yet that a command was refused when it sends the next ones. `INCR` would
/// succeed here, so a client that repeats the whole pipeline would count twice.
#[test]
fn refused_command_takes_the_commands_that_depend_on_it_with_it() -> Tested {
    let cluster = start()?;
    let send = |commands: &[&str]| -> io::Result<Vec<String>> {
        let mut stream = TcpStream::connect(("127.0.0.1", cluster.port(0)))?;
        stream.write_all(commands.iter().map(|it| encode(it)).collect::<String>().as_bytes())?;
        stream.shutdown(Shutdown::Write)?;
        let mut replies = String::new();
        stream.read_to_string(&mut replies)?;
        // The first word of an error is for programs.
        let line = |line: &str| line.split(' ').next().unwrap_or_default().to_owned();
        Ok(replies.lines().map(line).collect())
    };
    let aborted = "-EXECABORT";
    let keys = (0..1025).map(|key| format!(" {key}")).collect::<String>();
    let (watch_all, set_half) = (format!("WATCH{keys}"), format!("SET a {}", "x".repeat(33_000)));
    let cases: [(&[&str], &[&str]); 13] = [
        (&["MULTI", "INCR n", "LPUSH l 1", "EXEC"], &["+OK", "+QUEUED", "-ERR", aborted]),
        (&["MULTI", "SET a 1 EX 0", "INCR n", "EXEC"], &["+OK", "-ERR", "+QUEUED", aborted]),
        (&["MULTI", &set_half, &set_half, "EXEC"], &["+OK", "+QUEUED", "-ERR", aborted]),
        (&[&watch_all, "MULTI", "INCR n", "EXEC"], &["-ERR", "+OK", "+QUEUED", aborted]),
        (
            &["WATCH a", "INCR a", "MULTI", "INCR n", "EXEC"],
            &["+OK", ":1", "+OK", "+QUEUED", "*-1"],
        ),
        (&["MULTI", "INCR n", "DISCARD", "GET n"], &["+OK", "+QUEUED", "+OK", "$-1"]),
        (&["MULTI", "MULTI", "INCR n"], &["+OK", "-ERR", "+QUEUED"]),
        (&["MULTI now", "INCR n"], &["-ERR"]),
        (&["SELECT 1", "INCR n", "SELECT 0", "GET n"], &["-ERR", "-ERR", "+OK", "$-1"]),
        (&["SELECT 1", "MULTI", "INCR n", "EXEC"], &["-ERR", "+OK", "-ERR", aborted]),
        (&["AUTH admin password", "INCR n"], &["-WRONGPASS"]),
        (&["MULTI", "MSET n", "INCR n", "EXEC"], &["+OK", "-ERR", "+QUEUED", aborted]),
        (&["CLIENT REPLY OFF", "INCR n"], &["-ERR"]),
    ];
    for (commands, replies) in cases {
        assert_eq!(send(commands)?, replies, "{commands:?}");
    }
    let reply = Connection::open(cluster.port(0))?.call(&["GET", "n"])?;
    assert_eq!(reply, Reply::Value(None));
    Ok(())
}

/// Sends `INCR` in pipelines of `size` and, after the end of a connection, again those that have no
/// reply. Returns the number of replies.
fn increment(port: u16, size: usize, is_over: &AtomicBool) -> usize {
    let mut count = 0;
    while !is_over.load(Ordering::Relaxed) {
        let Ok(mut stream) = TcpStream::connect(("127.0.0.1", port)) else {
            thread::sleep(Duration::from_millis(5));
            continue;
        };
        let mut replies = BufReader::new(stream.try_clone().expect("a socket")).lines();
        let mut received = size;
        while received == size && !is_over.load(Ordering::Relaxed) {
            let sent = stream.write_all(encode("INCR n").repeat(size).as_bytes());
            let replies = replies.by_ref().map_while(Result::ok);
            received = if sent.is_ok() {
                replies.take(size).inspect(|it| assert!(it.starts_with(':'), "{it}")).count()
            } else {
                0
            };
            count += received;
        }
    }
    count
}

/// `redis-py` and `ioredis` repeat a command if its connection ends without a reply.
#[test]
fn planned_restart_executes_repeated_commands_once() -> Tested {
    let mut cluster = start()?;
    let (port, is_over) = (cluster.port(0), AtomicBool::new(false));
    let count = thread::scope(|scope| {
        let start = |client| {
            let is_over = &is_over;
            scope.spawn(move || increment(port, 1 + client % 4 * 10, is_over))
        };
        let clients: Vec<_> = (0..16_usize).map(start).collect();
        let restarted = (0..5).try_for_each(|_| {
            thread::sleep(Duration::from_millis(300));
            cluster.stop(0)?;
            cluster.start_node(0)
        });
        is_over.store(true, Ordering::Relaxed);
        let counts = clients.into_iter().map(|client| client.join().expect("a client"));
        let count: usize = counts.sum();
        restarted.map(|()| count)
    })?;
    cluster.await_progress()?;
    let reply = Connection::open(cluster.port(0))?.call(&["GET", "n"])?;
    assert_eq!(reply, Reply::Value(Some(count.to_string())), "{count} replies");
    Ok(())
}

/// A Sentinel client asks for another master only when it has lost its connection.
#[test]
fn node_without_a_majority_closes_its_connections() -> Tested {
    let mut cluster = start()?;
    let open = || Connection::open_for(cluster.port(0), Duration::from_secs(60));
    let (mut busy, mut idle) = (open()?, TcpStream::connect(("127.0.0.1", cluster.port(0)))?);
    idle.set_read_timeout(Some(Duration::from_secs(60)))?;
    busy.call(&["PING"])?;
    (1..3).try_for_each(|node| cluster.kill(node))?;
    // A command that the node has read gets its reply first.
    let mut replies = std::iter::from_fn(|| busy.call(&["SET", "a", "1"]).ok());
    let first = replies.next();
    assert!(matches!(&first, Some(Reply::Error(it)) if it.starts_with("UNCERTAIN")), "{first:?}");
    assert!(replies.next().is_none(), "the connection stays open");
    assert_eq!(idle.read(&mut [0])?, 0);
    Ok(())
}
