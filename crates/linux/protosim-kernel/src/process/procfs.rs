//! The files in `/proc` that describe processes.
//!
//! The file system resolves the paths, and calls [`read`] to generate a file's contents. The
//! formats are those of `proc(5)`. The built-in process 1 is listed too, although it never runs.
//!
//! The submodule `memory` generates the files about mappings, and `status` generates `stat` and
//! `status`.

mod memory;
mod status;

use std::ops::{Range, RangeInclusive};

use super::limits::{Limits, UNLIMITED};
use super::{AddressSpace, INIT, Pid, Process, State, Thread};
use crate::abi::*;
use crate::call::OnSignal;
use crate::kernel::Kernel;
use crate::platform::Platform;

type Generator = fn(&Task<'_>, &mut dyn Platform) -> Vec<u8>;

/// The regular files in `/proc/PID` and `/proc/PID/task/TID`.
const FILES: &[(&str, Generator)] = &[
    ("auxv", |task, _| task.field(|process| process.auxiliary.clone())),
    ("children", |task, _| task.children().into()),
    ("cmdline", |task, platform| task.command_line(platform)),
    ("comm", |task, _| [task.name(), b"\n"].concat()),
    ("environ", |task, platform| {
        task.read(platform, task.field(|process| process.environment.clone()))
    }),
    ("limits", |task, _| limits(&task.field(|process| process.limits.clone())).into()),
    ("maps", |task, _| memory::maps(task).into()),
    ("oom_score", |_, _| "0\n".into()),
    ("oom_score_adj", |task, _| {
        format!("{}\n", task.field(|process| process.settings).oom_score_adj).into()
    }),
    ("smaps", |task, _| memory::smaps(task).into()),
    ("smaps_rollup", |task, _| memory::rollup(task).into()),
    ("stat", |task, _| status::stat(task).into()),
    ("statm", |task, _| memory::statm(task).into()),
    ("status", |task, _| status::status(task).into()),
    ("wchan", |_, _| "0".into()),
];

/// The files that [`write()`] accepts.
pub(crate) const WRITABLE: [&str; 2] = ["comm", "oom_score_adj"];

/// Only root can make a process less likely to be killed for its memory.
const OOM_SCORE_ADJ: RangeInclusive<i16> = 0..=1000;

/// The names and the units of the resource limits, in their order.
const LIMITS: [(&str, &str); RLIM_NLIMITS as usize] = [
    ("cpu time", "seconds"),
    ("file size", "bytes"),
    ("data size", "bytes"),
    ("stack size", "bytes"),
    ("core file size", "bytes"),
    ("resident set", "bytes"),
    ("processes", "processes"),
    ("open files", "files"),
    ("locked memory", "bytes"),
    ("address space", "bytes"),
    ("file locks", "locks"),
    ("pending signals", "signals"),
    ("msgqueue size", "bytes"),
    ("nice priority", ""),
    ("realtime priority", ""),
    ("realtime timeout", "us"),
];

/// A process, a thread, a zombie, or process 1.
#[derive(Debug)]
struct Task<'a> {
    kernel: &'a Kernel,
    /// The number of the task's directory, which may be that of a thread of `pid`.
    id: Pid,
    pid: Pid,
    /// Whether times are those of one thread, as they are below `/proc/PID/task`.
    is_thread: bool,
    /// Process 1 has none.
    process: Option<&'a Process>,
    /// A zombie has none either.
    thread: Option<&'a Thread>,
}

impl Task<'_> {
    /// A value from the process, or the default for process 1.
    fn field<T: Default>(&self, get: impl FnOnce(&Process) -> T) -> T {
        self.process.map(get).unwrap_or_default()
    }

    fn space(&self) -> Option<&AddressSpace> {
        self.thread.and(self.process).map(|process| &self.kernel.tasks.spaces[&process.space])
    }

    fn name(&self) -> &[u8] {
        let tasks = &self.kernel.tasks;
        let thread =
            self.thread.or_else(|| tasks.threads.values().find(|thread| thread.pid == self.pid));
        let zombie = tasks.zombies.get(&self.id).map(|zombie| &zombie.name);
        let built_in: &[u8] = if tasks.container.is_some() { b"docker-init" } else { b"init" };
        thread.map(|thread| &thread.name).or(zombie).map_or(built_in, |name| name)
    }

    /// The letter and the word for its state.
    fn state(&self) -> (char, &'static str) {
        match self.thread.map(|thread| &thread.state) {
            None if self.id != INIT => ('Z', "zombie"),
            _ if self.field(|process| process.is_stopped) => ('T', "stopped"),
            Some(State::Running { .. } | State::Entering { .. } | State::Preempted { .. }) => {
                ('R', "running")
            }
            Some(State::Blocked(call)) if call.on_signal == OnSignal::Wait => ('D', "disk sleep"),
            Some(State::Blocked(_)) | None => ('S', "sleeping"),
        }
    }

    fn children(&self) -> String {
        let children = self.kernel.tasks.unreaped().filter(|(_, child)| child.parent == self.id);
        children.map(|(pid, _)| format!("{pid} ")).collect()
    }

    /// The task's memory at these addresses, or nothing if it is not readable.
    fn read(&self, platform: &mut dyn Platform, range: Range<u64>) -> Vec<u8> {
        let size = range.end - range.start;
        let Some(process) = self.process else { return Vec::new() };
        let Some(space) = self.space() else { return Vec::new() };
        if size == 0 || space.check_readable(range.start, size).is_err() {
            return Vec::new();
        }
        let mut bytes = vec![0; size as usize];
        platform.read(process.space, range.start, &mut bytes);
        bytes
    }

    /// A program may overwrite its arguments with a title, which can reach into its environment.
    fn command_line(&self, platform: &mut dyn Platform) -> Vec<u8> {
        let Some(process) = self.process else { return [self.name(), b"\0"].concat() };
        if let Some(linking) = &process.linking {
            return linking.command_line.clone();
        }
        let arguments = self.read(platform, process.arguments.clone());
        if arguments.ends_with(&[0]) {
            return arguments;
        }
        let all = self.read(platform, process.arguments.start..process.environment.end);
        all.split_inclusive(|byte| *byte == 0).next().unwrap_or_default().to_vec()
    }
}

