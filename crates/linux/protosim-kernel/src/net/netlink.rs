//! Netlink sockets of the routing family, which list links, addresses and routes.
//!
//! `getifaddrs(3)` and many runtimes discover the machine's addresses this way. Only *dump*
//! requests, which ask for all entries of a table, are answered. See `netlink(7)` and
//! `rtnetlink(7)`.

use std::collections::VecDeque;
use std::net::Ipv6Addr;

use super::interfaces::{self, Interface};
use super::socket::{Common, Family, Incoming};
use super::table::Key;
use crate::abi::*;
use crate::call::Call;
use crate::config::Config;
use crate::kernel::Kernel;
use crate::poll::{IN, OUT, Readiness, when};

layout! {
Nlmsghdr { length: u32, kind: u16, flags: u16, sequence: u32, port: u32 }
SockaddrNl { family: u16, pad: u16, port: u32, groups: u32 }
}

const HEADER_SIZE: usize = Nlmsghdr::SIZE;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const NLM_F_MULTI: u16 = 2;
const NLM_F_DUMP: u16 = 0x300;

const RTM_GETLINK: u16 = 18;
const RTM_GETADDR: u16 = 22;
const RTM_GETROUTE: u16 = 26;

#[derive(Clone, Debug)]
pub(super) struct Socket {
    pub(super) common: Common,
    /// The socket's netlink address, which defaults to the process ID. Zero until the socket is
    /// bound.
    pub(super) port: u32,
    /// The datagrams that the program has not received yet.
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
    SockaddrNl { family: Family::Netlink as u16, port, ..SockaddrNl::ZERO }.to_bytes()
}

pub(super) fn bind(call: &mut Call<'_>, key: Key, name: &[u8]) -> Result<(), Errno> {
    if name.len() < SockaddrNl::SIZE || name.u16_at(0) != Family::Netlink as u16 {
        return Err(Errno::EINVAL);
    }
    let SockaddrNl { port, .. } = SockaddrNl::from_bytes(name);
    call.kernel.net.netlink[key].port = if port == 0 { call.pid } else { port };
    Ok(())
}

/// Queues the answer to a request at once. Returns the number of bytes sent.
pub(super) fn send(call: &mut Call<'_>, key: Key, request: &[u8]) -> usize {
    if request.len() <= HEADER_SIZE {
        return request.len();
    }

    let socket = &mut call.kernel.net.netlink[key];
    if socket.port == 0 {
        socket.port = call.pid;
    }

    let Nlmsghdr { kind, flags, sequence, .. } = Nlmsghdr::from_bytes(request);
    // The body of every routing request starts with an address family.
    let family = request[HEADER_SIZE];
    let port = socket.port;
    let message = |kind: u16, flags: u16, body: &[u8]| {
        let length = (HEADER_SIZE + body.len()) as u32;
        [&Nlmsghdr { length, kind, flags, sequence, port }.to_bytes(), body].concat()
    };

    socket.common.read_edges += 1;
    if flags & NLM_F_DUMP != 0
        && let Some(entries) = dump(&call.kernel.config, kind, family)
    {
        // Each `RTM_NEW` type is two less than its `RTM_GET`.
        let entries =
            entries.iter().flat_map(|entry| message(kind - 2, NLM_F_MULTI, entry.as_bytes()));
        let answers = [entries.collect(), message(NLMSG_DONE, NLM_F_MULTI, &[0; 4])];
        socket.answers.extend(answers.into_iter().filter(|answer| !answer.is_empty()));
    } else {
        let error = Record::default().u32(-Errno::EOPNOTSUPP.into_raw() as u32);
        socket.answers.push_back(message(
            NLMSG_ERROR,
            0,
            &error.bytes(&request[..HEADER_SIZE]).into_bytes(),
        ));
        call.kernel.unsupported(format!("netlink request {kind}"));
    }
    request.len()
}

pub(super) fn receive(kernel: &mut Kernel, key: Key, peeks: bool) -> Result<Incoming, Errno> {
    let answers = &mut kernel.net.netlink[key].answers;
    let bytes = if peeks { answers.front().cloned() } else { answers.pop_front() };
    Ok(Incoming { bytes: bytes.ok_or(Errno::EAGAIN)?, from: encode(0), ..Incoming::default() })
}

/// The entries that a request of this kind asks for. The family `AF_UNSPEC` selects all. `None` if
/// the kind is not simulated.
fn dump(config: &Config, kind: u16, family: u8) -> Option<Vec<Record>> {
    let all = interfaces::all(config);
    let entries: Vec<_> = match kind {
        RTM_GETLINK => return Some(all.map(link).collect()),
        RTM_GETADDR => all.map(address).chain([ipv6_address(interfaces::LOOPBACK)]).collect(),
        RTM_GETROUTE => {
            let local = interfaces::ethernets(config).map(local_route);
            default_route(config).into_iter().chain(local).collect()
        }
        _ => return None,
    };
    Some(entries.into_iter().filter(|entry| family == 0 || entry.as_bytes()[0] == family).collect())
}

