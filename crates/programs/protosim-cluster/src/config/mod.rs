//! The machines of a cluster and the timeouts of its test, checked and complete.
//!
//! Each front end (`protosim.toml`, Maelstrom's options, a test in Rust) calls `Config::new`, sets
//! its fields, and ends with `Config::finish`. All runs then share the result.
//!
//! - `machine`, `container`: the programs of one machine; its settings if it runs an image.
//! - `faults`, `fault_kind`, `dns`: which faults seeds may draw, and how often.
//! - `focus`: parses the code at which the user wants faults aimed.
//! - `date`: the day of the boot.
//! - `health`: the built-in properties that a test can turn off.
//! - `load`: how much work the clients do, and for how long.
//! - `secrets`: the values that reports must not show.

mod allowed;
mod container;
mod date;
mod dns;
mod fault_kind;
mod faults;
mod focus;
mod health;
mod load;
mod machine;
mod secrets;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, NodeSet, Span};
use protosim_engine::names::NodeNames;
use protosim_engine::run::intern;
use protosim_harness::search::artefacts::OUTPUT_TAG;
use protosim_linux::{BootCache, Coverage, Host, Options};

pub use self::container::{Container, Endpoint, Health};
pub use self::date::{Date, tomorrow};
pub use self::dns::Dns;
pub use self::fault_kind::FaultKind;
pub use self::faults::{FaultMix, Faults, Hostility};
pub use self::focus::patterns;
pub use self::health::HealthProperty;
pub use self::load::{Background, IdleRequests, Load, RaceSettings, Reordering};
pub use self::machine::{
    Check, HISTORY_FILE, Holds, InitSystem, MachineConfig, Program, Readiness, address,
};
pub use self::secrets::Secrets;
use crate::suite::TestProfile;
pub use protosim_containers::compose::Restart;

/// The maximum number of machines in a cluster, including those of clients.
pub const MACHINES_MAX: u8 = protosim_engine::names::MACHINE_COUNT_MAX;

/// This prefix and the name of a group form the selector for any machine of that group.
pub(crate) const GROUP_PREFIX: &str = "kind:";

/// The canonical word for all servers that clients call.
pub const NODES: &str = "nodes";

/// A cluster without its workload and its oracles.
#[derive(Debug)]
pub struct Config {
    /// How error messages refer to the user's settings.
    pub remedies: Remedies,
    /// The servers in order, and then the clients.
    pub machines: Vec<Arc<MachineConfig>>,
    /// The number of servers and clients, and their names in scenarios.
    pub names: NodeNames,
    /// The amount and the timing of the clients' work.
    pub load: Load,
    /// Without these DNS settings, `/etc/hosts` has all machines, and the name server has no
    /// faults.
    pub dns: Option<Dns>,
    /// How long the system takes to suspect a machine. Faults and runs scale with it.
    pub timeout: Span,
    /// How long the system may take to become ready, or to answer, when there are no faults.
    pub recovery: Span,
    /// The day of the boot, unless it is the default.
    pub date: Option<Date>,
    /// The faults that seeds draw.
    pub faults: Faults,
    /// The properties that auditors check.
    pub health: BTreeSet<HealthProperty>,
    /// What machines see of the real computer.
    pub host: Options,
    /// The settings of the command line.
    pub flags: Flags,
    /// What runs depend on besides their programs, as names and values for a failure's record.
    pub sources: Vec<(String, String)>,
    /// The command line under test, if the cluster was built from one instead of from a file.
    pub command: Option<String>,
    /// The servers that this command needs, as the user has named them.
    pub services: Vec<String>,
    /// The values that nothing may store. [`Config::hide`] sets them.
    pub secrets: Arc<Secrets>,
}

/// The advice in error messages, which depends on how the user has described the cluster.
#[derive(Clone, Copy, Debug)]
pub struct Remedies {
    /// The setting for the number of servers.
    pub server_count: &'static str,
    /// The setting for the number of clients.
    pub client_count: &'static str,
    /// Whether the user has a command line with `--logs` and `--strace`.
    pub has_command_line: bool,
}

