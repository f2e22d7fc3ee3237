//! `WATCH`, `MULTI` and `EXEC`. The connection collects a transaction, and requests it as one
//! command. `MSET` is a transaction with a `SET` for each key, so the log needs no code for it.

use std::collections::BTreeMap;

use super::Connection;
use crate::command::{Command, Condition, Set, put};
use crate::resp::{self, Reply, integer};
use crate::store;
use crate::syntax::wrong_number;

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
    /// The encoded commands, and how many of them each request has become. `None` before `MULTI`.
    commands: Option<(Vec<u8>, Vec<usize>)>,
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
        if self.transaction.is_open() {
            return self.refuse("ERR WATCH inside MULTI is not allowed");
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
        let reply = self.call(&Command::Watch(keys.clone())).await?;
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
        self.transaction.commands = Some(Default::default());
        self.ok();
    }

    /// Adds the commands of one request.
    pub(super) fn queue(&mut self, commands: &[Command<'_>]) {
        let bytes = match self.encode_all(commands) {
            Ok(bytes) => bytes,
            Err(text) => return self.refuse(text),
        };
        let has_room = self.has_room(bytes.len());
        match &mut self.transaction.commands {
            Some((queued, counts)) if has_room && counts.len() < COUNT_MAX => {
                queued.extend_from_slice(&bytes);
                counts.push(commands.len());
                self.transaction.size += bytes.len();
                self.reply(Reply::Status("QUEUED"));
            }
            Some(_) | None => self.refuse(TOO_LARGE),
        }
    }

    fn encode_all(&self, commands: &[Command<'_>]) -> Result<Vec<u8>, &'static str> {
        let mut bytes = Vec::new();
        for command in commands {
            put(&mut bytes, &self.encode(command)?);
        }
        Ok(bytes)
    }

    pub(super) async fn commit(&mut self) {
        let Some((commands, counts)) = self.transaction.commands.take() else {
            return self.error("ERR EXEC without MULTI");
        };
        let Transaction { watched, has_failed, .. } = std::mem::take(&mut self.transaction);
        if has_failed {
            return self.error("EXECABORT Transaction discarded because of previous errors.");
        }
        let watched = watched.iter().map(|(key, ticket)| (key.as_slice(), *ticket)).collect();
        let reply = match self.call(&Command::Transaction { watched, commands: &commands }).await {
            Ok(reply) => reply,
            Err(text) => return self.error(&text),
        };
        let Some(replies) = resp::elements(&reply) else { return self.append(&reply) };
        self.reply(Reply::Array(counts.len()));
        // The commands of an `MSET` all reply `OK`, and the client gets the first.
        let mut next = 0;
        for count in counts {
            self.append(store::for_client(replies[next]));
            next += count;
        }
    }

    pub(super) async fn set_many(&mut self, arguments: &[&[u8]]) {
        let (pairs @ [_, ..], []) = arguments.as_chunks() else {
            return self.refuse(&wrong_number("mset"));
        };
        let sets = pairs.iter().map(|[key, value]| Set::new(key, value, Condition::Always));
        let sets: Vec<_> = sets.map(Command::Set).collect();
        if self.transaction.is_open() {
            return self.queue(&sets);
        }
        let called = async {
            let commands = &self.encode_all(&sets)?;
            self.call(&Command::Transaction { watched: Vec::new(), commands }).await
        };
        match called.await {
            Ok(reply) if reply.starts_with(b"*") => self.ok(),
            Ok(error) => self.append(&error),
            Err(text) => self.error(&text),
        }
    }

    pub(super) fn discard(&mut self) {
        if !self.transaction.is_open() {
            return self.error("ERR DISCARD without MULTI");
        }
        self.transaction = Transaction::default();
        self.ok();
    }
}
