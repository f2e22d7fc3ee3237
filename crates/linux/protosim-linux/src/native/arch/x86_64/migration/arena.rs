//! The arena: the memory of migrating workers. It is one sparse file, which the simulator and its
//! stubs map at the same address.
//!
//! It consists of 256 *regions*, one for each worker:
//!
//! ```text
//! | guard | stack, which grows down | struct Region | heap, which grows up |
//! ```
//!
//! Region 0 is the *common region*, and has no worker. It begins with the two entry points that
//! stubs call. Its heap holds the main thread's objects and the copy of the executable.
//!
//! With its stack and heap in the arena, a worker can *migrate* into a stub, and handle system
//! calls there without a context switch. The *mailboxes*, which carry its requests to the stubs,
//! are on that heap too.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU8, Ordering};

use nix::libc::{
    self, MAP_FIXED_NOREPLACE, MAP_NORESERVE, MAP_SHARED, PROT_EXEC, PROT_NONE, PROT_READ,
    PROT_WRITE,
};
use protosim_kernel::platform::Failure;
use tracing::debug;

use super::heap::{self, Heap};
use super::text::Text;
use super::{Unavailable, Worker, context};
use crate::native::huge_pages::{self, HUGE_PAGE};
use crate::native::mailbox::{ARENA, ARENA_KEY, MAILBOXES_FD, PAGE};
use crate::native::mapping::{self, SHARED};
use crate::native::stub::Stub;
use crate::native::{limits_file_size, memory_file};

const REGION_SIZE: u64 = 16 << 30;
const SIZE: u64 = REGION_SIZE << u8::BITS;

/// Rust probes each page of a large frame, so an overflow faults well within this.
const GUARD_SIZE: u64 = 16 * PAGE;

/// The offset in a region at which its stack ends. The busy end of the stack shares a huge page
/// with the start of the heap.
const STACK_END: u64 = (8 << 20) + HUGE_PAGE / 8;

/// The header of a region, between its stack and its heap.
#[repr(C)]
pub(super) struct Region {
    pub(super) heap: Heap,
    pub(super) worker: Worker,
}

impl Region {
    /// # Safety
    ///
    /// The arena must be mapped. The heap of the result may be used only if it has been
    /// initialized.
    pub(super) unsafe fn get(index: u8) -> &'static Self {
        // SAFETY: the simulator never unmaps the arena, and zeros are a valid region.
        unsafe { &*((ARENA + u64::from(index) * REGION_SIZE + STACK_END) as *const Self) }
    }

    /// The region of an address, if that is in the arena.
    ///
    /// # Safety
    ///
    /// The address must belong to a live allocation or to a stack.
    #[inline]
    pub(super) unsafe fn containing(address: u64) -> Option<&'static Self> {
        let index = offset(address)? / REGION_SIZE;
        // SAFETY: something is mapped there. That is assumed to be the arena, because Linux puts
        // other mappings terabytes away. Checking would take a static variable, and so a fault.
        Some(unsafe { Self::get(index as u8) })
    }

    /// The caller's region, if it is a worker.
    #[inline]
    pub(super) fn current() -> Option<&'static Self> {
        // SAFETY: the address belongs to the current stack.
        unsafe { Self::containing(context::stack_pointer()) }
    }

    fn start(&self) -> u64 {
        std::ptr::from_ref(self) as u64 - STACK_END
    }

    pub(super) fn index(&self) -> u8 {
        ((self.start() - ARENA) / REGION_SIZE) as u8
    }

    pub(super) fn contains(&self, address: u64) -> bool {
        (self.start()..self.start() + REGION_SIZE).contains(&address)
    }

    fn guard(&self) -> Range<u64> {
        self.start()..self.start() + GUARD_SIZE
    }

    pub(super) fn stack(&self) -> Range<u64> {
        self.start() + GUARD_SIZE..self.start() + STACK_END
    }

    fn heap_range(&self) -> Range<u64> {
        let header_end = self.stack().end + size_of::<Self>() as u64;
        header_end.next_multiple_of(PAGE)..self.start() + REGION_SIZE
    }
}

