//! `mutate`: which mistakes does the test not notice?

use std::thread;

use clap::Args;
use protosim_engine::report::json::FORMAT;
use protosim_engine::system::System;
use schemars::JsonSchema;
use serde::Serialize;

use super::seeds::{Seeds, parse_seeds};
use super::{CliError, Format, OverrideArgs, ProfileName, print, print_record};
use crate::search::mutate::mutate;
use crate::search::review::{Detection, Tried};

/// The exit code when a mistake was not noticed.
const MISSED: u8 = 15;

/// The seeds to run with each mistake.
///
/// The servers make one mistake after the other on purpose, such as a lost write. The code under
/// test stays as it is. A mistake that no run notices shows what the test does not check.
#[derive(Debug, Args)]
pub(super) struct MutateArgs {
    /// The range of seeds; the end is exclusive.
    #[arg(long, value_name = "A..B", value_parser = parse_seeds, default_value = "0..200")]
    seeds: Seeds,
    #[command(flatten)]
    overrides: OverrideArgs,
    /// The number of threads. Defaults to the number of cores.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: Format,
}

/// What became of one mistake, as a JSON record.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct MutateRecord {
    format: u32,
    #[schemars(extend("const" = "mutate"))]
    kind: &'static str,
    /// The mistake, in words.
    mistake: String,
    /// Whether the test notices it.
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
pub(super) fn run(args: &MutateArgs, system: &System) -> Result<u8, CliError> {
    args.overrides.check(system)?;
    let settings = args.overrides.settings(ProfileName::Swarm);
    let cores = || thread::available_parallelism().map_or(1, usize::from);
    let jobs = args.jobs.map_or_else(cores, usize::from);
    let is_human = matches!(args.format, Format::Human);
    if is_human {
        print("The servers make one mistake after the other on purpose. Does a run fail?\n\n")?;
    }
    let mut printed = Ok(());
    let mut report = |tried: &Tried| {
        if printed.is_ok() {
            printed = match args.format {
                Format::Human => print(&format!("{tried}\n")),
                Format::Json => print_record(&record_of(tried)),
            };
        }
    };
    let review =
        mutate(system, settings, &args.seeds.0, jobs, &mut report).map_err(CliError::Usage)?;
    printed?;
    if is_human {
        print(&review.conclusion())?;
    }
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
