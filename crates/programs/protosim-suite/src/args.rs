//! The command line of `protosim test`, and the options that name its command elsewhere.

use std::ops::Range;
use std::path::{Path, PathBuf};

use clap::{ArgMatches, Args, value_parser};
use protosim_cluster::circumstance::NetworkFaultKind;
use protosim_cluster::config::{Faults, Hostility};
use protosim_cluster::scenario::Programs;
use protosim_commands::DEFAULT_RUN_LIMIT;
use protosim_config::{conceal, reveal};
use protosim_diagnostic::Diagnostic;
use protosim_engine::command::argument;
use protosim_engine::engine::Span;
use protosim_engine::sut::SystemUnderTest as _;
use protosim_harness::cli::{
    self, ConclusionArgs, CorpusArgs, FailOn, Jobs, KnownArgs, Output, SearchArgs, Slice,
    SweepArgs, parse_duration, parse_seeds, parse_slice,
};
use protosim_harness::search::artefacts::{self, SCENARIO, SHRUNK};
use protosim_harness::search::regressions::Owner;
use protosim_workloads::suite::ServiceSource;

use crate::diagnosis::CauseClass;

const DEFAULT_WITHIN: Span = Span::from_secs(300);

const SEARCH: &str = "Search";
const FAILURES: &str = "Failures";
const OUTPUT: &str = "Output";
const TIME_LIMITS: &str = "Time limits";
const WEB: &str = "Web applications";

const EXAMPLES: &str = "\
Examples:
  protosim test -- pytest
      Search all tests for a minute.
  protosim test --duration 10m -- go test -run TestPool ./pool
      Give one suspect test ten minutes.
  protosim test --service postgres --service redis -- python manage.py test
      Give the tests the servers that they expect on localhost.
  protosim test --known flaky.txt --update-known -- npm test
      Record today's failures, so that only new ones fail later searches with --known.
  protosim test --web-races -- python manage.py test
      Look for race conditions between the requests to a web application.
  protosim replay latest --logs -
      Repeat the failure that the last search has found, with the output of its test.";

/// The options of `protosim test`.
#[derive(Debug, Args)]
#[command(override_usage = "protosim test [OPTIONS] -- <COMMAND>...", after_long_help = EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct TestArgs {
    /// Your test command: pytest, cargo test, go test, npm test, mvn test, ctest, or any other.
    #[arg(value_name = "COMMAND", required = true, num_args = 1.., trailing_var_arg = true)]
    words: Vec<String>,

    /// How long to search, such as 90s or 10m. The default is one minute, or less if all tests have
    /// been searched thoroughly by then. A slow suite gets one full run and 20 more seconds. With
    /// --web-races, the default is to try each planned race once.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    duration: Option<u64>,
    /// How many tests to run at a time. The default is the number of cores, or 1 with --web-races.
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Start an empty server for the tests: postgres, mysql, mariadb, redis, valkey or rabbitmq. A URL
    /// sets another user, database or port, and a Compose file adds its databases. Repeat the option
    /// for several servers.
    #[arg(long = "service", value_name = "NAME|URL|FILE")]
    services: Vec<ServiceSource>,
    /// Run each test under these schedules, such as 0..100, instead of sharing out the time. Tests
    /// with nothing to vary get none.
    #[arg(long, value_name = "A..B", value_parser = parse_seeds, help_heading = SEARCH)]
    seeds: Option<Range<u64>>,
    /// Stop after this many failed runs. Warnings and known failures do not count.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    #[arg(help_heading = SEARCH)]
    max_failures: Option<u64>,
    /// Do only a share of the search, such as slice:1/4 in the first of four CI jobs. `auto` reads
    /// the variables of Slurm, Kubernetes, GitLab and Buildkite. To join the results, use
    /// `protosim --test 'COMMAND' merge DIR...`.
    #[arg(long, value_name = "slice:I/N", value_parser = parse_slice, help_heading = SEARCH)]
    partition: Option<Slice>,
    /// Also reset the connections of each test, partition its ports, and give its servers outages. Only
    /// crashes of the code under test and blocked threads count in those runs.
    #[arg(long, conflicts_with = "web_races", help_heading = SEARCH)]
    hostile: bool,
    /// The faults of --hostile that your tests tolerate, so that their assertions count too: reset,
    /// partition, outage.
    #[arg(long, value_name = "FAULT,...", value_delimiter = ',', value_parser = parse_network_fault)]
    #[arg(requires = "hostile", help_heading = SEARCH)]
    tolerates: Vec<NetworkFaultKind>,
    /// Delay threads mostly in this compiled code: functions (pool.*), lines (pool.rs:10-20), or
    /// the changes since a commit (since:main).
    #[arg(long, value_name = "PATTERN,...", value_delimiter = ',', help_heading = SEARCH)]
    pub(crate) focus: Vec<String>,

    /// A file of failures that do not fail the command. Each line has a signature from the summary,
    /// and a reason.
    #[arg(long, value_name = "FILE", help_heading = FAILURES)]
    known: Option<PathBuf>,
    /// Add all failures to the file of --known, so that only new ones fail later searches.
    #[arg(long, requires = "known", help_heading = FAILURES)]
    update_known: bool,
    #[command(flatten)]
    pub(crate) fail_on: FailOn<CauseClass>,
    /// The directory of saved failures that are replayed before the search. Only those of the same
    /// test command count. The default is `regressions`.
    #[arg(long, value_name = "DIR", help_heading = FAILURES)]
    regressions: Option<PathBuf>,
    /// Do not replay the saved failures.
    #[arg(long, conflicts_with = "regressions", help_heading = FAILURES)]
    no_regressions: bool,

    /// The directory for the reports and the failures. The default is a new one in
    /// `target/protosim`.
    #[arg(long, value_name = "DIR", help_heading = OUTPUT)]
    out: Option<PathBuf>,
    /// Print all the evidence of each failure, list all tests and warnings in the summary, and show
    /// where the time went.
    #[arg(short, long, help_heading = OUTPUT)]
    verbose: bool,
    /// Write the functions and lines of compiled code that ran to lcov.info. Patterns select the
    /// code as in --focus.
    #[arg(long, value_name = "PATTERN,...", num_args = 0..=1, value_delimiter = ',')]
    #[arg(help_heading = OUTPUT)]
    pub(crate) coverage: Option<Vec<String>>,
    #[command(flatten, next_help_heading = OUTPUT)]
    output: Output,

    /// The simulated time after which a test counts as hung [default: 5m].
    #[arg(long, value_name = "TIME", help_heading = TIME_LIMITS)]
    within: Option<Span>,
    /// The longest time for which a thread is delayed. Lower it if your tests have tight timeouts
    /// that you accept [default: 1500ms].
    #[arg(long, value_name = "TIME", help_heading = TIME_LIMITS)]
    max_delay: Option<Span>,
    /// The real time for minimizing each failure; 0s turns that off. It also limits how long the
    /// search for causes may outlast --duration.
    /// The default is a few seconds if tests can run on their own, and otherwise 300s. With
    /// --partition it is 0s, because `merge` minimizes the failures.
    #[arg(long, value_name = "TIME", help_heading = TIME_LIMITS)]
    shrink_limit: Option<Span>,
    /// The real time after which a single run is stopped, and has no verdict.
    #[arg(long, value_name = "TIME", default_value_t = DEFAULT_RUN_LIMIT)]
    #[arg(help_heading = TIME_LIMITS)]
    pub(crate) run_limit: Span,

    /// Race the requests that the tests make to their web application, instead of looking for
    /// flaky tests.
    #[arg(long, conflicts_with = "fail_on", help_heading = WEB)]
    pub(crate) web_races: bool,
}

