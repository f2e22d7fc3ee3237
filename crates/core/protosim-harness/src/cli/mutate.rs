//! `mutate`: mutation testing, which measures how much a test would miss.
//!
//! The simulator makes the servers misbehave in one way at a time, called a *mistake*, and runs
//! seeds until one fails. This file has the options and the output, and `search/mutate.rs` the
//! search.

use clap::Args;
use protosim_engine::system::System;
use schemars::JsonSchema;
use serde::Serialize;

use super::seeds::{Seeds, parse_kept_seeds};
use super::{CliError, Jobs, Output, OverrideArgs, ProfileName};
use crate::report::json::FORMAT;
use crate::search::mutate::mutate;
use crate::search::review::{Detection, Tried};

/// The exit code when a mistake was not noticed.
const MISSED: u8 = 15;

/// Break the system on purpose, and list the mistakes that the test does not notice.
///
/// The servers make one mistake after the other on purpose, such as a lost write. The code under
/// test stays as it is. A mistake that no run notices shows what the test does not check.
#[derive(Debug, Args)]
pub(super) struct MutateArgs {
    /// The range of seeds; the end is exclusive.
    #[arg(long, value_name = "A..B", value_parser = parse_kept_seeds, default_value = "0..200")]
    seeds: Seeds,
    #[command(flatten)]
    jobs: Jobs,
    #[command(flatten)]
    output: Output,
}

/// The result for one mistake, as a JSON record.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct MutateRecord {
    format: u32,
    #[schemars(extend("const" = "mutate"))]
    kind: &'static str,
    /// The mistake, in words.
    mistake: String,
    /// Whether the test notices the mistake.
    detection: Detection,
    /// The property that the failing run violates.
    property: Option<String>,
    /// The seed of the failing run.
    seed: Option<u64>,
    runs: u64,
    /// How many runs the mistake changed.
    changed: u64,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(
    args: &MutateArgs,
    overrides: OverrideArgs,
    system: &System,
) -> Result<u8, CliError> {
    let settings = overrides.settings(ProfileName::Swarm);
    let output = args.output;
    output.print_text(
        "Injecting one deliberate mistake at a time, to see whether the test catches it.\n\n",
    )?;

    // The callback cannot fail, so the first error of stdout waits until the search has ended.
    let mut printed = Ok(());
    let mut report = |tried: &Tried| {
        if printed.is_ok() {
            printed = output.print(&record_of(tried), &format!("{tried}\n"));
        }
    };
    let review = mutate(system, settings, &args.seeds, args.jobs.count(), &mut report);
    let review = review.map_err(CliError::usage)?;
    printed?;
    output.print_text(&review.conclusion())?;
    Ok(if review.missed().count() > 0 { MISSED } else { 0 })
}

fn record_of(tried: &Tried) -> MutateRecord {
    let finding = tried.failure.as_ref().and_then(|outcome| outcome.finding());
    MutateRecord {
        format: FORMAT,
        kind: "mutate",
        mistake: tried.mistake.clone(),
        detection: tried.detection,
        property: finding.map(|finding| finding.property.to_owned()),
        seed: tried.failure.as_ref().map(|outcome| outcome.seed.number()),
        runs: tried.runs,
        changed: tried.changed,
    }
}
