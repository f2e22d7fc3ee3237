//! The options that override what a seed decides: the size of the cluster, its load and its faults.
//!
//! They are built by hand rather than derived, because their help depends on the [`Frontend`].
//!
//! The frontend says which options an executable lists. The values become `Settings`, which
//! commands apply whenever they draw the scenario of a seed.

use clap::{Arg, ArgMatches, ValueEnum, value_parser};
use protosim_engine::scenario::{Overrides, Profile};
use protosim_engine::system::System;

use super::{CliError, Frontend};
use crate::search::settings::Settings;

/// The values of the options. `None` leaves a choice to the seed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OverrideArgs {
    replicas: Option<u8>,
    clients: Option<u8>,
    requests: Option<u32>,
    profile: Option<ProfileName>,
}

impl OverrideArgs {
    pub(super) fn options(frontend: Frontend) -> [Arg; 4] {
        let replicas = replicas_option(frontend)
            .help("The number of replicas, 1 to 7. By default, the seed decides");
        let clients = count_option("clients")
            .value_parser(value_parser!(u8).range(1..=100))
            .help("The number of clients, 1 to 100");
        let requests = count_option("requests")
            .value_parser(value_parser!(u32).range(1..=10_000_000))
            .help("The total number of requests, 1 to 10000000");

        let profile = Arg::new("profile")
            .long("profile")
            .value_name("PROFILE")
            .value_parser(value_parser!(ProfileName));
        let profile = match frontend.profile_help {
            Some(help) => profile.help(help).hide_possible_values(true),
            None => profile.help(
                "The faults to inject. Defaults to swarm, or to mixed for a sweep with \
                 `--duration` and without `--seeds`",
            ),
        };
        [replicas, clients, requests, profile]
    }

    /// Reads the options, and refuses those that do not apply to `system`.
    pub(super) fn read(matches: &ArgMatches, system: &System) -> Result<Self, CliError> {
        let args = Self {
            replicas: replicas(matches),
            clients: matches.get_one("clients").copied(),
            requests: matches.get_one("requests").copied(),
            profile: matches.get_one("profile").copied(),
        };
        for overrides in args.settings(ProfileName::Swarm).all() {
            system.check_overrides(&overrides).map_err(CliError::usage)?;
        }
        for option in ["clients", "requests"] {
            if matches.contains_id(option) && !system.has_clients() {
                let error = CliError::usage("this test has no clients");
                return Err(error.hint(format!("leave out --{option}")));
            }
        }
        Ok(args)
    }

    /// The settings, with `default` as the default profile.
    pub(super) fn settings(self, default: ProfileName) -> Settings {
        let name = self.profile.unwrap_or(default);
        let profile = match name {
            ProfileName::Swarm | ProfileName::Mixed => Profile::Swarm,
            ProfileName::Calm => Profile::Calm,
            ProfileName::HarshDisk => Profile::HarshDisk,
            ProfileName::HarshDiskBeyond => Profile::HarshDiskBeyond,
            ProfileName::Around => Profile::Around,
            ProfileName::Degraded => Profile::Degraded,
        };
        let Self { replicas, clients, requests, .. } = self;
        let overrides = Overrides { replicas, clients, requests, profile };
        Settings { overrides, is_mixed: name == ProfileName::Mixed }
    }
}

/// Which faults may happen in drawn scenarios.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum ProfileName {
    /// A random subset of all faults, except disk corruption.
    Swarm,
    /// No faults.
    Calm,
    /// Like swarm, plus disk corruption that the cluster must survive.
    HarshDisk,
    /// Like swarm, plus unlimited disk corruption: the cluster may halt, but not answer wrongly.
    HarshDiskBeyond,
    /// The faults of a stored scenario, plus a few random ones.
    Around,
    /// One lasting fault that should be harmless, such as a backup that is down.
    Degraded,
    /// Each seed picks one of the other profiles, weighted to find the most bugs.
    Mixed,
}

/// `--replicas` for `explore`, whose base runs have a fixed size by default.
pub(super) fn base_replicas_option(frontend: Frontend) -> Arg {
    replicas_option(frontend).default_value("3").help("The number of replicas in drawn base runs")
}

/// The value of `--replicas`.
pub(super) fn replicas(matches: &ArgMatches) -> Option<u8> {
    matches.get_one("replicas").copied()
}

fn replicas_option(frontend: Frontend) -> Arg {
    count_option("replicas")
        .value_parser(value_parser!(u8).range(1..=7))
        .hide(!frontend.lists_replicas)
}

fn count_option(name: &'static str) -> Arg {
    Arg::new(name).long(name).value_name("N")
}
