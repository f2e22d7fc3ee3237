//! The files in `/proc` that describe a process.

use std::fmt::Write as _;

use super::address_space::STACK_TOP;
use super::limits::{NOFILE, UNLIMITED};
use super::time::CLOCK_TICK;
use super::{AddressSpace, Pid};
use crate::abi::*;
use crate::fs;
use crate::kernel::Kernel;

/// The names of the regular files in `/proc/PID` and `/proc/PID/task/TID`.
pub(crate) const PROC_FILES: &[&str] =
    &["cmdline", "comm", "environ", "limits", "maps", "stat", "statm", "status"];

/// The resident memory of every process, in bytes. The real one would depend on the host.
const RESIDENT: u64 = 16 << 20;

/// The contents of one of [`PROC_FILES`] for a thread.
pub(crate) fn proc_file(kernel: &Kernel, tid: Pid, name: &str) -> Option<Vec<u8>> {
    let thread = kernel.tasks.threads.get(&tid)?;
    let process = &kernel.tasks.processes[&thread.pid];
    let space = &kernel.tasks.spaces[&process.space];
    let size: u64 = space.areas().map(|area| area.range.end - area.range.start).sum();
    let (comm, threads) =
        (String::from_utf8_lossy(&thread.name), kernel.tasks.tids(thread.pid).len());
    let (pid, parent, group, session) =
        (thread.pid, process.parent, process.group, process.session);
    let text = match name {
        "cmdline" => return Some(process.command_line.clone()),
        "environ" => return Some(process.environment.clone()),
        "comm" => format!("{comm}\n"),
        "maps" => maps(kernel, space),
        "limits" => {
            let show = |limit| {
                if limit == UNLIMITED { "unlimited".to_owned() } else { format!("{limit}") }
            };
            let [soft, hard] = process.limits.0[NOFILE].map(show);
            let row = |[name, soft, hard, unit]: [&str; 4]| {
                format!("{name:26}{soft:21}{hard:21}{unit:10}\n")
            };
            row(["Limit", "Soft Limit", "Hard Limit", "Units"])
                + &row(["Max open files", &soft, &hard, "files"])
        }
        "stat" => format!(
            "{tid} ({comm}) R {parent} {group} {session} 0 -1 0 0 0 0 0 {} 0 0 0 20 0 \
             {threads} 0 {} {size} {} {UNLIMITED} 0 0 {}{}\n",
            process.cpu_time / CLOCK_TICK,
            process.started / CLOCK_TICK,
            RESIDENT / PAGE,
            STACK_TOP - PAGE,
            " 0".repeat(24),
        ),
        "statm" => format!("{} {} 0 0 0 0 0\n", size / PAGE, RESIDENT / PAGE),
        "status" => format!(
            "Name:\t{comm}\nState:\tR (running)\nTgid:\t{pid}\nPid:\t{tid}\nPPid:\t{parent}\n\
             TracerPid:\t0\nUid:{ids}\nGid:{ids}\nVmSize:\t{} kB\nVmHWM:\t{resident} kB\n\
             VmRSS:\t{resident} kB\nThreads:\t{threads}\n",
            size >> 10,
            ids = format!("\t{USER}").repeat(4),
            resident = RESIDENT >> 10,
        ),
        _ => return None,
    };
    Some(text.into_bytes())
}

fn maps(kernel: &Kernel, space: &AddressSpace) -> String {
    let mut text = String::new();
    for area in space.areas() {
        let allowed = |(letter, bit)| if area.protection & bit == 0 { '-' } else { letter };
        let rights: String = [('r', 1), ('w', 2), ('x', 4)].map(allowed).iter().collect();
        let sharing = if area.is_shared { 's' } else { 'p' };
        let (path, offset) = match area.file {
            Some((file, offset)) => (fs::path_of(kernel, file), offset),
            None if area.range.end == STACK_TOP => ("[stack]".to_owned(), 0),
            None if area.range.contains(&space.heap.start) => ("[heap]".to_owned(), 0),
            None => (String::new(), 0),
        };
        let (start, end, inode) = (area.range.start, area.range.end, u8::from(area.file.is_some()));
        writeln!(text, "{start:08x}-{end:08x} {rights}{sharing} {offset:08x} 00:00 {inode} {path}")
            .ok();
    }
    text
}
