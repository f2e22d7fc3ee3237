//! Decides how much memory the files and the output of one run may occupy.
//!
//! A simulated disk is kept in the host's memory, and each parallel run has disks of its own.

use std::fs;
use std::path::Path;

/// The variable that replaces the default limit.
const VARIABLE: &str = "PROTOSIM_FILES_MIB";

/// The largest default. A worker's heap has 16 GiB, for its run and for its snapshots.
const DEFAULT_MAX: u64 = 8 << 30;

/// The value of `PROTOSIM_FILES_MIB` is not valid.
#[derive(Debug, thiserror::Error)]
#[error("{VARIABLE} has the invalid value `{0}`. Set it to a number of MiB, such as 2048")]
pub struct InvalidFilesLimit(String);

/// The value for [`Options::files_limit`](crate::Options::files_limit), if `jobs` runs share this
/// computer.
///
/// # Errors
///
/// If `PROTOSIM_FILES_MIB` is neither empty nor a positive number.
pub fn files_limit(jobs: usize) -> Result<u64, InvalidFilesLimit> {
    let value = std::env::var_os(VARIABLE).unwrap_or_default();
    if value.is_empty() {
        return Ok(share(usable_memory(Path::new("/")), jobs));
    }
    let value = value.to_string_lossy();
    match value.trim().parse::<u32>() {
        Ok(mib @ 1..) => Ok(u64::from(mib) << 20),
        Ok(0) | Err(_) => Err(InvalidFilesLimit(value.into_owned())),
    }
}

/// Half of the memory is left to the programs. A single job counts as two, because it keeps
/// snapshots beside its run.
fn share(memory: Option<u64>, jobs: usize) -> u64 {
    (memory.unwrap_or(u64::MAX) / 2 / jobs.max(2) as u64).min(DEFAULT_MAX)
}

/// The computer's memory, or the lowest limit of a control group that this process is in.
fn usable_memory(root: &Path) -> Option<u64> {
    let read = |path: &Path| fs::read_to_string(root.join(path)).unwrap_or_default();
    let total = read("proc/meminfo".as_ref()).lines().find_map(|line| {
        let kib = line.strip_prefix("MemTotal:")?.strip_suffix("kB")?.trim();
        kib.parse::<u64>().ok().map(|kib| kib << 10)
    });

    let mut limits = Vec::from_iter(total);
    for line in read("proc/self/cgroup".as_ref()).lines() {
        // `cgroups(7)`: a line has a number, the controllers, and a path. Version 2 names none.
        let (mount, file, group) = match Vec::from_iter(line.splitn(3, ':'))[..] {
            [_, "", group] => ("sys/fs/cgroup", "memory.max", group),
            [_, "memory", group] => ("sys/fs/cgroup/memory", "memory.limit_in_bytes", group),
            _ => continue,
        };
        // The limits of outer groups apply too. A container may see its own group as the root.
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            limits.extend(read(&Path::new(mount).join(group).join(file)).trim().parse::<u64>());
        }
    }
    limits.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    fn memory_with(files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in [("proc/meminfo", "MemTotal:   16777216 kB\n")].iter().chain(files) {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        usable_memory(root.path())
    }

    #[test]
    fn the_lowest_limit_of_a_control_group_replaces_the_total() {
        assert_eq!(memory_with(&[]), Some(16 * GIB));

        let version_2 = [
            ("proc/self/cgroup", "0::/pod/job\n"),
            ("sys/fs/cgroup/pod/job/memory.max", "max\n"),
            ("sys/fs/cgroup/pod/memory.max", "2147483648\n"),
        ];
        assert_eq!(memory_with(&version_2), Some(2 * GIB));

        let version_1_in_a_container = [
            ("proc/self/cgroup", "5:cpu:/docker/1\n4:memory:/docker/1\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "1073741824\n"),
        ];
        assert_eq!(memory_with(&version_1_in_a_container), Some(GIB));
    }

    #[test]
    fn the_jobs_share_half_of_the_memory() {
        assert_eq!([1, 2, 8].map(|jobs| share(Some(16 * GIB), jobs)), [4 * GIB, 4 * GIB, GIB]);
        assert_eq!(share(Some(512 * GIB), 2), DEFAULT_MAX);
    }
}
