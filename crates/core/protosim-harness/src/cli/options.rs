//! Options and arguments that several subcommands share.
//!
//! Subcommands flatten these structs into their own arguments. A *sweep* runs random seeds, and an
//! *exploration* enumerates faults. Both save their state in an output directory, and can resume
//! from it. `latest` is a link to the newest such directory.

use std::path::{Path, PathBuf};

use clap::Args;
use protosim_engine::system::System;

use super::{CliError, interrupt, seeds};
use crate::search::guided::store;
use crate::search::{artefacts, parallel};

/// The help heading of the options for CI and for the authors of tests. An executable may omit them
/// from its help.
pub(super) const ADVANCED: &str = "Advanced";

/// The number of threads.
#[derive(Clone, Copy, Debug, Args)]
pub struct Jobs {
    /// The number of threads. Defaults to the number of cores.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
}

impl Jobs {
    /// The value for a command that defines the option in its own words. `None` is the default.
    #[must_use]
    pub const fn new(jobs: Option<u16>) -> Self {
        Self { jobs }
    }

    /// The number of threads.
    #[must_use]
    pub fn count(self) -> usize {
        self.jobs.map_or_else(parallel::cores, usize::from)
    }
}

/// The options of a search, which is a sweep or an exploration.
#[derive(Debug, Args)]
pub struct SearchArgs {
    /// Stop searching after this time, such as 90s, 10m or 8h.
    #[arg(long, value_name = "TIME", value_parser = seeds::parse_duration)]
    pub duration: Option<u64>,
    /// The number of threads.
    #[command(flatten)]
    pub jobs: Jobs,
    /// The output directory. Defaults to a new directory in `target`.
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Continue the search in the `--out` directory if there is one, or else the latest search.
    #[arg(long)]
    pub resume: bool,
}

/// Where a search keeps its results.
#[derive(Debug)]
pub(super) struct Destination {
    /// `None` stands for a new directory.
    pub(super) directory: Option<PathBuf>,
    /// The saved state of the search to resume, which is a file in that directory.
    pub(super) saved_state: Option<PathBuf>,
}

impl SearchArgs {
    /// Whether a search that has run for `wall_ns` must start no further run.
    #[must_use]
    pub fn is_over(&self, wall_ns: u64) -> bool {
        interrupt::is_interrupted() || self.duration.is_some_and(|duration| wall_ns >= duration)
    }

    /// Applies `--out` and `--resume`, for a search that saves its state in `state_file`.
    pub(super) fn destination(
        &self,
        system: &System,
        state_file: &str,
    ) -> Result<Destination, CliError> {
        let resumes_latest = self.resume && self.out.is_none();
        let directory = if resumes_latest {
            std::fs::canonicalize(artefacts::root(system).join(artefacts::LATEST)).ok()
        } else {
            self.out.clone()
        };
        let saved_state =
            directory.as_ref().map(|path| path.join(state_file)).filter(|path| path.exists());

        // With `--out`, `--resume` may also start a search, so that a CI job needs only one command.
        if resumes_latest && saved_state.is_none() {
            let error = CliError::usage("there is no search to resume");
            return Err(error.hint("name its directory with --out"));
        }
        if let Some(path) = &directory
            && saved_state.is_some()
            && !self.resume
        {
            let error = CliError::usage(format!(
                "{} contains the results of another search",
                path.display()
            ));
            return Err(error.hint("add --resume to continue it, or choose a new directory"));
        }
        Ok(Destination { directory, saved_state })
    }
}

/// Finds the scenario at a path: a file, a failure directory, or `latest`. In a directory,
/// it is the first of the files `names` that exists.
pub(super) fn find_scenario(
    system: &System,
    path: &Path,
    names: &[&str],
) -> Result<PathBuf, CliError> {
    artefacts::resolve(system.names().name, path, names).ok_or_else(|| {
        CliError::usage(format!("{}: no scenario found", path.display()))
            .hint("pass a scenario file, or `latest` for the most recent failure")
    })
}

/// Where guided sweeps keep what they have learned.
#[derive(Debug, Default, Args)]
pub struct CorpusArgs {
    /// The directory in which a sweep with only a duration keeps the runs that reach rare states, and
    /// from which the next one continues. Defaults to `corpus` in the system's directory in `target`.
    #[arg(long, value_name = "DIR")]
    corpus: Option<PathBuf>,
}

impl CorpusArgs {
    /// Whether the user has named a directory.
    pub(super) const fn is_given(&self) -> bool {
        self.corpus.is_some()
    }

    /// The directory of all corpora of `system`.
    pub(super) fn root(&self, system: &System) -> PathBuf {
        self.corpus.clone().unwrap_or_else(|| store::default_root(system))
    }
}
