//! Builds the cluster of a test in Rust from its settings and executables, as `protosim-config` does
//! from a file.
//!
//! The setters of `Test` fill in a `Service`. When the test starts, `Service::cluster` validates
//! it, and creates a machine for each server and client. The *model* both draws the clients'
//! operations and judges their answers. A `Lookup` finds programs on the host, and notes which
//! directories the machines must see.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use protosim_cluster::config::{
    Config, FaultKind, FaultMix, Flags, MACHINES_MAX, MachineConfig, Program, Remedies, Restart,
};
use protosim_cluster::oracle::Oracle;
use protosim_cluster::{Cluster, Mark};
use protosim_config::Lookup;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Span;
use protosim_engine::scenario::Profile;
use protosim_workloads::model::{self, Mix, Model};

const REMEDIES: Remedies = Remedies {
    server_count: "`servers` in the test",
    client_count: "`clients` in the test",
    has_command_line: false,
};

/// Builds the model for these numbers of servers and clients.
pub(super) type NewModel = Box<dyn FnOnce(u8, u8) -> Arc<dyn Model>>;

/// A program to run as a server.
///
/// ```
/// # use protosim::service::{Executable, Machine};
/// fn server(me: Machine) -> Executable {
///     // In a test of its package, the path is `env!("CARGO_BIN_EXE_store")`.
///     Executable::new("target/debug/store").arg("--id").arg(me.number()).env("RUST_LOG", "info")
/// }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Executable {
    /// The program's name in reports, if not that of its file.
    pub(super) name: Option<&'static str>,
    words: Vec<String>,
    environment: Vec<(String, String)>,
}

impl Executable {
    /// The program at this path, or with this name in `PATH`. It starts in `/data`, which is empty
    /// at first.
    pub fn new(program: impl AsRef<Path>) -> Self {
        let words = vec![program.as_ref().display().to_string()];
        Self { name: None, words, environment: Vec::new() }
    }

    /// Appends an argument.
    pub fn arg(self, argument: impl ToString) -> Self {
        self.args([argument])
    }

    /// Appends several arguments.
    pub fn args(mut self, arguments: impl IntoIterator<Item: ToString>) -> Self {
        self.words.extend(arguments.into_iter().map(|argument| argument.to_string()));
        self
    }

    /// Sets a variable. The program inherits none from the test.
    pub fn env(mut self, name: &str, value: impl ToString) -> Self {
        self.environment.push((name.to_owned(), value.to_string()));
        self
    }

    fn resolve(&self, lookup: &mut Lookup) -> Result<Arc<Program>, Diagnostic> {
        let text = shlex::try_join(self.words.iter().map(String::as_str));
        let mut environment = Lookup::environment();
        environment.extend(self.environment.clone());
        let program =
            lookup.program(&text.map_err(|error| error.to_string())?, environment, |_| false)?;
        Ok(Arc::new(Program { name: self.name.map_or(program.name, str::to_owned), ..program }))
    }
}

/// A test without its programs.
pub(super) struct Service {
    pub(super) servers: u8,
    pub(super) clients: u8,
    pub(super) requests: u32,
    /// How long the service takes to notice a failure. Faults and default limits scale with it.
    pub(super) timeout: Span,
    /// How long requests may keep failing after the faults have stopped.
    pub(super) recovery: Option<Span>,
    pub(super) request_timeout: Option<Span>,
    pub(super) faults: Vec<FaultKind>,
    pub(super) mix: FaultMix,
    pub(super) profile: Profile,
    /// Whether a server may exit by itself, and is then started again.
    pub(super) restarts: bool,
    /// Further directories of the host that machines can read.
    pub(super) visible: Vec<PathBuf>,
    /// `None` if there are no clients.
    pub(super) model: Option<NewModel>,
    pub(super) properties: Vec<Arc<dyn Oracle>>,
    /// Named situations that some run must reach.
    pub(super) marks: Vec<(&'static str, Mark)>,
}

/// The programs of a test.
#[derive(Debug)]
pub(super) struct Executables {
    /// For each server, its first version and the one after an upgrade, if any.
    pub(super) servers: Vec<Vec<Executable>>,
    pub(super) client: Executable,
}

impl Service {
    pub(super) fn new(model: Option<NewModel>) -> Self {
        Self {
            servers: 1,
            clients: 3,
            requests: 40,
            timeout: Span::from_ms(500),
            recovery: None,
            request_timeout: None,
            faults: FaultKind::ALL.into(),
            mix: FaultMix::Protocol,
            profile: Profile::Swarm,
            restarts: false,
            visible: Vec::new(),
            model,
            properties: Vec::new(),
            marks: Vec::new(),
        }
    }

