//! The command line: of `protosim`, of `protosim maelstrom`, and of a test in Rust.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::builder::{ArgPredicate, Resettable};
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches as _, ValueEnum};
use clap_complete::Shell;
use protosim_cluster::Cluster;
use protosim_cluster::capture::Capture;
use protosim_cluster::config::{ConfigError, FaultKind, Flags};
use protosim_cluster::maelstrom::{Invocation, Maelstrom};
use protosim_cluster::manifest::{self, schema};
use protosim_cluster::scenario::Programs;
use protosim_engine::command;
use protosim_engine::engine::Span;
use protosim_engine::format::counted;
use protosim_engine::sut::SystemUnderTest as _;
use protosim_engine::system::System;
use protosim_harness::cli::{self, CliError};
use protosim_harness::search::artefacts;

use crate::coverage::CoverageArgs;

const FILE: &str = "protosim.toml";
const MAELSTROM: &str = "maelstrom";

const EMPTY_FOCUS: &str = "the first runs reach no code of the focus, so no fault aims at it";

/// The only shared command that needs no cluster.
const CHECK: &str = "check";

/// The options of all commands that need the cluster.
#[derive(Debug, Args)]
#[command(next_help_heading = "Cluster")]
struct Options {
    /// The file that describes the cluster.
    #[arg(long, value_name = "FILE", global = true, default_value = FILE)]
    config: PathBuf,
    /// Replace the value of one of the file's parameters.
    #[arg(long, value_name = "NAME=VALUE", global = true, value_parser = parse_parameter)]
    set: Vec<(String, String)>,
    /// Inject only these kinds of faults. The file must allow them too.
    #[arg(long, value_name = "KIND,...", global = true, value_delimiter = ',')]
    only_faults: Vec<FaultKind>,
    /// Let most faults strike this code: functions (wal.*), sources (log.rs:10-20), or the changes
    /// since a commit (since:main).
    #[arg(long, value_name = "PATTERN,...", global = true, value_delimiter = ',')]
    focus: Vec<String>,
    /// Take no shortcuts: no snapshots, no caches, and no migrating workers. The runs are the same.
    #[arg(long, global = true, hide = true)]
    cold: bool,
    /// The wall-clock timeout of a boot or a run, after which it ends without a verdict.
    #[arg(long, value_name = "TIME", global = true, default_value = "300s")]
    run_limit: Span,
}

impl Options {
    /// The options that decide how runs go.
    fn words(&self) -> Vec<String> {
        let config = (self.config != Path::new(FILE))
            .then(|| ("--config", self.config.display().to_string()));
        let set = self.set.iter().map(|(name, value)| ("--set", format!("{name}={value}")));
        let names = self.only_faults.iter().filter_map(ValueEnum::to_possible_value);
        let faults = names.map(|kind| ("--only-faults", kind.get_name().to_owned()));
        config
            .into_iter()
            .chain(set)
            .chain(faults)
            .chain(self.focus.iter().map(|word| ("--focus", word.clone())))
            .flat_map(|(flag, value)| [flag.to_owned(), value])
            .collect()
    }
}

