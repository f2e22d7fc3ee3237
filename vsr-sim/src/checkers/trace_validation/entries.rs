//! Translates the entries of the real log into logs of the specification.

use std::collections::BTreeMap;

use vsr_core::checksum::Checksum;
use vsr_core::header::Header;
use vsr_core::number::{OpNumber, ReplicaIndex};
use vsr_core::quorum::ReplicaSet;
use vsr_spec::{Entry, Log, Voter};

use super::{Validated, mismatch};
use crate::checkers::ground_truth::EntryId;
use crate::cluster::bootstrap::FIRST_DISKS;

/// All entries that primaries have prepared.
#[derive(Debug)]
pub(super) struct Entries {
    logs: BTreeMap<Checksum, Log>,
    last_entries: BTreeMap<Log, EntryId>,
    empty_log: Log,
    /// The real operation that corresponds to the empty log. It is 0 unless the cluster was
    /// restored from a backup.
    first_op: OpNumber,
}

impl Entries {
    pub(super) const fn new(empty_log: Log, first_op: OpNumber) -> Self {
        Self { logs: BTreeMap::new(), last_entries: BTreeMap::new(), empty_log, first_op }
    }

    /// The length of a log that ends with `op`.
    pub(super) const fn length(&self, op: OpNumber) -> u64 {
        op.get().saturating_sub(self.first_op.get())
    }

    /// The last operation of `log`.
    pub(super) fn op_of(&self, log: &Log) -> OpNumber {
        self.first_op.plus(log.length())
    }

    /// The real entry with which `log` ends. `None` if it is empty.
    pub(super) fn last_of(&self, log: &Log) -> Option<&EntryId> {
        self.last_entries.get(log)
    }

    pub(super) fn contains(&self, header: &Header) -> bool {
        self.logs.contains_key(&header.checksum)
    }

    /// The log that ends with this entry.
    pub(super) fn log(&self, op: OpNumber, checksum: Checksum) -> Validated<Log> {
        if op <= self.first_op {
            return Ok(self.empty_log.clone());
        }
        match self.logs.get(&checksum) {
            Some(log) => Ok(log.clone()),
            None => mismatch(format!("Entry {op}"), "Each entry was prepared by a primary."),
        }
    }

    /// The log that ends with these headers.
    pub(super) fn log_ending_with(&self, headers: &[Header]) -> Validated<Log> {
        match headers.last() {
            Some(head) => self.log(head.op, head.checksum),
            None => Ok(self.empty_log.clone()),
        }
    }

    /// Adds an entry that a primary has just prepared, and returns its log.
    pub(super) fn add(&mut self, header: &Header, replica_count: u8) -> Validated<Log> {
        let parent = self.log(header.op.minus(1), header.parent)?;
        let voters = |removed| voters(header, ReplicaSet::first(replica_count).without(removed));
        let newcomer = voters(header.removed).find(|voter| !parent.members().contains(voter));
        let leaver = parent
            .members()
            .iter()
            .find(|member| header.removed.iter().any(|removed| removed.index() == member.replica));
        let entry = match (newcomer, leaver) {
            (Some(voter), _) => Entry::Join(voter),
            (None, Some(member)) => Entry::Remove(member.replica),
            (None, None) => Entry::Request(header.checksum.get()),
        };

        let log = parent.with(header.view.get(), entry);
        if !voters(header.removed).eq(log.members().iter().copied())
            || !voters(header.removed_before).eq(log.deciders().iter().copied())
        {
            let rule = "An entry changes at most one member, and names those that decide on it.";
            return mismatch(format!("Prepare({log:?})"), rule);
        }
        self.logs.insert(header.checksum, log.clone());
        self.last_entries.insert(log.clone(), EntryId::of(header));
        Ok(log)
    }
}

/// The voters for `replicas`, with the disks that `header` names. A replica without one has its
/// first disk.
fn voters(header: &Header, replicas: ReplicaSet) -> impl Iterator<Item = Voter> {
    replicas.iter().map(ReplicaIndex::index).map(|replica| {
        let named = header.disks[replica];
        let disk = if named.is_none() { FIRST_DISKS[replica] } else { named };
        Voter { replica, disk: disk.get() }
    })
}
