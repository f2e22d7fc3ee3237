//! A replicated key-value store on `openraft`. Nothing in it knows about the simulation.

mod files;
mod log;
mod network;
mod store;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use openraft::{BasicNode, Config, ReadPolicy, SnapshotPolicy};
use serde::{Deserialize, Serialize};
use tokio::net::{TcpListener, TcpStream};

use crate::log::Log;
use crate::network::{Connection, Message, Network};
use crate::store::Store;

openraft::declare_raft_types!(pub Types: D = Operation, R = Answer);

type Raft = openraft::Raft<Types, Store>;

/// What a client requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Operation {
    Put(String, String),
    Get(String),
}

impl std::fmt::Display for Operation {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{self:?}")
    }
}

/// The value of a key. A `Put` has no answer.
pub type Answer = Option<String>;

/// How a server replies to a client.
#[derive(Serialize, Deserialize)]
enum Reply {
    Done(Answer),
    /// The leader has this address.
    AskLeader(String),
    /// The operation may be executed later, or not.
    Failed(String),
}

/// The options of a server. The defaults are safe.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The leader asks a majority whether it still leads, and reads its own copy. Otherwise a read
    /// is an entry of the log, as a write is.
    pub read_index: bool,
    /// A leader that restarts goes on without an election. This is the default of `openraft`.
    pub leader_restore: bool,
}

impl Options {
    /// Reads the variables `READ_INDEX` and `LEADER_RESTORE`.
    pub fn from_environment() -> Self {
        let is_set = |name| std::env::var_os(name).is_some();
        Self { read_index: is_set("READ_INDEX"), leader_restore: is_set("LEADER_RESTORE") }
    }
}

#[derive(Clone)]
struct Server {
    id: u64,
    members: BTreeMap<u64, BasicNode>,
    options: Options,
    store: Store,
    raft: Raft,
}

/// Runs the server `id` of a cluster with these addresses. Its files are in the current directory.
pub async fn serve(id: u64, addresses: Vec<String>, options: Options) -> io::Result<()> {
    let config = Config {
        // Also the deadline of an `AppendEntries`, which may have to open a connection first.
        heartbeat_interval: 500,
        election_timeout_min: 1_500,
        election_timeout_max: 3_000,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(30),
        max_in_snapshot_log_to_keep: 10,
        enable_leader_restore: Some(options.leader_restore),
        ..Config::default()
    };
    let config = Arc::new(config.validate().map_err(io::Error::other)?);
    let members: BTreeMap<_, _> = (0..).zip(addresses.iter().map(BasicNode::new)).collect();
    let listener = TcpListener::bind(&members[&id].addr).await?;
    let (log, store) = (Log::open().await?, Store::default());
    let raft =
        Raft::new(id, config, Network, log, store.clone()).await.map_err(io::Error::other)?;
    // It fails if the cluster has started before.
    raft.initialize(members.clone()).await.ok();
    let server = Server { id, members, options, store, raft: raft.clone() };
    let wait = raft.wait(None);
    tokio::select! {
        result = server.accept(listener) => result,
        // A disk has failed, for example.
        _ = wait.metrics(|now| now.running_state.is_err(), "the end") => {
            Err(io::Error::other("raft has stopped"))
        }
    }
}

impl Server {
    async fn accept(self, listener: TcpListener) -> io::Result<()> {
        loop {
            let (stream, _) = listener.accept().await?;
            tokio::spawn(self.clone().answer(stream));
        }
    }

    /// Answers the messages of a connection until one fails.
    async fn answer(self, stream: TcpStream) -> io::Result<()> {
        let (raft, mut peer) = (&self.raft, Connection::new(stream)?);
        loop {
            match peer.receive().await? {
                Message::Append(request) => {
                    peer.send(&raft.append_entries(request).await.map_err(io::Error::other)?)
                        .await?;
                }
                Message::Vote(request) => {
                    peer.send(&raft.vote(request).await.map_err(io::Error::other)?).await?;
                }
                Message::Snapshot(vote, state) => {
                    let snapshot = state.into_snapshot();
                    let response = raft.install_full_snapshot(vote, snapshot).await;
                    peer.send(&response.map_err(io::Error::other)?).await?;
                }
                Message::Client(operation) => peer.send(&self.execute(operation).await).await?,
            }
        }
    }

    async fn execute(&self, operation: Operation) -> Reply {
        match self.raft.current_leader().await {
            Some(leader) if leader == self.id => {}
            Some(leader) => return Reply::AskLeader(self.members[&leader].addr.clone()),
            None => return Reply::Failed("no leader is known".into()),
        }
        if let Operation::Get(key) = &operation
            && self.options.read_index
        {
            return match self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
                Ok(_) => Reply::Done(self.store.get(key).await),
                Err(error) => Reply::Failed(error.to_string()),
            };
        }
        match self.raft.client_write(operation).await {
            Ok(written) => Reply::Done(written.data),
            Err(error) => Reply::Failed(error.to_string()),
        }
    }
}

/// Sends a request to the server with this address, or to the leader that it names.
pub async fn request(address: &str, operation: Operation) -> io::Result<Answer> {
    let message = Message::Client(operation);
    let reply = match Connection::open(address).await?.call(&message).await? {
        Reply::AskLeader(leader) => Connection::open(&leader).await?.call(&message).await?,
        reply => reply,
    };
    match reply {
        Reply::Done(answer) => Ok(answer),
        Reply::AskLeader(_) => Err(io::Error::other("the leader has changed")),
        Reply::Failed(reason) => Err(io::Error::other(reason)),
    }
}
