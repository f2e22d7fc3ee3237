//! Batches: commands of many connections become one operation of the log, and share its cost.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, oneshot, watch};
use tokio::task::AbortHandle;
use vsr_core::quorum::ReplicaSet;
use vsr_node::{Client, State};

use crate::command::{put, take};
use crate::memory_limit::MemoryLimit;
use crate::store;

/// The size after which a batch gets no more commands. Replicas keep many batches in memory.
const BATCH_SIZE: usize = 32 << 10;

/// The size of waiting commands after which a node refuses more.
const WAITING_MAX: usize = 16 << 20;

/// The time that a command may take. Usually the cluster has no majority then.
const TIMEOUT: Duration = Duration::from_secs(10);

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
    #[error("TRYAGAIN an address in --nodes answers for another cluster. See the log of the node")]
    OtherCluster,
}

/// Consecutive commands of one connection. They are executed in order.
#[derive(Debug, Default)]
pub(crate) struct Commands {
    /// The encoded commands, each after its size.
    bytes: Vec<u8>,
    count: usize,
    /// Whether one of the commands needs the log.
    has_write: bool,
}

impl Commands {
    pub(crate) const fn count(&self) -> usize {
        self.count
    }

    /// Whether a command of `size` bytes fits into the same batch. The first one always does.
    pub(crate) const fn has_room(&self, size: usize) -> bool {
        self.count == 0 || self.bytes.len() + size <= BATCH_SIZE
    }

    pub(crate) fn push(&mut self, command: &[u8], is_read: bool) {
        put(&mut self.bytes, command);
        self.count += 1;
        self.has_write |= !is_read;
    }
}

/// The replies to the first commands, and the commands that were not executed.
type Executed = Result<(Vec<u8>, Commands), Failure>;

/// Commands that wait for a batch.
#[derive(Debug)]
struct Group {
    commands: Commands,
    done: oneshot::Sender<Executed>,
}

/// Collects groups into batches. Groups that only read have batches of their own, because these
/// skip the log.
#[derive(Clone, Debug)]
pub(crate) struct Batcher {
    reads: Arc<Queue>,
    others: Arc<Queue>,
    workers: Vec<AbortHandle>,
    state: watch::Receiver<State>,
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
        self.size -= group.commands.bytes.len();
        Some(group)
    }
}

impl Batcher {
    /// Starts `workers` tasks of each kind, each with one open batch.
    pub(crate) fn start(
        client: &Client,
        workers: usize,
        memory_limit: &MemoryLimit,
        state: watch::Receiver<State>,
    ) -> Self {
        let (reads, others) = (Arc::default(), Arc::default());
        let start = |(queue, is_read)| {
            let work = work(Arc::clone(queue), is_read, client.clone(), memory_limit.clone());
            tokio::spawn(work).abort_handle()
        };
        let kinds = [(&reads, true), (&others, false)];
        let workers = kinds.into_iter().cycle().take(2 * workers).map(start).collect();
        Self { reads, others, workers, state }
    }

    /// Ends all commands that have no reply yet with an error.
    pub(crate) fn end(&self) {
        self.workers.iter().for_each(AbortHandle::abort);
        for queue in [&self.reads, &self.others] {
            let mut waiting = queue.waiting.lock().unwrap_or_else(PoisonError::into_inner);
            *waiting = Waiting { has_ended: true, ..Waiting::default() };
        }
    }

    /// Executes at least the first command, and stops when the replies fill one result. So a
    /// client that reads slowly has few replies in memory.
    pub(crate) async fn execute(&self, commands: Commands) -> Executed {
        let executed = async {
            self.admit().await?;
            self.submit(commands).await
        };
        tokio::time::timeout(TIMEOUT, executed).await.unwrap_or(Err(Failure::TimedOut))
    }

    /// Tests whether commands work, with a batch that has none. The primary confirms it with a
    /// majority. It has no timeout.
    pub(crate) async fn probe(&self) -> Result<(), Failure> {
        // A new cluster needs a first operation before it can be compared with others.
        tokio::try_join!(self.admit(), self.submit(Commands::default())).map(drop)
    }

    /// Fails if another cluster runs at an address of this one, as after a `restore` on two
    /// machines. Clients that use both would get the same lock twice.
    async fn admit(&self) -> Result<(), Failure> {
        let mut foreign = self.state.borrow().foreign;
        if foreign.is_none() {
            let mut state = self.state.clone();
            let known = state.wait_for(|state| state.foreign.is_some()).await;
            foreign = known.map_err(|_| Failure::Stopped)?.foreign;
        }
        if foreign == Some(ReplicaSet::EMPTY) { Ok(()) } else { Err(Failure::OtherCluster) }
    }

    async fn submit(&self, commands: Commands) -> Executed {
        let (done, executed) = oneshot::channel();
        let queue = if commands.has_write { &self.others } else { &self.reads };
        queue.add(Group { commands, done })?;
        executed.await.unwrap_or(Err(Failure::Unknown))
    }
}

async fn work(queue: Arc<Queue>, is_read: bool, client: Client, memory_limit: MemoryLimit) {
    loop {
        let mut groups = queue.next().await;
        while !groups.is_empty() {
            let mut operation = memory_limit.get().to_le_bytes().to_vec();
            groups.iter().for_each(|group| operation.extend_from_slice(&group.commands.bytes));
            let result =
                if is_read { client.read(operation).await } else { client.call(operation).await };
            match result {
                Ok(result) => groups = answer(groups, &result),
                Err(_) => {
                    for group in groups.drain(..) {
                        let _gone = group.done.send(Err(Failure::Unknown));
                    }
                }
            }
        }
    }
}

/// Gives the replies in `result` to their groups. Returns the groups that it has not reached.
fn answer(groups: Vec<Group>, mut result: &[u8]) -> Vec<Group> {
    let mut groups = groups.into_iter().peekable();
    while let Some(Group { commands, done }) =
        groups.next_if(|group| group.commands.count == 0 || !result.is_empty())
    {
        let (mut replies, mut bytes, mut count) = (Vec::new(), &*commands.bytes, commands.count);
        while count > 0
            && let Some(reply) = take(&mut result)
        {
            replies.extend_from_slice(store::for_client(reply));
            count -= 1;
            take(&mut bytes);
        }
        let has_write = commands.has_write && count > 0;
        let _gone = done.send(Ok((replies, Commands { bytes: bytes.to_vec(), count, has_write })));
    }
    groups.collect()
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
        waiting.size += group.commands.bytes.len();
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
            let next = size + group.commands.bytes.len();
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
