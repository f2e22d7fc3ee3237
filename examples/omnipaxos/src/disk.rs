//! The storage of `OmniPaxos`: a state in memory, and a journal on disk that restores it.

use std::cell::RefCell;
use std::rc::Rc;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{Entry, NoSnapshot, StopSign, Storage, StorageOp, StorageResult};
use protosim::{Output, Protocol, Request};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::store::Operation;

/// The size of the journal.
pub const SIZE: u32 = 1024 * 1024;

/// An entry of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    pub request: Request,
    pub operation: Operation,
}

impl Entry for Command {
    type Snapshot = NoSnapshot;
}

/// The storage. `OmniPaxos` owns one handle, and the server another one.
#[derive(Clone, Default)]
pub struct Disk(Rc<RefCell<Memory>>);

#[derive(Default)]
struct Memory {
    state: State,
    log: Vec<Command>,
    /// What the journal has of the state, and of the log.
    saved: (State, usize),
    /// The end of the journal.
    end: u64,
}

#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
struct State {
    promised: Option<Ballot>,
    accepted: Option<Ballot>,
    decided: usize,
}

/// A record of the journal: the state, and the log from a place on.
type Record<'a> = (State, usize, std::borrow::Cow<'a, [Command]>);

impl Disk {
    /// Appends all changes to the journal, and waits until they are durable.
    pub fn save<P: Protocol>(&self, out: &mut Output<'_, '_, P>) {
        let Memory { state, log, saved, end } = &mut *self.0.borrow_mut();
        if (*state, log.len()) != *saved {
            let record: Record<'_> = (*state, saved.1, log[saved.1..].into());
            let body = serde_json::to_vec(&record).expect("plain data");
            let mut bytes = xxh3_64(&body).to_le_bytes().to_vec();
            bytes.extend((body.len() as u64).to_le_bytes());
            bytes.extend(body);
            out.write_and_wait(*end, &bytes);
            *end += bytes.len() as u64;
            *saved = (*state, log.len());
        }
    }

    /// Reads all intact records.
    pub fn recover(&self, bytes: &[u8]) {
        let Memory { state, log, saved, end } = &mut *self.0.borrow_mut();
        let mut rest = bytes;
        while let Some(((new, from, entries), after)) = decode(rest) {
            *state = new;
            log.truncate(from);
            log.extend_from_slice(&entries);
            rest = after;
        }
        *end = (bytes.len() - rest.len()) as u64;
        *saved = (*state, log.len());
    }
}

/// The first record, and the bytes after it.
fn decode(bytes: &[u8]) -> Option<(Record<'static>, &[u8])> {
    let (checksum, rest) = bytes.split_first_chunk()?;
    let (size, rest) = rest.split_first_chunk()?;
    let (body, rest) = rest.split_at_checked(usize::try_from(u64::from_le_bytes(*size)).ok()?)?;
    let is_intact = xxh3_64(body) == u64::from_le_bytes(*checksum);
    if is_intact { Some((serde_json::from_slice(body).ok()?, rest)) } else { None }
}

/// Nothing is trimmed, and the cluster never changes.
impl Storage<Command> for Disk {
    fn write_atomically(&mut self, operations: Vec<StorageOp<Command>>) -> StorageResult<()> {
        operations.into_iter().try_for_each(|operation| match operation {
            StorageOp::AppendEntry(entry) => self.append_entry(entry),
            StorageOp::AppendEntries(entries) => self.append_entries(entries),
            StorageOp::AppendOnPrefix(from, entries) => self.append_on_prefix(from, entries),
            StorageOp::SetPromise(ballot) => self.set_promise(ballot),
            StorageOp::SetDecidedIndex(index) => self.set_decided_idx(index),
            StorageOp::SetAcceptedRound(ballot) => self.set_accepted_round(ballot),
            StorageOp::SetCompactedIdx(index) => self.set_compacted_idx(index),
            StorageOp::Trim(index) => self.trim(index),
            StorageOp::SetStopsign(sign) => self.set_stopsign(sign),
            StorageOp::SetSnapshot(snapshot) => self.set_snapshot(snapshot),
        })
    }

    fn append_entry(&mut self, entry: Command) -> StorageResult<()> {
        self.append_entries(vec![entry])
    }

    fn append_entries(&mut self, entries: Vec<Command>) -> StorageResult<()> {
        self.0.borrow_mut().log.extend(entries);
        Ok(())
    }

    fn append_on_prefix(&mut self, from: usize, entries: Vec<Command>) -> StorageResult<()> {
        let Memory { log, saved, .. } = &mut *self.0.borrow_mut();
        log.truncate(from);
        log.extend(entries);
        saved.1 = saved.1.min(from);
        Ok(())
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.0.borrow_mut().state.promised = Some(ballot);
        Ok(())
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.0.borrow_mut().state.decided = index;
        Ok(())
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.0.borrow_mut().state.accepted = Some(ballot);
        Ok(())
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().state.decided)
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().state.accepted)
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().state.promised)
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Command>> {
        Ok(self.0.borrow().log.get(from..to).unwrap_or_default().to_vec())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Command>> {
        Ok(self.0.borrow().log.get(from..).unwrap_or_default().to_vec())
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().log.len())
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(0)
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }

    fn get_snapshot(&self) -> StorageResult<Option<NoSnapshot>> {
        Ok(None)
    }

    fn set_compacted_idx(&mut self, _: usize) -> StorageResult<()> {
        Err("nothing is trimmed".into())
    }

    fn trim(&mut self, _: usize) -> StorageResult<()> {
        Err("nothing is trimmed".into())
    }

    fn set_stopsign(&mut self, sign: Option<StopSign>) -> StorageResult<()> {
        if sign.is_some() { Err("the cluster never changes".into()) } else { Ok(()) }
    }

    fn set_snapshot(&mut self, _: Option<NoSnapshot>) -> StorageResult<()> {
        Err("there are no snapshots".into())
    }
}
