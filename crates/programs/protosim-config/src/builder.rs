//! Builds the machines of a file, for one choice of its parameters.
//!
//! The servers come first (`servers.rs`). Each workload then adds its clients (`clients.rs`) and
//! describes its load. The settings that depend on all machines come last.
//!
//! The file is `protosim.toml`, and the `Manifest` is its parsed form. A machine's *position* is
//! its index in the cluster, and its *scope* has the placeholders, variables and files with which
//! its commands are resolved.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;

use protosim_cluster::config::{Config, Date, FaultMix, Load, MachineConfig, Remedies, address};
use protosim_cluster::scenario::Settings;
use protosim_engine::engine::Span;
use regex::Regex;

use crate::container::Definition;
use crate::file::Manifest;
use crate::host::HostEnvironment;
use crate::layout::{self, Server};
use crate::lookup::{Environment, Lookup, add_modules};
use crate::mock::{MockTable, tls};
use crate::placeholders::Values;
use crate::scope::Scope;
use crate::secrets::Finder;
use crate::value::{Result, Table, Text, duration, without_effect};
use crate::volumes;
use crate::workload::WorkloadSettings;

const DEFAULT_TIMEOUT: Span = Span::from_secs(1);

/// How long a container may need to start, on top of what its health check allows.
const CONTAINER_START: Span = Span::from_secs(90);

/// The keys that errors recommend when an option asks for other numbers of machines.
const REMEDIES: Remedies = Remedies {
    server_count: "`count` in protosim.toml",
    client_count: "`clients` in protosim.toml",
    has_command_line: true,
};

/// A cluster under construction.
#[derive(Debug)]
pub struct Builder<'a> {
    /// The placeholders that all machines have.
    pub values: Values,
    /// The paths and contents of files for all machines without an image.
    pub common_files: Vec<(String, String)>,
    /// A directory of the `common_files`, in which Python and Node.js must find modules.
    pub module_directory: Option<&'static str>,
    /// The machines so far: all servers, and then the clients.
    pub machines: Vec<MachineConfig>,
    /// The load of the workloads so far.
    pub load: Load,
    /// How long the system takes to notice a failure. Most defaults scale with it.
    pub timeout: Span,
    /// The fault mix that the file has chosen, or else the default of its workloads.
    pub mix: FaultMix,
    /// Whether a workload rules out runs that begin before the programs have started.
    pub needs_full_boot: bool,
    pub(crate) manifest: &'a Manifest,
    pub(crate) servers: Vec<Server<'a>>,
    /// Finds programs on the host, and collects the directories that machines must see.
    lookup: Rc<RefCell<Lookup>>,
    /// Collects the secrets in the settings of all machines.
    secrets: Rc<RefCell<Finder>>,
}

/// A file with one value for each of its parameters.
pub(crate) struct Resolved {
    pub(crate) config: Config,
    pub(crate) workloads: Vec<Box<dyn WorkloadSettings>>,
}

/// What distinguishes the scope of one machine.
pub(crate) struct Identity<'a> {
    pub(crate) name: &'a str,
    /// The machine's index in the cluster.
    pub(crate) position: u8,
    /// The machine's index in its group, or among the clients of its workload.
    pub(crate) index: u8,
    pub(crate) environment: &'a Table,
    pub(crate) files: &'a Table,
    pub(crate) container: Option<&'a Definition>,
}

/// Builds the cluster of a file in `directory`. Parameters that `settings` lacks have their first
/// value.
pub(crate) fn build(
    manifest: &Manifest,
    directory: &Path,
    settings: &Settings,
) -> Result<Resolved> {
    let mut builder = Builder::new(manifest, directory, settings)?;
    for entry in &manifest.workloads {
        entry.table.prepare(&mut builder, &entry.clients)?;
    }
    builder.add_servers()?;
    builder.set_timing()?;
    let mut workloads = Vec::new();
    for entry in &manifest.workloads {
        workloads.push(entry.table.resolve(&mut builder, &entry.clients)?);
    }
    Ok(Resolved { config: builder.finish(directory)?, workloads })
}

