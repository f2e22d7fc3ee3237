//! Reports the files of `/proc` and `/sys` that a program has looked for in vain.

use crate::kernel::Kernel;

/// The beginnings of paths whose absence is true to Linux, with `N` for any number. Runtimes probe
/// for them at each start.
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
    // Processes, threads, descriptors, terminals and CPUs are all there.
    if is_number(names[0].trim_start_matches("cpu")) || directory.starts_with("/dev") {
        return;
    }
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
