//! Lets a command add what it knows about its runs to `sweep` and `merge`.
//!
//! An extension counts each run beside the [`Summary`]. Its counts are stored with each shard, so
//! they survive `--resume` and `merge`. At the end, it adds them to the reports.

use protosim_engine::run::Outcome;
use serde_json::Value;

use super::conclusion::Conclusion;
use super::{CliError, junit};
use crate::report::json::FindingRecord;
use crate::report::summary::{Known, Summary};
use crate::report::sweep_context::SweepContext;
use crate::search::shards::Shard;

/// The results of a sweep that the harness does not understand. The defaults add nothing.
#[expect(unused_variables, reason = "the names document the arguments")]
pub trait Extension {
    /// Counts a run.
    fn add(&mut self, outcome: &Outcome) {}

    /// The [rank](crate::report::summary::Failure::rank) of the failures in a run.
    fn rank(&self, outcome: &Outcome) -> Vec<u64> {
        Vec::new()
    }

    /// The counts so far, for the file of a shard.
    fn save(&self) -> Value {
        Value::Null
    }

    /// Adds the counts that another process has [saved](Self::save).
    ///
    /// # Errors
    ///
    /// If they have another format.
    fn load(&mut self, saved: &Value) -> Result<(), serde_json::Error> {
        Ok(())
    }

    /// Whether the failures with this signature occur whatever the seed does. Such failures must
    /// not crowd out the reports and files of rarer ones.
    fn is_persistent(&self, summary: &Summary, signature: u64) -> bool {
        false
    }

    /// The signatures that are only warnings, each with the reason.
    fn warnings(&self) -> Known {
        Known::new()
    }

    /// The reason that `--update-known` writes for a signature, in place of its property and place.
    fn describe(&self, signature: u64) -> Option<String> {
        None
    }

    /// Prints the reports of failures, and returns a record for each group of signatures. The
    /// `earlier` records have their reports already.
    ///
    /// # Errors
    ///
    /// If stdout cannot be written.
    fn report_failures(
        &self,
        conclusion: &Conclusion<'_>,
        summary: &Summary,
        context: &SweepContext,
        earlier: Vec<FindingRecord>,
    ) -> Result<Vec<FindingRecord>, CliError> {
        conclusion.report_first_failures(summary, context, earlier)
    }

    /// Fills in [`SweepContext::additions`]. The fields that decide the verdict are set by then.
    fn amend(&self, summary: &Summary, context: &mut SweepContext) {}

    /// The entries of `junit.xml` for what the sweep has `found`.
    fn junit_tests(&self, summary: &Summary, found: &[FindingRecord]) -> Vec<junit::Test> {
        found.iter().map(junit::Test::of_finding).collect()
    }
}

/// The extension of a command that adds nothing.
#[derive(Clone, Copy, Debug)]
pub struct NoExtension;

impl Extension for NoExtension {}

/// Adds the counts of `shards` to an extension.
pub(super) fn load_all(extension: &mut dyn Extension, shards: &[Shard]) -> Result<(), CliError> {
    for shard in shards.iter().filter(|shard| !shard.extension.is_null()) {
        extension.load(&shard.extension).map_err(|error| {
            CliError::usage(format!("cannot read the saved results: {error}"))
                .hint("use the version of the program that has written them")
        })?;
    }
    Ok(())
}
