//! The bytes of files: reading, writing, sizes, copies, syncs and mappings.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::net::{TcpListener, TcpStream};

use crate::files::*;

probes!(
    append_ignores_the_offset,
    position_survives_truncation,
    duplicate_shares_the_position,
    access_mode_limits_calls,
    status_flags,
    seeking,
    holes,
    direct_io_must_be_aligned,
    allocation,
    punched_range_is_zero,
    free_space_follows_writes,
    vectors_with_flags,
    copies,
    seals,
    huge_sparse_mappings,
    file_to_socket,
    what_can_be_synced,
    devices,
    memory_file,
    mapping_and_file_agree,
    mapping_follows_the_size,
    mapping_outlives_descriptor_and_name,
    program_runs_from_the_disk
);

fn append_ignores_the_offset() -> Result {
    create(c"a", 3, b'o')?;
    let mut file = open(c"a", O_RDWR | O_APPEND)?;
    file.write_all_at(b"mm", 0)?;
    note("after pwrite", (contents("a"), file.stream_position()?));
    file.write_all(b"n")?;
    note("after write", (contents("a"), file.stream_position()?));
    Ok(())
}

fn position_survives_truncation() -> Result {
    let mut file = create(c"a", 5000, b'o')?;
    file.set_len(2)?;
    file.write_all(b"nn")?;
    note("gap", contents("a"));
    file.set_len(1)?;
    sys!(SYS_truncate, c"a", 6000)?;
    note("shrunk and grown", contents("a"));
    open(c"a", O_WRONLY | O_TRUNC)?;
    note("O_TRUNC", contents("a"));
    note("bad", [sys!(SYS_ftruncate, &file, -1), sys!(SYS_truncate, c".", 0)]);
    Ok(())
}

fn duplicate_shares_the_position() -> Result {
    let mut file = create(c"a", 3, b'o')?;
    file.try_clone()?.write_all(b"nn")?;
    in_child(|| (&file).write_all(b"m"))?;
    note("positions", (file.stream_position()?, open(c"a", O_RDONLY)?.stream_position()?));
    Ok(())
}

fn access_mode_limits_calls() -> Result {
    create(c"a", 3, b'o')?;
    for flags in [O_RDONLY, O_WRONLY, O_PATH] {
        let mut file = open(c"a", flags)?;
        note("read, write", [status(file.read(&mut [0])), status(file.write(b"n"))]);
        note(
            "truncate, allocate",
            [sys!(SYS_ftruncate, &file, 2), sys!(SYS_fallocate, &file, 0, 0, 1)],
        );
        note(
            "sync, seek, stat",
            [status(file.sync_all()), status(file.rewind()), status(file.metadata())],
        );
    }
    Ok(())
}

fn status_flags() -> Result {
    let creation = O_CREAT | O_TRUNC | O_CLOEXEC | O_NOCTTY;
    for flags in
        [O_WRONLY | O_APPEND | creation, O_RDWR | O_SYNC, O_DSYNC | O_NOFOLLOW, O_PATH | O_RDWR]
    {
        let file = open(c"a", flags)?;
        println!("{:o} {}", sys!(SYS_fcntl, &file, F_GETFL)?, sys!(SYS_fcntl, &file, F_GETFD)?);
    }
    Ok(())
}

fn seeking() -> Result {
    let (mut file, mut unread) = (create(c"a", 10, b'o')?, 0);
    let seeks =
        [(-3, SEEK_END), (-8, SEEK_CUR), (-1, SEEK_SET), (0, 9), (10, SEEK_DATA), (99, SEEK_SET)];
    note("seeks", seeks.map(|(offset, whence)| sys!(SYS_lseek, &file, offset, whence)));
    note("beyond the end", (file.read(&mut [0])?, file.write(b"")?, file.metadata()?.len()));
    sys!(SYS_lseek, &file, 4, SEEK_SET)?;
    sys!(SYS_ioctl, &file, FIONREAD, &mut unread)?;
    note("unread", unread);
    note(
        "pipe",
        sys!(SYS_lseek, &File::from(std::os::fd::OwnedFd::from(std::io::pipe()?.0)), 0, 0),
    );
    Ok(())
}

