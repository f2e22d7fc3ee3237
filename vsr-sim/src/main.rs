//! The `vsr-sim` command.

use protosim_harness::cli::{self, Frontend, Subcommand};
use vsr_sim::cluster::service::AnyService;

/// With the allocator of glibc, a sweep takes about a tenth longer.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PROFILES: &str = "The faults to inject: swarm (a random subset, the default), calm (none), \
    harsh-disk (also disk corruption), or mixed (the widest range, and the default of a sweep with \
    only a duration)";

const EXAMPLES: &str = "\
Examples:
  vsr-sim --seed 42 --replicas 5   Run one cluster under faults
  vsr-sim sweep --duration 1m      Search for a failure, guided by rare states
  vsr-sim replay latest            Run the latest failure again

`vsr-sim COMMAND --help` lists the options. docs/vsr/README.md describes the other commands.";

fn main() -> std::process::ExitCode {
    let system = vsr_sim::system(AnyService::default());
    let frontend = Frontend {
        lists_advanced_options: false,
        profile_help: Some(PROFILES),
        ..Frontend::STANDARD
    };

    let listed = [Subcommand::Run, Subcommand::Sweep, Subcommand::Shrink];
    // These serve CI and the authors of tests, so the help omits them.
    let unlisted = [
        Subcommand::Merge,
        Subcommand::Explore,
        Subcommand::Mutate,
        Subcommand::Scenario,
        Subcommand::Hashes,
    ];
    let command = cli::root(system.names().name)
        .after_help(EXAMPLES)
        .subcommands(listed.map(|subcommand| subcommand.definition(frontend)))
        .subcommands(unlisted.map(|subcommand| subcommand.definition(frontend).hide(true)))
        .subcommand(cli::schema::definition().hide(true));
    cli::main_with(command, &system)
}
