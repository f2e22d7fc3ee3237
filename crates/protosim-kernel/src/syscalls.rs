//! The table of system calls. No call reaches the host: one that is not listed here gets `ENOSYS`.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "each table passes the rest on to the next one"
)]

use syscalls::Errno;
use syscalls::x86_64::Sysno;

use crate::abi::USER;
use crate::call::{Buffers, Call, Outcome};
use crate::fs::{self, At};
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

/// The calls that work on the contents of files.
fn files(call: &mut Call<'_>) -> Outcome {
    let [a, b, c, d, ..] = call.args;
    match call.number {
        Sysno::open => fs::open(call, At::path(a), b as u32, c as u32),
        Sysno::openat => fs::open(call, At::new(a, b), c as u32, d as u32),
        Sysno::creat => fs::creat(call, At::path(a), b as u32),
        Sysno::memfd_create => fs::memfd_create(call, a, b as u32),
        Sysno::preadv2 | Sysno::pwritev2 if call.args[5] as u32 > 0x1f => {
            Err(Errno::EOPNOTSUPP.into())
        }
        Sysno::preadv2 | Sysno::pwritev2 => {
            let transfer = if call.number == Sysno::preadv2 { io::read } else { io::write };
            let buffers = call.read_buffers(b, c)?;
            transfer(call, a, &buffers, (d != u64::MAX).then_some(d))
        }
        Sysno::lseek => fs::lseek(call, a, b as i64, c as u32),
        Sysno::truncate => fs::truncate(call, At::path(a), b),
        Sysno::ftruncate => fs::ftruncate(call, a, b),
        Sysno::fallocate => fs::fallocate(call, a, b as u32, c, d),
        Sysno::fadvise64 => fs::advise(call, a, d as u32),
        Sysno::readahead => fs::advise(call, a, 3 /* POSIX_FADV_WILLNEED */),
        Sysno::sendfile => fs::sendfile(call, a, b, c, d),
        Sysno::copy_file_range => fs::copy_file_range(call),
        Sysno::flock => fs::flock(call, a, b as u32),
        Sysno::fsync => fs::fsync(call, a),
        Sysno::fdatasync => fs::fdatasync(call, a),
        Sysno::sync => fs::sync(call),
        Sysno::syncfs => fs::syncfs(call, a),
        Sysno::sync_file_range => fs::sync_file_range(call, a),
        _ => names(call),
    }
}

fn names(call: &mut Call<'_>) -> Outcome {
    let [a, b, c, d, e, _] = call.args;
    match call.number {
        Sysno::mkdir => fs::mkdir(call, At::path(a), b as u32),
        Sysno::mkdirat => fs::mkdir(call, At::new(a, b), c as u32),
        Sysno::mknod => fs::mknod(call, At::path(a), b as u32),
        Sysno::mknodat => fs::mknod(call, At::new(a, b), c as u32),
        Sysno::symlink => fs::symlink(call, a, At::path(b)),
        Sysno::symlinkat => fs::symlink(call, a, At::new(b, c)),
        Sysno::link => fs::link(call, At::path(a), At::path(b), 0),
        Sysno::linkat => fs::link(call, At::new(a, b), At::new(c, d), e),
        Sysno::unlink => fs::unlink(call, At::path(a), 0),
        Sysno::rmdir => fs::unlink(call, At::path(a), 0x200 /* AT_REMOVEDIR */),
        Sysno::unlinkat => fs::unlink(call, At::new(a, b), c as u32),
        Sysno::rename => fs::rename(call, At::path(a), At::path(b), 0),
        Sysno::renameat => fs::rename(call, At::new(a, b), At::new(c, d), 0),
        Sysno::renameat2 => fs::rename(call, At::new(a, b), At::new(c, d), e as u32),
        Sysno::readlink => fs::readlink(call, At::path(a), b, c),
        Sysno::readlinkat => fs::readlink(call, At::new(a, b), c, d),
        Sysno::getdents64 => fs::getdents(call, a, b, c as u32),
        Sysno::chdir => fs::chdir(call, At::path(a)),
        Sysno::fchdir => fs::chdir(call, At::descriptor(a)),
        Sysno::getcwd => fs::getcwd(call, a, b),
        Sysno::inotify_init => fs::inotify::init(call, 0),
        Sysno::inotify_init1 => fs::inotify::init(call, a as u32),
        Sysno::inotify_add_watch => fs::inotify::add_watch(call, a, At::path(b), c as u32),
        Sysno::inotify_rm_watch => fs::inotify::remove_watch(call, a, b as u32),
        _ => attributes(call),
    }
}

