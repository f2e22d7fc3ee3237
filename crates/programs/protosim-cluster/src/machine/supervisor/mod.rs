//! The init system of a machine: it starts and stops the programs, and judges how they end.
//!
//! A *service* is a long-running program from the key `run`. A [`Task`] is what the supervisor
//! knows about a job. This file has the state.
//!
//! - `startup`: runs the setup, starts the services, and tests readiness.
//! - `exits`: decides whether an exit or a crash leads to a restart or fails the run.
//! - `backoff`: delays those restarts. `start_limit` does so for systemd and supervisord.
//! - `faults`: applies kills, power losses, stalls and disk errors.
//! - `processes`: kills a single process.
//! - `container`: adds what a container engine does, such as pauses and health checks.
//! - `logs`: interprets what programs print.
//! - `status`: explains why a machine is stuck.

mod backoff;
mod container;
mod exits;
mod faults;
mod logs;
mod processes;
mod start_limit;
mod startup;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protosim_engine::engine::Span;
use protosim_engine::run::{NOT_SIMULATED, RunningProgram};
use protosim_kernel::{Exit, Job};

use self::backoff::RestartBackoff;
pub use self::exits::Exited;
pub(crate) use self::exits::{Crash, exit_text};
pub use self::logs::FACT;
use self::processes::KilledProcess;
use self::start_limit::StartLimit;
pub use self::status::StatusReport;
use crate::config::{Config, FaultKind, MachineConfig, Program};
use crate::machine::event::Event;
use crate::machine::lifecycle::Lifecycle;
use crate::machine::output::{Panic, Tail};
use crate::oracle::Facts;

/// The time between a kill and the next start, in which the kernel frees ports and locks.
const AFTER_KILL: Span = Span::from_ms(1);

/// A service that exits within this time after its start is in a crash loop.
pub(crate) const CRASH_LOOP: Span = Span::from_secs(10);

/// How far a machine gets by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Goal {
    /// Nothing starts.
    Idle,
    /// The setup is done and durable.
    Installed,
    /// The services run.
    Running,
}

/// Why a program runs. That decides who judges its exit, and when it is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A step of the key `setup`.
    Setup,
    /// The program with this index in the key `run`.
    Service(usize),
    /// A service that was asked to stop.
    Stopping,
    /// The command that tests readiness.
    Probe,
    /// A check or a debugging command, whose caller judges its exit.
    Exec,
    /// An agent's long-running command. Its client is busy until it exits.
    Main,
    /// An agent's administrative script.
    Script,
    /// An agent's command for a single operation. Traces show the operation instead.
    Request,
    /// An agent's numbered command on a server. As with `docker exec`, it dies with the services.
    Attached(u32),
}

impl Purpose {
    /// Whether the start and the end of such a program are events.
    const fn is_reported(self) -> bool {
        !matches!(self, Self::Probe | Self::Request)
    }
}

#[derive(Clone, Debug)]
struct Task {
    purpose: Purpose,
    program: Arc<Program>,
    /// The task's last lines of output, for the report of a failure.
    tail: Tail,
    /// Whether the task is a service that has logged the line of `ready.log`.
    has_logged_ready: bool,
    /// Whether the program may end by itself, and is then started again.
    may_exit: bool,
    /// The panic that the task is reporting. `None` if it may panic.
    panic: Option<Panic>,
    /// When the task's grace period ends, or its timeout if it is a probe.
    killed_at: Option<u64>,
}

/// How a service has failed, without details that vary between attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ServiceFailure {
    exit: Exit,
    cause: String,
}

/// The progress of the services since their last start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Stopped,
    Started,
    /// The line that shows readiness has appeared.
    Logged,
    /// The command that tests readiness has succeeded.
    Probed,
    Ready,
}

/// The init system of one machine. Times are readings of the machine's monotonic clock.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a machine")]
pub struct Supervisor {
    /// The machine's programs, with the parameters of this run.
    pub config: Arc<MachineConfig>,
    /// The cluster's timeout. The delays of probes scale with it.
    timeout: Span,
    backoff: RestartBackoff,
    /// Replaces the backoff if the user has named an init system.
    start_limit: Option<StartLimit>,
    /// Whether a service that has violated a property starts again, so that the run can go on.
    pub(crate) looks_deeper: bool,
    pub(crate) goal: Goal,
    /// Whether the machine has ever been ready.
    pub(crate) was_ready: bool,
    /// Whether a file has become corrupt. The programs may then complain, and refuse to work.
    pub(crate) has_corrupt_file: bool,
    /// Whether a call has failed because of a fault of the disk.
    has_seen_disk_error: bool,
    /// Set during the catch-up period after a time skip.
    pub(crate) catches_up_until: Option<u64>,
    /// Whether an exit, an abort or a forbidden line was tolerated during such a period.
    pub(crate) was_excused: bool,
    /// How often a service has exited by itself in this run, and was allowed to start again. The
    /// keys say how it has exited.
    pub(crate) excused_exits: BTreeMap<String, u64>,
    /// When a connection was last reset or refused.
    pub(crate) last_reset: Option<u64>,
    /// The named values that the machine's programs have published for invariants.
    pub(crate) facts: Facts,
    /// `None` unless the machine is a server with an image.
    pub(crate) lifecycle: Option<Lifecycle>,
    /// The code locations at which a stall has held a thread.
    pub(crate) held_at: BTreeSet<&'static str>,
    /// The faults that the machine's programs have run into during the current step, such as a disk
    /// error.
    pub encountered: Vec<FaultKind>,
    /// Whether the supervisor has reported a violation that ends the run.
    has_failed: bool,
    /// The number of setup steps that have succeeded.
    steps_done: usize,
    stage: Stage,
    /// Whether a service that had logged the line of `ready.log` has exited, with no such line since.
    awaits_ready_line: bool,
    is_upgraded: bool,
    tasks: BTreeMap<Job, Task>,
    /// The number of faults that keep the services stopped.
    stops: u32,
    /// The victim of a `kill-process` that has not ended, if a shell has started it.
    unsupervised: Option<KilledProcess>,
    /// No service or probe starts before this time.
    wait_until: Option<u64>,
    /// The number of failed readiness probes since the services started.
    probes: u64,
    /// The last probe or service that ended without being a failure.
    last_exit: Option<(Task, Exit)>,
    /// How many times in a row a service has failed in the same way.
    pub(crate) equal_exits: u32,
    failure: Option<ServiceFailure>,
    /// What has happened since the node last took this list.
    pub(crate) events: Vec<Event>,
}

