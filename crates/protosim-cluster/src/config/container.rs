//! What a machine has if it runs an image.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use protosim_containers::compose::{Port, Restart};
use protosim_engine::engine::{NodeSet, Span};
use protosim_kernel::{Signal, Source};

/// The settings that a container engine applies around the command of a machine.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent keys of a file")]
pub struct Container {
    pub(crate) image: Source,
    pub(crate) is_read_only: bool,
    pub(crate) hostname: String,
    /// Further entries of `/etc/hosts`.
    pub(crate) hosts: Vec<(String, Ipv4Addr)>,
    /// It can look up the containers that are in one of these too. Without any, it is in all.
    pub(crate) networks: BTreeSet<String>,
    pub(crate) ports: BTreeSet<Port>,
    /// The machines that it waits for, but whose health or end it does not wait for.
    pub(crate) after_start: NodeSet,
    /// Whether it is ready only when it has exited with 0.
    pub(crate) is_one_shot: bool,
    pub(crate) restart: Restart,
    pub(crate) health: Health,
    pub(crate) stop_signal: Signal,
    /// Whether that signal has its default effect. For process 1, it has none.
    pub(crate) has_init: bool,
    pub(crate) keeps_input: bool,
    /// The keys of its service that are not simulated.
    pub(crate) unenforced: Vec<String>,
}

/// The timing of a health check. It is all zero if there is none.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Health {
    /// The time from the first start to the first attempt.
    pub(crate) delay: Span,
    /// How long an attempt may take.
    pub(crate) timeout: Span,
    /// When the engine would call the container unhealthy.
    pub(crate) limit: Span,
    /// Whether another service starts only when this one is healthy.
    pub(crate) is_awaited: bool,
}

/// The kinds of commands in a test template of Antithesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestRole {
    /// Prepares the system, before all others and without faults.
    First,
    /// Runs many times, and several at once.
    Parallel,
    /// Runs many times, but never beside another driver.
    Serial,
    /// Is the only driver of a run.
    Singleton,
    /// Runs beside any driver.
    Anytime,
    /// Runs without faults, after all others were killed.
    Eventually,
    /// Runs without faults, after all others have finished.
    Finally,
}

impl TestRole {
    pub(crate) fn of(file_name: &str) -> Option<Self> {
        let prefixes = [
            ("first_", Self::First),
            ("parallel_driver_", Self::Parallel),
            ("serial_driver_", Self::Serial),
            ("singleton_driver_", Self::Singleton),
            ("anytime_", Self::Anytime),
            ("eventually_", Self::Eventually),
            ("finally_", Self::Finally),
        ];
        prefixes.into_iter().find(|(prefix, _)| file_name.starts_with(prefix)).map(|(_, role)| role)
    }
}
