//! Whether commands work now. The node reads through the cluster, as its clients do: regularly, and
//! when it is asked.

use std::sync::Arc;
use std::time::Duration;

use metrics::gauge;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::batch::Batcher;

/// The longest pause between two reads.
const PAUSE: Duration = Duration::from_secs(1);

/// The time after which a read has failed. A crash of the primary delays reads for less, and health
/// checks wait longer.
const PATIENCE: Duration = Duration::from_millis(1500);

/// Shows whether a majority of nodes responds this one.
#[derive(Clone, Debug)]
pub(crate) struct Health {
    last: watch::Receiver<Option<Read>>,
    wanted: Arc<Notify>,
}

/// Reads, and publishes the results.
#[derive(Debug)]
pub(crate) struct Monitor {
    last: watch::Sender<Option<Read>>,
    wanted: Arc<Notify>,
}

#[derive(Clone, Copy, Debug)]
struct Read {
    began: Instant,
    has_worked: bool,
}

impl Health {
    pub(crate) fn new() -> (Monitor, Self) {
        let (sender, last) = watch::channel(None);
        let wanted = Arc::new(Notify::new());
        (Monitor { last: sender, wanted: Arc::clone(&wanted) }, Self { last, wanted })
    }

    /// Whether the last read has worked.
    pub(crate) fn was_ready(&self) -> bool {
        self.last.borrow().is_some_and(|read| read.has_worked)
    }

    /// Whether commands work now. Waits for a read that begins after this call, unless the last one
    /// has failed. All callers share it.
    pub(crate) async fn is_ready(&self) -> bool {
        let asked = Instant::now();
        self.wanted.notify_one();
        let mut last = self.last.clone();
        let shows =
            |read: &Option<Read>| read.is_some_and(|it| !it.has_worked || it.began >= asked);
        last.wait_for(shows).await.is_ok_and(|read| read.is_some_and(|it| it.has_worked))
    }
}

impl Monitor {
    /// Reads until the task is aborted.
    pub(crate) async fn run(self, batcher: Batcher) {
        let metric = gauge!("vsr_kv_ready");
        loop {
            let began = Instant::now();
            // A batch without commands changes nothing. The primary confirms it with a majority.
            let read = timeout(PATIENCE, batcher.execute(Vec::new(), 0, true)).await;
            let has_worked = matches!(read, Ok(Ok(_)));
            metric.set(if has_worked { 1.0 } else { 0.0 });
            let before = self.last.send_replace(Some(Read { began, has_worked }));
            if before.is_none_or(|before| before.has_worked != has_worked) {
                if has_worked {
                    tracing::info!("ready: a majority of nodes responds");
                } else {
                    tracing::warn!("not ready: no majority of nodes responds, and commands fail");
                }
            }
            tokio::select! {
                () = sleep(PAUSE) => {}
                () = self.wanted.notified() => {}
            }
        }
    }
}
