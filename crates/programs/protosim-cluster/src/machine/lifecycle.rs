//! Docker's rules for a container: when it is up, how it is stopped, and whether it restarts.
//!
//! The supervisor consults these for a server that runs an image. A container is *up* once its
//! ports are open. It is *ready* once its health check passes too.

use std::sync::Arc;

use protosim_containers::compose::Restart;
use protosim_engine::engine::Span;
use protosim_kernel::Machine;

use crate::config::Container;

/// How long a container gets to open its ports. Some never do, such as a worker with the image of a
/// web server.
const PORTS_TIMEOUT: Span = Span::from_secs(20);

/// Roughly what the engine needs to start a container. Its dependencies have this head start.
const START: Span = Span::from_ms(500);

/// How long the network outlasts the command. The last packets leave in this time.
const TEARDOWN: Span = Span::from_ms(100);

/// Docker's first delay of a restart. It doubles with each quick exit.
const FIRST_BACKOFF: Span = Span::from_ms(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Created,
    Running,
    /// The container's command has ended, but the container still has its addresses.
    Exiting {
        until: u64,
    },
    Exited,
}

/// What a container has yet to show at the end of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FinalCheck {
    Healthy,
    /// The container's command has failed a moment ago, so the container must also keep running for
    /// a while.
    Stable,
}

/// The state of one container across its restarts. Times are nanoseconds on the machine's monotonic
/// clock.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a container")]
pub(crate) struct Lifecycle {
    pub(super) config: Arc<Container>,
    pub(super) state: State,
    /// How often the container has been replaced by a new one.
    deploys: u32,
    /// Whether the container's next start replaces it.
    pub(super) is_outdated: bool,
    /// The number of faults that keep the container paused.
    pub(super) freezes: u32,
    /// When the services that depend on the container start, unless it is up earlier.
    head_start: Option<u64>,
    /// When the next periodic health check is due.
    pub(super) next_check: Option<u64>,
    /// How many periodic health checks have failed in a row.
    pub(super) failed_checks: u64,
    pub(super) final_check: Option<FinalCheck>,
    /// Whether the last exit of the container's command was a failure.
    pub(super) has_failed: bool,
    /// Whether the user has been told that Python's output is not buffered.
    pub(super) has_reported_python: bool,
    /// The ports that were open when the container was first up.
    opened: Option<Vec<u16>>,
    /// Until when the container may take to open its ports.
    deadline: Option<u64>,
    /// How often the container's command has failed, for the limit of `restart: on-failure`.
    pub(super) failures: u32,
    /// Whether the container has exited for good.
    pub(super) has_completed: bool,
}

impl Lifecycle {
    pub(super) const fn new(config: Arc<Container>) -> Self {
        Self {
            config,
            state: State::Created,
            deploys: 0,
            is_outdated: false,
            freezes: 0,
            head_start: None,
            next_check: None,
            failed_checks: 0,
            final_check: None,
            has_failed: false,
            has_reported_python: false,
            opened: None,
            deadline: None,
            failures: 0,
            has_completed: false,
        }
    }

    /// Whether the container has ever been up, healthy or not.
    const fn was_up(&self) -> bool {
        self.opened.is_some()
    }

    /// Whether the container meets Compose's condition `service_started`.
    pub(crate) fn has_started(&self) -> bool {
        self.was_up() || self.state != State::Created && self.head_start.is_none()
    }

    /// When [`Self::advance`] or a health check is due.
    pub(super) fn deadline(&self) -> Option<u64> {
        let teardown = if let State::Exiting { until } = self.state { Some(until) } else { None };
        [self.deadline, self.head_start, self.next_check, teardown].into_iter().flatten().min()
    }

    /// Lets time pass. `has_command` says whether its command still runs.
    pub(super) fn advance(&mut self, now: u64, has_command: bool) {
        self.deadline.take_if(|time| *time <= now);
        self.head_start.take_if(|time| *time <= now);
        match self.state {
            State::Running if !has_command => {
                self.state = State::Exiting { until: now + TEARDOWN.as_ns() };
            }
            State::Exiting { until } if until <= now => self.state = State::Exited,
            State::Created | State::Running | State::Exiting { .. } | State::Exited => {}
        }
    }

    pub(super) fn lose_power(&mut self) {
        if self.state != State::Created {
            self.state = State::Exited;
        }
        self.head_start = None;
    }

