//! The host's files as all runs of one command see them, and how the host has changed since.
//!
//! The first answer about a path is final: its kind, its size, and the names in a directory. So an
//! editor's swap file or an unrelated package changes no run, whichever worker executes it.
//!
//! Contents are not kept, because programs map gigabytes. If they change, a run could mix two
//! builds. The view is then *invalid*, and no later run may have a verdict.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "workers share the view, and the real time never reaches a program"
)]
#![cfg_attr(not(native), expect(dead_code, reason = "no program can look at a file"))]

mod entry;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use protosim_kernel::Permissions;
use protosim_kernel::platform::HostFile;

use self::entry::{Entry, Version, list};
use crate::Options;

/// The pause between two optional checks, as a multiple of the time that one takes.
const PAUSE_FACTOR: u32 = 200;

/// How the host differs from a [`HostView`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ViewChanges {
    /// The paths whose changes may have reached a run. With any, the view is invalid.
    pub exposed: Vec<String>,
    /// The paths that programs still see as they were.
    pub hidden: Vec<String>,
    /// Grows if a new process might have seen other files between two checks, even briefly.
    pub count: u64,
    /// Whether a file has been written since it was first looked at, as a growing log is.
    pub has_newer_file: bool,
}

/// One view of the host's files, for any number of [hosts](crate::Host::with_view).
#[derive(Debug)]
pub struct HostView {
    options: Options,
    cache: Option<PathBuf>,
    created: SystemTime,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    entries: BTreeMap<String, Entry>,
    changes: ViewChanges,
    checked: Instant,
    pause: Duration,
}

impl HostView {
    /// A view of the host as it is now. The simulator itself may still add files below `cache`.
    #[must_use]
    pub fn new(options: Options, cache: Option<PathBuf>) -> Self {
        let state = State {
            entries: BTreeMap::new(),
            changes: ViewChanges::default(),
            checked: Instant::now(),
            pause: Duration::ZERO,
        };
        let cache = cache.map(|path| path.canonicalize().unwrap_or(path));
        Self { options, cache, created: SystemTime::now(), state: Mutex::new(state) }
    }

    pub(crate) const fn options(&self) -> &Options {
        &self.options
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The kind and the size of a file. `None` if programs cannot see it.
    pub(crate) fn file(&self, path: &str) -> Option<HostFile> {
        self.entry(&mut self.state(), path).file.clone()
    }

    /// The owner and the mode of a file, which then become a part of the manifest.
    pub(crate) fn permissions(&self, path: &str) -> Option<Permissions> {
        let state = &mut self.state();
        let entry = self.entry(state, path);
        entry.shown_permissions = entry.permissions;
        entry.permissions
    }

    /// The sorted names in a directory.
    pub(crate) fn directory(&self, path: &str) -> Vec<String> {
        let state = &mut self.state();
        self.entry(state, path).names.get_or_insert_with(|| list(path, &self.options)).clone()
    }

    /// Call this before the contents of a file are read or mapped.
    pub(crate) fn depend_on(&self, path: &str) {
        let state = &mut self.state();
        let entry = self.entry(state, path);
        entry.is_read = true;
        // A file that is newer than the view may belong to an installation that is half done.
        if self.is_recent(path, entry.version) {
            add(&mut state.changes.exposed, path);
        }
    }

    /// Counts the modifications of a file that the simulator has read for itself.
    pub fn watch(&self, path: &str) {
        let mut state = self.state();
        state.entries.entry(path.to_owned()).or_insert_with(|| Entry::new(path, &self.options));
    }

    fn entry<'a>(&self, state: &'a mut State, path: &str) -> &'a mut Entry {
        if !state.entries.contains_key(path) {
            let mut entry = Entry::new(path, &self.options);
            if entry.version.is_none()
                && let Some((directory, name)) = path.rsplit_once('/')
            {
                let current = Version::of(directory);
                entry.may_be_rebuilding = self.is_recent(directory, current);
                if state.entries.get(directory).is_some_and(|old| old.has_lost(name, current)) {
                    add(&mut state.changes.exposed, path);
                }
            }
            state.entries.insert(path.to_owned(), entry);
        }
        let entry = state.entries.get_mut(path).expect("it was just put there");
        entry.is_seen = true;
        entry
    }

    /// Whether someone else has written this version since the view was created.
    fn is_recent(&self, path: &str, version: Option<Version>) -> bool {
        if self.cache.as_ref().is_some_and(|cache| Path::new(path).starts_with(cache)) {
            return false;
        }
        // A date in the future comes from an archive, or from another computer's clock.
        version.is_some_and(|version| version.was_written_in(self.created..SystemTime::now()))
    }

    /// Compares the view with the host. This takes one `stat` for each path.
    pub fn check(&self) {
        let State { entries, changes, checked, pause } = &mut *self.state();
        let began = Instant::now();
        for (path, entry) in entries {
            let current = Version::of(path);
            if current != entry.version && (entry.is_read || entry.may_be_rebuilding) {
                add(&mut changes.exposed, path);
            }
            changes.has_newer_file |= entry.is_regular() && current != entry.version;
            if entry.update(current) {
                changes.count += 1;
                if entry.is_outdated(path, &self.options) {
                    add(&mut changes.hidden, path);
                }
            }
        }
        *checked = Instant::now();
        *pause = (*checked - began) * PAUSE_FACTOR;
    }

    /// Whether another check would keep their total below half a percent of one core.
    #[must_use]
    pub fn is_check_due(&self) -> bool {
        let state = self.state();
        state.checked.elapsed() >= state.pause
    }

    /// The changes up to the last [`check`](Self::check).
    #[must_use]
    pub fn changes(&self) -> ViewChanges {
        self.state().changes.clone()
    }

    /// Describes each path that programs have looked at, for a comparison in a later command.
    ///
    /// A description has the kind and the size. If the contents were used too, a tab follows, and
    /// then a file's hash or a directory's names.
    #[must_use]
    pub fn manifest(&self) -> BTreeMap<String, String> {
        let mut state = self.state();
        let seen = state.entries.iter_mut().filter(|(_, entry)| entry.is_seen);
        seen.map(|(path, entry)| (path.clone(), entry.description(path))).collect()
    }

    /// Whether the host still has all that an earlier [`manifest`](Self::manifest) describes. This
    /// reads the files that were read then, and adds nothing to the view.
    #[must_use]
    pub fn matches(&self, manifest: &BTreeMap<String, String>) -> bool {
        manifest.iter().all(|(path, description)| Entry::matches(path, description, &self.options))
    }

    /// The paths that both this view and an earlier [`manifest`](Self::manifest) have, and on which
    /// they disagree.
    pub(crate) fn differences(&self, earlier: &BTreeMap<String, String>) -> Vec<String> {
        let mut paths = Vec::new();
        for (path, new) in self.manifest() {
            let Some(old) = earlier.get(&path) else { continue };
            if old.split('\t').zip(new.split('\t')).any(|(old, new)| old != new) {
                paths.push(path);
            }
        }
        paths
    }
}

