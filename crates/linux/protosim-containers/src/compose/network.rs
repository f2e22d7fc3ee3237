//! Reads the network settings of a Compose service: host names, networks and ports.
//!
//! This runs once for each service, after all files have been merged. The simulator gives each
//! container a machine with an address of its own choice, so fixed addresses and modes such as
//! `host` are refused.

use std::net::IpAddr;
use std::num::NonZeroU16;
use std::ops::RangeInclusive;

use super::limits::{self, PORTS_MAX};
use super::model::{Membership, Port, Service};
use super::yaml::{Node, Value};
use super::{keys, volumes};
use crate::Result;

const DEFAULT_NETWORK: &str = "default";

/// Fills in `service` from its definition `node`. `document` is the whole merged file.
pub(super) fn read(node: &Node, document: &Node, service: &mut Service) -> Result<()> {
    if let Some(mode) = node.get("network_mode")
        && !["", "bridge", "default"].contains(&mode.text()?)
    {
        let remedy = "remove it, publish `ports`, and reach other services by their names";
        return Err(keys::not_simulated(mode, "this `network_mode`", remedy));
    }

    service.hostname = node.read("hostname", Node::string)?.filter(|name| !name.is_empty());
    service.resolver.domain = node.read("domainname", Node::string)?;
    service.resolver.search = node.strings("dns_search")?;
    service.resolver.options = node.strings("dns_opt")?;
    if let Some(host) = &service.hostname {
        service.aliases.insert(host.clone());
        if let Some(domain) = &service.resolver.domain {
            service.aliases.insert(format!("{host}.{domain}"));
        }
    }
    service.container_name = node.read("container_name", Node::string)?;

    for (name, network) in node.table("networks")? {
        if name != DEFAULT_NETWORK {
            volumes::definition(document, "networks", name, network)?;
        }
        let fixed = "ipv4_address ipv6_address link_local_ips mac_address interface_name";
        keys::refuse(network, fixed, "remove it, and reach the service by its name")?;
        keys::allow_only(network, "aliases driver_opts gw_priority priority")?;
        service
            .networks
            .entry(name.clone())
            .or_default()
            .aliases
            .extend(network.strings("aliases")?);
    }
    if service.networks.is_empty() {
        service.networks.insert(DEFAULT_NETWORK.to_owned(), Membership::default());
    }

    for (name, addresses) in node.table("extra_hosts")? {
        let addresses = addresses.items().iter().map(address).collect::<Result<_>>()?;
        service.hosts.insert(name.clone(), addresses);
    }
    for (name, value) in keys::KEEPALIVE_SYSCTLS.into_iter().zip(&mut service.tcp_keepalive) {
        if let Some(sysctl) = node.table("sysctls")?.get(name) {
            *value = Some(sysctl.number::<NonZeroU16>()?.get().into());
        }
    }
    let mut count = 0;
    for item in node.list("ports").iter().chain(node.list("expose")) {
        let text =
            if let Value::Text(text) = &item.value { text.clone() } else { short_form(item)? };
        let invalid = || item.error("invalid port").hint("write it as in `8080:80` or `53/udp`");
        let ports = ports(&text).ok_or_else(invalid)?;
        count += ports.len();
        if count > PORTS_MAX {
            return Err(item.location.locate(limits::exceeded("the number of ports", PORTS_MAX)));
        }
        service.ports.extend(ports);
    }
    Ok(())
}

/// Reads an address in `extra_hosts`.
fn address(node: &Node) -> Result<String> {
    // Docker accepts the space in `db: 10.0.0.1`.
    let text = node.text()?.trim().to_owned();
    if text != "host-gateway" && text.parse::<IpAddr>().is_err() {
        let error = node.error("expected an IP address or `host-gateway`");
        return Err(error.or_hint("write NAME=ADDRESS"));
    }
    Ok(text)
}

/// Completes the memberships of a service from the top-level `networks`.
pub(super) fn resolve(service: &mut Service, document: &Node, project: &str) -> Result<()> {
    for (key, membership) in &mut service.networks {
        let definition = document.table("networks")?.get(key);
        membership.is_internal = definition.map_or(Ok(false), |node| node.is_true("internal"))?;
        membership.network = match definition {
            Some(network) if let Some(name) = network.get("name") => name.string()?,
            Some(network) if let Some(external) = network.get("external") => {
                match external.as_map() {
                    // This is the older way to write `name`.
                    Some(_) => external.read("name", Node::string)?.unwrap_or_else(|| key.clone()),
                    None if external.flag()? => key.clone(),
                    None => format!("{project}_{key}"),
                }
            }
            Some(_) | None => format!("{project}_{key}"),
        };
    }
    Ok(())
}

/// Converts a port that is written as a mapping to the string that [`ports`] parses.
fn short_form(port: &Node) -> Result<String> {
    keys::allow_only(port, "app_protocol host_ip mode name protocol published target")?;
    let published = port.read("published", Node::text)?.unwrap_or_default();
    let protocol = port.read("protocol", Node::text)?.unwrap_or("tcp");
    Ok(format!("{published}:{}/{protocol}", port.require("target")?.text()?))
}

/// Parses `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`, where ports may be ranges.
fn ports(text: &str) -> Option<Vec<Port>> {
    let (numbers, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let is_udp = protocol.eq_ignore_ascii_case("udp");
    if !is_udp && !protocol.is_empty() && !protocol.eq_ignore_ascii_case("tcp") {
        return None;
    }

    let mut parts = numbers.rsplit(':');
    let targets = range(parts.next()?)?;
    let mut ports: Vec<_> =
        targets.map(|target| Port { target, published: None, is_udp }).collect();
    let published = match parts.next() {
        None | Some("" | "0") => return Some(ports),
        Some(text) => range(text)?,
    };

    // Two ranges are paired up. A single target gets the first port of the published range.
    if ports.len() != 1 && ports.len() != published.len() {
        return None;
    }
    for (port, number) in ports.iter_mut().zip(published) {
        port.published = Some(number);
    }
    Some(ports)
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let range = first.parse().ok()?..=last.parse().ok()?;
    if range.is_empty() { None } else { Some(range) }
}
