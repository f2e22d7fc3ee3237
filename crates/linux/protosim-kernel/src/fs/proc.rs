//! Generated files: `/dev/pts`, and `/proc` and `/sys` as far as common programs read them.
//!
//! These have no inodes, and are identified by their paths. [`FILES`] lists the machine-wide ones,
//! and the directories follow from it. The formats are those of `proc(5)`. No value comes from the
//! host.
//!
//! Path lookups call `proc_entry`, listings `proc_names`, and reads `proc_text`. The submodule
//! `task` serves `/proc/PID`, and `missing` tells the user about paths that are not simulated.

pub(super) mod missing;
mod task;

use std::fmt::Write as _;

use super::path::Target;
use super::{Caller, Node, Vfs};
use crate::arch::FEATURES;
use crate::clock::{MILLISECOND, SECOND};
use crate::descriptors::Object;
use crate::kernel::Kernel;
use crate::net::procfs as net;
use crate::process::procfs::{self, TaskCounts};
use crate::process::system::{RELEASE, VERSION};
use crate::terminal;

/// The kind of a generated file.
#[derive(Debug)]
pub(super) enum Entry {
    File,
    /// A file that programs can write.
    Setting,
    Terminal(terminal::Device),
    Directory,
    Link(Target),
}

const MOUNTS: &str = "/dev/sda1 / ext4 rw,noatime 0 0\n/dev/sda2 /usr ext4 ro,noatime 0 0\n\
    proc /proc proc ro 0 0\nsysfs /sys sysfs ro 0 0\ntmpfs /dev/shm tmpfs rw 0 0\n\
    /dev/sdb1 /data ext4 rw,noatime 0 0\n";
const MOUNTINFO: &str = "1 1 8:1 / / rw,noatime - ext4 /dev/sda1 rw\n\
    2 1 8:2 / /usr ro,noatime - ext4 /dev/sda2 ro\n3 1 0:21 / /proc ro - proc proc ro\n\
    4 1 0:21 / /sys ro - sysfs sysfs ro\n5 1 0:23 / /dev/shm rw - tmpfs tmpfs rw\n\
    6 1 8:17 / /data rw,noatime - ext4 /dev/sdb1 rw\n";

fn mounts(kernel: &Kernel) -> String {
    super::mount_table::mounts(kernel).unwrap_or_else(|| MOUNTS.into())
}

fn mountinfo(kernel: &Kernel) -> String {
    super::mount_table::mountinfo(kernel).unwrap_or_else(|| MOUNTINFO.into())
}

type Generator = fn(&Kernel) -> String;

