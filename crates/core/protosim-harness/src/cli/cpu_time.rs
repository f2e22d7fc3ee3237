//! The CPU time of this command, including that of the programs that it simulates.

/// User and system time in nanoseconds. `None` where the system does not report it.
#[cfg(unix)]
pub(super) fn cpu_ns() -> Option<u64> {
    use nix::sys::resource::{UsageWho, getrusage};
    use nix::sys::time::TimeValLike as _;

    let used = nix::time::clock_gettime(nix::time::ClockId::CLOCK_PROCESS_CPUTIME_ID).ok()?;
    let children = getrusage(UsageWho::RUSAGE_CHILDREN).ok()?;
    let children = (children.user_time() + children.system_time()).num_nanoseconds();
    u64::try_from(used.num_nanoseconds() + children).ok()
}

#[cfg(not(unix))]
pub(super) fn cpu_ns() -> Option<u64> {
    None
}

/// The time that [`cpu_ns`] lacks, because Linux adds a child only when it has been reaped. The
/// processes of a snapshot live until the end, and have done most of the work of its boot.
pub(super) fn unreaped_cpu_ns() -> u64 {
    let time_of = |pid: &str| {
        let statistics = std::fs::read_to_string(format!("/proc/{pid}/schedstat")).ok()?;
        statistics.split(' ').next()?.parse::<u64>().ok()
    };
    let mut total = 0;
    for thread in crate::search::artefacts::entries("/proc/self/task".as_ref()) {
        let children = std::fs::read_to_string(thread.join("children")).unwrap_or_default();
        total += children.split_whitespace().filter_map(time_of).sum::<u64>();
    }
    total
}
