//! Builds `vsr-sim` from a checkout, with and without a planted bug.
//!
//! Only a small part of the build differs between bugs. So the clean sources are built once, and a
//! copy of that build is kept. Each mutant starts from this copy: cargo judges by file times, and
//! has mixed up two patches that were built one after the other.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Patch, Simulator};

/// The root of the workspace.
#[must_use]
pub fn workspace() -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().expect("the tests are a directory of the workspace").to_path_buf()
}

/// Builds mutants of one checkout, one at a time.
#[derive(Clone, Debug)]
pub struct MutantBuilder {
    checkout: PathBuf,
    /// Holds these directories:
    /// - `staging`: the sources that are wanted next.
    /// - `current`: sources and target directory of the build in progress. At another path, cargo
    ///   would build everything again.
    /// - `clean`: a copy of `current` after the clean build.
    /// - `builds`: the executables.
    directory: PathBuf,
    profile: &'static str,
    /// The target directory of `cargo test`, if builds start from it.
    tested: Option<PathBuf>,
}

impl MutantBuilder {
    /// Builds from `checkout`, and keeps builds in `directory`. Only one builder may use a
    /// directory at a time.
    ///
    /// # Errors
    ///
    /// When the directory cannot be created.
    pub fn new(checkout: &Path, directory: &Path) -> Result<Self, String> {
        checked(directory, fs::create_dir_all(directory))?;
        // GIT_CEILING_DIRECTORIES must be absolute.
        let directory = checked(directory, directory.canonicalize())?;
        Ok(Self { checkout: checkout.to_path_buf(), directory, profile: "release", tested: None })
    }

    /// Builds within seconds, for a few hundred seeds: `cargo test` has already compiled the
    /// checkout into the directory `target`.
    #[must_use]
    pub fn for_few_seeds(self, target: &Path) -> Self {
        Self { profile: "test", tested: Some(target.to_path_buf()), ..self }
    }

    /// Builds the checkout as it is. Must precede [`MutantBuilder::mutant`].
    ///
    /// # Errors
    ///
    /// When the sources do not compile.
    pub fn clean(&self) -> Result<Simulator, String> {
        self.stage()?;
        if let Some(target) =
            self.tested.as_ref().filter(|_| !self.directory.join("clean").exists())
        {
            self.start_from(target)?;
        }
        let keep = || mirror(&self.directory.join("current"), &self.directory.join("clean"));
        self.build("clean", keep)
    }

    /// Builds the checkout with `patch`.
    ///
    /// # Errors
    ///
    /// When the patch does not apply or the sources do not compile.
    pub fn mutant(&self, patch: &Patch) -> Result<Simulator, String> {
        self.stage()?;
        let staging = self.directory.join("staging");
        let mut apply = Command::new("git");
        // Inside a repository, git would silently skip files that are not below its root.
        apply.current_dir(&staging).env("GIT_CEILING_DIRECTORIES", &self.directory);
        run(apply.arg("apply").arg(&patch.path))?;
        self.build(&patch.id, || Ok(()))
    }

    /// Copies what `cargo test` has compiled, and gives the sources their times. So cargo sees that
    /// nothing has changed since.
    fn start_from(&self, target: &Path) -> Result<(), String> {
        let (staging, clean) = (self.directory.join("staging"), self.directory.join("clean"));
        for file in files_of(&staging)? {
            copy_with_time(&self.checkout.join(&file), &staging.join(&file))?;
        }
        mirror(&staging, &clean.join("sources"))?;
        let debug = target.join("debug");
        let lock = debug.join(".cargo-lock");
        // Other tests may call cargo now.
        let lock =
            checked(&lock, fs::File::open(&lock).and_then(|file| file.lock().map(|()| file)))?;
        for part in [".fingerprint", "build", "deps"] {
            // Programs have no extension, and the simulator needs none.
            let is_needed = |file: &Path| part != "deps" || file.extension().is_some();
            let (from, to) = (debug.join(part), clean.join("target/debug").join(part));
            mirror_some(&from, &to, is_needed)?;
        }
        drop(lock);
        Ok(())
    }

    /// Copies the files of the checkout into an empty `staging`.
    fn stage(&self) -> Result<(), String> {
        let staging = self.directory.join("staging");
        if staging.exists() {
            checked(&staging, fs::remove_dir_all(&staging))?;
        }
        let mut list = Command::new("git");
        list.current_dir(&self.checkout).args(["ls-files", "-z", "--cached", "--others"]);
        // Documents are no sources, and `record` writes one.
        list.args(["--exclude-standard", "--", ".", ":(exclude)docs"]);
        for file in run(&mut list)?.split_terminator('\0') {
            let from = self.checkout.join(file);
            if from.is_file() {
                copy(&from, &staging.join(file))?;
            }
        }
        Ok(())
    }

    /// Builds what is staged, unless the last build of `name` had the same sources.
    fn build(
        &self,
        name: &str,
        after_build: impl FnOnce() -> Result<(), String>,
    ) -> Result<Simulator, String> {
        let (staging, current) = (self.directory.join("staging"), self.directory.join("current"));
        let build = self.directory.join("builds").join(name);
        let executable = build.join(format!("vsr-sim{}", std::env::consts::EXE_SUFFIX));
        let (stamp_file, stamp) = (build.join("stamp"), stamp_of(&staging)?);
        if !executable.exists() || fs::read(&stamp_file).ok().as_ref() != Some(&stamp) {
            mirror(&self.directory.join("clean"), &current)?;
            update(&staging, &current.join("sources"))?;
            copy(&compile(&current, self.profile)?, &executable)?;
            after_build()?;
            checked(&stamp_file, fs::write(&stamp_file, stamp))?;
        }
        let directory = build.join("runs");
        if directory.exists() {
            checked(&directory, fs::remove_dir_all(&directory))?;
        }
        checked(&directory, fs::create_dir_all(&directory))?;
        Ok(Simulator { executable, directory })
    }
}