fn attributes(call: &mut Call<'_>) -> Outcome {
    let [a, b, c, d, e, _] = call.args;
    let (path, link, descriptor) = (At::path(a), At::path(a).no_follow(), At::descriptor(a));
    match call.number {
        Sysno::stat => fs::stat(call, path, b),
        Sysno::lstat => fs::stat(call, link, b),
        Sysno::fstat => fs::stat(call, descriptor, b),
        Sysno::newfstatat => fs::stat(call, At::new(a, b).with(d), c),
        Sysno::statx => fs::statx(call, At::new(a, b).with(c), e),
        Sysno::statfs => fs::statfs(call, path, b),
        Sysno::fstatfs => fs::statfs(call, descriptor, b),
        Sysno::access => fs::access(call, path, b as u32),
        Sysno::faccessat => fs::access(call, At::new(a, b), c as u32),
        Sysno::faccessat2 => fs::access(call, At::new(a, b).with(d), c as u32),
        Sysno::umask => Ok(fs::umask(call, a as u32)),
        Sysno::chmod => fs::chmod(call, path, b as u32),
        Sysno::fchmod => fs::chmod(call, descriptor, b as u32),
        Sysno::fchmodat => fs::chmod(call, At::new(a, b), c as u32),
        Sysno::fchmodat2 => fs::chmod(call, At::new(a, b).with(d), c as u32),
        Sysno::chown => fs::chown(call, path, b as u32, c as u32),
        Sysno::lchown => fs::chown(call, link, b as u32, c as u32),
        Sysno::fchown => fs::chown(call, descriptor, b as u32, c as u32),
        Sysno::fchownat => fs::chown(call, At::new(a, b).with(e), c as u32, d as u32),
        Sysno::utime | Sysno::utimes => fs::utimes(call, path, b),
        Sysno::utimensat | Sysno::futimesat if b == 0 => fs::utimes(call, descriptor, c),
        Sysno::futimesat => fs::utimes(call, At::new(a, b), c),
        Sysno::utimensat => fs::utimes(call, At::new(a, b).with(d), c),
        Sysno::getxattr | Sysno::removexattr => fs::xattr(call, path, Err(Errno::ENODATA)),
        Sysno::lgetxattr | Sysno::lremovexattr => fs::xattr(call, link, Err(Errno::ENODATA)),
        Sysno::fgetxattr | Sysno::fremovexattr => fs::xattr(call, descriptor, Err(Errno::ENODATA)),
        Sysno::setxattr => fs::xattr(call, path, Err(Errno::EOPNOTSUPP)),
        Sysno::lsetxattr => fs::xattr(call, link, Err(Errno::EOPNOTSUPP)),
        Sysno::fsetxattr => fs::xattr(call, descriptor, Err(Errno::EOPNOTSUPP)),
        Sysno::listxattr => fs::xattr(call, path, Ok(0)),
        Sysno::llistxattr => fs::xattr(call, link, Ok(0)),
        Sysno::flistxattr => fs::xattr(call, descriptor, Ok(0)),
        _ => processes(call),
    }
}

