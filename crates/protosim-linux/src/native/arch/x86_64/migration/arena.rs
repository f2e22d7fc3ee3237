//! The memory of migrating workers: one sparse file, at the same address in all processes.

use std::fs::File;
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU8, Ordering};

use nix::libc::{self, MAP_FIXED_NOREPLACE, MAP_NORESERVE, MAP_SHARED, PROT_READ, PROT_WRITE};
use protosim_kernel::platform::Failure;

use super::heap::Heap;
use super::text::Text;
use super::{Worker, context};
use crate::native::huge_pages::{self, HUGE_PAGE};
use crate::native::mailbox::{ARENA, ARENA_KEY, MAILBOXES_FD, PAGE};
use crate::native::mapping::SHARED;
use crate::native::stub::Stub;
use crate::native::{limits_file_size, memory_file};

/// Each region has a stack, its [`Region`], and a heap. The first one has no worker, and the
/// addresses of two functions for the stub in the place of its stack.
const REGION_SIZE: u64 = 16 << 30;
const STACK_SIZE: u64 = (8 << 20) + HUGE_PAGE / 8;
const SIZE: u64 = REGION_SIZE << u8::BITS;

#[repr(C)]
pub(super) struct Region {
    pub(super) heap: Heap,
    pub(super) worker: Worker,
}

impl Region {
    /// The arena must exist.
    pub(super) fn get(index: u8) -> &'static Self {
        // SAFETY: the arena is never unmapped, and zeros are a valid region.
        unsafe { &*((ARENA + u64::from(index) * REGION_SIZE + STACK_SIZE) as *const Self) }
    }

    /// The one with this address. Linux puts nothing else there by itself.
    #[inline]
    pub(super) fn around(address: u64) -> Option<&'static Self> {
        offset(address).map(|offset| Self::get((offset / REGION_SIZE) as u8))
    }

    /// That of the caller, if it is a worker.
    #[inline]
    pub(super) fn current() -> Option<&'static Self> {
        Self::around(context::stack_pointer())
    }

    pub(super) fn stack_end(&self) -> u64 {
        std::ptr::from_ref(self) as u64
    }

    pub(super) fn index(&self) -> u8 {
        ((self.stack_end() - ARENA) / REGION_SIZE) as u8
    }

    fn open_heap(&self) {
        let start = (self.stack_end() + size_of::<Self>() as u64).next_multiple_of(PAGE);
        self.heap.open(start..self.stack_end() - STACK_SIZE + REGION_SIZE);
    }
}

pub(super) struct Arena {
    file: File,
    /// Only a command that runs programs pays for this.
    text: OnceLock<Option<Text>>,
    regions: AtomicU8,
}

static INSTANCE: OnceLock<Option<Arena>> = OnceLock::new();

impl Arena {
    pub(super) fn get() -> Option<&'static Self> {
        INSTANCE.get()?.as_ref()
    }

    /// `None` if this computer has no protection keys, or no room for the arena.
    pub(super) fn create() -> Option<&'static Self> {
        let create = || {
            // SAFETY: the call has no pointers.
            let key = unsafe { libc::syscall(libc::SYS_pkey_alloc, 0, 0) };
            let file = memory_file("protosim-arena")
                .ok()
                .filter(|_| key > 0 && is_x86_feature_detected!("avx") && !limits_file_size())?;
            file.set_len(SIZE).ok()?;
            let (start, flags) =
                (ARENA as *mut _, MAP_SHARED | MAP_NORESERVE | MAP_FIXED_NOREPLACE);
            let entries = [super::on_reply as *const (), context::on_fault as *const ()];
            // SAFETY: the flags keep all other memory as it is, and the rest uses the new mapping.
            unsafe {
                let bits = PROT_READ | PROT_WRITE;
                (libc::mmap(start, SIZE as usize, bits, flags, file.as_raw_fd(), 0) == start)
                    .then_some(())?;
                libc::madvise(start, SIZE as usize, libc::MADV_DONTDUMP);
                start.cast::<[*const (); 2]>().write(entries);
            }
            Region::get(0).open_heap();
            Some(Self { file, text: OnceLock::new(), regions: AtomicU8::new(1) })
        };
        INSTANCE.get_or_init(create).as_ref()
    }

    pub(super) fn new_region(&self) -> Option<&'static Region> {
        self.text.get_or_init(Text::copy).as_ref()?;
        let next = |count: u8| count.checked_add(1);
        let index = self.regions.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).ok()?;
        let region = Region::get(index);
        let stack = (region.stack_end() - STACK_SIZE) as *mut _;
        // SAFETY: nothing uses the stack yet. A child of `fork` must not share it.
        unsafe {
            libc::madvise(stack, STACK_SIZE as usize, libc::MADV_DONTFORK);
            libc::mprotect(stack, PAGE as usize, libc::PROT_NONE);
        }
        collapse(region.stack_end()..region.stack_end() + 1);
        region.open_heap();
        Some(region)
    }
}

/// Asks for huge pages around these addresses.
pub(super) fn collapse(range: Range<u64>) {
    if !range.is_empty()
        && let Some(arena) = Arena::get()
    {
        huge_pages::collapse(&arena.file, range.start - ARENA..range.end - ARENA);
    }
}

/// The place of an address in the arena's file.
#[inline]
pub(crate) const fn offset(address: u64) -> Option<u64> {
    let offset = address.wrapping_sub(ARENA);
    if offset < SIZE { Some(offset) } else { None }
}

/// The arena's file with a position of its own, if the caller is a worker.
pub(crate) fn mailbox_file() -> Option<File> {
    let arena = Arena::get().filter(|_| super::is_migrating())?;
    let path = format!("/proc/self/fd/{}", arena.file.as_raw_fd());
    File::options().read(true).write(true).open(path).ok()
}

/// Lets the first stub of a pool carry workers, and so its forks. Its mailbox must be in the arena.
pub(in crate::native) fn admit(stub: &mut Stub) -> Result<(), Failure> {
    let Some(text) = Arena::get().and_then(|arena| arena.text.get()?.as_ref()) else {
        return Ok(());
    };
    let arena = (ARENA..ARENA + SIZE, PROT_READ | PROT_WRITE, 0);
    for (range, bits, offset) in
        &[(text.range.clone(), PROT_READ | libc::PROT_EXEC, text.offset), arena]
    {
        let (start, size) = (range.start, range.end - range.start);
        stub.push(libc::SYS_mmap as u64, [start, size, 0, SHARED, MAILBOXES_FD, *offset])?;
        stub.push(libc::SYS_pkey_mprotect as u64, [start, size, *bits as u64, ARENA_KEY])?;
    }
    stub.flush()?;
    stub.lent = Some(text.extent.clone());
    Ok(())
}

/// Makes sure that a guest can have these addresses. Linux may have put the simulator's executable
/// there by chance, and that stub then carries no worker any more.
pub(in crate::native) fn evict(stub: &mut Stub, range: &Range<u64>) -> Result<(), Failure> {
    if let Some(lent) = stub.lent.take_if(|it| it.start < range.end && range.start < it.end) {
        stub.push(libc::SYS_munmap as u64, [ARENA, SIZE])?;
        stub.push(libc::SYS_munmap as u64, [lent.start, lent.end - lent.start])?;
    }
    Ok(())
}
