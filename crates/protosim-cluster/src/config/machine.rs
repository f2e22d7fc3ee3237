//! What one machine runs.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use protosim_engine::engine::NodeIndex;
use protosim_kernel::Command;
use regex::Regex;

use super::fault_kind::FaultKind;

/// The programs of one machine, and how to judge them.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent keys of a file")]
pub struct MachineConfig {
    /// Its host name.
    pub name: String,
    /// The name that it shares with equal machines. Signatures have it.
    pub kind: String,
    /// Whether it runs the workload. Clients follow the servers.
    pub is_client: bool,
    /// Whether it is a part of the simulator, which no fault may strike.
    pub is_reliable: bool,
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
    /// The conditions that it meets when it is ready.
    pub ready: Readiness,
    /// Must succeed at the end of a run.
    pub check: Option<Arc<Program>>,
    /// The command that is the workload of a client.
    pub workload: Option<Arc<Program>>,
    /// The administrative scripts that a client may run, by name.
    pub scripts: BTreeMap<String, Arc<Program>>,
    /// Whether programs that exit are started again.
    pub restarts: bool,
    /// Whether a panic of Rust is no failure by itself.
    pub may_panic: bool,
    /// What it logs when it becomes the leader.
    pub leader: Option<Regex>,
    /// What it must not log.
    pub forbidden: Vec<Regex>,
    /// The faults that seeds may draw for it.
    pub faults: Vec<FaultKind>,
}

impl MachineConfig {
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
