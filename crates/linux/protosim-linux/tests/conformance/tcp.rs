//! The life of a TCP connection over the loopback interface: data, ends and resets.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::time::Duration;

use crate::sockets::*;

probes!(
    write_after_close,
    last_answer_after_own_write,
    reset_then_write,
    reset_then_read,
    data_before_reset,
    waitall_before_reset,
    linger_zero,
    shutdown_write,
    shutdown_read,
    shutdown_wakes_reader,
    write_to_shut_down_peer,
    shutdown_after_reset,
    shutdown_after_both_ended,
    events_after_fin,
    events_after_reset,
    unconnected,
    read_timeout,
    write_timeout,
    blocking_write_is_whole,
    waitall,
    peek,
    low_water_mark,
    default_options,
    invalid_keepalive_options
);

/// A connection that the peer has reset, because it closed with an unread byte.
fn reset_connection(last_words: usize) -> Result<Fd> {
    let (client, server) = tcp_pair()?;
    server.send(last_words, 0)?;
    client.put()?;
    server.until(EPOLLIN)?;
    drop(server);
    client.until(0)?;
    Ok(client)
}

/// A connection that the peer has closed after some bytes.
fn ended_connection(last_words: usize) -> Result<Fd> {
    let (client, server) = tcp_pair()?;
    server.send(last_words, 0)?;
    drop(server);
    client.until(EPOLLRDHUP)?;
    Ok(client)
}

fn write_after_close() -> Result {
    let client = ended_connection(0)?;
    note("write", client.put());
    client.until(0)?;
    note("write", raises_sigpipe(|| client.put()));
    note("write", raises_sigpipe(|| client.send(5, MSG_NOSIGNAL)));
    Ok(())
}

fn last_answer_after_own_write() -> Result {
    let client = ended_connection(5)?;
    note("write", client.put());
    client.until(0)?;
    note("reads", [client.take(), client.take()]);
    Ok(())
}

fn reset_then_write() -> Result {
    let client = reset_connection(0)?;
    note("writes", [raises_sigpipe(|| client.put()), raises_sigpipe(|| client.put())]);
    note("read", client.take());
    Ok(())
}

fn reset_then_read() -> Result {
    let client = reset_connection(0)?;
    note("reads", [client.take(), client.take()]);
    note("write", client.put());
    Ok(())
}

fn data_before_reset() -> Result {
    let client = reset_connection(5)?;
    note("reads", [client.take(), client.take(), client.take()]);
    Ok(())
}

fn waitall_before_reset() -> Result {
    let client = reset_connection(5)?;
    note("reads", [(); 3].map(|()| client.receive(10, MSG_WAITALL)));
    Ok(())
}

fn linger_zero() -> Result {
    let (client, server) = tcp_pair()?;
    server.set(SOL_SOCKET, SO_LINGER, [1, 0])?;
    drop(server);
    note("read", client.read(9));
    Ok(())
}

fn shutdown_write() -> Result {
    let (client, server) = tcp_pair()?;
    client.shutdown(SHUT_WR)?;
    note("write", client.put());
    note("peer reads and writes", [server.read(9), server.put()]);
    drop(server);
    note("reads", [client.read(9), client.read(9)]);
    Ok(())
}

fn shutdown_read() -> Result {
    let (client, server) = tcp_pair()?;
    client.shutdown(SHUT_RD)?;
    note("read", client.take());
    server.put()?;
    while client.count(FIONREAD)? == 0 {
        pause(1);
    }
    note("later read", client.take());
    Ok(())
}

fn shutdown_wakes_reader() -> Result {
    let (client, _server) = tcp_pair()?;
    let shutdown = || note("shutdown", client.shutdown(SHUT_RDWR));
    note("read", while_blocked(|| client.read(9), shutdown));
    Ok(())
}

fn write_to_shut_down_peer() -> Result {
    let (client, server) = tcp_pair()?;
    server.shutdown(SHUT_RDWR)?;
    client.until(EPOLLRDHUP)?;
    note("write", client.put());
    client.until(0)?;
    note("write", client.put());
    Ok(())
}

fn shutdown_after_reset() -> Result {
    let client = reset_connection(0)?;
    note("shutdown", client.shutdown(SHUT_WR));
    note("peer", client.peer());
    Ok(())
}

fn shutdown_after_both_ended() -> Result {
    let (client, server) = tcp_pair()?;
    client.shutdown(SHUT_WR)?;
    server.read(9)?;
    drop(server);
    note("read", client.read(9));
    note("shutdown", client.shutdown(SHUT_RDWR));
    note("peer", client.peer());
    Ok(())
}

