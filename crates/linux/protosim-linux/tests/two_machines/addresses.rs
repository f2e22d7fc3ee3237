//! Addresses, ports and interfaces, as a program sees them on a network with a second machine.
//!
//! Each `probe!` names the program under test and its peer. The former must print what it printed
//! on Linux, which `linux.txt` records.

use std::ffi::CStr;
use std::net::ToSocketAddrs as _;

use crate::probe::*;
use crate::sockets::*;

pub(crate) const PROBES: &[Probe] = &[
    probe!(rebind_in_time_wait, calls_twice_and_leaves).seconds(80),
    probe!(one_port_on_two_addresses, absent),
    probe!(loopback_is_private, listens_on_loopback),
    probe!(addresses_of_own_connections, absent),
    probe!(dual_stack, calls),
    probe!(ipv6_only, absent),
    probe!(no_route, absent),
    probe!(self_connect_by_retrying, absent).seconds(300),
    probe!(own_address_after_connect, absent),
    probe!(broadcast, answers_datagrams),
    probe!(multicast, answers_datagrams),
    probe!(interfaces_by_netlink, absent),
    probe!(interfaces_by_ioctl, absent),
    probe!(unknown_name, absent),
];

const GROUP: [u8; 8] = [239, 1, 2, 3, 0, 0, 0, 0];

fn calls() -> Result {
    at(300);
    hold(connected(SOCK_STREAM, &own())?)
}

fn calls_twice_and_leaves() -> Result {
    at(300);
    let _both = [7000, 7001].map(|port| connected(SOCK_STREAM, &address(OWN, port)));
    at(600);
    Ok(())
}

fn listens_on_loopback() -> Result {
    hold(listener(&address("127.0.0.1", 7000), &[])?)
}

/// A member of [`GROUP`] that answers each datagram with one more byte.
fn answers_datagrams() -> Result {
    let socket = bound(SOCK_DGRAM, &everywhere(), &[])?;
    socket.set(SOL_IP, IP_ADD_MEMBERSHIP, GROUP)?;
    loop {
        let message = socket.receive_message(99, 0, 0)?;
        socket.send_to(message.size + 1, &message.from)?;
    }
}

/// The sizes and senders of the datagrams that arrive within a while.
fn arrivals(socket: &Fd) -> Vec<(usize, Address)> {
    pause(300);
    let messages = std::iter::from_fn(|| socket.receive_message(99, 0, MSG_DONTWAIT).ok());
    messages.map(|message| (message.size, message.from)).collect()
}

fn interface_address(address: *const sockaddr) -> Option<Address> {
    // SAFETY: `getifaddrs` gives null, or an address as long as its family demands.
    unsafe {
        let sizes = [(AF_INET, 16), (AF_INET6, 28)];
        let family = i32::from(address.as_ref()?.sa_family);
        let (_, size) = sizes.into_iter().find(|(known, _)| *known == family)?;
        Some(Address(std::slice::from_raw_parts(address.cast(), size).to_vec()))
    }
}

fn rebind_in_time_wait() -> Result {
    let (reuse, other) = (&[SO_REUSEADDR], address("0.0.0.0", 7001));
    let (with, without) = (listener(&everywhere(), reuse)?, listener(&other, &[])?);
    drop((with.accept()?, without.accept()?, with, without));
    at(1200);
    note("only the old has SO_REUSEADDR", listener(&everywhere(), &[]));
    note("both", listener(&everywhere(), reuse));
    note("only the new", listener(&other, reuse));
    for time in [55_000, 70_000] {
        at(time);
        note(&format!("neither, after {time} ms"), listener(&other, &[]));
    }
    Ok(())
}

fn one_port_on_two_addresses() -> Result {
    let _first = listener(&own(), &[])?;
    note("connect to loopback", connected(SOCK_STREAM, &own().on("127.0.0.1")));
    for ip in ["127.0.0.1", "127.0.0.2", "::1", "0.0.0.0", "::", PEER] {
        note(ip, listener(&own().on(ip), &[]));
    }
    Ok(())
}

fn loopback_is_private() -> Result {
    note("connect", dial());
    note("from loopback", bound(SOCK_STREAM, &any_port(), &[])?.connect(&peer()));
    Ok(())
}

fn addresses_of_own_connections() -> Result {
    let listener = listener(&everywhere(), &[])?;
    for ip in [OWN, "127.0.0.2", "::ffff:127.0.0.1"] {
        let (client, server) = (connected(SOCK_STREAM, &own().on(ip))?, listener.accept()?);
        note(ip, [client.name(), client.peer(), server.name(), server.peer()]);
    }
    note("::1", connected(SOCK_STREAM, &own().on("::1")));
    Ok(())
}

