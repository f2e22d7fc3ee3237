//! The test of a protocol: its operations, its model, its invariants and its coverage marks.

use std::any::Any;
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::OnceLock;

use linearizability::transactions::Level;
use protosim_engine::engine::{Boot, Span};
use protosim_engine::model::{HistoryVerdict, judge, nondeterministic, sequential};
use protosim_engine::report::summary::Summary;
use protosim_engine::scenario::{Overrides, Profile};
use protosim_engine::system::System;

use super::spec::{BootServer, DrawOperation, Eventual, Invariant, Judge, Rules, Timing};
use super::transactions::{self, Accesses};
use super::{Draw, Protocol, Servers, Simple, Spec};
use crate::search::review::Review;
use crate::testing::{Failed, Sweep};

/// Tests a protocol. [`operations`](Untested::operations) comes next.
#[must_use]
pub fn test<P: Protocol>() -> Untested<P> {
    Untested { boot: Box::new(P::boot) }
}

/// A protocol whose clients are not known yet.
pub struct Untested<P> {
    boot: Box<BootServer<P>>,
}

/// A protocol whose model is not known yet.
pub struct Unmodelled<P: Protocol> {
    boot: Box<BootServer<P>>,
    draw: Box<DrawOperation<P>>,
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
    #[must_use]
    pub fn operations(
        self,
        draw: impl Fn(&mut Draw) -> P::Operation + Send + Sync + 'static,
    ) -> Unmodelled<P> {
        Unmodelled { boot: self.boot, draw: Box::new(draw) }
    }

    /// The cluster has no clients, as with membership or gossip. [`Test::always`] and
    /// [`Test::eventually`] say what must hold.
    pub fn no_clients(self) -> Test<P> {
        let draw = |_: &mut Draw| unreachable!("the cluster has no clients");
        let mut test = Unmodelled { boot: self.boot, draw: Box::new(draw) }
            .judge(Box::new(|_, _| HistoryVerdict::Holds));
        test.rules.fixed.clients = Some(0);
        test
    }
}

impl<P: Protocol> Unmodelled<P> {
    /// The sequential specification, against which the clients' history is checked.
    ///
    /// `key` finds the independent part that an operation belongs to, such as the key of a store.
    /// `step` applies an operation to that part and returns the answer.
    pub fn model<K, T>(
        self,
        key: impl Fn(&P::Operation) -> K + Send + Sync + 'static,
        step: impl Fn(&mut T, &P::Operation) -> P::Answer + Send + Sync + 'static,
    ) -> Test<P>
    where
        K: Clone + Ord + Debug + 'static,
        T: Default + Clone + Eq + Hash + Debug + 'static,
    {
        let model = sequential(key, step);
        self.judge(Box::new(move |history, steps| judge(&model, history, steps)))
    }

    /// As [`Self::model`], for a service that may behave in several ways, such as a lock that can
    /// expire at any time.
    ///
    /// `step` returns each state that the service may be in after it gave this answer, and none if
    /// it must not give it. Without an answer, the client does not know what happened.
    pub fn nondeterministic_model<K, T>(
        self,
        key: impl Fn(&P::Operation) -> K + Send + Sync + 'static,
        step: impl Fn(&T, &P::Operation, Option<&P::Answer>) -> Vec<T> + Send + Sync + 'static,
    ) -> Test<P>
    where
        K: Clone + Ord + Debug + 'static,
        T: Default + Clone + Eq + Hash + Debug + 'static,
    {
        let model = nondeterministic(key, step);
        self.judge(Box::new(move |history, steps| judge(&model, history, steps)))
    }

    /// Clients request transactions, which must satisfy an isolation level.
    ///
    /// `accesses` returns the keys that a transaction reads and writes. Without an answer, the
    /// reads don't matter. An error has the accesses of a transaction that aborted. Appended
    /// elements and written values must be unique for their key, such as [`Draw::unique`].
    pub fn transactions(
        self,
        level: Level,
        accesses: impl Fn(&P::Operation, Option<&P::Answer>) -> Accesses + Send + Sync + 'static,
    ) -> Test<P> {
        self.judge(Box::new(move |history, _| {
            transactions::judge(history.operations(), level, &(), &accesses)
        }))
    }

    fn judge(self, judge: Box<Judge<P>>) -> Test<P> {
        let rules = Rules {
            boot: self.boot,
            draw: self.draw,
            judge,
            always: Vec::new(),
            eventually: Vec::new(),
            sometimes: Vec::new(),
            timing: Timing::of::<P>(),
            heals_all: false,
            fixed: Overrides::default(),
            regressions: OnceLock::new(),
        };
        Test { rules, sweep: Sweep::new(System::new::<Simple<P>>(Spec::default())) }
    }
}

/// A test that is ready to run.
#[must_use = "a test that does not run finds nothing"]
pub struct Test<P: Protocol> {
    rules: Rules<P>,
    sweep: Sweep,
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
    /// servers may still be down or cut off then: see [`Servers::connected`].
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
    /// servers stay cut off. A protocol that needs a particular server cannot do that.
    pub fn heal_all_servers(mut self) -> Self {
        self.rules.heals_all = true;
        self
    }

    /// No packet takes longer than `span`. It may still be lost, and a connection then sends it
    /// again. By default, some packets arrive seconds late.
    pub fn latency_max(mut self, span: Span) -> Self {
        self.rules.timing.latency_max = Some(span);
        self
    }

    /// A client sends its request to another server after this time. The default is half of
    /// [`Protocol::TIMEOUT`].
    pub fn retry_after(mut self, span: Span) -> Self {
        self.rules.timing.retry = span;
        self
    }

    /// A client gives its request up after this time, as most clients do. The model then allows
    /// both: it took effect, or it never will. By default, clients never give up.
    pub fn give_up_after(mut self, span: Span) -> Self {
        self.rules.timing.give_up = Some(span);
        self
    }

    /// The healed servers must answer all requests within this time. The default is 200 times
    /// [`Protocol::TIMEOUT`].
    pub fn progress_within(mut self, span: Span) -> Self {
        self.rules.timing.progress = span;
        self
    }

    /// The seeds, without the end. The default is 0 to 200.
    pub fn seeds(mut self, seeds: Range<u64>) -> Self {
        self.sweep = self.sweep.seeds(seeds);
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

    /// The largest number of runs for shrinking one failure.
    pub fn shrink_runs(mut self, count: u64) -> Self {
        self.sweep = self.sweep.shrink_runs(count);
        self
    }

    /// The number of threads. The default is the number of cores.
    pub fn jobs(mut self, count: usize) -> Self {
        self.sweep = self.sweep.jobs(count);
        self
    }

    /// A directory of scenarios that failed once. They run first, and each must pass.
    pub fn regressions(mut self, directory: impl Into<PathBuf>) -> Self {
        self.sweep = self.sweep.regressions(directory);
        self
    }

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
        crate::cli::main(&self.into_system())
    }

    fn into_sweep(self) -> Sweep {
        let sweep = self.sweep.clone();
        sweep.system(self.into_system())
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

impl<P: Protocol> Debug for Unmodelled<P> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Unmodelled")
    }
}

impl<P: Protocol> Debug for Test<P> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Test").field("sweep", &self.sweep).finish_non_exhaustive()
    }
}
