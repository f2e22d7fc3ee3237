//! Reading clocks, sleeping, and timers that send signals.
//!
//! `alarm(2)`, `setitimer(2)` and `timer_create(2)` share one table of [`Timer`]s in each process.
//! The scheduler calls [`expire`] before it picks a thread. Most clock reads never get here,
//! because the platform answers them in the vDSO.

use super::signal::{self, Info};
use super::{Pid, Process, Signal};
use crate::abi::*;
use crate::call::{Call, OnSignal, Outcome, Stop};
use crate::clock::{ClockId, MICROSECOND, MILLISECOND, Nanos, SECOND};
use crate::kernel::Kernel;

/// Linux wakes a sleeping thread up to this much later, so that it can serve several timers at
/// once.
pub(super) const TIMER_SLACK: Nanos = 50 * MICROSECOND;

/// The key of the timer of `alarm` and `setitimer`. POSIX timers count from zero.
pub(super) const ALARM: i32 = -1;

#[derive(Clone, Copy, Debug)]
pub(super) struct Timer {
    clock: ClockId,
    /// The next expiry on the monotonic clock, or `None` if the timer is disarmed.
    due: Option<Nanos>,
    /// Zero for a timer that fires once.
    interval: Nanos,
    /// The signal to send, or `None` for `SIGEV_NONE`.
    info: Option<Info>,
    /// The thread that gets the signal, or `None` for the whole process.
    thread: Option<Pid>,
    /// The expirations that the latest signal stands for, apart from the first one.
    overruns: u64,
}

/// A timer's setting as programs see it.
#[derive(Clone, Copy, Debug, Default)]
struct Setting {
    interval: Nanos,
    /// The time until the next expiry. Zero means disarmed.
    left: Nanos,
}

impl Timer {
    fn setting(&self, now: Nanos) -> Setting {
        // An armed timer must not read as zero, even when it is rounded to a `timeval`.
        let left = self.due.map_or(0, |due| due.saturating_sub(now).max(MICROSECOND));
        Setting { interval: self.interval, left }
    }
}

impl Process {
    pub(super) fn next_expiry(&self) -> Option<Nanos> {
        self.timers.values().filter_map(|timer| timer.due).min()
    }
}

/// Sends the signals of the timers that are due, and rearms the periodic ones.
pub(super) fn expire(kernel: &mut Kernel) {
    let now = kernel.now();
    let mut fired = Vec::new();
    for pid in kernel.tasks.with_expired_timers(now) {
        let process = kernel.tasks.processes.get_mut(&pid).expect("the process exists");
        for timer in process.timers.values_mut() {
            let Some(overdue) = timer.due.and_then(|due| now.checked_sub(due)) else { continue };
            let thread = timer.thread.and_then(|tid| kernel.tasks.threads.get(&tid));
            let pending = thread.map_or(&process.pending, |thread| &thread.pending);
            let is_pending = timer.info.is_some_and(|info| pending.contains(&info));

            // Both divisions give `None` for a timer without an interval.
            let missed = overdue.checked_div(timer.interval).unwrap_or(0);
            timer.due = overdue.checked_rem(timer.interval).map(|late| now - late + timer.interval);

            // `timer_getoverrun(2)`: a timer queues at most one signal, and counts further
            // expirations.
            if is_pending {
                timer.overruns += missed + 1;
                continue;
            }

            timer.overruns = missed;
            if let Some(info) = timer.info {
                fired.push((pid, timer.thread, info));
            }
        }
    }

    for (pid, tid, info) in fired {
        signal::send(kernel, pid, tid, info);
    }
}

impl Call<'_> {
    /// Blocks until a time, a signal, or [`Thread::wake`](super::Thread::wake).
    pub(super) fn sleep(&mut self, until: Option<Nanos>, on_signal: OnSignal) -> Stop {
        self.wait_on(&[]);
        Stop::Blocked { until: until.map(|until| until.saturating_add(TIMER_SLACK)), on_signal }
    }
}

/// Reads a CPU-time clock. The ID of a process or a thread may be encoded in `clock`: inverted, and
/// above three bits of flags.
fn cpu_time(call: &Call<'_>, clock: u32) -> Option<Nanos> {
    const PER_THREAD: u32 = 4;
    const OWNER_SHIFT: u32 = 3;

    let (owner, is_thread) = match clock {
        CLOCK_PROCESS_CPUTIME_ID => (0, false),
        CLOCK_THREAD_CPUTIME_ID => (0, true),
        _ => (!clock >> OWNER_SHIFT, clock & PER_THREAD != 0),
    };
    let tasks = &call.kernel.tasks;
    let owner = if owner == 0 { call.tid } else { owner };
    Some(if is_thread { tasks.threads.get(&owner)?.cpu_time } else { tasks.find(owner)?.cpu_time })
}

