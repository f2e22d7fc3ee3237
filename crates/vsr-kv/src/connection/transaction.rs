//! `WATCH`, `MULTI` and `EXEC`. The connection collects a transaction, and requests it as one
//! command.

use std::collections::BTreeMap;

use super::Connection;
use crate::command::{Command, put};
use crate::resp::{Reply, integer};

/// The largest number of commands in a transaction, and of watched keys.
const COUNT_MAX: usize = 1024;

/// The size of a watched key in the log, besides its bytes.
const WATCH_SIZE: usize = 16;

const TOO_LARGE: &str = "ERR a transaction has at most 1024 commands, 1024 watched keys and 63 KiB";

/// The next transaction of a connection.
#[derive(Debug, Default)]
pub(super) struct Transaction {
    /// The keys with their first tickets.
    watched: BTreeMap<Vec<u8>, i64>,
    /// The encoded commands, and their number. `None` before `MULTI`.
    commands: Option<(Vec<u8>, usize)>,
    /// The size of the commands and the watched keys in the log.
    size: usize,
    /// Whether a command or a `WATCH` was refused. The client may not know it when it sends `EXEC`.
    has_failed: bool,
}

impl Transaction {
    pub(super) const fn is_open(&self) -> bool {
        self.commands.is_some()
    }

    pub(super) const fn fail_if_open(&mut self) {
        self.has_failed |= self.is_open();
    }
}

impl Connection<'_> {
    pub(super) async fn watch(&mut self, keys: &[&[u8]]) {
        self.execute().await;
        if self.transaction.is_open() {
            return self.refuse("ERR WATCH inside MULTI is not allowed").await;
        }
        match self.add_watches(keys).await {
            Ok(()) => self.ok(),
            Err(text) => {
                self.transaction.has_failed = true;
                self.error(&text);
            }
        }
    }

    async fn add_watches(&mut self, keys: &[&[u8]]) -> Result<(), String> {
        let mut keys = keys.to_vec();
        keys.retain(|key| !self.transaction.watched.contains_key(*key));
        let size: usize = keys.iter().map(|key| WATCH_SIZE + key.len()).sum();
        if self.transaction.watched.len() + keys.len() > COUNT_MAX || !self.has_room(size) {
            return Err(TOO_LARGE.to_owned());
        }
        let mut commands = Vec::new();
        put(&mut commands, &self.encode(&Command::Watch(keys.clone()))?);
        let reply = self.shared.batcher.execute(commands, 1, false).await;
        let reply = reply.map_err(|failure| failure.to_string())?;
        let ticket = reply.strip_prefix(b":").and_then(|digits| integer(digits.trim_ascii_end()));
        let ticket = ticket.ok_or("ERR the cluster has not accepted the watch")?;
        self.transaction.watched.extend(keys.iter().map(|key| (key.to_vec(), ticket)));
        self.transaction.size += size;
        Ok(())
    }

    /// Whether the transaction can grow by `size` bytes. Its own code and size take 5 more.
    const fn has_room(&self, size: usize) -> bool {
        5 + self.transaction.size + size <= self.shared.command_size_max
    }

    pub(super) fn begin(&mut self) {
        if self.transaction.is_open() {
            return self.error("ERR MULTI calls can not be nested");
        }
        self.transaction.commands = Some((Vec::new(), 0));
        self.ok();
    }

    pub(super) async fn queue(&mut self, command: &Command<'_>) {
        let bytes = match self.encode(command) {
            Ok(bytes) => bytes,
            Err(text) => return self.refuse(text).await,
        };
        let size = 4 + bytes.len();
        let has_room = self.has_room(size);
        match &mut self.transaction.commands {
            Some((commands, count)) if has_room && *count < COUNT_MAX => {
                put(commands, &bytes);
                *count += 1;
                self.transaction.size += size;
                self.reply(Reply::Status("QUEUED"));
            }
            Some(_) | None => self.refuse(TOO_LARGE).await,
        }
    }

    pub(super) async fn commit(&mut self) {
        let Some((commands, _)) = self.transaction.commands.take() else {
            return self.error("ERR EXEC without MULTI");
        };
        let Transaction { watched, has_failed, .. } = std::mem::take(&mut self.transaction);
        if has_failed {
            return self.error("EXECABORT Transaction discarded because of previous errors.");
        }
        let watched = watched.iter().map(|(key, ticket)| (key.as_slice(), *ticket)).collect();
        self.submit(&Command::Transaction { watched, commands: &commands }).await;
    }

    pub(super) fn discard(&mut self) {
        if !self.transaction.is_open() {
            return self.error("ERR DISCARD without MULTI");
        }
        self.transaction = Transaction::default();
        self.ok();
    }
}
