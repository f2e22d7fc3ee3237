//! Guesses which tests concern the code that has changed.
//!
//! Git says which files a branch has changed. A test concerns such a file if it is in that file, or if
//! the file's name occurs in the test's own file or name, as `pool` does in `from app.pool import Pool`
//! and in `pool::tests::closes`. A wrong guess only shifts some time between tests.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The branches against which a change is usually made.
const MAIN_BRANCHES: [&str; 3] = ["origin/HEAD", "origin/main", "origin/master"];

/// The directory of such a file says more than its own name.
const GENERIC_NAMES: [&str; 6] = ["__init__", "index", "lib", "main", "mod", "conftest"];

/// The extensions of source files.
const EXTENSIONS: &str = "c cc cjs cpp go h hpp java js jsx kt mjs py rs scala ts tsx";

#[derive(Debug)]
struct ChangedFile {
    path: PathBuf,
    /// The [word](words) by which other code refers to the file.
    name: String,
    hash: u64,
}

/// The file of a test.
#[derive(Debug)]
struct TestFile {
    hash: u64,
    /// Empty for an executable, which has the names of all its code.
    words: BTreeSet<String>,
}

/// The code that one test concerns.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Source {
    /// A hash of the test's file, and of the changed files that it concerns.
    pub(crate) hash: Option<u64>,
    /// Whether there is such a file.
    pub(crate) is_changed: bool,
    /// Whether the test's file is an executable, which changes along with any of its code.
    pub(crate) is_compiled: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Changes {
    files: Vec<ChangedFile>,
    test_files: BTreeMap<String, Option<TestFile>>,
}

impl Changes {
    /// The changes since the branch has left the main one, or else those of the last commit. There are
    /// none outside of a Git repository.
    pub(crate) fn of_current_directory() -> Self {
        let fork = MAIN_BRANCHES.iter().find_map(|branch| git(&["merge-base", "HEAD", branch]));
        let bases = [fork.as_deref().map_or("HEAD", str::trim), "HEAD~1"];
        // Unlike `git diff`, this never writes the index. `-G.` leaves out files that were only touched.
        let diff = |base| git(&["diff-index", "--name-only", "--relative", "-z", "-G.", base]);
        let names = bases.into_iter().filter_map(diff).find(|names| !names.is_empty());
        Self::of(names.unwrap_or_default().split('\0').map(Path::new))
    }

    fn of<'a>(paths: impl Iterator<Item = &'a Path>) -> Self {
        Self { files: paths.filter_map(changed_file).collect(), test_files: BTreeMap::new() }
    }

    /// The source of the test with this name, which is in this `file`.
    pub(crate) fn source_of(&mut self, test: &str, file: Option<&str>) -> Source {
        let own = file.and_then(|path| {
            self.test_files.entry(path.to_owned()).or_insert_with(|| test_file(path)).as_ref()
        });
        let words_of_name = words(test);
        let is_compiled = own.is_some_and(|own| own.words.is_empty());
        let mut source = Source { hash: own.map(|own| own.hash), is_changed: false, is_compiled };
        for changed in &self.files {
            if file.is_some_and(|path| Path::new(path).ends_with(&changed.path))
                || words_of_name.contains(&changed.name)
                || own.is_some_and(|own| own.words.contains(&changed.name))
            {
                let so_far = source.hash.unwrap_or_default();
                source.hash = Some(xxh3_64_with_seed(&changed.hash.to_le_bytes(), so_far));
                source.is_changed = true;
            }
        }
        source
    }
}

/// The output of a Git command, if it succeeds.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).stderr(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// `None` unless it is a source file that still exists.
fn changed_file(path: &Path) -> Option<ChangedFile> {
    let extension = path.extension()?;
    EXTENSIONS.split(' ').find(|known| extension == *known)?;
    let mut name = path.file_stem()?.to_str()?;
    if GENERIC_NAMES.contains(&name) {
        name = path.parent()?.file_name()?.to_str()?;
    }
    let name = name.to_lowercase().replace(['_', '-'], "");
    Some(ChangedFile { path: path.to_owned(), name, hash: xxh3_64(&fs::read(path).ok()?) })
}

fn test_file(path: &str) -> Option<TestFile> {
    let bytes = fs::read(path).ok()?;
    let words = str::from_utf8(&bytes).map(words).unwrap_or_default();
    Some(TestFile { hash: xxh3_64(&bytes), words })
}

/// The identifiers in a text, in a form in which `WorkerPool`, `worker_pool` and `TestWorkerPool`
/// are equal.
fn words(text: &str) -> BTreeSet<String> {
    let identifiers =
        text.split(|letter: char| !letter.is_alphanumeric() && letter != '_' && letter != '-');
    let normalize = |identifier: &str| {
        let word = identifier.to_lowercase().replace(['_', '-'], "");
        word.trim_start_matches("test").trim_end_matches("test").to_owned()
    };
    identifiers.map(normalize).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_concerns_the_changed_files_that_it_names() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = directory.path().join(name);
            fs::write(&path, text).unwrap();
            path
        };
        let importer = write("test_a.py", "from app.worker_pool import start");
        let bystander = write("test_b.py", "from app.pool import notes");
        let changed = [write("worker_pool.py", "old"), write("notes.md", "")];
        let source = |test: &str, file: Option<&Path>| {
            let mut changes = Changes::of(changed.iter().map(PathBuf::as_path));
            changes.source_of(test, file.and_then(Path::to_str))
        };

        assert!(source("test_starts", Some(&importer)).is_changed);
        assert!(!source("test_starts", Some(&bystander)).is_changed);
        assert!(source("TestWorkerPool/closed", None).is_changed);
        assert!(source("app.WorkerPoolTest#closes", None).is_changed);

        let before = source("test_starts", Some(&importer));
        write("worker_pool.py", "new");
        assert_ne!(source("test_starts", Some(&importer)), before);
    }
}
