//! Lets `replay` and `shrink` use the images that a saved failure has recorded.
//!
//! A tag can move and a build can differ, and either would make the replay another run.

use std::path::PathBuf;

use clap::{ArgMatches, Args};
use protosim_cluster::scenario::Programs;
use protosim_engine::sut::SystemUnderTest as _;
use protosim_harness::search::artefacts::{self, ENVIRONMENT, SCENARIO, SHRUNK};

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Cluster")]
pub(crate) struct ImageArgs {
    /// Build and use the current images instead of those recorded with the failure.
    #[arg(long)]
    pub(crate) rebuild: bool,
}

impl ImageArgs {
    /// The names and values that were recorded with the failure on this command line, if any.
    pub(crate) fn recorded(&self, matches: &ArgMatches) -> Option<Vec<(String, String)>> {
        // The purpose of a bisection is to test the current commit.
        if self.rebuild || matches!(matches.try_get_one("bisect"), Ok(Some(true))) {
            return None;
        }
        let path = matches.try_get_one::<PathBuf>("path").ok()??;
        let scenario = artefacts::resolve(Programs::NAME, path, &[SHRUNK, SCENARIO])?;
        let text = protosim_files::read_text(scenario.with_file_name(ENVIRONMENT)).ok()?;
        let pairs = text.lines().filter_map(|line| line.split_once('\t'));
        Some(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }
}
