//! Netlink sockets of the routing family, which list links, addresses and routes.

use std::collections::VecDeque;
use std::net::Ipv6Addr;

use super::interfaces::{self, Interface};
use super::ip;
use super::socket::{Common, Family, Incoming};
use super::table::Key;
use crate::abi::*;
use crate::call::Call;
use crate::config::Config;
use crate::kernel::Kernel;
use crate::poll::{IN, OUT, Readiness, when};

const HEADER_SIZE: usize = 16;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const NLM_F_MULTI: u16 = 2;
const NLM_F_DUMP: u16 = 0x300;

#[derive(Clone, Debug)]
pub(super) struct Socket {
    pub(super) common: Common,
    pub(super) port: u32,
    answers: VecDeque<Vec<u8>>,
}

impl Socket {
    pub(super) const fn new(common: Common) -> Self {
        Self { common, port: 0, answers: VecDeque::new() }
    }

    pub(super) fn readiness(&self) -> Readiness {
        self.common.readiness(when(!self.answers.is_empty(), IN) | OUT)
    }
}

/// A `sockaddr_nl`. The kernel has port zero.
pub(super) fn encode(port: u32) -> Vec<u8> {
    Record::default().u32(Family::Netlink as u32).u32(port).u32(0).0
}

pub(super) fn bind(call: &mut Call<'_>, key: Key, name: &[u8]) -> Result<(), Errno> {
    if name.len() < 12 || name.u16_at(0) != Family::Netlink as u16 {
        return Err(Errno::EINVAL);
    }
    call.kernel.net.netlink[key].port =
        Some(name.u32_at(4)).filter(|port| *port != 0).unwrap_or(call.pid);
    Ok(())
}

pub(super) fn send(call: &mut Call<'_>, key: Key, request: &[u8]) -> usize {
    if request.len() <= HEADER_SIZE {
        return request.len();
    }
    let socket = &mut call.kernel.net.netlink[key];
    if socket.port == 0 {
        socket.port = call.pid;
    }
    let kind = request.u16_at(4);
    let sequence = request.u32_at(8);
    let port = socket.port;
    let message = |kind: u16, flags: u16, body: &[u8]| {
        let header = Record::default().u32((HEADER_SIZE + body.len()) as u32).u16(kind).u16(flags);
        header.u32(sequence).u32(port).bytes(body).0
    };
    let is_dump = request.u16_at(6) & NLM_F_DUMP != 0;
    socket.common.read_edges += 1;
    if let Some(entries) = dump(&call.kernel.config, kind, request[HEADER_SIZE]).filter(|_| is_dump)
    {
        // Each `RTM_NEW` type is two less than its `RTM_GET`.
        let entries = entries.iter().flat_map(|entry| message(kind - 2, NLM_F_MULTI, &entry.0));
        let answers = [entries.collect(), message(NLMSG_DONE, NLM_F_MULTI, &[0; 4])];
        socket.answers.extend(answers.into_iter().filter(|answer| !answer.is_empty()));
    } else {
        let error = Record::default().u32(-Errno::EOPNOTSUPP.into_raw() as u32);
        socket.answers.push_back(message(NLMSG_ERROR, 0, &error.bytes(&request[..HEADER_SIZE]).0));
        call.kernel.unsupported(format!("netlink request {kind}"));
    }
    request.len()
}

pub(super) fn receive(kernel: &mut Kernel, key: Key, peeks: bool) -> Result<Incoming, Errno> {
    let answers = &mut kernel.net.netlink[key].answers;
    let bytes = if peeks { answers.front().cloned() } else { answers.pop_front() };
    Ok(Incoming { bytes: bytes.ok_or(Errno::EAGAIN)?, from: encode(0), ..Incoming::default() })
}

fn dump(config: &Config, kind: u16, family: u8) -> Option<Vec<Record>> {
    let all = interfaces::all(config);
    let entries = match kind {
        18 /* RTM_GETLINK */ => return Some(all.map(link).into()),
        22 /* RTM_GETADDR */ => vec![address(all[0]), address(all[1]), ipv6_address(all[0])],
        26 /* RTM_GETROUTE */ => vec![default_route(all[1]), local_route(all[1])],
        _ => return None,
    };
    Some(entries.into_iter().filter(|entry| family == 0 || entry.0[0] == family).collect())
}