/// A value of this type proves that the arena is mapped.
pub(super) struct Arena {
    file: File,
    /// The first worker makes the copy, so only a command that runs programs pays for it.
    text: OnceLock<Result<Text, Unavailable>>,
    /// Regions are never reused, because a worker's objects may outlive it.
    next_region: AtomicU8,
}

static INSTANCE: OnceLock<Result<Arena, Unavailable>> = OnceLock::new();

impl Arena {
    /// The arena, if [`Self::create`] has succeeded.
    pub(super) fn get() -> Option<&'static Self> {
        INSTANCE.get()?.as_ref().ok()
    }

    /// Maps the arena. Later calls return the result of the first one.
    pub(super) fn create() -> Result<&'static Self, &'static Unavailable> {
        INSTANCE.get_or_init(Self::map).as_ref()
    }

    fn map() -> Result<Self, Unavailable> {
        check_requirements()?;
        let refused = |error| Unavailable::Refused("create the arena's file", error);
        let file = memory_file("protosim-arena").map_err(refused)?;
        file.set_len(SIZE).map_err(refused)?;

        let start = ARENA as *mut _;
        let protection = PROT_READ | PROT_WRITE;
        let flags = MAP_SHARED | MAP_NORESERVE | MAP_FIXED_NOREPLACE;
        // SAFETY: with `MAP_FIXED_NOREPLACE`, no existing memory changes.
        if unsafe { libc::mmap(start, SIZE as usize, protection, flags, file.as_raw_fd(), 0) }
            != start
        {
            return Err(Unavailable::last_os_error("map the arena"));
        }

        let entry_points = [super::on_reply as *const (), super::on_fault as *const ()];
        // SAFETY: all of this is within the new mapping, which nothing else uses yet.
        unsafe {
            // A core dump would read all four terabytes.
            libc::madvise(start, SIZE as usize, libc::MADV_DONTDUMP);
            start.cast::<[*const (); 2]>().write(entry_points);
            let common = Region::get(0);
            common.heap.initialize(common.heap_range());
        }
        Ok(Self { file, text: OnceLock::new(), next_region: AtomicU8::new(1) })
    }

    pub(super) fn common_region(&self) -> &'static Region {
        // SAFETY: `map` has mapped the arena, and has initialized this heap.
        unsafe { Region::get(0) }
    }

    pub(super) fn text(&self) -> Result<&Text, &Unavailable> {
        self.text.get_or_init(|| Text::copy(&self.common_region().heap)).as_ref()
    }

    /// Prepares a region that has never been used.
    pub(super) fn new_region(&self) -> Result<&'static Region, Unavailable> {
        let index = self
            .next_region
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, |index| index.checked_add(1))
            .map_err(|_| Unavailable::TooManyWorkers)?;
        // SAFETY: the arena is mapped, and the heap is initialized below.
        let region = unsafe { Region::get(index) };

        let start = region.start() as *mut _;
        // SAFETY: each index is given out once, so nothing uses this region yet.
        unsafe {
            // A forked child must not run on its parent's stack. The module `fork` gives it a copy.
            if libc::madvise(start, STACK_END as usize, libc::MADV_DONTFORK) != 0 {
                return Err(Unavailable::last_os_error("hide a stack from child processes"));
            }
            if libc::mprotect(start, GUARD_SIZE as usize, PROT_NONE) != 0 {
                return Err(Unavailable::last_os_error("protect a stack guard"));
            }
            region.heap.initialize(region.heap_range());
        }

        let stack_end = region.stack().end;
        if let Err(error) = use_huge_pages(stack_end..stack_end + 1) {
            debug!(%error, "no huge pages for a worker's memory: new processes start more slowly");
        }
        Ok(region)
    }
}

