//! The records of the name server, and its active faults.
//!
//! Compose containers find each other in their [`Bridges`]. Other host names are fixed. A name from
//! `faults.dns.names` can *move* to another machine, as in a failover. Each move gives it a new
//! address, a [`Lease`], and the old one expires some time later.

use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, NodeSet, Seed, Span, Time};
use protosim_engine::faults::{DnsFailure, Fault, FaultId};

use crate::bridges::Bridges;
use crate::config::{Config, Dns, address};

/// The positions in the network that no machine has. Names that move get these addresses.
const POSITIONS: Range<u8> = 99..250;

/// The time to live of the answers from Docker's name server.
const DOCKER_TTL: Span = Span::from_secs(600);

const DELAY_MAX: Span = Span::from_secs(3600);

/// A further address of a machine, which it has got for a name.
#[derive(Clone, Debug)]
pub(crate) struct Lease {
    pub(crate) name: String,
    pub(crate) machine: NodeIndex,
    address: Ipv4Addr,
    /// When the name has left the address.
    left: Option<Time>,
}

#[derive(Clone, Debug)]
struct ActiveFault {
    id: FaultId,
    fault: Fault,
    /// The machines whose lookups the fault affects.
    nodes: NodeSet,
}

/// The state of the name server, shared by all machines. The run's observer updates its faults and
/// its time.
#[derive(Clone, Debug)]
pub(crate) struct Zone {
    config: Arc<Config>,
    /// Oldest first.
    leases: Vec<Lease>,
    faults: Vec<ActiveFault>,
    pub(crate) bridges: Bridges,
    pub(crate) now: Time,
}

impl Zone {
    pub(crate) fn new(config: &Arc<Config>) -> Self {
        let mut zone = Self {
            config: Arc::clone(config),
            leases: Vec::new(),
            faults: Vec::new(),
            bridges: Bridges::new(config),
            now: Time::ZERO,
        };
        for (name, machines) in config.dns.iter().flat_map(|dns| &dns.names) {
            zone.assign(name, machines[0]);
        }
        zone
    }

    /// Gives a name a new address. If all have been used, it is the oldest one without a name.
    fn assign(&mut self, name: &str, machine: NodeIndex) {
        for lease in self.leases.iter_mut().filter(|lease| lease.name == name) {
            lease.left.get_or_insert(self.now);
        }
        let address = POSITIONS.map(address).nth(self.leases.len()).unwrap_or_else(|| {
            let oldest = self.leases.iter().position(|lease| lease.left.is_some());
            self.leases.remove(oldest.expect("there are more addresses than names")).address
        });
        self.leases.push(Lease { name: name.to_owned(), machine, address, left: None });
    }

    pub(crate) fn fault_begins(
        &mut self,
        now: Time,
        fault: &Fault,
        nodes: NodeSet,
        id: Option<FaultId>,
    ) {
        self.now = now;
        match (fault, id) {
            (Fault::SlowDns { .. } | Fault::FailDns { .. }, Some(id)) => {
                self.faults.push(ActiveFault { id, fault: fault.clone(), nodes });
            }
            (Fault::MoveName { name, .. }, _) => {
                if let Some(machine) = nodes.iter().next() {
                    self.assign(name, machine);
                }
            }
            (Fault::Heal {}, _) => self.faults_end(None),
            _ => {}
        }
    }

    /// Ends the fault with this `id`, or else all.
    pub(crate) fn faults_end(&mut self, id: Option<FaultId>) {
        match id {
            Some(id) => self.faults.retain(|active| active.id != id),
            None => self.faults.clear(),
        }
    }

    /// How late a machine gets the answer for a name, and how its lookup fails.
    pub(super) fn lookup_faults(
        &self,
        asker: NodeIndex,
        wanted: &str,
    ) -> (Span, Option<DnsFailure>) {
        let mut delay = Span::ZERO;
        let mut failure = None;
        let is_meant = |name: Option<&str>| name.is_none_or(|name| name == wanted);
        for ActiveFault { fault, .. } in
            self.faults.iter().filter(|active| active.nodes.contains(asker))
        {
            if let Fault::SlowDns { name, by, .. } = fault
                && is_meant(name.as_deref())
            {
                delay = delay.max(*by);
            } else if let Fault::FailDns { name, how, .. } = fault
                && is_meant(name.as_deref())
            {
                failure = Some(*how);
            }
        }
        (delay, failure)
    }

