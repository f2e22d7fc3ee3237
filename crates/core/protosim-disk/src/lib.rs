//! The simulated sector disk that state machines use in `protosim`. Its interface is not stable.
//!
//! Each node has zones of bytes, which are zero until written. A write becomes visible and durable
//! as a whole when it completes. A read returns the bytes at its completion. Several writes may be
//! under way and may complete in any order. If two overlap, the last one to complete wins.
//!
//! A crash resolves each write under way by its outcome, oldest first: it is kept, lost or torn. In
//! a torn write each sector of 4 KiB is either old or new. A lost write may still reach the disk
//! later, under the next process, but never over newer data.
//!
//! Disks also have faults. Corrupt sectors are overlays on the healthy bytes and disappear when
//! they are overwritten. [`Disk::limit`] restricts the sectors that may become corrupt.
//!
//! A *zone id* identifies one zone of one node in the tables of [`Disk`]. A *slot* is the key of a
//! pending request. Each random decision about a request reads its own *lane* of the request's
//! dice, so that decisions do not affect each other.
//!
//! *Dice* are a hash of the seed and the request's identity. This file has the normal path of a
//! request, and crashes. `model` connects it to the engine, `request` has the pending requests, and
//! `pages` the bytes. `faults` injects damage, `corruption` stores it, and `fault_mask` limits it.
//! `swarm` draws the disk faults of a seed.

mod corruption;
mod fault_mask;
mod faults;
mod model;
mod pages;
mod request;
pub mod swarm;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use protosim_engine::engine::disk::{
    DiskContent, DiskFailureMode, DiskIncident, DiskRates, HUNG, ORDINARY, Read, Resolution, Write,
    WriteFault,
};
use protosim_engine::engine::occurrence_counter::OccurrenceCounter;
use protosim_engine::engine::random::{Dice, Keyed, MILLION};
use protosim_engine::engine::{NodeIndex, NodeSet, Seed, Span, Time, Zone};
use slab::Slab;

use self::corruption::{CorruptSectors, HealthyZone};
pub use self::fault_mask::DiskFaultClass;
use self::fault_mask::FaultMask;
use self::faults::LAST_WRITES;
use self::model::Undo;
use self::pages::{Pages, sector_count, sector_offset, sectors};
pub use self::pages::{ReadBuffer, SECTOR_SIZE};
use self::request::{Finish, PendingRead, PendingWrite, WriteState};

/// The disks of all nodes.
#[derive(Clone, Debug)]
pub struct Disk {
    rates: DiskRates,
    /// The healthy content, by node and zone.
    zones: Vec<Pages>,
    zone_count: usize,
    /// The actual content of corrupt sectors.
    corrupt_sectors: CorruptSectors,
    /// The last copy of each disk, if one was made.
    copies: Vec<Option<DiskContent>>,
    /// By node and zone: offset and size of the writes that were reported durable, newest first.
    recent_writes: Vec<VecDeque<(u64, usize)>>,
    /// By node and zone: the sectors that may become corrupt.
    permits: Vec<FaultMask>,
    /// Whether `permits` and `wipeable` apply. Otherwise, all faults are allowed everywhere.
    is_limited: bool,
    /// The nodes that may lose their whole disk.
    wipeable: NodeSet,
    /// The latency in percent of the usual one, by node and zone.
    slowness: Vec<u64>,
    /// By node: the kinds of requests that all go wrong at the moment.
    failing: Vec<DiskFailureMode>,
    /// The nodes without random disk faults.
    healthy: NodeSet,
    /// Derives the dice of requests from the seed.
    keyed: Keyed,
    /// Counts the requests at each address, so that each gets its own dice.
    occurrences: OccurrenceCounter,
    writes: Slab<PendingWrite>,
    reads: Slab<PendingRead>,
    /// By node: how to undo its last durable write, if a mutation loses that at a restart.
    undo: Vec<Option<Undo>>,
    /// The writes under way by node, oldest first.
    under_way: Vec<Vec<usize>>,
    /// Lost writes that will still reach the disk.
    late: Vec<Late>,
    /// The incidents that observers haven't seen yet.
    incidents: VecDeque<DiskIncident>,
}

/// A write that reaches the disk after its process has crashed.
#[derive(Clone, Debug)]
struct Late {
    slot: usize,
    node: NodeIndex,
    zone_id: usize,
    offset: u64,
    size: usize,
    /// By sector: whether a newer write replaced it.
    superseded: Vec<bool>,
}

