//! `hashes`: how each seed runs, in one line. Equal code prints equal lines in every process and on
//! every machine.

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::{Child, Command, Stdio};

use clap::Args;
use protosim_engine::engine::{Seed, Time};
use protosim_engine::format::signature;
use protosim_engine::run::{Finding, FindingKind, Outcome, Verdict};
use protosim_engine::system::{Runner, System};

use super::seeds::{Seeds, parse_seeds};
use super::{CliError, OverrideArgs, ProfileName, print};
use crate::search::settings::Settings;
use crate::search::sweep::{Drawn, Subject};

/// How many seeds of a sweep also run in another process.
const COMPARED: u64 = 8;

/// The seeds to run.
///
/// Each line has a seed, the hash of its trace, and its verdict. Compare the output of two machines
/// to find out whether a protocol depends on them.
#[derive(Debug, Args)]
pub(super) struct HashesArgs {
    /// The range of seeds; the end is exclusive.
    #[arg(long, value_name = "A..B", value_parser = parse_seeds, default_value = "0..100")]
    seeds: Seeds,
    #[command(flatten)]
    overrides: OverrideArgs,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(args: &HashesArgs, system: &System) -> Result<u8, CliError> {
    args.overrides.check(system)?;
    let settings = args.overrides.settings(ProfileName::Swarm);
    let mut runner = system.runner();
    for seed in args.seeds.0.clone().map(Seed::new) {
        let outcome = runner.run(&system.draw(seed, &settings.of(seed)));
        print(&format!("{} {}\n", seed.number(), text_of(&outcome)))?;
    }
    Ok(0)
}

/// The trace hash and the verdict.
fn text_of(outcome: &Outcome) -> String {
    let verdict = match &outcome.verdict {
        Verdict::Pass => "pass".to_owned(),
        Verdict::Unknown(_) => "unknown".to_owned(),
        Verdict::Fail(finding) => format!("fail {}", signature(finding.signature())),
    };
    format!("{:032x} {verdict}", outcome.trace_hash)
}

/// Another process of this program that runs some seeds of a sweep.
#[derive(Debug)]
pub(super) struct OtherProcess(Option<Child>);

impl OtherProcess {
    /// Starts to run the first of these seeds.
    pub(super) fn start(system: &System, seeds: &Range<u64>, settings: Settings) -> Self {
        let Range { start, end } = *seeds;
        Self::of(
            system,
            start..end.min(start.saturating_add(COMPARED / system.run_cost())),
            settings,
        )
    }

    fn of(system: &System, Range { start, end }: Range<u64>, settings: Settings) -> Self {
        if start == end {
            return Self(None);
        }
        let seeds = format!("{start}..{end}");
        let child = std::env::current_exe().and_then(|program| {
            Command::new(program)
                .args(system.options())
                .args(["hashes", "--seeds", &seeds])
                .args(settings.flags().split_whitespace())
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()
        });
        // Without a second process, the sweep compares less.
        Self(child.ok())
    }

    /// The line of each seed, once the process has ended.
    pub(super) fn finish(self) -> BTreeMap<u64, String> {
        let output = self.0.and_then(|child| child.wait_with_output().ok());
        // The last line of a killed process may be incomplete.
        let output = output.filter(|output| output.status.success());
        let text = output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned());
        let of_line = |line: &str| {
            let (seed, text) = line.split_once(' ')?;
            Some((seed.parse().ok()?, text.to_owned()))
        };
        text.unwrap_or_default().lines().filter_map(of_line).collect()
    }
}

/// The seeds of a sweep. A seed fails if another process ran it differently.
#[derive(Debug)]
pub(super) struct Compared {
    pub(super) drawn: Drawn,
    /// The lines of the other process.
    pub(super) others: BTreeMap<u64, String>,
    /// The first seed of the sweep.
    pub(super) start: u64,
}

impl Subject for Compared {
    type Runner = Runner;

    fn runner(&self) -> Self::Runner {
        self.drawn.runner()
    }

    fn run(&self, runner: &mut Self::Runner, seed: Seed) -> Outcome {
        let (Drawn { system, settings }, number) = (&self.drawn, seed.number());
        let outcome = self.drawn.run(runner, seed);
        // Where another process is costly, only a sweep of some length pays for it.
        if system.run_cost() > COMPARED && number - self.start == system.run_cost() - 1 {
            let other = OtherProcess::of(system, number..number + 1, *settings).finish();
            return compare(outcome, other.get(&number));
        }
        compare(outcome, self.others.get(&number))
    }
}

/// The outcome, or a failure if another process had another one.
fn compare(outcome: Outcome, other: Option<&String>) -> Outcome {
    // A run that differs within this process has a better report already.
    let is_reported =
        outcome.finding().is_some_and(|finding| finding.kind == FindingKind::Nondeterminism);
    if is_reported || other.is_none_or(|other| *other == text_of(&outcome)) {
        return outcome;
    }
    let message = "Another process ran the same scenario differently.\n\n\
        A process must not depend on its environment: on addresses, on hash keys that are drawn \
        once, on variables, on the time or on files.\n\n\
        To see the first event that differs, reproduce the failure with `--exact`.";
    let finding = Finding {
        kind: FindingKind::Nondeterminism,
        property: "deterministic",
        place: "in another process".to_owned(),
        message: message.to_owned(),
        at: Time::ZERO.plus(outcome.virtual_time),
    };
    Outcome { verdict: Verdict::Fail(Box::new(finding)), ..outcome }
}
