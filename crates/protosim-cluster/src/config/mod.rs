//! The machines of a cluster and the timeouts of its test, checked and complete.

mod container;
mod dns;
mod fault_kind;
mod focus;
mod lookup;
mod machine;
mod store;

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use protosim_engine::engine::{NodeIndex, NodeSet, Span};
use protosim_engine::names::NodeNames;
use protosim_engine::run::intern;
use protosim_engine::scenario::Profile;
use protosim_harness::search::artefacts::OUTPUT_TAG;
use protosim_linux::{BootCache, Coverage, Host, Options, Pattern};

pub(crate) use self::container::Health;
pub use self::container::{Container, TestRole};
pub use self::dns::Dns;
pub use self::fault_kind::FaultKind;
pub use self::focus::patterns;
pub(crate) use self::lookup::interpreter;
pub use self::lookup::{Environment, Lookup};
pub use self::machine::{Check, Holds, MachineConfig, Program, Readiness, address};
pub(crate) use self::machine::{HISTORY_FILE, JOB_ID};
pub use self::store::Store;
pub(crate) use self::store::{Durability, SERVER, SHELL, Transport};
pub use protosim_diagnostic::Diagnostic as ConfigError;

/// The most machines of a cluster, including those of clients.
pub const MACHINES_MAX: u8 = protosim_engine::names::MACHINE_COUNT_MAX;

/// The canonical word for any machine of a kind is this, followed by the kind.
pub(crate) const KIND: &str = "kind:";

/// The canonical word for all servers that clients call.
pub(crate) const NODES: &str = "nodes";

/// A cluster without its workload and its oracles.
#[derive(Debug)]
pub struct Config {
    /// What has described it.
    pub origin: Origin,
    /// The servers in order, and then the clients.
    pub machines: Vec<Arc<MachineConfig>>,
    /// The number of servers and clients, and their names in scenarios.
    pub names: NodeNames,
    /// The amount and the timing of the clients' work.
    pub load: Load,
    /// The commands and the dump of a store that is its own model.
    pub store: Option<Arc<Store>>,
    /// Without it, `/etc/hosts` has all machines, and the name server has no faults.
    pub dns: Option<Dns>,
    /// How long the system takes to suspect a machine. Faults and runs scale with it.
    pub timeout: Span,
    /// How long the system may take to become ready, or to answer, when there are no faults.
    pub recovery: Span,
    /// The faults of the network that seeds may draw. Each machine has its own list of the others.
    pub faults: Vec<FaultKind>,
    /// The code that most seeds strike, with stalls and with stops. Empty if there is no focus.
    pub focus: Vec<Pattern>,
    /// Whether most seeds draw the faults of operations, such as deploys and long outages.
    pub is_application: bool,
    /// The share of seeds that begin before the programs start, in parts per million.
    pub boot_ppm: u32,
    /// Whether seeds may split the segments of TCP, so that a read returns a part of a write.
    pub splits: bool,
    /// Whether seeds may set the wall clock of one server wrong by up to a day.
    pub wrong_clocks: bool,
    /// The profile of runs for which the command line names none.
    pub profile: Profile,
    /// What machines see of the real computer.
    pub host: Options,
    /// The settings of the command line.
    pub flags: Flags,
    /// What runs depend on besides their programs, as names and values for a failure's record.
    pub sources: Vec<(String, String)>,
}

/// The ways to describe a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// `protosim.toml`.
    File,
    /// The options of `protosim maelstrom`.
    Maelstrom,
    /// A test in Rust.
    Rust,
}

/// The settings of the command line.
#[derive(Clone, Debug)]
pub struct Flags {
    /// Values that replace those of the file's parameters.
    pub parameters: Vec<(String, String)>,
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
    /// The most runs at a time.
    pub jobs: usize,
    /// The real time that a boot or a run may take.
    pub run_limit: Span,
}

