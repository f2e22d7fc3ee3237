//! Priorities, policies and affinities. Programs can set and read them, but only the seed decides
//! which thread runs.
//!
//! The checks are those of `sched(7)` for an unprivileged process: it can lower its priority, but
//! cannot raise it or choose a real-time policy.

use std::ops::RangeInclusive;

use super::Pid;
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::config::Config;

const NICE: RangeInclusive<i32> = -20..=19;
const REAL_TIME: RangeInclusive<u32> = 1..=99;

/// `getpriority` subtracts from this, so that its result is positive. `/proc` adds to it.
pub(super) const NICE_BASE: i32 = 20;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Priority {
    pub(super) nice: i32,
    pub(super) policy: u32,
    /// The class and the level of `ioprio_set`.
    io: u32,
    /// The CPUs that the affinity excludes.
    excluded_cpus: u64,
}

impl Priority {
    /// The CPUs that the thread may run on, with one bit for each.
    pub(super) const fn affinity(self, config: &Config) -> u64 {
        let all_cpus = u64::MAX >> (u64::BITS - config.processors);
        all_cpus & !self.excluded_cpus
    }
}

/// The priority of a thread. Zero stands for the caller.
fn get(call: &Call<'_>, tid: Pid) -> Result<Priority, Errno> {
    let tasks = &call.kernel.tasks;
    let tid = if tid == 0 { call.tid } else { tid };
    match tasks.threads.get(&tid) {
        Some(thread) => Ok(thread.priority),
        // Zombies and process 1 exist without a thread.
        None if tasks.exists(tid) => Ok(Priority::default()),
        None => Err(Errno::ESRCH),
    }
}

fn set(call: &mut Call<'_>, tid: Pid, priority: Priority) -> Outcome {
    if call.kernel.tasks.is_built_in(tid) {
        return Err(Errno::EPERM.into());
    }
    let tid = if tid == 0 { call.tid } else { tid };
    if let Some(thread) = call.kernel.tasks.threads.get_mut(&tid) {
        thread.priority = priority;
    }
    Ok(0)
}

/// The threads that `setpriority` and its relatives name. There is at least one.
fn select(call: &Call<'_>, which: u32, who: u32) -> Result<Vec<(Pid, Priority)>, Errno> {
    let tasks = &call.kernel.tasks;
    let group = match (which, who) {
        (PRIO_PROCESS, _) => return Ok(vec![(who, get(call, who)?)]),
        (PRIO_PGRP, 0) => Some(tasks.processes[&call.pid].group),
        (PRIO_PGRP, group) if tasks.processes.values().any(|process| process.group == group) => {
            Some(group)
        }
        (PRIO_USER, _) if who == 0 || who == call.credentials().user.real => None,
        (PRIO_PGRP | PRIO_USER, _) => return Err(Errno::ESRCH),
        _ => return Err(Errno::EINVAL),
    };

    let is_match = |pid| group.is_none_or(|group| tasks.processes[&pid].group == group);
    let threads = tasks.threads.iter().filter(|(_, thread)| is_match(thread.pid));
    Ok(threads.map(|(tid, thread)| (*tid, thread.priority)).collect())
}

pub(crate) fn getpriority(call: &Call<'_>, which: u32, who: u32) -> Outcome {
    let nice = select(call, which, who)?.iter().map(|(_, priority)| priority.nice).min();
    Ok((NICE_BASE - nice.unwrap_or_default()) as u64)
}

pub(crate) fn setpriority(call: &mut Call<'_>, which: u32, who: u32, nice: i32) -> Outcome {
    let nice = nice.clamp(*NICE.start(), *NICE.end());
    // A refusal for one thread does not keep the others from changing.
    let mut result = Ok(0);
    for (tid, old) in select(call, which, who)? {
        set(call, tid, Priority { nice: nice.max(old.nice), ..old })?;
        if nice < old.nice {
            result = Err(Errno::EACCES.into());
        }
    }
    result
}

pub(crate) fn ioprio_get(call: &Call<'_>, which: u32, who: u32) -> Outcome {
    // The `IOPRIO_WHO_` constants are the `PRIO_` ones plus one.
    let threads = select(call, which.wrapping_sub(IOPRIO_WHO_PROCESS), who)?;
    Ok(threads.iter().map(|(_, priority)| priority.io).min().unwrap_or_default().into())
}

