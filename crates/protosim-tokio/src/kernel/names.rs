//! The addresses and names of machines.
//!
//! Server `r0` is 10.0.0.10 and `fd00::10`, `r1` the next one, and client `c0` is 10.0.0.100 and
//! `fd00::100`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::Kernel;

/// The last byte of the address of the first server.
const SERVERS: u8 = 10;

/// The last byte of the address of the first client.
const CLIENTS: u8 = 100;

/// The place of a socket: a machine and a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Address {
    /// The number of the machine. Servers come first.
    pub(crate) machine: u8,
    pub(crate) port: u16,
}

/// The address of a server.
pub(crate) const fn server_ip(server: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, SERVERS + server)
}

/// The version of IP that a socket uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    V4,
    V6,
}

/// The address that a socket is bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All addresses: `0.0.0.0` or `::`.
    Any,
    /// `127.0.0.1` or `::1`: nothing from other machines arrives.
    Loopback,
    /// The address in the network.
    Network,
}

impl Kernel {
    /// The machine with this address, and whether it is meant by loopback or by its own address.
    pub(crate) fn locate(&self, ip: IpAddr) -> Option<(u8, Scope)> {
        if ip.is_unspecified() {
            return Some((self.me, Scope::Any));
        }
        if ip.is_loopback() {
            return Some((self.me, Scope::Loopback));
        }
        let last = match ip.to_canonical() {
            IpAddr::V4(ip) => match ip.octets() {
                [10, 0, 0, last] => last,
                _ => return None,
            },
            IpAddr::V6(ip) => {
                // The digits read as in the address of version 4.
                let [0xfd00, 0, 0, 0, 0, 0, 0, last] = ip.segments() else { return None };
                format!("{last:x}").parse().ok()?
            }
        };
        let machine = match last.checked_sub(CLIENTS) {
            Some(client) => client.checked_add(self.servers)?,
            None => last.checked_sub(SERVERS).filter(|server| *server < self.servers)?,
        };
        (machine < self.machines).then_some((machine, Scope::Network))
    }

    /// The address of a machine in the network.
    pub(crate) fn ip_of(&self, machine: u8, family: Family) -> IpAddr {
        let last = match machine.checked_sub(self.servers) {
            Some(client) => CLIENTS.saturating_add(client),
            None => SERVERS + machine,
        };
        match family {
            Family::V4 => Ipv4Addr::new(10, 0, 0, last).into(),
            Family::V6 => {
                let digits = u16::from_str_radix(&last.to_string(), 16);
                let last = digits.expect("decimal digits are hexadecimal ones");
                Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, last).into()
            }
        }
    }

    /// The address of a host name, such as `r0`.
    pub(crate) fn resolve(&self, name: &str, family: Family) -> Option<IpAddr> {
        if name == "localhost" {
            let loopback = match family {
                Family::V4 => Ipv4Addr::LOCALHOST.into(),
                Family::V6 => Ipv6Addr::LOCALHOST.into(),
            };
            return Some(loopback);
        }
        let machine = (0..self.machines).find(|machine| self.name_of(*machine) == name)?;
        Some(self.ip_of(machine, family))
    }

    /// The host name of a machine, as traces show it.
    pub(crate) fn name_of(&self, machine: u8) -> String {
        match machine.checked_sub(self.servers) {
            Some(client) => format!("c{client}"),
            None => format!("r{machine}"),
        }
    }
}
