//! A service of a Compose file, with all short forms and variables resolved.
//!
//! These types are the result of loading a project. The simulator builds its machines from them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::inputs::Inputs;
use super::yaml::SourceLocation;
use crate::image::{Build, HealthCheck};

/// What the file says about one service. Its image supplies the fields that are `None`.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent keys of a file")]
pub struct Service {
    /// Where the file defines the service.
    pub place: Option<SourceLocation>,
    /// The name of the service's image.
    pub image: String,
    /// How to build the image.
    pub build: Option<Build>,
    /// Whether the image must not come from a registry.
    pub never_pulls: bool,
    /// The number of containers. It is zero if no active profile has the service.
    pub replicas: u8,
    /// The start of the service's command line.
    pub entrypoint: Option<Vec<String>>,
    /// The arguments that follow the entrypoint.
    pub command: Option<Vec<String>>,
    /// The service's variables. One without a value is removed from those of the image.
    pub environment: BTreeMap<String, Option<String>>,
    /// The service's values that may be secret.
    pub inputs: Inputs,
    /// The service's working directory.
    pub directory: Option<String>,
    /// `USER` or `USER:GROUP`.
    pub user: Option<String>,
    /// The service's supplementary groups.
    pub groups: Vec<String>,
    /// The capabilities that the service gets in addition to the usual ones, by name.
    pub added_capabilities: Vec<String>,
    /// The default capabilities that the service loses, by name.
    pub dropped_capabilities: Vec<String>,
    /// Whether set-user-ID programs gain nothing.
    pub no_new_privileges: bool,
    /// Soft and hard resource limits, by name.
    pub limits: BTreeMap<String, [u64; 2]>,
    /// The service's host name.
    pub hostname: Option<String>,
    /// The name that replaces `PROJECT-SERVICE-NUMBER`.
    pub container_name: Option<String>,
    /// The service's other names in all of its networks.
    pub aliases: BTreeSet<String>,
    /// How the service looks up names.
    pub resolver: Resolver,
    /// The networks that the service is in.
    pub networks: BTreeMap<String, Membership>,
    /// Further entries of `/etc/hosts`: the addresses for each name. One may be `host-gateway`.
    pub hosts: BTreeMap<String, Vec<String>>,
    /// The sysctls `tcp_keepalive_time`, `_intvl` and `_probes`.
    pub tcp_keepalive: [Option<u32>; 3],
    /// The service's exposed and published ports.
    pub ports: BTreeSet<Port>,
    /// The service's volumes, secrets and configs, by their absolute paths in the container.
    pub mounts: BTreeMap<String, Mount>,
    /// Whether the service's root file system is read-only.
    pub is_read_only: bool,
    /// The services that this one waits for.
    pub dependencies: BTreeMap<String, Condition>,
    /// What the service changes in the health check of its image.
    pub health_check: HealthCheck,
    /// The service's restart policy.
    pub restart: Restart,
    /// The name or the number of the signal that stops the service.
    pub stop_signal: Option<String>,
    /// The nanoseconds between that signal and `SIGKILL`.
    pub stop_grace_period: Option<u64>,
    /// Whether an init process forwards signals to the service.
    pub has_init: bool,
    /// Whether the service's standard input stays open.
    pub keeps_input: bool,
    /// Whether the service's standard streams are a terminal.
    pub has_tty: bool,
    /// The service's keys that are accepted, but not enforced, such as limits on memory.
    pub unenforced: Vec<String>,
}

impl Service {
    /// The memory for the parts that can be much larger than their definitions, in bytes.
    pub(super) fn size(&self) -> usize {
        let variables = self.environment.iter().map(|(name, value)| {
            2 * size_of::<String>() + name.len() + value.as_ref().map_or(0, String::len)
        });
        let mounts = self.mounts.values().map(Mount::size);
        variables.chain(mounts).sum::<usize>() + self.ports.len() * size_of::<Port>()
    }
}

/// The keys of a service that affect only its own lookups.
#[derive(Clone, Debug, Default)]
pub struct Resolver {
    /// What follows the service's host name in `/etc/hosts`.
    pub domain: Option<String>,
    /// The `search` line of `/etc/resolv.conf`.
    pub search: Vec<String>,
    /// The `options` line of that file.
    pub options: Vec<String>,
    /// The service's `links`: the linked service for each further name.
    pub links: BTreeMap<String, String>,
}

/// The settings of a service for one network.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    /// The name of the network in the engine, such as `shop_default`.
    pub network: String,
    /// Whether the network has no connection to the host.
    pub is_internal: bool,
    /// The names that the service has only there.
    pub aliases: BTreeSet<String>,
}

/// What a service waits for in another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The other service's command runs.
    Started,
    /// The other service's health check has passed.
    Healthy,
    /// The other service's command has exited with 0.
    Completed,
}

/// When a container starts again after it has exited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Restart {
    /// The container stays stopped.
    #[default]
    Never,
    /// After a failure, at most this many times.
    OnFailure(u32),
    /// After each exit.
    Always,
}

/// A port of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Port {
    /// The port's number in the container.
    pub target: u16,
    /// The port's number on the host, if the file fixes one.
    pub published: Option<u16>,
    /// Whether the port is for UDP instead of TCP.
    pub is_udp: bool,
}

/// A directory or a file that is mounted in a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    /// Where the mount's files come from.
    pub source: MountSource,
    /// Whether the container cannot change the mounted files.
    pub is_read_only: bool,
}

impl Mount {
    /// The memory that a copy of the mount takes, in bytes.
    pub(super) const fn size(&self) -> usize {
        size_of::<Self>()
            + if let MountSource::Text(text, _) = &self.source { text.len() } else { 0 }
    }
}

/// The kinds of mounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MountSource {
    /// A volume.
    Volume {
        /// The volume's name, followed by a path if only a part of it is mounted. `None` if it is
        /// anonymous.
        name: Option<String>,
        /// Whether the volume begins with the image's files at the path where it is mounted.
        copies: bool,
    },
    /// An absolute path of the host.
    Bind(PathBuf),
    /// A `tmpfs`.
    Memory(Tmpfs),
    /// A file with these contents.
    Text(String, Ownership),
}

/// The options of a `tmpfs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tmpfs {
    /// The capacity of the `tmpfs` in bytes, if it has a limit.
    pub size: Option<u64>,
    /// Whether files in the `tmpfs` can be executed.
    pub allows_exec: bool,
    /// The owner and the mode of the top directory of the `tmpfs`.
    pub ownership: Ownership,
}

/// The owner and the mode that a Compose file asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ownership {
    /// The user ID.
    pub user: u32,
    /// The group ID.
    pub group: u32,
    /// The permissions, unless the default applies.
    pub mode: Option<u32>,
}
