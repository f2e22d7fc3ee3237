//! Runs a build tool on the host, and gives it a directory in protosim's cache.
//!
//! Builds are not simulated: that would be slow, and simulated files lack the modification times
//! by which tools notice an edit.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::process::identity_of_text;
use protosim_harness::cli::print_diagnostic;
use protosim_harness::search::artefacts::entries;

use super::plan::Process;
use super::recorder::Recorder;

/// The file that serializes the builds in a directory. Its age is that of the last one.
const LOCK: &str = "protosim.lock";

/// A build directory is deleted after this long without use.
const MAX_IDLE: Duration = Duration::from_hours(30 * 24);

/// A directory for the output of builds, which no other command uses meanwhile.
pub(super) struct BuildDirectory {
    pub(super) path: PathBuf,
    _lock: File,
}

/// The result of a build tool that has succeeded.
pub(super) struct Built {
    /// The test processes that the build tool has tried to start.
    pub(super) processes: Vec<Process>,
    pub(super) output: String,
}

impl BuildDirectory {
    /// The directory for this `key`, with the output of earlier builds.
    pub(super) fn open(tool: &str, key: &str) -> Result<Self, Diagnostic> {
        let builds = protosim_containers::cache::open()?.join("builds");
        let path = builds.join(format!("{tool}-{:016x}", identity_of_text(key)));
        let open = || {
            fs::create_dir_all(&path)?;
            let lock = File::create(path.join(LOCK))?;
            lock.lock()?;
            protosim_containers::cache::mark_used(&path);
            Ok(Self { path: path.canonicalize()?, _lock: lock })
        };
        let directory = open().map_err(cache_error)?;
        for other in entries(&builds) {
            if idle_time(&other) > Some(MAX_IDLE) {
                fs::remove_dir_all(other).ok();
            }
        }
        Ok(directory)
    }

    /// Runs a `tool` that starts its test processes through [`Recorder::command`].
    pub(super) fn record(&self, tool: Command) -> Result<Built, Diagnostic> {
        print_diagnostic(&format!("building the tests in {}", self.path.display()));
        record(tool)
    }
}

/// As [`BuildDirectory::record`], for a tool whose output goes where it always does.
pub(super) fn record(mut tool: Command) -> Result<Built, Diagnostic> {
    let cache = protosim_containers::cache::open()?;
    let recorder = Recorder::attach(&mut tool, &cache).map_err(cache_error)?;
    let output = run(tool)?;
    Ok(Built { processes: recorder.finish().map_err(cache_error)?, output })
}

impl Built {
    /// The test processes, of which there must be some.
    pub(super) fn tests(self) -> Result<Vec<Process>, Diagnostic> {
        if self.processes.is_empty() {
            let message = format!("the command did not run any tests\n{}", self.output);
            return Err(Diagnostic::new(message.trim_end()).hint("check its test filters"));
        }
        Ok(self.processes)
    }
}

/// Runs a program on the host, and returns its output.
pub(super) fn run(mut tool: Command) -> Result<String, Diagnostic> {
    let result = tool.stdin(Stdio::null()).output();
    let result =
        result.map_err(|error| format!("cannot run {}: {error}", tool.get_program().display()))?;
    let output = String::from_utf8_lossy(&[result.stdout, result.stderr].concat()).into_owned();
    if result.status.success() { Ok(output) } else { Err(build_error(&output)) }
}

pub(super) fn output_option_error(option: &str) -> Diagnostic {
    Diagnostic::new(format!("`{option}` would make the build write to your files"))
        .hint("remove that option")
}

pub(super) fn build_error(output: &str) -> Diagnostic {
    Diagnostic::new(format!("the tests do not build\n{output}").trim_end())
        .hint("the command must work without protosim first")
}

#[expect(clippy::needless_pass_by_value, reason = "the signature for `map_err`")]
pub(super) fn cache_error(error: io::Error) -> Diagnostic {
    let cache = protosim_containers::cache::directory();
    Diagnostic::new(format!("cannot prepare the tests in {}: {error}", cache.display()))
        .hint("`XDG_CACHE_HOME` selects another directory")
}

fn idle_time(directory: &Path) -> Option<Duration> {
    fs::metadata(directory.join(LOCK)).ok()?.modified().ok()?.elapsed().ok()
}
