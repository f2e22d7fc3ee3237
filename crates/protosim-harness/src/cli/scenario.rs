//! `scenario`: lists, shows, validates and formats scenario files, and prints their JSON Schema.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use protosim_engine::report::{sentences, text};
use protosim_engine::system::System;

use super::list_record::record;
use super::{CliError, Format, USAGE, print, print_record, records, say};
use crate::scenario::file::{self, FileError};
use crate::scenario::{readable, schema};
use crate::search::artefacts::{SCENARIO, SHRUNK};
use crate::search::regressions::files_in;

/// The subcommand.
#[derive(Debug, Args)]
pub(super) struct ScenarioArgs {
    #[command(subcommand)]
    command: ScenarioCommand,
}

#[derive(Debug, Subcommand)]
enum ScenarioCommand {
    /// List the titles of all scenarios in a directory and below it.
    List {
        /// The directory. Defaults to the one with the stored scenarios.
        #[arg(value_name = "DIR")]
        directory: Option<PathBuf>,
        /// The output format.
        #[arg(long, value_name = "FORMAT", default_value = "human")]
        format: Format,
    },
    /// Describe a scenario in plain English.
    Show {
        /// The file, the directory of a failure, or `latest`.
        #[arg(value_name = "PATH")]
        path: PathBuf,
    },
    /// Check scenario files. Each error has its file, line and column.
    Validate {
        /// The scenarios to check.
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
    },
    /// Rewrite scenario files with one step on a line, and without default values.
    Format {
        /// The scenarios to rewrite in place.
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
    },
    /// Print the JSON Schema of scenarios.
    Schema {
        /// Print the schema of the output of `--format json` instead.
        #[arg(long)]
        records: bool,
    },
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &ScenarioArgs, system: &System) -> Result<u8, CliError> {
    match &args.command {
        ScenarioCommand::List { directory, format } => {
            let default = Path::new(system.names().scenarios);
            if directory.is_none() && !default.is_dir() {
                say(&format!("no scenarios: there is no directory `{}`", text::path(default)));
                return Ok(0);
            }
            list(directory.as_deref().unwrap_or(default), *format, system)
        }
        ScenarioCommand::Show { path } => {
            let path = super::resolve(system, path, &[SHRUNK, SCENARIO])?;
            print(&sentences::scenario(&file::read(&path, system)?))?;
            Ok(0)
        }
        ScenarioCommand::Validate { files } => Ok(validate(files, system)),
        ScenarioCommand::Format { files } => {
            for path in files {
                let text = readable::text_of(&file::read(path, system)?, system);
                file::write_atomically(path, text.as_bytes())
                    .map_err(|error| FileError::Io { path: path.clone(), error })?;
            }
            Ok(0)
        }
        ScenarioCommand::Schema { records } => {
            let schema = if *records { records::schema() } else { schema::schema(system) };
            let schema = serde_json::to_string_pretty(&schema)
                .map_err(|error| CliError::Internal(error.to_string()))?;
            print(&(schema + "\n"))?;
            Ok(0)
        }
    }
}

/// Lists all scenarios. Invalid files are reported, and fail the command.
fn list(directory: &Path, format: Format, system: &System) -> Result<u8, CliError> {
    let files = files_in(directory)?;
    let mut code = 0;
    let mut listed = Vec::new();
    for path in files {
        match file::read(&path, system) {
            Ok(scenario) => listed.push((text::path(&path), scenario)),
            Err(error) => {
                say(&CliError::from(error).to_string());
                code = USAGE;
            }
        }
    }
    let width = listed.iter().map(|(path, _)| path.len()).max().unwrap_or_default();
    for (path, scenario) in &listed {
        match format {
            Format::Json => print_record(&record(path, scenario))?,
            Format::Human => print(&format!("{path:width$}  {}\n", sentences::title(scenario)))?,
        }
    }
    Ok(code)
}

/// Checks all files, and reports the first error of each.
fn validate(files: &[PathBuf], system: &System) -> u8 {
    let first_error = |path: &PathBuf| -> Option<FileError> {
        let errors = file::check(path, system).err()?;
        errors.into_iter().next()
    };
    let mut code = 0;
    for error in files.iter().filter_map(first_error) {
        say(&CliError::from(error).to_string());
        code = USAGE;
    }
    code
}
