//! The modes, owners and times of files.
//!
//! Each function in `probes!` runs on Linux and on the simulated kernel, and must print the same.

use std::time::{Duration, SystemTime};

use crate::files::*;

probes!(
    extended_attributes,
    modes,
    permissions_bind_the_owner,
    times_follow_changes,
    times_can_be_set,
    identities
);

fn modes() -> Result {
    sys!(SYS_umask, 0o027)?;
    let file = adopt(sys!(SYS_creat, c"a", 0o666)?);
    sys!(SYS_mkdir, c"d", 0o777)?;
    sys!(SYS_mknod, c"fifo", S_IFIFO | 0o666)?;
    symlink("a", "link")?;
    std::os::unix::net::UnixListener::bind("socket")?;
    for path in ["a", "d", "fifo", "link", "socket"] {
        println!("{path}: {:o}", fs::symlink_metadata(path)?.mode());
    }
    sys!(SYS_chmod, c"link", 0o400)?;
    println!("changed: {:o}, mask {:o}", file.metadata()?.mode(), sys!(SYS_umask, 0)?);
    Ok(())
}

fn permissions_bind_the_owner() -> Result {
    if sys!(SYS_geteuid)? == 0 {
        sys!(SYS_chown, c".", 1000, 1000)?;
        sys!(SYS_setuid, 1000)?;
    }
    fs::create_dir("d")?;
    create(c"d/a", 3, b'o')?;
    for (path, mode) in [(c"d/a", 0o400), (c"d/a", 0o300), (c"d", 0o500), (c"d", 0o600)] {
        sys!(SYS_chmod, path, mode)?;
        note("access", [R_OK, W_OK, X_OK].map(|wanted| sys!(SYS_access, path, wanted)));
        note("open", [O_RDONLY, O_WRONLY, O_TRUNC].map(|flags| status(open(c"d/a", flags))));
        note(
            "names",
            (
                status(fs::create_dir("d/e")),
                status(fs::rename("d/e", "d/f")),
                status(fs::remove_dir("d/f")),
            ),
        );
    }
    sys!(SYS_chmod, c"d", 0o700)?;
    let user = sys!(SYS_getuid)?;
    note("owner", fs::metadata("d")?.uid() as usize == user);
    note("chown", [user, 0].map(|owner| sys!(SYS_chown, c"d", owner, -1)));
    note("new file", adopt(sys!(SYS_open, c"b", O_CREAT | O_RDWR, 0)?).write(b"n")?);
    Ok(())
}

fn times_follow_changes() -> Result {
    let file = create(c"a", 1, b'o')?;
    let age = SystemTime::now() + Duration::from_secs(1);
    note("is recent", age.duration_since(file.metadata()?.modified()?).unwrap().as_secs() < 60);
    let times = || {
        [file.metadata(), fs::metadata(".")]
            .map(|it| it.unwrap())
            .map(|it| [(it.mtime(), it.mtime_nsec()), (it.ctime(), it.ctime_nsec())])
    };
    let changes: [&dyn Fn() -> Result; 5] = [
        &|| file.write_all_at(b"n", 0),
        &|| file.set_len(9),
        &|| file.set_permissions(file.metadata()?.permissions()),
        &|| fs::hard_link("a", "b"),
        &|| fs::read("a").map(drop),
    ];
    for change in changes {
        let before = times();
        // Before Linux 6.13, these times have the resolution of a tick.
        std::thread::sleep(Duration::from_millis(20));
        change()?;
        let pairs = before.into_iter().flatten().zip(times().into_iter().flatten());
        note(
            "mtime and ctime of file and directory",
            Vec::from_iter(pairs.map(|(old, new)| new > old)),
        );
    }
    Ok(())
}

fn times_can_be_set() -> Result {
    let file = create(c"a", 1, b'o')?;
    let show = |result| {
        let it = file.metadata().unwrap();
        note("times", (result, it.atime(), it.atime_nsec(), it.mtime(), it.mtime_nsec()));
    };
    show(sys!(SYS_utime, c"a", &mut [1_i64, 2]));
    show(sys!(SYS_utimes, c"a", &mut [3_i64, 4, 5, 6]));
    show(sys!(SYS_utimensat, &file, 0, &mut [7, UTIME_OMIT, 8, 9], 0));
    show(sys!(SYS_utimensat, AT_FDCWD, c"a", &mut [1_i64, 1_000_000_000, 1, 1], 0));
    sys!(SYS_utimensat, AT_FDCWD, c"a", 0, 0)?;
    note("now", file.metadata()?.mtime() > 1_000_000_000);
    Ok(())
}

fn identities() -> Result {
    ["d", "e"].iter().try_for_each(fs::create_dir)?;
    let identity = |path| fs::metadata(path).map(|it| (it.dev(), it.ino())).unwrap();
    note(
        "equal",
        [("d", "e"), ("d/..", "."), ("/usr/bin/..", "/usr"), ("/usr/..", "/..")]
            .map(|(a, b)| identity(a) == identity(b)),
    );
    let (file, mut old) = (create(c"a", 5, b'o')?, unsafe { std::mem::zeroed::<stat>() });
    sys!(SYS_newfstatat, &file, c"", &mut old, AT_EMPTY_PATH)?;
    let new = file.metadata()?;
    note(
        "stat and statx agree",
        (old.st_dev, old.st_ino, old.st_mode, old.st_size as u64, old.st_mtime_nsec)
            == (new.dev(), new.ino(), new.mode(), new.len(), new.mtime_nsec()),
    );
    let kind =
        |descriptor: std::os::fd::OwnedFd| File::from(descriptor).metadata().map(|it| it.mode());
    println!(
        "{:o} {:o}",
        kind(std::io::pipe()?.0.into())?,
        kind(std::os::unix::net::UnixDatagram::unbound()?.into())?
    );
    Ok(())
}

fn extended_attributes() -> Result {
    let (file, mut bytes) = (create(c"a", 0, 0)?, [0u8; 9]);
    symlink("a", "link")?;
    let set = |name, flags: i32| sys!(SYS_setxattr, c"link", name, c"nnn", 3, flags);
    note("flags", [XATTR_REPLACE, XATTR_CREATE, XATTR_CREATE, 0, 4].map(|it| set(c"user.a", it)));
    note("names", [c"", c"user.", c"other.a"].map(|name| set(name, 0)));
    note("on a link", sys!(SYS_lsetxattr, c"link", c"user.a", c"n", 1, 0));
    note("get", [0, 2, 9].map(|size| sys!(SYS_fgetxattr, &file, c"user.a", &mut bytes, size)));
    let before = sys!(SYS_flistxattr, &file)?;
    note("remove", [0, 1].map(|_| sys!(SYS_removexattr, c"a", c"user.a")));
    note("value, size in the list", (runs(&bytes), before - sys!(SYS_flistxattr, &file)?));
    Ok(())
}
