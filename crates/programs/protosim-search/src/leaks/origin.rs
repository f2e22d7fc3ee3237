//! Finds the code that creates a leaked resource.
//!
//! The fault repeats a few more times while the kernel records the stack of each creating syscall.
//! The calls whose results outlive one further fault have leaked them.

use std::collections::{BTreeMap, BTreeSet};

use protosim_cluster::Branch;
use protosim_engine::run::Ended;
use protosim_hangs::Goroutine;
use protosim_kernel::platform::Frame;
use protosim_kernel::{CallStack, Machine};

use super::census::{self, Resource};
use super::repetition::Repetition;
use super::soak::{self, Growth};
use crate::health::call_sites::CallSite;

const RECORDED_FAULTS: u64 = 3;
const RECORDED_CALLS_MAX: usize = 200;

const CREATE_TASKS: &[&str] = &["clone", "clone3", "fork", "vfork"];

/// Where a leaked resource comes from.
#[derive(Debug)]
pub(super) enum Origin {
    CreatedBy(CallSite),
    /// Starting a goroutine needs no syscall, so this is where the leaked ones are blocked.
    BlockedIn(Vec<Frame>),
}

pub(super) fn find(
    mut branch: Branch,
    repetition: &Repetition,
    leak: &Growth,
) -> Result<Option<Origin>, Ended> {
    let syscalls: &[&str] = match leak.resource {
        Resource::Goroutines => {
            return Ok(commonest_wait(census::goroutines(&mut branch, leak.node)));
        }
        Resource::Processes | Resource::Zombies | Resource::Threads => CREATE_TASKS,
        Resource::Connections { .. } => &["socket"],
        Resource::AcceptedConnections => &["accept", "accept4"],
        Resource::Sockets => &["socket", "socketpair", "accept", "accept4"],
        Resource::Pipes => &["pipe", "pipe2"],
        Resource::Files => &["open", "openat", "creat", "memfd_create"],
        Resource::OtherDescriptors => &[
            "epoll_create",
            "epoll_create1",
            "eventfd2",
            "timerfd_create",
            "inotify_init1",
            "pidfd_open",
        ],
        Resource::Memory => &["mmap", "mremap", "mprotect", "brk"],
    };
    let before = census::processes(&branch, leak.node);
    let Some(kernel) = branch.kernel(leak.node) else { return Ok(None) };
    kernel.record_call_stacks(Some(syscalls), RECORDED_CALLS_MAX);
    soak::repeat(&mut branch, repetition, RECORDED_FAULTS)?;
    let mut calls = branch.kernel(leak.node).map(Machine::take_call_stacks).unwrap_or_default();
    calls.retain(|call| call.result.is_some());

    if leak.resource == Resource::Memory {
        // The kernel does not see single objects, only the allocations that make a heap grow.
        let mut peaks =
            BTreeMap::from_iter(before.iter().map(|process| (process.pid, process.memory)));
        calls.retain(|call| {
            let Some(peak) = peaks.get_mut(&call.pid) else { return false };
            let is_new_peak = call.memory > *peak;
            *peak = call.memory.max(*peak);
            is_new_peak
        });
    } else {
        soak::repeat(&mut branch, repetition, 1)?;
        let after = census::processes(&branch, leak.node);
        let held: BTreeSet<_> = after.iter().flat_map(census::holdings).collect();
        calls.retain(|call| held.contains(&(leak.resource, created_by(call))));
    }
    Ok(CallSite::most_frequent(&calls).map(Origin::CreatedBy))
}

/// The name of the leaked threads, without its numbers, unless they have only that of their process.
/// In Java, it is the best clue, because stack traces show only the runtime.
pub(super) fn thread_name(branch: &Branch, leak: &Growth) -> Option<String> {
    if leak.resource != Resource::Threads {
        return None;
    }
    let processes = branch.world().process(leak.node)?.kernel().processes();
    let process = processes.iter().max_by_key(|process| process.threads.len())?;
    let mut threads: Vec<_> = process.threads.iter().collect();
    threads.sort_by_key(|thread| thread.tid);

    // The older threads may be a large pool.
    let leaked = usize::try_from(leak.last().amount - leak.points[0].amount).ok()?;
    let stem =
        |name: &str| name.trim_end_matches(|letter: char| !letter.is_alphabetic()).to_owned();
    let names: Vec<_> =
        threads.iter().rev().take(leaked).map(|thread| stem(&thread.name)).collect();
    let count = |name: &&String| names.iter().filter(|other| other == name).count();
    let commonest = names.iter().max_by_key(count)?;
    (*commonest != stem(&threads[0].name)).then(|| commonest.clone())
}

/// The kernel's number for the process, thread or open file that a call has created.
fn created_by(call: &CallStack) -> u64 {
    match call.result {
        Some(id) if CREATE_TASKS.contains(&call.name) => id,
        Some(_) | None => call.newest_file,
    }
}

/// Where most of the younger goroutines wait. The older ones may be a large pool.
fn commonest_wait(mut goroutines: Vec<Goroutine>) -> Option<Origin> {
    const YOUNGEST: usize = 30;

    goroutines.sort_by_key(|goroutine| goroutine.id);
    let youngest = &goroutines[goroutines.len().saturating_sub(YOUNGEST)..];
    let count = |frames: &[Frame]| youngest.iter().filter(|other| other.frames == frames).count();
    let commonest =
        youngest.iter().map(|goroutine| &goroutine.frames).max_by_key(|frames| count(frames))?;
    Some(Origin::BlockedIn(commonest.clone()))
}