/// Adds a path to a sorted list, unless it is there.
fn add(paths: &mut Vec<String>, path: &str) {
    if let Err(index) = paths.binary_search_by_key(&path, String::as_str) {
        paths.insert(index, path.to_owned());
    }
}

#[cfg(test)]
#[cfg(native)]
mod tests {
    use std::fs;

    use super::*;

    /// A view of a directory that has the file `old`, and a function that completes a path in it.
    fn view() -> (HostView, impl Fn(&str) -> String) {
        let directory = tempfile::tempdir().unwrap();
        let path = move |name: &str| format!("{}{name}", directory.path().display());
        fs::write(path("/old"), "1").unwrap();
        (HostView::new(Options { shared: vec![path("")], ..Options::default() }, None), path)
    }

    #[test]
    fn growing_log_matters_only_once_it_is_read() {
        let (view, path) = view();
        let first = view.file(&path("/old"));
        fs::write(path("/old"), "12").unwrap();
        view.check();
        assert_eq!(view.file(&path("/old")), first);
        view.check();
        assert_eq!(
            view.changes(),
            ViewChanges { count: 1, has_newer_file: true, ..ViewChanges::default() }
        );

        view.depend_on(&path("/old"));
        view.check();
        assert_eq!(view.changes().exposed, [path("/old")]);
    }

    #[test]
    fn touch_changes_only_a_python_module_beside_bytecode() {
        let (view, path) = view();
        fs::create_dir(path("/__pycache__")).unwrap();
        fs::write(path("/shop.py"), "").unwrap();
        let later = HostView::new(view.options.clone(), None);
        for file in [path("/old"), path("/shop.py")] {
            view.file(&file);
            fs::File::open(&file).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
            later.file(&file);
        }
        assert_eq!(later.differences(&view.manifest()), [path("/shop.py")]);
    }

    #[test]
    fn manifest_matches_until_something_changes_that_a_program_has_seen() {
        let (view, path) = view();
        view.depend_on(&path("/old"));
        view.permissions(&path("/old"));
        view.file(&path("/missing"));
        let unlisted = view.manifest();
        view.directory(&path(""));
        assert!(view.matches(&view.manifest()));

        fs::write(path("/new"), "").unwrap();
        assert!(view.matches(&unlisted) && !view.matches(&view.manifest()));
        for (text, is_same) in [("2", false), ("1", true)] {
            fs::write(path("/old"), text).unwrap();
            assert_eq!(view.matches(&unlisted), is_same);
        }
        fs::write(path("/missing"), "").unwrap();
        assert!(!view.matches(&unlisted));
    }

    #[test]
    fn new_hard_link_is_no_change() {
        let (view, path) = view();
        view.depend_on(&path("/old"));
        fs::hard_link(path("/old"), path("/link")).unwrap();
        view.check();
        assert_eq!(view.changes(), ViewChanges::default());
    }

    #[test]
    fn changes_before_the_first_use_of_a_file_are_noticed() {
        let (view, path) = view();
        view.directory(&path(""));
        fs::rename(path("/old"), path("/new")).unwrap();
        // The file system's own clock may lag by a tick.
        for name in ["", "/new"] {
            fs::File::open(path(name)).unwrap().set_modified(SystemTime::now()).unwrap();
        }
        view.file(&path("/old"));
        view.depend_on(&path("/new"));
        assert_eq!(view.changes().exposed, [path("/new"), path("/old")]);
    }
}
