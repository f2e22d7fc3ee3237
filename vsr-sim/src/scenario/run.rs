//! Runs scenarios one after the other, and reuses their memory.

use crate::Vsr;
use vsr_core::Inherited;
use vsr_core::io::{Effect, Effects, Zone};
use vsr_core::number::OpNumber;
use vsr_core::superblock::Superblock;

use super::cost::comparison::{self, Comparison, Cost};
use super::cost::efficiency;
use super::phases::Run;
use super::{Cluster, Scenario, Watched};
use crate::cluster::bootstrap::{self, FIRST_DISKS, new_disk};
use crate::cluster::budget;
use crate::cluster::monitor::Monitor;
use crate::cluster::node::{Blueprint, node_of};
use crate::cluster::replica::zone_of;
use crate::cluster::service::AnyService;
use protosim_engine::engine::{Incarnation, World};
use protosim_engine::run::panics::{self, RunGuard};
use protosim_engine::run::watchdog::Watchdog;
use protosim_engine::run::{Controls, Outcome, RunObserver, Verdict, Watch, prepare, setup};
use protosim_engine::sut;

/// The event budget of a run. A run with many requests has a budget per request instead.
const EVENTS_MAX: u64 = 20_000_000;
const EVENTS_PER_REQUEST_MAX: u64 = 200;

/// From this many requests on, a run prunes its history.
const REQUESTS_LONG: u32 = 20_000;

/// The number of operations that a long run keeps before the oldest checkpoint on any disk.
const OPERATIONS_KEPT: u64 = 4_096;

/// When a run prunes its history, and how much it keeps.
#[derive(Clone, Copy, Debug)]
struct Pruning {
    requests: u32,
    operations_kept: u64,
}

impl Default for Pruning {
    fn default() -> Self {
        Self { requests: REQUESTS_LONG, operations_kept: OPERATIONS_KEPT }
    }
}

/// Runs scenarios one after the other, and reuses their memory. The default service is the
/// key-value store.
#[derive(Debug, Default)]
pub struct Runner {
    service: AnyService,
    world: Option<Watched>,
    effects: Effects,
    controls: Controls,
    pruning: Pruning,
    /// The number of runs that were repeated because pruned history was needed.
    repeated: u64,
    /// Runs the same clusters without faults, for comparison.
    twin: Option<Box<Self>>,
    comparison: Comparison,
    /// The measured cost of the last run, if it was a run without faults.
    cost: Option<Cost>,
}

impl sut::Runner<Vsr> for Runner {
    fn new(service: &AnyService) -> Self {
        Self { service: service.clone(), ..Self::default() }
    }

    fn controls(&mut self) -> &mut Controls {
        &mut self.controls
    }

    fn run_with(&mut self, scenario: &Scenario, watch: Watch<Vsr>) -> (Outcome, Watch<Vsr>) {
        self.comparison = self.measure_twin(scenario);
        self.service.mutation = self.controls.mutation;
        let requests = scenario.workload.map_or(0, |workload| workload.requests);
        let is_long = requests >= self.pruning.requests;
        if !is_long || !watch.is_repeatable() {
            return self.run_once(scenario, watch, None);
        }
        let kept = self.pruning.operations_kept;
        let (outcome, watch) = self.run_once(scenario, watch, Some(kept));
        let world = self.world.as_ref().expect("a run leaves its world behind");
        let is_final = match outcome.verdict {
            Verdict::Pass => true,
            Verdict::Unknown(_) => !world.monitor().misses_pruned(),
            // The report of a failure needs the whole history.
            Verdict::Fail(_) => false,
        };
        if is_final {
            return (outcome, watch);
        }
        self.repeated += 1;
        self.run_once(scenario, watch, None)
    }
}

impl Runner {
    /// Prunes the history of each later run with at least `requests` requests. The default is
    /// 20,000.
    ///
    /// `operations_kept` operations, and two laps of the log, stay before the oldest checkpoint on
    /// any disk. If pruned history is needed, or a property is violated, the run is repeated
    /// without pruning. Trace validation needs the whole log, so a pruned run goes without it,
    /// and has a caveat that says so.
    pub const fn prune_from(&mut self, requests: u32, operations_kept: u64) {
        self.pruning = Pruning { requests, operations_kept };
    }

    /// How many runs were repeated because pruned history was needed.
    #[must_use]
    pub const fn repeated(&self) -> u64 {
        self.repeated
    }

    /// The oldest operation that the checkers of the last run still held. It is zero unless that
    /// run was pruned.
    #[must_use]
    pub fn first_op_kept(&self) -> OpNumber {
        self.world.as_ref().map_or(OpNumber::ZERO, |world| world.monitor().checkers().first_op())
    }

    /// Measures the cost of the same cluster without faults, if this run is compared.
    fn measure_twin(&mut self, scenario: &Scenario) -> Comparison {
        if !comparison::is_compared(scenario) {
            return Comparison::None;
        }
        let service = &self.service;
        let twin = self.twin.get_or_insert_with(|| Box::new(sut::Runner::new(service)));
        twin.comparison = Comparison::Measure;
        twin.run_once(&comparison::without_faults(scenario), Watch::default(), None);
        twin.cost.take().map_or(Comparison::None, Comparison::With)
    }

