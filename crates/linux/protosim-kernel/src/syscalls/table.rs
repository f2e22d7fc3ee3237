//! The syscall table, which the scheduler dispatches through. To add a syscall, add an entry here.
//!
//! An entry says how far the call is simulated ([`Support`]), what its arguments are, what the
//! scheduler must know about it ([`Trait`]), and which handler serves it. An argument's type
//! decides how a trace prints it, and which guest memory the platform prefetches.
//!
//! The first three declared arguments enter the trace hash, so declaring another one can change the
//! hashes of existing runs.

#![expect(trivial_numeric_casts, reason = "some arguments are as wide as their registers")]

use super::{Argument, Declaration, Support, Trait};
use crate::abi::*;
use crate::call::{Buffers, Call, Outcome};
use crate::fs::{self, At, aio, inotify, xattr};
use crate::net::{calls as net, options, pipe, splice, transfer};
use crate::poll::{epoll, eventfd, milliseconds, select, timerfd};
use crate::process::capabilities;
use crate::process::credentials::{self, Class};
use crate::process::{exec, exit, fork, futex, identity, limits, memory, segments};
use crate::process::{
    groups, pidfd, prctl, priority, ptrace, signal_calls as signals, system, time,
};
use crate::{abi, descriptors, io};

/// The type of an argument: what it is, and the integer that a handler gets.
trait Type {
    type Value;
    const ARGUMENT: Argument;
}

macro_rules! types {
    ($($name:ident: $value:ty = $argument:expr;)*) => {$(
        enum $name {}
        impl Type for $name {
            type Value = $value;
            const ARGUMENT: Argument = $argument;
        }
    )*};
}

types! {
    Fd: u64 = Argument::Decimal;
    Int: i32 = Argument::Decimal;
    Uint: u32 = Argument::Decimal;
    Long: u64 = Argument::Decimal;
    Flags: u32 = Argument::Hex;
    Bits: u64 = Argument::Hex;
    Ptr: u64 = Argument::Hex;
    Path: u64 = Argument::Path;
    Input: u64 = Argument::Input;
    Output: u64 = Argument::Output;
    Gather: u64 = Argument::Gather;
    Scatter: u64 = Argument::Array(Iovec::SIZE as u16);
    PollFds: u64 = Argument::Array(PollFd::SIZE as u16);
    Bytes: u64 = Argument::Array(1);
    SentMsg: u64 = Argument::SentMessage;
    RecvMsg: u64 = Argument::ReceivedMessage;
    IntPtr: u64 = Argument::Struct(4);
    SigSet: u64 = Argument::Struct(8);
    EpollEvent: u64 = Argument::Struct(abi::EpollEvent::SIZE as u16);
    Time: u64 = Argument::Struct(Timespec::SIZE as u16);
    SigStack: u64 = Argument::Struct(abi::SigStack::SIZE as u16);
    Timer: u64 = Argument::Struct(Itimerspec::SIZE as u16);
    SigAction: u64 = Argument::Struct(abi::SigAction::SIZE as u16);
    Flock: u64 = Argument::Struct(abi::Flock::SIZE as u16);
    SigFrame: u64 = Argument::Stack(SignalContext::SIZE as u16);
}

/// Each entry is `Support name(argument: Type, ...) [Trait, ...] => handler;`.
macro_rules! syscalls {
    (|$call:ident| $(
        $support:ident $($name:ident)|+ ($($argument:ident: $type:ty),*) $([$($trait:ident),*])? => $handler:expr;
    )*) => {
        pub(crate) const fn declaration(number: Sysno) -> Option<Declaration> {
            match number {
                $($(Sysno::$name)|+ => Some(Declaration {
                    support: Support::$support,
                    arguments: &[$(<$type>::ARGUMENT),*],
                    traits: &[$($(Trait::$trait),*)?],
                }),)*
                _ => None,
            }
        }

        /// Serves one attempt of a syscall.
        pub(crate) fn dispatch($call: &mut Call<'_>) -> Outcome {
            match $call.number {
                $($(Sysno::$name)|+ => {
                    let [$($argument,)* ..] = $call.args;
                    $(let $argument = $argument as <$type as Type>::Value;)*
                    $handler
                })*
                number => {
                    $call.kernel.unsupported(number.name().to_owned());
                    Err(Errno::ENOSYS.into())
                }
            }
        }
    };
}

