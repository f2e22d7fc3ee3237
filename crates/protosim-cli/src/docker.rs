//! `replay --docker`: repeats a failure on real containers.

use std::process::ExitCode;

use clap::{ArgMatches, Args};
use protosim_commands::Prepared;
use protosim_harness::cli::{CliError, Extension, Subcommand, arguments};

pub(crate) use self::platform::helper;

/// The options of `replay` that concern only a simulated run.
const SIMULATION_ONLY: &str = "at bisect exact exec files format gdb logs pcap report \
    seed strace trace until without write_scenario";

#[derive(Debug, Args)]
#[command(next_help_heading = "Real containers")]
pub(crate) struct DockerArgs {
    /// Repeat the faults of a failure on Docker, in an isolated copy of the Compose project.
    #[arg(long, requires = "path", conflicts_with_all = SIMULATION_ONLY.split(' '))]
    docker: bool,
}

/// Runs a subcommand on Docker if `--docker` asks for that, and otherwise in the simulator.
pub(crate) fn confirm_or_simulate(
    subcommand: Subcommand,
    matches: &ArgMatches,
    mut prepared: Prepared,
    extension: impl Extension,
) -> Result<ExitCode, CliError> {
    if subcommand == Subcommand::Run {
        let args: DockerArgs = arguments(matches);
        if args.docker {
            let Prepared { cluster, system, .. } = &prepared;
            return Ok(platform::confirm(matches, cluster, system)?.into());
        }
    }
    platform::advertise(&prepared.cluster, &mut prepared.system);
    prepared.execute(matches, extension)
}

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod platform {
    use std::ffi::OsString;
    use std::path::PathBuf;

    use clap::ArgMatches;
    use protosim_cluster::Cluster;
    use protosim_docker::{Conclusion, Confirmation};
    use protosim_engine::run::Verdict;
    use protosim_engine::sut::ReplayOption;
    use protosim_engine::system::System;
    use protosim_harness::cli::{CliError, DIVERGED, stored_run};
    use protosim_harness::report::sweep_context::INTERRUPTED;
    use protosim_harness::search::artefacts;

    /// Lets reports recommend the option, if it works for this cluster.
    pub(super) fn advertise(cluster: &Cluster, system: &mut System) {
        let option = ReplayOption {
            label: "confirm",
            arguments: "--docker",
            purpose: "repeat it on real containers",
        };
        if protosim_docker::check_cluster(cluster).is_ok() {
            system.replay_options = [system.replay_options, &[option]].concat().leak();
        }
    }

    /// Returns the exit code.
    pub(super) fn confirm(
        matches: &ArgMatches,
        cluster: &Cluster,
        system: &System,
    ) -> Result<u8, CliError> {
        let path = matches.get_one::<PathBuf>("path").expect("--docker requires it");
        let (scenario, signature) = stored_run(system, path)?;
        let out = matches.get_one::<PathBuf>("out").cloned();
        let logs = out.unwrap_or_else(|| artefacts::root(system).join("docker"));
        let conclusion = Confirmation::record(cluster, system, &scenario, signature)
            .and_then(|confirmation| confirmation.run(&logs));
        Ok(match conclusion.map_err(CliError::usage)? {
            Conclusion::Confirmed { exit_code } => exit_code,
            Conclusion::Unconfirmed => Verdict::UNKNOWN,
            Conclusion::BothPass => 0,
            Conclusion::OnlyDockerFails => DIVERGED,
            Conclusion::Interrupted => INTERRUPTED,
        })
    }

    /// Runs the part of a confirmation that is inside a container, if `words` ask for that.
    pub(crate) fn helper(words: &[OsString]) -> Option<std::io::Result<u8>> {
        let rest = words.strip_prefix(&[protosim_docker::helper::COMMAND.into()])?;
        let rest: Vec<_> = rest.iter().map(|word| word.to_string_lossy().into_owned()).collect();
        Some(protosim_docker::helper::main(&rest))
    }
}

#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
mod platform {
    use protosim_harness::cli::CliError;

    pub(super) fn confirm(
        _: &clap::ArgMatches,
        _: &protosim_cluster::Cluster,
        _: &protosim_engine::system::System,
    ) -> Result<u8, CliError> {
        Err(CliError::usage("--docker needs Linux"))
    }

    pub(super) const fn advertise(
        _: &protosim_cluster::Cluster,
        _: &mut protosim_engine::system::System,
    ) {
    }

    pub(crate) const fn helper(_: &[std::ffi::OsString]) -> Option<std::io::Result<u8>> {
        None
    }
}
