//! The cluster of `protosim test`: one machine that looks like the host, and runs a suite.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_cluster::config::{
    Config, Date, FaultKind, Flags, Hostility, MachineConfig, RaceSettings, Remedies, Secrets,
};
use protosim_cluster::scenario::Order;
use protosim_cluster::suite::TakeInventory;
use protosim_config::HostEnvironment;
use protosim_config::conceal;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Span};

use super::declared_names;
use super::launch::{Launch, Reporting};
use super::native::NativeRunner;
use super::services::{self, ServiceSource};
use super::web;
use super::workload::{NAME, Suite};

/// Without servers, this only sets how often the simulation looks at the machine.
const TIMEOUT: Span = Span::from_secs(1);

/// An ordinary Wednesday, shortly after noon. Seeds choose the special moments on purpose.
const USUAL_DAY: &str = "2026-01-14";
const TIME_OF_DAY: Span = Span::from_secs(12 * 60 * 60 + 20 * 60 + 10);

/// An overlay hides the home that `/etc/passwd` names. Debian's tools for PostgreSQL, such as
/// `pg_virtualenv`, would need to be root to create the other two.
const DIRECTORIES: [&str; 3] = ["/home/user", "/run/postgresql", "/var/log/postgresql"];

const REMEDIES: Remedies = Remedies {
    server_count: "`count` in a protosim.toml",
    client_count: "`clients` in a protosim.toml",
    has_command_line: true,
};

/// A suite without a configuration file.
#[derive(Clone, Debug)]
pub struct Standalone {
    /// The command as the user has typed it. Scenarios record it.
    pub command: String,
    /// The programs that run the suite's tests.
    pub launches: Vec<Launch>,
    /// Set if the runner can change the order of the suite's tests.
    pub native: Option<NativeRunner>,
    /// The paths and contents of the files that the `launches` need, such as a plugin.
    pub files: Vec<(String, String)>,
    /// The days on which the tests' certificates are valid, if they have any.
    pub valid_days: Option<RangeInclusive<Date>>,
    /// The simulated time after which the tests count as stuck.
    pub within: Span,
    /// The longest time for which a seed starves a thread.
    pub max_delay: Span,
    /// Set if some seeds break the connections of a test.
    pub hostility: Option<Hostility>,
    /// The servers that the tests need.
    pub services: Vec<ServiceSource>,
    /// Whether seeds race the requests of a web application instead.
    pub web_races: bool,
    /// Lists the tests when a seed needs them, if their runner allows that.
    pub take_inventory: TakeInventory,
}

impl Standalone {
    /// The shell command that runs these tests on the host, if their runner has one.
    #[must_use]
    pub fn native_command(&self, order: &Order, secrets: &Secrets) -> Option<String> {
        let shares = self.launches.iter().filter_map(|launch| launch.share_of(order, secrets));
        let tests = Vec::from_iter(shares.flat_map(|share| share.tests));
        // A command with a secret must not be shown, and one with a placeholder would find no test.
        if tests.is_empty() || tests.iter().any(|test| secrets.redact_name(test) != *test) {
            return None;
        }
        let mut command = self.native.as_ref()?.command(&Order { tests, ..*order })?;
        secrets.redact(&mut command);
        Some(command)
    }

