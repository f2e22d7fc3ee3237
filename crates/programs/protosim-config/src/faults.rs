//! The table `[faults]`, which decides what seeds inject.
//!
//! This file only checks the table of `protosim.toml`, and converts it to the settings from which
//! each seed later draws its faults. It also works out the faults of each server. A *trusted*
//! server is a dependency that is not under test, a *mock* stands in for an outside HTTP API, and a
//! *one-shot* machine runs once and exits. Shares are stored in parts per million (ppm).

use std::collections::BTreeMap;

use protosim_cluster::config::{Config, Dns, FaultKind, FaultMix, Faults, MACHINES_MAX};
use protosim_containers::compose::MountSource;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::scenario::Profile;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::builder::Builder;
use crate::layout::{Server, check_host_name};
use crate::value::{Result, Spanned, Text, within, without_effect};

const PPM_PER_PERCENT: u32 = 10_000;

const SECOND: Span = Span::from_secs(1);
const STARVATION_MAX: Span = Span::from_secs(600);
const TTL_MAX: Span = Span::from_secs(600);

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct FaultsTable {
    /// How often each kind of fault is injected, and for how long. Defaults to `application` for
    /// suites and jobs, and otherwise to `database`.
    mix: Option<MixName>,
    /// The kinds of faults to inject. Defaults to all.
    kinds: Option<Spanned<Vec<FaultKind>>>,
    /// Overrides `kinds` for a machine group, as in `machines.cache = ["kill"]`. Network faults
    /// cannot be set per group.
    #[serde(default)]
    machines: BTreeMap<Text, Spanned<Vec<FaultKind>>>,
    /// The profile to use without `--profile`. Defaults to `swarm`.
    profile: Option<ProfileName>,
    /// The code that most faults aim at: functions such as `wal.*`, sources such as `log.rs:10-20`,
    /// or the changes since a commit, such as `since:main`.
    #[serde(default)]
    pub(crate) focus: Vec<Text>,
    /// The percentage of seeds that inject faults during the first start. Defaults to 2.5, and to 0
    /// with containers.
    boot_percent: Option<Spanned<u32>>,
    /// The percentage of seeds that inject only small delays, to find flaky tests. Defaults to 0.
    delay_percent: Option<Spanned<u32>>,
    /// The longest time for which `delay` starves a test suite's thread. Defaults to 1500ms.
    max_delay: Option<Spanned<Span>>,
    /// Whether seeds may split TCP segments, so that a read returns only part of a write.
    split_segments: Option<Spanned<bool>>,
    /// Whether seeds may shift the wall clock of one server by up to a day.
    clock_jumps: Option<Spanned<bool>>,
    /// Makes machines resolve each other through DNS, and enables DNS faults.
    dns: Option<DnsTable>,
}

#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum MixName {
    /// Power losses, partitions and stalls, timed to hit writes, replies and elections.
    Database,
    /// Mostly deploys, failovers and long outages.
    Application,
    /// Like `database`, with more packet loss and more restarts, for a new replication protocol.
    Protocol,
}

#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum ProfileName {
    /// Each seed enables a random subset of the faults.
    Swarm,
    /// No faults.
    Calm,
    /// Adds disk errors, corruption, and every power-loss outcome that POSIX allows.
    HarshDisk,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct DnsTable {
    /// The time to live of all answers, in whole seconds. Defaults to 1s.
    ttl: Option<Spanned<Span>>,
    /// Names that can move, each with the groups or machines that can serve it.
    #[serde(default)]
    names: BTreeMap<Text, Vec<Text>>,
}

impl FaultsTable {
    pub(crate) const fn mix(&self, default: FaultMix) -> FaultMix {
        match self.mix {
            None => default,
            Some(MixName::Database) => FaultMix::Database,
            Some(MixName::Application) => FaultMix::Application,
            Some(MixName::Protocol) => FaultMix::Protocol,
        }
    }

    /// Whether the file asks for any faults itself.
    pub(crate) fn is_explicit(&self) -> bool {
        match &self.kinds {
            Some(kinds) if !kinds.get_ref().is_empty() => true,
            None if self.mix.is_some() || self.delay_percent.is_some() || self.dns.is_some() => {
                true
            }
            Some(_) | None => self.machines.values().any(|kinds| !kinds.get_ref().is_empty()),
        }
    }

