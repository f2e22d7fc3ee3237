//! Generates a test for each scenario in `scenarios/regressions`, and one from the code of the
//! protocol guide.

use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

#[expect(clippy::disallowed_methods, reason = "how cargo tells its build scripts where things are")]
fn main() -> io::Result<()> {
    let home = PathBuf::from(env::var("CARGO_MANIFEST_DIR").unwrap_or_default());
    let directory = home.join("../scenarios/regressions");
    println!("cargo::rerun-if-changed={}", directory.display());
    let mut files = Vec::new();
    if directory.is_dir() {
        find(&directory, &directory, &mut files)?;
    }
    files.sort();
    let tests: String = files.iter().map(|file| test_of(file)).collect();
    let out = PathBuf::from(env::var("OUT_DIR").unwrap_or_default());
    fs::write(out.join("regressions.rs"), tests)?;
    let guide = home.join("../docs/guides/rust-protocol.md");
    println!("cargo::rerun-if-changed={}", guide.display());
    fs::write(out.join("guide.rs"), first_test(&fs::read_to_string(guide)?))
}

/// The code of the guide up to its first test, which finds a bug.
fn first_test(guide: &str) -> String {
    let sections = guide.split("## Add timers").next().unwrap_or_default();
    let blocks = sections.split("```rust").skip(1).filter_map(|block| block.split("```").next());
    blocks
        .collect::<String>()
        .replace("#[test]", "#[test]\n#[should_panic(expected = \"linearizable\")]")
}

/// The scenarios in a directory and its subdirectories, as paths relative to `root`.
fn find(root: &Path, directory: &Path, files: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            find(root, &path, files)?;
        } else if path.extension().is_some_and(|extension| extension == "json") {
            let name = path.strip_prefix(root).map_err(io::Error::other)?;
            files.push(name.to_string_lossy().replace('\\', "/"));
        }
    }
    Ok(())
}

fn test_of(file: &str) -> String {
    let stem = file.strip_suffix(".json").unwrap_or(file);
    let is_letter = |letter: char| letter.is_ascii_alphanumeric();
    let name: String =
        stem.chars().map(|letter| if is_letter(letter) { letter } else { '_' }).collect();
    format!("#[test]\nfn regression_{}() {{\n    replay({file:?});\n}}\n\n", name.to_lowercase())
}
