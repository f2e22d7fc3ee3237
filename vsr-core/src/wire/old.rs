//! Version 8 of the messages between replicas, which release 0.1.0 reads and writes.
//!
//! It has neither clocks, timelines nor the recovery protocol. Instead, its replicas watch each
//! other's starts to notice old copies of disks. This release skips what they say about that, and
//! says what raises no suspicion.

use alloc::vec::Vec;

use super::output::{Output, put_command, put_long};
use super::reader::Reader;
use super::{DecodeError, Frame, Kind, VERSION_OLD, command_of, encode_with};
use crate::message::{Command, Message};
use crate::number::Incarnation;

/// How many starts of a peer release 0.1.0 compares with those that it remembers.
pub(crate) const STARTS_COMPARED: u64 = 8;

/// The last starts of the sender, which are zero.
const HISTORY: [u8; 16] = [0; _];

/// The log of the sender, now and at its start: unknown, and so never less than before.
const LOGS: [u8; 24] = [u8::MAX; _];

/// The end of a heartbeat: what the primary remembers of a peer, which is nothing.
const PEER: [u8; 32] = [0; _];

/// Appends `message` as release 0.1.0 reads it, or nothing if that release has no such message.
///
/// `start` is that of the sender: see [`Event::Started`](crate::io::Event::Started). The sender
/// needs [`keeps_old_formats`](crate::configuration::Configuration::keeps_old_formats).
pub fn encode_old(message: &Message, start: Incarnation, bytes: &mut Vec<u8>) {
    if matches!(message.command, Command::Recovery(_) | Command::RecoveryResponse(_)) {
        return;
    }
    encode_with(VERSION_OLD, &Frame::Message(message.clone()), bytes, |bytes| {
        put_long(bytes, message.disk.get());
        put_long(bytes, start.get() << 32);
        bytes.put(&HISTORY);
        bytes.put(&LOGS);
        put_command(&mut Old(bytes), &message.command);
        if matches!(message.command, Command::Commit(_)) {
            bytes.put(&PEER);
        }
    });
}

/// Reads what follows the disk of the sender.
pub(super) fn old_command_of(kind: Kind, reader: &mut Reader<'_>) -> Result<Command, DecodeError> {
    reader.take(size_of::<u64>() + HISTORY.len() + LOGS.len())?;
    reader.lacks_timelines = true;
    let command = command_of(kind, reader)?;
    if matches!(command, Command::Commit(_)) {
        reader.take(PEER.len())?;
    }
    Ok(command)
}

struct Old<'a>(&'a mut Vec<u8>);

impl Output for Old<'_> {
    const LACKS_TIMELINES: bool = true;

    fn put(&mut self, bytes: &[u8]) {
        self.0.put(bytes);
    }
}