/// The files that belong to no process, with their contents.
const FILES: &[(&str, Generator)] = &[
    ("/proc/cpuinfo", cpuinfo),
    ("/proc/filesystems", |_| "nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\n\text4\n".into()),
    ("/proc/cmdline", |_| "root=/dev/sda1\n".into()),
    ("/proc/loadavg", |kernel| {
        let TaskCounts { running, existing, .. } = procfs::task_counts(kernel);
        let pids = procfs::pids(kernel);
        format!("0.00 0.00 0.00 {running}/{existing} {}\n", pids[pids.len() - 1])
    }),
    ("/proc/meminfo", meminfo),
    ("/proc/mounts", mounts),
    ("/proc/net/dev", net::devices),
    ("/proc/net/if_inet6", |_| format!("{:032x} 01 80 10 80       lo\n", 1)),
    ("/proc/net/route", net::routes),
    ("/proc/net/tcp", |kernel| net::tcp(kernel, false)),
    ("/proc/net/tcp6", |kernel| net::tcp(kernel, true)),
    ("/proc/net/udp", |kernel| net::udp(kernel, false)),
    ("/proc/net/udp6", |kernel| net::udp(kernel, true)),
    ("/proc/net/unix", net::unix),
    ("/proc/stat", stat),
    ("/proc/sys/fs/aio-max-nr", |_| format!("{}\n", crate::fs::aio::CAPACITY_MAX)),
    ("/proc/sys/fs/aio-nr", |kernel| format!("{}\n", kernel.fs.aio.capacity())),
    ("/proc/swaps", |_| "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n".into()),
    ("/proc/sys/fs/file-max", |_| "1048576\n".into()),
    ("/proc/sys/fs/inotify/max_queued_events", |_| format!("{}\n", super::inotify::QUEUE_MAX)),
    ("/proc/sys/fs/nr_open", |_| "1048576\n".into()),
    ("/proc/sys/fs/pipe-max-size", |_| format!("{}\n", crate::net::pipe::CAPACITY_MAX)),
    ("/proc/sys/kernel/hostname", |kernel| format!("{}\n", kernel.config.name)),
    ("/proc/sys/kernel/cap_last_cap", |_| format!("{}\n", crate::abi::CAP_LAST_CAP)),
    ("/proc/sys/kernel/core_pattern", |_| "core\n".into()),
    ("/proc/sys/kernel/domainname", |_| "(none)\n".into()),
    ("/proc/sys/kernel/ngroups_max", |_| format!("{}\n", crate::abi::NGROUPS_MAX)),
    ("/proc/sys/kernel/osrelease", |_| format!("{RELEASE}\n")),
    ("/proc/sys/kernel/ostype", |_| "Linux\n".into()),
    ("/proc/sys/kernel/pid_max", |_| "4194304\n".into()),
    ("/proc/sys/kernel/random/boot_id", |kernel| {
        uuid(kernel.config.address.to_bits().into(), kernel.fs.disk.boots)
    }),
    ("/proc/sys/kernel/random/entropy_avail", |_| format!("{}\n", super::data::ENTROPY_BITS)),
    ("/proc/sys/kernel/random/uuid", |kernel| uuid(kernel.seed.0, kernel.clocks.realtime)),
    ("/proc/sys/kernel/randomize_va_space", |_| "0\n".into()),
    ("/proc/sys/kernel/tainted", |_| "0\n".into()),
    ("/proc/sys/kernel/threads-max", |_| format!("{}\n", crate::process::fork::THREADS_MAX)),
    ("/proc/sys/kernel/version", |_| format!("{VERSION}\n")),
    ("/proc/sys/net/core/somaxconn", |_| "4096\n".into()),
    ("/proc/sys/net/ipv4/ip_local_port_range", |_| "32768\t60999\n".into()),
    ("/proc/sys/net/ipv4/tcp_keepalive_intvl", |kernel| {
        format!("{}\n", kernel.config.tcp_keepalive[1].unwrap_or(75))
    }),
    ("/proc/sys/net/ipv4/tcp_keepalive_probes", |kernel| {
        format!("{}\n", kernel.config.tcp_keepalive[2].unwrap_or(9))
    }),
    ("/proc/sys/net/ipv4/tcp_keepalive_time", |kernel| {
        format!("{}\n", kernel.config.tcp_keepalive[0].unwrap_or(7200))
    }),
    ("/proc/sys/vm/max_map_count", |_| "1048576\n".into()),
    ("/proc/sys/vm/overcommit_memory", |_| "1\n".into()),
    ("/proc/sys/vm/swappiness", |_| "60\n".into()),
    ("/proc/tty/drivers", |_| "pty_slave /dev/pts 136 0-1048575 pty:slave\n".into()),
    ("/proc/uptime", uptime),
    ("/proc/version", |_| format!("Linux version {RELEASE} {VERSION}\n")),
    ("/sys/devices/system/clocksource/clocksource0/available_clocksource", |_| "tsc \n".into()),
    ("/sys/devices/system/clocksource/clocksource0/current_clocksource", |_| "tsc\n".into()),
    ("/sys/devices/system/cpu/online", processors),
    ("/sys/devices/system/cpu/possible", processors),
    ("/sys/devices/system/cpu/present", processors),
];

fn cpuinfo(kernel: &Kernel) -> String {
    let count = kernel.config.processors;
    let describe = |index| {
        format!(
            "processor\t: {index}\nmodel name\t: protosim\ncpu MHz\t\t: 1000.000\n\
             physical id\t: 0\nsiblings\t: {count}\ncore id\t\t: {index}\ncpu cores\t: {count}\n\
             {FEATURES}\n\n"
        )
    };
    (0..count).map(describe).collect()
}

fn meminfo(kernel: &Kernel) -> String {
    let total = kernel.config.memory >> 10;
    let sizes =
        [("MemTotal:", total), ("MemFree:", total / 4 * 3), ("MemAvailable:", total / 4 * 3)];
    let unused =
        ["Buffers:", "Cached:", "Active:", "Inactive:", "SwapTotal:", "SwapFree:", "Shmem:"];
    let lines = sizes.into_iter().chain(unused.map(|name| (name, 0)));
    lines.map(|(name, size)| format!("{name:<16}{size:>8} kB\n")).collect()
}

fn stat(kernel: &Kernel) -> String {
    let count = u64::from(kernel.config.processors);
    // The unit is a clock tick of 10 ms. All time counts as idle.
    let idle = kernel.now() / (10 * MILLISECOND);
    let mut text = format!("cpu  0 0 0 {} 0 0 0 0 0 0\n", idle * count);
    for index in 0..count {
        _ = writeln!(text, "cpu{index} 0 0 0 {idle} 0 0 0 0 0 0");
    }

    let boot = kernel.clocks.realtime.saturating_sub(kernel.now()) / SECOND;
    let TaskCounts { running, created, .. } = procfs::task_counts(kernel);
    text + &format!(
        "intr 0\nctxt 0\nbtime {boot}\nprocesses {created}\nprocs_running {running}\n\
         procs_blocked 0\nsoftirq 0 0 0 0 0 0 0 0 0 0 0\n"
    )
}

