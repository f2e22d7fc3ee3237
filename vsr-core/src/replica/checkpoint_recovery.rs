//! Reads the checkpoint on disk: first the index, and then the pages. A replica does so at its
//! start, and again while parts of it seem to be corrupt.

use alloc::vec::Vec;

use super::Replica;
use crate::checkpoint::places::{self, Places};
use crate::checkpoint::{CHUNK_SIZE, Incomplete};
use crate::io::Effects;
use crate::number::OpNumber;
use crate::state_machine::StateMachine;
use crate::superblock::CheckpointRecord;
use crate::token::Subject;

/// The number of pages that are read in parallel.
const READS_MAX: u32 = 16;

/// The progress of reading the checkpoint that the superblock names.
#[derive(Debug)]
pub(super) struct CheckpointRecovery {
    record: CheckpointRecord,
    /// The bytes of the index that were read.
    index: Vec<u8>,
    /// The checkpoint, when its index was read.
    checkpoint: Option<Incomplete>,
    places: Vec<u32>,
    /// The next page to read.
    next: u32,
    /// The number of active reads.
    active: u32,
}

impl<S: StateMachine> Replica<S> {
    /// Starts to read the checkpoint of `record`.
    pub(super) fn read_checkpoint(&mut self, record: CheckpointRecord, effects: &mut Effects) {
        let (index, places) = (Vec::new(), Vec::new());
        self.checkpoint_recovery = Some(CheckpointRecovery {
            record,
            index,
            checkpoint: None,
            places,
            next: 0,
            active: 0,
        });
        self.read(Subject::CheckpointIndex, effects);
    }

    fn checkpoint_recovery(&mut self) -> (&mut CheckpointRecovery, CheckpointRecord) {
        let recovery = self.checkpoint_recovery.as_mut().expect("the checkpoint is being read");
        let record = recovery.record;
        (recovery, record)
    }

    /// The offset and size of the next piece of the index.
    pub(super) fn place_of_index(&mut self) -> (u64, u32) {
        let (recovery, record) = self.checkpoint_recovery();
        let start = u32::try_from(recovery.index.len()).expect("at most the size of the index");
        (record.offset() + u64::from(start), (record.index_size - start).min(CHUNK_SIZE))
    }

    /// The offset and size of a page.
    pub(super) fn place_of_page(&mut self, page: u32) -> (u64, u32) {
        let (recovery, _) = self.checkpoint_recovery();
        let checkpoint = recovery.checkpoint.as_ref().expect("the index was read");
        (places::offset_of(recovery.places[page as usize]), checkpoint.page(page).0)
    }

    /// Handles a piece of the index. After the last one, the replica reads the pages.
    pub(super) fn on_index_read(&mut self, bytes: Option<&[u8]>, effects: &mut Effects) {
        let (recovery, record) = self.checkpoint_recovery();
        recovery.index.extend_from_slice(bytes.unwrap_or_default());
        if bytes.is_some() && recovery.index.len() < record.index_size as usize {
            self.read(Subject::CheckpointIndex, effects);
            return;
        }
        let bytes = core::mem::take(&mut recovery.index);
        let found = places::split(&bytes, &record).and_then(|(index, places)| {
            let checkpoint = Incomplete::read(record.checksum, index)?;
            (*checkpoint.header() == record.header).then_some((checkpoint, places))
        });
        match found {
            Some((mut checkpoint, places)) => {
                checkpoint.reuse(self.checkpoints.pages().cloned());
                let (recovery, _) = self.checkpoint_recovery();
                (recovery.checkpoint, recovery.places) = (Some(checkpoint), places);
                self.read_pages(effects);
            }
            None => self.on_checkpoint_read(None, effects),
        }
    }

    fn read_pages(&mut self, effects: &mut Effects) {
        loop {
            let (recovery, _) = self.checkpoint_recovery();
            let missing =
                recovery.checkpoint.as_ref().and_then(|it| it.next_missing(recovery.next));
            let Some(page) = missing.filter(|_| recovery.active < READS_MAX) else { break };
            recovery.next = page + 1;
            recovery.active += 1;
            self.read(Subject::CheckpointPage(page), effects);
        }
        let (recovery, _) = self.checkpoint_recovery();
        if recovery.active == 0
            && let Some(checkpoint) = recovery.checkpoint.take()
        {
            self.on_checkpoint_read(Some(checkpoint), effects);
        }
    }

    /// Handles a page. A corrupt one stays missing.
    pub(super) fn on_page_read(&mut self, page: u32, bytes: Option<&[u8]>, effects: &mut Effects) {
        let (recovery, _) = self.checkpoint_recovery();
        recovery.active -= 1;
        let checkpoint = recovery.checkpoint.as_mut().expect("the index was read");
        if let Some(bytes) = bytes {
            checkpoint.supply(page, bytes);
        }
        self.read_pages(effects);
    }

    /// Restores the state, and the log starts after the checkpoint. If parts of the checkpoint are
    /// corrupt, the log starts there too, and a peer must supply them.
    fn on_checkpoint_read(&mut self, found: Option<Incomplete>, effects: &mut Effects) {
        let CheckpointRecovery { record, places: pages, .. } =
            self.checkpoint_recovery.take().expect("the checkpoint is being read");
        if self.recovery.is_none() {
            self.on_checkpoint_reread(found, effects);
            return;
        }
        self.journal.begin_at(&record.header, OpNumber::ZERO);
        if found.as_ref().is_some_and(Incomplete::is_complete) {
            let checkpoint = found.and_then(Incomplete::finish).expect("it is complete");
            let places = Places { pages, index: record.index, end: record.end };
            self.start_from_checkpoint(checkpoint, places, effects);
        } else {
            self.start_without_checkpoint(&record, found, effects);
        }
        self.read(Subject::HeaderRing, effects);
    }

    /// Keeps what another reading has found. A whole checkpoint is used like a fetched one.
    fn on_checkpoint_reread(&mut self, found: Option<Incomplete>, effects: &mut Effects) {
        let is_useful = self.checkpoints.is_corrupt() && !self.checkpoints.is_writing_fetched();
        let Some(found) = found.filter(|_| is_useful) else { return };
        self.checkpoints.remains = Some(found.clone());
        if let Some(whole) = found.finish().filter(|it| self.may_need_checkpoint(it.header())) {
            self.use_reread(&whole, effects);
        }
    }
}
