//! Runs the `vsr-sim` command for end-to-end tests.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::OnceLock;

/// Builds the command with the profile and target directory of the calling test.
///
/// # Panics
///
/// When the build fails.
#[must_use]
pub fn vsr_sim() -> &'static Path {
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    PATH.get_or_init(|| build().join(executable("vsr-sim")))
}

/// Builds the `protosim` command in the same way.
///
/// # Panics
///
/// When the build fails.
#[cfg(feature = "programs")]
#[must_use]
pub fn protosim() -> PathBuf {
    build().join(executable("protosim"))
}

/// Builds an example of `protosim` in the same way.
///
/// # Panics
///
/// When the build fails.
#[must_use]
pub fn example(name: &str) -> PathBuf {
    build().join("examples").join(executable(name))
}

fn executable(name: &str) -> String {
    format!("{name}{}", std::env::consts::EXE_SUFFIX)
}

/// Builds all commands that tests run. Returns the directory of the profile.
///
/// Cargo runs once in each process, so it does not replace a command that another thread is
/// running. Under nextest each test is a process, and the later calls find nothing to build.
fn build() -> PathBuf {
    static IS_BUILT: OnceLock<bool> = OnceLock::new();
    let is_built = IS_BUILT.get_or_init(|| cargo_build().status().expect("cargo runs").success());
    assert!(is_built, "the command does not build");
    profile_directory()
}

fn profile_directory() -> PathBuf {
    let me = std::env::current_exe().expect("a test knows where it is");
    me.parent().and_then(Path::parent).expect("a test lies in `deps`").to_owned()
}

/// The call of cargo that builds all commands that tests run.
///
/// It selects the same packages as `cargo test` did: the whole workspace, or its default members.
/// Any other selection would change the features of dependencies, and so compile them again.
pub(crate) fn cargo_build() -> Command {
    let profile = profile_directory();
    let target = profile.parent().expect("a profile has a directory in the target directory");
    let mut build = Command::new(env!("CARGO"));
    // In the directory of a package, Cargo would select that package alone.
    build.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    build.args(["build", "--quiet", "--locked", "--bin", "vsr-sim", "--bin", "linearizability"]);
    if cfg!(feature = "programs") {
        build.args(["--workspace", "--bin", "protosim"]);
    }
    build.args(["--example", "pair", "--example", "raft"]);
    build.arg("--target-dir").arg(target);
    // The profiles `dev` and `test` share a directory. Tests have the second one.
    let name = profile.file_name().filter(|name| *name != "debug");
    build.arg("--profile").arg(name.unwrap_or_else(|| "test".as_ref()));
    build
}

/// A command that ignores the CI system and the target directory of the calling test.
#[must_use]
pub fn isolated(executable: &Path) -> Command {
    let mut command = Command::new(executable);
    command.env_remove("GITHUB_ACTIONS").env_remove("CARGO_TARGET_DIR");
    command
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Done {
    /// The exit code.
    pub code: i32,
    /// The text on stdout.
    pub printed: String,
    /// The text on stderr.
    pub said: String,
}

impl Done {
    /// The result of a process that has ended.
    ///
    /// # Panics
    ///
    /// When a signal killed it, or its output is no text.
    #[must_use]
    pub fn of(output: Output) -> Self {
        let text = |bytes| String::from_utf8(bytes).expect("the command writes text");
        Self {
            code: output.status.code().expect("the command ends by itself"),
            printed: text(output.stdout),
            said: text(output.stderr),
        }
    }

    /// The last record that it printed.
    ///
    /// # Panics
    ///
    /// When it printed none.
    #[must_use]
    pub fn record(&self) -> serde_json::Value {
        let last = self.printed.lines().last().unwrap_or_default();
        serde_json::from_str(last).unwrap_or_else(|error| panic!("{error} in {self:?}"))
    }

    /// The arguments of the command that was printed after `label`.
    ///
    /// # Panics
    ///
    /// When there is none.
    #[must_use]
    pub fn command(&self, label: &str) -> Vec<String> {
        printed_command(&self.printed, label)
            .unwrap_or_else(|| panic!("no command to {label}: {self:?}"))
    }
}

/// The arguments of the `vsr-sim` command after `label` in `printed`, if there is one.
#[must_use]
pub fn printed_command(printed: &str, label: &str) -> Option<Vec<String>> {
    let find = |line: &str| {
        let rest = line.trim_start().strip_prefix(label)?.trim_start();
        Some(rest.strip_prefix("cargo run ")?.split_once("-p vsr-sim -- ")?.1.to_owned())
    };
    let line = printed.lines().find_map(find)?;
    Some(line.split_whitespace().map(str::to_owned).collect())
}

/// Runs the command in `directory`.
///
/// # Panics
///
/// When it cannot be run.
#[must_use]
pub fn run_in<A: AsRef<std::ffi::OsStr>>(directory: &Path, arguments: &[A]) -> Done {
    let output = isolated(vsr_sim()).current_dir(directory).args(arguments).output();
    Done::of(output.expect("the command runs"))
}

/// Runs the history checker, `linearizability`, in `directory`.
///
/// # Panics
///
/// When it cannot be run.
#[must_use]
pub fn check_in<A: AsRef<std::ffi::OsStr>>(directory: &Path, arguments: &[A]) -> Done {
    let checker = build().join(executable("linearizability"));
    let output = isolated(&checker).current_dir(directory).args(arguments).output();
    Done::of(output.expect("the command runs"))
}

/// Runs `protosim` in `directory`, for the commands that `vsr-sim` does not have.
///
/// # Panics
///
/// When it cannot be run.
#[cfg(feature = "programs")]
#[must_use]
pub fn protosim_in<A: AsRef<std::ffi::OsStr>>(directory: &Path, arguments: &[A]) -> Done {
    let output = isolated(&protosim()).current_dir(directory).args(arguments).output();
    Done::of(output.expect("the command runs"))
}
