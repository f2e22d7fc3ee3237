//! Reports the files of `/proc` and `/sys` that a program has looked for, but that are not
//! simulated.
//!
//! The program only gets `ENOENT`, and may then behave differently than on Linux. So path
//! resolution calls [`report`], and the user sees the path as an unsupported feature.
//!
//! Programs also look for the files of other systems, such as WSL or Solaris, to learn where they
//! run. `ENOENT` is the right answer there, so only the files that Linux has are reported.

use crate::kernel::Kernel;

/// The directories of an ordinary Linux system with their entries, where `N` stands for any number.
/// An entry includes everything below it, and a final `*` matches the rest of a name.
///
/// The table leaves out what Linux can be built without: control groups, user namespaces, security
/// modules, huge pages, NUMA, core dumps and `binfmt_misc`. It also leaves out a CPU's frequency
/// and microcode, which a hypervisor hides.
const LINUX_FILES: &[(&str, &str)] = &[
    (
        "/proc",
        "buddyinfo cmdline consoles cpuinfo crypto devices diskstats filesystems interrupts iomem \
         ioports irq kallsyms key-users keys kmsg kpagecount kpageflags loadavg locks meminfo misc \
         modules mounts pagetypeinfo partitions pressure slabinfo softirqs stat swaps sysvipc \
         timer_list tty uptime version vmallocinfo vmstat zoneinfo",
    ),
    // `cwd`, `exe` and `root` are simulated, and are only missing for a zombie, as on Linux.
    (
        "/proc/N",
        "auxv children clear_refs cmdline comm environ fd fdinfo io limits map_files maps mem \
         mountinfo mounts mountstats net ns oom_adj oom_score oom_score_adj pagemap personality \
         sched schedstat smaps smaps_rollup stack stat statm status syscall timers timerslack_ns \
         wchan",
    ),
    (
        "/proc/net",
        "arp dev dev_mcast fib_trie icmp* if_inet6 igmp* ipv6_route netlink netstat packet \
         protocols raw* route snmp* sockstat* softnet_stat tcp tcp6 udp udp6 unix",
    ),
    ("/proc/sys", "user vm"),
    (
        "/proc/sys/fs",
        "aio-* dentry-state epoll file-* inode-* inotify lease* mount-max mqueue nr_open overflow* \
         pipe-* protected_* suid_dumpable",
    ),
    (
        "/proc/sys/kernel",
        "cap_last_cap core_pattern core_uses_pid dmesg_restrict domainname hostname keys \
         kptr_restrict msg* ngroups_max osrelease ostype overflow* panic* perf_event_* pid_max \
         printk* pty random randomize_va_space sched_* sem shm* tainted threads-max version",
    ),
    ("/proc/sys/net", "core ipv4 ipv6 unix"),
    ("/sys", "block dev module"),
    ("/sys/bus", "cpu event_source pci"),
    ("/sys/class", "block net tty"),
    ("/sys/devices/system", "clocksource"),
    (
        "/sys/devices/system/cpu",
        "isolated kernel_max offline online possible present smt vulnerabilities",
    ),
    ("/sys/devices/system/cpu/cpuN", "cache online topology"),
    ("/sys/devices/virtual", "block net tty"),
];

/// Reports a path. Its first missing name is `name`, in `directory`.
pub(in crate::fs) fn report<'a>(
    kernel: &mut Kernel,
    directory: &str,
    name: &'a [u8],
    rest: impl Iterator<Item = &'a [u8]>,
) {
    let is_number = |name: &str| name.parse::<i64>().is_ok();
    let names: Vec<_> = std::iter::once(name).chain(rest).map(String::from_utf8_lossy).collect();

    // All processes, threads, descriptors, terminals and CPUs are listed, so this one really is
    // missing.
    if is_number(names[0].trim_start_matches("cpu")) || directory.starts_with("/dev") {
        return;
    }

    // Normalize the path, so that it is reported once and not for each process.
    let names = directory.split('/').chain(names.iter().map(|name| &**name));
    let names = names.map(|name| match name.strip_prefix("cpu") {
        Some(number) if is_number(number) => "cpuN",
        _ if is_number(name) => "N",
        _ => name,
    });

    let path = Vec::from_iter(names).join("/");
    let path = path.replace("/N/task/N/", "/N/").replace("/N/net/", "/net/");
    if exists_on_linux(&path) {
        kernel.unsupported(path);
    }
}

fn exists_on_linux(path: &str) -> bool {
    for (directory, entries) in LINUX_FILES {
        if path == *directory {
            return true;
        }
        let Some(below) = path.strip_prefix(directory).and_then(|rest| rest.strip_prefix('/'))
        else {
            continue;
        };
        let name = below.split('/').next().unwrap_or(below);
        let matches = |entry: &str| match entry.strip_suffix('*') {
            Some(start) => name.starts_with(start),
            None => name == entry,
        };
        if entries.split(' ').any(matches) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_every_linux_are_reported() {
        for path in [
            "/proc/N/pagemap",
            "/proc/sys/fs/inotify/max_user_watches",
            "/proc/sys/kernel/shmmax",
            "/sys/class",
            "/sys/devices/system/cpu/cpuN/cache/index0/size",
        ] {
            assert!(exists_on_linux(path), "{path}");
        }
    }

    #[test]
    fn files_of_other_systems_and_of_optional_features_are_not_reported() {
        for path in [
            // WSL, Google's own kernels, Ubuntu, Solaris, FreeBSD, Xen and OpenVZ.
            "/proc/sys/fs/binfmt_misc/WSLInterop",
            "/sys/devices/system/cpu/cpuN/tsc_freq_khz",
            "/proc/version_signature",
            "/proc/N/psinfo",
            "/proc/curproc/file",
            "/proc/xen/capabilities",
            "/proc/vz",
            "/proc/N/cgroup",
            "/sys/kernel/mm/transparent_hugepage/enabled",
        ] {
            assert!(!exists_on_linux(path), "{path}");
        }
    }
}
