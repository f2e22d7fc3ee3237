//! The allocator that keeps the objects of a worker in its region.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::{Cell, UnsafeCell};
use std::mem::MaybeUninit;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use dlmalloc::Dlmalloc;

use super::arena::{self, Arena, Region};
use crate::native::huge_pages::HUGE_PAGE;
use crate::native::mailbox::PAGE;

/// Larger objects come from libc, which maps them one by one.
const OBJECT_MAX: usize = 16 << 20;

/// Another thread takes the lock only to free what it was given.
pub(super) struct Heap {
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
        arena::collapse(start.next_multiple_of(HUGE_PAGE)..end);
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
    /// Call this once, before anything else.
    pub(super) fn open(&self, range: Range<u64>) {
        let pages = Pages { start: Cell::new(range.start), end: range.end };
        // SAFETY: nobody uses the heap yet.
        unsafe { (*self.state.get()).write(Dlmalloc::new_with_allocator(pages)) };
    }

    fn with<T>(&self, work: impl FnOnce(&mut Dlmalloc<Pages>) -> T) -> T {
        while self.is_locked.swap(true, Ordering::Acquire) {
            std::thread::yield_now();
        }
        // SAFETY: the heap is open, and locked.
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
    /// Where a thread that is no worker allocates.
    static SHARED: Cell<Option<&'static Region>> = const { Cell::new(None) };
}

/// Whether [`Allocator`] is the global one.
static IS_INSTALLED: AtomicBool = AtomicBool::new(false);

pub(crate) fn enable() {
    let arena = IS_INSTALLED.load(Ordering::Relaxed).then(Arena::create).flatten();
    SHARED.set(arena.map(|_| Region::get(0)));
}

fn heap_for(layout: Layout) -> Option<&'static Heap> {
    let region = Region::current().or_else(outside_workers);
    region.filter(|_| layout.size() <= OBJECT_MAX).map(|region| &region.heap)
}

/// A worker must not even prepare to read these variables.
#[inline(never)]
fn outside_workers() -> Option<&'static Region> {
    if !IS_INSTALLED.load(Ordering::Relaxed) {
        IS_INSTALLED.store(true, Ordering::Relaxed);
    }
    SHARED.get()
}

/// The global allocator of a command whose workers are [`migrating`](crate::migrating).
#[derive(Debug)]
pub struct Allocator;

// SAFETY: each object goes back to the allocator that its address belongs to. All calls below pass
// on what their own callers guarantee.
#[expect(clippy::undocumented_unsafe_blocks, reason = "see above")]
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let object = heap_for(layout).map(|heap| heap.allocate(layout));
        object.filter(|it| !it.is_null()).unwrap_or_else(|| unsafe { System.alloc(layout) })
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let zeroed =
            |heap: &Heap| heap.with(|it| unsafe { it.calloc(layout.size(), layout.align()) });
        let object = heap_for(layout).map(zeroed).filter(|it| !it.is_null());
        object.unwrap_or_else(|| unsafe { System.alloc_zeroed(layout) })
    }

    unsafe fn dealloc(&self, object: *mut u8, layout: Layout) {
        let Some(region) = Region::around(object as u64) else {
            return unsafe { System.dealloc(object, layout) };
        };
        region.heap.with(|heap| unsafe { heap.free(object, layout.size(), layout.align()) });
    }

    unsafe fn realloc(&self, object: *mut u8, old: Layout, size: usize) -> *mut u8 {
        if Region::around(object as u64).is_none() {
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