fn dual_stack() -> Result {
    let listener = listener(&own().on("::"), &[])?;
    let server = listener.accept()?;
    note("from the peer", [server.name(), server.peer()]);
    let _client = connected(SOCK_STREAM, &own().on("::1"))?;
    note("from ::1", listener.accept()?.peer());
    let (receiver, sender) =
        (bound(SOCK_DGRAM, &own().on("::"), &[])?, socket(AF_INET6, SOCK_DGRAM)?);
    for ip in ["::1", "::ffff:127.0.0.1", OWN] {
        sender.send_to(5, &own().on(ip))?;
    }
    note("datagrams", arrivals(&receiver));
    Ok(())
}

fn ipv6_only() -> Result {
    let socket = socket(AF_INET6, SOCK_STREAM)?;
    socket.set(SOL_IPV6, IPV6_V6ONLY, 1)?;
    let mapped = own().on("::ffff:127.0.0.1");
    note("mapped", [socket.bind(&mapped), socket.connect(&mapped)]);
    socket.bind(&own().on("::"))?;
    socket.listen(1)?;
    note("client of IPv4", connected(SOCK_STREAM, &own()));
    note("listener of IPv4", listener(&everywhere(), &[]));
    Ok(())
}

/// A simulated machine lists a default route, and so a UDP socket gets the error only when it sends.
fn no_route() -> Result {
    for kind in [SOCK_STREAM, SOCK_DGRAM] {
        let reach = |ip| connected(kind, &own().on(ip))?.put();
        note("connect", ["192.0.2.1", "2001:db8::1"].map(reach));
    }
    Ok(())
}

fn self_connect_by_retrying() -> Result {
    let mut tries = (0..200_000).map(|_| connected(SOCK_STREAM, &address("127.0.0.1", 33_000)));
    note("ends with", tries.find(|result| !matches!(result, Err(Errno::ECONNREFUSED))));
    Ok(())
}

fn own_address_after_connect() -> Result {
    let socket = connected(SOCK_DGRAM, &peer())?;
    note("name", socket.name());
    at(300);
    socket.put()?;
    note("read", socket.read(9));
    Ok(())
}

fn broadcast() -> Result {
    let (socket, all) = (bound(SOCK_DGRAM, &everywhere(), &[])?, own().on("10.0.0.255"));
    at(300);
    note("without SO_BROADCAST", socket.send_to(5, &all));
    socket.set(SOL_SOCKET, SO_BROADCAST, 1)?;
    note("with", socket.send_to(5, &all));
    note("arrivals", arrivals(&socket));
    Ok(())
}

fn multicast() -> Result {
    let (socket, group) = (bound(SOCK_DGRAM, &everywhere(), &[])?, own().on("239.1.2.3"));
    let round = |what| note(what, socket.send_to(5, &group).map(|_| arrivals(&socket)));
    at(300);
    round("as a stranger");
    note("join", [GROUP, GROUP, [1; 8]].map(|group| socket.set(SOL_IP, IP_ADD_MEMBERSHIP, group)));
    round("as a member");
    socket.set(SOL_IP, IP_MULTICAST_LOOP, 0_u8)?;
    round("without the loop");
    note("leave", [GROUP; 2].map(|group| socket.set(SOL_IP, IP_DROP_MEMBERSHIP, group)));
    note("other group", socket.send_to(5, &own().on("239.9.9.9")).map(|_| arrivals(&socket)));
    Ok(())
}

fn interfaces_by_netlink() -> Result {
    let mut next: *const ifaddrs = std::ptr::null();
    call!(getifaddrs((&raw mut next).cast::<*mut ifaddrs>()))?;
    // SAFETY: the list is never freed, and its names are C strings.
    while let Some((entry, name)) =
        unsafe { next.as_ref().map(|it| (it, CStr::from_ptr(it.ifa_name))) }
    {
        let addresses = [entry.ifa_addr, entry.ifa_netmask, entry.ifa_ifu];
        note(&name.to_string_lossy(), (entry.ifa_flags, addresses.map(|it| interface_address(it))));
        next = entry.ifa_next;
    }
    Ok(())
}

fn interfaces_by_ioctl() -> Result {
    let socket = tcp()?;
    // SAFETY: each request gets a structure of its size.
    let ask = |request, at: *mut u8| Errno::result(unsafe { ioctl(socket.0, request, at) });
    let mut entries = [[0_u8; 40]; 4];
    let mut list = [size_of_val(&entries), entries.as_mut_ptr() as usize];
    ask(SIOCGIFCONF, list.as_mut_ptr().cast())?;
    note("size", list[0]);
    for entry in &entries[..3] {
        note("entry", format_args!("{} {:?}", entry[..4].escape_ascii(), &entry[16..24]));
        for request in [SIOCGIFFLAGS, SIOCGIFNETMASK, SIOCGIFBRDADDR, SIOCGIFMTU] {
            let mut entry = *entry;
            note("answer", ask(request, entry.as_mut_ptr()).map(|_| entry[16..24].to_vec()));
        }
    }
    Ok(())
}

fn unknown_name() -> Result {
    lasts("is an error", 0..=0, || "unknown.invalid:80".to_socket_addrs().is_err());
    Ok(())
}