/// Compiles `current/sources`. With the profile `release`, the code is fast, but without
/// whole-program optimization and debug information.
fn compile(current: &Path, profile: &str) -> Result<PathBuf, String> {
    let target = current.join("target");
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .current_dir(current.join("sources"))
        .args(["build", "--profile", profile, "--locked", "--quiet"])
        .args(["-p", "vsr-sim", "--bin", "vsr-sim"])
        .env("CARGO_TARGET_DIR", &target)
        .env("CARGO_PROFILE_RELEASE_INCREMENTAL", "true")
        .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "2")
        .env("CARGO_PROFILE_RELEASE_DEBUG", "false")
        .env("CARGO_PROFILE_RELEASE_LTO", "off")
        .env("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "256");
    if profile == "release" {
        // A planted bug may leave a result unused. With other flags than those of `cargo test`,
        // everything would be built again.
        cargo.env("RUSTFLAGS", "--cap-lints allow");
    }
    run(&mut cargo)?;
    let profile = if profile == "test" { "debug" } else { profile };
    Ok(target.join(profile).join(format!("vsr-sim{}", std::env::consts::EXE_SUFFIX)))
}

/// The paths and contents of all files below `directory`: equal only for equal sources.
fn stamp_of(directory: &Path) -> Result<Vec<u8>, String> {
    let mut stamp = Vec::new();
    for file in files_of(directory)? {
        let bytes = checked(&file, fs::read(directory.join(&file)))?;
        stamp.extend_from_slice(format!("{} {}\n", file.display(), bytes.len()).as_bytes());
        stamp.extend_from_slice(&bytes);
    }
    Ok(stamp)
}

/// Makes `to` equal to `from`, file times included. Skips files of equal size and time.
fn mirror(from: &Path, to: &Path) -> Result<(), String> {
    mirror_some(from, to, |_| true)
}

/// As [`mirror`], but only with the files of `from` that are needed.
fn mirror_some(from: &Path, to: &Path, is_needed: impl Fn(&Path) -> bool) -> Result<(), String> {
    let modified = |path: &Path| fs::metadata(path).and_then(|file| file.modified());
    let is_same = |from: &Path, to: &Path| {
        let size = |path: &Path| fs::metadata(path).map(|file| file.len()).ok();
        size(from) == size(to) && modified(from).ok() == modified(to).ok()
    };
    let wanted = files_of(from)?.into_iter().filter(|file| is_needed(file)).collect();
    synchronize(from, &wanted, to, is_same, copy_with_time)
}

/// Makes `sources` equal to `staging`. Skips equal files, so that cargo sees only changes.
fn update(staging: &Path, sources: &Path) -> Result<(), String> {
    let is_same = |from: &Path, to: &Path| fs::read(from).ok() == fs::read(to).ok();
    synchronize(staging, &files_of(staging)?, sources, is_same, copy)
}

/// Removes the files of `to` that are not wanted, and copies those that are not the same.
fn synchronize(
    from: &Path,
    wanted: &BTreeSet<PathBuf>,
    to: &Path,
    is_same: impl Fn(&Path, &Path) -> bool,
    copy: impl Fn(&Path, &Path) -> Result<(), String>,
) -> Result<(), String> {
    // The compiler finds what it can reuse by content, so its cache is right for every build.
    let is_cache = |file: &&PathBuf| file.iter().any(|part| part == "incremental");
    for file in files_of(to)?.difference(wanted).filter(|file| !is_cache(file)) {
        checked(file, fs::remove_file(to.join(file)))?;
    }
    for file in wanted {
        let (from, to) = (from.join(file), to.join(file));
        if !is_same(&from, &to) {
            copy(&from, &to)?;
        }
    }
    Ok(())
}

/// Copies a file into a directory that may not exist yet.
fn copy(from: &Path, to: &Path) -> Result<(), String> {
    let parent = to.parent().expect("a file in a directory");
    checked(parent, fs::create_dir_all(parent))?;
    // Cargo links files to each other: writing into one would change the others.
    if to.exists() {
        checked(to, fs::remove_file(to))?;
    }
    checked(to, fs::copy(from, to)).map(drop)
}

/// Copies a file and the time of its last change.
fn copy_with_time(from: &Path, to: &Path) -> Result<(), String> {
    copy(from, to)?;
    let time = checked(from, fs::metadata(from).and_then(|file| file.modified()))?;
    checked(to, fs::File::open(to).and_then(|file| file.set_modified(time)))
}

/// The paths of all files below `directory`; empty if it does not exist.
fn files_of(directory: &Path) -> Result<BTreeSet<PathBuf>, String> {
    let mut files = BTreeSet::new();
    let mut directories = vec![directory.to_path_buf()];
    while let Some(next) = directories.pop() {
        if !next.exists() {
            continue;
        }
        for entry in checked(&next, fs::read_dir(&next))? {
            let path = checked(&next, entry)?.path();
            if path.is_dir() {
                directories.push(path);
            } else {
                files.insert(path.strip_prefix(directory).expect("found below it").to_path_buf());
            }
        }
    }
    Ok(files)
}

/// Runs a program to its end and returns its output.
fn run(command: &mut Command) -> Result<String, String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.output().map_err(|error| format!("{name}: {error}"))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(format!("{name}: {}", String::from_utf8_lossy(&output.stderr).trim()))
    }
}

/// Names the file of an error.
fn checked<T>(path: &Path, result: io::Result<T>) -> Result<T, String> {
    result.map_err(|error| format!("{}: {error}", path.display()))
}