fn holes() -> Result {
    on_ext4("[Ok(1048576), Ok(0), Ok(1048577)], 8 blocks", || {
        let file = create(c"a", 0, 0)?;
        file.write_all_at(b"n", 1 << 20)?;
        file.sync_all()?;
        let seeks = [(0, SEEK_DATA), (0, SEEK_HOLE), (1 << 20, SEEK_HOLE)];
        let found = seeks.map(|(offset, whence)| sys!(SYS_lseek, &file, offset, whence));
        Ok(format!("{found:?}, {} blocks", file.metadata()?.blocks()))
    })
}

fn direct_io_must_be_aligned() -> Result {
    #[repr(align(4096))]
    struct Aligned([u8; 8192]);
    on_ext4("[Ok(()), Err(EINVAL), Err(EINVAL), Err(EINVAL)]", || {
        let (file, bytes) = (open(c"a", O_RDWR | O_CREAT | O_DIRECT)?, &Aligned([1; 8192]).0);
        let writes = [(0..4096, 0), (0..100, 0), (0..4096, 100), (1..4097, 0)];
        Ok(format!("{:?}", writes.map(|(range, at)| status(file.write_at(&bytes[range], at)))))
    })
}

fn allocation() -> Result {
    let file = create(c"a", 3, b'o')?;
    for mode in [FALLOC_FL_KEEP_SIZE, 0] {
        sys!(SYS_fallocate, &file, mode, 0, 8192)?;
        note("allocated", (contents("a"), file.metadata()?.blocks() >= 16));
    }
    note("bad", [(-1, 1), (0, 0)].map(|(start, size)| sys!(SYS_fallocate, &file, 0, start, size)));
    Ok(())
}

fn punched_range_is_zero() -> Result {
    let file = create(c"a", 10_000, b'o')?;
    note("must keep the size", sys!(SYS_fallocate, &file, FALLOC_FL_PUNCH_HOLE, 0, 1));
    for (start, size) in [(100, 8200), (9990, 5000)] {
        sys!(SYS_fallocate, &file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, start, size)?;
        note("punched", contents("a"));
    }
    Ok(())
}

/// Other programs use the real disk meanwhile, so one of several attempts is enough.
fn free_space_follows_writes() -> Result {
    on_ext4("true", || {
        let free = || {
            let mut system: statvfs = unsafe { std::mem::zeroed() };
            assert_eq!(unsafe { statvfs(c".".as_ptr(), &raw mut system) }, 0);
            system.f_bavail
        };
        let mut file = create(c"a", 0, 0)?;
        let shrinks = |_| (free(), file.write_all(&[1; 1 << 20]).unwrap()).0 > free();
        Ok((0..20).any(shrinks).to_string())
    })
}

fn vectors_with_flags() -> Result {
    let (mut file, mut bytes) = (create(c"a", 6, b'o')?, *b"nn");
    let mut parts = [iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: 2 }];
    for (offset, flags) in [(1, RWF_DSYNC), (-1, RWF_SYNC), (0, RWF_APPEND), (0, 1 << 20)] {
        let result = sys!(SYS_pwritev2, &file, &mut parts, 1, offset, 0, flags);
        note("written", (result, contents("a"), file.stream_position()?));
    }
    note("read", (sys!(SYS_preadv2, &file, &mut parts, 1, 2, 0, 0), bytes));
    note("negative", sys!(SYS_pread64, &file, &mut bytes, 1, -2));
    Ok(())
}

