//! The global allocator that keeps a worker's objects in its region of the arena, where stubs can
//! reach them.
//!
//! A worker moves between its owner thread and the stubs. They all map the arena, which has one
//! *region* for each worker and a common one, but stubs do not map libc's heap.
//!
//! The thread that has enabled migration allocates in the common region, and all other threads use
//! libc. Any thread may use or free any object. A worker that touches one of libc's merely returns
//! to its owner thread first.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::{Cell, UnsafeCell};
use std::mem::MaybeUninit;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use dlmalloc::Dlmalloc;

use super::arena::{self, Region};
use crate::native::huge_pages::HUGE_PAGE;
use crate::native::mailbox::PAGE;

/// Larger objects come from libc, which maps them one by one.
const OBJECT_MAX: usize = 16 << 20;

/// The heap of one region.
pub(super) struct Heap {
    /// A spin lock, which works across processes. It is contended only when another thread frees an
    /// object that it was given.
    is_locked: AtomicBool,
    state: UnsafeCell<MaybeUninit<Dlmalloc<Pages>>>,
}

/// The addresses that a heap has not used yet.
struct Pages {
    start: Cell<u64>,
    end: u64,
}

// SAFETY: the ranges are mapped, and never given out twice.
unsafe impl dlmalloc::Allocator for Pages {
    fn alloc(&self, size: usize) -> (*mut u8, usize, u32) {
        let end = self.start.get() + size as u64;
        if end > self.end {
            return (std::ptr::null_mut(), 0, 0);
        }
        let start = self.start.replace(end);
        // Huge pages are optional. Logging a refusal would allocate while the heap is locked, so
        // only the first request for each region does that.
        arena::use_huge_pages(start.next_multiple_of(HUGE_PAGE)..end).ok();
        (start as *mut u8, size, 0)
    }

    fn remap(&self, _: *mut u8, _: usize, _: usize, _: bool) -> *mut u8 {
        std::ptr::null_mut()
    }

    fn free_part(&self, _: *mut u8, _: usize, _: usize) -> bool {
        false
    }

    fn free(&self, _: *mut u8, _: usize) -> bool {
        false
    }

    fn can_release_part(&self, _: u32) -> bool {
        false
    }

    fn allocates_zeros(&self) -> bool {
        false
    }

    fn page_size(&self) -> usize {
        PAGE as usize
    }
}

impl Heap {
    /// # Safety
    ///
    /// Call this once, before any other use. The range must stay mapped, for this heap alone.
    pub(super) unsafe fn initialize(&self, range: Range<u64>) {
        let pages = Pages { start: Cell::new(range.start), end: range.end };
        // SAFETY: the caller guarantees that nothing uses the heap yet.
        unsafe { (*self.state.get()).write(Dlmalloc::new_with_allocator(pages)) };
    }

    fn with<T>(&self, work: impl FnOnce(&mut Dlmalloc<Pages>) -> T) -> T {
        while self.is_locked.swap(true, Ordering::Acquire) {
            std::thread::yield_now();
        }
        // SAFETY: the arena initializes a heap before it gives out its region, and we hold the
        // lock.
        let result = work(unsafe { (*self.state.get()).assume_init_mut() });
        self.is_locked.store(false, Ordering::Release);
        result
    }

    /// Null if the region is full.
    pub(super) fn allocate(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the layout is valid.
        self.with(|heap| unsafe { heap.malloc(layout.size(), layout.align()) })
    }
}

thread_local! {
    /// The region in which this thread allocates while it is not a worker.
    static THREAD_REGION: Cell<Option<&'static Region>> = const { Cell::new(None) };
    /// The sum of the sizes of this thread's allocations while it is not a worker.
    static THREAD_BYTES: Cell<u64> = const { Cell::new(0) };
}

/// Whether [`Allocator`] is the global one.
static IS_INSTALLED: AtomicBool = AtomicBool::new(false);

pub(super) fn is_global_allocator() -> bool {
    // The program may not have allocated anything yet.
    drop(std::hint::black_box(Box::new(0u8)));
    IS_INSTALLED.load(Ordering::Relaxed)
}

/// Puts the calling thread's future objects into this region.
pub(super) fn allocate_from(region: &'static Region) {
    THREAD_REGION.set(Some(region));
}

/// The heap for a new object of the caller. `None` leaves the object to libc.
fn heap_for(layout: Layout) -> Option<&'static Heap> {
    if layout.size() > OBJECT_MAX {
        return None;
    }
    let region = Region::current().or_else(outside_workers)?;
    Some(&region.heap)
}

/// Never inlined: the compiler could otherwise load these variables early, which faults in a stub.
#[inline(never)]
fn outside_workers() -> Option<&'static Region> {
    if !IS_INSTALLED.load(Ordering::Relaxed) {
        IS_INSTALLED.store(true, Ordering::Relaxed);
    }
    THREAD_REGION.get()
}

/// The sum of the sizes of all allocations of the calling worker or thread. Most copies of data
/// need one, so this reveals them without the noise of a clock.
pub(crate) fn allocated_bytes() -> u64 {
    Region::current()
        .map_or_else(|| THREAD_BYTES.get(), |region| region.worker.allocated_bytes.get())
}

fn count(size: usize) {
    match Region::current() {
        Some(region) => add(&region.worker.allocated_bytes, size),
        None => count_outside_workers(size),
    }
}

/// Never inlined, like [`outside_workers`].
#[inline(never)]
fn count_outside_workers(size: usize) {
    THREAD_BYTES.with(|bytes| add(bytes, size));
}

/// An allocator must not panic.
fn add(bytes: &Cell<u64>, size: usize) {
    bytes.update(|bytes| bytes.saturating_add(size as u64));
}

/// The global allocator of a command whose workers are [`migrating`](crate::migrating).
#[derive(Debug)]
pub struct Allocator;

// SAFETY: each object goes back to the allocator that its address belongs to. All calls below pass
// on what their own callers guarantee.
#[expect(clippy::undocumented_unsafe_blocks, reason = "see above")]
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        if let Some(heap) = heap_for(layout) {
            let object = heap.allocate(layout);
            if !object.is_null() {
                return object;
            }
        }
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        if let Some(heap) = heap_for(layout) {
            let object = heap.with(|heap| unsafe { heap.calloc(layout.size(), layout.align()) });
            if !object.is_null() {
                return object;
            }
        }
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, object: *mut u8, layout: Layout) {
        let Some(region) = (unsafe { Region::containing(object as u64) }) else {
            return unsafe { System.dealloc(object, layout) };
        };
        region.heap.with(|heap| unsafe { heap.free(object, layout.size(), layout.align()) });
    }

    unsafe fn realloc(&self, object: *mut u8, old: Layout, size: usize) -> *mut u8 {
        if unsafe { Region::containing(object as u64) }.is_none() {
            count(size);
            return unsafe { System.realloc(object, old, size) };
        }
        unsafe {
            let new = self.alloc(Layout::from_size_align_unchecked(size, old.align()));
            if !new.is_null() {
                new.copy_from_nonoverlapping(object, size.min(old.size()));
                self.dealloc(object, old);
            }
            new
        }
    }
}
