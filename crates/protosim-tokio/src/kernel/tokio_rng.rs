//! The random numbers of tokio, with which `select!` and other functions choose.
//!
//! tokio seeds them with a counter of the whole process, and has no stable function to change that.
//! So this module finds the generator in the memory of the thread, and writes a seed there.

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::{ptr, slice};

use tokio::macros::support::thread_rng_n;

/// The state of tokio's generator, `xorshift64+`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct State([u32; 2]);

impl State {
    /// What `thread_rng_n(u32::MAX)` returns for this state, and the next state.
    fn next(self) -> (u32, Self) {
        let Self([one, two]) = self;
        let mixed = one ^ (one << 17);
        let next = mixed ^ two ^ (mixed >> 7) ^ (two >> 16);
        let drawn = two.wrapping_add(next);
        let shown = (u64::from(drawn) * u64::from(u32::MAX)) >> 32;
        (u32::try_from(shown).expect("it is the upper half"), Self([two, next]))
    }
}

thread_local! {
    /// The generator of this thread, after [`find`] has found it.
    static GENERATOR: Cell<*mut State> = const { Cell::new(ptr::null_mut()) };
}

/// Finds the generator of this thread. Returns whether there is one of the known kind.
pub(crate) fn find() -> bool {
    thread_rng_n(u32::MAX);
    let mut candidates: Vec<*mut State> = Vec::new();
    // SAFETY: the callback has this type, and `candidates` lives until the call returns.
    unsafe { libc::dl_iterate_phdr(Some(add_states), ptr::from_mut(&mut candidates).cast()) };
    for _ in 0..2 {
        // SAFETY: the states are in the memory of this thread, which no other code uses now.
        let read = |place: &*mut State| unsafe { place.read_unaligned() };
        let before: Vec<State> = candidates.iter().map(read).collect();
        let drawn = thread_rng_n(u32::MAX);
        let mut before = before.into_iter();
        candidates.retain(|place| {
            let (predicted, after) = before.next().expect("one for each candidate").next();
            predicted == drawn && after == read(place)
        });
    }
    let [generator] = candidates[..] else { return false };
    GENERATOR.set(generator);
    true
}

/// Seeds the generator of this thread, if [`find`] has found it.
pub(crate) fn seed(seed: u64) {
    let generator = GENERATOR.get();
    if !generator.is_null() {
        let state = State([(seed >> 32) as u32 | 1, (seed & u64::from(u32::MAX)) as u32]);
        // SAFETY: it is a `Cell` of this thread with two numbers, which are not both zero.
        unsafe { generator.write_unaligned(state) };
    }
}

/// Collects each place that may be a generator, in the thread-local memory of one library.
///
/// # Safety
///
/// `candidates` must be a `Vec<*mut State>`.
unsafe extern "C" fn add_states(
    library: *mut libc::dl_phdr_info,
    _: usize,
    candidates: *mut c_void,
) -> c_int {
    // SAFETY: `find` passes the candidates, and libc the library.
    let (library, candidates) = unsafe { (&*library, &mut *candidates.cast::<Vec<*mut State>>()) };
    // SAFETY: libc describes the segments of the library.
    let segments = unsafe { slice::from_raw_parts(library.dlpi_phdr, library.dlpi_phnum.into()) };
    let memory = library.dlpi_tls_data.cast::<u32>();
    let segment = segments.iter().find(|segment| segment.p_type == libc::PT_TLS);
    if let Some(segment) = segment
        && !memory.is_null()
    {
        let words = usize::try_from(segment.p_memsz).unwrap_or_default() / size_of::<u32>();
        let places = (0..words.saturating_sub(1)).map(|place| memory.wrapping_add(place).cast());
        candidates.extend(places);
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_decides_the_random_numbers_of_tokio() {
        assert!(find());
        let draw = || -> Vec<u32> { (0..5).map(|_| thread_rng_n(1_000)).collect() };
        seed(7);
        let first = draw();
        assert_ne!(draw(), first);
        seed(7);
        assert_eq!(draw(), first);
    }
}
