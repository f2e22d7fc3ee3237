//! The command line of `protosim test`, and the options that name its command elsewhere.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Args, Command};
use protosim_cluster::config::Faults;
use protosim_cluster::scenario::Programs;
use protosim_commands::ClusterSource;
use protosim_diagnostic::Diagnostic;
use protosim_engine::command::argument;
use protosim_engine::engine::Span;
use protosim_engine::sut::SystemUnderTest as _;
use protosim_harness::cli::{self, Subcommand};
use protosim_harness::search::artefacts::{self, SCENARIO, SHRUNK};
use protosim_harness::search::regressions::tested_command;
use protosim_workloads::suite::DatabaseSource;

pub(crate) const NAME: &str = "test";

/// The ID of the arguments after `--`.
const WORDS: &str = "words";

const DEFAULT_WITHIN: Span = Span::from_secs(300);

/// The options of a sweep that mean little without servers.
const HIDDEN: [&str; 5] = ["clients", "only_faults", "profile", "requests", "test"];

/// The subcommand `test`.
pub(crate) fn definition() -> Command {
    let words = Arg::new(WORDS)
        .value_name("COMMAND")
        .help("pytest, cargo test, go test, npm test, mvn test, ctest, or any executable")
        .num_args(1..)
        .required(true)
        .trailing_var_arg(true);
    let source = ClusterSource::TestCommand;
    let sweep = protosim_commands::definition(Subcommand::Sweep, source, TestArgs::augment_args);
    cli::flaky_search_unless(cli::flaky_search(sweep), "web_races")
        .name(NAME)
        .about("Find flaky tests: run a test command under many schedules, orders and dates")
        .override_usage("protosim test [OPTIONS] -- <COMMAND>...")
        .display_order(0)
        .mut_args(|option| {
            if HIDDEN.contains(&option.get_id().as_str()) { option.hide(true) } else { option }
        })
        // Each further worker would run the whole suite again, which often takes longer than all races.
        .mut_arg("jobs", |jobs| jobs.default_value_if("web_races", "true", "1"))
        .arg(words)
}

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Cluster")]
pub(crate) struct TestArgs {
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
    pub(super) web_races: bool,
    /// For --web-races: simulate a server for this URL of PostgreSQL, MySQL or Redis, or those of
    /// a Compose file.
    #[arg(long, value_name = "URL|FILE", global = true, requires = "web_races")]
    pub(super) database: Vec<DatabaseSource>,
    /// The result of a build that another process has just done.
    #[arg(long, hide = true)]
    pub(super) plan: Option<PathBuf>,
}

impl TestArgs {
    /// Takes the command from the words after `--`, from `--test`, or from the scenario to run.
    pub(crate) fn read(matches: &ArgMatches) -> Self {
        let mut args: Self = cli::arguments(matches);
        if let Ok(Some(words)) = matches.try_get_many::<String>(WORDS) {
            args.line = Some(Vec::from_iter(words.map(|word| argument(word.as_ref()))).join(" "));
        }
        let innermost = matches.subcommand().map_or(matches, |(_, nested)| nested);
        let path =
            ["path", "files"].iter().find_map(|id| innermost.try_get_one::<PathBuf>(id).ok()?);
        if args.line.is_none()
            && let Some(path) = path
            && let Some(file) = artefacts::resolve(Programs::NAME, path, &[SHRUNK, SCENARIO])
        {
            args.line = tested_command(&file);
        }
        args
    }

    /// Whether the user means a test command, and not the cluster of a file.
    pub(crate) const fn has_command(&self) -> bool {
        self.line.is_some() || self.within.is_some() || self.max_delay.is_some() || self.web_races
    }

    pub(super) fn line(&self) -> String {
        self.line.clone().unwrap_or_default()
    }

    pub(super) fn words(&self) -> Result<Vec<String>, Diagnostic> {
        let Some(line) = &self.line else {
            let error = "--within, --max-delay and --web-races apply only to `protosim test`";
            let hint = "set `within`, `faults.max_delay` or `races` in protosim.toml";
            return Err(Diagnostic::new(error).hint(hint));
        };
        let words = shlex::split(line).ok_or("the test command has an unclosed quote")?;
        if words.is_empty() {
            return Err("the test command is empty".into());
        }
        Ok(words)
    }

    pub(super) fn within(&self) -> Span {
        self.within.unwrap_or(DEFAULT_WITHIN)
    }

    pub(super) fn max_delay(&self) -> Result<Span, Diagnostic> {
        let max_delay = self.max_delay.unwrap_or_else(|| Faults::default().max_delay);
        if max_delay < Faults::ORDINARY_DELAY {
            let error =
                Diagnostic::new("--max-delay is shorter than the delays of a busy computer");
            return Err(error.hint(format!("use at least {}", Faults::ORDINARY_DELAY)));
        }
        Ok(max_delay)
    }

    /// The options that recommended commands must repeat.
    pub(super) fn to_repeat(&self) -> Vec<String> {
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
        if self.web_races {
            words.push("--web-races".to_owned());
        }
        for source in &self.database {
            words.extend(["--database".to_owned(), source.to_string()]);
        }
        words
    }
}
