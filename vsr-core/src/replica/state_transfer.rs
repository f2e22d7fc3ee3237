//! State transfer by checkpoint (VR Revisited 5.2 and 5.3), for a replica that needs entries which
//! no log contains any more.
//!
//! If a replica receives a request for an entry before its log, it replies with the first piece of
//! a checkpoint's index. The receiver requests the rest of the index by checksum, a window at a
//! time, and then the pages that it does not have in its own checkpoint. It makes the checkpoint
//! durable, then the superblock that names it, and then replaces its state. It keeps its log if
//! that contains the operation of the checkpoint. Otherwise the log restarts after the checkpoint.
//!
//! The transfer of a large checkpoint may take longer than the cluster needs for the next one. It
//! may also take longer than a view change may last without progress. Three rules let it finish:
//!
//! * The sender keeps the checkpoint and the log after it: see `pin_checkpoint`.
//! * The receiver finishes the transfer that it has started. It changes to a later checkpoint only
//!   if the last source no longer has the current one.
//! * Received pieces stay valid after a view change, and pieces may arrive during one.
//!
//! This is safe for the following reason. A replica accepts the first piece only from a sender
//! whose view is not later than its own. Operations that were committed by then are in the log of
//! its view, and in the log of each later view. So the checkpoint stays valid, however long the
//! transfer takes. The checksum identifies its pieces, so they may come from any replica in any
//! view. The receiver checks again whether it needs the checkpoint before it writes the bytes, and
//! before the superblock names them.
//!
//! Deviation: in the paper, the checkpoint of one replica and the log of another belong to one
//! view. Here the sender may be in an older view, and need not be in normal operation.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::checkpoint::Origin;
use super::fetch::LogSource;
use super::log_install::Install;
use super::{Replica, ignore};
use crate::checkpoint::{Checkpoint, Incomplete};
use crate::checksum::Checksum;
use crate::header::Header;
use crate::io::{Effects, Event, Halt, Ignored, Status};
use crate::message::{CheckpointPiece, Command, GetCheckpoint};
use crate::number::{OpNumber, ReplicaIndex, ViewNumber};
use crate::paged_map::Page;
use crate::state_machine::StateMachine;
use crate::superblock::CheckpointRecord;
use crate::timeout::Timeout;

/// The number of the index as a part of a checkpoint.
const INDEX: u32 = 0;

/// The minimum size of a piece in bytes. Only the last piece may be smaller.
const PIECE_SIZE_LEAST: u32 = 4096;

/// The maximum number of pieces of an index or a page. The largest ones have pieces of 512 KiB.
const PIECES_MOST: u32 = 4096;

/// The number of consecutive timeouts after which a replica changes the source.
const TIMEOUTS_MAX: u32 = 3;

/// How often that number may double: see [`Transfer::timeouts_max`]. A source may really be down, and
/// the cluster may need this replica meanwhile.
const DOUBLINGS_MAX: u32 = 2;

/// The size of each piece of a part with `size` bytes. The last piece may be smaller.
const fn piece_size(size: u32) -> u32 {
    size.div_ceil(PIECES_MOST).next_multiple_of(PIECE_SIZE_LEAST)
}

/// The requested piece of the checkpoint that consists of these parts. If another checkpoint is
/// requested, the first piece of the index.
fn piece<'a>(
    get: GetCheckpoint,
    header: &Header,
    checksum: Checksum,
    parts: impl Fn(u32) -> Option<&'a [u8]>,
) -> Option<CheckpointPiece> {
    let is_this = checksum == get.checksum;
    let (part, offset) = if is_this { (get.part, get.offset) } else { (INDEX, 0) };
    let bytes = parts(part)?;
    let size = u32::try_from(bytes.len()).expect("a durable checkpoint is below 4 GiB");
    let piece_size = piece_size(size);
    if offset >= size || !offset.is_multiple_of(piece_size) {
        return None;
    }
    let bytes = &bytes[offset as usize..];
    let bytes = bytes[..bytes.len().min(piece_size as usize)].into();
    Some(CheckpointPiece { header: *header, checksum, part, size, offset, bytes })
}

/// A checkpoint that is being fetched.
#[derive(Debug)]
pub(super) struct Transfer {
    header: Header,
    checksum: Checksum,
    /// The parts that are being fetched, by their numbers: see [`GetCheckpoint::part`].
    parts: BTreeMap<u32, Part>,
    /// The checkpoint, when its index has arrived.
    checkpoint: Option<Incomplete>,
    /// Pages of another checkpoint that the replica began to fetch before.
    earlier: Vec<Page>,
    /// The replica that received the last request.
    source: ReplicaIndex,
    /// The number of timeouts since the last piece arrived.
    repeated: u32,
    /// How many of the transfers that have led to this one were given up for a silent source.
    abandoned: u32,
}

