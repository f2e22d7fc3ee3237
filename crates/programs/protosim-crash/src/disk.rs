//! The files of a machine, as their differences from the state before the command.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use protosim_engine::format::counted;
use protosim_kernel::{Contents, Difference, Machine};

use crate::fingerprint::Fingerprint;
use crate::scope::{Role, Scope};

#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    /// The paths with data that have changed.
    pub(crate) changes: BTreeMap<String, Difference>,
    /// All new paths, including temporary ones.
    pub(crate) created: BTreeSet<String>,
    /// All that has changed.
    pub(crate) all: Rc<Fingerprint>,
    /// The changes that no fault damages: those of paths without data, and of permissions.
    pub(crate) others: Arc<Fingerprint>,
    /// Disks with the same hash get the same verdict, unless it has depended on `others`. It is zero
    /// if nothing has changed.
    pub(crate) hash: u128,
    /// The part of that hash that covers temporary files.
    pub(crate) scratch_hash: u128,
}

impl Disk {
    pub(crate) fn of(machine: &mut Machine, baseline: &mut Machine, scope: &Scope) -> Self {
        Self::from_differences(machine.fork().differences(baseline), scope)
    }

    pub(crate) fn from_differences(differences: Vec<Difference>, scope: &Scope) -> Self {
        let mut disk = Self::default();
        let mut all = Fingerprint::default();
        let mut others = Fingerprint::default();
        for mut difference in differences {
            let role = scope.role(&difference.path);
            let digest = difference.digest();
            let attributes = u128::from(difference.attributes.unwrap_or(0));
            let modified = u128::from(difference.modified.unwrap_or(0)) << 64;
            all.add(&difference, digest ^ attributes ^ modified);
            let has_new_contents = difference.before != difference.after;
            if role != Role::Data && has_new_contents {
                others.add(&difference, digest ^ attributes);
            } else if difference.attributes.is_some() {
                others.add(&difference, attributes);
            }
            if !has_new_contents {
                continue;
            }

            if difference.before.is_none() && role != Role::Ignored {
                disk.created.insert(difference.path.clone());
            }
            match role {
                Role::Data => {
                    disk.hash ^= digest;
                    disk.changes.insert(difference.path.clone(), difference);
                }
                Role::Temporary => {
                    // A PID file may be empty or complete. Other contents do not count.
                    difference.after.take_if(|after| size(after) > 0);
                    disk.scratch_hash ^= difference.digest();
                }
                Role::Ignored => {}
            }
        }
        disk.all = Rc::new(all);
        disk.others = Arc::new(others);
        disk.hash ^= disk.scratch_hash;
        disk
    }

    /// A file that is removed although its successor in `new`, such as a compressed or moved copy,
    /// is incomplete. The two have the same name up to the first dot.
    pub(crate) fn lost_original(&self, new: &Self) -> Option<&str> {
        let incomplete = new
            .changes
            .values()
            .filter(|file| file.before.is_none() && self.at(file) != file.after.as_ref());
        let prefixes: BTreeSet<_> =
            incomplete.map(|file| Path::new(&file.path).file_prefix()).collect();
        let lost = self.changes.values().find(|file| {
            matches!((&file.before, &file.after), (Some(Contents::File(_)), None))
                && prefixes.contains(&Path::new(&file.path).file_prefix())
                && self.changes.values().all(|other| other.after != file.before)
        })?;
        Some(&lost.path)
    }

    /// What this disk has at the path of another disk's `change`.
    pub(crate) fn at<'a>(&'a self, change: &'a Difference) -> Option<&'a Contents> {
        self.changes.get(&change.path).map_or(change.before.as_ref(), |own| own.after.as_ref())
    }
}

const fn size(contents: &Contents) -> u64 {
    if let Contents::File(image) = contents { image.size() } else { 0 }
}

/// Whether `found` can be a third result of a command that has produced `one` and `other`, which
/// differ in timestamps or random bytes. Truncated and zeroed files cannot.
pub(crate) fn resembles(found: &Contents, one: &Contents, other: &Contents) -> bool {
    let (Contents::File(found), Contents::File(one), Contents::File(other)) = (found, one, other)
    else {
        return std::mem::discriminant(found) == std::mem::discriminant(one);
    };
    // A full disk cuts a file at the end of a block.
    if found.size() < one.size().min(other.size()) && found.size().is_multiple_of(4096) {
        return false;
    }
    let [found, one, other] = [found, one, other].map(protosim_kernel::Image::nonzero_bytes);
    let tolerance = 2 * one.abs_diff(other) + one / 16 + 8;
    found > 0 && found + tolerance >= one.min(other)
}

/// A few words about contents, such as `12 bytes`.
pub(crate) fn describe(contents: Option<&Contents>) -> String {
    match contents {
        None => "missing".to_owned(),
        Some(Contents::File(image)) if image.size() == 0 => "empty".to_owned(),
        Some(Contents::File(image)) if image.nonzero_bytes() == 0 => {
            counted(image.size(), "zero byte")
        }
        Some(Contents::File(image)) => counted(image.size(), "byte"),
        Some(Contents::Directory) => "a directory".to_owned(),
        Some(Contents::Link(target)) => format!("a link to {target}"),
        Some(Contents::Special) => "a special file".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{absolute, disk, file};

    #[test]
    fn hash_covers_the_contents_of_data_but_only_the_emptiness_of_temporary_files() {
        let hash = |path, contents| disk(&[(path, "-", contents)]).hash;
        assert_ne!(hash("f", "100"), hash("f", "200"));
        assert_eq!(hash("/tmp/pid", "100"), hash("/tmp/pid", "200"));
        assert_ne!(hash("/tmp/pid", "100"), hash("/tmp/pid", ""));
        assert_ne!(hash("/tmp/pid", "100"), disk(&[]).hash);
    }

    #[test]
    fn original_is_lost_if_it_is_gone_and_no_complete_copy_exists() {
        let removed = ("f.txt", "text", "-");
        let new = disk(&[removed, ("f.txt.gz", "-", "zip")]);
        let empty_copy = ("f.txt.gz", "-", "");
        assert_eq!(disk(&[removed, empty_copy]).lost_original(&new), Some(&*absolute("f.txt")));
        assert_eq!(new.lost_original(&new), None);
        assert_eq!(disk(&[empty_copy]).lost_original(&new), None);
        assert_eq!(disk(&[removed, ("backup", "-", "text")]).lost_original(&new), None);
    }

    #[test]
    fn varying_file_may_have_other_bytes_but_must_not_be_truncated_or_zeroed() {
        let one = file(&"a".repeat(4100));
        let other = file(&"b".repeat(4102));
        let is_plausible =
            |letter: &str, size| resembles(&file(&letter.repeat(size)), &one, &other);
        assert!(is_plausible("c", 4098));
        assert!(!is_plausible("c", 4096), "a full disk cuts a file at the end of a block");
        assert!(!is_plausible("c", 2000));
        assert!(!is_plausible("\0", 4100));
    }
}
