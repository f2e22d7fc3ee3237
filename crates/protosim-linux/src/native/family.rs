//! What the stubs of one machine and of its snapshots have in common.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io;
use std::num::NonZeroUsize;
use std::ptr::NonNull;
use std::rc::Rc;

use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use super::affinity::Affinity;
use super::mailbox::{MAILBOX_SIZE, Mailbox};
use super::memory_file;
use crate::Options;

/// The simulator's mapping of one mailbox.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) mailbox: NonNull<Mailbox>,
    /// The place in [`Family::mailboxes`].
    pub(super) offset: u64,
}

impl Drop for Slot {
    fn drop(&mut self) {
        // SAFETY: the slot owns the mapping, and references into it borrow the slot's stub.
        unsafe { munmap(self.mailbox.cast(), MAILBOX_SIZE) }.ok();
    }
}

#[derive(Debug)]
pub(super) struct Family {
    pub(super) options: Rc<Options>,
    pub(super) mailboxes: File,
    slot_count: Cell<u64>,
    free: RefCell<Vec<Slot>>,
    /// Killed processes. Their mailboxes are free when they are gone.
    dying: RefCell<Vec<(Pid, Slot)>>,
    _affinity: Rc<Affinity>,
}

impl Family {
    pub(super) fn new(options: Rc<Options>, affinity: Rc<Affinity>) -> io::Result<Self> {
        Ok(Self {
            options,
            mailboxes: memory_file("protosim-mailboxes")?,
            slot_count: Cell::new(0),
            free: RefCell::default(),
            dying: RefCell::default(),
            _affinity: affinity,
        })
    }

    /// A mailbox that no process uses. The first one has the offset 0.
    pub(super) fn slot(&self) -> io::Result<Slot> {
        self.reap(Some(WaitPidFlag::WNOHANG));
        if let Some(slot) = self.free.borrow_mut().pop() {
            return Ok(slot);
        }
        let offset = self.slot_count.replace(self.slot_count.get() + 1) * MAILBOX_SIZE as u64;
        self.mailboxes.set_len(offset + MAILBOX_SIZE as u64)?;
        let size = const { NonZeroUsize::new(MAILBOX_SIZE).expect("a mailbox is not empty") };
        let (protection, flags) =
            (ProtFlags::PROT_READ | ProtFlags::PROT_WRITE, MapFlags::MAP_SHARED);
        // SAFETY: Linux chooses the address, so no other memory changes.
        let address =
            unsafe { mmap(None, size, protection, flags, &self.mailboxes, offset as i64) }?;
        Ok(Slot { mailbox: address.cast(), offset })
    }

    /// Kills a process that has not been waited for.
    pub(super) fn bury(&self, pid: Pid, slot: Slot) {
        kill(pid, Signal::SIGKILL).ok();
        self.dying.borrow_mut().push((pid, slot));
    }

    /// Collects killed processes. Without flags, it waits for all of them.
    pub(super) fn reap(&self, flags: Option<WaitPidFlag>) {
        let mut dying = self.dying.borrow_mut();
        let gone = dying.extract_if(.., |(pid, _)| {
            !matches!(waitpid(*pid, flags), Ok(WaitStatus::StillAlive) | Err(nix::Error::EINTR))
        });
        self.free.borrow_mut().extend(gone.map(|(_, slot)| slot));
    }
}

impl Drop for Family {
    fn drop(&mut self) {
        self.reap(None);
    }
}
