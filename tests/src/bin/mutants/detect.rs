//! `mutants detect`: how many seeds it takes until one fails.

use std::collections::BTreeSet;

use clap::Args;
use clap::builder::RangedU64ValueParser;
use vsr_tests::mutants::{
    Detection, FAILURE_CHECK_COLUMNS, FailureCheck, Mutant, PROBE_SEEDS, Patch, Simulator,
    workspace,
};

use super::{build, head, print};

#[derive(Debug, Args)]
pub(super) struct DetectArgs {
    /// How many seeds each range has.
    #[arg(long, default_value_t = 5_000, value_name = "N", value_parser = at_least_one())]
    seeds: u64,
    /// How many disjoint ranges are swept for each bug.
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = at_least_one())]
    ranges: u64,
    /// The first seed of the first range.
    #[arg(long, default_value_t = 0, value_name = "SEED")]
    from: u64,
    /// The faults of the runs, as `vsr-sim sweep --profile` takes them. Storage bugs need
    /// harsh-disk.
    #[arg(long, default_value = "swarm", value_name = "PROFILE")]
    profile: String,
    /// The longest time for one range.
    #[arg(long, default_value = "300s", value_name = "TIME")]
    duration: String,
    /// Check the first failure of each bug: reproduce it, shrink it for at most this time, and run
    /// the result with and without the bug.
    #[arg(long, value_name = "TIME")]
    shrink: Option<String>,
}

fn at_least_one() -> RangedU64ValueParser {
    RangedU64ValueParser::new().range(1..=1_000_000_000)
}

/// The results for one bug.
#[derive(Debug, Default)]
struct Row {
    detections: Vec<Detection>,
    /// Where a range has no failure: whether the bug changes any run.
    hint: Option<String>,
    check: Option<FailureCheck>,
}

/// Prints a row for each bug; returns whether each was found in every range.
pub(super) fn run(args: &DetectArgs, only: &[String]) -> Result<bool, String> {
    let patches = if only.is_empty() {
        Patch::all(&workspace().join("tests/planted"))?
    } else {
        Patch::with_undetected(only)?
    };
    let mutants = build(&workspace(), &patches)?;
    let mut columns = vec!["id".to_owned(), "planted bug".to_owned()];
    columns.extend(ranges(args).map(|seeds| format!("seeds {}..{}", seeds.start, seeds.end)));
    columns.push("violated".to_owned());
    columns.extend(
        args.shrink.iter().flat_map(|_| FAILURE_CHECK_COLUMNS.split(" | ").map(str::to_owned)),
    );
    print(&head(&columns));
    let mut all_good = true;
    for patch in patches {
        let row = detect(args, &mutants.clean, mutants.with(&patch));
        all_good &= row.as_ref().is_ok_and(Row::is_good);
        let cells = row
            .map_or_else(|error| format!("ERROR: {}", error.replace('\n', " ")), |row| row.cells());
        print(&format!("| {} | {} | {cells} |", patch.id, patch.name));
    }
    Ok(all_good)
}

fn ranges(args: &DetectArgs) -> impl Iterator<Item = std::ops::Range<u64>> {
    let (from, seeds) = (args.from, args.seeds);
    (0..args.ranges).map(move |range| from + range * seeds..from + (range + 1) * seeds)
}

fn detect(args: &DetectArgs, clean: &Simulator, planted: Simulator) -> Result<Row, String> {
    let mutant = Mutant { clean: clean.clone(), planted, profile: args.profile.clone() };
    let mut row = Row::default();
    for seeds in ranges(args) {
        let first = seeds.start;
        let detection = mutant.detect(seeds, &args.duration)?;
        match (&detection.failure, &args.shrink) {
            (None, _) if row.hint.is_none() => {
                row.hint = Some(match mutant.first_difference(first)? {
                    Some(seed) => format!("UNDETECTED, though seed {seed} runs differently"),
                    None => format!("UNDETECTED, and {PROBE_SEEDS} seeds run as without it"),
                });
            }
            (Some(failure), Some(budget)) if row.check.is_none() => {
                row.check = Some(mutant.check_failure(first, failure, budget)?);
            }
            _ => {}
        }
        row.detections.push(detection);
    }
    Ok(row)
}

impl Row {
    /// Whether the bug was found in every range, and its failure passed the check.
    fn is_good(&self) -> bool {
        self.hint.is_none() && self.check.as_ref().is_none_or(FailureCheck::is_good)
    }

    fn cells(&self) -> String {
        let mut cells: Vec<String> = self.detections.iter().map(Detection::to_string).collect();
        let failures = self.detections.iter().filter_map(|detection| detection.failure.as_ref());
        let mut violated: BTreeSet<&str> = failures.map(|failure| &*failure.property).collect();
        violated.extend(self.hint.as_deref());
        cells.push(violated.into_iter().collect::<Vec<_>>().join("; "));
        cells.extend(self.check.as_ref().map(FailureCheck::to_string));
        cells.join(" | ")
    }
}
