//! The kernel's table of the mappings in an address space.
//!
//! The table serves to validate the pointers in syscalls, and to choose addresses, which are
//! therefore the same in every run. It is only bookkeeping: `memory.rs` applies each change to the
//! platform too.

use std::collections::BTreeMap;
use std::ops::Range;

use super::Pid;
use super::runtime::RuntimeState;
use crate::abi::*;
use crate::descriptors::FileId;
use crate::platform::{ADDRESS_END, Backing, RESERVED};

/// The lowest address that a program can map.
pub(super) const ADDRESS_START: u64 = 0x1_0000;
pub(super) const STACK_TOP: u64 = 0x567f_ffff_f000;
/// Mappings without a fixed address grow downwards from here.
const MAPPINGS_TOP: u64 = RESERVED.start - (1 << 32);

/// Whether a range neither leaves user space nor overlaps the platform's addresses.
pub(super) const fn is_available(range: &Range<u64>) -> bool {
    range.end <= RESERVED.start || (RESERVED.end <= range.start && range.end <= ADDRESS_END)
}

/// The file behind an [`Area`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MappedFile {
    pub(super) id: FileId,
    /// The file offset of the area's first byte.
    pub(super) offset: u64,
}

/// A range of addresses with equal properties, which Linux calls a virtual memory area (VMA).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Area {
    pub(super) range: Range<u64>,
    pub(super) protection: u32,
    pub(super) is_shared: bool,
    /// The origin of the first byte.
    pub(super) backing: Backing,
    /// Each area holds a reference to its file.
    pub(super) file: Option<MappedFile>,
}

impl Area {
    pub(super) const fn anonymous(range: Range<u64>, protection: u32) -> Self {
        Self { range, protection, is_shared: false, backing: Backing::Anonymous, file: None }
    }

    /// The offset of an address in the machine's shared memory, if other processes can see it.
    pub(super) const fn shared_offset(&self, address: u64) -> Option<u64> {
        match self.backing {
            Backing::Shared(offset) if self.is_shared => Some(offset + address - self.range.start),
            Backing::Shared(_) | Backing::Host(..) | Backing::Anonymous => None,
        }
    }

    /// Ends this area at `address`, and returns the part from there on.
    fn split_off(&mut self, address: u64) -> Self {
        let skipped = address - self.range.start;
        let mut rest = self.clone();
        self.range.end = address;
        rest.range.start = address;
        if let Backing::Host(_, offset) | Backing::Shared(offset) = &mut rest.backing {
            *offset += skipped;
        }
        if let Some(file) = &mut rest.file {
            file.offset += skipped;
        }
        rest
    }

    /// Whether this area directly follows `before`, and can be merged with it.
    fn continues(&self, before: &Self) -> bool {
        let is_plain = |area: &Self| area.backing == Backing::Anonymous && area.file.is_none();
        is_plain(self)
            && is_plain(before)
            && before.range.end == self.range.start
            && before.protection == self.protection
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct AddressSpace {
    /// The areas by their first address.
    areas: BTreeMap<u64, Area>,
    /// What `brk` has allocated.
    pub(super) heap: Range<u64>,
    /// The thread whose vector registers the CPU has. Those of the others are in memory.
    pub(super) vectors_of: Option<Pid>,
    pub(super) runtime: RuntimeState,
}

impl AddressSpace {
    pub(super) fn areas(&self) -> impl Iterator<Item = &Area> {
        self.areas.values()
    }

    pub(super) fn area_at(&self, address: u64) -> Option<&Area> {
        let (_, area) = self.areas.range(..=address).next_back()?;
        (address < area.range.end).then_some(area)
    }

    pub(super) fn overlapping(&self, range: &Range<u64>) -> impl Iterator<Item = &Area> {
        let first = self.area_at(range.start).map_or(range.start, |area| area.range.start);
        self.areas.range(first..range.end).map(|(_, area)| area)
    }

    /// Whether the range has no gap, and all its areas satisfy `condition`.
    pub(super) fn covers(&self, range: &Range<u64>, condition: impl Fn(&Area) -> bool) -> bool {
        let mut next = range.start;
        while next < range.end {
            match self.area_at(next) {
                Some(area) if condition(area) => next = area.range.end,
                Some(_) | None => return false,
            }
        }
        true
    }

    /// Fails with `EFAULT` unless the program itself could read these bytes.
    pub(crate) fn check_readable(&self, address: u64, length: u64) -> Result<(), Errno> {
        // The CPU has no write-only pages.
        self.check(address, length, PROT_READ | PROT_WRITE)
    }

    /// Fails with `EFAULT` unless the program itself could write these bytes.
    pub(crate) fn check_writable(&self, address: u64, length: u64) -> Result<(), Errno> {
        self.check(address, length, PROT_WRITE)
    }

    fn check(&self, address: u64, length: u64, any_of: u32) -> Result<(), Errno> {
        let range = address..address.checked_add(length).ok_or(Errno::EFAULT)?;
        let is_allowed = self.covers(&range, |area| area.protection & any_of != 0);
        if is_allowed { Ok(()) } else { Err(Errno::EFAULT) }
    }

    pub(super) fn is_free(&self, range: &Range<u64>) -> bool {
        let is_inside = range.start >= ADDRESS_START && is_available(range);
        is_inside && self.overlapping(range).next().is_none()
    }

    /// The highest free range of this length.
    pub(super) fn find_free(&self, length: u64) -> Result<Range<u64>, Errno> {
        let mut end = MAPPINGS_TOP;
        for area in self.areas.range(..end).rev().map(|(_, area)| area) {
            if end.saturating_sub(area.range.end) >= length {
                break;
            }
            end = area.range.start;
        }

        match end.checked_sub(length) {
            Some(start) if start >= ADDRESS_START => Ok(start..end),
            Some(_) | None => Err(Errno::ENOMEM),
        }
    }

    /// Takes out the areas of a range. `retain` gets the file of each area that has to be split.
    pub(super) fn remove(
        &mut self,
        range: &Range<u64>,
        mut retain: impl FnMut(FileId),
    ) -> Vec<Area> {
        // Split at both ends first, so that each area is entirely inside or outside the range.
        for address in [range.start, range.end] {
            let before = self.areas.range_mut(..address).next_back();
            if let Some((_, area)) = before
                && address < area.range.end
            {
                let rest = area.split_off(address);
                if let Some(file) = rest.file {
                    retain(file.id);
                }
                self.areas.insert(address, rest);
            }
        }
        self.areas.extract_if(range.clone(), |_, _| true).map(|(_, area)| area).collect()
    }

    /// Adds an area where there is none. Equal anonymous neighbors become one area.
    pub(super) fn insert(&mut self, mut area: Area) {
        if let Some(next) = self.areas.get(&area.range.end).filter(|next| next.continues(&area)) {
            let start = std::mem::replace(&mut area.range.end, next.range.end);
            self.areas.remove(&start);
        }
        match self.areas.range_mut(..area.range.start).next_back() {
            Some((_, before)) if area.continues(before) => before.range.end = area.range.end,
            Some(_) | None => drop(self.areas.insert(area.range.start, area)),
        }
    }
}
