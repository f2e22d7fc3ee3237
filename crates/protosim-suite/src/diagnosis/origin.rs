//! Finds out whether a panic or an exception comes from a test, or from the code under test.
//!
//! Only the project's own files count as code under test, because its dependencies include the
//! libraries that provide assertions and mocks.

use std::{env, fs};

/// The attributes that begin the tests of a Rust file.
const TEST_ATTRIBUTES: [&str; 5] = ["cfg(test", "(all(test", "(any(test", "test]", "test("];

const SCRIPT_EXTENSIONS: [&str; 6] = ["js", "cjs", "mjs", "ts", "cts", "mts"];

/// The directories of a runtime and of installed packages.
const FOREIGN_DIRECTORIES: [&str; 4] =
    ["lib/python", "lib64/python", "-packages/", "node_modules/"];

/// Whether the `location` of a panic, such as `src/pool.rs:3:5`, belongs to the project but cannot
/// be a part of `test`.
pub(super) fn is_rust_library(location: &str, test: &str) -> bool {
    let Some((file, position)) = location.split_once(".rs:") else { return false };
    // Dependencies have absolute paths.
    let is_source = !file.starts_with('/') && file.split('/').any(|part| part == "src");
    if !is_source || file.contains("test") {
        return false;
    }
    // Unit tests share the file of their module, and any name may be that of a test in the root.
    let module = file.trim_end_matches("/mod").rsplit('/').next().unwrap_or_default();
    let is_root = module == "lib" || module == "main" || file.contains("src/bin/");
    if !is_root && test.split([' ', ':']).all(|part| part != module) {
        return true;
    }
    let line = position.split(':').next().and_then(|line| line.parse().ok());
    let Some((line, source)) = line.zip(rust_source(file)) else { return false };
    precedes_tests(&source, line)
}

/// The path of a panic is relative to the workspace, which may be above the current directory.
fn rust_source(file: &str) -> Option<String> {
    let directory = env::current_dir().ok()?;
    let workspace = directory.ancestors().find(|parent| parent.join("Cargo.lock").exists())?;
    fs::read_to_string(workspace.join(format!("{file}.rs"))).ok()
}

/// Whether the line with this number is above all tests of a Rust file.
fn precedes_tests(source: &str, number: usize) -> bool {
    let lines = Vec::from_iter(source.lines().map(str::trim));
    let Some(above) = lines.get(..number) else { return false };
    !above.iter().enumerate().any(|(index, line)| {
        let is_marked =
            line.starts_with("#[") && TEST_ATTRIBUTES.iter().any(|mark| line.contains(mark));
        // An import, or a module in another file, brings no test into this one.
        let next = lines.get(index + 1).copied().unwrap_or_default();
        let is_declaration = line.ends_with(';') || line.ends_with(']') && next.ends_with(';');
        is_marked && !is_declaration || line.starts_with("#![cfg(test")
    })
}

/// The file of the innermost frame in a traceback of Python or a stack of JavaScript.
pub(super) fn raising_file<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let of_python = lines.iter().rev().find_map(|line| python_frame(line));
    of_python.or_else(|| lines.iter().find_map(|line| javascript_frame(line)))
}

/// Python prints `File "pool.py", line 7`, and pytest prints `pool.py:7: KeyError`.
fn python_frame(line: &str) -> Option<&str> {
    let (file, _) = match line.strip_prefix("File \"") {
        Some(rest) => rest.split_once('"')?,
        None => line.split_once(':').filter(|(file, _)| !file.contains(' '))?,
    };
    (file.rsplit_once('.')?.1 == "py").then_some(file)
}

/// Such as `at Pool.get (/app/pool.js:7:3)`.
fn javascript_frame(line: &str) -> Option<&str> {
    let location = line.strip_prefix("at ")?.trim_end_matches(')').rsplit('(').next()?;
    let file = location.rsplitn(3, ':').nth(2)?;
    SCRIPT_EXTENSIONS.contains(&file.rsplit_once('.')?.1).then_some(file)
}

/// Whether a `file` of Python or JavaScript belongs to the project, but not to its tests.
pub(super) fn is_script_library(file: &str, test: &str) -> bool {
    if FOREIGN_DIRECTORIES.iter().any(|directory| file.contains(directory)) {
        return false;
    }
    // The directories above the project may have any name.
    let mut names = file.rsplit('/').take(3);
    let has_test_name = names.any(|name| name.contains("test") || name.contains("spec"));
    !has_test_name && file.rsplit('/').next().is_some_and(|name| !test.contains(name))
}

/// Whether a line has the class or the message of an exception.
pub(super) fn states_exception(line: &str) -> bool {
    let class = line.split_once(": ").map_or(line, |(class, _)| class);
    let class = class.split_once(" [").map_or(class, |(class, _code)| class);
    line.starts_with("E ")
        || class.chars().all(|each| each.is_alphanumeric() || "._".contains(each))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_of_rust_belongs_to_the_library_until_the_tests_begin() {
        let source = "#[cfg(test)]
            mod more_tests;
            fn close() { assert!(is_open()) }
            #[cfg(test)]
            mod tests {
                fn check() { assert!(is_done()) }
            }";
        assert!(precedes_tests(source, 3));
        assert!(!precedes_tests(source, 6));
        assert!(!precedes_tests("#[tokio::test]\nasync fn a() {\nassert!(false);\n}", 3));
        assert!(!precedes_tests("#[test] fn a() { assert!(false) }", 1));
        // The file is not the one that was compiled.
        assert!(!precedes_tests("fn close() {}", 2));
    }
}