/// The index or a page, as far as it has arrived.
#[derive(Debug)]
struct Part {
    bytes: Vec<u8>,
    pieces: Vec<Piece>,
    missing: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Piece {
    Missing,
    Requested,
    Received,
}

impl Part {
    fn of(size: u32) -> Self {
        let missing = size.div_ceil(piece_size(size)) as usize;
        let pieces = alloc::vec![Piece::Missing; missing];
        Self { bytes: alloc::vec![0; size as usize], pieces, missing }
    }

    fn size(&self) -> u32 {
        u32::try_from(self.bytes.len()).expect("the size has 32 bits")
    }

    /// Stores a piece. Returns whether it was missing.
    fn take(&mut self, piece: &CheckpointPiece) -> bool {
        let place = &mut self.pieces[(piece.offset / piece_size(piece.size)) as usize];
        if core::mem::replace(place, Piece::Received) == Piece::Received {
            return false;
        }
        let start = piece.offset as usize;
        self.bytes[start..start + piece.bytes.len()].copy_from_slice(&piece.bytes);
        self.missing -= 1;
        true
    }
}

impl Transfer {
    fn of(piece: &CheckpointPiece, source: ReplicaIndex, before: Option<Self>) -> Self {
        let parts = BTreeMap::from([(INDEX, Part::of(piece.size))]);
        let (header, checksum) = (piece.header, piece.checksum);
        let abandoned = before.as_ref().map_or(0, |before| {
            let has_timed_out = before.repeated >= before.timeouts_max();
            before.abandoned.saturating_add(has_timed_out.into())
        });
        let earlier = before.map_or(Vec::new(), Self::into_pages);
        Self { header, checksum, parts, checkpoint: None, earlier, source, repeated: 0, abandoned }
    }

    /// The number of timeouts after which the source seems to be down. Behind a very slow link, all
    /// sources do, and each change brings a later checkpoint. So the replica waits longer.
    fn timeouts_max(&self) -> u32 {
        TIMEOUTS_MAX << self.abandoned.saturating_sub(1).min(DOUBLINGS_MAX)
    }

    /// The pages that have arrived.
    fn into_pages(self) -> Vec<Page> {
        match self.checkpoint {
            None => self.earlier,
            Some(checkpoint) => checkpoint.pages().cloned().collect(),
        }
    }

    /// Whether the replica may fetch another checkpoint instead: perhaps no other replica has this
    /// one.
    fn is_stuck(&self) -> bool {
        self.repeated >= 2 * self.timeouts_max() && !self.is_complete()
    }

    /// Whether `piece` belongs to this checkpoint.
    fn matches(&self, piece: &CheckpointPiece) -> bool {
        self.header == piece.header && self.checksum == piece.checksum
    }

    /// Whether everything has arrived.
    fn is_complete(&self) -> bool {
        self.checkpoint.as_ref().is_some_and(Incomplete::is_complete)
    }

    /// Marks missing pieces as requested, as many as the window allows. Returns their parts and
    /// offsets.
    ///
    /// After a timeout, the window allows one piece, and its arrival opens the window again. On a
    /// slow link, the other pieces may still be on their way.
    fn next_pieces(&mut self, window: u32) -> Vec<(u32, u32)> {
        let requested = |part: &Part| {
            let count = part.pieces.iter().filter(|piece| **piece == Piece::Requested).count();
            count * piece_size(part.size()) as usize
        };
        let mut requested: usize = self.parts.values().map(requested).sum();
        let window = if self.repeated > 0 { 0 } else { window as usize };
        let mut next = Vec::new();
        loop {
            for (number, part) in &mut self.parts {
                let size = piece_size(part.size());
                let missing = (0..).zip(&mut part.pieces).filter(|(_, it)| **it == Piece::Missing);
                for (place, piece) in missing {
                    if requested > 0 && requested + size as usize > window {
                        return next;
                    }
                    *piece = Piece::Requested;
                    requested += size as usize;
                    next.push((*number, place * size));
                }
            }
            let Some(checkpoint) = &self.checkpoint else { return next };
            // All pages before the last requested one are here or requested.
            let after = self.parts.last_key_value().map_or(0, |(last, _)| *last);
            let Some(page) = checkpoint.next_missing(after) else { return next };
            self.parts.insert(page + 1, Part::of(checkpoint.page(page).0));
        }
    }

