//! The queue of tokio's ready tasks.
//!
//! tokio runs them in the order of their arrival, and has no stable function to change that. So
//! this module finds the queue in the memory of a runtime, with tasks whose addresses it knows.

use std::collections::VecDeque;
use std::mem::transmute_copy;
use std::ptr::{self, NonNull};
use std::sync::OnceLock;
use std::thread;

use tokio::runtime::{Builder, Runtime};

/// A ready task is a pointer, and so is its `JoinHandle`.
type Tasks = VecDeque<*const ()>;

/// The queue begins within this many words of the scheduler's state.
const WORDS_MAX: usize = 64;

/// The way from a runtime to its queue, in words.
#[derive(Clone, Copy, Debug)]
struct Layout {
    /// The place in the runtime of the pointer to the scheduler's state.
    state: usize,
    /// The place of the queue in that state.
    queue: usize,
}

static LAYOUT: OnceLock<Option<Layout>> = OnceLock::new();

/// Finds the layout, once for the whole process. Returns whether it is of the known kind.
pub(crate) fn find() -> bool {
    // A runtime changes the random state of its thread, and no run may see that.
    LAYOUT.get_or_init(|| thread::scope(|scope| scope.spawn(probe).join().ok()?)).is_some()
}

fn probe() -> Option<Layout> {
    let runtime = Builder::new_current_thread().build().ok()?;
    let outside = words(&runtime);
    runtime.block_on(async {
        // `block_on` takes the state out of the runtime.
        let inside = words(&runtime);
        let is_taken = |place: &usize| !outside[*place].is_null() && inside[*place].is_null();
        let [state] = (0..inside.len()).filter(is_taken).collect::<Vec<_>>()[..] else {
            return None;
        };
        let handles = [(); 3].map(|()| tokio::spawn(async {}));
        // SAFETY: `transmute_copy` checks the size, and the address is only compared.
        let tasks = handles.each_ref().map(|handle| unsafe { transmute_copy(handle) });
        // SAFETY: the search ends at the queue, which is a part of the state.
        let is_queue = |place: &usize| unsafe { holds(outside[state].add(*place), tasks) };
        Some(Layout { state, queue: (0..WORDS_MAX).find(is_queue)? })
    })
}

/// The memory of a runtime, as pointers.
fn words(runtime: &Runtime) -> Vec<*mut usize> {
    let start = ptr::from_ref(runtime).cast::<*mut usize>();
    // SAFETY: the words are within the runtime, which no other thread knows.
    let read = |place| unsafe { start.add(place).read_volatile() };
    (0..size_of::<Runtime>() / size_of::<usize>()).map(read).collect()
}

/// Whether a queue with exactly these tasks begins at `place`.
///
/// # Safety
///
/// Four words must be readable there.
unsafe fn holds(place: *const usize, tasks: [*const (); 3]) -> bool {
    // SAFETY: by contract.
    let mut numbers = unsafe { place.cast::<[usize; 4]>().read_volatile() };
    numbers.sort_unstable();
    // The head, the length, the capacity and the address of the buffer.
    let [0, 3, capacity @ 4..=4_096, 4_097..=usize::MAX] = numbers else { return false };
    // SAFETY: the buffer is read only if the length and the capacity are in their places.
    let queue = unsafe { &*place.cast::<Tasks>() };
    (queue.len(), queue.capacity()) == (3, capacity) && queue.iter().eq(&tasks)
}

/// The ready tasks of a runtime with a single thread.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Queue(NonNull<Tasks>);

impl Queue {
    /// The queue of a runtime that does not run now. `None` before [`find`].
    pub(crate) fn of(runtime: &Runtime) -> Option<Self> {
        let Layout { state, queue } = (*LAYOUT.get()?)?;
        let state = NonNull::new(words(runtime)[state])?;
        // SAFETY: the queue is a part of the state.
        Some(Self(unsafe { state.add(queue) }.cast()))
    }

    /// Lets `change` reorder the tasks.
    ///
    /// # Safety
    ///
    /// The runtime must run on this thread, and be in a task or in `epoll_wait`. `change` must keep
    /// each task in the queue.
    pub(crate) unsafe fn reorder<R>(mut self, change: impl FnOnce(&mut Tasks) -> R) -> R {
        // SAFETY: in both places, tokio has no reference to the state.
        change(unsafe { self.0.as_mut() })
    }
}
