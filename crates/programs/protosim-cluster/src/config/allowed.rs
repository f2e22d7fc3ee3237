//! Which kinds of faults a test allows, after `--only-faults` has narrowed its lists.

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, NodeSet};

use super::{Config, FaultKind, FaultMix, MachineConfig};

impl Config {
    /// Whether this kind of fault may strike `node`, or its links.
    pub fn allows_on(&self, kind: FaultKind, node: NodeIndex) -> bool {
        let machine = &self.machines[node.index()];
        if kind == FaultKind::Dns && machine.is_trusted {
            return false;
        }
        if kind.is_network() || matches!(kind, FaultKind::Dns | FaultKind::Delay) {
            return self.faults.kinds.contains(&kind);
        }
        if kind == FaultKind::Http && !machine.is_mock {
            return false;
        }
        if kind == FaultKind::Job && !self.load.workers().contains(node) {
            return false;
        }
        if kind == FaultKind::Upgrade && machine.upgrade.is_empty() {
            return false;
        }
        machine.faults.contains(&kind)
    }

    /// The trusted servers that may restart, provided that they
    /// [keep their data](crate::calm_run::CalmRun::restartable) in the calm run. Only the lap of an
    /// application with drawn requests asks that.
    pub fn restart_candidates(&self) -> NodeSet {
        let is_asked = self.faults.mix == FaultMix::Application
            && !self.load.is_self_paced
            && self.faults.kinds.contains(&FaultKind::Terminate);
        if !is_asked {
            return NodeSet::EMPTY;
        }
        let servers = NodeIndex::first(self.names.servers);
        servers.filter(|node| self.machines[node.index()].is_restart_unproven).collect()
    }

    /// The kinds that the user has asked for by name. `--only-faults` replaces those of the file.
    pub fn requested_kinds(&self) -> impl Iterator<Item = FaultKind> {
        let named =
            if self.flags.faults.is_empty() { &self.faults.listed } else { &self.flags.faults };
        FaultKind::ALL.into_iter().filter(|kind| named.contains(kind))
    }

    /// The clients whose thread schedules some seeds search. They run the user's own tests, unlike
    /// those that send drawn requests.
    pub fn scheduled_clients(&self) -> impl Iterator<Item = NodeIndex> {
        let is_asked = self.faults.delay_ppm > 0
            || self.faults.kinds == [FaultKind::Delay]
            || !self.faults.focus.is_empty()
            || self.flags.faults.contains(&FaultKind::Delay)
            || self.flags.faults.contains(&FaultKind::Stall);
        let clients = if is_asked && self.load.is_self_paced { self.names.clients } else { 0 };
        let first = self.names.servers + self.load.requesting_clients;
        (first..self.names.servers + clients).map(NodeIndex::new)
    }

    /// Whether this kind of fault may strike anywhere.
    ///
    /// # Errors
    ///
    /// The reason why it may not, with a remedy.
    pub fn check_allowed(&self, kind: FaultKind) -> Result<(), Diagnostic> {
        let has_upgrade = self.servers().iter().any(|server| !server.upgrade.is_empty());
        let mut nodes = NodeIndex::first(self.names.servers + self.names.clients);
        let (reason, remedy) = if kind.is_network() && self.machines.len() == 1 {
            ("needs a second machine", "add a workload or a server")
        } else if kind == FaultKind::Upgrade && !has_upgrade {
            ("needs a second version", "set `upgrade` for a machine group")
        } else if kind == FaultKind::Dns && self.dns.is_none() {
            ("needs machines that use DNS", "add `[faults.dns]`")
        } else if kind == FaultKind::Outage && self.faults.mix != FaultMix::Application {
            ("needs the application mix", "set `mix = \"application\"` in `[faults]`")
        } else if kind == FaultKind::Http && !self.servers().iter().any(|server| server.is_mock) {
            ("needs a mock", "add a machine with `mock`")
        } else if kind == FaultKind::Job && self.load.workers().is_empty() {
            ("needs workers", "use `[workload.jobs]`, with `worker` or `workers`")
        } else if kind == FaultKind::Idle && self.load.idle_requests.is_none() {
            (
                "needs jobs as the only workload",
                "use `[workload.jobs]`, or `skip-time` in a scenario",
            )
        } else if kind == FaultKind::Idle && !self.servers().iter().all(|server| may_idle(server)) {
            ("must be allowed on all servers", "add it to `faults.kinds` and `faults.machines`")
        } else if !nodes.any(|node| self.allows_on(kind, node)) {
            ("is not allowed on any machine", "add it to `faults.kinds` or `faults.machines`")
        } else {
            return Ok(());
        };
        Err(Diagnostic::new(format!("`{kind}` {reason}")).hint(remedy))
    }
}

/// Time passes for all machines or for none. One that has run once and exited cannot object.
fn may_idle(server: &MachineConfig) -> bool {
    server.faults.contains(&FaultKind::Idle)
        || server.run.is_empty()
        || server.container.as_ref().is_some_and(|container| container.is_one_shot)
}
