//! The builder of a protocol's test. [`test()`] takes the operations, then the model, and then
//! returns a [`Test`], which takes invariants and options and runs the sweep.

use std::any::Any;
use std::fmt::{self, Debug};
use std::sync::OnceLock;

use protosim_engine::engine::{Boot, Span};
use protosim_engine::model::HistoryVerdict;
use protosim_engine::scenario::{Overrides, Profile};
use protosim_engine::system::System;
use protosim_harness::report::summary::Summary;
use protosim_harness::search::review::Review;
use protosim_harness::testing::{Failed, Judge, Options, Sweep, Unmodelled};

use crate::spec::{BootServer, DrawOperation, Eventual, Invariant, Liveness, Rules};
use crate::{Draw, Protocol, Servers, Simple, Spec};

/// Tests a protocol. [`operations`](Untested::operations) comes next.
#[must_use]
pub fn test<P: Protocol>() -> Untested<P> {
    Untested { boot: Box::new(P::boot) }
}

/// A protocol whose clients are not known yet.
pub struct Untested<P> {
    boot: Box<BootServer<P>>,
}

impl<P: Protocol> Untested<P> {
    /// Starts servers with `boot` instead of [`Protocol::boot`], with the same arguments. So one
    /// protocol can run in several configurations.
    #[must_use]
    pub fn boot(mut self, boot: impl Fn(u8, u8, &Boot) -> P + Send + Sync + 'static) -> Self {
        self.boot = Box::new(boot);
        self
    }

    /// Draws what clients request. The result must depend on nothing but the draw.
    pub fn operations(
        self,
        draw: impl Fn(&mut Draw) -> P::Operation + Send + Sync + 'static,
    ) -> Unmodelled<P::Operation, P::Answer, Test<P>> {
        Unmodelled::new(|judge| self.finish(Box::new(draw), judge))
    }

    /// The cluster has no clients, as with membership or gossip. [`Test::always`] and
    /// [`Test::eventually`] say what must hold.
    pub fn no_clients(self) -> Test<P> {
        let draw = |_: &mut Draw| unreachable!("the cluster has no clients");
        let mut test = self.finish(Box::new(draw), Box::new(|_, _| HistoryVerdict::Holds));
        test.rules.fixed.clients = Some(0);
        test
    }

    fn finish(self, draw: Box<DrawOperation<P>>, judge: Judge<P::Operation, P::Answer>) -> Test<P> {
        let rules = Rules {
            boot: self.boot,
            draw,
            judge,
            always: Vec::new(),
            eventually: Vec::new(),
            sometimes: Vec::new(),
            has_crashes: true,
            latency_max: None,
            retry: P::TIMEOUT.percent(50).max(Span::from_ns(1)),
            give_up: None,
            progress: P::TIMEOUT.times(200),
            liveness: Liveness::DespiteOneWayCuts,
            fixed: Overrides::default(),
            regressions: OnceLock::new(),
        };
        Test { rules, options: Options::default() }
    }
}

/// A test that is ready to run.
#[must_use = "a test that does not run finds nothing"]
pub struct Test<P: Protocol> {
    rules: Rules<P>,
    options: Options,
}

impl<P: Protocol> Test<P> {
    /// Adds an invariant, which is checked after each step of each server.
    ///
    /// `check` gets the memory of the invariant and all servers. The memory is `T::default()` at
    /// the start of a run. It is the place to compare servers with what others were before, with
    /// the help of [`same`].
    pub fn always<T: Default + 'static, E: fmt::Display>(
        mut self,
        name: &'static str,
        check: impl Fn(&mut T, &Servers<'_, P>) -> Result<(), E> + Send + Sync + 'static,
    ) -> Self {
        self.rules.always.push(Invariant {
            name,
            memory: || -> Box<dyn Any> { Box::new(T::default()) },
            check: Box::new(move |memory, servers| {
                let memory = memory.downcast_mut::<T>().expect("each invariant has its own memory");
                check(memory, servers).map_err(|error| error.to_string())
            }),
        });
        self
    }

    /// Adds a property that must hold when the faults have been over for a time of `within`. Some
    /// servers may still be down then, or cut off in one or both directions: see
    /// [`Servers::connected`].
    pub fn eventually<E: fmt::Display>(
        mut self,
        name: &'static str,
        within: Span,
        check: impl Fn(&Servers<'_, P>) -> Result<(), E> + Send + Sync + 'static,
    ) -> Self {
        let check = Box::new(move |servers: &Servers<'_, P>| {
            check(servers).map_err(|error| error.to_string())
        });
        self.rules.eventually.push(Eventual { name, within, check });
        self
    }

