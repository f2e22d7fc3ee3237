//! A test that is ready to run: its properties, its settings, and the ways to run it.
//!
//! This code runs in two places. In `cargo test`, it builds the cluster and sweeps seeds. A
//! simulated machine whose program is a function starts the same executable, and becomes that
//! server or client in `into_cluster`. A `Turn` says which simulation of the test function it
//! belongs to.

#![expect(clippy::disallowed_methods, reason = "tests pass on the variables that they name")]

use std::fmt::{self, Debug, Display};
use std::marker::PhantomData;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use protosim_cluster::config::{FaultKind, FaultMix, Flags};
use protosim_cluster::oracle::Servers;
use protosim_cluster::scenario::Programs;
use protosim_engine::system::System;
use protosim_harness::testing::{Options, Sweep};

use super::cluster::{Executable, Executables, NewModel, Service};
use super::guest::{self, Role, Turn};
use super::machine::Machine;
use super::program::Version;
use super::property::{Always, Eventually};
use crate::{Failed, Profile, Review, Span, Summary};

/// The program of a client. It gets the number of servers, and the time for a request.
type Client = Box<dyn FnOnce(u8, Duration)>;

/// A test of a service that is ready to run.
///
/// Apart from its model and its properties, a run fails if a program panics in any thread, crashes
/// or ends, and if clients get no answers after the faults have stopped.
#[must_use = "a test that does not run finds nothing"]
pub struct Test {
    /// The server, followed by its new version in a test of upgrades.
    versions: Vec<Version>,
    client: Option<Client>,
    service: Service,
    /// The names of the environment variables that all programs inherit.
    variables: Vec<&'static str>,
    options: Options,
}

impl Test {
    pub(super) fn new(versions: Vec<Version>, clients: Option<(Client, NewModel)>) -> Self {
        let (client, model) = clients.unzip();
        Self {
            versions,
            client,
            service: Service::new(model),
            variables: Vec::new(),
            options: Options { seeds: 0..100, shrink_runs: 500, ..Options::default() },
        }
    }

    /// Adds an invariant, which is checked whenever the facts that a server
    /// [shows](Machine::show) change.
    ///
    /// `check` also gets its memory, which is `T::default()` at the start of a run.
    pub fn always<T: Default + 'static, E: Display>(
        mut self,
        name: &'static str,
        check: impl Fn(&mut T, Servers<'_>) -> Result<(), E> + Send + Sync + 'static,
    ) -> Self {
        self.service.properties.push(Arc::new(Always { name, check, memory: PhantomData }));
        self
    }