impl<'a> Builder<'a> {
    fn new(manifest: &'a Manifest, directory: &Path, settings: &Settings) -> Result<Self> {
        let servers = layout::servers(manifest)?;
        let mut values = layout::common_values(manifest, &servers, directory)?;
        values.extend(settings.clone());

        let mut lookup = Lookup::new(directory);
        lookup.show_link_targets();
        for text in &manifest.visible {
            text.locate(lookup.show(&text.fill(&values)?))?;
        }
        for text in &manifest.path {
            text.locate(lookup.search(&text.fill(&values)?))?;
        }

        let mut tables = manifest.workloads.iter().map(|entry| &entry.table);
        let is_application = !servers.is_empty()
            && !manifest.workloads.is_empty()
            && tables.all(|table| table.tests_application());
        let default_mix = if is_application { FaultMix::Application } else { FaultMix::Database };
        let timeout = duration(manifest.timeout.as_ref(), DEFAULT_TIMEOUT)?;
        let secrets = find_secrets(manifest, directory, &values);
        Ok(Self {
            values,
            common_files: Vec::new(),
            module_directory: None,
            machines: Vec::new(),
            load: Load::new(count(servers.len()), timeout),
            timeout,
            mix: manifest.faults.mix(default_mix),
            needs_full_boot: false,
            manifest,
            servers,
            lookup: Rc::new(RefCell::new(lookup)),
            secrets: Rc::new(RefCell::new(secrets)),
        })
    }

    fn finish(mut self, directory: &Path) -> Result<Config> {
        // A workload may have given the servers a grace period.
        for (server, machine) in self.servers.iter().zip(&self.machines) {
            if machine.grace.is_none() {
                without_effect("overlap", server.table.overlap.as_ref(), "there is no `grace`")?;
            }
        }
        volumes::connect(&mut self.machines);
        if self.mocks().next().is_some() {
            self.machines.iter_mut().for_each(tls::trust);
        }
        // One workload cannot tell when the others are idle.
        if self.workload_count() > 1 {
            self.load.idle_requests = None;
        }

        let secrets = self.secrets.take().finish_cluster(directory, &self.machines);
        let mut config = Config::new(REMEDIES, std::mem::take(&mut self.machines), self.timeout);
        config.hide(secrets);
        config.load = self.load.clone();
        config.recovery = duration(self.manifest.recovery.as_ref(), default_recovery(&config))?;
        // All clients share one deadline. A short `within` of one workload must not cut off the open
        // requests of another.
        if config.load.has_requests() {
            config.load.drain_timeout = Some(config.drain_timeout().max(config.recovery_timeout()));
        }
        if let Some(text) = &self.manifest.date {
            let date = Date::try_from(text.fill(&self.values)?);
            config.date = Some(date.or_else(|error| text.refuse(error))?);
        }
        config.faults = self.faults(&config)?;
        config.health = self.manifest.properties.enabled(self.mix);
        config.dns = self.dns(&config)?;
        for mock in self.mocks() {
            mock.check_upstream(&config)?;
        }

        config.host.shared = self.lookup.borrow().visible();
        let containers = self.manifest.machines.values().flat_map(|group| &group.container);
        let bound = containers.flat_map(volumes::bound_paths);
        config.host.shared.extend(bound.filter(|path| !Path::new(path).starts_with(directory)));
        Ok(config)
    }

    fn mocks(&self) -> impl Iterator<Item = &MockTable> {
        self.manifest.machines.values().filter_map(|group| Some(group.mock.as_ref()?.get_ref()))
    }

    /// Whether the file names faults, instead of leaving them to the defaults.
    pub fn has_explicit_faults(&self) -> bool {
        self.manifest.faults.is_explicit()
    }

    /// The number of tables in `[workload]`.
    pub const fn workload_count(&self) -> usize {
        self.manifest.workloads.len()
    }

    /// The number of servers. They have the first positions.
    pub fn server_count(&self) -> u8 {
        count(self.servers.len())
    }

    pub(crate) fn machine_count(&self) -> u8 {
        count(self.machines.len())
    }