    pub(super) fn request_timeout(&self) -> Span {
        self.request_timeout.unwrap_or_else(|| self.timeout.times(4))
    }

    fn machines(
        &self,
        programs: &Executables,
        lookup: &mut Lookup,
    ) -> Result<Vec<MachineConfig>, Diagnostic> {
        let clients = if self.model.is_some() { self.clients } else { 0 };
        let is_empty = self.servers == 0 || self.model.is_some() && clients == 0;
        if is_empty || self.servers.saturating_add(clients) > MACHINES_MAX {
            return Err(Diagnostic::new(format!(
                "invalid settings: `servers` and `clients` must be at least 1, and at most \
                 {MACHINES_MAX} together"
            )));
        }

        let mut machines = Vec::new();
        for (number, versions) in programs.servers.iter().enumerate() {
            let mut run: Vec<_> =
                versions.iter().map(|version| version.resolve(lookup)).collect::<Result<_, _>>()?;
            let upgrade = run.split_off(1);
            machines.push(MachineConfig {
                run,
                upgrade,
                rolls_back: true,
                restart: if self.restarts { Restart::Always } else { Restart::Never },
                faults: self.faults.clone(),
                ..MachineConfig::server(&format!("r{number}"), "a server")
            });
        }
        for index in 0..clients {
            let run = vec![programs.client.resolve(lookup)?];
            machines.push(MachineConfig {
                run,
                ..MachineConfig::client(model::NAME, index, self.servers)
            });
        }
        Ok(machines)
    }

    /// The cluster of the test, whose package is the current directory.
    pub(super) fn cluster(
        self,
        programs: &Executables,
        flags: Flags,
    ) -> Result<Arc<Cluster>, Diagnostic> {
        let package = std::env::current_dir().map_err(|error| error.to_string())?;
        let mut lookup = Lookup::new(&package);
        for path in &self.visible {
            lookup.show(&path.to_string_lossy())?;
        }
        let machines = self.machines(programs, &mut lookup)?;
        if self.requests == 0 || self.timeout < Span::from_ms(1) {
            return Err("invalid settings: `requests` must be at least 1, `timeout` 1 ms".into());
        }

        let mut config = Config::new(REMEDIES, machines, self.timeout);
        config.load.requesting_clients = config.names.clients;
        config.load.requests = self.requests;
        // An async client gives up by itself, and so keeps its process.
        config.load.request_timeout = self.request_timeout().percent(105);
        config.recovery = self.recovery.unwrap_or_else(|| self.timeout.times(60));
        config.faults.split_segments = true;
        config.faults.kinds = self.faults;
        config.faults.mix = self.mix;
        config.faults.profile = self.profile;
        config.host.shared = lookup.visible();

        let config = config.finish(flags, &package)?;
        let mut cluster = Cluster::new(Arc::clone(&config), protosim_search::table());
        if let Some(model) = self.model {
            let model = model(self.servers, self.clients);
            cluster.workloads.push(Arc::new(Mix::new(&config, Arc::clone(&model))));
            cluster.oracles.push(model);
        }
        cluster.oracles.extend(self.properties);
        cluster.marks = self.marks;
        Ok(Arc::new(cluster))
    }
}
