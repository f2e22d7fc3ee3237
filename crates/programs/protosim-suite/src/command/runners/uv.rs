//! `uv run COMMAND`: uv prepares its environment on the host, and only the command is simulated.

use std::process::Command;

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;

use super::{Runner, starts};
use crate::command::build;
use crate::command::plan::{Plan, file_name};
use crate::command::recorder::Recorder;

pub(super) const RUNNER: Runner =
    Runner { recognizes: |words| starts(words, &["uv"]) && command_start(words).is_some(), plan };

const COMMANDS: [&str; 7] = ["-m", "coverage", "py.test", "pytest", "python", "python3", "tox"];

/// The options of uv whose value may look like one of these.
const TAKES_NAME: [&str; 7] =
    ["--extra", "--group", "--only-group", "--python", "--with", "-p", "-w"];

fn command_start(words: &[String]) -> Option<usize> {
    let run = words.iter().position(|word| word == "run")?;
    (run + 1..words.len()).find(|index| {
        COMMANDS.contains(&file_name(&words[*index])) && !TAKES_NAME.contains(&&*words[index - 1])
    })
}

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let (own, command) = words.split_at(command_start(words).expect("it was recognized"));
    let mut uv = Command::new(&own[0]);
    uv.args(&own[1..]).args(Recorder::command().split(' '));
    if command[0] == "-m" {
        uv.arg("python");
    }
    uv.args(command);
    let recorded = build::record(uv)?.tests()?.swap_remove(0);
    if recorded
        .variables
        .get("VIRTUAL_ENV")
        .is_some_and(|path| !std::path::Path::new(path).exists())
    {
        return Err(Diagnostic::new("uv has deleted its temporary environment")
            .hint("instead of `--with` or `--isolated`, add the packages with `uv add --dev`"));
    }
    super::plan_of_recorded(recorded, host)
}