fn parse_parameter(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// The commands that work with a file and with the options of Maelstrom.
fn commands() -> Command {
    let with_cluster = |command: Command| match command.get_name() {
        CHECK => command,
        _ => with::<Options>(command),
    };
    for_programs(cli::command("protosim"))
        .about("Runs a cluster of unmodified Linux programs under faults, reproducibly.")
        .long_about(None)
        .mut_subcommand("sweep", short_sweep)
        .mut_subcommands(with_cluster)
        .mut_subcommand("sweep", with::<CoverageArgs>)
        .mut_subcommand("run", with::<Capture>)
        .mut_subcommand("replay", with::<Capture>)
}

/// Takes out of the help what only protocols have. A user who tries it gets an explanation.
fn for_programs(command: Command) -> Command {
    let adapt = |flag: Arg| match flag.get_id().as_str() {
        "replicas" => flag.hide(true),
        "profile" => flag.hide_possible_values(true).long_help(None).help(
            "Which faults may happen: swarm (the default), calm (none), harsh-disk (also errors \
             and corruption of disks), or mixed (the default of a sweep with only a duration)",
        ),
        _ => flag,
    };
    command.mut_args(adapt).mut_subcommands(for_programs)
}

fn all_commands() -> Command {
    let shell = Arg::new("shell").required(true).value_parser(clap::value_parser!(Shell));
    let starter = Arg::new("kind").value_parser(clap::value_parser!(Starter));
    let starter = starter.help("A sample to start from [default without a Compose file: store]");
    commands().subcommands([
        Command::new("init")
            .about("Write a first protosim.toml, for a Compose file or a sample")
            .arg(starter),
        Command::new(MAELSTROM)
            .about("Test a node for Maelstrom, with the options of `maelstrom test`"),
        Command::new("schema").about("Print the JSON Schema of protosim.toml, for editors"),
        Command::new("completions").about("Print completions for a shell").arg(shell),
    ])
}

/// Runs the command that the process was started with.
#[must_use]
pub fn main() -> ExitCode {
    let words = words();
    let done = if words.first().is_some_and(|word| word == MAELSTROM) {
        maelstrom(words[1..].iter().map(|word| word.to_string_lossy().into_owned()).collect())
    } else {
        run(&cli::parse(all_commands(), words))
    };
    done.unwrap_or_else(|error| error.report().into())
}

fn words() -> Vec<OsString> {
    std::env::args_os().skip(1).collect()
}

/// The same for a test in Rust, whose programs depend on these variables.
pub fn service_main(
    cluster: impl FnOnce(Flags) -> Result<Arc<Cluster>, ConfigError>,
    variables: &[&str],
) -> ExitCode {
    let hide = |flag: Arg| match flag.get_id().as_str() {
        "config" | "set" => flag.hide(true),
        _ => flag,
    };
    let matches = cli::parse(commands().mut_subcommands(|command| command.mut_args(hide)), words());
    let load = |options: &Options, flags| {
        if options.config != Path::new(FILE) || !options.set.is_empty() {
            let error = ConfigError::new(format!("this test has no {FILE}"));
            return Err(error.hint("leave out --config and --set"));
        }
        cluster(flags)
    };
    let command = command::complete("cargo run --", variables);
    let system = |cluster, words| System::with_command::<Programs>(cluster, command, words);
    simulate(&matches, load, system).unwrap_or_else(|error| error.report().into())
}

/// Runs are slow, so a sweep that is not told its length is short, and ends at the first failure.
fn short_sweep(sweep: Command) -> Command {
    let unless_given = |flag: Arg, default: &'static str, others: &[&'static str]| {
        let conditions = others.iter().map(|other| (other, ArgPredicate::IsPresent, None));
        let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
        let help = format!("{help} [default without --{}: {default}]", others.join(" or --"));
        let flag = flag.help(help).hide_default_value(true);
        flag.default_value(default).default_value_ifs(conditions)
    };
    // In this order, the default seeds do not count as given.
    sweep
        .mut_arg("max_failures", |it| unless_given(it, "1", &["seeds", "duration"]))
        .mut_arg("seeds", |it| {
            unless_given(it.required_unless_present(Resettable::Reset), "0..100", &["duration"])
        })
}

/// Adds the options `A`, whose documentation would replace that of the command.
fn with<A: Args>(command: Command) -> Command {
    let about = command.get_about().cloned().unwrap_or_default();
    let long_about = Resettable::from(command.get_long_about().cloned());
    A::augment_args(command).about(about).long_about(long_about)
}

fn run(matches: &ArgMatches) -> Result<ExitCode, CliError> {
    match matches.subcommand() {
        Some(("init", matches)) => {
            return matches.get_one("kind").copied().map_or_else(init_compose, init);
        }
        Some(("schema", _)) => return print(schema().as_bytes()),
        Some(("completions", matches)) => {
            let shell = *matches.get_one::<Shell>("shell").expect("it is required");
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut all_commands(), "protosim", &mut script);
            return print(&script);
        }
        Some((MAELSTROM, _)) => return Err(CliError::usage("`maelstrom` must be the first word")),
        _ => {}
    }
    let load = |options: &Options, flags| Cluster::load(&options.config, flags);
    simulate(matches, load, System::with_options::<Programs>)
}

/// Runs a command on the cluster that the options of Maelstrom among `words` describe.
fn maelstrom(words: Vec<String>) -> Result<ExitCode, CliError> {
    let commands = commands().bin_name("protosim maelstrom --bin FILE");
    let Invocation { test, words, command } =
        Invocation::parse(words, &commands).map_err(CliError::usage)?;
    let matches = cli::parse(commands, command.into_iter().map(OsString::from).collect());
    let mut workload = None;
    let load = |options: &Options, flags| {
        if !options.words().is_empty() {
            return Err(format!("`protosim {MAELSTROM}` has no {FILE}, only options").into());
        }
        Ok(Arc::clone(workload.insert(Maelstrom::new(test, &words, flags)?)).cluster())
    };
    let words = [&[MAELSTROM.to_owned()], &*words].concat();
    let code = simulate(&matches, load, |it, _| System::with_options::<Programs>(it, words))?;
    // After a failure, the runs of the shrinker would count too.
    if code == ExitCode::SUCCESS && matches.subcommand_name() == Some("sweep") {
        for (label, value) in workload.iter().flat_map(|workload| workload.statistics()) {
            writeln!(io::stderr(), "  {label:<10} {value}").ok();
        }
    }
    Ok(code)
}

