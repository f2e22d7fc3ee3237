//! `/proc/PID/stat` and `/proc/PID/status`. Counters that the kernel does not keep are zero.
//!
//! `proc(5)` defines the fields and their order. Tools such as `ps` and the metrics of many
//! runtimes parse these files.
//!
//! A `Task` is the process or thread of the directory. A zombie has no `thread`, and process 1 has
//! no `process` either, so `Task::field` gives default values for it.

use super::memory::Usage;
use super::{Task, tids};
use crate::abi::*;
use crate::process::address_space::STACK_TOP;
use crate::process::credentials::{Credentials, Ids};
use crate::process::limits::UNLIMITED;
use crate::process::priority::{NICE_BASE, Priority};
use crate::process::signal::{Info, SIG_IGN};
use crate::process::time::CLOCK_TICK;
use crate::process::{INIT, Pid, Signal, SignalSet};

/// The signal sets of a task, with one bit for each signal.
#[derive(Debug)]
struct SignalMasks {
    /// Pending for the thread.
    pending: u64,
    /// Pending for the whole process.
    shared: u64,
    blocked: u64,
    ignored: u64,
    caught: u64,
}

impl Task<'_> {
    /// The task's parent, group and session.
    fn relatives(&self) -> [Pid; 3] {
        self.process
            .map_or([0, INIT, INIT], |process| [process.parent, process.group, process.session])
    }

    fn priority(&self) -> Priority {
        self.thread.map(|thread| thread.priority).unwrap_or_default()
    }

    fn signals(&self) -> SignalMasks {
        let set =
            |pending: &[Info]| SignalSet::from_iter(pending.iter().map(|info| info.signal)).bits;
        let with_handler = |is_match: fn(u64) -> bool| {
            let actions = self.process.iter().flat_map(|process| &process.actions);
            let matching = actions.filter(|(_, action)| is_match(action.handler));
            SignalSet::from_iter(matching.map(|(signal, _)| *signal)).bits
        };

        SignalMasks {
            pending: self.thread.map_or(0, |thread| set(&thread.pending)),
            shared: self.field(|process| set(&process.pending)),
            blocked: self.thread.map_or(0, |thread| thread.mask.bits),
            ignored: with_handler(|handler| handler == SIG_IGN),
            caught: with_handler(|handler| handler > SIG_IGN),
        }
    }
}

pub(super) fn stat(task: &Task<'_>) -> String {
    let id = task.id;
    let name = String::from_utf8_lossy(task.name());
    let (state, _) = task.state();
    let [parent, group, session] = task.relatives();
    let (terminal, foreground) = task.kernel.terminals.describe(session).unwrap_or((0, -1));

    let time = match task.thread {
        Some(thread) if task.is_thread => thread.cpu_time / CLOCK_TICK,
        Some(_) | None => task.field(|process| process.cpu_time) / CLOCK_TICK,
    };
    let children_time = task.field(|process| process.children_time) / CLOCK_TICK;
    let started = task.field(|process| process.started) / CLOCK_TICK;
    let Priority { nice, policy, .. } = task.priority();
    let Usage { total, resident, .. } = Usage::of(task);

    // These obsolete fields show only the first 31 signals.
    let SignalMasks { pending, blocked, ignored, caught, .. } = task.signals();
    let [pending, blocked, ignored, caught] =
        [pending, blocked, ignored, caught].map(|set| set as i32 & i32::MAX);
    let [arguments, environment, end] = task.field(|process| {
        [process.arguments.start, process.environment.start, process.environment.end]
    });

    format!(
        "{id} ({name}) {state} {parent} {group} {session} {terminal} {foreground} 0 0 0 0 0 \
         {time} 0 {children_time} 0 {priority} {nice} {threads} 0 {started} {total} {pages} \
         {UNLIMITED} 0 0 {stack} 0 0 {pending} {blocked} {ignored} {caught} 0 0 0 {exit_signal} \
         {cpu} 0 {policy} 0 0 0 0 0 {heap} {arguments} {environment} {environment} {end} {exit}\n",
        priority = NICE_BASE + nice,
        threads = tids(task.kernel, task.pid).len(),
        pages = resident / PAGE,
        stack = STACK_TOP - PAGE,
        exit_signal = task.field(|process| process.exit_signal).map_or(0, Signal::number),
        cpu = task.priority().affinity(&task.kernel.config).trailing_zeros(),
        heap = task.space().map_or(0, |space| space.heap.start),
        exit = task.kernel.tasks.zombies.get(&id).map_or(0, |zombie| zombie.exit.status()),
    )
}