fn uptime(kernel: &Kernel) -> String {
    let seconds = kernel.now() / SECOND;
    let hundredths = kernel.now() % SECOND / (10 * MILLISECOND);
    format!("{seconds}.{hundredths:02} {seconds}.{hundredths:02}\n")
}

fn processors(kernel: &Kernel) -> String {
    match kernel.config.processors {
        1 => "0\n".into(),
        count => format!("0-{}\n", count - 1),
    }
}

/// A version 4 UUID (RFC 4122) that depends only on the arguments.
fn uuid(seed: u64, subject: u64) -> String {
    const VARIANT: u64 = 0x8000;

    let word =
        |index, bits: u32| crate::random::Seed(seed).below(1 << bits, "uuid", &[subject, index]);
    let low = word(0, 32);
    let middle = word(1, 16);
    let high = word(2, 12);
    let sequence = word(3, 14) | VARIANT;
    let node = word(4, 48);
    format!("{low:08x}-{middle:04x}-4{high:03x}-{sequence:04x}-{node:012x}\n")
}

fn numbers(numbers: impl IntoIterator<Item = u32>) -> Vec<String> {
    numbers.into_iter().map(|number| number.to_string()).collect()
}

/// The next component of each path in [`FILES`] below a directory, with duplicates.
fn names_below(path: &str) -> impl Iterator<Item = &str> {
    FILES
        .iter()
        .filter_map(move |(file, _)| file.strip_prefix(path)?.strip_prefix('/')?.split('/').next())
}

fn link(path: impl Into<Vec<u8>>) -> Entry {
    Entry::Link(Target::Path(path.into()))
}

impl Vfs<'_> {
    /// The kind of the generated file at a path, if it exists.
    pub(super) fn proc_entry(&mut self, path: &str) -> Option<Entry> {
        if let Some(path) = self.task_path(path) {
            return self.task_entry(&path);
        }

        let mut terminals = self.kernel.terminals.devices();
        if let Some(name) = path.strip_prefix("/dev/pts/") {
            return terminals.find(|device| device.name() == name).map(Entry::Terminal);
        }

        match (path, self.caller) {
            ("/dev/pts" | "/proc", _) => return Some(Entry::Directory),
            ("/proc/self", Some(Caller { pid, .. })) => return Some(link(pid.to_string())),
            ("/proc/thread-self", Some(Caller { pid, tid })) => {
                return Some(link(format!("{pid}/task/{tid}")));
            }
            _ if FILES.iter().any(|(file, _)| *file == path) => return Some(Entry::File),
            _ => {}
        }

        let processor =
            path.strip_prefix("/sys/devices/system/cpu/cpu").and_then(|index| index.parse().ok());
        let is_processor =
            processor.is_some_and(|index: u32| index < self.kernel.config.processors);
        (is_processor || names_below(path).next().is_some()).then_some(Entry::Directory)
    }

    /// The names in an [`Entry::Directory`].
    pub(super) fn proc_names(&mut self, path: &str) -> Vec<String> {
        if let Some(path) = self.task_path(path) {
            return self.task_names(&path);
        }

        let mut names: Vec<_> = names_below(path).map(String::from).collect();
        names.sort();
        names.dedup();
        if path == "/proc" {
            names.extend(["self".into(), "thread-self".into()]);
            names.extend(numbers(procfs::pids(self.kernel)));
        } else if path == "/sys/devices/system/cpu" {
            names.extend((0..self.kernel.config.processors).map(|index| format!("cpu{index}")));
        } else if path == "/dev/pts" {
            names.extend(self.kernel.terminals.devices().map(terminal::Device::name));
        }
        names
    }

    /// The device of a node in `/dev/pts`, or of an open terminal.
    pub(super) fn terminal(&mut self, node: &Node) -> Option<terminal::Device> {
        if let Node::Unnamed(id) = node
            && let Object::Terminal(end) = self.kernel.files[*id].object
        {
            return Some(end.device());
        }
        let Node::Proc(path) = node else { return None };
        if let Entry::Terminal(device) = self.proc_entry(path)? { Some(device) } else { None }
    }

    /// Generates the contents of a file.
    pub(super) fn proc_text(&mut self, path: &str) -> Option<Vec<u8>> {
        if let Some(path) = self.task_path(path) {
            return self.task_text(&path);
        }
        let (_, generate) = FILES.iter().find(|(file, _)| *file == path)?;
        Some(generate(self.kernel).into())
    }
}
