//! The storage of `OmniPaxos`: a state in memory, which the server saves as its durable value.

use std::cell::RefCell;
use std::rc::Rc;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{Entry, NoSnapshot, StopSign, Storage, StorageOp, StorageResult};
use protosim::{Output, Protocol, Request};
use serde::{Deserialize, Serialize};

use crate::store::Operation;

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
    /// The state and the log of the last save.
    saved: (State, Vec<Command>),
}

#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
struct State {
    promised: Option<Ballot>,
    accepted: Option<Ballot>,
    decided: usize,
}

impl Disk {
    /// Saves any changes, and waits until they are durable.
    pub fn save<P: Protocol>(&self, out: &mut Output<'_, '_, P>) {
        let Memory { state, log, saved } = &mut *self.0.borrow_mut();
        if *state != saved.0 || *log != saved.1 {
            *saved = (*state, log.clone());
            out.save_and_wait(saved);
        }
    }

    /// Continues from the last save, if there was one.
    pub fn load<P: Protocol>(&self, out: &Output<'_, '_, P>) {
        let saved: (State, Vec<Command>) = out.load().unwrap_or_default();
        *self.0.borrow_mut() = Memory { state: saved.0, log: saved.1.clone(), saved };
    }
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
        let log = &mut self.0.borrow_mut().log;
        log.truncate(from);
        log.extend(entries);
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
