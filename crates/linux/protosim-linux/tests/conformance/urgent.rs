//! TCP urgent data over the loopback interface: `MSG_OOB`, the mark, and `POLLPRI`.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use crate::sockets::*;

probes!(
    sequences_of_calls,
    nothing_urgent,
    message_flags,
    waitall_stops_at_mark,
    blocked_read_skips_byte,
    wakes_waiters,
    edge_triggered,
    low_water_mark,
    after_fin,
    after_reset,
    close_at_mark,
    announced_behind_full_window,
    long_write,
);

/// Sends text, and waits until the peer has acknowledged it. A busy host may deliver packets late.
fn deliver(from: &Fd, to: &Fd, text: &str, flags: i32) -> Result {
    from.send_text(text, flags)?;
    while from.count(TIOCOUTQ)? > 0 {
        to.set(SOL_TCP, TCP_QUICKACK, 1)?;
        pause(1);
    }
    Ok(())
}

/// A connection whose server has received `text`, of which the last byte is urgent.
fn urgent_pair(text: &str) -> Result<(Fd, Fd)> {
    let (client, server) = tcp_pair()?;
    deliver(&client, &server, text, MSG_OOB)?;
    Ok((client, server))
}

/// Mixes writes, reads and `SO_OOBINLINE` in a fixed pseudorandom order. This includes marks that
/// replace each other, before and after the reader has reached the first.
fn sequences_of_calls() -> Result {
    let mut state = 1_u32;
    let mut draw = |bound: usize| {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (state >> 16) as usize % bound
    };
    let mut letters = ('a'..='z').cycle();
    for _ in 0..40 {
        let (client, server) = tcp_pair()?;
        for _ in 0..30 {
            match draw(10) {
                0..3 => {
                    let text: String = letters.by_ref().take(draw(4)).collect();
                    let flags = [0, MSG_OOB, MSG_OOB][draw(3)];
                    deliver(&client, &server, &text, flags)?;
                    note("send", (text, flags));
                }
                3 => {
                    let is_inline = draw(2) as i32;
                    server.set(SOL_SOCKET, SO_OOBINLINE, is_inline)?;
                    note("inline", is_inline);
                }
                _ => {
                    let size = [0, 1, 2, 100][draw(4)];
                    let flags = [0, 0, 0, MSG_PEEK, MSG_OOB, MSG_OOB | MSG_PEEK][draw(6)];
                    note("receive", (size, flags, server.receive_text(size, flags | MSG_DONTWAIT)));
                }
            }
            server.note_mark();
        }
    }
    Ok(())
}

fn nothing_urgent() -> Result {
    let (client, _server) = tcp_pair()?;
    for socket in [tcp()?, listener(&any_port(), &[])?, client] {
        note("receive", socket.receive(1, MSG_OOB));
        note("error queue", socket.receive(1, MSG_OOB | MSG_ERRQUEUE));
        note("send", socket.send(1, MSG_OOB | MSG_NOSIGNAL));
        socket.note_mark();
    }
    Ok(())
}

fn message_flags() -> Result {
    for flags in [0, MSG_PEEK, MSG_TRUNC, MSG_WAITALL] {
        for size in [0, 5] {
            let (_client, server) = urgent_pair("ab!")?;
            note("message", server.receive_message(size, 0, MSG_OOB | flags));
            note("again", server.receive_text(1, MSG_OOB));
        }
    }
    Ok(())
}

fn waitall_stops_at_mark() -> Result {
    for flags in [MSG_WAITALL, MSG_WAITALL | MSG_PEEK] {
        for (is_inline, text) in [(0, "!"), (0, "c!"), (1, "!"), (1, "c!")] {
            let (client, server) = tcp_pair()?;
            server.set(SOL_SOCKET, SO_OOBINLINE, is_inline)?;
            deliver(&client, &server, "ab", 0)?;
            let send = || deliver(&client, &server, text, MSG_OOB).unwrap();
            note("read", while_blocked(|| server.receive_text(9, flags), send));
            server.note_mark();
        }
    }
    Ok(())
}

fn blocked_read_skips_byte() -> Result {
    for flags in [0, MSG_PEEK, MSG_WAITALL] {
        let (client, server) = tcp_pair()?;
        let send = || {
            deliver(&client, &server, "!", MSG_OOB).unwrap();
            pause(10);
            deliver(&client, &server, "ab", 0).unwrap();
        };
        note("read", while_blocked(|| server.receive_text(2, flags), send));
        note("urgent", server.receive_text(1, MSG_OOB));
    }
    Ok(())
}

