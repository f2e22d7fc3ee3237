//! Futexes: the queues in which threads wait for locks.
//!
//! See `futex(2)`. Each waiting thread has a [`Waiter`], and a wakeup removes it. The thread's next
//! attempt at its syscall then sees that it has been woken.

use super::{Pid, Tasks, quick_switches};
use crate::abi::*;
use crate::call::{Call, OnSignal, Outcome};
use crate::clock::{ClockId, MILLISECOND, Nanos};
use crate::platform::Space;

/// The most entries of a robust list that are followed, in case the list has a cycle.
const ROBUST_ENTRIES_MAX: usize = 2048;

/// Identifies a futex in all processes that can see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    /// An address in private memory.
    Private(Space, u64),
    /// An offset in the machine's shared memory, which processes may map at different addresses.
    Shared(u64),
}

/// In sorted order, the waiters of each futex form its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Waiter {
    key: Key,
    /// Lower values have waited longer.
    order: u64,
    /// A wakeup applies only if its bitset intersects this one.
    bits: u32,
}

impl Tasks {
    fn join_futex_queue(&mut self, tid: Pid, waiter: Waiter) {
        self.thread(tid).waiter = Some(waiter);
        self.futex_queues.insert(waiter, tid);
    }

    /// Does nothing if the thread has ended, or waits on no futex.
    pub(super) fn leave_futex_queue(&mut self, tid: Pid) {
        if let Some(waiter) = self.threads.get_mut(&tid).and_then(|thread| thread.waiter.take()) {
            self.futex_queues.remove(&waiter);
        }
    }
}

/// A series of timed waits on one futex, each of which began as soon as the last had timed out.
/// The JVM waits for a monitor like this. Only the report of a hang reads it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retries {
    key: Key,
    /// The start of the first wait.
    pub(super) since: Nanos,
    /// The length and the end of the latest one.
    timeout: Nanos,
    until: Nanos,
}

impl Retries {
    /// Adds a wait to the `last` series, or starts a new one.
    fn next(last: Option<Self>, key: Key, now: Nanos, until: Nanos) -> Self {
        let timeout = until.saturating_sub(now);
        // A much shorter timeout means that a new backoff has begun.
        let series = last.filter(|last| {
            last.key == key && now.abs_diff(last.until) < MILLISECOND && timeout > last.timeout / 2
        });
        Self { key, since: series.map_or(now, |series| series.since), timeout, until }
    }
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
    let tasks = &mut call.kernel.tasks;
    let queue = Waiter { key, order: 0, bits: 0 }..Waiter { key, order: u64::MAX, bits: 0 };
    let matching = tasks.futex_queues.range(queue).filter(|(waiter, _)| waiter.bits & bits != 0);
    let waiting: Vec<_> =
        matching.take(most as usize).map(|(waiter, tid)| (*waiter, *tid)).collect();
    for &(waiter, tid) in &waiting {
        tasks.leave_futex_queue(tid);
        if let Some(target) = target {
            tasks.join_futex_queue(tid, Waiter { key: target, ..waiter });
        } else {
            tasks.thread(tid).wake();
            if let Some(woken) = &mut tasks.woken {
                woken.push(tid);
            }
        }
    }
    waiting.len() as u64
}

pub(super) fn wake_one(call: &mut Call<'_>, address: u64) {
    if let Ok(key) = key(call, address, 0) {
        wake(call, key, FUTEX_BITSET_MATCH_ANY, 1, None);
    }
}

/// In the terms of `futex(2)`, `other` is `uaddr2` and `third` is `val3`. Operations on two futexes
/// use `timeout` as a second count, `val2`.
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
            // Unlike that of `FUTEX_WAIT`, this timeout is absolute.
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
            let condition_held = modify(call, other, third)?;
            let woken = wake(call, first, FUTEX_BITSET_MATCH_ANY, most, None);
            let most = if condition_held { (timeout as u32).max(1) } else { 0 };
            Ok(woken + wake(call, second, FUTEX_BITSET_MATCH_ANY, most, None))
        }
        command => Err(call.unsupported(format_args!("operation {command}"), Errno::ENOSYS)),
    }
}

