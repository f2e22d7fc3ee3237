//! UDP over the loopback interface.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use crate::sockets::*;

probes!(
    truncation,
    sizes,
    refused_on_receive,
    refused_on_send,
    unconnected_to_closed_port,
    connected_ignores_others,
    unconnected,
    shutdown_wakes_reader,
    bind_twice,
    packet_information,
    hop_limit_and_traffic_class,
    batches
);

/// A connected sender and its receiver.
fn pair() -> Result<(Fd, Fd)> {
    let receiver = bound(SOCK_DGRAM, &any_port(), &[])?;
    Ok((connected(SOCK_DGRAM, &receiver.name()?)?, receiver))
}

/// A socket that keeps a port and takes only what it sends itself.
fn closed_port() -> Result<(Fd, Address)> {
    let socket = bound(SOCK_DGRAM, &any_port(), &[])?;
    let name = socket.name()?;
    socket.connect(&name)?;
    Ok((socket, name))
}

fn truncation() -> Result {
    let (sender, receiver) = pair()?;
    sender.write(50)?;
    note("peek", receiver.receive(10, MSG_PEEK | MSG_TRUNC));
    note("unread", receiver.count(FIONREAD));
    note("message", receiver.receive_message(10, 0, 0));
    note("rest", receiver.take());
    Ok(())
}

fn sizes() -> Result {
    let (sender, receiver) = pair()?;
    note("writes", [65_507, 65_508, 0].map(|size| sender.send(size, 0)));
    note("reads", [receiver.read(70_000), receiver.read(70_000)]);
    Ok(())
}

fn refused_on_receive() -> Result {
    let (_closed, name) = closed_port()?;
    let sender = connected(SOCK_DGRAM, &name)?;
    note("write", sender.put());
    sender.until(0)?;
    note("events", epoll_of(&sender, EPOLLIN)?.reported());
    note("reads", [sender.take(), sender.take()]);
    Ok(())
}

fn refused_on_send() -> Result {
    let (_closed, name) = closed_port()?;
    let sender = connected(SOCK_DGRAM, &name)?;
    sender.put()?;
    sender.until(0)?;
    note("writes", [sender.put(), sender.put()]);
    Ok(())
}

fn unconnected_to_closed_port() -> Result {
    let ((_closed, name), sender) = (closed_port()?, socket(AF_INET, SOCK_DGRAM)?);
    note("write", sender.send_to(5, &name));
    note("events", sender.poll(EPOLLIN, 10));
    note("read", sender.take());
    note("name", sender.name());
    Ok(())
}

fn connected_ignores_others() -> Result {
    let ((receiver, name), sender) = (closed_port()?, socket(AF_INET, SOCK_DGRAM)?);
    sender.send_to(7, &name)?;
    receiver.put()?;
    note("reads", [receiver.read(9), receiver.take()]);
    Ok(())
}

fn unconnected() -> Result {
    let (socket, _receiver) = pair()?;
    note("dissolve", socket.connect(&Address(vec![0; 16])));
    note("names", [socket.name(), socket.peer()]);
    note("writes", [socket.put(), socket.send_to(5, &any_port())]);
    note("listen", socket.listen(1));
    note("events", socket.events());
    Ok(())
}

fn shutdown_wakes_reader() -> Result {
    let socket = bound(SOCK_DGRAM, &any_port(), &[])?;
    let shutdown = || note("shutdown", socket.shutdown(SHUT_RDWR));
    note("read", while_blocked(|| socket.read(9), shutdown));
    note("read without waiting", socket.take());
    Ok(())
}

fn bind_twice() -> Result {
    for flags in [&[][..], &[SO_REUSEADDR], &[SO_REUSEPORT]] {
        let first = bound(SOCK_DGRAM, &any_port(), flags)?;
        note("second", bound(SOCK_DGRAM, &first.name()?, flags));
    }
    Ok(())
}

fn packet_information() -> Result {
    let (sender, receiver) = pair()?;
    receiver.set(SOL_IP, IP_PKTINFO, 1)?;
    sender.put()?;
    note("message", receiver.receive_message(9, 64, 0));
    Ok(())
}

fn hop_limit_and_traffic_class() -> Result {
    let (sender, receiver) = pair()?;
    [IP_RECVTTL, IP_RECVTOS].into_iter().try_for_each(|option| receiver.set(SOL_IP, option, 1))?;
    note("invalid", [&[256][..], &[1, 1]].map(|it| sender.send_control(1, [SOL_IP, IP_TTL], it)));
    for room in [64, 40, 24, 16, 8] {
        sender.send_control(1, [SOL_IP, IP_TTL], &[7])?;
        note("message", receiver.receive_message(9, room, 0));
    }
    // A container may have no IPv6.
    let Ok(receiver) = bound(SOCK_DGRAM, &address("::1", 0), &[]) else { return Ok(()) };
    let sender = connected(SOCK_DGRAM, &receiver.name()?)?;
    [IPV6_RECVHOPLIMIT, IPV6_RECVTCLASS]
        .into_iter()
        .try_for_each(|it| receiver.set(SOL_IPV6, it, 1))?;
    sender.set(SOL_IPV6, IPV6_TCLASS, 32)?;
    sender.send_control(1, [SOL_IPV6, IPV6_HOPLIMIT], &[7])?;
    let expected = [(SOL_IPV6, IPV6_HOPLIMIT, vec![7]), (SOL_IPV6, IPV6_TCLASS, vec![32])];
    assert_eq!(receiver.receive_message(9, 64, 0)?.control, expected);
    Ok(())
}

fn batches() -> Result {
    let (sender, receiver) = pair()?;
    let mut bytes = [0_u8; 8];
    let buffers = [3, 5, 8].map(|size| [bytes.as_mut_ptr() as usize, size]);
    let headers =
        || buffers.each_ref().map(|buffer| [0, 0, buffer.as_ptr() as usize, 1, 0, 0, 0, 0]);
    let (mut sent, mut received) = (headers(), headers());
    note("sent", call!(sendmmsg(sender.0, sent.as_mut_ptr(), 3, 0)));
    note("received", call!(recvmmsg(receiver.0, received.as_mut_ptr(), 2, 0, 0_usize)));
    note("sizes", [sent, received].map(|headers| headers.map(|header| header[7])));
    note("rest", call!(recvmmsg(receiver.0, received.as_mut_ptr(), 3, MSG_WAITFORONE, 0_usize)));
    Ok(())
}