/// Runs a shared command on the cluster from `load`. `system` also gets the words of its options.
fn simulate(
    all: &ArgMatches,
    load: impl FnOnce(&Options, Flags) -> Result<Arc<Cluster>, ConfigError>,
    system: impl FnOnce(Arc<Cluster>, Vec<String>) -> System,
) -> Result<ExitCode, CliError> {
    let (name, matches) = all.subcommand().expect("the parser has added one");
    if name == CHECK {
        return cli::check(matches);
    }
    let options = Options::from_arg_matches(matches).map_err(CliError::usage)?;
    let mut outputs = vec!["target".into(), Programs::REGRESSIONS.into()];
    let mut tap = None;
    if let "run" | "replay" = name {
        let capture = Capture::from_arg_matches(matches).map_err(CliError::usage)?;
        outputs.extend(capture.paths().cloned());
        tap = capture
            .create(matches.try_contains_id("at").unwrap_or(false))
            .map_err(CliError::usage)?;
    }
    let recording = match name {
        "sweep" => CoverageArgs::from_arg_matches(matches).map_err(CliError::usage)?.start()?,
        _ => None,
    };
    let jobs = matches.try_get_one::<u16>("jobs").ok().flatten();
    let flags = Flags {
        parameters: options.set.clone(),
        faults: options.only_faults.clone(),
        focus: options.focus.clone(),
        coverage: recording.as_ref().map(|recording| Arc::clone(&recording.coverage)),
        outputs,
        is_cold: options.cold,
        // Hashes are there to compare real executions.
        caches_boots: !options.cold && name != "hashes",
        jobs: jobs.map_or_else(|| Flags::default().jobs, |jobs| usize::from(*jobs)),
        run_limit: options.run_limit,
    };
    if !options.cold {
        protosim_linux::enable_migration();
    }
    let cluster = load(&options, flags).map_err(CliError::usage)?;
    if let Some(tap) = tap {
        cluster.record_next_run(tap).map_err(CliError::usage)?;
    }
    if name == "sweep" {
        match cluster.check_focus().map_err(CliError::usage)? {
            None if options.focus.is_empty() => Ok(()),
            None | Some(0) => writeln!(io::stderr(), "warning: {EMPTY_FOCUS}"),
            Some(count) => writeln!(io::stderr(), "focus: {}", counted(count as u64, "place")),
        }
        .ok();
    }
    let system = system(Arc::clone(&cluster), options.words());
    let code = cli::run(all, &system);
    if let Some(recording) = recording {
        let out = matches.get_one::<PathBuf>("out").cloned();
        recording.finish(out.unwrap_or_else(|| artefacts::root(&system)));
    }
    cluster.inspection_error().map_or(Ok(code), |error| Err(CliError::usage(error)))
}

fn print(bytes: &[u8]) -> Result<ExitCode, CliError> {
    io::stdout().write_all(bytes)?;
    Ok(ExitCode::SUCCESS)
}

/// The first tests that `init` can write.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Starter {
    /// A server that must keep what clients write.
    Store,
    /// An application with a queue and workers, which must do each job once.
    Jobs,
}

/// Writes the file even if the Compose file needs a change, because the remedy may belong there.
fn init_compose() -> Result<ExitCode, CliError> {
    let Some((text, result)) = manifest::starter(&std::env::current_dir()?) else {
        return init(Starter::Store);
    };
    if Path::new(FILE).exists() {
        return Err(CliError::usage(format!("{FILE} exists")).hint("edit it, or remove it"));
    }
    std::fs::write(FILE, &text).map_err(|error| CliError::usage(format!("{FILE}: {error}")))?;
    print(format!("wrote {FILE}:\n\n{text}\n").as_bytes())?;
    result.map_err(CliError::usage)?;
    print(
        b"Check the command of your tests, and then run:\n\n  \
        protosim run --seed 0 --profile calm    # without faults\n  \
        protosim sweep --only-faults delay      # to find flaky tests\n  \
        protosim sweep                          # with all faults\n",
    )
}

fn init(starter: Starter) -> Result<ExitCode, CliError> {
    let schema = schema();
    let (own, culprit) = match starter {
        Starter::Store => (
            [
                (FILE, include_str!("../template/store/protosim.toml")),
                ("server.py", include_str!("../template/store/server.py")),
                ("client.py", include_str!("../template/store/client.py")),
            ],
            "server",
        ),
        Starter::Jobs => (
            [
                (FILE, include_str!("../template/jobs/protosim.toml")),
                ("web.py", include_str!("../template/jobs/web.py")),
                ("worker.py", include_str!("../template/jobs/worker.py")),
            ],
            "worker",
        ),
    };
    let files = [&own[..], &[("protosim.schema.json", &*schema)]].concat();
    if let Some((name, _)) = files.iter().find(|(name, _)| Path::new(name).exists()) {
        return Err(
            CliError::usage(format!("{name} exists")).hint("run this in an empty directory")
        );
    }
    for (name, text) in files {
        std::fs::write(name, text).map_err(|error| CliError::usage(format!("{name}: {error}")))?;
        writeln!(io::stdout(), "wrote {name}").ok();
    }
    print(format!("\nThe {culprit} has a bug. Find it with: protosim sweep\n").as_bytes())
}
