//! Flow control between two machines: full buffers and queues, and small segments.
//!
//! Each `probe!` names the program under test and its peer. The former must print what it printed
//! on Linux, which `linux.txt` records.

use crate::probe::*;
use crate::sockets::*;

pub(crate) const PROBES: &[Probe] = &[
    probe!(nagle, answers_pairs),
    probe!(full_backlog, has_short_backlog),
    probe!(default_buffers, stays),
    probe!(small_buffers, has_small_buffer),
    probe!(first_large_write, stays),
    probe!(writable_after_large_drain, reads_in_two_steps),
    probe!(linger_blocks_close, stays),
    probe!(user_timeout_peer_does_not_read, stays),
    probe!(peer_does_not_read_for_long, stays).seconds(150),
    probe!(closed_with_unsent_data_for_long, closes_with_full_buffers).seconds(410),
    probe!(queue_of_datagrams, sends_bursts),
    probe!(urgent_data, sends_urgent_data),
    probe!(urgent_data_after_cut, sends_urgent_data).with(Fault::Cut(1000)),
    probe!(urgent_data_bypasses_nagle, answers_inline_pairs),
];

fn closes_with_full_buffers() -> Result {
    answer()?.fill();
    Ok(())
}

fn has_short_backlog() -> Result {
    let listener = bound(SOCK_STREAM, &everywhere(), &[])?;
    listener.listen(2)?;
    at(1500);
    hold([(); 6].map(|()| listener.accept()))
}

fn has_small_buffer() -> Result {
    let listener = listener(&everywhere(), &[])?;
    listener.set(SOL_SOCKET, SO_RCVBUF, 4096)?;
    hold(listener)
}

fn reads_in_two_steps() -> Result {
    let socket = answer()?;
    at(1200);
    socket.receive(64 << 10, MSG_WAITALL)?;
    at(1800);
    socket.receive(448 << 10, MSG_WAITALL)?;
    hold(socket)
}

fn answers_pairs() -> Result {
    let socket = answer()?;
    while socket.receive(2, MSG_WAITALL)? == 2 {
        socket.write(1)?;
    }
    Ok(())
}

fn sends_bursts() -> Result {
    at(300);
    let socket = connected(SOCK_DGRAM, &own())?;
    (0..300).try_for_each(|_| socket.write(1000).map(drop))
}

/// Whether the median of two writes and a read takes as long as a delayed acknowledgement.
fn is_delayed(socket: &Fd, flags: i32) -> Result<bool> {
    let mut delayed = 0;
    for _ in 0..21 {
        let start = now();
        socket.write(1).and(socket.send(1, flags)).and(socket.read(1))?;
        delayed += u32::from(now() - start >= 39);
    }
    Ok(delayed > 10)
}

fn nagle() -> Result {
    let socket = dial()?;
    note("write, write, read takes 40 ms", is_delayed(&socket, 0));
    socket.set(SOL_TCP, TCP_NODELAY, 1)?;
    note("with TCP_NODELAY", is_delayed(&socket, 0));
    Ok(())
}

fn full_backlog() -> Result {
    let connect = |number: u64| (at(300 + 50 * number), connecting(&peer())).1;
    let sockets = (0..6).map(connect).collect::<Result<Vec<_>>>()?;
    let established = || sockets.iter().filter(|socket| socket.peer().is_ok()).count();
    at(900);
    note("connected", established());
    note("last", sockets[5].take());
    at(4000);
    note("after the peer has accepted", established());
    Ok(())
}

fn default_buffers() -> Result {
    note("between 600 KiB and 1 MiB fit", (600..1024).contains(&(dial()?.fill() >> 10)));
    Ok(())
}

fn small_buffers() -> Result {
    let socket = tcp()?;
    socket.set(SOL_SOCKET, SO_SNDBUF, 4096)?;
    at(300);
    socket.connect(&peer())?;
    note("SO_SNDBUF", socket.get(SOL_SOCKET, SO_SNDBUF));
    note("KiB that fit", socket.fill() >> 10);
    Ok(())
}

fn first_large_write() -> Result {
    note("is whole", dial()?.send(200 << 10, MSG_DONTWAIT)? == 200 << 10);
    Ok(())
}

fn writable_after_large_drain() -> Result {
    let socket = tcp()?;
    socket.set(SOL_SOCKET, SO_SNDBUF, 200_000)?;
    at(300);
    socket.connect(&peer())?;
    socket.fill();
    let epoll = epoll_of(&socket, EPOLLOUT)?;
    for (time, what) in [(0, "full"), (1500, "64 KiB read"), (2500, "512 KiB read")] {
        at(time);
        note(what, epoll.reported());
    }
    Ok(())
}

fn linger_blocks_close() -> Result {
    let socket = dial()?;
    socket.fill();
    socket.set(SOL_SOCKET, SO_LINGER, [1, 2])?;
    socket.fcntl(F_SETFL, O_NONBLOCK)?;
    lasts("close", 2..=2, || drop(socket));
    let socket = dial()?;
    socket.put()?;
    socket.set(SOL_SOCKET, SO_LINGER, [1, 2])?;
    lasts("close with room", 0..=0, || drop(socket));
    Ok(())
}

fn user_timeout_peer_does_not_read() -> Result {
    let socket = dial()?;
    socket.set(SOL_TCP, TCP_USER_TIMEOUT, 2000)?;
    socket.fill();
    lasts("read", 2..=2, || socket.read(9));
    Ok(())
}

fn peer_does_not_read_for_long() -> Result {
    let socket = dial()?;
    socket.fill();
    at(140_000);
    note("read and write", [socket.take(), socket.send(0, MSG_DONTWAIT)]);
    Ok(())
}

fn closed_with_unsent_data_for_long() -> Result {
    let socket = dial()?;
    at(400_000);
    note("read to the end", socket.drain());
    Ok(())
}

fn queue_of_datagrams() -> Result {
    let socket = bound(SOCK_DGRAM, &everywhere(), &[])?;
    at(1500);
    note("kept of 300", std::iter::from_fn(|| socket.take().ok()).count());
    Ok(())
}

fn sends_urgent_data() -> Result {
    let socket = answer()?;
    at(1500);
    socket.send_text("ab1", MSG_OOB)?;
    socket.send_text("cd2", MSG_OOB)?;
    socket.send_text("ef", 0)?;
    Ok(())
}

fn urgent_data() -> Result {
    let socket = dial()?;
    socket.until(EPOLLRDHUP)?;
    for flags in [0, MSG_OOB, MSG_OOB, 0] {
        socket.note_mark();
        note("receive", socket.receive_text(9, flags));
    }
    Ok(())
}

/// The urgent pointer arrives only in retransmissions.
fn urgent_data_after_cut() -> Result {
    urgent_data()
}

fn answers_inline_pairs() -> Result {
    let socket = answer()?;
    socket.set(SOL_SOCKET, SO_OOBINLINE, 1)?;
    while socket.read(1)? + socket.read(1)? == 2 {
        socket.write(1)?;
    }
    Ok(())
}

fn urgent_data_bypasses_nagle() -> Result {
    let socket = dial()?;
    note("normal data is delayed", is_delayed(&socket, 0));
    note("urgent data is delayed", is_delayed(&socket, MSG_OOB));
    Ok(())
}
