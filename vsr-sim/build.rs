//! Lists the scenarios of the repository, so that the program contains them.

use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

#[expect(clippy::disallowed_methods, reason = "how cargo tells its build scripts where things are")]
fn main() -> io::Result<()> {
    // A package has a copy of the directory. In a repository without symbolic links, it is above.
    let directories = ["scenarios", "../scenarios"].map(Path::new);
    let mut files = Vec::new();
    if let Some(directory) = directories.iter().find(|directory| directory.is_dir()) {
        println!("cargo::rerun-if-changed={}", directory.display());
        find(&directory.canonicalize()?, &mut files)?;
    }
    files.sort();
    let texts: String = files.iter().map(|file| format!("include_str!({file:?}),\n")).collect();
    let out = PathBuf::from(env::var("OUT_DIR").unwrap_or_default());
    fs::write(out.join("scenarios.rs"), format!("[\n{texts}]\n"))
}

fn find(directory: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            find(&path, files)?;
        } else if path.extension().is_some_and(|extension| extension == "json") {
            files.push(path);
        }
    }
    Ok(())
}