impl Supervisor {
    pub(crate) fn new(config: Arc<MachineConfig>, cluster: &Config) -> Self {
        let lifecycle =
            if config.is_client() { None } else { config.container.clone().map(Lifecycle::new) };
        // A passing run must say which Compose keys it has ignored.
        let keys = config.container.iter().flat_map(|container| &container.unenforced);
        let events = keys
            .map(|key| Event::Mark { name: format!("{NOT_SIMULATED}`{key}`"), is_reached: true })
            .collect();
        Self {
            backoff: RestartBackoff::new(cluster, lifecycle.is_some()),
            start_limit: config.init_system.map(StartLimit::new),
            looks_deeper: false,
            lifecycle,
            config,
            timeout: cluster.timeout,
            goal: Goal::Idle,
            was_ready: false,
            has_corrupt_file: false,
            has_seen_disk_error: false,
            catches_up_until: None,
            was_excused: false,
            excused_exits: BTreeMap::new(),
            last_reset: None,
            facts: Facts::new(),
            held_at: BTreeSet::new(),
            encountered: Vec::new(),
            has_failed: false,
            steps_done: 0,
            stage: Stage::Stopped,
            awaits_ready_line: false,
            is_upgraded: false,
            tasks: BTreeMap::new(),
            stops: 0,
            unsupervised: None,
            wait_until: None,
            probes: 0,
            last_exit: None,
            equal_exits: 0,
            failure: None,
            events,
        }
    }

    /// Tells it whether any machine of the cluster has an outage.
    pub(crate) fn set_outage(&mut self, has_outage: bool) {
        // Fewer restarts would save a container from the limit of its restart policy.
        let has_limit = self.lifecycle.as_ref().is_some_and(Lifecycle::has_restart_limit);
        self.backoff.set_outage(has_outage && !has_limit);
    }

    pub(crate) fn has_reached(&self, goal: Goal) -> bool {
        if goal == Goal::Running { self.is_ready() } else { self.is_installed() }
    }

    fn is_installed(&self) -> bool {
        self.steps_done == self.config.setup.len()
    }

    /// Whether the services run, and meet all readiness conditions.
    pub fn is_ready(&self) -> bool {
        self.stage == Stage::Ready
    }

    /// Whether time was skipped a moment ago. The programs have missed their heartbeats through no
    /// fault of their own, so they may complain or exit.
    pub const fn is_catching_up(&self) -> bool {
        self.catches_up_until.is_some()
    }

    /// Whether a program has ended after a file became corrupt. The machine waits for its repair.
    pub(crate) const fn has_given_up(&self) -> bool {
        self.has_corrupt_file && self.last_exit.is_some() && matches!(self.stage, Stage::Stopped)
    }

    pub(crate) const fn state(&self) -> &'static str {
        match self.stage {
            Stage::Stopped => "stopped",
            Stage::Started | Stage::Logged | Stage::Probed => "starting",
            Stage::Ready => "ready",
        }
    }

    /// When [`Self::advance`] must be called again.
    pub(crate) fn deadline(&self) -> Option<u64> {
        if self.freezes() > 0 {
            return None;
        }
        let container = self.lifecycle.as_ref().and_then(Lifecycle::deadline);
        self.tasks
            .values()
            .filter_map(|task| task.killed_at)
            .chain(self.wait_until)
            .chain(container)
            .min()
    }

    /// The process group that runs for this purpose, if any.
    pub fn job(&self, purpose: Purpose) -> Option<Job> {
        self.tasks.iter().find(|(_, task)| task.purpose == purpose).map(|(job, _)| *job)
    }

    /// The running programs that reports show.
    pub(crate) fn programs(&self) -> impl Iterator<Item = RunningProgram<'_>> {
        let reported = self.tasks.iter().filter(|(_, task)| task.purpose.is_reported());
        reported.map(|(job, Task { program, .. })| RunningProgram {
            id: job.0,
            name: &program.name,
            arguments: &program.command.arguments,
        })
    }
}
