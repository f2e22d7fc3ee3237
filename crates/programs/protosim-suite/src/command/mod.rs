//! Turns a test command into a cluster with one machine, which runs that command.
//!
//! One of the `runners` makes the `plan`: the processes to simulate. Compilers are not among them:
//! `build` runs those on the host, and `recorder` intercepts the test processes that they start.
//!
//! `host.rs` in `protosim-config` gives the machine the host's variables and overlays.

mod build;
mod certificates;
mod mirror;
mod parallelism;
mod plan;
mod recorder;
mod runners;

use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_cluster::config::Secrets;
use protosim_cluster::scenario::{Order, Programs};
use protosim_commands::{ConfigArgs, Options, Prepared};
use protosim_config::HostEnvironment;
use protosim_diagnostic::Diagnostic;
use protosim_engine::system::System;
use protosim_harness::cli::{CliError, Subcommand, print_diagnostic};
use protosim_workloads::suite::Standalone;
use tempfile::TempPath;

use self::plan::Plan;
pub use self::recorder::{RECORD_LAUNCH, record_launch};
use crate::args::CommandArgs;
use crate::inventory;

/// A test command whose tests are built. It must outlive the subcommand that simulates it.
#[expect(missing_debug_implementations, reason = "the environment may have secrets")]
pub struct TestCommand {
    args: CommandArgs,
    host: HostEnvironment,
    suite: Standalone,
    /// A search repeats a seed in a second process, which reads this instead of building again.
    plan_file: TempPath,
}

impl TestCommand {
    /// Recognizes the test runner, and compiles the tests on the host if the command would.
    ///
    /// # Errors
    ///
    /// If the command is missing or has unsupported options, or its build fails.
    pub fn build(args: CommandArgs) -> Result<Self, CliError> {
        let max_delay = args.max_delay().map_err(CliError::usage)?;
        let (plan, host) = prepare(&args).map_err(CliError::usage)?;
        let plan_file = plan.save()?;
        let suite = Standalone {
            command: args.line(),
            launches: plan.launches(&host).map_err(CliError::usage)?,
            native: plan.native,
            files: plan.files,
            valid_days: certificates::valid_days(host.directory.as_ref()),
            within: args.within(),
            max_delay,
            hostility: args.hostility(),
            services: args.services.clone(),
            web_races: args.web_races,
            take_inventory: inventory::take_in_full,
        };
        Ok(Self { args, host, suite, plan_file })
    }

    /// Loads the cluster that runs the command.
    ///
    /// # Errors
    ///
    /// If this computer cannot simulate it, or one of the `options` does not fit it.
    pub fn load(&self, options: Options) -> Result<Prepared, CliError> {
        let into_system = |cluster: Arc<Cluster>, options| {
            let options = [self.args.to_repeat(), options].concat();
            let mut system = System::with_options::<Programs>(cluster, options);
            system.options.push(format!("--plan={}", self.plan_file.display()));
            system.tested_command = Some(self.args.line());
            system.conceal_command = crate::args::concealed_line;
            system
        };
        let mut suite = self.suite.clone();
        if options.subcommand == Subcommand::Run {
            suite.take_inventory = inventory::take_in_time;
        }
        let load = |_: &ConfigArgs, flags| suite.cluster(&self.host, flags);
        let prepared = Prepared::new(options, load, into_system)?;

        let mut redacted = self.args.line();
        prepared.cluster.config.redact(&mut redacted);
        if redacted != self.args.line() {
            print_diagnostic(&format!(
                "warning: the command is saved with each failure, and contains a variable's \
                 value: {redacted}"
            ));
        }
        Ok(prepared)
    }

    /// Whether the command's runner can leave out tests, and change the order of the others.
    pub(crate) const fn can_reorder(&self) -> bool {
        self.suite.native.is_some()
    }

    /// The shell command that runs these tests without the simulator, if their runner has one.
    pub(crate) fn native_command(&self, order: &Order, secrets: &Secrets) -> Option<String> {
        self.suite.native_command(order, secrets)
    }
}

fn prepare(args: &CommandArgs) -> Result<(Plan, HostEnvironment), Diagnostic> {
    let words = args.words()?;
    let plan = match &args.plan {
        Some(file) => Plan::load(file)?,
        // The whole command runs as it is, whatever its test runner is.
        None if args.web_races => runners::plain(&words, &HostEnvironment::capture(&words)?),
        None => runners::plan(&words, &HostEnvironment::capture(&words)?)?,
    };
    let mut host = HostEnvironment::capture(&plan.mentioned_paths())?;
    host.variables.extend(plan.inherited.clone());
    Ok((plan, host))
}