    /// Handles a part that has arrived. Returns false if the index is wrong. A wrong page is
    /// requested again.
    fn finish_part<'a>(&mut self, number: u32, known: impl Iterator<Item = &'a Page>) -> bool {
        let part = self.parts.remove(&number).expect("its last piece has just arrived");
        if let Some(checkpoint) = &mut self.checkpoint {
            checkpoint.supply(number - 1, &part.bytes);
            return true;
        }
        let checkpoint = Incomplete::read(self.checksum, &part.bytes);
        self.checkpoint = checkpoint.filter(|checkpoint| *checkpoint.header() == self.header);
        if let Some(checkpoint) = &mut self.checkpoint {
            let known = known.map(Page::saved);
            checkpoint.reuse(known.chain(core::mem::take(&mut self.earlier)));
        }
        self.checkpoint.is_some()
    }
}

impl<S: StateMachine> Replica<S> {
    /// Requests a checkpoint, or the missing pieces of the current one.
    pub(super) fn request_checkpoint(&mut self, to: ReplicaIndex, effects: &mut Effects) {
        if self.transfer.as_ref().is_none_or(Transfer::is_stuck) {
            let op = self.least_useful_checkpoint();
            self.send(to, Command::GetCheckpoint(GetCheckpoint::any(op)), effects);
            if let Some(source) = &mut self.log_source {
                source.is_insufficient = true;
            }
        }
        let Some(transfer) = &mut self.transfer else { return };
        let (op, checksum) = (transfer.header.op, transfer.checksum);
        let pieces = transfer.next_pieces(self.configuration.fetch_window);
        if !pieces.is_empty() {
            transfer.source = to;
        }
        for (part, offset) in pieces {
            let get = GetCheckpoint { op, checksum, part, offset };
            self.send(to, Command::GetCheckpoint(get), effects);
        }
    }

    /// Repeats the requests for all missing pieces after a timeout. Changes the source only if it
    /// seems to be down, because another replica may only have a later checkpoint.
    pub(super) fn request_checkpoint_again(&mut self, effects: &mut Effects) {
        self.use_fetched(effects);
        let is_complete = self.transfer.as_ref().is_some_and(Transfer::is_complete);
        if self.checkpoints.is_writing_fetched() || is_complete {
            return;
        }
        let mut source = None;
        if let Some(transfer) = &mut self.transfer {
            let pieces = transfer.parts.values_mut().flat_map(|part| &mut part.pieces);
            for piece in pieces.filter(|piece| **piece == Piece::Requested) {
                *piece = Piece::Missing;
            }
            transfer.repeated += 1;
            // This transfer has replaced the wait for a log, and any replica may have to finish it.
            self.log_source = None;
            source = Some(transfer.source).filter(|_| transfer.repeated < transfer.timeouts_max());
        }
        if let Some(peer) = source.or_else(|| self.random_peer()) {
            self.request_checkpoint(peer, effects);
        }
    }

    /// Whether the replica relies on a transfer, and requests no log. A transfer that is stuck may
    /// have begun with the remains of a corrupt checkpoint, while the logs still have all entries.
    pub(super) fn relies_on_transfer(&self) -> bool {
        self.transfer.as_ref().is_some_and(|transfer| !transfer.is_stuck())
    }

    /// The first operation whose checkpoint helps this replica.
    fn least_useful_checkpoint(&self) -> OpNumber {
        let named = self.superblock_newest().checkpoint_op();
        let with_room = self.install.as_ref().map_or(OpNumber::ZERO, |install| {
            install.op().minus(u64::from(self.configuration.slots))
        });
        self.commit_min.next().max(named).max(with_room)
    }

    /// Handles a request for a piece of a checkpoint.
    #[cold]
    pub(super) fn on_get_checkpoint(
        &mut self,
        from: ReplicaIndex,
        get: GetCheckpoint,
        effects: &mut Effects,
    ) {
        let piece = if let Some(whole) = self.pin_checkpoint(get.op) {
            piece(get, whole.header(), whole.checksum(), |part| whole.part(part))
        } else {
            let remains = self.checkpoints.remains(get.op);
            remains.and_then(|it| piece(get, it.header(), it.checksum(), |part| it.part(part)))
        };
        match piece {
            Some(piece) => self.send(from, Command::Checkpoint(Arc::new(piece)), effects),
            None => ignore(from, Ignored::NotHere, effects),
        }
    }

