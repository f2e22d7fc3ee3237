//! The superblock: the durable promise of a replica, written atomically.
//!
//! The zone has four copies. An update writes two of them, waits, and writes the other two. So at
//! least two intact copies of one version survive a crash. No message relies on a version before
//! all four copies are durable. So both the old and the new version are correct after a crash, and
//! a start selects the greatest one.
//!
//! Each version contains the checksum of its predecessor, and each copy its own number. So the
//! replica detects misdirected copies. The checksum does not cover the number, so all copies share
//! one encoding.
//!
//! Each start writes a new version with a greater incarnation before the replica participates. This
//! also replaces a version that an interrupted update left on some of the copies.

mod writer;

pub use writer::SuperblockWriter;

use alloc::vec::Vec;

use crate::checkpoint::places;
use crate::checksum::Checksum;
use crate::configuration::{Configuration, SECTOR_SIZE};
use crate::header::{HEADER_SIZE, Header};
use crate::io::Halt;
use crate::number::{ClusterId, DiskId, Incarnation, OpNumber, ReplicaIndex, ViewNumber};

/// The number of copies.
pub const COPIES: u32 = 4;

/// The version of the format.
pub const SUPERBLOCK_FORMAT: u16 = 8;

/// The size of the fields before the headers.
const FIXED_SIZE: usize = 1024;

/// The offset of the number of headers, followed by the format version. It is the same in all
/// formats, so that a later format can be distinguished from corruption.
const HEADER_COUNT_AT: usize = 108;
const FORMAT_AT: usize = 112;

/// The size of the fields after the headers: the number of the copy.
const COPY_SIZE: usize = 8;

/// The offset of the checkpoint fields.
const CHECKPOINT_AT: usize = 128;

/// The offset of the checkpoint's header.
const CHECKPOINT_HEADER_AT: usize = 256;

/// The offsets of the fields about the disk.
const DISK_AT: usize = 240;
const IS_JOINING_AT: usize = 248;

/// The offset of the root.
const ROOT_AT: usize = 512;

/// The description of a checkpoint on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckpointRecord {
    /// The header of the checkpoint's last operation.
    pub header: Header,
    /// The checksum of all of the checkpoint's bytes.
    pub checksum: Checksum,
    /// The size of the whole checkpoint in bytes.
    pub size: u32,
    /// The size of the checkpoint's index on disk, which includes the places of the pages.
    pub index_size: u32,
    /// The first sector of the index.
    pub index: u32,
    /// The sector after the last one of the checkpoint.
    pub end: u32,
    /// The checksum of the places of the checkpoint's pages, or zero if an earlier release wrote
    /// them.
    pub places: Checksum,
}

impl CheckpointRecord {
    /// The offset of the index in its zone.
    #[must_use]
    pub fn offset(&self) -> u64 {
        places::offset_of(self.index)
    }
}

/// The content: the identity of the replica, its promise, and the log of the promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Superblock {
    /// The checksum of the previous version.
    pub parent: Checksum,
    /// The number of the version.
    pub sequence: u64,
    /// The root of the log, which names the cluster. It has no cluster until one is founded.
    pub root: Header,
    /// The replica of the disk.
    pub replica: ReplicaIndex,
    /// The number of replicas in the cluster.
    pub replica_count: u8,
    /// The length of the log: see [`Configuration::slots`].
    pub slots: u32,
    /// The slot size of the log: see [`Configuration::body_size_max`].
    pub body_size_max: u32,
    /// The largest pipeline: see [`Configuration::pipeline_max`].
    pub pipeline_max: u32,
    /// The checkpoint interval: see [`Configuration::checkpoint_interval`].
    pub checkpoint_interval: u32,
    /// The newest checkpoint. `None` before the first one. It was durable before this version was
    /// written.
    pub checkpoint: Option<CheckpointRecord>,
    /// The identity of the disk.
    pub disk: DiskId,
    /// Whether the disk has never had the log of any view.
    pub is_new: bool,
    /// Whether the log does not name the disk yet. Until then, the replica must not vote: it does
    /// not know what the disk before this one has promised.
    pub is_joining: bool,
    /// An entry that names the disk. Earlier ones may name the disk before it.
    pub joined: OpNumber,
    /// The number of starts.
    pub incarnation: Incarnation,
    /// The promised view.
    pub view: ViewNumber,
    /// The log view: the last view in normal operation. At most `view`.
    pub log_view: ViewNumber,
    /// The head of the log when `view` or `log_view` last changed or the log was truncated.
    ///
    /// While `view > log_view`, the log ends here. While they are equal, later entries of that view
    /// may follow on disk. Later entries of older views were truncated.
    pub op: OpNumber,
    /// The commit number.
    pub commit: OpNumber,
    /// The last entry that may have been acknowledged. The disk has lost the entries after `op`.
    /// Usually equal to `op`. See [`crate::message::DoViewChange::reach`].
    pub reach: OpNumber,
    /// The headers of the last entries up to `op`, oldest first. At most a pipeline of them,
    /// because older entries are committed.
    pub headers: Vec<Header>,
}