/// How long a request takes at most once its disk has recovered from being slow or hung.
pub const RECOVERY_MAX: Span = Span::from_secs(2);

/// The lanes of a request's dice. From `SECTOR` and `FAILED_SECTOR` on there is one for each
/// sector.
mod lane {
    pub(crate) const DELAY: u64 = 0;
    pub(crate) const TAIL: u64 = 1;
    pub(crate) const TAIL_LENGTH: u64 = 2;
    pub(crate) const ERROR: u64 = 3;
    pub(crate) const CRASH: u64 = 4;
    pub(crate) const SECTOR: u64 = 5;
    pub(crate) const FAILED_SECTOR: u64 = 1 << 32;
    const OTHERS: u64 = 1 << 40;
    pub(crate) const LATE: u64 = OTHERS;
    pub(crate) const LATE_LENGTH: u64 = OTHERS + 1;
    pub(crate) const LOST: u64 = OTHERS + 2;
    pub(crate) const MISDIRECTED: u64 = OTHERS + 3;
    pub(crate) const ELSEWHERE: u64 = OTHERS + 4;
    pub(crate) const ROT: u64 = OTHERS + 5;
    pub(crate) const ROT_HOW: u64 = OTHERS + 6;
    pub(crate) const ROT_SECTOR: u64 = OTHERS + 7;
    pub(crate) const ROT_BYTE: u64 = OTHERS + 8;
    pub(crate) const ROT_BIT: u64 = OTHERS + 9;
    pub(crate) const MISREAD: u64 = OTHERS + 10;
    pub(crate) const MISREAD_SECTOR: u64 = OTHERS + 11;
}

impl Disk {
    /// Empty disks for `node_count` nodes, with `zone_count` zones each.
    #[must_use]
    pub fn new(seed: Seed, node_count: u8, zone_count: usize, rates: DiskRates) -> Self {
        assert!(rates.crash_kept_ppm.saturating_add(rates.crash_lost_ppm) <= MILLION);
        let node_count = usize::from(node_count);
        let total_zones = node_count * zone_count;
        Self {
            rates,
            zones: vec![Pages::default(); total_zones],
            zone_count,
            corrupt_sectors: CorruptSectors::default(),
            copies: vec![None; node_count],
            recent_writes: vec![VecDeque::new(); total_zones],
            permits: vec![FaultMask::default(); total_zones],
            is_limited: false,
            wipeable: NodeSet::EMPTY,
            slowness: vec![ORDINARY; total_zones],
            failing: vec![DiskFailureMode::default(); node_count],
            healthy: NodeSet::EMPTY,
            keyed: Keyed::new(seed, "disk"),
            occurrences: OccurrenceCounter::new(2 * total_zones),
            writes: Slab::new(),
            reads: Slab::new(),
            undo: vec![None; node_count],
            under_way: vec![Vec::new(); node_count],
            late: Vec::new(),
            incidents: VecDeque::new(),
        }
    }

    /// Reads the actual durable bytes from `offset` on, including corruption.
    pub fn read(&self, node: NodeIndex, zone: Zone, offset: u64, bytes: &mut [u8]) {
        self.read_zone(self.zone_id(node, zone), offset, bytes);
    }

    fn read_zone(&self, zone_id: usize, offset: u64, bytes: &mut [u8]) {
        self.zones[zone_id].read(offset, bytes);
        if !self.corrupt_sectors.is_empty() {
            self.corrupt_sectors.read(zone_id, offset, bytes);
        }
    }

    /// Reads the bytes that a disk without faults would hold.
    pub fn read_pristine(&self, node: NodeIndex, zone: Zone, offset: u64, bytes: &mut [u8]) {
        self.zones[self.zone_id(node, zone)].read(offset, bytes);
    }

    /// Whether any of these bytes is in a corrupt sector.
    #[must_use]
    pub fn is_corrupt(&self, node: NodeIndex, zone: Zone, offset: u64, size: usize) -> bool {
        !self.corrupt_sectors.is_empty()
            && self.corrupt_sectors.touches(self.zone_id(node, zone), offset, size)
    }

    /// Whether a read of these bytes fails because of an unreadable sector.
    #[must_use]
    pub fn is_unreadable(&self, node: NodeIndex, zone: Zone, offset: u64, size: usize) -> bool {
        self.corrupt_sectors.is_unreadable(self.zone_id(node, zone), offset, size)
    }

