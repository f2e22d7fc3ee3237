//! The state of a machine.
//!
//! [`Kernel`] has one field for each subsystem. Subsystems are mostly free functions that take the
//! whole kernel, because a syscall often touches several of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::clock::{Clocks, Nanos, TICK};
use crate::config::Config;
use crate::console::Consoles;
use crate::descriptors::OpenFiles;
use crate::event::Event;
use crate::fs::FileSystem;
use crate::host_memory::HostMemory;
use crate::net::Network;
use crate::process::Tasks;
use crate::process::holds::Holds;
use crate::process::scheduler::Scheduler;
use crate::random::Seed;
use crate::regions::Regions;
use crate::terminal::Terminals;
use crate::wait_queues::WaitQueues;

/// Everything that a machine knows, except the memory of its programs. A snapshot is a clone.
#[derive(Clone, Debug)]
pub(crate) struct Kernel {
    pub(crate) config: Arc<Config>,
    pub(crate) seed: Seed,
    pub(crate) clocks: Clocks,
    /// The processes, threads and address spaces.
    pub(crate) tasks: Tasks,
    pub(crate) scheduler: Scheduler,
    pub(crate) files: OpenFiles,
    pub(crate) fs: FileSystem,
    pub(crate) net: Network,
    /// The expiry times of timerfds.
    pub(crate) alarms: crate::poll::timerfd::Alarms,
    /// The standard streams of the commands that the simulator has started.
    pub(crate) consoles: Consoles,
    pub(crate) terminals: Terminals,
    /// The events that the simulator has not collected yet.
    pub(crate) events: Vec<Event>,
    pub(crate) wait_queues: WaitQueues,
    /// The allocator of the memory that processes can share.
    pub(crate) regions: Regions,
    pub(crate) host_memory: HostMemory,
    /// The unsupported features that the user has already been told about.
    reported: BTreeSet<String>,
}

impl Kernel {
    pub(crate) fn new(config: Config, seed: Seed) -> Self {
        Self {
            fs: FileSystem::new(&config),
            net: Network::default(),
            config: Arc::new(config),
            seed,
            clocks: Clocks::default(),
            tasks: Tasks::default(),
            scheduler: Scheduler::default(),
            files: OpenFiles::default(),
            alarms: BTreeSet::new(),
            consoles: Consoles::default(),
            terminals: Terminals::default(),
            events: Vec::new(),
            wait_queues: WaitQueues::default(),
            regions: Regions::default(),
            host_memory: HostMemory::default(),
            reported: BTreeSet::new(),
        }
    }

    /// Discards the state that a power loss destroys. The file system is reset separately.
    pub(crate) fn reset(&mut self) {
        self.net = Network::default();
        self.terminals = Terminals::default();
        self.clocks.monotonic = 0;
        self.tasks = Tasks::default();
        self.files = OpenFiles::default();
        self.consoles = Consoles::default();
        self.alarms.clear();
        self.wait_queues = WaitQueues::default();
        // Holds are the faults that pause single threads.
        self.scheduler.holds = Holds::default();
        self.scheduler.holds_end = 0;
        self.scheduler.stalls_end = 0;

        // Recorded holds stay for the report. They must not look active now that the clock is at
        // zero.
        for held in self.scheduler.held.iter_mut().flatten() {
            held.until = 0;
        }
    }

    pub(crate) const fn now(&self) -> Nanos {
        self.clocks.monotonic
    }

    /// The clocks with which a change of a file is stamped.
    pub(crate) fn file_clocks(&self) -> Clocks {
        let lag = if self.config.has_coarse_file_times { self.now() % TICK } else { 0 };
        Clocks { realtime: self.clocks.realtime.saturating_sub(lag), ..self.clocks }
    }

    /// Tells the user, once, that a program has asked for something that is not simulated.
    pub(crate) fn unsupported(&mut self, what: String) {
        if self.reported.insert(what.clone()) {
            self.events.push(Event::Unsupported(what));
        }
    }
}