    /// Replaces it by a new container, if a deploy has asked for that. Returns whether it has.
    pub(super) fn recreate(&mut self, kernel: &mut Machine) -> bool {
        if !std::mem::take(&mut self.is_outdated) || self.state != State::Exited {
            return false;
        }
        self.deploys += 1;
        kernel.discard_layer();
        kernel.set_hostname(self.config.hostname_after(self.deploys));
        true
    }

    /// The time from an exit to the next start.
    pub(super) const fn restart_delay(doublings: u32) -> Span {
        FIRST_BACKOFF.times(1 << doublings).plus(START)
    }

    /// Records that the container's command starts. Returns the time of the first health check,
    /// unless that is now.
    pub(super) fn start(&mut self, kernel: &mut Machine, now: u64) -> Option<u64> {
        match self.state {
            State::Created => self.head_start = Some(now + START.as_ns()),
            // A restarted container gets empty tmpfs mounts.
            State::Exited => kernel.clear_memory(),
            State::Running | State::Exiting { .. } => {}
        }
        self.state = State::Running;
        self.failed_checks = 0;
        self.deadline = Some(now + PORTS_TIMEOUT.as_ns());
        let delay = self.config.health.delay;
        (!self.was_up() && !delay.is_zero()).then(|| now.saturating_add(delay.as_ns()))
    }

    /// Whether the container listens on all published ports, or else on an exposed one, or has
    /// timed out.
    pub(super) fn is_up(&mut self, kernel: &Machine) -> bool {
        let is_open = |port: &u16| kernel.is_listening(*port) && !kernel.is_loopback_only(*port);
        let ports = || self.config.ports.iter().filter(|port| !port.is_udp);
        let open: Vec<_> = ports().map(|port| port.target).filter(is_open).collect();
        let listens = match &self.opened {
            // After a restart, only the ports from the first start are expected.
            Some(opened) => opened.iter().all(is_open),
            None => ports()
                .all(|port| is_open(&port.target) || port.published.is_none() && !open.is_empty()),
        };
        if listens || self.deadline.is_none() {
            self.deadline = None;
            self.opened.get_or_insert(open);
        }
        self.deadline.is_none()
    }

    /// Why it is not ready, although its command runs.
    pub(super) fn missing(&self) -> &'static str {
        match self.deadline {
            _ if self.config.is_one_shot => {
                "its command is still running. If it needs more time, raise `recovery`"
            }
            Some(_) => "its ports are not open",
            None if self.config.health.timeout.is_zero() && self.has_failed => {
                "its command keeps failing"
            }
            None => "its health check does not pass",
        }
    }

    /// Whether Compose would give up if a health check failed this long after the first start.
    pub(super) fn is_overdue(&self, age: u64) -> bool {
        self.config.health.is_awaited && age >= self.config.health.limit.as_ns()
    }

    /// What a user should know about an exit that fails the run, if that is not the usual advice.
    pub(super) fn exit_hint(&self, is_success: bool, is_early: bool) -> Option<&'static str> {
        match self.config.restart {
            _ if is_success => {
                Some("Another service is waiting for it, but it never became healthy.")
            }
            _ if is_early && !self.config.after_start.is_empty() => Some(
                "`depends_on` does not wait until a service listens. For the first start, use \
                 `condition: service_healthy`, or `after` in protosim.toml. If the service exits on \
                 purpose, set `restart`.",
            ),
            Restart::OnFailure(_) => Some("It has reached its restart limit."),
            Restart::Never | Restart::Always => None,
        }
    }

    /// When a health check that begins now is killed.
    pub(super) fn probe_deadline(&self, now: u64) -> Option<u64> {
        let timeout = self.config.health.timeout;
        (!timeout.is_zero()).then(|| now.saturating_add(timeout.as_ns()))
    }

    /// Whether the container would start again after a failure.
    pub(super) fn restarts(&self) -> bool {
        match self.config.restart {
            Restart::Never => false,
            Restart::OnFailure(most) => self.failures < most,
            Restart::Always => true,
        }
    }

    pub(super) fn has_restart_limit(&self) -> bool {
        matches!(self.config.restart, Restart::OnFailure(most) if most < u32::MAX)
    }

    /// Records that the container's command has exited by itself. Returns whether that completes
    /// the container.
    pub(super) fn exit(&mut self, is_success: bool, was_healthy: bool) -> bool {
        self.failures += u32::from(!is_success);
        self.has_failed = !is_success;
        if is_success {
            self.final_check = None;
        }
        self.has_completed = is_success
            && (was_healthy || !self.config.health.is_awaited)
            && (self.config.is_one_shot || self.config.restart != Restart::Always);
        self.has_completed
    }
}
