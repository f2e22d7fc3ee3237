//! `mutants record`: writes `docs/vsr/track-record.md`, the list of bugs that the simulator finds.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use vsr_tests::mutants::{Mutant, Mutants, Patch, check_scenarios, decimal, workspace};

use super::{build, say};

/// The seeds that are swept for each bug. Unlike a time limit, this gives equal results everywhere.
const SEEDS: u64 = 800;

/// The cell of a bug that neither a seed nor a scenario finds.
const NOT_FOUND: &str = "**nothing**";

/// Measures bugs and updates their rows. Returns whether each bug was found that was found before.
pub(super) fn run(only: &[String]) -> Result<bool, String> {
    let page = workspace().join("docs/vsr/track-record.md");
    let old = fs::read_to_string(&page).unwrap_or_default();
    let old_row = |patch| old.lines().find(|row| row.starts_with(&first_cell(patch)));
    let all = Patch::with_undetected(&[])?;
    let mut rows: BTreeMap<&str, String> =
        all.iter().filter_map(|patch| Some((&*patch.id, old_row(patch)?.to_owned()))).collect();
    let patches = Patch::with_undetected(only)?;
    let mutants = build(&workspace(), &patches)?;
    if let Some(scenario) = mutants.clean.failing_scenarios(&workspace().join("scenarios"))?.first()
    {
        return Err(format!("{scenario} fails without any bug"));
    }
    let mut is_good = true;
    for patch in &patches {
        let row = measure(&mutants, patch)?;
        say(&row);
        let was_found = old_row(patch).is_some_and(|row| !row.contains(NOT_FOUND));
        is_good &= !was_found || !row.contains(NOT_FOUND);
        rows.insert(&patch.id, row);
        let text = format!("{}{}", head(&rows), lines(rows.values()));
        fs::write(&page, text).map_err(|error| format!("{}: {error}", page.display()))?;
    }
    Ok(is_good)
}

/// The text before the rows.
fn head(rows: &BTreeMap<&str, String>) -> String {
    let count = |text| rows.values().filter(|row| row.contains(text)).count();
    let (all, seeds, nothing) = (rows.len(), count("| seed "), count(NOT_FOUND));
    let scenarios = all - seeds - nothing;
    format!(
        "\
# Track record

This page is generated. It lists the planted bugs of VSR, and what finds each one. The real bugs that
sweeps have found are in [scenarios/regressions](../../scenarios/regressions).

```sh
cargo run -p vsr-tests --bin mutants -- record                   # all planted bugs
cargo run -p vsr-tests --bin mutants -- record --only N-15,S-01  # these rows alone
```

## Planted bugs

Each row is a patch in [tests/planted](../../tests/planted). A sweep runs the first {SEEDS} seeds in
order, and stops at the first one that fails with the bug and passes without it. If no seed fails,
the row names a stored scenario that does. The limit is low, so a longer sweep may find more.
The storage bugs, whose names begin with S, run with `--profile harsh-disk`, and all others with `swarm`.

| found by | planted bugs |
|---|---:|
| a seed | {seeds} |
| only a scenario | {scenarios} |
| nothing | {nothing} |
| all | {all} |

For the bugs that nothing finds, [this page](../../tests/planted/README.md#undetected-bugs) names a
test of the replica that fails, or says why they are harmless.
`unfired-step` and `expectation` mean that a scenario did not run as its file expects, not that
an invariant was violated.

The last column is the CPU time until the failure, which depends on the machine. Seeds draw other
runs when the simulator changes.

| planted bug | found by | violated | core-seconds |
|---|---|---|---:|
"
    )
}

/// Marks the patches in `tests/planted/undetected`.
const UNDETECTED: &str = " (undetected)";

fn first_cell(patch: &Patch) -> String {
    let is_undetected = patch.path.parent().is_some_and(|parent| parent.ends_with("undetected"));
    format!("| {}-{}{} |", patch.id, patch.name, if is_undetected { UNDETECTED } else { "" })
}

/// The row of one bug.
fn measure(mutants: &Mutants, patch: &Patch) -> Result<String, String> {
    // Most storage bugs show only on disks with faults.
    let profile = if patch.id.starts_with('S') { "harsh-disk" } else { "swarm" };
    let (clean, planted) = (mutants.clean.clone(), mutants.with(patch));
    let detection =
        Mutant { clean, planted, profile: profile.to_owned() }.detect(0..SEEDS, "1h")?;
    let cells = if let Some(failure) = detection.failure {
        let time = decimal(detection.cpu_ns / 1_000);
        format!("seed {} | {} | {time} |", failure.seed, failure.property)
    } else if let Some((scenario, property)) = failing_scenario(mutants, patch)? {
        let name = scenario.rsplit('/').next().unwrap_or_default();
        format!("[{name}](../../scenarios/{scenario}.json) | {property} | |")
    } else {
        format!("{NOT_FOUND} | | |")
    };
    Ok(format!("{} {cells}", first_cell(patch)))
}

/// A scenario that fails, by directory and name, and the violated property. Scenarios that were
/// written for the bug come first.
fn failing_scenario(mutants: &Mutants, patch: &Patch) -> Result<Option<(String, String)>, String> {
    for check in check_scenarios(mutants, patch)? {
        if let Ok(Some(property)) = check.property {
            return Ok(Some((check.scenario, property)));
        }
    }
    let (mutant, directory) = (mutants.with(patch), workspace().join("scenarios"));
    for path in mutant.failing_scenarios(&directory)? {
        // Only a violation counts: not a pass where a failure is expected, nor a skipped step.
        let record = mutant.record(&["replay", &path]).unwrap_or_default();
        if let Some(property) = record["property"].as_str() {
            let path = Path::new(&path).with_extension("");
            let scenario = path.strip_prefix(&directory).unwrap_or(&path).display().to_string();
            return Ok(Some((scenario, property.to_owned())));
        }
    }
    Ok(None)
}

fn lines<'a>(rows: impl Iterator<Item = &'a String>) -> String {
    rows.map(|row| format!("{row}\n")).collect()
}
