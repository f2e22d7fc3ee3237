//! Unix sockets.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use crate::sockets::*;

probes!(
    paths,
    abstract_names,
    backlog,
    unconnected,
    boundaries,
    peer_closes,
    shutdown,
    full_buffer,
    large_messages,
    datagrams_name_their_sender,
    passing_files,
    files_without_room_are_closed,
    credentials
);

/// An abstract name that no other process uses.
fn unique_name() -> Result<Address> {
    let name = bound(SOCK_DGRAM, &Address::unix(""), &[])?.name()?;
    Ok(Address([&name.0, format!("probe {}", std::process::id()).as_bytes()].concat()))
}

fn paths() -> Result {
    let name = Address::unix("socket");
    note("missing", connected(SOCK_STREAM, &name));
    let listener = listener(&name, &[])?;
    note("bind again", bound(SOCK_STREAM, &name, &[SO_REUSEADDR]));
    note("other type", connected(SOCK_DGRAM, &name));
    let (client, server) = (connected(SOCK_STREAM, &name)?, listener.accept()?);
    note("names", [client.name(), client.peer(), server.name(), server.peer()]);
    note("connect again", client.connect(&name));
    drop(listener);
    note("stale", [connected(SOCK_STREAM, &name), bound(SOCK_STREAM, &name, &[])]);
    note("unlink", call!(unlink(c"socket".as_ptr())));
    note("no socket", connected(SOCK_STREAM, &Address::unix(".")));
    Ok(())
}

fn abstract_names() -> Result {
    let name = unique_name()?;
    let socket = bound(SOCK_STREAM, &name, &[])?;
    note("is its name", socket.name()? == name);
    note("before listen", connected(SOCK_STREAM, &name));
    note("bind again", bound(SOCK_STREAM, &name, &[]));
    note("bind with another type", bound(SOCK_DGRAM, &name, &[]));
    drop(socket);
    note("after close", bound(SOCK_STREAM, &name, &[]));
    note("automatic size", bound(SOCK_STREAM, &Address::unix(""), &[])?.name()?.0.len());
    Ok(())
}

fn backlog() -> Result {
    let name = unique_name()?;
    let listener = bound(SOCK_STREAM, &name, &[])?;
    listener.listen(1)?;
    let clients = [(); 3].map(|()| connected(SOCK_STREAM | SOCK_NONBLOCK, &name));
    note("connects", &clients);
    let accept = || note("accept", listener.accept());
    note("waiting connect", while_blocked(|| connected(SOCK_STREAM, &name), accept));
    drop(listener);
    note("reads", clients.map(|client| client?.take()));
    Ok(())
}

fn unconnected() -> Result {
    for kind in [SOCK_STREAM, SOCK_DGRAM, SOCK_SEQPACKET] {
        let socket = socket(AF_UNIX, kind)?;
        note("events", socket.events());
        note("read and write", [socket.take(), socket.put()]);
        note("listen and accept", (socket.listen(1), socket.accept()));
        note("option of TCP", socket.set(SOL_TCP, TCP_NODELAY, 1));
    }
    Ok(())
}

fn boundaries() -> Result {
    for kind in [SOCK_STREAM, SOCK_DGRAM, SOCK_SEQPACKET] {
        let (left, right) = unix_pair(kind)?;
        note("writes", [5, 0, 7, 9].map(|size| left.send(size, 0)));
        note("unread", right.count(FIONREAD));
        note("peek", right.receive(100, MSG_PEEK));
        note("message", right.receive_message(3, 0, 0));
        note("reads", [(); 4].map(|()| right.take()));
    }
    Ok(())
}

fn peer_closes() -> Result {
    for kind in [SOCK_STREAM, SOCK_DGRAM, SOCK_SEQPACKET] {
        for leaves_data in [false, true] {
            let (left, right) = unix_pair(kind)?;
            right.put()?;
            if leaves_data {
                left.put()?;
            }
            drop(right);
            note("events", left.events());
            note("reads", [left.take(), left.take(), left.take()]);
            note("writes", [raises_sigpipe(|| left.put()), raises_sigpipe(|| left.put())]);
        }
    }
    Ok(())
}

