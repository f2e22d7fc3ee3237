//! `mutants mix`: which share of the seeds each profile must have, so that a sweep finds most bugs
//! per core-second.

use clap::Args;
use vsr_tests::mutants::{FailureRate, Patch, decimal, failing_seeds, geometric_mean, workspace};

use super::{build, head, print};

/// The profiles among which the seeds are divided.
const PROFILES: [&str; 5] = ["swarm", "calm", "harsh-disk", "harsh-disk-beyond", "around"];

/// The shares add up to this number.
const SHARES: u64 = 20;

#[derive(Debug, Args)]
pub(super) struct MixArgs {
    /// The seeds that are swept for each bug and profile.
    #[arg(long, default_value = "0..200", value_name = "A..B")]
    seeds: String,
}

/// Prints a row for each bug, and the best shares. Returns whether each bug was measured.
pub(super) fn run(args: &MixArgs, only: &[String]) -> Result<bool, String> {
    let patches = Patch::only(&workspace().join("tests/planted"), only)?;
    let mutants = build(&workspace(), &patches)?;
    let clean_failures =
        PROFILES.map(|profile| failing_seeds(&mutants.clean, &args.seeds, profile));
    let columns = [&["id", "planted bug"], &PROFILES[..]].concat();
    print(&head(&columns.into_iter().map(str::to_owned).collect::<Vec<_>>()));
    let mut bugs = Vec::new();
    for patch in patches {
        let mutant = mutants.with(&patch);
        let mut rates = Vec::new();
        for (profile, clean_failures) in PROFILES.iter().zip(&clean_failures) {
            let (clean_failures, _) = clean_failures.as_ref().map_err(String::clone)?;
            rates.push(FailureRate::measure(&mutant, &args.seeds, profile, clean_failures)?);
        }
        let cells: Vec<String> = rates.iter().map(FailureRate::to_string).collect();
        print(&format!("| {} | {} | {} |", patch.id, patch.name, cells.join(" | ")));
        bugs.push(rates);
    }
    let text = |shares: Shares| format!("{}/s: {shares:?}", decimal(mean(&bugs, shares)));
    print(&format!(
        "\nfailures per core-second with this share of {SHARES} seeds for each profile:"
    ));
    for place in 0..PROFILES.len() {
        let mut alone = Shares::default();
        alone[place] = SHARES;
        print(&text(alone));
    }
    let best = all_shares().into_iter().max_by_key(|shares| mean(&bugs, *shares));
    print(&format!("best: {}", text(best.unwrap_or_default())));
    Ok(true)
}

/// How many of [`SHARES`] seeds have each profile.
type Shares = [u64; PROFILES.len()];

/// All ways to divide the seeds. Each profile has a share, because a few bugs cannot show that one
/// is useless.
fn all_shares() -> Vec<Shares> {
    let mut divided = vec![Shares::default()];
    for (place, later) in (0..PROFILES.len()).zip((0..PROFILES.len() as u64).rev()) {
        let with_share = |shares: Shares| {
            let left = SHARES - shares.iter().sum::<u64>();
            let least = if later == 0 { left } else { 1 };
            (least..=left - later).map(move |share| {
                let mut shares = shares;
                shares[place] = share;
                shares
            })
        };
        divided = divided.into_iter().flat_map(with_share).collect();
    }
    divided
}

/// The geometric mean over all bugs of the failures per million core-seconds.
fn mean(bugs: &[Vec<FailureRate>], shares: Shares) -> u64 {
    let rate = |rates: &Vec<FailureRate>| {
        let sum = |value: fn(&FailureRate) -> u64| {
            rates.iter().zip(shares).map(|(rate, share)| share * value(rate)).sum()
        };
        let (failures, cpu_ns) = (sum(|rate| rate.failures), sum(|rate| rate.cpu_ns));
        FailureRate { failures, cpu_ns }.per_million_seconds()
    };
    geometric_mean(&bugs.iter().map(rate).collect::<Vec<_>>())
}