fn events_after_fin() -> Result {
    let client = ended_connection(0)?;
    note("events", epoll_of(&client, ALL)?.reported());
    client.shutdown(SHUT_WR)?;
    note("after own shutdown", epoll_of(&client, ALL)?.reported());
    Ok(())
}

fn events_after_reset() -> Result {
    let client = reset_connection(0)?;
    let epoll = epoll_of(&client, ALL)?;
    note("events", epoll.reported());
    note("error", client.error());
    note("events", epoll.reported());
    Ok(())
}

fn unconnected() -> Result {
    let socket = tcp()?;
    note("events", socket.events());
    note("read and write", [socket.take(), socket.put()]);
    note("names", [socket.name(), socket.peer()]);
    note("shutdown", [socket.shutdown(SHUT_WR), socket.shutdown(7)]);
    note("accept", socket.accept());
    Ok(())
}

fn read_timeout() -> Result {
    let (client, _server) = tcp_pair()?;
    client.set(SOL_SOCKET, SO_RCVTIMEO, timeval(Duration::from_millis(20)))?;
    note("timeout", client.get_as::<[u64; 2]>(SOL_SOCKET, SO_RCVTIMEO));
    note("read", client.read(9));
    note("too many microseconds", client.set(SOL_SOCKET, SO_RCVTIMEO, [0_u64, 1_000_000]));
    Ok(())
}

fn write_timeout() -> Result {
    let (client, _server) = tcp_pair()?;
    client.set(SOL_SOCKET, SO_SNDBUF, 4096)?;
    client.set(SOL_SOCKET, SO_SNDTIMEO, timeval(Duration::from_millis(20)))?;
    note("is partial", client.write(1 << 20).map(|count| count < 1 << 20));
    note("ends with", std::iter::repeat_with(|| client.write(1 << 20)).find(Result::is_err));
    Ok(())
}

fn blocking_write_is_whole() -> Result {
    let (client, server) = tcp_pair()?;
    let write = move || note("write", client.write(8 << 20));
    note("read", while_blocked(|| server.drain(), write));
    Ok(())
}

fn waitall() -> Result {
    let (client, server) = tcp_pair()?;
    server.put()?;
    let write = || note("write", server.send(7, 0));
    note("read", while_blocked(|| client.receive(10, MSG_WAITALL), write));
    drop(server);
    note("at the end", client.receive(10, MSG_WAITALL));
    Ok(())
}

fn peek() -> Result {
    let (client, server) = tcp_pair()?;
    server.put()?;
    note("peek", client.receive(10, MSG_PEEK));
    note("unread", client.count(FIONREAD));
    note("discard", client.receive(2, MSG_TRUNC));
    note("message", client.receive_message(1, 64, 0));
    note("reads", [client.take(), client.take(), client.read(0)]);
    Ok(())
}

fn low_water_mark() -> Result {
    let (client, server) = tcp_pair()?;
    client.set(SOL_SOCKET, SO_RCVLOWAT, 8)?;
    server.put()?;
    note("five bytes", client.poll(EPOLLIN, 10));
    server.put()?;
    note("ten bytes", client.until(EPOLLIN));
    Ok(())
}

fn default_options() -> Result {
    let socket = tcp()?;
    let general = [SO_TYPE, SO_DOMAIN, SO_PROTOCOL, SO_ACCEPTCONN, SO_KEEPALIVE, SO_RCVLOWAT];
    note("socket", general.map(|name| socket.get(SOL_SOCKET, name)));
    note("tcp", [TCP_NODELAY, TCP_USER_TIMEOUT, TCP_INFO].map(|name| socket.get(SOL_TCP, name)));
    note("of IPv6", socket.get(SOL_IPV6, IPV6_V6ONLY));
    note("of IPv6", socket.set(SOL_IPV6, IPV6_V6ONLY, 1));
    note("short value", socket.set(SOL_SOCKET, SO_KEEPALIVE, 1_u8));
    for size in [0, 5000] {
        socket.set(SOL_SOCKET, SO_SNDBUF, size)?;
        socket.set(SOL_SOCKET, SO_RCVBUF, size)?;
        note("buffers", [SO_SNDBUF, SO_RCVBUF].map(|name| socket.get(SOL_SOCKET, name)));
    }
    Ok(())
}

fn invalid_keepalive_options() -> Result {
    let socket = tcp()?;
    note("idle", [0, 1, 86_400].map(|seconds| socket.set(SOL_TCP, TCP_KEEPIDLE, seconds)));
    note("count", [0, 127, 128].map(|count| socket.set(SOL_TCP, TCP_KEEPCNT, count)));
    Ok(())
}
