//! Short forms of the calls on sockets and pipes, for probes.

#![expect(dead_code, reason = "two executables use different parts")]

use std::fmt::{self, Debug};
use std::net::IpAddr;
use std::time::Duration;

pub(crate) use libc::*;
pub(crate) use nix::errno::Errno;

pub(crate) type Result<T = ()> = nix::Result<T>;

/// Calls a function of libc, and turns its result into a count or an error.
macro_rules! call {
    ($function:ident($($argument:expr),*)) => {{
        let result = unsafe { libc::$function($($argument as _),*) };
        nix::errno::Errno::result(result).map(|count| count as usize)
    }};
}
pub(crate) use call;

pub(crate) fn note(what: &str, value: impl Debug) {
    println!("{what}: {value:?}");
}

pub(crate) fn pause(milliseconds: u64) {
    call!(usleep(milliseconds * 1000)).ok();
}

/// A `sockaddr` of any family.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Address(pub(crate) Vec<u8>);

impl Address {
    pub(crate) fn unix(name: &str) -> Self {
        Self([&[AF_UNIX as u8, 0], name.as_bytes()].concat())
    }

    pub(crate) fn ip(&self) -> IpAddr {
        match self.0[4..].first_chunk::<20>() {
            Some([_, _, _, _, ip @ ..]) => (*ip).into(),
            None => [self.0[4], self.0[5], self.0[6], self.0[7]].into(),
        }
    }

    pub(crate) fn port(&self) -> u16 {
        u16::from_be_bytes([self.0[2], self.0[3]])
    }

    /// The address with this port on the host `ip`.
    pub(crate) fn on(&self, ip: &str) -> Self {
        address(ip, self.port())
    }
}

/// The output leaves out ports, which differ between runs.
impl Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.first().map(|family| i32::from(*family)) {
            None => f.write_str("none"),
            Some(AF_UNIX) => write!(f, "\"{}\"", self.0[2..].escape_ascii()),
            Some(_) => write!(f, "{}", self.ip()),
        }
    }
}

pub(crate) fn address(ip: &str, port: u16) -> Address {
    let port = port.to_be_bytes();
    Address(match ip.parse().expect("it is an address") {
        IpAddr::V4(ip) => [&[AF_INET as u8, 0], &port, &ip.octets()[..], &[0; 8]].concat(),
        IpAddr::V6(ip) => {
            [&[AF_INET6 as u8, 0], &port, &[0; 4][..], &ip.octets(), &[0; 4]].concat()
        }
    })
}

/// The bits of `poll` or epoll.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Events(pub(crate) i32);

pub(crate) const ALL: i32 = EPOLLIN | EPOLLOUT | EPOLLRDHUP;

impl Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = [
            (1, "IN"),
            (2, "PRI"),
            (4, "OUT"),
            (8, "ERR"),
            (16, "HUP"),
            (32, "NVAL"),
            (0x2000, "RDHUP"),
        ];
        let names = names.iter().filter(|(bit, _)| self.0 & bit != 0).map(|(_, name)| *name);
        write!(f, "[{}]", names.collect::<Vec<_>>().join(" "))
    }
}

/// What `recvmsg` has returned.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) size: usize,
    pub(crate) flags: i32,
    pub(crate) from: Address,
    /// Level, type and contents.
    pub(crate) control: Vec<(i32, i32, Vec<i32>)>,
}

/// A descriptor, which is closed at the end of its scope.
pub(crate) struct Fd(pub(crate) i32);

impl Drop for Fd {
    fn drop(&mut self) {
        call!(close(self.0)).ok();
    }
}

impl Debug for Fd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("fd")
    }
}

pub(crate) fn opened(result: Result<usize>) -> Result<Fd> {
    result.map(|number| Fd(number as i32))
}

pub(crate) fn socket(family: i32, kind: i32) -> Result<Fd> {
    opened(call!(socket(family, kind, 0)))
}

pub(crate) fn tcp() -> Result<Fd> {
    socket(AF_INET, SOCK_STREAM)
}

