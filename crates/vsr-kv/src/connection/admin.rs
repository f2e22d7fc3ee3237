//! The commands of operators: `INFO` and `CLUSTER`.

use std::time::Duration;

use vsr_core::quorum::ReplicaSet;
use vsr_node::State;

use super::{Connection, Shared, VERSION};
use crate::command::LEVEL;
use crate::passwords::Role;
use crate::resp::Reply;

/// The longest time that `CLUSTER FORGET` takes.
const REMOVAL_MAX: Duration = Duration::from_secs(5);

const NO_ADMIN: &str = "NOPERM this command needs `AUTH admin PASSWORD`. A node without \
    --admin-password-file accepts it from its own machine only";

impl Connection<'_> {
    pub(super) async fn cluster(&mut self, name: &str, arguments: &[&[u8]]) {
        let result = match (name, arguments) {
            ("forget" | "upgrade", _) if self.role != Some(Role::Admin) => Err(NO_ADMIN.to_owned()),
            ("forget", [index]) => self.shared.forget(index).await.map_err(str::to_owned),
            ("upgrade", []) => self.shared.upgrade().await,
            _ => Err("ERR CLUSTER has the subcommands FORGET INDEX and UPGRADE".to_owned()),
        };
        match result {
            Ok(()) => self.ok(),
            Err(text) => self.error(&text),
        }
    }

    pub(super) fn info(&mut self) {
        let Shared { me, memory_limit, usage, health, level, .. } = self.shared;
        let state = *self.shared.state.borrow();
        let State { cluster, status, view, is_primary, op, commit, checkpoint, sessions, .. } =
            state;
        let list = |replicas: ReplicaSet| {
            let numbers: Vec<_> = replicas.iter().map(|it| it.get().to_string()).collect();
            numbers.join(",")
        };
        let version = env!("CARGO_PKG_VERSION");
        // Client libraries wait for `loading:0`, and write to a `master` only. All nodes accept
        // writes.
        let text = format!(
            "# Server\r\nredis_version:{VERSION}\r\nvsr_kv_version:{version}\r\n\
             level:{}\r\nlevel_max:{LEVEL}\r\nloading:0\r\n\r\n\
             # Replication\r\nrole:master\r\nreplica:{me}\r\ncluster:{cluster}\r\n\
             status:{status:?}\r\nview:{}\r\n\
             primary:{}\r\nop:{}\r\ncommit:{}\r\ncheckpoint:{}\r\nsessions:{sessions}\r\n\
             members:{}\r\n\r\n# Memory\r\nused_memory:{}\r\nmaxmemory:{}\r\nkeys:{}\r\n\r\n\
             # Health\r\nready:{}\r\nvotes:{}\r\nrefused_by:{}\r\nforeign:{}\r\n",
            level.get(),
            view.get(),
            u8::from(is_primary),
            op.get(),
            commit.get(),
            checkpoint.get(),
            list(state.members),
            usage.bytes(),
            memory_limit.get(),
            usage.keys(),
            u8::from(health.was_ready()),
            u8::from(state.votes),
            list(state.refused_by),
            list(state.foreign.unwrap_or(ReplicaSet::EMPTY)),
        );
        self.reply(Reply::text(&text));
    }
}

impl Shared {
    /// Removes a node from the cluster.
    async fn forget(&self, index: &[u8]) -> Result<(), &'static str> {
        let members = self.state.borrow().members;
        let replica = members.iter().find(|it| it.get().to_string().as_bytes() == index);
        let replica = replica.ok_or("ERR the cluster has no member with this index")?;
        let is_removed = self.membership.remove(replica, REMOVAL_MAX).await;
        is_removed.then_some(()).ok_or("ERR not removed: without it, too few nodes are up")
    }

    /// Raises the level of this node. The others adopt it.
    ///
    /// The checks are not needed for safety. Without them, the cluster could lose its majority.
    async fn upgrade(&self) -> Result<(), String> {
        if !self.health.is_ready().await {
            return Err(self.not_ready());
        }
        if self.level.get() == LEVEL {
            return Ok(());
        }
        let members = self.state.borrow().members;
        for replica in members.iter() {
            if !self.nodes.knows_level(replica, LEVEL).await {
                return Err(format!(
                    "ERR not upgraded: {replica} is down or runs an older version"
                ));
            }
        }
        self.level.raise(LEVEL).map_err(|error| format!("ERR not upgraded: {error}"))?;
        tracing::info!(level = LEVEL, "upgraded");
        // This read needs a majority with the new level.
        let text = "UNCERTAIN this node is upgraded, but no majority has followed yet";
        self.health.is_ready().await.then_some(()).ok_or_else(|| text.to_owned())
    }
}