fn limits(limits: &Limits) -> String {
    let row =
        |[name, soft, hard, unit]: [&str; 4]| format!("{name:26}{soft:21}{hard:21}{unit:10}\n");
    let show = |limit| if limit == UNLIMITED { "unlimited".to_owned() } else { format!("{limit}") };
    let rows =
        LIMITS.iter().zip(limits.by_resource).map(|((name, unit), Rlimit { soft, hard })| {
            row([&format!("Max {name}"), &show(soft), &show(hard), unit])
        });
    row(["Limit", "Soft Limit", "Hard Limit", "Units"]) + &rows.collect::<String>()
}

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    FILES.iter().map(|(name, _)| *name)
}

/// The numbers that `/proc` lists.
pub(crate) fn pids(kernel: &Kernel) -> Vec<Pid> {
    let mut pids: Vec<_> = kernel.tasks.unreaped().map(|(pid, _)| pid).chain([INIT]).collect();
    pids.sort_unstable();
    pids.dedup();
    pids
}

/// The numbers that `/proc/PID/task` lists. The first thread stays until its process is reaped.
pub(crate) fn tids(kernel: &Kernel, pid: Pid) -> Vec<Pid> {
    let others = kernel.tasks.tids(pid).into_iter().filter(|tid| *tid != pid);
    std::iter::once(pid).chain(others).collect()
}

/// The thread counts of a machine, for `/proc/loadavg` and `/proc/stat`.
#[derive(Debug)]
pub(crate) struct TaskCounts {
    pub(crate) running: usize,
    pub(crate) existing: usize,
    pub(crate) created: usize,
}

pub(crate) fn task_counts(kernel: &Kernel) -> TaskCounts {
    let tasks = &kernel.tasks;
    let running =
        tasks.threads.values().filter(|thread| !matches!(thread.state, State::Blocked(_)));

    // The built-in process 1 is in none of the tables.
    TaskCounts {
        running: running.count(),
        existing: tasks.threads.len() + tasks.zombies.len() + usize::from(tasks.is_built_in(INIT)),
        created: tasks.created as usize + 1,
    }
}

/// The contents of one of the [`names`], for a process or a thread that exists.
pub(crate) fn read(
    kernel: &Kernel,
    platform: &mut dyn Platform,
    id: Pid,
    is_thread: bool,
    name: &str,
) -> Option<Vec<u8>> {
    let tasks = &kernel.tasks;
    let pid = tasks.owner(id);
    let process = tasks.find(id);
    let thread = tasks.threads.get(&id);
    let (_, generate) = FILES.iter().find(|(file_name, _)| *file_name == name)?;
    Some(generate(&Task { kernel, id, pid, is_thread, process, thread }, platform))
}

/// Writes to one of [`WRITABLE`].
pub(crate) fn write(kernel: &mut Kernel, id: Pid, name: &str, bytes: &[u8]) -> Result<(), Errno> {
    let thread = kernel.tasks.threads.get_mut(&id).ok_or(Errno::ESRCH)?;
    if name == "comm" {
        thread.rename(bytes);
        return Ok(());
    }

    let pid = thread.pid;
    let parsed = String::from_utf8_lossy(bytes).trim().parse::<i16>();
    kernel.tasks.process(pid).settings.oom_score_adj = match parsed {
        Ok(value) if OOM_SCORE_ADJ.contains(&value) => value,
        Ok(value) if OOM_SCORE_ADJ.contains(&value.wrapping_neg()) => return Err(Errno::EACCES),
        Ok(_) | Err(_) => return Err(Errno::EINVAL),
    };
    Ok(())
}
