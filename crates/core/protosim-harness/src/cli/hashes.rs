//! `hashes`: prints the trace hash and the verdict of each seed.
//!
//! A deterministic system prints the same lines in every process and on every machine. A sweep uses
//! that to check itself: [`OtherProcess`] runs this command for a few seeds, which exposes
//! dependencies on addresses or hash keys that two runs in one process would share.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::ops::Range;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;

use clap::Args;
use protosim_engine::engine::Seed;
use protosim_engine::format::signature;
use protosim_engine::run::{FindingKind, HostChanges, Outcome, Purpose, Runs};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use super::cpu_time::cpu_ns;
use super::deadline::POLL_INTERVAL;
use super::interrupt::is_interrupted;
use super::seeds::{Seeds, parse_seeds};
use super::{CliError, OverrideArgs, ProfileName, accounting, print, print_diagnostic};
use crate::scenario::file;
use crate::search::settings::Settings;
use crate::search::sweep::nondeterministic;

/// Which seeds of a sweep also run in another process, counted from its first one.
const CHEAP_SEEDS: Range<u64> = 0..8;

/// Which seeds of a sweep also run in another process if runs are costly, counted from the first
/// seed. That process needs a boot, which must be a small share of the time so far.
const COSTLY_SEEDS: Range<u64> = 15..16;

/// Which seeds also run in another process if the sweep makes experiments on a test command,
/// counted from the first seed. That process must first run all the tests again.
const RECORDED_SEEDS: Range<u64> = 255..256;

/// Ends the line of a run that need not repeat.
const CUT_SHORT: &str = " (cut short)";

/// Print the trace hash of each seed, to compare machines and compilers.
///
/// Each line has a seed, the hash of its trace, and its verdict. Compare the output of two machines
/// to find out whether a protocol depends on them.
#[derive(Debug, Args)]
pub(super) struct HashesArgs {
    /// The range of seeds; the end is exclusive.
    #[arg(long, value_name = "A..B", value_parser = parse_seeds, default_value = "0..100")]
    seeds: Seeds,
    /// End with a line of JSON, which has the costs of this process.
    #[arg(long, hide = true)]
    costs: bool,
    /// Run the scenario on standard input instead of seeds.
    #[arg(long, hide = true, conflicts_with = "seeds")]
    stdin: bool,
}

/// Runs the command. Returns its exit code.
pub(super) fn run(
    args: &HashesArgs,
    overrides: OverrideArgs,
    system: &System,
) -> Result<u8, CliError> {
    let settings = overrides.settings(ProfileName::Swarm);
    let mut runner = system.runner();
    runner.controls().defers_evidence = true;
    let mut print_hash = |scenario: Scenario| {
        let outcome = runner.run(&scenario);
        print(&format!("{} {}\n", outcome.seed.number(), text_of(&outcome)))
    };
    if args.stdin {
        let parsed = file::parse(&protosim_files::read_text_from(io::stdin())?, system);
        print_hash(parsed.map_err(|errors| CliError::usage(errors[0].to_string()))?)?;
    } else {
        for seed in args.seeds.clone().map(Seed::new) {
            print_hash(system.draw(seed, &settings.of(seed)))?;
        }
    }
    if args.costs {
        let costs = serde_json::to_string(&accounting::spent(system));
        print(&(costs.map_err(io::Error::from)? + "\n"))?;
    }
    Ok(0)
}

/// The trace hash and the verdict.
fn text_of(outcome: &Outcome) -> String {
    let suffix = if outcome.is_cut_short { CUT_SHORT } else { "" };
    let signatures = outcome.signatures().into_iter().map(|each| format!(" {}", signature(each)));
    format!(
        "{:032x} {}{}{suffix}",
        outcome.trace_hash,
        outcome.verdict.name(),
        signatures.collect::<String>()
    )
}

/// Whether the seeds are experiments on a recording of a whole test command.
pub(super) fn records_tests(system: &System, settings: Settings) -> bool {
    system.tested_command.is_some() && system.seed_plan(&settings.of(Seed::new(0))).is_some()
}