fn copies() -> Result {
    let (mut from, mut to, mut offset) =
        (create(c"a", 5000, b'o')?, create(c"c", 2, b'n')?, 4950_u64);
    note("whole file", (fs::copy("a", "b")?, contents("b")));
    for _ in 0..2 {
        note("range", (sys!(SYS_copy_file_range, &from, &mut offset, &to, 0, 100, 0), offset));
    }
    from.rewind()?;
    note("sendfile", sys!(SYS_sendfile, &to, &from, 0, 7));
    note("result", (contents("c"), from.stream_position()?, to.stream_position()?));
    note(
        "to the end",
        sys!(SYS_copy_file_range, &from, 0, &open(c"c", O_WRONLY | O_APPEND)?, 0, 1, 0),
    );
    Ok(())
}

fn file_to_socket() -> Result {
    let (file, listener) = (create(c"a", 3 << 20, b'o')?, TcpListener::bind("127.0.0.1:0")?);
    let socket =
        File::from(std::os::fd::OwnedFd::from(TcpStream::connect(listener.local_addr()?)?));
    let reader =
        std::thread::spawn(move || std::io::copy(&mut listener.accept()?.0, &mut std::io::sink()));
    let mut offset = 100_u64;
    while sys!(SYS_sendfile, &socket, &file, &mut offset, 1 << 30)? > 0 {}
    note("sync", sys!(SYS_fsync, &socket));
    drop(socket);
    note("sent", (offset, reader.join().unwrap()?));
    Ok(())
}

fn what_can_be_synced() -> Result {
    create(c"a", 3, b'o')?;
    for path in [c"a", c".", c"/dev/null"] {
        let file = open(path, O_RDONLY)?;
        let range = sys!(SYS_sync_file_range, &file, 0, 0, 7);
        note("syncs", [sys!(SYS_fsync, &file), sys!(SYS_fdatasync, &file), range]);
    }
    Ok(())
}

fn devices() -> Result {
    for path in [c"/dev/null", c"/dev/zero", c"/dev/full", c"/dev/urandom"] {
        let (mut file, mut bytes) = (open(path, O_RDWR | O_TRUNC)?, [1; 32]);
        let (count, metadata) = (file.read(&mut bytes)?, file.metadata()?);
        note("read", (count, bytes == [0; 32], metadata.mode(), metadata.rdev()));
        note("write, seek", (status(file.write(b"n")), sys!(SYS_lseek, &file, 5, SEEK_SET)));
    }
    fs::write("/dev/stdout", "through /dev/stdout\n")
}

fn memory_file() -> Result {
    let mut file = adopt(sys!(SYS_memfd_create, c"name", MFD_CLOEXEC)?);
    file.write_all(b"ooo")?;
    let path = format!("/proc/self/fd/{}", (&file).register());
    note("file", (file.metadata()?.nlink(), fs::read_link(&path)?, contents(&path)));
    Ok(())
}

fn map(file: &File, size: usize, protection: i32, flags: i32) -> nix::Result<&'static mut [u8]> {
    let address = sys!(SYS_mmap, 0, size, protection, flags, file, 0)?;
    Ok(unsafe { std::slice::from_raw_parts_mut(address as *mut u8, size) })
}

fn seals() -> Result {
    for seal in [F_SEAL_SEAL, F_SEAL_SHRINK, F_SEAL_GROW, F_SEAL_WRITE, F_SEAL_FUTURE_WRITE] {
        let file = adopt(sys!(SYS_memfd_create, c"name", MFD_ALLOW_SEALING)?);
        file.set_len(10)?;
        sys!(SYS_fcntl, &file, F_ADD_SEALS, seal)?;
        note("writes", [0, 10].map(|offset| status(file.write_at(b"n", offset))));
        note("sizes", [20, 5].map(|size| status(file.set_len(size))));
        note("mappings", [MAP_SHARED, MAP_PRIVATE].map(|it| status(map(&file, 1, PROT_WRITE, it))));
        note("more", [F_ADD_SEALS, F_GET_SEALS].map(|it| sys!(SYS_fcntl, &file, it, F_SEAL_WRITE)));
    }
    note("not allowed", sys!(SYS_fcntl, sys!(SYS_memfd_create, c"name", 0)?, F_GET_SEALS));
    Ok(())
}

