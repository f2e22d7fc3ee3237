//! The table of system calls. No call reaches the host: one that is not listed here gets `ENOSYS`.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "each table passes the rest on to the next one"
)]

use syscalls::Errno;
use syscalls::x86_64::Sysno;

use crate::call::{Buffers, Call, Outcome};
use crate::{descriptors, io};

/// Serves one attempt of a call.
pub(crate) fn dispatch(call: &mut Call<'_>) -> Outcome {
    let [a, b, c, d, ..] = call.args;
    match call.number {
        Sysno::read => io::read(call, a, &Buffers::new([(b, c)])?, None),
        Sysno::write => io::write(call, a, &Buffers::new([(b, c)])?, None),
        Sysno::pread64 => io::read(call, a, &Buffers::new([(b, c)])?, Some(d)),
        Sysno::pwrite64 => io::write(call, a, &Buffers::new([(b, c)])?, Some(d)),
        Sysno::readv | Sysno::preadv => {
            let buffers = call.read_buffers(b, c)?;
            io::read(call, a, &buffers, (call.number == Sysno::preadv).then_some(d))
        }
        Sysno::writev | Sysno::pwritev => {
            let buffers = call.read_buffers(b, c)?;
            io::write(call, a, &buffers, (call.number == Sysno::pwritev).then_some(d))
        }
        Sysno::close => crate::net::calls::close(call, a),
        Sysno::close_range => descriptors::close_range(call, a as u32, b as u32, c),
        Sysno::dup => descriptors::dup(call, a, 0, false),
        Sysno::dup2 if a as u32 == b as u32 => Ok(call.file_id(a).map(|_| a)?),
        Sysno::dup2 => descriptors::dup3(call, a, b as u32, 0),
        Sysno::dup3 => descriptors::dup3(call, a, b as u32, c as u32),
        Sysno::fcntl => descriptors::fcntl(call, a, b as u32, c),
        Sysno::ioctl => descriptors::ioctl(call, a, b as u32, c),
        _ => polling(call),
    }
}

fn polling(call: &mut Call<'_>) -> Outcome {
    use crate::poll::{self, epoll, eventfd, select, timerfd};
    let [a, b, c, d, e, _] = call.args;
    match call.number {
        Sysno::epoll_wait => epoll::collect(call, poll::milliseconds(d), 0),
        Sysno::epoll_pwait => epoll::collect(call, poll::milliseconds(d), e),
        Sysno::epoll_pwait2 => {
            let timeout = call.read_timespec(d)?;
            epoll::collect(call, timeout, e)
        }
        Sysno::epoll_ctl => epoll::control(call),
        Sysno::epoll_create if a as i32 <= 0 => Err(Errno::EINVAL.into()),
        Sysno::epoll_create => epoll::create(call, 0),
        Sysno::epoll_create1 => epoll::create(call, a as u32),
        Sysno::poll => select::poll(call, a, b as u32, poll::milliseconds(c)),
        Sysno::ppoll => select::ppoll(call),
        Sysno::select => select::select(call),
        Sysno::pselect6 => select::pselect6(call),
        Sysno::eventfd => eventfd::create(call, a as u32, 0),
        Sysno::eventfd2 => eventfd::create(call, a as u32, b as u32),
        Sysno::timerfd_create => timerfd::create(call, a, b as u32),
        Sysno::timerfd_settime => timerfd::set(call, a, b as u32, c, d),
        Sysno::timerfd_gettime => timerfd::get(call, a, b),
        _ => sockets(call),
    }
}

fn sockets(call: &mut Call<'_>) -> Outcome {
    use crate::net::{calls, options, pipe, transfer};
    let [a, b, c, d, ..] = call.args;
    match call.number {
        Sysno::pipe => pipe::create(call, a, 0),
        Sysno::pipe2 => pipe::create(call, a, b as u32),
        // Programs copy by themselves after `EINVAL`, but Go gives up after `ENOSYS`.
        Sysno::splice => Err(call.unsupported("of any file", Errno::EINVAL)),
        Sysno::socket => calls::socket(call),
        Sysno::socketpair => calls::socketpair(call, d),
        Sysno::bind => calls::bind(call, a, b, c),
        Sysno::listen => calls::listen(call, a, b as u32),
        Sysno::accept => calls::accept(call, 0),
        Sysno::accept4 => calls::accept(call, d as u32),
        Sysno::connect => calls::connect(call, a, b, c),
        Sysno::shutdown => calls::shutdown(call, a, b as u32),
        Sysno::getsockname => calls::getsockname(call, a, b, c),
        Sysno::getpeername => calls::getpeername(call, a, b, c),
        Sysno::setsockopt => options::set(call),
        Sysno::getsockopt => options::get(call),
        Sysno::sendto => transfer::sendto(call),
        Sysno::sendmsg => transfer::sendmsg(call, a, b, c as u32),
        Sysno::sendmmsg => transfer::sendmmsg(call),
        Sysno::recvfrom => transfer::recvfrom(call),
        Sysno::recvmsg => transfer::recvmsg(call, a, b, c as u32),
        Sysno::recvmmsg => transfer::recvmmsg(call),
        _ => files(call),
    }
}

fn files(call: &mut Call<'_>) -> Outcome {
    match call.number {
        _ => processes(call),
    }
}

fn processes(call: &mut Call<'_>) -> Outcome {
    match call.number {
        _ => Err(Errno::ENOSYS.into()),
    }
}