/// A socket with these flags of `SOL_SOCKET`, bound to an address.
pub(crate) fn bound(kind: i32, at: &Address, flags: &[i32]) -> Result<Fd> {
    let socket = socket(at.0[0].into(), kind)?;
    flags.iter().try_for_each(|flag| socket.set(SOL_SOCKET, *flag, 1))?;
    socket.bind(at)?;
    Ok(socket)
}

pub(crate) fn listener(at: &Address, flags: &[i32]) -> Result<Fd> {
    let socket = bound(SOCK_STREAM, at, flags)?;
    socket.listen(8)?;
    Ok(socket)
}

pub(crate) fn connected(kind: i32, to: &Address) -> Result<Fd> {
    let socket = socket(to.0[0].into(), kind)?;
    socket.connect(to)?;
    Ok(socket)
}

/// Starts to connect without waiting.
pub(crate) fn connecting(to: &Address) -> Result<Fd> {
    let socket = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK)?;
    assert_eq!(socket.connect(to), Err(Errno::EINPROGRESS));
    Ok(socket)
}

pub(crate) fn any_port() -> Address {
    address("127.0.0.1", 0)
}

/// The client and the server of a connection over the loopback interface.
pub(crate) fn tcp_pair() -> Result<(Fd, Fd)> {
    let listener = listener(&any_port(), &[])?;
    Ok((connected(SOCK_STREAM, &listener.name()?)?, listener.accept()?))
}

pub(crate) fn unix_pair(kind: i32) -> Result<(Fd, Fd)> {
    let mut ends = [0; 2];
    call!(socketpair(AF_UNIX, kind, 0, ends.as_mut_ptr()))?;
    Ok((Fd(ends[0]), Fd(ends[1])))
}

/// The reader and the writer.
pub(crate) fn pipe(flags: i32) -> Result<(Fd, Fd)> {
    let mut ends = [0; 2];
    call!(pipe2(ends.as_mut_ptr(), flags))?;
    Ok((Fd(ends[0]), Fd(ends[1])))
}

pub(crate) fn epoll_of(watched: &Fd, events: i32) -> Result<Fd> {
    let epoll = opened(call!(epoll_create1(0)))?;
    epoll.control(EPOLL_CTL_ADD, watched, events)?;
    Ok(epoll)
}

pub(crate) fn timeval(span: Duration) -> [u64; 2] {
    [span.as_secs(), span.subsec_micros().into()]
}

impl Fd {
    pub(crate) fn duplicate(&self) -> Result<Self> {
        opened(call!(dup(self.0)))
    }

    pub(crate) fn bind(&self, at: &Address) -> Result {
        call!(bind(self.0, at.0.as_ptr(), at.0.len())).map(drop)
    }

    pub(crate) fn listen(&self, backlog: i32) -> Result {
        call!(listen(self.0, backlog)).map(drop)
    }

    pub(crate) fn connect(&self, to: &Address) -> Result {
        call!(connect(self.0, to.0.as_ptr(), to.0.len())).map(drop)
    }

    pub(crate) fn accept(&self) -> Result<Self> {
        opened(call!(accept(self.0, 0_usize, 0_usize)))
    }

    pub(crate) fn shutdown(&self, how: i32) -> Result {
        call!(shutdown(self.0, how)).map(drop)
    }

    pub(crate) fn name(&self) -> Result<Address> {
        let (mut name, mut size) = ([0_u8; 128], 128_u32);
        call!(getsockname(self.0, name.as_mut_ptr(), &raw mut size))?;
        Ok(Address(name[..size as usize].to_vec()))
    }

    pub(crate) fn peer(&self) -> Result<Address> {
        let (mut name, mut size) = ([0_u8; 128], 128_u32);
        call!(getpeername(self.0, name.as_mut_ptr(), &raw mut size))?;
        Ok(Address(name[..size as usize].to_vec()))
    }

    pub(crate) fn set<T>(&self, level: i32, name: i32, value: T) -> Result {
        call!(setsockopt(self.0, level, name, &raw const value, size_of::<T>())).map(drop)
    }

    pub(crate) fn get_as<T: Default>(&self, level: i32, name: i32) -> Result<T> {
        let (mut value, mut size) = (T::default(), size_of::<T>() as u32);
        call!(getsockopt(self.0, level, name, &raw mut value, &raw mut size)).map(|_| value)
    }

