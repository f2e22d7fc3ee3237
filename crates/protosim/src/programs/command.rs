//! The command line: of `protosim`, of `protosim maelstrom`, and of a test in Rust.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::builder::{ArgPredicate, Resettable};
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches as _, ValueEnum};
use clap_complete::Shell;
use protosim_engine::command;
use protosim_engine::engine::Span;
use protosim_engine::sut::SystemUnderTest as _;
use protosim_engine::system::System;
use protosim_harness::cli;

use super::capture::Capture;
use super::maelstrom::{Invocation, statistics};
use super::project::{self, Executables, FaultKind, Flags, Project, Service};
use super::system::Programs;

const FILE: &str = "protosim.toml";
const MAELSTROM: &str = "maelstrom";

/// Options that all commands take.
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
    /// Boot the cluster for each run instead of resuming a snapshot. The runs are the same.
    #[arg(long, global = true)]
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
    Options::augment_args(for_programs(cli::command("protosim")))
        .about("Runs a cluster of unmodified Linux programs under faults, reproducibly.")
        .long_about(None)
        .mut_subcommand("sweep", short_sweep)
        .mut_subcommand("run", with_capture)
        .mut_subcommand("replay", with_capture)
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
    commands().subcommands([
        Command::new("init").about("Write a first protosim.toml and a client for it"),
        Command::new(MAELSTROM)
            .about("Test a node for Maelstrom, with the options of `maelstrom test`"),
        Command::new("schema").about("Print the JSON Schema of protosim.toml, for editors"),
        Command::new("completions").about("Print completions for a shell").arg(shell),
    ])
}

/// Runs the command that the process was started with.
#[must_use]
pub fn main() -> ExitCode {
    let mut words = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    let done = if words.next().is_some_and(|word| word == MAELSTROM) {
        maelstrom(words.collect(), commands())
    } else {
        run(&cli::parse(all_commands()))
    };
    done.unwrap_or_else(|error| refuse(&error))
}

/// The same for a test in Rust, whose programs depend on these variables.
pub(crate) fn service_main(
    cluster: Result<(Service, Executables), String>,
    variables: &[&str],
) -> ExitCode {
    let hide = |flag: Arg| flag.hide(true);
    let matches = cli::parse(commands().mut_arg("config", hide).mut_arg("set", hide));
    let done = cluster.and_then(|(service, executables)| {
        let options = Options::from_arg_matches(&matches).map_err(|error| error.to_string())?;
        if options.config != Path::new(FILE) || !options.set.is_empty() {
            return Err(format!("this test has no {FILE}: leave out --config and --set"));
        }
        Project::load_service(service, &executables, flags(&matches, &options)?)?;
        let command = command::complete("cargo run --", variables);
        Ok(cli::run(&matches, &System::with_command::<Programs>((), command, options.words())))
    });
    done.unwrap_or_else(|error| refuse(&error))
}

fn refuse(error: &str) -> ExitCode {
    writeln!(io::stderr(), "error: {error}").ok();
    ExitCode::from(cli::USAGE)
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

fn with_capture(command: Command) -> Command {
    let about = command.get_about().cloned().unwrap_or_default();
    Capture::augment_args(command).about(about).long_about(None)
}

fn run(matches: &ArgMatches) -> Result<ExitCode, String> {
    let options = Options::from_arg_matches(matches).map_err(|error| error.to_string())?;
    match matches.subcommand() {
        Some(("init", _)) => return init(&options.config),
        Some(("schema", _)) => return print(project::schema().as_bytes()),
        Some(("completions", matches)) => {
            let (shell, mut script) = (matches.get_one::<Shell>("shell"), Vec::new());
            let shell = *shell.expect("it is required");
            clap_complete::generate(shell, &mut all_commands(), "protosim", &mut script);
            return print(&script);
        }
        Some((MAELSTROM, _)) => return Err(format!("`{MAELSTROM}` must be the first word")),
        // These need no cluster.
        Some(("check", _)) => {}
        _ => Project::load(&options.config, flags(matches, &options)?)?,
    }
    Ok(cli::run(matches, &System::with_options::<Programs>((), options.words())))
}

/// Runs one of `commands` on the cluster that the options of Maelstrom among `words` describe.
fn maelstrom(words: Vec<String>, commands: Command) -> Result<ExitCode, String> {
    let Invocation { test, mut words, command } = Invocation::parse(words, &commands)?;
    let commands = commands.no_binary_name(true).bin_name("protosim maelstrom --bin FILE");
    let matches = commands.get_matches_from(command);
    let options = Options::from_arg_matches(&matches).map_err(|error| error.to_string())?;
    if !options.words().is_empty() {
        return Err(format!("`protosim {MAELSTROM}` has no {FILE}, only options"));
    }
    Project::load_maelstrom(test, &words, flags(&matches, &options)?)?;
    words.insert(0, MAELSTROM.to_owned());
    let code = cli::run(&matches, &System::with_options::<Programs>((), words));
    // After a failure, the runs of the shrinker would count too.
    if code == ExitCode::SUCCESS && matches.subcommand_name() == Some("sweep") {
        for (label, value) in statistics() {
            writeln!(io::stderr(), "  {label:<10} {value}").ok();
        }
    }
    Ok(code)
}

/// The settings that concern the cluster. It also creates the files that a run should fill.
fn flags(matches: &ArgMatches, options: &Options) -> Result<Flags, String> {
    let (command, mut outputs) =
        (matches.subcommand(), vec!["target".into(), Programs::REGRESSIONS.into()]);
    if let Some(("run" | "replay", matches)) = command {
        let capture = Capture::from_arg_matches(matches).map_err(|it| it.to_string())?;
        outputs.extend(capture.paths().cloned());
        capture.request()?;
    }
    let jobs = command.and_then(|(_, it)| it.try_get_one::<u16>("jobs").ok()?.copied());
    let (parameters, jobs) =
        (options.set.clone(), jobs.map_or_else(|| Flags::default().jobs, usize::from));
    Ok(Flags {
        parameters,
        faults: options.only_faults.clone(),
        outputs,
        is_cold: options.cold,
        jobs,
        run_limit: options.run_limit,
    })
}

fn print(bytes: &[u8]) -> Result<ExitCode, String> {
    io::stdout().write_all(bytes).map(|()| ExitCode::SUCCESS).map_err(|error| error.to_string())
}

fn init(config: &Path) -> Result<ExitCode, String> {
    let schema = project::schema();
    let files = [
        (config.to_owned(), include_str!("../../template/protosim.toml")),
        (config.with_file_name("protosim.schema.json"), &schema),
        (config.with_file_name("server.py"), include_str!("../../template/server.py")),
        (config.with_file_name("client.py"), include_str!("../../template/client.py")),
    ];
    if let Some((path, _)) = files.iter().find(|(path, _)| path.exists()) {
        return Err(format!("{} exists: run this in an empty directory", path.display()));
    }
    for (path, text) in &files {
        std::fs::write(path, text).map_err(|error| format!("{}: {error}", path.display()))?;
        writeln!(io::stdout(), "wrote {}", path.display()).ok();
    }
    writeln!(io::stdout(), "\nThe server has a bug. Find it with: protosim sweep").ok();
    Ok(ExitCode::SUCCESS)
}