    /// The cluster that runs this suite in the environment `host`.
    ///
    /// # Errors
    ///
    /// If the flags are invalid, or this computer cannot run programs.
    pub fn cluster(
        mut self,
        host: &HostEnvironment,
        flags: Flags,
    ) -> Result<Arc<Cluster>, Diagnostic> {
        let mut machine = MachineConfig {
            mounts: host.mounts(),
            directories: DIRECTORIES.map(str::to_owned).into(),
            files: std::mem::take(&mut self.files),
            children_may_crash: true,
            ..MachineConfig::client(NAME, 0, 0)
        };
        if self.web_races {
            web::install(&mut machine);
        }
        let variables = services::variables(&self.services, &host.variables);
        for launch in &mut self.launches {
            let program = Arc::make_mut(&mut launch.program);
            program.command.environment.extend(variables.clone());
            if self.web_races {
                web::enable(program);
            }
        }
        let mut config = with_services(machine, &self.services, host, &flags)?;
        let mut secrets = host.secrets();
        secrets.extend(&config.secrets);
        secrets.exempt(&declared_names::of_project(host.directory.as_ref()));
        // The name of a package precedes the names of its tests.
        for launch in &self.launches {
            secrets.exempt(&launch.prefix);
        }
        config.hide(secrets);
        config.load.races =
            self.web_races.then_some(RaceSettings { dump: None, mixes_with_faults: false });
        config.command = Some(self.command);
        config.services = self.services.iter().map(|source| conceal(&source.to_string())).collect();
        config.faults.kinds = vec![FaultKind::Delay];
        config.faults.max_delay = self.max_delay;
        config.faults.hostility = self.hostility;
        config.host.shared.extend(host.overlays.iter().cloned());
        config.load.warmup = Span::ZERO;
        config.load.time_of_day = TIME_OF_DAY;
        config.load.is_self_paced = true;
        config.load.drain_timeout = Some(self.within);
        config.load.lists_tests =
            self.launches.iter().all(|launch| launch.reporting != Reporting::Unknown);
        config.load.boots_clients = config.load.lists_tests;
        config.load.boots_runner =
            self.launches.first().is_some_and(|first| first.reporting == Reporting::Plugin);
        config.load.has_python_runner = self.native.as_ref().is_some_and(NativeRunner::is_python);
        config.load.has_node_runner = matches!(self.native, Some(NativeRunner::Node(_)));
        config.load.bypasses_libc = matches!(self.native, Some(NativeRunner::Go(_)));
        config.date = Some(Date::try_from(USUAL_DAY.to_owned()).expect("a valid day"));
        if let Some(days) = &self.valid_days {
            config.date = config.date.max(Some(*days.start()));
            config.load.last_day = Some(*days.end());
        }
        config.load.inherited_variables = host.variables.keys().cloned().collect();
        config.load.reordering =
            self.native.as_ref().map(NativeRunner::reordering).unwrap_or_default();

        // Lengths decide the layout of a program's memory. A hash would give a weak password away.
        let lengths = host.variables.iter().map(|(name, value)| format!("{name}[{}]", value.len()));
        config.sources.push(("variables".to_owned(), Vec::from_iter(lengths).join(" ")));

        // A cached boot has the memory of its programs, and so their environment.
        let flags = Flags { caches_boots: false, ..flags };
        let config = config.finish(flags, host.directory.as_ref())?;
        let mut cluster = Cluster::new(Arc::clone(&config), protosim_search::table());
        if config.load.lists_tests {
            cluster.take_inventory = Some(self.take_inventory);
        }
        cluster.workloads.push(Arc::new(Suite {
            config,
            launches: self.launches,
            targeting: None,
            may_start_early: false,
        }));
        Ok(Arc::new(cluster))
    }
}

/// The configuration with the `client`, and with the servers that it waits for.
fn with_services(
    mut client: MachineConfig,
    sources: &[ServiceSource],
    host: &HostEnvironment,
    flags: &Flags,
) -> Result<Config, Diagnostic> {
    if sources.is_empty() {
        return Ok(Config::new(REMEDIES, vec![client], TIMEOUT));
    }
    let Config { machines, names, recovery, host: options, sources, secrets, .. } =
        services::servers(sources, &host.variables, host.directory.as_ref(), flags)?;
    client.after = NodeIndex::first(names.servers).collect();
    // The services are not under test, so no survey needs to look at them.
    let servers = machines
        .into_iter()
        .map(|server| MachineConfig { faults: Vec::new(), ..Arc::unwrap_or_clone(server) });
    let all = servers.chain([client]).collect();
    let mut config = Config { recovery, sources, secrets, ..Config::new(REMEDIES, all, TIMEOUT) };
    let is_overlaid =
        |path: &String| host.overlays.iter().any(|outer| Path::new(path).starts_with(outer));
    config.host.shared.extend(options.shared.into_iter().filter(|path| !is_overlaid(path)));
    Ok(config)
}
