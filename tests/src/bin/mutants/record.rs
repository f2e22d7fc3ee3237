//! `mutants record`: writes `docs/track-record.md`, which lists the bugs that the simulator finds.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use clap::Args;
use serde_json::Value;
use vsr_tests::mutants::{FailureRate, MutantBuilder, Patch, Simulator, failing_seeds, workspace};

use super::say;

/// The text before the tables.
const HEAD: &str = "\
# Track record

This page is generated. It lists the bugs that sweeps find, with the commands that show them.

```sh
cargo run --profile fast -p vsr-tests --bin mutants -- record                   # all planted bugs: hours
cargo run --profile fast -p vsr-tests --bin mutants -- record --only N-15,S-01  # these rows alone
```

## Planted bugs

Each row is a patch in [tests/planted](../tests/planted), with the first seed that fails, the
violated property, and the failures per core-second of one sweep. CPU time depends on the machine.
If no seed fails, the row has the first scenario that does. Every sweep replays all scenarios.

Seeds draw other runs when the simulator changes. `git blame` shows the commit of each row.

| planted bug | profile | first seed | violated | failures |
|---|---|---:|---|---|
";

#[derive(Debug, Args)]
pub(super) struct RecordArgs {
    /// The seeds that are swept for each bug.
    #[arg(long, default_value = "0..400", value_name = "A..B")]
    seeds: String,
    /// Write nothing. Fail if a bug that the page lists as found is not found.
    #[arg(long)]
    check: bool,
}

/// Measures bugs and updates their rows. Returns whether each bug was found that was found before.
pub(super) fn run(
    args: &RecordArgs,
    builder: &MutantBuilder,
    only: &[String],
) -> Result<bool, String> {
    let page = workspace().join("docs/track-record.md");
    let mut rows = rows_of(&fs::read_to_string(&page).unwrap_or_default());
    let clean = builder.clean()?;
    let mut clean_failures = BTreeMap::new();
    let mut is_good = true;
    for patch in Patch::only(&workspace().join("tests/planted"), only)? {
        // Most storage bugs show only on disks with faults.
        let profile = if patch.id.starts_with('S') { "harsh-disk" } else { "swarm" };
        if !clean_failures.contains_key(profile) {
            clean_failures.insert(profile, failing_seeds(&clean, &args.seeds, profile)?.0);
        }
        let mutant = builder.mutant(&patch)?;
        let record = mutant.count_failures(&args.seeds, profile, &[])?;
        let all = record["failures"].as_array().map_or(&[][..], Vec::as_slice);
        let is_new = |failure: &&Value| {
            failure["seed"].as_u64().is_some_and(|seed| !clean_failures[profile].contains(&seed))
        };
        let failures: Vec<&Value> = all.iter().filter(is_new).collect();
        let rate = FailureRate {
            failures: u64::try_from(failures.len()).expect("fewer than seeds"),
            cpu_ns: record["cpu_ns"].as_u64().ok_or("the system reports no CPU time")?,
        };
        let (seed, property) = match failures.first() {
            Some(first) => (first["seed"].to_string(), first["property"].to_string()),
            None => first_scenario(&mutant)?,
        };
        let property = property.replace('"', "");
        let name = format!("{}-{}", patch.id, patch.name);
        let row = format!("| {name} | {profile} | {seed} | {property} | {rate} |");
        say(&row);
        let was_found = rows.get(&name).is_some_and(|row| !row.contains(NOT_FOUND));
        is_good &= !was_found || seed != NOT_FOUND;
        rows.insert(name, row);
        if !args.check {
            let text = format!("{HEAD}{}\n{}", lines(rows.values()), found_in_vsr()?);
            fs::write(&page, text).map_err(|error| format!("{}: {error}", page.display()))?;
        }
    }
    Ok(is_good)
}

/// The first seed of a bug that was not found.
const NOT_FOUND: &str = "none";

/// A link to the first scenario that fails, and the violated property.
fn first_scenario(mutant: &Simulator) -> Result<(String, String), String> {
    let directory = workspace().join("scenarios");
    let Some(path) = mutant.failing_scenarios(&directory)?.into_iter().next() else {
        return Ok((NOT_FOUND.to_owned(), String::new()));
    };
    let record = mutant.record(&["run", "--scenario", &path])?;
    let path = Path::new(&path);
    let link = path.strip_prefix(workspace()).unwrap_or(path).display();
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    Ok((format!("[{name}](../{link})"), record["property"].to_string()))
}

/// The rows of the first table, by the name of the bug.
fn rows_of(page: &str) -> BTreeMap<String, String> {
    // A row ends with a rate, or with the CPU time if no seed has failed.
    let rows = page.lines().filter(|line| line.ends_with("/s |") || line.ends_with(" s |"));
    let name = |row: &str| Some((row.split(' ').nth(1)?.to_owned(), row.to_owned()));
    rows.filter_map(name).collect()
}

fn lines<'a>(rows: impl Iterator<Item = &'a String>) -> String {
    rows.map(|row| format!("{row}\n")).collect()
}

/// The section about bugs of VSR itself: its regressions.
fn found_in_vsr() -> Result<String, String> {
    let directory = Path::new("scenarios/regressions");
    let mut rows = Vec::new();
    for entry in fs::read_dir(workspace().join(directory)).map_err(|error| error.to_string())? {
        let path = entry.map_err(|error| error.to_string())?.path();
        if path.extension().is_none_or(|extension| extension != "json") {
            continue;
        }
        let text = fs::read_to_string(&path).map_err(|error| error.to_string())?;
        let scenario: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        let (name, title) =
            (path.file_name().unwrap_or_default().to_string_lossy(), &scenario["title"]);
        let title = title.as_str().unwrap_or_default();
        rows.push(format!("| {title} | [{name}](../{}/{name}) |", directory.display()));
    }
    rows.sort();
    Ok(format!(
        "## Found in VSR and its checkers\n\n\
         Sweeps found these bugs in the project itself. `vsr-sim replay FILE` runs the scenario of each.\n\n\
         | rule that was violated | scenario |\n|---|---|\n{}",
        lines(rows.iter())
    ))
}