/// Appends attributes to an entry. Each has a length, a type and a value, and is padded to 4 bytes.
fn with_attributes(mut entry: Record, attributes: &[(u16, &[u8])]) -> Record {
    for (kind, value) in attributes {
        let length = 2 * u16::SIZE + value.len();
        let end = (entry.len() + length).next_multiple_of(4);
        entry = entry.u16(length as u16).u16(*kind).bytes(value).padded(end);
    }
    entry
}

const IFLA_ADDRESS: u16 = 1;
const IFLA_BROADCAST: u16 = 2;
const IFLA_IFNAME: u16 = 3;
const IFLA_MTU: u16 = 4;
const IFLA_TXQLEN: u16 = 13;
const IFLA_OPERSTATE: u16 = 16;
const IF_OPER_UNKNOWN: u8 = 0;
const IF_OPER_UP: u8 = 6;

/// An `ifinfomsg` with its attributes.
fn link(interface: Interface) -> Record {
    let Interface { index, flags, hardware, mac, mtu, .. } = interface;
    let is_ethernet = interface.broadcast().is_some();
    let broadcast = if is_ethernet { 0xff } else { 0 };
    let state = if is_ethernet { IF_OPER_UP } else { IF_OPER_UNKNOWN };
    let attributes: [(u16, &[u8]); _] = [
        (IFLA_IFNAME, &[interface.name().as_bytes(), &[0]].concat()),
        (IFLA_TXQLEN, &interfaces::TRANSMIT_QUEUE_LENGTH.to_le_bytes()),
        (IFLA_OPERSTATE, &[state]),
        (IFLA_MTU, &mtu.to_le_bytes()),
        (IFLA_ADDRESS, &mac),
        (IFLA_BROADCAST, &[broadcast; 6]),
    ];
    with_attributes(
        Record::default().u16(0).u16(hardware).u32(index).u32(flags).u32(0),
        &attributes,
    )
}

const IFA_ADDRESS: u16 = 1;
const IFA_LOCAL: u16 = 2;
const IFA_LABEL: u16 = 3;
const IFA_BROADCAST: u16 = 4;
const IFA_F_PERMANENT: u8 = 0x80;
const SCOPE_UNIVERSE: u8 = 0;
const SCOPE_LINK: u8 = 253;
const SCOPE_HOST: u8 = 254;

fn prefix(interface: Interface) -> u8 {
    interface.netmask.to_bits().count_ones() as u8
}

/// An `ifaddrmsg` with its attributes.
fn address(interface: Interface) -> Record {
    let scope = if interface.address.is_loopback() { SCOPE_HOST } else { SCOPE_UNIVERSE };
    let header =
        Record::default().bytes(&[Family::Inet as u8, prefix(interface), IFA_F_PERMANENT, scope]);
    let own = interface.address.octets();
    let label = [interface.name().as_bytes(), &[0]].concat();
    let attributes: [(u16, &[u8]); _] =
        [(IFA_ADDRESS, &own), (IFA_LOCAL, &own), (IFA_LABEL, &label)];
    let record = with_attributes(header.u32(interface.index), &attributes);
    match interface.broadcast() {
        Some(broadcast) => with_attributes(record, &[(IFA_BROADCAST, &broadcast.octets())]),
        None => record,
    }
}

fn ipv6_address(loopback: Interface) -> Record {
    let header = Record::default().bytes(&[Family::Inet6 as u8, 128, IFA_F_PERMANENT, SCOPE_HOST]);
    with_attributes(header.u32(loopback.index), &[(IFA_ADDRESS, &Ipv6Addr::LOCALHOST.octets())])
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
    with_attributes(route(interface, prefix(interface), SCOPE_LINK), &attributes)
}

fn default_route(config: &Config) -> Option<Record> {
    let interface = interfaces::ethernet(config, 0);
    let gateway = config.gateway?.octets();
    Some(with_attributes(route(interface, 0, SCOPE_UNIVERSE), &[(RTA_GATEWAY, &gateway)]))
}

/// An `rtmsg` with its outgoing interface.
fn route(interface: Interface, prefix: u8, scope: u8) -> Record {
    const RT_TABLE_MAIN: u8 = 254;
    const RTPROT_KERNEL: u8 = 2;
    const RTN_UNICAST: u8 = 1;

    let header =
        [Family::Inet as u8, prefix, 0, 0, RT_TABLE_MAIN, RTPROT_KERNEL, scope, RTN_UNICAST];
    with_attributes(
        Record::default().bytes(&header).u32(0),
        &[(RTA_OIF, &interface.index.to_le_bytes())],
    )
}