impl TestArgs {
    /// The options that the harness reads.
    pub(crate) fn sweep_args(&self) -> SweepArgs {
        // Each further worker would run the whole suite again, which often takes longer than all
        // races.
        let jobs = if self.web_races { self.jobs.or(Some(1)) } else { self.jobs };
        SweepArgs {
            seeds: self.seeds.clone(),
            max_failures: self.max_failures,
            partition: self.partition,
            search: SearchArgs {
                duration: self.duration,
                jobs: Jobs::new(jobs),
                out: self.out.clone(),
                resume: false,
            },
            corpus: CorpusArgs::default(),
            conclusion: ConclusionArgs {
                known: KnownArgs::new(self.known.clone()),
                update_known: self.update_known,
                shrink_limit: self.shrink_limit,
                output: self.output,
                verbose: self.verbose,
            },
            regressions: self.regressions.clone(),
            no_regressions: self.no_regressions,
            count_failures: false,
        }
    }

    /// The options that describe the simulated machine.
    pub(crate) fn command_args(&self) -> CommandArgs {
        let words = self.words.iter().map(|word| argument(conceal(word).as_ref()));
        CommandArgs {
            line: Some(Vec::from_iter(words).join(" ")),
            within: self.within,
            max_delay: self.max_delay,
            hostile: self.hostile,
            tolerates: self.tolerates.clone(),
            web_races: self.web_races,
            services: self.services.clone(),
            plan: None,
        }
    }
}

/// The options with which another subcommand simulates a test command.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Test command")]
pub struct CommandArgs {
    /// Simulate this command as `protosim test` does, instead of the cluster of a file.
    #[arg(id = "test", long, value_name = "COMMAND", global = true)]
    line: Option<String>,
    /// The simulated time after which a test command counts as stuck [default: 5m].
    #[arg(long, value_name = "TIME", global = true)]
    within: Option<Span>,
    /// The longest time for which a thread of a test command is starved [default: 1500ms].
    #[arg(long, value_name = "TIME", global = true)]
    max_delay: Option<Span>,
    /// Race the requests that the tests make to their web application, instead of looking for
    /// flaky tests.
    #[arg(long, global = true)]
    pub(crate) web_races: bool,
    /// Start an empty server for a test command. The default is the services of the scenario.
    #[arg(long = "service", value_name = "NAME|URL|FILE", global = true)]
    pub(crate) services: Vec<ServiceSource>,
    /// Let some seeds of a test command break its connections.
    #[arg(long, global = true)]
    hostile: bool,
    /// The faults of --hostile under which the assertions of a test command count.
    #[arg(long, value_name = "FAULT,...", value_delimiter = ',', value_parser = parse_network_fault)]
    #[arg(requires = "hostile", global = true)]
    tolerates: Vec<NetworkFaultKind>,
    /// The result of a build that another process has just done.
    #[arg(long, hide = true)]
    pub(crate) plan: Option<PathBuf>,
}

