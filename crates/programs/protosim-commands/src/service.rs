//! The command line of a test written with `protosim::service`.

use std::convert::identity;
use std::process::ExitCode;
use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_cluster::config::Flags;
use protosim_cluster::scenario::Programs;
use protosim_diagnostic::Diagnostic;
use protosim_engine::command;
use protosim_engine::system::System;
use protosim_harness::cli::{self, Subcommand, schema};

use crate::options::{ClusterSource, definition, root};
use crate::simulate::without_config_file;

/// Runs the command line of a Rust service's test, on the cluster that `load` returns. The commands
/// that reports recommend repeat the values of the environment `variables`.
pub fn service_main(
    load: impl FnOnce(Flags) -> Result<Arc<Cluster>, Diagnostic>,
    variables: &[&str],
) -> ExitCode {
    let source = ClusterSource::RustTest;
    let commands = root()
        .subcommands(Subcommand::ALL.map(|subcommand| definition(subcommand, source, identity)))
        .subcommand(schema::definition());
    let launcher = command::complete("cargo run --", variables);
    let into_system = |cluster, words| System::with_command::<Programs>(cluster, launcher, words);

    let result = cli::parse(commands, std::env::args_os().skip(1).collect())
        .and_then(|matches| without_config_file(source, &matches, load, into_system));
    result.unwrap_or_else(|error| error.report().into())
}
