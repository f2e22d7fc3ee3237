//! The device behind the page cache of Linux. The cache hides two facts from a replica: whether
//! bytes are durable, and why a read failed.

use std::fs::File;
use std::io;

/// Removes the bytes of a file from the page cache, so that reads return what the device holds.
///
/// After a failed flush, the cache keeps the written bytes and no longer knows that they are not
/// durable. A replica that found them there would acknowledge them.
#[cfg(target_os = "linux")]
pub(super) fn drop_cache(file: &File) -> io::Result<()> {
    // Only durable bytes can be removed. A file that is no storage refuses both, and has no cache.
    match file.sync_data() {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => return Ok(()),
        result => result?,
    }
    rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?;
    Ok(())
}

/// Whether the device reports a damaged sector in these bytes. Reads through the page cache fail
/// with the same error for every reason. If the file system has no direct reads, the answer is no.
#[cfg(target_os = "linux")]
pub(super) fn is_damaged(file: &File, offset: u64, size: usize) -> bool {
    use std::os::fd::AsRawFd as _;
    use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};

    use rustix::io::Errno;

    /// The alignment of direct reads, which suits all devices.
    const ALIGNMENT: usize = 4096;

    let start = offset / ALIGNMENT as u64 * ALIGNMENT as u64;
    let end = (offset + size as u64).next_multiple_of(ALIGNMENT as u64);
    let size = usize::try_from(end - start).expect("a read fits in memory");
    let mut bytes = vec![0_u8; size + ALIGNMENT];
    let first = bytes.as_ptr().align_offset(ALIGNMENT);
    let direct = i32::try_from(rustix::fs::OFlags::DIRECT.bits()).expect("a flag of open");
    let mut options = File::options();
    let again = options.read(true).custom_flags(direct);
    let result = again
        .open(format!("/proc/self/fd/{}", file.as_raw_fd()))
        .and_then(|file| file.read_at(&mut bytes[first..first + size], start));
    // A medium error, and a failed integrity check of the device.
    let damaged = [Errno::NODATA, Errno::ILSEQ].map(Errno::raw_os_error);
    result.is_err_and(|error| error.raw_os_error().is_some_and(|code| damaged.contains(&code)))
}

#[cfg(not(target_os = "linux"))]
pub(super) fn drop_cache(file: &File) -> io::Result<()> {
    file.sync_data()
}

#[cfg(not(target_os = "linux"))]
pub(super) const fn is_damaged(_: &File, _: u64, _: usize) -> bool {
    false
}
