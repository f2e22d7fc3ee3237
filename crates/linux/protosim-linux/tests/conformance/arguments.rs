//! Invalid arguments, and limits.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use crate::files::*;
use crate::sockets::{pipe, unix_pair};

probes!(of_files, of_memory, of_other_calls, restricted_paths, file_size_limit);

/// A flag that no call knows.
const UNKNOWN: i32 = 1 << 30;

/// Prints raw calls with their errors.
macro_rules! attempts {
    ($($number:ident($($argument:expr),*)),* $(,)?) => {
        $(note(stringify!($number($($argument),*)), status(sys!($number $(, $argument)*)));)*
    };
}

fn of_files() -> Result {
    let (file, mut buffer) = (create(c"a", 100, b'o')?, [0u8; 256]);
    let (path, directory, (reader, _writer)) = (open(c"a", O_PATH)?, open(c".", 0)?, pipe(0)?);
    attempts!(
        SYS_newfstatat(AT_FDCWD, c"a", &mut buffer, UNKNOWN),
        SYS_statx(AT_FDCWD, c"a", 0, -1, &mut buffer),
        SYS_statx(AT_FDCWD, c"a", AT_STATX_SYNC_TYPE, 0, &mut buffer),
        SYS_faccessat2(AT_FDCWD, c"a", 0, UNKNOWN),
        SYS_fchownat(AT_FDCWD, c"a", -1, -1, UNKNOWN),
        SYS_utimensat(AT_FDCWD, c"a", 0, UNKNOWN),
        SYS_utimes(c"a", &mut [0i64, 1_000_000, 0, 0]),
        SYS_mknod(c"b", S_IFMT),
        SYS_close_range(90, 99, UNKNOWN),
        SYS_fchmod(&path, 0o644),
        SYS_ioctl(&path, FIONREAD, &mut buffer),
        SYS_fcntl(&path, F_SETFL, 0),
        SYS_listen(&path, 1),
        SYS_read(&open(c"a", O_ACCMODE)?, &mut buffer, 1),
        SYS_pwrite64(reader.0, &mut buffer, 1, 0),
        SYS_fcntl(reader.0, F_SETPIPE_SZ, u32::MAX),
        SYS_readahead(&directory, 0, 1),
        SYS_fadvise64(&file, 0, -1, 0),
        SYS_copy_file_range(&directory, 0, &file, 0, 1),
        SYS_copy_file_range(&file, &mut 0u64, &file, &mut 5u64, 6),
        SYS_copy_file_range(&file, &mut 0u64, &file, &mut 5u64, 5),
    );
    sys!(SYS_utimes, c"a", &mut [-9i64, 5, -9, 5])?;
    note("before 1970", (file.metadata()?.mtime(), file.metadata()?.mtime_nsec()));
    Ok(())
}

fn of_memory() -> Result {
    let file = create(c"a", 100, b'o')?;
    let shared = sys!(SYS_mmap, 0, 8192, PROT_READ, MAP_SHARED, &file)?;
    attempts!(
        SYS_mmap(0, 0, PROT_READ, MAP_SHARED, -1),
        SYS_mmap(0, 1, PROT_READ, MAP_TYPE, &file),
        SYS_mmap(0, 1, PROT_READ, MAP_SHARED_VALIDATE | MAP_POPULATE, &file),
        SYS_mmap(0, 1, PROT_READ, MAP_SHARED_VALIDATE | 1 << 10, &file),
        SYS_mmap(0, 1, PROT_READ, MAP_SHARED_VALIDATE | MAP_ANONYMOUS, -1),
        SYS_mprotect(shared, 1, UNKNOWN),
        SYS_madvise(shared, 1, MADV_FREE),
        SYS_munlock(shared + 1, 1),
        SYS_munlock(4096, 1),
        SYS_mlock2(shared, 1, UNKNOWN),
        SYS_mlockall(MCL_ONFAULT),
    );
    Ok(())
}

fn of_other_calls() -> Result {
    let ((socket, _peer), epoll) = (unix_pair(SOCK_STREAM)?, sys!(SYS_epoll_create1, 0)?);
    attempts!(
        SYS_socket(AF_INET, SOCK_RAW, 0),
        SYS_sendmsg(socket.0, &mut [0u64, 0, 0, 1025, 0, 0, 0]),
        SYS_epoll_ctl(epoll, EPOLL_CTL_ADD, socket.0, &mut [EPOLLEXCLUSIVE | EPOLLONESHOT, 0, 0]),
        SYS_timerfd_create(CLOCK_MONOTONIC_RAW, 0),
        SYS_clock_getres(-1, 0),
        SYS_prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_IS_SET, UNKNOWN),
        SYS_futex(&mut 0u32, FUTEX_CMP_REQUEUE, -1, 1, &mut 0u32),
    );
    Ok(())
}

fn restricted_paths() -> Result {
    fs::create_dir("d")?;
    let (_file, top) = (create(c"d/a", 0, 0)?, open(c"d", O_PATH)?);
    symlink("a", "d/near")?;
    symlink("/a", "d/far")?;
    let open = |path, mut how: [u64; 4]| status(sys!(SYS_openat2, &top, path, &mut how, 32));
    for resolve in [0, RESOLVE_BENEATH, RESOLVE_IN_ROOT, RESOLVE_NO_SYMLINKS, RESOLVE_NO_MAGICLINKS]
    {
        let paths = [c"a", c"near", c"far", c"../a", c"../d/a", c"/proc/self/exe"];
        note("paths", paths.map(|path| open(path, [0, 0, resolve, 0])));
    }
    note("devices", [c"a", c"/proc/self"].map(|path| open(path, [0, 0, RESOLVE_NO_XDEV, 0])));
    let invalid = [[1 << 50, 0, 0, 0], [0, 1, 0, 0], [0, 0, 1 << 50, 0], [0, 0, 0, 1]];
    note("invalid", invalid.map(|how| open(c"a", how)));
    Ok(())
}

fn file_size_limit() -> Result {
    let (file, mut signals) = (create(c"a", 0, 0)?, 1u64 << (SIGXFSZ - 1));
    sys!(SYS_rt_sigprocmask, SIG_BLOCK, &mut signals, 0, 8)?;
    sys!(SYS_setrlimit, RLIMIT_FSIZE, &mut [10u64, 10])?;
    for offset in [8, 10] {
        note("write", sys!(SYS_pwrite64, &file, c"nnn", 3, offset));
        note("pending", (sys!(SYS_rt_sigpending, &mut signals, 8), signals));
    }
    attempts!(SYS_ftruncate(&file, 11), SYS_ftruncate(&file, 5));
    Ok(())
}