impl Superblock {
    /// The first version on a newly formatted disk of a cluster that is not founded yet.
    #[must_use]
    pub fn first(configuration: &Configuration, replica: ReplicaIndex, disk: DiskId) -> Self {
        Self {
            parent: Checksum::ZERO,
            sequence: 1,
            root: Header::root(ClusterId::NONE),
            replica,
            replica_count: configuration.replica_count,
            slots: configuration.slots,
            body_size_max: configuration.body_size_max,
            pipeline_max: configuration.pipeline_max,
            checkpoint_interval: configuration.checkpoint_interval,
            checkpoint: None,
            disk,
            is_new: true,
            is_joining: false,
            joined: OpNumber::ZERO,
            incarnation: Incarnation::ZERO,
            view: ViewNumber::ZERO,
            log_view: ViewNumber::ZERO,
            op: OpNumber::ZERO,
            commit: OpNumber::ZERO,
            reach: OpNumber::ZERO,
            headers: Vec::new(),
        }
    }

    /// The size of a copy in the zone, in whole sectors.
    #[must_use]
    pub fn copy_size(configuration: &Configuration) -> u64 {
        let headers = u64::from(configuration.pipeline_max) * HEADER_SIZE as u64;
        (FIXED_SIZE as u64 + headers + COPY_SIZE as u64).next_multiple_of(SECTOR_SIZE)
    }

    /// The reason why `replica` cannot use this disk with this configuration, if there is one.
    #[must_use]
    pub fn refuses(&self, configuration: &Configuration, replica: ReplicaIndex) -> Option<Halt> {
        let Configuration { replica_count, slots, body_size_max, .. } = *configuration;
        let Configuration { pipeline_max, checkpoint_interval, .. } = *configuration;
        let differences = [
            (self.replica != replica, Halt::WrongDisk),
            (self.replica_count != replica_count, Halt::ReplicaCountDiffers),
            (self.slots != slots, Halt::SlotsDiffer),
            (self.body_size_max != body_size_max, Halt::BodySizeDiffers),
            (self.pipeline_max != pipeline_max, Halt::PipelineDiffers),
            (self.checkpoint_interval != checkpoint_interval, Halt::CheckpointIntervalDiffers),
        ];
        differences.into_iter().find_map(|(differs, halt)| differs.then_some(halt))
    }

    /// Appends copy number `copy`, with its checksum first.
    ///
    /// `FORMAT.md` in this crate describes every field.
    pub fn encode(&self, copy: u32, bytes: &mut Vec<u8>) {
        self.encode_version(bytes);
        end_copy(copy, bytes);
    }

