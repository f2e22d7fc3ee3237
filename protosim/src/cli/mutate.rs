//! `mutate`: which mistakes does the test not notice?

use std::thread;

use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use super::seeds::{Seeds, parse_seeds};
use super::{CliError, Format, OverrideArgs, ProfileName, print, print_record};
use crate::engine::Mutation;
use crate::format::{count, counted};
use crate::report::json::FORMAT;
use crate::search::mutate::{Tried, mutate};
use crate::system::System;

/// The exit code when a mistake was not noticed.
const MISSED: u8 = 15;

/// The seeds to run with each mistake.
///
/// The servers make one mistake after the other on purpose, such as a lost write. The code under
/// test stays as it is. A mistake that no run notices shows what the test does not check.
#[derive(Debug, Args)]
pub(super) struct MutateArgs {
    /// The seeds, without the end.
    #[arg(long, value_name = "A..B", value_parser = parse_seeds, default_value = "0..200")]
    seeds: Seeds,
    #[command(flatten)]
    overrides: OverrideArgs,
    /// The number of threads. All cores if left out.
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
    /// Whether a run failed because of it.
    noticed: bool,
    /// The property that the failing run violates.
    property: Option<String>,
    /// The seed of the failing run.
    seed: Option<u64>,
    runs: u64,
    /// How many runs the mistake changed. If there are none, it had no effect.
    changed: u64,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &MutateArgs, system: &System) -> Result<u8, CliError> {
    args.overrides.check(system)?;
    let settings = args.overrides.settings(ProfileName::Swarm);
    let cores = || thread::available_parallelism().map_or(1, usize::from);
    let jobs = args.jobs.map_or_else(cores, usize::from);
    let (mut all, mut missed, mut printed) = (0, 0, Ok(()));
    let mut report = |tried: Tried| {
        all += 1;
        missed += u64::from(is_missed(&tried));
        let next = match args.format {
            Format::Human => print(&text_of(&tried, system)),
            Format::Json => print_record(&record_of(&tried, system)),
        };
        printed = std::mem::replace(&mut printed, Ok(())).and(next);
    };
    mutate(system, settings, &args.seeds.0, jobs, &mut report).map_err(CliError::Usage)?;
    printed?;
    if matches!(args.format, Format::Human) {
        let (missed, all) = (count(missed), counted(all, "mistake"));
        print(&format!("\nThe test does not notice {missed} of {all}.\n"))?;
    }
    Ok(if missed > 0 { MISSED } else { 0 })
}

const fn is_missed(tried: &Tried) -> bool {
    tried.failure.is_none() && tried.changed > 0
}

fn record_of(tried: &Tried, system: &System) -> MutateRecord {
    let finding = tried.failure.as_ref().and_then(|outcome| outcome.finding());
    MutateRecord {
        format: FORMAT,
        kind: "mutate",
        mistake: mistake(tried.mutation, system),
        noticed: finding.is_some(),
        property: finding.map(|finding| finding.property.to_owned()),
        seed: tried.failure.as_ref().map(|outcome| outcome.seed.number()),
        runs: tried.runs,
        changed: tried.changed,
    }
}

fn text_of(tried: &Tried, system: &System) -> String {
    let mistake = mistake(tried.mutation, system);
    let (runs, changed) = (counted(tried.runs, "run"), count(tried.changed));
    match tried.failure.as_ref().and_then(|outcome| outcome.finding()) {
        Some(finding) => format!("noticed    {mistake}: {} after {runs}\n", finding.property),
        None if tried.changed == 0 => format!("no effect  {mistake}\n"),
        None => format!(
            "MISSED     {mistake}: {changed} of {runs} changed, and none failed\n           {}\n",
            advice(tried.mutation)
        ),
    }
}

/// The mistake in words.
fn mistake(mutation: Mutation, system: &System) -> String {
    match mutation {
        Mutation::MessageIgnored(kind) => {
            let name = system.names().kinds.messages[usize::from(kind)];
            return format!("servers ignore each {name}");
        }
        Mutation::DeadlinesIgnored => "deadlines never come",
        Mutation::NoRecovery => "the first server does nothing after a restart",
        Mutation::LastWriteLost => "a restart loses the last durable write",
        Mutation::DiskLost => "a restart loses everything",
        Mutation::SlowClock => "the clock of the first server runs at half speed",
        Mutation::ExecutedTwice => "requests are executed twice",
        Mutation::EarlierAnswer => "a client gets the answer to its request before",
        Mutation::FileSyncIgnored => "`fsync` of a file does nothing",
        Mutation::FolderSyncIgnored => "`fsync` of a folder does nothing",
    }
    .to_owned()
}

/// Why a test may not notice a mistake, and what would change that.
const fn advice(mutation: Mutation) -> &'static str {
    match mutation {
        Mutation::MessageIgnored(_) => {
            "Other messages do the same, or nothing requires what this one is for."
        }
        Mutation::DeadlinesIgnored => "Nothing requires what happens at a deadline.",
        Mutation::NoRecovery => {
            "The others are enough. An invariant can require that all servers catch up."
        }
        Mutation::LastWriteLost | Mutation::DiskLost => {
            "Nothing requires what servers write, or other servers always still have it."
        }
        Mutation::FileSyncIgnored | Mutation::FolderSyncIgnored => {
            "No request reads what a crash has lost, or other servers always still have it."
        }
        Mutation::SlowClock => "This is harmless, unless the protocol relies on clocks.",
        Mutation::ExecutedTwice => {
            "No operation changes the state again when it is repeated, or there is no model."
        }
        Mutation::EarlierAnswer => "There is no model, or most answers are equal.",
    }
}
