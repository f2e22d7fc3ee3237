//! Collects the names of a project's source files, functions, classes and tests.
//!
//! The value of a variable often contains such a name by chance: a branch `fix/test_pool` is named
//! after `test_pool.py`, and a CI job `integration` after its directory. Hiding that text as a
//! secret would rename the tests, and with them their seeds, signatures and history.
//!
//! Only declarations and the titles of tests count, so a password in a value or a comment stays
//! hidden. A name that this module misses is redacted like a real secret, and its test is still
//! searched.

use std::collections::VecDeque;
use std::fs::{self, DirEntry};
use std::path::{Path, PathBuf};

use protosim_config::FOREIGN_DIRECTORIES;

/// The extensions of the languages whose tests have names.
const EXTENSIONS: &str = "c cc cjs cpp cts cxx go java js jsx kt mjs mts py rs ts tsx";

/// The next word after one of these is a name.
const KEYWORDS: [&str; 8] = ["class", "def", "fn", "fun", "func", "function", "mod", "void"];

/// Only these words may precede a keyword. In other lines, such as prose, it declares nothing.
const MODIFIERS: &str =
    "abstract async default export final internal private protected pub public static suspend";

/// The first argument of these functions of JavaScript and Go is the title of a test or a group.
const TITLED_CALLS: [&str; 6] = ["context", "describe", "it", "suite", "t.Run", "test"];

/// GoogleTest's macros, whose arguments are names.
const TEST_MACROS: [&str; 4] = ["TEST", "TEST_F", "TEST_P", "TYPED_TEST"];

/// The working directory may be a whole home directory, so the walk ends after this many entries.
const MAX_ENTRIES: usize = 50_000;

/// The walk reads no more source code than this. Beyond that, it only collects paths.
const MAX_BYTES: u64 = 32 << 20;

/// The names below a directory, one on each line. Unreadable files are left out.
pub(super) fn of_project(root: &Path) -> String {
    let mut names = String::new();
    let mut bytes_left = MAX_BYTES;
    for file in source_files(root) {
        names += &file.strip_prefix(root).unwrap_or(&file).to_string_lossy();
        names.push('\n');
        let size = fs::metadata(&file).map_or(0, |metadata| metadata.len());
        if size > bytes_left {
            continue;
        }
        bytes_left -= size;
        for name in
            protosim_files::read_text(&file).unwrap_or_default().lines().filter_map(declared_in)
        {
            names += name;
            names.push('\n');
        }
    }
    names
}

/// The source files below a directory, in the same order on every computer. Links are not followed.
fn source_files(root: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut directories = VecDeque::from([root.to_owned()]);
    let mut entries_seen = 0;
    while entries_seen < MAX_ENTRIES
        && let Some(directory) = directories.pop_front()
    {
        let Ok(entries) = fs::read_dir(directory) else { continue };
        let mut entries = Vec::from_iter(entries.flatten());
        entries.sort_by_cached_key(DirEntry::file_name);
        entries_seen += entries.len();
        for entry in entries {
            let Ok(kind) = entry.file_type() else { continue };
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with('.') || FOREIGN_DIRECTORIES.contains(&name.as_str()) {
                continue;
            }
            if kind.is_dir() {
                directories.push_back(entry.path());
            } else if kind.is_file()
                && let Some((_, extension)) = name.rsplit_once('.')
                && EXTENSIONS.split(' ').any(|known| known == extension)
            {
                files.push(entry.path());
            }
        }
    }
    files
}

/// The name that a line of source code declares, if any.
fn declared_in(line: &str) -> Option<&str> {
    let line = line.trim_start();
    let is_in_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    // The head ends before any value, argument or comment.
    let end = line.find(|letter| !is_in_name(letter) && letter != ' ' && letter != '.');
    let (head, rest) = line.split_at(end.unwrap_or(line.len()));

    if let Some(arguments) = rest.strip_prefix('(') {
        // `it.only` is also a test, but `test.each` takes data instead of a title.
        let function = head.trim_end_matches(".only").trim_end_matches(".skip");
        if TITLED_CALLS.contains(&function) {
            let title = arguments.strip_prefix(['"', '\'', '`'])?;
            return Some(title.split_once(&arguments[..1])?.0);
        }
        if TEST_MACROS.contains(&head) {
            return Some(arguments.split_once(')')?.0);
        }
    }
    let mut words =
        head.split(' ').skip_while(|word| MODIFIERS.split(' ').any(|known| known == *word));
    let keyword = words.next()?;
    if KEYWORDS.contains(&keyword) { words.next() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declarations_of_each_language_have_a_name() {
        for (line, name) in [
            ("    async def test_reuse(self, password='swordfish'):", "test_reuse"),
            ("class PoolTest(unittest.TestCase):", "PoolTest"),
            ("pub async fn reuses_connections() {", "reuses_connections"),
            ("func TestReuse(t *testing.T) {", "TestReuse"),
            ("  public void reusesConnections() {", "reusesConnections"),
            ("TEST_F(Pool, Reuses) {", "Pool, Reuses"),
            (r#"  it.only("doesn't leak", () => login("swordfish"));"#, "doesn't leak"),
        ] {
            assert_eq!(declared_in(line), Some(name));
        }
    }

    #[test]
    fn values_and_comments_are_not_names() {
        for line in [
            "PASSWORD = 'swordfish'",
            "# def swordfish",
            "    the default class swordfish",
            "login('class swordfish')",
            "pattern.test('swordfish')",
            "test.each(['swordfish'])",
        ] {
            assert_eq!(declared_in(line), None, "{line}");
        }
    }
}