fn mapping_and_file_agree() -> Result {
    let file = create(c"a", 5000, b'o')?;
    let shared = map(&file, 8192, PROT_READ | PROT_WRITE, MAP_SHARED)?;
    let private = map(&file, 8192, PROT_READ | PROT_WRITE, MAP_PRIVATE)?;
    private[0] = b'p';
    shared[10..20].fill(b'm');
    file.write_all_at(b"nn", 4500)?;
    in_child(|| {
        map(&open(c"a", O_RDWR)?, 4096, PROT_WRITE, MAP_SHARED)?[30] = b'c';
        Ok(())
    })?;
    note("views", [contents("a"), runs(shared), runs(private)]);
    note("msync", sys!(SYS_msync, shared.as_ptr() as usize, 8192, MS_SYNC));
    note("read-only", status(map(&open(c"a", O_RDONLY)?, 1, PROT_WRITE, MAP_SHARED)));
    note("directory", status(map(&open(c".", O_RDONLY)?, 1, PROT_READ, MAP_PRIVATE)));
    Ok(())
}

/// bbolt maps much more than its file has.
fn mapping_follows_the_size() -> Result {
    let file = create(c"a", 100, b'o')?;
    let view = map(&file, 10 << 30, PROT_READ, MAP_SHARED)?;
    file.write_all_at(b"nn", 9000)?;
    note("grown", runs(&view[..9002]));
    file.set_len(50)?;
    file.set_len(9002)?;
    note("shrunk and grown", runs(&view[..9002]));
    Ok(())
}

/// LMDB gives its file the size of its mapping.
fn huge_sparse_mappings() -> Result {
    const SIZE: usize = 1 << 40;
    let (file, mut byte) = (create(c"a", 0, 0)?, [0]);
    file.set_len(SIZE as u64)?;
    for flags in [0, MAP_ANONYMOUS | MAP_NORESERVE] {
        let view = map(&file, SIZE, PROT_READ | PROT_WRITE, MAP_SHARED | flags)?;
        in_child(|| {
            view[SIZE - 1] = b'c';
            Ok(())
        })?;
        note("shared", (view[SIZE - 1], sys!(SYS_msync, view.as_ptr() as usize, SIZE, MS_SYNC)));
    }
    file.read_exact_at(&mut byte, SIZE as u64 - 1)?;
    note("file", (byte, sys!(SYS_lseek, &file, 0, SEEK_DATA)? > SIZE / 2));
    note("reserve", sys!(SYS_fallocate, &file, 0, SIZE / 2, 4096));
    note("is sparse", file.metadata()?.blocks() < 1 << 16);
    Ok(())
}

fn mapping_outlives_descriptor_and_name() -> Result {
    let view = map(&create(c"a", 100, b'o')?, 4096, PROT_READ, MAP_SHARED)?;
    fs::hard_link("a", "b")?;
    fs::remove_file("a")?;
    sys!(SYS_mprotect, view.as_ptr() as usize, 4096, PROT_READ | PROT_WRITE)?;
    view[..5].fill(b'n');
    sys!(SYS_munmap, view.as_ptr() as usize, 4096)?;
    note("after munmap", contents("b"));
    Ok(())
}

fn program_runs_from_the_disk() -> Result {
    fs::copy("/bin/sh", "sh")?;
    note("copy", std::process::Command::new("./sh").args(["-c", "exit 7"]).status()?.code());
    let overwrite = std::process::Command::new("./sh").args(["-c", "true >>sh"]).output()?;
    note("writing while it runs", overwrite.status.success());
    let writer = open(c"sh", O_WRONLY)?;
    note("running while it is written", status(std::process::Command::new("./sh").status()));
    drop(writer);
    sys!(SYS_chmod, c"sh", 0o644)?;
    note("without permission", status(std::process::Command::new("./sh").status()));
    Ok(())
}
