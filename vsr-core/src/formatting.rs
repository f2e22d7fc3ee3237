//! Formats the disk of a new replica, and refuses a disk that is in use.

use core::fmt;

use crate::checkpoint::Checkpoint;
use crate::client_table::ClientTable;
use crate::configuration::Configuration;
use crate::header::{Disks, Header, Operation};
use crate::io::{Effects, Zone};
use crate::number::{ClusterId, DiskId, Incarnation, OpNumber, ReplicaIndex, ViewNumber};
use crate::quorum::ReplicaSet;
use crate::replica::checkpoint_writer::CheckpointWriter;
use crate::state_machine::StateMachine;
use crate::superblock::{COPIES, Superblock};
use crate::token::{Subject, Tokens};

/// The reason why a disk was not formatted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FormatError {
    /// The disk belongs to a replica that was started before. After formatting, the replica would
    /// vote without its promises and acknowledgements, and the cluster could lose acknowledged
    /// operations.
    InUse(ReplicaIndex),
    /// The disk is not blank. It contains other data, or a replica whose superblock is lost or has
    /// another layout.
    NotBlank,
}

impl fmt::Display for FormatError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InUse(replica) => write!(formatter, "the disk is in use by {replica}"),
            Self::NotBlank => write!(formatter, "the disk is not blank"),
        }
    }
}

impl core::error::Error for FormatError {}

/// Writes the disk of replica `me` for a new cluster. The caller must make the writes durable
/// before the first start.
///
/// `disk` is the identity of the disk, which must be random. When a majority of the replicas has
/// started, they agree on the identity of the cluster.
///
/// `superblock` and `headers` are the current content of these zones, or empty if the files do not
/// exist yet. All other zones must be blank too. A disk that was formatted and never started may be
/// formatted again.
///
/// This is not for the replacement of a lost disk: see [`format_replacement`].
///
/// # Errors
///
/// When the disk is in use or not blank. Nothing is written then.
pub fn format(
    configuration: &Configuration,
    me: ReplicaIndex,
    disk: DiskId,
    superblock: &[u8],
    headers: &[u8],
    effects: &mut Effects,
) -> Result<(), FormatError> {
    let first = Superblock::first(configuration, me, disk);
    write(&first, configuration, superblock, headers, effects)
}

/// As [`format`], for a program that formats the disks of all replicas. So the cluster is founded
/// before the first start.
///
/// Until the first primary hears another replica, only its own clock decides the time of the log.
///
/// # Errors
///
/// As [`format`].
pub fn format_together(
    configuration: &Configuration,
    me: ReplicaIndex,
    disks: &Disks,
    superblock: &[u8],
    headers: &[u8],
    effects: &mut Effects,
) -> Result<(), FormatError> {
    let first = Superblock::first(configuration, me, disks[me.index()]);
    let first =
        Superblock { root: Header::found(ViewNumber::ZERO, *disks), is_new: false, ..first };
    write(&first, configuration, superblock, headers, effects)
}

/// As [`format`], for a disk that replaces the lost one of replica `me`.
///
/// The replica fetches the log from the others, and votes again when the cluster has accepted the
/// disk. For that, a quorum of the other replicas must run. The lost disk never votes again, even
/// if it is found.
///
/// # Errors
///
/// As [`format`].
pub fn format_replacement(
    configuration: &Configuration,
    me: ReplicaIndex,
    disk: DiskId,
    superblock: &[u8],
    headers: &[u8],
    effects: &mut Effects,
) -> Result<(), FormatError> {
    let first = Superblock::first(configuration, me, disk);
    let first = Superblock { is_joining: true, ..first };
    write(&first, configuration, superblock, headers, effects)
}

/// The state with which a cluster begins.
#[derive(Debug)]
pub struct Inherited<'a, S> {
    /// The state machine, whose state becomes the first checkpoint.
    pub service: &'a mut S,
    /// The header of the last operation in its state.
    pub last: Header,
    /// Whether the new cluster replaces that of `last`, whose replicas must end when they meet it.
    /// A copy of a cluster that continues must not replace it.
    pub replaces: bool,
}

