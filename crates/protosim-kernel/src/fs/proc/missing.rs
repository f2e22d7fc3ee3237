//! Reports the files of `/proc` and `/sys` that a program has looked for, but that are not
//! simulated.
//!
//! The program only gets `ENOENT`, and may then behave differently than on Linux. So path
//! resolution calls [`report`], and the user sees the path as an unsupported feature.

use crate::kernel::Kernel;

/// Prefixes of paths that can be missing on real Linux too, with `N` for any number. Runtimes probe
/// for them at each start, so they are not reported.
const ABSENT: &[&str] = &[
    // Control groups and namespaces.
    "/proc/N/cgroup",
    "/proc/N/cpuset",
    "/proc/N/uid_map",
    "/proc/cgroups",
    "/sys/fs/cgroup",
    // Security modules.
    "/proc/N/attr",
    "/proc/N/loginuid",
    "/proc/sys/crypto",
    "/sys/fs/selinux",
    // What a hypervisor hides of a CPU.
    "/sys/devices/system/cpu/cpuN/cpufreq",
    "/sys/devices/system/cpu/cpuN/microcode",
    "/sys/devices/system/cpu/cpufreq",
    // Huge pages and NUMA.
    "/proc/N/numa_maps",
    "/sys/devices/system/node",
    "/sys/kernel/mm",
    // Core dumps.
    "/proc/N/coredump_filter",
    // Files of other systems and distributions.
    "/proc/N/ctty",
    "/proc/config.gz",
    "/proc/version_signature",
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
    let is_of_zombie = ["/proc/N/cwd", "/proc/N/exe", "/proc/N/root"].contains(&&*path);
    if !is_of_zombie && !ABSENT.iter().any(|start| path.starts_with(start)) {
        kernel.unsupported(path);
    }
}
