//! The socket syscalls that move data: the families of `send(2)` and `recv(2)`.
//!
//! They copy between the caller's memory and the socket's protocol, and block where that returns
//! `EAGAIN`. A blocked call runs again from the top, so `attempt.progress` keeps how much it has
//! transferred.

use super::calls::{NAME_SIZE_MAX, read_name, socket_in, wait, write_name};
use super::socket::{ControlMessage, Incoming, Outgoing, Type};
use super::{SocketId, netlink, tcp, udp, unix};
use crate::abi::*;
use crate::call::{Buffers, Call, OnSignal, Outcome, Stop};
use crate::descriptors::{self, FileId};
use crate::process::Signal;

const MSG_WAITFORONE: u32 = 0x1_0000;
const MSG_FASTOPEN: u32 = 0x2000_0000;

/// The most descriptors in one message: `SCM_MAX_FD` of `unix(7)`.
const FILES_MAX: usize = 253;
/// The most bytes of control messages in one call, like `optmem_max`.
const CONTROL_SIZE_MAX: u64 = 1 << 17;
const CONTROL_ALIGNMENT: usize = 8;

// The offsets of `msg_namelen`, and of `msg_controllen`, which `msg_flags` follows.
const NAME_SIZE_OFFSET: u64 = 8;
const CONTROL_SIZE_OFFSET: u64 = 40;

/// The size of `mmsghdr`: a `msghdr`, and the number of bytes transferred.
const BATCH_ENTRY_SIZE: u64 = 64;

/// The result of a call that has transferred `done` bytes or messages, and cannot go on.
const fn partial(done: u64, stop: Stop) -> Outcome {
    if done == 0 {
        return Err(stop);
    }
    match stop {
        Stop::Failed(_) => Ok(done),
        Stop::Blocked { until, .. } => {
            Err(Stop::Blocked { until, on_signal: OnSignal::Return(done) })
        }
    }
}

fn send(call: &mut Call<'_>, file: FileId, message: Outgoing<'_>, flags: u32) -> Outcome {
    let socket = socket_in(call, file)?;
    let unsupported =
        if matches!(socket, SocketId::Tcp(_)) { MSG_FASTOPEN } else { MSG_FASTOPEN | MSG_OOB };
    if flags & unsupported != 0 {
        return Err(call.unsupported(format_args!("with flags {flags:#x}"), Errno::EOPNOTSUPP));
    }
    if flags & MSG_MORE != 0 && matches!(socket, SocketId::Udp(_)) {
        call.kernel.unsupported("joining datagrams with MSG_MORE".to_owned());
    }

    let error = loop {
        let done = call.attempt.progress as usize;
        // Passed files travel with the first byte only.
        let files = if done == 0 { message.files } else { &[] };
        let rest = Outgoing { bytes: &message.bytes[done..], files, ..message };

        // Report the bytes that were sent, and leave the error for the next call.
        if done > 0 && call.kernel.net.common(socket).error.is_some() {
            return Ok(done as u64);
        }

        let sent = match socket {
            SocketId::Tcp(key) => tcp::send(call.kernel, key, rest.bytes, flags),
            SocketId::Udp(key) => udp::send(call.kernel, key, rest),
            SocketId::Unix(key) => unix::send(call, key, rest),
            SocketId::Netlink(key) => Ok(netlink::send(call, key, rest.bytes)),
        };
        match sent {
            Ok(count) if count == rest.bytes.len() => return Ok(message.bytes.len() as u64),
            Ok(count) => call.attempt.progress += count as u64,
            Err(error) => break error,
        }

        // Acknowledgements from the same machine are instant here. Linux would not wait for them.
        if matches!(socket, SocketId::Tcp(_)) && !may_wait(call, file, flags) {
            return Ok(call.attempt.progress);
        }
    };
    let common = call.kernel.net.common(socket);
    let timeout = common.options.send_timeout;
    let done = call.attempt.progress;
    if error == Errno::EPIPE
        && done == 0
        && flags & MSG_NOSIGNAL == 0
        && common.kind == Type::Stream
    {
        call.raise(Signal::PIPE);
    }
    let waits = error == Errno::EAGAIN && may_wait(call, file, flags);
    partial(done, if waits { wait(call, file, timeout, error) } else { error.into() })
}

fn may_wait(call: &Call<'_>, file: FileId, flags: u32) -> bool {
    flags & MSG_DONTWAIT == 0 && !call.kernel.files[file].is_nonblocking()
}

pub(super) fn write(call: &mut Call<'_>, file: FileId, bytes: &[u8]) -> Outcome {
    send(call, file, Outgoing { bytes, ..Outgoing::default() }, 0)
}