    /// Handles a piece of a checkpoint.
    #[cold]
    pub(super) fn on_checkpoint_piece(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        piece: &CheckpointPiece,
        effects: &mut Effects,
    ) {
        if let Some(reason) = self.ignores_piece(from, view, piece) {
            ignore(from, reason, effects);
            return;
        }
        if self.lacks_space_for(&piece.header, piece.size.into(), effects) {
            return;
        }
        if !self.transfer.as_ref().is_some_and(|transfer| transfer.matches(piece)) {
            let before = self.transfer.take();
            self.transfer = Some(Transfer::of(piece, from, before));
            effects.event(Event::StateTransferBegun { op: piece.header.op });
        }
        let transfer = self.transfer.as_mut().expect("the transfer has started");
        let part = transfer.parts.get_mut(&piece.part).expect("the part is being fetched");
        if !part.take(piece) {
            ignore(from, Ignored::AlreadyCounted, effects);
            return;
        }
        transfer.repeated = 0;
        transfer.source = from;
        self.note_install_progress();
        self.timers.start(Timeout::Repair, self.now);
        let transfer = self.transfer.as_mut().expect("as before");
        if transfer.parts[&piece.part].missing == 0 {
            if !transfer.finish_part(piece.part, self.checkpoints.pages()) {
                self.transfer = None;
                return;
            }
            let size = transfer.checkpoint.as_ref().map_or(0, Incomplete::size);
            if piece.part == INDEX && self.lacks_space_for(&piece.header, size, effects) {
                self.transfer = None;
                return;
            }
        }
        if self.transfer.as_ref().is_some_and(Transfer::is_complete) {
            self.use_fetched(effects);
        } else {
            self.request_checkpoint(from, effects);
        }
    }

    /// Whether a checkpoint exceeds the configured size. Halts if the replica needs it, because it
    /// can never catch up without it.
    fn lacks_space_for(&mut self, header: &Header, size: u64, effects: &mut Effects) -> bool {
        let lacks_space = size > self.configuration.snapshot_size_max.into();
        if lacks_space && self.needs_checkpoint(header) {
            self.halt(Halt::OutOfSpace, effects);
        }
        lacks_space
    }

    fn ignores_piece(
        &mut self,
        from: ReplicaIndex,
        view: ViewNumber,
        piece: &CheckpointPiece,
    ) -> Option<Ignored> {
        let is_awaited = self.transfer.as_ref().is_some_and(|transfer| transfer.matches(piece));
        if view > self.view() && !is_awaited {
            return Some(Ignored::NewerView);
        }
        if self.checkpoints.is_writing_fetched() {
            return Some(Ignored::StateTransfer);
        }
        if !is_awaited && self.awaits_log_of_another(from) {
            return Some(Ignored::NotAskedFor);
        }
        let (rest, size) = (piece.size.saturating_sub(piece.offset), piece_size(piece.size));
        if piece.header.cluster != self.cluster()
            || !self.configuration.is_checkpoint(piece.header.op)
            || rest == 0
            || !piece.offset.is_multiple_of(size)
            || piece.bytes.len() != rest.min(size) as usize
        {
            return Some(Ignored::Misdirected);
        }
        if !self.may_need_checkpoint(&piece.header) {
            self.drop_useless_transfer();
            return Some(Ignored::NotAskedFor);
        }
        let Some(transfer) = &self.transfer else {
            return (piece.part != INDEX).then_some(Ignored::NotAskedFor);
        };
        if is_awaited {
            let part = transfer.parts.get(&piece.part);
            return match part.map(Part::size) {
                None => Some(Ignored::AlreadyCounted),
                Some(size) => (size != piece.size).then_some(Ignored::Misdirected),
            };
        }
        // This checkpoint contradicts the current one, so it is only taken if nobody supplies that.
        if transfer.header.op == piece.header.op && !transfer.is_stuck() {
            return Some(Ignored::BrokenChain);
        }
        let has_moved_on = transfer.source == from && transfer.header.op < piece.header.op;
        let is_welcome = (has_moved_on || transfer.is_stuck()) && piece.part == INDEX;
        (!is_welcome).then_some(Ignored::NotAskedFor)
    }

    /// Whether the checkpoint is needed, or may be needed when the log of the next view is known.
    pub(super) fn may_need_checkpoint(&self, header: &Header) -> bool {
        let is_undecided = self.status() == Status::ViewChange
            && !self.install.as_ref().is_some_and(Install::is_fetching);
        self.needs_checkpoint(header) || is_undecided && header.op >= self.least_useful_checkpoint()
    }

