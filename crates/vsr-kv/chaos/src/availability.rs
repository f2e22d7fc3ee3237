//! Judges whether the cluster answers while a majority is intact.
//!
//! A node must answer clients if its process runs, its disk is intact and accepted, and it reaches
//! enough nodes of which the same is true. After each change, such as a crash or a repair, the
//! nodes have some time. One client for each node writes again and again, and notices if one takes
//! longer.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use crate::client::{Connection, REPLY_MAX, Reply};
use crate::cluster::Cluster;
use crate::demand::Demand;
use crate::node::NODES;
use crate::pace::Pace;

/// The longest time without an answer. Clients usually wait for half a second after a crash.
const GAP_MAX: Duration = Duration::from_secs(5);

/// The pause between two writes.
const PAUSE: Duration = Duration::from_millis(20);

/// Clients that watch a cluster.
#[derive(Debug)]
pub struct Watch(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    pace: Pace,
    demand: Demand,
    gap_max: Duration,
    state: Mutex<State>,
    is_over: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    /// The time of the last answer of each node.
    answers: [Duration; NODES],
    longest: Duration,
    failure: Option<String>,
}

impl Watch {
    /// Starts to watch a cluster that answers.
    #[must_use]
    pub fn start(cluster: &Cluster) -> Self {
        Self::with(cluster.pace().clone(), cluster.demand().clone(), cluster.ports(), GAP_MAX)
    }

    fn with(pace: Pace, demand: Demand, ports: Vec<u16>, gap_max: Duration) -> Self {
        let state = State { answers: [pace.now(); NODES], ..State::default() };
        let (state, is_over) = (Mutex::new(state), AtomicBool::new(false));
        let shared = Arc::new(Shared { pace, demand, gap_max, state, is_over });
        for (node, port) in ports.into_iter().enumerate() {
            let shared = Arc::clone(&shared);
            thread::spawn(move || shared.write(node, port));
        }
        let judge = Arc::clone(&shared);
        thread::spawn(move || judge.judge());
        Self(shared)
    }

    /// Returns the longest time without an answer of a node that had to give one.
    ///
    /// # Errors
    ///
    /// When it was too long.
    pub fn check(&self) -> io::Result<Duration> {
        let state = lock(&self.0.state);
        match &state.failure {
            Some(failure) => Err(io::Error::other(failure.clone())),
            None => Ok(state.longest),
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.0.is_over.store(true, Ordering::Relaxed);
    }
}

impl Shared {
    fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    fn write(&self, node: usize, port: u16) {
        let key = format!("watch{node}");
        while !self.is_over() {
            thread::sleep(PAUSE);
            let Ok(mut connection) = Connection::open_for(port, REPLY_MAX) else { continue };
            while !self.is_over()
                && matches!(connection.call(&["SET", &key, "x"]), Ok(Reply::Status(_)))
            {
                lock(&self.state).answers[node] = self.pace.now();
                thread::sleep(PAUSE);
            }
        }
    }

    fn judge(&self) {
        while !self.is_over() {
            thread::sleep(PAUSE);
            let demand = self.demand.get();
            let mut state = lock(&self.state);
            let now = self.pace.now();
            for node in (0..NODES).filter(|node| demand.must_answer[*node]) {
                let gap = now.saturating_sub(state.answers[node].max(demand.since));
                state.longest = state.longest.max(gap);
                if gap > self.gap_max && state.failure.is_none() {
                    state.failure = Some(format!(
                        "r{node} has not answered for {gap:?} at {now:?}, and a majority is intact"
                    ));
                }
            }
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    use super::*;

    /// A node that accepts connections, and replies to each write if `answers`.
    fn node(answers: bool) -> io::Result<u16> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        thread::spawn(move || {
            let (mut stream, _) = listener.accept()?;
            let lines = BufReader::new(stream.try_clone()?).lines().map_while(Result::ok);
            // The value ends a write.
            for _ in lines.filter(|line| answers && line == "x") {
                stream.write_all(b"+OK\r\n")?;
            }
            Ok::<_, io::Error>(())
        });
        Ok(port)
    }

    #[test]
    fn silent_node_fails_only_while_it_must_answer() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let (pace, demand) = (Pace::start(directory.path())?, Demand::default());
        let ports = vec![node(true)?, node(false)?, node(true)?];
        let gap_max = Duration::from_secs(1);
        let watch = Watch::with(pace.clone(), demand.clone(), ports, gap_max);
        demand.set([true, false, true], pace.now());
        let has_failed = || watch.check().is_err();
        assert!(!pace.wait(2 * gap_max, has_failed), "{:?}", watch.check());
        demand.set([true; NODES], pace.now());
        assert!(pace.wait(2 * gap_max, has_failed));
        assert!(watch.check().unwrap_err().to_string().starts_with("r1 has not answered"));
        pace.stop();
        Ok(())
    }
}