fn check_requirements() -> Result<(), Unavailable> {
    if !heap::is_global_allocator() {
        return Err(Unavailable::OtherAllocator);
    }
    // This only tests for support. Stubs allocate their own key.
    // SAFETY: the call has no pointers.
    if unsafe { libc::syscall(libc::SYS_pkey_alloc, 0, 0) } <= 0 {
        return Err(Unavailable::NoProtectionKeys(io::Error::last_os_error()));
    }

    // The replacement for `memmove` uses it.
    if !is_x86_feature_detected!("avx") {
        return Err(Unavailable::NoAvx);
    }

    if limits_file_size() {
        return Err(Unavailable::FileSizeLimit);
    }
    Ok(())
}

/// Asks for huge pages around these addresses. The allocator calls this, so it must not allocate.
pub(super) fn use_huge_pages(range: Range<u64>) -> io::Result<()> {
    // This test comes first, because `Arena::get` reads a static variable.
    if range.is_empty() {
        return Ok(());
    }
    let Some(arena) = Arena::get() else { return Ok(()) };
    huge_pages::collapse(&arena.file, range.start - ARENA..range.end - ARENA)
}

/// The offset of an address in the arena's file.
#[inline]
pub(crate) const fn offset(address: u64) -> Option<u64> {
    let offset = address.wrapping_sub(ARENA);
    if offset < SIZE { Some(offset) } else { None }
}

/// The arena's file, if the caller is a worker. Its mailboxes are then objects on its heap.
pub(crate) fn mailbox_file() -> Option<File> {
    if !super::is_migrating() {
        return None;
    }
    // A stub finds its mailbox at the file position, which a mere `dup` would share between
    // workers.
    let path = format!("/proc/self/fd/{}", Arena::get()?.file.as_raw_fd());
    let file = File::options().read(true).write(true).open(path);
    if let Err(error) = &file {
        debug!(%error, "cannot reopen the arena: a machine gets no in-process system calls");
    }
    file.ok()
}

/// Lets a stub and its future forks host the calling worker. Its mailbox must be in the arena.
pub(in crate::native) fn admit(stub: &mut Stub) -> Result<(), Failure> {
    let region = Region::current().expect("only workers have mailboxes in the arena");
    let text = Arena::get().and_then(|arena| arena.text().ok()).expect("a worker exists");

    map_with_key(stub, &text.range, PROT_READ | PROT_EXEC, text.offset)?;
    map_with_key(stub, &(ARENA..ARENA + SIZE), PROT_READ | PROT_WRITE, 0)?;
    // Protection belongs to a mapping, so the simulator's own guard has no effect in the stub.
    mapping::mprotect(stub, &region.guard(), PROT_NONE as u32)?;
    stub.flush()?;
    stub.reserved_range = Some(text.reserved_range.clone());
    Ok(())
}

/// Maps a part of the arena's file in a stub, with the protection key that locks the guest out.
fn map_with_key(
    stub: &mut Stub,
    range: &Range<u64>,
    protection: i32,
    offset: u64,
) -> Result<(), Failure> {
    let size = range.end - range.start;
    let args = [range.start, size, PROT_NONE as u64, SHARED, MAILBOXES_FD, offset];
    stub.push(libc::SYS_mmap as u64, args)?;
    stub.push(libc::SYS_pkey_mprotect as u64, [range.start, size, protection as u64, ARENA_KEY])
}

/// Makes sure that a guest can have these addresses. If Linux has put the simulator's executable
/// there by chance, or if they reach the arena or the libraries above it, the guest wins. This stub
/// then no longer hosts the worker.
pub(in crate::native) fn evict(stub: &mut Stub, wanted: &Range<u64>) -> Result<(), Failure> {
    let overlaps = |range: &mut Range<u64>| {
        (range.start < wanted.end && wanted.start < range.end) || wanted.end > ARENA
    };
    let Some(reserved) = stub.reserved_range.take_if(overlaps) else { return Ok(()) };

    debug!("a process maps the simulator's addresses: it gets no more in-process system calls");
    stub.push(libc::SYS_munmap as u64, [ARENA, SIZE])?;
    stub.push(libc::SYS_munmap as u64, [reserved.start, reserved.end - reserved.start])
}