    /// A single run. It keeps its whole history by default.
    fn run_once(
        &mut self,
        scenario: &Scenario,
        mut watch: Watch<Vsr>,
        operations_kept: Option<u64>,
    ) -> (Outcome, Watch<Vsr>) {
        let running = RunGuard::enter();
        watch.run_begins(&self.service);
        let mut world = self.begin(scenario, watch, operations_kept);
        let _watchdog = Watchdog::new(scenario, &world);
        let until = self.controls.until;
        let mut run = Run::new(scenario, &self.service, &mut world, until, self.comparison);
        let verdict = panics::catch(|| {
            let ended = run.phases(&self.service);
            match run.judge(ended) {
                Verdict::Pass => run.epilogue(&self.service),
                verdict @ (Verdict::Fail(_) | Verdict::Unknown(_)) => verdict,
            }
        });
        let verdict = verdict.unwrap_or_else(|panic| panic.verdict(run.driver.world.now()));
        self.cost = run.cost;
        if run.monitor().was_unconfirmed() {
            run.driver.waive("that clients find their cluster: one had to be given its ID");
        }
        if !run.monitor().validates_trace() {
            run.driver
                .waive("the rules of the specification: the run was too long to keep its log");
        }
        let finished = run.driver.finish(verdict, &mut self.controls);
        self.world = Some(world);
        drop(running);
        finished
    }

    /// A world at time zero, with formatted disks and set clocks.
    fn begin(
        &mut self,
        scenario: &Scenario,
        watch: Watch<Vsr>,
        operations_kept: Option<u64>,
    ) -> Watched {
        let configuration = scenario.cluster.configuration();
        let blueprint = Blueprint {
            configuration,
            configuration_after_restart: scenario.cluster.configuration_after_restart(),
            bootstraps: scenario.cluster.bootstrap || scenario.cluster.restored.is_some(),
            formats_new_cluster: false,
            distrusted: scenario.cluster.distrusted(),
            removal: scenario.cluster.removal,
            wrong_state: scenario.cluster.wrong_state,
            service: self.service.clone(),
            workload: scenario.workload.unwrap_or_default(),
            seed: scenario.seed,
        };
        let clients = scenario.cluster.clients;
        let requests = scenario.workload.map_or(0, |workload| u64::from(workload.requests));
        let events_max = EVENTS_MAX.max(requests * EVENTS_PER_REQUEST_MAX);
        let events_max = self.controls.events_max.map_or(events_max, |most| most.min(events_max));
        let setup = setup(scenario, &self.controls, events_max);
        let monitor =
            Monitor::new(&configuration, &self.service, clients, scenario.cluster.bootstrap);
        let mut world = match self.world.take() {
            Some(mut world) => {
                *world.blueprint_mut() = blueprint;
                *world.observer_mut() = RunObserver { monitor, watch };
                world.reset(setup, scenario.seed);
                world
            }
            None => World::new(blueprint, setup, scenario.seed, RunObserver { monitor, watch }),
        };
        prepare(scenario, &mut world, &self.controls);
        if let Some(kept) = operations_kept {
            world.monitor_mut().prune(kept);
        }
        self.format_disks(&mut world, &scenario.cluster);
        budget::mark(world.disk_mut(), scenario.budget, &configuration, scenario.seed);
        world.monitor_mut().checkers_mut().distrust(scenario.cluster.distrusted());
        if !scenario.budget.is_within() {
            world.monitor_mut().checkers_mut().allow_losses();
        }
        if efficiency::is_undisturbed(scenario) {
            world.monitor_mut().checkers_mut().expect_no_repetition();
        }
        world
    }

    fn format_disks(&mut self, world: &mut Watched, cluster: &Cluster) {
        let configuration = world.blueprint().configuration;
        for replica in configuration.replicas() {
            let (disk, effects) = (FIRST_DISKS[replica.index()], &mut self.effects);
            let is_foreign = cluster.foreign == Some(replica.get());
            let is_restored = cluster.restored == Some(replica.get());
            if is_foreign {
                world.monitor_mut().ignore(node_of(replica));
            }
            let formatted = if is_foreign || is_restored {
                let (service, last) = (&mut self.service.machine(), bootstrap::root());
                let state = Inherited { service, last, replaces: is_restored };
                let disk = new_disk(world.seed(), node_of(replica), Incarnation::FIRST);
                vsr_core::format_restored(&configuration, (replica, disk), state, &[], &[], effects)
            } else if cluster.restored.is_some() {
                vsr_core::format_replacement(&configuration, replica, disk, &[], &[], effects)
            } else if cluster.bootstrap {
                vsr_core::format(&configuration, replica, disk, &[], &[], effects)
            } else {
                vsr_core::format_together(&configuration, replica, &FIRST_DISKS, &[], &[], effects)
            };
            formatted.expect("a new disk is blank");
            let (effects, bytes) = self.effects.drain();
            for effect in effects {
                if let Effect::Write { zone, offset, bytes: range, .. } = effect {
                    let bytes = &bytes[range];
                    world.disk_mut().overwrite(node_of(replica), zone_of(zone), offset, bytes);
                    if is_restored && (zone, offset) == (Zone::Superblock, 0) {
                        let first = Superblock::decode(0, bytes).expect("it was just formatted");
                        world.monitor_mut().begin_restored(&first);
                    }
                    if !is_foreign {
                        world.monitor_mut().formatted(replica, zone, offset, bytes);
                    }
                }
            }
        }
    }
}
