//! `scenario`: shows, validates and formats scenario files.
//!
//! A scenario is the JSON file that fixes a run: its cluster, its faults and its requests. These
//! commands help to write one by hand, and do not run it. Reading a file validates it against the
//! `System` under test, which knows the names of nodes and messages.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::{CliError, find_scenario, print};
use crate::report::sentences;
use crate::scenario::file::{self, FileError};
use crate::scenario::readable;
use crate::search::artefacts::{SCENARIO, SHRUNK};

/// Show, validate and format scenario files.
#[derive(Debug, Args)]
pub(super) struct ScenarioArgs {
    #[command(subcommand)]
    command: ScenarioCommand,
}

#[derive(Debug, Subcommand)]
enum ScenarioCommand {
    /// Describe a scenario in plain English.
    Show {
        /// The file, a failure directory, or `latest`.
        #[arg(value_name = "PATH")]
        path: PathBuf,
    },
    /// Check scenario files. Each error has its file, line and column.
    Validate {
        /// The scenarios to check.
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
    },
    /// Rewrite scenario files with one step per line, and without default values.
    Format {
        /// The scenarios to rewrite in place.
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
    },
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &ScenarioArgs, system: &System) -> Result<u8, CliError> {
    match &args.command {
        ScenarioCommand::Show { path } => {
            let path = find_scenario(system, path, &[SHRUNK, SCENARIO])?;
            print(&sentences::scenario(&file::read(&path, system)?))?;
            Ok(0)
        }
        ScenarioCommand::Validate { files } => {
            let mut exit_code = 0;
            for path in files {
                if let Err(error) = file::read(path, system) {
                    exit_code = exit_code.max(CliError::from(error).report());
                }
            }
            Ok(exit_code)
        }
        ScenarioCommand::Format { files } => {
            for path in files {
                let text = readable::text_of(&file::read(path, system)?, system);
                protosim_files::write(path, text.as_bytes())
                    .map_err(|error| FileError::Io { path: path.clone(), error })?;
            }
            Ok(0)
        }
    }
}

/// Reads a scenario, and refuses it if the options of this command rule out one of its faults.
pub(super) fn read_to_run(path: &Path, system: &System) -> Result<Scenario, CliError> {
    let scenario = file::read(path, system)?;
    if let Some(reason) = system.exclusion(&scenario) {
        let error = CliError::usage(format!("{}: {reason}", path.display()));
        return Err(error.hint("leave out the option, or remove the fault from the scenario"));
    }
    Ok(scenario)
}