impl Default for Flags {
    fn default() -> Self {
        Self {
            parameters: Vec::new(),
            faults: Vec::new(),
            focus: Vec::new(),
            coverage: None,
            outputs: Vec::new(),
            is_cold: false,
            caches_boots: false,
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            run_limit: Span::from_secs(300),
        }
    }
}

/// The amount and the timing of the clients' work.
#[derive(Clone, Debug, Default)]
pub struct Load {
    /// The servers to which clients are sent. Empty if they find one themselves.
    pub servers: Vec<u8>,
    /// Whether the simulator gives clients their requests.
    pub has_requests: bool,
    /// Whether some of these are administrative commands or scripts.
    pub has_admin: bool,
    /// The most requests of a drawn run.
    pub requests: u32,
    /// The sizes of values in bytes, of which each seed draws one.
    pub sizes: Vec<u32>,
    /// The latency of links between clients and servers, in percent of that of other links.
    pub latency_percent: Option<u32>,
    /// The longest phase of faults in a drawn run.
    pub duration: Span,
    /// How long the cluster runs with its clients before the snapshot.
    pub warmup: Span,
    /// How long the cluster runs without faults and requests before the final reads and checks.
    pub settle: Span,
    /// How long a client may take to report an outcome.
    pub give_up: Span,
    /// How long jobs may take without faults. Zero if the workload has none.
    pub within: Span,
    /// How long a suite or the commands of a test template may take after the faults.
    pub suite_limit: Span,
}

impl Load {
    pub(crate) const fn has_jobs(&self) -> bool {
        !self.within.is_zero()
    }
}

impl Config {
    /// These machines with the default settings, which scale with `timeout`.
    ///
    /// # Panics
    ///
    /// If there are more than 255 machines.
    #[must_use]
    pub fn new(origin: Origin, machines: Vec<MachineConfig>, timeout: Span) -> Self {
        let names = names(&machines);
        let load = Load {
            servers: (0..names.servers).collect(),
            requests: 100,
            duration: timeout.times(10),
            warmup: timeout,
            give_up: timeout.times(10),
            ..Load::default()
        };
        Self {
            origin,
            machines: machines.into_iter().map(Arc::new).collect(),
            names,
            load,
            store: None,
            dns: None,
            timeout,
            recovery: timeout.times(30).max(Span::from_secs(30)),
            faults: FaultKind::ALL.into(),
            // Each of these runs may cost as much as twenty others.
            boot_ppm: 25_000,
            focus: Vec::new(),
            is_application: false,
            splits: false,
            wrong_clocks: false,
            profile: Profile::Swarm,
            host: Options::default(),
            flags: Flags::default(),
            sources: Vec::new(),
        }
    }

    /// Applies the command line, and notes the names in the `directory` of the test.
    ///
    /// # Errors
    ///
    /// If the focus is invalid, or this computer cannot run programs.
    pub fn finish(mut self, flags: Flags, directory: &Path) -> Result<Arc<Self>, ConfigError> {
        let lists = self.machines.iter_mut().map(|machine| &mut Arc::make_mut(machine).faults);
        for faults in lists.chain([&mut self.faults]) {
            faults.retain(|kind| flags.faults.is_empty() || flags.faults.contains(kind));
        }
        if !flags.focus.is_empty() {
            let lists = flags.focus.iter().map(|word| patterns(word, directory));
            self.focus = lists.collect::<Result<Vec<_>, _>>()?.concat();
        }
        self.host.coverage.clone_from(&flags.coverage);
        self.host.unlisted = flags.outputs.iter().flat_map(std::path::absolute).collect();
        self.host.unlisted_tag = Some(OUTPUT_TAG);
        self.host.boot_cache = flags.caches_boots.then(|| BootCache {
            directory: protosim_containers::cache_directory().join("boots"),
            slow: Duration::from_secs(1),
        });
        // A slow computer would take long computations for spin loops.
        let share = Duration::from_nanos(flags.run_limit.as_ns() / 15);
        self.host.compute_limit = self.host.compute_limit.max(share);
        Host::new(self.host.clone()).map_err(|error| error.to_string())?;
        let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
        let entries = entries.filter(|entry| self.host.lists(&entry.path()));
        let mut names: Vec<_> = entries.map(|it| it.file_name().display().to_string()).collect();
        names.sort();
        self.sources.push(("its directory".to_owned(), names.join(" ")));
        Ok(Arc::new(Self { flags, ..self }))
    }

