//! How TCP connections begin: addresses, listeners and `connect`.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::time::Duration;

use crate::sockets::*;

probes!(
    accept_after_close,
    accept_after_reset,
    listener_closes_with_queue,
    listen_twice,
    shutdown_wakes_accept,
    accept_timeout,
    options_are_inherited,
    connect_refused,
    connect_timeout_of_std,
    events_after_refusal,
    second_connect_reports_refusal,
    second_connect_reports_success,
    connect_to_any_address,
    self_connect_after_bind,
    bind_twice,
    bind_foreign_address,
    bind_port_of_own_client,
    bad_arguments,
    descriptors_run_out
);

/// A socket that keeps others from listening on its port.
fn closed_port() -> Result<(Fd, Address)> {
    let socket = bound(SOCK_STREAM, &any_port(), &[])?;
    let name = socket.name()?;
    Ok((socket, name))
}

fn accept_after_close() -> Result {
    let listener = listener(&any_port(), &[])?;
    connected(SOCK_STREAM, &listener.name()?)?.put()?;
    let server = listener.accept()?;
    note("reads", [server.read(9), server.read(9)]);
    Ok(())
}

fn accept_after_reset() -> Result {
    let listener = listener(&any_port(), &[])?;
    let client = connected(SOCK_STREAM, &listener.name()?)?;
    listener.until(EPOLLIN)?;
    client.set(SOL_SOCKET, SO_LINGER, [1, 0])?;
    drop(client);
    let server = listener.accept()?;
    note("read", server.read(9));
    note("peer", server.peer());
    Ok(())
}

fn listener_closes_with_queue() -> Result {
    let listener = listener(&any_port(), &[])?;
    let client = connected(SOCK_STREAM, &listener.name()?)?;
    listener.until(EPOLLIN)?;
    drop(listener);
    note("read", client.read(9));
    Ok(())
}

fn listen_twice() -> Result {
    let listener = listener(&any_port(), &[])?;
    note("listen", listener.listen(4096));
    note("bind", listener.bind(&any_port()));
    note("connect", listener.connect(&listener.name()?));
    note("read and write", [listener.take(), listener.put()]);
    note("events", listener.events());
    note("listen when connected", tcp_pair()?.0.listen(1));
    Ok(())
}

fn shutdown_wakes_accept() -> Result {
    let listener = listener(&any_port(), &[])?;
    let shutdown = || note("shutdown", listener.shutdown(SHUT_RDWR));
    note("accept", while_blocked(|| listener.accept(), shutdown));
    Ok(())
}

fn accept_timeout() -> Result {
    let listener = listener(&any_port(), &[])?;
    listener.set(SOL_SOCKET, SO_RCVTIMEO, timeval(Duration::from_millis(10)))?;
    note("accept", listener.accept());
    Ok(())
}

fn options_are_inherited() -> Result {
    let listener = listener(&any_port(), &[SO_KEEPALIVE])?;
    listener.set(SOL_TCP, TCP_NODELAY, 1)?;
    listener.fcntl(F_SETFL, O_NONBLOCK)?;
    let _client = connected(SOCK_STREAM, &listener.name()?)?;
    listener.until(EPOLLIN)?;
    let server = listener.accept()?;
    note("options", [server.get(SOL_TCP, TCP_NODELAY), server.get(SOL_SOCKET, SO_KEEPALIVE)]);
    note("flags", server.fcntl(F_GETFL, 0));
    Ok(())
}

fn connect_refused() -> Result {
    let ((_closed, name), socket) = (closed_port()?, tcp()?);
    note("connect", socket.connect(&name));
    note("again", socket.connect(&listener(&any_port(), &[])?.name()?));
    Ok(())
}

fn connect_timeout_of_std() -> Result {
    let (_closed, name) = closed_port()?;
    let to = (name.ip(), name.port()).into();
    let result = std::net::TcpStream::connect_timeout(&to, Duration::from_secs(20));
    note("connect", result.map(drop).map_err(|error| error.kind()));
    Ok(())
}

fn events_after_refusal() -> Result {
    let (_closed, name) = closed_port()?;
    let client = connecting(&name)?;
    client.until(EPOLLOUT)?;
    note("events", epoll_of(&client, ALL)?.reported());
    note("error", client.error());
    note("connect", client.connect(&name));
    Ok(())
}

fn second_connect_reports_refusal() -> Result {
    let (_closed, name) = closed_port()?;
    let client = connecting(&name)?;
    client.until(EPOLLOUT)?;
    note("connects", [client.connect(&name), client.connect(&name)]);
    Ok(())
}

fn second_connect_reports_success() -> Result {
    let listener = listener(&any_port(), &[])?;
    let (name, client) = (listener.name()?, connecting(&listener.name()?)?);
    client.until(EPOLLOUT)?;
    note("connects", [client.connect(&name), client.connect(&name)]);
    Ok(())
}

fn connect_to_any_address() -> Result {
    let listener = listener(&any_port(), &[])?;
    let client = connected(SOCK_STREAM, &listener.name()?.on("0.0.0.0"))?;
    note("names", [client.name(), client.peer()]);
    Ok(())
}

fn self_connect_after_bind() -> Result {
    let (socket, name) = closed_port()?;
    note("connect", socket.connect(&name));
    note("write and read", [socket.put(), socket.read(9)]);
    Ok(())
}

fn bind_twice() -> Result {
    for flags in [&[][..], &[SO_REUSEADDR], &[SO_REUSEPORT]] {
        let first = bound(SOCK_STREAM, &any_port(), flags)?;
        note("beside a bound one", bound(SOCK_STREAM, &first.name()?, flags));
        first.listen(1)?;
        note("beside a listener", listener(&first.name()?, flags));
    }
    Ok(())
}

fn bind_foreign_address() -> Result {
    let socket = tcp()?;
    socket.set(SOL_IP, IP_FREEBIND, 1)?;
    note("with IP_FREEBIND", socket.bind(&address("198.51.100.7", 0)));
    note("name", socket.name());
    Ok(())
}

fn bind_port_of_own_client() -> Result {
    let (client, _server) = tcp_pair()?;
    note("bind", bound(SOCK_STREAM, &client.name()?, &[SO_REUSEADDR]));
    Ok(())
}

fn bad_arguments() -> Result {
    let (socket, ipv6) = (tcp()?, address("::1", 0));
    note("short address", socket.bind(&Address(any_port().0[..8].to_vec())));
    note("other family", [socket.bind(&ipv6), socket.connect(&ipv6)]);
    note("no socket", pipe(0)?.0.listen(1));
    note("protocol", opened(call!(socket(AF_INET, SOCK_STREAM, IPPROTO_UDP))));
    note("type", opened(call!(socket(AF_INET, 77, 0))));
    Ok(())
}

fn descriptors_run_out() -> Result {
    let listener = listener(&any_port(), &[])?;
    let _client = connected(SOCK_STREAM, &listener.name()?)?;
    let mut limits = [0_u64; 2];
    call!(getrlimit(RLIMIT_NOFILE, limits.as_mut_ptr()))?;
    call!(setrlimit(RLIMIT_NOFILE, [64, limits[1]].as_ptr()))?;
    let mut all: Vec<Fd> = std::iter::from_fn(|| tcp().ok()).take(100).collect();
    note("socket and accept", [tcp(), listener.accept()]);
    all.pop();
    note("with one free", (pipe(0), listener.accept()));
    call!(setrlimit(RLIMIT_NOFILE, limits.as_ptr()))?;
    Ok(())
}
