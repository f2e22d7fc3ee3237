//! What one machine runs.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, Span};
use protosim_kernel::{Command, Mount};
use regex::Regex;

use super::container::{Container, TestRole};
use super::fault_kind::FaultKind;

/// The programs of one machine, and how to judge them.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent keys of a file")]
pub struct MachineConfig {
    /// Its host name.
    pub name: String,
    /// The name that it shares with equal machines. Signatures have it.
    pub kind: String,
    /// Its other host names.
    pub aliases: Vec<String>,
    /// Whether it is a dependency that is not under test.
    pub is_trusted: bool,
    /// The faults that it is trusted not to have. No scenario may give it one.
    pub spared: Vec<FaultKind>,
    /// Whether it must be able to do jobs alone.
    pub is_worker: bool,
    /// Whether it runs the workload. Clients follow the servers.
    pub is_client: bool,
    /// Whether it is a part of the simulator, which no fault may strike.
    pub is_reliable: bool,
    /// Its image and how to run that. Without one, it sees the system of the host.
    pub container: Option<Arc<Container>>,
    /// Its volumes, outer ones first.
    pub mounts: Vec<Mount>,
    /// The directories that must exist.
    pub directories: Vec<String>,
    /// The paths and contents of its first files.
    pub files: Vec<(String, String)>,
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
    /// How long its programs have after `SIGTERM`. Without it, they have until the fault ends.
    pub grace: Option<Span>,
    /// Whether new programs may start while the old ones use their grace period.
    pub overlaps: bool,
    /// The conditions that it meets when it is ready.
    pub ready: Readiness,
    /// Must succeed at the end of a run.
    pub check: Option<Arc<Program>>,
    /// Makes a backup while the programs run.
    pub backup: Option<Arc<Program>>,
    /// Replaces their data by that backup while they are stopped.
    pub restore: Option<Arc<Program>>,
    /// The named checks that run on it.
    pub checks: Vec<Arc<Check>>,
    /// The command that is the workload of a client.
    pub workload: Option<Arc<Program>>,
    /// Whether that is a test suite, which reports its tests and can order faults.
    pub runs_suite: bool,
    /// Its part of a test template of Antithesis.
    pub test_commands: Vec<(TestRole, Arc<Program>)>,
    /// The administrative scripts or the commands for jobs that a client may run, by name.
    pub scripts: BTreeMap<String, Arc<Program>>,
    /// Whether programs that exit are started again.
    pub restarts: bool,
    /// Whether a panic of Rust is no failure by itself.
    pub may_panic: bool,
    /// Whether the crash of a process is left to its parent, if it has one.
    pub children_may_crash: bool,
    /// What it logs when it becomes the leader.
    pub leader: Option<Regex>,
    /// What it must not log.
    pub forbidden: Vec<Regex>,
    /// The faults that seeds may draw for it.
    pub faults: Vec<FaultKind>,
}

impl MachineConfig {
    /// Whether it can look up the names of another machine.
    pub(crate) fn shares_network(&self, other: &Self) -> bool {
        let Some((own, other)) = self.container.as_ref().zip(other.container.as_ref()) else {
            return true;
        };
        own.networks.is_empty()
            || other.networks.is_empty()
            || !own.networks.is_disjoint(&other.networks)
    }

    /// A server without programs.
    #[must_use]
    pub fn server(name: &str, kind: &str) -> Self {
        Self { name: name.to_owned(), kind: kind.to_owned(), ..Self::default() }
    }

    /// A client without programs, which waits for the first `after` machines.
    #[must_use]
    pub fn client(index: u8, after: u8) -> Self {
        let after = NodeIndex::first(after).collect();
        Self { is_client: true, after, ..Self::server(&format!("c{index}"), "client") }
    }
}

/// A command with its environment.
#[derive(Debug)]
pub struct Program {
    /// A short name for reports, such as `postgres` or `client.py`.
    pub name: String,
    /// What the kernel starts.
    pub command: Command,
}

/// In the arguments of a command for jobs, this stands for the ID.
pub(crate) const JOB_ID: &str = "{id}";

/// Where a check finds the history so far.
pub(crate) const HISTORY_FILE: &str = "/run/protosim/history.jsonl";

/// A command that prints what is wrong. It passes if it prints nothing, and exits with 0.
#[derive(Debug)]
pub struct Check {
    /// Its name in the file.
    pub name: String,
    /// The command.
    pub program: Arc<Program>,
    /// When it must pass.
    pub holds: Holds,
}

/// When a check must pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holds {
    /// At any moment of a run.
    Always,
    /// When the run has ended.
    AtEnd,
    /// At most this long after that.
    Within(Span),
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
    /// What the program must answer on its standard streams, as words for a report.
    pub handshake: Option<&'static str>,
}

/// The address of the machine at this position of the cluster.
#[must_use]
pub const fn address(position: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, position + 1)
}
