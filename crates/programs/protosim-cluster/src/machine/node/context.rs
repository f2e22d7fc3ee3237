//! The state that all machines of one boot or run share. A fork gets its own copy.
//!
//! The engine steps one machine at a time, and shows it no other. So whatever crosses machines
//! without a packet is kept here, in cells. A *world* is the engine's state for one boot or run,
//! and the *monitor* is its observer.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::clock::EPOCH;
use protosim_engine::engine::{Mutation, NodeIndex, NodeSet, Seed, Span, Time, WallTime};
use protosim_engine::faults::{Fault, FaultId};
use protosim_kernel::{self as kernel, Core, Storage};
use protosim_linux::Host;
use protosim_traffic::{Detail, Traffic};

use super::volumes::VolumeChange;
use crate::accounts::Accounts;
use crate::config::{Config, Date, FaultMix, MachineConfig};
use crate::dns::Zone;
use crate::experiment::Proxy;
use crate::http_faults::HttpFaults;
use crate::job_faults::JobFaults;
use crate::machine::provision;
use crate::property_names::is_shallow;
use crate::round_trips::RoundTripTracker;
use crate::scenario::Keeps;
use crate::suspicion::{WarningSign, Watchlist};
use crate::time_skip;

/// What all nodes of one world share.
#[derive(Clone, Debug)]
pub(crate) struct RunContext {
    /// Creates kernels, and runs their programs in real processes.
    pub(crate) host: Rc<Host>,
    pub(crate) accounts: Accounts,
    pub(crate) config: Arc<Config>,
    /// The number of machines that take part.
    pub(crate) nodes: u8,
    /// The day on which the cluster has booted.
    pub(crate) date: Date,
    /// How long the machines have run before this world.
    pub(crate) age: Span,
    /// How far the time of day and the circumstances of the scenario advance the wall clock.
    pub(crate) clock_offset: Span,
    /// How far the circumstances of the scenario advance the monotonic clock.
    pub(crate) uptime_offset: Span,
    /// The sum of all `skip-time` faults so far.
    pub(crate) skipped: Cell<Span>,
    /// Whether each segment with data travels in two parts.
    pub(crate) splits_segments: bool,
    /// Selects the outcome of each power loss.
    pub(crate) keeps: Keeps,
    /// The bug that the command `mutate` plants, to see whether the test notices it.
    pub(crate) mutation: Option<Mutation>,
    /// While a failure shrinks: the longest wait for progress after the faults.
    pub(crate) wait_max: Option<Span>,
    /// Whether the run may skip work that an earlier one has done with the same inputs.
    pub(crate) may_reuse: bool,
    /// Whether the run goes on after a [shallow](is_shallow) failure.
    pub(crate) looks_deeper: bool,
    /// The only property that matters in this run, as in a trial of the shrinker.
    pub(crate) sole_property: Option<&'static str>,
    /// The code locations for which the triggers of the scenario wait.
    pub(crate) failpoints: Vec<&'static str>,
    /// Set in the runs of an experiment.
    pub(crate) proxy: RefCell<Option<Box<dyn Proxy>>>,
    /// Set in the runs of a search, but not in their forks.
    pub(crate) watchlist: RefCell<Option<Rc<Watchlist>>>,
    /// The machines without power. The monitor keeps it up to date.
    pub(crate) off: Cell<NodeSet>,
    /// The machines with an outage. Each keeps its own entry up to date.
    pub(crate) outages: Cell<NodeSet>,
    /// The bytes of the host's memory that the files and the output of each machine have taken.
    pub(crate) host_memory: RefCell<Vec<u64>>,
    /// The number of spin loops that were known at the start.
    pub(crate) spin_loops: usize,
    /// The process whose crash is a violation, until the monitor takes it.
    pub(crate) core: RefCell<Option<Core>>,
    /// The records and the active faults of the name server.
    pub(crate) zone: RefCell<Zone>,
    pub(crate) http_faults: RefCell<HttpFaults>,
    pub(crate) job_faults: RefCell<JobFaults>,
    /// Follows all connections, in as much detail as this world needs.
    pub(crate) traffic: RefCell<Traffic>,
    /// Groups the exchanges into round trips, unless nothing in this world needs that.
    pub(crate) round_trips: RefCell<Option<RoundTripTracker>>,
    /// For each machine with a shared volume, the changes of the others that it has not seen yet.
    pub(crate) unseen: RefCell<BTreeMap<NodeIndex, Vec<VolumeChange>>>,
}

