//! `protosim test -- COMMAND`: finds the flaky tests of a suite, and their causes.
//!
//! This crate makes no promise of stability. [`run`] is the whole command, in these steps:
//!
//! | module | step |
//! |---|---|
//! | `args` | reads the options |
//! | `command` | recognizes the test runner, builds the tests, and describes the machine for them |
//! | `inventory` | runs each test once, to see what it uses |
//! | `queue`, `history`, `changes` | share out the time among the tests, by what earlier runs have shown and by what has changed |
//! | `search` | makes the runs, until the time is up |
//! | `diagnosis` | finds the cause of a failure by experiments |
//! | `summary` | counts the results of each test, and decides which failures are only warnings |
//! | `report` | adds those results to the text, the JSON record, `junit.xml` and the web page |
//!
//! With `--web-races`, an ordinary sweep takes the place of the steps between `command` and `report`.
//!
//! The harness supplies the parts that every search needs: it saves results and failures, shrinks
//! them, checks determinism, and lays out the reports. What happens inside one run is the business
//! of the workload `suite` in `protosim-workloads`.
//!
//! Other subcommands use two parts of this crate. With [`CommandArgs`], `replay` and `shrink` get
//! the same machine from `--test 'COMMAND'` or from a scenario. With [`SuiteResults`], `sweep` and
//! `merge` report each test of a suite.

mod args;
mod changes;
mod command;
mod diagnosis;
mod history;
mod inventory;
mod queue;
mod report;
mod search;
mod summary;
#[cfg(test)]
mod test_support;

use std::process::ExitCode;
use std::sync::Arc;

use protosim_commands::Options;
use protosim_harness::cli::{CliError, supervise};

pub use self::args::{CommandArgs, TestArgs};
pub use self::command::{RECORD_LAUNCH, TestCommand, record_launch};
pub use self::diagnosis::CauseClass;
pub use self::report::{RECORD_FIELDS, SuiteResults};

/// Runs `protosim test`, and returns its exit code. `--web-races` makes it an ordinary sweep.
///
/// # Errors
///
/// If the command cannot be built or simulated, or an option does not fit it.
pub fn run(args: &TestArgs) -> Result<ExitCode, CliError> {
    let sweep = args.sweep_args();
    let command = TestCommand::build(args.command_args())?;
    let options =
        Options::of_search(&sweep, args.focus.clone(), args.coverage.clone(), args.run_limit);
    let prepared = command.load(options)?;

    let cluster = Arc::clone(&prepared.cluster);
    let results = SuiteResults::new(&cluster, Some(&args.fail_on));
    prepared.run(|system| {
        supervise(system, || {
            if args.web_races {
                return sweep.sweep(system, results);
            }
            search::run(&sweep, system, &cluster, &command, results)
        })
    })
}