/// The settings of the command line.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Flags {
    /// Values that replace those of the file's parameters.
    pub parameters: Vec<(String, String)>,
    /// The [`Config::sources`] of the failure that is replayed. Its images are used again.
    pub recorded: Vec<(String, String)>,
    /// If there are any, seeds draw only these of the cluster's faults.
    pub faults: Vec<FaultKind>,
    /// If there are any, these words replace the cluster's focus.
    pub focus: Vec<String>,
    /// Records the functions and lines that run.
    pub coverage: Option<Arc<Coverage>>,
    /// Paths that this command may create. Machines do not find them when they list a directory.
    pub outputs: Vec<PathBuf>,
    /// Whether each run boots the cluster again.
    pub is_cold: bool,
    /// Whether slow boots are kept in the user's cache directory.
    pub caches_boots: bool,
    /// Whether surveys and spin loops are. Unlike boots, they hold no memory of a program.
    pub caches_surveys: bool,
    /// Whether this process repeats the seeds of a sweep to check them. Its boots are cached
    /// separately, so that the two processes always compare the results of two real boots.
    pub is_cross_check: bool,
    /// The maximum number of parallel runs.
    pub jobs: usize,
    /// The real time that a boot or a run may take.
    pub run_limit: Span,
}

impl Default for Flags {
    fn default() -> Self {
        Self {
            parameters: Vec::new(),
            recorded: Vec::new(),
            faults: Vec::new(),
            focus: Vec::new(),
            coverage: None,
            outputs: Vec::new(),
            is_cold: false,
            caches_boots: false,
            caches_surveys: false,
            is_cross_check: false,
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            run_limit: Span::from_secs(300),
        }
    }
}

impl Config {
    /// Creates a configuration with the given machines and the default settings, which scale with
    /// `timeout`.
    ///
    /// # Panics
    ///
    /// If there are more than 255 machines.
    #[must_use]
    pub fn new(remedies: Remedies, machines: Vec<MachineConfig>, timeout: Span) -> Self {
        let names = names(&machines);
        Self {
            remedies,
            machines: machines.into_iter().map(Arc::new).collect(),
            names,
            load: Load::new(names.servers, timeout),
            dns: None,
            date: None,
            timeout,
            recovery: timeout.times(30).max(Span::from_secs(30)),
            faults: Faults::default(),
            health: BTreeSet::new(),
            host: Options::default(),
            flags: Flags::default(),
            sources: Vec::new(),
            command: None,
            services: Vec::new(),
            secrets: Arc::default(),
        }
    }

    /// Applies the command line, and adds the `directory` of the test to [`Self::sources`].
    ///
    /// # Errors
    ///
    /// If the focus is invalid, or this computer cannot run programs.
    pub fn finish(mut self, flags: Flags, directory: &Path) -> Result<Arc<Self>, Diagnostic> {
        let lists = self.machines.iter_mut().map(|machine| &mut Arc::make_mut(machine).faults);
        for faults in lists.chain([&mut self.faults.kinds]) {
            faults.retain(|kind| flags.faults.is_empty() || flags.faults.contains(kind));
        }
        if !flags.focus.is_empty() {
            let lists = flags.focus.iter().map(|word| patterns(word, directory));
            self.faults.focus = lists.collect::<Result<Vec<_>, _>>()?.concat();
        }

        // Programs see this path, so the same files give another run in another checkout.
        let mut path = directory.display().to_string();
        self.redact(&mut path);
        self.sources.push(("project directory".to_owned(), path));

        self.host.coverage.clone_from(&flags.coverage);
        self.host.unlisted = flags.outputs.iter().flat_map(std::path::absolute).collect();
        self.host.unlisted_tag = Some(OUTPUT_TAG);
        self.host.saves_starts = !flags.is_cold;
        self.host.files_limit =
            protosim_linux::files_limit(flags.jobs).map_err(|error| error.to_string())?;
        if flags.caches_boots && !self.has_transient_secret(&flags) {
            match protosim_containers::cache::open() {
                Ok(cache) => {
                    // Recording adds about a quarter to a boot, and playing it back takes a third.
                    // No report waits for the second process, so a short boot is not worth a copy.
                    let slow =
                        Duration::from_millis(if flags.is_cross_check { 1_000 } else { 300 });
                    self.host.boot_cache = Some(BootCache { directory: cache.join("boots"), slow });
                }
                Err(error) => tracing::debug!(%error, "boots are not cached"),
            }
        }
        // A slow computer would take long computations for spin loops.
        let share = Duration::from_nanos(flags.run_limit.as_ns() / 15);
        self.host.compute_limit = self.host.compute_limit.max(share);
        // Workers create their own hosts later, when an error could no longer be reported well.
        Host::new(self.host.clone()).map_err(|error| error.to_string())?;
        Ok(Arc::new(Self { flags, ..self }))
    }

