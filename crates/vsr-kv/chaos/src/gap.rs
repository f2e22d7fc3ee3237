//! The time without replies after the primary was killed.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::client::{Connection, Reply};
use crate::cluster::Cluster;
use crate::node::NODES;

/// Kills the primary while clients write, and starts it again. Returns the longest time between two
/// replies to one client.
///
/// # Errors
///
/// When the cluster has no primary, or does not answer again.
pub fn measure_gap(cluster: &mut Cluster) -> io::Result<Duration> {
    let (ports, is_over) = (cluster.ports(), AtomicBool::new(false));
    let longest = thread::scope(|scope| {
        let (ports, is_over) = (&ports, &is_over);
        #[expect(clippy::needless_collect, reason = "all clients start before one is awaited")]
        let clients: Vec<_> = (0..2 * NODES)
            .map(|client| scope.spawn(move || write(client, ports, is_over)))
            .collect();
        thread::sleep(Duration::from_millis(500));
        let killed = cluster.primary().map(|primary| cluster.kill(primary).map(|()| primary));
        thread::sleep(Duration::from_secs(2));
        is_over.store(true, Ordering::Relaxed);
        let gaps = clients.into_iter().map(|client| client.join().expect("a client"));
        let longest = gaps.max().unwrap_or_default();
        killed.unwrap_or_else(|| Err(io::Error::other("there is no primary")))?;
        Ok::<_, io::Error>(longest)
    })?;
    for node in 0..NODES {
        cluster.start_node(node)?;
    }
    (0..NODES).try_for_each(|node| cluster.await_caught_up(node))?;
    Ok(longest)
}

/// Writes until the measurement is over. After an error, the client changes its node.
fn write(client: usize, ports: &[u16], is_over: &AtomicBool) -> Duration {
    let (mut last, mut longest) = (None::<Instant>, Duration::ZERO);
    for node in client.. {
        let mut connection = Connection::open(ports[node % ports.len()]).ok();
        while !is_over.load(Ordering::Relaxed) {
            let Some(open) = &mut connection else { break };
            match open.call(&["SET", &format!("gap{client}"), "value"]) {
                Ok(Reply::Status(_)) => {
                    longest = longest.max(last.map_or(Duration::ZERO, |last| last.elapsed()));
                    last = Some(Instant::now());
                }
                Ok(_) | Err(_) => break,
            }
        }
        if is_over.load(Ordering::Relaxed) {
            break;
        }
    }
    longest.max(last.map_or(Duration::ZERO, |last| last.elapsed()))
}