/// Sleeps until a wakeup, unless the futex word already differs from the value that the caller
/// expects.
fn wait(call: &mut Call<'_>, key: Key, bits: u32, until: Option<u64>) -> Outcome {
    if !call.attempt.is_retry {
        let [address, _, expected, ..] = call.args;
        if call.read_struct::<u32>(address)? != expected as u32 {
            return Err(Errno::EAGAIN.into());
        }
        call.kernel.tasks.waits += 1;
        let waiter = Waiter { key, order: call.kernel.tasks.waits, bits };
        call.kernel.tasks.join_futex_queue(call.tid, waiter);
        let now = call.kernel.now();
        let retries = &mut call.thread().futex_retries;
        *retries = until.map(|until| Retries::next(*retries, key, now, until));
    }

    if call.thread().waiter.is_none() {
        return Ok(0);
    }
    let is_due = until.is_some_and(|until| until <= call.kernel.now());
    if is_due || quick_switches::times_out_early(call, until) {
        return Err(Errno::ETIMEDOUT.into());
    }
    Err(call.sleep(until, if until.is_some() { OnSignal::Fail } else { OnSignal::Restart }))
}

/// Applies the operation of `FUTEX_WAKE_OP` to a word, and returns whether its condition held.
fn modify(call: &mut Call<'_>, address: u64, code: u32) -> Result<bool, Errno> {
    // From the top, `code` has 4 bits each for the operation and the comparison, and then 12 signed
    // bits for the argument of each.
    let operation = code >> 28;
    let comparison = (code >> 24) & 0xf;
    let mut argument = (code << 8) as i32 >> 20;
    let bound = (code << 20) as i32 >> 20;
    if operation & FUTEX_OP_OPARG_SHIFT != 0 {
        argument = 1 << (argument & 31);
    }

    let old = call.read_struct::<i32>(address)?;
    let new = match operation & !FUTEX_OP_OPARG_SHIFT {
        FUTEX_OP_SET => argument,
        FUTEX_OP_ADD => old.wrapping_add(argument),
        FUTEX_OP_OR => old | argument,
        FUTEX_OP_ANDN => old & !argument,
        FUTEX_OP_XOR => old ^ argument,
        _ => return Err(Errno::ENOSYS),
    };

    call.write(address, &new.to_le_bytes())?;

    match comparison {
        FUTEX_OP_CMP_EQ => Ok(old == bound),
        FUTEX_OP_CMP_NE => Ok(old != bound),
        FUTEX_OP_CMP_LT => Ok(old < bound),
        FUTEX_OP_CMP_LE => Ok(old <= bound),
        FUTEX_OP_CMP_GT => Ok(old > bound),
        FUTEX_OP_CMP_GE => Ok(old >= bound),
        _ => Err(Errno::ENOSYS),
    }
}

pub(crate) fn set_robust_list(call: &mut Call<'_>, head: u64) -> Outcome {
    call.thread().robust_list = head;
    Ok(0)
}

/// Marks the robust mutexes that an exiting thread holds, so that their next owners get
/// `EOWNERDEAD`.
pub(super) fn exit_robust_list(call: &mut Call<'_>) {
    // A `robust_list_head` has the first entry of a circular list, the offset from an entry to its
    // futex word, and the entry that is being locked or unlocked.
    let head = call.thread().robust_list;
    let Ok(mut entry) = call.read_struct::<u64>(head) else { return };
    let Ok(offset) = call.read_struct::<u64>(head + 8) else { return };
    let Ok(pending) = call.read_struct::<u64>(head + 16) else { return };

    // The lowest bit of a pointer marks a priority-inheritance futex.
    let mut entries = vec![pending];
    while entry != head && entries.len() < ROBUST_ENTRIES_MAX {
        entries.push(entry);
        entry = call.read_struct::<u64>(entry & !1).unwrap_or(head);
    }

    for address in entries.into_iter().map(|entry| (entry & !1).wrapping_add(offset)) {
        if let Ok(word) = call.read_struct::<u32>(address)
            && word & FUTEX_TID_MASK == call.tid
        {
            call.write(address, &(word & FUTEX_WAITERS | FUTEX_OWNER_DIED).to_le_bytes()).ok();
            wake_one(call, address);
        }
    }
}