/// Another process of this program, which runs some seeds of a sweep again.
#[derive(Debug)]
pub struct OtherProcess<'a> {
    system: &'a System,
    settings: Settings,
    seeds: Range<u64>,
    /// Replaces the scenario that the only seed would draw.
    scenario: Option<&'a Scenario>,
    /// The other process's result, once the sweep has reached the first of `seeds`.
    repetition: OnceLock<Repetition>,
    /// The result of a third process, if newer files could explain why the second one differs.
    confirmation: OnceLock<Repetition>,
}

#[derive(Debug)]
struct Repetition {
    /// The line of each seed.
    lines: BTreeMap<u64, String>,
    /// How the files that the repetition saw differ from those of the sweep. `None` if they changed
    /// while it ran, or if some have come or gone. A difference then proves nothing.
    files: Option<HostChanges>,
}

impl Repetition {
    fn line(&self, seed: u64) -> Option<&String> {
        self.lines.get(&seed).filter(|line| !line.ends_with(CUT_SHORT))
    }
}

impl<'a> OtherProcess<'a> {
    /// A process for a few of `all` seeds.
    #[must_use]
    pub fn for_sweep(system: &'a System, settings: Settings, all: &Range<u64>) -> Self {
        let offsets = if !system.has_costly_runs() {
            CHEAP_SEEDS
        } else if records_tests(system, settings) {
            RECORDED_SEEDS
        } else {
            COSTLY_SEEDS
        };
        let seed = |offset| all.end.min(all.start.saturating_add(offset));
        Self::new(system, settings, seed(offsets.start)..seed(offsets.end))
    }

    /// A process for one seed.
    #[must_use]
    pub const fn for_seed(system: &'a System, settings: Settings, seed: Seed) -> Self {
        Self::new(system, settings, seed.number()..seed.number() + 1)
    }

    /// A process for one scenario of a system with costly runs.
    pub(super) fn for_scenario(
        system: &'a System,
        settings: Settings,
        scenario: &'a Scenario,
    ) -> Self {
        Self { scenario: Some(scenario), ..Self::for_seed(system, settings, scenario.seed) }
    }

    const fn new(system: &'a System, settings: Settings, seeds: Range<u64>) -> Self {
        Self {
            system,
            settings,
            seeds,
            scenario: None,
            repetition: OnceLock::new(),
            confirmation: OnceLock::new(),
        }
    }

    fn scenario_of(&self, seed: Seed) -> Scenario {
        self.scenario.cloned().unwrap_or_else(|| self.system.draw(seed, &self.settings.of(seed)))
    }

    /// Whether the other process has delivered a result.
    pub fn has_run(&self) -> bool {
        self.repetition.get().is_some_and(|repetition| !repetition.lines.is_empty())
    }

    /// Ctrl-C reaches the other process too, and perhaps earlier.
    fn is_cancelled(&self) -> bool {
        is_interrupted()
            || self.system.has_costly_runs() && self.system.cancellation.covers(Runs::Unsuspected)
    }

    fn repeat(&self, options: &[&str]) -> Repetition {
        self.system.check_host();
        let before = self.system.host_changes();
        let lines = self.run(options).unwrap_or_default();
        self.system.check_host();
        let is_stable = before.hidden.is_empty() && before == self.system.host_changes();
        Repetition { lines, files: is_stable.then_some(before) }
    }

    /// Whether a third process sees the same files as the `second`, and still runs `seed`
    /// differently. Without it, a log of the sweep's own output could excuse any difference.
    fn differs_again(&self, second: &Repetition, seed: u64) -> bool {
        if second.files.is_none() || self.is_cancelled() {
            return false;
        }
        // With the options of the second process, it would only read that one's cache.
        let third = self.confirmation.get_or_init(|| self.repeat(&[]));
        let line = third.line(seed);
        third.files == second.files && line.is_some() && line != second.line(seed)
    }