    pub(crate) fn get(&self, level: i32, name: i32) -> Result<i32> {
        self.get_as(level, name)
    }

    pub(crate) fn error(&self) -> Result<Errno> {
        self.get(SOL_SOCKET, SO_ERROR).map(Errno::from_raw)
    }

    /// The result of an `ioctl` that counts something.
    pub(crate) fn count(&self, request: u64) -> Result<i32> {
        let mut count = 0;
        // SAFETY: these requests write one `int`.
        Errno::result(unsafe { ioctl(self.0, request, &raw mut count) }).map(|_| count)
    }

    pub(crate) fn fcntl(&self, command: i32, argument: i32) -> Result<i32> {
        // SAFETY: the argument is no pointer.
        Errno::result(unsafe { fcntl(self.0, command, argument) })
    }

    pub(crate) fn read(&self, size: usize) -> Result<usize> {
        call!(read(self.0, vec![0_u8; size].as_mut_ptr(), size))
    }

    pub(crate) fn write(&self, size: usize) -> Result<usize> {
        call!(write(self.0, vec![b'x'; size].as_ptr(), size))
    }

    pub(crate) fn receive(&self, size: usize, flags: i32) -> Result<usize> {
        call!(recv(self.0, vec![0_u8; size].as_mut_ptr(), size, flags))
    }

    pub(crate) fn send(&self, size: usize, flags: i32) -> Result<usize> {
        call!(send(self.0, vec![b'x'; size].as_ptr(), size, flags))
    }

    pub(crate) fn send_text(&self, text: &str, flags: i32) -> Result<usize> {
        call!(send(self.0, text.as_ptr(), text.len(), flags))
    }

    pub(crate) fn receive_text(&self, size: usize, flags: i32) -> Result<String> {
        let mut bytes = vec![0_u8; size];
        let count = call!(recv(self.0, bytes.as_mut_ptr(), size, flags))?;
        Ok(bytes[..count].escape_ascii().to_string())
    }

    /// Prints the state that depends on the mark of urgent data.
    pub(crate) fn note_mark(&self) {
        const SIOCATMARK: u64 = 0x8905;

        let events = self.poll(EPOLLIN | EPOLLPRI | EPOLLRDHUP, 0);
        note("at mark, unread, events", (self.count(SIOCATMARK), self.count(FIONREAD), events));
    }

    pub(crate) fn send_to(&self, size: usize, to: &Address) -> Result<usize> {
        call!(sendto(self.0, vec![b'x'; size].as_ptr(), size, 0, to.0.as_ptr(), to.0.len()))
    }

    /// Reads what is there, without waiting.
    pub(crate) fn take(&self) -> Result<usize> {
        self.receive(100, MSG_DONTWAIT)
    }

    /// Writes five bytes without waiting.
    pub(crate) fn put(&self) -> Result<usize> {
        self.send(5, MSG_DONTWAIT)
    }

    /// Writes until the buffers stay full, and returns the number of bytes.
    pub(crate) fn fill(&self) -> usize {
        let burst = || std::iter::from_fn(|| self.send(16_384, MSG_DONTWAIT).ok()).sum::<usize>();
        (0..3).map(|_| (burst(), pause(60)).0).sum()
    }

    /// Reads to the end, and returns the number of bytes.
    pub(crate) fn drain(&self) -> Result<usize> {
        std::iter::repeat_with(|| self.read(1 << 16)).take_while(|count| *count != Ok(0)).sum()
    }

    /// Sends bytes with descriptors.
    pub(crate) fn send_files(&self, size: usize, files: &[i32]) -> Result<usize> {
        self.send_control(size, [SOL_SOCKET, SCM_RIGHTS], files)
    }

    /// Sends bytes with one control message.
    pub(crate) fn send_control(
        &self,
        size: usize,
        [level, kind]: [i32; 2],
        words: &[i32],
    ) -> Result<usize> {
        let control = [&[16 + 4 * words.len() as i32, 0, level, kind], words].concat();
        let bytes = vec![b'x'; size];
        let buffer = [bytes.as_ptr() as usize, size];
        let (control, length) = (control.as_ptr() as usize, 4 * control.len());
        let header = [0, 0, buffer.as_ptr() as usize, 1, control, length, 0];
        call!(sendmsg(self.0, header.as_ptr(), 0))
    }

