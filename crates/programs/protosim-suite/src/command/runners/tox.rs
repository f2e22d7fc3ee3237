//! `tox -e NAME`: tox installs that environment on the host, and its test command is simulated.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};

use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;

use super::{Runner, pytest, starts, unittest};
use crate::command::build;
use crate::command::plan::{Plan, Process};

pub(super) const RUNNER: Runner = Runner { recognizes: |words| starts(words, &["tox"]), plan };

const PRINT_ENVIRONMENT: &str =
    "import json, os; print(json.dumps([os.getcwd(), dict(os.environ)]))";

fn plan(words: &[String], host: &HostEnvironment) -> Result<Plan, Diagnostic> {
    let arguments = match words.get(1).map(String::as_str) {
        Some("run" | "r") => &words[2..],
        _ => &words[1..],
    };
    let options = arguments.split(|word| word == "--").next().unwrap_or_default();
    let executable = host.find(&words[0])?;
    let tox = |subcommand: &[&str]| {
        let mut tox = Command::new(&executable);
        tox.current_dir(&host.directory).stderr(Stdio::inherit());
        // By default tox draws a hash seed, with which a failure would not replay.
        tox.args(subcommand).args(["--colored=no", "--hashseed=notset"]);
        tox
    };

    let mut config = tox(&["config", "-k", "commands"]);
    config.args(arguments);
    let command = test_command(&build::run(config)?)?;

    let mut install = tox(&["run", "--notest"]);
    install.args(options);
    build::run(install)?;

    let mut exec = tox(&["exec"]);
    // Unlike our recorder, Python needs no entry in `allowlist_externals`.
    exec.args(options).args(["--", "python", "-c", PRINT_ENVIRONMENT]);
    let output = build::run(exec)?;
    let printed = output.lines().find_map(|line| serde_json::from_str(line).ok());
    let (directory, mut variables): (String, BTreeMap<String, String>) =
        printed.ok_or("cannot read the environment of `tox exec`")?;
    variables.retain(|name, value| std::env::var_os(name).is_none_or(|own| own != **value));
    let process = Process { directory, words: command, variables, ..Process::default() };
    super::plan_of_recorded(process, host)
}

/// The one line in the output of `tox config` that runs tests.
fn test_command(config: &str) -> Result<Vec<String>, Diagnostic> {
    let lines = config.lines().map(|line| line.trim_start_matches("commands ="));
    let mut commands: Vec<_> = lines.filter_map(shlex::split).collect();
    commands.retain(|words| {
        [pytest::RUNNER, unittest::RUNNER].iter().any(|runner| (runner.recognizes)(words))
    });
    if commands.len() != 1 {
        let message = format!("tox would start pytest or unittest {} times", commands.len());
        return Err(Diagnostic::new(message).hint("select one test environment with `-e`"));
    }
    Ok(commands.swap_remove(0))
}
