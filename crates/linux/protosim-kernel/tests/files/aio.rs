//! A write through `io_submit` survives a power loss only with a sync, and disk faults reach such
//! requests. The tests make the calls of a `Guest`, a process without a real program.

use protosim_kernel::{DiskFault, Persistence};
use syscalls::Errno;
use syscalls::x86_64::Sysno;

use crate::guest::{Guest, O_SYNC, SECOND, describe, files};

const PWRITE: u64 = 1;
const FDSYNC: u64 = 3;

/// Submits requests for an empty file, and waits a second for them. Returns the result of the last
/// one, and what a power loss then leaves.
fn outcome(flags: u64, commands: &[u64], fault: Option<DiskFault>) -> (Option<i64>, String) {
    let mut guest = Guest::new(0);
    let file = guest.open("a", flags);
    guest.call(Sysno::sync, &[]);
    guest.machine.set_persistence(Persistence::Nothing);
    fault.inspect(|fault| guest.machine.set_disk_fault(*fault, true));
    let output = guest.place(0, &[0; 8]);
    guest.call(Sysno::io_setup, &[1, output]);
    let (context, mut result) = (guest.word_at(output), None);
    for command in commands {
        let (buffer, size) = if *command == PWRITE { (guest.place(1, b"nnn"), 3) } else { (0, 0) };
        let iocb = [0, 0, file << 32 | command, buffer, size, 0, 0, 0].map(u64::to_le_bytes);
        let list = guest.place(3, &guest.place(2, iocb.as_flattened()).to_le_bytes());
        guest.call(Sysno::io_submit, &[context, 1, list]);
        guest.begin(Sysno::io_getevents, &[context, 1, 1, output]);
        result = guest.wait(SECOND).map(|_| guest.word_at(output + 16).cast_signed());
    }
    guest.lose_power(0);
    (result, describe(&files(&mut guest.machine)))
}

#[test]
fn completed_write_is_durable_only_with_a_sync() {
    assert_eq!(outcome(0, &[PWRITE], None), (Some(3), "a[]".into()));
    assert_eq!(outcome(O_SYNC, &[PWRITE], None), (Some(3), "a[3n]".into()));
    assert_eq!(outcome(0, &[PWRITE, FDSYNC], None), (Some(0), "a[3n]".into()));
}

#[test]
fn faults_of_the_disk_reach_requests() {
    assert_eq!(outcome(O_SYNC, &[PWRITE], Some(DiskFault::Hang)), (None, "a[]".into()));
    let (result, _) = outcome(O_SYNC, &[PWRITE], Some(DiskFault::WriteError));
    assert_eq!(result, Some(-i64::from(Errno::EIO.into_raw())));
}