fn processes(call: &mut Call<'_>) -> Outcome {
    use crate::process::{exec, exit, fork, futex, identity, limits};
    let [a, b, c, d, ..] = call.args;
    match call.number {
        Sysno::futex => futex::futex(call),
        Sysno::set_robust_list => futex::set_robust_list(call, a),
        Sysno::fork => fork::fork(call),
        Sysno::vfork => fork::vfork(call),
        Sysno::clone => fork::clone(call),
        Sysno::clone3 => fork::clone3(call, a, b),
        Sysno::execve => exec::execve(call, a, b, c),
        Sysno::execveat => exec::execveat(call),
        Sysno::exit => exit::exit_thread(call, a as u8),
        Sysno::exit_group => exit::exit_process(call, a as u8),
        Sysno::wait4 => exit::wait4(call, a as i32, b, c, d),
        Sysno::waitid => exit::waitid(call),
        Sysno::getpid => Ok(call.pid.into()),
        Sysno::gettid => Ok(call.tid.into()),
        Sysno::getppid => identity::getppid(call),
        Sysno::getpgrp => identity::getpgid(call, 0),
        Sysno::getpgid => identity::getpgid(call, a as u32),
        Sysno::setpgid => identity::setpgid(call, a as u32, b as u32),
        Sysno::getsid => identity::getsid(call, a as u32),
        Sysno::setsid => identity::setsid(call),
        Sysno::getuid | Sysno::geteuid | Sysno::getgid | Sysno::getegid => Ok(USER.into()),
        Sysno::getresuid | Sysno::getresgid => identity::get_ids(call, [a, b, c]),
        Sysno::setuid | Sysno::setgid => identity::set_ids(&[a]),
        Sysno::setreuid | Sysno::setregid => identity::set_ids(&[a, b]),
        Sysno::setresuid | Sysno::setresgid => identity::set_ids(&[a, b, c]),
        Sysno::getgroups => Ok(0),
        Sysno::capget => identity::capget(call, a, b),
        Sysno::capset => identity::capset(call, b),
        Sysno::set_tid_address => identity::set_tid_address(call, a),
        Sysno::arch_prctl => identity::arch_prctl(call, a as u32, b),
        Sysno::prctl => identity::prctl(call, a as u32, b),
        Sysno::getrlimit => limits::prlimit(call, 0, a as u32, 0, b),
        Sysno::setrlimit => limits::prlimit(call, 0, a as u32, b, 0),
        Sysno::prlimit64 => limits::prlimit(call, a as u32, b as u32, c, d),
        _ => signals_and_time(call),
    }
}

fn signals_and_time(call: &mut Call<'_>) -> Outcome {
    use crate::process::{signal_calls as signals, time};
    let [a, b, c, d, ..] = call.args;
    match call.number {
        Sysno::rt_sigaction => signals::sigaction(call, a, b, c),
        Sysno::rt_sigprocmask => signals::sigprocmask(call, a as u32, b, c),
        Sysno::rt_sigreturn => signals::sigreturn(call),
        Sysno::rt_sigpending => signals::sigpending(call, a),
        Sysno::rt_sigsuspend => signals::suspend(call, a),
        Sysno::pause => signals::suspend(call, 0),
        Sysno::rt_sigtimedwait => signals::sigtimedwait(call, a, b, c),
        Sysno::sigaltstack => signals::sigaltstack(call, a, b),
        Sysno::kill => signals::kill(call, a as i32, b),
        Sysno::tkill => signals::kill_thread(call, None, a as u32, b),
        Sysno::tgkill => signals::kill_thread(call, Some(a as u32), b as u32, c),
        Sysno::rt_sigqueueinfo => signals::queue(call, a as u32, None, b, c),
        Sysno::rt_tgsigqueueinfo => signals::queue(call, a as u32, Some(b as u32), c, d),
        Sysno::signalfd => signals::signalfd(call, a, b, 0),
        Sysno::signalfd4 => signals::signalfd(call, a, b, d as u32),
        Sysno::clock_gettime => time::clock_gettime(call, a, b),
        Sysno::clock_getres => time::clock_getres(call, a, b),
        Sysno::gettimeofday => time::gettimeofday(call, a, b),
        Sysno::time => time::time(call, a),
        Sysno::times => time::times(call, a),
        Sysno::getrusage => time::getrusage(call, a as i32, b),
        Sysno::nanosleep => time::nanosleep(call, 1, 0, a, b),
        Sysno::clock_nanosleep => time::nanosleep(call, a, b, c, d),
        Sysno::alarm => time::alarm(call, a as u32),
        Sysno::getitimer => time::setitimer(call, a as u32, 0, b),
        Sysno::setitimer => time::setitimer(call, a as u32, b, c),
        Sysno::timer_create => time::timer_create(call, a, b, c),
        Sysno::timer_gettime => time::timer_settime(call, a as i32, 0, 0, b),
        Sysno::timer_settime => time::timer_settime(call, a as i32, b, c, d),
        Sysno::timer_delete => time::timer_delete(call, a as i32),
        _ => memory_and_machine(call),
    }
}

