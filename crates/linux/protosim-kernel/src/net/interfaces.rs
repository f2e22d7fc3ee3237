//! The network interfaces of a machine, and the `ioctl` requests that describe them.
//!
//! Every machine has `lo` and `eth0`, and a container has one more for each further network.
//! Programs can query them, but not change them. See `netdevice(7)`. Netlink has the same data.

use std::net::{IpAddr, Ipv4Addr};

use super::socket::Family;
use super::{address, ip};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::config::Config;

const IFF_UP: u32 = 0x1;
const IFF_BROADCAST: u32 = 0x2;
const IFF_LOOPBACK: u32 = 0x8;
const IFF_RUNNING: u32 = 0x40;
const IFF_MULTICAST: u32 = 0x1000;
const IFF_LOWER_UP: u32 = 0x1_0000;
const ARPHRD_ETHER: u16 = 1;
const ARPHRD_LOOPBACK: u16 = 772;
const SIOCETHTOOL: u32 = 0x8946;

pub(super) const TRANSMIT_QUEUE_LENGTH: u32 = 1000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Interface {
    pub(super) index: u32,
    /// The `IFF_` bits.
    pub(super) flags: u32,
    /// The `ARPHRD_` number.
    pub(super) hardware: u16,
    pub(super) mac: [u8; 6],
    pub(super) mtu: u32,
    pub(super) address: Ipv4Addr,
    pub(super) netmask: Ipv4Addr,
}

pub(super) const LOOPBACK: Interface = Interface {
    index: 1,
    flags: IFF_UP | IFF_LOOPBACK | IFF_RUNNING | IFF_LOWER_UP,
    hardware: ARPHRD_LOOPBACK,
    mac: [0; 6],
    mtu: 65_536,
    address: Ipv4Addr::LOCALHOST,
    netmask: Ipv4Addr::new(255, 0, 0, 0),
};

const ETHERNET_INDEX: u32 = 2;

impl Interface {
    pub(super) fn name(self) -> String {
        match self.index.checked_sub(ETHERNET_INDEX) {
            Some(number) => format!("eth{number}"),
            None => "lo".to_owned(),
        }
    }

    pub(super) fn broadcast(self) -> Option<Ipv4Addr> {
        if self.address.is_loopback() { None } else { Some(self.address | !self.netmask) }
    }
}

pub(super) fn all(config: &Config) -> impl Iterator<Item = Interface> {
    std::iter::once(LOOPBACK).chain(ethernets(config))
}

pub(super) fn ethernets(config: &Config) -> impl Iterator<Item = Interface> {
    (0..config.interfaces.len()).map(|position| ethernet(config, position))
}

pub(super) fn ethernet(config: &Config, position: usize) -> Interface {
    let address = config.interfaces[position];
    let [a, b, c, d] = address.octets();
    Interface {
        index: ETHERNET_INDEX + position as u32,
        flags: IFF_UP | IFF_BROADCAST | IFF_RUNNING | IFF_MULTICAST | IFF_LOWER_UP,
        hardware: ARPHRD_ETHER,
        // A locally administered address, which is as unique as the IP address.
        mac: [2, 0, a, b, c, d],
        mtu: 1500,
        address,
        netmask: ip::NETMASK,
    }
}

/// The interface on which packets for this address arrive.
pub(super) fn receiving(config: &Config, to: IpAddr) -> Interface {
    match to {
        _ if to.is_loopback() => LOOPBACK,
        IpAddr::V4(to) => ethernet(config, ip::interface_for(config, to).unwrap_or(0)),
        IpAddr::V6(_) => ethernet(config, 0),
    }
}

// A `struct ifreq` has the interface's name, and then a union for the value.
const NAME_SIZE: usize = 16;
const REQUEST_SIZE: usize = 40;

fn name(interface: Interface) -> Record {
    Record::default().bytes(interface.name().as_bytes()).padded(NAME_SIZE)
}

fn sockaddr(ip: Ipv4Addr) -> Vec<u8> {
    address::encode(Family::Inet, (ip, 0).into())
}

pub(super) fn ioctl(call: &mut Call<'_>, request: u32, argument: u64) -> Outcome {
    if request == SIOCGIFCONF {
        return list(call, argument);
    }

    let asked = call.read(argument, REQUEST_SIZE)?;
    let is_match = |interface: &Interface| match request {
        SIOCGIFNAME => interface.index == asked.u32_at(NAME_SIZE),
        // Comparing the terminator too rules out longer names.
        _ => asked.starts_with(&name(*interface).into_bytes()[..=interface.name().len()]),
    };
    let interface = all(&call.kernel.config).find(is_match).ok_or(Errno::ENODEV)?;
    let answer = name(interface);
    let answer = match request {
        SIOCGIFNAME => answer,
        SIOCGIFFLAGS => answer.u16(interface.flags as u16),
        SIOCGIFADDR | SIOCGIFDSTADDR => answer.bytes(&sockaddr(interface.address)),
        SIOCGIFBRDADDR => {
            answer.bytes(&sockaddr(interface.broadcast().unwrap_or(Ipv4Addr::UNSPECIFIED)))
        }
        SIOCGIFNETMASK => answer.bytes(&sockaddr(interface.netmask)),
        SIOCGIFMETRIC => answer.u32(0),
        SIOCGIFMTU => answer.u32(interface.mtu),
        SIOCGIFHWADDR => answer.u16(interface.hardware).bytes(&interface.mac),
        SIOCGIFINDEX => answer.u32(interface.index),
        SIOCGIFTXQLEN => answer.u32(TRANSMIT_QUEUE_LENGTH),
        // A real driver may lack this too, so it is not reported as unsupported.
        SIOCETHTOOL => return Err(Errno::EOPNOTSUPP.into()),
        _ => return Err(call.unsupported(format_args!("{request:#x}"), Errno::EOPNOTSUPP)),
    };
    call.write(argument, answer.as_bytes())?;
    Ok(0)
}

/// `SIOCGIFCONF`, whose argument has a buffer's size and address. A null buffer only asks for the
/// size.
fn list(call: &mut Call<'_>, argument: u64) -> Outcome {
    let room = call.read_struct::<u32>(argument)? as usize;
    let buffer = call.read_struct::<u64>(argument + 8)?;
    let entry = |interface: Interface| {
        name(interface).bytes(&sockaddr(interface.address)).padded(REQUEST_SIZE).into_bytes()
    };
    let mut entries = Vec::from_iter(all(&call.kernel.config).flat_map(entry));
    if buffer != 0 {
        entries.truncate(room - room % REQUEST_SIZE);
        call.write(buffer, &entries)?;
    }
    call.write(argument, &(entries.len() as u32).to_le_bytes())?;
    Ok(0)
}
