//! Backups of a running node, and the data of a node that will not run again.
//!
//! A new cluster can begin with either: see [`format_restored`](crate::storage::format_restored).

use std::io::{self, Read};
use std::iter;
use std::sync::mpsc::SyncSender;

use tokio::sync::{oneshot, watch};
use vsr_core::Salvaged;
use vsr_core::checkpoint::{Checkpoint, Incomplete};
use vsr_core::checksum::Checksum;
use vsr_core::configuration::Configuration;
use vsr_core::header::Header;
use vsr_core::io::{Halt, Status};
use vsr_core::number::{OpNumber, ReplicaIndex};
use vsr_core::state_machine::StateMachine;

use crate::disk::read_error;
use crate::inbox::{Arrival, send};
use crate::state::{Ended, State};
use crate::storage::Storage;

/// The size of the magic, the size of the index, and its checksum.
const HEAD_SIZE: usize = 32;

/// Takes backups of a running node. It does not pause the cluster.
#[derive(Clone, Debug)]
pub struct Backups {
    pub(crate) arrivals: SyncSender<Arrival>,
    pub(crate) state: watch::Receiver<State>,
}

/// The state of the service after one operation.
#[derive(Clone, Debug)]
pub struct Backup {
    head: [u8; HEAD_SIZE],
    checkpoint: Checkpoint,
}

impl Backups {
    /// The state after `op` or a later operation. [`Client::confirm`](crate::Client::confirm) has
    /// the last one that is acknowledged.
    ///
    /// `None` if the node ends, or its disk has lost the state.
    pub async fn take(&self, op: OpNumber) -> Option<Backup> {
        let is_there = |state: &State| state.status != Status::Recovering && state.commit >= op;
        let mut state = self.state.clone();
        drop(state.wait_for(is_there).await.ok()?);
        let (copy, copied) = oneshot::channel();
        send(&self.arrivals, Arrival::Copy(copy));
        copied.await.ok()?.map(Backup::new)
    }
}

impl Backup {
    /// The first bytes of every backup.
    pub const MAGIC: [u8; 8] = *b"vsrstate";

    fn new(checkpoint: Checkpoint) -> Self {
        let mut head = [0; HEAD_SIZE];
        head[..8].copy_from_slice(&Self::MAGIC);
        head[8..16].copy_from_slice(&(checkpoint.index().len() as u64).to_le_bytes());
        head[16..].copy_from_slice(&checkpoint.checksum().get().to_le_bytes());
        Self { head, checkpoint }
    }

    /// The number of bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.parts().map(|part| part.len() as u64).sum()
    }

    /// The bytes, in pieces.
    pub fn parts(&self) -> impl Iterator<Item = &[u8]> {
        let pages = self.checkpoint.pages().iter().map(|page| page.bytes());
        iter::once(self.head.as_slice()).chain(iter::once(self.checkpoint.index())).chain(pages)
    }

    /// Reads all bytes of a backup.
    ///
    /// # Errors
    ///
    /// When the bytes are incomplete or corrupt, or cannot be read.
    pub fn read(from: &mut impl Read) -> io::Result<Self> {
        let invalid = |text: &str| io::Error::new(io::ErrorKind::InvalidData, text);
        let mut head = [0; HEAD_SIZE];
        from.read_exact(&mut head)?;
        let (magic, rest) = head.split_at(8);
        let (size, checksum) = rest.split_at(8);
        if magic != Self::MAGIC {
            return Err(invalid("this is not a backup"));
        }
        let size = u64::from_le_bytes(size.try_into().expect("8 bytes"));
        let checksum = u128::from_le_bytes(checksum.try_into().expect("16 bytes are left"));
        let mut bytes = Vec::new();
        from.take(size).read_to_end(&mut bytes)?;
        let checkpoint = Incomplete::read(Checksum::new(checksum), &bytes);
        let mut checkpoint = checkpoint.ok_or_else(|| invalid("the backup is corrupt"))?;
        for number in 0..checkpoint.page_count() {
            bytes.clear();
            from.take(checkpoint.page(number).0.into()).read_to_end(&mut bytes)?;
            if !checkpoint.supply(number, &bytes) {
                return Err(invalid("the backup is corrupt or incomplete"));
            }
        }
        let checkpoint = checkpoint.finish().expect("all pages were supplied");
        Ok(Self { head, checkpoint })
    }

    /// The header of the last operation in the state.
    #[must_use]
    pub const fn last(&self) -> &Header {
        self.checkpoint.header()
    }

    /// Replaces the state of a service.
    pub fn restore(&self, service: &mut impl StateMachine) {
        self.checkpoint.restore(&mut vsr_core::client_table::ClientTable::default(), service);
    }
}

/// Takes the state out of the disk of replica `me`, with all operations that it has. The disk stays
/// as it is.
///
/// # Errors
///
/// When the disk cannot be read, has lost the state, or belongs to another replica. The error
/// contains an [`Ended`] in the last two cases.
pub fn salvage<S: StateMachine>(
    configuration: &Configuration,
    me: ReplicaIndex,
    service: S,
    storage: &impl Storage,
) -> io::Result<Salvaged<S>> {
    let mut failure = None;
    let read = |zone, offset, bytes: &mut [u8]| {
        storage.read(zone, offset, bytes).map_err(|error| {
            let reason = read_error(&error);
            failure = Some(error);
            reason
        })
    };
    let salvaged = vsr_core::salvage(configuration, me, service, read);
    salvaged.map_err(|halt| match failure {
        Some(error) if halt == Halt::DiskFailed => error,
        Some(_) | None => io::Error::other(Ended::Halted(halt)),
    })
}
