//! The configuration of one machine: its programs, its files, its readiness conditions and its
//! checks.
//!
//! It is built from `protosim.toml`, a Compose service or a test in Rust, and never changes during
//! a run. The machine's supervisor (its init system) follows it to start programs and judge their
//! exits.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use protosim_containers::compose::{Ownership, Restart};
use protosim_engine::engine::{NodeIndex, Span};
use protosim_kernel::{Command, Mount};
use regex::Regex;

use super::container::{Container, Endpoint};
use super::fault_kind::FaultKind;
use super::secrets::Secrets;

/// The programs of one machine, and how to judge them.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent keys of a file")]
pub struct MachineConfig {
    /// The machine's host name.
    pub name: String,
    /// The name that the machine shares with its replicas. Failure signatures use it instead of the
    /// host name.
    pub group: String,
    /// The machine's other host names.
    pub aliases: Vec<String>,
    /// A port that machines without an image reach at `localhost`, as if Docker had published it.
    pub published_port: Option<u16>,
    /// Whether the machine is a dependency that is not under test.
    pub is_trusted: bool,
    /// Whether the machine's program is the built-in mock of an HTTP API.
    pub is_mock: bool,
    /// The certificate of a CA that the machine's programs trust in addition to the public ones.
    pub extra_ca: Option<&'static str>,
    /// The faults that the machine is trusted not to have. No scenario may give it one.
    pub spared: Vec<FaultKind>,
    /// Whether the machine is spared `terminate` only because nothing says that it keeps its data.
    pub is_restart_unproven: bool,
    /// The name of the workload whose client the machine is. `None` for servers, which come first.
    pub workload: Option<&'static str>,
    /// Whether the machine is a part of the simulator, which no fault may strike.
    pub is_reliable: bool,
    /// The machine's image and how to run it. Without one, the machine sees the system of the host.
    pub container: Option<Arc<Container>>,
    /// The machine's volumes, outer ones first.
    pub mounts: Vec<Mount>,
    /// The directories that must exist.
    pub directories: Vec<String>,
    /// The paths and contents of the machine's first files.
    pub files: Vec<(String, String)>,
    /// The paths among the machine's mounts and first files that get another owner or mode.
    pub ownerships: Vec<(String, Ownership)>,
    /// The machines that must be ready before this one starts.
    pub after: Vec<NodeIndex>,
    /// Runs once, in order, before [`Self::run`].
    pub setup: Vec<Arc<Program>>,
    /// The programs that keep running.
    pub run: Vec<Arc<Program>>,
    /// Replaces [`Self::run`] after an upgrade. Empty if there is none.
    pub upgrade: Vec<Arc<Program>>,
    /// Whether a second upgrade returns to [`Self::run`].
    pub rolls_back: bool,
    /// How long the machine's programs have after `SIGTERM`. Without it, they have until the fault
    /// ends.
    pub grace: Option<Span>,
    /// Whether new programs may start while the old ones use their grace period.
    pub overlaps: bool,
    /// The conditions that the machine meets when it is ready.
    pub ready: Readiness,
    /// The user's checks that run on the machine.
    pub checks: Vec<Arc<Check>>,
    /// A host name under which the machine's programs reach its agents, without crossing the
    /// network.
    pub agent_host: Option<&'static str>,
    /// The commands that workloads may start on the machine, by name.
    pub commands: BTreeMap<String, Arc<Program>>,
    /// Which exits of the machine's programs are followed by another start. This takes precedence
    /// over the policy of its container, and has no limit.
    pub restart: Restart,
    /// The init system that sets the delays and limits of restarts, if the user has named one.
    pub init_system: Option<InitSystem>,
    /// Whether a Rust panic is tolerated, as long as the program survives it.
    pub may_panic: bool,
    /// Whether the crash of a process is left to its parent, if it has one.
    pub children_may_crash: bool,
    /// What the machine logs when it becomes the leader.
    pub leader: Option<Regex>,
    /// The secrets of the whole cluster, because any machine can learn them from another.
    pub secrets: Arc<Secrets>,
    /// What the machine must not log.
    pub forbidden: Vec<Regex>,
    /// The faults that seeds may draw for the machine.
    pub faults: Vec<FaultKind>,
}

impl MachineConfig {
    /// The restart policy that its container would need on Docker.
    #[must_use]
    pub fn restart_policy(&self) -> Restart {
        match (self.restart, &self.container) {
            (Restart::Never, Some(container)) => container.restart,
            (own, _) => own,
        }
    }

    /// The machine's interfaces in Compose networks. Only a Compose service has any.
    pub fn endpoints(&self) -> &[Endpoint] {
        self.container.as_ref().map_or(&[], |container| &container.endpoints)
    }

    /// Whether a fault may replace its container by a new one. That would undo a setup, and two
    /// containers cannot overlap on one machine.
    pub fn is_deployed(&self) -> bool {
        !self.endpoints().is_empty() && !self.is_trusted && self.setup.is_empty() && !self.overlaps
    }

    /// A server without programs.
    #[must_use]
    pub fn server(name: &str, group: &str) -> Self {
        Self { name: name.to_owned(), group: group.to_owned(), ..Self::default() }
    }

    /// A client of `workload` without programs, which waits for the first `after` machines.
    #[must_use]
    pub fn client(workload: &'static str, index: u8, after: u8) -> Self {
        let after = NodeIndex::first(after).collect();
        Self { workload: Some(workload), after, ..Self::server(&format!("c{index}"), "client") }
    }

    /// Whether the machine belongs to a workload, and not to the system under test.
    #[must_use]
    pub const fn is_client(&self) -> bool {
        self.workload.is_some()
    }
}

/// A supervisor that gives up on a program that keeps failing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitSystem {
    /// systemd with `Restart=on-failure`, and otherwise its defaults.
    Systemd,
    /// supervisord with its defaults.
    Supervisord,
}

/// A command with its environment.
#[derive(Clone, Debug)]
pub struct Program {
    /// A short name for reports, such as `postgres` or `client.py`.
    pub name: String,
    /// What the kernel starts.
    pub command: Command,
}

/// Where a check finds the history so far.
pub const HISTORY_FILE: &str = "/run/protosim/history.jsonl";

/// A command that prints what is wrong. It passes if it prints nothing, and exits with 0.
#[derive(Debug)]
pub struct Check {
    /// The check's name in the file.
    pub name: String,
    /// The command.
    pub program: Arc<Program>,
    /// When the check must pass.
    pub holds: Holds,
    /// How long the check is retried before its failure counts.
    pub within: Span,
}

/// When a check must pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holds {
    /// At any moment of a run.
    Always,
    /// When the run has ended.
    AtEnd,
}

/// The conditions that a machine meets when it is ready.
#[derive(Clone, Debug, Default)]
pub struct Readiness {
    /// TCP ports on which something listens.
    pub ports: Vec<u16>,
    /// What a program has logged since its start.
    pub log: Option<Regex>,
    /// A command that succeeds.
    pub probe: Option<Arc<Program>>,
    /// Set if the program must answer its agent. The text explains a missing answer in reports.
    pub handshake: Option<&'static str>,
}

/// The address of the machine at this position of the cluster.
#[must_use]
pub const fn address(position: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, position + 1)
}
