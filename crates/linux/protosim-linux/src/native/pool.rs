//! Keeps track of the real processes of one machine and of its forks, so that none outlives them.
//!
//! Each process talks to the simulator through a mailbox. The pool allocates the mailboxes, and
//! reuses one only after its process has been reaped.
//!
//! Mailboxes normally have a memory file of their own. If the simulator handles system calls inside
//! the stubs, as a *migrating worker*, they are on its heap instead, in the *arena* that all stubs
//! map.

use std::alloc::{self, Layout};
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::num::NonZeroUsize;
use std::ptr::NonNull;
use std::rc::Rc;

use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::WaitPidFlag;
use nix::unistd::{Pid, getpgid};

use super::affinity::Affinity;
use super::mailbox::{MAILBOX_SIZE, Mailbox, PAGE};
use super::tally::Tally;
use super::{memory_file, migration};
use crate::{Cancel, Options};

/// A guest can write to these pages, so they hold nothing else.
const LAYOUT: Layout = match Layout::from_size_align(MAILBOX_SIZE as usize, PAGE as usize) {
    Ok(layout) => layout,
    Err(_) => panic!("the size of a page is a power of two"),
};

/// The simulator's mapping of one mailbox.
#[derive(Debug)]
pub(super) struct Slot {
    mailbox: NonNull<Mailbox>,
    /// The offset in [`Pool::mailboxes`].
    pub(super) offset: u64,
}

impl Slot {
    pub(super) const fn mailbox(&self) -> &Mailbox {
        // SAFETY: the slot owns the mapping. Any bits are valid in it, and all fields are cells.
        unsafe { self.mailbox.as_ref() }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        // SAFETY: the slot owns the mapping, and references into it borrow the slot.
        unsafe {
            match migration::offset(self.mailbox.as_ptr() as u64) {
                Some(_) => alloc::dealloc(self.mailbox.as_ptr().cast(), LAYOUT),
                None => drop(munmap(self.mailbox.cast(), MAILBOX_SIZE as usize)),
            }
        }
    }
}

#[derive(Debug)]
pub(super) struct Pool {
    pub(super) options: Rc<Options>,
    pub(super) mailboxes: File,
    /// Whether that file holds the heap of a migrating worker.
    pub(super) is_in_arena: bool,
    /// Keeps all mailboxes mapped until the processes are gone.
    slots: RefCell<Vec<Rc<Slot>>>,
    free: RefCell<Vec<Rc<Slot>>>,
    /// The first stub, which leads the process group of all. It is reaped last, so that no other
    /// group can get its ID.
    pub(super) leader: OnceCell<Pid>,
    /// The other stubs, until they are reaped.
    members: RefCell<BTreeSet<Pid>>,
    /// Killed processes. Their mailboxes are free when they are gone.
    dying: RefCell<Vec<(Pid, Rc<Slot>)>>,
    pub(super) affinity: Rc<Affinity>,
    pub(super) tally: Rc<Tally>,
    pub(super) cancel: Option<Rc<dyn Cancel>>,
}

impl Pool {
    pub(super) fn new(
        options: Rc<Options>,
        affinity: Rc<Affinity>,
        tally: Rc<Tally>,
        cancel: Option<Rc<dyn Cancel>>,
    ) -> io::Result<Self> {
        let arena = migration::mailbox_file();
        let is_in_arena = arena.is_some();
        let mailboxes = arena.map_or_else(|| memory_file("protosim-mailboxes"), Ok)?;
        Ok(Self {
            options,
            mailboxes,
            is_in_arena,
            slots: RefCell::default(),
            free: RefCell::default(),
            leader: OnceCell::new(),
            members: RefCell::default(),
            dying: RefCell::default(),
            affinity,
            tally,
            cancel,
        })
    }

    /// A mailbox that no process uses.
    pub(super) fn slot(&self) -> nix::Result<Rc<Slot>> {
        if self.free.borrow().is_empty() {
            self.reap(Some(WaitPidFlag::WNOHANG));
        }
        if let Some(slot) = self.free.borrow_mut().pop() {
            slot.mailbox().to_stub.reset();
            slot.mailbox().to_simulator.reset();
            return Ok(slot);
        }
        let slot = Rc::new(if self.is_in_arena { Self::allocate() } else { self.map() }?);
        self.slots.borrow_mut().push(Rc::clone(&slot));
        Ok(slot)
    }

    /// A new mailbox on the worker's heap, where the worker can reach it from any stub.
    fn allocate() -> nix::Result<Slot> {
        // SAFETY: the layout is not empty.
        let address =
            NonNull::new(unsafe { alloc::alloc_zeroed(LAYOUT) }).ok_or(nix::Error::ENOMEM)?;
        let offset = migration::offset(address.as_ptr() as u64).ok_or(nix::Error::ENOMEM)?;
        Ok(Slot { mailbox: address.cast(), offset })
    }

    /// A new mailbox at the end of the pool's own file.
    fn map(&self) -> nix::Result<Slot> {
        let offset = self.slots.borrow().len() as u64 * MAILBOX_SIZE;
        nix::unistd::ftruncate(&self.mailboxes, (offset + MAILBOX_SIZE) as i64)?;
        let size = const { NonZeroUsize::new(MAILBOX_SIZE as usize).expect("it has fields") };
        let protection = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: Linux chooses the address, so no other memory changes.
        let address = unsafe {
            mmap(None, size, protection, MapFlags::MAP_SHARED, &self.mailboxes, offset as i64)
        }?;
        Ok(Slot { mailbox: address.cast(), offset })
    }

    /// Takes the process ID that a mailbox reports for a fork, if Linux confirms that it is a new
    /// process of this pool. The seccomp filter keeps stubs from leaving their group.
    pub(super) fn adopt(&self, reported: u64) -> Option<Pid> {
        let pid = Pid::from_raw(reported.try_into().ok()?);
        let leader = *self.leader.get()?;
        if pid == leader || getpgid(Some(pid)) != Ok(leader) {
            return None;
        }
        let is_new = self.members.borrow_mut().insert(pid);
        is_new.then_some(pid)
    }

    /// Kills a process without waiting for it. The leader stays until the pool is dropped.
    pub(super) fn kill(&self, pid: Pid, slot: Rc<Slot>) {
        if self.members.borrow().contains(&pid) {
            kill(pid, Signal::SIGKILL).ok();
            self.dying.borrow_mut().push((pid, slot));
        }
    }

    /// Collects killed processes. Without flags, it waits for all of them.
    pub(super) fn reap(&self, flags: Option<WaitPidFlag>) {
        let is_gone =
            |pid| !matches!(self.tally.reap(pid, flags), Ok(false) | Err(nix::Error::EINTR));
        for (pid, slot) in self.dying.borrow_mut().extract_if(.., |(pid, _)| is_gone(*pid)) {
            self.members.borrow_mut().remove(&pid);
            self.free.borrow_mut().push(slot);
        }
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        let Some(leader) = self.leader.get() else { return };
        killpg(*leader, Signal::SIGKILL).ok();
        let group = Pid::from_raw(-leader.as_raw());
        while matches!(self.tally.reap(group, None), Ok(_) | Err(nix::Error::EINTR)) {}
    }
}
