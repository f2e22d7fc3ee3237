//! Docker's rules for a container: when it is up, how it is stopped, and whether it restarts.
//!
//! The supervisor consults these for a server that runs an image. A container is *up* once its
//! ports are open. It is *ready* once its health check passes too.

use std::sync::Arc;

use protosim_containers::compose::Restart;
use protosim_engine::engine::Span;
use protosim_kernel::{Job, Machine, Signal};

use crate::config::Container;

/// How long a container gets to open its ports. Some never do, such as a worker with the image of a
/// web server.
const PORTS_TIMEOUT: Span = Span::from_secs(20);

/// The state of one container across its restarts. Times are nanoseconds on the machine's monotonic
/// clock.
#[derive(Clone, Debug)]
pub(crate) struct Lifecycle {
    pub(super) config: Arc<Container>,
    /// The ports that were open when it was first up.
    opened: Option<Vec<u16>>,
    /// Until when it may take to open its ports.
    pub(super) deadline: Option<u64>,
    /// How often its command has failed, for the limit of `restart: on-failure`.
    failures: u32,
    /// Whether it has exited for good.
    pub(super) has_completed: bool,
}

impl Lifecycle {
    pub(super) const fn new(config: Arc<Container>) -> Self {
        Self { config, opened: None, deadline: None, failures: 0, has_completed: false }
    }

    /// Whether it has ever been up, healthy or not.
    pub(crate) const fn was_up(&self) -> bool {
        self.opened.is_some()
    }

    /// Its command starts. Returns the time of the first health check, unless that is now.
    pub(super) fn start(&mut self, kernel: &mut Machine, now: u64) -> Option<u64> {
        // A restarted container gets empty tmpfs mounts.
        if self.was_up() || self.failures > 0 {
            kernel.clear_memory();
        }
        self.deadline = Some(now + PORTS_TIMEOUT.as_ns());
        let delay = self.config.health.delay;
        (!self.was_up() && !delay.is_zero()).then(|| now.saturating_add(delay.as_ns()))
    }

    /// Whether it listens on all published ports, or else on an exposed one, or has timed out.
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
                "its command has not ended. If it needs more time, raise `recovery`"
            }
            Some(_) => "its ports are not open",
            None => "its health check does not pass within its timeout",
        }
    }

    /// Whether Compose would give up if a health check failed this long after the first start.
    pub(super) fn is_overdue(&self, age: u64) -> bool {
        self.config.health.is_awaited && age >= self.config.health.limit.as_ns()
    }

    /// What a user should know about an exit that fails the run, if that is not the usual advice.
    pub(super) fn exit_hint(&self, is_success: bool) -> Option<&'static str> {
        match self.config.restart {
            _ if is_success => {
                Some("\n\nAnother service waits for it to be healthy, which it never was.")
            }
            Restart::OnFailure(_) => Some("\n\nIt has used up its restarts."),
            Restart::Never | Restart::Always => None,
        }
    }

    /// When a health check that begins now is killed.
    pub(super) fn probe_deadline(&self, now: u64) -> Option<u64> {
        let timeout = self.config.health.timeout;
        (!timeout.is_zero()).then(|| now.saturating_add(timeout.as_ns()))
    }

    /// Asks its command to stop. Returns false if that ignores the signal, as process 1 does.
    pub(super) fn stop(&self, kernel: &mut Machine, job: Job) -> bool {
        let signal = self.config.stop_signal;
        let has_effect =
            self.config.has_init || signal == Signal::KILL || kernel.expects(job, signal);
        if has_effect {
            kernel.signal(job, signal);
        }
        has_effect
    }

    /// Whether it would start again after a failure.
    pub(super) fn restarts(&self) -> bool {
        match self.config.restart {
            Restart::Never => false,
            Restart::OnFailure(most) => self.failures < most,
            Restart::Always => true,
        }
    }

    /// Its command has exited by itself. Returns whether that completes it.
    pub(super) fn exit(&mut self, is_success: bool, was_healthy: bool) -> bool {
        self.failures += u32::from(!is_success);
        self.has_completed = is_success
            && (was_healthy || !self.config.health.is_awaited)
            && (self.config.is_one_shot || self.config.restart != Restart::Always);
        self.has_completed
    }
}
