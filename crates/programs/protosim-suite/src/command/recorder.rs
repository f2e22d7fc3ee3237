//! Intercepts the processes with which a build tool would run its tests.
//!
//! Each tool can start them through another program, which is meant for emulators and other JVMs.
//! We name `protosim record-launch`, which only notes its arguments, directory and variables. So
//! the tool itself interprets all of the user's options and configuration files.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use protosim_config::HostEnvironment;
use protosim_engine::engine::process::identity_of_text;
use protosim_harness::search::artefacts::entries;
use tempfile::TempDir;

use super::plan::Process;

/// The hidden subcommand that takes the place of a test process.
pub const RECORD_LAUNCH: &str = "record-launch";

/// The variable with the directory for the records.
const RECORDS: &str = "PROTOSIM_RECORDS";

/// The variable with the fingerprints of the tool's own variables, which are not recorded.
const INHERITED: &str = "PROTOSIM_INHERITED";

/// With this variable the processes also run, for a tool that only makes them list their tests.
pub(super) const ALSO_RUN: &str = "PROTOSIM_ALSO_RUN";

/// Collects the records of one build.
pub(super) struct Recorder {
    directory: TempDir,
}

impl Recorder {
    /// The command line that a tool must put before that of a test process. Tools split it at
    /// spaces, which the real path of this executable might have.
    pub(super) fn command() -> String {
        format!("/proc/{}/exe {RECORD_LAUNCH}", std::process::id())
    }

    /// Prepares a `tool`, whose variables must not change afterwards.
    pub(super) fn attach(tool: &mut Command, parent: &Path) -> io::Result<Self> {
        let directory = TempDir::new_in(parent)?;
        let mut variables: BTreeMap<_, _> = env::vars_os().collect();
        for (name, value) in tool.get_envs() {
            variables.insert(name.to_owned(), value.unwrap_or_default().to_owned());
        }
        let inherited: String = variables
            .iter()
            .map(|(name, value)| fingerprint(&name.to_string_lossy(), &value.to_string_lossy()))
            .collect();
        tool.env(RECORDS, directory.path()).env(INHERITED, inherited);
        Ok(Self { directory })
    }

    /// The recorded processes. They are sorted, because a tool may start several at once.
    pub(super) fn finish(self) -> io::Result<Vec<Process>> {
        let mut processes = Vec::new();
        for path in entries(self.directory.path()) {
            processes.push(serde_json::from_slice(&fs::read(path)?)?);
        }
        processes.sort();
        Ok(processes)
    }
}

fn fingerprint(name: &str, value: &str) -> String {
    format!("{:016x},", identity_of_text(&format!("{name}={value}")))
}

/// Records the command `words` instead of running it.
///
/// # Errors
///
/// If the record cannot be written.
pub fn record_launch(words: &[OsString]) -> io::Result<()> {
    let (Some(records), Some(inherited)) = (env::var_os(RECORDS), env::var_os(INHERITED)) else {
        return Err(io::Error::other("only `protosim test` can use this command"));
    };
    let inherited = inherited.to_string_lossy();
    let mut variables = HostEnvironment::inherited_variables();
    variables.retain(|name, value| !inherited.contains(&fingerprint(name, value)));
    let process = Process {
        directory: env::current_dir()?.display().to_string(),
        words: words.iter().map(|word| word.to_string_lossy().into_owned()).collect(),
        variables,
        ..Process::default()
    };
    let path = PathBuf::from(records).join(std::process::id().to_string());
    fs::write(path, serde_json::to_vec(&process)?)?;
    if env::var_os(ALSO_RUN).is_some()
        && let [program, arguments @ ..] = words
        && !Command::new(program).args(arguments).status()?.success()
    {
        return Err(io::Error::other(format!("{} has failed", program.display())));
    }
    Ok(())
}
