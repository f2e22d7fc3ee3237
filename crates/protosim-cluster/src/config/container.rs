//! The settings of a machine that runs a container image. They come from a Compose service.
//!
//! The image and the host names configure the machine's kernel. The rest tells its supervisor (its
//! init system) when the container counts as started, how to stop it, and when to restart it.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use protosim_containers::compose::{Port, Restart};
use protosim_engine::engine::{NodeSet, Span};
use protosim_kernel::{Signal, Source};

/// The settings that a container engine applies around the command of a machine.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent keys of a file")]
pub struct Container {
    /// The root directory of the unpacked image.
    pub image: Source,
    /// Whether programs can write only to volumes.
    pub is_read_only: bool,
    /// The name that `uname` returns.
    pub hostname: String,
    /// Further entries of `/etc/hosts`.
    pub hosts: Vec<(String, Ipv4Addr)>,
    /// It can look up the containers that are in one of these too. Without any, it is in all.
    pub networks: BTreeSet<String>,
    /// The exposed and the published ports.
    pub ports: BTreeSet<Port>,
    /// The dependencies that only have to start, as with Compose's `service_started`.
    pub after_start: NodeSet,
    /// Whether it is ready only when it has exited with 0.
    pub is_one_shot: bool,
    /// The restart policy.
    pub restart: Restart,
    /// The timing of the health check.
    pub health: Health,
    /// The signal that asks the command to stop.
    pub stop_signal: Signal,
    /// Whether that signal has its default effect. For process 1, it has none.
    pub has_init: bool,
    /// Whether standard input stays open, as with `stdin_open`.
    pub keeps_input: bool,
    /// The keys of its service that are not simulated.
    pub unenforced: Vec<String>,
}

/// The timing of a health check. It is all zero if there is none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Health {
    /// The time from the first start to the first attempt.
    pub delay: Span,
    /// How long an attempt may take.
    pub timeout: Span,
    /// When the engine would call the container unhealthy.
    pub limit: Span,
    /// Whether another service starts only when this one is healthy.
    pub is_awaited: bool,
}