fn memory(task: &Task<'_>) -> String {
    let Usage { total, resident, code, data, stack } = Usage::of(task);
    // A task without an address space, such as a zombie, lacks these lines.
    if total == 0 {
        return String::new();
    }

    let sizes = [
        ("VmPeak", total),
        ("VmSize", total),
        ("VmLck", 0),
        ("VmHWM", resident),
        ("VmRSS", resident),
        ("RssAnon", resident),
        ("RssFile", 0),
        ("RssShmem", 0),
        ("VmData", data),
        ("VmStk", stack),
        ("VmExe", code),
        ("VmSwap", 0),
    ];
    sizes.iter().map(|(name, bytes)| format!("{name}:\t{:>8} kB\n", bytes >> 10)).collect()
}

/// A set of CPUs in the form `0-2,5`.
fn cpu_list(mask: u64) -> String {
    let cpus: Vec<_> = (0..u64::BITS).filter(|cpu| mask >> cpu & 1 != 0).collect();
    let runs = cpus.chunk_by(|cpu, next| cpu + 1 == *next).map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    });
    runs.collect::<Vec<_>>().join(",")
}

pub(super) fn status(task: &Task<'_>) -> String {
    let &Task { id, pid, .. } = task;
    let (letter, state) = task.state();
    let [parent, group, session] = task.relatives();
    let SignalMasks { pending, shared, blocked, ignored, caught } = task.signals();
    let affinity = task.priority().affinity(&task.kernel.config);
    let last = task
        .field(|process| process.descriptors.by_number.keys().next_back().copied())
        .unwrap_or(0);
    let Credentials { user, group: primary, groups, capabilities: sets } =
        task.field(|process| process.credentials.clone());
    let ids =
        |ids: Ids| format!("\t{}\t{}\t{}\t{}", ids.real, ids.effective, ids.saved, ids.file_system);
    let capabilities = [
        ("Inh", sets.inheritable),
        ("Prm", sets.permitted),
        ("Eff", sets.effective),
        ("Bnd", sets.bounding),
        ("Amb", sets.ambient),
    ]
    .map(|(name, set)| format!("Cap{name}:\t{set:016x}\n"));

    format!(
        "Name:\t{name}\nUmask:\t{umask:04o}\nState:\t{letter} ({state})\nTgid:\t{pid}\nNgid:\t0\n\
         Pid:\t{id}\nPPid:\t{parent}\nTracerPid:\t0\nUid:{user}\nGid:{gids}\nFDSize:\t{slots}\n\
         Groups:\t{groups} \n\
         NStgid:\t{pid}\nNSpid:\t{id}\nNSpgid:\t{group}\nNSsid:\t{session}\n{memory}\
         Threads:\t{threads}\nSigPnd:\t{pending:016x}\nShdPnd:\t{shared:016x}\n\
         SigBlk:\t{blocked:016x}\nSigIgn:\t{ignored:016x}\nSigCgt:\t{caught:016x}\n{capabilities}\
         NoNewPrivs:\t{no_new_privileges}\nCpus_allowed:\t{affinity:x}\n\
         Cpus_allowed_list:\t{cpus}\nvoluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n",
        name = String::from_utf8_lossy(task.name()),
        umask = task.field(|process| process.umask),
        user = ids(user),
        gids = ids(primary),
        groups = Vec::from_iter(groups.iter().map(u32::to_string)).join(" "),
        slots = (last + 1).next_power_of_two().max(u64::BITS),
        memory = memory(task),
        threads = tids(task.kernel, pid).len(),
        capabilities = capabilities.concat(),
        no_new_privileges = u8::from(task.field(|process| process.settings.no_new_privileges)),
        cpus = cpu_list(affinity),
    )
}