pub(crate) fn ioprio_set(call: &mut Call<'_>, which: u32, who: u32, io: u32) -> Outcome {
    let class = io >> IOPRIO_CLASS_SHIFT;
    let level = io % (1 << IOPRIO_CLASS_SHIFT);
    match (class, level) {
        (IOPRIO_CLASS_NONE, 0) | (IOPRIO_CLASS_BE, ..IOPRIO_NR_LEVELS) | (IOPRIO_CLASS_IDLE, _) => {
        }
        (IOPRIO_CLASS_RT, _) => return Err(Errno::EPERM.into()),
        _ => return Err(Errno::EINVAL.into()),
    }

    for (tid, old) in select(call, which.wrapping_sub(IOPRIO_WHO_PROCESS), who)? {
        set(call, tid, Priority { io, ..old })?;
    }
    Ok(0)
}

/// The raw `sched_getaffinity(2)`, which returns the size of the kernel's mask.
pub(crate) fn getaffinity(call: &mut Call<'_>, tid: Pid, size: u32, result: u64) -> Outcome {
    if size == 0 || !size.is_multiple_of(u64::SIZE as u32) {
        return Err(Errno::EINVAL.into());
    }
    call.write(result, &get(call, tid)?.affinity(&call.kernel.config).to_bytes())?;
    Ok(u64::SIZE as u64)
}

pub(crate) fn setaffinity(call: &mut Call<'_>, tid: Pid, size: u32, mask: u64) -> Outcome {
    // A machine has at most 64 CPUs, so only the first word counts.
    let mask = Record::new(call.read(mask, u64::SIZE.min(size as usize))?).padded(u64::SIZE);
    let new = Priority { excluded_cpus: !u64::from_bytes(mask.as_bytes()), ..get(call, tid)? };
    if new.affinity(&call.kernel.config) == 0 {
        return Err(Errno::EINVAL.into());
    }
    set(call, tid, new)
}

/// A thread runs on the first CPU that its affinity allows.
pub(crate) fn getcpu(call: &mut Call<'_>, cpu: u64, node: u64) -> Outcome {
    call.write_optional(cpu, &get(call, 0)?.excluded_cpus.trailing_ones().to_bytes())?;
    call.write_optional(node, &0u32.to_bytes())?;
    Ok(0)
}

/// The static priorities of a policy.
pub(crate) const fn range(policy: u32) -> Result<RangeInclusive<u32>, Errno> {
    match policy {
        SCHED_FIFO | SCHED_RR => Ok(REAL_TIME),
        SCHED_NORMAL | SCHED_BATCH | SCHED_IDLE | SCHED_DEADLINE => Ok(0..=0),
        _ => Err(Errno::EINVAL),
    }
}

pub(crate) fn getscheduler(call: &Call<'_>, tid: i32) -> Outcome {
    Ok(get(call, tid.try_into().or(Err(Errno::EINVAL))?)?.policy.into())
}

/// `sched_setscheduler`, and `sched_setparam` without a policy.
pub(crate) fn setscheduler(
    call: &mut Call<'_>,
    tid: i32,
    policy: Option<u32>,
    from: u64,
) -> Outcome {
    let tid = tid.try_into().or(Err(Errno::EINVAL))?;
    let level = call.read_optional(from)?.ok_or(Errno::EINVAL)?;
    let old = get(call, tid)?;
    match policy.unwrap_or(old.policy) & !SCHED_RESET_ON_FORK {
        // Only `sched_setattr(2)` can select this policy.
        SCHED_DEADLINE => Err(Errno::EINVAL.into()),
        policy if !range(policy)?.contains(&level) => Err(Errno::EINVAL.into()),
        SCHED_FIFO | SCHED_RR => Err(Errno::EPERM.into()),
        policy => set(call, tid, Priority { policy, ..old }),
    }
}

/// `sched_getparam(2)`. The static priority is zero for all policies that can be selected.
pub(crate) fn getparam(call: &mut Call<'_>, tid: i32, result: u64) -> Outcome {
    if result == 0 {
        return Err(Errno::EINVAL.into());
    }
    getscheduler(call, tid)?;
    call.write(result, &0u32.to_bytes())?;
    Ok(0)
}

/// Linux rounds a time slice down to ticks, and all slices here are shorter than one.
pub(crate) fn get_interval(call: &mut Call<'_>, tid: i32, result: u64) -> Outcome {
    getscheduler(call, tid)?;
    call.write(result, &Timespec::ZERO.to_bytes())?;
    Ok(0)
}