pub(crate) fn sendto(
    call: &mut Call<'_>,
    descriptor: u64,
    (address, size): (u64, u64),
    flags: u32,
    (name, name_size): (u64, u64),
) -> Outcome {
    let file = call.file_id(descriptor)?;
    let to = if name == 0 { Vec::new() } else { read_name(call, name, name_size)? };
    let bytes = call.gather(&Buffers::single(address, size)?)?;
    send(call, file, Outgoing { bytes: &bytes, to: &to, ..Outgoing::default() }, flags)
}

pub(crate) fn sendmsg(call: &mut Call<'_>, descriptor: u64, address: u64, flags: u32) -> Outcome {
    let file = call.file_id(descriptor)?;
    let header = call.read_struct::<Msghdr>(address)?;
    let to = match header.name {
        0 => Vec::new(),
        name => read_name(call, name, header.name_size.min(NAME_SIZE_MAX).into())?,
    };
    let buffers = read_buffers(call, &header)?;
    let bytes = call.gather(&buffers)?;
    let control = read_control(call, header.control, header.control_size)?;
    let files = passed_files(call, &control)?;
    send(call, file, Outgoing { bytes: &bytes, to: &to, files: &files, control: &control }, flags)
}

fn read_buffers(call: &mut Call<'_>, header: &Msghdr) -> Result<Buffers, Errno> {
    // Unlike `readv`, which gives `EINVAL`.
    if header.iov_count > UIO_MAXIOV.into() {
        return Err(Errno::EMSGSIZE);
    }
    call.read_buffers(header.iov, header.iov_count)
}

fn read_control(
    call: &mut Call<'_>,
    address: u64,
    size: u64,
) -> Result<Vec<ControlMessage>, Errno> {
    if size > CONTROL_SIZE_MAX {
        return Err(Errno::ENOBUFS);
    }

    let control = call.read(address, size as usize)?;
    let mut messages = Vec::new();
    let mut rest = &control[..];
    while rest.len() >= Cmsghdr::SIZE {
        let header = Cmsghdr::from_bytes(rest);
        let length = header.length as usize;
        let contents = rest.get(Cmsghdr::SIZE..length).ok_or(Errno::EINVAL)?;
        messages.push(ControlMessage {
            level: header.level,
            kind: header.kind,
            contents: contents.to_vec(),
        });
        rest = rest.get(length.next_multiple_of(CONTROL_ALIGNMENT)..).unwrap_or_default();
    }
    Ok(messages)
}

/// The open files that `SCM_RIGHTS` messages name.
fn passed_files(call: &mut Call<'_>, control: &[ControlMessage]) -> Result<Vec<FileId>, Errno> {
    let mut files = Vec::new();
    for message in control {
        if message.level == SOL_SOCKET && message.kind == SCM_RIGHTS {
            for descriptor in message.contents.chunks_exact(u32::SIZE).map(u32::from_bytes) {
                files.push(call.file_id(descriptor.into())?);
            }
        }
    }
    if files.len() > FILES_MAX { Err(Errno::EINVAL) } else { Ok(files) }
}

/// Waits only for the first message.
pub(crate) fn sendmmsg(
    call: &mut Call<'_>,
    descriptor: u64,
    entries: u64,
    count: u32,
    flags: u32,
) -> Outcome {
    let count = u64::from(count.min(UIO_MAXIOV));
    for index in 0..count {
        let entry = entries.wrapping_add(index * BATCH_ENTRY_SIZE);
        let flags = flags | if index == 0 { 0 } else { MSG_DONTWAIT };
        let sent = match sendmsg(call, descriptor, entry, flags) {
            Ok(sent) => sent,
            Err(stop) => return partial(index, stop),
        };
        call.write(entry + Msghdr::SIZE as u64, &(sent as u32).to_le_bytes())?;
        call.attempt.progress = 0;

        // After a short send, another message would leave a gap in the stream.
        let header = call.read_struct::<Msghdr>(entry)?;
        if sent < read_buffers(call, &header)?.size() as u64 {
            return Ok(index + 1);
        }
    }
    Ok(count)
}

fn receive(call: &mut Call<'_>, file: FileId, size: usize, flags: u32) -> Outcome<Incoming> {
    let socket = socket_in(call, file)?;
    let peeks = flags & MSG_PEEK != 0;

    // The error queue is not simulated, so it is always empty.
    if flags & MSG_ERRQUEUE != 0 {
        return Err(Errno::EAGAIN.into());
    }

    let received = match socket {
        SocketId::Tcp(key) => tcp::receive(call.kernel, key, size, peeks),
        SocketId::Udp(key) => udp::receive(call.kernel, key, peeks),
        SocketId::Unix(key) => unix::receive(call.kernel, key, size, peeks),
        SocketId::Netlink(key) => netlink::receive(call.kernel, key, peeks),
    };
    match received {
        Err(Errno::EAGAIN) if may_wait(call, file, flags) => {
            // Only a reader that would wait learns that datagrams have ended.
            let has_ended = call.kernel.net.common(socket).shutdown.read;
            if has_ended {
                Ok(Incoming::default())
            } else {
                Err(wait_for_input(call, file, socket))
            }
        }
        received => Ok(received?),
    }
}

