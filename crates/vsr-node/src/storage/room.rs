//! Disk space that a replica reserves before it needs it.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};

use rustix::fs::{FallocateFlags, fallocate, fstatvfs};
use rustix::io::{Errno, retry_on_intr};

/// The size of a write of zeros.
const FILL_SIZE: usize = 1 << 20;

/// The space for the checkpoints of a replica, which may run.
#[derive(Debug)]
pub struct Room(pub(super) File);

impl Room {
    /// Reserves space for the first `size` bytes of [`Zone::Snapshots`]. If the volume is too
    /// small, it reserves most of the free space. Returns the size for which there is space now.
    ///
    /// Some file systems cannot reserve space. There the result is an estimate.
    ///
    /// # Errors
    ///
    /// When the file system reports another problem.
    ///
    /// [`Zone::Snapshots`]: vsr_core::io::Zone::Snapshots
    pub fn reserve(&self, size: u64) -> io::Result<u64> {
        let metadata = self.0.metadata()?;
        let own = metadata.len().min(metadata.blocks() * 512);
        // Other programs and the log of this one may need a part of the volume.
        let size = size.min(own.max((own + free(&self.0)?) / 10 * 9));
        match allocate(&self.0, size) {
            // The replica may be writing, so nothing else can be written here.
            Ok(()) | Err(Errno::OPNOTSUPP) => Ok(size),
            Err(error) => Err(error.into()),
        }
    }
}

fn allocate(file: &File, size: u64) -> Result<(), Errno> {
    retry_on_intr(|| fallocate(file, FallocateFlags::empty(), 0, size))
}

/// Reserves space for the first `size` bytes of a file that only the caller uses. Its data stays as
/// it is.
pub(super) fn reserve(file: &File, size: u64) -> io::Result<()> {
    let before = file.metadata()?.len();
    let lack = |kind, free: u64| {
        let text = format!("{} MiB are needed, and {} MiB are free", size >> 20, free >> 20);
        io::Error::new(kind, text)
    };

    // A hopeless attempt would fill the volume for a moment, and fail the writes of other programs.
    // Some volumes do not report their size.
    if fstatvfs(file).is_ok_and(|volume| volume.f_blocks > 0) {
        let free = free(file)?;
        if size.saturating_sub(before) > free {
            return Err(lack(io::ErrorKind::StorageFull, free));
        }
    }

    let result = match allocate(file, size) {
        // Some file systems have space only for what was written.
        Err(Errno::OPNOTSUPP) => fill(file, before, size),
        result => result.map_err(io::Error::from),
    };
    result.map_err(|error| {
        // Without this, a failed attempt would keep the volume full.
        let _kept = file.set_len(before);
        match (error.kind(), free(file)) {
            (io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded, Ok(free)) => {
                lack(error.kind(), free)
            }
            _ => error,
        }
    })
}

/// Writes zeros from the end of the file to `end`.
fn fill(file: &File, mut from: u64, end: u64) -> io::Result<()> {
    let zeros = vec![0; FILL_SIZE];
    while from < end {
        let size = usize::try_from(end - from).map_or(FILL_SIZE, |rest| rest.min(FILL_SIZE));
        file.write_all_at(&zeros[..size], from)?;
        from += size as u64;
    }
    Ok(())
}

/// The free space of the volume in bytes.
fn free(file: &File) -> io::Result<u64> {
    let volume = fstatvfs(file)?;
    Ok(volume.f_bavail * volume.f_frsize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_space_is_allocated_and_keeps_the_data() {
        for reserve in [reserve, |file: &File, size| fill(file, file.metadata()?.len(), size)] {
            let file = tempfile::tempfile().unwrap();
            file.write_all_at(b"data", 5).unwrap();
            reserve(&file, 3 << 20).unwrap();
            let metadata = file.metadata().unwrap();
            assert_eq!(metadata.len(), 3 << 20);
            assert!(metadata.blocks() * 512 >= 3 << 20, "only {} blocks", metadata.blocks());
            let mut bytes = [9; 12];
            file.read_exact_at(&mut bytes, 0).unwrap();
            assert_eq!(bytes, *b"\0\0\0\0\0data\0\0\0");
        }
    }

    #[test]
    fn too_small_volume_is_refused_without_an_attempt() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(b"data", 0).unwrap();
        // Most file systems would refuse an attempt with another error, because no file is so large.
        let error = reserve(&file, 1 << 60).unwrap_err();
        assert!(error.to_string().starts_with("1099511627776 MiB are needed, and "), "{error}");
        assert_eq!(file.metadata().unwrap().len(), 4);
    }
}
