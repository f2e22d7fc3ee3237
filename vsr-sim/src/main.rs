//! The `vsr-sim` command.

use protosim_harness::cli;
use vsr_sim::cluster::service::AnyService;

/// With the allocator of glibc, a sweep takes about a tenth longer.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The commands that the help omits: they serve CI, or the authors of tests.
const HIDDEN_COMMANDS: [&str; 5] = ["merge", "explore", "mutate", "scenario", "check"];

/// The options that it omits for the same reason.
const HIDDEN_OPTIONS: [&str; 11] = [
    "write_scenario",
    "partition",
    "known",
    "shrink",
    "regressions",
    "no_regressions",
    "exact",
    "bisect",
    "decision",
    "until",
    "runs",
];

const PROFILES: &str = "The faults to inject: swarm (a random subset, the default), calm (none), \
    harsh-disk (also disk corruption), or mixed (the widest range, and the default of a sweep with \
    only a duration)";

const EXAMPLES: &str = "\
Examples:
  vsr-sim --seed 42 --replicas 5   Run one cluster under faults
  vsr-sim sweep --duration 1m      Search for a failure
  vsr-sim replay latest            Run the latest failure again

`vsr-sim COMMAND --help` lists the options. docs/commands.md has more commands, such as for CI.";

fn main() -> std::process::ExitCode {
    let system = vsr_sim::system(AnyService::default());
    let command =
        cli::command(system.names().name).after_help(EXAMPLES).mut_subcommands(|command| {
            if HIDDEN_COMMANDS.contains(&command.get_name()) {
                return command.hide(true);
            }
            command.mut_args(|option| match option.get_id().as_str() {
                "profile" => option.hide_possible_values(true).long_help(None).help(PROFILES),
                id if HIDDEN_OPTIONS.contains(&id) => option.hide(true),
                _ => option,
            })
        });
    cli::run(&cli::parse(command, std::env::args_os().skip(1).collect()), &system)
}
