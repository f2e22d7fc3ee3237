//! The settings of a machine that runs a container image. They come from a Compose service.
//!
//! The image and the host names configure the machine's kernel. The rest tells its supervisor (its
//! init system) when the container counts as started, how to stop it, and when to restart it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use protosim_containers::compose::{Port, Resolver, Restart, Service};
use protosim_containers::image::Image;
use protosim_engine::engine::process::identity_of_text;
use protosim_engine::engine::{NodeSet, Span};
use protosim_kernel::{Signal, Source};

/// The settings that a container engine applies around the command of a machine.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent keys of a file")]
pub struct Container {
    /// The container's service, from which a real container can be made.
    pub service: Service,
    /// The identity and the settings of the container's image.
    pub unpacked: Arc<Image>,
    /// The root directory of the unpacked image.
    pub image: Source,
    /// Whether programs can write only to volumes.
    pub is_read_only: bool,
    /// The container's name in the engine, such as `shop-web-1`.
    pub name: String,
    /// The name that `uname` returns. The default is the container's ID.
    pub hostname: Option<String>,
    /// Further entries of `/etc/hosts`.
    pub hosts: Vec<(String, IpAddr)>,
    /// How the container looks up names.
    pub resolver: Resolver,
    /// The container's Compose networks, internal ones last. Without any, it has a fixed address.
    pub endpoints: Vec<Endpoint>,
    /// The sysctls `tcp_keepalive_time`, `_intvl` and `_probes`.
    pub tcp_keepalive: [Option<u32>; 3],
    /// The exposed and the published ports.
    pub ports: BTreeSet<Port>,
    /// The dependencies that only have to start, as with Compose's `service_started`.
    pub after_start: NodeSet,
    /// Whether the container is ready only when it has exited with 0.
    pub is_one_shot: bool,
    /// The restart policy.
    pub restart: Restart,
    /// The timing of the health check.
    pub health: Health,
    /// The signal that asks the command to stop.
    pub stop_signal: Signal,
    /// Whether process 1 is an init process instead of the command.
    pub has_init: bool,
    /// Whether standard input stays open, as with `stdin_open`.
    pub keeps_input: bool,
    /// Whether the container's command runs on a terminal.
    pub has_tty: bool,
    /// Whether Python would buffer its own output in Docker. Here it does not.
    pub unbuffers_python: bool,
    /// The keys of the container's service that are not simulated.
    pub unenforced: Vec<String>,
}

impl Container {
    /// The host name after this many deploys.
    pub(crate) fn hostname_after(&self, deploys: u32) -> String {
        // Docker's short IDs have 48 bits.
        let id = identity_of_text(&format!("{} {deploys}", self.name)) >> 16;
        self.hostname.clone().unwrap_or_else(|| format!("{id:012x}"))
    }
}

/// The interface of a container in one network.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// The name of the network, such as `shop_default`.
    pub network: String,
    /// The number of the network within its project.
    pub subnet: u8,
    /// Whether the network has neither a default route nor published ports.
    pub is_internal: bool,
    /// The aliases of the machine that are not valid in its other networks.
    pub aliases: BTreeSet<String>,
}

/// The timing of a health check. It is all zero if there is none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Health {
    /// The time from the first start to the first attempt.
    pub delay: Span,
    /// The time between later attempts. Zero if the check is not repeated.
    pub interval: Span,
    /// After this many failures in a row, the container is unhealthy.
    pub retries: u64,
    /// How long an attempt may take.
    pub timeout: Span,
    /// When the engine would call the container unhealthy.
    pub limit: Span,
    /// Whether another service starts only when this one is healthy.
    pub is_awaited: bool,
}
