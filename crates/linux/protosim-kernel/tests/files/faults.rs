//! Disks that fail. Where a test names Linux, ext4 or xfs did the same on a loop device.

use std::collections::BTreeSet;

use protosim_kernel::DiskFault;
use syscalls::Errno;
use syscalls::x86_64::Sysno;

use crate::guest::{Guest, O_APPEND, O_SYNC, SECOND, describe, files};

const DONTNEED: u64 = 4;

/// A machine on which a program has written and synced the file `a`, and its descriptor.
fn with_file(seed: u64, size: u64) -> (Guest, u64) {
    let mut guest = Guest::new(seed);
    let file = guest.open("a", 0);
    guest.write(file, 0, size, b'o').unwrap();
    guest.call(Sysno::sync, &[]);
    (guest, file)
}

#[test]
fn failed_fsync_is_reported_once_and_never_repeated_as_on_linux() {
    let mut states = BTreeSet::new();
    for seed in 0..24 {
        let (mut guest, file) = with_file(seed, 8192);
        let earlier = guest.open("a", 0);
        guest.machine.set_disk_fault(DiskFault::OneWriteError, true);
        assert_eq!(guest.write(file, 8192, 4096, b'n'), Ok(4096));
        assert_eq!(guest.try_call(Sysno::fsync, &[file]), Err(Errno::EIO));
        let later = guest.open("a", 0);
        let results = [file, later, earlier, earlier].map(|it| guest.try_call(Sysno::fsync, &[it]));
        assert_eq!(results, [Ok(0), Ok(0), Err(Errno::EIO), Ok(0)]);
        assert_eq!(guest.read(file).unwrap(), "[8192o 4096n]");
        match seed % 3 {
            0 => assert_eq!(guest.call(Sysno::fadvise64, &[file, 0, 0, DONTNEED]), 0),
            1 => assert_eq!(guest.wait(40 * SECOND), None),
            _ => assert!(guest.lose_power(seed)[0].contains("`fsync`")),
        }
        states.insert((seed % 3, describe(&files(&mut guest.machine))));
    }
    assert!((0..3).all(|way| states.contains(&(way, "a[8192o 4096z]".into()))), "{states:?}");
}

#[test]
fn next_process_learns_of_a_failure_that_no_call_has_reported() {
    let (mut guest, file) = with_file(0, 100);
    guest.machine.set_disk_fault(DiskFault::WriteError, true);
    guest.write(file, 0, 100, b'n').unwrap();
    guest.kill();
    guest.wait(40 * SECOND);
    guest.machine.set_disk_fault(DiskFault::WriteError, false);
    let file = guest.open("a", 0);
    assert_eq!(guest.try_call(Sysno::fdatasync, &[file]), Err(Errno::EIO));
    assert_eq!(guest.machine.disk_errors(), ["`fdatasync` of /data/a fails with EIO"]);
}

#[test]
fn synchronous_write_reports_its_failure() {
    let (mut guest, _) = with_file(0, 100);
    let file = guest.open("a", O_SYNC);
    guest.machine.set_disk_fault(DiskFault::WriteError, true);
    assert_eq!(guest.write(file, 0, 100, b'n'), Err(Errno::EIO));
}

