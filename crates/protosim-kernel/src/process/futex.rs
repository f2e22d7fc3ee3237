//! Futexes: the queues in which threads wait for locks.

use crate::abi::*;
use crate::call::{Call, OnSignal, Outcome};
use crate::clock::ClockId;
use crate::platform::Space;

/// Identifies a futex in all processes that can see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Key {
    Private(Space, u64),
    Shared(u64),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Waiter {
    key: Key,
    bits: u32,
    order: u64,
}

fn key(call: &mut Call<'_>, address: u64, operation: u32) -> Result<Key, Errno> {
    if !address.is_multiple_of(4) {
        return Err(Errno::EINVAL);
    }
    if operation & FUTEX_PRIVATE_FLAG != 0 {
        return Ok(Key::Private(call.space, address));
    }
    let area = call.kernel.tasks.memory(call.space).area_at(address).ok_or(Errno::EFAULT)?;
    Ok(area.shared_offset(address).map_or(Key::Private(call.space, address), Key::Shared))
}

/// Wakes the longest waiting threads, or moves them to another futex. Returns their number.
fn wake(call: &mut Call<'_>, key: Key, bits: u32, most: u32, target: Option<Key>) -> u64 {
    let threads = call.kernel.tasks.threads.values_mut();
    let mut waiting: Vec<_> =
        threads.filter(|t| t.waiter.is_some_and(|w| w.key == key && w.bits & bits != 0)).collect();
    waiting.sort_by_key(|thread| thread.waiter.map(|waiter| waiter.order));
    waiting.truncate(most as usize);
    for thread in &mut waiting {
        thread.waiter = thread.waiter.zip(target).map(|(waiter, key)| Waiter { key, ..waiter });
        if thread.waiter.is_none() {
            thread.wake();
        }
    }
    waiting.len() as u64
}

pub(super) fn wake_one(call: &mut Call<'_>, address: u64) {
    if let Ok(key) = key(call, address, 0) {
        wake(call, key, FUTEX_BITSET_MATCH_ANY, 1, None);
    }
}

pub(crate) fn futex(
    call: &mut Call<'_>,
    [address, other]: [u64; 2],
    operation: u32,
    [value, third]: [u32; 2],
    timeout: u64,
) -> Outcome {
    let first = key(call, address, operation)?;
    // Linux wakes one thread even if it is asked for none.
    let most = (value as i32).max(1) as u32;
    match operation & !(FUTEX_PRIVATE_FLAG | FUTEX_CLOCK_REALTIME) {
        FUTEX_WAIT_BITSET | FUTEX_WAKE_BITSET if third == 0 => Err(Errno::EINVAL.into()),
        FUTEX_WAIT => {
            let until = call.read_timespec(timeout)?.map(|span| call.attempt.started + span);
            wait(call, first, FUTEX_BITSET_MATCH_ANY, until)
        }
        FUTEX_WAIT_BITSET => {
            let is_realtime = operation & FUTEX_CLOCK_REALTIME != 0;
            let clock = if is_realtime { ClockId::Realtime } else { ClockId::Monotonic };
            let reading = call.read_timespec(timeout)?;
            let until = reading.map(|reading| call.kernel.clocks.deadline(clock, reading));
            wait(call, first, third, until)
        }
        FUTEX_WAKE => Ok(wake(call, first, FUTEX_BITSET_MATCH_ANY, most, None)),
        FUTEX_WAKE_BITSET => Ok(wake(call, first, third, most, None)),
        FUTEX_REQUEUE | FUTEX_CMP_REQUEUE if (value as i32) < 0 || (timeout as i32) < 0 => {
            Err(Errno::EINVAL.into())
        }
        FUTEX_CMP_REQUEUE if call.read_struct::<u32>(address)? != third => {
            Err(Errno::EAGAIN.into())
        }
        FUTEX_REQUEUE | FUTEX_CMP_REQUEUE => {
            let second = key(call, other, operation)?;
            let woken = wake(call, first, FUTEX_BITSET_MATCH_ANY, value, None);
            Ok(woken + wake(call, first, FUTEX_BITSET_MATCH_ANY, timeout as u32, Some(second)))
        }
        FUTEX_WAKE_OP => {
            let second = key(call, other, operation)?;
            let holds = modify(call, other, third)?;
            let woken = wake(call, first, FUTEX_BITSET_MATCH_ANY, most, None);
            let most = if holds { (timeout as u32).max(1) } else { 0 };
            Ok(woken + wake(call, second, FUTEX_BITSET_MATCH_ANY, most, None))
        }
        command => Err(call.unsupported(format_args!("operation {command}"), Errno::ENOSYS)),
    }
}

fn wait(call: &mut Call<'_>, key: Key, bits: u32, until: Option<u64>) -> Outcome {
    if !call.attempt.is_retry {
        if call.read_struct::<u32>(call.args[0])? != call.args[2] as u32 {
            return Err(Errno::EAGAIN.into());
        }
        call.kernel.tasks.waits += 1;
        call.thread().waiter = Some(Waiter { key, bits, order: call.kernel.tasks.waits });
    }
    if call.thread().waiter.is_none() {
        return Ok(0);
    }
    if until.is_some_and(|until| until <= call.kernel.now()) {
        return Err(Errno::ETIMEDOUT.into());
    }
    Err(call.sleep(until, if until.is_some() { OnSignal::Fail } else { OnSignal::Restart }))
}

/// Applies the operation of `FUTEX_WAKE_OP` to a word, and returns whether its condition held.
fn modify(call: &mut Call<'_>, address: u64, code: u32) -> Result<bool, Errno> {
    let mut argument = (code << 8) as i32 >> 20;
    let bound = (code << 20) as i32 >> 20;
    if code >> 31 == 1 {
        argument = 1 << (argument & 31);
    }
    let old = call.read_struct::<u32>(address)? as i32;
    let results =
        [argument, old.wrapping_add(argument), old | argument, old & !argument, old ^ argument];
    let new = results.get((code >> 28 & 7) as usize).ok_or(Errno::ENOSYS)?;
    call.write(address, &new.to_le_bytes())?;
    let conditions =
        [old == bound, old != bound, old < bound, old <= bound, old > bound, old >= bound];
    conditions.get((code >> 24 & 15) as usize).copied().ok_or(Errno::ENOSYS)
}

pub(crate) fn set_robust_list(call: &mut Call<'_>, head: u64) -> Outcome {
    call.thread().robust_list = head;
    Ok(0)
}

/// Marks the robust mutexes of an ending thread, so that their next owners know.
pub(super) fn exit_robust_list(call: &mut Call<'_>) -> Option<()> {
    let head = call.thread().robust_list;
    let mut entry = call.read_struct::<u64>(head).ok()?;
    let offset = call.read_struct::<u64>(head + 8).ok()?;
    let mut entries = vec![call.read_struct::<u64>(head + 16).ok()?];
    while entry != head && entries.len() < 2048 {
        entries.push(entry);
        entry = call.read_struct::<u64>(entry & !1).unwrap_or(head);
    }
    for address in entries.into_iter().map(|entry| (entry & !1).wrapping_add(offset)) {
        if let Some(word) =
            call.read_struct::<u32>(address).ok().filter(|word| word << 2 >> 2 == call.tid)
        {
            call.write(address, &(word & FUTEX_WAITERS | FUTEX_OWNER_DIED).to_le_bytes()).ok();
            wake_one(call, address);
        }
    }
    Some(())
}
