//! Prepares the kernel of a machine: its names, its forwarded ports, and its first files.
//!
//! This happens before the boot, and again if a machine loses its disk. An `agent_host` is a host
//! name under which programs reach the simulator's workload code on their own machine.

use std::net::{Ipv4Addr, SocketAddrV4};

use protosim_engine::engine::NodeIndex;
use protosim_kernel::{self as kernel, Forward};

use crate::config::{Config, MachineConfig, address};
use crate::dns::{self, NAME_SERVER};

/// The address of a machine's `agent_host`. Packets to it never leave the machine.
pub(super) const AGENT_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 252);

/// Docker's name server. Configurations of proxies often have its address.
const EMBEDDED_DNS: Forward = Forward {
    from: SocketAddrV4::new(Ipv4Addr::new(127, 0, 0, 11), dns::PORT),
    to: SocketAddrV4::new(NAME_SERVER, dns::PORT),
    is_udp: true,
};

/// The kernel settings of the machine `own`, which has the index `node`.
pub(super) fn config(cluster: &Config, node: NodeIndex, own: &MachineConfig) -> kernel::Config {
    let name = own.container.as_ref().map_or(&own.name, |container| &container.hostname);
    let mut config = kernel::Config::new(name, address(node.number()));
    config.name_server = NAME_SERVER;
    if let Some(container) = &own.container {
        config.image = Some(container.image.clone());
        config.hosts.extend(container.hosts.clone());
        config.forwards.push(EMBEDDED_DNS);
    } else {
        // With `[faults.dns]`, other machines must be looked up, so that DNS faults have an effect.
        let hosts = cluster
            .hosts()
            .filter(|(_, address)| cluster.dns.is_none() || *address == config.address);
        config.hosts = hosts.map(|(name, address)| (name.to_owned(), address)).collect();
        config.visible.clone_from(&cluster.host.shared);
        if own.is_client() {
            config.forwards.extend(published_ports(cluster));
        }
    }
    if let Some(host) = own.agent_host {
        config.hosts.push((host.to_owned(), AGENT_ADDRESS));
    }
    config
}

/// A client without an image stands for the host of the containers.
fn published_ports(cluster: &Config) -> Vec<Forward> {
    let mut forwards = Vec::new();
    for (position, server) in (0..).zip(cluster.servers()) {
        for port in server.container.iter().flat_map(|container| &container.ports) {
            forwards.extend(port.published.map(|published| Forward {
                from: SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, published),
                to: SocketAddrV4::new(address(position), port.target),
                is_udp: port.is_udp,
            }));
        }
    }
    forwards
}

pub(super) fn add_files(
    kernel: &mut kernel::Machine,
    own: &MachineConfig,
) -> Result<(), kernel::Error> {
    for mount in &own.mounts {
        kernel.mount(mount)?;
    }
    for path in &own.directories {
        kernel.create_directories(path)?;
    }
    for (path, text) in &own.files {
        let mode = if text.starts_with("#!") { 0o755 } else { 0o644 };
        kernel.install(path, Some(text.as_bytes()), mode)?;
    }
    for (path, wanted) in &own.ownerships {
        let owner = kernel::Owner { user: wanted.user, group: wanted.group };
        kernel.set_permissions(path, owner, wanted.mode)?;
    }
    if own.container.as_ref().is_some_and(|container| container.is_read_only) {
        kernel.protect_root();
    }
    Ok(())
}