    /// Changes durable bytes directly, to prepare a disk before a run.
    pub fn overwrite(&mut self, node: NodeIndex, zone: Zone, offset: u64, bytes: &[u8]) {
        let zone_id = self.zone_id(node, zone);
        self.put(zone_id, offset, bytes);
    }

    /// Loses all durable bytes of a disk.
    fn erase(&mut self, node: NodeIndex) {
        let first = node.index() * self.zone_count;
        self.zones[first..first + self.zone_count].fill(Pages::default());
    }

    /// Makes a copy of the durable bytes of a disk, as they would be without faults.
    fn copy(&mut self, node: NodeIndex) {
        let mut content = DiskContent::new();
        for (zone, number) in (0..self.zone_count).zip(0..) {
            let pages = &self.zones[node.index() * self.zone_count + zone];
            let mut written =
                (0..pages.end()).filter(|sector| pages.is_written(*sector)).peekable();
            // Each run of consecutive written sectors becomes one entry.
            while let Some(first) = written.next() {
                let mut end = first + 1;
                while written.next_if_eq(&end).is_some() {
                    end += 1;
                }
                let mut bytes = vec![0; (end - first) * SECTOR_SIZE];
                pages.read(sector_offset(first), &mut bytes);
                content.push((Zone(number), sector_offset(first), bytes));
            }
        }
        self.copies[node.index()] = Some(content);
    }

    /// The last copy of a disk.
    fn last_copy(&self, node: NodeIndex) -> Option<&DiskContent> {
        self.copies[node.index()].as_ref()
    }

    /// The latest time at which the reads and writes under way on `node` complete, if its disk is
    /// in good health from `now` on. One that began while the disk was slow or hung may take up to
    /// [`RECOVERY_MAX`].
    #[must_use]
    pub fn requests_end(&self, now: Time, node: NodeIndex) -> Time {
        let latest = now.plus(RECOVERY_MAX);
        let reads = self.reads.iter().filter(|(_, read)| read.request.node == node);
        let reads = reads.map(|(_, read)| read.due);
        let writes = self.under_way[node.index()].iter().map(|slot| self.writes[*slot].due);
        let ends = reads.chain(writes).map(|due| if due < now { latest } else { due.min(latest) });
        ends.max().unwrap_or(now)
    }

    /// The writes under way at `node`, oldest first.
    pub fn writes_under_way(&self, node: NodeIndex) -> impl ExactSizeIterator<Item = &Write> {
        self.under_way[node.index()].iter().map(|slot| &self.writes[*slot].request)
    }

    /// The time that the disk of `node` takes in this zone, in percent of its ordinary time.
    #[must_use]
    pub fn slowness(&self, node: NodeIndex, zone: Zone) -> u64 {
        self.slowness[self.zone_id(node, zone)]
    }

    /// Takes the oldest incident that observers haven't seen yet.
    #[inline]
    fn take_incident(&mut self) -> Option<DiskIncident> {
        self.incidents.pop_front()
    }

    fn zone_id(&self, node: NodeIndex, zone: Zone) -> usize {
        assert!(zone.index() < self.zone_count);
        node.index() * self.zone_count + zone.index()
    }

    /// Makes bytes durable without a fault.
    fn put(&mut self, zone_id: usize, offset: u64, bytes: &[u8]) {
        if !self.late.is_empty() {
            self.supersede(zone_id, offset, bytes.len());
        }
        self.zones[zone_id].write(offset, bytes);
        if !self.corrupt_sectors.is_empty() {
            let target = HealthyZone { zone_id, pages: &self.zones[zone_id] };
            self.corrupt_sectors.written(&target, offset, bytes);
        }
    }

    /// Makes the sectors durable for whose number `is_new` is true.
    #[cold]
    fn put_sectors(&mut self, slot: usize, is_new: impl Fn(u64) -> bool) -> Resolution {
        let write = &mut self.writes[slot];
        let Write { node, zone, offset, .. } = write.request;
        // Taken out and put back, because `put` borrows the whole disk.
        let bytes = std::mem::take(&mut write.request.bytes);
        let zone_id = self.zone_id(node, zone);
        let mut new = 0;
        let mut old = 0;
        for (number, sector) in (0..).zip(sectors(offset, bytes.len())) {
            let at = offset + sector.start as u64;
            if is_new(number) && !self.needs_unreadable_rest(zone_id, at, sector.len()) {
                self.put(zone_id, at, &bytes[sector]);
                new += 1;
            } else {
                old += 1;
            }
        }
        self.writes[slot].request.bytes = bytes;
        match (new, old) {
            (_, 0) => Resolution::Kept,
            (0, _) => Resolution::Lost,
            (new, old) => Resolution::Torn { new, old },
        }
    }