    /// The lists of kinds that the file has.
    fn lists(&self) -> impl Iterator<Item = &Spanned<Vec<FaultKind>>> {
        self.kinds.iter().chain(self.machines.values())
    }

    fn kinds(&self) -> &[FaultKind] {
        self.kinds.as_ref().map_or(&FaultKind::ALL, |kinds| kinds.get_ref())
    }

    /// The faults that seeds may draw for a server.
    pub(crate) fn allowed(&self, server: &Server<'_>) -> Result<Vec<FaultKind>> {
        use FaultKind::{Dns, Http, Idle, Outage, Packets, Partition, Pause, Terminate};

        if let Some(own) = self.machines.get(server.group) {
            if own.get_ref().iter().any(|kind| [Partition, Packets, Dns].contains(kind)) {
                return own.refuse("network faults belong in `faults.kinds`");
            }
            return Ok(own.get_ref().clone());
        }

        let table = server.table;
        let is_one_shot = match &table.container {
            Some(container) => container.settings.is_one_shot,
            None => table.run.is_none(),
        };
        let possible: &[_] = if table.mock.is_some() {
            // After `SIGTERM`, a mock answers with errors.
            &[Outage, Pause, Terminate, Partition, Packets, Http, Idle]
        } else if is_one_shot {
            &[]
        } else if table.trusted && survives_restart(server) {
            &[Outage, Pause, Terminate, Partition, Packets, Idle]
        } else if table.trusted {
            &[Outage, Pause, Partition, Packets, Idle]
        } else {
            &FaultKind::ALL
        };
        Ok(self.kinds().iter().copied().filter(|kind| possible.contains(kind)).collect())
    }

    /// The faults that no scenario may give a server: those that could cost a trusted one its data,
    /// unless the file asks for them.
    pub(crate) fn spared(&self, server: &Server<'_>) -> Vec<FaultKind> {
        use FaultKind::{BitRot, Disk, Kill, PowerLoss, Terminate, Upgrade};

        if !server.table.is_trusted() {
            return Vec::new();
        }
        let mut spared = vec![Kill, PowerLoss, Upgrade, Disk, BitRot];
        if server.table.mock.is_none() && !survives_restart(server) {
            spared.push(Terminate);
        }
        if let Some(wanted) = self.machines.get(server.group) {
            spared.retain(|kind| !wanted.get_ref().contains(kind));
        }
        spared
    }

    /// Whether neither the file nor an image says if a trusted server keeps its data in a restart.
    pub(crate) fn is_restart_unproven(&self, server: &Server<'_>) -> bool {
        let table = server.table;
        table.trusted
            && table.run.is_some()
            && table.container.is_none()
            && !self.machines.contains_key(server.group)
    }

    /// Refuses the kinds that the file lists although no seed would draw them.
    fn refuse_unused_kinds(&self, mix: FaultMix) -> Result<()> {
        for list in self.lists() {
            if list.get_ref().contains(&FaultKind::Outage) && mix != FaultMix::Application {
                let error = Diagnostic::new(format!("the `{mix}` mix has no outages"));
                return list.refuse(error.hint("set `mix = \"application\"` in `[faults]`"));
            }
            if list.get_ref().contains(&FaultKind::Dns) && self.dns.is_none() {
                return list
                    .refuse(Diagnostic::new("`dns` has no effect").hint("add `[faults.dns]`"));
            }
        }
        if !self.kinds().contains(&FaultKind::Delay) {
            without_effect(
                "delay_percent",
                self.delay_percent.as_ref(),
                "`kinds` does not include `delay`",
            )?;
            without_effect(
                "max_delay",
                self.max_delay.as_ref(),
                "`kinds` does not include `delay`",
            )?;
        }
        Ok(())
    }
}

/// Whether a trusted server is known to restart in good order. Only an image says how to stop its
/// program, and a `tmpfs` often holds the files of a test database.
fn survives_restart(server: &Server<'_>) -> bool {
    let Some(definition) = &server.table.container else { return false };
    let mut mounts = definition.service.mounts.iter();
    !mounts
        .any(|(path, mount)| matches!(mount.source, MountSource::Memory(_)) && path != "/dev/shm")
}

/// A key, unless it is absent, zero or `false`.
fn enabled<T: Default + PartialEq>(key: Option<&Spanned<T>>) -> Option<&Spanned<T>> {
    key.filter(|value| *value.get_ref() != T::default())
}