    /// Adds a coverage mark. The test fails if the servers never reach this state.
    pub fn sometimes(
        mut self,
        name: &'static str,
        mark: impl Fn(&Servers<'_, P>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.rules.sometimes.push((name, Box::new(mark)));
        self
    }

    /// Heals all servers when the faults stop.
    ///
    /// By default, only a random majority is healed. It must answer all requests while the other
    /// servers stay cut off, in one direction or in both. A protocol that needs a particular server
    /// cannot do that.
    pub fn heal_all_servers(mut self) -> Self {
        self.rules.liveness = Liveness::WithAllServers;
        self
    }

    /// Heals a random majority when the faults stop, and cuts the other servers off in both
    /// directions. This replaces an earlier [`Self::heal_all_servers`].
    ///
    /// By default, some of the other servers can send but not receive, or receive but not send.
    /// Use this method if your protocol does not promise progress in that case. The test then
    /// misses, for example, a leader that hears no replies but keeps sending heartbeats.
    pub fn isolate_unhealed_servers(mut self) -> Self {
        self.rules.liveness = Liveness::DespiteIsolation;
        self
    }

    /// No fault stops or restarts a node. Use this for a protocol that does not promise to survive
    /// the loss of its memory, such as a transport. By default, any server can crash.
    pub fn no_crashes(mut self) -> Self {
        self.rules.has_crashes = false;
        self
    }

    /// No packet takes longer than `span`. It may still be lost, and a connection then sends it
    /// again. By default, some packets arrive seconds late.
    pub fn latency_max(mut self, span: Span) -> Self {
        self.rules.latency_max = Some(span);
        self
    }

    /// A client sends its request to another server after this time. The default is half of
    /// [`Protocol::TIMEOUT`].
    pub fn retry_after(mut self, span: Span) -> Self {
        self.rules.retry = span;
        self
    }

    /// A client gives its request up after this time, as most clients do. The model then allows
    /// both: it took effect, or it never will. By default, clients never give up.
    pub fn request_timeout(mut self, span: Span) -> Self {
        self.rules.give_up = Some(span);
        self
    }

    /// The healed servers must answer all requests within this time. The default is 200 times
    /// [`Protocol::TIMEOUT`].
    pub fn progress_within(mut self, span: Span) -> Self {
        self.rules.progress = span;
        self
    }

    /// The number of servers, 1 to 7. The seed decides by default.
    ///
    /// The shrinker keeps a number of servers or clients that a test sets.
    pub fn servers(mut self, count: u8) -> Self {
        self.rules.fixed.replicas = Some(count);
        self
    }

    /// The number of clients, 1 to 100. The seed decides by default.
    pub fn clients(mut self, count: u8) -> Self {
        self.rules.fixed.clients = Some(count);
        self
    }

    /// The number of requests of all clients together, before the faults stop.
    pub fn requests(mut self, count: u32) -> Self {
        self.rules.fixed.requests = Some(count);
        self
    }

    /// Which faults are injected. The default is [`Profile::Swarm`].
    pub fn profile(mut self, profile: Profile) -> Self {
        self.rules.fixed.profile = profile;
        self
    }

    protosim_harness::option_setters!(200, 2000);

    /// Runs the test.
    ///
    /// # Panics
    ///
    /// When a seed fails, with the shrunk failure and the commands that reproduce it.
    #[track_caller]
    pub fn run(self) {
        self.into_sweep().run();
    }

    /// Runs the test, and returns the summary instead of panicking.
    ///
    /// # Errors
    ///
    /// Where [`Self::run`] panics.
    pub fn outcome(self) -> Result<Summary, Failed> {
        self.into_sweep().outcome()
    }

    /// Runs every schedule with at most `faults` faults, starting from a few short runs without
    /// faults. Returns the number of runs.
    ///
    /// # Errors
    ///
    /// When a run fails, with the shrunk failure.
    pub fn explore(self, faults: u32) -> Result<u64, Failed> {
        self.into_sweep().explore(faults)
    }

    /// Runs the test again and again, while the servers make one mistake after the other on
    /// purpose. A mistake without a failure shows what the test does not check.
    ///
    /// # Errors
    ///
    /// When all seeds fail without a mistake.
    pub fn mutate(self) -> Result<Review, Failed> {
        self.into_sweep().mutate()
    }

    /// The command line of the protocol: runs the command that the process was started with.
    #[cfg(feature = "cli")]
    #[must_use]
    pub fn main(self) -> std::process::ExitCode {
        protosim_harness::cli::main(&self.into_system())
    }

    fn into_sweep(self) -> Sweep {
        let options = self.options.clone();
        Sweep::with_options(self.into_system(), options)
    }

    fn into_system(self) -> System {
        System::new::<Simple<P>>(Spec::new(self.rules))
    }
}

/// Remembers `value` under `key`. Returns an error if another server had another value.
///
/// # Errors
///
/// Both values.
pub fn same<K: Ord + Debug, V: PartialEq + Debug>(
    known: &mut std::collections::BTreeMap<K, V>,
    key: K,
    value: V,
) -> Result<(), String> {
    match known.get(&key) {
        Some(other) if *other != value => {
            Err(format!("two values for {key:?}\n\n  here       {value:?}\n  elsewhere  {other:?}"))
        }
        Some(_) => Ok(()),
        None => {
            known.insert(key, value);
            Ok(())
        }
    }
}

impl<P> Debug for Untested<P> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Untested")
    }
}

impl<P: Protocol> Debug for Test<P> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Test").field("options", &self.options).finish_non_exhaustive()
    }
}