pub(crate) fn clock_gettime(call: &mut Call<'_>, clock: u64, result: u64) -> Outcome {
    let reading = match ClockId::new(clock)? {
        ClockId::Realtime => call.kernel.clocks.realtime,
        ClockId::Monotonic => call.kernel.now(),
        ClockId::CpuTime => cpu_time(call, clock as u32).ok_or(Errno::EINVAL)?,
    };
    call.write(result, &Timespec::new(reading).to_bytes())?;
    Ok(0)
}

pub(crate) fn clock_getres(call: &mut Call<'_>, clock: u64, result: u64) -> Outcome {
    if ClockId::new(clock)? == ClockId::CpuTime {
        cpu_time(call, clock as u32).ok_or(Errno::EINVAL)?;
    }
    call.write_optional(result, &Timespec::new(1).to_bytes())?;
    Ok(0)
}

pub(crate) fn gettimeofday(call: &mut Call<'_>, result: u64, zone: u64) -> Outcome {
    call.write_optional(result, &Timeval::new(call.kernel.clocks.realtime).to_bytes())?;
    call.write_optional(zone, &[0; 8])?;
    Ok(0)
}

pub(crate) fn time(call: &mut Call<'_>, result: u64) -> Outcome {
    let seconds = call.kernel.clocks.realtime / SECOND;
    call.write_optional(result, &seconds.to_le_bytes())?;
    Ok(seconds)
}

/// The unit of `times` and of `/proc`.
pub(super) const CLOCK_TICK: Nanos = 10 * MILLISECOND;

pub(crate) fn times(call: &mut Call<'_>, result: u64) -> Outcome {
    // All CPU time counts as user time. The zeros are system time.
    let used = [call.process().cpu_time, 0, call.process().children_time, 0];
    call.write_optional(result, &used.map(|time| time / CLOCK_TICK).to_bytes())?;
    Ok(call.kernel.now() / CLOCK_TICK)
}

pub(crate) fn getrusage(call: &mut Call<'_>, who: i32, result: u64) -> Outcome {
    let used = match who {
        RUSAGE_CHILDREN => call.process().children_time,
        _ if who as u32 == RUSAGE_SELF => call.process().cpu_time,
        _ if who as u32 == RUSAGE_THREAD => call.thread().cpu_time,
        _ => return Err(Errno::EINVAL.into()),
    };
    call.write(result, &Rusage { user_time: Timeval::new(used), ..Rusage::ZERO }.to_bytes())?;
    Ok(0)
}

/// `clock_nanosleep(2)`, which also serves `nanosleep`.
pub(crate) fn nanosleep(
    call: &mut Call<'_>,
    clock: u64,
    flags: u64,
    time: u64,
    left: u64,
) -> Outcome {
    let clock = ClockId::new(clock)?;
    let time = call.read_timespec(time)?.ok_or(Errno::EFAULT)?;
    if clock == ClockId::CpuTime {
        return Err(call.unsupported("on CPU time", Errno::EOPNOTSUPP));
    }

    let is_absolute = flags & TIMER_ABSTIME != 0;
    let until = if is_absolute {
        call.kernel.clocks.deadline(clock, time)
    } else {
        call.attempt.started + time
    };
    let remaining = until.saturating_sub(call.kernel.now());
    if remaining == 0 {
        return Ok(0);
    }

    // The scheduler fails an interrupted call without running this handler again, so the remaining
    // time must be written now.
    if !is_absolute && call.deliverable().is_some() {
        call.write_optional(left, &Timespec::new(remaining).to_bytes())?;
    }
    Err(call.sleep(Some(until), OnSignal::Fail))
}

/// Sets the timer of `alarm`, and returns its last setting.
fn swap_alarm(call: &mut Call<'_>, setting: Option<Setting>) -> Setting {
    let now = call.kernel.now();
    let timers = &mut call.process().timers;
    let before = timers.get(&ALARM).map(|timer| timer.setting(now)).unwrap_or_default();
    if let Some(Setting { interval, left }) = setting {
        let info = Some(Info::kernel(Signal::ALRM));
        let due = (left > 0).then_some(now + left);
        timers.insert(
            ALARM,
            Timer { clock: ClockId::Monotonic, due, interval, info, thread: None, overruns: 0 },
        );
    }
    before
}

pub(crate) fn alarm(call: &mut Call<'_>, seconds: u32) -> Outcome {
    let before = swap_alarm(call, Some(Setting { interval: 0, left: u64::from(seconds) * SECOND }));
    if before.left == 0 {
        return Ok(0);
    }
    // Round to the nearest second, but never to zero, which would mean that no alarm was set.
    Ok(((before.left + SECOND / 2) / SECOND).max(1))
}

