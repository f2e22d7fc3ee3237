//! The names, networks and ports of a service.

use std::ops::RangeInclusive;

use super::model::{Port, Service};
use super::yaml::{Node, Value};
use super::{keys, volumes};
use crate::Result;

const DEFAULT_NETWORK: &str = "default";

pub(super) fn read(node: &Node, top: &Node, service: &mut Service) -> Result<()> {
    if let Some(mode) = node.get("network_mode")
        && !["", "bridge", "default"].contains(&mode.text()?)
    {
        let remedy = "remove it, publish `ports`, and reach other services by their names";
        return Err(keys::not_simulated(mode, "this `network_mode`", remedy));
    }
    service.hostname = node.read("hostname", Node::string)?.filter(|name| !name.is_empty());
    let domain = service.hostname.as_ref().zip(node.read("domainname", Node::text)?);
    service.aliases.extend(domain.map(|(host, domain)| format!("{host}.{domain}")));
    service.aliases.extend(service.hostname.clone());
    service.aliases.extend(node.read("container_name", Node::string)?);
    for (name, network) in node.table("networks")? {
        if name != DEFAULT_NETWORK {
            volumes::definition(top, "networks", name, network)?;
        }
        let fixed = "ipv4_address ipv6_address link_local_ips mac_address interface_name";
        keys::refuse(network, fixed, "remove it, and reach the service by its name")?;
        keys::check(network, "aliases driver_opts gw_priority priority")?;
        service.aliases.extend(network.strings("aliases")?);
        service.networks.insert(name.clone());
    }
    if service.networks.is_empty() {
        service.networks.insert(DEFAULT_NETWORK.to_owned());
    }
    for (name, address) in node.table("extra_hosts")? {
        service.hosts.insert(name.clone(), address.items().first().unwrap_or(address).string()?);
    }
    for item in node.list("ports").iter().chain(node.list("expose")) {
        let text =
            if let Value::Text(text) = &item.value { text.clone() } else { short_form(item)? };
        let invalid = || item.error("invalid port").hint("write it as in `8080:80` or `53/udp`");
        service.ports.extend(ports(&text).ok_or_else(invalid)?);
    }
    Ok(())
}

fn short_form(port: &Node) -> Result<String> {
    keys::check(port, "app_protocol host_ip mode name protocol published target")?;
    let published = port.read("published", Node::text)?.unwrap_or_default();
    let protocol = port.read("protocol", Node::text)?.unwrap_or("tcp");
    Ok(format!("{published}:{}/{protocol}", port.require("target")?.text()?))
}

/// Parses `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`, where ports may be ranges.
fn ports(text: &str) -> Option<Vec<Port>> {
    let (numbers, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let is_udp = protocol.eq_ignore_ascii_case("udp");
    let mut parts = numbers.rsplit(':');
    let targets =
        range(parts.next()?).filter(|_| is_udp || protocol.eq_ignore_ascii_case("tcp"))?;
    let mut published = match parts.next() {
        None | Some("" | "0") => None,
        Some(text) => Some(range(text).filter(|range| [1, range.len()].contains(&targets.len()))?),
    };
    Some(
        targets
            .map(|target| Port {
                target,
                published: published.as_mut().and_then(Iterator::next),
                is_udp,
            })
            .collect(),
    )
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?).filter(|range| !range.is_empty())
}
