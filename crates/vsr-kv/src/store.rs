//! The replicated state, and the meaning of each command.
//!
//! An operation is a batch of commands. It begins with the memory limit, 8 bytes, so that all
//! replicas apply the same one while an operator changes it. The result has the reply to each
//! command in version 2 of the Redis protocol, after its size. If the result becomes too large, the
//! rest of the batch is not executed, and the server requests it again.
//!
//! Results are part of checkpoints. So a command of level 1 must keep its reply, byte for byte.
//!
//! Only the time of a log entry removes a key. A read that meets a key whose deadline has passed by
//! the clocks goes through the log. So a key that was missing once stays missing, whatever the
//! clocks say later.

mod keyspace;
#[cfg(test)]
mod tests;
mod watches;

use vsr_core::paged_map::PagedMap;
use vsr_core::state_machine::StateMachine;

use crate::command::{Answer, Command, Condition, Expiry, Set, items};
use crate::resp::{Reply, integer};
use keyspace::Keyspace;

/// After this size, a result gets no more replies.
pub(crate) const RESULT_SIZE_MAX: usize = 64 << 10;

/// The largest value, and nearly the largest command. A replica reads this much for each entry of
/// its log when it starts.
pub(crate) const VALUE_SIZE_MAX: usize = 64 << 10;

/// An operation removes this many expired keys, and one more for each 16 of its bytes. That is more
/// than it can add.
const REMOVALS_MIN: usize = 16;

/// The number of expired keys that an operation removes while the state is too large.
const REMOVALS_IF_FULL: usize = 1024;

const UNKNOWN: &str = "ERR unknown to this version of vsr-kv";
const FULL: &str = "OOM command not allowed: the state has reached its limit, maxmemory in INFO";
const TOO_LARGE: &str = "ERR the values are too large for one reply";

/// The reply of the store to one command, as a client gets it.
///
/// Checkpoints contain replies, so the store itself cannot reword an error.
pub(crate) fn for_client(reply: &[u8]) -> &[u8] {
    let error = reply.strip_prefix(b"-").map(<[u8]>::trim_ascii_end);
    if error != Some(TOO_LARGE.as_bytes()) {
        return reply;
    }
    b"-ERR the values are too large for one reply: a command or a transaction can return at most \
      64 KiB. Ask for fewer keys at a time\r\n"
}

/// The state of the server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Store {
    keys: Keyspace,
}

impl StateMachine for Store {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.apply_at(0, operation, reply);
    }

    fn apply_at(&mut self, time: u64, operation: &[u8], reply: &mut Vec<u8>) {
        let Some((limit, commands)) = operation.split_first_chunk() else { return };
        let limit = usize::try_from(u64::from_le_bytes(*limit)).unwrap_or(usize::MAX);
        let now = milliseconds(time);
        let count = if self.keys.map.size() > limit { REMOVALS_IF_FULL } else { REMOVALS_MIN };
        self.keys.remove_due(now, count + commands.len() / 16);
        each_command(commands, reply, |command, reply| {
            match command {
                Some(command) => self.admit(&command, limit, now, reply),
                None => Reply::Error(UNKNOWN).write(reply),
            }
            true
        });
    }

    fn read_at(&self, time: u64, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        let now = milliseconds(time);
        each_command(operation.get(8..).unwrap_or_default(), reply, |command, reply| {
            command.is_some_and(|command| {
                let is_due = command.keys().iter().any(|key| self.keys.is_due(key, now));
                !is_due && self.answer(&command, reply)
            })
        })
    }

    fn snapshot(&self, snapshot: &mut Vec<u8>) {
        self.keys.snapshot(snapshot);
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.keys.restore(snapshot);
    }

    fn paged(&self) -> Option<&PagedMap> {
        Some(&self.keys.map)
    }

    fn paged_mut(&mut self) -> Option<&mut PagedMap> {
        Some(&mut self.keys.map)
    }
}

fn milliseconds(nanoseconds: u64) -> i64 {
    (nanoseconds / 1_000_000).cast_signed()
}

