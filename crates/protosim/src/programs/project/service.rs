//! The cluster that a test in Rust describes.

use std::path::{Path, PathBuf};

use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::scenario::Profile;
use protosim_kernel::Command;
use protosim_linux::Options;

use super::lookup::Lookup;
use super::resolve::{ENVIRONMENT, small};
use super::{FaultKind, Flags, Load, MACHINES_MAX, Mix, Model, Plan, Program, Project, Workload};
use crate::programs::oracle::Oracle;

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
    /// Its name in reports, if not that of its file.
    pub(crate) name: Option<&'static str>,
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

    fn resolve(&self, lookup: &mut Lookup) -> Result<Program, String> {
        let text = shlex::try_join(self.words.iter().map(String::as_str));
        let (name, arguments) = lookup.command(&text.map_err(|it| it.to_string())?, |_| false)?;
        let usual = ENVIRONMENT.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let usual = usual.into_iter().chain([("PATH".to_owned(), lookup.path())]);
        let all: std::collections::BTreeMap<_, _> = usual.chain(self.environment.clone()).collect();
        let (environment, directory) = (all.into_iter().collect(), "/data".to_owned());
        let name = self.name.map_or(name, str::to_owned);
        Ok(Program { name, command: Command { arguments, environment, directory } })
    }
}

/// A test without its programs.
#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) servers: u8,
    pub(crate) clients: u8,
    pub(crate) requests: u32,
    pub(crate) timeout: Span,
    pub(crate) recovery: Option<Span>,
    pub(crate) give_up: Option<Span>,
    pub(crate) faults: Vec<FaultKind>,
    pub(crate) profile: Profile,
    pub(crate) restarts: bool,
    pub(crate) visible: Vec<PathBuf>,
    pub(crate) oracle: Oracle,
}

/// The programs of a test.
#[derive(Debug)]
pub(crate) struct Executables {
    /// For each server, its first version and the one after an upgrade, if any.
    pub(crate) servers: Vec<Vec<Executable>>,
    pub(crate) client: Executable,
}

impl Service {
    pub(crate) fn new(oracle: Oracle) -> Self {
        Self {
            servers: 1,
            clients: 3,
            requests: 40,
            timeout: Span::from_ms(500),
            recovery: None,
            give_up: None,
            faults: FaultKind::ALL.into(),
            profile: Profile::Swarm,
            restarts: false,
            visible: Vec::new(),
            oracle,
        }
    }

    pub(crate) fn give_up(&self) -> Span {
        self.give_up.unwrap_or_else(|| self.timeout.times(4))
    }

    fn machines(&self, programs: &Executables, lookup: &mut Lookup) -> Result<Vec<Plan>, String> {
        let clients = if self.oracle.requests.is_some() { self.clients } else { 0 };
        let is_empty = self.servers == 0 || self.oracle.requests.is_some() && clients == 0;
        if is_empty || usize::from(self.servers) + usize::from(clients) > MACHINES_MAX {
            return Err(format!(
                "invalid settings: `servers` and `clients` must be at least 1, and at most \
                 {MACHINES_MAX} together"
            ));
        }
        let mut machines = Vec::new();
        for (place, versions) in programs.servers.iter().enumerate() {
            let mut run: Vec<_> =
                versions.iter().map(|it| it.resolve(lookup)).collect::<Result<_, _>>()?;
            let upgrade = run.split_off(1);
            machines.push(Plan {
                run,
                upgrade,
                rolls_back: true,
                restarts: self.restarts,
                faults: self.faults.clone(),
                ..Plan::new(&format!("r{place}"), "a server", place)
            });
        }
        for client in 0..clients {
            let run = vec![programs.client.resolve(lookup)?];
            let after = NodeIndex::first(self.servers).collect();
            let plan = Plan::new(&format!("c{client}"), "client", machines.len());
            machines.push(Plan { run, after, ..plan });
        }
        Ok(machines)
    }

    pub(super) fn project(self, programs: &Executables, package: &Path) -> Result<Project, String> {
        let mut lookup = Lookup::new(package, None);
        self.visible.iter().try_for_each(|path| lookup.show(&path.to_string_lossy()))?;
        let (machines, timeout) = (self.machines(programs, &mut lookup)?, self.timeout);
        if self.requests == 0 || timeout < Span::from_ms(1) {
            return Err("invalid settings: `requests` must be at least 1, `timeout` 1 ms".into());
        }
        let mix = self.oracle.requests.is_some().then(|| Mix::of(Model::Own));
        let workload = Workload {
            load: mix.map_or(Load::None, Load::Operations),
            servers: (0..self.servers).collect(),
            requests: self.requests,
            duration: timeout.times(10),
            warmup: timeout,
            settle: Span::ZERO,
            // An async client gives up by itself, and so keeps its process.
            give_up: self.give_up().percent(105),
        };
        Ok(Project {
            servers: small(programs.servers.len()),
            machines,
            roles: vec!["leader", "follower"],
            workload,
            timeout,
            recovery: self.recovery.unwrap_or_else(|| timeout.times(60)),
            splits: true,
            faults: self.faults,
            profile: self.profile,
            oracle: self.oracle,
            boot_faults: true,
            host: Options { shared: lookup.visible(), ..Options::default() },
            flags: Flags::default(),
            sources: Vec::new(),
            seeds_per_boot: 1,
            boot_ppm: super::resolve::BOOT_PPM,
            wrong_clocks: false,
            source: None,
        })
    }
}