/// A header with attributes, each of which has a type and a value.
fn entry(header: Record, attributes: &[(u16, &[u8])]) -> Record {
    attributes.iter().fold(header, |record, (kind, value)| {
        let end = (record.0.len() + 4 + value.len()).next_multiple_of(4);
        record.u16(4 + value.len() as u16).u16(*kind).bytes(value).padded(end)
    })
}

fn link(interface: Interface) -> Record {
    let Interface { index, name, flags, hardware, mac, mtu, .. } = interface;
    let (broadcast, state) = if interface.broadcast().is_some() { (0xff, 6) } else { (0, 0) };
    let attributes: [(u16, &[u8]); _] = [
        (3 /* IFLA_IFNAME */, &[name.as_bytes(), &[0]].concat()),
        (13 /* IFLA_TXQLEN */, &1000_u32.to_le_bytes()),
        (16 /* IFLA_OPERSTATE */, &[state]),
        (4 /* IFLA_MTU */, &mtu.to_le_bytes()),
        (1 /* IFLA_ADDRESS */, &mac),
        (2 /* IFLA_BROADCAST */, &[broadcast; 6]),
    ];
    entry(Record::default().u16(0).u16(hardware).u32(index).u32(flags).u32(0), &attributes)
}

const PERMANENT: u8 = 0x80;
const SCOPE_UNIVERSE: u8 = 0;
const SCOPE_LINK: u8 = 253;
const SCOPE_HOST: u8 = 254;

fn prefix(interface: Interface) -> u8 {
    interface.netmask.to_bits().count_ones() as u8
}

fn address(interface: Interface) -> Record {
    let scope = if interface.address.is_loopback() { SCOPE_HOST } else { 0 };
    let header =
        Record::default().bytes(&[Family::Inet as u8, prefix(interface), PERMANENT, scope]);
    let own = interface.address.octets();
    let label = [interface.name.as_bytes(), &[0]].concat();
    let attributes: [(u16, &[u8]); _] =
        [(1 /* IFA_ADDRESS */, &own), (2 /* IFA_LOCAL */, &own), (3 /* IFA_LABEL */, &label)];
    let record = entry(header.u32(interface.index), &attributes);
    match interface.broadcast() {
        Some(broadcast) => entry(record, &[(4 /* IFA_BROADCAST */, &broadcast.octets())]),
        None => record,
    }
}

fn ipv6_address(loopback: Interface) -> Record {
    let header = Record::default().bytes(&[Family::Inet6 as u8, 128, PERMANENT, SCOPE_HOST]);
    entry(header.u32(loopback.index), &[(1 /* IFA_ADDRESS */, &Ipv6Addr::LOCALHOST.octets())])
}

const RTA_DST: u16 = 1;
const RTA_OIF: u16 = 4;
const RTA_GATEWAY: u16 = 5;
const RTA_PREFSRC: u16 = 7;

/// The route to the machine's own network.
fn local_route(interface: Interface) -> Record {
    let network = interface.address & interface.netmask;
    let own = interface.address;
    let attributes: [(u16, &[u8]); _] =
        [(RTA_DST, &network.octets()), (RTA_PREFSRC, &own.octets())];
    entry(route(interface, prefix(interface), SCOPE_LINK), &attributes)
}

fn default_route(interface: Interface) -> Record {
    let gateway = ip::gateway(interface.address).octets();
    entry(route(interface, 0, SCOPE_UNIVERSE), &[(RTA_GATEWAY, &gateway)])
}

fn route(interface: Interface, prefix: u8, scope: u8) -> Record {
    const RT_TABLE_MAIN: u8 = 254;
    const RTPROT_KERNEL: u8 = 2;
    const RTN_UNICAST: u8 = 1;
    let header =
        [Family::Inet as u8, prefix, 0, 0, RT_TABLE_MAIN, RTPROT_KERNEL, scope, RTN_UNICAST];
    entry(Record::default().bytes(&header).u32(0), &[(RTA_OIF, &interface.index.to_le_bytes())])
}