    /// Whether a write covers a part of a sector that can't be read. The device must read the rest
    /// of it first, so it fails.
    fn needs_unreadable_sector(&self, write: &PendingWrite) -> bool {
        let zone_id = self.zone_id(write.request.node, write.request.zone);
        !self.corrupt_sectors.is_empty()
            && sectors(write.request.offset, write.request.bytes.len()).any(|part| {
                self.needs_unreadable_rest(
                    zone_id,
                    write.request.offset + part.start as u64,
                    part.len(),
                )
            })
    }

    /// As [`Self::needs_unreadable_sector`], for the part of a write that falls into one sector.
    fn needs_unreadable_rest(&self, zone_id: usize, offset: u64, size: usize) -> bool {
        size < SECTOR_SIZE && self.corrupt_sectors.is_unreadable(zone_id, offset, size)
    }

    /// The dice of the next request at an address, and the number of earlier ones there.
    fn dice(
        &mut self,
        direction: Direction,
        node: NodeIndex,
        zone: Zone,
        offset: u64,
    ) -> (Dice, u32) {
        let what = u64::from_le_bytes([direction as u8, node.number(), zone.0, 0, 0, 0, 0, 0]);
        let name = self.keyed.name(what, offset);
        let stream = self.zone_id(node, zone) * 2 + direction as usize;
        let nth = self.occurrences.count(stream, offset);
        (Dice::of(name, nth), nth)
    }

    fn delay(&self, zone_id: usize, latency: Span, sectors: u64, dice: Dice) -> Span {
        let rates = &self.rates;
        let jitter = Span::from_ns(dice.up_to(lane::DELAY, rates.jitter.as_ns()));
        let ordinary = latency.plus(rates.sector_latency.times(sectors)).plus(jitter);
        let delay = match self.slowness[zone_id] {
            ORDINARY | HUNG => ordinary,
            percent => ordinary.percent(percent),
        };
        if rates.tail_ppm == 0 || !dice.chance_ppm(lane::TAIL, rates.tail_ppm) {
            return delay;
        }
        delay.plus(Span::from_ns(dice.up_to(lane::TAIL_LENGTH, rates.tail.as_ns())))
    }

    /// When to poll a request again whose disk has not carried it out at `now`. `None` if it
    /// completes now.
    fn next_poll(&self, now: Time, zone_id: usize, due: Time) -> Option<Time> {
        match self.slowness[zone_id] {
            ORDINARY => None,
            // The waits double, so that short hangs end in time and long ones cost few events.
            HUNG if due <= now => {
                let wait = now.since(due).max(Span::from_us(10)).min(RECOVERY_MAX);
                Some(now.plus(wait))
            }
            _ => (due > now).then(|| due.min(now.plus(RECOVERY_MAX))),
        }
    }

    /// As [`Self::next_poll`], for the read in `slot`.
    fn next_poll_of_read(&self, now: Time, slot: usize) -> Option<Time> {
        let read = &self.reads[slot];
        self.next_poll(now, self.zone_id(read.request.node, read.request.zone), read.due)
    }

    /// Starts a write. Returns its key, and when to poll it first.
    fn start_write(&mut self, mut request: Write) -> (usize, Span) {
        let (dice, nth) = self.dice(Direction::Write, request.node, request.zone, request.offset);
        request.nth = nth;
        let sectors = sector_count(request.offset, request.bytes.len());
        let zone_id = self.zone_id(request.node, request.zone);
        let delay = self.delay(zone_id, self.rates.write_latency, sectors, dice);

        let due = request.started.plus(delay);
        let node = request.node.index();
        let write = PendingWrite { request, due, dice, state: WriteState::UnderWay, fault: None };
        let slot = self.writes.insert(write);
        self.under_way[node].push(slot);
        (slot, delay.min(self.first_poll(zone_id)))
    }

    /// The time after which to poll a new request at the latest.
    fn first_poll(&self, zone_id: usize) -> Span {
        if self.slowness[zone_id] == ORDINARY { Span::MAX } else { RECOVERY_MAX }
    }

