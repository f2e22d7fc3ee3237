//! The disk of a replica: files, or memory for tests.

mod device;
mod files;
mod identity;
mod memory;
mod ownership;
mod room;

use std::io;

use vsr_core::configuration::Configuration;
use vsr_core::io::{Effect, Effects, Zone};
use vsr_core::number::{DiskId, ReplicaIndex};
use vsr_core::state_machine::StateMachine;
use vsr_core::{FormatError, Inherited};

use crate::clock;
pub use files::Files;
pub use identity::{IsCopy, accept_copy};
pub use memory::Memory;
pub use room::Room;

/// The bytes that a replica keeps, in [`Zone`]s.
///
/// A node calls it from one thread for each [`Part`]. An error of `write` or `sync` halts the
/// replica, because the content of the disk is unknown after it.
pub trait Storage: Send + Sync + 'static {
    /// Fills `bytes` from `offset` of a zone. Bytes that were never written are zero.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::InvalidData`] if the device has lost some of the bytes. The replica then
    /// fetches them from its peers. After any other error, it reads again.
    fn read(&self, zone: Zone, offset: u64, bytes: &mut [u8]) -> io::Result<()>;

    /// Writes bytes. They may be lost until the next [`Storage::sync`] of their part.
    ///
    /// # Errors
    ///
    /// When not all bytes were accepted.
    fn write(&self, zone: Zone, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Returns when all written bytes of a part are durable.
    ///
    /// # Errors
    ///
    /// When they may be lost.
    fn sync(&self, part: Part) -> io::Result<()>;
}

/// A part of the disk that is synchronized as a whole. Writing a checkpoint must not delay the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// [`Zone::Superblock`], [`Zone::Headers`] and [`Zone::Prepares`].
    Log,
    /// [`Zone::Snapshots`].
    Checkpoints,
}

impl Part {
    /// The part of a zone.
    #[must_use]
    pub const fn of(zone: Zone) -> Self {
        match zone {
            Zone::Superblock | Zone::Headers | Zone::Prepares => Self::Log,
            Zone::Snapshots => Self::Checkpoints,
        }
    }
}

/// Writes the disk of replica `me` of a new cluster. It must happen once, before the first start.
///
/// See [`format_replacement`] for a disk that replaces a lost one.
///
/// # Errors
///
/// When the disk belongs to a replica that was started before, or cannot be read or written.
pub fn format(
    configuration: &Configuration,
    me: ReplicaIndex,
    storage: &impl Storage,
) -> io::Result<()> {
    let disk = DiskId::new(clock::seed());
    write(configuration, storage, |superblock, headers, effects| {
        vsr_core::format(configuration, me, disk, superblock, headers, effects)
    })
}

/// Writes a disk that replaces the lost one of replica `me`. Then the replica can start: it fetches
/// the data from the others, and votes again when the cluster has accepted the disk.
///
/// # Errors
///
/// As [`format()`].
pub fn format_replacement(
    configuration: &Configuration,
    me: ReplicaIndex,
    storage: &impl Storage,
) -> io::Result<()> {
    let disk = DiskId::new(clock::seed());
    write(configuration, storage, |superblock, headers, effects| {
        vsr_core::format_replacement(configuration, me, disk, superblock, headers, effects)
    })
}

/// Writes the disk of the only member of a new cluster, which begins with this state. Others can
/// join it with disks of [`format_replacement`].
///
/// Disks, clients and messages of the old cluster do not count in the new one.
///
/// # Errors
///
/// As [`format()`].
pub fn format_restored(
    configuration: &Configuration,
    me: ReplicaIndex,
    state: Inherited<'_, impl StateMachine>,
    storage: &impl Storage,
) -> io::Result<()> {
    let disk = DiskId::new(clock::seed());
    write(configuration, storage, |superblock, headers, effects| {
        vsr_core::format_restored(configuration, (me, disk), state, superblock, headers, effects)
    })
}

/// Performs the writes of `format`, which takes the content of two zones.
fn write(
    configuration: &Configuration,
    storage: &impl Storage,
    format: impl FnOnce(&[u8], &[u8], &mut Effects) -> Result<(), FormatError>,
) -> io::Result<()> {
    let (superblock, headers) = read_start(configuration, storage)?;
    let mut effects = Effects::new();
    format(&superblock, &headers, &mut effects).map_err(io::Error::other)?;
    let (list, bytes) = effects.drain();
    let mut is_checkpoint_durable = true;
    for effect in list {
        if let Effect::Write { zone, offset, bytes: range, .. } = effect {
            // The superblock names the checkpoint.
            if Part::of(zone) == Part::Log && !std::mem::replace(&mut is_checkpoint_durable, true) {
                storage.sync(Part::Checkpoints)?;
            }
            is_checkpoint_durable &= Part::of(zone) == Part::Log;
            storage.write(zone, offset, &bytes[range])?;
        }
    }
    storage.sync(Part::Log)
}

/// Fails if the disk belongs to a replica that was started before.
fn check_blank(configuration: &Configuration, storage: &impl Storage) -> io::Result<()> {
    let (superblock, headers) = read_start(configuration, storage)?;
    vsr_core::check_blank(configuration, &superblock, &headers).map_err(io::Error::other)
}

/// Reads [`Zone::Superblock`] and [`Zone::Headers`].
fn read_start(
    configuration: &Configuration,
    storage: &impl Storage,
) -> io::Result<(Vec<u8>, Vec<u8>)> {
    let read = |zone, size| {
        let mut bytes = vec![0; fits(size)];
        storage.read(zone, 0, &mut bytes).map(|()| bytes)
    };
    let (superblock, headers) = zone_sizes(configuration);
    Ok((read(Zone::Superblock, superblock)?, read(Zone::Headers, headers)?))
}

/// The sizes of [`Zone::Superblock`] and [`Zone::Headers`] in bytes.
fn zone_sizes(configuration: &Configuration) -> (u64, u64) {
    use vsr_core::{header::HEADER_SIZE, superblock::COPIES, superblock::Superblock};
    let superblock = u64::from(COPIES) * Superblock::copy_size(configuration);
    (superblock, u64::from(configuration.slots) * HEADER_SIZE as u64)
}

/// The size of all zones of [`Part::Log`] in bytes.
fn log_size(configuration: &Configuration) -> u64 {
    let (superblock, headers) = zone_sizes(configuration);
    superblock + headers + u64::from(configuration.slots) * configuration.prepare_slot_size()
}

fn fits(size: u64) -> usize {
    usize::try_from(size).expect("a zone that is read as a whole fits in memory")
}
