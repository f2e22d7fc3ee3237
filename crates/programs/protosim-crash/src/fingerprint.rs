//! A summary of a disk that is enough to tell where it differs from another one, and whether a
//! program could have noticed.

use std::collections::BTreeMap;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;

use protosim_kernel::{Contents, Difference, Lookups};

/// What the listing of a directory shows about a name. `None` if it does not exist.
type FileType = Option<Discriminant<Contents>>;

#[derive(Clone, Copy, Debug)]
struct Entry {
    digest: u128,
    before: FileType,
    after: FileType,
}

/// A hash for each path that has changed since before the command.
#[derive(Debug, Default)]
pub(crate) struct Fingerprint {
    entries: BTreeMap<String, Entry>,
}

/// A path at which two disks differ.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Mismatch<'a> {
    pub(crate) path: &'a str,
    /// Whether the listing of its directory differs too.
    in_listing: bool,
}

impl Fingerprint {
    pub(crate) fn add(&mut self, change: &Difference, digest: u128) {
        let [before, after] =
            [&change.before, &change.after].map(|contents| contents.as_ref().map(discriminant));
        self.entries.insert(change.path.clone(), Entry { digest, before, after });
    }

    /// The paths at which the two disks differ, in order.
    pub(crate) fn mismatches<'a>(&'a self, other: &'a Self) -> Vec<Mismatch<'a>> {
        let mut mismatches = Vec::new();
        for (path, own) in &self.entries {
            let in_listing = match other.entries.get(path) {
                Some(theirs) if theirs.digest == own.digest => continue,
                Some(theirs) => theirs.after != own.after,
                None => own.before != own.after,
            };
            mismatches.push(Mismatch { path, in_listing });
        }
        for (path, theirs) in &other.entries {
            if !self.entries.contains_key(path) {
                mismatches.push(Mismatch { path, in_listing: theirs.before != theirs.after });
            }
        }
        mismatches.sort_by_key(|mismatch| mismatch.path);
        mismatches
    }
}

/// The first turn in which a run with these lookups could have noticed one of the mismatches.
pub(crate) fn first_notice(lookups: &Lookups, mismatches: &[Mismatch<'_>]) -> Option<u64> {
    let first_use = |at: &Mismatch<'_>| lookups.first_use(at.path, at.in_listing);
    mismatches.iter().filter_map(first_use).min()
}

/// As [`first_notice`], if no listing of a directory could show them.
pub(crate) fn first_lookup(lookups: &Lookups, mismatches: &[Mismatch<'_>]) -> Option<u64> {
    mismatches.iter().filter_map(|at| lookups.first_use(at.path, false)).min()
}

/// What a result depends on besides the data: the ignored and temporary files that were looked at,
/// and the permissions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inputs {
    /// The fingerprint of the ignored and temporary files on the disk that the result is for.
    pub(crate) others: Arc<Fingerprint>,
    /// One for each run of `--state` or `--recover` behind the result.
    pub(crate) lookups: Vec<Arc<Lookups>>,
}

impl Inputs {
    /// Whether those runs would have seen the same on a disk with these `others`.
    pub(crate) fn are_equal_in(&self, others: &Fingerprint) -> bool {
        let mismatches = self.others.mismatches(others);
        self.lookups.iter().all(|lookups| first_notice(lookups, &mismatches).is_none())
    }
}

#[cfg(test)]
mod tests {
    use crate::test_support::{disk, scope};

    #[test]
    fn listing_differs_only_if_a_name_comes_or_goes() {
        let one = disk(&[("a", "-", "1"), ("b", "-", "1"), ("c", "0", "1"), ("e", "-", "1")]);
        let other = disk(&[("a", "-", "1"), ("b", "-", "2"), ("d", "0", "-")]);
        let found: Vec<_> = (one.all.mismatches(&other.all).iter())
            .map(|mismatch| (scope().short(mismatch.path), mismatch.in_listing))
            .collect();
        assert_eq!(found, [("b", false), ("c", false), ("d", true), ("e", true)]);
    }
}
