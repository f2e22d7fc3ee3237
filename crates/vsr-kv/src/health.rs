//! Whether commands work now. The node reads through the cluster, as its clients do: regularly, and
//! when it is asked.

use std::sync::Arc;
use std::time::Duration;

use metrics::gauge;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::batch::{Batcher, Failure};

/// The longest pause between two reads.
const PAUSE: Duration = Duration::from_secs(1);

/// The time after which a read has failed. A crash of the primary delays reads for less, and health
/// checks wait longer.
const TIMEOUT: Duration = Duration::from_millis(1500);

/// A node closes a connection when it has not been ready for this long. An election is shorter.
const OUTAGE_MAX: Duration = Duration::from_secs(5);

const NO_MAJORITY: &str = "no majority of nodes responds, and commands fail";
const OTHER_CLUSTER: &str = "an address in --nodes answers for another cluster, and commands fail. \
    Stop the nodes of the wrong cluster, and add them with `replace`";

/// Shows whether commands work at this node.
#[derive(Clone, Debug)]
pub(crate) struct Health {
    last: watch::Receiver<Option<Read>>,
    /// The start of the first read that has failed since the last one that has worked.
    outage: watch::Receiver<Option<Instant>>,
    wanted: Arc<Notify>,
}

/// Reads, and publishes the results.
#[derive(Debug)]
pub(crate) struct Monitor {
    last: watch::Sender<Option<Read>>,
    outage: watch::Sender<Option<Instant>>,
    wanted: Arc<Notify>,
}

#[derive(Clone, Copy, Debug)]
struct Read {
    began: Instant,
    /// Why the read has failed.
    problem: Option<&'static str>,
}

impl Health {
    pub(crate) fn new() -> (Monitor, Self) {
        let (last, outage) = (watch::Sender::new(None), watch::Sender::new(None));
        let wanted = Arc::new(Notify::new());
        let health = Self {
            last: last.subscribe(),
            outage: outage.subscribe(),
            wanted: Arc::clone(&wanted),
        };
        (Monitor { last, outage, wanted }, health)
    }

    /// Whether the last read has worked.
    pub(crate) fn was_ready(&self) -> bool {
        self.last.borrow().is_some_and(|read| read.problem.is_none())
    }

    /// Why the node is not ready.
    pub(crate) fn problem(&self) -> &'static str {
        self.last.borrow().and_then(|read| read.problem).unwrap_or(NO_MAJORITY)
    }

    /// Waits until the node has not been ready for [`OUTAGE_MAX`], counted from `from` at the
    /// earliest.
    pub(crate) async fn lost(&self, from: Instant) {
        let mut outage = self.outage.clone();
        while let Some(since) = outage.wait_for(Option::is_some).await.ok().and_then(|it| *it) {
            if timeout_at(since.max(from) + OUTAGE_MAX, outage.changed()).await.is_err() {
                return;
            }
        }
    }

    /// Whether commands work now. Waits for a read that begins after this call, unless the last one
    /// has failed. All callers share it.
    pub(crate) async fn is_ready(&self) -> bool {
        let asked = Instant::now();
        self.wanted.notify_one();
        let mut last = self.last.clone();
        let shows =
            |read: &Option<Read>| read.is_some_and(|it| it.problem.is_some() || it.began >= asked);
        last.wait_for(shows).await.is_ok_and(|read| read.is_some_and(|it| it.problem.is_none()))
    }
}

impl Monitor {
    /// Reads until the task is aborted.
    pub(crate) async fn run(self, batcher: Batcher) {
        let metric = gauge!("vsr_kv_ready");
        loop {
            let began = Instant::now();
            let problem = match timeout(TIMEOUT, batcher.probe()).await {
                Ok(Ok(())) => None,
                Ok(Err(Failure::OtherCluster)) => Some(OTHER_CLUSTER),
                Ok(Err(_)) | Err(_) => Some(NO_MAJORITY),
            };
            metric.set(u8::from(problem.is_none()));
            self.outage.send_if_modified(|since| {
                let new = problem.map(|_| since.unwrap_or(began));
                std::mem::replace(since, new) != new
            });
            let before = self.last.send_replace(Some(Read { began, problem }));
            if before.is_none_or(|before| before.problem != problem) {
                match problem {
                    None => tracing::info!("ready: a majority of nodes responds"),
                    Some(problem) => tracing::warn!("not ready: {problem}"),
                }
            }
            tokio::select! {
                () = sleep(PAUSE) => {}
                () = self.wanted.notified() => {}
            }
        }
    }
}
