//! The cluster that the options of `protosim maelstrom` describe, and its workload.
//!
//! This takes the place of `protosim.toml`. One value is both the workload and the nemesis. Only
//! the nodes run programs, each with a `Relay` between its standard streams and the network.
//! Clients and Maelstrom's services, such as `lin-kv`, are simulator code.

use std::path::Path;
use std::sync::Arc;

use protosim_cluster::Cluster;
use protosim_cluster::config::{
    Config, FaultKind, Flags, Load, MachineConfig, Program, Readiness, Remedies,
};
use protosim_cluster::history::{History, Operation};
use protosim_cluster::machine::{Agent, ClientSettings, Counters};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::search::{Searches, Share};
use protosim_cluster::workload::{Coordinator, Workload};
use protosim_config::{Lookup, interpreter};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::run::Outcome;
use protosim_kernel::Packet;

use super::call::Call;
use super::client::Client;
use super::options::{SERVICES, Test, WorkloadName};
use super::relay::Relay;
use super::services::Services;
use super::statistics::Statistics;
use super::{message, nemesis, oracle};
use crate::shared::final_requests::FinalRequests;

const NAME: &str = "maelstrom";

const REMEDIES: Remedies = Remedies {
    server_count: "--node-count",
    client_count: "--concurrency",
    has_command_line: true,
};

/// The workload of a test for Maelstrom.
#[derive(Debug)]
pub struct Maelstrom {
    test: Arc<Test>,
    config: Arc<Config>,
    statistics: Statistics,
}

impl Maelstrom {
    /// The nodes, a machine for the services, and the clients. `words` have described `test`.
    ///
    /// # Errors
    ///
    /// If the program of the nodes cannot run.
    pub fn new(test: Test, words: &[String], flags: Flags) -> Result<Arc<Self>, Diagnostic> {
        let directory = std::env::current_dir().map_err(|error| error.to_string())?;
        let mut lookup = Lookup::new(&directory);
        let run = vec![Arc::new(program(&test, &mut lookup)?)];
        let handshake = Some("it has not flushed a reply to `init`, or to `topology`");
        let node = |name: &String| MachineConfig {
            run: run.clone(),
            ready: Readiness { handshake, ..Readiness::default() },
            may_panic: true,
            ..MachineConfig::server(name, "node")
        };
        let services =
            MachineConfig { is_reliable: true, ..MachineConfig::server(SERVICES, SERVICES) };
        let clients = (0..test.clients)
            .map(|index| MachineConfig::client(NAME, index, test.node_count() + 1));
        let machines = test.nodes.iter().map(node).chain([services]).chain(clients).collect();

        let mut config = Config::new(REMEDIES, machines, Span::from_secs(1));
        config.load = Load {
            servers: (0..test.node_count()).collect(),
            requesting_clients: test.clients,
            requests: test.requests,
            latency_percent: nemesis::client_latency_percent(&test),
            duration: test.options.time_limit,
            settle: test.settle(),
            request_timeout: test.request_timeout(),
            ..Load::default()
        };
        // The final requests follow each other, and each may take many round trips.
        config.recovery = Span::from_secs(30).plus(test.latency().times(600));
        // `--nemesis` chooses the faults, and none of them has to hit: a node that needs no peers is
        // a correct answer to a partition.
        config.faults.kinds.clear();
        config.host.shared = lookup.visible();
        config.sources.push(("the options".to_owned(), words.join(" ")));

        let program = test.options.bin.canonicalize().map_err(|error| error.to_string())?;
        let config = config.finish(flags, program.parent().unwrap_or(&program))?;
        Ok(Arc::new(Self { test: Arc::new(test), config, statistics: Statistics::default() }))
    }

    /// The cluster with this workload, and with the oracles of Maelstrom.
    #[must_use]
    pub fn cluster(self: Arc<Self>) -> Arc<Cluster> {
        let oracles = oracle::all(&self.test);
        let search = nemesis::NemesisSearch { test: Arc::clone(&self.test) };
        let searches = Searches::default().with(search, Share::Any);
        let mut cluster = Cluster::new(Arc::clone(&self.config), searches);
        cluster.workloads.push(self);
        cluster.oracles = oracles;
        Arc::new(cluster)
    }

    /// What all runs that have passed have cost, as labels and values.
    #[must_use]
    pub fn statistics(&self) -> Vec<(&'static str, String)> {
        self.statistics.lines()
    }
}

impl Workload for Maelstrom {
    fn name(&self) -> &'static str {
        NAME
    }

    fn may_explore(&self, config: &Config, _: FaultKind, node: NodeIndex) -> bool {
        !config.machines[node.index()].is_reliable
    }

    fn restart_advice(&self) -> Option<&'static str> {
        (self.test.options.workload == WorkloadName::Broadcast).then_some(
            "As in Maelstrom, a node that was killed gets no second `topology` message. It must \
             save its neighbors in a file, or use the `node_ids` of `init`.",
        )
    }

    fn coordinator(self: Arc<Self>, _: &Scenario) -> Box<dyn Coordinator> {
        Box::new(FinalRequests::new(&self.config, Some(self.config.recovery_timeout())))
    }

    fn client(self: Arc<Self>, index: u8, settings: ClientSettings) -> Option<Box<dyn Agent>> {
        Some(Box::new(Client::new(&self.test, index, settings)))
    }

    fn sidecar(self: Arc<Self>, node: NodeIndex) -> Option<Box<dyn Agent>> {
        if node.number() < self.test.node_count() {
            return Some(Box::new(Relay::new(&self.test)));
        }
        Some(Box::new(Services::new(&self.test)))
    }

    fn summary(&self, _: &Outcome) -> Vec<(&'static str, String)> {
        [vec![("workload", oracle::guarantee(&self.test))], self.statistics()].concat()
    }

    fn parse(&self, text: &str) -> Result<Operation, String> {
        Ok(Call::parse(text, self.test.options.workload)?.operation())
    }

    fn describe(&self, packet: &Packet) -> Option<String> {
        message::text(packet, &self.test)
    }

    fn record(&self, outcome: &Outcome, history: &History, counters: &Counters) {
        self.statistics.record(outcome, &history.entries, counters);
    }
}

/// The node's executable. It can read its interpreter, and the files that it is given.
fn program(test: &Test, lookup: &mut Lookup) -> Result<Program, Diagnostic> {
    let options = &test.options;
    let unreadable = |error| format!("--bin: cannot read {}: {error}", options.bin.display());
    let program = options.bin.canonicalize().map_err(unreadable)?;
    if let Some(interpreter) = interpreter(&program) {
        let message = format!("--bin: {} needs `{interpreter}`", program.display());
        let missing = |_| Diagnostic::new(message).hint("install it");
        lookup.command(&interpreter, |_| false).map_err(missing)?;
    }

    let paths = options.arguments.iter().map(Path::new);
    for path in paths.filter(|path| path.is_absolute() && path.is_file()).flat_map(Path::parent) {
        lookup.show(&path.to_string_lossy())?;
    }
    for directory in &options.visible {
        lookup.show(directory).map_err(|error| error.of_option("--visible"))?;
    }

    let program = program.to_string_lossy();
    let words = std::iter::once(&*program).chain(options.arguments.iter().map(String::as_str));
    let text = shlex::try_join(words).map_err(|error| error.to_string())?;
    // Maelstrom passes on only what a node has flushed.
    let mut environment = Lookup::environment();
    environment.remove("PYTHONUNBUFFERED");
    lookup.program(&text, environment, |_| false).map_err(|error| error.of_option("--bin"))
}