    /// Appends the bytes that all copies share. Returns their checksum, which the next version
    /// contains.
    fn encode_version(&self, bytes: &mut Vec<u8>) -> Checksum {
        let start = bytes.len();
        bytes.reserve(FIXED_SIZE + self.headers.len() * HEADER_SIZE);
        bytes.extend_from_slice(&[0; 16]);
        bytes.extend_from_slice(&self.parent.get().to_le_bytes());
        for long in [
            self.sequence,
            self.joined.get(),
            self.incarnation.get(),
            self.view.get(),
            self.log_view.get(),
            self.op.get(),
            self.commit.get(),
            self.reach.get(),
        ] {
            bytes.extend_from_slice(&long.to_le_bytes());
        }
        let header_count = u32::try_from(self.headers.len()).expect("at most a pipeline");
        for word in [self.slots, self.body_size_max, self.pipeline_max, header_count] {
            bytes.extend_from_slice(&word.to_le_bytes());
        }
        bytes.extend_from_slice(&SUPERBLOCK_FORMAT.to_le_bytes());
        bytes.extend_from_slice(&[self.replica.get(), self.replica_count]);
        bytes.extend_from_slice(&self.checkpoint_interval.to_le_bytes());
        bytes.resize(start + CHECKPOINT_AT, 0);
        if let Some(checkpoint) = &self.checkpoint {
            bytes.extend_from_slice(&u64::from(checkpoint.size).to_le_bytes());
            bytes.extend_from_slice(&checkpoint.checksum.get().to_le_bytes());
            for word in [checkpoint.index_size, checkpoint.index, checkpoint.end] {
                bytes.extend_from_slice(&word.to_le_bytes());
            }
            bytes.extend_from_slice(&checkpoint.places.get().to_le_bytes());
        }
        bytes.resize(start + DISK_AT, 0);
        bytes.extend_from_slice(&self.disk.get().to_le_bytes());
        bytes.extend_from_slice(&[u8::from(self.is_joining), u8::from(self.is_new)]);
        bytes.resize(start + CHECKPOINT_HEADER_AT, 0);
        if let Some(checkpoint) = &self.checkpoint {
            bytes.extend_from_slice(&checkpoint.header.encode());
        }
        bytes.resize(start + ROOT_AT, 0);
        bytes.extend_from_slice(&self.root.encode());
        bytes.resize(start + FIXED_SIZE, 0);
        for header in &self.headers {
            bytes.extend_from_slice(&header.encode());
        }
        let checksum = Checksum::of(&bytes[start + 16..]);
        bytes[start..start + 16].copy_from_slice(&checksum.get().to_le_bytes());
        checksum
    }

    /// Splits a copy into the bytes that all copies share and the number of the copy, without any
    /// check. Many copies can be compared this way without decoding them.
    #[must_use]
    pub fn split(bytes: &[u8]) -> Option<(&[u8], u64)> {
        let (version, rest) = bytes.split_at_checked(version_size(bytes)?)?;
        let copy = rest.get(..COPY_SIZE)?.try_into().ok()?;
        Some((version, u64::from_le_bytes(copy)))
    }

    /// The version of the format, if these bytes are an intact copy in a format that this code
    /// cannot read. The number of the copy does not matter.
    #[must_use]
    pub fn foreign_format(bytes: &[u8]) -> Option<u16> {
        let format = format_of(bytes.get(..FIXED_SIZE)?);
        // The format is checked first, because a checksum takes longer.
        (format != SUPERBLOCK_FORMAT && whole(bytes).is_some()).then_some(format)
    }

