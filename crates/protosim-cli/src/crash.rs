//! `protosim crash`, and `replay` of its failures: gives a command the environment of the user's
//! shell, and prints the result from `protosim-crash`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::ArgMatches;
use clap::parser::ValueSource;
use protosim_cluster::config::Secrets;
use protosim_cluster::scenario::Programs;
use protosim_config::{HostEnvironment, conceal, reveal};
use protosim_crash::{CrashArgs, Environment, REGRESSIONS, ReplayOptions, Scenario, Spec};
use protosim_engine::sut::SystemUnderTest as _;
use protosim_harness::cli::{self, CliError, DIVERGED, Output, Subcommand, print_diagnostic};
use protosim_harness::search::artefacts::{self, OUTPUT_TAG, SCENARIO};
use protosim_harness::search::regressions::Owner;

/// The arguments of `replay` that apply to a failure of `protosim crash`.
const REPLAY_ARGUMENTS: [&str; 7] = ["path", "logs", "strace", "files", "gdb", "exact", "format"];

pub(crate) fn run(mut args: CrashArgs) -> Result<ExitCode, CliError> {
    args.spec.adopt_store();
    reveal_words(&mut args.spec)?;
    let (environment, secrets) = environment(&args.spec)?;
    let line = conceal(&words(&args.spec).join(" "));
    let mut redacted = line.clone();
    secrets.redact(&mut redacted);
    if redacted != line {
        print_diagnostic(&format!(
            "warning: the command is saved with each failure, and contains a variable's value: {redacted}"
        ));
    }

    let output = args.output;
    let out = args.out.clone();
    let mut record = protosim_crash::search(args, environment)?;
    for line in record.quotations() {
        secrets.redact(line);
    }
    for word in record.saved_words() {
        *word = conceal(word);
    }
    record.save(&artefacts::root_of(Programs::NAME), out.as_deref());
    output.print(&record, &record.text())?;
    Ok(record.exit_code.into())
}

/// The scenario that a subcommand names, if `protosim crash` has saved it.
pub(crate) fn saved_failure(matches: &ArgMatches) -> Option<PathBuf> {
    let path = matches.try_get_one::<PathBuf>("path").ok()??;
    let file = artefacts::resolve(Programs::NAME, path, &[SCENARIO])?;
    (Owner::of(&file).ok()? == Owner::Crash).then_some(file)
}

pub(crate) fn replay(
    subcommand: Subcommand,
    definition: &clap::Command,
    path: &Path,
    matches: &ArgMatches,
) -> Result<ExitCode, CliError> {
    if subcommand != Subcommand::Run {
        let error = format!("{} is a failure of `protosim crash`", path.display());
        return Err(CliError::usage(error).hint("only `protosim replay` can use it"));
    }
    for argument in definition.get_arguments() {
        let id = argument.get_id().as_str();
        if !REPLAY_ARGUMENTS.contains(&id)
            && matches.value_source(id) == Some(ValueSource::CommandLine)
        {
            let name = argument.get_long().unwrap_or(id);
            let error = format!("--{name} does not apply to a failure of `protosim crash`");
            return Err(CliError::usage(error).hint("use --files, --logs, --strace or --gdb"));
        }
    }

    let mut scenario = Scenario::read(path)?;
    reveal_words(&mut scenario.crash)?;
    let (environment, secrets) = environment(&scenario.crash)?;
    let file = |id| matches.get_one::<PathBuf>(id).cloned();
    let options = ReplayOptions {
        logs: file("logs"),
        strace: file("strace"),
        files: file("files"),
        gdb: matches.get_one::<String>("gdb").cloned(),
    };
    let redact = |text: &mut String| secrets.redact(text);
    let mut record = protosim_crash::replay(scenario, options, environment, redact)?;
    record.quotations().for_each(redact);
    if matches.get_flag("exact") && (!record.is_exact || record.exit_code == 0) {
        record.exit_code = DIVERGED;
    }
    cli::arguments::<Output>(matches).print(&record, &record.text())?;
    Ok(record.exit_code.into())
}

/// The words of the command, and the scripts.
fn words(spec: &Spec) -> Vec<String> {
    let scripts = [&spec.setup, &spec.state, &spec.recover].into_iter().flatten();
    spec.command.iter().chain(scripts).cloned().collect()
}

/// Gives a saved command its credentials back.
fn reveal_words(spec: &mut Spec) -> Result<(), CliError> {
    for word in spec.words_mut() {
        *word = reveal(word).map_err(CliError::usage)?;
    }
    Ok(())
}

fn environment(spec: &Spec) -> Result<(Environment, Secrets), CliError> {
    protosim_commands::configure_system_calls(false)?;
    let host = HostEnvironment::capture(&words(spec)).map_err(CliError::usage)?;

    // The setup may create the program, so the host need not have it.
    let shell = ["/bin/sh".to_owned()];
    let checked = if spec.setup.is_some() { &shell[..] } else { &spec.command };
    let mut command = host.program(checked).map_err(CliError::usage)?.command;
    command.arguments.clone_from(&spec.command);
    let options = protosim_linux::Options {
        shared: host.overlays.clone(),
        // Keeping a failure must not change the run in which it happens.
        unlisted: vec![Path::new(&host.directory).join(REGRESSIONS)],
        unlisted_tag: Some(OUTPUT_TAG),
        ..protosim_linux::Options::default()
    };
    let saved_command = spec.command.iter().map(|word| conceal(word)).collect();
    let environment = Environment { command, mounts: host.mounts(), host: options, saved_command };
    Ok((environment, host.secrets()))
}
