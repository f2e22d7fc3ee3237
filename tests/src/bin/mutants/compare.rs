//! `mutants compare`: the CPU time until the first failure, for independent seeds and for the
//! guided search.

use std::fs;
use std::path::Path;

use clap::Args;
use vsr_tests::mutants::{Patch, Simulator, decimal, geometric_mean, ratio, workspace};

use super::{build, head, print};

/// Each start takes one of this many slices of all seeds.
const SLICES: u64 = 1_000;

/// The number of seeds in each slice.
const SLICE_SEEDS: u64 = 1_000_000_000;

#[derive(Debug, Args)]
pub(super) struct CompareArgs {
    /// The longest time for one search. A miss counts as all the CPU time that it has used.
    #[arg(long, default_value = "60s", value_name = "TIME")]
    duration: String,
    /// How often each search starts anew for each bug, with other seeds and an empty corpus.
    #[arg(long, default_value_t = 3, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=SLICES))]
    starts: u64,
}

#[derive(Clone, Copy, Debug)]
enum Search {
    Seeds,
    Guided,
}

/// How one search for one bug has ended.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    cpu_us: u64,
    is_found: bool,
}

/// Prints a row for each bug, and then the totals.
pub(super) fn run(args: &CompareArgs, only: &[String]) -> Result<(), String> {
    let patches = if only.is_empty() {
        Patch::all(&workspace().join("tests/planted"))?
    } else {
        Patch::with_undetected(only)?
    };
    let mutants = build(&workspace(), &patches)?;
    print(&head(&["id", "seeds", "guided", "seeds / guided"].map(str::to_owned)));

    let (mut all_seeds, mut all_guided, mut ratios) = (Vec::new(), Vec::new(), Vec::new());
    for patch in &patches {
        let planted = mutants.with(patch);
        let (mut seeds, mut guided) = (Vec::new(), Vec::new());
        // The searches take turns, because the speed of a shared machine changes by the minute.
        for start in 0..args.starts {
            for (search, attempts) in [(Search::Seeds, &mut seeds), (Search::Guided, &mut guided)] {
                let attempt = attempt(&planted, &mutants.clean, search, start, &args.duration);
                attempts.push(attempt.map_err(|error| format!("{}: {error}", patch.id))?);
            }
        }
        let gain = ratio(mean_us(&seeds), mean_us(&guided));
        let (id, gain_text) = (&patch.id, decimal(gain));
        print(&format!("| {id} | {} | {} | {gain_text} |", times(&seeds), times(&guided)));
        ratios.push(gain);
        all_seeds.extend(seeds);
        all_guided.extend(guided);
    }

    let [seeds, guided] = [&all_seeds, &all_guided].map(|attempts| {
        let found = attempts.iter().filter(|attempt| attempt.is_found).count();
        format!("{} s, {found} of {} found", decimal(mean_us(attempts)), attempts.len())
    });
    let gain = decimal(ratio(mean_us(&all_seeds), mean_us(&all_guided)));
    print(&format!("| geometric mean | {seeds} | {guided} | {gain} |"));
    ratios.sort_unstable();
    if let Some(median) = ratios.get(ratios.len() / 2) {
        print(&format!("| median | | | {} |", decimal(*median)));
    }
    Ok(())
}

/// Searches on one thread until the first failure, which the `clean` simulator must not have.
fn attempt(
    planted: &Simulator,
    clean: &Simulator,
    search: Search,
    start: u64,
    duration: &str,
) -> Result<Attempt, String> {
    let out = planted.directory.join(format!("{search:?}-{start}"));
    let out_text = out.display().to_string();
    let seeds = format!("{}..", start * SLICE_SEEDS);
    let slice = format!("slice:{}/{SLICES}", start + 1);
    let mut arguments = vec!["sweep", "--profile", "mixed", "--duration", duration, "--jobs", "1"];
    arguments.extend(["--max-failures", "1", "--no-regressions", "--shrink-limit", "0s"]);
    arguments.extend(["--out", &out_text]);
    arguments.extend(match search {
        Search::Seeds => ["--seeds", &seeds],
        // A slice reads the default corpus below its working directory, which the build has
        // emptied. It leaves its own corpus in `out`, so the next start has none either.
        Search::Guided => ["--partition", &slice],
    });
    let sweep = planted.record(&arguments)?;

    let is_found = sweep["failed"].as_u64().is_some_and(|failed| failed > 0);
    if is_found {
        refuse_failures_without_the_bug(clean, &out.join("failures"))?;
    }
    fs::remove_dir_all(&out).map_err(|error| format!("{out_text}: {error}"))?;
    let cpu_ns = sweep["cpu_ns"].as_u64().ok_or("the sweep has no CPU time")?;
    Ok(Attempt { cpu_us: cpu_ns / 1_000, is_found })
}

fn refuse_failures_without_the_bug(clean: &Simulator, failures: &Path) -> Result<(), String> {
    let named = |error| format!("{}: {error}", failures.display());
    for entry in fs::read_dir(failures).map_err(named)? {
        let scenario = entry.map_err(named)?.path().join("scenario.json").display().to_string();
        if clean.record(&["replay", &scenario])?["verdict"] != "pass" {
            return Err(format!("{scenario} also fails without the bug"));
        }
    }
    Ok(())
}

/// The geometric mean of the CPU times, in microseconds.
fn mean_us(attempts: &[Attempt]) -> u64 {
    geometric_mean(&Vec::from_iter(attempts.iter().map(|attempt| attempt.cpu_us)))
}

/// The CPU seconds of each attempt, or a dash for a miss.
fn times(attempts: &[Attempt]) -> String {
    let time = |attempt: &Attempt| {
        if attempt.is_found { decimal(attempt.cpu_us) } else { "–".to_owned() }
    };
    Vec::from_iter(attempts.iter().map(time)).join(", ")
}