    /// Whether this replica needs the checkpoint because its log is not sufficient.
    fn needs_checkpoint(&self, header: &Header) -> bool {
        if header.op < self.least_useful_checkpoint() {
            return false;
        }
        let covers_corrupt = self.checkpoints.is_corrupt()
            || self.journal.first_missing().is_some_and(|first| first <= header.op);
        let is_log_insufficient = covers_corrupt || !self.journal.may_contain(header);
        match self.status() {
            Status::Normal => !self.is_primary() && is_log_insufficient,
            Status::ViewChange => {
                self.install.as_ref().is_some_and(Install::is_fetching)
                    && (is_log_insufficient || self.lacks_room_to_install())
            }
            Status::Recovering => false,
        }
    }

    /// Starts to write a complete checkpoint, unless another one is being written.
    pub(super) fn use_fetched(&mut self, effects: &mut Effects) {
        if self.checkpoints.is_writing() || self.standing.is_halted() || !self.may_change_log() {
            return;
        }
        self.drop_useless_transfer();
        let header = self.transfer.as_ref().map(|transfer| transfer.header);
        if header.is_none_or(|header| !self.needs_checkpoint(&header)) {
            return;
        }
        let Some(transfer) = self.transfer.take_if(|transfer| transfer.is_complete()) else {
            return;
        };
        if transfer.source != self.me {
            self.log_source = Some(LogSource::new(transfer.source, transfer.header.op));
        }
        let Some(checkpoint) = transfer.checkpoint.and_then(Incomplete::finish) else { return };
        if self.contradicts_checkpoint(&checkpoint) {
            self.refuse_forked_checkpoint(transfer.source, effects);
        } else {
            self.write_checkpoint(checkpoint, Origin::Fetched, effects);
        }
    }

    /// Uses the replica's own checkpoint like a fetched one. The transfer of a later one goes on.
    pub(super) fn use_reread(&mut self, own: &Checkpoint, effects: &mut Effects) {
        let later = self.transfer.take().filter(|transfer| transfer.header.op > own.op());
        self.keep_written(own);
        self.use_fetched(effects);
        self.transfer = later.or_else(|| self.transfer.take());
    }

    /// Keeps a fetched checkpoint that is not needed now. The log of the next view may need it.
    pub(super) fn keep_written(&mut self, checkpoint: &Checkpoint) {
        if self.transfer.is_some() || !self.may_need_checkpoint(checkpoint.header()) {
            return;
        }
        let (header, checksum) = (*checkpoint.header(), checkpoint.checksum());
        let mut whole =
            Incomplete::read(checksum, checkpoint.index()).expect("the index of a checkpoint");
        whole.reuse(checkpoint.pages().iter().cloned());
        self.transfer = Some(Transfer {
            header,
            checksum,
            parts: BTreeMap::new(),
            checkpoint: Some(whole),
            earlier: Vec::new(),
            source: self.me,
            repeated: 0,
            abandoned: 0,
        });
    }

    pub(super) fn drop_useless_transfer(&mut self) {
        let header = self.transfer.as_ref().map(|transfer| transfer.header);
        if header.is_some_and(|header| !self.may_need_checkpoint(&header)) {
            self.transfer = None;
        }
    }

    /// Whether the log may restart after a checkpoint. It must not change while a promise about it
    /// is being written.
    fn may_change_log(&self) -> bool {
        self.status() == Status::Normal || self.promises.is_own_durable()
    }

    /// Prepares the log for a fetched checkpoint that is durable. Returns false if the checkpoint
    /// is no longer useful.
    pub(super) fn adopt_log_of(
        &mut self,
        record: &CheckpointRecord,
        effects: &mut Effects,
    ) -> bool {
        let header = &record.header;
        if !self.needs_checkpoint(header) || !self.may_change_log() {
            return false;
        }
        if self.journal.may_contain(header) {
            return true;
        }
        self.keep_fetched(header.op);
        self.restart_log(header, effects);
        self.backup.ahead.clear();
        self.restart_install(header);
        true
    }

    /// Restarts the log after a fetched checkpoint. The dropped entries were never committed, or
    /// the checkpoint contains them.
    pub(super) fn restart_log(&mut self, header: &Header, effects: &mut Effects) {
        if self.journal.op() > self.commit_min {
            effects.event(Event::Truncated { op: self.commit_min });
        }
        self.journal.begin_at(header, self.commit_min);
    }
}