    /// Decodes copy number `copy`. `None` if the bytes are invalid or another copy. Later bytes are
    /// ignored.
    #[must_use]
    pub fn decode(copy: u32, bytes: &[u8]) -> Option<Self> {
        let fixed = bytes.get(..FIXED_SIZE)?;
        let wide = |at: usize| Some(u128::from_le_bytes(fixed.get(at..at + 16)?.try_into().ok()?));
        let long = |at: usize| Some(u64::from_le_bytes(fixed.get(at..at + 8)?.try_into().ok()?));
        let word = |at: usize| Some(u32::from_le_bytes(fixed.get(at..at + 4)?.try_into().ok()?));
        let (_, found) = Self::split(bytes)?;
        let whole = whole(bytes)?;
        if format_of(whole) != SUPERBLOCK_FORMAT || found != u64::from(copy) {
            return None;
        }
        let mut headers = Vec::with_capacity((whole.len() - FIXED_SIZE) / HEADER_SIZE);
        for header in whole[FIXED_SIZE..].chunks_exact(HEADER_SIZE) {
            headers.push(Header::decode(header)?);
        }
        let superblock = Self {
            parent: Checksum::new(wide(16)?),
            sequence: long(32)?,
            root: Header::decode(&fixed[ROOT_AT..])?,
            incarnation: Incarnation::new(long(48)?),
            view: ViewNumber::new(long(56)?),
            log_view: ViewNumber::new(long(64)?),
            op: OpNumber::new(long(72)?),
            commit: OpNumber::new(long(80)?),
            reach: OpNumber::new(long(88)?),
            slots: word(96)?,
            body_size_max: word(100)?,
            pipeline_max: word(104)?,
            replica: ReplicaIndex::checked(fixed[114])?,
            replica_count: fixed[115],
            checkpoint_interval: word(116)?,
            checkpoint: checkpoint_in(fixed)?,
            disk: DiskId::new(long(DISK_AT)?),
            is_joining: fixed[IS_JOINING_AT] != 0,
            is_new: fixed[IS_JOINING_AT + 1] != 0,
            joined: OpNumber::new(long(40)?),
            headers,
        };
        superblock.is_consistent().then_some(superblock)
    }

    /// Selects the version from the intact copies: the greatest one, except for orphans.
    ///
    /// An orphan has a single copy, and none of the versions with the previous number is its
    /// parent. It is a misdirected copy.
    #[must_use]
    pub fn choose(copies: &[Self]) -> Option<&Self> {
        let (first, others) = copies.split_first()?;
        if others.iter().all(|other| other == first) {
            return Some(first);
        }
        let sums: Vec<Checksum> = copies.iter().map(checksum_of).collect();
        let copies_of = |copy: &Self| copies.iter().filter(|other| *other == copy).count();
        let is_orphan = |copy: &Self| {
            let mut parents = copies
                .iter()
                .zip(&sums)
                .filter(|(other, _)| other.sequence.checked_add(1) == Some(copy.sequence));
            let has_other_parent = parents.clone().next().is_some();
            copies_of(copy) < 2 && has_other_parent && parents.all(|(_, sum)| *sum != copy.parent)
        };
        let rank = |(copy, sum): &(&Self, &Checksum)| {
            (!is_orphan(copy), copy.sequence, copies_of(copy), sum.get())
        };
        copies.iter().zip(&sums).max_by_key(rank).map(|(copy, _)| copy)
    }

    /// The last operation in the checkpoint, or 0.
    #[must_use]
    pub fn checkpoint_op(&self) -> OpNumber {
        self.checkpoint.map_or(OpNumber::ZERO, |checkpoint| checkpoint.header.op)
    }

    fn is_consistent(&self) -> bool {
        let ends_at_head = self.headers.last().is_none_or(|header| header.op == self.op);
        self.log_view <= self.view && ends_at_head && is_chain(&self.headers)
    }
}

/// Completes copy number `copy` after the shared bytes.
fn end_copy(copy: u32, bytes: &mut Vec<u8>) {
    bytes.extend_from_slice(&u64::from(copy).to_le_bytes());
}

/// The size of the version at the start of `bytes`, according to its fields.
fn version_size(bytes: &[u8]) -> Option<usize> {
    let count = bytes.get(HEADER_COUNT_AT..HEADER_COUNT_AT + 4)?;
    let count = usize::try_from(u32::from_le_bytes(count.try_into().ok()?)).ok()?;
    FIXED_SIZE.checked_add(count.checked_mul(HEADER_SIZE)?)
}

/// The version at the start of `bytes`, if its checksum matches.
fn whole(bytes: &[u8]) -> Option<&[u8]> {
    let whole = bytes.get(..version_size(bytes)?)?;
    let is_whole = Checksum::of(&whole[16..]).get().to_le_bytes() == whole[..16];
    is_whole.then_some(whole)
}

