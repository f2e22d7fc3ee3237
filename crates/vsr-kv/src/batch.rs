//! Batches: commands of many connections become one operation of the log, and share its cost.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use tokio::task::AbortHandle;
use vsr_node::Client;
use vsr_node::client::CallError;

use crate::command::take;
use crate::memory_limit::MemoryLimit;

/// The size after which a batch gets no more commands. Replicas keep many batches in memory.
pub(crate) const BATCH_SIZE: usize = 32 << 10;

/// The size of waiting commands after which a node refuses more.
const WAITING_MAX: usize = 16 << 20;

/// The time that a command may take. Usually the cluster has no majority then.
const PATIENCE: Duration = Duration::from_secs(10);

/// The reason why commands have no replies.
///
/// Clients of Redis clusters repeat a command after `TRYAGAIN`, so this must mean that it was not
/// executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    #[error("UNCERTAIN no majority of nodes has replied, and the command may still be executed")]
    TimedOut,
    #[error("UNCERTAIN the session has ended, and it is unknown whether the command was executed")]
    Unknown,
    #[error("TRYAGAIN too many commands wait. Usually no majority of nodes is up")]
    Busy,
    #[error("TRYAGAIN the node stops, and has not executed the command")]
    Stopped,
}

/// Consecutive commands of one connection. They are executed in order.
#[derive(Debug)]
pub(crate) struct Group {
    /// The encoded commands, each after its size.
    commands: Vec<u8>,
    count: usize,
    replies: Vec<u8>,
    done: oneshot::Sender<Result<Vec<u8>, Failure>>,
}

/// Collects groups into batches. Groups that only read have batches of their own, because these
/// skip the log.
#[derive(Clone, Debug)]
pub(crate) struct Batcher {
    reads: Arc<Queue>,
    others: Arc<Queue>,
    workers: Vec<AbortHandle>,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: Mutex<Waiting>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct Waiting {
    groups: VecDeque<Group>,
    /// The size of all commands.
    size: usize,
    has_ended: bool,
}

impl Waiting {
    fn pop(&mut self) -> Option<Group> {
        let group = self.groups.pop_front()?;
        self.size -= group.commands.len();
        Some(group)
    }
}

impl Batcher {
    /// Starts `workers` tasks of each kind, each with one open batch.
    pub(crate) fn start(client: &Client, workers: usize, memory_limit: &MemoryLimit) -> Self {
        let (reads, others) = (Arc::default(), Arc::default());
        let start = |(queue, is_read)| {
            let work = work(Arc::clone(queue), is_read, client.clone(), memory_limit.clone());
            tokio::spawn(work).abort_handle()
        };
        let kinds = [(&reads, true), (&others, false)];
        let workers = kinds.into_iter().cycle().take(2 * workers).map(start).collect();
        Self { reads, others, workers }
    }

    /// Ends all commands that have no reply yet with an error.
    pub(crate) fn end(&self) {
        self.workers.iter().for_each(AbortHandle::abort);
        for queue in [&self.reads, &self.others] {
            let mut waiting = queue.waiting.lock().unwrap_or_else(PoisonError::into_inner);
            *waiting = Waiting { has_ended: true, ..Waiting::default() };
        }
    }

    /// Executes commands in order. Returns their replies. `is_read` states that no command changes
    /// the state.
    pub(crate) async fn execute(
        &self,
        commands: Vec<u8>,
        count: usize,
        is_read: bool,
    ) -> Result<Vec<u8>, Failure> {
        let (done, replies) = oneshot::channel();
        let queue = if is_read { &self.reads } else { &self.others };
        queue.add(Group { commands, count, replies: Vec::new(), done })?;
        match tokio::time::timeout(PATIENCE, replies).await {
            Ok(Ok(replies)) => replies,
            Ok(Err(_)) => Err(Failure::Unknown),
            Err(_) => Err(Failure::TimedOut),
        }
    }
}

async fn work(queue: Arc<Queue>, is_read: bool, client: Client, memory_limit: MemoryLimit) {
    loop {
        let mut groups = queue.next().await;
        while !groups.is_empty() {
            let mut operation = memory_limit.get().to_le_bytes().to_vec();
            groups.iter().for_each(|group| operation.extend_from_slice(&group.commands));
            let result =
                if is_read { client.read(operation).await } else { client.call(operation).await };
            match result {
                Ok(result) => groups = answer(groups, &result),
                Err(CallError::Evicted | CallError::TooLarge | CallError::Stopped) => {
                    for group in groups.drain(..) {
                        let _gone = group.done.send(Err(Failure::Unknown));
                    }
                }
            }
        }
    }
}

/// Gives the replies in `result` to their groups. Returns the groups whose commands were not all
/// executed.
fn answer(groups: Vec<Group>, mut result: &[u8]) -> Vec<Group> {
    let mut rest = Vec::new();
    for mut group in groups {
        let mut commands = group.commands.as_slice();
        while group.count > 0
            && let Some(reply) = take(&mut result)
        {
            group.replies.extend_from_slice(reply);
            group.count -= 1;
            take(&mut commands);
        }
        if group.count == 0 {
            let _gone = group.done.send(Ok(group.replies));
        } else {
            group.commands = commands.to_vec();
            rest.push(group);
        }
    }
    rest
}

impl Queue {
    fn add(&self, group: Group) -> Result<(), Failure> {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        if waiting.has_ended {
            return Err(Failure::Stopped);
        }
        // Workers remove such groups too, but they may all wait for a majority.
        while waiting.groups.front().is_some_and(|group| group.done.is_closed()) {
            waiting.pop();
        }
        if waiting.size > WAITING_MAX {
            return Err(Failure::Busy);
        }
        waiting.size += group.commands.len();
        waiting.groups.push_back(group);
        drop(waiting);
        self.filled.notify_one();
        Ok(())
    }

    /// The next batch. It waits until there is one.
    async fn next(&self) -> Vec<Group> {
        loop {
            let batch = self.take();
            if !batch.is_empty() {
                return batch;
            }
            self.filled.notified().await;
        }
    }

    fn take(&self) -> Vec<Group> {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut batch, mut size) = (Vec::new(), 0);
        while let Some(group) = waiting.groups.front() {
            let next = size + group.commands.len();
            if size > 0 && next > BATCH_SIZE {
                // Another worker continues.
                self.filled.notify_one();
                break;
            }
            let group = waiting.pop().expect("seen above");
            // A client that no longer waits needs no execution.
            if !group.done.is_closed() {
                size = next;
                batch.push(group);
            }
        }
        batch
    }
}
