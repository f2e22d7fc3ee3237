//! The bridge networks of a Compose project: who has which address, and who can reach whom.
//!
//! Each machine has a *fixed* address, `10.0.0.N`, which traces and captures show. The programs in a
//! Compose container see other ones: `172.18.SUBNET.N` for each of its networks. As in Docker, a
//! container gets the lowest free address when it starts, and gives it back when it stops.
//!
//! A container's fixed address works like a published port: it always leads to that container, which
//! sees the sender under a *proxy address* in its own network. That of the host is the gateway.
//! Replies can thus be told from direct traffic, and no connection needs to be tracked.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, Span, Time};

use crate::config::{Config, Endpoint, address};

const PREFIX: [u8; 2] = [172, 18];

// The last bytes of addresses.
const GATEWAY: u8 = 1;
const FIRST_CONTAINER: u8 = 2;
const FIRST_PROXY: u8 = 128;
const BROADCAST: u8 = 255;

/// Neighbors keep an ARP entry for this long, so their packets vanish without an error.
const ARP_CACHE: Span = Span::from_secs(30);

/// The source and the destination of a packet, as the programs of one machine see them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ends {
    pub(crate) from: Ipv4Addr,
    pub(crate) to: Ipv4Addr,
}

/// What a running container has.
#[derive(Clone, Debug)]
struct Attachment {
    /// One for each of the container's endpoints.
    addresses: Vec<Ipv4Addr>,
    hostname: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Bridges {
    config: Arc<Config>,
    attached: BTreeMap<NodeIndex, Attachment>,
    /// The free addresses that were in use during this run, and until when.
    released: BTreeMap<Ipv4Addr, Time>,
}

const fn in_subnet(subnet: u8, host: u8) -> Ipv4Addr {
    Ipv4Addr::new(PREFIX[0], PREFIX[1], subnet, host)
}

pub(crate) const fn gateway(endpoint: &Endpoint) -> Ipv4Addr {
    in_subnet(endpoint.subnet, GATEWAY)
}

/// `None` unless the address is in a bridge network.
pub(crate) fn subnet_of(address: Ipv4Addr) -> Option<u8> {
    let [prefix @ .., subnet, _] = address.octets();
    (prefix == PREFIX).then_some(subnet)
}

pub(crate) const fn is_broadcast(address: Ipv4Addr) -> bool {
    address.is_multicast() || address.octets()[3] == BROADCAST
}

impl Bridges {
    pub(crate) fn new(config: &Arc<Config>) -> Self {
        Self { config: Arc::clone(config), attached: BTreeMap::new(), released: BTreeMap::new() }
    }

    /// The state with which a run begins after this boot.
    pub(crate) fn after_boot(&self) -> Self {
        Self { released: BTreeMap::new(), ..self.clone() }
    }

    fn endpoints(&self, node: NodeIndex) -> &[Endpoint] {
        self.config.machines[node.index()].endpoints()
    }

    /// Gives a container an address in each of its networks.
    pub(crate) fn attach(&mut self, node: NodeIndex, hostname: &str) -> Vec<Ipv4Addr> {
        let mut addresses = Vec::new();
        for Endpoint { subnet, .. } in self.endpoints(node) {
            let mut pool = (FIRST_CONTAINER..FIRST_PROXY).map(|host| in_subnet(*subnet, host));
            let free = pool.find(|address| self.owner(*address).is_none());
            addresses.push(free.expect("a subnet has room for all machines"));
        }
        self.released.retain(|address, _| !addresses.contains(address));
        let attachment = Attachment { addresses: addresses.clone(), hostname: hostname.to_owned() };
        self.attached.insert(node, attachment);
        addresses
    }

    pub(crate) fn detach(&mut self, node: NodeIndex, now: Time) {
        if let Some(attachment) = self.attached.remove(&node) {
            self.released.extend(attachment.addresses.into_iter().map(|address| (address, now)));
        }
    }

    /// The addresses of a container, or none while it is stopped.
    pub(crate) fn addresses(&self, node: NodeIndex) -> &[Ipv4Addr] {
        self.attached.get(&node).map_or(&[], |attachment| &attachment.addresses)
    }

    fn owner(&self, address: Ipv4Addr) -> Option<NodeIndex> {
        let (node, _) = self.attached.iter().find(|(_, own)| own.addresses.contains(&address))?;
        Some(*node)
    }

    /// The first client stands for the host of the containers.
    fn host(&self) -> NodeIndex {
        NodeIndex::new(self.config.names.servers)
    }

    fn proxy_address(&self, node: NodeIndex, subnet: u8) -> Ipv4Addr {
        in_subnet(subnet, if node == self.host() { GATEWAY } else { FIRST_PROXY + node.number() })
    }

