//! Decides which paths hold the user's data, and which are scratch space or caches.

use std::path::{Component, Path, PathBuf};

use protosim_kernel::Command;

const TEMPORARY: [&str; 4] = ["/tmp", "/var/tmp", "/run", "/dev"];

/// The file with the lines that the command has printed so far, and the variable that names it.
pub(crate) const OUTPUT_FILE: &str = "/run/protosim-output";
pub(crate) const OUTPUT_VARIABLE: &str = "PROTOSIM_OUTPUT";

/// The role of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Faults damage the path, and its contents are checked.
    Data,
    /// The path's existence matters, because it may be a lock that blocks a second try.
    Temporary,
    /// The path has no crash points, and matters only if `--state` or `--recover` looks at it.
    Ignored,
}

#[derive(Clone, Debug)]
pub(crate) struct Scope {
    /// The working directory.
    pub(crate) directory: String,
    home: Option<String>,
    /// Directories with their roles. The longest one that contains a path decides.
    roots: Vec<(String, Role)>,
}

impl Scope {
    /// `overlays` are the directories of the host, which hold data even below `/tmp`.
    pub(crate) fn new(command: &Command, overlays: &[String], ignored: &[PathBuf]) -> Self {
        let directory = command.directory.clone();
        let variable = |name: &str| {
            let (_, value) = command.environment.iter().find(|(key, _)| key == name)?;
            value.starts_with('/').then(|| absolute(&directory, Path::new(value)))
        };

        let mut roots: Vec<_> = overlays.iter().map(|path| (path.clone(), Role::Data)).collect();
        roots.extend(TEMPORARY.map(|path| (path.to_owned(), Role::Temporary)));
        roots.extend(variable("TMPDIR").map(|path| (path, Role::Temporary)));
        roots.extend(variable("XDG_CACHE_HOME").map(|path| (path, Role::Ignored)));
        roots.extend(variable("HOME").map(|path| (path, Role::Data)));
        // The `go` command counts each of its runs there.
        roots.extend(variable("HOME").map(|home| (home + "/.config/go/telemetry", Role::Ignored)));
        // npm writes a debug log for each of its runs.
        roots.extend(variable("HOME").map(|home| (home + "/.npm/_logs", Role::Ignored)));
        roots.push((directory.clone(), Role::Data));
        roots.push((OUTPUT_FILE.to_owned(), Role::Ignored));
        roots.extend(ignored.iter().map(|path| (absolute(&directory, path), Role::Ignored)));
        // The sort is stable, so the later one of two equal paths wins.
        roots.sort_by_key(|(path, _)| path.len());
        Self { home: variable("HOME"), directory, roots }
    }

    pub(crate) fn role(&self, path: &str) -> Role {
        let mut roots = self.roots.iter().rev();
        let found = roots.find_map(|(root, role)| Some((below(root, path)?, *role)));
        let (rest, role) = found.unwrap_or((path, Role::Data));
        if rest.split('/').any(is_cache) { Role::Ignored } else { role }
    }

    /// Whether a path is in the working directory.
    pub(crate) fn is_local(&self, path: &str) -> bool {
        below(&self.directory, path).is_some()
    }

    /// Whether a path is below a hidden name in the home, and not in the working directory.
    pub(crate) fn is_dotfile(&self, path: &str) -> bool {
        let rest = self.home.as_ref().and_then(|home| below(home, path));
        rest.is_some_and(|rest| rest.starts_with('.')) && !self.is_local(path)
    }

    /// A path as the user would write it.
    pub(crate) fn short<'a>(&self, path: &'a str) -> &'a str {
        match below(&self.directory, path) {
            Some("") => ".",
            Some(rest) => rest,
            None => path,
        }
    }
}

/// Such as `.cache`, `.ruff_cache` and `__pycache__`.
fn is_cache(name: &str) -> bool {
    name == "__pycache__" || name.starts_with('.') && name.ends_with("cache")
}

/// The rest of `path`, if it is `directory` or lies below it.
fn below<'a>(directory: &str, path: &'a str) -> Option<&'a str> {
    let rest = path.strip_prefix(directory.trim_end_matches('/'))?;
    if rest.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
}

/// Resolves `.` and `..` without the file system, because the path may not exist yet.
fn absolute(directory: &str, path: &Path) -> String {
    let mut result = PathBuf::new();
    for component in Path::new(directory).join(path).components() {
        if component == Component::ParentDir {
            result.pop();
        } else {
            result.push(component);
        }
    }
    result.to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{absolute, test_with};

    #[test]
    fn temporary_directories_caches_and_ignored_paths_are_not_data() {
        let scope = test_with("--ignore log --ignore ../history").scope;
        for (role, paths) in [
            (Role::Data, ["_logs/f", "log2", "cache/f", "/tmpfile"]),
            (Role::Temporary, ["/tmp/f", "/var/tmp/f", "/run/lock", "/dev/shm/f"]),
            (Role::Ignored, ["log/today", "/home/me/history", ".ruff_cache/f", "a/__pycache__/f"]),
        ] {
            for path in paths {
                assert_eq!(scope.role(&absolute(path)), role, "{path}");
            }
        }
    }

    #[test]
    fn working_directory_holds_data_even_in_a_temporary_cache() {
        let command = Command { directory: "/tmp/.cache/app".to_owned(), ..Command::default() };
        let scope = Scope::new(&command, &[], &[]);
        assert_eq!(scope.role("/tmp/.cache/app/f"), Role::Data);
        assert_eq!(scope.role("/tmp/.cache/other"), Role::Ignored);
    }
}