impl RunContext {
    pub(crate) fn warn(&self, sign: WarningSign) {
        if let Some(watchlist) = &*self.watchlist.borrow() {
            watchlist.add(sign);
        }
    }

    /// The context of a boot: all machines take part, and nothing goes wrong.
    pub(crate) fn new(host: &Rc<Host>, accounts: &Accounts, config: &Arc<Config>) -> Self {
        let sharing = (0..).map(NodeIndex::new).zip(&config.machines).filter(|(_, machine)| {
            machine.mounts.iter().any(|mount| matches!(mount.storage, Storage::Shared(_)))
        });
        let is_application = config.faults.mix == FaultMix::Application;
        // Any run may use a statement that was prepared during the boot.
        let detail = if is_application { Detail::Exchanges } else { Detail::Statements };
        Self {
            host: Rc::clone(host),
            accounts: accounts.clone(),
            config: Arc::clone(config),
            nodes: config.names.servers + config.names.clients,
            date: Date::default(),
            age: Span::ZERO,
            clock_offset: config.load.time_of_day,
            uptime_offset: Span::ZERO,
            skipped: Cell::default(),
            http_faults: RefCell::default(),
            job_faults: RefCell::default(),
            looks_deeper: false,
            sole_property: None,
            splits_segments: false,
            keeps: Keeps::default(),
            mutation: None,
            wait_max: None,
            may_reuse: false,
            failpoints: Vec::new(),
            proxy: RefCell::default(),
            watchlist: RefCell::default(),
            off: Cell::default(),
            outages: Cell::default(),
            host_memory: RefCell::default(),
            core: RefCell::default(),
            spin_loops: host.spin_loop_count(),
            zone: RefCell::new(Zone::new(config)),
            traffic: RefCell::new(Traffic::new(detail)),
            round_trips: RefCell::new(is_application.then(RoundTripTracker::default)),
            unseen: RefCell::new(sharing.map(|(node, _)| (node, Vec::new())).collect()),
        }
    }

    /// What programs see when the engine's wall clock has this reading.
    pub(crate) fn wall_clock(&self, reading: WallTime) -> WallTime {
        self.date.shift(reading).plus(self.age).plus(self.clock_offset).plus(self.skipped.get())
    }

    /// Applies the faults that the engine leaves to the cluster as a whole.
    pub(crate) fn fault_begins(
        &self,
        now: Time,
        fault: &Fault,
        nodes: NodeSet,
        id: Option<FaultId>,
    ) {
        self.zone.borrow_mut().fault_begins(now, fault, nodes, id);
        self.http_faults.borrow_mut().fault_begins(fault, nodes, id);
        self.job_faults.borrow_mut().fault_begins(fault, nodes, id);
        let skip = time_skip::length(fault, self.wall_clock(EPOCH.plus(now.since(Time::ZERO))));
        self.skipped.update(|skipped| skipped.plus(skip));
    }

    /// Ends the fault with this `id`, or else all.
    pub(crate) fn faults_end(&self, id: Option<FaultId>) {
        self.zone.borrow_mut().faults_end(id);
        self.http_faults.borrow_mut().faults_end(id);
        self.job_faults.borrow_mut().faults_end(id);
    }

    /// Whether the world goes on after a violation of this property.
    pub(crate) fn goes_on_after(&self, property: &str) -> bool {
        self.looks_deeper && is_shallow(property) && self.sole_property != Some(property)
    }

    /// Whether this world would repeat. It would not after a new spin loop, which a timer finds,
    /// after a boot from a stale cache, or if it was cancelled.
    pub(crate) fn is_reproducible(&self) -> bool {
        !self.has_new_spin_loop() && !self.host.is_stale() && !self.host.is_cancelled()
    }

    pub(crate) fn has_new_spin_loop(&self) -> bool {
        self.host.spin_loop_count() > self.spin_loops
    }

    /// A kernel with the first files of the machine at `node`.
    pub(super) fn kernel(
        &self,
        node: NodeIndex,
        own: &MachineConfig,
        seed: Seed,
    ) -> Result<kernel::Machine, Diagnostic> {
        let config = provision::config(&self.config, node, own);
        let mut kernel =
            self.host.machine(config, seed.number()).map_err(|error| error.to_string())?;
        provision::add_files(&mut kernel, own).map_err(|error| error.to_string())?;
        Ok(kernel)
    }
}