fn shutdown() -> Result {
    for how in [SHUT_RD, SHUT_WR, SHUT_RDWR] {
        let (left, right) = unix_pair(SOCK_STREAM)?;
        left.shutdown(how)?;
        note("events", [left.events(), right.events()]);
        note("reads and writes", [left.take(), right.take(), left.put(), right.put()]);
    }
    Ok(())
}

fn full_buffer() -> Result {
    let (left, right) = unix_pair(SOCK_STREAM | SOCK_NONBLOCK)?;
    left.set(SOL_SOCKET, SO_SNDBUF, 50_000)?;
    let count = std::iter::from_fn(|| left.write(1000).ok()).count();
    note("between 30 and 80 writes fit", (30..80).contains(&count));
    let epoll = epoll_of(&left, EPOLLOUT | EPOLLET)?;
    right.read(1000)?;
    note("after one read", epoll.reported());
    right.read(1 << 20)?;
    note("after all", [epoll.reported(), epoll.reported()]);
    Ok(())
}

fn large_messages() -> Result {
    let (left, right) = unix_pair(SOCK_STREAM)?;
    let write = move || note("stream", left.write(1 << 20));
    note("read", while_blocked(|| right.drain(), write));
    let (left, _right) = unix_pair(SOCK_DGRAM)?;
    left.set(SOL_SOCKET, SO_SNDBUF, 5000)?;
    note("datagrams", [left.write(9969), left.write(9968)]);
    Ok(())
}

fn datagrams_name_their_sender() -> Result {
    let (to, from) = (unique_name()?, unique_name()?);
    let receiver = bound(SOCK_DGRAM, &to, &[])?;
    bound(SOCK_DGRAM, &from, &[])?.send_to(5, &to)?;
    socket(AF_UNIX, SOCK_DGRAM)?.send_to(6, &to)?;
    note("is the sender", receiver.receive_message(9, 0, 0)?.from == from);
    note("without a name", receiver.receive_message(9, 0, 0));
    Ok(())
}

fn passing_files() -> Result {
    let ((left, right), (reader, writer)) = (unix_pair(SOCK_STREAM)?, pipe(O_NONBLOCK)?);
    note("bad descriptor", left.send_files(1, &[9999]));
    note("writes", [left.put(), left.send_files(2, &[writer.0]), left.put()]);
    drop(writer);
    note("pipe while in flight", reader.read(9));
    let message = right.receive_message(100, 64, MSG_CMSG_CLOEXEC)?;
    note("size and flags", (message.size, message.flags));
    let writer = Fd(message.control[0].2[0]);
    note("closes on exec", writer.fcntl(F_GETFD, 0));
    note("through the pipe", [writer.write(3), reader.read(9)]);
    Ok(())
}

fn files_without_room_are_closed() -> Result {
    let ((left, right), (reader, writer)) = (unix_pair(SOCK_DGRAM)?, pipe(O_NONBLOCK)?);
    left.send_files(1, &[reader.0, writer.0])?;
    for _ in 0..2 {
        left.send_files(1, &[writer.0])?;
    }
    drop(writer);
    let message = right.receive_message(9, 20, 0)?;
    note("flags and files", (message.flags, message.control[0].2.len()));
    note("plain read", right.read(9));
    note("pipe", reader.read(9));
    drop(right);
    note("pipe after close", reader.read(9));
    Ok(())
}

fn credentials() -> Result {
    let (left, right) = unix_pair(SOCK_STREAM)?;
    let peer = left.get_as::<[u32; 3]>(SOL_SOCKET, SO_PEERCRED)?;
    note("of the peer", peer[0] == std::process::id());
    right.set(SOL_SOCKET, SO_PASSCRED, 1)?;
    left.put()?;
    let (level, kind, sender) = right.receive_message(9, 64, 0)?.control.remove(0);
    note("of a message", (level, kind, sender == peer.map(|number| number as i32)));
    Ok(())
}