    /// `recvmsg` with room for so many bytes of data and of control messages.
    pub(crate) fn receive_message(&self, size: usize, room: usize, flags: i32) -> Result<Message> {
        let (mut bytes, mut name, mut words) = (vec![0_u8; size], [0_u8; 128], [0_i32; 64]);
        let buffer = [bytes.as_mut_ptr() as usize, size];
        let (from, control) = (name.as_mut_ptr() as usize, words.as_mut_ptr() as usize);
        let mut header = [from, name.len(), buffer.as_ptr() as usize, 1, control, room, 0];
        let size = call!(recvmsg(self.0, header.as_mut_ptr(), flags))?;
        let (mut rest, mut control) = (&words[..header[5] / 4], Vec::new());
        while let [length, _, level, kind, ..] = *rest {
            control.push((level, kind, rest[4..length as usize / 4].to_vec()));
            rest = rest.get((length as usize).div_ceil(8) * 2..).unwrap_or_default();
        }
        let from = Address(name[..header[1] as u32 as usize].to_vec());
        Ok(Message { size, flags: header[6] as i32, from, control })
    }

    pub(crate) fn poll(&self, events: i32, milliseconds: i32) -> Result<Events> {
        let mut entry = pollfd { fd: self.0, events: events as i16, revents: 0 };
        call!(poll(&raw mut entry, 1, milliseconds)).map(|_| Events(entry.revents.into()))
    }

    /// The events that are ready now.
    pub(crate) fn events(&self) -> Result<Events> {
        self.poll(ALL, 0)
    }

    /// Waits for one of the events, an error or a hangup. A busy host may deliver packets late.
    pub(crate) fn until(&self, events: i32) -> Result {
        (self.poll(events, 20_000)?.0 != 0).then_some(()).ok_or(Errno::ETIME)
    }

    pub(crate) fn control(&self, operation: i32, watched: &Self, events: i32) -> Result {
        let mut event = epoll_event { events: events as u32, u64: watched.0 as u64 };
        call!(epoll_ctl(self.0, operation, watched.0, &raw mut event)).map(drop)
    }

    /// What an instance of epoll reports now, as descriptors and their events.
    pub(crate) fn collect(&self, most: usize) -> Result<Vec<(i32, Events)>> {
        let mut events = vec![epoll_event { events: 0, u64: 0 }; most];
        let count = call!(epoll_wait(self.0, events.as_mut_ptr(), most, 0))?;
        Ok(events[..count]
            .iter()
            .map(|event| (event.u64 as i32, Events(event.events as i32)))
            .collect())
    }

    /// The first of them.
    pub(crate) fn reported(&self) -> Result<Events> {
        Ok(self.collect(1)?.first().map_or(Events(0), |event| event.1))
    }
}

/// Runs `blocked` in a thread, and `meanwhile` a little later. The order must not matter.
pub(crate) fn while_blocked<T: Send>(
    blocked: impl FnOnce() -> T + Send,
    meanwhile: impl FnOnce(),
) -> T {
    std::thread::scope(|scope| {
        let thread = scope.spawn(blocked);
        pause(10);
        meanwhile();
        thread.join().expect("probes don't panic")
    })
}

/// Whether `action` raises `SIGPIPE`.
pub(crate) fn raises_sigpipe<T>(action: impl FnOnce() -> T) -> Result<(T, bool)> {
    let (mut set, no_wait) = ([0_u64; 16], [0_u64; 2]);
    set[0] = 1 << (SIGPIPE - 1);
    call!(sigprocmask(SIG_BLOCK, set.as_ptr(), 0_usize))?;
    let result = action();
    let was_raised = call!(sigtimedwait(set.as_ptr(), 0_usize, no_wait.as_ptr())).is_ok();
    call!(sigprocmask(SIG_UNBLOCK, set.as_ptr(), 0_usize))?;
    Ok((result, was_raised))
}