    pub(crate) fn servers(&self) -> &[Arc<MachineConfig>] {
        &self.machines[..self.names.servers.into()]
    }

    /// The machines that must each be able to do jobs alone.
    pub(crate) fn workers(&self) -> NodeSet {
        let all = (0..).map(NodeIndex::new).zip(&self.machines);
        all.filter(|(_, machine)| machine.is_worker).map(|(node, _)| node).collect()
    }

    /// The client that runs a test suite, if there is one.
    pub(crate) fn suite(&self) -> Option<NodeIndex> {
        self.machines.last()?.runs_suite.then(|| NodeIndex::new(self.names.servers))
    }

    pub(crate) fn has_test_templates(&self) -> bool {
        self.machines.iter().any(|machine| !machine.test_commands.is_empty())
    }

    /// How long anything may take after the faults. An application may back off for minutes.
    pub(crate) fn patience(&self) -> Span {
        self.recovery.max(self.load.within)
    }

    /// The server that gets the commands of a [`Store`]. The other servers of the load follow it.
    pub(crate) fn target(&self) -> NodeIndex {
        NodeIndex::new(self.load.servers[0])
    }

    /// How long a stop of that server usually delays the later commands.
    pub(crate) const fn pause(&self) -> Span {
        self.load.settle.plus(self.timeout)
    }

    /// The host name of the machine at this position.
    pub(crate) fn name(&self, position: u8) -> &str {
        &self.machines[usize::from(position)].name
    }

    /// The host names of all machines, each followed by its aliases.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = (&str, Ipv4Addr)> {
        (0..).zip(&self.machines).flat_map(|(position, machine)| {
            let names = std::iter::once(&machine.name).chain(&machine.aliases);
            names.map(move |name| (&**name, address(position)))
        })
    }

    /// Whether the programs of `node` must run so that all setup steps can.
    pub(crate) fn serves_setup(&self, node: NodeIndex) -> bool {
        (0..).map(NodeIndex::new).zip(&self.machines).any(|(other, machine)| {
            machine.after.contains(&node) && (!machine.setup.is_empty() || self.serves_setup(other))
        })
    }
}

/// The words for these machines. The engine copies them freely, so they stay in memory.
fn names(machines: &[MachineConfig]) -> NodeNames {
    let servers: Vec<_> = machines.iter().filter(|machine| !machine.is_client).collect();
    let (mut roles, mut aliases) = (vec!["leader", "follower", NODES], Vec::new());
    for (number, server) in servers.iter().enumerate() {
        aliases.push((intern(&format!("r{number}")), intern(&server.name)));
    }
    for server in servers.iter().filter(|server| server.kind != server.name) {
        let word = intern(&format!("{KIND}{}", server.kind));
        if !roles.contains(&word) {
            roles.push(word);
            aliases.push((word, &word[KIND.len()..]));
        }
    }
    aliases.extend([("replica", "any-server"), ("replicas", "all-servers")]);
    if servers.iter().all(|server| server.leader.is_none()) {
        aliases.push(("leader", "last-responder"));
    }
    let count = |count: usize| u8::try_from(count).expect("a cluster has few machines");
    let (servers, clients) = (count(servers.len()), count(machines.len() - servers.len()));
    NodeNames { servers, clients, roles: roles.leak(), aliases: aliases.leak() }
}
