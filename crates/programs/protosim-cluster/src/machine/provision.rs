//! Prepares the kernel of a machine: its names, its forwarded ports, and its first files.
//!
//! This happens before the boot, and again if a machine loses its disk. An `agent_host` is a host
//! name under which programs reach the simulator's workload code on their own machine.

use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};

use protosim_containers::compose::Resolver;
use protosim_engine::engine::NodeIndex;
use protosim_kernel::{self as kernel, Forward};

use crate::bridges;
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
    let mut config = kernel::Config::new(&own.name, address(node.number()));
    config.name_server = NAME_SERVER;
    config.extra_ca = own.extra_ca;
    let endpoints = cluster.machines.iter().flat_map(|machine| machine.endpoints());
    config.routed = endpoints.map(bridges::gateway).chain([config.address]).collect();
    if let Some(first) = own.endpoints().first() {
        config.gateway = (!first.is_internal).then_some(bridges::gateway(first));
        for host in [bridges::gateway(first), address(cluster.names.servers)] {
            config.forwards.extend(published_ports(cluster, host));
        }
    }
    if let Some(container) = &own.container {
        config.name = container.hostname_after(0);
        config.image = Some(container.image.clone());
        for (name, address) in &container.hosts {
            if let IpAddr::V4(address) = address {
                config.hosts.push((name.clone(), *address));
            }
        }
        config.tcp_keepalive = container.tcp_keepalive;
        config.forwards.push(EMBEDDED_DNS);
    } else {
        // With `[faults.dns]`, other machines must be looked up, so that DNS faults have an effect.
        let hosts = cluster
            .hosts()
            .filter(|(_, address)| cluster.dns.is_none() || *address == config.address);
        config.hosts = hosts.map(|(name, address)| (name.to_owned(), address)).collect();
        config.visible.clone_from(&cluster.host.shared);
        if own.is_client() {
            // A client without an image stands for the host of the containers.
            config.forwards.extend(published_ports(cluster, Ipv4Addr::UNSPECIFIED));
        } else if own.published_port.is_none() {
            // The default settings of an application expect its services on `localhost`.
            let is_free = |forward: &Forward| !own.ready.ports.contains(&forward.from.port());
            config
                .forwards
                .extend(service_ports(cluster, Ipv4Addr::LOCALHOST).into_iter().filter(is_free));
        }
    }
    if let Some(host) = own.agent_host {
        config.hosts.push((host.to_owned(), AGENT_ADDRESS));
    }
    config
}

/// Makes the ports of the known services available at the address `host`.
fn service_ports(cluster: &Config, host: Ipv4Addr) -> Vec<Forward> {
    let mut forwards = Vec::new();
    for (position, server) in (0..).zip(cluster.servers()) {
        forwards.extend(server.published_port.map(|port| Forward {
            from: SocketAddrV4::new(host, port),
            to: SocketAddrV4::new(address(position), port),
            is_udp: false,
        }));
    }
    forwards
}

/// Makes all published ports available at the address `host`.
fn published_ports(cluster: &Config, host: Ipv4Addr) -> Vec<Forward> {
    let mut forwards = service_ports(cluster, host);
    for (position, server) in (0..).zip(cluster.servers()) {
        if server.endpoints().first().is_some_and(|endpoint| endpoint.is_internal) {
            continue;
        }
        for port in server.container.iter().flat_map(|container| &container.ports) {
            forwards.extend(port.published.map(|published| Forward {
                from: SocketAddrV4::new(host, published),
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
    if own.container.is_some() {
        kernel.save_layer();
    }
    Ok(())
}

/// Writes the files in `/etc` that Docker generates at each start of a container.
pub(super) fn describe_network(
    kernel: &mut kernel::Machine,
    own: &MachineConfig,
    addresses: &[Ipv4Addr],
) {
    let Some(container) = &own.container else { return };
    let hostname = kernel.hostname().to_owned();
    let own_names = match &container.resolver.domain {
        Some(domain) => format!("{hostname}.{domain} {hostname}"),
        None => hostname.clone(),
    };
    let extra = container.hosts.iter().map(|(name, address)| (&**name, *address));
    let agent = own.agent_host.map(|name| (name, AGENT_ADDRESS.into()));
    let interfaces = addresses.iter().map(|address| (&*own_names, IpAddr::V4(*address)));
    let mut hosts = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n".to_owned();
    for (name, address) in extra.chain(agent).chain(interfaces) {
        hosts += &format!("{address}\t{name}\n");
    }

    let files = [
        ("/etc/hosts", hosts),
        ("/etc/hostname", hostname + "\n"),
        ("/etc/resolv.conf", resolv_conf(&container.resolver)),
    ];
    for (path, text) in files {
        let is_mounted = own.mounts.iter().any(|mount| mount.target == path)
            || own.files.iter().any(|(other, _)| other == path);
        if !is_mounted && let Err(error) = kernel.install(path, Some(text.as_bytes()), 0o644) {
            tracing::debug!(%error, "the image has no usable /etc");
        }
    }
}

fn resolv_conf(resolver: &Resolver) -> String {
    let mut text = format!("nameserver {}\n", EMBEDDED_DNS.from.ip());
    if !resolver.search.is_empty() {
        text += &format!("search {}\n", resolver.search.join(" "));
    }
    let mut options = resolver.options.clone();
    // The name of a service must be tried before the search domains.
    if !options.iter().any(|option| option.starts_with("ndots:")) {
        options.push("ndots:0".to_owned());
    }
    text + &format!("options {}\n", options.join(" "))
}
