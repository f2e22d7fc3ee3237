//! Plants each bug of `tests/planted` in the replica, and measures how well the simulator finds it.
//!
//! ```text
//! cargo run -p vsr-tests --bin mutants -- rate         # failures per core-second
//! cargo run -p vsr-tests --bin mutants -- detect       # seeds until the first failure
//! cargo run -p vsr-tests --bin mutants -- compare      # seeds against the guided search
//! cargo run -p vsr-tests --bin mutants -- mix          # the best shares of all profiles
//! cargo run -p vsr-tests --bin mutants -- record       # docs/vsr/track-record.md
//! cargo run -p vsr-tests --bin mutants -- scenarios    # scenarios that must fail
//! ```

mod compare;
mod detect;
mod mix;
mod rate;
mod record;

use std::io::{self, Write as _};
use std::path::Path;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use vsr_tests::mutants::{Mutants, Patch, check_scenarios, workspace};

/// Plants bugs in the replica, and measures how well the simulator finds them.
#[derive(Debug, Parser)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// Only these bugs, such as N-15,V-01; all if left out.
    #[arg(long, global = true, value_name = "ID,..", value_delimiter = ',')]
    only: Vec<String>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Count failures per core-second over a fixed range of seeds.
    Rate(rate::RateArgs),
    /// Sweep seeds until one fails, and report how many it took.
    Detect(detect::DetectArgs),
    /// Compare the CPU time until the first failure, for seeds and for the guided search.
    Compare(compare::CompareArgs),
    /// Find the share of each profile with which a sweep finds most.
    Mix(mix::MixArgs),
    /// Write docs/vsr/track-record.md.
    Record,
    /// Run the scenarios that must fail with each bug.
    Scenarios,
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    let done = match &cli.command {
        Command::Rate(args) => rate::run(args, &cli.only),
        Command::Detect(args) => detect::run(args, &cli.only),
        Command::Compare(args) => compare::run(args, &cli.only).map(|()| true),
        Command::Mix(args) => mix::run(args, &cli.only),
        Command::Record => record::run(&cli.only),
        Command::Scenarios => scenarios(&cli.only),
    };
    match done {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            say(&format!("error: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// Runs the scenarios; returns whether each failed with its bugs.
fn scenarios(only: &[String]) -> Result<bool, String> {
    let patches = Patch::with_undetected(only)?;
    let mutants = build(&workspace(), &patches)?;
    let mut is_good = true;
    print("| scenario | planted bug | violated |\n|---|---|---|");
    for patch in &patches {
        let checks = check_scenarios(&mutants, patch)?;
        if checks.is_empty() && !only.is_empty() {
            return Err(format!("no scenario must fail with {}", patch.id));
        }
        for check in checks {
            print(&check.to_string());
            is_good &= check.is_good();
        }
    }
    Ok(is_good)
}

fn build(checkout: &Path, patches: &[Patch]) -> Result<Mutants, String> {
    say(&format!("building {} with {} planted bugs", checkout.display(), patches.len()));
    Mutants::build(checkout, patches)
}

/// The head of a table with these columns.
fn head(columns: &[String]) -> String {
    format!("| {} |\n|{}", columns.join(" | "), "---|".repeat(columns.len()))
}

/// Writes a line of a table to stdout.
fn print(line: &str) {
    // A reader that has closed the pipe needs no more lines.
    writeln!(io::stdout(), "{line}").ok();
}

/// Reports progress to stderr.
fn say(text: &str) {
    writeln!(io::stderr(), "{text}").ok();
}