    /// Sets the secrets of the cluster and of all its machines.
    pub fn hide(&mut self, secrets: Secrets) {
        self.secrets = Arc::new(secrets);
        for machine in &mut self.machines {
            Arc::make_mut(machine).secrets = Arc::clone(&self.secrets);
        }
    }

    /// Whether a secret comes from the environment or the command line, and so must stay out of the
    /// cache. All others are in the user's files already, and the cache is as private as those.
    pub(crate) fn has_transient_secret(&self, flags: &Flags) -> bool {
        let has_secret = |text: &str| self.secrets.redacted(text) != text;
        flags.parameters.iter().any(|(_, value)| has_secret(value))
            || std::env::vars_os().any(|(_, value)| has_secret(&value.to_string_lossy()))
    }

    /// Hides the secrets in a text that may be stored.
    pub fn redact(&self, text: &mut String) {
        self.secrets.redact(text);
    }

    /// The machines that are not clients.
    pub fn servers(&self) -> &[Arc<MachineConfig>] {
        &self.machines[..self.names.servers.into()]
    }

    /// Whether seeds aim at any server. If not, they only vary the timing of a suite, and the servers are
    /// merely the services of its command.
    pub const fn tests_servers(&self) -> bool {
        self.names.servers > 0 && (self.command.is_none() || self.load.races.is_some())
    }

    /// Whether some seeds break the connections of this test, so that it must run alone.
    pub const fn is_hostile_to(&self, test: &TestProfile) -> bool {
        self.faults.hostility.is_some() && test.messages > 0
    }

    /// The first machine that is no server. It runs the command of `protosim test`.
    pub const fn first_client(&self) -> NodeIndex {
        NodeIndex::new(self.names.servers)
    }

    /// The client machines of the workload with this name.
    pub fn clients_of(&self, workload: &str) -> NodeSet {
        let mut clients = NodeSet::EMPTY;
        for (node, machine) in (0..).map(NodeIndex::new).zip(&self.machines) {
            if machine.workload == Some(workload) {
                clients.insert(node);
            }
        }
        clients
    }

    /// How long anything may take after the faults. Background work may back off for minutes.
    pub fn recovery_timeout(&self) -> Span {
        match self.load.background {
            Some(background) => self.recovery.max(background.within),
            None => self.recovery,
        }
    }

    /// How long clients may go on after the faults.
    pub fn drain_timeout(&self) -> Span {
        self.load.drain_timeout.unwrap_or_else(|| self.recovery_timeout())
    }

    /// The host name of the machine at this position.
    pub fn name(&self, position: u8) -> &str {
        &self.machines[usize::from(position)].name
    }

    /// The host names of all machines, each followed by its aliases.
    pub fn hosts(&self) -> impl Iterator<Item = (&str, Ipv4Addr)> {
        (0..).zip(&self.machines).flat_map(|(position, machine)| {
            let names = std::iter::once(&machine.name).chain(&machine.aliases);
            names.map(move |name| (&**name, address(position)))
        })
    }

    /// Whether the programs of `node` must run so that all setup steps can.
    pub fn serves_setup(&self, node: NodeIndex) -> bool {
        (0..).map(NodeIndex::new).zip(&self.machines).any(|(other, machine)| {
            machine.after.contains(&node) && (!machine.setup.is_empty() || self.serves_setup(other))
        })
    }
}

/// The selectors for these machines. An alias pairs the engine's word, such as `r0`, with the
/// user's. The lists are leaked, because `NodeNames` is `Copy`.
fn names(machines: &[MachineConfig]) -> NodeNames {
    let servers: Vec<_> = machines.iter().filter(|machine| !machine.is_client()).collect();
    let mut roles = vec!["leader", "follower", NODES];
    let mut aliases = Vec::new();
    for (number, server) in servers.iter().enumerate() {
        aliases.push((intern(&format!("r{number}")), intern(&server.name)));
    }
    for server in servers.iter().filter(|server| server.group != server.name) {
        let word = intern(&format!("{GROUP_PREFIX}{}", server.group));
        if !roles.contains(&word) {
            roles.push(word);
            aliases.push((word, &word[GROUP_PREFIX.len()..]));
        }
    }
    aliases.extend([("replica", "any-server"), ("replicas", "all-servers")]);
    if servers.iter().all(|server| server.leader.is_none()) {
        aliases.push(("leader", "last-responder"));
    }
    let count = |count: usize| u8::try_from(count).expect("a cluster has few machines");
    NodeNames {
        servers: count(servers.len()),
        clients: count(machines.len() - servers.len()),
        roles: roles.leak(),
        aliases: aliases.leak(),
    }
}
