//! Reading clocks, sleeping, and timers that send signals.

use super::signal::{self, Info};
use super::{Pid, Signal};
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
    due: Option<Nanos>,
    interval: Nanos,
    info: Option<Info>,
    thread: Option<Pid>,
    /// The expirations that the latest signal stands for, apart from the first one.
    overruns: u64,
}

impl Timer {
    /// The interval and the time that is left.
    fn setting(&self, now: Nanos) -> [Nanos; 2] {
        [self.interval, self.due.map_or(0, |due| due.saturating_sub(now).max(MICROSECOND))]
    }
}

pub(super) fn deadline(kernel: &Kernel) -> Option<Nanos> {
    kernel
        .tasks
        .processes
        .values()
        .flat_map(|process| process.timers.values())
        .filter_map(|t| t.due)
        .min()
}

pub(super) fn expire(kernel: &mut Kernel) {
    let now = kernel.now();
    let mut fired = Vec::new();
    for (pid, process) in &mut kernel.tasks.processes {
        for timer in process.timers.values_mut() {
            if let Some(due) = timer.due.filter(|due| *due <= now) {
                let thread = timer.thread.and_then(|tid| kernel.tasks.threads.get(&tid));
                let pending = thread.map_or(&process.pending, |thread| &thread.pending);
                let is_pending = timer.info.is_some_and(|info| pending.contains(&info));
                timer.overruns = (now - due).checked_div(timer.interval).unwrap_or(0)
                    + if is_pending { timer.overruns + 1 } else { 0 };
                timer.due =
                    (now - due).checked_rem(timer.interval).map(|late| now - late + timer.interval);
                fired.extend(
                    timer.info.filter(|_| !is_pending).map(|info| (*pid, timer.thread, info)),
                );
            }
        }
    }
    fired.into_iter().for_each(|(pid, tid, info)| signal::send(kernel, pid, tid, info));
}

impl Call<'_> {
    /// Blocks until a time, a signal, or [`Thread::wake`](super::Thread::wake).
    pub(super) fn sleep(&mut self, until: Option<Nanos>, on_signal: OnSignal) -> Stop {
        self.thread().is_asleep = true;
        Stop::Blocked { until: until.map(|until| until.saturating_add(TIMER_SLACK)), on_signal }
    }
}

/// Reads a clock of CPU time. Its number may contain that of a process or a thread.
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
    let used = [call.process().cpu_time, 0, call.process().children_time, 0];
    call.write_optional(result, &used.map(|time| time / CLOCK_TICK).to_bytes())?;
    Ok(call.kernel.now() / CLOCK_TICK)
}

pub(crate) fn getrusage(call: &mut Call<'_>, who: i32, result: u64) -> Outcome {
    let used = match who {
        RUSAGE_CHILDREN => call.process().children_time,
        0 => call.process().cpu_time,
        1 => call.thread().cpu_time,
        _ => return Err(Errno::EINVAL.into()),
    };
    call.write(result, &Rusage { user_time: Timeval::new(used), ..Rusage::ZERO }.to_bytes())?;
    Ok(0)
}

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
    let Some(remaining) = until.checked_sub(call.kernel.now()).filter(|remaining| *remaining > 0)
    else {
        return Ok(0);
    };
    if !is_absolute && call.deliverable().is_some() {
        call.write_optional(left, &Timespec::new(remaining).to_bytes())?;
    }
    Err(call.sleep(Some(until), OnSignal::Fail))
}

/// Sets the timer of `alarm`, and returns its last setting.
fn swap_alarm(call: &mut Call<'_>, setting: Option<[Nanos; 2]>) -> [Nanos; 2] {
    let now = call.kernel.now();
    let timers = &mut call.process().timers;
    let before = timers.get(&ALARM).map_or([0; 2], |timer| timer.setting(now));
    if let Some([interval, span]) = setting {
        let info = Some(Info::kernel(Signal::ALRM));
        let due = (span > 0).then_some(now + span);
        timers.insert(
            ALARM,
            Timer { clock: ClockId::Monotonic, due, interval, info, thread: None, overruns: 0 },
        );
    }
    before
}

pub(crate) fn alarm(call: &mut Call<'_>, seconds: u32) -> Outcome {
    let [_, left] = swap_alarm(call, Some([0, u64::from(seconds) * SECOND]));
    Ok(((left + SECOND / 2) / SECOND).max((left > 0).into()))
}

/// `setitimer`, and `getitimer` with a null setting.
pub(crate) fn setitimer(call: &mut Call<'_>, which: u32, new: u64, old: u64) -> Outcome {
    let new: Option<Itimerval> = call.read_optional(new)?;
    let setting = new.map(|new| Ok::<_, Errno>([new.interval.get()?, new.value.get()?]));
    let [interval, left] = match (which, setting.transpose()?) {
        (ITIMER_REAL, setting) => swap_alarm(call, setting),
        (ITIMER_VIRTUAL | ITIMER_PROF, None | Some([_, 0])) => [0; 2],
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
    let timer = call.process().timers.get_mut(&id).filter(|_| id != ALARM).ok_or(Errno::EINVAL)?;
    let [interval, left] = timer.setting(clocks.monotonic);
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
    let timer = call.process().timers.get(&id).filter(|_| id != ALARM).ok_or(Errno::EINVAL)?;
    Ok(timer.overruns.min(i32::MAX as u64))
}

pub(crate) fn timer_delete(call: &mut Call<'_>, id: i32) -> Outcome {
    let timer = (id != ALARM).then(|| call.process().timers.remove(&id));
    timer.flatten().map(|_| 0).ok_or_else(|| Errno::EINVAL.into())
}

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