    /// The positions of the servers that `words` name. Each word is a group or a single server.
    pub fn select(&self, words: &[Text]) -> Result<Vec<u8>> {
        let mut positions = Vec::new();
        for word in words {
            let named = self.find(word.get_ref());
            if named.is_empty() {
                let groups: Vec<&str> =
                    self.manifest.machines.keys().map(|name| name.get_ref().as_str()).collect();
                return word
                    .refuse(format!("no such machines. The file has: {}", groups.join(", ")));
            }
            positions.extend(named);
        }
        Ok(positions)
    }

    /// The positions of the servers of a group, or of the server with this name.
    pub fn find(&self, name: &str) -> Vec<u8> {
        let named = (0..)
            .zip(&self.servers)
            .filter(|(_, server)| server.group.get_ref() == name || server.name == name);
        named.map(|(position, _)| position).collect()
    }

    pub(crate) fn scope(&self, machine: &Identity<'_>) -> Result<Scope> {
        let mut values = self.values.clone();
        values.insert("name".to_owned(), machine.name.to_owned());
        values.insert("index".to_owned(), machine.index.to_string());
        values.insert("address".to_owned(), address(machine.position).to_string());

        // An image brings its own environment and files.
        let mut environment = Environment::new();
        let mut files = Vec::new();
        if machine.container.is_none() {
            environment = Lookup::environment();
            files.clone_from(&self.common_files);
        }
        for (name, value) in self.manifest.environment.iter().chain(machine.environment) {
            let value = value.fill(&values)?;
            self.secrets.borrow_mut().scan_variable(name.get_ref(), &value);
            environment.insert(name.get_ref().clone(), value);
        }
        if machine.container.is_none() {
            self.lookup.borrow_mut().show_modules(&environment);
            if let Some(directory) = self.module_directory {
                add_modules(&mut environment, directory);
            }
        }
        for (path, contents) in machine.files {
            let path = Path::new("/data").join(path.fill(&values)?);
            let contents = contents.fill(&values)?;
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            self.secrets.borrow_mut().scan_file(&name, &contents);
            files.push((path.display().to_string(), contents));
        }

        if self.mocks().next().is_some() {
            let image = machine.container.map(|definition| definition.base(&Environment::new()));
            tls::add_variables(&mut environment, &image.unwrap_or_default().environment);
        }

        let base = machine.container.map(|definition| definition.base(&environment));
        Ok(Scope {
            values,
            environment,
            base,
            directory: None,
            files,
            lookup: Rc::clone(&self.lookup),
            secrets: Rc::clone(&self.secrets),
        })
    }

    /// The patterns that a machine must not log: those for all machines, and its `own`.
    pub(crate) fn forbidden(&self, scope: &Scope, own: &[Text]) -> Result<Vec<Regex>> {
        self.manifest.forbid.iter().chain(own).map(|text| text.pattern(&scope.values)).collect()
    }
}

/// Begins with the secrets of the Compose services and of the parameters, whose `values` are given.
fn find_secrets(manifest: &Manifest, directory: &Path, values: &Values) -> Finder {
    let mut finder = Finder::new(&HostEnvironment::inherited_variables());
    // The inputs come first, so that a password in a URL is named after its own variable.
    for (_, definition) in manifest.containers() {
        let is_written = |name: &str| manifest.compose_variables.contains_key(name);
        finder.add_inputs(&definition.service, is_written);
    }
    for (_, definition) in manifest.containers() {
        finder.scan_service(&definition.service);
    }
    for (name, value) in values.iter().filter(|(name, _)| manifest.parameters.contains_key(*name)) {
        finder.scan_parameter(name, value);
    }
    finder.scan_env_file(directory);
    finder
}

/// A recovery may have to wait for the end of a grace period, and then for a container's start.
fn default_recovery(config: &Config) -> Span {
    let grace = config.machines.iter().filter_map(|machine| machine.grace).max();
    let containers = config.machines.iter().filter_map(|machine| machine.container.as_ref());
    let start = containers.map(|container| container.health.limit.plus(CONTAINER_START)).max();
    config.recovery.plus(grace.unwrap_or_default()).plus(start.unwrap_or_default())
}

fn count(machines: usize) -> u8 {
    u8::try_from(machines).expect("a cluster has few machines")
}