    /// The machine behind a proxy address.
    fn proxied(&self, address: Ipv4Addr) -> Option<NodeIndex> {
        let subnet = subnet_of(address)?;
        let mut nodes = NodeIndex::first(self.config.names.servers + self.config.names.clients);
        nodes.find(|node| self.proxy_address(*node, subnet) == address)
    }

    /// All addresses under which programs may see a machine.
    pub(crate) fn known_addresses(&self, node: NodeIndex) -> Vec<Ipv4Addr> {
        let endpoints = self.config.machines.iter().flat_map(|machine| machine.endpoints());
        let proxies = endpoints.map(|endpoint| self.proxy_address(node, endpoint.subnet));
        proxies
            .chain(self.addresses(node).iter().copied())
            .chain([address(node.number())])
            .collect()
    }

    /// The fixed address of the machine that gets packets for `to`, or else `to` itself.
    pub(crate) fn fixed_address(&self, to: Ipv4Addr) -> Ipv4Addr {
        self.owner(to).or_else(|| self.proxied(to)).map_or(to, |node| address(node.number()))
    }

    /// Whether a packet vanishes: it is for another network, or for a container that just stopped.
    pub(crate) fn drops(&self, Ends { from, to }: Ends, now: Time) -> bool {
        subnet_of(from).zip(subnet_of(to)).is_some_and(|(own, other)| own != other)
            || self.released.get(&to).is_some_and(|time| now.since(*time) < ARP_CACHE)
    }

    /// Translates the ends that the sender has used. `None` if the receiver lacks the address.
    pub(crate) fn arrival(
        &self,
        sender: NodeIndex,
        receiver: NodeIndex,
        sent: Ends,
    ) -> Option<Ends> {
        let fixed = address(receiver.number());
        let is_proxied = self.proxied(sent.to).is_some();
        let Some(first) = self.endpoints(receiver).first() else {
            let translated = Ends { from: address(sender.number()), to: fixed };
            return Some(if is_proxied { translated } else { sent });
        };

        let own = self.addresses(receiver);
        let to = *own.first()?;
        if is_proxied {
            return Some(Ends { from: address(sender.number()), to });
        }
        if sent.to == fixed {
            return Some(Ends { from: self.proxy_address(sender, first.subnet), to });
        }
        let is_meant = if is_broadcast(sent.to) {
            own.iter().any(|address| subnet_of(*address) == subnet_of(sent.from))
        } else {
            // An address outside the bridges is that of a DNS name which can move.
            own.contains(&sent.to) || subnet_of(sent.to).is_none()
        };
        is_meant.then_some(sent)
    }

    /// The running containers with this name, in the first of the asker's networks that has any.
    pub(crate) fn resolve(&self, asker: NodeIndex, name: &str) -> Vec<Ipv4Addr> {
        let Some(own) = &self.config.machines[asker.index()].container else { return Vec::new() };
        let name = own.resolver.links.get(name).map_or(name, String::as_str);
        let mut found = Vec::new();
        for Endpoint { network, subnet, .. } in self.endpoints(asker) {
            let name = name.strip_suffix(&format!(".{network}")).unwrap_or(name);
            for (node, attachment) in &self.attached {
                for (endpoint, address) in self.endpoints(*node).iter().zip(&attachment.addresses) {
                    if endpoint.subnet == *subnet && self.is_called(*node, endpoint, name) {
                        found.push(*address);
                    }
                }
            }
            if !found.is_empty() {
                break;
            }
        }
        found
    }

    fn is_called(&self, node: NodeIndex, endpoint: &Endpoint, name: &str) -> bool {
        let machine = &self.config.machines[node.index()];
        // A client's name is the simulator's invention, and may be that of a service too.
        if self.attached[&node].hostname == name || machine.name == name && !machine.is_client() {
            return true;
        }
        let is_scoped = machine.endpoints().iter().any(|other| other.aliases.contains(name));
        machine.aliases.iter().any(|alias| alias == name)
            && (!is_scoped || endpoint.aliases.contains(name))
    }

    /// The result of a reverse lookup: `CONTAINER.NETWORK`.
    pub(crate) fn name_of(&self, asker: NodeIndex, address: Ipv4Addr) -> Option<String> {
        let subnet = subnet_of(address)?;
        let endpoint = self.endpoints(asker).iter().find(|endpoint| endpoint.subnet == subnet)?;
        let container = self.config.machines[self.owner(address)?.index()].container.as_ref()?;
        Some(format!("{}.{}", container.name, endpoint.network))
    }
}
