//! Calls in the notation of `strace`.

use syscalls::Errno;
use syscalls::x86_64::Sysno;

use crate::call::Call;

/// The most bytes of a buffer that a line shows.
const SHOWN: usize = 48;

/// A letter for each argument: a `p`ath, a buffer that the call `r`eads or `w`rites, a `d`ecimal or
/// a he`x`adecimal number.
#[expect(clippy::wildcard_enum_match_arm, reason = "most calls are rare")]
#[expect(clippy::match_same_arms, reason = "related calls share a line")]
const fn signature(number: Sysno) -> &'static str {
    use Sysno as S;
    match number {
        S::getpid | S::gettid | S::getppid | S::getuid | S::geteuid | S::getgid | S::getegid => "",
        S::fork | S::vfork | S::setsid | S::sched_yield | S::rt_sigreturn | S::pause | S::sync => {
            ""
        }
        S::close | S::fsync | S::fdatasync | S::dup | S::exit | S::exit_group | S::alarm => "d",
        S::dup2 | S::kill | S::listen | S::shutdown | S::ftruncate | S::flock | S::setpgid => "dd",
        S::lseek | S::tgkill | S::socket | S::dup3 => "ddd",
        S::fallocate | S::sync_file_range | S::fadvise64 => "dddd",
        S::brk | S::pipe | S::uname | S::sysinfo | S::set_tid_address => "x",
        S::munmap => "xd",
        S::mprotect | S::madvise | S::msync | S::poll => "xdd",
        S::mmap => "xdxxdx",
        S::futex => "xddx",
        S::fstat => "dx",
        S::fcntl | S::ioctl | S::rt_sigaction | S::rt_sigprocmask | S::getdents64 | S::wait4 => {
            "dxx"
        }
        S::bind | S::connect | S::accept | S::accept4 | S::getsockname | S::getpeername => "dxx",
        S::readv | S::writev | S::sendmsg | S::recvmsg => "dxd",
        S::epoll_wait | S::epoll_pwait | S::pwritev | S::preadv => "dxdd",
        S::epoll_ctl | S::setsockopt | S::getsockopt => "dddx",
        S::write | S::sendto => "drd",
        S::pwrite64 => "drdd",
        S::read | S::recvfrom => "dwd",
        S::pread64 => "dwdd",
        S::unlink | S::rmdir | S::chdir => "p",
        S::stat | S::lstat | S::access | S::mkdir | S::chmod | S::statfs | S::truncate => "px",
        S::open | S::execve | S::creat => "pxx",
        S::readlink => "pwd",
        S::rename | S::link | S::symlink => "pp",
        S::unlinkat | S::mkdirat | S::faccessat | S::faccessat2 | S::fchmodat => "dpx",
        S::openat | S::newfstatat | S::statx | S::utimensat => "dpxx",
        S::readlinkat => "dpwd",
        S::renameat | S::renameat2 | S::linkat => "dpdp",
        _ => "xxxx",
    }
}

fn quoted(bytes: &[u8], most: usize) -> String {
    let rest = if bytes.len() > most { "..." } else { "" };
    format!("\"{}\"{rest}", bytes[..bytes.len().min(most)].escape_ascii())
}

/// Describes a finished call. It reads only what the call has read or written, so the run stays the
/// same.
pub(super) fn describe(call: &mut Call<'_>, result: Result<u64, Errno>) -> String {
    let read_at = |call: &Call<'_>, address| {
        call.attempt.reads.iter().find(|read| read.0 == address).map(|read| read.1.clone())
    };
    let mut arguments = Vec::new();
    for (kind, value) in signature(call.number).chars().zip(call.args) {
        let text = match (kind, result) {
            ('d', _) if value >> 32 == 0 => Some((value as i32).to_string()),
            ('d', _) => Some((value as i64).to_string()),
            ('r', _) => read_at(call, value).map(|bytes| quoted(&bytes, SHOWN)),
            ('w', Ok(count)) => call
                .read(value, (count as usize).min(SHOWN + 1))
                .ok()
                .map(|bytes| quoted(&bytes, SHOWN)),
            ('p', _) if read_at(call, value).is_some() => {
                let mut path = Vec::new();
                while let Some(part) =
                    read_at(call, value + path.len() as u64).filter(|_| !path.contains(&0))
                {
                    path.extend(part);
                }
                path.split(|byte| *byte == 0).next().map(|path| quoted(path, usize::MAX))
            }
            _ => None,
        };
        arguments.push(
            text.unwrap_or_else(
                || if value < 10 { value.to_string() } else { format!("{value:#x}") },
            ),
        );
    }
    let result = match result {
        Ok(value) if value >> 32 == 0 => value.to_string(),
        Ok(value) => format!("{value:#x}"),
        Err(error) => format!("-1 {}", error.name().unwrap_or("?")),
    };
    format!("[pid {}] {}({}) = {result}", call.tid, call.number.name(), arguments.join(", "))
}
