//! `mutants rate`: failures per core-second over a fixed range of seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::Args;
use vsr_tests::mutants::{
    FailureRate, Mutants, Patch, Simulator, decimal, failing_seeds, geometric_mean, ratio,
    workspace,
};

use super::{build, head, print};

const SWARM: &str = "swarm";
const HARSH_DISK: &str = "harsh-disk";

#[derive(Debug, Args)]
pub(super) struct RateArgs {
    /// The seeds that are swept for each bug. Only rates of the same seeds can be compared.
    #[arg(long, default_value = "0..400", value_name = "A..B")]
    seeds: String,
    /// The checkout to measure, with its own sources and patches; this one if left out. Repeat it
    /// to compare the first with others.
    #[arg(long = "repo", value_name = "DIR")]
    repos: Vec<PathBuf>,
}

/// A checkout that is measured.
struct Checkout {
    mutants: Mutants,
    patches: Vec<Patch>,
    /// By profile, the seeds that fail without any bug.
    clean_failures: BTreeMap<&'static str, BTreeSet<u64>>,
}

impl Checkout {
    fn open(repo: &Path, seeds: &str, only: &[String]) -> Result<Self, String> {
        let patches = Patch::only(&repo.join("tests/planted"), only)?;
        let mutants = build(repo, &patches)?;
        let sweep = |profile| Ok((profile, failing_seeds(&mutants.clean, seeds, profile)?.0));
        let clean_failures =
            [SWARM, HARSH_DISK].into_iter().map(sweep).collect::<Result<_, String>>()?;
        Ok(Self { mutants, patches, clean_failures })
    }

    fn mutant(&self, id: &str) -> Result<Simulator, String> {
        let patch = self.patches.iter().find(|patch| patch.id == id);
        Ok(self.mutants.with(patch.ok_or("a checkout does not have this bug")?))
    }
}

/// Prints a row for each bug and the geometric means; returns whether each bug was measured in each
/// checkout.
pub(super) fn run(args: &RateArgs, only: &[String]) -> Result<bool, String> {
    let repos = if args.repos.is_empty() { vec![workspace()] } else { args.repos.clone() };
    let checkouts = repos.iter().map(|repo| Checkout::open(repo, &args.seeds, only));
    let checkouts = checkouts.collect::<Result<Vec<_>, _>>()?;
    let mut columns = ["id", "planted bug", "profile"].map(str::to_owned).to_vec();
    columns.extend(repos.iter().map(|repo| repo.display().to_string()));
    print(&head(&columns));
    let (mut rows, mut is_complete) = (Vec::new(), true);
    for Patch { id, name, .. } in &checkouts[0].patches {
        let mutants: Vec<_> = checkouts.iter().map(|checkout| checkout.mutant(id)).collect();
        // Most storage bugs show only on disks with faults.
        let profiles = if id.starts_with('S') { &[SWARM, HARSH_DISK][..] } else { &[SWARM] };
        for profile in profiles {
            // One checkout after the other for each bug: the speed of a shared machine changes by
            // the minute.
            let measured = checkouts.iter().zip(&mutants).map(|(checkout, mutant)| {
                let mutant = mutant.as_ref().map_err(String::clone)?;
                let clean_failures = &checkout.clean_failures[profile];
                FailureRate::measure(mutant, &args.seeds, profile, clean_failures)
            });
            let measured = measured.collect::<Result<Vec<_>, String>>();
            let cells = measured.as_deref().map_or_else(
                |error| format!("ERROR: {}", error.replace('\n', " ")),
                |rates| cells(rates, FailureRate::to_string),
            );
            print(&format!("| {id} | {name} | {profile} | {cells} |"));
            is_complete &= measured.is_ok();
            rows.extend(measured.map(|rates| (*profile, rates)));
        }
    }
    print_means(&rows, checkouts.len());
    Ok(is_complete)
}

/// Prints the geometric mean of each checkout, by profile and over all rows, and the ratios of the
/// first checkout to the others.
fn print_means(rows: &[(&str, Vec<FailureRate>)], checkouts: usize) {
    for profiles in [&[SWARM][..], &[HARSH_DISK], &[SWARM, HARSH_DISK]] {
        let rows: Vec<_> = rows.iter().filter(|(profile, _)| profiles.contains(profile)).collect();
        let mean = |checkout: usize| {
            let rates = rows.iter().map(|(_, rates)| rates[checkout].per_million_seconds());
            geometric_mean(&rates.collect::<Vec<_>>())
        };
        let means: Vec<u64> = (0..checkouts).map(mean).collect();
        let (count, profiles) = (rows.len(), profiles.join(" and "));
        let text = cells(&means, |mean| format!("{}/s", decimal(*mean)));
        print(&format!("| | geometric mean of {count} | {profiles} | {text} |"));
        if checkouts > 1 {
            let text = cells(&means, |mean| decimal(ratio(means[0], *mean)));
            print(&format!("| | ratio of the first to each | {profiles} | {text} |"));
        }
    }
}

fn cells<T>(values: &[T], text: impl Fn(&T) -> String) -> String {
    values.iter().map(text).collect::<Vec<_>>().join(" | ")
}