#[test]
fn full_disk_takes_a_part_of_an_append_as_on_linux() {
    let (mut guest, file) = with_file(0, 100);
    let (log, reserved) = (guest.open("a", O_APPEND), guest.open("b", 0));
    guest.call(Sysno::fallocate, &[reserved, 0, 0, 1 << 16]);
    guest.machine.limit_disk_space(Some(8192));
    let count = guest.write(log, 0, 1 << 16, b'n').unwrap();
    assert_eq!(100 + count, 3 * 4096);
    assert_eq!(guest.write(log, 0, 1, b'n'), Err(Errno::ENOSPC));
    assert_eq!(guest.try_call(Sysno::fallocate, &[file, 0, 0, 1 << 20]), Err(Errno::ENOSPC));
    let path = guest.place(0, b"d");
    assert_eq!(guest.try_call(Sysno::mkdir, &[path, 0o755]), Err(Errno::ENOSPC));
    assert_eq!(guest.write(file, 0, 100, b'm'), Ok(100));
    assert_eq!(guest.write(reserved, 0, 1 << 16, b'n'), Ok(1 << 16));
    guest.call(Sysno::fsync, &[file]);
    guest.name(Sysno::rename, &["b", "c"], &[]);

    guest.name(Sysno::unlink, &["c"], &[]);
    assert_eq!(guest.write(log, 0, 1, b'n'), Err(Errno::ENOSPC), "an open file keeps its space");
    guest.call(Sysno::close, &[reserved]);
    assert_eq!(guest.write(log, 0, 1 << 16, b'n'), Ok(1 << 16));
}

#[test]
fn read_errors_spare_dirty_pages() {
    let (mut guest, file) = with_file(0, 100);
    guest.machine.set_disk_fault(DiskFault::ReadError, true);
    assert_eq!(guest.read(file), Err(Errno::EIO));
    guest.write(file, 0, 50, b'n').unwrap();
    assert_eq!(guest.read(file).unwrap(), "[50n 50o]");
}

#[test]
fn decay_changes_one_sector_for_good_and_no_call_fails() {
    for seed in 0..12 {
        let (mut guest, file) = with_file(0, 8192);
        guest.machine.install("/data/settings", Some(b"ooo"), 0o644).unwrap();
        assert_eq!(guest.machine.decay("/tmp", seed), None);
        assert!(guest.machine.decay("/data", seed).unwrap().starts_with("/data/a has "));
        assert_ne!(guest.read(file).unwrap(), "[8192o]");
        guest.lose_power(seed);
        let files = files(&mut guest.machine);
        let (_, bytes) = files.iter().find(|(path, _)| path == "/data/a").unwrap();
        assert_eq!(bytes.chunks(512).filter(|sector| *sector != [b'o'; 512]).count(), 1);
    }
}

#[test]
fn hanging_disk_holds_syncs_and_write_backs() {
    let (mut guest, file) = with_file(0, 100);
    guest.machine.set_disk_fault(DiskFault::Hang, true);
    guest.write(file, 0, 100, b'n').unwrap();
    guest.begin(Sysno::fsync, &[file]);
    assert_eq!(guest.wait(100 * SECOND), None);
    assert_eq!(guest.machine.deadline(), None);
    guest.machine.set_disk_fault(DiskFault::Hang, false);
    assert_eq!(guest.wait(SECOND), Some(Ok(0)));
}

#[test]
fn slow_disk_stretches_the_same_sync() {
    let [usual, slow] = [100, 10_000].map(|percent| {
        let (mut guest, file) = with_file(0, 100);
        guest.machine.set_disk_latency(percent);
        let start = guest.machine.clocks().monotonic;
        guest.call(Sysno::fsync, &[file]);
        guest.machine.clocks().monotonic - start
    });
    assert!((50..=100).contains(&(slow / usual)), "{usual} and {slow}");
}

#[test]
fn hanging_disk_writes_nothing_back_early() {
    let (mut guest, file) = with_file(0, 100);
    guest.machine.sync();
    guest.machine.set_disk_fault(DiskFault::Hang, true);
    // Both exceed what a working disk leaves unsynced.
    for _ in 0..1100 {
        guest.write(file, 0, 1 << 16, b'n').unwrap();
    }
    guest.name(Sysno::rename, &["a", "b"], &[]);
    for _ in 0..2100 {
        guest.name(Sysno::rename, &["b", "c"], &[]);
        guest.name(Sysno::rename, &["c", "b"], &[]);
    }
    guest.machine.set_persistence(protosim_kernel::Persistence::Nothing);
    guest.lose_power(0);
    assert!(files(&mut guest.machine).contains(&("/data/a".to_owned(), vec![b'o'; 100])));
}