fn format_of(whole: &[u8]) -> u16 {
    u16::from_le_bytes([whole[FORMAT_AT], whole[FORMAT_AT + 1]])
}

/// The checkpoint fields. The outer `None` means that they are invalid.
fn checkpoint_in(fixed: &[u8]) -> Option<Option<CheckpointRecord>> {
    let fields = &fixed[CHECKPOINT_AT..DISK_AT];
    if fields.iter().all(|byte| *byte == 0) {
        return Some(None);
    }
    let word = |at: usize| Some(u32::from_le_bytes(fields[at..at + 4].try_into().ok()?));
    Some(Some(CheckpointRecord {
        header: Header::decode(&fixed[CHECKPOINT_HEADER_AT..])?,
        checksum: Checksum::new(u128::from_le_bytes(fields[8..24].try_into().ok()?)),
        size: u32::try_from(u64::from_le_bytes(fields[..8].try_into().ok()?)).ok()?,
        index_size: word(24)?,
        index: word(28)?,
        end: word(32)?,
        places: Checksum::new(u128::from_le_bytes(fields[36..52].try_into().ok()?)),
    }))
}

/// Whether each header is the parent of the next one.
#[must_use]
pub fn is_chain(headers: &[Header]) -> bool {
    headers
        .windows(2)
        .all(|pair| pair[1].op == pair[0].op.next() && pair[1].parent == pair[0].checksum)
}