impl Builder<'_> {
    /// Refuses the keys that only the usual searches obey. A workload that has its own gives the
    /// `reason`.
    pub fn refuse_fault_tuning(&self, reason: &str) -> Result<()> {
        let table = &self.manifest.faults;
        without_effect("boot_percent", enabled(table.boot_percent.as_ref()), reason)?;
        without_effect("delay_percent", enabled(table.delay_percent.as_ref()), reason)?;
        without_effect("max_delay", table.max_delay.as_ref(), reason)?;
        without_effect("split_segments", enabled(table.split_segments.as_ref()), reason)?;
        without_effect("clock_jumps", enabled(table.clock_jumps.as_ref()), reason)
    }

    /// The settings of fault injection, apart from the focus, which is the same for all parameters.
    pub(crate) fn faults(&self, config: &Config) -> Result<Faults> {
        let table = &self.manifest.faults;
        table.refuse_unused_kinds(self.mix)?;
        for group in table.machines.keys() {
            if !self.manifest.machines.contains_key(group) {
                return group.refuse(
                    Diagnostic::new("no such machine group")
                        .hint("name a table of `[machines]`, or a Compose service"),
                );
            }
        }

        let has_containers = config.machines.iter().any(|machine| machine.container.is_some());
        let boot_ppm = match &table.boot_percent {
            Some(percent) if self.needs_full_boot && *percent.get_ref() > 0 => {
                return percent.refuse("the workload needs a complete boot, so this must be 0");
            }
            Some(percent) => within(Some(percent), 0..=100, 0)? * PPM_PER_PERCENT,
            // Few entrypoints survive a fault while they create their data.
            None if has_containers || self.needs_full_boot => 0,
            None => Faults::default().boot_ppm,
        };
        let mut kinds = table.kinds().to_vec();
        if self.servers.is_empty() {
            if let Some(listed) = &table.kinds
                && kinds.iter().any(|kind| *kind != FaultKind::Delay)
            {
                return listed.refuse("without machines, only `delay` has an effect");
            }
            kinds.retain(|kind| *kind == FaultKind::Delay);
        }
        Ok(Faults {
            mix: self.mix,
            kinds,
            listed: table.lists().flat_map(|list| list.get_ref().clone()).collect(),
            profile: match table.profile {
                None | Some(ProfileName::Swarm) => Profile::Swarm,
                Some(ProfileName::Calm) => Profile::Calm,
                Some(ProfileName::HarshDisk) => Profile::HarshDisk,
            },
            focus: Vec::new(),
            boot_ppm,
            hostility: None,
            max_delay: within(
                table.max_delay.as_ref(),
                Faults::ORDINARY_DELAY..=STARVATION_MAX,
                Faults::default().max_delay,
            )?,
            delay_ppm: within(table.delay_percent.as_ref(), 0..=100, 0)? * PPM_PER_PERCENT,
            split_segments: enabled(table.split_segments.as_ref()).is_some(),
            clock_jumps: enabled(table.clock_jumps.as_ref()).is_some(),
        })
    }

    /// The settings of the name server, if machines use one.
    pub(crate) fn dns(&self, config: &Config) -> Result<Option<Dns>> {
        let Some(table) = &self.manifest.faults.dns else { return Ok(None) };
        let ttl = within(table.ttl.as_ref(), SECOND..=TTL_MAX, Dns::TTL)?;
        if let Some(written) = &table.ttl
            && !ttl.as_ns().is_multiple_of(SECOND.as_ns())
        {
            return written.refuse("expected whole seconds");
        }
        let mut names = BTreeMap::new();
        for (name, words) in &table.names {
            name.locate(check_host_name(name.get_ref()))?;
            if config.hosts().any(|(host, _)| host == name.get_ref()) {
                return name.refuse(
                    Diagnostic::new("a machine already has this name").hint("choose another"),
                );
            }
            if words.is_empty() {
                return name.refuse("expected the groups or machines that can serve this name");
            }
            if names.len() == usize::from(MACHINES_MAX) {
                return name.refuse(format!("at most {MACHINES_MAX} names can move"));
            }
            let machines = self.select(words)?.into_iter().map(NodeIndex::new);
            names.insert(name.get_ref().clone(), machines.collect());
        }
        Ok(Some(Dns { ttl, names }))
    }
}
