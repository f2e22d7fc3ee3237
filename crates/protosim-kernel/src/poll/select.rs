//! `poll` and `select`.

use syscalls::Errno;

use super::{ERR, HUP, IN, OUT, PRI, wait};
use crate::abi::{Fields as _, Record};
use crate::call::{Call, Outcome};
use crate::clock::Nanos;
use crate::io;

const INVALID: u32 = 0x20;

fn events(call: &mut Call<'_>, descriptor: u32) -> Result<u32, Errno> {
    let file = call.file_id(descriptor.into())?;
    Ok(io::readiness(call.kernel, call.tid, file).events)
}

pub(crate) fn poll(call: &mut Call<'_>, at: u64, count: u32, timeout: Option<Nanos>) -> Outcome {
    if u64::from(count) > call.process().limits.open_files() {
        return Err(Errno::EINVAL.into());
    }
    let mut entries = call.read(at, count as usize * 8)?;
    let mut ready = 0;
    for entry in entries.chunks_mut(8) {
        let (descriptor, wanted) = (entry.u32_at(0), u32::from(entry.u16_at(4)) | ERR | HUP);
        let found = match descriptor as i32 {
            ..0 => 0,
            _ => events(call, descriptor).map_or(INVALID, |events| events & wanted),
        };
        entry[6..].copy_from_slice(&(found as u16).to_le_bytes());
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
    write_rest(call, time, timeout, Record::timespec);
    Ok(ready)
}

pub(crate) fn select(call: &mut Call<'_>, count: i32, sets: [u64; 3], time: u64) -> Outcome {
    let timeout = (time != 0).then(|| call.read(time, 16)?.timeval_at(0)).transpose()?;
    let ready = select_sets(call, count, sets, timeout)?;
    write_rest(call, time, timeout, Record::timeval);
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
        let mask = call.read_u64(mask)?;
        call.mask_during_call(mask)?;
    }
    let ready = select_sets(call, count, sets, timeout)?;
    write_rest(call, time, timeout, Record::timespec);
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
    let (mut ready, mut results) = (0, Vec::new());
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
fn write_rest(
    call: &mut Call<'_>,
    address: u64,
    timeout: Option<Nanos>,
    format: fn(Record, Nanos) -> Record,
) {
    if let Some(timeout @ 1..) = timeout {
        let rest = (call.attempt.started + timeout).saturating_sub(call.kernel.now());
        // Linux accepts a timeout in read-only memory.
        call.write(address, &format(Record::default(), rest).0).ok();
    }
}
