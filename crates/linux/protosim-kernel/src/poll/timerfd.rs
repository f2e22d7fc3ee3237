//! `timerfd_create(2)`: timers whose expirations a program reads from a descriptor.
//!
//! A timer does not tick. Its expirations are computed from the clock when they are needed, and
//! [`Alarms`] only wakes its waiters at the right time.

use std::collections::BTreeSet;

use super::{IN, Notifier, Readiness, notifier, when};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::clock::{ClockId, Nanos};
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::wait_queues::Channel;

/// When the timers of a machine become readable. An entry may outlive its file.
pub(crate) type Alarms = BTreeSet<(Nanos, FileId)>;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Timer {
    clock: ClockId,
    /// The first unread expiry, or `None` if disarmed. As on Linux, later ones cause no wakeup.
    next: Option<Nanos>,
    /// Zero for a timer that fires once.
    interval: Nanos,
    /// How often `next` has changed.
    rounds: u64,
}

impl Timer {
    /// The number of unread expirations.
    fn expiries(self, now: Nanos) -> u64 {
        let Some(next) = self.next else { return 0 };
        let Some(overdue) = now.checked_sub(next) else { return 0 };
        1 + overdue.checked_div(self.interval).unwrap_or(0)
    }

    /// The first expiry after `now`.
    fn upcoming(self, now: Nanos) -> Option<Nanos> {
        let upcoming = self.next? + self.expiries(now) * self.interval;
        if upcoming > now { Some(upcoming) } else { None }
    }

    fn itimerspec(self, now: Nanos) -> Vec<u8> {
        let rest = self.upcoming(now).map_or(0, |next| next - now);
        Itimerspec { interval: Timespec::new(self.interval), value: Timespec::new(rest) }.to_bytes()
    }

    pub(super) fn readiness(self, now: Nanos) -> Readiness {
        let has_expired = self.expiries(now) > 0;
        // The count must change both when the timer is armed and when it expires.
        let read_edges = 2 * self.rounds + u64::from(has_expired);
        Readiness { events: when(has_expired, IN), read_edges, write_edges: 0 }
    }
}

fn timer(kernel: &mut Kernel, id: FileId) -> Result<&mut Timer, Errno> {
    let Notifier::Timer(timer) = notifier(kernel, id)? else { return Err(Errno::EINVAL) };
    Ok(timer)
}

/// Sets the next expiry, or disarms the timer.
fn arm(kernel: &mut Kernel, id: FileId, next: Option<Nanos>) -> Result<(), Errno> {
    let timer = timer(kernel, id)?;
    timer.rounds += 1;
    if let Some(old) = std::mem::replace(&mut timer.next, next) {
        kernel.alarms.remove(&(old, id));
    }
    if let Some(next) = next
        && next > kernel.now()
    {
        kernel.alarms.insert((next, id));
    }
    Ok(())
}

/// Takes the number of expiries, unless it is zero.
pub(super) fn take(kernel: &mut Kernel, id: FileId) -> Result<Option<u64>, Errno> {
    let now = kernel.now();
    let timer = *timer(kernel, id)?;
    if timer.expiries(now) == 0 {
        return Ok(None);
    }
    arm(kernel, id, timer.upcoming(now))?;
    Ok(Some(timer.expiries(now)))
}

/// When [`expire`] has work.
pub(crate) fn deadline(kernel: &Kernel) -> Option<Nanos> {
    kernel.alarms.first().map(|(at, _)| *at)
}

/// Notifies the waiters of the timers that have become readable.
pub(crate) fn expire(kernel: &mut Kernel) {
    while let Some(&(at, id)) = kernel.alarms.first()
        && at <= kernel.now()
    {
        kernel.alarms.pop_first();
        kernel.wait_queues.notify(Channel::File(id));
    }
}

pub(crate) fn create(call: &mut Call<'_>, clock: u64, flags: u32) -> Outcome {
    let clock = match clock as u32 {
        CLOCK_REALTIME | CLOCK_MONOTONIC | CLOCK_BOOTTIME => ClockId::new(clock),
        // These require `CAP_WAKE_ALARM`.
        CLOCK_REALTIME_ALARM | CLOCK_BOOTTIME_ALARM => Err(Errno::EPERM),
        _ => Err(Errno::EINVAL),
    }?;
    if flags & !(O_CLOEXEC | O_NONBLOCK) != 0 {
        return Err(Errno::EINVAL.into());
    }
    let timer = Timer { clock, next: None, interval: 0, rounds: 0 };
    call.open(Object::Notifier(Notifier::Timer(timer)), flags | O_RDWR)
}

/// `timerfd_settime`. A value of zero disarms the timer.
pub(crate) fn set(call: &mut Call<'_>, descriptor: u64, flags: u32, new: u64, old: u64) -> Outcome {
    let setting: Itimerspec = call.read_struct(new)?;
    let interval = setting.interval.get()?;
    let value = setting.value.get()?;
    if flags & !(TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET) != 0 {
        return Err(Errno::EINVAL.into());
    }

    let id = call.file_id(descriptor)?;
    let clocks = call.kernel.clocks;
    let timer = timer(call.kernel, id)?;
    let before = timer.itimerspec(clocks.monotonic);
    timer.interval = interval;
    let is_absolute = flags & TFD_TIMER_ABSTIME != 0;
    let next =
        if is_absolute { clocks.deadline(timer.clock, value) } else { clocks.monotonic + value };
    arm(call.kernel, id, (value > 0).then_some(next))?;
    call.write_optional(old, &before)?;
    Ok(0)
}

/// `timerfd_gettime`.
pub(crate) fn get(call: &mut Call<'_>, descriptor: u64, address: u64) -> Outcome {
    let id = call.file_id(descriptor)?;
    let now = call.kernel.now();
    let setting = timer(call.kernel, id)?.itimerspec(now);
    call.write(address, &setting)?;
    Ok(0)
}
