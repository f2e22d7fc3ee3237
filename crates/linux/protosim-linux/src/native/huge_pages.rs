//! Huge pages for memory that every process maps, which saves each new one hundreds of faults.
//!
//! The callers are the patched copies of large executables, and the simulator's shared heap. Both
//! are memory files. A refusal only costs speed, so the callers carry on after an error.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd as _;

use nix::libc::{self, MAP_ANONYMOUS, MAP_FAILED, MAP_FIXED, MAP_PRIVATE, MAP_SHARED, PROT_READ};

pub(super) const HUGE_PAGE: u64 = 2 << 20;

/// Linux 6.1 and later do this even if memory files get no huge pages otherwise.
const MADV_COLLAPSE: i32 = 25;

/// Asks for huge pages around these offsets of a memory file. Its contents stay as they are.
pub(super) fn collapse(file: &File, range: Range<u64>) -> io::Result<()> {
    let mut result = Ok(());
    for offset in (range.start - range.start % HUGE_PAGE..range.end).step_by(HUGE_PAGE as usize) {
        // A refusal may be temporary, so the remaining pages are still worth trying.
        if let Err(error) = collapse_page(file, offset as i64) {
            result = Err(error);
        }
    }
    result
}

/// The advice needs an aligned mapping, so this makes a temporary one.
fn collapse_page(file: &File, offset: i64) -> io::Result<()> {
    let size = HUGE_PAGE as usize;
    // SAFETY: all of this stays within a new mapping, at an address that Linux chooses.
    unsafe {
        let room =
            libc::mmap(std::ptr::null_mut(), 2 * size, 0, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        if room == MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let start = room.map_addr(|address| address.next_multiple_of(size));

        // Linux does not collapse a range that is one big hole.
        libc::fallocate(file.as_raw_fd(), 0, offset, 1);
        libc::mmap(start, size, PROT_READ, MAP_SHARED | MAP_FIXED, file.as_raw_fd(), offset);
        let result = nix::Error::result(libc::madvise(start, size, MADV_COLLAPSE));
        libc::munmap(room, 2 * size);
        result?;
    }
    Ok(())
}