    /// Completes a write that is due.
    fn finish_write(&mut self, now: Time, slot: usize) -> Finish {
        let write = &self.writes[slot];
        match write.state {
            WriteState::UnderWay => {
                let zone_id = self.zone_id(write.request.node, write.request.zone);
                if let Some(time) = self.next_poll(now, zone_id, write.due) {
                    return Finish::NotYet(time);
                }
            }
            WriteState::Late(time) if time > now => return Finish::NotYet(time),
            WriteState::Late(_) => {
                self.apply_late_write(slot);
                return Finish::Landed;
            }
            WriteState::Done(_) | WriteState::Over => return Finish::Over,
        }

        let fault = self.fault_of(slot);
        let write = &mut self.writes[slot];
        let under_way = &mut self.under_way[write.request.node.index()];
        let index = under_way.iter().position(|other| *other == slot);
        under_way.remove(index.expect("a write is on its node's list while it is under way"));
        if let Some(fault @ (WriteFault::Failed | WriteFault::Full)) = fault {
            return Finish::Failed(self.fail(slot, fault));
        }

        write.state = WriteState::Done(Ok(()));
        let zone_id = write.request.node.index() * self.zone_count + write.request.zone.index();
        self.recent_writes[zone_id].truncate(LAST_WRITES - 1);
        self.recent_writes[zone_id].push_front((write.request.offset, write.request.bytes.len()));
        match fault {
            Some(fault) => self.complete_silently(slot, fault),
            None => {
                self.put_whole(zone_id, slot);
                self.corrupt_written(slot);
            }
        }
        Finish::Durable
    }

    fn put_whole(&mut self, zone_id: usize, slot: usize) {
        let write = &mut self.writes[slot];
        let offset = write.request.offset;
        let bytes = std::mem::take(&mut write.request.bytes);
        self.put(zone_id, offset, &bytes);
        self.writes[slot].request.bytes = bytes;
    }

    /// Starts a read. Returns its key, and when to poll it first.
    fn start_read(&mut self, now: Time, request: Read) -> (usize, Span) {
        let (dice, _) = self.dice(Direction::Read, request.node, request.zone, request.offset);
        let sectors = sector_count(request.offset, request.size as usize);
        let zone_id = self.zone_id(request.node, request.zone);
        let delay = self.delay(zone_id, self.rates.read_latency, sectors, dice);

        let read = PendingRead { request, due: now.plus(delay), dice };
        (self.reads.insert(read), delay.min(self.first_poll(zone_id)))
    }

    /// Resolves the oldest write under way of a crashed node. Its slot stays in use until the
    /// scheduled completion. Returns that slot and the outcome, or `None` if no write is left.
    fn resolve_next(&mut self, now: Time, node: NodeIndex) -> Option<(usize, Resolution)> {
        if self.under_way[node.index()].is_empty() {
            return None;
        }
        let slot = self.under_way[node.index()].remove(0);
        let write = &mut self.writes[slot];
        write.state = WriteState::Over;
        let dice = write.dice;

        // One draw falls into one of three ranges: kept, lost, and the rest for torn.
        let draw = dice.up_to(lane::CRASH, u64::from(MILLION) - 1);
        let kept = u64::from(self.rates.crash_kept_ppm);
        let lost = u64::from(self.rates.crash_lost_ppm);
        let is_lost = (kept..kept + lost).contains(&draw);
        if is_lost && dice.chance_ppm(lane::LATE, self.rates.crash_late_ppm) {
            self.schedule_late_write(now, slot);
            return Some((slot, Resolution::Late));
        }

        let is_torn_new = |number| dice.lane(lane::SECTOR + number) & 1 == 1;
        let is_new = |number| draw < kept || !is_lost && is_torn_new(number);
        Some((slot, self.put_sectors(slot, is_new)))
    }

    /// Schedules a lost write to reach the disk later.
    #[cold]
    fn schedule_late_write(&mut self, now: Time, slot: usize) {
        let delay_max = self.rates.crash_late.as_ns();
        let write = &mut self.writes[slot];
        let later = Span::from_ns(write.dice.up_to(lane::LATE_LENGTH, delay_max));
        write.state = WriteState::Late(now.plus(later));
        let zone_id = write.request.node.index() * self.zone_count + write.request.zone.index();
        let node = write.request.node;
        let offset = write.request.offset;
        let size = write.request.bytes.len();
        let superseded = vec![false; sectors(offset, size).count()];
        self.late.push(Late { slot, node, zone_id, offset, size, superseded });
    }
}

#[derive(Clone, Copy, Debug)]
enum Direction {
    Write = 0,
    Read = 1,
}
