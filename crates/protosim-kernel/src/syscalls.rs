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
        Sysno::close => {
            descriptors::close(call.kernel, call.platform, call.pid, a as u32)?;
            Ok(0)
        }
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
    match call.number {
        _ => sockets(call),
    }
}

fn sockets(call: &mut Call<'_>) -> Outcome {
    match call.number {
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
