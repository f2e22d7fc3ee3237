//! `protosim test -- COMMAND`: looks for flaky tests, without a configuration file.
//!
//! It is a sweep of a cluster with one machine. The other subcommands get the same cluster from
//! `--test 'COMMAND'`, or from a scenario, which records its command.
//!
//! One of the `runners` makes the `plan`: the processes to simulate. Compilers are not among them:
//! `build` runs those on the host, and `recorder` intercepts the test processes that they start.
//!
//! `host.rs` in `protosim-config` gives the machine the host's variables and overlays.

mod args;
mod build;
mod certificates;
mod mirror;
mod plan;
mod recorder;
mod runners;

use std::process::ExitCode;
use std::sync::Arc;

use clap::ArgMatches;
use protosim_cluster::Cluster;
use protosim_cluster::scenario::Programs;
use protosim_commands::{ClusterSource, ConfigArgs, Prepared};
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_engine::system::System;
use protosim_harness::cli::{CliError, Subcommand, print_diagnostic};
use protosim_workloads::suite::Standalone;

pub(crate) use self::args::{NAME, TestArgs, definition};
use self::plan::Plan;
pub(crate) use self::recorder::{RECORD_LAUNCH, record_launch};
use crate::docker;

/// Runs `subcommand` on the test command in `matches`.
pub(crate) fn run(
    subcommand: Subcommand,
    source: ClusterSource,
    matches: &ArgMatches,
) -> Result<ExitCode, CliError> {
    let args = TestArgs::read(matches);
    let max_delay = args.max_delay().map_err(CliError::usage)?;
    let (plan, host) = prepare(&args).map_err(CliError::usage)?;
    // A sweep repeats a seed in a second process, which must not build again.
    let plan_file = plan.save()?;

    let can_reorder = plan.native.is_some();
    let suite = Standalone {
        command: args.line(),
        launches: plan.launches(&host).map_err(CliError::usage)?,
        native: plan.native,
        files: plan.files,
        valid_days: certificates::valid_days(host.directory.as_ref()),
        within: args.within(),
        max_delay,
        web_races: args.web_races.then(|| args.database.clone()),
    };
    let into_system = |cluster: Arc<Cluster>, options| {
        let lists_tests = cluster.config.load.lists_tests;
        let options = [args.to_repeat(), options].concat();
        let mut system = System::with_options::<Programs>(cluster, options);
        system.options.push(format!("--plan={}", plan_file.display()));
        system.tested_command = Some(args.line());
        system.lists_tests = lists_tests;
        system.omits_costly_tests = can_reorder;
        system
    };
    let load = |_: &ConfigArgs, flags| suite.cluster(&host, flags);
    let prepared = Prepared::new(subcommand, source, matches, load, into_system)?;
    docker::confirm_or_simulate(subcommand, matches, prepared)
}

fn prepare(args: &TestArgs) -> Result<(Plan, HostEnvironment), Diagnostic> {
    let words = args.words()?;
    let plan = match &args.plan {
        Some(file) => Plan::load(file)?,
        // The whole command runs as it is, whatever its test runner is.
        None if args.web_races => runners::plain(&words, &HostEnvironment::capture(&words)?),
        None => runners::plan(&words, &HostEnvironment::capture(&words)?)?,
    };
    let mut host = HostEnvironment::capture(&plan.mentioned_paths())?;
    host.variables.extend(plan.inherited.clone());

    let mut redacted = args.line();
    host.secrets().redact(&mut redacted);
    if redacted != args.line() {
        print_diagnostic(&format!(
            "warning: the command is saved with each failure, and contains a variable's value: {redacted}"
        ));
    }
    Ok((plan, host))
}