    fn is_bridged(&self, node: NodeIndex) -> bool {
        !self.config.machines[node.index()].endpoints().is_empty()
    }

    pub(super) fn ttl(&self, asker: NodeIndex) -> Span {
        match &self.config.dns {
            Some(dns) => dns.ttl,
            None if self.is_bridged(asker) => DOCKER_TTL,
            None => Dns::TTL,
        }
    }

    /// The addresses of a name. Like Docker, it shuffles those of a service's replicas.
    pub(super) fn addresses(&self, asker: NodeIndex, name: &str, order: Seed) -> Vec<Ipv4Addr> {
        let mut found = self.bridges.resolve(asker, name);
        if found.is_empty() {
            let records = self.records(asker).filter(|(other, _)| *other == name);
            return records.map(|(_, address)| address).collect();
        }
        order.stream("replicas").shuffle(&mut found);
        found
    }

    pub(super) fn name_of(&self, asker: NodeIndex, address: Ipv4Addr) -> Option<String> {
        match self.records(asker).find(|(_, other)| *other == address) {
            Some((name, _)) => Some(name.to_owned()),
            None => self.bridges.name_of(asker, address),
        }
    }

    /// The names that a machine can look up outside its Compose networks.
    fn records(&self, asker: NodeIndex) -> impl Iterator<Item = (&str, Ipv4Addr)> {
        let current = self.leases.iter().filter(|lease| lease.left.is_none());
        let is_visible = move |host| {
            let mut machines = (0..).zip(&self.config.machines);
            !self.is_bridged(asker)
                || machines.any(|(position, other)| {
                    address(position) == host && other.endpoints().is_empty()
                })
        };
        let hosts = self.config.hosts().filter(move |(_, host)| is_visible(*host));
        let all = hosts.chain(current.map(|lease| (&*lease.name, lease.address)));
        all.chain([("localhost", Ipv4Addr::LOCALHOST)])
    }

    pub(crate) fn lease(&self, address: Ipv4Addr) -> Option<&Lease> {
        self.leases.iter().find(|lease| lease.address == address)
    }

    /// Whether an address has stopped taking new connections.
    pub(crate) fn has_expired(&self, lease: &Lease) -> bool {
        let grace = self.config.dns.as_ref().map_or(Span::ZERO, Dns::grace);
        lease.left.is_some_and(|left| self.now.since(left) >= grace)
    }
}

/// Why a cluster cannot have this DNS fault. `None` if it can, or if the fault is not about DNS.
pub(crate) fn invalid_fault(config: &Config, fault: &Fault) -> Option<String> {
    let name = if let Fault::SlowDns { name, .. } | Fault::FailDns { name, .. } = fault {
        name.as_deref()
    } else if let Fault::MoveName { name, .. } = fault {
        Some(&**name)
    } else {
        return None;
    };
    let Some(dns) = &config.dns else {
        return Some(format!(
            "`{}` has no effect: add `[faults.dns]` to protosim.toml",
            fault.name()
        ));
    };
    if matches!(fault, Fault::SlowDns { by, .. } if *by > DELAY_MAX) {
        return Some(format!("`by` exceeds the maximum of {DELAY_MAX}"));
    }

    // A fault without a name affects all lookups.
    let name = name?;
    let Fault::MoveName { to, .. } = fault else {
        let known =
            config.hosts().map(|(host, _)| host).chain(dns.names.keys().map(String::as_str));
        let known = Vec::from_iter(known);
        return (!known.contains(&name))
            .then(|| format!("unknown name `{name}`. The cluster has: {}", known.join(", ")));
    };
    let Some(machines) = dns.names.get(name) else {
        return Some(format!(
            "`{name}` cannot move: add it to `faults.dns.names` in protosim.toml"
        ));
    };
    let labels = Vec::from_iter(machines.iter().map(|machine| config.name(machine.number())));
    let is_allowed = config.names.node(to).is_some_and(|to| machines.contains(&to));
    (!is_allowed).then(|| format!("`{name}` can only move to one of: {}", labels.join(", ")))
}