fn wakes_waiters() -> Result {
    let (client, server) = tcp_pair()?;
    let send = || deliver(&client, &server, "!", MSG_OOB).unwrap();
    note("poll", while_blocked(|| server.poll(EPOLLIN | EPOLLPRI, 20_000), send));
    server.receive(1, MSG_OOB)?;

    let select = || {
        let mut read = 1_u64 << server.0;
        let mut except = read;
        let count = call!(select(server.0 + 1, &raw mut read, 0_usize, &raw mut except, 0_usize));
        (count, read != 0, except != 0)
    };
    note("select", while_blocked(select, send));
    server.receive(1, MSG_OOB)?;

    let epoll = epoll_of(&server, EPOLLIN | EPOLLPRI)?;
    while_blocked(|| epoll.until(EPOLLIN), send)?;
    note("epoll", [epoll.reported(), epoll.reported()]);
    Ok(())
}

fn edge_triggered() -> Result {
    for events in [EPOLLPRI, EPOLLIN, EPOLLIN | EPOLLPRI] {
        let (client, server) = tcp_pair()?;
        let epoll = epoll_of(&server, events | EPOLLET)?;
        for flags in [MSG_OOB, MSG_OOB, 0, MSG_OOB] {
            deliver(&client, &server, "x", flags)?;
            note("epoll", [epoll.reported(), epoll.reported()]);
        }
    }
    Ok(())
}

fn low_water_mark() -> Result {
    for text in ["!", "a!"] {
        let (client, server) = urgent_pair(text)?;
        server.set(SOL_SOCKET, SO_RCVLOWAT, 2)?;
        for _ in 0..3 {
            server.note_mark();
            deliver(&client, &server, "x", 0)?;
        }
    }
    Ok(())
}

fn read_past_mark(socket: &Fd) {
    for _ in 0..3 {
        socket.note_mark();
        note("urgent", socket.receive_text(1, MSG_OOB | MSG_PEEK));
        note("read", socket.receive_text(9, 0));
    }
}

fn after_fin() -> Result {
    let (client, server) = urgent_pair("ab!")?;
    drop(client);
    server.until(EPOLLRDHUP)?;
    read_past_mark(&server);
    Ok(())
}

fn after_reset() -> Result {
    let (client, server) = urgent_pair("ab!")?;
    client.set(SOL_SOCKET, SO_LINGER, [1, 0])?;
    drop(client);
    server.until(0)?;
    read_past_mark(&server);
    Ok(())
}

/// The urgent byte counts as unread until a normal read has passed it.
fn close_at_mark() -> Result {
    for flags in [MSG_OOB, MSG_DONTWAIT] {
        let (client, server) = urgent_pair("!")?;
        note("server", server.receive(1, flags));
        drop(server);
        note("client", client.read(1));
    }
    Ok(())
}

fn announced_behind_full_window() -> Result {
    let listener = listener(&any_port(), &[])?;
    listener.set(SOL_SOCKET, SO_RCVBUF, 4096)?;
    for size in [30_000, 100_000] {
        let client = connected(SOCK_STREAM, &listener.name()?)?;
        let server = listener.accept()?;
        client.set(SOL_SOCKET, SO_SNDBUF, 200_000)?;
        note("send", client.send(size, MSG_OOB));
        // Linux may send the first segments before it sets the mark, so make room for later ones.
        server.receive(10_000, MSG_WAITALL)?;
        note("urgent", server.receive(1, MSG_OOB));
        note("events", server.poll(EPOLLPRI, 0));
        server.shutdown(SHUT_RD)?;
        note("after shutdown", server.receive_message(1, 0, MSG_OOB));
    }
    Ok(())
}

/// The mark is out of range for the urgent pointers of the first segments.
fn long_write() -> Result {
    let (client, server) = tcp_pair()?;
    note("send", client.send_text(&("x".repeat(200_000) + "!"), MSG_OOB));
    note("read", server.receive(300_000, MSG_WAITALL));
    server.until(EPOLLPRI)?;
    server.note_mark();
    note("urgent", server.receive_text(1, MSG_OOB));
    Ok(())
}