fn wait_for_input(call: &mut Call<'_>, file: FileId, socket: SocketId) -> Stop {
    wait(call, file, call.kernel.net.common(socket).options.receive_timeout, Errno::EAGAIN)
}

pub(super) fn read(call: &mut Call<'_>, file: FileId, size: usize) -> Outcome<Vec<u8>> {
    let mut incoming = receive(call, file, size, 0)?;
    discard(call, &incoming.files);
    incoming.bytes.truncate(size);
    Ok(incoming.bytes)
}

/// Closes passed files that the receiver does not take.
fn discard(call: &mut Call<'_>, files: &[FileId]) {
    for file in files {
        descriptors::release(call.kernel, call.platform, *file);
    }
}

/// Receives with `MSG_OOB`, which never blocks.
fn receive_urgent(
    call: &mut Call<'_>,
    socket: SocketId,
    buffers: &Buffers,
    flags: u32,
) -> Outcome<(u64, Incoming)> {
    // Urgent data is simulated only for TCP.
    let SocketId::Tcp(key) = socket else { return Err(Errno::EINVAL.into()) };
    let Some(byte) = tcp::receive_urgent(call.kernel, key, flags & MSG_PEEK != 0)? else {
        return Ok((0, Incoming::default()));
    };
    if flags & MSG_TRUNC == 0 {
        call.scatter(buffers, &[byte])?;
    }
    Ok((buffers.size().min(1) as u64, Incoming { bytes: vec![byte], ..Incoming::default() }))
}

fn bytes_before_mark(call: &Call<'_>, socket: SocketId) -> Option<usize> {
    let SocketId::Tcp(key) = socket else { return None };
    call.kernel.net.tcp.sockets[key].bytes_before_mark()
}

/// Receives into the caller's memory, repeatedly for `MSG_WAITALL`. Returns the result of the call,
/// and the last message.
fn receive_into(
    call: &mut Call<'_>,
    file: FileId,
    buffers: &Buffers,
    flags: u32,
) -> Outcome<(u64, Incoming)> {
    let socket = socket_in(call, file)?;
    if flags & MSG_OOB != 0 && flags & MSG_ERRQUEUE == 0 {
        return receive_urgent(call, socket, buffers, flags);
    }

    let size = buffers.size();
    let is_stream = call.kernel.net.common(socket).kind == Type::Stream;
    let wants_all = is_stream && flags & MSG_WAITALL != 0 && may_wait(call, file, flags);
    loop {
        let done = if wants_all { call.attempt.progress } else { 0 };
        // Even `MSG_WAITALL` stops at the mark of urgent data.
        if done > 0 && bytes_before_mark(call, socket) == Some(0) {
            return Ok((done, Incoming::default()));
        }

        // An error waits for the next call if this one has bytes to return.
        let error = if done > 0 { call.kernel.net.common(socket).error } else { None };
        let incoming = match receive(call, file, size - done as usize, flags) {
            Ok(incoming) => incoming,
            Err(stop) => {
                if error.is_some() {
                    call.kernel.net.common_mut(socket).error = error;
                }
                return Ok((partial(done, stop)?, Incoming::default()));
            }
        };

        let length = incoming.bytes.len() as u64;
        // `MSG_TRUNC` asks for the real length of a datagram. On TCP, it discards the data
        // (`tcp(7)`).
        let wants_length = flags & MSG_TRUNC != 0;
        let copied = if wants_length && matches!(socket, SocketId::Tcp(_)) {
            length
        } else {
            call.scatter(&buffers.after(done), &incoming.bytes)
                .inspect_err(|_| discard(call, &incoming.files))?
        };

        let total = done + if wants_length { length } else { copied };
        if !wants_all || length == 0 || total == size as u64 || !incoming.files.is_empty() {
            return Ok((total, incoming));
        }

        // Peeking consumes nothing, so it waits for more data and then starts over.
        if flags & MSG_PEEK != 0 {
            if bytes_before_mark(call, socket) == Some(total as usize) {
                return Ok((total, incoming));
            }
            let has_ended = call.kernel.net.common(socket).shutdown.read;
            let stop = wait_for_input(call, file, socket);
            return Ok((if has_ended { total } else { partial(total, stop)? }, incoming));
        }
        call.attempt.progress = total;
    }
}

