//! How and when TCP notices a cut link, a dead host or a killed peer.
//!
//! Each `probe!` names the program under test and its peer. The fault begins after one second, and
//! the program must print what it printed on Linux, which `linux.txt` records. `at` waits until
//! that many milliseconds after the start.

use std::time::Duration;

use crate::probe::*;
use crate::sockets::*;

pub(crate) const PROBES: &[Probe] = &[
    probe!(connect_to_silent_host, stays).with(FOR_EVER).seconds(150),
    probe!(connect_across_short_cut, stays).with(Fault::Cut(4000)),
    probe!(connect_to_host_without_power, stays).with(Fault::PeerOff),
    probe!(connect_with_timeouts, stays).with(FOR_EVER),
    probe!(keepalive_silent_peer, stays).with(FOR_EVER),
    probe!(keepalive_live_peer, stays),
    probe!(keepalive_rebooted_peer, stays).with(Fault::PeerReboots),
    probe!(keepalive_with_user_timeout, stays).with(FOR_EVER),
    probe!(keepalive_with_unacknowledged_data, stays).with(FOR_EVER),
    probe!(user_timeout_silent_peer, stays).with(FOR_EVER),
    probe!(unacknowledged_data, stays).with(FOR_EVER).seconds(1100),
    probe!(backoff_after_cut, echoes).with(Fault::Cut(8000)).seconds(30),
    probe!(peer_reboots_reader, stays).with(Fault::PeerReboots),
    probe!(peer_reboots_writer, stays).with(Fault::PeerReboots),
    probe!(peer_killed_reader, stays).with(Fault::PeerKilled),
    probe!(peer_killed_with_unread_data, stays).with(Fault::PeerKilled),
    probe!(peer_killed_then_connect, stays).with(Fault::PeerKilled),
    probe!(peer_exits_reader, exits),
    probe!(close_during_read, echoes_late),
];

const FOR_EVER: Fault = Fault::Cut(u32::MAX as u64);

/// A connection that sends three probes, one second apart, after one second of silence.
fn kept_alive() -> Result<Fd> {
    let socket = dial()?;
    for (name, value) in [(TCP_KEEPIDLE, 1), (TCP_KEEPINTVL, 1), (TCP_KEEPCNT, 3)] {
        socket.set(SOL_TCP, name, value)?;
    }
    socket.set(SOL_SOCKET, SO_KEEPALIVE, 1)?;
    Ok(socket)
}

fn echoes() -> Result {
    let socket = answer()?;
    socket.write(socket.read(9)?)?;
    hold(socket)
}

fn exits() -> Result {
    let _socket = answer()?;
    at(600);
    std::process::exit(0)
}

fn connect_to_silent_host() -> Result {
    at(1500);
    lasts("connect", 131..=140, || connected(SOCK_STREAM, &peer()));
    Ok(())
}

fn connect_across_short_cut() -> Result {
    at(1500);
    lasts("connect", 4..=4, || connected(SOCK_STREAM, &peer()));
    Ok(())
}

fn connect_to_host_without_power() -> Result {
    at(1500);
    lasts("connect", 3..=3, || connected(SOCK_STREAM, &peer()));
    Ok(())
}

fn connect_with_timeouts() -> Result {
    let (first, second) = (tcp()?, tcp()?);
    first.set(SOL_SOCKET, SO_SNDTIMEO, timeval(Duration::from_secs(1)))?;
    second.set(SOL_TCP, TCP_USER_TIMEOUT, 2000)?;
    at(1500);
    lasts("SO_SNDTIMEO", 1..=1, || first.connect(&peer()));
    lasts("again", 1..=1, || first.connect(&peer()));
    note("meanwhile", (first.events(), first.put(), first.take(), first.peer()));
    lasts("TCP_USER_TIMEOUT", 2..=2, || second.connect(&peer()));
    Ok(())
}

fn keepalive_silent_peer() -> Result {
    let socket = kept_alive()?;
    lasts("read", 4..=4, || socket.read(9));
    Ok(())
}

fn keepalive_live_peer() -> Result {
    note("read", kept_alive()?.read(9));
    Ok(())
}

fn keepalive_rebooted_peer() -> Result {
    let socket = kept_alive()?;
    lasts("read", 2..=3, || socket.read(9));
    Ok(())
}

fn keepalive_with_user_timeout() -> Result {
    let socket = kept_alive()?;
    socket.set(SOL_TCP, TCP_USER_TIMEOUT, 6500)?;
    lasts("read", 7..=7, || socket.read(9));
    Ok(())
}

fn keepalive_with_unacknowledged_data() -> Result {
    let socket = kept_alive()?;
    at(1250);
    note("write", socket.put());
    note("unacknowledged", socket.count(TIOCOUTQ));
    note("read", socket.read(9));
    Ok(())
}

fn user_timeout_silent_peer() -> Result {
    let socket = dial()?;
    socket.set(SOL_TCP, TCP_USER_TIMEOUT, 2000)?;
    at(1500);
    socket.put()?;
    lasts("read", 2..=2, || socket.read(9));
    note("then", (socket.events(), socket.take(), socket.put()));
    Ok(())
}

fn unacknowledged_data() -> Result {
    let socket = dial()?;
    at(1500);
    socket.put()?;
    lasts("read", 924..=990, || socket.read(9));
    Ok(())
}

fn backoff_after_cut() -> Result {
    let socket = dial()?;
    at(1500);
    socket.put()?;
    at(9000);
    lasts("answer", 5..=6, || socket.read(9));
    Ok(())
}

fn peer_reboots_reader() -> Result {
    note("read", dial()?.read(9));
    Ok(())
}

fn peer_reboots_writer() -> Result {
    let socket = dial()?;
    for time in [3000, 3300, 3600] {
        at(time);
        note("write", socket.put());
    }
    Ok(())
}

fn peer_killed_reader() -> Result {
    let socket = dial()?;
    at(FAULT_AT);
    lasts("read", 0..=0, || socket.read(9));
    Ok(())
}

fn peer_killed_with_unread_data() -> Result {
    let socket = dial()?;
    socket.put()?;
    lasts("read", 1..=1, || socket.read(9));
    Ok(())
}

fn peer_killed_then_connect() -> Result {
    at(1500);
    lasts("connect", 0..=0, || connected(SOCK_STREAM, &peer()));
    Ok(())
}

fn peer_exits_reader() -> Result {
    let socket = dial()?;
    at(600);
    lasts("read", 0..=0, || socket.read(9));
    Ok(())
}

fn echoes_late() -> Result {
    let socket = answer()?;
    at(900);
    socket.put()?;
    let read = socket.read(9)?;
    connected(SOCK_DGRAM, &own())?.write(read + 1).map(drop)
}

/// The connection lives until the read returns, though its descriptor is closed and used again.
fn close_during_read() -> Result {
    let (report, socket) = (bound(SOCK_DGRAM, &everywhere(), &[])?, dial()?);
    let alias = std::mem::ManuallyDrop::new(Fd(socket.0));
    let mut successor = None;
    let replace = || {
        at(600);
        drop(socket);
        successor = Some(pipe(0));
    };
    note("read", while_blocked(|| alias.read(9), replace));
    note("one more than the peer has read", report.read(9));
    Ok(())
}
