//! `poll(2)` and `select(2)`, and their variants that take a signal mask.
//!
//! Each attempt checks all descriptors. If none is ready, `wait` blocks the call until one of them
//! changes, and returns `Ok` only once the timeout has passed.

use super::{ERR, HUP, IN, OUT, PRI, wait};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::clock::Nanos;
use crate::io;
use crate::process::lateness;

fn events(call: &mut Call<'_>, descriptor: u32) -> Result<u32, Errno> {
    let file = call.file_id(descriptor.into())?;
    call.wait_on_file(file);
    Ok(io::readiness(call.kernel, call.tid, file).events)
}

fn wait_for_files(call: &mut Call<'_>, timeout: Option<Nanos>) -> Outcome<()> {
    // Programs also use these calls without descriptors, to sleep.
    call.wait_on(&[]);
    wait(call, timeout)
}

pub(crate) fn poll(call: &mut Call<'_>, at: u64, count: u32, timeout: Option<Nanos>) -> Outcome {
    if u64::from(count) > call.process().limits.open_files() {
        return Err(Errno::EINVAL.into());
    }

    let mut entries = call.read(at, count as usize * PollFd::SIZE)?;
    let mut ready = 0;
    for entry in entries.chunks_mut(PollFd::SIZE) {
        let request = PollFd::from_bytes(entry);
        let wanted = u32::from(request.events) | ERR | HUP;
        let found = match u32::try_from(request.fd) {
            Ok(fd) => events(call, fd).map_or(POLLNVAL, |events| events & wanted),
            // A negative descriptor disables its entry.
            Err(_) => 0,
        };
        entry.copy_from_slice(&PollFd { revents: found as u16, ..request }.to_bytes());
        ready += u64::from(found != 0);
    }

    lateness::note_poll(call, timeout);
    if ready == 0 {
        wait_for_files(call, timeout)?;
    }
    call.write(at, &entries)?;
    Ok(ready)
}

pub(crate) fn ppoll(
    call: &mut Call<'_>,
    entries: u64,
    count: u32,
    time: u64,
    mask: u64,
) -> Outcome {
    let timeout = call.read_timespec(time)?;
    call.mask_during_call(mask)?;
    let ready = poll(call, entries, count, timeout)?;
    write_remaining_time(call, time, timeout, Timespec::new);
    Ok(ready)
}

pub(crate) fn select(call: &mut Call<'_>, count: i32, sets: [u64; 3], time: u64) -> Outcome {
    let timeout = call.read_optional(time)?.map(Timeval::get).transpose()?;
    let ready = select_sets(call, count, sets, timeout)?;
    write_remaining_time(call, time, timeout, Timeval::new);
    Ok(ready)
}

pub(crate) fn pselect6(
    call: &mut Call<'_>,
    count: i32,
    sets: [u64; 3],
    time: u64,
    mask: u64,
) -> Outcome {
    let timeout = call.read_timespec(time)?;
    if mask != 0 {
        // The argument points to a pair: the mask's address and its size.
        let mask = call.read_struct::<u64>(mask)?;
        call.mask_during_call(mask)?;
    }
    let ready = select_sets(call, count, sets, timeout)?;
    write_remaining_time(call, time, timeout, Timespec::new);
    Ok(ready)
}

/// Reduces the three `fd_set`s at these addresses to their ready descriptors, and counts those.
fn select_sets(
    call: &mut Call<'_>,
    count: i32,
    [read, write, except]: [u64; 3],
    timeout: Option<Nanos>,
) -> Outcome {
    let count = u64::try_from(count).map_err(|_| Errno::EINVAL)?;
    let count = count.min(call.process().limits.open_files()) as usize;
    let mut ready = 0;
    let mut results = Vec::new();
    for (address, wanted) in [(read, IN | HUP | ERR), (write, OUT | ERR), (except, PRI)] {
        if address == 0 {
            continue;
        }

        // An `fd_set` is a bitmap of 64-bit words.
        let asked = call.read(address, count.div_ceil(64) * 8)?;
        let mut found = vec![0; asked.len()];
        for number in 0..count {
            let bit = 1 << (number % 8);
            if asked[number / 8] & bit != 0 && events(call, number as u32)? & wanted != 0 {
                found[number / 8] |= bit;
                ready += 1;
            }
        }
        results.push((address, found));
    }

    // The sets are both input and output, so they must stay untouched while the call blocks.
    lateness::note_poll(call, timeout);
    if ready == 0 {
        wait_for_files(call, timeout)?;
    }

    for (address, found) in results {
        call.write(address, &found)?;
    }
    Ok(ready)
}

/// Replaces a timeout by what is left of it.
fn write_remaining_time<T: Layout>(
    call: &mut Call<'_>,
    address: u64,
    timeout: Option<Nanos>,
    format: fn(Nanos) -> T,
) {
    if let Some(timeout @ 1..) = timeout {
        let rest = (call.attempt.started + timeout).saturating_sub(call.kernel.now());
        // Linux accepts a timeout in read-only memory.
        call.write(address, &format(rest).to_bytes()).ok();
    }
}