pub(crate) fn recvfrom(
    call: &mut Call<'_>,
    descriptor: u64,
    (address, size): (u64, u64),
    flags: u32,
    (name, name_size): (u64, u64),
) -> Outcome {
    let file = call.file_id(descriptor)?;
    let buffers = Buffers::single(address, size)?;
    let (count, incoming) = receive_into(call, file, &buffers, flags)?;
    discard(call, &incoming.files);
    if name != 0 {
        write_name(call, name, name_size, &incoming.from)?;
    }
    Ok(count)
}

pub(crate) fn recvmsg(call: &mut Call<'_>, descriptor: u64, address: u64, flags: u32) -> Outcome {
    let file = call.file_id(descriptor)?;
    let header = call.read_struct::<Msghdr>(address)?;
    let buffers = read_buffers(call, &header)?;
    let (count, incoming) = receive_into(call, file, &buffers, flags)?;
    let room = if header.control == 0 { 0 } else { header.control_size as usize };
    let (control, is_truncated) =
        control_messages(call, &incoming, room, flags & MSG_CMSG_CLOEXEC != 0);
    call.write(header.control, &control)?;
    if header.name != 0 {
        write_name(call, header.name, address + NAME_SIZE_OFFSET, &incoming.from)?;
    }

    let result = flags & MSG_CMSG_CLOEXEC
        | if incoming.bytes.is_empty() { 0 } else { flags & MSG_OOB }
        | if is_truncated { MSG_CTRUNC } else { 0 }
        | if incoming.bytes.len() > buffers.size() { MSG_TRUNC } else { 0 };
    let tail = Record::default().u64(control.len() as u64).u32(result);
    call.write(address + CONTROL_SIZE_OFFSET, tail.as_bytes())?;
    Ok(count)
}

/// Encodes the control messages that fit, and opens the files among them. Also returns whether
/// anything was left out.
fn control_messages(
    call: &mut Call<'_>,
    incoming: &Incoming,
    room: usize,
    closes_on_exec: bool,
) -> (Vec<u8>, bool) {
    let append = |control: Record, level: u32, kind: u32, contents: &[u8]| {
        let length = (Cmsghdr::SIZE + contents.len()).min(room - control.len());
        let end = control.len() + length.next_multiple_of(CONTROL_ALIGNMENT);
        control.u64(length as u64).u32(level).u32(kind).bytes(contents).padded(end.min(room))
    };
    let fits = |control: &Record, size| control.len() + Cmsghdr::SIZE + size <= room;
    let mut control = Record::default();
    let mut numbers = Record::default();
    let mut is_truncated = false;

    // A message is truncated if only its header fits.
    for ControlMessage { level, kind, contents } in &incoming.control {
        is_truncated |= !fits(&control, contents.len());
        if fits(&control, 0) {
            control = append(control, *level, *kind, contents);
        }
    }

    // `unix(7)`: descriptors that do not fit are closed.
    for file in &incoming.files {
        if !fits(&control, numbers.len() + u32::SIZE) {
            discard(call, &[*file]);
        } else if let Ok(number) = call.adopt(*file, 0, closes_on_exec) {
            numbers = numbers.u32(number as u32);
        }
    }

    if numbers.len() > 0 {
        control = append(control, SOL_SOCKET, SCM_RIGHTS, numbers.as_bytes());
    }
    is_truncated |= numbers.len() < u32::SIZE * incoming.files.len();
    (control.into_bytes(), is_truncated)
}

/// While it blocks, `attempt.progress` counts the received messages.
pub(crate) fn recvmmsg(
    call: &mut Call<'_>,
    descriptor: u64,
    entries: u64,
    count: u32,
    flags: u32,
    timeout: u64,
) -> Outcome {
    let count = u64::from(count.min(UIO_MAXIOV));
    let flags = flags & !MSG_WAITALL;
    let until = call.read_timespec(timeout)?.map(|timeout| call.attempt.started + timeout);
    for index in call.attempt.progress..count {
        let entry = entries.wrapping_add(index * BATCH_ENTRY_SIZE);
        let has_enough = index > 0 && flags & MSG_WAITFORONE != 0;
        match recvmsg(call, descriptor, entry, flags | if has_enough { MSG_DONTWAIT } else { 0 }) {
            Ok(size) => call.write(entry + Msghdr::SIZE as u64, &(size as u32).to_le_bytes())?,
            Err(stop) => return partial(index, stop),
        }

        call.attempt.progress = index + 1;
        // Like Linux, this looks at the timeout only after a message.
        if until.is_some_and(|until| until <= call.kernel.now()) {
            break;
        }
    }
    Ok(call.attempt.progress)
}
