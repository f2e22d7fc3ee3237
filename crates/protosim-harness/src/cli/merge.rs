//! `merge`: joins the results of several sweeps.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::thread;

use clap::Args;
use protosim_engine::command::argument;
use protosim_engine::report::json::EventRecord;
use protosim_engine::report::text;
use protosim_engine::system::System;

use super::conclusion::{Conclusion, ConclusionArgs, MERGE, warn_of};
use super::{CliError, NONDETERMINISM, command_line, date, interrupt, known, say};
use crate::search::artefacts::{self, Directory, README, REPORT, SCENARIO};
use crate::search::shards::{RESULTS, Results, ResultsError};

/// The sweeps to join.
///
/// Their order does not matter, and a sweep that is given twice counts once. Sweeps of other builds
/// and profiles may be joined too. The exit code is that of a single sweep, and 20 if a slice is
/// absent or incomplete.
#[derive(Debug, Args)]
pub(super) struct MergeArgs {
    /// The directories of the sweeps, or of earlier results of `merge`.
    #[arg(value_name = "DIR", required = true)]
    directories: Vec<PathBuf>,
    /// The output directory, which may be one of the inputs. Defaults to a new directory in
    /// `target`.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    conclusion: ConclusionArgs,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &MergeArgs, system: &System) -> Result<u8, CliError> {
    let known = known::read(args.conclusion.known.as_deref())?;
    if let Some(out) = &args.out
        && out.join(RESULTS).exists()
        && !args.directories.contains(out)
    {
        let out = text::path(out);
        let words = format!("{out} has other results: merge it too, or choose a new directory");
        return Err(CliError::Usage(words));
    }
    let mut shards = Vec::new();
    for directory in &args.directories {
        let results =
            Results::read(directory).map_err(|error| CliError::Usage(error.to_string()))?;
        shards.extend(results.shards);
    }
    let results = match Results::join(shards) {
        Err(error @ ResultsError::Differ(_)) => {
            say(&format!("error: {error}"));
            return Ok(NONDETERMINISM);
        }
        joined => joined?,
    };
    interrupt::listen()?;
    let mut directory = Directory::create(system, args.out.as_deref(), &date(), MERGE)?;
    directory.note(&EventRecord::begun(command_line(system)))?;
    warn_of(collect_failures(&results, &args.directories, &directory));
    directory.write_record(RESULTS, &results)?;
    let conclusion = Conclusion {
        kind: MERGE,
        system,
        results: &results,
        known: &known,
        args: &args.conclusion,
        is_slice: false,
        jobs: thread::available_parallelism().map_or(1, usize::from),
        nondeterministic: None,
    };
    conclusion.conclude(Some(&directory))
}

/// Copies the shortest failures of each signature, and a failure that is already shrunk.
fn collect_failures(results: &Results, from: &[PathBuf], to: &Directory) -> io::Result<()> {
    for (signature, failures) in results.summary().failures {
        let shrunk = from.iter().find_map(|from| artefacts::shrunk_failure(from, signature));
        if let Some(shrunk) = shrunk {
            copy(&shrunk, to.path())?;
        }
        for failure in failures {
            let target = artefacts::directory_in_sweep(to, &failure);
            let name = target.file_name().unwrap_or_default();
            let kept = from.iter().map(|from| from.join(artefacts::FAILURES).join(name));
            if let Some(kept) = kept.into_iter().find(|kept| kept.join(SCENARIO).is_file()) {
                copy(&kept, to.path())?;
            }
        }
    }
    Ok(())
}

/// Copies the directory of a failure, unless it is already there.
fn copy(failure: &Path, to: &Path) -> io::Result<()> {
    let to = to.join(artefacts::FAILURES).join(failure.file_name().unwrap_or_default());
    if to.join(SCENARIO).is_file() {
        return Ok(());
    }
    fs::create_dir_all(&to)?;
    for entry in fs::read_dir(failure)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default();
        if name == README || name == REPORT {
            // Their commands name the directory.
            let text = fs::read_to_string(&path)?;
            fs::write(to.join(name), text.replace(&argument(failure), &argument(&to)))?;
        } else if path.is_file() {
            fs::copy(&path, to.join(name))?;
        }
    }
    Ok(())
}
