//! Remembers the paths that programs have missed outside the host's visible directories.
//!
//! If the host has such a path, the test has probably forgotten to make it visible.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::tree::Ino;
use crate::kernel::Kernel;

/// A program that keeps inventing names must not fill the memory.
const MISSES_MAX: usize = 500;

/// A machine has its own version of these directories, whatever the host has.
const OWN: [&str; 8] = ["/data", "/dev", "/etc", "/home/user", "/proc", "/run", "/sys", "/var/run"];

/// The forks of a machine share the set until one of them adds to it.
pub(super) type Misses = Rc<BTreeSet<String>>;

/// Takes a lookup of `names` below a directory of the machine, which lacks the first of them.
pub(super) fn note<'a>(kernel: &mut Kernel, directory: Ino, names: impl Iterator<Item = &'a [u8]>) {
    let fs = &mut kernel.fs;
    if fs.misses.len() >= MISSES_MAX || fs.tree.get(directory).is_none_or(|own| own.links == 0) {
        return;
    }
    let mut path = String::from_utf8_lossy(&fs.tree.path(directory)).into_owned();
    path.truncate(path.trim_end_matches('/').len());
    for name in names {
        path.push('/');
        path += &String::from_utf8_lossy(name);
    }
    let is_below = |own: &&str| std::path::Path::new(&path).starts_with(own);
    if !OWN.iter().any(is_below) && !fs.misses.contains(&path) {
        Rc::make_mut(&mut fs.misses).insert(path);
    }
}

impl super::FileSystem {
    pub(crate) fn missed_paths(&self) -> impl Iterator<Item = &str> {
        self.misses.iter().map(String::as_str)
    }
}