fn memory_and_machine(call: &mut Call<'_>) -> Outcome {
    use crate::process::{memory, segments, system};
    let [a, b, c, ..] = call.args;
    match call.number {
        Sysno::mmap => memory::mmap(call),
        Sysno::munmap => memory::munmap(call, a, b),
        Sysno::mprotect => memory::mprotect(call, a, b, c as u32),
        Sysno::madvise => memory::madvise(call, a, b, c as u32),
        Sysno::mremap => memory::mremap(call),
        Sysno::msync => memory::msync(call, a, b, c),
        Sysno::mincore => memory::mincore(call, a, b, c),
        Sysno::brk => memory::brk(call, a),
        Sysno::shmget => segments::shmget(call, a as u32, b, c),
        Sysno::shmat => segments::shmat(call, a, b, c),
        Sysno::shmdt => segments::shmdt(call, a),
        Sysno::shmctl => segments::shmctl(call, a, b as u32, c),
        Sysno::getrandom => system::getrandom(call, a, b),
        Sysno::uname => system::uname(call, a),
        Sysno::sysinfo => system::sysinfo(call, a),
        Sysno::sched_getaffinity => system::sched_getaffinity(call, a as u32, b as u32, c),
        Sysno::getcpu => system::write_zeros(call, &[a, b]),
        Sysno::sched_getparam => system::write_zeros(call, &[b]),
        Sysno::sched_setscheduler => system::sched_setscheduler(b as u32),
        Sysno::sched_get_priority_min => system::priority_bound(a as u32, 1),
        Sysno::sched_get_priority_max => system::priority_bound(a as u32, 99),
        Sysno::getpriority => Ok(20),
        // These only influence speed. The seed decides about that.
        Sysno::sched_yield
        | Sysno::sched_setaffinity
        | Sysno::sched_getscheduler
        | Sysno::sched_setparam
        | Sysno::setpriority
        | Sysno::ioprio_get
        | Sysno::ioprio_set
        | Sysno::mlock
        | Sysno::mlock2
        | Sysno::mlockall
        | Sysno::munlock
        | Sysno::munlockall => Ok(0),
        // The user has no privileges.
        Sysno::setgroups
        | Sysno::chroot
        | Sysno::mount
        | Sysno::sethostname
        | Sysno::clock_settime
        | Sysno::settimeofday => Err(Errno::EPERM.into()),
        // Linux can be built without these, and runtimes probe for them at each start.
        Sysno::rseq
        | Sysno::membarrier
        | Sysno::pkey_alloc
        | Sysno::pidfd_open
        | Sysno::get_mempolicy
        | Sysno::set_mempolicy
        | Sysno::mbind => Err(Errno::ENOSYS.into()),
        number => {
            call.kernel.unsupported(number.name().to_owned());
            Err(Errno::ENOSYS.into())
        }
    }
}

/// Whether a call changes nothing that another thread's blocked call polls for. Futexes and signals
/// wake their threads directly.
pub(crate) const fn is_local(number: Sysno) -> bool {
    matches!(
        number,
        Sysno::futex
            | Sysno::nanosleep
            | Sysno::clock_nanosleep
            | Sysno::rt_sigaction
            | Sysno::rt_sigprocmask
            | Sysno::rt_sigreturn
            | Sysno::sigaltstack
            | Sysno::mmap
            | Sysno::munmap
            | Sysno::mprotect
            | Sysno::madvise
            | Sysno::brk
            | Sysno::getpid
            | Sysno::gettid
            | Sysno::getrandom
    )
}

/// Whether a call that has not blocked is one round of a busy loop, if it is repeated often enough.
pub(crate) fn is_in_vain(number: Sysno, result: Result<u64, Errno>) -> bool {
    match number {
        Sysno::sched_yield | Sysno::clock_gettime | Sysno::gettimeofday | Sysno::time => true,
        Sysno::epoll_wait
        | Sysno::epoll_pwait
        | Sysno::epoll_pwait2
        | Sysno::poll
        | Sysno::ppoll
        | Sysno::select
        | Sysno::pselect6
        | Sysno::nanosleep
        | Sysno::clock_nanosleep
        | Sysno::wait4 => result == Ok(0),
        _ => matches!(result, Err(Errno::EAGAIN | Errno::ETIMEDOUT)),
    }
}