impl CommandArgs {
    /// Takes the command from `--test`, or else from the scenario that the subcommand names.
    #[must_use]
    pub fn read(matches: &ArgMatches) -> Self {
        let mut args: Self = cli::arguments(matches);
        let innermost = matches.subcommand().map_or(matches, |(_, nested)| nested);
        let path =
            ["path", "files"].iter().find_map(|id| innermost.try_get_one::<PathBuf>(id).ok()?);
        if args.line.is_none()
            && let Some(path) = path
            && let Some(file) = artefacts::resolve(Programs::NAME, path, &[SHRUNK, SCENARIO])
        {
            if let Ok(Owner::Command(line)) = Owner::of(&file) {
                args.line = Some(line);
            }
            if args.services.is_empty() {
                args.services = recorded_services(&file).unwrap_or_default();
            }
        }
        args.line = args.line.map(concealed_line);
        args
    }

    /// Whether the user means a test command, and not the cluster of a file.
    #[must_use]
    pub const fn has_command(&self) -> bool {
        self.line.is_some()
            || self.within.is_some()
            || self.max_delay.is_some()
            || self.web_races
            || self.hostile
            || !self.services.is_empty()
    }

    pub(crate) fn line(&self) -> String {
        self.line.clone().unwrap_or_default()
    }

    pub(crate) fn words(&self) -> Result<Vec<String>, Diagnostic> {
        let Some(line) = &self.line else {
            let error =
                "--within, --max-delay, --service, --hostile and --web-races need a test command";
            let hint = "set `within`, `faults.max_delay`, `services` or `races` in protosim.toml";
            return Err(Diagnostic::new(error).hint(hint));
        };
        let words = shlex::split(line).ok_or("the test command has an unclosed quote")?;
        if words.is_empty() {
            return Err("the test command is empty".into());
        }
        words.iter().map(|word| reveal(word)).collect()
    }

    pub(crate) fn within(&self) -> Span {
        self.within.unwrap_or(DEFAULT_WITHIN)
    }

    pub(crate) fn hostility(&self) -> Option<Hostility> {
        self.hostile.then(|| Hostility { tolerated: self.tolerates.clone() })
    }

    pub(crate) fn max_delay(&self) -> Result<Span, Diagnostic> {
        let max_delay = self.max_delay.unwrap_or_else(|| Faults::default().max_delay);
        if max_delay < Faults::ORDINARY_DELAY {
            let error =
                Diagnostic::new("--max-delay is shorter than the delays of a busy computer");
            return Err(error.hint(format!("use at least {}", Faults::ORDINARY_DELAY)));
        }
        Ok(max_delay)
    }

    /// The options that recommended commands must repeat.
    pub(crate) fn to_repeat(&self) -> Vec<String> {
        let mut words = Vec::new();
        if let Some(line) = &self.line {
            words.extend(["--test".to_owned(), line.clone()]);
        }
        if let Some(within) = self.within {
            words.extend(["--within".to_owned(), within.to_string()]);
        }
        if let Some(max_delay) = self.max_delay {
            words.extend(["--max-delay".to_owned(), max_delay.to_string()]);
        }
        if self.hostile {
            words.push("--hostile".to_owned());
        }
        for kind in &self.tolerates {
            words.extend(["--tolerates".to_owned(), kind.name().to_owned()]);
        }
        if self.web_races {
            words.push("--web-races".to_owned());
        }
        for source in &self.services {
            words.extend(["--service".to_owned(), conceal(&source.to_string())]);
        }
        words
    }
}

/// A command line with placeholders for the credentials in it. Any other line stays as it is.
pub(crate) fn concealed_line(line: String) -> String {
    let words = shlex::split(&line).unwrap_or_default();
    let concealed = Vec::from_iter(words.iter().map(|word| conceal(word)));
    if concealed == words {
        return line;
    }
    Vec::from_iter(concealed.iter().map(|word| argument(word.as_ref()))).join(" ")
}

fn parse_network_fault(word: &str) -> Result<NetworkFaultKind, &'static str> {
    let kind = NetworkFaultKind::ALL.into_iter().find(|kind| kind.name() == word);
    kind.ok_or("use reset, partition or outage")
}

/// The services that the scenario at `path` names. Loading the scenario reports any mistake in it.
fn recorded_services(path: &Path) -> Option<Vec<ServiceSource>> {
    let scenario = protosim_harness::scenario::file::read_json(path).ok()?;
    let entries = scenario["cluster"]["services"].as_array()?;
    entries.iter().map(|entry| entry.as_str()?.parse().ok()).collect()
}