/// `setitimer`, and `getitimer` with a null setting.
pub(crate) fn setitimer(call: &mut Call<'_>, which: u32, new: u64, old: u64) -> Outcome {
    let new: Option<Itimerval> = call.read_optional(new)?;
    let setting = match new {
        Some(new) => Some(Setting { interval: new.interval.get()?, left: new.value.get()? }),
        None => None,
    };
    let Setting { interval, left } = match (which, setting) {
        (ITIMER_REAL, setting) => swap_alarm(call, setting),
        // CPU-time timers are not simulated, but reading and disarming them is harmless.
        (ITIMER_VIRTUAL | ITIMER_PROF, None | Some(Setting { left: 0, .. })) => Setting::default(),
        (ITIMER_VIRTUAL | ITIMER_PROF, _) => {
            return Err(call.unsupported("on CPU time", Errno::EINVAL));
        }
        _ => return Err(Errno::EINVAL.into()),
    };
    call.write_optional(old, &[interval, left].map(Timeval::new).to_bytes())?;
    Ok(0)
}

pub(crate) fn timer_create(call: &mut Call<'_>, clock: u64, event: u64, result: u64) -> Outcome {
    let clock = ClockId::new(clock)?;
    if clock == ClockId::CpuTime {
        return Err(call.unsupported("on CPU time", Errno::EINVAL));
    }

    let id = call.process().timers.last_key_value().map_or(0, |(last, _)| last + 1);
    // `timer_create(2)`: without an event, the timer sends `SIGALRM` with its own ID.
    let default = SigEvent { value: id as u64, signal: SIGALRM, ..SigEvent::ZERO };
    let event = call.read_optional(event)?.unwrap_or(default);
    let (signal, thread) = match (event.notify, Signal::new(event.signal.into())) {
        (SIGEV_NONE, _) => (None, None),
        (SIGEV_SIGNAL | SIGEV_THREAD, signal @ Some(_)) => (signal, None),
        (SIGEV_THREAD_ID, signal @ Some(_))
            if call.kernel.tasks.owner(event.thread) == call.pid =>
        {
            (signal, Some(event.thread))
        }
        _ => return Err(Errno::EINVAL.into()),
    };

    let info =
        signal.map(|signal| Info { signal, code: SI_TIMER, fields: [id as u64, event.value] });
    call.write(result, &id.to_le_bytes())?;
    call.process()
        .timers
        .insert(id, Timer { clock, due: None, interval: 0, info, thread, overruns: 0 });
    Ok(0)
}

/// A timer from `timer_create`. The alarm shares their table, but programs cannot name it.
fn posix_timer<'a>(call: &'a mut Call<'_>, id: i32) -> Result<&'a mut Timer, Errno> {
    if id == ALARM {
        return Err(Errno::EINVAL);
    }
    call.process().timers.get_mut(&id).ok_or(Errno::EINVAL)
}

/// `timer_settime`, and `timer_gettime` with a null setting.
pub(crate) fn timer_settime(
    call: &mut Call<'_>,
    id: i32,
    flags: u64,
    new: u64,
    old: u64,
) -> Outcome {
    let new = call.read_optional::<Itimerspec>(new)?;
    let clocks = call.kernel.clocks;
    let timer = posix_timer(call, id)?;
    let Setting { interval, left } = timer.setting(clocks.monotonic);
    if let Some(new) = new {
        let time = new.value.get()?;
        let due = if flags & TIMER_ABSTIME == 0 {
            clocks.monotonic + time
        } else {
            clocks.deadline(timer.clock, time)
        };
        timer.interval = new.interval.get()?;
        timer.due = (time > 0).then_some(due);
    }
    call.write_optional(old, &[interval, left].map(Timespec::new).to_bytes())?;
    Ok(0)
}

pub(crate) fn timer_getoverrun(call: &mut Call<'_>, id: i32) -> Outcome {
    let timer = posix_timer(call, id)?;
    Ok(timer.overruns.min(i32::MAX as u64))
}

pub(crate) fn timer_delete(call: &mut Call<'_>, id: i32) -> Outcome {
    posix_timer(call, id)?;
    call.process().timers.remove(&id);
    Ok(0)
}

/// Only the simulator sets clocks. As on Linux, invalid arguments are reported before the missing
/// privilege.
pub(crate) fn clock_settime(call: &mut Call<'_>, clock: u32, time: u64) -> Outcome {
    if clock != CLOCK_REALTIME {
        return Err(Errno::EINVAL.into());
    }
    call.read_struct::<Timespec>(time)?.get()?;
    Err(Errno::EPERM.into())
}

pub(crate) fn settimeofday(call: &mut Call<'_>, time: u64) -> Outcome {
    call.read_optional(time)?.map(Timeval::get).transpose()?;
    Err(Errno::EPERM.into())
}