/// The checksum at the start of every copy. It identifies the version.
fn checksum_of(superblock: &Superblock) -> Checksum {
    superblock.encode_version(&mut Vec::new())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::{Effect, Effects};
    use crate::token::{Subject, Tokens};

    fn configuration() -> Configuration {
        Configuration::of(3)
    }

    fn version(view: u64) -> Superblock {
        let mut superblock =
            Superblock::first(&configuration(), ReplicaIndex::new(1), DiskId::new(7));
        superblock.view = ViewNumber::new(view);
        let mut header = superblock.root;
        header.op = OpNumber::new(1);
        header.seal();
        superblock.op = OpNumber::new(1);
        superblock.headers.push(header);
        superblock.checkpoint = Some(CheckpointRecord {
            header,
            checksum: Checksum::of(b"state"),
            size: 5,
            index_size: 9,
            index: 7,
            end: 8,
            places: Checksum::of(b"places"),
        });
        superblock
    }

    #[test]
    fn copy_round_trips_and_any_flipped_bit_is_detected() {
        let superblock = version(5);
        let mut bytes = Vec::new();
        superblock.encode(2, &mut bytes);
        assert_eq!(Superblock::decode(2, &bytes), Some(superblock));
        assert_eq!(Superblock::decode(1, &bytes), None, "the copy is misdirected");
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Superblock::decode(2, &bytes), None, "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
        for size in 0..bytes.len() {
            assert_eq!(Superblock::decode(2, &bytes[..size]), None, "cut to {size}");
        }
        // Undetected corruption could revert a promise.
    }

    /// Performs the writes in `effects` on `disk`. Returns their tokens.
    fn carry_out(
        effects: &mut Effects,
        disk: &mut [u8],
        only_first: bool,
    ) -> Vec<crate::io::Token> {
        let (list, arena) = effects.drain();
        let mut tokens = Vec::new();
        for effect in list {
            if let Effect::Write { token, offset, bytes, .. } = effect {
                if only_first && !tokens.is_empty() {
                    continue;
                }
                let start = usize::try_from(offset).unwrap();
                disk[start..start + bytes.len()].copy_from_slice(&arena[bytes]);
                tokens.push(token);
            }
        }
        tokens
    }

    fn read_back(disk: &[u8]) -> Option<Superblock> {
        let size = usize::try_from(Superblock::copy_size(&configuration())).unwrap();
        let copies: Vec<Superblock> = (0..)
            .zip(disk.chunks_exact(size))
            .filter_map(|(copy, bytes)| Superblock::decode(copy, bytes))
            .collect();
        Superblock::choose(&copies).cloned()
    }

    /// A version after `before`.
    fn after(before: &Superblock, view: u64) -> Superblock {
        let parent = checksum_of(before);
        Superblock { parent, sequence: before.sequence + 1, ..version(view) }
    }

    #[test]
    fn newest_version_is_selected_unless_it_is_an_orphan() {
        let one = version(1);
        let two = after(&one, 2);
        let copies = [one.clone(), two.clone(), one.clone(), one.clone()];
        assert_eq!(Superblock::choose(&copies), Some(&two), "a crash interrupted the first pair");
        let orphan = after(&version(7), 9);
        let copies = [one.clone(), orphan.clone(), one.clone(), one.clone()];
        assert_eq!(Superblock::choose(&copies), Some(&one));
        let copies = [one.clone(), orphan.clone(), orphan.clone()];
        assert_eq!(
            Superblock::choose(&copies),
            Some(&orphan),
            "a version with two copies is no orphan"
        );
        assert_eq!(Superblock::choose(core::slice::from_ref(&orphan)), Some(&orphan));
        let (four, three) = (after(&after(&two, 3), 4), after(&two, 3));
        let copies = [four.clone(), one, three.clone(), three];
        assert_eq!(Superblock::choose(&copies), Some(&four), "one copy was never written");
        assert_eq!(Superblock::choose(&[]), None);
        // If the copies were compared by version alone, one misdirected old sector could revert a
        // promise.
    }

    /// An update that is interrupted after any number of its writes gives the old version or the
    /// new one.
    #[test]
    fn crash_during_an_update_leaves_the_old_or_the_new_version() {
        let size = usize::try_from(Superblock::copy_size(&configuration())).unwrap();
        for stop in 0..=4 {
            let mut disk = std::vec![0; size * 4];
            let mut tokens = Tokens::default();
            let mut effects = Effects::new();
            let first = version(1);
            for copy in 0..4 {
                let mut bytes = Vec::new();
                first.encode(u32::try_from(copy).unwrap(), &mut bytes);
                disk[copy * size..copy * size + bytes.len()].copy_from_slice(&bytes);
            }
            let mut writer = SuperblockWriter::new(&configuration(), first);
            writer.write(version(2), &mut tokens, &mut effects);
            let mut done = 0;
            let mut whole = false;
            while done < stop {
                let only_first = stop - done == 1;
                for token in carry_out(&mut effects, &mut disk, only_first) {
                    let Some(Subject::SuperblockCopy(copy)) = Subject::of(token) else {
                        unreachable!("only the superblock writes here")
                    };
                    done += 1;
                    whole |= writer.on_written(copy, &mut tokens, &mut effects);
                }
            }
            let found = read_back(&disk).expect("at least two copies are intact");
            assert_eq!(found.view.get(), if stop == 0 { 1 } else { 2 });
            assert_eq!(whole, stop == 4, "only the last copy makes it durable");
        }
        // If all copies were written at once, a crash could tear every one of them.
    }

    #[test]
    fn writer_skips_to_the_newest_waiting_version() {
        let mut tokens = Tokens::default();
        let mut effects = Effects::new();
        let size = usize::try_from(Superblock::copy_size(&configuration())).unwrap();
        let mut disk = std::vec![0; size * 4];
        let mut writer = SuperblockWriter::new(&configuration(), version(1));
        for view in 2..6 {
            writer.write(version(view), &mut tokens, &mut effects);
        }
        let mut durable = Vec::new();
        loop {
            let written = carry_out(&mut effects, &mut disk, false);
            if written.is_empty() {
                break;
            }
            for token in written {
                let Some(Subject::SuperblockCopy(copy)) = Subject::of(token) else { continue };
                if writer.on_written(copy, &mut tokens, &mut effects) {
                    durable.push(writer.durable().view.get());
                }
            }
        }
        assert_eq!(durable, [2, 5]);
        assert_eq!(read_back(&disk).map(|found| found.sequence), Some(3));
        // Writing each version in turn would delay later ones behind a slow disk.
    }
}