/// Executes commands until the reply is too large, or `execute` returns false. Returns whether it
/// never does.
fn each_command(
    commands: &[u8],
    reply: &mut Vec<u8>,
    mut execute: impl FnMut(Option<Command<'_>>, &mut Vec<u8>) -> bool,
) -> bool {
    for command in items(commands) {
        let start = reply.len();
        if start >= RESULT_SIZE_MAX {
            break;
        }
        reply.extend_from_slice(&[0; 4]);
        if !execute(Command::decode(command), reply) {
            return false;
        }
        let size = u32::try_from(reply.len() - start - 4).expect("limited above");
        reply[start..start + 4].copy_from_slice(&size.to_le_bytes());
    }
    true
}

impl Store {
    pub(crate) fn key_count(&self) -> usize {
        self.keys.len()
    }

    /// The bytes that count for the memory limit.
    pub(crate) const fn size(&self) -> usize {
        self.keys.map.size()
    }

    /// Executes a command or a transaction as a whole, unless the state is too large for it.
    fn admit(&mut self, command: &Command<'_>, limit: usize, now: i64, reply: &mut Vec<u8>) {
        if command.level() > 1 {
            self.keys.upgrade();
        }
        let is_full = self.keys.map.size() > limit;
        let Command::Transaction { watched, commands } = command else {
            if is_full && command.needs_memory() {
                return Reply::Error(FULL).write(reply);
            }
            return self.execute(command, now, reply);
        };
        match items(commands).map(Command::decode).collect::<Option<Vec<_>>>() {
            None => Reply::Error(UNKNOWN).write(reply),
            Some(commands) if is_full && commands.iter().any(Command::needs_memory) => {
                Reply::Error(FULL).write(reply);
            }
            Some(commands) => self.transact(watched, &commands, now, reply),
        }
    }

    fn transact(
        &mut self,
        watched: &[(&[u8], i64)],
        commands: &[Command<'_>],
        now: i64,
        reply: &mut Vec<u8>,
    ) {
        for (key, ticket) in watched {
            self.keys.remove_if_due(key, now);
            if !self.keys.watches.is_unchanged(key, *ticket) {
                return Reply::NullArray.write(reply);
            }
        }
        Reply::Array(commands.len()).write(reply);
        let mut room = VALUE_SIZE_MAX;
        for command in commands {
            // As in Redis, the error of one command does not stop the others.
            match room.checked_sub(self.size_of_reply(command, now)) {
                Some(rest) => {
                    room = rest;
                    self.execute(command, now, reply);
                }
                None => Reply::Error(TOO_LARGE).write(reply),
            }
        }
    }

    /// The size of the values that a command would return.
    fn size_of_reply(&self, command: &Command<'_>, now: i64) -> usize {
        let keys = command.keys().iter();
        let keys = keys.filter(|key| command.returns_values() && !self.keys.is_due(key, now));
        keys.filter_map(|key| self.keys.get(key)).map(<[u8]>::len).sum()
    }

    /// Answers a command that reads, and none of whose keys is due. Returns false for any other.
    fn answer(&self, command: &Command<'_>, reply: &mut Vec<u8>) -> bool {
        let values = command.keys().iter().map(|key| self.keys.get(key));
        if let Command::Get(key) = command {
            Reply::value(self.keys.get(key)).write(reply);
        } else if let Command::Exists(_) = command {
            Reply::count(values.flatten().count()).write(reply);
        } else if let Command::GetMany(keys) = command {
            if values.clone().flatten().map(<[u8]>::len).sum::<usize>() > VALUE_SIZE_MAX {
                Reply::Error(TOO_LARGE).write(reply);
            } else {
                Reply::Array(keys.len()).write(reply);
                values.for_each(|value| Reply::value(value).write(reply));
            }
        }
        command.is_read()
    }

    fn execute(&mut self, command: &Command<'_>, now: i64, reply: &mut Vec<u8>) {
        command.keys().iter().for_each(|key| self.keys.remove_if_due(key, now));
        match *command {
            Command::Get(_) | Command::Exists(_) | Command::GetMany(_) => {
                self.answer(command, reply);
            }
            Command::Set(set) => self.set(set, now, reply),
            Command::Delete(ref keys) => {
                Reply::count(keys.iter().filter(|key| self.keys.remove(key)).count()).write(reply);
            }
            Command::Increment { key, by } => self.increment(key, by).write(reply),
            Command::Append { key, suffix } => self.append(key, suffix).write(reply),
            Command::DeleteIf { key, condition } => {
                let is_removed = condition.holds(self.keys.get(key)) && self.keys.remove(key);
                Reply::Integer(is_removed.into()).write(reply);
            }
            Command::GetAndExpire { key, expiry } => {
                let value = self.keys.get(key);
                Reply::value(value).write(reply);
                if value.is_some() {
                    self.expire(key, expiry, now);
                }
            }
            Command::Expire { key, expiry, guard } => {
                let (old, new) = (self.keys.deadline(key), self.deadline(key, expiry, now));
                let is_allowed = self.keys.get(key).is_some() && guard.allows(old, new);
                if is_allowed {
                    self.expire(key, expiry, now);
                }
                Reply::Integer(is_allowed.into()).write(reply);
            }
            Command::TimeToLive { key, unit } => {
                let unit = i64::from(unit.max(1));
                let left = match self.keys.deadline(key) {
                    Some(deadline) => (deadline - now).saturating_add(unit / 2) / unit,
                    None if self.keys.get(key).is_some() => -1,
                    None => -2,
                };
                Reply::Integer(left).write(reply);
            }
            Command::Watch(ref keys) => Reply::Integer(self.keys.watches.add(keys)).write(reply),
            Command::Transaction { .. } => Reply::Error(UNKNOWN).write(reply),
        }
    }

    fn set(&mut self, set: Set<'_>, now: i64, reply: &mut Vec<u8>) {
        let Set { key, value, condition, expiry, answer } = set;
        // The most frequent command needs no search for the old value.
        let is_allowed = condition == Condition::Always || condition.holds(self.keys.get(key));
        match answer {
            Answer::Status if is_allowed => Reply::Status("OK"),
            Answer::Status => Reply::Null,
            Answer::Value => Reply::value(self.keys.get(key)),
            Answer::Count => Reply::Integer(is_allowed.into()),
        }
        .write(reply);
        if is_allowed {
            self.keys.set(key, value);
            self.expire(key, expiry, now);
        }
    }

    /// The deadline that `expiry` gives to a key.
    fn deadline(&self, key: &[u8], expiry: Expiry, now: i64) -> Option<i64> {
        match expiry {
            Expiry::Never => None,
            Expiry::Keep => self.keys.deadline(key),
            Expiry::In(span) => Some(now.saturating_add(span)),
            Expiry::At(time) => Some(time),
        }
    }

    /// Changes the deadline of a key with a value.
    fn expire(&mut self, key: &[u8], expiry: Expiry, now: i64) {
        if expiry == Expiry::Keep {
            return;
        }
        match self.deadline(key, expiry, now) {
            Some(deadline) if deadline <= now => {
                self.keys.remove(key);
            }
            deadline => self.keys.set_deadline(key, deadline),
        }
    }

    fn increment(&mut self, key: &[u8], by: i64) -> Reply<'static> {
        let Some(number) = self.keys.get(key).map_or(Some(0), integer) else {
            return Reply::Error("ERR value is not an integer or out of range");
        };
        let Some(sum) = number.checked_add(by) else {
            return Reply::Error("ERR increment or decrement would overflow");
        };
        self.keys.set(key, sum.to_string().as_bytes());
        Reply::Integer(sum)
    }

    fn append(&mut self, key: &[u8], suffix: &[u8]) -> Reply<'static> {
        let mut value = self.keys.get(key).unwrap_or_default().to_vec();
        if value.len() + suffix.len() > VALUE_SIZE_MAX {
            return Reply::Error("ERR string exceeds maximum allowed size");
        }
        value.extend_from_slice(suffix);
        self.keys.set(key, &value);
        Reply::count(value.len())
    }
}
