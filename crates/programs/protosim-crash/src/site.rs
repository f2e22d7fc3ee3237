//! Tells which moments of a run are alike.
//!
//! A storage engine makes the same few calls for each commit, and a few others for each checkpoint
//! or compaction. The *site* of a moment is the kind of its call, and of the calls before and after
//! it. Faults at the same site usually do the same harm.

use protosim_kernel::{CrashPoint, FileChange};
use xxhash_rust::xxh3::xxh3_64;

/// The site of each moment, from the start to the exit.
pub(crate) fn sites(points: &[CrashPoint]) -> Vec<u64> {
    const START: u64 = 0;
    const EXIT: u64 = 1;

    let mut kinds = vec![START, START];
    kinds.extend(points.iter().map(kind));
    kinds.extend([EXIT, EXIT]);
    let hash = |calls: &[u64]| {
        let bytes: Vec<_> = calls.iter().flat_map(|kind| kind.to_le_bytes()).collect();
        xxh3_64(&bytes)
    };
    kinds.windows(3).map(hash).collect()
}

/// A hash that is equal for the same call on files with similar names.
pub(crate) fn kind(point: &CrashPoint) -> u64 {
    let (change, other) = match &point.change {
        FileChange::Create => ("create", ""),
        FileChange::Write(_) => ("write", ""),
        FileChange::Resize(_) => ("resize", ""),
        FileChange::Link(other) => ("link", other.as_str()),
        FileChange::Rename(other) => ("rename", other.as_str()),
        FileChange::Remove(other) => ("remove", other.as_str()),
        FileChange::Sync => ("sync", ""),
        FileChange::Output => ("output", ""),
    };
    let words = [point.syscall.name(), change, &pattern(&point.path), &pattern(other)];
    xxh3_64(words.join("\0").as_bytes())
}

/// A path with `#` for its counters and random IDs, such as `wal#/#.log` for `wal2/3fa9.log`.
pub(crate) fn pattern(path: &str) -> String {
    let mut pattern = String::new();
    for piece in path.split_inclusive(|letter: char| !letter.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|letter: char| !letter.is_ascii_alphanumeric());
        let stem = word.trim_end_matches(|letter: char| letter.is_ascii_digit());
        if stem.contains(|letter: char| letter.is_ascii_digit()) {
            pattern.push('#');
        } else {
            pattern += stem;
            if stem != word {
                pattern.push('#');
            }
        }
        pattern += &piece[word.len()..];
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::points;

    #[test]
    fn pattern_hides_counters_and_random_ids() {
        assert_eq!(pattern("/db/wal2/000012.log"), "/db/wal#/#.log");
        assert_eq!(pattern("tmp_3fa9c.é1"), "tmp_#.é#");
    }

    #[test]
    fn commits_share_their_sites_unless_their_neighbours_differ() {
        let sites =
            sites(&points(&("write f1, sync f1, ".repeat(2) + "write f2, sync f2, remove g")));
        assert_eq!(sites.len(), 9);
        assert_eq!((sites[2], sites[3]), (sites[4], sites[5]));
        assert_ne!(sites[1], sites[3], "the first write");
        assert_ne!(sites[6], sites[4], "the sync before the removal");
    }
}