    /// Runs the process, and returns the line of each seed. `None` if it fails.
    fn run(&self, options: &[&str]) -> Option<BTreeMap<u64, String>> {
        let mut command = Command::new(std::env::current_exe().ok()?);
        command.args(&self.system.options).args(["hashes", "--costs"]).args(options);
        let mut input = String::new();
        if self.system.has_costly_runs() {
            // Drawing the scenario again could take a survey.
            let mut scenario = self.scenario_of(Seed::new(self.seeds.start));
            self.system.record(&mut scenario);
            input = file::text_of(&scenario);
            command.arg("--stdin");
        } else {
            command.args(["--seeds", &format!("{:?}", self.seeds)]);
            command.args(self.settings.flags().split_whitespace());
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().ok()?;
        let output = self.communicate(&mut child, &input);
        // The process is exiting by now, so other threads add little to this difference.
        let before_ns = cpu_ns().unwrap_or_default();
        let status = child.wait().ok()?;
        let reaped_ns = cpu_ns().unwrap_or_default().saturating_sub(before_ns);
        // The last line of a killed process may be incomplete.
        if !status.success() {
            return None;
        }

        let parse_line = |line: &str| {
            let (seed, text) = line.split_once(' ')?;
            Some((seed.parse().ok()?, text.to_owned()))
        };
        let output = output?;
        let text = String::from_utf8_lossy(&output);
        if let Ok(costs) = serde_json::from_str(text.lines().next_back()?) {
            accounting::charge_other_process(self.system, &costs, reaped_ns);
        }
        Some(text.lines().filter_map(parse_line).collect())
    }

    /// Sends `input` to the child, and returns its output. A cancellation kills it.
    fn communicate(&self, child: &mut Child, input: &str) -> Option<Vec<u8>> {
        let mut stdin = child.stdin.take()?;
        let mut stdout = child.stdout.take()?;
        let (sender, result) = channel();
        thread::scope(|scope| {
            scope.spawn(move || {
                stdin.write_all(input.as_bytes()).ok()?;
                drop(stdin);
                let mut output = Vec::new();
                stdout.read_to_end(&mut output).ok()?;
                sender.send(output).ok()
            });
            loop {
                match result.recv_timeout(POLL_INTERVAL) {
                    Err(RecvTimeoutError::Timeout) if self.is_cancelled() => child.kill().ok()?,
                    Err(RecvTimeoutError::Timeout) => {}
                    received => return received.ok(),
                }
            }
        })
    }

    /// The outcome, or a failure if the other process has another one.
    pub fn compare(&self, outcome: Outcome) -> Outcome {
        // A run that differs within this process has a better report already.
        let is_reported = outcome.findings().any(|found| found.kind == FindingKind::Nondeterminism);
        let seed = outcome.seed.number();
        if is_reported || !self.seeds.contains(&seed) || outcome.is_cut_short {
            return outcome;
        }

        let repetition =
            self.repetition.get_or_init(|| self.repeat(&self.system.cross_check_options));
        let other = repetition.line(seed);
        if other.is_none() && seed == self.seeds.start && !self.is_cancelled() {
            print_diagnostic(
                "warning: another process could not check that the runs of this sweep repeat",
            );
        }
        if other.is_none_or(|other| *other == text_of(&outcome)) {
            return outcome;
        }
        let has_same_files = repetition.files.as_ref().is_some_and(|files| !files.has_newer_file);
        if !has_same_files && !self.differs_again(repetition, seed) {
            print_diagnostic(&format!(
                "warning: files changed on the host, so another process could not check that \
                 seed {seed} repeats"
            ));
            return outcome;
        }

        let mut message = "Another process ran the same scenario differently.\n\n\
            Code under test must not depend on memory addresses, random hash keys, environment \
            variables, the real time or files.\n\n\
            To see the first event that differs, reproduce the failure with `--exact`."
            .to_owned();
        let scenario = self.scenario_of(outcome.seed);
        let mut runner = self.system.for_purpose(Purpose::Explain).runner();
        if let Some(call) = runner.explain_difference(&scenario) {
            message += &format!("\n\nThe first call that differs: {call}.");
        }
        nondeterministic(outcome, "in another process", message)
    }
}