/// Writes `disk` of replica `me`, the only member of a new cluster that begins with this state.
/// Others can join it with disks of [`format_replacement`].
///
/// The new cluster has its own identity, so no old disk, client or message counts in it.
///
/// # Errors
///
/// As [`format`].
pub fn format_restored(
    configuration: &Configuration,
    (me, disk): (ReplicaIndex, DiskId),
    state: Inherited<'_, impl StateMachine>,
    superblock: &[u8],
    headers: &[u8],
    effects: &mut Effects,
) -> Result<(), FormatError> {
    check_blank(configuration, superblock, headers)?;
    let mut disks = [DiskId::NONE; _];
    disks[me.index()] = disk;
    // This replica leads.
    let view = ViewNumber::new(me.get().into());
    let Inherited { service, last, replaces } = state;
    let ancestor = if replaces { last.cluster } else { ClusterId::NONE };
    let root = Header::found_after(ancestor, view, disks);
    let mut others = ReplicaSet::first(configuration.replica_count);
    others.remove(me);
    let interval = u64::from(configuration.checkpoint_interval);
    let mut header = Header {
        parent: root.checksum,
        op: OpNumber::new(last.op.get().next_multiple_of(interval).max(interval)),
        operation: Operation::Reconfigure,
        timestamp: last.timestamp,
        epoch: 1,
        removed: others,
        removed_before: others,
        ..root
    };
    header.seal();
    let checkpoint = Checkpoint::take(&header, &[], &ClientTable::default(), service);
    effects.begin();
    let mut tokens = Tokens::default();
    let mut writer = CheckpointWriter::new(checkpoint, None, 0);
    let record = writer.record();
    writer.write(&mut tokens, effects);
    while !writer.on_written(&mut tokens, effects) {}
    let first = Superblock {
        root,
        checkpoint: Some(record),
        is_new: false,
        joined: header.op,
        // The disk has data, so it must not be formatted again.
        incarnation: Incarnation::new(1),
        view,
        log_view: view,
        op: header.op,
        commit: header.op,
        reach: header.op,
        headers: alloc::vec![header],
        ..Superblock::first(configuration, me, disk)
    };
    write_superblock(&first, configuration, &mut tokens, effects);
    Ok(())
}

fn write(
    first: &Superblock,
    configuration: &Configuration,
    superblock: &[u8],
    headers: &[u8],
    effects: &mut Effects,
) -> Result<(), FormatError> {
    assert!(!first.disk.is_none(), "a disk needs an identity");
    effects.begin();
    check_blank(configuration, superblock, headers)?;
    write_superblock(first, configuration, &mut Tokens::default(), effects);
    Ok(())
}

fn write_superblock(
    first: &Superblock,
    configuration: &Configuration,
    tokens: &mut Tokens,
    effects: &mut Effects,
) {
    let copy_size = Superblock::copy_size(configuration);
    for copy in 0..COPIES {
        let token = tokens.next(Subject::SuperblockCopy(copy));
        let offset = u64::from(copy) * copy_size;
        effects.write(token, Zone::Superblock, offset, |bytes| first.encode(copy, bytes));
    }
}

/// Checks that a disk has no data of a replica. See [`format`].
///
/// # Errors
///
/// When the disk is in use or not blank.
pub fn check_blank(
    configuration: &Configuration,
    superblock: &[u8],
    headers: &[u8],
) -> Result<(), FormatError> {
    let copy_size = usize::try_from(Superblock::copy_size(configuration)).expect("a few sectors");
    let mut is_blank = is_zero(headers);
    for (copy, bytes) in (0..).zip(superblock.chunks(copy_size)) {
        match Superblock::decode(copy, bytes) {
            Some(found) if found.incarnation > Incarnation::ZERO => {
                return Err(FormatError::InUse(found.replica));
            }
            Some(_) => {}
            None => is_blank &= is_zero(bytes),
        }
    }
    if is_blank { Ok(()) } else { Err(FormatError::NotBlank) }
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}
