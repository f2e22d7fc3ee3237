//! `merge`: combines the results of several sweeps, such as the slices of a CI matrix.
//!
//! Each input directory holds shards. The command joins them, copies the files of their failures
//! and their corpora, and then ends like a sweep.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use protosim_engine::command::argument;
use protosim_engine::system::System;

use super::conclusion::{Conclusion, ConclusionArgs};
use super::directory::Directory;
use super::extension::{self, Extension};
use super::options::CorpusArgs;
use super::report_budget::ReportBudget;
use super::{CliError, accounting, interrupt, own_files, print_diagnostic};
use crate::report::sweep_context::SweepContext;
use crate::search::artefacts::{self, README, SCENARIO};
use crate::search::guided::store;
use crate::search::parallel::cores;
use crate::search::shards::{RESULTS, Results};

/// Combine the results of several sweeps, or of the slices of one sweep.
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
    corpus: CorpusArgs,
    #[command(flatten)]
    conclusion: ConclusionArgs,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(
    args: &MergeArgs,
    system: &System,
    mut extension: impl Extension,
) -> Result<u8, CliError> {
    let context = args.conclusion.context()?;
    if let Some(out) = &args.out
        && out.join(RESULTS).exists()
        && !args.directories.contains(out)
    {
        let error = CliError::usage(format!("{} already contains other results", out.display()));
        return Err(error.hint("merge it too, or choose a new directory"));
    }

    if let Some(out) = &args.out {
        own_files::check_sweep(out, system.names().name)?;
    }

    let directories = without_files(&args.directories)?;
    let mut shards = Vec::new();
    for directory in &directories {
        shards.extend(Results::read(directory)?.shards);
    }
    let results = Results::join(shards)?;
    extension::load_all(&mut extension, &results.shards)?;

    interrupt::listen_and_cancel(&system.cancellation)?;
    let directory = Directory::create(system, args.out.as_deref(), "merge");
    directory.warn(collect_failures(&results, &directories, &directory.path));
    let corpus = args.corpus.root(system);
    if let Err(error) = store::merge(&directories, &corpus) {
        let corpus = corpus.display();
        print_diagnostic(&format!("warning: the corpus in {corpus} was not updated: {error}"));
    }
    let written = directory.write_record(RESULTS, &results);
    written.ok_or_else(|| CliError::internal("cannot write the results"))?;

    let conclusion = Conclusion {
        kind: "merge",
        system,
        results,
        extension: &extension,
        directory: &directory,
        args: &args.conclusion,
        is_slice: false,
        jobs: cores(),
        budget: ReportBudget::start(args.conclusion.shrink_limit, None),
    };
    let is_interrupted = interrupt::is_interrupted();
    let found = conclusion.report_failures(&context, Vec::new())?;
    let costs = accounting::spent(system);
    conclusion.conclude(
        SweepContext { missing: conclusion.results.missing(), is_interrupted, costs, ..context },
        found,
    )
}

/// The inputs without the files that a pattern such as `shards/*` has matched too, such as logs.
///
/// A slice cannot get lost in this way, because the other slices know that its seeds are missing.
/// The results of a whole sweep could, so their own file is an error.
fn without_files(inputs: &[PathBuf]) -> Result<Vec<PathBuf>, CliError> {
    let (files, directories): (Vec<_>, Vec<_>) =
        inputs.iter().cloned().partition(|path| path.is_file());
    for file in files {
        let message = format!("{} is a file, and not the directory of a sweep", file.display());
        if directories.is_empty() || file.ends_with(RESULTS) {
            return Err(CliError::usage(message).hint("name the directories that `--out` wrote"));
        }
        print_diagnostic(&format!("note: {message}, so it is skipped"));
    }
    Ok(directories)
}

/// Copies the shortest failures of each signature, and a failure that is already shrunk.
fn collect_failures(results: &Results, from: &[PathBuf], to: &Path) -> io::Result<()> {
    for (signature, failures) in results.summary().failures {
        let shrunk = from.iter().find_map(|from| artefacts::shrunk_failure(from, signature));
        let shortest = failures.iter().filter_map(|failure| {
            let mut paths = from.iter().map(|from| from.join(artefacts::directory_of(failure)));
            paths.find(|path| path.join(SCENARIO).is_file())
        });
        for failure in shrunk.into_iter().chain(shortest) {
            copy(&failure, to)?;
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
    let [old, new] = [failure, &to].map(|directory| argument(&directory.join(SCENARIO)));
    for path in artefacts::entries(failure) {
        let name = path.file_name().unwrap_or_default();
        if name == README {
            // The commands in the README must refer to the copy.
            fs::write(to.join(name), fs::read_to_string(&path)?.replace(&old, &new))?;
        } else if path.is_file() {
            fs::copy(&path, to.join(name))?;
        }
    }
    Ok(())
}