/// Rejects a null pointer that a shared handler would take for an omitted argument.
const fn non_null(address: u64, error: Errno) -> Result<u64, Errno> {
    if address == 0 { Err(error) } else { Ok(address) }
}

syscalls! { |call|
    // Descriptors.
    Full read(fd: Fd, to: Output, size: Long)
        => io::read(call, fd, &Buffers::single(to, size)?, None);
    Full write(fd: Fd, from: Input, size: Long)
        => io::write(call, fd, &Buffers::single(from, size)?, None);
    Full pread64(fd: Fd, to: Output, size: Long, offset: Long)
        => io::read(call, fd, &Buffers::single(to, size)?, Some(offset));
    Full pwrite64(fd: Fd, from: Input, size: Long, offset: Long)
        => io::write(call, fd, &Buffers::single(from, size)?, Some(offset));
    Full readv(fd: Fd, iov: Scatter, count: Long)
        => io::vectored(call, io::read, fd, iov, count, None);
    Full writev(fd: Fd, iov: Gather, count: Long)
        => io::vectored(call, io::write, fd, iov, count, None);
    Full preadv(fd: Fd, iov: Scatter, count: Long, offset: Long)
        => io::vectored(call, io::read, fd, iov, count, Some(offset));
    Full pwritev(fd: Fd, iov: Gather, count: Long, offset: Long)
        => io::vectored(call, io::write, fd, iov, count, Some(offset));
    Partial preadv2(fd: Fd, iov: Scatter, count: Long, offset: Long, _high: Long, flags: Flags)
        => io::vectored(call, io::read, fd, iov, count, io::offset_with(offset, flags)?);
    Partial pwritev2(fd: Fd, iov: Gather, count: Long, offset: Long, _high: Long, flags: Flags)
        => io::vectored(call, io::write, fd, iov, count, io::offset_with(offset, flags)?);
    Full close(fd: Fd) => net::close(call, fd);
    Full close_range(first: Uint, last: Uint, flags: Flags)
        => descriptors::close_range(call, first, last, flags);
    Full dup(fd: Fd) => descriptors::dup(call, fd, 0, false);
    Full dup2(old: Fd, new: Uint) => descriptors::dup2(call, old, new);
    Full dup3(old: Fd, new: Uint, flags: Flags) => descriptors::dup3(call, old, new, flags);
    Partial fcntl(fd: Fd, command: Uint, value: Flock)
        => descriptors::fcntl(call, fd, command, value);
    Partial ioctl(fd: Fd, request: Flags, value: IntPtr)
        => descriptors::ioctl(call, fd, request, value);

    // Polling.
    Full epoll_wait(fd: Fd, events: Ptr, count: Int, timeout: Long) [Polls]
        => epoll::collect(call, fd, events, count, milliseconds(timeout), 0);
    Full epoll_pwait(fd: Fd, events: Ptr, count: Int, timeout: Long, mask: SigSet) [Polls]
        => epoll::collect(call, fd, events, count, milliseconds(timeout), mask);
    Full epoll_pwait2(fd: Fd, events: Ptr, count: Int, timeout: Time, mask: SigSet) [Polls]
        => { let timeout = call.read_timespec(timeout)?;
             epoll::collect(call, fd, events, count, timeout, mask) };
    Full epoll_ctl(epoll: Fd, operation: Uint, fd: Fd, event: EpollEvent)
        => epoll::control(call, epoll, operation, fd, event);
    Full epoll_create(size: Int)
        => if size > 0 { epoll::create(call, 0) } else { Err(Errno::EINVAL.into()) };
    Full epoll_create1(flags: Flags) => epoll::create(call, flags);
    Full poll(fds: PollFds, count: Uint, timeout: Long) [Polls]
        => select::poll(call, fds, count, milliseconds(timeout));
    Full ppoll(fds: PollFds, count: Uint, timeout: Time, mask: SigSet) [Polls]
        => select::ppoll(call, fds, count, timeout, mask);
    Full select(count: Int, read: Ptr, write: Ptr, except: Ptr, timeout: Time) [Polls]
        => select::select(call, count, [read, write, except], timeout);
    Full pselect6(count: Int, read: Ptr, write: Ptr, except: Ptr, timeout: Time, mask: Ptr) [Polls]
        => select::pselect6(call, count, [read, write, except], timeout, mask);
    Full eventfd(value: Uint) => eventfd::create(call, value, 0);
    Full eventfd2(value: Uint, flags: Flags) => eventfd::create(call, value, flags);
    Full timerfd_create(clock: Long, flags: Flags) => timerfd::create(call, clock, flags);
    Partial timerfd_settime(fd: Fd, flags: Flags, new: Timer, old: Ptr)
        => timerfd::set(call, fd, flags, new, old);
    Full timerfd_gettime(fd: Fd, to: Ptr) => timerfd::get(call, fd, to);

    // Pipes and sockets.
    Full pipe(fds: Ptr) => pipe::create(call, fds, 0);
    Partial pipe2(fds: Ptr, flags: Flags) => pipe::create(call, fds, flags);
    Partial splice(from: Fd, source: Ptr, to: Fd, target: Ptr, size: Long, flags: Flags)
        => splice::splice(call, [from, source, to, target], size, flags);
    Partial tee(from: Fd, to: Fd, size: Long, flags: Flags)
        => splice::tee(call, from, to, size, flags);
    Partial vmsplice(fd: Fd, iov: Scatter, count: Long, flags: Flags)
        => splice::vmsplice(call, fd, iov, count, flags);
    Partial socket(family: Uint, kind: Flags, protocol: Uint)
        => net::socket(call, [family, kind, protocol]);
    Full socketpair(family: Uint, kind: Flags, protocol: Uint, fds: Ptr)
        => net::socketpair(call, [family, kind, protocol], fds);
    Full bind(fd: Fd, name: Bytes, size: Long) => net::bind(call, fd, name, size);
    Full listen(fd: Fd, backlog: Uint) => net::listen(call, fd, backlog);
    Full accept(fd: Fd, name: Ptr, size: IntPtr) => net::accept(call, fd, name, size, 0);
    Full accept4(fd: Fd, name: Ptr, size: IntPtr, flags: Flags)
        => net::accept(call, fd, name, size, flags);
    Full connect(fd: Fd, name: Bytes, size: Long) => net::connect(call, fd, name, size);
    Full shutdown(fd: Fd, how: Uint) => net::shutdown(call, fd, how);
    Full getsockname(fd: Fd, name: Ptr, size: IntPtr) => net::getsockname(call, fd, name, size);
    Full getpeername(fd: Fd, name: Ptr, size: IntPtr) => net::getpeername(call, fd, name, size);
    Partial setsockopt(fd: Fd, level: Uint, name: Uint, value: Bytes, size: Int)
        => options::set(call, fd, level, name, value, size);
    Partial getsockopt(fd: Fd, level: Uint, name: Uint, value: Ptr, size: IntPtr) [Idle]
        => options::get(call, fd, level, name, value, size);
    Partial sendto(fd: Fd, from: Input, size: Long, flags: Flags, name: Bytes, name_size: Long)
        => transfer::sendto(call, fd, (from, size), flags, (name, name_size));
    Partial sendmsg(fd: Fd, message: SentMsg, flags: Flags)
        => transfer::sendmsg(call, fd, message, flags);
    Partial sendmmsg(fd: Fd, messages: Ptr, count: Uint, flags: Flags)
        => transfer::sendmmsg(call, fd, messages, count, flags);
    Partial recvfrom(fd: Fd, to: Output, size: Long, flags: Flags, name: Ptr, name_size: IntPtr)
        => transfer::recvfrom(call, fd, (to, size), flags, (name, name_size));
    Partial recvmsg(fd: Fd, message: RecvMsg, flags: Flags)
        => transfer::recvmsg(call, fd, message, flags);
    Partial recvmmsg(fd: Fd, messages: Ptr, count: Uint, flags: Flags, timeout: Time)
        => transfer::recvmmsg(call, fd, messages, count, flags, timeout);

    // The contents of files.
    Full open(path: Path, flags: Flags, mode: Flags) => fs::open(call, At::path(path), flags, mode);
    Full openat(at: Fd, path: Path, flags: Flags, mode: Flags)
        => fs::open(call, At::new(at, path), flags, mode);
    Full openat2(at: Fd, path: Path, how: Bytes, size: Long)
        => fs::openat2(call, At::new(at, path), how, size);
    Full creat(path: Path, mode: Flags) => fs::creat(call, At::path(path), mode);
    Partial memfd_create(name: Path, flags: Flags) => fs::memfd_create(call, name, flags);
    Full lseek(fd: Fd, offset: Long, whence: Uint) => fs::lseek(call, fd, offset as i64, whence);
    Full truncate(path: Path, size: Long) => fs::truncate(call, At::path(path), size);
    Full ftruncate(fd: Fd, size: Long) => fs::ftruncate(call, fd, size);
    Partial fallocate(fd: Fd, mode: Flags, start: Long, size: Long)
        => fs::fallocate(call, fd, mode, start, size);
    Full fadvise64(fd: Fd, _start: Long, size: Long, advice: Uint)
        => fs::advise(call, fd, size, advice);
    Ignored readahead(fd: Fd) => fs::readahead(call, fd);
    Partial sendfile(to: Fd, from: Fd, offset: Ptr, size: Long)
        => fs::sendfile(call, to, from, offset, size);
    Partial copy_file_range(from: Fd, source: Ptr, to: Fd, target: Ptr, size: Long, flags: Flags)
        => fs::copy_file_range(call, [from, source, to, target], size, flags);
    Full flock(fd: Fd, operation: Uint) => fs::flock(call, fd, operation);
    Full fsync(fd: Fd) => fs::fsync(call, fd);
    Full fdatasync(fd: Fd) => fs::fdatasync(call, fd);
    Full sync() => fs::sync(call);
    Full syncfs(fd: Fd) => fs::syncfs(call, fd);
    Ignored sync_file_range(fd: Fd, offset: Long, length: Long, flags: Flags)
        => fs::sync_file_range(call, fd, offset, length, flags);
    Partial io_setup(capacity: Uint, to: Ptr) => aio::setup(call, capacity, to);
    Full io_destroy(context: Ptr) => aio::destroy(call, context);
    Partial io_submit(context: Ptr, count: Long, list: Ptr)
        => aio::submit(call, context, count as i64, list);
    Full io_cancel(context: Ptr, iocb: Ptr) => aio::cancel(call, context, iocb);
    Full io_getevents(context: Ptr, least: Long, most: Long, to: Ptr, timeout: Time) [Polls]
        => aio::collect(call, context, [least, most], to, timeout, 0);
    Full io_pgetevents(context: Ptr, least: Long, most: Long, to: Ptr, timeout: Time, mask: Ptr)
        [Polls]
        => aio::collect(call, context, [least, most], to, timeout, mask);

    // The names of files.
    Full mkdir(path: Path, mode: Flags) => fs::mkdir(call, At::path(path), mode);
    Full mkdirat(at: Fd, path: Path, mode: Flags) => fs::mkdir(call, At::new(at, path), mode);
    Full mknod(path: Path, mode: Flags) => fs::mknod(call, At::path(path), mode);
    Full mknodat(at: Fd, path: Path, mode: Flags) => fs::mknod(call, At::new(at, path), mode);
    Full symlink(target: Path, path: Path) => fs::symlink(call, target, At::path(path));
    Full symlinkat(target: Path, at: Fd, path: Path)
        => fs::symlink(call, target, At::new(at, path));
    Full link(old: Path, new: Path) => fs::link(call, At::path(old), At::path(new), 0);
    Full linkat(from: Fd, old: Path, to: Fd, new: Path, flags: Bits)
        => fs::link(call, At::new(from, old), At::new(to, new), flags);
    Full unlink(path: Path) => fs::unlink(call, At::path(path), 0);
    Full rmdir(path: Path) => fs::unlink(call, At::path(path), AT_REMOVEDIR);
    Full unlinkat(at: Fd, path: Path, flags: Flags) => fs::unlink(call, At::new(at, path), flags);
    Full rename(old: Path, new: Path) => fs::rename(call, At::path(old), At::path(new), 0);
    Full renameat(from: Fd, old: Path, to: Fd, new: Path)
        => fs::rename(call, At::new(from, old), At::new(to, new), 0);
    Full renameat2(from: Fd, old: Path, to: Fd, new: Path, flags: Flags)
        => fs::rename(call, At::new(from, old), At::new(to, new), flags);
    Full readlink(path: Path, to: Output, size: Long)
        => fs::readlink(call, At::path(path), to, size);
    Full readlinkat(at: Fd, path: Path, to: Output, size: Long)
        => fs::readlink(call, At::new(at, path), to, size);
    Full getdents | getdents64(fd: Fd, to: Ptr, size: Uint) => fs::getdents(call, fd, to, size);
    Full chdir(path: Path) => fs::chdir(call, At::path(path));
    Full fchdir(fd: Fd) => fs::chdir(call, At::descriptor(fd));
    Full getcwd(to: Output, size: Long) => fs::getcwd(call, to, size);
    Full inotify_init() => inotify::init(call, 0);
    Full inotify_init1(flags: Flags) => inotify::init(call, flags);
    Full inotify_add_watch(fd: Fd, path: Path, mask: Flags)
        => inotify::add_watch(call, fd, At::path(path), mask);
    Full inotify_rm_watch(fd: Fd, watch: Uint) => inotify::remove_watch(call, fd, watch);

    // The attributes of files.
    Full stat(path: Path, to: Ptr) => fs::stat(call, At::path(path), to);
    Full lstat(path: Path, to: Ptr) => fs::stat(call, At::link(path), to);
    Full fstat(fd: Fd, to: Ptr) => fs::stat(call, At::descriptor(fd), to);
    Full newfstatat(at: Fd, path: Path, to: Ptr, flags: Bits)
        => fs::stat(call, At::new(at, path).checked(flags, fs::STAT_FLAGS)?, to);
    Full statx(at: Fd, path: Path, flags: Bits, mask: Flags, to: Ptr)
        => fs::statx(call, At::new(at, path), flags, mask, to);
    Full statfs(path: Path, to: Ptr) => fs::statfs(call, At::path(path), to);
    Full fstatfs(fd: Fd, to: Ptr) => fs::statfs(call, At::descriptor(fd), to);
    Full access(path: Path, mode: Flags) => fs::access(call, At::path(path), mode);
    Full faccessat(at: Fd, path: Path, mode: Flags) => fs::access(call, At::new(at, path), mode);
    Full faccessat2(at: Fd, path: Path, mode: Flags, flags: Bits)
        => fs::access(call, At::new(at, path).checked(flags, AT_EACCESS)?, mode);
    Full umask(mask: Flags) => Ok(fs::umask(call, mask));
    Full chmod(path: Path, mode: Flags) => fs::chmod(call, At::path(path), mode);
    Full fchmod(fd: Fd, mode: Flags) => fs::chmod(call, At::file(fd), mode);
    Full fchmodat(at: Fd, path: Path, mode: Flags) => fs::chmod(call, At::new(at, path), mode);
    Full fchmodat2(at: Fd, path: Path, mode: Flags, flags: Bits)
        => fs::chmod(call, At::new(at, path).checked(flags, 0)?, mode);
    Full chown(path: Path, uid: Uint, gid: Uint) => fs::chown(call, At::path(path), uid, gid);
    Full lchown(path: Path, uid: Uint, gid: Uint) => fs::chown(call, At::link(path), uid, gid);
    Full fchown(fd: Fd, uid: Uint, gid: Uint) => fs::chown(call, At::file(fd), uid, gid);
    Full fchownat(at: Fd, path: Path, uid: Uint, gid: Uint, flags: Bits)
        => fs::chown(call, At::new(at, path).checked(flags, 0)?, uid, gid);
    Full utime | utimes(path: Path, times: Ptr) => fs::utimes(call, At::path(path), times);
    Full futimesat(at: Fd, path: Path, times: Ptr)
        => fs::utimes(call, At::optional(at, path), times);
    Full utimensat(at: Fd, path: Path, times: Ptr, flags: Bits)
        => fs::utimes(call, At::optional(at, path).checked(flags, 0)?, times);
    Partial setxattr(path: Path, name: Path, value: Input, size: Long, flags: Flags)
        => xattr::set(call, At::path(path), name, value, size, flags);
    Partial lsetxattr(path: Path, name: Path, value: Input, size: Long, flags: Flags)
        => xattr::set(call, At::link(path), name, value, size, flags);
    Partial fsetxattr(fd: Fd, name: Path, value: Input, size: Long, flags: Flags)
        => xattr::set(call, At::file(fd), name, value, size, flags);
    Full getxattr(path: Path, name: Path, to: Ptr, size: Long)
        => xattr::get(call, At::path(path), name, to, size);
    Full lgetxattr(path: Path, name: Path, to: Ptr, size: Long)
        => xattr::get(call, At::link(path), name, to, size);
    Full fgetxattr(fd: Fd, name: Path, to: Ptr, size: Long)
        => xattr::get(call, At::file(fd), name, to, size);
    Full listxattr(path: Path, to: Ptr, size: Long)
        => xattr::list(call, At::path(path), to, size);
    Full llistxattr(path: Path, to: Ptr, size: Long)
        => xattr::list(call, At::link(path), to, size);
    Full flistxattr(fd: Fd, to: Ptr, size: Long) => xattr::list(call, At::file(fd), to, size);
    Full removexattr(path: Path, name: Path) => xattr::remove(call, At::path(path), name);
    Full lremovexattr(path: Path, name: Path) => xattr::remove(call, At::link(path), name);
    Full fremovexattr(fd: Fd, name: Path) => xattr::remove(call, At::file(fd), name);

    // Processes and threads.
    Partial futex(word: IntPtr, operation: Uint, value: Uint, timeout: Time, other: Ptr, third: Flags)
        [Local]
        => futex::futex(call, [word, other], operation, [value, third], timeout);
    Full set_robust_list(head: Ptr) => futex::set_robust_list(call, head);
    Full fork() => fork::fork(call);
    Full vfork() => fork::vfork(call);
    Partial clone(flags: Flags, stack: Ptr, parent_tid: Ptr, fourth: Ptr, fifth: Ptr)
        => fork::clone(call, flags, stack, parent_tid, [fourth, fifth]);
    Partial clone3(args: Bytes, size: Long) => fork::clone3(call, args, size);
    Full execve(path: Path, argv: Ptr, envp: Ptr) => exec::execve(call, path, argv, envp);
    Full execveat(at: Fd, path: Path, argv: Ptr, envp: Ptr, flags: Flags)
        => exec::execveat(call, at, path, argv, envp, flags.into());
    Full exit(code: Int) => exit::exit_thread(call, code as u8);
    Full exit_group(code: Int) => exit::exit_process(call, code as u8);
    Full wait4(pid: Int, status: Ptr, flags: Flags, usage: Ptr) [Polls]
        => exit::wait4(call, pid, status, flags.into(), usage);
    Full waitid(kind: Uint, id: Int, info: Ptr, flags: Flags, usage: Ptr)
        => exit::waitid(call, kind, id, info, flags.into(), usage);
    Partial ptrace(request: Long, tid: Uint, address: Ptr, data: Ptr)
        => ptrace::ptrace(call, request, tid, address, data);
    Full pidfd_open(pid: Uint, flags: Flags) => pidfd::open(call, pid, flags);
    Full pidfd_getfd(fd: Fd, wanted: Fd, flags: Flags) => pidfd::getfd(call, fd, wanted, flags);
    Full pidfd_send_signal(fd: Fd, signal: Long, info: Ptr, flags: Flags)
        => pidfd::send_signal(call, fd, signal, info, flags);
    Full getpid() [Local] => Ok(call.pid.into());
    Full gettid() [Local] => Ok(call.tid.into());
    Full getppid() => identity::getppid(call);
    Full getpgrp() => groups::getpgid(call, 0);
    Full getpgid(pid: Uint) => groups::getpgid(call, pid);
    Full setpgid(pid: Uint, group: Uint) => groups::setpgid(call, pid, group);
    Full getsid(pid: Uint) => groups::getsid(call, pid);
    Full setsid() => groups::setsid(call);
    Full getuid() => Ok(call.credentials().user.real.into());
    Full geteuid() => Ok(call.credentials().user.effective.into());
    Full getresuid(real: Ptr, effective: Ptr, saved: Ptr)
        => credentials::get_all(call, Class::User, [real, effective, saved]);
    Full setuid(id: Uint) => credentials::set(call, Class::User, id);
    Full setreuid(real: Uint, effective: Uint)
        => credentials::set_two(call, Class::User, real, effective);
    Full setresuid(real: Uint, effective: Uint, saved: Uint)
        => credentials::set_all(call, Class::User, [real, effective, saved]);
    Full setfsuid() => credentials::set_for_files(call, Class::User, call.args[0] as u32);
    Full getgid() => Ok(call.credentials().group.real.into());
    Full getegid() => Ok(call.credentials().group.effective.into());
    Full getresgid(real: Ptr, effective: Ptr, saved: Ptr)
        => credentials::get_all(call, Class::Group, [real, effective, saved]);
    Full setgid(id: Uint) => credentials::set(call, Class::Group, id);
    Full setregid(real: Uint, effective: Uint)
        => credentials::set_two(call, Class::Group, real, effective);
    Full setresgid(real: Uint, effective: Uint, saved: Uint)
        => credentials::set_all(call, Class::Group, [real, effective, saved]);
    Full setfsgid() => credentials::set_for_files(call, Class::Group, call.args[0] as u32);
    Full getgroups(size: Int) => credentials::getgroups(call, size, call.args[1]);
    Full setgroups(size: Uint, list: Ptr) => credentials::setgroups(call, size, list);
    Full capget(header: IntPtr, to: Ptr) => capabilities::capget(call, header, to);
    Full capset(header: Ptr, sets: Ptr) => capabilities::capset(call, header, sets);
    Full set_tid_address(address: Ptr) => identity::set_tid_address(call, address);
    Partial arch_prctl(command: Flags, address: Ptr) => arch_prctl(call, command, address);
    Partial prctl(option: Uint, value: Bits) => prctl::prctl(call, option, value);
    Full getrlimit(resource: Uint, old: Ptr) => limits::prlimit(call, 0, resource, 0, old);
    Partial setrlimit(resource: Uint, new: Ptr) => limits::prlimit(call, 0, resource, new, 0);
    Partial prlimit64(pid: Uint, resource: Uint, new: Ptr, old: Ptr)
        => limits::prlimit(call, pid, resource, new, old);

    // Signals.
    Full rt_sigaction(signal: Long, new: SigAction, old: Ptr, size: Long) [Local]
        => { signals::check_size(size)?; signals::sigaction(call, signal, new, old) };
    Full rt_sigprocmask(how: Uint, new: SigSet, old: Ptr, size: Long) [Local]
        => { signals::check_size(size)?; signals::sigprocmask(call, how, new, old) };
    Full rt_sigreturn(_frame: SigFrame) [Local] => signals::sigreturn(call);
    Full rt_sigpending(to: Ptr) => signals::sigpending(call, to);
    Full rt_sigsuspend(mask: SigSet, size: Long)
        => { signals::check_size(size)?; signals::suspend(call, mask) };
    Full pause() => signals::suspend(call, 0);
    Full rt_sigtimedwait(set: SigSet, info: Ptr, timeout: Time, size: Long)
        => { signals::check_size(size)?; signals::sigtimedwait(call, set, info, timeout) };
    Partial sigaltstack(new: SigStack, old: Ptr) [Local] => signals::sigaltstack(call, new, old);
    Full kill(pid: Int, signal: Long) => signals::kill(call, pid, signal);
    Full tkill(tid: Uint, signal: Long) => signals::kill_thread(call, None, tid, signal);
    Full tgkill(pid: Uint, tid: Uint, signal: Long)
        => signals::kill_thread(call, Some(pid), tid, signal);
    Full rt_sigqueueinfo(pid: Uint, signal: Long, info: Ptr)
        => signals::queue(call, pid, None, signal, info);
    Full rt_tgsigqueueinfo(pid: Uint, tid: Uint, signal: Long, info: Ptr)
        => signals::queue(call, pid, Some(tid), signal, info);
    Full signalfd(fd: Fd, set: SigSet) => signals::signalfd(call, fd, set, 0);
    Full signalfd4(fd: Fd, set: SigSet, _size: Long, flags: Flags)
        => signals::signalfd(call, fd, set, flags);

    // Time.
    Full clock_gettime(clock: Long, to: Ptr) [Idle] => time::clock_gettime(call, clock, to);
    Full clock_getres(clock: Long, to: Ptr) => time::clock_getres(call, clock, to);
    Full gettimeofday(to: Ptr, zone: Ptr) [Idle] => time::gettimeofday(call, to, zone);
    Full time(to: Ptr) [Idle] => time::time(call, to);
    Partial times(to: Ptr) [Idle] => time::times(call, to);
    Partial getrusage(who: Int, to: Ptr) => time::getrusage(call, who, to);
    Full nanosleep(span: Time, left: Ptr) [Local, Polls]
        => time::nanosleep(call, CLOCK_MONOTONIC.into(), 0, span, left);
    Full clock_nanosleep(clock: Long, flags: Bits, span: Time, left: Ptr) [Local, Polls]
        => time::nanosleep(call, clock, flags, span, left);
    Full alarm(seconds: Uint) => time::alarm(call, seconds);
    Full getitimer(which: Uint, old: Ptr)
        => time::setitimer(call, which, 0, non_null(old, Errno::EFAULT)?);
    Partial setitimer(which: Uint, new: Timer, old: Ptr) => time::setitimer(call, which, new, old);
    Partial timer_create(clock: Long, event: Ptr, to: Ptr)
        => time::timer_create(call, clock, event, to);
    Full timer_gettime(id: Int, old: Ptr)
        => time::timer_settime(call, id, 0, 0, non_null(old, Errno::EFAULT)?);
    Full timer_settime(id: Int, flags: Bits, new: Timer, old: Ptr)
        => time::timer_settime(call, id, flags, non_null(new, Errno::EINVAL)?, old);
    Full timer_getoverrun(id: Int) => time::timer_getoverrun(call, id);
    Full timer_delete(id: Int) => time::timer_delete(call, id);

    // Memory.
    Partial mmap(hint: Ptr, size: Long, protection: Flags, flags: Bits, fd: Fd, offset: Bits)
        [Local]
        => memory::mmap(call, (hint, size), protection, flags, (fd, offset));
    Full munmap(start: Ptr, size: Long) [Local] => memory::munmap(call, start, size);
    Full mprotect(start: Ptr, size: Long, protection: Flags) [Local]
        => memory::mprotect(call, start, size, protection);
    Partial madvise(start: Ptr, size: Long, advice: Uint) [Local]
        => memory::madvise(call, start, size, advice);
    Partial mremap(start: Ptr, old_size: Long, size: Long, flags: Bits, target: Ptr)
        => memory::mremap(call, start, old_size, size, flags, target);
    Partial msync(start: Ptr, size: Long, flags: Bits) => memory::msync(call, start, size, flags);
    Partial mincore(start: Ptr, size: Long, to: Ptr) => memory::mincore(call, start, size, to);
    Full brk(end: Ptr) [Local] => memory::brk(call, end);
    Full shmget(key: Flags, size: Long, flags: Bits) => segments::shmget(call, key, size, flags);
    Full shmat(id: Long, address: Ptr, flags: Bits) => segments::shmat(call, id, address, flags);
    Full shmdt(address: Ptr) => segments::shmdt(call, address);
    Partial shmctl(id: Long, command: Uint, to: Ptr) => segments::shmctl(call, id, command, to);

    // The machine.
    Full getrandom(to: Ptr, size: Long, flags: Flags) [Local]
        => system::getrandom(call, to, size, flags);
    Full uname(to: Ptr) => system::uname(call, to);
    Partial sysinfo(to: Ptr) => system::sysinfo(call, to);
    Full sched_getaffinity(tid: Uint, size: Uint, to: Ptr)
        => priority::getaffinity(call, tid, size, to);
    Partial sched_setaffinity(tid: Uint, size: Uint, mask: Ptr)
        => priority::setaffinity(call, tid, size, mask);
    Full getcpu(cpu: Ptr, node: Ptr) => priority::getcpu(call, cpu, node);
    Full sched_getparam(tid: Int, to: Ptr) => priority::getparam(call, tid, to);
    Full sched_setparam(tid: Int, from: IntPtr) => priority::setscheduler(call, tid, None, from);
    Full sched_getscheduler(tid: Int) => priority::getscheduler(call, tid);
    Partial sched_setscheduler(tid: Int, policy: Uint, from: IntPtr)
        => priority::setscheduler(call, tid, Some(policy), from);
    Full sched_get_priority_min(policy: Uint) => Ok((*priority::range(policy)?.start()).into());
    Full sched_get_priority_max(policy: Uint) => Ok((*priority::range(policy)?.end()).into());
    Full sched_rr_get_interval(tid: Int, to: Ptr) => priority::get_interval(call, tid, to);
    Full getpriority(which: Uint, who: Uint) => priority::getpriority(call, which, who);
    Partial setpriority(which: Uint, who: Uint, nice: Int)
        => priority::setpriority(call, which, who, nice);
    Full ioprio_get(which: Uint, who: Uint) => priority::ioprio_get(call, which, who);
    Partial ioprio_set(which: Uint, who: Uint, value: Flags)
        => priority::ioprio_set(call, which, who, value);
    Full sched_yield() [Idle] => Ok(0);

    // Nothing is ever swapped out, so locking memory has no effect.
    Ignored mlock | munlock(start: Ptr, size: Long) => memory::mlock(call, start, size, 0);
    Ignored mlock2(start: Ptr, size: Long, flags: Flags) => memory::mlock(call, start, size, flags);
    Ignored mlockall(flags: Flags) => memory::mlockall(flags);
    Ignored munlockall() => Ok(0);
    Denied chroot(path: Path) => fs::chroot(call, At::path(path));
    Denied clock_settime(clock: Uint, time: Time) => time::clock_settime(call, clock, time);
    Denied settimeofday(time: Time) => time::settimeofday(call, time);
    Denied mount | sethostname | setdomainname() => capabilities::deny(call, CAP_SYS_ADMIN);
    Absent rseq | membarrier | pkey_alloc | get_mempolicy | set_mempolicy | mbind()
        => Err(Errno::ENOSYS.into());
}