    /// Adds a property that must hold when all faults have been over for a time of `within`.
    pub fn eventually<E: Display>(
        mut self,
        name: &'static str,
        within: Span,
        check: impl Fn(Servers<'_>) -> Result<(), E> + Send + Sync + 'static,
    ) -> Self {
        self.service.properties.push(Arc::new(Eventually { name, within, check }));
        self
    }

    /// Adds a coverage mark. The test fails if no run reaches it.
    pub fn sometimes(
        mut self,
        name: &'static str,
        mark: impl Fn(Servers<'_>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.service.marks.push((name, Box::new(mark)));
        self
    }

    /// The number of servers. The default is 1.
    pub const fn servers(mut self, count: u8) -> Self {
        self.service.servers = count;
        self
    }

    /// The number of clients, each on a machine of its own. The default is 3.
    pub const fn clients(mut self, count: u8) -> Self {
        self.service.clients = count;
        self
    }

    /// The most requests of all clients together, before the faults stop. The default is 40.
    pub const fn requests(mut self, count: u32) -> Self {
        self.service.requests = count;
        self
    }

    /// How long the service takes to notice a failure. Faults and runs scale with it. The default
    /// is 500 ms.
    pub const fn timeout(mut self, span: Span) -> Self {
        self.service.timeout = span;
        self
    }

    /// A client gives its request up after this time. The default is four timeouts. A client that
    /// is not async is killed then, and starts again.
    pub const fn request_timeout(mut self, span: Span) -> Self {
        self.service.request_timeout = Some(span);
        self
    }

    /// When the faults have stopped, requests must succeed within this time. The default is 60
    /// timeouts.
    pub const fn progress_within(mut self, span: Span) -> Self {
        self.service.recovery = Some(span);
        self
    }

    /// The fault patterns that seeds draw from. The default is [`FaultMix::Protocol`].
    pub const fn fault_mix(mut self, mix: FaultMix) -> Self {
        self.service.mix = mix;
        self
    }

    /// Seeds draw only these kinds of faults.
    pub fn faults(mut self, kinds: impl IntoIterator<Item = FaultKind>) -> Self {
        self.service.faults = kinds.into_iter().collect();
        self
    }

    /// [`Profile::Calm`] has no faults, and [`Profile::HarshDisk`] adds errors of disks and all
    /// that POSIX allows a power loss. The default is [`Profile::Swarm`].
    pub const fn profile(mut self, profile: Profile) -> Self {
        self.service.profile = profile;
        self
    }

    /// A server may end by itself, and starts again after a timeout, as under a supervisor. It
    /// still must not panic or abort.
    pub const fn restart(mut self) -> Self {
        self.service.restarts = true;
        self
    }

    /// Passes a variable of the test's environment to all programs, if it is set.
    pub fn inherit_env(mut self, name: &'static str) -> Self {
        self.variables.push(name);
        self
    }

    /// Lets machines read a directory. They can read the package and the system in any case.
    pub fn visible(mut self, directory: impl Into<PathBuf>) -> Self {
        self.service.visible.push(directory.into());
        self
    }

    protosim_harness::option_setters!(100, 500);

    /// Runs the test.
    ///
    /// # Panics
    ///
    /// When a seed fails, with the shrunk failure and the commands that reproduce it.
    #[track_caller]
    pub fn run(self) {
        let turn = Turn::next(false);
        // A simulated machine skips the simulations before its own.
        if guest::role().is_none_or(|(wanted, _)| wanted.number == turn.number) {
            let sweep = self.sweep(turn);
            sweep.unwrap_or_else(|failed| panic!("{failed}")).run();
        }
    }

    /// Runs the test, and returns the summary instead of panicking. This, [`Self::explore`] and
    /// [`Self::mutate`] must be the last simulation of their test function.
    ///
    /// # Errors
    ///
    /// Where [`Self::run`] panics.
    #[track_caller]
    pub fn outcome(self) -> Result<Summary, Failed> {
        self.sweep(Turn::next(true))?.outcome()
    }

    /// Runs every schedule with at most `faults` faults, starting from a few short runs without
    /// faults. Returns the number of runs.
    ///
    /// # Errors
    ///
    /// When a run fails, with the shrunk failure.
    #[track_caller]
    pub fn explore(self, faults: u32) -> Result<u64, Failed> {
        self.sweep(Turn::next(true))?.explore(faults)
    }

    /// Runs the test again and again, while the machines make one mistake after the other on
    /// purpose. A mistake without a failure shows what the test does not check.
    ///
    /// # Errors
    ///
    /// When all seeds fail without a mistake.
    #[track_caller]
    pub fn mutate(self) -> Result<Review, Failed> {
        self.sweep(Turn::next(true))?.mutate()
    }

    /// The command line of `protosim` for this test: runs the command that the process was started
    /// with.
    #[must_use]
    #[track_caller]
    pub fn main(self) -> ExitCode {
        let variables = self.variables.clone();
        let parts = self.into_cluster(Turn::next(true));
        let cluster = |flags| {
            let (service, executables) = parts?;
            service.cluster(&executables, flags)
        };
        protosim_commands::service_main(cluster, &variables)
    }

    fn sweep(self, turn: Turn) -> Result<Sweep, Failed> {
        let options = self.options.clone();
        let flags = Flags { jobs: options.jobs.max(1), ..Flags::default() };
        let refuse = |text| Failed { text, shrunk: None };
        let (service, executables) = self.into_cluster(turn).map_err(refuse)?;
        let cluster =
            service.cluster(&executables, flags).map_err(|error| refuse(error.to_string()))?;
        Ok(Sweep::with_options(System::new::<Programs>(cluster), options))
    }

    /// On a simulated machine, it takes its role instead, and never returns.
    fn into_cluster(mut self, turn: Turn) -> Result<(Service, Executables), String> {
        let servers = self.service.servers;
        match (guest::role().filter(|(wanted, _)| *wanted == turn), self.client.take()) {
            (Some((_, Role::Client)), Some(client)) => {
                client(servers, Duration::from_nanos(self.service.request_timeout().as_ns()));
            }
            (Some((_, Role::Server { number, version })), _) => {
                if let Some(Version::Function(main)) = self.versions.get(version) {
                    guest::server(|| main(Machine { me: number, servers }));
                }
            }
            (Some(_) | None, _) => {}
        }
        // A role never returns, so a machine that gets here has not found its own.
        assert!(guest::role().is_none(), "{}", guest::OTHER_TEST);

        let inherit = |executable: Executable| {
            let set =
                self.variables.iter().filter_map(|name| Some((name, std::env::var(name).ok()?)));
            set.fold(executable, |executable, (name, value)| executable.env(name, value))
        };
        let names: &[_] =
            if self.versions.len() > 1 { &["the old version", "the new version"] } else { &[] };
        let server = |number, version: usize| {
            let (mut executable, own) = match &self.versions[version] {
                Version::Executable(start) => (start(Machine { me: number, servers }), None),
                Version::Function(_) => {
                    (turn.executable(Role::Server { number, version })?, Some("the server"))
                }
            };
            executable.name = names.get(version).copied().or(own);
            Ok(inherit(executable))
        };
        let versions =
            |number| (0..self.versions.len()).map(|version| server(number, version)).collect();
        let servers = (0..servers).map(versions).collect::<Result<_, String>>()?;

        let mut client = inherit(turn.executable(Role::Client)?);
        client.name = Some("the client");
        Ok((self.service, Executables { servers, client }))
    }
}

impl Debug for Test {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Test").field("options", &self.options).finish_non_exhaustive()
    }
}
