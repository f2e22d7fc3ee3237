//! `poll` and `select`.

use super::{ERR, HUP, IN, OUT, PRI, wait};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::clock::Nanos;
use crate::io;

fn events(call: &mut Call<'_>, descriptor: u32) -> Result<u32, Errno> {
    let file = call.file_id(descriptor.into())?;
    Ok(io::readiness(call.kernel, call.tid, file).events)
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
        let found = u32::try_from(request.fd)
            .map_or(0, |fd| events(call, fd).map_or(POLLNVAL, |events| events & wanted));
        entry.copy_from_slice(&PollFd { revents: found as u16, ..request }.to_bytes());
        ready += u64::from(found != 0);
    }
    if ready == 0 {
        wait(call, timeout)?;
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
    write_rest(call, time, timeout, Timespec::new);
    Ok(ready)
}

pub(crate) fn select(call: &mut Call<'_>, count: i32, sets: [u64; 3], time: u64) -> Outcome {
    let timeout = call.read_optional(time)?.map(Timeval::get).transpose()?;
    let ready = select_sets(call, count, sets, timeout)?;
    write_rest(call, time, timeout, Timeval::new);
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
        let mask = call.read_struct::<u64>(mask)?;
        call.mask_during_call(mask)?;
    }
    let ready = select_sets(call, count, sets, timeout)?;
    write_rest(call, time, timeout, Timespec::new);
    Ok(ready)
}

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
        let asked = call.read(address, count.div_ceil(64) * 8)?;
        let mut found = vec![0; asked.len()];
        for number in (0..count).filter(|number| asked[number / 8] >> (number % 8) & 1 != 0) {
            if events(call, number as u32)? & wanted != 0 {
                found[number / 8] |= 1 << (number % 8);
                ready += 1;
            }
        }
        results.push((address, found));
    }
    if ready == 0 {
        wait(call, timeout)?;
    }
    for (address, found) in results {
        call.write(address, &found)?;
    }
    Ok(ready)
}

/// Replaces a timeout by what is left of it.
fn write_rest<T: Layout>(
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
